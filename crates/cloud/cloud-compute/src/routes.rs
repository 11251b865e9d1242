//! The paths of compute, each with its rule and its handler.

use crate::input::refusal;
use crate::policy as rule;
use crate::{
    actions, agents, aggregates, attach, consoles, create, desired, fence, flavors, groups, history,
    hypervisors, keys, level, lists, migration_api, password, quotas, security_groups, servers, tls, usage,
    versions,
};
use cloud_route::{route, under};
use cloud_state::rights::Rule;
use cloud_state::service::May::Everybody;
use cloud_state::service::{Entry, Run, change, read};
use cloud_state::{Ctx, Reply, State};
use http_core::Method::{Delete, Get, Post, Put};
use http_core::Route;

/// A route that reads, under a rule that looks at nothing else than who asks.
const fn get(path: &'static str, rule: Rule, run: fn(&Ctx<'_>, &State) -> Reply) -> Route<Entry> {
    read(path, under(rule), run)
}
const fn post(path: &'static str, rule: Rule, run: fn(&Ctx<'_>, &mut State) -> Reply) -> Route<Entry> {
    change(Post, path, under(rule), run)
}
const fn put(path: &'static str, rule: Rule, run: fn(&Ctx<'_>, &mut State) -> Reply) -> Route<Entry> {
    change(Put, path, under(rule), run)
}
const fn delete(path: &'static str, rule: Rule, run: fn(&Ctx<'_>, &mut State) -> Reply) -> Route<Entry> {
    change(Delete, path, under(rule), run)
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
    get("/v2.1/extensions", rule::EXTENSIONS, versions::extensions),
    // Hosts' agents.
    post("/agents", rule::AGENTS_CREATE, agents::create),
    read("/agents/{host}/state", Everybody, desired::state),
    of_agent("/agents/{host}/sync", Run::Leader(desired::sync)),
    of_agent("/agents/{host}/told", Run::Report(agents::heartbeat, agents::told)),
    of_agent("/agents/{host}/questions", Run::Leader(desired::questions)),
    change(Post, "/agents/{host}/ceph-addresses", Everybody, fence::report_addresses),
    change(Post, "/agents/{host}/password", Everybody, password::post),
    read("/agents/{host}/ca-proof", Everybody, tls::ca_proof),
    read("/agents/{host}/console-certificate", Everybody, tls::console_certificate),
    // Upgrades.
    change(Get, "/format-level", under(rule::FORMAT_LEVEL_SHOW), level::show),
    post("/format-level/finalize", rule::FORMAT_LEVEL_FINALIZE, level::finalize),
    // Prometheus.
    get("/metrics", rule::METRICS_SHOW, crate::metrics::admit),
    // TLS.
    get("/tls", rule::TLS_SHOW, tls::show),
    put("/tls", rule::TLS_UPDATE, tls::update),
    // Servers.
    route!(Get, "/v2.1/servers", rule::SERVERS, lists::list),
    route!(Post, "/v2.1/servers", rule::SERVERS_CREATE, create::create),
    route!(Get, "/v2.1/servers/detail", rule::SERVERS, lists::detail),
    route!(Get, "/v2.1/servers/{server_id}", rule::SERVERS, servers::show),
    route!(Put, "/v2.1/servers/{server_id}", rule::SERVERS, servers::update),
    route!(Delete, "/v2.1/servers/{server_id}", rule::SERVERS, servers::delete),
    actions(post("/v2.1/servers/{server_id}/action", rule::SERVERS_ACTION, actions::act)),
    get("/v2.1/servers/{server_id}/os-security-groups", rule::SERVERS, security_groups::list),
    route!(Get, "/v2.1/servers/{server_id}/ips", rule::SERVERS, servers::ips),
    route!(Get, "/v2.1/servers/{server_id}/ips/{network}", rule::SERVERS, servers::ips_of),
    // (It changes nothing, but its answer comes by the leader.)
    change(
        Get,
        "/v2.1/servers/{server_id}/diagnostics",
        under(rule::SERVER_DIAGNOSTICS),
        servers::diagnostics,
    ),
    route!(Post, "/v2.1/servers/{server_id}/remote-consoles", rule::SERVERS_ACTION, consoles::create where 6..),
    get("/v2.1/os-console-auth-tokens/{token}", rule::CONSOLE_AUTH_TOKENS, consoles::token),
    route!(Get, "/v2.1/servers/{server_id}/metadata", rule::SERVERS, servers::metadata),
    route!(Post, "/v2.1/servers/{server_id}/metadata", rule::SERVERS, servers::add_metadata),
    route!(Put, "/v2.1/servers/{server_id}/metadata", rule::SERVERS, servers::set_metadata),
    route!(Get, "/v2.1/servers/{server_id}/metadata/{key}", rule::SERVERS, servers::metadata_item),
    route!(Put, "/v2.1/servers/{server_id}/metadata/{key}", rule::SERVERS, servers::set_metadata_item),
    route!(Delete, "/v2.1/servers/{server_id}/metadata/{key}", rule::SERVERS, servers::drop_metadata_item),
    route!(Get, "/v2.1/servers/{server_id}/tags", rule::SERVERS, servers::tags where 26..),
    route!(Put, "/v2.1/servers/{server_id}/tags", rule::SERVERS, servers::set_tags where 26..),
    route!(Delete, "/v2.1/servers/{server_id}/tags", rule::SERVERS, servers::drop_tags where 26..),
    route!(Get, "/v2.1/servers/{server_id}/tags/{tag}", rule::SERVERS, servers::tag where 26..),
    put("/v2.1/servers/{server_id}/tags/{tag}", rule::SERVERS, servers::add_tag),
    route!(Delete, "/v2.1/servers/{server_id}/tags/{tag}", rule::SERVERS, servers::drop_tag where 26..),
    get("/v2.1/servers/{server_id}/os-server-password", rule::SERVERS, password::show),
    delete("/v2.1/servers/{server_id}/os-server-password", rule::SERVERS, password::clear),
    get("/v2.1/servers/{server_id}/os-instance-actions", rule::SERVERS, history::list),
    get("/v2.1/servers/{server_id}/os-instance-actions/{request_id}", rule::SERVERS, history::show),
    get("/v2.1/servers/{server_id}/os-volume_attachments", rule::SERVERS, attach::volumes),
    post("/v2.1/servers/{server_id}/os-volume_attachments", rule::SERVERS_ACTION, attach::attach),
    get("/v2.1/servers/{server_id}/os-volume_attachments/{volume_id}", rule::SERVERS, attach::volume),
    put("/v2.1/servers/{server_id}/os-volume_attachments/{volume_id}", rule::SERVERS_ACTION, attach::update),
    delete(
        "/v2.1/servers/{server_id}/os-volume_attachments/{volume_id}",
        rule::SERVERS_ACTION,
        attach::detach,
    ),
    get("/v2.1/servers/{server_id}/os-interface", rule::SERVERS, attach::interfaces),
    post("/v2.1/servers/{server_id}/os-interface", rule::SERVERS_ACTION, attach::plug),
    get("/v2.1/servers/{server_id}/os-interface/{port_id}", rule::SERVERS, attach::interface),
    delete("/v2.1/servers/{server_id}/os-interface/{port_id}", rule::SERVERS_ACTION, attach::unplug),
    get("/v2.1/os-simple-tenant-usage", rule::SIMPLE_TENANT_USAGE_LIST, usage::list),
    get("/v2.1/os-simple-tenant-usage/{project_id}", rule::SIMPLE_TENANT_USAGE_SHOW, usage::show),
    // Migrations.
    route!(Get, "/v2.1/os-migrations", rule::MIGRATIONS_INDEX, migration_api::history),
    route!(Get, "/v2.1/servers/{server_id}/migrations", rule::SERVERS_MIGRATIONS_INDEX, migration_api::list where 23..),
    route!(Get, "/v2.1/servers/{server_id}/migrations/{migration_id}", rule::SERVERS_MIGRATIONS_SHOW, migration_api::show where 23..),
    route!(Delete, "/v2.1/servers/{server_id}/migrations/{migration_id}", rule::SERVERS_MIGRATIONS_DELETE, migration_api::abort where 24..),
    route!(Post, "/v2.1/servers/{server_id}/migrations/{migration_id}/action", rule::SERVERS_MIGRATIONS_FORCE_COMPLETE, migration_api::force_complete where 22..),
    // Flavors.
    get("/v2.1/flavors", rule::FLAVORS, flavors::list),
    post("/v2.1/flavors", rule::FLAVOR_MANAGE_CREATE, flavors::create),
    get("/v2.1/flavors/detail", rule::FLAVORS, flavors::detail),
    get("/v2.1/flavors/{flavor_id}", rule::FLAVORS, flavors::show),
    put("/v2.1/flavors/{flavor_id}", rule::FLAVOR_MANAGE_UPDATE, flavors::update),
    delete("/v2.1/flavors/{flavor_id}", rule::FLAVOR_MANAGE_DELETE, flavors::delete),
    post("/v2.1/flavors/{flavor_id}/action", rule::FLAVOR_ACCESS_CHANGE, flavors::act),
    get("/v2.1/flavors/{flavor_id}/os-flavor-access", rule::FLAVOR_ACCESS, flavors::access),
    get("/v2.1/flavors/{flavor_id}/os-extra_specs", rule::FLAVOR_EXTRA_SPECS_INDEX, flavors::specs),
    post("/v2.1/flavors/{flavor_id}/os-extra_specs", rule::FLAVOR_EXTRA_SPECS_CREATE, flavors::add_specs),
    get("/v2.1/flavors/{flavor_id}/os-extra_specs/{key}", rule::FLAVOR_EXTRA_SPECS_SHOW, flavors::spec),
    put("/v2.1/flavors/{flavor_id}/os-extra_specs/{key}", rule::FLAVOR_EXTRA_SPECS_UPDATE, flavors::set_spec),
    delete(
        "/v2.1/flavors/{flavor_id}/os-extra_specs/{key}",
        rule::FLAVOR_EXTRA_SPECS_DELETE,
        flavors::drop_spec,
    ),
    // Keys, limits.
    get("/v2.1/os-keypairs", rule::KEYPAIRS, keys::list),
    post("/v2.1/os-keypairs", rule::KEYPAIRS, keys::create),
    get("/v2.1/os-keypairs/{name}", rule::KEYPAIRS, keys::show),
    delete("/v2.1/os-keypairs/{name}", rule::KEYPAIRS, keys::delete),
    get("/v2.1/limits", rule::LIMITS, quotas::limits),
    get("/v2.1/os-quota-sets/{project_id}", rule::QUOTA_SETS_SHOW, quotas::show),
    put("/v2.1/os-quota-sets/{project_id}", rule::QUOTA_SETS_UPDATE, quotas::update),
    delete("/v2.1/os-quota-sets/{project_id}", rule::QUOTA_SETS_DELETE, quotas::delete),
    get("/v2.1/os-quota-sets/{project_id}/detail", rule::QUOTA_SETS_SHOW, quotas::detail),
    get("/v2.1/os-quota-sets/{project_id}/defaults", rule::QUOTA_SETS_DEFAULTS, quotas::defaults),
    get("/v2.1/os-quota-class-sets/{id}", rule::QUOTA_CLASS_SETS_SHOW, quotas::show_class),
    put("/v2.1/os-quota-class-sets/{id}", rule::QUOTA_CLASS_SETS_UPDATE, quotas::update_class),
    // Hosts and what belongs together.
    get("/v2.1/os-aggregates", rule::AGGREGATES_INDEX, aggregates::list),
    post("/v2.1/os-aggregates", rule::AGGREGATES_CREATE, aggregates::create),
    get("/v2.1/os-aggregates/{id}", rule::AGGREGATES_SHOW, aggregates::show),
    put("/v2.1/os-aggregates/{id}", rule::AGGREGATES_UPDATE, aggregates::update),
    delete("/v2.1/os-aggregates/{id}", rule::AGGREGATES_DELETE, aggregates::delete),
    post("/v2.1/os-aggregates/{id}/action", rule::AGGREGATES_ACTION, aggregates::act),
    get("/v2.1/os-availability-zone", rule::AVAILABILITY_ZONE_LIST, aggregates::zone_short),
    get("/v2.1/os-availability-zone/detail", rule::AVAILABILITY_ZONE_DETAIL, aggregates::zone_detail),
    get("/v2.1/os-hypervisors", rule::HYPERVISORS_LIST, hypervisors::list),
    get("/v2.1/os-hypervisors/detail", rule::HYPERVISORS_LIST_DETAIL, hypervisors::detail),
    get("/v2.1/os-hypervisors/statistics", rule::HYPERVISORS_STATISTICS, hypervisors::statistics),
    get("/v2.1/os-hypervisors/{id}", rule::HYPERVISORS_SHOW, hypervisors::show),
    get("/v2.1/os-hypervisors/{id}/search", rule::HYPERVISORS_SEARCH, hypervisors::search),
    get("/v2.1/os-hypervisors/{id}/servers", rule::HYPERVISORS_SERVERS, hypervisors::search_servers),
    get("/v2.1/os-services", rule::SERVICES_LIST, hypervisors::services),
    put("/v2.1/os-services/{id}", rule::SERVICES_UPDATE, hypervisors::update_service),
    delete("/v2.1/os-services/{id}", rule::SERVICES_DELETE, hypervisors::delete_service),
    get("/v2.1/os-server-groups", rule::SERVER_GROUPS, groups::list),
    post("/v2.1/os-server-groups", rule::SERVER_GROUPS, groups::create),
    get("/v2.1/os-server-groups/{id}", rule::SERVER_GROUPS, groups::show),
    delete("/v2.1/os-server-groups/{id}", rule::SERVER_GROUPS, groups::delete),
];
