//! The sort keys of servers and flavors.

use super::rows::Flavor;
use super::server::Server;
use crate::list::{Key, Listed};
use crate::timestamp::Timestamp;

impl Listed for Server {
    const SORT_KEYS: &'static [&'static str] = &[
        "access_ip_v4",
        "access_ip_v6",
        "auto_disk_config",
        "availability_zone",
        "config_drive",
        "created_at",
        "display_description",
        "display_name",
        "host",
        "hostname",
        "image_ref",
        "instance_type_id",
        "kernel_id",
        "key_name",
        "launch_index",
        "launched_at",
        "locked",
        "locked_by",
        "node",
        "power_state",
        "progress",
        "project_id",
        "ramdisk_id",
        "root_device_name",
        "task_state",
        "terminated_at",
        "updated_at",
        "user_id",
        "uuid",
        "vm_state",
    ];

    fn id(&self) -> &str {
        &self.id
    }

    fn sort_key(&self, name: &str) -> Key {
        let when = |t: Option<Timestamp>| t.map_or(Key::Nothing, |t| t.as_micros().into());
        match name {
            "created_at" => self.created.as_micros().into(),
            "updated_at" => self.updated.as_micros().into(),
            "launched_at" => when(self.launched),
            "terminated_at" => when(self.ended),
            "display_name" => self.name.as_str().into(),
            "display_description" => (&self.description).into(),
            "host" | "node" => (&self.host).into(),
            "hostname" => self.hostname.as_str().into(),
            "image_ref" => (&self.image).into(),
            "instance_type_id" => self.size.flavor.as_str().into(),
            "availability_zone" => (&self.zone).into(),
            "key_name" => (&self.key.as_ref().map(|k| k.name.clone())).into(),
            "launch_index" => u64::from(self.launch_index).into(),
            "project_id" => self.project.as_str().into(),
            "user_id" => self.user.as_str().into(),
            "uuid" => self.id.as_str().into(),
            "vm_state" => self.vm_state.word().into(),
            "task_state" => self.task_state().map_or(Key::Nothing, |t| t.word().into()),
            "locked" => u64::from(self.locked).into(),
            "locked_by" => self.locked_by().map_or(Key::Nothing, Key::from),
            "access_ip_v4" => self.access_v4.as_str().into(),
            "access_ip_v6" => self.access_v6.as_str().into(),
            "auto_disk_config" => u64::from(self.auto_disk).into(),
            "config_drive" => u64::from(self.config_drive).into(),
            "power_state" => u64::from(self.power_state()).into(),
            "root_device_name" => self.disks.first().map_or(Key::Nothing, |d| d.target.as_str().into()),
            // The same for all servers.
            _ => Key::Nothing,
        }
    }
}

impl Listed for Flavor {
    const SORT_KEYS: &'static [&'static str] = &[
        "created_at",
        "description",
        "disabled",
        "ephemeral_gb",
        "flavorid",
        "id",
        "is_public",
        "memory_mb",
        "name",
        "root_gb",
        "rxtx_factor",
        "swap",
        "updated_at",
        "vcpus",
    ];

    fn id(&self) -> &str {
        &self.id
    }

    fn sort_key(&self, name: &str) -> Key {
        match name {
            "name" => self.name.as_str().into(),
            "memory_mb" => self.ram_mib.into(),
            "root_gb" => self.disk_gib.into(),
            "ephemeral_gb" => self.ephemeral_gib.into(),
            "swap" => self.swap_mib.into(),
            "vcpus" => u64::from(self.vcpus).into(),
            "description" => (&self.description).into(),
            "is_public" => u64::from(self.is_public).into(),
            // The bits of positive floats have their order.
            "rxtx_factor" => self.rxtx_factor.to_bits().into(),
            "created_at" | "id" | "updated_at" => self.created.as_micros().into(),
            _ => self.id.as_str().into(),
        }
    }
}
