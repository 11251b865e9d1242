//! Metadata of volumes and snapshots: the same paths for both.

use crate::common::{Body, lost};
use crate::find;
use crate::policy as rule;
use cloud_api::Success;
use cloud_api::volume::metadata::{self as api, MetadataItem, MetadataResponse};
use cloud_route::Deferred;
use cloud_state::rights::Rule;
use cloud_state::volume::{Metadata, Snapshot, Volume};
use cloud_state::{Ctx, Halt, State, ToChange};
use http_core::Fault;

const GET: [Rule; 2] = [rule::VOLUME_GET_VOLUME_METADATA, rule::VOLUME_GET_SNAPSHOT_METADATA];
const UPDATE: [Rule; 2] = [rule::VOLUME_UPDATE_VOLUME_METADATA, rule::VOLUME_UPDATE_SNAPSHOT_METADATA];
const DELETE: [Rule; 2] = [rule::VOLUME_DELETE_VOLUME_METADATA, rule::VOLUME_DELETE_SNAPSHOT_METADATA];

/// The resource that the path names.
enum MetadataOwner {
    Volume(Box<Volume>),
    Snapshot(Box<Snapshot>),
}

impl MetadataOwner {
    fn of(
        ctx: &Ctx<'_>,
        state: &State,
        [of_volumes, of_snapshots]: [Rule; 2],
    ) -> Result<MetadataOwner, Fault> {
        match ctx.param("volume_id") {
            "" => Ok(MetadataOwner::Snapshot(
                find::snapshot(ctx, state, ctx.param("snapshot_id"))?.to_change(ctx, of_snapshots)?.into(),
            )),
            id => Ok(MetadataOwner::Volume(find::volume(ctx, state, id)?.to_change(ctx, of_volumes)?.into())),
        }
    }

    fn metadata(&mut self) -> &mut Metadata {
        match self {
            MetadataOwner::Volume(v) => &mut v.metadata,
            MetadataOwner::Snapshot(s) => &mut s.metadata,
        }
    }

    fn save(self, ctx: &Ctx<'_>, state: &mut State) {
        let now = Some(ctx.now.into());
        match self {
            MetadataOwner::Volume(v) => state.volume.save(Volume { updated: now, ..*v }),
            MetadataOwner::Snapshot(s) => state.volume.save(Snapshot { updated: now, ..*s }),
        }
    }
}

fn shown(metadata: &Metadata) -> Success<MetadataResponse> {
    Success::new(MetadataResponse { metadata: metadata.clone() })
}

fn no_key(key: &str) -> Fault {
    lost("Metadata key", key)
}

/// `GET .../metadata`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<MetadataResponse>, Halt> {
    Ok(shown(MetadataOwner::of(ctx, state, GET)?.metadata()))
}

/// `POST .../metadata`: adds these to the others.
pub fn add(
    ctx: &Ctx<'_>,
    state: &mut State,
    Deferred(body): Deferred<Body<api::NewMetadata>>,
) -> Result<Success<MetadataResponse>, Halt> {
    let mut owner = MetadataOwner::of(ctx, state, UPDATE)?;
    owner.metadata().extend(body?.0.pairs?);
    let answer = shown(owner.metadata());
    owner.save(ctx, state);
    Ok(answer)
}

/// `PUT .../metadata`: these and no others.
pub fn set(
    ctx: &Ctx<'_>,
    state: &mut State,
    Deferred(body): Deferred<Body<api::NewMetadata>>,
) -> Result<Success<MetadataResponse>, Halt> {
    let mut owner = MetadataOwner::of(ctx, state, UPDATE)?;
    *owner.metadata() = body?.0.pairs?;
    let answer = shown(owner.metadata());
    owner.save(ctx, state);
    Ok(answer)
}

/// `GET .../metadata/{key}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<MetadataItem>, Halt> {
    let mut owner = MetadataOwner::of(ctx, state, GET)?;
    let key = ctx.param("key");
    let pair = owner.metadata().remove_entry(key).ok_or_else(|| no_key(key))?;
    Ok(Success::new(MetadataItem { meta: [pair].into() }))
}

/// `PUT .../metadata/{key}`.
pub fn set_one(
    ctx: &Ctx<'_>,
    state: &mut State,
    Deferred(body): Deferred<Body<api::NewMetadataItem>>,
) -> Result<Success<MetadataItem>, Halt> {
    let mut owner = MetadataOwner::of(ctx, state, UPDATE)?;
    let key = ctx.param("key");
    let meta = body?.0.pair?;
    if meta.len() != 1 || !meta.contains_key(key) {
        return Err(Fault::bad_request("Request body and URI mismatch").into());
    }

    let answer = Success::new(MetadataItem { meta: meta.clone() });
    owner.metadata().extend(meta);
    owner.save(ctx, state);
    Ok(answer)
}

/// `DELETE .../metadata/{key}`.
pub fn remove(ctx: &Ctx<'_>, state: &mut State) -> Result<Success<()>, Halt> {
    let mut owner = MetadataOwner::of(ctx, state, DELETE)?;
    let key = ctx.param("key");
    if owner.metadata().remove(key).is_none() {
        return Err(no_key(key).into());
    }

    owner.save(ctx, state);
    Ok(Success::EMPTY)
}
