//! The paths of compute, each with its rule and its handler.

use crate::typed::route;
use crate::{
    actions, agents, aggregates, attach, consoles, create, desired, flavors, groups, history, hypervisors,
    keys, level, lists, password, quotas, security_groups, servers, tls, usage, versions,
};
use cloud_state::rights::Target;
use cloud_state::service::May::{Everybody, Rule};
use cloud_state::service::{Entry, Run, change, read};
use cloud_state::{Ctx, Reply, State};
use http_core::Method::{Delete, Get, Post, Put};
use http_core::Route;

fn none(_: &Ctx<'_>, _: &State) -> Target {
    Target::default()
}

/// A route that reads, under a rule that looks at nothing else than who asks.
const fn get(path: &'static str, rule: &'static str, run: fn(&Ctx<'_>, &State) -> Reply) -> Route<Entry> {
    read(path, Rule(rule, none), run)
}
const fn post(
    path: &'static str,
    rule: &'static str,
    run: fn(&Ctx<'_>, &mut State) -> Reply,
) -> Route<Entry> {
    change(Post, path, Rule(rule, none), run)
}
const fn put(path: &'static str, rule: &'static str, run: fn(&Ctx<'_>, &mut State) -> Reply) -> Route<Entry> {
    change(Put, path, Rule(rule, none), run)
}
const fn delete(
    path: &'static str,
    rule: &'static str,
    run: fn(&Ctx<'_>, &mut State) -> Reply,
) -> Route<Entry> {
    change(Delete, path, Rule(rule, none), run)
}
/// An agent has no token: the handler checks its secret.
const fn of_agent(path: &'static str, run: Run) -> Route<Entry> {
    Route { method: Post, path, entry: Entry::new(Everybody, run) }
}

/// The route whose signatures are those of all actions.
const fn actions(route: Route<Entry>) -> Route<Entry> {
    Route { entry: Entry { signatures: actions::signatures, ..route.entry }, ..route }
}

/// All routes. The first that fits is taken.
pub const ROUTES: &[Route<Entry>] = &[
    read("/", Everybody, versions::list),
    read("/v2", Everybody, versions::show),
    read("/v2.1", Everybody, versions::show),
    get("/v2.1/extensions", "extensions", versions::extensions),
    // Hosts' agents.
    post("/agents", "agents:create", agents::create),
    read("/agents/{host}/state", Everybody, desired::state),
    of_agent("/agents/{host}/sync", Run::Leader(desired::sync)),
    of_agent("/agents/{host}/told", Run::Report(agents::heartbeat, agents::told)),
    of_agent("/agents/{host}/questions", Run::Leader(desired::questions)),
    change(Post, "/agents/{host}/password", Everybody, password::post),
    read("/agents/{host}/ca-proof", Everybody, tls::ca_proof),
    read("/agents/{host}/console-certificate", Everybody, tls::console_certificate),
    // Upgrades.
    change(Get, "/format-level", Rule("format-level:show", none), level::show),
    post("/format-level/finalize", "format-level:finalize", level::finalize),
    // Prometheus.
    get("/metrics", "metrics:show", crate::metrics::admit),
    // TLS.
    get("/tls", "tls:show", tls::show),
    put("/tls", "tls:update", tls::update),
    // Servers.
    route!(Get, "/v2.1/servers", "servers", lists::list),
    route!(Post, "/v2.1/servers", "servers:create", create::create),
    route!(Get, "/v2.1/servers/detail", "servers", lists::detail),
    route!(Get, "/v2.1/servers/{server_id}", "servers", servers::show),
    route!(Put, "/v2.1/servers/{server_id}", "servers", servers::update),
    route!(Delete, "/v2.1/servers/{server_id}", "servers", servers::delete),
    actions(post("/v2.1/servers/{server_id}/action", "servers:action", actions::act)),
    get("/v2.1/servers/{server_id}/os-security-groups", "servers", security_groups::list),
    route!(Get, "/v2.1/servers/{server_id}/ips", "servers", servers::ips),
    route!(Get, "/v2.1/servers/{server_id}/ips/{network}", "servers", servers::ips_of),
    // (It changes nothing, but its answer comes by the leader.)
    change(
        Get,
        "/v2.1/servers/{server_id}/diagnostics",
        Rule("os-server-diagnostics", none),
        servers::diagnostics,
    ),
    route!(Post, "/v2.1/servers/{server_id}/remote-consoles", "servers:action", consoles::create where 6..),
    get("/v2.1/os-console-auth-tokens/{token}", "os-console-auth-tokens", consoles::token),
    route!(Get, "/v2.1/servers/{server_id}/metadata", "servers", servers::metadata),
    route!(Post, "/v2.1/servers/{server_id}/metadata", "servers", servers::add_metadata),
    route!(Put, "/v2.1/servers/{server_id}/metadata", "servers", servers::set_metadata),
    route!(Get, "/v2.1/servers/{server_id}/metadata/{key}", "servers", servers::metadata_item),
    route!(Put, "/v2.1/servers/{server_id}/metadata/{key}", "servers", servers::set_metadata_item),
    route!(Delete, "/v2.1/servers/{server_id}/metadata/{key}", "servers", servers::drop_metadata_item),
    route!(Get, "/v2.1/servers/{server_id}/tags", "servers", servers::tags where 26..),
    route!(Put, "/v2.1/servers/{server_id}/tags", "servers", servers::set_tags where 26..),
    route!(Delete, "/v2.1/servers/{server_id}/tags", "servers", servers::drop_tags where 26..),
    route!(Get, "/v2.1/servers/{server_id}/tags/{tag}", "servers", servers::tag where 26..),
    put("/v2.1/servers/{server_id}/tags/{tag}", "servers", servers::add_tag),
    route!(Delete, "/v2.1/servers/{server_id}/tags/{tag}", "servers", servers::drop_tag where 26..),
    get("/v2.1/servers/{server_id}/os-server-password", "servers", password::show),
    delete("/v2.1/servers/{server_id}/os-server-password", "servers", password::clear),
    get("/v2.1/servers/{server_id}/os-instance-actions", "servers", history::list),
    get("/v2.1/servers/{server_id}/os-instance-actions/{request_id}", "servers", history::show),
    get("/v2.1/servers/{server_id}/os-volume_attachments", "servers", attach::volumes),
    post("/v2.1/servers/{server_id}/os-volume_attachments", "servers:action", attach::attach),
    get("/v2.1/servers/{server_id}/os-volume_attachments/{volume_id}", "servers", attach::volume),
    put("/v2.1/servers/{server_id}/os-volume_attachments/{volume_id}", "servers:action", attach::update),
    delete("/v2.1/servers/{server_id}/os-volume_attachments/{volume_id}", "servers:action", attach::detach),
    get("/v2.1/servers/{server_id}/os-interface", "servers", attach::interfaces),
    post("/v2.1/servers/{server_id}/os-interface", "servers:action", attach::plug),
    get("/v2.1/servers/{server_id}/os-interface/{port_id}", "servers", attach::interface),
    delete("/v2.1/servers/{server_id}/os-interface/{port_id}", "servers:action", attach::unplug),
    get("/v2.1/os-simple-tenant-usage", "os-simple-tenant-usage:list", usage::list),
    get("/v2.1/os-simple-tenant-usage/{project_id}", "os-simple-tenant-usage:show", usage::show),
    // Flavors.
    get("/v2.1/flavors", "flavors", flavors::list),
    post("/v2.1/flavors", "os-flavor-manage:create", flavors::create),
    get("/v2.1/flavors/detail", "flavors", flavors::detail),
    get("/v2.1/flavors/{flavor_id}", "flavors", flavors::show),
    put("/v2.1/flavors/{flavor_id}", "os-flavor-manage:update", flavors::update),
    delete("/v2.1/flavors/{flavor_id}", "os-flavor-manage:delete", flavors::delete),
    post("/v2.1/flavors/{flavor_id}/action", "os-flavor-access:change", flavors::act),
    get("/v2.1/flavors/{flavor_id}/os-flavor-access", "os-flavor-access", flavors::access),
    get("/v2.1/flavors/{flavor_id}/os-extra_specs", "os-flavor-extra-specs:index", flavors::specs),
    post("/v2.1/flavors/{flavor_id}/os-extra_specs", "os-flavor-extra-specs:create", flavors::add_specs),
    get("/v2.1/flavors/{flavor_id}/os-extra_specs/{key}", "os-flavor-extra-specs:show", flavors::spec),
    put("/v2.1/flavors/{flavor_id}/os-extra_specs/{key}", "os-flavor-extra-specs:update", flavors::set_spec),
    delete(
        "/v2.1/flavors/{flavor_id}/os-extra_specs/{key}",
        "os-flavor-extra-specs:delete",
        flavors::drop_spec,
    ),
    // Keys, limits.
    get("/v2.1/os-keypairs", "os-keypairs", keys::list),
    post("/v2.1/os-keypairs", "os-keypairs", keys::create),
    get("/v2.1/os-keypairs/{name}", "os-keypairs", keys::show),
    delete("/v2.1/os-keypairs/{name}", "os-keypairs", keys::delete),
    get("/v2.1/limits", "limits", quotas::limits),
    get("/v2.1/os-quota-sets/{project_id}", "os-quota-sets:show", quotas::show),
    put("/v2.1/os-quota-sets/{project_id}", "os-quota-sets:update", quotas::update),
    delete("/v2.1/os-quota-sets/{project_id}", "os-quota-sets:delete", quotas::delete),
    get("/v2.1/os-quota-sets/{project_id}/detail", "os-quota-sets:show", quotas::detail),
    get("/v2.1/os-quota-sets/{project_id}/defaults", "os-quota-sets:defaults", quotas::defaults),
    get("/v2.1/os-quota-class-sets/{id}", "os-quota-class-sets:show", quotas::show_class),
    put("/v2.1/os-quota-class-sets/{id}", "os-quota-class-sets:update", quotas::update_class),
    // Hosts and what belongs together.
    get("/v2.1/os-aggregates", "os-aggregates:index", aggregates::list),
    post("/v2.1/os-aggregates", "os-aggregates:create", aggregates::create),
    get("/v2.1/os-aggregates/{id}", "os-aggregates:show", aggregates::show),
    put("/v2.1/os-aggregates/{id}", "os-aggregates:update", aggregates::update),
    delete("/v2.1/os-aggregates/{id}", "os-aggregates:delete", aggregates::delete),
    post("/v2.1/os-aggregates/{id}/action", "os-aggregates:action", aggregates::act),
    get("/v2.1/os-availability-zone", "os-availability-zone:list", aggregates::zone_short),
    get("/v2.1/os-availability-zone/detail", "os-availability-zone:detail", aggregates::zone_detail),
    get("/v2.1/os-hypervisors", "os-hypervisors:list", hypervisors::list),
    get("/v2.1/os-hypervisors/detail", "os-hypervisors:list-detail", hypervisors::detail),
    get("/v2.1/os-hypervisors/statistics", "os-hypervisors:statistics", hypervisors::statistics),
    get("/v2.1/os-hypervisors/{id}", "os-hypervisors:show", hypervisors::show),
    get("/v2.1/os-hypervisors/{id}/search", "os-hypervisors:search", hypervisors::search),
    get("/v2.1/os-hypervisors/{id}/servers", "os-hypervisors:servers", hypervisors::search_servers),
    get("/v2.1/os-services", "os-services:list", hypervisors::services),
    put("/v2.1/os-services/{id}", "os-services:update", hypervisors::update_service),
    delete("/v2.1/os-services/{id}", "os-services:delete", hypervisors::delete_service),
    get("/v2.1/os-server-groups", "os-server-groups", groups::list),
    post("/v2.1/os-server-groups", "os-server-groups", groups::create),
    get("/v2.1/os-server-groups/{id}", "os-server-groups", groups::show),
    delete("/v2.1/os-server-groups/{id}", "os-server-groups", groups::delete),
];
