//! [`Spares`]: buffers of big frames that are used again.
//!
//! The system clears a large buffer page by page when it is new. For a frame of 4 MiB that costs as much as
//! copying it once more.

use bytes::BytesMut;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;
use tokio::task::spawn_local;

/// Buffers that are kept.
const COUNT_MAX: usize = 6;
/// Larger ones are not kept.
const BYTES_MAX: usize = 8 << 20;
/// Without any use for so long, all go.
const IDLE: Duration = Duration::from_secs(1);

/// Spare buffers. Each is an empty handle; others may still read the buffer behind it.
#[derive(Default)]
pub(crate) struct Spares {
    all: RefCell<VecDeque<BytesMut>>,
    is_used: Cell<bool>,
    is_watched: Cell<bool>,
}

impl Spares {
    /// An empty buffer with this much capacity, new if no spare one is free and of a fitting size.
    pub(crate) fn take(&self, capacity: usize) -> BytesMut {
        self.is_used.set(true);
        let mut all = self.all.borrow_mut();
        let fits = |b: &mut BytesMut| b.try_reclaim(capacity) && b.capacity() <= 2 * capacity;
        let found = (0..all.len()).rev().find(|i| fits(&mut all[*i]));
        found.and_then(|i| all.remove(i)).unwrap_or_else(|| BytesMut::with_capacity(capacity))
    }

    /// Keeps a buffer whose frame was handed out.
    pub(crate) fn keep(self: &Rc<Self>, buffer: BytesMut) {
        let mut all = self.all.borrow_mut();
        if all.len() == COUNT_MAX {
            all.pop_front();
        }

        all.push_back(buffer);
        if !self.is_watched.replace(true) {
            spawn_local(self.clone().release_when_idle());
        }
    }

    /// True for a size that is worth keeping.
    pub(crate) fn wants(capacity: usize) -> bool {
        capacity <= BYTES_MAX
    }

    async fn release_when_idle(self: Rc<Self>) {
        while self.is_used.replace(false) {
            tokio::time::sleep(IDLE).await;
        }
        self.is_watched.set(false);
        self.all.take();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_buffer_is_used_again_when_nobody_reads_it_and_goes_when_idle() {
        let tasks = tokio::task::LocalSet::new();
        let work = async {
            let spares = Rc::new(Spares::default());
            let mut buffer = spares.take(1 << 20);
            buffer.extend_from_slice(b"frame");

            let address = buffer.as_ptr();
            let frame = buffer.split().freeze();
            spares.keep(buffer);
            assert_ne!(spares.take(1 << 20).as_ptr(), address, "it is still read");
            drop(frame);
            assert!(spares.take(1 << 10).capacity() < 1 << 12, "far too large");

            let again = spares.take(1 << 20);
            assert_eq!((again.as_ptr(), again.len()), (address, 0));
            spares.keep(again);
            tokio::time::sleep(3 * IDLE).await;
            assert!(spares.all.borrow().is_empty());
        };
        tasks.run_until(work).await;
    }
}
