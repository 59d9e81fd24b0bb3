//! JSON documents and paths, geometries, search texts, and the texts of numbers and times.

use bumpalo::Bump;
use serde_json::{Value as Json, json};

use super::run;
use crate::exec::functions::{Environment, Function};
use crate::inverted::relevance::Statistics;
use crate::inverted::text_query::{Mode, Query};
use crate::inverted::words::{Folding, Tokenizer};
use crate::inverted::{Splitter, cells};
use crate::values::Value::{self, Bytes, Int, Text};
use crate::values::decimal::Decimal;
use crate::values::geometry;
use crate::values::temporal::{format_datetime, parse_time, to_microseconds};
use crate::values::zone::Zone;

fn parse_functions<const N: usize>(theme: &str, names: [Json; N]) -> [Function; N] {
    // Unlike `from_value`, this reads named operands from an array, as the core does for a program.
    names.map(|name| serde_json::from_str(&json!({ theme: name }).to_string()).unwrap())
}

/// Calls a function, and returns the bytes of its result.
fn call(function: Function, arguments: &[Value]) -> Option<Vec<u8>> {
    let (arena, zone) = (&Bump::new(), &Zone::Fixed { offset_s: 0 });
    let environment = Environment { arena, zone, max_string_bytes: 1 << 16, results: Default::default() };
    if let Text(data) | Bytes(data) = function.call(arguments, &environment, None)? {
        Some(data.to_vec())
    } else {
        None
    }
}

#[test]
fn json_documents_and_paths() {
    let (document, path) = (r#"{"a": [1, {"b c": "d\"é"}, [], -2.5], "e": null}"#, r#"$.a[1]."b c"[0]"#);
    let names =
        ["text", "quote", "unquote", "extract", "length", "contains", "member_of", "overlaps", "compare", "set"];
    let mut functions = parse_functions("json", names.map(Json::from)).to_vec();
    let elements = [json!("signed"), json!({"char": 3})].map(|kind| json!({"elements": kind}));
    functions.extend(
        parse_functions("json", elements)
            .into_iter()
            .chain(parse_functions("json", ["array", "object"].map(Json::from))),
    );
    run(&[document, path, r#"[1, -20, "a,b", true]"#, r#""\u00e9\n""#, "-1.5", "$[2]"], 5_000, |data| {
        let (data, document, path) = (Text(data), Text(document.as_bytes()), Text(path.as_bytes()));
        let lists: [&[Value]; 8] = [
            &[data],
            &[data, data],
            &[data, path],
            &[data, Text(b"$[1]")],
            &[data, Text(b"$.a")],
            &[document, data],
            &[data, Text(b"$.a[0]"), Text(b"1")],
            &[document, path, data],
        ];
        functions.iter().for_each(|&function| lists.iter().for_each(|arguments| _ = call(function, arguments)));
        Splitter::Elements.split(&[data], |_| {});
    });
}

#[test]
fn geometries() {
    let [from_text] = parse_functions("spatial", [json!("from_text")]);
    let texts = ["POINT(1 2)", "polygon((0 0, 0 4.5, 4e0 4, 4 -0, 0 0))", "POLYGON((80 179, 85 -179, 89 179, 80 179))"];
    let read = |text: &[u8]| [0, 4326].map(|srid| call(from_text, &[Text(text), Int(srid)]));
    let mut samples: Vec<_> = texts.iter().flat_map(|text| read(text.as_bytes())).map(Option::unwrap).collect();
    let (point, polygon) = (&samples[0][4..], &samples[2][4..]);
    let multipolygon = [b"\x01\x06\0\0\0\x02\0\0\0", polygon, polygon].concat();
    let line = [b"\x01\x02\0\0\0\x02\0\0\0", &point[5..], &point[5..]].concat();
    samples.push([b"\0\0\0\0\x01\x07\0\0\0\x03\0\0\0", point, &line, &multipolygon].concat());
    assert!(samples.iter().all(|stored| geometry::visit(stored, drop).is_some()));
    let relations = [("contains", 0, false), ("intersects", 4326, true), ("within", 4326, true)];
    let relations =
        ["relate", "relate_boxes"].map(|name| parse_functions("spatial", relations.map(|it| json!({name: it}))));
    let check = |stored: &[u8]| {
        for is_geographic in [false, true] {
            for area in cells::list_boxes(stored, is_geographic).unwrap_or_default() {
                assert!(area.meets_term(&area.encode_term()));
                [1, 17, 33].into_iter().for_each(|level| _ = area.list_ranges(level));
            }
        }
        for (&function, other) in relations.as_flattened().iter().zip(&samples) {
            call(function, &[Bytes(stored), Bytes(other)]);
            call(function, &[Bytes(other), Bytes(stored)]);
        }
    };
    run(&samples, 10_000, check);
    run(&texts, 10_000, |text| read(text).iter().flatten().for_each(|stored| check(stored)));
}

#[test]
fn search_texts() {
    let samples = [
        "+apple -(pear <plum) ~fig* >\"ripe the apple\" @3",
        "\"İstanbul apple\" 数据库 a_b 'x' %** \"\n",
        "((apple pear) +\"pear apple\"@18446744073709551615)",
    ];
    let tokenizers = [None, Some(2)].map(|size| Tokenizer::new(size, Folding::Case, &["the".into()]));
    run(&samples, 1_000, |data| {
        let (text, row) = (String::from_utf8_lossy(data), [Text(b"the ripe pear, the apple"), Text(data)]);
        for tokenizer in &tokenizers {
            for mode in [Mode::Natural, Mode::Boolean] {
                let Ok(query) = Query::parse(&text, mode, tokenizer) else { continue };
                let statistics =
                    Statistics { rows: 3, counts: (0..query.terms.len() as u64).map(|it| it % 5).collect() };
                assert!(query.rank(tokenizer, &statistics, &row).is_finite());
                assert!(query.rank_expanded(tokenizer, &statistics, &row).is_finite());
                query.choose_terms(&query.items, &statistics.counts);
                query.list_counted(tokenizer, &row);
            }
        }
    });
}

#[test]
fn texts_of_numbers_and_times() {
    run(&["-123456789012345678.0500", "9999-12-31 23:59:59.999999", "0001-01-01", "-838:59:59.5"], 40_000, |text| {
        if let Some(number) = Decimal::from_value(Text(text)) {
            number.format(&bumpalo::Bump::new());
            [0, 30]
                .into_iter()
                .for_each(|scale| _ = number.rescale(scale).map(|it| it.format(&bumpalo::Bump::new()).len()));
        }
        if let Some(time_us) = to_microseconds(Text(text)) {
            assert!(format_datetime(Value::DateTime(time_us), 6).is_some());
        }
        parse_time(text);
    });
}
