//! A disk for tests, which loses and tears writes when its power is cut.

use std::io;
use std::sync::{Arc, Mutex};

use super::disk::Disk;

const SECTOR_BYTES: usize = 512;

/// A disk that keeps an arbitrary part of the sectors that were written since the last sync.
#[derive(Default)]
struct Sectors {
    cached: Vec<u8>,
    synced: Vec<u8>,
    unsynced: Vec<(usize, Vec<u8>)>,
    /// Each write or sync uses one up. The power is off at 0.
    operations: usize,
}

#[derive(Clone)]
pub struct Simulated(Arc<Mutex<Sectors>>);

fn put(file: &mut Vec<u8>, offset: usize, data: &[u8]) {
    file.resize(file.len().max(offset + data.len()), 0);
    file[offset..][..data.len()].copy_from_slice(data);
}

impl Simulated {
    pub fn new(content: Vec<u8>, operations: usize) -> Self {
        Self(Arc::new(Mutex::new(Sectors { cached: content.clone(), synced: content, operations, unsynced: vec![] })))
    }

    fn change(&self, change: impl FnOnce(&mut Sectors)) -> io::Result<()> {
        let mut sectors = self.0.lock().unwrap();
        sectors.operations = sectors.operations.checked_sub(1).ok_or_else(|| io::Error::other("the power is off"))?;
        change(&mut sectors);
        Ok(())
    }

    pub fn cut_power_after(&self, operations: usize) {
        self.0.lock().unwrap().operations = operations;
    }

    /// Returns what the disk has after a crash. `keeps` decides about each sector that wasn't synced.
    pub fn recover(&self, mut keeps: impl FnMut() -> bool) -> Vec<u8> {
        let sectors = self.0.lock().unwrap();
        let mut content = sectors.synced.clone();
        for (offset, data) in sectors.unsynced.iter().filter(|_| keeps()) {
            put(&mut content, *offset, data);
        }
        content
    }
}

impl Disk for Simulated {
    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let sectors = self.0.lock().unwrap();
        out.copy_from_slice(
            sectors.cached.get(offset as usize..offset as usize + out.len()).ok_or(io::ErrorKind::UnexpectedEof)?,
        );
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.change(|sectors| {
            let offset = offset as usize;
            put(&mut sectors.cached, offset, data);
            for start in (offset / SECTOR_BYTES * SECTOR_BYTES..offset + data.len()).step_by(SECTOR_BYTES) {
                let end = sectors.cached.len().min(start + SECTOR_BYTES);
                sectors.unsynced.push((start, sectors.cached[start..end].to_vec()));
            }
        })
    }

    fn measure(&self) -> io::Result<u64> {
        Ok(self.0.lock().unwrap().cached.len() as u64)
    }

    fn truncate(&self, length: u64) -> io::Result<()> {
        self.change(|sectors| {
            [&mut sectors.cached, &mut sectors.synced].iter_mut().for_each(|file| file.truncate(length as usize))
        })
    }

    fn sync(&self) -> io::Result<()> {
        self.change(|sectors| {
            std::mem::take(&mut sectors.unsynced).iter().for_each(|(at, data)| put(&mut sectors.synced, *at, data));
        })
    }
}
