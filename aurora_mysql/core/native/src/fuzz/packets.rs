//! MySQL's packets, PostgreSQL's messages, the frames of links, and the literals in their statements.

use bumpalo::Bump;

use super::run;
use crate::postgresql::{literals, messages};
use crate::routing::link::{self, Report, Request};
use crate::routing::{commands, state};
use crate::session::template::Template;
use crate::transaction::Isolation;
use crate::values::Value;
use crate::wire::literals::{KIND_MARK, Query};
use crate::wire::multi_statements::{Quoting, split_command};
use crate::wire::protocol::{Frame, read_frame, read_parameters, read_types, split_parameters};
use crate::wire::quoted_names::to_backticks;

const STATEMENTS: &[&str] = &[
    "SELECT 12, 1.50, 'a\\'\\né', \"b\"\"\", 1e-3, 2E+4 FROM `t1` -- c\n;",
    "/* a */ INSERT /* b */ INTO t VALUES (x'0a1B', 0xfe, _binary 0x00, b'01', @a.b, .5) # c",
    "RELEASE SAVEPOINT `s1_x`",
    "SELECT /*+ hint */ /*!80000 1 */ f (1); COMMIT AND CHAIN",
    "START TRANSACTION READ ONLY",
    "WITH a AS (SELECT -1, 2.5, E'a\\\\', 'b''' /* c */ FROM \"t\") SELECT DISTINCT ON (1) u&'a' ORDER BY 1 LIMIT 3;",
];

fn assert_valid(value: Value) {
    match value {
        Value::Int(number) => assert!((i64::MIN.into()..=u64::MAX.into()).contains(&number)),
        Value::Float(number) => assert!(number.is_finite()),
        Value::Text(text) | Value::Decimal(text) => assert!(str::from_utf8(text).is_ok()),
        _ => {}
    }
}

#[test]
fn literals_of_statements() {
    run(STATEMENTS, 40_000, |sql| {
        if let Some(query) = Query::parse(sql) {
            assert_eq!(query.key.iter().filter(|&&byte| byte == KIND_MARK).count(), query.values().len());
            query.values().into_iter().for_each(assert_valid);
        }
        for has_escapes in [false, true] {
            let command = [b"\x03", sql].concat();
            let quoting = Quoting { has_backslash_escapes: has_escapes, has_ansi_quotes: has_escapes };
            assert!(split_command(&command, quoting).is_none_or(|it| command[it.end] == b';' && it.end < it.next));
            let rewritten = to_backticks(sql, has_escapes);
            assert_eq!(to_backticks(&rewritten, has_escapes), rewritten);
        }
        if let Some(template) = literals::Template::parse(sql) {
            assert_eq!(template.types.len(), template.values.len());
        }
        commands::may_commit(&[b"\x03", sql].concat(), sql, true, false);
        commands::begins_read_only(sql, true);
        for test in [commands::is_query, commands::is_kill, commands::is_worth_reader, commands::ends_lost_transaction]
        {
            test(sql);
        }
    });
}

#[test]
fn mysql_packets() {
    // Each has two parameters, and is what follows the statement's id in COM_STMT_EXECUTE.
    let parameters: [&[u8]; 5] = [
        b"\x03\0\xfe\0\x07\0\0\0\x02ab",
        b"\x08\x80\x01\0\xff\xff\xff\xff\xff\xff\xff\xff\x80",
        b"\x05\0\xf6\0\0\0\0\0\0\0\xf8\xbf\x05-1.50",
        b"\x0c\0\x0a\0\x0b\x0f\x27\x0c\x1f\x17\x3b\x3b\x3f\x42\x0f\0\x04\x01\0\x01\x01",
        b"\xfc\0\x02\0\xfc\x02\0\xff\0\0\x80",
    ];
    let mut samples = parameters.map(|rest| [b"\0\x01\0\0\0\0\x01", rest].concat()).to_vec();
    assert!(samples.iter().all(|body| read_parameters(body, read_types(body, 2).unwrap()).is_some()));
    samples.push(b"\x02\0\0\0\x03a".into());
    let kinds = ["i", "-i", "-f", "-d", "D", "s", "x", "a", "t", "T"];
    let templates = kinds.map(|kind| Template { kinds: vec![kind.into()], numeric: vec![0], ..Template::default() });
    run(&samples, 40_000, |data| {
        assert!(!matches!(read_frame(data, 8), Frame::Command(payload) if payload.len() > 8));
        let Some(values) = read_types(data, 2).and_then(|types| read_parameters(data, types)) else { return };
        assert!(split_parameters(data, 2).is_some());
        for value in values {
            assert_valid(value);
            templates.iter().for_each(|template| _ = template.to_literals(&[value], &Bump::new()));
        }
    });
}

#[test]
fn postgresql_messages() {
    let samples: [&[u8]; 3] = [
        b"P\0\0\0\x09\0a\0\0\0B\0\0\0\x11\0\0\0\0\0\x01\0\0\0\x017\0\0D\0\0\0\x06P\0E\0\0\0\x09\0\0\0\0\0S\0\0\0\x04",
        b"D\0\0\0\x07Sa\0B\0\0\0\x15\0a\0\0\x01\0\x01\0\x01\xff\xff\xff\xff\0\x01\0\x01E\0\0\0\x09\0\0\0\0\x01H\0\0\0\x04",
        b"Q\0\0\0\x0dSELECT 1\0",
    ];
    assert!(samples.iter().all(|sample| messages::Request::parse(sample).is_some()));
    run(&samples, 40_000, |data| {
        if let Frame::Command(command) = messages::measure_request(data, 1000) {
            assert!(!command.is_empty() && data.starts_with(command));
            messages::Request::parse(command);
        }
        messages::Request::parse(data);
    });
}

#[test]
fn frames_of_links() {
    let (counters, payload) = ((-1, 3, u64::MAX.into()), b"\x17\x01\0\0\0");
    let changes = vec![(&b"statement:1"[..], Some(&b"\x92\xa8SELECT 1\xc0"[..])), (b"prepared:a", None)];
    let request = Request { options: 1, lsn: 9, counters, changes, read_only_isolation: Some(b"x"), payload };
    let (mut command, mut done) = (Vec::new(), Vec::new());
    request.write(&mut command).unwrap();
    let isolation = Some(Isolation::ReadCommitted);
    Report { flags: 4, isolation, lsn: 9, counters, changes: request.changes }.write(&mut done).unwrap();
    run(&[command, done], 40_000, |frame| {
        link::read_frame(frame);
        let (body, mut state) = (frame.get(link::HEADER_BYTES..).unwrap_or_default(), state::SharedState::default());
        if let Ok(request) = Request::read(body) {
            let mut again = Vec::new();
            request.write(&mut again).unwrap();
            assert_eq!(Request::read(link::read_frame(&again).unwrap().1).as_ref(), Ok(&request));
            state.update(&request.changes);
            state.may_be_read(request.payload, None, None);
            state.get_text(request.payload);
            state.close_statement(request.payload);
        }
        if let Ok(report) = Report::read(body) {
            state::StateCopy::default().record(&mut state, &report);
            state.may_be_read(payload, None, None);
            state::StateCopy::default().write_request(&state, (payload, 0, None), &mut Vec::new()).unwrap();
        }
    });
}
