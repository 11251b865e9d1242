//! Servers. This file has one that is there: shown, changed, deleted; its metadata, tags and addresses.
//!
//! - `create`, `mapping`: from a request to servers. `image_volumes`: the volumes that an image lists.
//!   `formats`: the file systems of local disks. `adopt`: servers of another cloud.
//! - `view`, `lists`: how clients see them. `filters`: what a list is asked for. `history`: their past.
//! - `attach`: their volumes and ports. `events`: what other services may tell of them.
//! - `machine`: their hardware as clients see it. `cds`: their CD drives. `clones`: their copies.

pub mod adopt;
pub mod attach;
pub mod cds;
pub mod clones;
pub mod create;
pub mod events;
pub mod filters;
pub mod formats;
pub mod history;
pub mod image_volumes;
pub mod lists;
pub mod machine;
pub mod mapping;
pub mod view;

use self::view::View;
use crate::actions::tasks::{self, Steps, own_disks};
use crate::common::{self, find};
use crate::migration::{live_migration, migrations};
use crate::snapshots::snapshot_steps::{self, Interruption};
use crate::{input, other_services, policy as rule};
use cloud_api::compute::actions::NoArguments;
use cloud_api::compute::fields::{DiskConfig, TAGS_MAX, Tag};
use cloud_api::compute::proxies::SecurityGroups;
use cloud_api::compute::servers::{
    Addresses, AddressesResponse, MetadataItemResponse, MetadataResponse, ServerResponse, SetMetadata,
    SetMetadataItem, SetTags, TagsResponse, UpdateServer,
};
use cloud_api::compute::service::Topology;
use cloud_api::{Accepted, NoContent, Parse, Success};
use cloud_state::compute::{DiskJob, MigrationStatus, Server, Source, Step, TaskState, VmState};
use cloud_state::{Ctx, Halt, Reply, State, Timestamp, ToChange};
use host_state::Power;
use http_core::{Answer, Fault};
use std::collections::BTreeMap;

/// `GET /servers/{server_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<ServerResponse>, Halt> {
    Ok(Success::new(ServerResponse { server: view::server(ctx, state, find(ctx, state)?, View::Show) }))
}

/// `PUT /servers/{server_id}`.
pub fn update(ctx: &Ctx<'_>, state: &mut State, body: UpdateServer) -> Result<Success<ServerResponse>, Halt> {
    let mut s = find(ctx, state)?.to_change(ctx, rule::SERVERS_UPDATE)?;
    let new = body.server;
    s.name = new.name.unwrap_or(s.name);
    s.access_v4 = new.access_v4.unwrap_or(s.access_v4);
    s.access_v6 = new.access_v6.unwrap_or(s.access_v6);
    s.auto_disk = new.disk_config.map_or(s.auto_disk, |config| config == DiskConfig::Auto);
    s.description = new.description.unwrap_or(s.description);

    if let Some(hostname) = new.hostname {
        s.hostname = hostname;
        other_services::name_ports(ctx, state, &s);
    }

    s.updated = Timestamp::from(ctx.now);
    let server = view::server(ctx, state, &s, View::Update);
    state.compute.save(s);
    Ok(Success::new(ServerResponse { server }))
}

/// An administrator may have attached another project's volume, which the server's owner must not delete.
fn spare_foreign_volumes(ctx: &Ctx<'_>, state: &State, s: &mut Server) {
    for disk in &mut s.disks {
        if let Source::Volume { volume, dies, .. } = &mut disk.source
            && other_services::is_foreign(ctx, state, volume)
        {
            *dies = false;
        }
    }
}

/// `DELETE /servers/{server_id}`. Everything else that is going on ends, and asking again is no error.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let mut s = find(ctx, state)?.to_change(ctx, rule::SERVERS_DELETE)?;
    common::check_lock(ctx, &s)?;
    crate::snapshots::restores::check_not_restoring(&s)?;
    snapshot_steps::interrupt(state, ctx.now.into(), &s, Interruption::Deletion)?;

    if !s.is_going() {
        spare_foreign_volumes(ctx, state, &mut s);

        let action = history::begin(ctx, state, &s, "delete");
        let mut steps: Steps = vec![(TaskState::Deleting, Step::Host(Power::Gone))];
        let disks = own_disks(&s);
        if !disks.is_empty() {
            steps.push((TaskState::Deleting, Step::Disks(DiskJob::Remove(disks))));
        }

        let now = Timestamp::from(ctx.now);
        let why = "The server was deleted.";
        migrations::conclude(state, &s.id, now, true);
        migrations::task_failed(state, &s.id, now, why, true);

        // The disks wait for the images that are being made of them, but this one would go with the server.
        other_services::delete_shelved_image(state, now, &s);
        crate::snapshots::frozen_images::discard_unless_frozen(state, now, &s);

        // Only the end of a live migration says which host has the guest.
        let live = migrations::active(state, &s.id).cloned();
        if live.is_some() {
            steps.insert(0, (TaskState::Deleting, Step::Migration));
        }

        tasks::begin(state, s, now, steps, Some(VmState::Deleted), action);
        if let Some(m) = live {
            live_migration::abort(state, m, MigrationStatus::Cancelled, why.to_owned(), now);
        }
    }

    Ok(NoContent::EMPTY)
}

