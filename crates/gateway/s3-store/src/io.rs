//! [`Io`]: what the store needs of its host. It is a trait object, so the store is compiled once.

use crate::error::NO_ANSWER;
use bytes::Bytes;
use messages::OsdFlags;
use rados_core::{Answer, Ask, Host, Object, Op, monitors};
use std::cell::Cell;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use types::{Errno, PoolId, Utime, osdmap, pool};

/// A future that stays on its thread.
pub type LocalFuture<'a, T> = Pin<Box<dyn Future<Output = T> + 'a>>;

/// The cluster, the clock and the tasks of one thread. Every [`Host`] is one.
pub trait Io {
    /// Sends a request for as long as it takes.
    fn send(&self, request: Ask, then: Box<dyn FnOnce(Answer)>);

    /// See [`Host::resends`].
    fn resend_count(&self) -> u64;

    /// Whether a pool takes no more data.
    fn is_full(&self, pool: PoolId) -> bool;

    /// Asks the monitors for the format level in use.
    fn storage_level(&self) -> LocalFuture<'_, Result<u16, Errno>>;

    fn time(&self) -> Utime;

    /// A number that nobody can guess.
    fn draw(&self) -> u64;

    /// Lets time pass.
    fn pause(&self, time: Duration) -> LocalFuture<'_, ()>;

    /// Runs a task beside the others.
    fn start(&self, task: LocalFuture<'static, ()>);
}

impl<H: Host> Io for H {
    fn send(&self, request: Ask, then: Box<dyn FnOnce(Answer)>) {
        self.ask_then(request, then);
    }

    fn resend_count(&self) -> u64 {
        self.resends()
    }

    fn is_full(&self, id: PoolId) -> bool {
        let map = self.map();
        map.has_flag(osdmap::flag::FULL) || map.pool(id).is_some_and(|pool| pool.has_flag(pool::flag::FULL))
    }

    fn storage_level(&self) -> LocalFuture<'_, Result<u16, Errno>> {
        Box::pin(async move {
            let command = r#"{"prefix": "format-level status", "format": "json"}"#;
            let answer = monitors::command(self, command, Bytes::new()).await;
            let status = serde_json::from_slice::<levels::Status>(&answer.output);
            status.map(|status| status.in_use).map_err(|_| Errno::EIO)
        })
    }

    fn time(&self) -> Utime {
        self.now()
    }

    fn draw(&self) -> u64 {
        self.random()
    }

    fn pause(&self, time: Duration) -> LocalFuture<'_, ()> {
        Box::pin(self.sleep(time))
    }

    fn start(&self, task: LocalFuture<'static, ()>) {
        self.spawn(task);
    }
}

/// A result that is to come. Clones share it, and one of them may wait.
#[derive(Clone, Default)]
pub(crate) struct Pending(Rc<Slot>);

#[derive(Default)]
struct Slot {
    result: Cell<Option<Result<Answer, Errno>>>,
    waker: Cell<Option<Waker>>,
}

impl Pending {
    pub fn resolve(&self, result: Result<Answer, Errno>) {
        self.0.result.set(Some(result));
        if let Some(waker) = self.0.waker.take() {
            waker.wake();
        }
    }
}

impl Future for Pending {
    type Output = Result<Answer, Errno>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        if let Some(result) = self.0.result.take() {
            return Poll::Ready(result);
        }
        self.0.waker.set(Some(cx.waker().clone()));
        Poll::Pending
    }
}

/// Sends at once. A write to a full pool fails or frees space; it never waits for that.
pub(crate) fn request(io: &dyn Io, object: Object, op: Op) -> Pending {
    request_within(io, object, op, None)
}

/// Sends a request that fails with [`NO_ANSWER`] if no OSD answers in time. It may still run afterwards.
pub(crate) fn request_within(io: &dyn Io, object: Object, op: Op, timeout: Option<Duration>) -> Pending {
    let try_full = if op.flags.has(OsdFlags::WRITE) { OsdFlags::FULL_TRY } else { OsdFlags::default() };
    let request = Ask { timeout, ..Ask::new(object, op.flags | try_full, op.ops) };

    let pending = Pending::default();
    let result = pending.clone();
    let resolve = move |answer: Answer| {
        // The class's method `before` gives ETIMEDOUT, too, but an OSD's answer repeats the operations.
        let is_late =
            timeout.is_some() && answer.result == Errno::ETIMEDOUT.negated() && answer.ops.is_empty();
        result.resolve(if is_late { Err(NO_ANSWER) } else { answer.checked() });
    };
    io.send(request, Box::new(resolve));
    pending
}

/// `None` for an absent object.
pub(crate) fn unless_absent<T>(result: Result<T, Errno>) -> Result<Option<T>, Errno> {
    match result {
        Err(Errno::ENOENT) => Ok(None),
        other => other.map(Some),
    }
}

/// False for a guard that did not hold.
pub(crate) fn unless_canceled<T>(result: Result<T, Errno>) -> Result<bool, Errno> {
    match result {
        Err(Errno::ECANCELED) => Ok(false),
        other => other.map(|_| true),
    }
}

/// Adds a call of our class.
pub(crate) fn call(op: Op, method: &str, input: &impl denc::Encode) -> Op {
    op.call(cls::s3::CLASS.name, method, &cls::s3::encode(input))
}

pub(crate) fn concat(parts: &[&[u8]]) -> Bytes {
    parts.concat().into()
}
