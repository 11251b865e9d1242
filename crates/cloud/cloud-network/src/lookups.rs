//! What code outside of this service reads of single resources.

use crate::groups;
use crate::visibility::Visibility;
use cloud_state::network::Tables;
use cloud_state::{Ctx, State};

fn revision_in(all: &Tables, id: &str) -> Option<u64> {
    let meta = None
        .or_else(|| all.networks.get(id).map(|r| &r.meta))
        .or_else(|| all.subnets.get(id).map(|r| &r.meta))
        .or_else(|| all.pools.get(id).map(|r| &r.meta))
        .or_else(|| all.ports.get(id).map(|r| &r.meta))
        .or_else(|| all.groups.get(id).map(|r| &r.meta))
        .or_else(|| all.rules.get(id).map(|r| &r.meta))
        .or_else(|| all.routers.get(id).map(|r| &r.meta))
        .or_else(|| all.trunks.get(id).map(|r| &r.meta))
        .or_else(|| all.segment_ranges.get(id).map(|r| &r.meta))
        .or_else(|| all.qos.get(id).map(|r| &r.meta))
        .or_else(|| all.floating.get(id).map(|r| &r.meta));
    meta.map(|meta| meta.revision)
}

/// The `revision_number` of the resource that a request's path names, if it has one.
pub fn revision(ctx: &Ctx<'_>, state: &State) -> Option<u64> {
    let id = Some(ctx.param("id")).filter(|id| !id.is_empty())?;
    revision_in(&state.network, id).or_else(|| {
        // The group `default` is shown before it is stored.
        let mut all = state.network.clone();
        groups::ensure_default(&mut all, Visibility::of(ctx).project(), ctx.now);
        revision_in(&all, id)
    })
}
