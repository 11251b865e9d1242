//! The paths of compute, each with its rule and its handler.

use crate::guests::{consoles, diagnostics, password, tpm, uefi};
use crate::hosts::{agents, aggregates, desired, fence, hypervisors};
use crate::input::refusal;
use crate::migration::migration_api;
use crate::operator::{self, level, measured, metrics, restore_checks, saved, steward, tls};
use crate::resources::{flavors, groups, keys, quotas, usage};
use crate::servers::{self, attach, cds, clones, create, events, history, lists, machine};
use crate::snapshots::{restores, server_snapshots};
use crate::{actions, pci, policy as rule, versions};
use cloud_proxies::{addresses, images, networks, security_groups, volumes};
use cloud_route::{route, under};
use cloud_state::rights::{Rule, Target};
use cloud_state::service::May::{self, Everybody};
use cloud_state::service::{Absent, Entry, Run, change, read};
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

/// For the project that the path names.
const fn of_project(rule: Rule) -> May {
    May::Rule(rule, |ctx, _| Target::project(ctx.param("project_id")))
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
    read("/v2", Everybody, versions::show_legacy),
    read("/v2.1", Everybody, versions::show),
    route!(Get, "/v2.1/extensions", rule::EXTENSIONS, versions::extensions),
    route!(Get, "/v2.1/extensions/{alias}", rule::EXTENSIONS, versions::extension),
    // Hosts' agents.
    route!(Post, "/agents", rule::AGENTS_CREATE, agents::create),
    read("/agents/{host}/state", Everybody, desired::state),
    of_agent("/agents/{host}/sync", Run::Leader(desired::sync)),
    of_agent("/agents/{host}/told", Run::Report(agents::heartbeat, agents::handle_report)),
    of_agent("/agents/{host}/questions", Run::Leader(desired::questions)),
    route!(Post as Leader, "/agents/{host}/load", Everybody, crate::rebalance::loads::post),
    change(Post, "/agents/{host}/ceph-addresses", Everybody, fence::report_addresses),
    change(Post, "/agents/{host}/password", Everybody, password::post),
    route!(Post, "/agents/{host}/tpm", Everybody, tpm::post),
    route!(Post, "/agents/{host}/uefi", Everybody, uefi::post),
    read("/agents/{host}/ca-proof", Everybody, tls::ca_proof),
    read("/agents/{host}/console-certificate", Everybody, tls::console_certificate),
    // Upgrades.
    change(Get, "/format-level", under(rule::FORMAT_LEVEL_SHOW), level::show),
    post("/format-level/finalize", rule::FORMAT_LEVEL_FINALIZE, level::finalize),
    // Prometheus.
    Route {
        method: Get,
        path: "/metrics",
        entry: Entry::new(under(rule::METRICS_SHOW), Run::Leader(metrics::admit)),
    },
    // The operator's web pages.
    route!(Get, "/operator", rule::OPERATOR_SHOW, operator::admit),
    route!(Post as Read, "/operator/cluster", rule::OPERATOR_CHANGE_CLUSTER, operator::admit),
    route!(Get as Leader, "/operator/health", rule::OPERATOR_SHOW, steward::health),
    route!(Get as Leader, "/operator/hosts", rule::OPERATOR_SHOW, measured::statuses),
    route!(Get as Leader, "/operator/hosts/{host}/usage", rule::OPERATOR_SHOW, measured::of_host),
    route!(Get, "/operator/disks", rule::OPERATOR_BACKUP, steward::inventory),
    route!(Get, "/operator/records", rule::OPERATOR_BACKUP, operator::admit_backup),
    route!(Post as Leader, "/operator/servers/{server_id}/freeze", rule::OPERATOR_BACKUP, steward::freeze),
    route!(Post as Leader, "/operator/servers/{server_id}/thaw", rule::OPERATOR_BACKUP, steward::thaw),
    route!(Get, "/operator/servers/{server_id}/machine", rule::OPERATOR_BACKUP, saved::show_machine),
    route!(Put, "/operator/servers/{server_id}/machine", rule::OPERATOR_RESTORE, saved::set_machine),
    route!(Get, "/operator/volumes/{volume_id}/settings", rule::OPERATOR_BACKUP, saved::show_volume),
    route!(Post as Leader, "/operator/restore-checks", rule::OPERATOR_RESTORE, restore_checks::check),
    route!(Post, "/operator/restores", rule::OPERATOR_RESTORE, restores::begin),
    route!(Get, "/operator/restores/{restore_id}", rule::OPERATOR_RESTORE, restores::show),
    route!(Delete, "/operator/restores/{restore_id}", rule::OPERATOR_RESTORE, restores::cancel),
    route!(Post, "/operator/restores/{restore_id}/renew", rule::OPERATOR_RESTORE, restores::renew),
    route!(Post, "/operator/restores/{restore_id}/swap", rule::OPERATOR_RESTORE, restores::swap),
    route!(Get, "/backup-rights", rule::BACKUP_RIGHTS, steward::backup_rights),
    route!(Post, "/hosts/{host}/drain", rule::HOSTS_DRAIN, operator::drain),
    route!(Delete, "/operator/members/{name}", rule::OPERATOR_REMOVE_MEMBER, operator::remove_member),
    route!(Get as Leader, "/servers/{server_id}/usage", rule::SERVERS, measured::of_server),
    // PCI passthrough.
    route!(Get, "/pci-devices", rule::PCI_DEVICES_LIST, pci::api::list),
    route!(Put, "/hosts/{host}/pci-offers/{address}", rule::PCI_DEVICES_OFFER, pci::api::offer),
    route!(Delete, "/hosts/{host}/pci-offers/{address}", rule::PCI_DEVICES_OFFER, pci::api::withdraw),
    // Snapshots of servers.
    route!(Get, "/servers/{server_id}/snapshots", rule::SERVERS, server_snapshots::list),
    route!(Post, "/servers/{server_id}/snapshots", rule::SERVERS_ACTION, server_snapshots::create),
    route!(Get, "/servers/{server_id}/snapshots/{snapshot_id}", rule::SERVERS, server_snapshots::show),
    route!(
        Delete,
        "/servers/{server_id}/snapshots/{snapshot_id}",
        rule::SERVERS_ACTION,
        server_snapshots::delete
    ),
    route!(
        Post,
        "/servers/{server_id}/snapshots/{snapshot_id}/rollback",
        rule::SERVERS_ACTION,
        server_snapshots::roll_back
    ),
    // What else Nova lacks about a server.
    route!(Get, "/servers/{server_id}/hardware", rule::SERVERS, machine::show),
    route!(Get, "/servers/{server_id}/history", rule::SERVERS, history::with_names),
    route!(Post, "/servers/{server_id}/cds", rule::SERVERS_ACTION, cds::add),
    route!(Put, "/servers/{server_id}/cds/{device}", rule::SERVERS_ACTION, cds::change),
    route!(Post, "/servers/{server_id}/clone", rule::SERVERS_CREATE, clones::create),
    // TLS.
    get("/tls", rule::TLS_SHOW, tls::show),
    put("/tls", rule::TLS_UPDATE, tls::update),
    route!(Post, "/tls/cas", rule::TLS_UPDATE, tls::replace_cas),
    // Servers.
    route!(Get, "/v2.1/servers", rule::SERVERS, lists::list),
    route!(Post, "/v2.1/servers", rule::SERVERS_CREATE, create::create),
    route!(Get, "/v2.1/servers/detail", rule::SERVERS, lists::detail),
    route!(Get, "/v2.1/servers/{server_id}", rule::SERVERS, servers::show),
    route!(Put, "/v2.1/servers/{server_id}", rule::SERVERS, servers::update),
    route!(Delete, "/v2.1/servers/{server_id}", rule::SERVERS, servers::delete),
    actions(post("/v2.1/servers/{server_id}/action", rule::SERVERS_ACTION, actions::act)),
    route!(Get, "/v2.1/servers/{server_id}/os-security-groups", rule::SERVERS, servers::security_groups),
    route!(Get, "/v2.1/servers/{server_id}/topology", rule::SERVERS, servers::topology where 78..),
    route!(Post as Read, "/v2.1/os-server-external-events", rule::SERVER_EXTERNAL_EVENTS, events::create),
    route!(Get, "/v2.1/servers/{server_id}/ips", rule::SERVERS, servers::ips),
    route!(Get, "/v2.1/servers/{server_id}/ips/{network}", rule::SERVERS, servers::ips_of),
    // (It changes nothing, but its answer comes by the leader.)
    route!(
        Get as Change,
        "/v2.1/servers/{server_id}/diagnostics",
        rule::SERVER_DIAGNOSTICS,
        diagnostics::show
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
    route!(Get, "/v2.1/servers/{server_id}/os-server-password", rule::SERVERS, password::show),
    route!(Delete, "/v2.1/servers/{server_id}/os-server-password", rule::SERVERS, password::clear),
    route!(Get, "/v2.1/servers/{server_id}/os-instance-actions", rule::SERVERS, history::list),
    route!(Get, "/v2.1/servers/{server_id}/os-instance-actions/{request_id}", rule::SERVERS, history::show),
    route!(Get, "/v2.1/servers/{server_id}/os-volume_attachments", rule::SERVERS, attach::volumes),
    route!(Post, "/v2.1/servers/{server_id}/os-volume_attachments", rule::SERVERS_ACTION, attach::attach),
    route!(Get, "/v2.1/servers/{server_id}/os-volume_attachments/{volume_id}", rule::SERVERS, attach::volume),
    put("/v2.1/servers/{server_id}/os-volume_attachments/{volume_id}", rule::SERVERS_ACTION, attach::update),
    route!(
        Delete,
        "/v2.1/servers/{server_id}/os-volume_attachments/{volume_id}",
        rule::SERVERS_ACTION,
        attach::detach
    ),
    get("/v2.1/servers/{server_id}/os-interface", rule::SERVERS, attach::interfaces),
    post("/v2.1/servers/{server_id}/os-interface", rule::SERVERS_ACTION, attach::plug),
    get("/v2.1/servers/{server_id}/os-interface/{port_id}", rule::SERVERS, attach::interface),
    delete("/v2.1/servers/{server_id}/os-interface/{port_id}", rule::SERVERS_ACTION, attach::unplug),
    get("/v2.1/os-simple-tenant-usage", rule::SIMPLE_TENANT_USAGE_LIST, usage::list),
    read(
        "/v2.1/os-simple-tenant-usage/{project_id}",
        of_project(rule::SIMPLE_TENANT_USAGE_SHOW),
        usage::show,
    ),
    // Migrations.
    route!(Get, "/v2.1/os-migrations", rule::MIGRATIONS_INDEX, migration_api::history),
    route!(Get, "/v2.1/servers/{server_id}/migrations", rule::SERVERS_MIGRATIONS_INDEX, migration_api::list where 23..),
    route!(Get, "/v2.1/servers/{server_id}/migrations/{migration_id}", rule::SERVERS_MIGRATIONS_SHOW, migration_api::show where 23..),
    route!(Delete, "/v2.1/servers/{server_id}/migrations/{migration_id}", rule::SERVERS_MIGRATIONS_DELETE, migration_api::abort where 24..),
    route!(Post, "/v2.1/servers/{server_id}/migrations/{migration_id}/action", rule::SERVERS_MIGRATIONS_FORCE_COMPLETE, migration_api::force_complete where 22..),
    // Flavors.
    route!(Get, "/v2.1/flavors", rule::FLAVORS, flavors::list),
    route!(Post, "/v2.1/flavors", rule::FLAVOR_MANAGE_CREATE, flavors::create),
    route!(Get, "/v2.1/flavors/detail", rule::FLAVORS, flavors::detail),
    route!(Get, "/v2.1/flavors/{flavor_id}", rule::FLAVORS, flavors::show),
    route!(Put, "/v2.1/flavors/{flavor_id}", rule::FLAVOR_MANAGE_UPDATE, flavors::update where 55..),
    route!(Delete, "/v2.1/flavors/{flavor_id}", rule::FLAVOR_MANAGE_DELETE, flavors::delete),
    post("/v2.1/flavors/{flavor_id}/action", rule::FLAVOR_ACCESS_CHANGE, flavors::act),
    get("/v2.1/flavors/{flavor_id}/os-flavor-access", rule::FLAVOR_ACCESS, flavors::access),
    route!(Get, "/v2.1/flavors/{flavor_id}/os-extra_specs", rule::FLAVOR_EXTRA_SPECS_INDEX, flavors::specs),
    post("/v2.1/flavors/{flavor_id}/os-extra_specs", rule::FLAVOR_EXTRA_SPECS_CREATE, flavors::add_specs),
    get("/v2.1/flavors/{flavor_id}/os-extra_specs/{key}", rule::FLAVOR_EXTRA_SPECS_SHOW, flavors::spec),
    put("/v2.1/flavors/{flavor_id}/os-extra_specs/{key}", rule::FLAVOR_EXTRA_SPECS_UPDATE, flavors::set_spec),
    delete(
        "/v2.1/flavors/{flavor_id}/os-extra_specs/{key}",
        rule::FLAVOR_EXTRA_SPECS_DELETE,
        flavors::drop_spec,
    ),
    // Keys, limits.
    route!(Get, "/v2.1/os-keypairs", rule::KEYPAIRS, keys::list),
    route!(Post, "/v2.1/os-keypairs", rule::KEYPAIRS, keys::create),
    route!(Get, "/v2.1/os-keypairs/{name}", rule::KEYPAIRS, keys::show),
    route!(Delete, "/v2.1/os-keypairs/{name}", rule::KEYPAIRS, keys::delete),
    route!(Get, "/v2.1/limits", rule::LIMITS, quotas::limits),
    route!(Get, "/v2.1/os-quota-sets/{project_id}", of_project(rule::QUOTA_SETS_SHOW), quotas::show),
    route!(Put, "/v2.1/os-quota-sets/{project_id}", rule::QUOTA_SETS_UPDATE, quotas::update),
    route!(Delete, "/v2.1/os-quota-sets/{project_id}", rule::QUOTA_SETS_DELETE, quotas::delete),
    route!(Get, "/v2.1/os-quota-sets/{project_id}/detail", of_project(rule::QUOTA_SETS_SHOW), quotas::detail),
    route!(Get, "/v2.1/os-quota-sets/{project_id}/defaults", rule::QUOTA_SETS_DEFAULTS, quotas::defaults),
    route!(Get, "/v2.1/os-quota-class-sets/{id}", rule::QUOTA_CLASS_SETS_SHOW, quotas::show_class),
    route!(Put, "/v2.1/os-quota-class-sets/{id}", rule::QUOTA_CLASS_SETS_UPDATE, quotas::update_class),
    // Hosts and what belongs together.
    get("/v2.1/os-aggregates", rule::AGGREGATES_INDEX, aggregates::list),
    post("/v2.1/os-aggregates", rule::AGGREGATES_CREATE, aggregates::create),
    get("/v2.1/os-aggregates/{id}", rule::AGGREGATES_SHOW, aggregates::show),
    put("/v2.1/os-aggregates/{id}", rule::AGGREGATES_UPDATE, aggregates::update),
    delete("/v2.1/os-aggregates/{id}", rule::AGGREGATES_DELETE, aggregates::delete),
    post("/v2.1/os-aggregates/{id}/action", rule::AGGREGATES_ACTION, aggregates::act),
    get("/v2.1/os-availability-zone", rule::AVAILABILITY_ZONE_LIST, aggregates::zone_short),
    get("/v2.1/os-availability-zone/detail", rule::AVAILABILITY_ZONE_DETAIL, aggregates::zone_detail),
    route!(Get, "/v2.1/os-hypervisors", rule::HYPERVISORS_LIST, hypervisors::list),
    route!(Get, "/v2.1/os-hypervisors/detail", rule::HYPERVISORS_LIST_DETAIL, hypervisors::detail),
    get("/v2.1/os-hypervisors/statistics", rule::HYPERVISORS_STATISTICS, hypervisors::statistics),
    route!(Get, "/v2.1/os-hypervisors/{id}", rule::HYPERVISORS_SHOW, hypervisors::show),
    route!(Get as Leader, "/v2.1/os-hypervisors/{id}/uptime", rule::HYPERVISORS_UPTIME, hypervisors::uptime where ..88),
    route!(Get, "/v2.1/os-hypervisors/{id}/search", rule::HYPERVISORS_SEARCH, hypervisors::search),
    route!(Get, "/v2.1/os-hypervisors/{id}/servers", rule::HYPERVISORS_SERVERS, hypervisors::search_servers),
    route!(Get, "/v2.1/os-services", rule::SERVICES_LIST, hypervisors::services),
    route!(Put, "/v2.1/os-services/{id}", rule::SERVICES_UPDATE, hypervisors::update_service),
    route!(Delete, "/v2.1/os-services/{id}", rule::SERVICES_DELETE, hypervisors::delete_service),
    get("/v2.1/os-server-groups", rule::SERVER_GROUPS, groups::list),
    post("/v2.1/os-server-groups", rule::SERVER_GROUPS, groups::create),
    get("/v2.1/os-server-groups/{id}", rule::SERVER_GROUPS, groups::show),
    delete("/v2.1/os-server-groups/{id}", rule::SERVER_GROUPS, groups::delete),
    // Proxies.
    route!(Get, "/v2.1/images", rule::PROXIES, images::list where ..36),
    route!(Get, "/v2.1/images/detail", rule::PROXIES, images::detail where ..36),
    route!(Get, "/v2.1/images/{id}", rule::PROXIES, images::show where ..36),
    route!(Delete, "/v2.1/images/{id}", rule::PROXIES, images::delete where ..36),
    route!(Get, "/v2.1/images/{id}/metadata", rule::PROXIES, images::metadata where ..39),
    route!(Post, "/v2.1/images/{id}/metadata", rule::PROXIES, images::add_metadata where ..39),
    route!(Put, "/v2.1/images/{id}/metadata", rule::PROXIES, images::set_metadata where ..39),
    route!(Get, "/v2.1/images/{id}/metadata/{key}", rule::PROXIES, images::metadata_item where ..39),
    route!(Put, "/v2.1/images/{id}/metadata/{key}", rule::PROXIES, images::set_metadata_item where ..39),
    route!(Delete, "/v2.1/images/{id}/metadata/{key}", rule::PROXIES, images::delete_metadata_item where ..39),
    route!(Get, "/v2.1/os-security-groups", rule::PROXIES, security_groups::list where ..36),
    route!(Post, "/v2.1/os-security-groups", rule::PROXIES, security_groups::create where ..36),
    route!(Get, "/v2.1/os-security-groups/{id}", rule::PROXIES, security_groups::show where ..36),
    route!(Put, "/v2.1/os-security-groups/{id}", rule::PROXIES, security_groups::update where ..36),
    route!(Delete, "/v2.1/os-security-groups/{id}", rule::PROXIES, security_groups::delete where ..36),
    route!(Post, "/v2.1/os-security-group-rules", rule::PROXIES, security_groups::create_rule where ..36),
    route!(Delete, "/v2.1/os-security-group-rules/{id}", rule::PROXIES, security_groups::delete_rule where ..36),
    route!(Get, "/v2.1/os-floating-ips", rule::PROXIES, addresses::list where ..36),
    route!(Post, "/v2.1/os-floating-ips", rule::PROXIES, addresses::create where ..36),
    route!(Get, "/v2.1/os-floating-ips/{id}", rule::PROXIES, addresses::show where ..36),
    route!(Delete, "/v2.1/os-floating-ips/{id}", rule::PROXIES, addresses::delete where ..36),
    route!(Get, "/v2.1/os-floating-ip-pools", rule::PROXIES, networks::pools where ..36),
    route!(Get, "/v2.1/os-networks", rule::PROXIES, networks::list where ..36),
    route!(Get, "/v2.1/os-networks/{id}", rule::PROXIES, networks::show where ..36),
    route!(Get, "/v2.1/os-tenant-networks", rule::PROXIES, networks::list where ..36),
    route!(Get, "/v2.1/os-tenant-networks/{id}", rule::PROXIES, networks::show where ..36),
    route!(Get, "/v2.1/os-volumes", rule::PROXIES, volumes::list where ..36),
    route!(Post, "/v2.1/os-volumes", rule::PROXIES, volumes::create where ..36),
    route!(Get, "/v2.1/os-volumes/detail", rule::PROXIES, volumes::list where ..36),
    route!(Get, "/v2.1/os-volumes/{id}", rule::PROXIES, volumes::show where ..36),
    route!(Delete, "/v2.1/os-volumes/{id}", rule::PROXIES, volumes::delete where ..36),
    route!(Get, "/v2.1/os-snapshots", rule::PROXIES, volumes::list_snapshots where ..36),
    route!(Post, "/v2.1/os-snapshots", rule::PROXIES, volumes::create_snapshot where ..36),
    route!(Get, "/v2.1/os-snapshots/detail", rule::PROXIES, volumes::list_snapshots where ..36),
    route!(Get, "/v2.1/os-snapshots/{id}", rule::PROXIES, volumes::show_snapshot where ..36),
    route!(Delete, "/v2.1/os-snapshots/{id}", rule::PROXIES, volumes::delete_snapshot where ..36),
    route!(Post, "/v2.1/os-volumes_boot", rule::SERVERS_CREATE, create::create),
];

/// What stock has, or has had, and this cloud does not.
pub const ABSENT: &[Absent] = &[
    ("/v2.1/os-hosts", "os-hosts (os-services and os-hypervisors replace it)"),
    ("/v2.1/os-instance_usage_audit_log", "the usage audit log"),
    ("/v2.1/os-aggregates/{id}/images", "caches of images on hosts"),
    ("/v2.1/os-assisted-volume-snapshots", "volumes in files"),
    ("/v2.1/os-baremetal-nodes", "bare metal"),
    ("/v2.1/os-volumes_boot", "os-volumes_boot as another name of /servers"),
    ("/v2.1/os-agents", "Xen's guest agents"),
    ("/v2.1/servers/{id}/consoles", "Xen's consoles"),
    ("/v2.1/os-cells", "cells"),
    ("/v2.1/os-certificates", "nova-cert"),
    ("/v2.1/os-cloudpipe", "nova-network"),
    ("/v2.1/os-fixed-ips", "nova-network"),
    ("/v2.1/os-floating-ip-dns", "nova-network"),
    ("/v2.1/os-floating-ips-bulk", "nova-network"),
    ("/v2.1/os-fping", "nova-network"),
    ("/v2.1/os-networks", "nova-network"),
    ("/v2.1/os-security-group-default-rules", "nova-network"),
    ("/v2.1/os-tenant-networks", "nova-network"),
    ("/v2.1/servers/{id}/os-virtual-interfaces", "nova-network"),
];
