use std::sync::Arc;

use super::run;
use crate::base::error::Error;
use crate::base::ids::Lsn;
use crate::runs::cipher::Secret;
use crate::runs::extents::{Extents, Location};
use crate::runs::file::{Access, Descriptor, File, FilterKind};
use crate::runs::local_file::LocalFile;
use crate::runs::simulated_disk::Simulated;
use crate::runs::tree::{EVERYTHING, Effect, Run, Tree, Walk};
use crate::runs::writer::{Options, RunWriter};
use crate::runs::{Block, BlockBuilder};

#[test]
fn a_block_that_parses_has_all_its_entries() {
    let (mut builder, mut sample) = (BlockBuilder::default(), Vec::new());
    for (key, value) in [("", Some("first")), ("a", None), ("ab", Some("")), ("b", Some("last"))] {
        builder.push([key.as_bytes(), &[]], value.map(str::as_bytes));
    }
    builder.finish(&mut sample);
    let mut parsed = 0;
    run(&[sample], 20_000, |data| {
        let fill = |out: &mut [u8]| {
            out.copy_from_slice(data);
            Some(())
        };
        let Some(block) = Block::parse(data.len(), fill) else { return };
        let sizes = (0..block.len()).map(|at| 8 + block.get_key(at).len() + block.get_value(at).map_or(0, <[u8]>::len));
        assert_eq!(4 + sizes.sum::<usize>(), data.len());
        assert!(block.search(|key| key < &b"ab"[..]) <= block.len());
        parsed += 1;
    });
    assert!(parsed > 100, "{parsed}");
}

/// The cipher rejects a changed block before it is parsed, so this changes what leads to the blocks.
#[test]
fn a_wrong_descriptor_gives_an_error_or_stored_entries() {
    let open = |disk: &Simulated| LocalFile::open(Box::new(disk.clone()), Secret(Vec::new()), 0, 1 << 20).unwrap();
    let (disk, filter_kind) = (Simulated::new(Vec::new(), usize::MAX), FilterKind::WholeKey);
    let mut writer = RunWriter::new(open(&disk), Options { filter_kind, has_lsns: true, is_base: true });
    for (key, lsn) in (0..40_u8).flat_map(|key| [(key, 9), (key, 4)]) {
        writer.push(&[key], Lsn(lsn), Some(&[key; 50]), false).unwrap();
    }
    let describe = |file: &Arc<File>| postcard::to_vec(&(&file.descriptor, file.extents.describe())).unwrap();
    let (samples, mut entries) = (writer.take_files().unwrap().iter().map(describe).collect::<Vec<_>>(), 0);
    run(&samples, 1500, |data| {
        let Ok((descriptor, location)) = postcard::from_bytes::<(Descriptor, Location)>(data) else { return };
        let Ok(file) = File::open(descriptor, Extents::claim(open(&disk), location), false) else { return };
        let tree = Tree { runs: vec![Run::new(vec![file], Effect::default())], filter_kind };
        for backwards in [false, true] {
            let walk = Walk { range: EVERYTHING, backwards, lsn: Lsn(5), access: Access::Search };
            drop(tree.walk(&walk, |key, value| {
                assert_eq!(value, Some(&[key[0]; 50][..]));
                entries += 1;
                Ok::<_, Error>(true)
            }));
        }
        assert!(tree.get(&[7], Lsn(5)).ok().flatten().is_none_or(|found| found.get_value() == [7; 50]));
    });
    assert!(entries >= 80, "{entries}");
}
