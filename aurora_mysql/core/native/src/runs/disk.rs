//! The store's access to its file.

use std::ffi::{c_int, c_uint};
use std::fs::File;
use std::io;
use std::num::NonZeroU64;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::time::{Duration, Instant};

use rustix::fs::{Advice, fadvise};
use rustix::io::{Errno, ReadWriteFlags, preadv2};

/// What the store needs of a file. Tests supply one that loses and tears writes.
pub trait Disk: Send + Sync + 'static {
    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()>;
    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()>;
    fn measure(&self) -> io::Result<u64>;
    fn truncate(&self, length: u64) -> io::Result<()>;
    fn sync(&self) -> io::Result<()>;

    /// Like `read`, but returns false instead of waiting for the device.
    fn try_read(&self, offset: u64, out: &mut [u8]) -> io::Result<bool> {
        self.read(offset, out).map(|()| true)
    }

    /// Tells the kernel how a part of the file will be read. A length of 0 reaches to the end.
    fn advise(&self, _offset: u64, _length: u64, _advice: Advice) {}

    /// Does most of the next sync's work in steps, with pauses while `has_time`. This makes nothing durable.
    fn write_back(&self, _has_time: &dyn Fn() -> bool) -> io::Result<()> {
        Ok(())
    }
}

/// The redo may be on the same disk, and its syncs would queue behind one large write. So pages are written in steps of
/// about this time. Unless the save is urgent, the disk is then left alone for a multiple of the step's time.
const STEP_TIME: Duration = Duration::from_millis(4);
/// A step covers between these amounts of the file, depending on how much of the last one's was changed.
const MIN_STEP_BYTES: u64 = 1 << 20;
const MAX_STEP_BYTES: u64 = 8 << 20;
const PAUSE_FACTOR: u32 = 4;
/// SYNC_FILE_RANGE_WAIT_BEFORE, SYNC_FILE_RANGE_WRITE and SYNC_FILE_RANGE_WAIT_AFTER.
const WRITE_AND_WAIT: c_uint = 7;
/// A faster step has found nothing to write.
const MIN_WRITE_US: u128 = 50;

// rustix lacks this call. It takes no pointer.
#[allow(unsafe_code)]
unsafe extern "C" {
    safe fn sync_file_range(descriptor: c_int, offset: i64, length: i64, flags: c_uint) -> c_int;
}

impl Disk for File {
    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.read_exact_at(out, offset)
    }

    fn try_read(&self, offset: u64, out: &mut [u8]) -> io::Result<bool> {
        match preadv2(self, &mut [io::IoSliceMut::new(out)], offset, ReadWriteFlags::NOWAIT) {
            Ok(count) => Ok(count == out.len()),
            Err(Errno::AGAIN | Errno::INTR) => Ok(false),
            // Some file systems, such as tmpfs, lack the flag. A real error comes up again.
            Err(_) => Disk::read(self, offset, out).map(|()| true),
        }
    }

    fn advise(&self, offset: u64, length: u64, advice: Advice) {
        // Reads give the same results if the file system refuses the advice.
        _ = fadvise(self, offset, NonZeroU64::new(length), advice);
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.write_all_at(data, offset)
    }

    fn measure(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn truncate(&self, length: u64) -> io::Result<()> {
        self.set_len(length)
    }

    fn sync(&self) -> io::Result<()> {
        self.sync_data()
    }

    fn write_back(&self, has_time: &dyn Fn() -> bool) -> io::Result<()> {
        let (mut offset, mut step_bytes, size_bytes) = (0, MIN_STEP_BYTES, self.measure()?);
        while offset < size_bytes {
            let start = Instant::now();
            if sync_file_range(self.as_raw_fd(), offset as i64, step_bytes as i64, WRITE_AND_WAIT) != 0 {
                let error = io::Error::last_os_error();
                // A sandbox may lack the call. Any other error must count, because the sync would not report it again.
                let is_missing =
                    matches!(Errno::from_io_error(&error), Some(Errno::NOSYS | Errno::OPNOTSUPP | Errno::PERM));
                return if is_missing { Ok(()) } else { Err(error) };
            }
            let took = start.elapsed();
            if has_time() && took.as_micros() >= MIN_WRITE_US {
                std::thread::sleep(PAUSE_FACTOR * took);
            }
            offset += step_bytes;
            step_bytes =
                if took < STEP_TIME { 2 * step_bytes } else { step_bytes / 2 }.clamp(MIN_STEP_BYTES, MAX_STEP_BYTES);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The device may answer at once, so any of these reads may also succeed.
    #[test]
    fn a_read_that_must_not_wait_gives_all_its_bytes_or_none() {
        let path = std::env::temp_dir().join(format!("aurora-disk-test-{}", std::process::id()));
        let file = File::options().read(true).write(true).create(true).truncate(true).open(&path).unwrap();
        std::fs::remove_file(path).unwrap();
        let content = Vec::from_iter((0..1 << 18).map(|at| (at % 251) as u8));
        file.write(0, &content).and_then(|()| file.sync()).unwrap();
        [Advice::Random, Advice::DontNeed].into_iter().for_each(|advice| file.advise(0, 0, advice));
        for (number, expected) in content.chunks(10_000).enumerate() {
            let (offset, mut out) = (10_000 * number as u64, vec![0; expected.len()]);
            if !file.try_read(offset, &mut out).unwrap() {
                file.read(offset, &mut out).unwrap();
            }
            assert!(out == expected);
        }
    }
}
