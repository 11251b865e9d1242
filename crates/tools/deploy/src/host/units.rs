//! Daemons under systemd: their units, folders and states.

use super::system::{self, TIMEOUT, entries, exists, name_of, read_output, run, say, wait};
use super::{members, records};
use crate::package::{INSTALLED, THIS_PROGRAM};
use crate::wire::Level;
use anyhow::{Context, ensure};
use deploy_core::disks::Record;
use deploy_core::facts::State;
use deploy_core::{Daemon, Failure};
use serde_json::Value;
use std::fs;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;

pub const BOOT_TARGET: &str = "multi-user.target";

/// An empty file in the folder of an MDS that runs our program.
pub const OUR_MDS: &str = "loligo";

/// True for an MDS that runs Debian's `ceph-mds`. The deployer of an earlier release may have enabled that
/// without knowing of [`OUR_MDS`].
pub fn is_stock_mds(daemon: &Daemon) -> bool {
    let Daemon::Mds(name) = daemon else { return false };
    !exists(&format!("{}/{OUR_MDS}", home(daemon)))
        || exists(&format!("/etc/systemd/system/ceph-mds.target.wants/ceph-mds@{name}.service"))
}

pub fn unit(daemon: &Daemon) -> String {
    match daemon {
        Daemon::Mds(name) if !is_stock_mds(daemon) => format!("loligo-mds@{name}.service"),
        Daemon::Iscsi | Daemon::Nfs | Daemon::S3 | Daemon::Cloud | Daemon::Agent => {
            format!("loligo-{daemon}.service")
        }
        _ => format!("ceph-{}.service", daemon.to_string().replacen('.', "@", 1)),
    }
}

/// A daemon's folder.
pub fn home(daemon: &Daemon) -> String {
    match daemon {
        Daemon::Iscsi | Daemon::Nfs | Daemon::S3 | Daemon::Cloud | Daemon::Agent => {
            format!("/var/lib/loligo/{daemon}")
        }
        _ => format!("/var/lib/ceph/{}", daemon.to_string().replacen('.', "/ceph-", 1)),
    }
}

/// The daemons that are set up here, but for OSDs.
pub fn set_up() -> Vec<Daemon> {
    let names = |kind: &str| {
        let folders = entries(format!("/var/lib/ceph/{kind}")).into_iter();
        folders.filter_map(|f| name_of(&f).strip_prefix("ceph-").map(str::to_owned))
    };
    let all = names("mon").map(Daemon::Mon).chain(names("mds").map(Daemon::Mds)).chain([
        Daemon::Iscsi,
        Daemon::Nfs,
        Daemon::S3,
        Daemon::Cloud,
        Daemon::Agent,
    ]);

    all.filter(|daemon| {
        let sign = match daemon {
            Daemon::Mon(_) => "store.db/kv.redb",
            Daemon::Mds(_) | Daemon::Iscsi | Daemon::Nfs | Daemon::S3 => "keyring",
            _ => "secret",
        };
        exists(&format!("{}/{sign}", home(daemon)))
    })
    .collect()
}

/// Those of [`set_up`], and the OSDs.
pub fn all() -> anyhow::Result<Vec<Daemon>> {
    let mut daemons = set_up();
    daemons.extend(records::all()?.iter().filter_map(Record::ready).map(Daemon::Osd));
    daemons.sort();
    Ok(daemons)
}

pub fn state(daemon: &Daemon) -> anyhow::Result<State> {
    let output =
        read_output(&["systemctl", "show", "--property=ActiveState,SubState,MainPID", &unit(daemon)])?;
    let value = |key| output.lines().find_map(|l| l.strip_prefix(key)).unwrap_or_default();
    let is_current = system::is_same_file(&format!("/proc/{}/exe", value("MainPID=")), INSTALLED);
    Ok(match value("ActiveState=") {
        "active" if is_current || is_stock_mds(daemon) => State::Running,
        "active" => State::Outdated,
        "failed" => State::Failed,
        "activating" if value("SubState=").starts_with("auto-restart") => State::Failed,
        _ => State::Stopped,
    })
}

/// The answer of a daemon's admin socket.
pub fn status(daemon: &Daemon) -> anyhow::Result<Value> {
    let command = if matches!(daemon, Daemon::Mon(_)) { "mon_status" } else { "status" };
    let output = read_output(&[
        THIS_PROGRAM,
        "ceph",
        "--admin-daemon",
        &format!("/run/ceph/ceph-{daemon}.asok"),
        command,
    ]);
    Ok(serde_json::from_str(&output.ok().with_context(|| format!("{daemon} does not answer"))?)?)
}

