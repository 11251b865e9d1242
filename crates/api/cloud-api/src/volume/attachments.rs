//! Attachments of volumes.

use super::Reference;
use super::fields::Connector;
use super::volumes::Volume;
use crate::{Enveloped, Flatten, IdOf, Json, Late, Link, Nullable, Omit, Text, request, response};

request! {
    /// `POST /attachments`.
    pub struct NewAttachment: Open {
        volume_uuid: Late<Reference>,
        instance_uuid: Late<Option<Reference>>,
        /// Before 3.54 it has no effect.
        mode: Late<Option<Text<1, 10>>>,
        /// Without one, the volume is only reserved.
        connector: Late<Connector>,
    }

    /// `PUT /attachments/{attachment_id}`.
    pub struct AttachmentUpdate: Open {
        connector: Late<Connector>,
    }

    /// `POST /attachments/{attachment_id}/action`.
    pub struct AttachmentAction: Open {
        complete: Nullable<Json> as "os-complete",
    }
}

impl Enveloped for NewAttachment {
    const KEY: &str = "attachment";
}

impl Enveloped for AttachmentUpdate {
    const KEY: &str = "attachment";
}

response! {
    pub struct AttachmentResponse {
        attachment: AttachmentDetails,
    }

    /// A page of `GET /attachments`, or what a volume still has after a deletion.
    pub struct AttachmentSummaries {
        attachments: Vec<AttachmentSummary>,
        links: Omit<Vec<Link>> as "attachments_links",
        count: Omit<u64> where 45..,
    }

    /// A page of `GET /attachments/detail`.
    pub struct Attachments {
        attachments: Vec<AttachmentDetails>,
        links: Omit<Vec<Link>> as "attachments_links",
        count: Omit<u64> where 45..,
    }

    pub struct AttachmentSummary {
        id: String,
        status: String,
        instance: Option<String>,
        volume_id: IdOf<Volume>,
    }

    /// Empty text, and the word `null`, stand for what is not there.
    pub struct AttachmentDetails {
        summary: Flatten<AttachmentSummary>,
        attached_at: String,
        detached_at: String,
        attach_mode: String,
        /// What a host needs to open the volume, by RBD or iSCSI.
        connection_info: Json,
    }
}
