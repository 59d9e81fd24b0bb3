//! What a front can tell about a command from its first words, without parsing SQL.
//!
//! These checks only choose where to try a command first, and whether a lost command may be repeated. An instance decides
//! whether a reader may really run it (`session/routing/read_policy.py`).

use crate::wire::protocol::{COM_QUERY, COM_STMT_EXECUTE};

/// Only this much of a statement is searched.
pub const PREFIX_BYTES: usize = 4096;
const QUERIES: [&str; 4] = ["select", "with", "table", "values"];
/// These write, if at all, in the session's transaction.
const TRANSACTIONAL: [&str; 6] = ["insert", "update", "delete", "replace", "do", "explain"];
const HARMLESS: [&str; 9] =
    ["show", "use", "describe", "desc", "rollback", "savepoint", "release", "prepare", "deallocate"];
/// A query with one of these phrases needs the writer.
const WRITER_PHRASES: [&str; 6] =
    ["for update", "for share", "lock in share mode", "get_lock", "information_schema", "performance_schema"];
/// Users read these variables to learn which instance runs their queries.
const INSTANCE_VARIABLES: [&str; 5] = ["server_id", "server_uuid", "innodb_read_only", "hostname", "port"];
const SESSION_FUNCTIONS: [&str; 7] =
    ["database", "schema", "version", "connection_id", "last_insert_id", "row_count", "found_rows"];

fn is_space(byte: &u8) -> bool {
    matches!(byte, b' ' | b'\t'..=b'\r')
}

fn is_in_word(byte: &u8) -> bool {
    byte.is_ascii_alphanumeric() || *byte == b'_'
}

fn find(text: &[u8], part: &str) -> Option<usize> {
    text.windows(part.len()).position(|window| window.eq_ignore_ascii_case(part.as_bytes()))
}

fn is_one_of(word: &[u8], words: &[&str]) -> bool {
    words.iter().any(|other| word.eq_ignore_ascii_case(other.as_bytes()))
}

/// Skips white space and comments, other than version comments, whose contents are executed.
fn skip_comments(mut text: &[u8]) -> &[u8] {
    loop {
        let length = match text {
            [byte, ..] if is_space(byte) => Some(1),
            [b'/', b'*', rest @ ..] if !rest.starts_with(b"!") => find(rest, "*/").map(|at| at + 4),
            [b'-', b'-', byte, rest @ ..] if is_space(byte) => find(rest, "\n").map(|at| at + 4),
            [b'#', rest @ ..] => find(rest, "\n").map(|at| at + 2),
            _ => None,
        };
        let Some(length) = length else { return text };
        text = &text[length..];
    }
}

/// Returns the next word, which is empty if something else follows the white space, and the rest.
fn split_word(text: &[u8]) -> (&[u8], &[u8]) {
    let text = &text[text.iter().take_while(|byte| is_space(byte)).count()..];
    text.split_at(text.iter().take_while(|byte| is_in_word(byte)).count())
}

/// Returns the text after the statement's first words, if they are these.
fn strip_words<'a>(text: &'a [u8], words: &[&str]) -> Option<&'a [u8]> {
    words.iter().try_fold(skip_comments(text), |rest, word| {
        let (found, rest) = split_word(rest);
        is_one_of(found, &[word]).then_some(rest)
    })
}

fn starts_with_one_of(text: &[u8], words: &[&str]) -> bool {
    is_one_of(split_word(skip_comments(text)).0, words)
}

fn is_plain_query(text: &[u8]) -> bool {
    skip_comments(text).starts_with(b"(") || starts_with_one_of(text, &QUERIES)
}

pub fn is_query(text: &[u8]) -> bool {
    is_plain_query(text) || starts_with_one_of(text, &["execute"])
}

fn begins(text: &[u8]) -> bool {
    starts_with_one_of(text, &["begin"]) || strip_words(text, &["start", "transaction"]).is_some()
}

/// Returns whether the text may begin a read-only transaction, in a session that is read-only by default or not.
pub fn begins_read_only(text: &[u8], is_default: bool) -> bool {
    if is_default {
        return begins(text);
    }
    let options = strip_words(text, &["start", "transaction"]).unwrap_or_default();
    let words: Vec<_> = options.split(|byte| !is_in_word(byte)).filter(|word| !word.is_empty()).collect();
    words.windows(2).any(|pair| is_one_of(pair[0], &["read"]) && is_one_of(pair[1], &["only"]))
}

pub fn ends_transaction(text: &[u8]) -> bool {
    starts_with_one_of(text, &["commit", "rollback"])
}

pub fn is_kill(text: &[u8]) -> bool {
    starts_with_one_of(text, &["kill"])
}

/// Returns true for ROLLBACK of a whole transaction, XA COMMIT and XA ROLLBACK.
pub fn ends_lost_transaction(text: &[u8]) -> bool {
    let is_end = |rest: &[u8]| rest.iter().all(|byte| is_space(byte) || matches!(byte, b';' | 0));
    [&["rollback"][..], &["rollback", "work"]].iter().any(|words| strip_words(text, words).is_some_and(is_end))
        || ["commit", "rollback"].iter().any(|word| strip_words(text, &["xa", word]).is_some())
}

/// Returns whether a query is worth opening a session on a reader. Drivers send the other kinds when they connect.
pub fn is_worth_reader(text: &[u8]) -> bool {
    let Some(mut rest) = strip_words(text, &["select"]).filter(|_| text.len() < PREFIX_BYTES - 1) else { return true };
    if WRITER_PHRASES.iter().any(|phrase| find(rest, phrase).is_some()) {
        return false;
    }
    while let Some(start) = rest.iter().position(is_in_word) {
        let word;
        (word, rest) = split_word(&rest[start..]);
        let is_call = rest.trim_ascii_start().starts_with(b"(") && !is_one_of(word, &SESSION_FUNCTIONS);
        if is_call || is_one_of(word, &["from", "aurora_server_id"]) || is_one_of(word, &INSTANCE_VARIABLES) {
            return true;
        }
    }
    false
}

/// Returns true unless the command certainly makes nothing durable.
pub fn may_commit(payload: &[u8], text: &[u8], is_autocommit: bool, in_transaction: bool) -> bool {
    let is_content = |byte: &u8| !b"; \t\r\n\0".contains(byte);
    match payload {
        [COM_QUERY, sql @ ..] if sql[..sql.iter().rposition(is_content).unwrap_or(0)].contains(&b';') => return true,
        [COM_QUERY | COM_STMT_EXECUTE, ..] => {}
        _ => return false,
    }
    if is_plain_query(text) || starts_with_one_of(text, &TRANSACTIONAL) {
        return is_autocommit && !in_transaction;
    }
    // SET of session variables to literals commits only if it turns autocommit on inside a transaction.
    let is_simple = |rest: &[u8]| {
        let has_part = |part: &&str| find(rest, part).is_some();
        rest.first().is_some_and(is_space)
            && !["(", "global", "persist", "password", "role", "/*!"].iter().any(has_part)
    };
    let is_simple_set = || text.len() < PREFIX_BYTES - 1 && strip_words(text, &["set"]).is_some_and(is_simple);
    !starts_with_one_of(text, &HARMLESS)
        && (in_transaction || !(begins(text) || ends_transaction(text) || is_simple_set()))
}