/// `forceDelete`. No deletion waits here, so it is the same as any other.
pub fn force_delete(ctx: &Ctx<'_>, state: &mut State, _: Server, _: NoArguments) -> Result<Accepted, Halt> {
    delete(ctx, state).map(|_| Accepted::EMPTY)
}

/// `restore`. As with Nova's default `reclaim_instance_interval` of 0, no server is ever soft-deleted.
pub fn restore(_: &Ctx<'_>, _: &mut State, s: Server, _: NoArguments) -> Result<Accepted, Halt> {
    let message = format!("Cannot 'restore' instance {} while it is in vm_state {}", s.id, s.vm_state.word());
    Err(Fault::conflict(message).into())
}

/// `GET /servers/{server_id}/os-security-groups`.
pub fn security_groups(ctx: &Ctx<'_>, state: &State) -> Result<Success<SecurityGroups>, Halt> {
    cloud_proxies::security_groups::of_server(ctx, state, find(ctx, state)?)
}

/// `GET /servers/{server_id}/topology`. No guest is given NUMA nodes or huge pages.
pub fn topology(ctx: &Ctx<'_>, state: &State) -> Result<Success<Topology>, Halt> {
    find(ctx, state)?;
    Ok(Success::new(Topology { nodes: Vec::new(), pagesize_kb: None }))
}

/// `GET /servers/{server_id}/ips`.
pub fn ips(ctx: &Ctx<'_>, state: &State) -> Result<Success<AddressesResponse>, Halt> {
    Ok(Success::new(AddressesResponse {
        addresses: other_services::addresses(state, find(ctx, state)?, false),
    }))
}

/// `GET /servers/{server_id}/ips/{network}`.
pub fn ips_of(ctx: &Ctx<'_>, state: &State) -> Result<Success<Addresses>, Halt> {
    let found = other_services::addresses(state, find(ctx, state)?, false).remove_entry(ctx.param("network"));
    let found = found.ok_or_else(|| Fault::not_found("Instance is not a member of specified network"))?;
    Ok(Success::new([found].into()))
}

/// Changes the metadata of the server that the path names. Gives the new metadata.
fn change_metadata(
    ctx: &Ctx<'_>,
    state: &mut State,
    change: impl FnOnce(&mut BTreeMap<String, String>),
) -> Result<BTreeMap<String, String>, Fault> {
    let mut s = find(ctx, state)?.to_change(ctx, rule::SERVER_METADATA_UPDATE)?;
    common::check_lock(ctx, &s)?;
    if s.is_going() {
        return Err(Fault::conflict(format!("Instance {} is being deleted.", s.id)));
    }

    let old = s.metadata.clone();
    change(&mut s.metadata);

    // A server that is over a lowered quota must be able to lose items one by one.
    let keeps = |(key, value): (&String, &String)| old.get(key) == Some(value);
    let is_removal = s.metadata.len() < old.len() && s.metadata.iter().all(keeps);
    if !is_removal {
        create::check_metadata(ctx, state, &s.metadata)?;
    }

    let metadata = s.metadata.clone();
    state.compute.save(Server { updated: Timestamp::from(ctx.now), ..s });
    Ok(metadata)
}

fn find_metadata_item(ctx: &Ctx<'_>, state: &State) -> Result<(String, String), Fault> {
    let found = find(ctx, state)?.metadata.get_key_value(ctx.param("key"));
    let (key, value) = found.ok_or_else(|| Fault::not_found("Metadata item was not found"))?;
    Ok((key.clone(), value.clone()))
}

/// `GET /servers/{server_id}/metadata`.
pub fn metadata(ctx: &Ctx<'_>, state: &State) -> Result<Success<MetadataResponse>, Halt> {
    Ok(Success::new(MetadataResponse { metadata: find(ctx, state)?.metadata.clone() }))
}

/// `POST /servers/{server_id}/metadata`: on top of what is there.
pub fn add_metadata(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: SetMetadata,
) -> Result<Success<MetadataResponse>, Halt> {
    let metadata = change_metadata(ctx, state, |all| all.extend(body.metadata))?;
    Ok(Success::new(MetadataResponse { metadata }))
}

