//! How lists of volumes and the like are sorted.

use super::groups::{Group, GroupSnapshot, GroupType};
use super::rows::{Attachment, Backup, Qos, Snapshot, Transfer, Volume, VolumeType};
use crate::list::{Key, Listed};
use crate::timestamp::Timestamp;

fn time(t: Option<Timestamp>) -> Key {
    t.map_or(Key::Nothing, |t| t.as_micros().into())
}

impl Listed for Volume {
    const SORT_KEYS: &'static [&'static str] = &[
        "id",
        "status",
        "size",
        "availability_zone",
        "name",
        "display_name",
        "created_at",
        "updated_at",
        "bootable",
    ];

    fn id(&self) -> &str {
        &self.id
    }

    fn sort_key(&self, name: &str) -> Key {
        match name {
            "status" => self.status.word().into(),
            "size" => self.size.into(),
            "name" | "display_name" => (&self.name).into(),
            "created_at" => self.created.as_micros().into(),
            "updated_at" => time(self.updated),
            "bootable" => u64::from(self.bootable).into(),
            "availability_zone" => Key::Nothing,
            _ => self.id.as_str().into(),
        }
    }
}

impl Listed for Snapshot {
    const SORT_KEYS: &'static [&'static str] =
        &["id", "status", "volume_id", "volume_size", "name", "display_name", "created_at", "updated_at"];

    fn id(&self) -> &str {
        &self.id
    }

    fn sort_key(&self, name: &str) -> Key {
        match name {
            "status" => self.status.word().into(),
            "volume_id" => self.volume.as_str().into(),
            "volume_size" => self.size.into(),
            "name" | "display_name" => (&self.name).into(),
            "created_at" => self.created.as_micros().into(),
            "updated_at" => time(self.updated),
            _ => self.id.as_str().into(),
        }
    }
}

impl Listed for Backup {
    const SORT_KEYS: &'static [&'static str] = &[
        "id",
        "status",
        "volume_id",
        "size",
        "name",
        "display_name",
        "created_at",
        "updated_at",
        "data_timestamp",
    ];

    fn id(&self) -> &str {
        &self.id
    }

    fn sort_key(&self, name: &str) -> Key {
        match name {
            "status" => self.status.word().into(),
            "volume_id" => self.volume.as_str().into(),
            "size" => self.size.into(),
            "name" | "display_name" => (&self.name).into(),
            "created_at" | "data_timestamp" => self.created.as_micros().into(),
            "updated_at" => time(self.updated),
            _ => self.id.as_str().into(),
        }
    }
}

impl Listed for Attachment {
    const SORT_KEYS: &'static [&'static str] = &["id", "status", "attach_status", "volume_id", "created_at"];

    fn id(&self) -> &str {
        &self.id
    }

    fn sort_key(&self, name: &str) -> Key {
        match name {
            "id" => self.id.as_str().into(),
            "status" | "attach_status" => self.status.word().into(),
            "volume_id" => self.volume.as_str().into(),
            _ => self.created.as_micros().into(),
        }
    }
}

impl Listed for Transfer {
    const SORT_KEYS: &'static [&'static str] = &["id", "name", "created_at", "updated_at"];

    fn id(&self) -> &str {
        &self.id
    }

    fn sort_key(&self, name: &str) -> Key {
        match name {
            "id" => self.id.as_str().into(),
            "name" => (&self.name).into(),
            _ => self.created.as_micros().into(),
        }
    }
}

impl Listed for VolumeType {
    const SORT_KEYS: &'static [&'static str] = &["id", "name", "created_at", "updated_at"];

    fn id(&self) -> &str {
        &self.id
    }

    fn sort_key(&self, name: &str) -> Key {
        match name {
            "id" => self.id.as_str().into(),
            "name" => self.name.as_str().into(),
            _ => self.created.as_micros().into(),
        }
    }
}

impl Listed for Qos {
    const SORT_KEYS: &'static [&'static str] = &["id", "name", "created_at"];

    fn id(&self) -> &str {
        &self.id
    }

    fn sort_key(&self, name: &str) -> Key {
        match name {
            "id" => self.id.as_str().into(),
            "name" => self.name.as_str().into(),
            // They have no time, so the ids decide.
            _ => Key::Nothing,
        }
    }
}

impl Listed for Group {
    const SORT_KEYS: &'static [&'static str] = &["id", "name", "status", "created_at"];

    fn id(&self) -> &str {
        &self.id
    }

    fn sort_key(&self, name: &str) -> Key {
        match name {
            "id" => self.id.as_str().into(),
            "name" => (&self.name).into(),
            "status" => self.status.word().into(),
            _ => self.created.as_micros().into(),
        }
    }
}

impl Listed for GroupSnapshot {
    const SORT_KEYS: &'static [&'static str] = &["id", "name", "status", "created_at"];

    fn id(&self) -> &str {
        &self.id
    }

    fn sort_key(&self, name: &str) -> Key {
        match name {
            "id" => self.id.as_str().into(),
            "name" => (&self.name).into(),
            "status" => self.status.word().into(),
            _ => self.created.as_micros().into(),
        }
    }
}

impl Listed for GroupType {
    const SORT_KEYS: &'static [&'static str] = &["id", "name", "created_at"];

    fn id(&self) -> &str {
        &self.id
    }

    fn sort_key(&self, name: &str) -> Key {
        match name {
            "id" => self.id.as_str().into(),
            "name" => self.name.as_str().into(),
            _ => self.created.as_micros().into(),
        }
    }
}
