//! The service itself: versions, zones, extensions.

use crate::policy as rule;
use cloud_api::volume::services::{
    MediaType, ResourceFilterList, ResourceFilters, VersionLink, VolumeExtension, VolumeExtensions,
    VolumeVersion, VolumeVersions,
};
use cloud_api::volume::volumes::ClusterList;
use cloud_api::volume::volumes::{Zone, ZoneState, Zones};
use cloud_api::{Response, Success};
use cloud_route::Either;
use cloud_state::{Ctx, Halt, State};
use std::collections::BTreeMap;

fn all_versions(ctx: &Ctx<'_>) -> VolumeVersions {
    let manual = VersionLink {
        rel: "describedby".into(),
        media_type: Some("text/html".into()),
        href: "https://docs.openstack.org/".into(),
    };
    let itself = VersionLink { rel: "self".into(), media_type: None, href: format!("{}/v3/", ctx.root) };
    let json = MediaType {
        base: "application/json".into(),
        media_type: "application/vnd.openstack.volume+json;version=3".into(),
    };

    let version = VolumeVersion {
        id: "v3.0".into(),
        status: "CURRENT".into(),
        version: "3.70".into(),
        min_version: "3.0".into(),
        updated: "2022-08-31T00:00:00Z".into(),
        links: vec![manual, itself],
        media_types: vec![json],
    };
    VolumeVersions { versions: vec![version] }
}

/// `GET /`.
pub fn versions(ctx: &Ctx<'_>, _: &State) -> Result<Response<300, VolumeVersions>, Halt> {
    Ok(Response::new(all_versions(ctx)))
}

/// `GET /v3/`.
pub fn version(ctx: &Ctx<'_>, _: &State) -> Result<Either<Success<VolumeVersions>, Response<302, ()>>, Halt> {
    if !ctx.request.path.ends_with('/') {
        return Ok(Either::Right(Response::EMPTY.at(format!("{}/v3/", ctx.root))));
    }
    Ok(Either::Left(Success::new(all_versions(ctx))))
}

/// `GET /v3/{project_id}/os-availability-zone`.
pub fn zones(_: &Ctx<'_>, state: &State) -> Result<Success<Zones>, Halt> {
    let mut zones = BTreeMap::<&str, bool>::new();
    for backend in state.storage().backends.values() {
        *zones.entry(backend.zone()).or_default() |= backend.disabled.is_none();
    }

    let zone =
        |(name, available): (&str, bool)| Zone { name: name.to_owned(), state: ZoneState { available } };
    Ok(Success::new(Zones { zones: zones.into_iter().map(zone).collect() }))
}

/// `GET /v3/{project_id}/extensions`: those that clients look for.
pub fn extensions(_: &Ctx<'_>, _: &State) -> Result<Success<VolumeExtensions>, Halt> {
    const ALL: &[(&str, &str, &str)] = &[
        ("VolumeImageMetadata", "os-vol-image-meta", "Volumes show what their images were."),
        ("UsedLimits", "os-used-limits", "Limits show what is used."),
        ("Quotas", "os-quota-sets", "Limits of projects."),
        ("VolumeTransfer", "os-volume-transfer", "Volumes go to other projects."),
        ("VolumeManage", "os-volume-manage", "Images of a backend become volumes."),
        ("VolumeUnmanage", "os-volume-unmanage", "Volumes go, and their images stay."),
        ("SnapshotManage", "os-snapshot-manage", "Snapshots of those images become the volumes'."),
        ("SnapshotUnmanage", "os-snapshot-unmanage", "Snapshots go, and stay in their images."),
        ("Backups", "backups", "Backups of volumes."),
        ("VolumeTypeAccess", "os-volume-type-access", "Types for some projects only."),
        ("Hosts", "os-hosts", "Backends, and what projects have on them."),
        ("Services", "os-services", "Backends are enabled and disabled."),
        ("ExtendedServices", "os-extended-services", "Services show why they are disabled."),
        ("Capabilities", "capabilities", "What a backend can do."),
        ("Scheduler_stats", "scheduler-stats", "Pools, and their capacity."),
        ("AvailabilityZones", "os-availability-zone", "The zones of volumes."),
        ("AdminActions", "os-admin-actions", "Administrators reset, migrate and delete by force."),
        ("VolumeActions", "os-volume-actions", "Volumes are attached, extended, retyped and reimaged."),
        ("SnapshotActions", "os-snapshot-actions", "Owners report the progress of snapshots."),
        ("Quota_classes", "os-quota-class-sets", "Default limits."),
        ("Qos_specs_manage", "qos-specs", "Limits of speed."),
        ("TypesManage", "os-types-manage", "Types are made, changed and deleted."),
        ("TypesExtraSpecs", "os-types-extra-specs", "What types ask of backends."),
        ("VolumeTypeEncryption", "encryption", "Encrypted types."),
        ("VolumeEncryptionMetadata", "os-volume-encryption-metadata", "How a volume is encrypted."),
        ("VolumeHostAttribute", "os-vol-host-attr", "Volumes show their backends."),
        ("VolumeMigStatusAttribute", "os-vol-mig-status-attr", "Volumes show their migrations."),
        ("VolumeTenantAttribute", "os-vol-tenant-attr", "Volumes show their projects."),
        (
            "ExtendedSnapshotAttributes",
            "os-extended-snapshot-attributes",
            "Snapshots show project and progress.",
        ),
    ];

    let one = |&(name, alias, description): &(&str, &str, &str)| VolumeExtension {
        name: name.to_owned(),
        alias: alias.to_owned(),
        description: description.to_owned(),
        updated: "2013-10-03T00:00:00+00:00".to_owned(),
        links: Vec::new(),
    };
    Ok(Success::new(VolumeExtensions { extensions: ALL.iter().map(one).collect() }))
}

/// `GET /v3/{project_id}/resource_filters`.
pub fn filters(ctx: &Ctx<'_>, _: &State) -> Result<Success<ResourceFilterList>, Halt> {
    const ALL: &[(&str, &str)] = &[
        (
            "volume",
            "name status metadata bootable availability_zone size created_at updated_at consumes_quota group_id",
        ),
        ("backup", "name status volume_id"),
        ("snapshot", "name status volume_id metadata availability_zone consumes_quota"),
        ("group", "name"),
        ("group_snapshot", "name status group_id"),
        ("attachment", "volume_id status instance_id attach_status"),
        ("message", "resource_uuid resource_type event_id request_id message_level"),
        ("pool", "name volume_type"),
        ("volume_type", "is_public extra_specs"),
    ];

    let wanted = ctx.request.query("resource").filter(|r| !r.is_empty());
    let all = ALL.iter().filter(|(resource, _)| wanted.as_deref().is_none_or(|w| w == *resource));
    let all = all.map(|&(resource, keys)| ResourceFilters {
        resource: resource.to_owned(),
        filters: keys.split(' ').map(str::to_owned).collect(),
    });
    Ok(Success::new(ResourceFilterList { resource_filters: all.collect() }))
}

/// `GET /v3/{project_id}/clusters`, with or without `/detail`. Each backend is a service of its own.
pub fn clusters(ctx: &Ctx<'_>, _: &State) -> Result<Success<ClusterList>, Halt> {
    rule::CLUSTERS_GET_ALL.check(ctx)?;
    Ok(Success::new(ClusterList { clusters: Vec::new() }))
}
