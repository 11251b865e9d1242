//! `/servers/{server_id}/os-volume_attachments`.

use super::fields::Name;
use super::servers::Server;
use crate::volume::volumes::Volume;
use crate::{Enveloped, Flag, IdOf, Late, Omit, Text, request, response};

request! {
    /// The volume to attach.
    pub struct NewVolumeAttachment: Closed {
        volume_id: Late<Name> as "volumeId",
        /// A hint: the guest's names follow the bus.
        device: Late<Option<Text<0, 255>>>,
        tag: Late<Option<Text<1, 60>>> where 49..,
        delete_on_termination: Late<Option<Flag>> where 79..,
    }
}

impl Enveloped for NewVolumeAttachment {
    const KEY: &str = "volumeAttachment";
}

response! {
    pub struct VolumeAttachmentResponse {
        attachment: VolumeAttachment as "volumeAttachment",
    }

    pub struct VolumeAttachments {
        attachments: Vec<VolumeAttachment> as "volumeAttachments",
    }

    /// A volume of a server.
    pub struct VolumeAttachment: Decode {
        volume_id: IdOf<Volume> as "volumeId",
        server_id: IdOf<Server> as "serverId",
        device: String,
        /// From 2.89 only the response to the creation has it, and that lacks the last two fields.
        id: Omit<IdOf<Volume>>,
        tag: Option<String> where 70..,
        delete_on_termination: bool where 79..,
        attachment_id: Omit<String> where 89..,
        bdm_uuid: Omit<String> where 89..,
    }
}
