//! [`ResourceKind`]: what balancers and all their parts have in common, and how one is found and shown.

use crate::status::Statuses;
use cloud_api::Json;
use cloud_api::balancer::{Operating, Standard};
use cloud_api::network::{self, Resource as _};
use cloud_state::balancer::{By, Listener, Monitor, Policy, Pool, Resource, Settings, Tables};
use cloud_state::table::Rows;
use cloud_state::{Ctx, State};
use hostnet_core::balancer::settings::Action;
use http_core::Fault;
use std::collections::BTreeSet;

pub trait ResourceKind: Settings + 'static {
    /// Its form in responses.
    type View: network::Resource;
    /// Its name in messages.
    const TITLE: &str;
    /// Its name in quotas.
    const QUOTA: &str;
    /// So many fit into one balancer.
    const MAX: usize;
    fn view(ctx: &Ctx<'_>, state: &State, row: &Resource<Self>, standard: Standard) -> Self::View;

    /// The status of one that is administratively up.
    fn operating(_: &Statuses<'_>, _: &Resource<Self>) -> Operating {
        Operating::Online
    }
}

pub fn invalid(detail: impl AsRef<str>) -> Fault {
    Fault::bad_request(format!("Validation failure: {}", detail.as_ref()))
}

pub fn children<'t, T: ResourceKind>(all: &'t Tables, parent: &str) -> Rows<'t, Resource<T>> {
    T::table(all).by(By::Parent(parent))
}

pub fn parts<'t, T: ResourceKind>(all: &'t Tables, balancer: &str) -> Rows<'t, Resource<T>> {
    T::table(all).by(By::Balancer(balancer))
}

pub fn missing<T: ResourceKind>(id: &str) -> Fault {
    Fault::not_found(format!("{} {id} not found.", T::TITLE))
}

/// The rule of a route decides who sees it.
pub fn find<'s, T: ResourceKind>(state: &'s State, id: &str) -> Result<&'s Resource<T>, Fault> {
    T::table(&state.balancer).get(id).ok_or_else(|| missing::<T>(id))
}

/// The one in the path.
pub fn of_path<'s, T: ResourceKind>(ctx: &Ctx<'_>, state: &'s State) -> Result<&'s Resource<T>, Fault> {
    let row = find::<T>(state, ctx.param("id"))?;
    let parent = ctx.param("parent");
    if parent.is_empty() || row.parent == parent { Ok(row) } else { Err(missing::<T>(&row.id)) }
}

pub fn render<T: ResourceKind>(ctx: &Ctx<'_>, state: &State, row: &Resource<T>) -> Json {
    let standard = Standard {
        status: Statuses::of(state, &row.balancer).status(row),
        description: row.description.clone(),
        project_id: row.project.clone(),
        tenant_id: row.project.clone(),
        admin_state_up: row.is_up,
        tags: row.tags.clone(),
        created_at: row.created.utime(),
        updated_at: row.updated.utime(),
    };
    T::view(ctx, state, row, standard).json()
}

/// The pools that a listener leads to.
pub fn pools_of<'t>(
    all: &'t Tables,
    listener: &Resource<Listener>,
) -> impl Iterator<Item = &'t Resource<Pool>> + use<'t> {
    let redirected =
        children::<Policy>(all, &listener.id).filter_map(|policy| match &policy.settings.action {
            Action::Pool(id) => Some(id.clone()),
            _ => None,
        });
    let ids: BTreeSet<String> = redirected.chain(listener.settings.default_pool.clone()).collect();
    ids.into_iter().filter_map(|id| all.pools.get(&id))
}

/// A pool has one at most.
pub fn monitor_of<'t>(all: &'t Tables, pool: &str) -> Option<&'t Resource<Monitor>> {
    children(all, pool).next()
}
