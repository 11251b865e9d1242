//! The host's end of `loligo takeover`.

mod interim;
mod monitor;
mod stock;

use super::devices::Device;
use super::system::{self, entries, exists, give, put, read_trimmed};
use super::{mds, osd, path_info, records, setup, units};
use anyhow::ensure;
use deploy_core::disks::Record;
use deploy_core::facts::Package;
use deploy_core::path_info::{PathInfo, PathKind};
use deploy_core::takeover::{StockDaemon, Survey, Task};
use deploy_core::{Daemon, Failure};
use runtime::{Config, Identity, Source};
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Performs a task, and returns its answer. Its work is durable then.
pub fn perform(task: &Task) -> anyhow::Result<Value> {
    // Also a survey waits: the task of a command that was killed may still be at work.
    let _turn = system::take_turn()?;
    match task {
        Task::Survey { fsid, paths } => return Ok(json!(survey(fsid, paths)?)),
        Task::InspectStore(mon) => return Ok(json!(monitor::inspect(mon)?)),
        Task::Equip { conf } => interim::equip(conf)?,
        Task::Stop(daemon) => stock::stop(daemon)?,
        Task::Resume(daemon) => stock::resume(daemon)?,
        Task::Retire(daemon) => stock::retire(daemon)?,
        Task::ConvertMon { mon, founder } => monitor::convert(mon, founder)?,
        Task::SwitchMon { mon, last_committed } => monitor::switch(mon, *last_committed)?,
        Task::SwitchMds(daemon) => switch_mds(daemon)?,
        Task::Start(daemon) => interim::start(daemon)?,
        Task::Remove(daemon) => interim::remove(daemon)?,
        Task::WipeOsds(path) => wipe_osds(path)?,
        Task::HandOver => interim::hand_over()?,
    }

    system::sync()?;
    Ok(Value::Null)
}

fn survey(fsid: &str, paths: &[String]) -> anyhow::Result<Survey> {
    ensure!(exists("/run/systemd/system"), "Platform is not supported: a host needs systemd");
    let package = exists("/var/lib/dpkg").then(setup::package).transpose()?;
    let daemons = stock::find(fsid);

    let mut obstacles = Vec::new();
    for daemon in &daemons {
        obstacles.extend(stock::obstacle(daemon, fsid)?);
    }
    if package == Some(Package::Other) {
        obstacles.push(Failure::new("it has another build of loligo", "install the package of this one"));
    }
    if package == Some(Package::Missing) {
        for name in setup::missing_dependencies()? {
            let why = format!("it lacks {name}, which loligo's package needs");
            obstacles.push(Failure::new(why, format!("apt-get install {name}")));
        }
    }
    if setup::conf_text()?.is_some()
        && let Some(other) = setup::conf()?.fsid().filter(|other| *other != fsid)
    {
        let why = format!("its /etc/ceph/ceph.conf is of the cluster {other}");
        obstacles.push(Failure::new(why, "give that file another name"));
    }

    let known = records::all()?;
    let mut paths: Vec<PathInfo> = paths.iter().map(|path| path_info::inspect(path, &known)).collect();
    for folder in paths.iter_mut().filter(|path| path.kind == PathKind::Folder) {
        folder.bytes = room_in(Path::new(&folder.real))?;
    }

    let conf = setup::conf_text()?;
    let has_proxmox_conf =
        std::fs::read_link("/etc/ceph/ceph.conf").is_ok_and(|to| to.starts_with("/etc/pve"));
    let hostname = runtime::short_host();
    Ok(Survey { hostname, package, daemons, obstacles, conf, has_proxmox_conf, paths })
}

/// What an OSD in this folder can store. Its file takes the whole file system only if that is mounted here.
fn room_in(folder: &Path) -> anyhow::Result<u64> {
    const OPTION: &str = "bluestore_block_size";
    let mut config = Config::new(Identity::new("osd", "0"));
    config.load_text(&setup::conf_text()?.unwrap_or_default())?;

    let system = rustix::fs::statvfs(folder)?;
    let free = system.f_bavail.saturating_mul(system.f_frsize);
    let is_mount_point = folder.metadata()?.dev() != folder.join("..").metadata()?.dev();
    let has_default_size = matches!(config.source(OPTION), None | Some(Source::Default));
    Ok(if is_mount_point && has_default_size { free } else { free.min(config.uint(OPTION)) })
}

/// An MDS of Ceph's packages has its key in the right folder already.
fn switch_mds(old: &StockDaemon) -> anyhow::Result<()> {
    if !stock::is_there(old) {
        return Ok(());
    }

    let new = Daemon::Mds(old.id.clone());
    let home = units::home(&new);
    let keyring = read_trimmed(old.home() + "/keyring")? + "\n";
    stock::stop(old)?;
    mds::mark_as_ours(&new)?;
    if old.home() != home {
        put(&format!("{home}/keyring"), &keyring, 0o600, "ceph")?;
        give(&home, "ceph")?;
        stock::retire(old)?;
    }
    Ok(())
}

/// The records go last, because only they tell that the path's content is ours.
fn wipe_osds(path: &str) -> anyhow::Result<()> {
    let known = records::all()?;
    let found = path_info::inspect(path, &known);
    for record in &found.osds {
        if let Some(id) = record.id {
            interim::remove(&Daemon::Osd(id))?;
        }
        osd::release(record)?;
    }

    if found.kind == PathKind::Folder && !found.osds.is_empty() {
        for entry in entries(&found.real).iter().filter(|entry| !entry.ends_with("lost+found")) {
            system::run(&["rm", "-rf", "--one-file-system", &entry.to_string_lossy()])?;
        }
        rustix::fs::syncfs(fs::File::open(&found.real)?)?;
    } else if found.osds.iter().any(|record| found.owners.contains(record)) {
        Device::at(path)?.zap()?;
    }

    // An earlier attempt may have wiped a disk, which then leads to no record.
    let is_wiped = |record: &&Record| {
        found.osds.contains(record) || (record.requested.data == path && !exists(&record.home))
    };
    for record in known.iter().filter(is_wiped) {
        record.id.map(osd::remove_home).transpose()?;
        records::remove(record)?;
    }
    Ok(())
}
