//! Devices: plugged in, let go of by the guest, grown; and where the consoles are.

use super::context::JobContext;
use super::power::{find, find_if_exists, state};
use super::timeouts::JobTimeouts;
use crate::calls::{
    Attach, BlockResize, BlockSizes, CONFIG, Detach, DetachAlias, DomainXml, LIVE, RESIZE_BYTES,
    SetProcessors, UPDATE_FORCE, Update, XML_INACTIVE,
};
use crate::command::{Console, Fault, Outcome};
use crate::event::{Event, Lifecycle};
use crate::refusal::ErrorNumber;
use crate::values::DomainRef;
use crate::xml::{self, BadXml, Device, DeviceName, Element, ObservedDomain};
use host_state::hardware::GuestSize;
use uuid::Uuid;

/// QEMU's and libvirt's messages for a device that the guest was asked for already, or that has just gone.
const UNPLUG_PENDING_OR_GONE: [ErrorNumber; 4] = [
    ErrorNumber::INTERNAL_ERROR,
    ErrorNumber::OPERATION_FAILED,
    ErrorNumber::OPERATION_INVALID,
    ErrorNumber::DEVICE_MISSING,
];

/// How the domain runs, or what it will start with (`XML_INACTIVE`).
async fn read_domain(ctx: &JobContext, domain: &DomainRef, flags: u32) -> Result<ObservedDomain, Fault> {
    Ok(ObservedDomain::read(&ctx.call(DomainXml { domain: domain.clone(), flags }).await?)?)
}

/// The running domain and its definition may differ, after a fault between: each gets what it lacks. A CD
/// drive that is there gets the device's medium.
pub(super) async fn attach(ctx: &JobContext, uuid: Uuid, device: &Device) -> Result<(), Fault> {
    let domain = find(ctx, uuid).await?;
    let runs = state(ctx, &domain).await?.is_active();
    for (part, view) in [(LIVE, 0), (CONFIG, XML_INACTIVE)] {
        if part == LIVE && !runs {
            continue;
        }

        let observed = read_domain(ctx, &domain, view).await?;
        match (observed.device(&device.name()), device) {
            (Some(there), _) if there.source == device.source() => {}
            (Some(there), Device::Disk(cd))
                if cd.cdrom && there.element.attribute("device") == Some("cdrom") =>
            {
                let xml = cd.inserted_into(&there.element).to_xml();
                let flags = if part == LIVE { LIVE | UPDATE_FORCE } else { part };
                ctx.call(Update { domain: domain.clone(), xml, flags }).await?;
            }
            (Some(_), _) => return Err(Fault::Taken(device.name())),
            (None, _) => {
                let xml = device.element(observed.io_threads).to_xml();
                ctx.call(Attach { domain: domain.clone(), xml, flags: part }).await?;
            }
        }
    }

    Ok(())
}

pub(super) async fn is_attached(ctx: &JobContext, uuid: Uuid, device: &Device) -> Result<bool, Fault> {
    let domain = find(ctx, uuid).await?;
    let observed = read_domain(ctx, &domain, 0).await?;
    let is_listed = observed.device(&device.name()).is_some_and(|there| there.source == device.source());

    // Of a domain that does not run, libvirt shows the definition.
    Ok(is_listed && state(ctx, &domain).await?.is_active())
}

pub(super) async fn detach(
    ctx: &JobContext,
    uuid: Uuid,
    name: &DeviceName,
    timeouts: &JobTimeouts,
) -> Result<(), Fault> {
    let Some(domain) = find_if_exists(ctx, uuid).await? else { return Ok(()) };
    if let Some(there) = read_domain(ctx, &domain, XML_INACTIVE).await?.device(name) {
        let xml = there.element.to_xml();
        ctx.call(Detach { domain: domain.clone(), xml, flags: CONFIG }).await?;
    }

    for _ in 0..timeouts.max_attempts {
        if !state(ctx, &domain).await?.is_active() {
            return Ok(());
        }

        let observed = read_domain(ctx, &domain, 0).await?;
        let Some(device) = observed.device(name) else { return Ok(()) };
        let alias = device.alias.clone().unwrap_or_default();
        match ctx.call(DetachAlias { domain: domain.clone(), alias: alias.clone(), flags: LIVE }).await {
            Err(fault) if UNPLUG_PENDING_OR_GONE.iter().any(|n| fault.is(*n)) => {}
            other => other?,
        }

        let again = ctx.now() + timeouts.retry_interval;
        while let Some(event) = ctx.next_event(again).await {
            match event {
                Event::DeviceRemoved(_, gone) if gone == alias => return Ok(()),
                // (It may be an old event: the next round checks.)
                Event::Lifecycle(_, Lifecycle::Stopped(_)) => break,
                _ => {}
            }
        }
    }

    let is_there = read_domain(ctx, &domain, 0).await?.device(name).is_some();
    if is_there { Err(Fault::Kept(name.clone())) } else { Ok(()) }
}

pub(super) async fn grow(ctx: &JobContext, uuid: Uuid, disk: String, bytes: u64) -> Result<(), Fault> {
    let domain = find(ctx, uuid).await?;
    if !state(ctx, &domain).await?.is_active() {
        return Ok(());
    }

    // QEMU would cut the image off.
    let sizes = ctx.call(BlockSizes { domain: domain.clone(), disk: disk.clone(), flags: 0 }).await?;
    if sizes.capacity > bytes {
        return Err(Fault::Shrinks(disk, sizes.capacity, bytes));
    }

    ctx.call(BlockResize { domain, disk, size: bytes, flags: RESIZE_BYTES }).await
}

pub(super) async fn enlarge(ctx: &JobContext, uuid: Uuid, size: GuestSize) -> Result<(), Fault> {
    let domain = find(ctx, uuid).await?;
    let running = Element::parse(&ctx.call(DomainXml { domain: domain.clone(), flags: 0 }).await?)?;
    let present = xml::size_of(&running).ok_or(BadXml::Strange("a domain lacks its processors or memory"))?;

    if present.memory_mib < size.memory_mib {
        let xml = xml::next_dimm(&running, size.memory_mib - present.memory_mib).to_xml();
        ctx.call(Attach { domain: domain.clone(), xml, flags: LIVE }).await?;
    }
    if present.vcpus < size.vcpus {
        ctx.call(SetProcessors { domain, count: size.vcpus, flags: LIVE }).await?;
    }

    Ok(())
}

pub(super) async fn console(ctx: &JobContext, uuid: Uuid) -> Result<Outcome, Fault> {
    let domain = find(ctx, uuid).await?;
    let observed = read_domain(ctx, &domain, 0).await?;
    Ok(Outcome::Console(Console { vnc: observed.vnc, log: observed.console_log, pty: observed.serial_pty }))
}
