//! Emulated guests on a QEMU that can miss their writes in a live migration: see [`padding`].

use super::context::JobContext;
use crate::calls::{DomainXml, HypervisorVersion};
use crate::command::Fault;
use crate::values::DomainRef;
use crate::xml::{Domain, Element, padding};
use host_state::hardware::Firmware;

/// QEMU 9.0.
const FIXED_VERSION: u64 = 9_000_000;

async fn misses_writes(ctx: &JobContext) -> Result<bool, Fault> {
    Ok(ctx.call(HypervisorVersion {}).await? < FIXED_VERSION)
}

/// The domain as this host's QEMU should start it.
pub(super) async fn definition(ctx: &JobContext, domain: &Domain) -> Result<Element, Fault> {
    let mut element = domain.element();

    // UEFI places its protected memory by whole MiB, and memory that can grow belongs to a NUMA node.
    let has_plain_memory =
        domain.hardware.firmware == Firmware::Bios && domain.hardware.hotplug.max_memory_mib.is_none();
    let can_be_padded = !domain.accelerated && has_plain_memory;
    if can_be_padded && misses_writes(ctx).await? {
        padding::pad(&mut element);
    }
    Ok(element)
}

/// False for a guest that must stand still while its memory is copied.
pub(super) async fn can_move_live(ctx: &JobContext, domain: &DomainRef) -> Result<bool, Fault> {
    let running = Element::parse(&ctx.call(DomainXml { domain: domain.clone(), flags: 0 }).await?)?;
    if running.attribute("type") == Some("kvm") || padding::is_padded(&running) {
        return Ok(true);
    }
    Ok(!misses_writes(ctx).await?)
}
