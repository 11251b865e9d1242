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
use cloud_state::service::{Absent, Entry, Run};
use cloud_state::{Ctx, State};
use http_core::Method::Post;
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

/// The first route that fits is taken.
pub const ROUTES: &[Route<Entry>] = &[
    route!(Get, "/", Everybody, about::versions),
    route!(Get, "/v3", rule::GET_VERSION, about::version),
    // The default types of projects.
    route!(Get, "/v3/default-types", ADMIN, default_types::list where 62..),
    route!(Get, "/v3/default-types/{target_id}", ADMIN, default_types::show where 62..),
    route!(Put, "/v3/default-types/{target_id}", ADMIN, default_types::set where 62..),
    route!(Delete, "/v3/default-types/{target_id}", ADMIN, default_types::unset where 62..),
    // Volumes.
    route!(Get, "/v3/{project_id}/volumes", OWN, volumes::list),
    route!(Post, "/v3/{project_id}/volumes", OWN, volumes::create),
    route!(Get, "/v3/{project_id}/volumes/detail", OWN, volumes::details),
    route!(Get, "/v3/{project_id}/volumes/summary", OWN, volumes::summary),
    route!(Get, "/v3/{project_id}/volumes/{volume_id}", OWN, volumes::show),
    route!(Put, "/v3/{project_id}/volumes/{volume_id}", OWN, volumes::update),
    route!(Delete, "/v3/{project_id}/volumes/{volume_id}", OWN, volumes::delete),
    Route {
        method: Post,
        path: "/v3/{project_id}/volumes/{volume_id}/action",
        entry: Entry { signatures: actions::signatures, ..Entry::new(OWN, Run::Change(actions::action)) },
    },
    route!(Get, "/v3/{project_id}/volumes/{volume_id}/metadata", OWN, metadata::list),
    route!(Post, "/v3/{project_id}/volumes/{volume_id}/metadata", OWN, metadata::add),
    route!(Put, "/v3/{project_id}/volumes/{volume_id}/metadata", OWN, metadata::set),
    route!(Get, "/v3/{project_id}/volumes/{volume_id}/metadata/{key}", OWN, metadata::show),
    route!(Put, "/v3/{project_id}/volumes/{volume_id}/metadata/{key}", OWN, metadata::set_one),
    route!(Delete, "/v3/{project_id}/volumes/{volume_id}/metadata/{key}", OWN, metadata::remove),
    route!(Get, "/v3/{project_id}/volumes/{volume_id}/encryption", OWN, encryption::show_volume),
    route!(Get, "/v3/{project_id}/volumes/{volume_id}/encryption/{key}", OWN, encryption::show_volume_field),
    // Attachments.
    route!(Get, "/v3/{project_id}/attachments", OWN, attachments::list),
    route!(Post, "/v3/{project_id}/attachments", OWN, attachments::create),
    route!(Get, "/v3/{project_id}/attachments/detail", OWN, attachments::details),
    route!(Get, "/v3/{project_id}/attachments/{attachment_id}", OWN, attachments::show),
    route!(Put, "/v3/{project_id}/attachments/{attachment_id}", OWN, attachments::update),
    route!(Delete, "/v3/{project_id}/attachments/{attachment_id}", OWN, attachments::delete),
    route!(Post, "/v3/{project_id}/attachments/{attachment_id}/action", OWN, attachments::action),
    // Snapshots.
    route!(Get, "/v3/{project_id}/snapshots", OWN, snapshots::list),
    route!(Post, "/v3/{project_id}/snapshots", OWN, snapshots::create),
    route!(Get, "/v3/{project_id}/snapshots/detail", OWN, snapshots::details),
    route!(Get, "/v3/{project_id}/snapshots/{snapshot_id}", OWN, snapshots::show),
    route!(Put, "/v3/{project_id}/snapshots/{snapshot_id}", OWN, snapshots::update),
    route!(Delete, "/v3/{project_id}/snapshots/{snapshot_id}", OWN, snapshots::delete),
    route!(Post, "/v3/{project_id}/snapshots/{snapshot_id}/action", OWN, snapshots::action),
    route!(Get, "/v3/{project_id}/snapshots/{snapshot_id}/metadata", OWN, metadata::list),
    route!(Post, "/v3/{project_id}/snapshots/{snapshot_id}/metadata", OWN, metadata::add),
    route!(Put, "/v3/{project_id}/snapshots/{snapshot_id}/metadata", OWN, metadata::set),
    route!(Get, "/v3/{project_id}/snapshots/{snapshot_id}/metadata/{key}", OWN, metadata::show),
    route!(Put, "/v3/{project_id}/snapshots/{snapshot_id}/metadata/{key}", OWN, metadata::set_one),
    route!(Delete, "/v3/{project_id}/snapshots/{snapshot_id}/metadata/{key}", OWN, metadata::remove),
    // Backups.
    route!(Get, "/v3/{project_id}/backups", OWN, backups::list),
    route!(Post, "/v3/{project_id}/backups", OWN, backups::create),
    route!(Get, "/v3/{project_id}/backups/detail", OWN, backups::details),
    route!(Post, "/v3/{project_id}/backups/import_record", OWN, records::import),
    route!(Get, "/v3/{project_id}/backups/{backup_id}", OWN, backups::show),
    route!(Put, "/v3/{project_id}/backups/{backup_id}", OWN, backups::update where 9..),
    route!(Delete, "/v3/{project_id}/backups/{backup_id}", OWN, backups::delete),
    route!(Post, "/v3/{project_id}/backups/{backup_id}/restore", OWN, backups::restore),
    route!(Post, "/v3/{project_id}/backups/{backup_id}/action", OWN, backups::action),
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
    route!(Get, "/v3/{project_id}/os-volume-manage", OWN, manage::list_volumes),
    route!(Get, "/v3/{project_id}/os-volume-manage/detail", OWN, manage::list_volumes),
    route!(Post, "/v3/{project_id}/os-volume-manage", OWN, manage::manage_volume),
    route!(Get, "/v3/{project_id}/manageable_volumes", OWN, manage::list_volumes),
    route!(Get, "/v3/{project_id}/manageable_volumes/detail", OWN, manage::list_volumes),
    route!(Post, "/v3/{project_id}/manageable_volumes", OWN, manage::manage_volume),
    route!(Get, "/v3/{project_id}/os-snapshot-manage", OWN, manage::list_snapshots),
    route!(Get, "/v3/{project_id}/os-snapshot-manage/detail", OWN, manage::list_snapshots),
    route!(Post, "/v3/{project_id}/os-snapshot-manage", OWN, manage::manage_snapshot),
    route!(Get, "/v3/{project_id}/manageable_snapshots", OWN, manage::list_snapshots),
    route!(Get, "/v3/{project_id}/manageable_snapshots/detail", OWN, manage::list_snapshots),
    route!(Post, "/v3/{project_id}/manageable_snapshots", OWN, manage::manage_snapshot),
    // Types.
    route!(Get, "/v3/{project_id}/types", OWN, volume_types::list),
    route!(Post, "/v3/{project_id}/types", OWN, volume_types::create),
    route!(Get, "/v3/{project_id}/types/{type_id}", OWN, volume_types::show),
    route!(Put, "/v3/{project_id}/types/{type_id}", OWN, volume_types::update),
    route!(Delete, "/v3/{project_id}/types/{type_id}", OWN, volume_types::delete),
    route!(Post, "/v3/{project_id}/types/{type_id}/action", OWN, volume_types::action),
    route!(Get, "/v3/{project_id}/types/{type_id}/os-volume-type-access", OWN, volume_types::access),
    route!(Get, "/v3/{project_id}/types/{type_id}/extra_specs", OWN, volume_types::specs),
    route!(Post, "/v3/{project_id}/types/{type_id}/extra_specs", OWN, volume_types::add_specs),
    route!(Get, "/v3/{project_id}/types/{type_id}/extra_specs/{key}", OWN, volume_types::spec),
    route!(Put, "/v3/{project_id}/types/{type_id}/extra_specs/{key}", OWN, volume_types::set_spec),
    route!(Delete, "/v3/{project_id}/types/{type_id}/extra_specs/{key}", OWN, volume_types::remove_spec),
    route!(Get, "/v3/{project_id}/types/{type_id}/encryption", OWN, encryption::show),
    route!(Post, "/v3/{project_id}/types/{type_id}/encryption", OWN, encryption::create),
    route!(Get, "/v3/{project_id}/types/{type_id}/encryption/{key}", OWN, encryption::show_field),
    route!(Put, "/v3/{project_id}/types/{type_id}/encryption/{key}", OWN, encryption::update),
    route!(Delete, "/v3/{project_id}/types/{type_id}/encryption/{key}", OWN, encryption::delete),
    // Limits of speed. (Three of these change something by `GET`.)
    route!(Get, "/v3/{project_id}/qos-specs", OWN, qos::list),
    route!(Post, "/v3/{project_id}/qos-specs", OWN, qos::create),
    route!(Get, "/v3/{project_id}/qos-specs/{qos_id}", OWN, qos::show),
    route!(Put, "/v3/{project_id}/qos-specs/{qos_id}", OWN, qos::update),
    route!(Delete, "/v3/{project_id}/qos-specs/{qos_id}", OWN, qos::delete),
    route!(Put, "/v3/{project_id}/qos-specs/{qos_id}/delete_keys", OWN, qos::delete_keys),
    route!(Get, "/v3/{project_id}/qos-specs/{qos_id}/associations", OWN, qos::associations),
    route!(Get as Change, "/v3/{project_id}/qos-specs/{qos_id}/associate", OWN, qos::associate),
    route!(Get as Change, "/v3/{project_id}/qos-specs/{qos_id}/disassociate", OWN, qos::disassociate),
    route!(Get as Change, "/v3/{project_id}/qos-specs/{qos_id}/disassociate_all", OWN, qos::disassociate_all),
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
    route!(Get, "/v3/{project_id}/extensions", OWN, about::extensions),
    route!(Get, "/v3/{project_id}/resource_filters", OWN, about::filters),
    route!(Get, "/v3/{project_id}/os-services", OWN, services::list),
    route!(Put, "/v3/{project_id}/os-services/{what}", OWN, services::change),
    route!(Get, "/v3/{project_id}/scheduler-stats/get_pools", OWN, services::pools),
    route!(Get, "/v3/{project_id}/os-hosts", OWN, services::hosts),
    route!(Get, "/v3/{project_id}/os-hosts/{host}", OWN, services::host),
    route!(Get, "/v3/{project_id}/capabilities/{host}", OWN, services::capabilities),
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
