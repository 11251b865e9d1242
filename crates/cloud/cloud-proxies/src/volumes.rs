//! `/os-volumes` and `/os-snapshots`.

use crate::upstream::{self, Body, Call, page_size, project};
use cloud_api::compute::proxies::{
    self as api, CreateSnapshot, CreateVolume, OffsetQuery, SnapshotResponse, VolumeResponse,
};
use cloud_api::{Accepted, Success};
use cloud_route::Query;
use cloud_state::{Ctx, Halt, State};
use http_core::{Fault, Method};
use serde::Deserialize;
use serde_json::json;
use std::collections::BTreeMap;

#[derive(Deserialize)]
struct Volume {
    id: String,
    status: String,
    size: u64,
    availability_zone: String,
    created_at: String,
    attachments: Vec<Attachment>,
    name: Option<String>,
    description: Option<String>,
    volume_type: Option<String>,
    snapshot_id: Option<String>,
    metadata: BTreeMap<String, String>,
}

#[derive(Deserialize)]
struct Attachment {
    server_id: Option<String>,
    device: Option<String>,
}

#[derive(Deserialize)]
struct Snapshot {
    id: String,
    volume_id: String,
    status: String,
    size: u64,
    created_at: String,
    name: Option<String>,
    description: Option<String>,
}

fn view(volume: Volume) -> api::Volume {
    let attachment = |Attachment { server_id, device }| {
        let id = Some(volume.id.clone());
        api::VolumeAttachment { volume_id: id.clone(), id, server_id, device }
    };
    let mut attachments: Vec<_> = volume.attachments.into_iter().map(attachment).collect();
    if attachments.is_empty() {
        attachments.push(api::VolumeAttachment::default());
    }

    let Volume { id, status, size, availability_zone, created_at, name, description, .. } = volume;
    let Volume { volume_type, snapshot_id, metadata, .. } = volume;
    api::Volume {
        id,
        status,
        size,
        availability_zone,
        created_at,
        attachments,
        name,
        description,
        volume_type,
        snapshot_id,
        metadata,
    }
}

fn snapshot_view(snapshot: Snapshot) -> api::Snapshot {
    let Snapshot { id, volume_id, status, size, created_at, name, description } = snapshot;
    api::Snapshot { id, volume_id, status, size, created_at, name, description }
}

fn call(ctx: &Ctx<'_>, method: Method, path: &str) -> Result<Call, Fault> {
    Ok(Call::new(&cloud_volume::SERVICE, method, &format!("/v3/{}/{path}", project(ctx)?)))
}

fn volume_call(ctx: &Ctx<'_>, method: Method) -> Result<Call, Fault> {
    call(ctx, method, &format!("volumes/{}", upstream::id(ctx, "Volume")?))
}

fn snapshot_call(ctx: &Ctx<'_>, method: Method) -> Result<Call, Fault> {
    call(ctx, method, &format!("snapshots/{}", upstream::id(ctx, "Snapshot")?))
}

fn page(ctx: &Ctx<'_>, state: &State, path: &str, query: &OffsetQuery) -> Result<Body, Halt> {
    let call = call(ctx, Method::Get, path)?.query("offset", Some(query.offset));
    call.query("limit", Some(page_size(query.limit))).read(ctx, state)
}

/// `GET /os-volumes`, with or without `/detail`.
pub fn list(
    ctx: &Ctx<'_>,
    state: &State,
    Query(query): Query<OffsetQuery>,
) -> Result<Success<api::Volumes>, Halt> {
    let volumes: Vec<Volume> = page(ctx, state, "volumes/detail", &query)?.field("volumes")?;
    Ok(Success::new(api::Volumes { volumes: volumes.into_iter().map(view).collect() }))
}

/// `GET /os-volumes/{id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<VolumeResponse>, Halt> {
    let volume = volume_call(ctx, Method::Get)?.read(ctx, state)?.field("volume")?;
    Ok(Success::new(VolumeResponse { volume: view(volume) }))
}

/// `POST /os-volumes`.
pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    CreateVolume { volume }: CreateVolume,
) -> Result<Success<VolumeResponse>, Halt> {
    let fields = json!({
        "size": volume.size, "name": volume.display_name, "description": volume.display_description,
        "volume_type": volume.volume_type, "metadata": volume.metadata, "snapshot_id": volume.snapshot_id,
        "availability_zone": volume.availability_zone,
    });
    let body = call(ctx, Method::Post, "volumes")?.resource("volume", fields).change(ctx, state)?;
    Ok(Success::new(VolumeResponse { volume: view(body.field("volume")?) }))
}

/// `DELETE /os-volumes/{id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<Accepted, Halt> {
    volume_call(ctx, Method::Delete)?.change(ctx, state)?;
    Ok(Accepted::EMPTY)
}

/// `GET /os-snapshots`, with or without `/detail`.
pub fn list_snapshots(
    ctx: &Ctx<'_>,
    state: &State,
    Query(query): Query<OffsetQuery>,
) -> Result<Success<api::Snapshots>, Halt> {
    let snapshots: Vec<Snapshot> = page(ctx, state, "snapshots/detail", &query)?.field("snapshots")?;
    Ok(Success::new(api::Snapshots { snapshots: snapshots.into_iter().map(snapshot_view).collect() }))
}

/// `GET /os-snapshots/{id}`.
pub fn show_snapshot(ctx: &Ctx<'_>, state: &State) -> Result<Success<SnapshotResponse>, Halt> {
    let snapshot = snapshot_call(ctx, Method::Get)?.read(ctx, state)?.field("snapshot")?;
    Ok(Success::new(SnapshotResponse { snapshot: snapshot_view(snapshot) }))
}

/// `POST /os-snapshots`.
pub fn create_snapshot(
    ctx: &Ctx<'_>,
    state: &mut State,
    CreateSnapshot { snapshot }: CreateSnapshot,
) -> Result<Success<SnapshotResponse>, Halt> {
    let fields = json!({
        "volume_id": snapshot.volume_id, "force": snapshot.force, "name": snapshot.display_name,
        "description": snapshot.display_description,
    });
    let body = call(ctx, Method::Post, "snapshots")?.resource("snapshot", fields).change(ctx, state)?;
    Ok(Success::new(SnapshotResponse { snapshot: snapshot_view(body.field("snapshot")?) }))
}

/// `DELETE /os-snapshots/{id}`.
pub fn delete_snapshot(ctx: &Ctx<'_>, state: &mut State) -> Result<Accepted, Halt> {
    snapshot_call(ctx, Method::Delete)?.change(ctx, state)?;
    Ok(Accepted::EMPTY)
}
