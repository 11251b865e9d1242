//! Completions of images' requests: they call back on the client's thread, or are polled for.
//!
//! Programs' callbacks for images hand over to threads of their own (QEMU, fio). To call them from another
//! thread would cost more than the request itself. So a callback must not wait for an image; who does gets
//! EDEADLK.

use crate::completion::{Callback, Completion};
use crate::ffi::{Arg, Handle, Out, answer};
use crate::rbd::image::Opened;
use ::rados::Errno;
use std::collections::VecDeque;
use std::ffi::c_int;
use std::fs::File;
use std::io::Write;
use std::os::fd::BorrowedFd;
use std::sync::{Arc, Mutex, PoisonError};

const PIPE: c_int = 1;
const EVENT_FD: c_int = 2;

/// Completions that wait to be polled, and the file that says so.
#[derive(Default)]
pub struct Events(Mutex<Polled>);

#[derive(Default)]
struct Polled {
    wake: Option<(Arc<File>, c_int)>,
    done: VecDeque<Arc<Completion>>,
    /// Those that the file does not say yet.
    unsaid: usize,
}

impl Events {
    /// A request is complete. True when [`Events::signal`] must follow.
    #[must_use]
    pub fn add(&self, c: &Arc<Completion>) -> bool {
        let mut polled = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if polled.wake.is_none() {
            return false;
        }

        polled.done.push_back(c.clone());
        polled.unsaid += 1;
        polled.unsaid == 1
    }

    /// The file says how many are complete: an event counter their number, a pipe a byte for each.
    pub fn signal(&self) {
        let mut polled = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let n = std::mem::take(&mut polled.unsaid);
        let wake = polled.wake.clone();

        // The program wakes within the write, and wants this lock first of all.
        drop(polled);

        // (A full pipe says it, too.)
        let _ = match wake {
            Some((mut file, EVENT_FD)) => file.write(&(n as u64).to_ne_bytes()),
            Some((mut file, _)) => file.write(&vec![0; n]),
            None => return,
        };
    }
}

#[unsafe(no_mangle)]
extern "C" fn rbd_set_image_notification(image: Handle<Opened>, fd: c_int, kind: c_int) -> c_int {
    answer(|| {
        if fd < 0 || !matches!(kind, PIPE | EVENT_FD) {
            return Err(Errno::EINVAL);
        }
        // SAFETY: the caller gave an open file. We keep a copy of our own.
        let file = unsafe { BorrowedFd::borrow_raw(fd) }.try_clone_to_owned().map_err(|_| Errno::EBADF)?;
        let events = &image.get()?.events;
        events.0.lock().unwrap_or_else(PoisonError::into_inner).wake = Some((Arc::new(file.into()), kind));
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_poll_io_events(
    image: Handle<Opened>,
    comps: Out<Handle<Completion>>,
    count: c_int,
) -> c_int {
    answer(|| {
        let mut polled = image.get()?.events.0.lock().unwrap_or_else(PoisonError::into_inner);
        let n = polled.done.len().min(usize::try_from(count).map_err(|_| Errno::EINVAL)?);
        for (i, c) in polled.done.drain(..n).enumerate() {
            // (The program holds it until it releases it.)
            comps.at(i).set(Handle::lent(&c));
        }
        Ok(n as c_int)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_aio_create_completion(arg: Arg, call: Callback, out: Out<Handle<Completion>>) -> c_int {
    answer(|| {
        out.needed()?.set(Handle::new(Completion::new(arg, [call, None])));
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_aio_is_complete(c: Handle<Completion>) -> c_int {
    answer(|| Ok(c.get()?.is_complete().into()))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_aio_wait_for_complete(c: Handle<Completion>) -> c_int {
    answer(|| {
        c.get()?.wait_for_callbacks();
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_aio_get_return_value(c: Handle<Completion>) -> isize {
    answer(|| Ok(c.get()?.result() as isize))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_aio_get_arg(c: Handle<Completion>) -> Arg {
    c.get().map_or(Arg::NONE, |c| c.arg())
}

#[unsafe(no_mangle)]
extern "C" fn rbd_aio_release(c: Handle<Completion>) {
    drop(c.close());
}
