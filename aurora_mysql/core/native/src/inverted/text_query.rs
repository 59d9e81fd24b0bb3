//! Parses the search string of MATCH ... AGAINST.

#![deny(clippy::indexing_slicing, clippy::arithmetic_side_effects)]

use foldhash::HashMap;
use serde::Deserialize;

use super::words::{Tokenizer, WORD_CHARS, is_word_character, split_ngrams, split_words};
use crate::base::error_numbers::{ER_PARSE_ERROR, HA_ERR_FTS_TOO_MANY_NESTED_EXP, HA_ERR_FTS_TOO_MANY_WORDS_IN_PHRASE};

/// DuckDB passes a copy of the search string with each row.
const MAX_SEARCH_BYTES: usize = 64 << 10;
/// InnoDB's limit on nested parentheses.
const MAX_DEPTH: usize = 31;
const OPERATORS: &str = "+-<>~";

#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Mode {
    Natural,
    Boolean,
    /// The query has the words whose rows supply the words of the second search.
    Expansion,
}

/// MySQL's error number and message.
#[derive(Debug)]
pub struct QueryError(pub u16, pub String);

/// The position of a term in `Query::terms`.
pub type TermId = usize;

pub struct Term {
    pub key: Vec<u8>,
    pub is_prefix: bool,
    /// How often the query searches for the term. That is 0 for a word that is not indexed.
    pub searches: u32,
}

pub enum Node {
    Term(TermId),
    /// Consecutive tokens, or with a distance tokens within a window of that many.
    Phrase(Vec<TermId>, Option<usize>),
    Group(Vec<Item>),
}

/// A node after one of `OPERATORS`, or after a space.
pub type Item = (char, Node);

#[derive(Default)]
pub struct Query {
    pub terms: Vec<Term>,
    pub items: Vec<Item>,
    pub words: HashMap<Vec<u8>, TermId>,
    pub prefixes: HashMap<Vec<u8>, TermId>,
}

impl Query {
    pub fn parse(text: &str, mode: Mode, tokenizer: &Tokenizer) -> Result<Self, QueryError> {
        if text.len() > MAX_SEARCH_BYTES {
            return Err(QueryError(
                HA_ERR_FTS_TOO_MANY_WORDS_IN_PHRASE,
                "Too many words in a FTS phrase or proximity search".into(),
            ));
        }
        let mut parser = Parser { tokenizer, query: Self::default(), rest: text };
        parser.query.items = match (mode, tokenizer.ngram_size) {
            (Mode::Boolean, None) => parser.parse_group(0)?,
            (Mode::Boolean, Some(size)) => parser.parse_ngram_group(size, 0),
            (_, None) => parser.parse_natural(),
            (_, Some(size)) => split_ngrams(text, size).map(|token| (' ', parser.add_word(token))).collect(),
        };
        Ok(parser.query)
    }

    /// Adds an optional word, unless the query has it.
    pub fn include(&mut self, key: &[u8]) {
        if !self.words.contains_key(key) {
            let id = self.add_term(key.to_vec(), false, true);
            self.items.push((' ', Node::Term(id)));
        }
    }

    fn add_term(&mut self, key: Vec<u8>, is_prefix: bool, is_searched: bool) -> TermId {
        let known = if is_prefix { &mut self.prefixes } else { &mut self.words };
        let id = *known.entry(key).or_insert_with_key(|key| {
            let id = self.terms.len();
            self.terms.push(Term { key: key.clone(), is_prefix, searches: 0 });
            id
        });
        if let Some(term) = self.terms.get_mut(id) {
            term.searches = term.searches.saturating_add(is_searched.into());
        }
        id
    }
}

struct Parser<'a> {
    tokenizer: &'a Tokenizer,
    query: Query,
    rest: &'a str,
}

impl<'a> Parser<'a> {
    fn add_token(&mut self, word: &str) -> TermId {
        let key = self.tokenizer.fold(word);
        let is_indexed = self.tokenizer.is_indexed(word, &key);
        self.query.add_term(key, false, is_indexed)
    }

    fn add_word(&mut self, word: &str) -> Node {
        Node::Term(self.add_token(word))
    }

    fn add_prefix(&mut self, word: &str) -> Node {
        let key = self.tokenizer.fold(word);
        let is_searched = !key.is_empty();
        Node::Term(self.query.add_term(key, true, is_searched))
    }

