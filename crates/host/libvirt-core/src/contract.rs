//! The duties of every [`Hypervisor`](crate::Hypervisor), as one walk through a domain's life.
//!
//! It runs on [`Fake`](crate::Fake) in this crate's tests, and on a real libvirt in
//! `tests/clients/v_hypervisor.sh`. Each order is given twice.

use crate::block_copy::{CopyState, CopyStep, DiskCopy};
use crate::order::{Console, Fault, Order, Outcome, Secret, State, Stop};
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

/// Gives an order and waits for its end.
pub type Ask<'a> = &'a mut dyn FnMut(Order) -> Result<Outcome, Fault>;

fn twice(ask: Ask<'_>, order: &Order) -> Result<(), String> {
    for time in ["", ", the second time"] {
        match ask(order.clone()) {
            Ok(Outcome::Done) => {}
            other => return Err(format!("{order:?}{time}: {other:?}")),
        }
    }
    Ok(())
}

fn refused(ask: Ask<'_>, order: Order, is_right: impl Fn(&Fault) -> bool) -> Result<(), String> {
    match ask(order.clone()) {
        Err(fault) if is_right(&fault) => Ok(()),
        other => Err(format!("{order:?}: {other:?}")),
    }
}

fn state(ask: Ask<'_>, uuid: Uuid, wanted: Option<State>) -> Result<(), String> {
    match ask(Order::Observe) {
        Ok(Outcome::Domains(all)) if all.iter().find(|d| d.uuid == uuid).map(|d| d.state) == wanted => Ok(()),
        other => Err(format!("wanted {wanted:?}: {other:?}")),
    }
}

/// Walks through all of it; says what was wrong. Nothing is left behind.
pub fn check(stage: &Stage, ask: Ask<'_>) -> Result<(), String> {
    let uuid = stage.domain.uuid;
    let disk = Device::Disk(stage.disk.clone());

    // Nothing is there: what should not be there is well, and what should is named.
    for order in [Order::Stop(uuid, Stop::Now), Order::Remove(uuid), Order::Detach(uuid, disk.name())] {
        twice(ask, &order)?;
    }
    twice(ask, &Order::Forget(stage.secret.uuid))?;
    refused(ask, Order::Start(uuid), |f| matches!(f, Fault::NoDomain(id) if *id == uuid))?;
    refused(ask, Order::Attach(uuid, Box::new(disk.clone())), |f| matches!(f, Fault::NoDomain(_)))?;

    twice(ask, &Order::Define(Box::new(stage.domain.clone())))?;
    state(ask, uuid, Some(State::Off))?;
    refused(ask, Order::Start(uuid), |f| f.is(ErrorNumber::NO_SECRET))?;
    twice(ask, &Order::Keep(stage.secret.clone()))?;
    twice(ask, &Order::Start(uuid))?;
    state(ask, uuid, Some(State::Running))?;
    twice(ask, &Order::Define(Box::new(stage.domain.clone())))?;
    match ask(Order::Console(uuid)) {
        Ok(Outcome::Console(Console { vnc: Some(Vnc::Port(_, port)), log, .. }))
            if port > 0 && log.is_some() => {}
        other => return Err(format!("screen and console: {other:?}")),
    }

    live_devices(stage, ask)?;

    twice(ask, &Order::Pause(uuid))?;
    state(ask, uuid, Some(State::Paused))?;
    twice(ask, &Order::Resume(uuid))?;
    match ask(Order::Count(uuid)) {
        Ok(Outcome::Counters(counters)) if !counters.cpus.is_empty() && !counters.disks.is_empty() => {}
        other => return Err(format!("counters: {other:?}")),
    }
    twice(ask, &Order::Save(uuid))?;
    state(ask, uuid, Some(State::Off))?;
    twice(ask, &Order::Restore(uuid))?;
    state(ask, uuid, Some(State::Paused))?;
    twice(ask, &Order::Resume(uuid))?;
    twice(ask, &Order::Reset(uuid))?;
    state(ask, uuid, Some(State::Running))?;
    twice(ask, &Order::Stop(uuid, Stop::Now))?;
    state(ask, uuid, Some(State::Off))?;

    // A domain that does not run has devices, too.
    twice(ask, &Order::Attach(uuid, Box::new(disk.clone())))?;
    twice(ask, &Order::Detach(uuid, disk.name()))?;
    twice(ask, &Order::Remove(uuid))?;
    twice(ask, &Order::Forget(stage.secret.uuid))?;
    state(ask, uuid, None)
}

