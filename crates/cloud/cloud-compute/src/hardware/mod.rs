//! A server's virtual hardware: what image properties, flavor specs, block device mappings and QoS specs make
//! of it. `docs/cloud/servers.md` is the manual.
//!
//! - `settings`: the table of all keys and values that are accepted. `limits`: the rules of limits.
//! - `profile`: from settings to a machine. A server keeps that as its `ServerHardware`.
//! - `drives`: buses and names of disks, and disks as a host gets them.
//! - `lifecycle`: the actions that change hardware. Nothing else does.
//! - `cpu`: the CPU model, which follows the host. `host_settings`: the operator's commands about hosts.
//!
//! All of it needs format level 2. Until then a server has the default hardware, and keeps it.

pub mod cpu;
mod drives;
mod host_settings;
mod lifecycle;
mod limits;
mod profile;
mod settings;

pub use drives::{check_hot_plug, check_volume, drive, host_disks, next_target};
pub use host_settings::{HostSettings, HostsReport};
pub use lifecycle::{adopt, check_snapshot, create, iso_name, rebuild, rescue, resize, restore, unrescue};
pub use profile::{check_flavor, check_hotplug, have_same_settings, hotplug};
