//! The keys of B-trees in memory. Short ones lie in the nodes, which saves an allocation, and a cache miss per comparison.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::ops::Deref;

pub const INLINE_BYTES: usize = 16;

/// A byte string that sorts like a slice.
#[derive(Clone, PartialEq, Eq)]
pub enum InlineKey {
    /// The bytes, padded with zeros, and their number.
    Short([u8; INLINE_BYTES], u8),
    Long(Box<[u8]>),
}

impl InlineKey {
    #[inline]
    pub fn concat(parts: &[&[u8]]) -> Self {
        let (mut bytes, mut length) = ([0; INLINE_BYTES], 0);
        for part in parts {
            let Some(place) = bytes.get_mut(length..length + part.len()) else {
                return Self::Long(parts.concat().into());
            };
            place.copy_from_slice(part);
            length += part.len();
        }
        Self::Short(bytes, length as u8)
    }
}

impl Deref for InlineKey {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Self::Short(bytes, length) => &bytes[..usize::from(*length)],
            Self::Long(bytes) => bytes,
        }
    }
}

impl Borrow<[u8]> for InlineKey {
    fn borrow(&self) -> &[u8] {
        self
    }
}

impl std::hash::Hash for InlineKey {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        (**self).hash(state);
    }
}

impl Ord for InlineKey {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Self::Short(a, a_length), Self::Short(b, b_length)) => {
                (u128::from_be_bytes(*a), a_length).cmp(&(u128::from_be_bytes(*b), b_length))
            }
            _ => (**self).cmp(other),
        }
    }
}

impl PartialOrd for InlineKey {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_sort_like_slices() {
        let slices: [&[u8]; 9] = [b"", b"\0", &[0; 16], &[0; 17], b"\0\x01", b"a", b"a\0", &[255; 16], &[255; 17]];
        for a in slices {
            let (head, tail) = a.split_at(a.len() / 2);
            let key = InlineKey::concat(&[head, tail]);
            assert_eq!(&*key, a);
            for b in slices {
                assert_eq!(key.cmp(&InlineKey::concat(&[b])), a.cmp(b));
            }
        }
    }
}