/// Succeeds when a daemon does its work.
pub fn check_serving(daemon: &Daemon) -> anyhow::Result<()> {
    if matches!(daemon, Daemon::Iscsi | Daemon::Nfs | Daemon::S3 | Daemon::Cloud | Daemon::Agent) {
        let socket = UnixStream::connect(format!("{}/{daemon}.asok", home(daemon)));
        socket.with_context(|| format!("the {daemon} does not answer"))?;
        return if *daemon == Daemon::Cloud { members::check_voting() } else { Ok(()) };
    }

    let status = status(daemon)?;
    let state = status["state"].as_str().unwrap_or_default();
    let serves =
        ["leader", "peon", "active"].contains(&state) || (state.starts_with("up:") && state != "up:boot");
    ensure!(serves, "{daemon} is in the state {state}");
    Ok(())
}

/// An error with the daemon's last words.
fn explained(daemon: &Daemon, error: anyhow::Error) -> anyhow::Error {
    let journal = read_output(&["journalctl", "-q", "-n8", "-ocat", "-u", &unit(daemon)]).unwrap_or_default();
    let next = format!(
        "ssh {} journalctl -u {}; a firewall must open 3300, 6789 and 6800-7300",
        Failure::HOST,
        unit(daemon)
    );
    Failure::new(format!("{error:#}\n{journal}"), next).into()
}

pub fn await_serving(daemon: &Daemon) -> anyhow::Result<()> {
    wait(TIMEOUT, || check_serving(daemon)).map_err(|e| explained(daemon, e))?;
    let end = if matches!(daemon, Daemon::Mon(_)) { "monitor has reached quorum!" } else { "is up" };
    say(Level::Info, &format!("{daemon} {end}"));
    Ok(())
}

fn launch(daemon: &Daemon) -> anyhow::Result<()> {
    // This resets the pause between restarts. It fails for a unit that was never loaded, which has no such
    // state.
    let _ = read_output(&["systemctl", "reset-failed", &unit(daemon)]);
    run(&["systemctl", "restart", &unit(daemon)]).map(drop).map_err(|e| explained(daemon, e))
}

/// The units that start this one after a boot. `systemctl is-enabled` also counts links that a boot forgets.
fn wanted_by(unit: &str) -> Vec<String> {
    let has_link = |folder: &PathBuf| folder.join(unit).is_symlink();
    let folders = entries("/etc/systemd/system").into_iter().filter(has_link);
    folders.filter_map(|folder| name_of(&folder).strip_suffix(".wants").map(str::to_owned)).collect()
}

/// The unit that must be enabled before a boot starts this daemon: its own, or its target.
pub fn missing_at_boot(daemon: &Daemon) -> Option<String> {
    let unit = unit(daemon);
    let targets = wanted_by(&unit);
    let is_reached = |target: &String| target == BOOT_TARGET || !wanted_by(target).is_empty();
    if targets.iter().any(is_reached) {
        return None;
    }

    Some(targets.into_iter().next().unwrap_or(unit))
}

/// The masked unit that keeps a boot from starting this daemon: its own, its template, or its target.
pub fn masked_at_boot(daemon: &Daemon) -> Option<String> {
    let unit = unit(daemon);
    let template = unit.split_once('@').map(|(name, _)| format!("{name}@.service"));
    let targets = wanted_by(&unit);

    let is_masked = |unit: &String| {
        fs::read_link(format!("/etc/systemd/system/{unit}")).is_ok_and(|to| to.as_os_str() == "/dev/null")
    };
    [unit].into_iter().chain(template).chain(targets).find(is_masked)
}

pub fn start(daemon: &Daemon) -> anyhow::Result<()> {
    // First its own unit, which then names its target.
    for _ in 0..2 {
        if let Some(unit) = missing_at_boot(daemon) {
            run(&["systemctl", "enable", &unit])?;
            system::sync()?;
        }
    }

    if state(daemon)?.runs() { Ok(()) } else { launch(daemon) }
}

pub fn restart(daemon: &Daemon) -> anyhow::Result<()> {
    launch(daemon)?;
    await_serving(daemon)
}

pub fn stop(daemon: &Daemon) -> anyhow::Result<()> {
    run(&["systemctl", "disable", "--now", &unit(daemon)])?;
    system::sync()
}

/// Stops a daemon, and puts its folder aside, as ceph-deploy does with a monitor's.
pub fn retire(daemon: &Daemon) -> anyhow::Result<()> {
    stop(daemon)?;
    let home = home(daemon);
    if let Some((parent, name)) = home.rsplit_once('/').filter(|_| exists(&home)) {
        let aside = if parent.starts_with("/var/lib/ceph") { "-removed" } else { "/removed" };
        fs::create_dir_all(format!("{parent}{aside}"))?;
        let to = format!("{parent}{aside}/{name}-{}", runtime::System::now());
        fs::rename(&home, &to).with_context(|| format!("cannot move {home} to {to}"))?;
        say(Level::Info, &format!("the files of {daemon} are now in {to}"));
    }

    Ok(())
}
