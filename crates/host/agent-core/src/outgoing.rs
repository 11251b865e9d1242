//! [`Outgoing`]: the source's side of a live migration. It drives both hosts.
//!
//! The guest goes on here only if the target was never asked to finish, or has said that it never will.
//! An agent that has restarted continues no migration: it cannot know what it had sent.

use crate::describe::id;
use crate::transfer::{Action, Lane, RETRY, View};
use host_state::Power;
use host_state::migration::{PeerResponse, PeerStep, Phase, Progress, Status};
use libvirt_core::{Fault, MigrationStep, Outcome, State, VirtCommand};
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Each report of progress is a write to the cloud's log.
const REPORT_INTERVAL: Duration = Duration::from_secs(2);
/// The pause that QEMU may cause. It rises by this much with each further round over the memory.
const DOWNTIME_STEP: Duration = Duration::from_millis(50);
const DOWNTIME_STEPS_MAX: u32 = 10;
/// A cancel that fails so often finds no job any more: libvirt ends that with the connection.
const CANCEL_TRIES: u32 = 10;
const ABORTED: &str = "the migration was aborted";

/// What is done next, or is being done.
#[derive(Debug)]
enum Stage {
    /// For the cloud's [`Phase::Running`], and for a guest that is as it should be.
    Wait,
    Begin,
    Offer {
        xml: String,
        cookie: String,
    },
    Perform {
        cookie: String,
    },
    /// The guest is paused, and the target is asked to finish until it answers.
    HandOver {
        cookie: String,
        was_sent: bool,
    },
    Confirm,
    /// The guest belongs to the target.
    Left,
    /// After a restart: a copy of the last process may still be running.
    Interrupt,
    /// After that: the cloud must say who has the guest.
    InDoubt,
    Cancel {
        tries: u32,
    },
    /// The guest belongs to this host.
    Stayed,
}

/// The source's side of one migration.
#[derive(Debug)]
pub struct Outgoing {
    stage: Stage,
    pub status: Option<Status>,
    /// The stage's command or request has no result yet.
    is_pending: bool,
    /// The same for a command beside Perform.
    is_side_pending: bool,
    /// No retry and no poll comes before this.
    pub due: Duration,
    report_at: Duration,
    /// The downtime that libvirt has, and the one that it should have, in steps.
    downtime: (u32, u32),
}

impl Outgoing {
    /// `phase` is the first that this process sees.
    pub fn new(phase: Phase) -> Outgoing {
        Outgoing {
            stage: if phase == Phase::Preparing { Stage::Wait } else { Stage::Interrupt },
            status: None,
            is_pending: false,
            is_side_pending: false,
            due: Duration::ZERO,
            report_at: Duration::ZERO,
            downtime: (0, 1),
        }
    }

    /// True while the guest must get no ordinary command.
    pub fn holds(&self) -> bool {
        !matches!(self.stage, Stage::Wait | Stage::Stayed)
    }

    /// True when the end of its QEMU is the guest's own doing.
    pub fn has_guest(&self) -> bool {
        use Stage::{Begin, Offer, Perform, Stayed, Wait};
        matches!(self.stage, Wait | Begin | Offer { .. } | Perform { .. } | Stayed)
    }

    /// True when nothing more is to be done.
    pub fn is_over(&self) -> bool {
        matches!(self.stage, Stage::Stayed | Stage::Left) && !self.is_side_pending
    }

    fn enter(&mut self, stage: Stage) {
        (self.stage, self.is_pending, self.due) = (stage, false, Duration::ZERO);
    }

    fn fail(&mut self, why: impl ToString, then: Stage) {
        self.status = Some(Status::Failed(why.to_string()));
        self.enter(then);
    }

    fn cancel(&mut self, why: impl ToString) {
        self.fail(why, Stage::Cancel { tries: 0 });
    }

    /// Follows the cloud and the domain.
    fn follow(&mut self, view: &View<'_>) {
        let phase = view.part.map(|part| part.phase);
        let gives_up = matches!(phase, None | Some(Phase::Aborting));
        match self.stage {
            Stage::Wait | Stage::Offer { .. } if gives_up => self.fail(ABORTED, Stage::Stayed),
            Stage::Begin | Stage::Perform { .. } if gives_up && !self.is_pending => {
                self.fail(ABORTED, Stage::Stayed);
            }
            Stage::Wait => match view.known.filter(|_| view.is_settled()) {
                Some(known) if !known.state.is_some_and(State::is_active) => {
                    self.fail("the guest does not run", Stage::Stayed);
                }
                Some(_) if phase == Some(Phase::Running) => self.enter(Stage::Begin),
                Some(_) => self.status = Some(Status::Ready),
                None => {}
            },
            Stage::HandOver { was_sent: false, .. } if gives_up => self.cancel(ABORTED),
            // The cloud has decided. If the guest may have run elsewhere, it wants this copy gone.
            Stage::HandOver { .. } | Stage::InDoubt if phase.is_none() => match view.server.power {
                Power::Running | Power::Paused if view.server.started >= view.server.start => {
                    self.cancel(ABORTED)
                }
                _ => self.enter(Stage::Left),
            },
            Stage::InDoubt => match view.known.map(|known| known.state) {
                // It would be paused if it had been handed over.
                Some(Some(State::Running)) => self.cancel("its agent was restarted"),
                Some(_) => self.status = Some(Status::InDoubt("its agent was restarted".to_owned())),
                None => {}
            },
            Stage::HandOver { .. } | Stage::Confirm | Stage::Left if gives_up => {
                self.status = Some(Status::InDoubt("the guest has been handed over".to_owned()));
            }
            _ => {}
        }
    }

