//! Jobs for a host's disks that the web page submits, by the monitors' key store
//! (`docs/design/dashboard.md`).
//!
//! A host's own user may only fetch its [`DiskJob`] and leave its [`Report`]. The rights for the work are
//! lent by whoever submits it, and end with it.

use crate::standby::Heartbeat;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Of all keys.
pub const PREFIX: &str = "disks/";

/// The key of a host's [`DiskJob`].
pub fn job_key(host: &str) -> String {
    format!("{PREFIX}{host}/order")
}

/// The key of its [`Report`].
pub fn report_key(host: &str) -> String {
    format!("{PREFIX}{host}/report")
}

/// A host's own user, without `client.`, and its caps at the monitors.
pub fn host_user(host: &str) -> (String, String) {
    let job = job_key(host);
    let report = report_key(host);
    let may = [("get", &job), ("rm", &job), ("set", &report)];
    let may = may.map(|(verb, key)| format!(r#"allow command "config-key {verb}" with key="{key}""#));
    (format!("disks.{host}"), format!("allow r, {}", may.join(", ")))
}

/// The same for the user that is lent to it. That removes itself.
pub fn lent_user(host: &str) -> (String, String) {
    let user = format!("disk-order.{host}");
    let may = ["crush reweight", "out", "in", "destroy", "purge"];
    let may = may.map(|verb| format!(r#"allow command "osd {verb}""#)).join(", ");
    let caps = format!(r#"allow r, {may}, allow command "auth rm" with entity="client.{user}""#);
    (user, caps)
}

/// What a host shall do. It takes no device that its report does not show as free.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub enum Task {
    Add { device: String, is_encrypted: bool },
    Replace { osd: u32, device: String },
    Remove { osd: u32 },
}

impl fmt::Display for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Task::Add { device, .. } => write!(f, "Adding {device}"),
            Task::Replace { osd, device } => write!(f, "Moving osd.{osd} to {device}"),
            Task::Remove { osd } => write!(f, "Removing osd.{osd}"),
        }
    }
}

/// It stays until the host has ended it, well or not.
#[derive(Serialize, Deserialize, Clone)]
pub struct DiskJob {
    /// Tells it from earlier ones.
    pub id: u64,
    pub task: Task,
    /// The keyring of the [`lent_user`].
    pub keyring: String,
    /// That of `client.bootstrap-osd`.
    pub bootstrap: String,
}

/// A whole disk.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Disk {
    /// Such as `/dev/sdb`.
    pub path: String,
    pub bytes: u64,
    /// What it has, in words. Nothing for a free one.
    pub content: Option<String>,
}

/// How far the last job has come.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub enum Progress {
    Step(String),
    Done,
    Failed(String),
}

/// What a host says of itself.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(default)]
pub struct Report {
    pub disks: Vec<Disk>,
    /// Its OSDs, each with its devices.
    pub osds: Vec<(u32, String)>,
    /// The last job since its start.
    pub last: Option<(u64, Task, Progress)>,
    /// Renewed while its service runs, from storage level 4 on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub heartbeat: Option<Heartbeat>,
}