fn live_devices(stage: &Stage, ask: Ask<'_>) -> Result<(), String> {
    let uuid = stage.domain.uuid;
    let disk = Device::Disk(stage.disk.clone());
    twice(ask, &Order::Attach(uuid, Box::new(disk.clone())))?;
    let other = Disk { source: Source::File("/dev/null".to_owned()), ..stage.disk.clone() };
    refused(ask, Order::Attach(uuid, Box::new(Device::Disk(other))), |f| matches!(f, Fault::Taken(_)))?;
    let target = || stage.disk.target.clone();
    twice(ask, &Order::Grow(uuid, target(), stage.disk_bytes * 2))?;
    refused(ask, Order::Grow(uuid, target(), stage.disk_bytes), |f| matches!(f, Fault::Shrinks(..)))?;
    twice(ask, &Order::Detach(uuid, disk.name()))
}

/// Gives a step again and again, while the job works, until the copy has a state.
fn copy_until(ask: Ask<'_>, uuid: Uuid, copy: &DiskCopy, wanted: CopyState) -> Result<(), String> {
    for _ in 0..10_000 {
        match ask(Order::Copy(uuid, Box::new(copy.clone()))) {
            Ok(Outcome::Copy(state)) if state == wanted => return Ok(()),
            Ok(Outcome::Copy(CopyState::Copying | CopyState::Converged)) => {}
            other => return Err(format!("{copy:?}: {other:?}")),
        }
    }
    Err(format!("{copy:?} never reaches {wanted:?}"))
}

/// The disk moves to the spare image and back. Each move is cancelled once first. Nothing is left behind.
pub fn check_copies(stage: &Stage, ask: Ask<'_>) -> Result<(), String> {
    use CopyState::{Converged, NoJob, Pivoted};
    use CopyStep::{Cancel, Pivot, Poll, Start};
    let uuid = stage.domain.uuid;
    let define = Order::Define(Box::new(stage.domain.clone()));
    let attach = Order::Attach(uuid, Box::new(Device::Disk(stage.disk.clone())));
    for order in [Order::Keep(stage.secret.clone()), define, attach, Order::Start(uuid)] {
        twice(ask, &order)?;
    }
    for (from, to) in [(&stage.disk, &stage.spare), (&stage.spare, &stage.disk)] {
        for (step, wanted, guest) in [
            (Pivot, NoJob, State::Running),
            (Start, Converged, State::Running),
            (Cancel, NoJob, State::Running),
            (Start, Converged, State::Running),
            (Poll, Converged, State::Running),
            (Pivot, Pivoted, State::Paused),
            (Cancel, Pivoted, State::Paused),
        ] {
            let copy = DiskCopy { from: from.source.name().to_owned(), to: to.clone(), step };
            copy_until(ask, uuid, &copy, wanted)?;
            copy_until(ask, uuid, &copy, wanted)?;
            state(ask, uuid, Some(guest))?;
        }
        // libvirt has changed the definition, too.
        twice(ask, &Order::Attach(uuid, Box::new(Device::Disk(to.clone()))))?;
        // A paused guest without a job makes the step ask QEMU itself.
        let back = DiskCopy { from: to.source.name().to_owned(), to: from.clone(), step: Cancel };
        copy_until(ask, uuid, &back, NoJob)?;
        twice(ask, &Order::Resume(uuid))?;
    }
    twice(ask, &Order::Remove(uuid))?;
    twice(ask, &Order::Forget(stage.secret.uuid))
}
