//! Reads and writes PostgreSQL's values in both of their formats.

use bumpalo::Bump;

use crate::postgresql::Type::{self, *};
use crate::postgresql::{Parameter, input, output};
use crate::values::zone::Zone;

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

fn write(kind: Type, is_binary: bool, value: crate::values::Value) -> Option<Vec<u8>> {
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
    super::run(&originals, 30_000, |data| {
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
