//! Transfers: a volume goes to another project. Whoever has the key takes it.

use crate::common::{Body, CountedPage, counted_page, invalid, links_of, listable, lost, project};
use crate::find;
use crate::moves::own_snapshots;
use crate::policy as rule;
use crate::quotas::{check, check_size};
use cloud_api::volume::transfers::{self as api, AcceptTransfer, NewTransfer, TransferResponse};
use cloud_api::{Accepted, Success};
use cloud_route::Deferred;
use cloud_state::identity::Grantor;
use cloud_state::list::Candidates;
use cloud_state::volume::{
    AttachmentsBy, BootSettings, Snapshot, SnapshotsBy, Status, Tables, Transfer, TransfersBy, Volume,
};
use cloud_state::{Ctx, Halt, Owned, State, ToChange};
use data_encoding::HEXLOWER;
use http_core::Fault;
use levels::CloudLevel;
use subtle::ConstantTimeEq;

/// Characters of a key.
const KEY_LEN: usize = 16;

fn summary(ctx: &Ctx<'_>, t: &Transfer) -> api::TransferSummary {
    let project = ctx.caller().project().unwrap_or_default();
    api::TransferSummary {
        id: t.id.as_str().into(),
        volume_id: t.volume.as_str().into(),
        name: t.name.clone(),
        links: links_of(ctx, project, "os-volume-transfer", &t.id),
    }
}

fn view(ctx: &Ctx<'_>, t: &Transfer) -> api::Transfer {
    let api::TransferSummary { id, volume_id, name, links } = summary(ctx, t);
    api::Transfer {
        id,
        volume_id,
        name,
        links,
        created_at: t.created.micros(),
        no_snapshots: t.no_snapshots,
        destination_project_id: None,
        source_project_id: t.from.clone(),
        accepted: false,
        auth_key: None,
    }
}

fn listed<'s>(ctx: &Ctx<'_>, state: &'s State) -> Result<Candidates<'s, Transfer>, Fault> {
    listable(ctx, &state.volume.transfers, TransfersBy::Project, TransfersBy::All)
}

/// `GET /v3/{project_id}/os-volume-transfer`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::TransferSummaries>, Halt> {
    let show = |t: &Transfer| summary(ctx, t);
    let CountedPage { items, links, count } =
        counted_page(ctx, state, "Transfer", &listed(ctx, state)?, show)?;
    Ok(Success::new(api::TransferSummaries { transfers: items, links, count }))
}

/// `GET /v3/{project_id}/os-volume-transfer/detail`.
pub fn details(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::Transfers>, Halt> {
    let show = |t: &Transfer| view(ctx, t);
    let CountedPage { items, links, count } =
        counted_page(ctx, state, "Transfer", &listed(ctx, state)?, show)?;
    Ok(Success::new(api::Transfers { transfers: items, links, count }))
}

/// The transfer's id is enough to find it: the one that accepts it does not have the volume yet.
fn any<'s>(ctx: &Ctx<'_>, state: &'s State) -> Result<&'s Transfer, Fault> {
    let id = ctx.param("transfer_id");
    state.volume.transfers.get(id).ok_or_else(|| lost("Transfer", id))
}

fn find<'s>(ctx: &Ctx<'_>, state: &'s State) -> Result<&'s Transfer, Fault> {
    let found = any(ctx, state)?;
    if ctx.caller().sees(&found.from) { Ok(found) } else { Err(lost("Transfer", &found.id)) }
}

/// `GET /v3/{project_id}/os-volume-transfer/{transfer_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<TransferResponse>, Halt> {
    Ok(Success::new(TransferResponse { transfer: view(ctx, find(ctx, state)?) }))
}

/// `POST /v3/{project_id}/os-volume-transfer`: the only answer that has the key.
pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    Body(new): Body<NewTransfer>,
) -> Result<Accepted<TransferResponse>, Halt> {
    let no_snapshots = new.no_snapshots?.unwrap_or(false);
    // To drop it would give away the snapshots that the caller wants to keep.
    if no_snapshots && !ctx.is_from(55) {
        return Err(invalid("no_snapshots needs microversion 3.55").into());
    }

    let v = find::volume(ctx, state, &new.volume_id?)?.to_change(ctx, rule::VOLUME_CREATE_TRANSFER)?;
    if v.status != Status::Available {
        return Err(Fault::bad_request("Invalid volume: status must be available").into());
    }

    let mut snapshots = state.volume.snapshots.by(SnapshotsBy::Volume(&v.id));
    if v.group.is_some() || snapshots.any(|s| s.group_snapshot.is_some()) {
        return Err(
            Fault::bad_request("Invalid volume: It is part of a group, or of a group snapshot.").into()
        );
    }

    drop(snapshots);
    crate::move_status::check_idle(state, &v.id)?;
    check_detached(&state.volume, &v)?;

    if no_snapshots {
        check_snapshots_can_stay(state, &v)?;
    }

    // An offer that has outlived a reset of the status must not come to life again.
    state.volume.transfers.remove_by_for_cloud(TransfersBy::Volume(&v.id));

    let key = HEXLOWER.encode(&ctx.random()[..KEY_LEN / 2]);
    let transfer = Transfer {
        id: ctx.new_uuid(),
        volume: v.id.clone(),
        name: new.name?,
        key: key.clone(),
        from: v.project.clone(),
        no_snapshots,
        grantor: Grantor::of(&ctx.caller().token, state.level()),
        created: ctx.now.into(),
    };

    let shown = api::Transfer { auth_key: Some(key), ..view(ctx, &transfer) };
    state.volume.transfers.put(transfer);
    state.volume.save(Volume { status: Status::AwaitingTransfer, updated: Some(ctx.now.into()), ..v });
    Ok(Accepted::new(TransferResponse { transfer: shown }))
}

