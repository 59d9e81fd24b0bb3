//! Matches LIKE patterns whose escape character is the backslash.

/// A pattern may backtrack this many times for each byte of the text.
const STEPS_PER_BYTE: usize = 8;

/// Compares characters by their bytes. With `folds_case`, both strings must be ASCII.
pub fn match_text(text: &[u8], pattern: &[u8], folds_case: bool) -> Option<bool> {
    if folds_case && !(text.is_ascii() && pattern.is_ascii()) {
        return None;
    }
    match_pattern(text, pattern, folds_case, skip_char)
}

pub fn match_bytes(data: &[u8], pattern: &[u8]) -> Option<bool> {
    match_pattern(data, pattern, false, |data| &data[1..])
}

fn match_pattern(mut text: &[u8], mut pattern: &[u8], folds_case: bool, skip_char: fn(&[u8]) -> &[u8]) -> Option<bool> {
    if pattern.ends_with(b"\\") {
        return None;
    }
    let is_same = |one: &u8, other: &u8| one == other || (folds_case && one.eq_ignore_ascii_case(other));
    // The text and the pattern after the last `%`.
    let mut retry = None;
    for _ in 0..=STEPS_PER_BYTE * text.len() + pattern.len() {
        (text, pattern) = match (text, pattern) {
            ([], []) | (_, [b'%']) => return Some(true),
            (_, [b'%', rest @ ..]) => *retry.insert((text, rest)),
            ([_, ..], [b'_', rest @ ..]) => (skip_char(text), rest),
            ([byte, tail @ ..], [b'\\', escaped, rest @ ..]) if is_same(byte, escaped) => (tail, rest),
            ([byte, tail @ ..], [plain, rest @ ..]) if is_same(byte, plain) && *plain != b'\\' => (tail, rest),
            _ => match retry {
                Some((start @ [_, ..], rest)) => *retry.insert((skip_char(start), rest)),
                _ => return Some(false),
            },
        };
    }
    None
}

fn skip_char(text: &[u8]) -> &[u8] {
    &text[(1..text.len()).find(|&at| text[at] & 0xc0 != 0x80).unwrap_or(text.len())..]
}

/// Returns the same pattern for the backslash as its escape character.
pub fn change_escape(mut pattern: &[u8], escape: u8) -> Option<Vec<u8>> {
    let mut changed = Vec::with_capacity(pattern.len());
    while let [first, rest @ ..] = pattern {
        let is_escaped = *first == escape || *first == b'\\';
        let (byte, rest) = if *first == escape { rest.split_first()? } else { (first, rest) };
        changed.extend(is_escaped.then_some(b'\\'));
        changed.push(*byte);
        pattern = rest;
    }
    Some(changed)
}

/// Returns the text with which every match starts.
pub fn read_prefix(mut pattern: &[u8]) -> Vec<u8> {
    let mut prefix = Vec::new();
    loop {
        pattern = match pattern {
            [] | [b'%' | b'_', ..] => return prefix,
            [b'\\', byte, rest @ ..] | [byte, rest @ ..] => {
                prefix.push(*byte);
                rest
            }
        };
    }
}
