//! The paths of volumes, each with its rule and its handler.

use crate::common::refusal;
use crate::groups::{snapshots as group_snapshots, types as group_types};
use crate::{
    about, actions, attachments, backups, default_types, encryption, groups, manage, messages, metadata,
    policy as rule, qos, quotas, records, services, snapshots, transfers, volume_types, volumes,
};
use cloud_route::{route, under};
use cloud_state::rights::Target;
use cloud_state::service::May::{self, Everybody, Rule};
use cloud_state::service::{Absent, Entry, Run, change, read};
use cloud_state::{Ctx, Reply, State};
use http_core::Method::{self, Delete, Get, Post, Put};
use http_core::Route;

/// The path as the routes have it, if this one leaves out the project's id (3.67). Like Cinder, this takes
/// such a path in any microversion. The id is a filler: the request's target is the caller's project.
pub fn with_project(path: &str) -> Option<String> {
    let rest = path.strip_prefix("/v3/")?;
    let collection = rest.split('/').next();
    let patterns = ROUTES.iter().map(|route| route.path).chain(ABSENT.iter().map(|(path, _)| *path));
    let mut below_project = patterns.filter_map(|pattern| pattern.strip_prefix("/v3/{project_id}/"));
    below_project.any(|rest| rest.split('/').next() == collection).then(|| format!("/v3/-/{rest}"))
}

/// The project that the path names.
fn named(ctx: &Ctx<'_>, _: &State) -> Target {
    Target::project(ctx.param("project_id"))
}

const OWN: May = Rule(rule::PROJECT, named);
const ADMIN: May = under(rule::NO_PROJECT);

const fn get(path: &'static str, run: fn(&Ctx<'_>, &State) -> Reply) -> Route<Entry> {
    read(path, OWN, run)
}

const fn set(method: Method, path: &'static str, run: fn(&Ctx<'_>, &mut State) -> Reply) -> Route<Entry> {
    change(method, path, OWN, run)
}

