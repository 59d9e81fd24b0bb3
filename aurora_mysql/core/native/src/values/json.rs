//! Splits the text of a stored JSON document without parsing it fully.

use std::ops::Range;

/// The key of a member without its quotes, and the position of its value.
type Child<'a> = (&'a [u8], Range<usize>);

/// Returns true for a scalar that equals only values with the same text: anything but a double, or a text with escapes.
pub fn is_plain_scalar(text: &[u8]) -> bool {
    match text {
        b"true" | b"false" | b"null" | b"0" => true,
        [b'"', inner @ .., b'"'] => !inner.iter().any(|byte| matches!(byte, ..0x20 | b'"' | b'\\')),
        [b'1'..=b'9', digits @ ..] | [b'-', b'1'..=b'9', digits @ ..] => {
            digits.len() < 18 && digits.iter().all(u8::is_ascii_digit)
        }
        _ => false,
    }
}

/// Returns the elements of an array, or a scalar itself, if they are all plain. The document may be invalid.
pub fn read_plain_scalars(document: &[u8]) -> Option<Vec<&[u8]>> {
    fn trim(text: &[u8]) -> &[u8] {
        crate::collation::trim_spaces(&text[text.iter().take_while(|&&byte| byte == b' ').count()..])
    }
    let scalars = match trim(document) {
        b"[]" => Vec::new(),
        [b'[', inner @ .., b']'] => {
            let mut is_quoted = false;
            let is_separator = |&byte: &u8| {
                is_quoted ^= byte == b'"';
                byte == b',' && !is_quoted
            };
            inner.split(is_separator).map(trim).collect()
        }
        scalar => vec![scalar],
    };
    scalars.iter().all(|scalar| is_plain_scalar(scalar) && str::from_utf8(scalar).is_ok()).then_some(scalars)
}

/// Returns the members of an object or the elements of an array, or `None` for a scalar.
pub fn list_children(document: &[u8]) -> Option<Vec<Child<'_>>> {
    let ([b'[', inner @ .., b']'] | [b'{', inner @ .., b'}']) = document else { return None };
    let (mut children, mut key, mut start) = (Vec::new(), &[][..], 1);
    let (mut depth, mut is_quoted, mut is_escaped) = (0isize, false, false);
    for (at, byte) in (1..).zip(inner) {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            b'[' | b'{' => depth += 1,
            b']' | b'}' => depth -= 1,
            b':' if depth == 0 => (key, start) = (document.get(start + 1..at - 1)?, at + 1),
            b',' if depth == 0 => children.push((key, std::mem::replace(&mut start, at + 1)..at)),
            b' ' if at == start => start += 1,
            _ => {}
        }
    }
    children.extend((!inner.is_empty()).then_some((key, start..document.len() - 1)));
    Some(children)
}
