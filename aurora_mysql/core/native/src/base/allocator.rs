//! The global allocator: mimalloc, with shared pools for the pages of the row store's cache.
//!
//! Threads free much of what other threads have allocated, for which glibc's allocator took a sixth of a commit's time.
//! mimalloc, however, returns such memory to the thread that allocated it. Many threads fill the cache in turn, so each of
//! them would keep up to the size of the cache while it is idle. mimalloc would also round a page up by a quarter.

#![allow(unsafe_code)]

use std::alloc::{GlobalAlloc, Layout};
use std::ptr::null_mut;
use std::sync::{Mutex, MutexGuard, PoisonError};

use mimalloc::MiMalloc;

/// The cache keeps a block in an `Arc<[u8]>`, after two counters. The buffer's size is a power of two.
const ARC_BYTES: usize = 2 * size_of::<usize>();
const MIN_PAGE_BYTES: usize = 4096;
/// mimalloc shares larger allocations among all threads by itself, including the slabs.
const POOL_COUNT: usize = 5;
/// This leaves room for mimalloc's header in 256 KiB.
const SLAB_LAYOUT: Layout = Layout::new::<[usize; (254 << 10) / size_of::<usize>()]>();

#[global_allocator]
static ALLOCATOR: Allocator = Allocator::new();

/// The start of an allocation that is divided into blocks of one size.
struct Slab {
    previous: *mut Slab,
    next: *mut Slab,
    first_free: *mut Block,
    used_blocks: usize,
}

/// Precedes the memory that the caller gets.
struct Block {
    slab: *mut Slab,
    next_free: *mut Block,
}

/// The list of the slabs that have a free block. Its lock guards all its slabs' headers, also those of the full ones.
struct Pool(*mut Slab);

// SAFETY: a pool owns its slabs, and any thread may free mimalloc's memory.
unsafe impl Send for Pool {}

impl Pool {
    /// Returns null if no memory is left. All calls for one pool must pass the same size, a multiple of a pointer's.
    unsafe fn take(&mut self, size_bytes: usize) -> *mut u8 {
        // SAFETY: a slab in the list is allocated and has a free block. New blocks are aligned, and lie inside their slab.
        unsafe {
            if self.0.is_null() {
                let (slab, step) = (MiMalloc.alloc(SLAB_LAYOUT).cast::<Slab>(), size_of::<Block>() + size_bytes);
                if slab.is_null() {
                    return null_mut();
                }
                let mut first_free = null_mut();
                for offset in (size_of::<Slab>()..=SLAB_LAYOUT.size() - step).step_by(step) {
                    let block = slab.byte_add(offset).cast::<Block>();
                    block.write(Block { slab, next_free: first_free });
                    first_free = block;
                }
                slab.write(Slab { previous: null_mut(), next: null_mut(), first_free, used_blocks: 0 });
                self.0 = slab;
            }
            let (slab, block) = (self.0, (*self.0).first_free);
            (*slab).first_free = (*block).next_free;
            (*slab).used_blocks += 1;
            if (*slab).first_free.is_null() {
                self.unlink(slab);
            }
            block.add(1).cast()
        }
    }

    /// Frees a result of this pool's `take`. An empty slab is freed too, unless the next `take` would need a new one.
    unsafe fn give_back(&mut self, memory: *mut u8) {
        // SAFETY: the block's header precedes the memory, and a slab stays allocated while it has a used block.
        unsafe {
            let block = memory.cast::<Block>().sub(1);
            let slab = (*block).slab;
            if (*slab).first_free.is_null() {
                ((*slab).previous, (*slab).next) = (null_mut(), self.0);
                if !self.0.is_null() {
                    (*self.0).previous = slab;
                }
                self.0 = slab;
            }
            ((*block).next_free, (*slab).first_free) = ((*slab).first_free, block);
            (*slab).used_blocks -= 1;
            if (*slab).used_blocks == 0 && !(self.0 == slab && (*slab).next.is_null()) {
                self.unlink(slab);
                MiMalloc.dealloc(slab.cast(), SLAB_LAYOUT);
            }
        }
    }

    /// Removes a slab that is in the list.
    unsafe fn unlink(&mut self, slab: *mut Slab) {
        // SAFETY: the slab's neighbours are in the list too.
        unsafe {
            let Slab { previous, next, .. } = *slab;
            *(if previous.is_null() { &mut self.0 } else { &mut (*previous).next }) = next;
            if !next.is_null() {
                (*next).previous = previous;
            }
        }
    }
}

