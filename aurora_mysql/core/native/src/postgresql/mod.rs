//! What the core knows about PostgreSQL: the formats of its values, its literals and its messages.
//!
//! Only the usual spellings and values are handled here. The mirror takes all others, so it also reports every error.

pub mod input;
mod jsonb;
pub mod literals;
pub mod messages;
pub mod output;

use serde::Deserialize;

use crate::values::temporal::SECOND_US;

/// The binary formats count from 2000-01-01.
const EPOCH_DAYS: i64 = 10_957;
pub const EPOCH_US: i64 = EPOCH_DAYS * 86_400 * SECOND_US;
const NEGATIVE_NUMERIC: u16 = 0x4000;

/// A type, and how the row executor holds its values. `postgresql/bind/value_types.py` chooses it.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Type {
    /// 0 or 1.
    Bool,
    Int2,
    Int4,
    Int8,
    /// A decimal with the scale that PostgreSQL prints.
    Numeric,
    Float4,
    Float8,
    Text,
    /// A text without its trailing spaces, which is printed with this many characters.
    Char(usize),
    Bytea,
    /// The text in lower case, with hyphens.
    Uuid,
    Date,
    Timestamp,
    /// A datetime in UTC.
    Timestamptz,
    Json,
    /// A document as MySQL stores it.
    Jsonb,
    /// The text that PostgreSQL has printed.
    Opaque,
}

impl Type {
    fn count_integer_bytes(self) -> Option<usize> {
        [Self::Int2, Self::Int4, Self::Int8].iter().position(|&one| one == self).map(|at| 2 << at)
    }

    pub fn holds_integer(self, number: i128) -> bool {
        self.count_integer_bytes().is_some_and(|size| matches!(number >> (8 * size - 1), 0 | -1))
    }
}

/// The type of a client's value.
#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Parameter {
    One(Type),
    /// An array without NULLs, whose elements become encoded values in `Value::Bytes`.
    List(Type),
    /// Only the mirror reads the value. The program gets NULL.
    Unread,
}
