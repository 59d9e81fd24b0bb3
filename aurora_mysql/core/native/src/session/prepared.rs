//! A session's prepared statements, as far as the core knows them, and the changes that Python must take over.

use std::sync::Arc;

use foldhash::HashMap;

use super::statement::{Preparation, PreparedText, StatementCache};
use crate::context::Tag;
use crate::wire::packet::HEADER_BYTES;
use crate::wire::protocol::{STATUS_OFFSET, read_types};

pub struct Prepared {
    pub text: Arc<PreparedText>,
    pub parameter_count: usize,
    /// Two bytes for each parameter, as the client last sent them. Empty until it has.
    pub types: Vec<u8>,
    /// The tag of a statement that Python doesn't know yet.
    new_tag: Option<Tag>,
    has_new_types: bool,
}

/// A statement's id, its tag if it is new, and its types. `None` means that it is closed.
pub type Change = (u32, Option<(Option<Tag>, Vec<u8>)>);

#[derive(Default)]
pub struct PreparedStatements {
    by_id: HashMap<u32, Prepared>,
    pub last_id: u32,
    /// How many more statements the core may open.
    pub room: usize,
    /// The ids of the statements that Python must learn about.
    changed: Vec<u32>,
}

impl PreparedStatements {
    pub fn bind(&mut self, id: u32, text: Arc<PreparedText>, types: &[u8]) {
        let (parameter_count, types) = (types.len() / 2, types.to_vec());
        self.by_id.insert(id, Prepared { text, parameter_count, types, new_tag: None, has_new_types: false });
    }

    pub fn unbind(&mut self, id: u32) {
        self.by_id.remove(&id);
    }

    pub fn get(&self, id: u32) -> Option<&Prepared> {
        self.by_id.get(&id)
    }

    /// Runs COM_STMT_PREPARE. `status` has the session's status flags.
    pub fn open(&mut self, preparation: &Preparation, status: u16, out: &mut Vec<u8>) -> Option<()> {
        (self.room, self.last_id) = (self.room.checked_sub(1)?, self.last_id.checked_add(1)?);
        let Preparation { text, parameter_count, response, tag, usage } = preparation;
        usage.mark();
        let (text, parameter_count, new_tag) = (text.clone(), *parameter_count, Some(tag.clone()));
        let prepared = Prepared { text, parameter_count, types: Vec::new(), new_tag, has_new_types: true };
        self.by_id.insert(self.last_id, prepared);
        self.changed.push(self.last_id);
        let mut at = out.len();
        out.extend_from_slice(response);
        out[at + HEADER_BYTES + 1..][..4].copy_from_slice(&self.last_id.to_le_bytes());
        while let Some(&[low, middle, high, _, first]) = out[at..].first_chunk() {
            let length = u32::from_le_bytes([low, middle, high, 0]) as usize;
            if first == 0xfe {
                out[at + HEADER_BYTES + STATUS_OFFSET..][..2].copy_from_slice(&status.to_le_bytes());
            }
            at += HEADER_BYTES + length;
        }
        Some(())
    }

    /// Runs COM_STMT_CLOSE.
    pub fn close(&mut self, id: u32) -> Option<()> {
        let closed = self.by_id.remove(&id)?;
        self.changed.retain(|&other| other != id);
        match closed.new_tag {
            Some(_) => self.room += 1,
            None => self.changed.push(id),
        }
        Some(())
    }

    /// Closes the statements that the core knows. Python must close its own before it takes the changes.
    pub fn close_all(&mut self) {
        self.room += self.by_id.drain().filter(|(_, closed)| closed.new_tag.is_some()).count();
        self.changed.clear();
    }

    /// Gives a statement the plans of the session's current cache, if that has any.
    pub fn follow_cache(&mut self, id: u32, cache: &Arc<StatementCache>) -> Option<()> {
        let text = &mut self.by_id.get_mut(&id)?.text;
        if text.cache.as_ptr() != Arc::as_ptr(cache) {
            let found = cache.texts.read().unwrap().get(&text.key)?.upgrade()?;
            *text = found;
        }
        Some(())
    }

    /// Remembers the types in the `body` of a COM_STMT_EXECUTE, and returns its statement.
    pub fn update_types(&mut self, id: u32, body: &[u8]) -> Option<&Prepared> {
        let prepared = self.by_id.get_mut(&id)?;
        if let Some(types) = read_types(body, prepared.parameter_count).filter(|types| **types != prepared.types) {
            prepared.types = types.to_vec();
            self.changed.extend((!std::mem::replace(&mut prepared.has_new_types, true)).then_some(id));
        }
        Some(prepared)
    }

    /// Returns whether a COM_STMT_EXECUTE, whose `body` starts with the id, would change the statement's types.
    pub fn has_new_types(&self, body: &[u8]) -> bool {
        let Some((id, body)) = body.split_first_chunk() else { return false };
        let prepared = self.get(u32::from_le_bytes(*id));
        prepared.is_some_and(|it| read_types(body, it.parameter_count).is_some_and(|types| *types != it.types))
    }

    pub fn take_changes(&mut self) -> Vec<Change> {
        let describe = |prepared: &mut Prepared| {
            prepared.has_new_types = false;
            (prepared.new_tag.take(), prepared.types.clone())
        };
        self.changed.drain(..).map(|id| (id, self.by_id.get_mut(&id).map(describe))).collect()
    }
}
