//! Calls of the volume service.

use crate::call::without_nulls;
use crate::resource::path_of;
use crate::{Api, Call};
use cloud_api::identity::Project;
use cloud_api::image::Image;
use cloud_api::volume::backups::Backup;
use cloud_api::volume::messages::Message;
use cloud_api::volume::quotas::{Limits, VolumeLimits};
use cloud_api::volume::snapshots::Snapshot;
use cloud_api::volume::types::VolumeType;
use cloud_api::volume::volumes::Volume;
use cloud_api::{Decode, IdOf, Json};
use http_core::Method;
use serde_json::json;
use std::collections::BTreeMap;

/// A volume to create.
#[derive(Default)]
pub struct VolumeSpec<'a> {
    pub name: &'a str,
    pub description: Option<&'a str>,
    pub size_gib: u64,
    /// A name or an id. Without one, it gets the type of its source, or the default.
    pub volume_type: Option<&'a str>,
    pub metadata: BTreeMap<&'a str, &'a str>,
    pub availability_zone: Option<&'a str>,
    /// The key of a saved volume, in place of a new one.
    pub sealed_key: Option<&'a str>,
    /// Without one, it is empty.
    pub source: Option<VolumeSource>,
}

/// What a new volume begins with.
pub enum VolumeSource {
    Image(IdOf<Image>),
    Snapshot(IdOf<Snapshot>),
    Backup(IdOf<Backup>),
}

impl VolumeSpec<'_> {
    fn fields(&self) -> Json {
        let mut fields = json!({
            "name": self.name, "description": self.description, "size": self.size_gib,
            "volume_type": self.volume_type, "metadata": self.metadata,
            "availability_zone": self.availability_zone, "loligo:sealed_key": self.sealed_key,
        });

        match &self.source {
            Some(VolumeSource::Image(id)) => fields["imageRef"] = id.as_str().into(),
            Some(VolumeSource::Snapshot(id)) => fields["snapshot_id"] = id.as_str().into(),
            Some(VolumeSource::Backup(id)) => fields["backup_id"] = id.as_str().into(),
            None => {}
        }
        without_nulls(fields)
    }
}

/// An action on a volume.
#[derive(Clone, Copy)]
pub enum VolumeAction<'a> {
    /// Grows it to so many GiB.
    Extend(i64),
    /// Gives it the content of its newest snapshot.
    Revert(&'a IdOf<Snapshot>),
    /// Sets its status, and does nothing else.
    ResetStatus(&'a str),
    /// Whether servers may boot from it.
    SetBootable(bool),
    /// Whether its next attachments can only read it.
    SetReadOnly(bool),
    /// Adds properties that an image would have given it.
    SetImageMetadata(&'a BTreeMap<&'a str, &'a str>),
    /// Removes one of those.
    UnsetImageMetadata(&'a str),
}

impl Api {
    /// Begins to make a volume.
    pub fn create_volume(&self, volume: &VolumeSpec<'_>) -> Call<'_, IdOf<Volume>> {
        self.create(volume.fields())
    }

    /// Begins a snapshot of a volume, also of one that is in use.
    pub fn create_snapshot(&self, volume: &IdOf<Volume>, name: &str) -> Call<'_, IdOf<Snapshot>> {
        self.create(json!({"name": name, "volume_id": volume.as_str(), "force": true}))
    }

    /// Deletes a snapshot even if an image or a server's snapshot consists of it. It is for administrators.
    pub fn force_delete_snapshot(&self, id: &IdOf<Snapshot>) -> Call<'_, ()> {
        self.prepare(Method::Post, &path_of(id, "/action"))
            .body(json!({"os-force_delete": {}}))
            .returning_nothing()
    }

    /// Begins a full backup of a volume, also of one that is in use.
    pub fn create_backup(&self, volume: &IdOf<Volume>, name: &str) -> Call<'_, IdOf<Backup>> {
        self.create(json!({"name": name, "volume_id": volume.as_str(), "force": true}))
    }

    /// Sets a backup's status, and changes nothing else. It is for administrators.
    pub fn reset_backup_status(&self, id: &IdOf<Backup>, status: &str) -> Call<'_, ()> {
        self.prepare(Method::Post, &path_of(id, "/action"))
            .body(json!({"os-reset_status": {"status": status}}))
            .returning_nothing()
    }

    /// Starts an action.
    pub fn act_on_volume(&self, id: &IdOf<Volume>, action: VolumeAction<'_>) -> Call<'_, ()> {
        let body = match action {
            VolumeAction::Extend(gib) => json!({"os-extend": {"new_size": gib}}),
            VolumeAction::Revert(snapshot) => json!({"revert": {"snapshot_id": snapshot.as_str()}}),
            VolumeAction::ResetStatus(status) => json!({"os-reset_status": {"status": status}}),
            VolumeAction::SetBootable(flag) => json!({"os-set_bootable": {"bootable": flag}}),
            VolumeAction::SetReadOnly(flag) => json!({"os-update_readonly_flag": {"readonly": flag}}),
            VolumeAction::UnsetImageMetadata(key) => json!({"os-unset_image_metadata": {"key": key}}),
            VolumeAction::SetImageMetadata(metadata) => {
                json!({"os-set_image_metadata": {"metadata": metadata}})
            }
        };
        self.prepare(Method::Post, &path_of(id, "/action")).body(body).returning_nothing()
    }

    /// Lets a project use a private volume type, or no longer.
    pub fn share_volume_type(
        &self,
        id: &IdOf<VolumeType>,
        project: &IdOf<Project>,
        is_shared: bool,
    ) -> Call<'_, ()> {
        let action = if is_shared { "addProjectAccess" } else { "removeProjectAccess" };
        let body = json!({action: {"project": project.as_str()}});
        self.prepare(Method::Post, &path_of(id, "/action")).body(body).returning_nothing()
    }

    /// The newest message about a volume, a snapshot or a backup.
    pub fn last_volume_message(&self, resource_id: &str) -> Call<'_, Option<Message>> {
        self.prepare(Method::Get, "/volume/v3/{project}/messages")
            .query(&[("limit", "1"), ("resource_uuid", resource_id)])
            .within("messages")
            .decoded_by(|json, minor| Ok(Vec::<Message>::decode(json, minor)?.into_iter().next()))
    }

    /// The type that the project's volumes get unless they name one.
    pub fn default_volume_type(&self) -> Call<'_, VolumeType> {
        self.show(&IdOf::<VolumeType>::from("default"))
    }

    /// The use and the limits of the session's project.
    pub fn volume_limits(&self) -> Call<'_, VolumeLimits> {
        self.prepare(Method::Get, "/volume/v3/{project}/limits")
            .within("limits")
            .decoded_by(|json, minor| Ok(Limits::decode(json, minor)?.absolute))
    }
}
