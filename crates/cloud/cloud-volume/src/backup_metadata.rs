//! What a backup keeps of its volume beside the bytes, in the JSON of Cinder's backup drivers.

use cloud_state::volume::{Backup, Metadata, Volume};
use serde::Deserialize;
use serde_json::json;

/// The name of a restore's new volume begins so, unless the request gives one.
pub const NAME_PREFIX: &str = "restore_backup_";
/// The key by which a volume's metadata name the backup that it was restored from.
const SOURCE_KEY: &str = "src_backup_id";

#[derive(Default, Deserialize)]
struct Saved {
    #[serde(default, rename = "volume-base-metadata")]
    naming: Naming,
    #[serde(default, rename = "volume-metadata")]
    metadata: Metadata,
}

#[derive(Default, Deserialize)]
struct Naming {
    display_name: Option<String>,
    display_description: Option<String>,
}

pub fn save(v: &Volume) -> String {
    let base =
        json!({"id": v.id, "size": v.size, "display_name": v.name, "display_description": v.description});
    json!({
        "version": 2, "volume-base-metadata": base, "volume-metadata": v.metadata,
        "volume-glance-metadata": v.image_metadata,
    })
    .to_string()
}

/// Gives a restored volume what was saved. As in Cinder, it keeps each part of which the backup has nothing.
pub fn restore(backup: &Backup, v: &mut Volume) {
    // The record of an imported backup has no such text.
    let Saved { naming, metadata } = serde_json::from_str(&backup.meta).unwrap_or_default();

    let has_own_name = v.name.as_ref().is_some_and(|name| !name.is_empty() && !name.starts_with(NAME_PREFIX));
    if !has_own_name && naming.display_name.as_ref().is_some_and(|name| !name.is_empty()) {
        v.name = naming.display_name;
        v.description = naming.display_description;
    }

    if !metadata.is_empty() {
        v.metadata = metadata;
    }
    if backup.volume != v.id || v.metadata.contains_key(SOURCE_KEY) {
        v.metadata.insert(SOURCE_KEY.to_owned(), backup.id.clone());
    }

    // These say how the content boots.
    if !backup.image_metadata.is_empty() {
        v.image_metadata.clone_from(&backup.image_metadata);
        v.bootable = true;
    }
}
