//! [`DAEMONS`]: every daemon of the program, with what keeps it running and what notices its end.
//!
//! The package's logrotate hook is made from this list. `tests/clients/tools/daemons.sh` holds it against the
//! package's units and the processes of `loligo up`, and tries each daemon's signals, log and pid file.

use serde::Serialize;

type Checks = &'static [&'static str];

#[derive(Debug, Serialize)]
pub struct DaemonKind {
    /// The words behind `loligo` that run it.
    pub command: &'static str,
    /// Its unit in the package. A template ends with `@`.
    pub unit: Option<&'static str>,
    /// It may write a log file when that unit runs it. The others log only to the journal.
    pub has_log_file: bool,
    /// One of these health checks appears when it is gone.
    pub checks: Checks,
}

const fn with_log_file(command: &'static str, unit: &'static str, checks: Checks) -> DaemonKind {
    DaemonKind { command, unit: Some(unit), has_log_file: true, checks }
}

const fn with_journal(command: &'static str, unit: &'static str, checks: Checks) -> DaemonKind {
    DaemonKind { command, unit: Some(unit), has_log_file: false, checks }
}

pub const DAEMONS: &[DaemonKind] = &[
    with_log_file("mon", "ceph-mon@", &["MON_DOWN"]),
    with_log_file("osd", "ceph-osd@", &["OSD_DOWN"]),
    with_log_file("mds", "loligo-mds@", &["MDS_INSUFFICIENT_STANDBY", "MDS_ALL_DOWN"]),
    with_log_file("cloud", "loligo-cloud", &["CLOUD_MEMBER_DOWN", "CLOUD_DOWN"]),
    with_log_file("s3 serve", "loligo-s3", &["GATEWAY_DOWN"]),
    with_log_file("iscsi serve", "loligo-iscsi", &["GATEWAY_DOWN"]),
    with_log_file("nfs serve", "loligo-nfs", &["GATEWAY_DOWN"]),
    with_journal("agent", "loligo-agent", &["CLOUD_HOST_DOWN"]),
    with_journal("dashboard", "loligo-dashboard@", &["GATEWAY_DOWN"]),
    with_journal("rbd-mirror", "loligo-mirror@", &["RBD_MIRROR_DOWN"]),
    with_journal("steward run", "loligo-steward@", &["STEWARD_STANDBY_DOWN", "STEWARD_DOWN"]),
    with_journal("volume serve", "loligo-disks", &["DISK_SERVICE_DOWN"]),
    // A tool that stands in for an agent, in the foreground. Neither `up` nor `deploy` starts it.
    DaemonKind { command: "hostnet", unit: None, has_log_file: false, checks: &[] },
];

/// The hook takes the place of stock's, so it serves stock's daemons on this host, too. Each is named in
/// full: `ceph-*@` would match cephadm's units, which SIGHUP stops.
const STOCK_WITH_LOG_FILE: [&str; 6] =
    ["ceph-mgr@", "ceph-mds@", "ceph-fuse@", "ceph-radosgw@", "ceph-rbd-mirror@", "cephfs-mirror@"];

/// The units that get SIGHUP after logrotate, as patterns for a shell line: unlike a name, a pattern is no
/// error where its unit is not loaded.
pub(crate) fn rotated_units() -> String {
    let ours = DAEMONS.iter().filter(|daemon| daemon.has_log_file).filter_map(|daemon| daemon.unit);
    let all = ours.chain(STOCK_WITH_LOG_FILE);
    Vec::from_iter(all.map(|unit| format!("'{unit}*.service'"))).join(" ")
}

/// The list as JSON.
pub fn to_json() -> String {
    serde_json::json!(DAEMONS).to_string()
}
