//! Splits the delimited text of LOAD DATA into lines and fields.

#![deny(clippy::indexing_slicing)]

use super::{CellKind, TextRows};
use crate::wire::literals::resolve_escape;

/// The FIELDS and LINES clauses. An empty delimiter matches nothing.
#[derive(Clone, Copy)]
pub struct Delimiters<'a> {
    pub field_end: &'a [u8],
    pub quote: &'a [u8],
    pub escape: &'a [u8],
    pub line_start: &'a [u8],
    pub line_end: &'a [u8],
}

/// Returns the complete lines of `text` after the first `lines_to_skip`, the length of the text that it has consumed,
/// and how many lines remain to be skipped. If `is_last`, the last line needs no terminator.
pub fn read(text: &[u8], mut delimiters: Delimiters, mut lines_to_skip: u64, is_last: bool) -> (TextRows, usize, u64) {
    if delimiters.line_end.is_empty() {
        delimiters.line_end = delimiters.field_end;
    }
    let Delimiters { field_end, quote, escape, line_end, .. } = delimiters;
    let mut rest = text;
    while lines_to_skip > 0 && !line_end.is_empty() {
        let Some(after) = skip_past(rest, line_end) else { break };
        (rest, lines_to_skip) = (after, lines_to_skip - 1);
    }
    let is_special =
        std::array::from_fn(|byte| [field_end, quote, escape, line_end].iter().any(|it| it.starts_with(&[byte as u8])));
    let rows = TextRows { data: Vec::with_capacity(rest.len()), ..TextRows::default() };
    let mut reader = Reader { rows, delimiters, is_special, is_last };
    while lines_to_skip == 0 && !rest.is_empty() {
        let Some(after) = reader.read_line(rest) else { break };
        rest = after;
    }
    (reader.rows, text.len() - rest.len(), lines_to_skip)
}

/// The terminator of a field, with the text that follows it.
enum End<'a> {
    Field(&'a [u8]),
    Line(&'a [u8]),
}

/// Each `read_` method returns `None` if it needs more text.
struct Reader<'a> {
    rows: TextRows,
    delimiters: Delimiters<'a>,
    /// Says for each byte whether a delimiter starts with it.
    is_special: [bool; 256],
    is_last: bool,
}

impl<'a> Reader<'a> {
    fn read_line(&mut self, text: &'a [u8]) -> Option<&'a [u8]> {
        // Text before the prefix is ignored, and so are lines without it.
        let mut rest = skip_past(text, self.delimiters.line_start)?;
        loop {
            match self.read_field(rest)? {
                End::Field(after) => rest = after,
                End::Line(after) => {
                    self.rows.end_row();
                    return Some(after);
                }
            }
        }
    }

    fn read_field(&mut self, text: &'a [u8]) -> Option<End<'a>> {
        let Delimiters { quote, escape, .. } = self.delimiters;
        let (is_quoted, body) = strip(text, quote).map_or((false, text), |body| (true, body));
        let (start, mut rest) = (self.rows.data.len(), body);
        let end = loop {
            rest = self.copy_plain(rest);
            if let Some([escaped, after @ ..]) = strip(rest, escape).filter(|_| escape != quote) {
                self.rows.data.push(resolve_escape(*escaped));
                rest = after;
                continue;
            }
            if !is_quoted {
                if let Some(end) = self.match_end(rest) {
                    break end;
                }
            } else if let Some(after) = strip(rest, quote) {
                if strip(after, quote).is_some() {
                    rest = after; // only the second of two quotes is data
                } else if let Some(end) = self.match_end(after) {
                    break end;
                }
            } else if rest.is_empty() && self.is_last {
                // A quote that is never closed is data.
                self.rows.data.splice(start..start, quote.iter().copied());
                self.rows.end_cell(CellKind::Text);
                return Some(End::Line(rest));
            }
            self.rows.data.push(*rest.split_off_first()?);
        };
        let source = body.get(..body.len() - rest.len())?;
        let is_null_word = !is_quoted && !quote.is_empty() && self.rows.data.get(start..)? == b"NULL";
        let is_null = is_null_word || matches!(strip(source, escape), Some(b"N"));
        self.rows.end_cell(if is_null { CellKind::Null } else { CellKind::Text });
        Some(end)
    }

    /// Copies the bytes before the first that may start a delimiter, and returns the others.
    fn copy_plain(&mut self, text: &'a [u8]) -> &'a [u8] {
        let length = text.iter().position(|&byte| self.is_special.get(usize::from(byte)) == Some(&true));
        let (plain, rest) = text.split_at(length.unwrap_or(text.len()));
        self.rows.data.extend_from_slice(plain);
        rest
    }

    #[inline]
    fn match_end(&self, text: &'a [u8]) -> Option<End<'a>> {
        let Delimiters { field_end, line_end, .. } = self.delimiters;
        if text.is_empty() {
            return self.is_last.then_some(End::Line(text));
        }
        // The line terminator comes first, because it may begin with the field terminator.
        if let Some(after) = strip(text, line_end) {
            return Some(End::Line(after));
        }
        // The start of a field terminator may contain a line terminator, so the line must wait for more text.
        let may_continue = text.len() < field_end.len() && !self.is_last && field_end.starts_with(text);
        if may_continue { Some(End::Field(b"")) } else { strip(text, field_end).map(End::Field) }
    }
}

#[inline]
fn strip<'a>(text: &'a [u8], delimiter: &[u8]) -> Option<&'a [u8]> {
    // Most delimiters are one byte, for which a call of memcmp would be slow.
    let ((first, rest), (wanted, more)) = (text.split_first()?, delimiter.split_first()?);
    (first == wanted).then(|| if more.is_empty() { Some(rest) } else { rest.strip_prefix(more) })?
}

fn skip_past<'a>(text: &'a [u8], delimiter: &[u8]) -> Option<&'a [u8]> {
    if delimiter.is_empty() { Some(text) } else { (0..text.len()).find_map(|at| strip(text.get(at..)?, delimiter)) }
}
