//! Lists of servers: their order and pages. `filters` chooses the servers.

use crate::view::{self, Form};
use crate::{filters, query};
use cloud_state::compute::Server;
use cloud_state::list::page;
use cloud_state::{Ctx, Reply, State};
use http_core::{Answer, Fault, Request};
use serde_json::{Value, json};

/// Sort keys that Nova ignores before 2.75, and refuses from then on.
const IGNORED_SORT_KEYS: &str = "architecture cell_name cleaned default_ephemeral_device default_swap_device \
    deleted deleted_at disable_terminate ephemeral_gb ephemeral_key_uuid id key_data launched_on memory_mb \
    os_type reservation_id root_gb shutdown_terminate user_data vcpus vm_mode";

/// The request with the sort keys that count. An ignored one becomes `progress`, which all servers share.
fn with_valid_order(ctx: &Ctx<'_>) -> Result<Request, Fault> {
    let keys = ctx.request.query_all("sort_key");
    if let Some(key) = keys.iter().find(|k| matches!(k.trim(), "host" | "node") && !ctx.caller().has("admin"))
    {
        return Err(Fault::forbidden(format!("Only administrators can sort servers by {key}")));
    }
    let is_ignored = |key: &str| !ctx.is_from(75) && IGNORED_SORT_KEYS.split(' ').any(|k| k == key);
    let pairs = ctx.request.query.split('&').map(|pair| match pair.strip_prefix("sort_key=") {
        Some(key) if is_ignored(key) => "sort_key=progress",
        _ => pair,
    });
    Ok(Request { query: pairs.collect::<Vec<_>>().join("&"), ..ctx.request.clone() })
}

fn listed(ctx: &Ctx<'_>, state: &State, show: impl Fn(&Server) -> Value) -> Reply {
    // The marker may be a server that was deleted since the last page.
    let sees = |s: &&Server| ctx.caller().has("admin") || ctx.caller().project() == Some(&s.project);
    let marker = ctx.request.query("marker").and_then(|id| state.compute.servers.get(&id)).filter(sees);
    let (request, (all, matches)) = (with_valid_order(ctx)?, filters::select(ctx, state)?);
    let cut = page(&request, &all, matches, marker, query::PAGE_MAX)?;
    let cut = cut.ok_or_else(|| query::unknown_marker(ctx))?;
    let mut body = json!({"servers": cut.items.iter().map(|s| show(s)).collect::<Value>()});
    query::link_next(ctx, &mut body, "servers_links", &cut, |s| &s.id);
    Ok(Answer::json(200, &body))
}
/// `GET /servers`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Reply {
    listed(ctx, state, |s| view::short(ctx, s))
}
/// `GET /servers/detail`.
pub fn detail(ctx: &Ctx<'_>, state: &State) -> Reply {
    listed(ctx, state, |s| view::json(ctx, state, s, Form::Detail))
}
