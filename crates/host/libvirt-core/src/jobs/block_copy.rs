//! The calls behind each [`CopyStep`].

use super::context::JobContext;
use super::power::{cut, find_if_exists, pause, state};
use crate::block_copy::{CopyState, CopyStep, DiskCopy};
use crate::calls::{
    ABORT_ASYNC, ABORT_PIVOT, AbortBlockJob, BlockCopy, BlockJob, COPY_REUSE_EXT, COPY_TRANSIENT_JOB,
    DomainXml, MonitorCommand,
};
use crate::command::{Fault, State};
use crate::refusal::ErrorNumber;
use crate::values::DomainRef;
use crate::xml::{Device, DeviceName, IoThreads, Mirror, ObservedDomain};
use std::time::Duration;
use uuid::Uuid;

/// A guest is paused for the last bytes, as in a live migration. One that always writes would else never let
/// the job become ready.
const CONVERGED_BYTES: u64 = 16 << 20;
/// Between two polls of a job that is about to end, if no event comes.
const POLL: Duration = Duration::from_millis(50);

/// The disk in the running domain.
struct Inspected {
    domain: DomainRef,
    is_paused: bool,
    target: String,
    mirror: Option<Mirror>,
}

/// The disk, or the state of a copy that has none to work on. It is found by its image, because a rescue
/// renames a server's disks before its QEMU ends.
async fn inspect(
    ctx: &JobContext,
    uuid: Uuid,
    copy: &DiskCopy,
) -> Result<Result<Inspected, CopyState>, Fault> {
    let Some(domain) = find_if_exists(ctx, uuid).await? else { return Ok(Err(CopyState::Off)) };
    let state = state(ctx, &domain).await?;
    if !state.is_active() {
        return Ok(Err(CopyState::Off));
    }

    let observed = ObservedDomain::read(&ctx.call(DomainXml { domain: domain.clone(), flags: 0 }).await?)?;
    if observed.devices.iter().any(|d| d.source == copy.to.source.name()) {
        return Ok(Err(CopyState::Pivoted));
    }

    let disk = observed.devices.iter().filter(|d| d.source == copy.from).find_map(|d| match &d.name {
        DeviceName::Disk(target) => Some((target.clone(), d.mirror())),
        DeviceName::Interface(_) => None,
    });
    let Some((target, mirror)) = disk else { return Ok(Err(CopyState::NoJob)) };
    Ok(Ok(Inspected { domain, is_paused: state == State::Paused, target, mirror }))
}

pub(super) async fn step(ctx: &JobContext, uuid: Uuid, copy: &DiskCopy) -> Result<CopyState, Fault> {
    loop {
        let disk = match inspect(ctx, uuid, copy).await? {
            Ok(disk) => disk,
            Err(state) => return Ok(state),
        };
        let own = disk.mirror.as_ref().filter(|mirror| mirror.source == copy.to.source.name());
        match (copy.step, own) {
            (CopyStep::Start, None) if disk.mirror.is_some() => abort(ctx, &disk, 0).await?,
            (CopyStep::Start, None) => return start(ctx, disk, copy).await,
            (_, None) => return without_job(ctx, &disk, copy).await,
            (CopyStep::Cancel, Some(_)) => return abort(ctx, &disk, 0).await.map(|()| CopyState::Copying),
            (CopyStep::Pivot, Some(mirror)) if disk.is_paused => {
                if mirror.is_ready {
                    abort(ctx, &disk, ABORT_PIVOT).await?;
                }
            }
            (step, Some(mirror)) => {
                let state = progress(ctx, &disk, mirror).await?;
                if (step, state) != (CopyStep::Pivot, CopyState::Converged) {
                    return Ok(state);
                }
                pause(ctx, uuid).await?;
                continue;
            }
        }

        ctx.next_event(ctx.now() + POLL).await;
    }
}

async fn start(ctx: &JobContext, disk: Inspected, copy: &DiskCopy) -> Result<CopyState, Fault> {
    // Without the second flag libvirt copies only the disks of domains that have no definition.
    let flags = COPY_REUSE_EXT | COPY_TRANSIENT_JOB;
    // libvirt takes only the source and its format from this. The disk keeps its thread.
    let xml = Device::Disk(copy.to.clone()).element(IoThreads::NONE).to_xml();
    ctx.call(BlockCopy { domain: disk.domain, disk: disk.target, xml, params: Vec::new(), flags }).await?;
    Ok(CopyState::Copying)
}

async fn progress(ctx: &JobContext, disk: &Inspected, mirror: &Mirror) -> Result<CopyState, Fault> {
    let job = BlockJob { domain: disk.domain.clone(), disk: disk.target.clone(), flags: 0 };
    let (_, (_, (done, total))) = ctx.call(job).await?;
    // Both are about 0 while QEMU clears the target and looks for what to copy.
    let has_begun = mirror.is_ready || done > 0;
    let is_converged = has_begun && total.saturating_sub(done) <= CONVERGED_BYTES;
    Ok(if is_converged { CopyState::Converged } else { CopyState::Copying })
}

/// Asks the job to end. It does not wait: libvirt would lock the domain for as long as the target is silent.
async fn abort(ctx: &JobContext, disk: &Inspected, flags: u32) -> Result<(), Fault> {
    let domain = disk.domain.clone();
    let disk = disk.target.clone();
    match ctx.call(AbortBlockJob { domain, disk, flags: flags | ABORT_ASYNC }).await {
        // It is ending, or has just ended.
        Err(fault) if fault.is(ErrorNumber::OPERATION_INVALID) || fault.is(ErrorNumber::INVALID_ARG) => {
            Ok(())
        }
        other => other,
    }
}

/// A libvirt that dies right after it has told QEMU to pivot takes the job's end for a cancellation. It then
/// shows the old image, while QEMU has the new one. Such a guest must never go on, so QEMU itself is asked.
async fn without_job(ctx: &JobContext, disk: &Inspected, copy: &DiskCopy) -> Result<CopyState, Fault> {
    if !disk.is_paused || copy.step == CopyStep::Poll {
        return Ok(CopyState::NoJob);
    }

    let command = r#"{"execute":"query-block"}"#.to_owned();
    let devices = ctx.call(MonitorCommand { domain: disk.domain.clone(), command, flags: 0 }).await?;
    let image = copy.to.source.name().rsplit('/').next().unwrap_or_default();
    if !names_image(&devices, image) {
        return Ok(CopyState::NoJob);
    }

    cut(ctx, disk.domain.uuid).await.map(|()| CopyState::Off)
}

/// Whether QEMU's answer has this name whole: `vm-1-disk-1` is not in `vm-1-disk-10`.
fn names_image(devices: &str, image: &str) -> bool {
    let is_of_name = |c: char| c.is_alphanumeric() || "-_.".contains(c);
    devices.match_indices(image).any(|(at, _)| {
        !devices[..at].ends_with(is_of_name) && !devices[at + image.len()..].starts_with(is_of_name)
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_image_is_not_found_in_a_longer_name() {
        let devices = r#"{"file": "json:{\"pool\": \"p\", \"image\": \"vm-1-disk-10\"}", "x": "/a/old-b"}"#;
        let found =
            ["vm-1-disk-10", "vm-1-disk-1", "old-b", "b"].map(|name| super::names_image(devices, name));
        assert_eq!(found, [true, false, true, false]);
    }
}
