//! Finds and parses the requests that the core runs, and encodes its answers.
//!
//! A request is a simple query, or the messages of the extended protocol that concern one statement.

#![deny(clippy::indexing_slicing, clippy::arithmetic_side_effects)]

use std::borrow::Cow;

use super::literals::{Template, make_key};
use crate::wire::protocol::Frame;

const HEADER_BYTES: usize = 5;
/// Parse, Describe, Bind, Describe, Execute, Flush and Sync.
const MAX_MESSAGES: usize = 7;

/// Returns the type and the body of the first message, and removes it.
fn take_message<'a>(input: &mut &'a [u8]) -> Option<(u8, &'a [u8])> {
    let &[kind, size @ ..] = input.first_chunk::<HEADER_BYTES>()?;
    Some((kind, input.split_off(..=u32::from_be_bytes(size) as usize)?.get(HEADER_BYTES..)?))
}

/// Finds the end of the first request. A client waits for no answer before it has sent Flush or Sync.
pub fn measure_request(input: &[u8], max_bytes: usize) -> Frame<'_> {
    let (mut rest, mut previous) = (input, 0);
    for _ in 0..=MAX_MESSAGES {
        let (taken, _) = input.split_at(input.len().saturating_sub(rest.len()));
        match (previous, rest.first()) {
            (b'Q' | b'S', _) | (b'H', None) => return Frame::Command(taken),
            (b'E' | b'H', Some(next)) if !b"HS".contains(next) => return Frame::Command(taken),
            (_, Some(next)) if !b"QPBDEHS".contains(next) => return Frame::Unusual,
            _ => {}
        }
        let Some(&[_, size @ ..]) = rest.first_chunk::<HEADER_BYTES>() else { return Frame::Incomplete };
        let size = u32::from_be_bytes(size) as usize;
        if size < 4 || taken.len().saturating_add(size) > max_bytes {
            return Frame::Unusual;
        }
        let Some((kind, _)) = take_message(&mut rest) else { return Frame::Incomplete };
        previous = kind;
    }
    Frame::Unusual
}

/// Format codes. None means text, and a single one applies to all values.
#[derive(Clone, Copy, Default)]
pub struct Formats<'a>(&'a [[u8; 2]]);

impl<'a> Formats<'a> {
    fn take(body: &mut &'a [u8]) -> Option<Self> {
        let count = take_count(body)?;
        Some(Self(body.split_off(..count.checked_mul(2)?)?.as_chunks().0))
            .filter(|it| it.0.iter().all(|code| *code <= [0, 1]))
    }

    pub fn fit(self, count: usize) -> bool {
        self.0.len() <= 1 || self.0.len() == count
    }

    pub fn is_binary(self, at: usize) -> bool {
        self.0.get(at).or(self.0.first()) == Some(&[0, 1])
    }
}

/// The values with which a statement runs, and the formats of its result.
#[derive(Default)]
pub struct Binding<'a> {
    pub values: Vec<Option<Cow<'a, [u8]>>>,
    pub formats: Formats<'a>,
    pub result_formats: Formats<'a>,
}