    /// The next thing to do.
    pub fn poll(&mut self, now: Duration, view: &View<'_>) -> Option<Action> {
        self.follow(view);
        let command = |step| Action::Command(Lane::Main, VirtCommand::Migrate(id(&view.server.id), step));
        if self.is_pending {
            return self.poll_side(now, view);
        }

        let action = match &mut self.stage {
            Stage::Wait | Stage::Left | Stage::InDoubt | Stage::Stayed => return None,
            _ if now < self.due => return None,
            Stage::Begin => command(MigrationStep::Begin),
            Stage::Offer { xml, cookie } => {
                Action::Request(PeerStep::Prepare { xml: xml.clone(), cookie: cookie.clone() })
            }
            Stage::Perform { cookie } => {
                command(MigrationStep::Perform { cookie: cookie.clone(), socket: String::new() })
            }
            Stage::HandOver { cookie, was_sent } => {
                *was_sent = true;
                Action::Request(PeerStep::Finish { cookie: cookie.clone() })
            }
            Stage::Confirm => command(MigrationStep::Confirm { cookie: String::new(), cancelled: false }),
            Stage::Cancel { .. } => {
                command(MigrationStep::Confirm { cookie: String::new(), cancelled: true })
            }
            Stage::Interrupt => command(MigrationStep::Abort),
        };

        self.is_pending = true;
        Some(action)
    }

    /// Commands beside the copy, one at a time.
    fn poll_side(&mut self, now: Duration, view: &View<'_>) -> Option<Action> {
        let is_copying = matches!(self.stage, Stage::Perform { .. });
        if self.is_side_pending || now < self.due || !is_copying && !matches!(self.stage, Stage::Offer { .. })
        {
            return None;
        }

        let uuid = id(&view.server.id);
        let is_running = view.known.is_some_and(|known| known.state == Some(State::Running));
        let command = match view.part.filter(|part| part.phase == Phase::Running) {
            None => VirtCommand::Migrate(uuid, MigrationStep::Abort),
            Some(part) if is_copying && part.force_complete && is_running => VirtCommand::Pause(uuid),
            Some(_) if self.downtime.0 != self.downtime.1 => {
                self.downtime.0 = self.downtime.1;
                VirtCommand::Migrate(uuid, MigrationStep::SetDowntime(DOWNTIME_STEP * self.downtime.1))
            }
            Some(_) if is_copying => VirtCommand::Migrate(uuid, MigrationStep::Progress),
            Some(_) => return None,
        };

        self.is_side_pending = true;
        Some(Action::Command(Lane::Side, command))
    }

    /// The result of a command beside the copy. A failure only costs time.
    pub fn side_done(&mut self, now: Duration, result: Result<Outcome, Fault>) {
        self.is_side_pending = false;
        if !matches!(self.stage, Stage::Perform { .. }) || !self.is_pending {
            return;
        }

        self.due = now + POLL_INTERVAL;
        if let Ok(Outcome::Progress { total: total @ 1.., processed, remaining, rounds }) = result {
            let further = u32::try_from(rounds.saturating_sub(1)).unwrap_or(u32::MAX);
            self.downtime.1 = further.clamp(self.downtime.1, DOWNTIME_STEPS_MAX);
            if now >= self.report_at {
                self.report_at = now + REPORT_INTERVAL;
                self.status = Some(Status::Copying(Progress { total, processed, remaining }));
            }
        }
    }

    /// The result of the stage's command.
    pub fn done(&mut self, now: Duration, result: Result<Outcome, Fault>) {
        let why = |result: Result<Outcome, Fault>| match result {
            Ok(outcome) => format!("libvirt answers {outcome:?}"),
            Err(fault) => fault.to_string(),
        };

        match (&mut self.stage, result) {
            (Stage::Begin, Ok(Outcome::Begun { xml, cookie })) => self.enter(Stage::Offer { xml, cookie }),
            (Stage::Begin, result) => self.fail(why(result), Stage::Stayed),
            (Stage::Perform { .. }, Ok(Outcome::Cookie(cookie))) => {
                self.enter(Stage::HandOver { cookie, was_sent: false });
            }
            (Stage::Perform { .. }, result) => self.cancel(why(result)),
            // The cloud has the domain removed anyway.
            (Stage::Confirm, _) => self.enter(Stage::Left),
            (Stage::Interrupt, _) => self.enter(Stage::InDoubt),
            (Stage::Cancel { tries: tries @ ..CANCEL_TRIES }, Err(_)) => {
                *tries += 1;
                (self.is_pending, self.due) = (false, now + RETRY);
            }
            (Stage::Cancel { .. }, _) => self.enter(Stage::Stayed),
            _ => {}
        }
    }

    /// The target's response, or the reason why there is none.
    pub fn response(&mut self, now: Duration, response: Result<PeerResponse, String>) {
        let response = match response {
            Ok(PeerResponse::Unknown) => Err("it does not know this migration".to_owned()),
            other => other,
        };
        match (&self.stage, response) {
            (Stage::Offer { .. }, Ok(PeerResponse::Prepared(cookie))) => {
                self.enter(Stage::Perform { cookie })
            }
            (Stage::Offer { .. }, Ok(PeerResponse::Failed(why)) | Err(why)) => {
                self.fail(format!("the target: {why}"), Stage::Stayed);
            }
            (Stage::HandOver { .. }, Ok(PeerResponse::Arrived)) => self.enter(Stage::Confirm),
            (Stage::HandOver { .. }, Ok(PeerResponse::Failed(why))) => {
                self.cancel(format!("the target: {why}"))
            }
            (Stage::HandOver { .. }, Err(why)) => {
                self.status = Some(Status::InDoubt(format!("the target: {why}")));
                (self.is_pending, self.due) = (false, now + RETRY);
            }
            _ => {}
        }
    }
}