/// A reset can have made a volume available that a host of its project has open.
fn check_detached(all: &Tables, v: &Volume) -> Result<(), Fault> {
    if all.attachments.totals(AttachmentsBy::Volume(&v.id)).count > 0 {
        return Err(Fault::bad_request("Invalid volume: It still has an attachment. Detach it first."));
    }
    Ok(())
}

/// Snapshots that stay with their project still lie in the volume, and share its key.
fn check_snapshots_can_stay(state: &State, v: &Volume) -> Result<(), Fault> {
    if own_snapshots(&state.volume, v).next().is_none() {
        return Ok(());
    }
    if v.encryption.is_some() {
        return Err(Fault::bad_request("Invalid volume: It is encrypted, so its snapshots must go with it."));
    }

    state.check_level(CloudLevel::V5, "a transfer that leaves snapshots behind")
}

/// An administrator's reset can have freed the volume since the offer was made.
fn is_open(all: &Tables, t: &Transfer, v: &Volume) -> bool {
    let is_newest = all.transfers.by(TransfersBy::Volume(&v.id)).all(|other| other.created <= t.created);
    v.status == Status::AwaitingTransfer && v.project == t.from && is_newest
}

fn free(ctx: &Ctx<'_>, state: &mut State, volume: &str) {
    let v = state
        .volume
        .volumes
        .get(volume)
        .filter(|v| v.status == Status::AwaitingTransfer)
        .map(Owned::for_cloud);
    if let Some(v) = v {
        state.volume.save(Volume { status: Status::Available, updated: Some(ctx.now.into()), ..v });
    }
}

/// `DELETE /v3/{project_id}/os-volume-transfer/{transfer_id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<Accepted, Halt> {
    let t = find(ctx, state)?.to_change(ctx, rule::VOLUME_DELETE_TRANSFER)?;
    let holds_volume = state.volume.volumes.get(&t.volume).is_some_and(|v| is_open(&state.volume, &t, v));
    if holds_volume {
        free(ctx, state, &t.volume);
    }
    state.volume.transfers.delete(t);
    Ok(Accepted::EMPTY)
}

/// `POST /v3/{project_id}/os-volume-transfer/{transfer_id}/accept`.
pub fn accept(
    ctx: &Ctx<'_>,
    state: &mut State,
    Deferred(body): Deferred<Body<AcceptTransfer>>,
) -> Result<Accepted<api::TransferSummaryResponse>, Halt> {
    let t = any(ctx, state)?.to_change(ctx, rule::VOLUME_ACCEPT_TRANSFER)?;
    let Body(acceptance) = body?;
    let key = acceptance.auth_key?;
    if !bool::from(key.as_bytes().ct_eq(t.key.as_bytes())) {
        let message = format!("Invalid auth key: Attempt to transfer {} with invalid auth key.", t.id);
        return Err(Fault::bad_request(message).into());
    }

    let project = project(ctx)?;
    let user = ctx.caller().token.user.clone();
    let v = state
        .volume
        .volumes
        .get(&t.volume)
        .ok_or_else(|| lost("Volume", &t.volume))?
        .to_change(ctx, rule::VOLUME_ACCEPT_TRANSFER)?;
    if !is_open(&state.volume, &t, &v) {
        let message =
            format!("Invalid volume: Transfer {} is no longer offered: its volume was reset.", t.id);
        return Err(Fault::bad_request(message).into());
    }

    let roles = &ctx.local.options.roles;
    if !roles.still_allows(&state.identity, ctx.now, t.grantor.as_ref(), rule::VOLUME_CREATE_TRANSFER, &v) {
        let message =
            format!("Invalid volume: Transfer {} is no longer offered: its maker lost that right.", t.id);
        return Err(Fault::bad_request(message).into());
    }

    check_detached(&state.volume, &v)?;
    if t.no_snapshots {
        check_snapshots_can_stay(state, &v)?;
    }
    let (staying, snapshots): (Vec<Snapshot>, Vec<Snapshot>) =
        own_snapshots(&state.volume, &v).map(Owned::for_cloud).partition(|_| t.no_snapshots);

    if project != v.project {
        check_size(state, &project, v.size)?;
        let size = v.size + snapshots.iter().map(|s| s.size).sum::<u64>();
        let more = [("volumes", 1), ("gigabytes", size), ("snapshots", snapshots.len() as u64)];
        check(state, &project, &v.volume_type_id, &more)?;
    }

    for s in staying {
        let taken = s.former_boot.clone().unwrap_or_else(|| BootSettings::of(&v));
        let former_boot = Some(BootSettings { bootable: v.bootable, ..taken });
        state.volume.save(Snapshot { former_boot, ..s });
    }
    for s in snapshots {
        state.volume.save(Snapshot { project: project.clone(), user: user.clone(), ..s });
    }

    let volume = v.id.clone();
    state.volume.save(Volume { project, user, ..v });
    state.volume.transfers.remove_by_for_cloud(TransfersBy::Volume(&volume));
    free(ctx, state, &volume);
    Ok(Accepted::new(api::TransferSummaryResponse { transfer: summary(ctx, &t) }))
}