#[derive(Clone, Copy)]
pub enum Subject<'a> {
    /// The request is only Flush or Sync.
    Nothing,
    Query(&'a [u8]),
    /// The request parses the unnamed statement, which has this key.
    Parsed(&'a [u8]),
    Named(&'a [u8]),
}

pub struct Request<'a> {
    pub subject: Subject<'a>,
    pub describes_statement: bool,
    /// Set if the request binds and executes the unnamed portal.
    pub binding: Option<Binding<'a>>,
    pub describes_portal: bool,
    /// 0 means all rows.
    pub max_rows: usize,
    /// The answer ends with ReadyForQuery.
    pub is_last: bool,
}

impl<'a> Request<'a> {
    /// Returns `None` for anything unusual or malformed. Python then handles the messages.
    pub fn parse(mut input: &'a [u8]) -> Option<Self> {
        let mut take = |kind: u8| input.starts_with(&[kind]).then(|| take_message(&mut input)).flatten().map(|it| it.1);
        let (describes_statement, describes_portal, is_last) = (false, false, false);
        let mut request = Self {
            subject: Subject::Nothing,
            describes_statement,
            binding: None,
            describes_portal,
            max_rows: 0,
            is_last,
        };
        if let Some(mut body) = take(b'Q') {
            let subject = Subject::Query(take_string(&mut body).filter(|_| body.is_empty())?);
            return Some(Self { subject, is_last: true, ..request });
        }
        if let Some(body) = take(b'P') {
            request.subject = Subject::Parsed(body.strip_prefix(b"\0")?);
        }
        if let Some(body) = take(b'D') {
            request.describes_statement = true;
            request.name_statement(body.strip_prefix(b"S")?.strip_suffix(b"\0")?)?;
        }
        if let Some(body) = take(b'B') {
            let mut body = body.strip_prefix(b"\0")?;
            request.name_statement(take_string(&mut body)?)?;
            request.binding = Some(read_binding(body)?);
            request.describes_portal = take(b'D').map_or(Some(false), |body| (body == b"P\0").then_some(true))?;
            let &[0, a, b, c, d] = take(b'E')? else { return None };
            request.max_rows = usize::try_from(i32::from_be_bytes([a, b, c, d])).unwrap_or(0);
        }
        while take(b'H').is_some() {}
        request.is_last = take(b'S').is_some();
        input.is_empty().then_some(request)
    }

    fn name_statement(&mut self, name: &'a [u8]) -> Option<()> {
        match self.subject {
            Subject::Nothing => self.subject = Subject::Named(name),
            Subject::Named(earlier) if earlier == name => {}
            Subject::Parsed(_) if name.is_empty() => {}
            _ => return None,
        }
        Some(())
    }
}

/// Returns what `find` has for the template of a simple query, or else for its own text, and the values for that.
pub fn find_query<'a, T>(sql: &'a [u8], find: impl Fn(&[u8]) -> Option<T>) -> Option<(T, Binding<'a>)> {
    let by_template = Template::parse(sql).map(Template::into_key).and_then(|(key, values)| {
        Some((find(&key)?, Binding { values: values.into_iter().map(Some).collect(), ..Binding::default() }))
    });
    by_template.or_else(|| Some((find(&make_key(sql.to_vec(), &[]))?, Binding::default())))
}

fn take_count(body: &mut &[u8]) -> Option<usize> {
    Some(u16::from_be_bytes(body.split_off(..2)?.try_into().ok()?).into())
}

fn take_string<'a>(body: &mut &'a [u8]) -> Option<&'a [u8]> {
    let end = body.iter().position(|&byte| byte == 0)?;
    body.split_off(..=end)?.get(..end)
}

fn read_binding(mut body: &[u8]) -> Option<Binding<'_>> {
    let (formats, count) = (Formats::take(&mut body)?, take_count(&mut body)?);
    let values = (0..count).map(|_| match i32::from_be_bytes(body.split_off(..4)?.try_into().ok()?) {
        -1 => Some(None),
        size => body.split_off(..usize::try_from(size).ok()?).map(|value| Some(value.into())),
    });
    let values = values.collect::<Option<_>>()?;
    let result_formats = Formats::take(&mut body)?;
    (body.is_empty() && formats.fit(count)).then_some(Binding { values, formats, result_formats })
}

#[expect(clippy::indexing_slicing, clippy::arithmetic_side_effects, reason = "this writes into its own output")]
pub fn append_message<T>(out: &mut Vec<u8>, kind: u8, append_body: impl FnOnce(&mut Vec<u8>) -> T) -> T {
    let start = out.len() + 1;
    out.extend([kind, 0, 0, 0, 0]);
    let result = append_body(out);
    let size = (out.len() - start) as u32;
    out[start..start + 4].copy_from_slice(&size.to_be_bytes());
    result
}

/// Appends RowDescription, or NoData. Each field lacks only its format code.
pub fn append_description(out: &mut Vec<u8>, fields: Option<&[Vec<u8>]>, formats: Formats) {
    append_message(out, if fields.is_some() { b'T' } else { b'n' }, |out| {
        out.extend(fields.into_iter().flat_map(|fields| (fields.len() as u16).to_be_bytes()));
        for (at, field) in fields.unwrap_or_default().iter().enumerate() {
            out.extend_from_slice(field);
            out.extend([0, formats.is_binary(at).into()]);
        }
    });
}
