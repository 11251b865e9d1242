//! [`Shell`]: carries out what the machine wants, and brings each answer to who asked.

use crate::ceph::Ceph;
use crate::orders::Orders;
use crate::passwords::Workers;
use crate::transfers::Transfers;
use cloud_core::{Cloud, CloudEffect, CloudEvent};
use ensemble::{Ensemble, Host};
use http_core::{Answer, Fault, Form, Request};
use messages::Message;
use replica::{Event, QuorumInfo, SessionId};
use runtime::System;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use tokio::sync::oneshot;
use types::Utime;

/// See the module's documentation.
pub struct Shell {
    pub ensemble: Rc<Ensemble<Cloud>>,
    workers: Workers,
    pub orders: Rc<Orders>,
    pub uploads: Transfers,
    pub downloads: Transfers,
    ceph: Rc<Ceph>,
    asked: RefCell<BTreeMap<u64, oneshot::Sender<Answer>>>,
    last: Cell<u64>,
}

/// A client that goes away takes its place with it.
struct Place<'a>(&'a Shell, u64);

impl Drop for Place<'_> {
    fn drop(&mut self) {
        self.0.asked.borrow_mut().remove(&self.1);
    }
}

impl Shell {
    pub fn new(ensemble: Rc<Ensemble<Cloud>>, workers: Workers, orders: Rc<Orders>, ceph: Rc<Ceph>) -> Shell {
        let (uploads, downloads, asked, last) = Default::default();
        Shell { ensemble, workers, orders, uploads, downloads, ceph, asked, last }
    }
    /// The cluster below.
    pub fn ceph(&self) -> Rc<Ceph> {
        self.ceph.clone()
    }
    pub fn event(&self, event: CloudEvent) {
        self.ensemble.event(Event::Own(event));
    }
    /// Time passes.
    pub fn tick(&self) {
        let mut dice = [0; 32];
        System::random(&mut dice);
        self.event(CloudEvent::Tick(dice));
    }
    /// Asks the machine.
    pub async fn ask(&self, request: Request) -> Answer {
        let number = self.last.get() + 1;
        self.last.set(number);
        let (to, answer) = oneshot::channel();
        self.asked.borrow_mut().insert(number, to);
        let _place = Place(self, number);
        self.event(CloudEvent::Request(number, request));
        answer.await.unwrap_or_else(|_| stopping())
    }
}

/// The answer of a cloud that begins or ends.
pub fn stopping() -> Answer {
    let request = Request::new(http_core::Method::Get, "/");
    Form::Identity.answer(&Fault::busy("The cloud is starting or stopping."), &request, "")
}

impl Host<Cloud> for Shell {
    fn now(&self) -> Utime {
        System::now()
    }
    // (Clients come by HTTP; no session of the machine is one of theirs.)
    fn send(&self, _: SessionId, _: Message) {}
    fn close(&self, _: SessionId) {}
    fn carry_out(&self, effect: CloudEffect) {
        match effect {
            CloudEffect::Answer(number, answer) => {
                if let Some(to) = self.asked.borrow_mut().remove(&number) {
                    let _ = to.send(answer);
                }
            }
            CloudEffect::Work(number, work) => self.workers.order(number, work),
            CloudEffect::Job(turn) => self.orders.turn(turn),
        }
    }
    fn quorum_changed(&self, info: &QuorumInfo) {
        tracing::info!("the leader is {}", info.leader.as_deref().unwrap_or("nobody"));
    }
}
