//! [`Incoming`]: the target's side of a live migration. It decides the outcome, and never takes that back.
//!
//! The decision outlives the agent: libvirt makes the domain persistent before it starts the guest.

use crate::describe::{domain, id};
use crate::transfer::{Action, Lane, RETRY, View};
use host_state::Power;
use host_state::migration::{PeerResponse, PeerStep, Phase, Status};
use libvirt_core::{Fault, MigrationStep, Outcome, VirtCommand};
use std::time::Duration;

/// What is done next, or is being done.
#[derive(Debug)]
enum Stage {
    /// That no domain is there. One that is would look like an arrival later.
    Check,
    Ready,
    Prepare {
        xml: String,
        cookie: String,
    },
    /// With the cookie for the source.
    Receive(String),
    Finish {
        cookie: String,
    },
    /// With the reason.
    Discard(String),
    Arrived,
    Failed(String),
}

/// The target's side of one migration.
#[derive(Debug)]
pub struct Incoming {
    stage: Stage,
    /// The stage's command has no result yet.
    is_pending: bool,
    /// No retry comes before this.
    pub due: Duration,
    /// The source's request that waits for its response.
    waiter: Option<u64>,
}

impl Incoming {
    /// `phase` is the first that this process sees.
    pub fn new(phase: Phase) -> Incoming {
        let stage = match phase {
            Phase::Preparing => Stage::Check,
            Phase::Running | Phase::Aborting => Stage::Discard("its agent was restarted".to_owned()),
        };
        Incoming { stage, is_pending: false, due: Duration::ZERO, waiter: None }
    }

    pub fn status(&self) -> Option<Status> {
        match &self.stage {
            Stage::Ready | Stage::Prepare { .. } | Stage::Receive(_) | Stage::Finish { .. } => {
                Some(Status::Ready)
            }
            Stage::Check | Stage::Discard(_) => None,
            Stage::Arrived => Some(Status::Arrived),
            Stage::Failed(why) => Some(Status::Failed(why.clone())),
        }
    }

    /// True while a command is being carried out.
    pub fn is_pending(&self) -> bool {
        self.is_pending
    }

    /// A request of the source. It replaces one that still waits.
    pub fn request(&mut self, token: u64, step: PeerStep) {
        self.waiter = Some(token);
        match (&self.stage, step) {
            (Stage::Ready, PeerStep::Prepare { xml, cookie }) => self.stage = Stage::Prepare { xml, cookie },
            (Stage::Receive(_), PeerStep::Finish { cookie }) => self.stage = Stage::Finish { cookie },
            _ => {}
        }
    }

    /// The next thing to do.
    pub fn poll(&mut self, now: Duration, view: &View<'_>) -> Option<Action> {
        if self.is_pending {
            return None;
        }

        let aborted = || "the migration was aborted".to_owned();
        let gives_up = view.part?.phase == Phase::Aborting;
        match (&self.stage, view.known) {
            (Stage::Check | Stage::Ready | Stage::Prepare { .. }, _) if gives_up => {
                self.stage = Stage::Failed(aborted());
            }
            (Stage::Receive(_), _) if gives_up => self.stage = Stage::Discard(aborted()),
            (Stage::Check, Some(known)) if known.state.is_some() => {
                self.stage = Stage::Failed("libvirt has a domain of this server already".to_owned());
            }
            (Stage::Check, Some(_)) => self.stage = Stage::Ready,
            _ => {}
        }

        let mut respond = |response| Some(Action::Respond(self.waiter.take()?, response));
        let described = || domain(view.storage, view.server);
        let step = match &self.stage {
            Stage::Check | Stage::Ready => return respond(PeerResponse::Unknown),
            Stage::Receive(cookie) => return respond(PeerResponse::Prepared(cookie.clone())),
            Stage::Arrived => return respond(PeerResponse::Arrived),
            Stage::Failed(why) => return respond(PeerResponse::Failed(why.clone())),
            _ if now < self.due => return None,
            Stage::Prepare { xml, cookie } => MigrationStep::Prepare {
                domain: Box::new(described()),
                xml: xml.clone(),
                cookie: cookie.clone(),
                socket: String::new(),
            },
            Stage::Finish { cookie } => MigrationStep::Finish {
                name: described().name,
                cookie: cookie.clone(),
                paused: view.server.power == Power::Paused,
            },
            Stage::Discard(_) => MigrationStep::Discard,
        };

        self.is_pending = true;
        Some(Action::Command(Lane::Main, VirtCommand::Migrate(id(&view.server.id), step)))
    }

    /// The result of the stage's command.
    pub fn done(&mut self, now: Duration, result: Result<Outcome, Fault>) {
        self.is_pending = false;
        self.stage = match (&self.stage, result) {
            (Stage::Prepare { .. }, Ok(Outcome::Cookie(cookie))) => Stage::Receive(cookie),
            (Stage::Finish { .. }, Ok(_)) | (Stage::Discard(_), Ok(Outcome::Arrived(true))) => Stage::Arrived,
            (Stage::Discard(why), Ok(Outcome::Arrived(false))) => Stage::Failed(why.clone()),
            (Stage::Discard(_), _) => return self.due = now + RETRY,
            // A Finish that has failed may have started the guest all the same.
            (_, Err(fault)) => Stage::Discard(fault.to_string()),
            (_, Ok(outcome)) => Stage::Discard(format!("libvirt answers {outcome:?}")),
        };
    }
}
