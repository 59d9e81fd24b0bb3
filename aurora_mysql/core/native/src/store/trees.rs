//! The trees of a table: one for each index, and one for the pieces of long rows.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, RwLock, Weak};
use std::time::Duration;

use super::definition::IndexId;
use super::long_rows::PIECES;
use super::row_sums::RowSums;
use crate::runs::file::FilterKind;
use crate::runs::tree::Tree;

const READER_POLL: Duration = Duration::from_micros(200);

/// Secondary indexes are mostly searched by their first column.
pub fn choose_filter_kind(id: IndexId) -> FilterKind {
    if id == 0 || id == PIECES { FilterKind::WholeKey } else { FilterKind::FirstColumn }
}

#[derive(Clone, Default)]
pub struct Trees {
    pub by_id: BTreeMap<IndexId, Tree>,
    /// Those of the newest rows in the primary tree.
    pub row_sums: RowSums,
}

impl Trees {
    #[inline]
    pub fn get(&self, id: IndexId) -> &Tree {
        static EMPTY: Tree = Tree::new(FilterKind::WholeKey);
        self.by_id.get(&id).unwrap_or(&EMPTY)
    }

    pub fn get_mut(&mut self, id: IndexId) -> &mut Tree {
        self.by_id.entry(id).or_insert_with(|| Tree::new(choose_filter_kind(id)))
    }
}

/// Publishes a table's trees, all of which change at once.
#[derive(Default)]
pub struct CurrentTrees {
    current: RwLock<Arc<Trees>>,
    /// The replaced states that may still have readers.
    earlier: Mutex<Vec<Weak<Trees>>>,
}

impl CurrentTrees {
    /// A flush of the table waits while the result is held. Long work therefore takes `copy_tree`.
    #[inline]
    pub fn get(&self) -> Arc<Trees> {
        self.current.read().unwrap().clone()
    }

    pub fn copy(&self) -> Trees {
        Trees::clone(&self.get())
    }

    pub fn copy_tree(&self, id: IndexId) -> Tree {
        self.get().get(id).clone()
    }

    pub fn change(&self, change: impl FnOnce(&mut Trees)) {
        let mut earlier = self.earlier.lock().unwrap();
        let mut trees = self.copy();
        change(&mut trees);
        let replaced = std::mem::replace(&mut *self.current.write().unwrap(), Arc::new(trees));
        earlier.retain(|trees| trees.strong_count() > 0);
        earlier.push(Arc::downgrade(&replaced));
    }

    /// Waits for the readers of the states before this call. Polling spares them a notification at the end of each read.
    pub fn wait_for_earlier_readers(&self) {
        let earlier = self.earlier.lock().unwrap().clone();
        while earlier.iter().any(|trees| trees.strong_count() > 0) {
            std::thread::sleep(READER_POLL);
        }
    }
}
