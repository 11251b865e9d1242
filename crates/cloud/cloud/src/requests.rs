//! [`Requests`]: hands requests to the machine, and brings each answer to who asked.

use cloud_core::members::{Command, Response};
use cloud_core::{ClientResponse, Cloud, CloudEvent};
use http_core::{Answer, Fault, Form, Request};
use raft_group::RaftGroup;
use replica::Event;
use runtime::System;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// Two ticks. A member that misses them has hung.
const HUNG: Duration = Duration::from_secs(10);
/// Enough to read what has waited in the sockets meanwhile.
const BACKLOG: Duration = Duration::from_secs(2);

/// The requests that wait for the machine.
pub struct Requests {
    pub raft_group: Rc<RaftGroup<Cloud>>,
    waiting: RefCell<BTreeMap<u64, oneshot::Sender<ClientResponse>>>,
    last: Cell<u64>,
    /// This member has had no leader for longer than an election takes.
    is_cut_off: Cell<bool>,
    last_run: Cell<Instant>,
    /// When it last woke from a hang.
    woken: Cell<Option<Instant>>,
}

/// A client that goes away takes its entry with it.
struct Entry<'a>(&'a Requests, u64);

impl Drop for Entry<'_> {
    fn drop(&mut self) {
        self.0.waiting.borrow_mut().remove(&self.1);
    }
}

/// 503, for a request that no service has seen.
pub fn unavailable(why: &str) -> Answer {
    Form::Identity.answer(&Fault::busy(why), &Request::new(http_core::Method::Get, "/"), "")
}

impl Requests {
    pub fn new(raft_group: Rc<RaftGroup<Cloud>>) -> Requests {
        let (waiting, last, is_cut_off, woken) = Default::default();
        Requests { raft_group, waiting, last, is_cut_off, last_run: Cell::new(Instant::now()), woken }
    }

    /// Notes that this member runs.
    pub fn note_run(&self) {
        let now = Instant::now();
        if now - self.last_run.replace(now) > HUNG {
            self.woken.set(Some(now));
        }
    }

    /// The client of a request that waited through a hang has turned to another member, so long ago that the
    /// answer may be forgotten. To run it could make its change twice.
    fn may_be_stale(&self) -> bool {
        self.note_run();
        self.woken.get().is_some_and(|at| at.elapsed() < BACKLOG)
            && self.raft_group.machine().view().in_log.len() > 1
    }

    pub fn event(&self, event: CloudEvent) {
        self.raft_group.event(Event::Own(event));
    }

    /// Asks the machine.
    pub async fn request(&self, request: Request) -> Answer {
        self.request_with_flow(request).await.answer
    }

    /// The same for a request that may begin the transfer of a file.
    pub async fn request_with_flow(&self, request: Request) -> ClientResponse {
        let no_majority =
            || unavailable("This member of the cloud reaches no majority. Ask another, or later.");
        if self.is_cut_off.get() {
            return no_majority().into();
        }
        if self.may_be_stale() {
            return unavailable("This member of the cloud has hung. Ask again.").into();
        }

        let number = self.last.get() + 1;
        self.last.set(number);
        let (to, answer) = oneshot::channel();
        self.waiting.borrow_mut().insert(number, to);

        let _entry = Entry(self, number);
        self.event(CloudEvent::Request(number, request));
        answer.await.unwrap_or_else(|_| no_majority().into())
    }

    /// Asks the leader.
    pub async fn command(&self, command: &Command) -> Result<Response, Fault> {
        let mut random = [0; 32];
        System::random(&mut random);
        Response::of(&self.request(command.request(random)).await)
    }

    /// A read is answered only from a state with every change that was acknowledged, at whichever member.
    pub async fn catch_up(&self) -> anyhow::Result<()> {
        let read = self.request(Request::new(http_core::Method::Get, "/identity/v3")).await;
        anyhow::ensure!(read.status == 200, "this member reaches no majority, so its state may be outdated");
        Ok(())
    }

    /// The machine has answered.
    pub fn answer(&self, number: u64, response: ClientResponse) {
        if let Some(to) = self.waiting.borrow_mut().remove(&number) {
            let _ = to.send(response);
        }
    }

    /// A member that is cut off refuses all requests at once, so that clients and agents turn to another.
    pub fn set_cut_off(&self, is_cut_off: bool) {
        self.is_cut_off.set(is_cut_off);
        if is_cut_off {
            self.event(CloudEvent::CutOff);
            self.waiting.borrow_mut().clear();
        }
    }
}
