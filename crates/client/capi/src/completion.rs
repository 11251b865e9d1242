//! [`Completion`]: what a program waits on, or is called back for, when it does not wait for a call.
//!
//! First the result is there, then the callbacks run, then "and its callbacks" are done.

use crate::ffi::{Arg, Handle};
use crate::finisher::Finisher;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use types::Errno;

/// A program's function for the end of a call.
pub type Callback = Option<extern "C" fn(Handle<Completion>, Arg)>;

#[derive(Default)]
struct State {
    /// The result and the object's version.
    result: Option<(i64, u64)>,
    /// Not yet called.
    callbacks: [Callback; 2],
    /// All is done.
    is_over: bool,
    /// Threads that wait.
    waiting: usize,
    is_cancelled: bool,
}

#[derive(Default)]
pub struct Completion {
    state: Mutex<State>,
    changed: Condvar,
    request: AtomicU64,
    arg: Arg,
}

impl Completion {
    /// One for a call that has not begun. The callbacks run in this order.
    pub fn new(arg: Arg, callbacks: [Callback; 2]) -> Arc<Completion> {
        let state = Mutex::new(State { callbacks, ..State::default() });
        Arc::new(Completion { state, arg, ..Completion::default() })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // (Nothing that can panic happens under the lock.)
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn change<T>(&self, f: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.state();
        let out = f(&mut state);
        let anybody = state.waiting > 0;
        drop(state);
        if anybody {
            self.changed.notify_all();
        }

        out
    }

    /// The program's argument.
    pub fn arg(&self) -> Arg {
        self.arg
    }

    /// Gives the result, runs the callbacks on this thread, and does `then`.
    pub fn finish_inline(self: &Arc<Completion>, result: i64, then: impl FnOnce()) {
        let callbacks = self.change(|s| {
            s.result = Some((result, 0));
            std::mem::take(&mut s.callbacks)
        });
        for call in callbacks.into_iter().flatten() {
            call(Handle::lent(self), self.arg);
        }

        // Who polls counts on the callbacks (fio does).
        then();
        self.change(|s| s.is_over = true);
    }

    /// Gives the result, and has the callbacks run on the finisher.
    pub fn finish(self: Arc<Completion>, finisher: &Finisher, result: i64, version: u64) {
        let has_callbacks = self.change(|s| {
            let result = if s.is_cancelled { Errno::ECANCELED.negated().into() } else { result };
            s.result = Some((result, version));
            s.is_over = s.callbacks.iter().all(Option::is_none);
            !s.is_over
        });

        if has_callbacks {
            finisher.run(move || {
                let callbacks = std::mem::take(&mut self.state().callbacks);
                for call in callbacks.into_iter().flatten() {
                    call(Handle::lent(&self), self.arg);
                }
                self.change(|s| s.is_over = true);
            });
        }
    }

    /// The number of the request that is waited for, if it can be cancelled.
    pub fn request(&self) -> u64 {
        self.request.load(Ordering::Relaxed)
    }

    pub fn set_request(&self, id: u64) {
        self.request.store(id, Ordering::Relaxed);
    }

    /// The call ends with ECANCELED. False when it is complete already.
    pub fn cancel(&self) -> bool {
        self.change(|s| {
            s.is_cancelled = s.result.is_none();
            s.is_cancelled
        })
    }

    fn wait(&self, until: impl Fn(&State) -> bool) {
        let mut state = self.state();
        while !until(&state) {
            state.waiting += 1;
            state = self.changed.wait(state).unwrap_or_else(PoisonError::into_inner);
            state.waiting -= 1;
        }
    }

    pub fn wait_for_result(&self) {
        self.wait(|s| s.result.is_some());
    }

    /// Waits for the result and the end of the callbacks.
    pub fn wait_for_callbacks(&self) {
        self.wait(|s| s.is_over);
    }

    /// True when the result is there.
    pub fn is_complete(&self) -> bool {
        self.state().result.is_some()
    }

    /// True when the callbacks have ended, too.
    pub fn is_over(&self) -> bool {
        self.state().is_over
    }

    /// The result; 0 before it is there.
    pub fn result(&self) -> i64 {
        self.state().result.map_or(0, |(result, _)| result)
    }

    /// The version of the object.
    pub fn version(&self) -> u64 {
        self.state().result.map_or(0, |(_, version)| version)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::AtomicU32;

    static CALLED: AtomicU32 = AtomicU32::new(0);

    extern "C" fn callback(call: Handle<Completion>, _: Arg) {
        // The result is there, the end is not.
        let call = call.get().unwrap();
        assert_eq!((call.result(), call.is_over()), (5, false));
        CALLED.fetch_add(1, Ordering::Relaxed);
    }

    #[test]
    fn callbacks_see_the_result_and_come_before_the_end() {
        let finisher = Finisher::new("test");
        let callback: Callback = Some(callback);
        let call = Completion::new(Arg::NONE, [callback; 2]);
        assert!(!call.is_complete());

        call.clone().finish(&finisher, 5, 9);
        call.wait_for_callbacks();
        assert_eq!((call.version(), CALLED.load(Ordering::Relaxed)), (9, 2));
        assert!(!call.cancel(), "it is complete");

        let cancelled = Completion::new(Arg::NONE, [None; 2]);
        assert!(cancelled.cancel());
        cancelled.clone().finish(&finisher, 5, 9);
        assert_eq!(cancelled.result(), -125);
    }
}
