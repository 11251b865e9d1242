//! Definitions, and domains that begin, stand still and end.

use super::context::JobContext;
use super::emulation;
use super::timeouts::JobTimeouts;
use crate::calls::{
    Create, Define, Destroy, DomainByUuid, DomainState, RESTORE_PAUSED, Reset, RestoreFrom, Resume, Save,
    SaveTo, Shutdown, Suspend, UNDEFINE_ALL, Undefine,
};
use crate::command::{Fault, State};
use crate::event::{Event, Lifecycle};
use crate::refusal::ErrorNumber;
use crate::values::DomainRef;
use crate::xml::Domain;
use std::time::Duration;
use uuid::Uuid;

/// The domain, which must be there.
pub(super) async fn find(ctx: &JobContext, uuid: Uuid) -> Result<DomainRef, Fault> {
    ctx.call(DomainByUuid { uuid }).await.map_err(|fault| match fault.is(ErrorNumber::NO_DOMAIN) {
        true => Fault::NoDomain(uuid),
        false => fault,
    })
}

/// The domain, if it is there.
pub(super) async fn find_if_exists(ctx: &JobContext, uuid: Uuid) -> Result<Option<DomainRef>, Fault> {
    match find(ctx, uuid).await {
        Err(Fault::NoDomain(_)) => Ok(None),
        found => found.map(Some),
    }
}

pub(super) async fn state(ctx: &JobContext, domain: &DomainRef) -> Result<State, Fault> {
    let (state, _reason) = ctx.call(DomainState { domain: domain.clone(), flags: 0 }).await?;
    Ok(State::of(state.into()))
}

/// "Not in this state" is no error where the state is the one that is wanted.
async fn unless(
    ctx: &JobContext,
    domain: &DomainRef,
    is_wanted: impl Fn(State) -> bool,
    result: Result<(), Fault>,
) -> Result<(), Fault> {
    match result {
        Err(fault) if fault.is(ErrorNumber::OPERATION_INVALID) => {
            if is_wanted(state(ctx, domain).await?) {
                Ok(())
            } else {
                Err(fault)
            }
        }
        other => other,
    }
}

/// libvirt looks for a firmware at the start, or from 9.2 on at the definition. Its error has no number.
fn explain_firmware(fault: Fault) -> Fault {
    match fault {
        Fault::Refused(r) if r.message.contains("Unable to find") && r.message.contains("firmware") => {
            Fault::NoFirmware(r)
        }
        other => other,
    }
}

pub(super) async fn define(ctx: &JobContext, domain: &Domain) -> Result<(), Fault> {
    let xml = emulation::definition(ctx, domain).await?.to_xml();
    ctx.call(Define { xml, flags: 0 }).await.map(drop).map_err(explain_firmware)
}

pub(super) async fn start(ctx: &JobContext, uuid: Uuid, flags: u32) -> Result<(), Fault> {
    let domain = find(ctx, uuid).await?;
    let started = ctx.call(Create { domain: domain.clone(), flags }).await.map(drop);
    unless(ctx, &domain, |s| s.is_active() && s != State::Stopping, started).await.map_err(explain_firmware)
}

pub(super) async fn save(ctx: &JobContext, uuid: Uuid) -> Result<(), Fault> {
    let Some(domain) = find_if_exists(ctx, uuid).await? else { return Ok(()) };
    let saved = ctx.call(Save { domain: domain.clone(), flags: 0 }).await;
    unless(ctx, &domain, |s| !s.is_active(), saved).await
}

pub(super) async fn save_to(
    ctx: &JobContext,
    uuid: Uuid,
    path: String,
    may_resume: bool,
) -> Result<(), Fault> {
    let Some(domain) = find_if_exists(ctx, uuid).await? else { return Ok(()) };

    // A QEMU that has sent all its memory refuses to do that again until the guest has run.
    if may_resume && state(ctx, &domain).await? == State::Paused {
        resume(ctx, uuid).await?;
    }

    // After a failure libvirt would resume a guest that it has paused itself.
    if state(ctx, &domain).await? == State::Running {
        pause(ctx, uuid).await?;
    }

    let saved = ctx.call(SaveTo { domain: domain.clone(), path, xml: None, flags: 0 }).await;
    unless(ctx, &domain, |s| !s.is_active(), saved).await
}

pub(super) async fn restore_from(ctx: &JobContext, uuid: Uuid, path: String) -> Result<(), Fault> {
    let domain = find(ctx, uuid).await?;
    if state(ctx, &domain).await?.is_active() {
        return Ok(());
    }

    ctx.call(RestoreFrom { path, xml: None, flags: RESTORE_PAUSED }).await
}

pub(super) async fn pause(ctx: &JobContext, uuid: Uuid) -> Result<(), Fault> {
    let domain = find(ctx, uuid).await?;
    let paused = ctx.call(Suspend { domain: domain.clone() }).await;
    unless(ctx, &domain, |s| s == State::Paused, paused).await
}

pub(super) async fn resume(ctx: &JobContext, uuid: Uuid) -> Result<(), Fault> {
    let domain = find(ctx, uuid).await?;
    let resumed = ctx.call(Resume { domain: domain.clone() }).await;
    unless(ctx, &domain, |s| s == State::Running, resumed).await
}

pub(super) async fn reset(ctx: &JobContext, uuid: Uuid) -> Result<(), Fault> {
    let domain = find(ctx, uuid).await?;
    ctx.call(Reset { domain, flags: 0 }).await
}

/// Ends a domain without asking its guest.
pub(super) async fn cut(ctx: &JobContext, uuid: Uuid) -> Result<(), Fault> {
    let Some(domain) = find_if_exists(ctx, uuid).await? else { return Ok(()) };
    let cut = ctx.call(Destroy { domain: domain.clone(), flags: 0 }).await;
    unless(ctx, &domain, |s| !s.is_active(), cut).await
}

/// Asks the guest, again and again. In the end it is not asked.
pub(super) async fn stop(
    ctx: &JobContext,
    uuid: Uuid,
    timeout: Duration,
    timeouts: &JobTimeouts,
) -> Result<(), Fault> {
    let Some(domain) = find_if_exists(ctx, uuid).await? else { return Ok(()) };
    let end = ctx.now() + timeout;
    while state(ctx, &domain).await?.is_active() && ctx.now() < end {
        match ctx.call(Shutdown { domain: domain.clone(), flags: 0 }).await {
            // (It has just ended, or it stands still and cannot hear.)
            Err(fault) if fault.is(ErrorNumber::OPERATION_INVALID) => break,
            other => other?,
        }

        let again = end.min(ctx.now() + timeouts.retry_interval);
        while let Some(event) = ctx.next_event(again).await {
            if matches!(event, Event::Lifecycle(_, Lifecycle::Stopped(_))) {
                break;
            }
        }
    }

    cut(ctx, uuid).await
}

pub(super) async fn remove(ctx: &JobContext, uuid: Uuid) -> Result<(), Fault> {
    cut(ctx, uuid).await?;
    let Some(domain) = find_if_exists(ctx, uuid).await? else { return Ok(()) };
    match ctx.call(Undefine { domain, flags: UNDEFINE_ALL }).await {
        Err(fault) if fault.is(ErrorNumber::NO_DOMAIN) => Ok(()),
        other => other,
    }
}
