//! Makes the next flush or merge of a test's thread pass one wrong entry to its writer.

use std::cell::Cell;

#[derive(Clone, Copy, Debug)]
pub enum Bug {
    DropRow,
    RepeatRow,
    DropTombstone,
    ReviveRow,
    ChangeRow,
}

thread_local! {
    /// The bug, and the key that it affects.
    pub static NEXT_BUG: Cell<Option<(Bug, Vec<u8>)>> = const { Cell::new(None) };
}

/// Returns the values that the writer gets in place of one.
pub fn distort(key: &[u8], value: Option<&[u8]>) -> Vec<Option<Vec<u8>>> {
    let value = value.map(<[u8]>::to_vec);
    match NEXT_BUG.take() {
        Some((Bug::DropRow | Bug::DropTombstone, affected)) if affected == key => Vec::new(),
        Some((Bug::RepeatRow, affected)) if affected == key => vec![value; 2],
        Some((Bug::ReviveRow | Bug::ChangeRow, affected)) if affected == key => vec![Some(vec![0; 4])],
        other => {
            NEXT_BUG.set(other);
            vec![value]
        }
    }
}
