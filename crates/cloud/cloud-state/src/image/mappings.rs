//! The volumes that an image lists in its properties, as Nova's images of volume-backed servers do.
//!
//! The owner of an image can change its properties. So whatever they name needs a check of its own.

use super::rows::Image;
use serde_json::{Map, Value};

/// The property that lists the volumes of an image, as JSON.
pub const MAPPING: &str = "block_device_mapping";
/// The property that says that [`MAPPING`] has today's form.
pub const MAPPING_IS_V2: &str = "bdm_v2";

/// One volume in [`MAPPING`], with the fields of Nova's database.
pub type VolumeMapping = Map<String, Value>;

impl Image {
    /// The volumes that a server gets with this image.
    pub fn volume_mappings(&self) -> Vec<VolumeMapping> {
        if !self.properties.contains_key(MAPPING_IS_V2) {
            return Vec::new();
        }

        let text = self.properties.get(MAPPING).and_then(Value::as_str).unwrap_or_default();
        let mut mappings: Vec<VolumeMapping> = serde_json::from_str(text).unwrap_or_default();
        mappings.retain(|mapping| {
            mapping.get("destination_type").is_some_and(|to| to == "volume")
                && mapping.get("no_device").is_none_or(|no| no != true)
        });
        mappings
    }

    /// The ids of the volume snapshots that it names, each once.
    pub fn snapshots(&self) -> Vec<String> {
        let mut ids = Vec::new();
        for mapping in self.volume_mappings() {
            if let Some(Value::String(id)) = mapping.get("snapshot_id")
                && !ids.contains(id)
            {
                ids.push(id.clone());
            }
        }
        ids
    }
}
