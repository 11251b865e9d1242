//! [`Heap`]: mimalloc behind a stack of recently freed blocks for each size.
//!
//! mimalloc hands a freed block out again only when the rest of its page is used up. So a request's dozens of
//! short-lived blocks wander through megabytes, and each misses the processor's cache. The block that was
//! freed last is still in it. That saves an OSD an eighth of its time.

use mimalloc::MiMalloc;
use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::ptr;

/// Every block of a class has this alignment, and room for a pointer.
const ALIGN: usize = 16;
/// Larger blocks go straight to mimalloc.
const BYTES_MAX: usize = 10 << 10;
const CLASSES: usize = class_of(BYTES_MAX).0 + 1;
/// Blocks of a class that a thread keeps: 8 MiB in all at most.
const DEPTH: usize = 128;

/// Free blocks of one class. Each begins with the address of the next.
struct Stack {
    top: Cell<*mut u8>,
    /// So many more may be pushed.
    room: Cell<usize>,
}

thread_local! {
    // Without a destructor, so it is there as long as the thread allocates.
    static STACKS: [Stack; CLASSES] =
        const { [const { Stack { top: Cell::new(ptr::null_mut()), room: Cell::new(0) } }; CLASSES] };
}

/// Has this thread keep the blocks that it frees. They are lost if it ends.
pub fn keep_recent_blocks() {
    STACKS.with(|stacks| stacks.iter().filter(|s| s.top.get().is_null()).for_each(|s| s.room.set(DEPTH)));
}

/// The number and the size of a size's class. These are mimalloc's own, so the rounding wastes nothing: steps
/// of 16 bytes up to 128, then four to each doubling.
const fn class_of(bytes: usize) -> (usize, usize) {
    let last = bytes.saturating_sub(1);
    let shift = (last | 64).ilog2() as usize - 2;
    (4 * (shift - 4) + (last >> shift), ((last >> shift) + 1) << shift)
}

fn class(layout: Layout) -> Option<(usize, Layout)> {
    let (number, bytes) =
        (layout.size() <= BYTES_MAX && layout.align() <= ALIGN).then(|| class_of(layout.size()))?;
    Some((number, Layout::from_size_align(bytes, ALIGN).ok()?))
}

/// The program's allocator.
pub struct Heap;

// SAFETY: every block with a class comes from mimalloc with the layout of that class, on whichever thread. So
// it serves any request of the class. A block on a stack is free, and only that thread knows of it.
unsafe impl GlobalAlloc for Heap {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller's layout is not empty.
        let Some((number, layout)) = class(layout) else { return unsafe { MiMalloc.alloc(layout) } };
        STACKS.with(|stacks| {
            let Stack { top, room } = &stacks[number];
            if top.get().is_null() {
                // SAFETY: no class is empty.
                return unsafe { MiMalloc.alloc(layout) };
            }
            room.set(room.get() + 1);
            // SAFETY: `dealloc` has written the next block's address there.
            top.replace(unsafe { top.get().cast::<*mut u8>().read() })
        })
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: mimalloc has given it out with this layout.
        let Some((number, layout)) = class(layout) else { return unsafe { MiMalloc.dealloc(block, layout) } };
        STACKS.with(|stacks| {
            let Stack { top, room } = &stacks[number];
            // SAFETY: as above.
            let Some(left) = room.get().checked_sub(1) else {
                return unsafe { MiMalloc.dealloc(block, layout) };
            };
            room.set(left);
            // SAFETY: the block is ours again, and is aligned and large enough for a pointer.
            unsafe { block.cast::<*mut u8>().write(top.replace(block)) }
        });
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: neither layout is empty.
        unsafe { MiMalloc.alloc_zeroed(class(layout).map_or(layout, |(_, layout)| layout)) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, old: Layout, bytes: usize) -> *mut u8 {
        // SAFETY: the caller vouches for the new size, and for a block of the old one.
        unsafe {
            let new = Layout::from_size_align_unchecked(bytes, old.align());
            match (class(old), class(new)) {
                (None, None) => MiMalloc.realloc(block, old, bytes),
                (was, is) if was == is => block,
                _ => {
                    let moved = self.alloc(new);
                    if !moved.is_null() {
                        moved.copy_from_nonoverlapping(block, old.size().min(bytes));
                        self.dealloc(block, old);
                    }
                    moved
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    unsafe extern "C" {
        safe fn mi_good_size(bytes: usize) -> usize;
    }

    #[test]
    fn each_class_has_one_size_which_is_one_of_mimallocs() {
        for bytes in 1..=BYTES_MAX {
            let ((number, size), before) = (class_of(bytes), class_of(bytes - 1));
            assert_eq!(size, mi_good_size(bytes.next_multiple_of(ALIGN)), "{bytes}");
            assert_eq!(number, before.0 + usize::from(size != before.1), "{bytes}");
        }
    }

    #[test]
    fn the_block_that_was_freed_last_comes_first() {
        keep_recent_blocks();
        let first = Vec::<u8>::with_capacity(100);
        let address = first.as_ptr().addr();
        drop(first);
        let second = Vec::<u64>::with_capacity(13);
        assert_eq!(second.as_ptr().addr(), address);
    }

    #[test]
    fn blocks_keep_their_bytes_while_they_grow_shrink_and_change_threads() {
        let churn = |seed, mut all: Vec<Vec<u8>>| {
            keep_recent_blocks();
            let mut dice = dice::Dice::new(seed);
            for _ in 0..10_000 {
                let (i, most) = (dice.below(all.len() as u64) as usize, 16 << dice.below(11));
                assert!(all[i] == vec![i as u8; all[i].len()]);
                all[i].resize(dice.below(most) as usize, i as u8);
                all[i].shrink_to_fit();
            }
            all
        };
        (0..3).fold(vec![Vec::new(); 400], |all, seed| {
            std::thread::spawn(move || churn(seed, all)).join().unwrap()
        });
    }
}
