//! [`Requests`]: hands requests to the machine, and brings each answer to who asked.

use cloud_core::members::{Command, Response};
use cloud_core::{Cloud, CloudEvent};
use ensemble::Ensemble;
use http_core::{Answer, Fault, Form, Request};
use replica::Event;
use runtime::System;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use tokio::sync::oneshot;

/// The requests that wait for the machine.
pub struct Requests {
    pub ensemble: Rc<Ensemble<Cloud>>,
    waiting: RefCell<BTreeMap<u64, oneshot::Sender<Answer>>>,
    last: Cell<u64>,
    /// This member has had no leader for longer than an election takes.
    is_cut_off: Cell<bool>,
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
    pub fn new(ensemble: Rc<Ensemble<Cloud>>) -> Requests {
        let (waiting, last, is_cut_off) = Default::default();
        Requests { ensemble, waiting, last, is_cut_off }
    }
    pub fn event(&self, event: CloudEvent) {
        self.ensemble.event(Event::Own(event));
    }
    /// Asks the machine.
    pub async fn ask(&self, request: Request) -> Answer {
        let no_majority =
            || unavailable("This member of the cloud reaches no majority. Ask another, or later.");
        if self.is_cut_off.get() {
            return no_majority();
        }
        let number = self.last.get() + 1;
        self.last.set(number);
        let (to, answer) = oneshot::channel();
        self.waiting.borrow_mut().insert(number, to);
        let _entry = Entry(self, number);
        self.event(CloudEvent::Request(number, request));
        answer.await.unwrap_or_else(|_| no_majority())
    }
    /// Asks the leader.
    pub async fn command(&self, command: &Command) -> Result<Response, Fault> {
        let mut random = [0; 32];
        System::random(&mut random);
        Response::of(&self.ask(command.request(random)).await)
    }
    /// The machine has answered.
    pub fn answer(&self, number: u64, answer: Answer) {
        if let Some(to) = self.waiting.borrow_mut().remove(&number) {
            let _ = to.send(answer);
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
