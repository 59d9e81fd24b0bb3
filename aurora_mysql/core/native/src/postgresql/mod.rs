//! What the core knows about PostgreSQL: its values, its messages, and its kinds of statements.
//!
//! Only the usual spellings and values are handled here. The mirror takes all others, so it also reports every error.

pub mod command;
pub mod functions;
pub mod input;
mod jsonb;
pub mod literals;
pub mod messages;
pub mod output;

use serde::Deserialize;

use crate::exec::temporal::SECOND_US;

/// The binary formats count from 2000-01-01.
const EPOCH_DAYS: i64 = 10_957;
const EPOCH_US: i64 = EPOCH_DAYS * 86_400 * SECOND_US;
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

    fn holds_integer(self, number: i128) -> bool {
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

#[cfg(test)]
mod tests {
    use bumpalo::Bump;

    use super::Type::*;
    use super::*;
    use crate::exec::functions::Zone;

    const ZONE: Zone = Zone::Fixed { offset_s: 20_700 };
    const SAMPLES: &[(Type, &str)] = &[
        (Bool, "t"),
        (Int2, "-32768"),
        (Int4, "2147483647"),
        (Int8, "-1"),
        (Numeric, "-120000.0500"),
        (Numeric, "0.00001"),
        (Numeric, "0.00"),
        (Float4, "1.2345678"),
        (Float8, "-0.001"),
        (Text, "é "),
        (Char(3), "a  "),
        (Bytea, "\\x00ff"),
        (Uuid, "0e37df36-f698-11e6-8dd4-cb9ced3df976"),
        (Date, "0001-02-03"),
        (Timestamp, "1999-12-31 23:59:59.5"),
        (Timestamptz, "2024-02-29 01:02:03+05:45"),
        (Json, "{\"b\" :1}"),
        (Jsonb, "{\"b\": [1.5, null], \"aa\": \"\\n\"}"),
    ];

    fn write(kind: Type, is_binary: bool, value: crate::value::Value) -> Option<Vec<u8>> {
        let mut out = Vec::new();
        output::append_value(&mut out, kind, is_binary, value, Some(&ZONE)).map(|()| out)
    }

    #[test]
    fn values_survive_both_formats() {
        let arena = Bump::new();
        for &(kind, text) in SAMPLES {
            let value = input::read_value(kind, false, text.as_bytes(), Some(&ZONE), &arena).expect(text);
            let binary = write(kind, true, value).expect(text);
            let again = input::read_value(kind, true, &binary, None, &arena).expect(text);
            assert_eq!(write(kind, false, again).as_deref(), Some(text.as_bytes()));
        }
    }

    #[test]
    fn mutated_values_are_read_or_declined() {
        let mut originals: Vec<Vec<u8>> = vec![
            b"{1, \"a\\\"\",3}".into(),
            b"\0\0\0\x01\0\0\0\0\0\0\0\x17\0\0\0\x01\0\0\0\x01\0\0\0\x04\0\0\0\x07".into(),
        ];
        for &(kind, text) in SAMPLES {
            let arena = Bump::new();
            let value = input::read_value(kind, false, text.as_bytes(), Some(&ZONE), &arena).unwrap();
            originals.extend([text.into(), write(kind, true, value).unwrap()]);
        }
        crate::fuzz::run(&originals, 30_000, |data| {
            let arena = Bump::new();
            for (&(kind, _), is_binary) in SAMPLES.iter().flat_map(|sample| [(sample, false), (sample, true)]) {
                input::read_parameter(Parameter::List(kind), is_binary, data, Some(&ZONE), &arena);
                if let Some(value) = input::read_value(kind, is_binary, data, Some(&ZONE), &arena) {
                    write(kind, true, value);
                    assert!(write(kind, false, value).is_none_or(|text| str::from_utf8(&text).is_ok()));
                }
            }
        });
    }
}
