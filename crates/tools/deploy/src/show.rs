//! What `status`, `osd list` and `disk list` show of one host.

use deploy_core::Daemon;
use deploy_core::disks::Record;
use deploy_core::facts::{Host, Package, State};
use deploy_core::path_info::{PathInfo, PathKind};
use serde::{Serialize, Serializer};

fn state(host: &Host, daemon: &Daemon) -> &'static str {
    match (host.state(daemon), daemon) {
        (_, Daemon::Osd(id)) if host.lost.contains(id) => "a disk is missing",
        (None, _) => "half made",
        (Some(State::Stopped), _) => "stopped",
        (Some(State::Failed), _) => "failed; systemd starts it again",
        (_, Daemon::Mon(_)) if host.cluster.is_none() => "running, without a quorum",
        (Some(State::Outdated), _) => "running an earlier build",
        (Some(State::Running), _) if host.stock_mds.contains(daemon) => "running Debian's ceph-mds",
        (Some(State::Running), _) => "running",
    }
}

/// What a command shows of one host.
#[derive(Serialize)]
#[serde(untagged)]
pub enum Listing {
    Status {
        #[serde(serialize_with = "package_as_word")]
        package: Package,
        daemons: Vec<DaemonRow>,
        warnings: Vec<String>,
    },
    Osds {
        osds: Vec<OsdRow>,
    },
    Disks {
        disks: Vec<DiskRow>,
    },
}

#[derive(Serialize)]
pub struct DaemonRow {
    name: String,
    is_running: bool,
    state: &'static str,
}

#[derive(Serialize)]
pub struct OsdRow {
    #[serde(flatten)]
    daemon: DaemonRow,
    made_on: String,
    now_on: Vec<String>,
}

#[derive(Serialize)]
pub struct DiskRow {
    path: String,
    is_partition: bool,
    bytes: u64,
    /// What keeps it from being free.
    used_by: Vec<String>,
}

fn package_as_word<S: Serializer>(package: &Package, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_str(match package {
        Package::Missing => "missing",
        Package::Other => "other",
        Package::Same => "same",
    })
}

impl Listing {
    pub fn lines(&self) -> Vec<String> {
        match self {
            Listing::Status { package, daemons, warnings } => {
                let package = match package {
                    Package::Missing => "loligo is not installed",
                    Package::Other => "another build of loligo is installed",
                    Package::Same => "this build of loligo is installed",
                };

                let mut lines = vec![package.to_owned()];
                lines.extend(daemons.iter().map(DaemonRow::line));
                lines.extend(warnings.iter().map(|warning| format!("warning: {warning}")));
                lines
            }
            Listing::Osds { osds } => osds.iter().map(OsdRow::line).collect(),
            Listing::Disks { disks } => disks.iter().map(DiskRow::line).collect(),
        }
    }
}

impl DaemonRow {
    fn of(host: &Host, daemon: &Daemon) -> DaemonRow {
        let is_running = matches!(host.state(daemon), Some(State::Running | State::Outdated));
        DaemonRow { name: daemon.to_string(), is_running, state: state(host, daemon) }
    }

    fn line(&self) -> String {
        format!("{}: {}", self.name, self.state)
    }
}

impl OsdRow {
    fn line(&self) -> String {
        format!("{}; made on {}; now on {}", self.daemon.line(), self.made_on, self.now_on.join(" "))
    }
}

impl DiskRow {
    fn line(&self) -> String {
        let notes = if self.used_by.is_empty() { "free".into() } else { self.used_by.join(", ") };
        let indent = if self.is_partition { " " } else { "" };
        format!("{indent}{} {} MiB: {notes}", self.path, self.bytes >> 20)
    }
}

pub fn status(host: &Host, warnings: Vec<String>) -> Listing {
    let daemons = host.daemons.iter().map(|(daemon, _)| DaemonRow::of(host, daemon)).collect();
    Listing::Status { package: host.package, daemons, warnings }
}

pub fn osds(host: &Host) -> Listing {
    let row = |record: &Record| {
        let daemon = DaemonRow::of(host, &Daemon::Osd(record.id?));
        let own = host.paths.iter().filter(|p| p.is_undivided() && p.has_part_of(record));
        let files = record.parts().filter(|p| !p.starts_with("/dev/"));
        let now_on = own.map(|p| &p.path).chain(files).cloned().collect();
        Some(OsdRow { daemon, made_on: record.requested.to_string(), now_on })
    };
    Listing::Osds { osds: host.osds.iter().filter_map(row).collect() }
}

pub fn disks(host: &Host) -> Listing {
    let row = |path_info: &PathInfo| {
        let osds = path_info.owners.iter().filter_map(|r| r.id).map(|id| format!("osd.{id}"));
        DiskRow {
            path: path_info.path.clone(),
            is_partition: path_info.kind == PathKind::Partition,
            bytes: path_info.bytes,
            used_by: osds.chain(path_info.user.clone()).chain(path_info.content.clone()).collect(),
        }
    };
    Listing::Disks { disks: host.paths.iter().map(row).collect() }
}
