//! [`Iter`]: pairs of a key and bytes that a program goes through. Both `rados_xattrs_iter_t` and
//! `rados_omap_iter_t` lead to one.

use crate::ffi::{Handle, Input, Out, Text, answer};
use bytes::Bytes;
use rados::op::Pairs;
use std::ffi::{c_int, c_uint};
use std::sync::{Mutex, MutexGuard, PoisonError};

#[derive(Default)]
struct State {
    /// Each key has a zero behind it.
    pairs: Vec<(Vec<u8>, Bytes)>,
    next: usize,
}

/// An iterator over xattrs or omap entries. It is empty until an answer fills it. What a program gets out of
/// it is valid until it ends.
#[derive(Default)]
pub struct Iter(Mutex<State>);

impl Iter {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Fills it.
    pub fn set(&self, pairs: Pairs) {
        let with_zero = |k: &Bytes| [k, &b"\0"[..]].concat();
        let pairs = pairs.into_iter().map(|(k, v)| (with_zero(&k), v)).collect();
        *self.state() = State { pairs, next: 0 };
    }
}

/// Gives the next pair; nulls behind the last one.
fn next(iter: Handle<Iter>, key: Out<Text>, value: Out<Input>, lens: (Out<usize>, Out<usize>)) -> c_int {
    answer(|| {
        let mut state = iter.get()?.state();
        let at = state.next;
        state.next = state.pairs.len().min(at + 1);
        match state.pairs.get(at) {
            Some((k, v)) => {
                key.set(Text::lent(k));
                value.set(Input::lent(v));
                lens.0.set(k.len() - 1);
                lens.1.set(v.len());
            }
            None => {
                key.set(Text::NONE);
                value.set(Input::NONE);
                lens.0.set(0);
                lens.1.set(0);
            }
        }

        Ok(0)
    })
}

fn close(iter: Handle<Iter>) {
    answer(|| {
        drop(iter.close());
        Ok(())
    });
}

#[unsafe(no_mangle)]
extern "C" fn rados_getxattrs_next(
    iter: Handle<Iter>,
    name: Out<Text>,
    value: Out<Input>,
    len: Out<usize>,
) -> c_int {
    next(iter, name, value, (Out::NONE, len))
}

#[unsafe(no_mangle)]
extern "C" fn rados_getxattrs_end(iter: Handle<Iter>) {
    close(iter);
}

#[unsafe(no_mangle)]
extern "C" fn rados_omap_get_next(
    iter: Handle<Iter>,
    key: Out<Text>,
    value: Out<Input>,
    len: Out<usize>,
) -> c_int {
    next(iter, key, value, (Out::NONE, len))
}

#[unsafe(no_mangle)]
extern "C" fn rados_omap_get_next2(
    iter: Handle<Iter>,
    key: Out<Text>,
    value: Out<Input>,
    key_len: Out<usize>,
    len: Out<usize>,
) -> c_int {
    next(iter, key, value, (key_len, len))
}

#[unsafe(no_mangle)]
extern "C" fn rados_omap_iter_size(iter: Handle<Iter>) -> c_uint {
    answer(|| Ok(iter.get()?.state().pairs.len() as c_uint))
}

#[unsafe(no_mangle)]
extern "C" fn rados_omap_get_end(iter: Handle<Iter>) {
    close(iter);
}
