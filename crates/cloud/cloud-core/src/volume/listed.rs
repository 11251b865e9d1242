//! How lists of volumes and the like are sorted.

use super::rows::{Attachment, Backup, Snapshot, Transfer, Volume, VolumeType};
use crate::list::{Key, Listed};
use crate::when::When;

fn time(t: Option<When>) -> Key {
    t.map_or(Key::Nothing, |t| t.as_micros().into())
}
impl Listed for Volume {
    const SORT_KEYS: &'static [&'static str] =
        &["id", "status", "size", "availability_zone", "name", "created_at", "updated_at", "bootable"];
    fn id(&self) -> &str {
        &self.id
    }
    fn sort_key(&self, name: &str) -> Key {
        match name {
            "status" => self.status.word().into(),
            "size" => self.size.into(),
            "name" => (&self.name).into(),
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
        &["id", "status", "volume_id", "volume_size", "name", "created_at", "updated_at"];
    fn id(&self) -> &str {
        &self.id
    }
    fn sort_key(&self, name: &str) -> Key {
        match name {
            "status" => self.status.word().into(),
            "volume_id" => self.volume.as_str().into(),
            "volume_size" => self.size.into(),
            "name" => (&self.name).into(),
            "created_at" => self.created.as_micros().into(),
            "updated_at" => time(self.updated),
            _ => self.id.as_str().into(),
        }
    }
}
impl Listed for Backup {
    const SORT_KEYS: &'static [&'static str] =
        &["id", "status", "volume_id", "size", "name", "created_at", "updated_at"];
    fn id(&self) -> &str {
        &self.id
    }
    fn sort_key(&self, name: &str) -> Key {
        match name {
            "status" => self.status.word().into(),
            "volume_id" => self.volume.as_str().into(),
            "size" => self.size.into(),
            "name" => (&self.name).into(),
            "created_at" => self.created.as_micros().into(),
            "updated_at" => time(self.updated),
            _ => self.id.as_str().into(),
        }
    }
}
impl Listed for Attachment {
    const SORT_KEYS: &'static [&'static str] = &["id", "created_at"];
    fn id(&self) -> &str {
        &self.id
    }
    fn sort_key(&self, name: &str) -> Key {
        if name == "id" { self.id.as_str().into() } else { self.created.as_micros().into() }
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
