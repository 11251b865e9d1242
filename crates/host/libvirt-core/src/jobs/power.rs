//! Definitions, and domains that begin, stand still and end.

use super::hand::Hand;
use super::manner::Manner;
use crate::calls::{
    Create, Define, Destroy, DomainByUuid, DomainState, Reset, Resume, Save, Shutdown, Suspend, UNDEFINE_ALL,
    Undefine,
};
use crate::event::{Event, Lifecycle};
use crate::order::{Fault, State};
use crate::refusal::ErrorNumber;
use crate::values::DomainRef;
use crate::xml::Domain;
use std::time::Duration;
use uuid::Uuid;

/// The domain, which must be there.
pub(super) async fn find(hand: &Hand, uuid: Uuid) -> Result<DomainRef, Fault> {
    hand.call(DomainByUuid { uuid }).await.map_err(|fault| match fault.is(ErrorNumber::NO_DOMAIN) {
        true => Fault::NoDomain(uuid),
        false => fault,
    })
}

/// The domain, if it is there.
pub(super) async fn look_for(hand: &Hand, uuid: Uuid) -> Result<Option<DomainRef>, Fault> {
    match find(hand, uuid).await {
        Err(Fault::NoDomain(_)) => Ok(None),
        found => found.map(Some),
    }
}

pub(super) async fn state(hand: &Hand, domain: &DomainRef) -> Result<State, Fault> {
    let (state, _reason) = hand.call(DomainState { domain: domain.clone(), flags: 0 }).await?;
    Ok(State::of(state.into()))
}

/// "Not in this state" is no error where the state is the one that is wanted.
async fn unless(
    hand: &Hand,
    domain: &DomainRef,
    is_wanted: impl Fn(State) -> bool,
    result: Result<(), Fault>,
) -> Result<(), Fault> {
    match result {
        Err(fault) if fault.is(ErrorNumber::OPERATION_INVALID) => {
            if is_wanted(state(hand, domain).await?) {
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

pub(super) async fn define(hand: &Hand, domain: &Domain) -> Result<(), Fault> {
    hand.call(Define { xml: domain.element().to_xml(), flags: 0 }).await.map(drop).map_err(explain_firmware)
}

pub(super) async fn start(hand: &Hand, uuid: Uuid, flags: u32) -> Result<(), Fault> {
    let domain = find(hand, uuid).await?;
    let started = hand.call(Create { domain: domain.clone(), flags }).await.map(drop);
    unless(hand, &domain, |s| s.is_active() && s != State::Stopping, started).await.map_err(explain_firmware)
}

pub(super) async fn save(hand: &Hand, uuid: Uuid) -> Result<(), Fault> {
    let Some(domain) = look_for(hand, uuid).await? else { return Ok(()) };
    let saved = hand.call(Save { domain: domain.clone(), flags: 0 }).await;
    unless(hand, &domain, |s| !s.is_active(), saved).await
}

pub(super) async fn pause(hand: &Hand, uuid: Uuid) -> Result<(), Fault> {
    let domain = find(hand, uuid).await?;
    let paused = hand.call(Suspend { domain: domain.clone() }).await;
    unless(hand, &domain, |s| s == State::Paused, paused).await
}

pub(super) async fn resume(hand: &Hand, uuid: Uuid) -> Result<(), Fault> {
    let domain = find(hand, uuid).await?;
    let resumed = hand.call(Resume { domain: domain.clone() }).await;
    unless(hand, &domain, |s| s == State::Running, resumed).await
}

pub(super) async fn reset(hand: &Hand, uuid: Uuid) -> Result<(), Fault> {
    let domain = find(hand, uuid).await?;
    hand.call(Reset { domain, flags: 0 }).await
}

/// Ends a domain without asking its guest.
pub(super) async fn cut(hand: &Hand, uuid: Uuid) -> Result<(), Fault> {
    let Some(domain) = look_for(hand, uuid).await? else { return Ok(()) };
    let cut = hand.call(Destroy { domain: domain.clone(), flags: 0 }).await;
    unless(hand, &domain, |s| !s.is_active(), cut).await
}

/// Asks the guest, again and again. In the end it is not asked.
pub(super) async fn stop(hand: &Hand, uuid: Uuid, patience: Duration, manner: &Manner) -> Result<(), Fault> {
    let Some(domain) = look_for(hand, uuid).await? else { return Ok(()) };
    let end = hand.now() + patience;
    while state(hand, &domain).await?.is_active() && hand.now() < end {
        match hand.call(Shutdown { domain: domain.clone(), flags: 0 }).await {
            // (It has just ended, or it stands still and cannot hear.)
            Err(fault) if fault.is(ErrorNumber::OPERATION_INVALID) => break,
            other => other?,
        }
        let again = end.min(hand.now() + manner.ask_again);
        while let Some(event) = hand.news(again).await {
            if matches!(event, Event::Lifecycle(_, Lifecycle::Stopped)) {
                break;
            }
        }
    }
    cut(hand, uuid).await
}

pub(super) async fn remove(hand: &Hand, uuid: Uuid) -> Result<(), Fault> {
    cut(hand, uuid).await?;
    let Some(domain) = look_for(hand, uuid).await? else { return Ok(()) };
    match hand.call(Undefine { domain, flags: UNDEFINE_ALL }).await {
        Err(fault) if fault.is(ErrorNumber::NO_DOMAIN) => Ok(()),
        other => other,
    }
}
