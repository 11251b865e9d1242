//! [`Copies`]: a host's side of the copies of one server's disks to other images.
//!
//! The host keeps none of it. Each step reads libvirt's state first, so a restarted agent goes on from there.

use crate::describe::{Storage, disk};
use crate::next::{Known, is_done};
use host_state::disk_copy::{Phase, Report, Status};
use host_state::source::DiskSource;
use host_state::{Disk, Server};
use libvirt_core::{CopyState, CopyStep, DiskCopy, Fault, Outcome, State, Stop, VirtCommand};
use std::collections::BTreeMap;
use std::time::Duration;

/// Between two polls of a job, and two tries of a step that has failed.
const POLL: Duration = Duration::from_secs(1);
/// After so many failed steps in a row, the copy is cancelled.
const TRIES: u32 = 10;
/// libvirt's API does not give QEMU's error.
const JOB_FAILED: &str = "QEMU's copy has failed; the reason is in libvirt's log on the host";

/// The order to store [`host_state::disk_copy::PIVOTED`].
#[derive(Clone, Debug)]
pub struct PivotMark {
    /// The old pool and image.
    pub from: String,
    /// The way to that image.
    pub source: Option<DiskSource>,
    /// The new pool and image.
    pub to: String,
    /// The way to that image.
    pub to_source: Option<DiskSource>,
}

impl PivotMark {
    /// True if one image can be lost without the other. The new image then gets the mark, too, and first.
    pub fn crosses_clusters(&self) -> bool {
        let monitors = |source: &Option<DiskSource>| match source {
            Some(DiskSource::Rbd(rbd)) => rbd.cluster.as_ref().map(|cluster| cluster.monitors.clone()),
            Some(DiskSource::Iscsi(_)) | None => None,
        };
        monitors(&self.source) != monitors(&self.to_source)
    }
}

/// How far the mark of a pivot is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Marking {
    Missing,
    Pending,
    Stored,
}

#[derive(Debug)]
struct Copy {
    /// The disk's present image.
    from: String,
    from_source: Option<DiskSource>,
    /// The disk as it shall be.
    to: Disk,
    /// The last phase that the cloud has named.
    phase: Phase,
    /// The desired state has it.
    is_desired: bool,
    is_started: bool,
    /// The QEMU that had its job has ended.
    is_interrupted: bool,
    /// The step that has no result yet.
    pending: Option<CopyStep>,
    due: Duration,
    tries: u32,
    /// Why this host gives up.
    failure: Option<String>,
    status: Option<Status>,
    may_mark: bool,
    marking: Marking,
}

impl Copy {
    fn is_final(&self) -> bool {
        self.status.as_ref().is_some_and(|status| *status != Status::Converged)
    }

    /// True if the cloud is bound to keep the image that the guest has.
    fn is_decided(&self) -> bool {
        match self.status {
            Some(Status::Pivoted) => self.marking == Marking::Stored,
            Some(Status::Interrupted | Status::Failed(_)) => true,
            Some(Status::Converged) | None => false,
        }
    }

    /// `idle`: what is known of the domain, if that is sure and it has no command.
    fn step(&self, server: &Server, idle: Option<&Known>) -> Option<CopyStep> {
        match self.phase {
            _ if !self.is_desired || self.failure.is_some() => Some(CopyStep::Cancel),
            Phase::Cancel => Some(CopyStep::Cancel),
            Phase::Pivot => idle.map(|_| CopyStep::Pivot),
            Phase::Copy if self.is_started => Some(CopyStep::Poll),
            // Without a guest, it answers that there is none.
            Phase::Copy => idle.filter(|known| is_done(server, known)).map(|_| CopyStep::Start),
        }
    }

    fn done(&mut self, now: Duration, result: Result<Outcome, Fault>) {
        let step = self.pending.take();
        self.due = now + POLL;

        let state = match result {
            Ok(Outcome::Copy(state)) => state,
            other => {
                self.tries += 1;
                if let (Err(fault), None, TRIES..) = (other, &self.failure, self.tries) {
                    self.failure = Some(fault.to_string());
                }
                return;
            }
        };

        (self.tries, self.is_started) = (0, true);
        self.status = match state {
            CopyState::Copying => return,
            CopyState::Converged => Some(Status::Converged),
            CopyState::Pivoted => Some(Status::Pivoted),
            CopyState::NoJob | CopyState::Off => Some(match self.failure.clone() {
                Some(why) => Status::Failed(why),
                None if state == CopyState::Off || self.is_interrupted => Status::Interrupted,
                None if step == Some(CopyStep::Cancel) => Status::Interrupted,
                None => Status::Failed(JOB_FAILED.to_owned()),
            }),
        };
    }
}

/// By the new images.
#[derive(Debug, Default)]
pub struct Copies(BTreeMap<String, Copy>);

