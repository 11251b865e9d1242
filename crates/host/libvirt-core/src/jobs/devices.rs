//! Devices: plugged in, let go of by the guest, grown; and where screen and console are.

use super::hand::Hand;
use super::manner::Manner;
use super::power::{find, look_for, state};
use crate::calls::{
    Attach, BlockResize, BlockSizes, CONFIG, Detach, DetachAlias, DomainXml, LIVE, RESIZE_BYTES, XML_INACTIVE,
};
use crate::event::{Event, Lifecycle};
use crate::order::{Console, Fault, Outcome};
use crate::refusal::ErrorNumber;
use crate::values::DomainRef;
use crate::xml::{Device, DeviceName, Seen};
use uuid::Uuid;

/// QEMU's and libvirt's words for a device that the guest was asked for already, or that has just gone.
const ASKED_OR_GONE: [ErrorNumber; 4] = [
    ErrorNumber::INTERNAL_ERROR,
    ErrorNumber::OPERATION_FAILED,
    ErrorNumber::OPERATION_INVALID,
    ErrorNumber::DEVICE_MISSING,
];

/// How the domain runs, or what it will start with (`XML_INACTIVE`).
async fn look(hand: &Hand, domain: &DomainRef, flags: u32) -> Result<Seen, Fault> {
    Ok(Seen::read(&hand.call(DomainXml { domain: domain.clone(), flags }).await?)?)
}

/// The running domain and its definition may differ, after a fault between: each gets what it lacks.
pub(super) async fn attach(hand: &Hand, uuid: Uuid, device: &Device) -> Result<(), Fault> {
    let domain = find(hand, uuid).await?;
    let runs = state(hand, &domain).await?.is_active();
    for (part, view) in [(LIVE, 0), (CONFIG, XML_INACTIVE)] {
        if part == LIVE && !runs {
            continue;
        }
        match look(hand, &domain, view).await?.device(&device.name()) {
            Some(there) if there.source == device.source() => {}
            Some(_) => return Err(Fault::Taken(device.name())),
            None => {
                let xml = device.element().to_xml();
                hand.call(Attach { domain: domain.clone(), xml, flags: part }).await?;
            }
        }
    }
    Ok(())
}

pub(super) async fn detach(hand: &Hand, uuid: Uuid, name: &DeviceName, manner: &Manner) -> Result<(), Fault> {
    let Some(domain) = look_for(hand, uuid).await? else { return Ok(()) };
    if let Some(there) = look(hand, &domain, XML_INACTIVE).await?.device(name) {
        let xml = there.element.to_xml();
        hand.call(Detach { domain: domain.clone(), xml, flags: CONFIG }).await?;
    }
    for _ in 0..manner.asks {
        if !state(hand, &domain).await?.is_active() {
            return Ok(());
        }
        let seen = look(hand, &domain, 0).await?;
        let Some(device) = seen.device(name) else { return Ok(()) };
        let alias = device.alias.clone().unwrap_or_default();
        match hand.call(DetachAlias { domain: domain.clone(), alias: alias.clone(), flags: LIVE }).await {
            Err(fault) if ASKED_OR_GONE.iter().any(|n| fault.is(*n)) => {}
            other => other?,
        }
        let again = hand.now() + manner.ask_again;
        while let Some(event) = hand.news(again).await {
            match event {
                Event::DeviceRemoved(_, gone) if gone == alias => return Ok(()),
                // (It may be an old event: the next round looks.)
                Event::Lifecycle(_, Lifecycle::Stopped) => break,
                _ => {}
            }
        }
    }
    let is_there = look(hand, &domain, 0).await?.device(name).is_some();
    if is_there { Err(Fault::Kept(name.clone())) } else { Ok(()) }
}

pub(super) async fn grow(hand: &Hand, uuid: Uuid, disk: String, bytes: u64) -> Result<(), Fault> {
    let domain = find(hand, uuid).await?;
    if !state(hand, &domain).await?.is_active() {
        return Ok(());
    }
    // QEMU would cut the image off.
    let sizes = hand.call(BlockSizes { domain: domain.clone(), disk: disk.clone(), flags: 0 }).await?;
    if sizes.capacity > bytes {
        return Err(Fault::Shrinks(disk, sizes.capacity, bytes));
    }
    hand.call(BlockResize { domain, disk, size: bytes, flags: RESIZE_BYTES }).await
}

pub(super) async fn console(hand: &Hand, uuid: Uuid) -> Result<Outcome, Fault> {
    let domain = find(hand, uuid).await?;
    let seen = look(hand, &domain, 0).await?;
    Ok(Outcome::Console(Console { vnc: seen.vnc, log: seen.console_log, pty: seen.serial_pty }))
}