/// The first route that fits is taken.
pub const ROUTES: &[Route<Entry>] = &[
    read("/", Everybody, about::versions),
    read("/v3", under(rule::GET_VERSION), about::version),
    // The default types of projects.
    route!(Get, "/v3/default-types", ADMIN, default_types::list where 62..),
    route!(Get, "/v3/default-types/{target_id}", ADMIN, default_types::show where 62..),
    route!(Put, "/v3/default-types/{target_id}", ADMIN, default_types::set where 62..),
    route!(Delete, "/v3/default-types/{target_id}", ADMIN, default_types::unset where 62..),
    // Volumes.
    route!(Get, "/v3/{project_id}/volumes", OWN, volumes::list),
    route!(Post, "/v3/{project_id}/volumes", OWN, volumes::create),
    route!(Get, "/v3/{project_id}/volumes/detail", OWN, volumes::details),
    get("/v3/{project_id}/volumes/summary", volumes::summary),
    route!(Get, "/v3/{project_id}/volumes/{volume_id}", OWN, volumes::show),
    route!(Put, "/v3/{project_id}/volumes/{volume_id}", OWN, volumes::update),
    route!(Delete, "/v3/{project_id}/volumes/{volume_id}", OWN, volumes::delete),
    set(Post, "/v3/{project_id}/volumes/{volume_id}/action", actions::action),
    get("/v3/{project_id}/volumes/{volume_id}/metadata", metadata::list),
    set(Post, "/v3/{project_id}/volumes/{volume_id}/metadata", metadata::add),
    set(Put, "/v3/{project_id}/volumes/{volume_id}/metadata", metadata::set),
    get("/v3/{project_id}/volumes/{volume_id}/metadata/{key}", metadata::show),
    set(Put, "/v3/{project_id}/volumes/{volume_id}/metadata/{key}", metadata::set_one),
    set(Delete, "/v3/{project_id}/volumes/{volume_id}/metadata/{key}", metadata::remove),
    route!(Get, "/v3/{project_id}/volumes/{volume_id}/encryption", OWN, encryption::show_volume),
    route!(Get, "/v3/{project_id}/volumes/{volume_id}/encryption/{key}", OWN, encryption::show_volume_field),
    // Attachments.
    get("/v3/{project_id}/attachments", attachments::list),
    set(Post, "/v3/{project_id}/attachments", attachments::create),
    get("/v3/{project_id}/attachments/detail", attachments::details),
    get("/v3/{project_id}/attachments/{attachment_id}", attachments::show),
    set(Put, "/v3/{project_id}/attachments/{attachment_id}", attachments::update),
    set(Delete, "/v3/{project_id}/attachments/{attachment_id}", attachments::delete),
    set(Post, "/v3/{project_id}/attachments/{attachment_id}/action", attachments::action),
    // Snapshots.
    route!(Get, "/v3/{project_id}/snapshots", OWN, snapshots::list),
    route!(Post, "/v3/{project_id}/snapshots", OWN, snapshots::create),
    route!(Get, "/v3/{project_id}/snapshots/detail", OWN, snapshots::details),
    route!(Get, "/v3/{project_id}/snapshots/{snapshot_id}", OWN, snapshots::show),
    route!(Put, "/v3/{project_id}/snapshots/{snapshot_id}", OWN, snapshots::update),
    route!(Delete, "/v3/{project_id}/snapshots/{snapshot_id}", OWN, snapshots::delete),
    set(Post, "/v3/{project_id}/snapshots/{snapshot_id}/action", snapshots::action),
    get("/v3/{project_id}/snapshots/{snapshot_id}/metadata", metadata::list),
    set(Post, "/v3/{project_id}/snapshots/{snapshot_id}/metadata", metadata::add),
    set(Put, "/v3/{project_id}/snapshots/{snapshot_id}/metadata", metadata::set),
    get("/v3/{project_id}/snapshots/{snapshot_id}/metadata/{key}", metadata::show),
    set(Put, "/v3/{project_id}/snapshots/{snapshot_id}/metadata/{key}", metadata::set_one),
    set(Delete, "/v3/{project_id}/snapshots/{snapshot_id}/metadata/{key}", metadata::remove),
    // Backups.
    route!(Get, "/v3/{project_id}/backups", OWN, backups::list),
    route!(Post, "/v3/{project_id}/backups", OWN, backups::create),
    route!(Get, "/v3/{project_id}/backups/detail", OWN, backups::details),
    route!(Post, "/v3/{project_id}/backups/import_record", OWN, records::import),
    route!(Get, "/v3/{project_id}/backups/{backup_id}", OWN, backups::show),
    route!(Put, "/v3/{project_id}/backups/{backup_id}", OWN, backups::update where 9..),
    route!(Delete, "/v3/{project_id}/backups/{backup_id}", OWN, backups::delete),
    set(Post, "/v3/{project_id}/backups/{backup_id}/restore", backups::restore),
    set(Post, "/v3/{project_id}/backups/{backup_id}/action", backups::action),
    route!(Get, "/v3/{project_id}/backups/{backup_id}/export_record", OWN, records::export),
    // To another project. (Newer clients use the second name.)
    route!(Get, "/v3/{project_id}/os-volume-transfer", OWN, transfers::list),
    route!(Post, "/v3/{project_id}/os-volume-transfer", OWN, transfers::create),
    route!(Get, "/v3/{project_id}/os-volume-transfer/detail", OWN, transfers::details),
    route!(Get, "/v3/{project_id}/os-volume-transfer/{transfer_id}", OWN, transfers::show),
    route!(Delete, "/v3/{project_id}/os-volume-transfer/{transfer_id}", OWN, transfers::delete),
    route!(Post, "/v3/{project_id}/os-volume-transfer/{transfer_id}/accept", OWN, transfers::accept),
    route!(Get, "/v3/{project_id}/volume-transfers", OWN, transfers::list),
    route!(Post, "/v3/{project_id}/volume-transfers", OWN, transfers::create),
    route!(Get, "/v3/{project_id}/volume-transfers/detail", OWN, transfers::details),
    route!(Get, "/v3/{project_id}/volume-transfers/{transfer_id}", OWN, transfers::show),
    route!(Delete, "/v3/{project_id}/volume-transfers/{transfer_id}", OWN, transfers::delete),
    route!(Post, "/v3/{project_id}/volume-transfers/{transfer_id}/accept", OWN, transfers::accept),
    // Images that were made elsewhere. (From 3.8 on they have a second path.)
    get("/v3/{project_id}/os-volume-manage", manage::list_volumes),
    get("/v3/{project_id}/os-volume-manage/detail", manage::list_volumes),
    set(Post, "/v3/{project_id}/os-volume-manage", manage::manage_volume),
    get("/v3/{project_id}/manageable_volumes", manage::list_volumes),
    get("/v3/{project_id}/manageable_volumes/detail", manage::list_volumes),
    set(Post, "/v3/{project_id}/manageable_volumes", manage::manage_volume),
    get("/v3/{project_id}/os-snapshot-manage", manage::list_snapshots),
    get("/v3/{project_id}/os-snapshot-manage/detail", manage::list_snapshots),
    set(Post, "/v3/{project_id}/os-snapshot-manage", manage::manage_snapshot),
    get("/v3/{project_id}/manageable_snapshots", manage::list_snapshots),
    get("/v3/{project_id}/manageable_snapshots/detail", manage::list_snapshots),
    set(Post, "/v3/{project_id}/manageable_snapshots", manage::manage_snapshot),
    // Types.
    route!(Get, "/v3/{project_id}/types", OWN, volume_types::list),
    set(Post, "/v3/{project_id}/types", volume_types::create),
    route!(Get, "/v3/{project_id}/types/{type_id}", OWN, volume_types::show),
    set(Put, "/v3/{project_id}/types/{type_id}", volume_types::update),
    set(Delete, "/v3/{project_id}/types/{type_id}", volume_types::delete),
    set(Post, "/v3/{project_id}/types/{type_id}/action", volume_types::action),
    get("/v3/{project_id}/types/{type_id}/os-volume-type-access", volume_types::access),
    get("/v3/{project_id}/types/{type_id}/extra_specs", volume_types::specs),
    set(Post, "/v3/{project_id}/types/{type_id}/extra_specs", volume_types::add_specs),
    get("/v3/{project_id}/types/{type_id}/extra_specs/{key}", volume_types::spec),
    set(Put, "/v3/{project_id}/types/{type_id}/extra_specs/{key}", volume_types::set_spec),
    set(Delete, "/v3/{project_id}/types/{type_id}/extra_specs/{key}", volume_types::remove_spec),
    route!(Get, "/v3/{project_id}/types/{type_id}/encryption", OWN, encryption::show),
    route!(Post, "/v3/{project_id}/types/{type_id}/encryption", OWN, encryption::create),
    route!(Get, "/v3/{project_id}/types/{type_id}/encryption/{key}", OWN, encryption::show_field),
    route!(Put, "/v3/{project_id}/types/{type_id}/encryption/{key}", OWN, encryption::update),
    route!(Delete, "/v3/{project_id}/types/{type_id}/encryption/{key}", OWN, encryption::delete),
    // Limits of speed. (Three of these change something by `GET`.)
    get("/v3/{project_id}/qos-specs", qos::list),
    set(Post, "/v3/{project_id}/qos-specs", qos::create),
    get("/v3/{project_id}/qos-specs/{qos_id}", qos::show),
    set(Put, "/v3/{project_id}/qos-specs/{qos_id}", qos::update),
    set(Delete, "/v3/{project_id}/qos-specs/{qos_id}", qos::delete),
    set(Put, "/v3/{project_id}/qos-specs/{qos_id}/delete_keys", qos::delete_keys),
    get("/v3/{project_id}/qos-specs/{qos_id}/associations", qos::associations),
    set(Get, "/v3/{project_id}/qos-specs/{qos_id}/associate", qos::associate),
    set(Get, "/v3/{project_id}/qos-specs/{qos_id}/disassociate", qos::disassociate),
    set(Get, "/v3/{project_id}/qos-specs/{qos_id}/disassociate_all", qos::disassociate_all),
    // Limits of use.
    route!(Get, "/v3/{project_id}/limits", OWN, quotas::absolute),
    route!(Get, "/v3/{project_id}/os-quota-sets/{target_id}", OWN, quotas::show),
    route!(Put, "/v3/{project_id}/os-quota-sets/{target_id}", OWN, quotas::update),
    route!(Delete, "/v3/{project_id}/os-quota-sets/{target_id}", OWN, quotas::reset),
    route!(Get, "/v3/{project_id}/os-quota-sets/{target_id}/defaults", OWN, quotas::defaults),
    route!(Get, "/v3/{project_id}/os-quota-class-sets/{target_id}", OWN, quotas::show_class),
    route!(Put, "/v3/{project_id}/os-quota-class-sets/{target_id}", OWN, quotas::update_class),
    // The service itself.
    route!(Get, "/v3/{project_id}/os-availability-zone", OWN, about::zones),
    get("/v3/{project_id}/extensions", about::extensions),
    get("/v3/{project_id}/resource_filters", about::filters),
    get("/v3/{project_id}/os-services", services::list),
    set(Put, "/v3/{project_id}/os-services/{what}", services::change),
    get("/v3/{project_id}/scheduler-stats/get_pools", services::pools),
    get("/v3/{project_id}/os-hosts", services::hosts),
    get("/v3/{project_id}/os-hosts/{host}", services::host),
    get("/v3/{project_id}/capabilities/{host}", services::capabilities),
    route!(Get, "/v3/{project_id}/messages", OWN, messages::list),
    route!(Get, "/v3/{project_id}/messages/{message_id}", OWN, messages::show),
    route!(Delete, "/v3/{project_id}/messages/{message_id}", OWN, messages::delete),
    route!(Get, "/v3/{project_id}/clusters", OWN, about::clusters where 7..),
    route!(Get, "/v3/{project_id}/clusters/detail", OWN, about::clusters where 7..),
    // Groups.
    route!(Get, "/v3/{project_id}/group_types", OWN, group_types::list where 11..),
    route!(Post, "/v3/{project_id}/group_types", OWN, group_types::create where 11..),
    route!(Get, "/v3/{project_id}/group_types/{group_type_id}", OWN, group_types::show where 11..),
    route!(Put, "/v3/{project_id}/group_types/{group_type_id}", OWN, group_types::update where 11..),
    route!(Delete, "/v3/{project_id}/group_types/{group_type_id}", OWN, group_types::delete where 11..),
    route!(Get, "/v3/{project_id}/group_types/{group_type_id}/group_specs", OWN, group_types::specs where 11..),
    route!(Post, "/v3/{project_id}/group_types/{group_type_id}/group_specs", OWN, group_types::add_specs where 11..),
    route!(Get, "/v3/{project_id}/group_types/{group_type_id}/group_specs/{key}", OWN, group_types::spec where 11..),
    route!(Put, "/v3/{project_id}/group_types/{group_type_id}/group_specs/{key}", OWN, group_types::set_spec where 11..),
    route!(Delete, "/v3/{project_id}/group_types/{group_type_id}/group_specs/{key}", OWN, group_types::remove_spec where 11..),
    route!(Get, "/v3/{project_id}/groups", OWN, groups::list where 13..),
    route!(Post, "/v3/{project_id}/groups", OWN, groups::create where 13..),
    route!(Get, "/v3/{project_id}/groups/detail", OWN, groups::details where 13..),
    route!(Post, "/v3/{project_id}/groups/action", OWN, groups::create_from_source where 14..),
    route!(Get, "/v3/{project_id}/groups/{group_id}", OWN, groups::show where 13..),
    route!(Put, "/v3/{project_id}/groups/{group_id}", OWN, groups::update where 13..),
    Route {
        method: Post,
        path: "/v3/{project_id}/groups/{group_id}/action",
        entry: Entry { signatures: groups::signatures, ..Entry::new(OWN, Run::Change(groups::action)) },
    },
    route!(Get, "/v3/{project_id}/group_snapshots", OWN, group_snapshots::list where 14..),
    route!(Post, "/v3/{project_id}/group_snapshots", OWN, group_snapshots::create where 14..),
    route!(Get, "/v3/{project_id}/group_snapshots/detail", OWN, group_snapshots::details where 14..),
    route!(Get, "/v3/{project_id}/group_snapshots/{group_snapshot_id}", OWN, group_snapshots::show where 14..),
    route!(Delete, "/v3/{project_id}/group_snapshots/{group_snapshot_id}", OWN, group_snapshots::delete where 14..),
    route!(Post, "/v3/{project_id}/group_snapshots/{group_snapshot_id}/action", OWN, group_snapshots::reset_status where 19..),
];

/// What Cinder has besides.
pub const ABSENT: &[Absent] = &[
    ("/v3/{project_id}/consistencygroups", "consistency groups"),
    ("/v3/{project_id}/cgsnapshots", "consistency groups"),
    ("/v3/{project_id}/groups", "other calls of groups (an action deletes one)"),
    ("/v3/{project_id}/clusters", "clusters of services"),
    ("/v3/{project_id}/workers", "the clean-up of workers"),
    ("/v3/{project_id}/os-hosts", "changes of hosts"),
];