impl Copies {
    /// Follows the desired state and the domain. A copy that the cloud has dropped stays until it has ended.
    pub fn follow(&mut self, server: &Server, known: &Known) {
        self.0.values_mut().for_each(|copy| copy.is_desired = false);
        for (d, part) in server.disks.iter().filter_map(|d| Some((d, d.copy.as_ref()?))) {
            let to = Disk { image: part.image.clone(), source: part.source.clone(), copy: None, ..d.clone() };
            let copy = self.0.entry(part.image.clone()).or_insert_with(|| Copy {
                from: d.image.clone(),
                from_source: d.source.clone(),
                to: to.clone(),
                phase: part.phase,
                is_desired: true,
                is_started: false,
                is_interrupted: false,
                pending: None,
                due: Duration::ZERO,
                tries: 0,
                failure: None,
                status: None,
                may_mark: false,
                marking: Marking::Missing,
            });

            if copy.phase != part.phase {
                copy.due = Duration::ZERO;
            }
            (copy.to, copy.phase, copy.is_desired) = (to, part.phase, true);
            copy.may_mark = part.may_mark;
        }

        self.0.retain(|_, copy| copy.is_desired || !copy.is_final());
        if !known.state.is_some_and(State::is_active) {
            self.0.values_mut().for_each(|copy| copy.is_interrupted |= copy.is_started);
        }
    }

    /// False for a command that must wait, because a disk may have switched and the cloud may not know.
    pub fn allows(&self, command: &VirtCommand, known: &Known) -> bool {
        let mut in_doubt = self.0.values().filter(|copy| copy.phase != Phase::Copy);
        match command {
            VirtCommand::Stop(_, Stop::Now) | VirtCommand::Remove(_) | VirtCommand::Pause(_) => true,
            // A paused guest cannot shut down.
            VirtCommand::Stop(..) => {
                in_doubt.all(|copy| copy.pending.is_none() && known.state == Some(State::Running))
            }
            VirtCommand::Resume(_) => in_doubt.all(Copy::is_decided),
            _ => in_doubt.next().is_none(),
        }
    }

    /// The next step of any copy, with the new image.
    pub fn poll(
        &mut self,
        now: Duration,
        storage: &Storage,
        server: &Server,
        idle: Option<&Known>,
    ) -> Option<(String, DiskCopy)> {
        let is_due = |copy: &&mut Copy| copy.pending.is_none() && copy.due <= now && !copy.is_final();
        self.0.values_mut().filter(is_due).find_map(|copy| {
            let step = copy.step(server, idle)?;
            copy.pending = Some(step);
            Some((
                copy.to.image.clone(),
                DiskCopy { from: copy.from.clone(), to: disk(storage, &copy.to), step },
            ))
        })
    }

    /// The result of a step. True if it may have changed the domain's state or definition.
    pub fn done(&mut self, now: Duration, image: &str, result: Result<Outcome, Fault>) -> bool {
        let Some(copy) = self.0.get_mut(image) else { return false };
        copy.done(now, result);
        copy.phase != Phase::Copy
    }

    /// The mark of a pivot that the cloud has left unanswered for [`POLL`].
    pub fn poll_mark(&mut self, now: Duration) -> Option<PivotMark> {
        let lacks_mark = |copy: &&mut Copy| {
            copy.may_mark && copy.status == Some(Status::Pivoted) && copy.marking == Marking::Missing
        };
        let copy = self.0.values_mut().filter(lacks_mark).find(|copy| copy.due <= now)?;
        copy.marking = Marking::Pending;
        Some(PivotMark {
            from: copy.from.clone(),
            source: copy.from_source.clone(),
            to: copy.to.image.clone(),
            to_source: copy.to.source.clone(),
        })
    }

    /// The result of [`Copies::poll_mark`].
    pub fn mark_done(&mut self, now: Duration, image: &str, is_stored: bool) {
        if let Some(copy) = self.0.get_mut(image) {
            copy.marking = if is_stored { Marking::Stored } else { Marking::Missing };
            copy.due = now + POLL;
        }
    }

    /// A block job of the domain has changed its state.
    pub fn wake(&mut self) {
        for copy in self.0.values_mut().filter(|copy| copy.tries == 0 && !copy.is_final()) {
            copy.due = Duration::ZERO;
        }
    }

    /// When the copies want to be polled.
    pub fn due(&self) -> impl Iterator<Item = Duration> {
        self.0.values().map(|copy| copy.due)
    }

    /// For the cloud.
    pub fn reports(&self) -> Vec<Report> {
        let report = |(image, copy): (&String, &Copy)| {
            Some(Report { image: image.clone(), status: copy.status.clone()? })
        };
        self.0.iter().filter_map(report).collect()
    }
}
