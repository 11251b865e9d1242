//! [`Rados`]: the way to a cluster, for code that is written once and runs in programs, on threads of their
//! own and in the simulation.
//!
//! [`Watched`] is how notifies come to such code: a queue that is waited on.

use crate::{Answer, Ask, AskId, Object};
use bytes::Bytes;
use messages::Message;
use std::collections::VecDeque;
use std::future::{Future, poll_fn};
use std::rc::Weak;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};
use std::time::Duration;
use types::osdmap::OsdMap;
use types::{Epoch, Errno, Utime};

/// Access to a cluster, the same in programs and in the simulation.
pub trait Rados: Clone {
    /// Sends a request on an object for as long as it takes.
    fn ask(&self, request: Ask) -> impl Future<Output = Answer>;

    /// Sends a request to the monitors for as long as it takes.
    fn ask_mon(&self, msg: Message) -> impl Future<Output = Message>;

    /// How long the functions of [`crate::monitors`] wait; `None` for ever.
    fn mon_timeout(&self) -> Option<Duration> {
        None
    }

    /// The newest OSDMap that came.
    fn map(&self) -> Arc<OsdMap>;

    /// Waits for the map of an epoch; `None` for the newest that the monitors have now.
    fn await_map(&self, epoch: Option<Epoch>) -> impl Future<Output = ()>;

    /// Watches an object. An OSD forgets a watcher that is silent for so long; 0 leaves that to the OSD.
    fn watch(&self, object: Object, timeout: Duration) -> impl Future<Output = Result<Watched, Errno>>;

    /// Hears no more of a watch. Its object must be told, too (`Pool::unwatch`).
    fn forget(&self, watch: AskId);

    /// Tells everyone who watches an object, and gathers their replies ([`crate::replies`]).
    fn notify(&self, object: Object, payload: Bytes, timeout: Duration) -> impl Future<Output = Answer>;

    /// Our global id.
    fn global_id(&self) -> u64;

    /// A random number.
    fn random(&self) -> u64;

    /// The current time, by this client's clock.
    fn now(&self) -> Utime;

    /// Lets time pass.
    fn sleep(&self, time: Duration) -> impl Future<Output = ()>;
}

/// A [`Rados`] on whose thread tasks can run beside each other.
pub trait Host: Rados + 'static {
    /// Runs a task until it ends, or until the thread does.
    fn spawn(&self, task: impl Future<Output = ()> + 'static);

    /// Sends a request on an object; `then` gets the answer on this thread. Where it can, a host saves the
    /// task that waits.
    fn ask_then(&self, request: Ask, then: impl FnOnce(Answer) + 'static) {
        let rados = self.clone();
        self.spawn(async move { then(rados.ask(request).await) });
    }

    /// How often this client has sent any request again. An OSD recognizes a resend only among the last few
    /// thousand writes of its PG, so a write during which this count has risen may have run twice.
    fn resends(&self) -> u64 {
        0
    }

    /// An option's value in the client's configuration; stock's default where there is none.
    fn option(&self, name: &str) -> String {
        types::options::find(name).map_or_else(String::new, |o| o.default.to_owned())
    }

    /// Tells somebody when the configuration changes, for as long as it lives.
    fn follow_options(&self, _who: Weak<dyn Follower>) {}
    /// Something for the client's log. It is only formatted when somebody wants it.
    fn note(&self, _note: Note, _what: impl FnOnce() -> String) {}
}

/// Somebody who goes by options.
pub trait Follower {
    /// These changed.
    fn options_changed(&self, names: &[String]);
}

/// How much something in the log matters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Note {
    /// It failed.
    Error,
    /// It happens seldom, and explains what comes after it.
    Event,
    /// It helps to follow each step.
    Detail,
}

/// An event on a watched object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WatchEvent {
    /// Somebody notified it, and waits for a reply (`Pool::notify_ack`).
    Notified {
        /// The notify's number, for the reply.
        notify: u64,
        /// Global id of who notifies.
        by: u64,
        /// The notify's payload.
        payload: Bytes,
    },
    /// The watch broke, and notifies may have been missed. Nothing more comes.
    Lost(Errno),
}

#[derive(Debug, Default)]
struct Queue {
    events: VecDeque<WatchEvent>,
    reader: Option<Waker>,
    /// Nobody will add any more.
    ended: bool,
}

/// The end at which events are added. Cloning clones the handle.
#[derive(Clone, Debug, Default)]
pub struct WatchSender(Arc<Mutex<Queue>>);

impl WatchSender {
    fn queue(&self) -> MutexGuard<'_, Queue> {
        // (Nothing that can panic happens under the lock.)
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn change(&self, f: impl FnOnce(&mut Queue)) {
        let reader = {
            let mut q = self.queue();
            f(&mut q);
            q.reader.take()
        };

        if let Some(r) = reader {
            r.wake();
        }
    }

    /// Adds an event.
    pub fn send(&self, event: WatchEvent) {
        self.change(|q| q.events.push_back(event));
    }

    /// Says that no more will come.
    pub fn end(&self) {
        self.change(|q| q.ended = true);
    }

    /// The watch with this number, which reads here.
    pub fn watched(&self, id: AskId) -> Watched {
        Watched { id, from: self.clone() }
    }
}

/// A watch on an object: the queue of its events.
#[derive(Clone, Debug)]
pub struct Watched {
    /// Its number; its `cookie` on the wire.
    pub id: AskId,
    from: WatchSender,
}

impl Watched {
    /// The next event; `None` when no more will come.
    pub async fn next(&self) -> Option<WatchEvent> {
        poll_fn(|cx| {
            let mut q = self.from.queue();
            if let Some(event) = q.events.pop_front() {
                return Poll::Ready(Some(event));
            }
            if q.ended {
                return Poll::Ready(None);
            }
            q.reader = Some(cx.waker().clone());
            Poll::Pending
        })
        .await
    }

    /// Lets whoever waits for the next event go.
    pub fn end(&self) {
        self.from.end();
    }
}
