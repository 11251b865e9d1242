//! What our own clients read of the image service's responses.

use crate::identity::views::Project;
use crate::volume::views::Snapshot;
use crate::{Decode, IdOf, Json, Lenient, view};

view! {
    pub struct Image {
        id: IdOf<Image>,
        name: Lenient<String>,
        status: Lenient<String>,
        owner: Lenient<IdOf<Project>>,
        visibility: Lenient<String>,
        disk_format: Lenient<String>,
        size: Lenient<Option<u64>>,
        virtual_size: Lenient<Option<u64>>,
        checksum: Lenient<String>,
        created_at: Lenient<String>,
        /// The property [`Image::SCHEDULE_PROPERTY`].
        schedule: Lenient<String> as "loligo_schedule",
        /// JSON within a text. [`Image::snapshots`] reads it.
        block_device_mapping: Lenient<String>,
    }
}

impl Image {
    /// The property of a server's image that names the schedule which took it.
    pub const SCHEDULE_PROPERTY: &str = "loligo_schedule";

    /// The snapshots of volumes that a server's image consists of. Its owner can write any text here.
    pub fn snapshots(&self) -> Vec<IdOf<Snapshot>> {
        let disks: Vec<Json> = serde_json::from_str(&self.block_device_mapping).unwrap_or_default();
        disks.iter().filter_map(|disk| IdOf::<Snapshot>::field(disk, "snapshot_id", 0).ok()).collect()
    }
}
