//! [`JobContext`]: what the steps of a command have of the world. They make calls, wait for events, and know
//! the time.
//!
//! The steps are futures that no runtime drives: [`super::Jobs`] polls them when there is something new.

use crate::calls::Procedure;
use crate::command::Fault;
use crate::event::Event;
use crate::frame::Request;
use crate::link::CallError;
use crate::xdr;
use bytes::Bytes;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Poll;
use std::time::Duration;

/// Events that no step has taken yet. Steps also poll now and then, so the oldest may go.
const NEWS_MAX: usize = 64;

#[derive(Debug, Default)]
pub(super) struct JobState {
    pub(super) now: Duration,
    pub(super) request: Option<Request>,
    pub(super) answer: Option<Result<Bytes, CallError>>,
    pub(super) events: VecDeque<Event>,
    /// Until then the steps wait for events.
    pub(super) wake_at: Option<Duration>,
}

/// See the module's documentation. Cloning clones the handle.
#[derive(Clone, Debug, Default)]
pub(super) struct JobContext(Arc<Mutex<JobState>>);

impl JobContext {
    pub(super) fn state(&self) -> MutexGuard<'_, JobState> {
        // (Nothing that can panic happens under the lock.)
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn now(&self) -> Duration {
        self.state().now
    }

    pub(super) fn push_event(&self, event: &Event) {
        let mut state = self.state();
        if state.events.len() == NEWS_MAX {
            state.events.pop_front();
        }
        state.events.push_back(event.clone());
    }

    /// Makes a call and waits for its answer.
    pub(super) async fn call<P: Procedure>(&self, call: P) -> Result<P::Answer, Fault> {
        self.state().request = Some(Request::of(&call));
        // (It may hold a key, and the answer can take long.)
        drop(call);
        let answer = poll_fn(|_| self.state().answer.take().map_or(Poll::Pending, Poll::Ready)).await?;
        Ok(xdr::decode(&answer)?)
    }

    /// Waits for an event of the command's domain; `None` when the time is over.
    pub(super) async fn next_event(&self, until: Duration) -> Option<Event> {
        poll_fn(|_| {
            let mut state = self.state();
            let event = state.events.pop_front();
            if event.is_none() && state.now < until {
                state.wake_at = Some(until);
                return Poll::Pending;
            }
            state.wake_at = None;
            Poll::Ready(event)
        })
        .await
    }
}
