//! The lines of `status`, `osd list` and `disk list` for one host.

use deploy_core::Daemon;
use deploy_core::disks::Record;
use deploy_core::facts::{Host, Package, State};
use deploy_core::path_info::{PathInfo, PathKind};

fn state(host: &Host, daemon: &Daemon) -> &'static str {
    match (host.state(daemon), daemon) {
        (_, Daemon::Osd(id)) if host.lost.contains(id) => "a disk is missing",
        (None, _) => "half made",
        (Some(State::Stopped), _) => "stopped",
        (Some(State::Failed), _) => {
            "failed; systemd has given up, until `systemctl reset-failed` and a new start"
        }
        (_, Daemon::Mon(_)) if host.cluster.is_none() => "running, without a quorum",
        (Some(State::Outdated), _) => "running an earlier build",
        (Some(State::Running), _) if host.stock_mds.contains(daemon) => "running Debian's ceph-mds",
        (Some(State::Running), _) => "running",
    }
}

pub fn status(host: &Host) -> Vec<String> {
    let package = match host.package {
        Package::Missing => "loligo is not installed",
        Package::Other => "another build of loligo is installed",
        Package::Same => "this build of loligo is installed",
    };

    [package.into()]
        .into_iter()
        .chain(host.daemons.iter().map(|(d, _)| format!("{d}: {}", state(host, d))))
        .collect()
}

pub fn osds(host: &Host) -> Vec<String> {
    let line = |record: &Record| {
        let osd = Daemon::Osd(record.id?);
        let own = host.paths.iter().filter(|p| p.kind == PathKind::Partition && p.owners.contains(record));
        let files = record.parts().filter(|p| !p.starts_with("/dev/"));
        let parts: Vec<&str> = own.map(|p| &p.real).chain(files).map(String::as_str).collect();
        Some(format!(
            "{osd}: {}; made on {}; now on {}",
            state(host, &osd),
            record.requested,
            parts.join(" ")
        ))
    };
    host.osds.iter().filter_map(line).collect()
}

pub fn disks(host: &Host) -> Vec<String> {
    let line = |path_info: &PathInfo| {
        let osds = path_info.owners.iter().filter_map(|r| r.id).map(|id| format!("osd.{id}"));
        let notes: Vec<String> =
            osds.chain(path_info.user.clone()).chain(path_info.content.clone()).collect();
        let notes = if notes.is_empty() { "free".into() } else { notes.join(", ") };
        let indent = if path_info.kind == PathKind::Partition { " " } else { "" };
        format!("{indent}{} {} MiB: {notes}", path_info.path, path_info.bytes >> 20)
    };
    host.paths.iter().map(line).collect()
}
