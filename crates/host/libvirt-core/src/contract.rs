//! The duties of every [`Hypervisor`](crate::Hypervisor), as one walk through a domain's lifecycle.
//!
//! It runs on [`Fake`](crate::Fake) in this crate's tests, and on a real libvirt in
//! `tests/clients/v_hypervisor.sh`. Each command is given twice.

use crate::block_copy::{CopyState, CopyStep, DiskCopy};
use crate::command::{Console, Fault, Outcome, Secret, State, Stop, VirtCommand};
use crate::refusal::ErrorNumber;
use crate::xml::{Device, Disk, Domain, Source, Vnc};
use uuid::Uuid;

/// A domain and a disk that the hypervisor can run.
#[derive(Clone, Debug)]
pub struct Stage {
    /// A domain whose guest lets go of devices, with a disk that needs the secret.
    pub domain: Domain,
    /// A disk to plug in.
    pub disk: Disk,
    /// Its size.
    pub disk_bytes: u64,
    /// The same disk with another image of that size.
    pub spare: Disk,
    /// The key for all disks.
    pub secret: Secret,
}

/// Gives a command and waits for its end.
pub type Executor<'a> = &'a mut dyn FnMut(VirtCommand) -> Result<Outcome, Fault>;

fn twice(execute: Executor<'_>, command: &VirtCommand) -> Result<(), String> {
    for time in ["", ", the second time"] {
        match execute(command.clone()) {
            Ok(Outcome::Done) => {}
            other => return Err(format!("{command:?}{time}: {other:?}")),
        }
    }

    Ok(())
}

fn refused(
    execute: Executor<'_>,
    command: VirtCommand,
    is_right: impl Fn(&Fault) -> bool,
) -> Result<(), String> {
    match execute(command.clone()) {
        Err(fault) if is_right(&fault) => Ok(()),
        other => Err(format!("{command:?}: {other:?}")),
    }
}

fn state(execute: Executor<'_>, uuid: Uuid, expected: Option<State>) -> Result<(), String> {
    match execute(VirtCommand::Observe) {
        Ok(Outcome::Domains(all)) if all.iter().find(|d| d.uuid == uuid).map(|d| d.state) == expected => {
            Ok(())
        }
        other => Err(format!("wanted {expected:?}: {other:?}")),
    }
}

/// Walks through all of it; says what was wrong. Nothing is left behind.
pub fn check(stage: &Stage, execute: Executor<'_>) -> Result<(), String> {
    let uuid = stage.domain.uuid;
    let disk = Device::Disk(stage.disk.clone());

    // Nothing is there: what should not be there is well, and what should is named.
    for command in [
        VirtCommand::Stop(uuid, Stop::Now),
        VirtCommand::Remove(uuid),
        VirtCommand::Detach(uuid, disk.name()),
    ] {
        twice(execute, &command)?;
    }
    twice(execute, &VirtCommand::Forget(stage.secret.uuid))?;
    refused(execute, VirtCommand::Start(uuid), |f| matches!(f, Fault::NoDomain(id) if *id == uuid))?;
    refused(execute, VirtCommand::Attach(uuid, Box::new(disk.clone())), |f| matches!(f, Fault::NoDomain(_)))?;

    twice(execute, &VirtCommand::Define(Box::new(stage.domain.clone())))?;
    state(execute, uuid, Some(State::Off))?;
    refused(execute, VirtCommand::Start(uuid), |f| f.is(ErrorNumber::NO_SECRET))?;
    twice(execute, &VirtCommand::Keep(stage.secret.clone()))?;
    twice(execute, &VirtCommand::Start(uuid))?;
    state(execute, uuid, Some(State::Running))?;
    twice(execute, &VirtCommand::Define(Box::new(stage.domain.clone())))?;
    match execute(VirtCommand::Console(uuid)) {
        Ok(Outcome::Console(Console { vnc: Some(Vnc::Port(_, port)), log, .. }))
            if port > 0 && log.is_some() => {}
        other => return Err(format!("VNC and serial consoles: {other:?}")),
    }

    live_devices(stage, execute)?;

    twice(execute, &VirtCommand::Pause(uuid))?;
    state(execute, uuid, Some(State::Paused))?;
    twice(execute, &VirtCommand::Resume(uuid))?;
    match execute(VirtCommand::Count(uuid)) {
        Ok(Outcome::Counters(counters)) if !counters.cpus.is_empty() && !counters.disks.is_empty() => {}
        other => return Err(format!("counters: {other:?}")),
    }
    twice(execute, &VirtCommand::Save(uuid))?;
    state(execute, uuid, Some(State::Off))?;
    twice(execute, &VirtCommand::Restore(uuid))?;
    state(execute, uuid, Some(State::Paused))?;
    twice(execute, &VirtCommand::Resume(uuid))?;
    twice(execute, &VirtCommand::Reset(uuid))?;
    state(execute, uuid, Some(State::Running))?;
    twice(execute, &VirtCommand::Stop(uuid, Stop::Now))?;
    state(execute, uuid, Some(State::Off))?;

    // A domain that does not run has devices, too.
    twice(execute, &VirtCommand::Attach(uuid, Box::new(disk.clone())))?;
    twice(execute, &VirtCommand::Detach(uuid, disk.name()))?;
    twice(execute, &VirtCommand::Remove(uuid))?;
    twice(execute, &VirtCommand::Forget(stage.secret.uuid))?;
    state(execute, uuid, None)
}

