//! Reads one run for a merge. It opens a file only on request, so the files that the merge keeps cost no fetch.

use std::sync::Arc;

use super::cursor::{Cursor, find_file};
use super::file::{Access, File};
use crate::base::error::{Error, Result};

pub(super) struct Input<'a> {
    /// The newest run of the merge has 0.
    pub age: usize,
    /// These begin with the current file.
    files: &'a [Arc<File>],
    /// Otherwise the input stands at the first key of that file.
    cursor: Option<Cursor<'a>>,
}

impl<'a> Input<'a> {
    /// Stands at the first key from `key` on, if there is one.
    pub fn seek(age: usize, files: &'a [Arc<File>], key: &[u8]) -> Result<Option<Self>> {
        let files = &files[find_file(files, key)..];
        let Some(file) = files.first() else { return Ok(None) };
        let mut input = Self { age, files, cursor: None };
        if &file.descriptor.first_key[..] < key {
            input.cursor = Some(input.seek_in_file(key)?);
        }
        Ok(Some(input))
    }

    fn seek_in_file(&self, key: &[u8]) -> Result<Cursor<'a>> {
        assert!(self.files[0].get_summary().is_none(), "a merge expands a page before it reads a member");
        let cursor = Cursor::seek(&self.files[..1], key, Access::Bypass)?;
        cursor.ok_or_else(|| Error::Storage("a run's index is wrong".into()))
    }

    /// Returns the current file, unless some of it has been read.
    #[inline]
    pub fn get_unread(&self) -> Option<&'a Arc<File>> {
        self.cursor.is_none().then(|| &self.files[0])
    }

    #[inline]
    pub fn get_key(&self) -> &[u8] {
        self.cursor.as_ref().map_or_else(|| &self.files[0].descriptor.first_key[..], Cursor::get_key)
    }

    #[inline]
    pub fn read(&mut self) -> Result<&Cursor<'a>> {
        if self.cursor.is_none() {
            self.cursor = Some(self.seek_in_file(&[])?);
        }
        Ok(self.cursor.as_ref().expect("the file is open"))
    }

    /// Passes the entry that was read, or the whole of an unread file. Returns false at the run's end.
    #[inline]
    pub fn step(&mut self) -> Result<bool> {
        if !self.cursor.as_mut().map_or(Ok(false), |cursor| cursor.step(false))? {
            (self.files, self.cursor) = (&self.files[1..], None);
        }
        Ok(!self.files.is_empty())
    }
}
