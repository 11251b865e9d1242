//! The fast path of small reads and writes: one request to one object, when nothing is waited for before it.
//! A write that is answered early goes to the `cache` instead.
//!
//! It needs no task, which costs more than all the rest of a small request. `read` and `write` have the slow
//! path, for everything else: the header may be old, the lock elsewhere, the object the parent's.

use crate::layout::Extent;
use crate::read::{self, Piece};
use crate::state::{Image, Inside};
use bytes::Bytes;
use rados_core::{Ask, Host, Op};
use types::{Errno, SnapId};

impl<R: Host> Image<R> {
    /// Does as [`Image::read_pieces`]. `then` gets the pieces and the length, on this thread.
    pub fn read_then(
        &self,
        offset: u64,
        length: u64,
        then: impl FnOnce(Result<(&[Piece], u64), Errno>) + 'static,
    ) {
        let Some((x, inside)) = self.quick_read(offset, length) else {
            return self.read_slowly(offset, length, then);
        };
        let held = self.held(&x);
        if held.length() == length {
            return then(Ok((&held.pieces(), length)));
        }

        let updates = self.updates();
        self.rados().ask_then(self.read_request(&x), move |answer| match read::bytes_of(answer, length) {
            Err(Errno::ENOENT) if !inside.image.is_plain_hole(updates) => {
                inside.image.read_slowly(offset, length, then);
            }
            Err(Errno::ENOENT) => then(Ok((&held.pieces(), length))),
            Err(e) => then(Err(e)),
            Ok(_) if !inside.image.is_unchanged(updates) => inside.image.read_slowly(offset, length, then),
            Ok(bytes) if held.is_empty() => then(Ok((&[Piece { at: 0, bytes }], length))),
            Ok(bytes) => then(Ok((&held.over(vec![Piece { at: 0, bytes }]), length))),
        });
    }

    /// True when a missing object means zeros, and nothing has happened since so many updates of the header.
    fn is_plain_hole(&self, updates: u64) -> bool {
        self.0.parent.borrow().is_none() && self.is_unchanged(updates) && self.check_data_pool().is_ok()
    }

    fn is_unchanged(&self, updates: u64) -> bool {
        self.updates() == updates && self.has_lease()
    }

    fn read_slowly(
        &self,
        offset: u64,
        length: u64,
        then: impl FnOnce(Result<(&[Piece], u64), Errno>) + 'static,
    ) {
        let image = self.clone();
        self.rados().spawn(async move {
            let found = image.read_pieces(offset, length).await;
            then(found.as_ref().map(|(pieces, length)| (&pieces[..], *length)).map_err(|e| *e));
        });
    }

    fn quick_read(&self, offset: u64, length: u64) -> Option<(Extent, Inside<R>)> {
        // Only the slow path confirms a hole for a handle without a watch.
        if !self.has_watch() {
            return None;
        }

        let x = self.only_piece(offset, length)?;
        if self.snap() == SnapId::HEAD && self.is_absent(x.object) || self.migration_source().is_some() {
            return None;
        }

        let inside = self.enter_now(false)?;
        self.touch(false);
        Some((x, inside))
    }

    /// Does as [`Image::write`]. `then` gets the result, on this thread.
    pub fn write_then(&self, offset: u64, bytes: Bytes, then: impl FnOnce(Result<(), Errno>) + 'static) {
        if let Some((x, inside)) = self.early_write(offset, &bytes) {
            return self.hold(x, bytes, inside, || then(Ok(())));
        }

        match self.quick_write(offset, &bytes) {
            Some((object, request, inside)) => self.rados().ask_then(request, move |answer| {
                inside.image.clone().confirm_write(object, answer.checked().map(drop), |result| {
                    drop(inside);
                    then(result);
                });
            }),
            None => {
                let image = self.clone();
                self.rados().spawn(async move { then(image.write(offset, bytes).await) });
            }
        }
    }

    fn early_write(&self, offset: u64, bytes: &Bytes) -> Option<(Extent, Inside<R>)> {
        if !self.answers_early() || !self.may_write_now() {
            return None;
        }

        let x = self.only_piece(offset, bytes.len() as u64)?;
        let inside = self.enter_now(true)?;
        self.touch(true);
        Some((x, inside))
    }

    fn quick_write(&self, offset: u64, bytes: &Bytes) -> Option<(u64, Ask, Inside<R>)> {
        if self.answers_early() || !self.0.cache.is_empty() || !self.may_write_now() {
            return None;
        }

        let x = self.only_piece(offset, bytes.len() as u64)?;
        let may_be_new = self.may_be_new(x.object)?;
        if self.is_shared(x.object) {
            return None;
        }

        let inside = self.enter_now(true)?;
        self.touch(true);
        let op = self.hinted(may_be_new, Op::write().write_at(x.offset, bytes.clone()));
        Some((x.object, self.0.data.borrow().request(self.object_name(x.object), op), inside))
    }

    /// The part of an object that a range is. None when it lies in several, or is encrypted.
    fn only_piece(&self, offset: u64, length: u64) -> Option<Extent> {
        if self.0.volume.borrow().is_some() || self.image_range(offset, length) != Ok((offset, length)) {
            return None;
        }
        self.0.header.borrow().layout.piece(offset, length)
    }

    /// Goes in if the header is new and the gate open.
    fn enter_now(&self, writes: bool) -> Option<Inside<R>> {
        if !self.is_current() || (writes && self.is_paused()) || !self.0.io.enter_now() {
            return None;
        }
        let flight = writes.then(|| self.0.flights.start());
        Some(Inside { image: self.clone(), flight })
    }
}
