//! Lists of servers: their order and pages. `filters` chooses the servers.

use super::filters;
use super::view::{self, View};
use crate::query;
use cloud_api::Success;
use cloud_api::compute::servers::{ServerSummaries, Servers};
use cloud_state::compute::Server;
use cloud_state::list::page;
use cloud_state::{Ctx, Halt, State};
use http_core::{Cut, Fault, Request};

/// Sort keys that Nova ignores before 2.75, and refuses from then on.
const IGNORED_SORT_KEYS: &str = "architecture cell_name cleaned default_ephemeral_device default_swap_device \
    deleted deleted_at disable_terminate ephemeral_gb ephemeral_key_uuid id key_data launched_on memory_mb \
    os_type reservation_id root_gb shutdown_terminate user_data vcpus vm_mode";

/// The request with the sort keys that count. An ignored one becomes `progress`, which all servers share.
fn with_valid_order(ctx: &Ctx<'_>) -> Result<Request, Fault> {
    let keys = ctx.request.query_all("sort_key");
    if let Some(key) = keys.iter().find(|k| matches!(k.trim(), "host" | "node") && !ctx.caller().is_admin()) {
        return Err(Fault::forbidden(format!("Only administrators can sort servers by {key}")));
    }

    let is_ignored = |key: &str| !ctx.is_from(75) && IGNORED_SORT_KEYS.split(' ').any(|k| k == key);
    let pairs = ctx.request.query.split('&').map(|pair| match pair.strip_prefix("sort_key=") {
        Some(key) if is_ignored(key) => "sort_key=progress",
        _ => pair,
    });
    Ok(Request { query: pairs.collect::<Vec<_>>().join("&"), ..ctx.request.clone() })
}

fn select_page<'s>(ctx: &Ctx<'_>, state: &'s State) -> Result<Cut<&'s Server>, Fault> {
    // The marker may be a server that was deleted since the last page.
    let sees = |s: &&Server| ctx.caller().sees(&s.project);
    let marker = ctx.request.query("marker").and_then(|id| state.compute.servers.get(&id)).filter(sees);
    let request = with_valid_order(ctx)?;
    let (all, matches) = filters::select(ctx, state)?;
    let cut = page(&request, &all, matches, marker, query::PAGE_MAX)?;
    cut.ok_or_else(|| query::unknown_marker(ctx))
}

/// `GET /servers`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<ServerSummaries>, Halt> {
    let page = select_page(ctx, state)?;
    let servers = page.items.iter().map(|s| view::summary(ctx, s)).collect();
    Ok(Success::new(ServerSummaries { servers, servers_links: query::next_link(ctx, &page, |s| &s.id) }))
}

/// `GET /servers/detail`.
pub fn detail(ctx: &Ctx<'_>, state: &State) -> Result<Success<Servers>, Halt> {
    let page = select_page(ctx, state)?;
    let servers = page.items.iter().map(|s| view::server(ctx, state, s, View::List)).collect();
    Ok(Success::new(Servers { servers, servers_links: query::next_link(ctx, &page, |s| &s.id) }))
}
