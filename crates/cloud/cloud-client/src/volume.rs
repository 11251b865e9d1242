//! Calls of the volume service.

use crate::resource::path_of;
use crate::{Api, Call};
use cloud_api::volume::views::{Message, Volume, VolumeLimits};
use cloud_api::{Decode, IdOf};
use http_core::Method;
use serde_json::json;
use std::collections::BTreeMap;

/// An action on a volume.
#[derive(Clone, Copy)]
pub enum VolumeAction<'a> {
    /// Grows it to so many GiB.
    Extend(i64),
    /// Sets its status, and does nothing else.
    ResetStatus(&'a str),
    /// Lets servers boot from it.
    SetBootable,
    /// Adds properties that an image would have given it.
    SetImageMetadata(&'a BTreeMap<&'a str, &'a str>),
}

impl Api {
    /// Starts an action.
    pub fn act_on_volume(&self, id: &IdOf<Volume>, action: VolumeAction<'_>) -> Call<'_, ()> {
        let body = match action {
            VolumeAction::Extend(gib) => json!({"os-extend": {"new_size": gib}}),
            VolumeAction::ResetStatus(status) => json!({"os-reset_status": {"status": status}}),
            VolumeAction::SetBootable => json!({"os-set_bootable": {"bootable": true}}),
            VolumeAction::SetImageMetadata(metadata) => {
                json!({"os-set_image_metadata": {"metadata": metadata}})
            }
        };
        self.prepare(Method::Post, &path_of(id, "/action")).body(body).returning_nothing()
    }

    /// The newest message about a volume, a snapshot or a backup.
    pub fn last_volume_message(&self, resource_id: &str) -> Call<'_, Option<Message>> {
        self.prepare(Method::Get, "/volume/v3/{project}/messages")
            .query(&[("limit", "1"), ("resource_uuid", resource_id)])
            .within("messages")
            .decoded_by(|json, minor| Ok(Vec::<Message>::decode(json, minor)?.into_iter().next()))
    }

    /// The use and the limits of the session's project.
    pub fn volume_limits(&self) -> Call<'_, VolumeLimits> {
        self.prepare(Method::Get, "/volume/v3/{project}/limits")
            .within("limits")
            .decoded_by(|json, minor| VolumeLimits::field(json, "absolute", minor))
    }
}
