//! Cinder's records. `rbd` says where the importer has found the data.

use crate::compute::{check_server_is_absent, note_machine_type};
use crate::record::{Import, Record, check_new, need, refuse};
use cloud_state::State;
use cloud_state::volume::{
    Attachment, AttachmentStatus, Backup, CopyStatus, Placement, Qos, Quota, Sharing, Snapshot, Status,
    TypesBy, Volume, VolumeType, VolumesBy,
};
use cloud_volume::identity;
use http_core::Fault;

/// Without `project_id` they are the defaults.
pub fn quota(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let is_counted = |name: &str| {
        // These three are also counted for each type, as `volumes_TYPE`.
        matches!(name.split('_').next(), Some("volumes" | "snapshots" | "gigabytes"))
            || matches!(name, "backups" | "backup_gigabytes" | "per_volume_gigabytes" | "groups")
    };

    let project = r.nonempty("project_id").unwrap_or_else(|| "class/default".to_owned());
    import.state.volume.quotas.put(Quota { project, limits: r.limits(is_counted) });
    Ok(())
}

pub fn qos_specs(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let qos = &mut import.state.volume.qos;
    let id = r.uuid("id")?;
    check_new(qos, &id)?;
    qos.put(Qos { id, name: r.text("name"), consumer: r.text("consumer"), specs: r.pairs("specs") });
    Ok(())
}

pub fn volume_type(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    if r.flag("encrypted", false) {
        return refuse("It encrypts with keys in Barbican. Make an encrypted type here.");
    }

    let all = &mut import.state.volume;
    let row = VolumeType {
        id: r.uuid("id")?,
        name: r.text("name"),
        description: r.nullable("description"),
        is_public: r.flag("os-volume-type-access:is_public", true),
        projects: r.texts("projects"),
        specs: r.pairs("extra_specs"),
        qos: r.nonempty("qos_specs_id"),
        created: r.created()?,
    };
    check_new(&all.types, &row.id)?;
    row.qos.as_deref().map(|id| need(&all.qos, "QoS specs", id)).transpose()?;

    let own = all.types.by(TypesBy::Name(&row.name)).next().map(|own| own.id.clone());
    if let Some(own) = own {
        let is_used = all.volumes.totals(VolumesBy::Type(&own)).count > 0
            || all.encryption_specs.get(&own).is_some()
            || all.default_types.iter().any(|default| default.volume_type == own)
            || all.groups.iter().any(|group| group.volume_types.contains(&own));
        if is_used {
            return refuse("This cloud uses a type with its name. Rename one of them.");
        }
        all.types.remove(&own);
    }

    let is_served = |name: &&String| all.storage().backends.values().any(|b| b.volume_backend_name == **name);
    let note = row.specs.get("volume_backend_name").filter(|name| !is_served(name)).map(|name| {
        format!(
            "No backend here has the volume_backend_name {name}, so no new volume gets this type. Add one."
        )
    });

    let default = (r.flag("is_default", false) && row.name != "__DEFAULT__")
        .then(|| "It was the default, which is __DEFAULT__ here. Give that its specs.".to_owned());
    all.types.put(row);
    note.into_iter().chain(default).for_each(|note| import.note(note));
    Ok(())
}

fn check_status(r: Record<'_>, settled: &[&str]) -> Result<(), Fault> {
    match r.str("status") {
        status if settled.contains(&status) => Ok(()),
        status => refuse(format!("It is {status:.30}. Let that end, reset its state, or delete it.")),
    }
}

fn note_zone(import: &mut Import<'_>, r: Record<'_>) {
    if r.str("availability_zone") != "nova" {
        import.note_lost(r, "availability_zone", "All storage here is in the zone nova.");
    }
}

/// Refuses a volume that has come before, if its data is in another image now.
pub fn check_same_image(state: &State, r: Record<'_>) -> Result<(), Fault> {
    let all = &state.volume;
    let Some(volume) = all.volumes.get(r.str("id")) else { return Ok(()) };
    let Some(backend) = all.backend(&volume.placement) else { return Ok(()) };
    let image = volume.placement.image.clone().unwrap_or_else(|| format!("volume-{}", volume.id));

    let Some(source) = all.storage().backends.get(r.at("rbd").str("backend")) else { return Ok(()) };
    if source.pool.is_same(&backend.pool) && r.at("rbd").str("image") == image {
        return Ok(());
    }
    refuse(format!(
        "A volume with its id has come, with another image: {image} of the backend {}. Do not use that one.",
        backend.name
    ))
}

