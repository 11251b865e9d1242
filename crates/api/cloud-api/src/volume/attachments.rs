//! Attachments of volumes.

use super::volumes::Volume;
use crate::{Flatten, IdOf, Json, Link, Omit, response};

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
