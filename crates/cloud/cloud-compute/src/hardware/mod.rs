//! A server's virtual hardware: what image properties, flavor specs, block device mappings and QoS specs make
//! of it. `docs/cloud/servers.md` is the manual.
//!
//! - `settings`: the table of all keys and values that are accepted. `limits`: the rules of limits.
//! - `profile`: from settings to a machine. A server keeps that as its `ServerHardware`.
//! - `drives`: buses and names of disks, and disks as a host gets them.
//! - `media`: CD drives. `choices`: what a request asks for beside image and flavor.
//! - `lifecycle`: the actions that change hardware. Nothing else does.
//! - `cpu`: the CPU model, which follows the host. `host_settings`: the operator's commands about hosts.
//!
//! All of it needs format level 2. Until then a server has the default hardware, and keeps it.

mod choices;
pub mod cpu;
mod drives;
mod host_settings;
mod lifecycle;
mod limits;
pub mod media;
mod profile;
mod settings;

pub use choices::Choices;
pub use drives::{bus_of, check_hot_plug, check_volume, drive, host_disks, next_target};
pub use host_settings::{HostSettings, HostsReport};
pub use lifecycle::{
    add_cd_drive, adopt, check_snapshot, create, iso_name, rebuild, rescue, resize, restore, unrescue,
};
pub use profile::{check_flavor, check_hotplug, have_same_settings, hotplug};