struct Allocator([Mutex<Pool>; POOL_COUNT]);

impl Allocator {
    const fn new() -> Self {
        Self([const { Mutex::new(Pool(null_mut())) }; POOL_COUNT])
    }

    #[inline]
    fn find_pool(&self, layout: Layout) -> Option<&Mutex<Pool>> {
        if layout.size() < MIN_PAGE_BYTES + ARC_BYTES || layout.align() != align_of::<usize>() {
            return None;
        }
        let page_bytes = Some(layout.size() - ARC_BYTES).filter(|size| size.is_power_of_two())?;
        self.0.get((page_bytes / MIN_PAGE_BYTES).trailing_zeros() as usize)
    }
}

fn lock(pool: &Mutex<Pool>) -> MutexGuard<'_, Pool> {
    pool.lock().unwrap_or_else(PoisonError::into_inner)
}

// These two are not inlined, which keeps the path of all other allocations short.
#[inline(never)]
unsafe fn take(pool: &Mutex<Pool>, size_bytes: usize) -> *mut u8 {
    unsafe { lock(pool).take(size_bytes) }
}

#[inline(never)]
unsafe fn give_back(pool: &Mutex<Pool>, memory: *mut u8) {
    unsafe { lock(pool).give_back(memory) }
}

// SAFETY: only the layout selects a pool or mimalloc, and callers free memory with the layout that it has.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        match self.find_pool(layout) {
            Some(pool) => unsafe { take(pool, layout.size()) },
            None => unsafe { MiMalloc.alloc(layout) },
        }
    }

    #[inline]
    unsafe fn dealloc(&self, memory: *mut u8, layout: Layout) {
        match self.find_pool(layout) {
            Some(pool) => unsafe { give_back(pool, memory) },
            None => unsafe { MiMalloc.dealloc(memory, layout) },
        }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        unsafe {
            let Some(pool) = self.find_pool(layout) else { return MiMalloc.alloc_zeroed(layout) };
            let memory = take(pool, layout.size());
            if !memory.is_null() {
                memory.write_bytes(0, layout.size());
            }
            memory
        }
    }

    #[inline]
    unsafe fn realloc(&self, memory: *mut u8, layout: Layout, size_bytes: usize) -> *mut u8 {
        unsafe {
            let new_layout = Layout::from_size_align_unchecked(size_bytes, layout.align());
            if self.find_pool(layout).is_none() && self.find_pool(new_layout).is_none() {
                return MiMalloc.realloc(memory, layout, size_bytes);
            }
            let moved = self.alloc(new_layout);
            if !moved.is_null() {
                moved.copy_from_nonoverlapping(memory, layout.size().min(size_bytes));
                self.dealloc(memory, layout);
            }
            moved
        }
    }
}

#[cfg(test)]
mod tests {
    use std::slice::from_raw_parts;

    use super::*;

    #[test]
    fn blocks_keep_their_content_and_empty_slabs_are_freed() {
        let (allocator, mut blocks, mut seed) = (Allocator::new(), Vec::<(*mut u8, Layout, u8)>::new(), 1_u64);
        let mut choose = |count: usize| {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (seed >> 33) as usize % count
        };
        unsafe {
            let is_filled = |memory: *mut u8, size, byte: u8| from_raw_parts(memory, size) == vec![byte; size];
            for step in 0..20_000 {
                let layout = Layout::from_size_align((2048 << choose(7)) + ARC_BYTES, align_of::<usize>()).unwrap();
                let memory = if blocks.len() < 1000 {
                    Some(allocator.alloc_zeroed(layout)).filter(|&new| is_filled(new, layout.size(), 0))
                } else {
                    let (old, old_layout, byte) = blocks.swap_remove(choose(1000));
                    let kept_bytes = layout.size().min(old_layout.size());
                    Some(allocator.realloc(old, old_layout, layout.size()))
                        .filter(|&new| is_filled(new, kept_bytes, byte))
                };
                memory.unwrap().write_bytes(step as u8, layout.size());
                blocks.push((memory.unwrap(), layout, step as u8));
            }
            blocks.into_iter().for_each(|(memory, layout, _)| allocator.dealloc(memory, layout));
            for slab in allocator.0.iter().map(|pool| &*lock(pool).0) {
                assert!(slab.used_blocks == 0 && slab.next.is_null());
            }
        }
    }
}
