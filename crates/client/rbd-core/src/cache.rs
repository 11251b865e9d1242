//! Writes that are answered before they are durable (`rbd_cache`).
//!
//! All that gathers for an object while its last request is under way leaves in the next one. So many small
//! writes cost the cluster, and this client, few requests.
//!
//! Invariants:
//! - A write stays inside the image's gate, and counts as a flight, until it is durable. So a flush, a
//!   snapshot and the lock's release wait for it without knowing of the cache.
//! - An object has one such request under way at most: its writes stay in order.
//! - A read sees all bytes whose write was answered (`overlay`).
//! - The next flush tells an error. The bytes are gone then, as with a disk.

use crate::dirty::{Batch, Late};
use crate::layout::Extent;
use crate::overlay::Overlay;
use crate::state::{Image, Inside};
use crate::sync::Slot;
use bytes::Bytes;
use rados_core::{Host, Op};
use types::Errno;

/// Objects that are written at a time.
const AT_ONCE: usize = 128;
/// Ranges that one request writes.
const RANGES_MAX: usize = 256;
/// Bytes that are copied to make one range of two.
const SMALL: usize = 64 << 10;

impl<R: Host> Image<R> {
    /// True when a write is answered before it is durable.
    pub(crate) fn answers_early(&self) -> bool {
        // (Encrypted sectors are written by read-modify-write.)
        self.0.cache.is_on() && self.0.volume.borrow().is_none()
    }

    /// Takes the bytes of an extent. `then` is called as soon as there is space for them.
    pub(crate) fn hold(&self, x: Extent, bytes: Bytes, inside: Inside<R>, then: impl FnOnce() + 'static) {
        let cache = &self.0.cache;
        if !cache.late.borrow().is_empty() || !cache.has_capacity(&bytes) {
            cache.late.borrow_mut().push_back(Late { x, bytes, inside, then: Box::new(then) });
            return;
        }

        cache.add(x, bytes, inside);
        then();
        self.send_ready();
    }

    /// The same for a task that is inside the gate.
    pub(crate) async fn hold_extent(&self, x: Extent, bytes: Bytes) {
        let slot = Slot::default();
        let held = slot.clone();
        self.hold(x, bytes, Inside::one_more(self), move || held.give(()));
        slot.take().await;
    }

    /// The bytes of an extent that are not in the cluster yet, at their offsets in the range that was asked
    /// for.
    pub(crate) fn held(&self, x: &Extent) -> Overlay {
        let mut overlay = Overlay::default();
        if let Some(held) = self.0.cache.objects.borrow().get(&x.object) {
            for batch in [&held.flying, &held.waiting].into_iter().flatten() {
                for (at, bytes) in batch.overlay.within(x.offset, x.offset + x.length) {
                    overlay.put(at - x.offset + x.at, bytes);
                }
            }
        }

        overlay
    }

    /// Waits until all that is held of an object now is in the cluster: another kind of change follows.
    pub(crate) async fn settled(&self, object: u64) {
        let cache = &self.0.cache;
        let last = cache.last.get();
        let poll = || {
            let objects = cache.objects.borrow();
            let Some(held) = objects.get(&object) else { return Some(()) };
            let is_newer = |b: &Option<Batch<Inside<R>>>| b.as_ref().is_none_or(|b| b.number > last);
            (is_newer(&held.flying) && is_newer(&held.waiting)).then_some(())
        };
        cache.landed.until(poll).await;
    }

    // ---- to the cluster -----------------------------------------------------------------------------------

    fn send_ready(&self) {
        let cache = &self.0.cache;
        while cache.flying.get() < AT_ONCE {
            let Some(object) = cache.ready.borrow_mut().pop_front() else { return };
            let ranges = {
                let mut objects = cache.objects.borrow_mut();
                let Some(held) = objects.get_mut(&object) else { continue };
                held.flying = held.waiting.take();
                held.flying.as_ref().map(|b| b.overlay.joined(SMALL)).unwrap_or_default()
            };
            cache.flying.set(cache.flying.get() + 1);
            self.send_object(object, ranges);
        }
    }

    fn send_object(&self, object: u64, ranges: Vec<(u64, Bytes)>) {
        let image = self.clone();
        let writes = |op, ranges: &[(u64, Bytes)]| {
            ranges.iter().fold(op, |op: Op, (at, bytes)| op.write_at(*at, bytes.clone()))
        };

        // The fast path, as in `fast_path`: nothing is to be done before it.
        if let Some(may_be_new) = self.may_be_new(object).filter(|_| !self.is_shared(object))
            && self.may_write_now()
            && ranges.len() <= RANGES_MAX
        {
            let op = self.hinted(may_be_new, writes(Op::write(), &ranges));
            let request = self.0.data.borrow().request(self.object_name(object), op);
            return self.rados().ask_then(request, move |answer| {
                let result = answer.checked().map(drop);
                image.clone().confirm_write(object, result, move |result| image.landed(object, result));
            });
        }

        self.rados().spawn(async move {
            // (The lock may be lost since the write was answered.)
            let mut result = if image.lacks_lock() { image.own().await } else { Ok(()) };
            result = result.and_then(|()| image.check_may_write());
            for part in ranges.chunks(RANGES_MAX) {
                if result.is_ok() {
                    result = image.write_object(object, |op| writes(op, part)).await;
                }
            }
            image.landed(object, result);
        });
    }

    fn landed(&self, object: u64, result: Result<(), Errno>) {
        let cache = &self.0.cache;
        cache.end(object, self.note_fence(result));
        loop {
            let next = {
                let mut late = cache.late.borrow_mut();
                if late.front().is_some_and(|l| cache.has_capacity(&l.bytes)) {
                    late.pop_front()
                } else {
                    None
                }
            };
            let Some(Late { x, bytes, inside, then }) = next else { break };
            cache.add(x, bytes, inside);
            then();
        }

        self.send_ready();
    }
}