/// `PUT /servers/{server_id}/metadata`: instead of it.
pub fn set_metadata(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: SetMetadata,
) -> Result<Success<MetadataResponse>, Halt> {
    let metadata = change_metadata(ctx, state, |all| *all = body.metadata)?;
    Ok(Success::new(MetadataResponse { metadata }))
}

/// `GET /servers/{server_id}/metadata/{key}`.
pub fn metadata_item(ctx: &Ctx<'_>, state: &State) -> Result<Success<MetadataItemResponse>, Halt> {
    Ok(Success::new(MetadataItemResponse { meta: [find_metadata_item(ctx, state)?].into() }))
}

/// `PUT /servers/{server_id}/metadata/{key}`.
pub fn set_metadata_item(
    ctx: &Ctx<'_>,
    state: &mut State,
    SetMetadataItem { meta }: SetMetadataItem,
) -> Result<Success<MetadataItemResponse>, Halt> {
    if meta.len() != 1 || !meta.contains_key(ctx.param("key")) {
        return Err(Fault::bad_request("Request body and URI mismatch").into());
    }
    change_metadata(ctx, state, |all| all.extend(meta.clone()))?;
    Ok(Success::new(MetadataItemResponse { meta }))
}

/// `DELETE /servers/{server_id}/metadata/{key}`.
pub fn drop_metadata_item(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let (key, _) = find_metadata_item(ctx, state)?;
    change_metadata(ctx, state, |all| drop(all.remove(&key)))?;
    Ok(NoContent::EMPTY)
}

/// Replaces the tags of the server that the path names.
fn save_tags(ctx: &Ctx<'_>, state: &mut State, tags: Vec<String>) -> Result<(), Fault> {
    let s = find(ctx, state)?.to_change(ctx, rule::SERVER_TAGS_UPDATE)?;
    state.compute.save(Server { tags, updated: Timestamp::from(ctx.now), ..s });
    Ok(())
}

/// `GET /servers/{server_id}/tags`.
pub fn tags(ctx: &Ctx<'_>, state: &State) -> Result<Success<TagsResponse>, Halt> {
    Ok(Success::new(TagsResponse { tags: find(ctx, state)?.tags.clone() }))
}

/// `PUT /servers/{server_id}/tags`.
pub fn set_tags(
    ctx: &Ctx<'_>,
    state: &mut State,
    SetTags { tags }: SetTags,
) -> Result<Success<TagsResponse>, Halt> {
    save_tags(ctx, state, tags.clone())?;
    Ok(Success::new(TagsResponse { tags }))
}

/// `DELETE /servers/{server_id}/tags`.
pub fn drop_tags(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    save_tags(ctx, state, Vec::new())?;
    Ok(NoContent::EMPTY)
}

/// `GET /servers/{server_id}/tags/{tag}`.
pub fn tag(ctx: &Ctx<'_>, state: &State) -> Result<NoContent, Halt> {
    let s = find(ctx, state)?;
    let tag = ctx.param("tag");
    if !s.tags.iter().any(|t| t == tag) {
        return Err(Fault::not_found(format!("Server {} has no tag '{tag}'", s.id)).into());
    }
    Ok(NoContent::EMPTY)
}

/// `PUT /servers/{server_id}/tags/{tag}`. It has no bodies, and its status says whether the tag is new.
pub fn add_tag(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    if !ctx.is_from(26) {
        return Err(cloud_route::no_route());
    }

    let s = find(ctx, state)?;
    let tag = Tag::parse(&ctx.param("tag").into(), ctx.minor());
    let tag = tag.map_err(|invalid| input::refusal(invalid.within("tags")))?;
    if s.tags.contains(&tag) {
        return Ok(Answer::empty(204));
    }

    if s.tags.len() >= TAGS_MAX {
        let message = format!("The number of tags exceeded the per-server limit {TAGS_MAX}");
        return Err(Fault::bad_request(message).into());
    }

    let location = format!("{}/tags/{tag}", common::url(ctx, "servers", &s.id));
    let tags = [s.tags.clone(), vec![tag]].concat();
    save_tags(ctx, state, tags)?;
    Ok(Answer::empty(201).with("location", location))
}

/// `DELETE /servers/{server_id}/tags/{tag}`.
pub fn drop_tag(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    tag(ctx, state)?;
    let others = find(ctx, state)?.tags.iter().filter(|t| *t != ctx.param("tag")).cloned().collect();
    save_tags(ctx, state, others)?;
    Ok(NoContent::EMPTY)
}