/// It keeps its attachments although their servers may not come: their guests still write to it.
pub fn volume(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    // Nova leaves the volumes of a shelved server reserved. Without a server, an attachment is in progress.
    let is_shelved = r.str("status") == "reserved" && r.list("attachments").next().is_some();
    if !is_shelved {
        check_status(r, &["available", "in-use", "awaiting-transfer"])?;
    }
    if r.flag("encrypted", false) {
        return refuse("Its key is in Barbican. Retype it to a plain type, and to an encrypted one here.");
    }
    if matches!(r.str("migration_status"), "starting" | "migrating" | "completing") {
        return refuse("It is migrating. Let that end.");
    }

    let id = r.uuid("id")?;
    check_new(&import.state.volume.volumes, &id)?;
    for attachment in r.list("attachments") {
        check_server_is_absent(import.state, attachment.str("server_id"))?;
    }

    let all = &mut import.state.volume;
    let project = r.text("os-vol-tenant-attr:tenant_id");
    let Some(backend) = all.storage().backends.get(r.at("rbd").str("backend")) else {
        let at = r.str("os-vol-host-attr:host");
        return refuse(format!(
            "No backend here has its image. Add the pool of {at:.100}, or retype it to RBD."
        ));
    };
    let image = r.at("rbd").nonempty("image").filter(|image| *image != format!("volume-{id}"));
    let at = backend.pool.locate(image.clone().unwrap_or_else(|| format!("volume-{id}")));
    let placement = Placement { backend: Some(backend.name.clone()), image };

    // Deleting one of two volumes of an image would take the other's data.
    if let Some(other) = identity::volume_at(all, &at) {
        return refuse(format!("Its image is that of volume {}.", other.id));
    }
    if identity::discard_at(all, &at).is_some() {
        return refuse(
            "A volume has moved away from an image of its name, which is being removed. Let that end.",
        );
    }

    let volume_type = all
        .types
        .get(r.str("volume_type"))
        .or_else(|| all.types.by(TypesBy::Name(r.str("volume_type"))).next());
    let volume_type = volume_type
        .map_or_else(|| refuse(format!("Its type {:.64} has not come.", r.str("volume_type"))), Ok)?
        .id
        .clone();
    let created = r.created()?;
    let mut metadata = r.pairs("metadata");
    let own_metadata =
        ["readonly", "attached_mode"].iter().filter_map(|key| metadata.remove_entry(*key)).collect();
    let mut row = Volume {
        id: id.clone(),
        project: project.clone(),
        user: r.text("user_id"),
        name: r.nullable("name"),
        description: r.nullable("description"),
        size: r.parse::<u32>("size")?.into(),
        status: Status::Available,
        task: None,
        since: created,
        why: None,
        volume_type_id: volume_type,
        placement,
        snapshot: r.nonempty("snapshot_id"),
        source: r.nonempty("source_volid"),
        bootable: r.flag("bootable", false),
        multiattach: r.flag("multiattach", false),
        metadata,
        own_metadata,
        image_metadata: r.pairs("volume_image_metadata"),
        encryption: None,
        group: None,
        is_tagged: false,
        found_id: None,
        undo_snapshot: None,
        created,
        updated: r.time("updated_at")?,
    };
    for a in r.list("attachments") {
        let server = a.nonempty("server_id");
        let attached = a.time("attached_at")?;
        row.status = Status::InUse;
        check_new(&all.attachments, a.str("attachment_id"))?;
        all.attachments.put(Attachment {
            id: a.uuid("attachment_id")?,
            volume: id.clone(),
            project: project.clone(),
            is_kept: server.is_some(),
            server,
            host: a.nullable("host_name"),
            device: a.nullable("device"),
            status: AttachmentStatus::Attached,
            mode: Some(if row.is_read_only() { "ro" } else { "rw" }.to_owned()),
            attached,
            created: attached.unwrap_or(created),
        });
    }
    // Cinder has taken the image's lock off already.
    if row.multiattach {
        all.sharing.put(Sharing { volume: id, is_applied: true });
    }
    all.save(row);
    if r.str("status") == "awaiting-transfer" {
        import.note("Its transfer does not come. Offer it again here.");
    }
    note_zone(import, r);
    note_machine_type(import, r.at("volume_image_metadata").str("hw_machine_type"));
    Ok(())
}

pub fn snapshot(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    check_status(r, &["available"])?;
    let all = &mut import.state.volume;
    let created = r.created()?;
    let volume = need(&all.volumes, "volume", r.str("volume_id"))?;
    let row = Snapshot {
        former_boot: None,
        id: r.uuid("id")?,
        volume: volume.id.clone(),
        project: r.nonempty("os-extended-snapshot-attributes:project_id").unwrap_or(volume.project.clone()),
        user: r.nonempty("user_id").unwrap_or(volume.user.clone()),
        name: r.nullable("name"),
        description: r.nullable("description"),
        size: r.parse::<u32>("size")?.into(),
        volume_type_id: volume.volume_type_id.clone(),
        status: CopyStatus::Available,
        since: created,
        why: None,
        is_busy: false,
        metadata: r.pairs("metadata"),
        progress: "100%".to_owned(),
        found_as: None,
        group_snapshot: None,
        created,
        updated: r.time("updated_at")?,
    };

    check_new(&all.snapshots, &row.id)?;
    all.save(row);
    Ok(())
}

/// `exported` is its exported record.
pub fn backup(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    check_status(r, &["available"])?;
    let all = &mut import.state.volume;
    let created = r.created()?;
    let exported = r.at("exported");
    if exported.nonempty("encryption_key_id").is_some() {
        return refuse("Its key is in Barbican. Restore it at the source.");
    }

    let Some(rbd) = r.at("rbd").present() else {
        return refuse(
            "The pool of backups has no snapshot of it. Restore it at the source, and back that up here.",
        );
    };

    let volume = r.uuid("volume_id")?;
    let base = rbd.text("image");
    let has_base = |id: &String| all.backups.get(id).is_some_and(|parent| parent.base == base);
    let row = Backup {
        id: r.uuid("id")?,
        project: exported.text("project_id"),
        user: exported.text("user_id"),
        name: r.nullable("name"),
        description: r.nullable("description"),
        size: r.parse::<u32>("size")?.into(),
        status: CopyStatus::Available,
        since: created,
        why: None,
        is_busy: false,
        parent: exported.nonempty("parent_id").filter(has_base),
        snapshot: r.nonempty("snapshot_id"),
        mark: rbd.text("snapshot"),
        metadata: r.pairs("metadata"),
        meta: String::new(),
        image_metadata: all.volumes.get(&volume).map(|v| v.image_metadata.clone()).unwrap_or_default(),
        encryption: None,
        created,
        updated: r.time("updated_at")?,
        volume,
        base,
    };

    check_new(&all.backups, &row.id)?;
    all.save(row);
    note_zone(import, r);
    Ok(())
}