    fn add_phrase<'w>(&mut self, tokens: impl Iterator<Item = &'w str>, distance: Option<usize>) -> Node {
        let mut ids: Vec<_> = tokens.map(|token| self.add_token(token)).collect();
        let is_indexed = |&id: &TermId| self.query.terms.get(id).is_some_and(|term| term.searches > 0);
        ids.drain(..ids.iter().position(is_indexed).unwrap_or(ids.len()));
        let indexed: Vec<_> = ids.iter().copied().filter(is_indexed).collect();
        Node::Phrase(if distance.is_some() { indexed } else { ids }, distance)
    }

    /// Takes the text between a pair of double quotes on one line, if the rest starts with such a pair.
    fn take_quoted(&mut self) -> Option<&'a str> {
        let inner = self.rest.strip_prefix('"')?;
        let (phrase, after) = inner.split_at(inner.find(['"', '\n'])?);
        self.rest = after.strip_prefix('"')?;
        Some(phrase)
    }

    fn take_while(&mut self, test: impl Fn(char) -> bool) -> &'a str {
        let taken;
        (taken, self.rest) = self.rest.split_at(self.rest.find(|one| !test(one)).unwrap_or(self.rest.len()));
        taken
    }

    fn take_character(&mut self, test: impl Fn(char) -> bool) -> Option<char> {
        let mut characters = self.rest.chars();
        let first = characters.next().filter(|&first| test(first))?;
        self.rest = characters.as_str();
        Some(first)
    }

    fn parse_natural(&mut self) -> Vec<Item> {
        let mut items = Vec::new();
        while !self.rest.is_empty() {
            if let Some(phrase) = self.take_quoted() {
                items.push((' ', self.add_phrase(split_words(phrase), None)));
            } else if self.take_character(|one| one == '"').is_none() {
                items.extend(split_words(self.take_while(|one| one != '"')).map(|word| (' ', self.add_word(word))));
            }
        }
        items
    }

    /// Skips what InnoDB's lexer ignores, and returns the next character.
    fn peek(&mut self) -> Option<char> {
        loop {
            self.take_while(|one| " \t\n%".contains(one));
            let before = self.rest;
            if self.take_quoted().is_some() || self.take_character(|one| one == '"').is_none() {
                self.rest = before;
                return before.chars().next();
            }
        }
    }

    fn accept(&mut self, wanted: char) -> bool {
        self.peek() == Some(wanted) && self.take_character(|_| true).is_some()
    }

    fn refuse(&mut self, expected: &str) -> QueryError {
        let found = self.peek().map_or("$end".into(), |character| format!("'{character}'"));
        QueryError(ER_PARSE_ERROR, format!("syntax error, unexpected {found}{expected}"))
    }

    fn parse_group(&mut self, depth: usize) -> Result<Vec<Item>, QueryError> {
        if depth > MAX_DEPTH {
            return Err(QueryError(
                HA_ERR_FTS_TOO_MANY_NESTED_EXP,
                "Too many nested sub-expressions in a full-text search".into(),
            ));
        }
        let mut items = Vec::new();
        while let Some(first) = self.peek().filter(|&first| first != ')' || depth == 0) {
            if ")@".contains(first) {
                return Err(self.refuse(if depth == 0 { ", expecting $end" } else { "" }));
            }
            let operator = self.take_character(|one| OPERATORS.contains(one)).unwrap_or(' ');
            items.extend(self.parse_operand(depth)?.into_iter().map(|node| (operator, node)));
        }
        Ok(items)
    }

    /// Parses a group, a phrase, or the words up to the next space or operator.
    fn parse_operand(&mut self, depth: usize) -> Result<Vec<Node>, QueryError> {
        if self.accept('(') {
            let items = self.parse_group(depth.saturating_add(1))?;
            return if self.accept(')') { Ok(vec![Node::Group(items)]) } else { Err(self.refuse("")) };
        }
        if let Some(phrase) = self.take_quoted() {
            let mut distance = None;
            if self.accept('@') {
                self.peek();
                let digits = self.take_while(|one| one.is_ascii_digit());
                if digits.is_empty() {
                    return Err(self.refuse(", expecting FTS_NUMB"));
                }
                distance = Some(digits.parse().unwrap_or(usize::MAX));
            }
            let is_empty = phrase.is_empty();
            return Ok((!is_empty).then(|| self.add_phrase(split_words(phrase), distance)).into_iter().collect());
        }
        while self.accept('*') {} // InnoDB ignores a wildcard before a word.
        let text = self.take_while(|one| !"\" \t\n*()+-<>~@%".contains(one));
        if text.is_empty() {
            return Err(self.refuse(", expecting FTS_TERM or FTS_NUMB or '*'"));
        }
        let is_kept = |(at, word): &(usize, &str)| WORD_CHARS.contains(&word.chars().count()) || *at == 0;
        let mut words: Vec<_> = split_words(text).enumerate().filter(is_kept).map(|(_, word)| word).collect();
        let prefix = if self.accept('*') { words.pop() } else { None };
        let mut nodes: Vec<_> = words.into_iter().map(|word| self.add_word(word)).collect();
        nodes.extend(prefix.map(|word| self.add_prefix(word)));
        Ok(nodes)
    }

    /// Parses a search of the ngram parser, which has no syntax errors. A word stands for the phrase of its tokens.
    fn parse_ngram_group(&mut self, size: usize, depth: usize) -> Vec<Item> {
        let (mut items, mut operator, mut follows_space) = (Vec::new(), ' ', true);
        let split = |word| split_ngrams(word, size).chain((word.chars().count() < size).then_some(word));
        loop {
            let word = self.take_while(is_word_character);
            let node = if word.is_empty() {
                match self.take_character(|_| true) {
                    None => return items,
                    Some(')') if depth > 0 => return items,
                    Some('(') if depth < MAX_DEPTH => {
                        Node::Group(self.parse_ngram_group(size, depth.saturating_add(1)))
                    }
                    Some('"') => {
                        let phrase = self.take_while(|one| one != '"');
                        self.take_character(|_| true);
                        // A word that is shorter than a token stays in the phrase, which then matches no row.
                        self.add_phrase(split_words(phrase).flat_map(split), None)
                    }
                    Some(other) => {
                        let is_operator = follows_space && OPERATORS.contains(other);
                        (operator, follows_space) =
                            if is_operator { (other, true) } else { (' ', other.is_whitespace()) };
                        continue;
                    }
                }
            } else {
                match (self.take_character(|one| one == '*'), word.chars().count() > size) {
                    (_, true) => self.add_phrase(split_ngrams(word, size), None),
                    (Some(_), false) => self.add_prefix(word),
                    (None, false) => self.add_word(word),
                }
            };
            items.push((operator, node));
            (operator, follows_space) = (' ', false);
        }
    }
}
