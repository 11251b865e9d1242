//! Transfers: a volume goes to another project. Whoever has the key takes it.

use crate::common::{answer_list, body, display_text, flag, links, listable, lost, project};
use crate::find;
use crate::moves::own_snapshots;
use crate::quotas::{check, check_size};
use cloud_state::list::Candidates;
use cloud_state::volume::{
    BootSettings, Snapshot, SnapshotsBy, Status, Tables, Transfer, TransfersBy, Volume,
};
use cloud_state::{Ctx, Reply, State};
use data_encoding::HEXLOWER;
use http_core::{Answer, Fault, Fields};
use levels::CloudLevel;
use serde_json::{Map, Value, json};
use subtle::ConstantTimeEq;

/// Characters of a key.
const KEY_LEN: usize = 16;

fn short_json(ctx: &Ctx<'_>, t: &Transfer) -> Map<String, Value> {
    let project = ctx.caller().project().unwrap_or_default();
    let body = json!({
        "id": t.id, "volume_id": t.volume, "name": t.name, "links": links(ctx, project, "os-volume-transfer", &t.id),
    });
    body.as_object().cloned().unwrap_or_default()
}

fn json(ctx: &Ctx<'_>, t: &Transfer) -> Value {
    let mut body = short_json(ctx, t);
    body.insert("created_at".into(), t.created.micros().into());
    if ctx.is_from(55) {
        body.insert("no_snapshots".into(), t.no_snapshots.into());
    }

    if ctx.is_from(57) {
        body.insert("destination_project_id".into(), Value::Null);
        body.insert("source_project_id".into(), t.from.as_str().into());
        body.insert("accepted".into(), false.into());
    }

    Value::Object(body)
}

fn listed<'s>(ctx: &Ctx<'_>, state: &'s State) -> Result<Candidates<'s, Transfer>, Fault> {
    listable(ctx, &state.volume.transfers, TransfersBy::Project, TransfersBy::All)
}

/// `GET /v3/{project_id}/os-volume-transfer`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Reply {
    answer_list(ctx, state, "transfers", "Transfer", listed(ctx, state)?, |t| {
        Value::Object(short_json(ctx, t))
    })
}

/// `GET /v3/{project_id}/os-volume-transfer/detail`.
pub fn details(ctx: &Ctx<'_>, state: &State) -> Reply {
    answer_list(ctx, state, "transfers", "Transfer", listed(ctx, state)?, |t| json(ctx, t))
}

/// The transfer's id is enough to find it: the one that accepts it does not have the volume yet.
fn any<'s>(ctx: &Ctx<'_>, state: &'s State) -> Result<&'s Transfer, Fault> {
    let id = ctx.param("transfer_id");
    state.volume.transfers.get(id).ok_or_else(|| lost("Transfer", id))
}

fn find<'s>(ctx: &Ctx<'_>, state: &'s State) -> Result<&'s Transfer, Fault> {
    let found = any(ctx, state)?;
    if crate::common::sees(ctx, &found.from) { Ok(found) } else { Err(lost("Transfer", &found.id)) }
}

/// `GET /v3/{project_id}/os-volume-transfer/{transfer_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Reply {
    Ok(Answer::json(200, &json!({"transfer": json(ctx, find(ctx, state)?)})))
}

/// `POST /v3/{project_id}/os-volume-transfer`: the only answer that has the key.
pub fn create(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let body = body(ctx, "transfer")?;
    let f = Fields(&body);
    let v = find::volume(ctx, state, f.need_text("volume_id", 1..=255)?)?.clone();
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

    let no_snapshots = flag(f, "no_snapshots")?.unwrap_or(false) && ctx.is_from(55);
    if no_snapshots {
        check_snapshots_can_stay(state, &v)?;
    }

    // An offer that has outlived a reset of the status must not come to life again.
    state.volume.transfers.remove_by(TransfersBy::Volume(&v.id));

    let key = HEXLOWER.encode(&ctx.random()[..KEY_LEN / 2]);
    let transfer = Transfer {
        id: ctx.new_uuid(),
        volume: v.id.clone(),
        name: display_text(f, "name")?,
        key: key.clone(),
        from: v.project.clone(),
        no_snapshots,
        created: ctx.now.into(),
    };

    let mut shown = json(ctx, &transfer);
    shown["auth_key"] = key.into();
    state.volume.transfers.put(transfer);
    state.volume.save(Volume { status: Status::AwaitingTransfer, updated: Some(ctx.now.into()), ..v });
    Ok(Answer::json(202, &json!({"transfer": shown})))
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
    let v = state.volume.volumes.get(volume).filter(|v| v.status == Status::AwaitingTransfer).cloned();
    if let Some(v) = v {
        state.volume.save(Volume { status: Status::Available, updated: Some(ctx.now.into()), ..v });
    }
}

/// `DELETE /v3/{project_id}/os-volume-transfer/{transfer_id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let t = find(ctx, state)?.clone();
    let holds_volume = state.volume.volumes.get(&t.volume).is_some_and(|v| is_open(&state.volume, &t, v));
    state.volume.transfers.remove(&t.id);
    if holds_volume {
        free(ctx, state, &t.volume);
    }
    Ok(Answer::empty(202))
}

/// `POST /v3/{project_id}/os-volume-transfer/{transfer_id}/accept`.
pub fn accept(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let t = any(ctx, state)?.clone();
    let body = body(ctx, "accept")?;
    let key = Fields(&body).need_text("auth_key", 1..=255)?;
    if !bool::from(key.as_bytes().ct_eq(t.key.as_bytes())) {
        let message = format!("Invalid auth key: Attempt to transfer {} with invalid auth key.", t.id);
        return Err(Fault::bad_request(message).into());
    }

    let project = project(ctx)?;
    let user = ctx.caller().token.user.clone();
    let v = state.volume.volumes.get(&t.volume).ok_or_else(|| lost("Volume", &t.volume))?.clone();
    if !is_open(&state.volume, &t, &v) {
        let message =
            format!("Invalid volume: Transfer {} is no longer offered: its volume was reset.", t.id);
        return Err(Fault::bad_request(message).into());
    }

    if t.no_snapshots {
        check_snapshots_can_stay(state, &v)?;
    }
    let (staying, snapshots): (Vec<Snapshot>, Vec<Snapshot>) =
        own_snapshots(&state.volume, &v).cloned().partition(|_| t.no_snapshots);

    if project != v.project {
        check_size(state, &project, v.size)?;
        let size = v.size + snapshots.iter().map(|s| s.size).sum::<u64>();
        let more = [("volumes", 1), ("gigabytes", size), ("snapshots", snapshots.len() as u64)];
        check(state, &project, &v.volume_type_id, &more)?;
    }

    for s in staying.into_iter().filter(|s| s.former_boot.is_none()) {
        state.volume.save(Snapshot { former_boot: Some(BootSettings::of(&v)), ..s });
    }
    for s in snapshots {
        state.volume.save(Snapshot { project: project.clone(), user: user.clone(), ..s });
    }

    let volume = v.id.clone();
    state.volume.save(Volume { project, user, ..v });
    state.volume.transfers.remove_by(TransfersBy::Volume(&volume));
    free(ctx, state, &volume);
    Ok(Answer::json(202, &json!({"transfer": short_json(ctx, &t)})))
}
