//! Tests that the sums of hashes catch a wrong flush or merge before it replaces anything.

use std::time::Duration;

use super::before_images::Replaced;
use super::model_test::Process;
use super::record::Record;
use crate::base::error::{Error, Result};
use crate::base::ids::Lsn;
use crate::locks::model_test::Random;
use crate::runs::NEWEST;
use crate::runs::distorted_entries::{Bug, NEXT_BUG};
use crate::runs::simulated_disk::Simulated;

/// Each bug, with whether it affects a deleted row.
const BUGS: [(Bug, bool); 5] = [
    (Bug::DropRow, false),
    (Bug::RepeatRow, false),
    (Bug::ChangeRow, false),
    (Bug::DropTombstone, true),
    (Bug::ReviveRow, true),
];
const AFFECTED_ID: i128 = 250;

/// Returns a table with one large run, and with a change of every fifth row in its memtable.
fn prepare(is_deleted: bool) -> Result<(Process, Vec<u8>)> {
    let mut process = Process::open(&Simulated::new(Vec::new(), usize::MAX), &[])?;
    for (step, number) in [(1, 1), (5, 2)] {
        process.store.flush(NEWEST, false)?;
        let (mut writes, model) = (Vec::new(), process.model.clone());
        for id in (0..500).step_by(step) {
            let (key, record) = process.encode(id, &[number])?;
            let is_removed = is_deleted && (id, step) == (AFFECTED_ID, 5);
            _ = if is_removed { process.model.rows.remove(&id) } else { process.model.rows.insert(id, vec![number]) };
            writes.push((key, if is_removed { Record::TOMBSTONE.0.into() } else { record }));
        }
        process.model.lsn += 1;
        process.store.apply(&process.table, writes, Replaced::new(), Lsn(process.model.lsn), Lsn(model.lsn));
    }
    let key = process.encode(AFFECTED_ID, &[0])?.0.to_vec();
    Ok((process, key))
}

fn merge_all(process: &Process) -> Result<()> {
    while process.store.merge(Duration::ZERO)? {}
    Ok(())
}

/// The table must still have the right rows, and the repeated work must succeed.
fn assert_caught(process: &Process, bug: Bug, work: impl Fn() -> Result<()>) {
    assert!(matches!(work(), Err(Error::Storage(_))), "{bug:?}");
    assert!(NEXT_BUG.take().is_none());
    process.check(&process.model, &mut Random(0)).unwrap();
    work().unwrap();
    process.check(&process.model, &mut Random(0)).unwrap();
    assert!(process.find_wrong_indexes().unwrap().is_empty());
}

#[test]
fn a_wrong_flush_is_not_published() {
    for (bug, is_deleted) in BUGS {
        let (process, key) = prepare(is_deleted).unwrap();
        NEXT_BUG.set(Some((bug, key)));
        assert_caught(&process, bug, || process.store.flush(NEWEST, false).map(drop));
    }
}

#[test]
fn a_wrong_merge_replaces_no_input() {
    for (bug, is_deleted) in BUGS {
        let (process, key) = prepare(is_deleted).unwrap();
        process.store.flush(NEWEST, false).unwrap();
        // Only a tree that may get an older run keeps the tombstones in its base.
        process.table.data.is_loading.store(is_deleted, std::sync::atomic::Ordering::SeqCst);
        NEXT_BUG.set(Some((bug, key)));
        assert!(merge_all(&process).is_err(), "{bug:?}");
        process.table.finish_load(Lsn(process.model.lsn));
        process.check(&process.model, &mut Random(0)).unwrap();
        merge_all(&process).and_then(|()| process.check(&process.model, &mut Random(0))).unwrap();
        assert_eq!(process.table.data.trees.get().get(0).runs.len(), 1);
    }
}

#[test]
fn a_lost_run_stays_visible_in_the_row_sums() {
    let (mut process, random) = (prepare(false).unwrap().0, &mut Random(0));
    let earlier = process.table.data.trees.get().by_id.clone();
    process.store.flush(NEWEST, false).unwrap();
    assert!(process.find_wrong_indexes().unwrap().is_empty());
    process.table.data.trees.change(|trees| trees.by_id = earlier);
    (0..30).try_for_each(|_| process.change(random)).and_then(|()| merge_all(&process)).unwrap();
    assert_eq!(process.find_wrong_indexes().unwrap(), [0]);
}