fn live_devices(stage: &Stage, execute: Executor<'_>) -> Result<(), String> {
    let uuid = stage.domain.uuid;
    let disk = Device::Disk(stage.disk.clone());
    twice(execute, &VirtCommand::Attach(uuid, Box::new(disk.clone())))?;

    let other = Disk { source: Source::File("/dev/null".to_owned()), ..stage.disk.clone() };
    refused(execute, VirtCommand::Attach(uuid, Box::new(Device::Disk(other))), |f| {
        matches!(f, Fault::Taken(_))
    })?;

    let target = || stage.disk.target.clone();
    twice(execute, &VirtCommand::Grow(uuid, target(), stage.disk_bytes * 2))?;
    refused(execute, VirtCommand::Grow(uuid, target(), stage.disk_bytes), |f| {
        matches!(f, Fault::Shrinks(..))
    })?;
    twice(execute, &VirtCommand::Detach(uuid, disk.name()))
}

/// Gives a step again and again, while the job works, until the copy has a state.
fn copy_until(execute: Executor<'_>, uuid: Uuid, copy: &DiskCopy, expected: CopyState) -> Result<(), String> {
    for _ in 0..10_000 {
        match execute(VirtCommand::Copy(uuid, Box::new(copy.clone()))) {
            Ok(Outcome::Copy(state)) if state == expected => return Ok(()),
            Ok(Outcome::Copy(CopyState::Copying | CopyState::Converged)) => {}
            other => return Err(format!("{copy:?}: {other:?}")),
        }
    }

    Err(format!("{copy:?} never reaches {expected:?}"))
}

/// The disk moves to the spare image and back. Each move is cancelled once first. Nothing is left behind.
pub fn check_copies(stage: &Stage, execute: Executor<'_>) -> Result<(), String> {
    use CopyState::{Converged, NoJob, Pivoted};
    use CopyStep::{Cancel, Pivot, Poll, Start};

    let uuid = stage.domain.uuid;
    let define = VirtCommand::Define(Box::new(stage.domain.clone()));
    let attach = VirtCommand::Attach(uuid, Box::new(Device::Disk(stage.disk.clone())));
    for command in [VirtCommand::Keep(stage.secret.clone()), define, attach, VirtCommand::Start(uuid)] {
        twice(execute, &command)?;
    }

    for (from, to) in [(&stage.disk, &stage.spare), (&stage.spare, &stage.disk)] {
        for (step, expected, guest) in [
            (Pivot, NoJob, State::Running),
            (Start, Converged, State::Running),
            (Cancel, NoJob, State::Running),
            (Start, Converged, State::Running),
            (Poll, Converged, State::Running),
            (Pivot, Pivoted, State::Paused),
            (Cancel, Pivoted, State::Paused),
        ] {
            let copy = DiskCopy { from: from.source.name().to_owned(), to: to.clone(), step };
            copy_until(execute, uuid, &copy, expected)?;
            copy_until(execute, uuid, &copy, expected)?;
            state(execute, uuid, Some(guest))?;
        }

        // libvirt has changed the definition, too.
        twice(execute, &VirtCommand::Attach(uuid, Box::new(Device::Disk(to.clone()))))?;

        // A paused guest without a job makes the step ask QEMU itself.
        let back = DiskCopy { from: to.source.name().to_owned(), to: from.clone(), step: Cancel };
        copy_until(execute, uuid, &back, NoJob)?;
        twice(execute, &VirtCommand::Resume(uuid))?;
    }

    twice(execute, &VirtCommand::Remove(uuid))?;
    twice(execute, &VirtCommand::Forget(stage.secret.uuid))
}
