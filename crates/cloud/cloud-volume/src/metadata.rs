//! Metadata of volumes and snapshots: the same paths for both.

use crate::common::{body, checked, lost};
use crate::find;
use cloud_state::volume::{Metadata, Snapshot, Volume};
use cloud_state::{Ctx, Reply, State};
use http_core::{Answer, Fault};
use serde_json::json;

/// The thing that the path names.
enum Thing {
    Volume(Volume),
    Snapshot(Snapshot),
}
impl Thing {
    fn of(ctx: &Ctx<'_>, state: &State) -> Result<Thing, Fault> {
        match ctx.param("volume_id") {
            "" => Ok(Thing::Snapshot(find::snapshot(ctx, state, ctx.param("snapshot_id"))?.clone())),
            id => Ok(Thing::Volume(find::volume(ctx, state, id)?.clone())),
        }
    }
    fn metadata(&mut self) -> &mut Metadata {
        match self {
            Thing::Volume(v) => &mut v.metadata,
            Thing::Snapshot(s) => &mut s.metadata,
        }
    }
    fn save(self, ctx: &Ctx<'_>, state: &mut State) {
        let now = Some(ctx.now.into());
        match self {
            Thing::Volume(v) => state.volume.save(Volume { updated: now, ..v }),
            Thing::Snapshot(s) => state.volume.save(Snapshot { updated: now, ..s }),
        }
    }
}

fn shown(metadata: &Metadata) -> Answer {
    Answer::json(200, &json!({"metadata": metadata}))
}
fn no_key(key: &str) -> Fault {
    lost("Metadata key", key)
}

/// `GET .../metadata`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Reply {
    Ok(shown(Thing::of(ctx, state)?.metadata()))
}
/// `POST .../metadata`: adds these to the others.
pub fn add(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let mut thing = Thing::of(ctx, state)?;
    thing.metadata().extend(checked(&body(ctx, "metadata")?)?);
    let answer = shown(thing.metadata());
    thing.save(ctx, state);
    Ok(answer)
}
/// `PUT .../metadata`: these and no others.
pub fn set(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let mut thing = Thing::of(ctx, state)?;
    *thing.metadata() = checked(&body(ctx, "metadata")?)?;
    let answer = shown(thing.metadata());
    thing.save(ctx, state);
    Ok(answer)
}
/// `GET .../metadata/{key}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Reply {
    let (mut thing, key) = (Thing::of(ctx, state)?, ctx.param("key"));
    let value = thing.metadata().get(key).ok_or_else(|| no_key(key))?;
    Ok(Answer::json(200, &json!({"meta": {key: value}})))
}
/// `PUT .../metadata/{key}`.
pub fn set_one(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let (mut thing, key) = (Thing::of(ctx, state)?, ctx.param("key"));
    let meta = checked(&body(ctx, "meta")?)?;
    if meta.len() != 1 || !meta.contains_key(key) {
        return Err(Fault::bad_request("Request body and URI mismatch").into());
    }
    let answer = Answer::json(200, &json!({"meta": meta}));
    thing.metadata().extend(meta);
    thing.save(ctx, state);
    Ok(answer)
}
/// `DELETE .../metadata/{key}`.
pub fn remove(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let (mut thing, key) = (Thing::of(ctx, state)?, ctx.param("key"));
    if thing.metadata().remove(key).is_none() {
        return Err(no_key(key).into());
    }
    thing.save(ctx, state);
    Ok(Answer::empty(200))
}
