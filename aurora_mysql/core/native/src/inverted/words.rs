//! Splits text into the tokens of a full-text index, as InnoDB's built-in parser and its ngram parser do.

use std::sync::Arc;

use foldhash::HashSet;

use crate::collation::Collation;
use crate::values::Value;

pub const WORD_CHARS: std::ops::RangeInclusive<usize> = 3..=84;
/// Separates the texts of several columns, so that no phrase spans two.
const COLUMN_SEPARATOR: char = '\x01';

/// How a token becomes the key that equal tokens share. The key of a prefix is a prefix of the key.
pub enum Folding {
    None,
    Case,
    Collation(Arc<Collation>),
}

#[derive(Clone, Copy)]
pub struct Token<'a> {
    /// Empty for the end of a column.
    pub key: &'a [u8],
    pub is_indexed: bool,
}

pub struct Tokenizer {
    /// The number of characters in a token of the ngram parser.
    pub ngram_size: Option<usize>,
    folding: Folding,
    stop_keys: HashSet<Vec<u8>>,
    max_stop_bytes: usize,
}

pub fn is_word_character(character: char) -> bool {
    if character.is_ascii() {
        return character.is_ascii_alphanumeric() || character == '_';
    }
    // Identifiers also continue with combining marks, and with the middle dot.
    (unicode_ident::is_xid_continue(character) && character != '·') || character.is_alphanumeric()
}

pub fn split_words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|character| !is_word_character(character)).filter(|word| !word.is_empty())
}

/// Returns each sequence of `size` characters that has no ASCII space or punctuation.
pub fn split_ngrams(text: &str, size: usize) -> impl Iterator<Item = &str> {
    text.split(|character: char| character.is_ascii() && !is_word_character(character)).flat_map(move |run| {
        let starts = run.char_indices().map(|(at, _)| at);
        starts.clone().zip(starts.chain([run.len()]).skip(size)).map(|(start, end)| &run[start..end])
    })
}

impl Tokenizer {
    pub fn new(ngram_size: Option<usize>, folding: Folding, stopwords: &[String]) -> Self {
        let mut tokenizer = Self { ngram_size, folding, stop_keys: HashSet::default(), max_stop_bytes: 0 };
        tokenizer.stop_keys = stopwords.iter().map(|word| tokenizer.fold(word)).collect();
        tokenizer.max_stop_bytes = tokenizer.stop_keys.iter().map(Vec::len).max().unwrap_or(0);
        tokenizer
    }

    pub fn fold(&self, word: &str) -> Vec<u8> {
        let mut key = Vec::with_capacity(word.len());
        self.append_key(&mut key, word);
        key
    }

    fn append_key(&self, key: &mut Vec<u8>, word: &str) {
        match &self.folding {
            Folding::None => key.extend_from_slice(word.as_bytes()),
            Folding::Case => key.extend(word.chars().flat_map(char::to_lowercase).collect::<String>().bytes()),
            Folding::Collation(collation) => collation.append_equality_key(key, word.as_bytes()),
        }
    }

    /// Returns false for a token of the wrong length, a stopword, and an ngram that contains a stopword.
    pub fn is_indexed(&self, word: &str, key: &[u8]) -> bool {
        let is_stopword = |part: &[u8]| part.len() <= self.max_stop_bytes && self.stop_keys.contains(part);
        let chars = word.chars().count();
        match self.ngram_size {
            _ if key.is_empty() => false,
            None => WORD_CHARS.contains(&chars) && !is_stopword(key),
            Some(size) => {
                let mut starts = (0..key.len()).filter(|&start| key[start].is_ascii());
                chars == size && !starts.any(|start| (start + 1..=key.len()).any(|end| is_stopword(&key[start..end])))
            }
        }
    }

    /// Passes the keys of the indexed tokens of a row's columns to `accept`.
    pub fn visit_indexed(&self, columns: &[Value], mut accept: impl FnMut(&[u8])) {
        self.visit(columns, |token| {
            if token.is_indexed {
                accept(token.key);
            }
        });
    }

    /// Passes the tokens of a row's columns to `accept`, in their order.
    pub fn visit(&self, columns: &[Value], mut accept: impl FnMut(Token)) {
        let mut key = Vec::with_capacity(32);
        for column in columns {
            let Value::Text(text) = column else { continue };
            for text in String::from_utf8_lossy(text).split(COLUMN_SEPARATOR) {
                let accept_word = |word: &str| {
                    key.clear();
                    self.append_key(&mut key, word);
                    accept(Token { key: &key, is_indexed: self.is_indexed(word, &key) });
                };
                match self.ngram_size {
                    Some(size) => split_ngrams(text, size).for_each(accept_word),
                    None => split_words(text).for_each(accept_word),
                }
                accept(Token { key: &[], is_indexed: false });
            }
        }
    }
}
