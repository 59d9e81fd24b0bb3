//! VALUES lists and delimited text.

use super::run;
use crate::folding::{Limits, Selection, fold};
use crate::text_rows::delimited::{self, Delimiters};
use crate::text_rows::{CellKind, Field, TextRows, values_list};
use crate::values::Value;

fn list_rows(rows: &TextRows) -> Vec<Vec<(CellKind, &[u8])>> {
    (0..rows.len()).map(|row| rows.get_row(row).collect()).collect()
}

#[test]
fn values_lists() {
    let samples: [&[u8]; 3] = [
        b"(1,'a\\'\\n''',NULL), (- 2.50, '\xc3\xa9', -0);",
        b"(0x1, x'41ff', _binary 'a'),('\xed\xb3\xbf', null, 3) AS new",
        b"(IF(1 > `a`, 'b', 2.5), DEFAULT, 1),(IF(2 > `a`, '', 0.1), DEFAULT, '')",
    ];
    run(&samples, 40_000, |text| {
        let options = values_list::Options { max_rows: usize::MAX, has_surrogates: text.len().is_multiple_of(2) };
        let Some(values_list::ValuesList { rows, rest, .. }) = values_list::read(text, &[], options) else { return };
        assert_eq!(text[text.len() - rest.len() - 1], b')');
        let width = rows.get_row(0).len();
        for row in list_rows(&rows) {
            assert_eq!(row.len(), width);
            assert!(row.iter().all(|&(kind, data)| kind != CellKind::Text || str::from_utf8(data).is_ok()));
        }
        assert!(rows.encode(0..rows.len(), &vec![Field { is_binary: false, accepts_null: true }; width]).is_some());
    });
}

#[test]
fn folded_statements() {
    let samples: [&[u8]; 3] = [
        b"INSERT INTO t VALUES (1e3, NOW(6), ?), (DEFAULT, '\xff', -?) ON DUPLICATE KEY UPDATE a = 1",
        b"SELECT 1 FROM t WHERE (a, b) IN ((1, ?), (-2.5, NULL)) AND c IN (x'41', _binary'\xff', ?) LIMIT 3",
        b"UPDATE t SET a = CASE WHEN (id = 1) THEN ? WHEN (id = 2) THEN 'b' ELSE ? END WHERE id IN (1, 2) -- c",
    ];
    run(&samples, 40_000, |text| {
        let arena = bumpalo::Bump::new();
        let Some(folded) = fold(text, Some(&[Value::Int(-1), Value::Null]), Limits::SESSION, &arena) else { return };
        assert!(folded.test_literals(|at, _| at < folded.literals.len()));
        assert!(folded.to_parameters(&arena).len() >= folded.literals.len());
    });
}

#[test]
fn folded_chains_and_unions() {
    let samples: [&[u8]; 3] = [
        b"SELECT a FROM t WHERE (t.a = 1 AND `b` . c = ?) OR (t.a = 2 AND `b` . c = ?) OR (t.a = 3 AND `b` . c = 4)",
        b"DELETE FROM t WHERE b BETWEEN ? AND a <> 1 AND a <> 'x' AND a <> 'y' AND a <> 'z' AND ? -- c",
        b"SELECT a IN (18446744073709551615, ?, ?) UNION ALL SELECT 1.5, 'a' UNION ALL SELECT 2.5, 'b' LIMIT 1",
    ];
    for selection in [Selection::All, Selection::Long, Selection::PlainLists] {
        run(&samples, 20_000, |text| {
            let (arena, limits) = (bumpalo::Bump::new(), Limits::for_event_loop(2, selection));
            let Some(folded) = fold(text, Some(&[Value::Int(-1), Value::Int(-2)]), limits, &arena) else { return };
            assert!(folded.test_literals(|at, _| at < folded.literals.len()));
        });
    }
}

#[test]
fn lines_do_not_depend_on_blocks() {
    let samples = ["a,\\N\n\"b\"\"\\\",\",NULL\n\"open", "(a,:,é)é:x(1,\n2,:,\\"];
    let clauses =
        [[",", "\"", "\\", "", "\n"], [",:,", "é", "é", "(", ":"], [",", "", "", "", ",\n"], ["", "\"", "\\", "", ""]];
    for clause in clauses {
        let [field_end, quote, escape, line_start, line_end] = clause.map(str::as_bytes);
        let delimiters = Delimiters { field_end, quote, escape, line_start, line_end };
        run(&samples, 5_000, |text| {
            let skipped = text.len() as u64 % 2;
            let (whole, ..) = delimited::read(text, delimiters, skipped, true);
            let (first, end, skipped) = delimited::read(&text[..text.len() / 2], delimiters, skipped, false);
            let (second, ..) = delimited::read(&text[end..], delimiters, skipped, true);
            assert!(list_rows(&whole) == [list_rows(&first), list_rows(&second)].concat());
            first.encode(0..first.len(), &[false, true].map(|is_binary| Field { is_binary, accepts_null: is_binary }));
        });
    }
}
