//! The steward and the mirror daemon beside a monitor, the steward's settings, and the restore of a cloud.
//!
//! As with the web page, systemd starts, restarts and stops it with the monitor.

use super::cluster::Ceph;
use super::system::{self, TIMEOUT, exists, give, in_memory, put, read_output, run, say, wait};
use super::{setup, units};
use crate::package::THIS_PROGRAM;
use crate::wire::{Files, Level};
use anyhow::Context;
use data_encoding::HEXLOWER;
use deploy_core::Daemon;
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt;
use steward_core::{CloudLink, Described, Entry, StoreSettings, keys};
use tempfile::NamedTempFile;

/// The config-key with the [`digests`] as the last `apply` has left them.
const APPLIED_DIGESTS: &str = "deploy/steward-digests";
const HOME: &str = "/var/lib/loligo/steward";
pub const MIRROR_HOME: &str = "/var/lib/loligo/mirror";
/// It has the monitor's key anyway.
const SYSTEM_USER: &str = steward_core::PACKAGE_USER;

pub fn private_folder(path: &str, user: &str) -> anyhow::Result<()> {
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(path)
        .with_context(|| format!("cannot create {path}"))?;
    give(path, user)
}

/// Runs a unit, with the keyring of its user in its folder.
fn run_beside(unit: &str, home: &str, keyring: &str) -> anyhow::Result<()> {
    private_folder(home, SYSTEM_USER)?;
    if !system::read_trimmed(format!("{home}/keyring")).is_ok_and(|old| old == keyring.trim()) {
        run(&["systemctl", "stop", unit])?;
        put(&format!("{home}/keyring"), keyring, 0o600, SYSTEM_USER)?;
    }

    if read_output(&["systemctl", "is-enabled", unit]).is_err() {
        run(&["systemctl", "enable", unit])?;
    }

    run(&["systemctl", "start", unit]).map(drop)
}

pub fn dns_hook_path() -> String {
    format!("{HOME}/{}", steward_core::acme::DNS_HOOK)
}

pub fn set_dns_hook(file: Option<&str>, files: &Files) -> anyhow::Result<()> {
    let path = dns_hook_path();
    let Some(file) = file else { return Ok(fs::remove_file(path)?) };

    let text = files.get(file).with_context(|| format!("{file} was not sent"))?;
    let text = deploy_core::acme::dns_hook(file, text).map_err(anyhow::Error::msg)?;
    private_folder(HOME, SYSTEM_USER)?;
    put(&path, &text, 0o700, SYSTEM_USER)
}

pub fn set_mirror(monitor: &str, runs: bool) -> anyhow::Result<()> {
    let unit = format!("loligo-mirror@{monitor}.service");
    let user = format!("client.rbd-mirror.{monitor}");
    if runs {
        let keyring = Ceph::admin()?.keyring(&user, &["mon", "profile rbd-mirror", "osd", "profile rbd"])?;
        return run_beside(&unit, MIRROR_HOME, &keyring);
    }

    run(&["systemctl", "disable", "--now", &unit])?;
    Ceph::admin()?.query(&["auth", "rm", &user])?;
    Ok(fs::remove_dir_all(MIRROR_HOME)?)
}

/// Installs libguestfs, with which the steward shows a cloud's members the files in their backups. A
/// container has no kernel for its appliance. A host without a mirror goes on.
fn install_libguestfs(ceph: &Ceph) {
    let has_cloud = || ceph.query(&["config-key", "exists", &CloudLink::key(CloudLink::NAME)]).is_ok();
    let has_kernel = system::entries("/boot").iter().any(|file| file.to_string_lossy().contains("vmlinuz"));
    if has_kernel
        && has_cloud()
        && let Err(e) = setup::apt_install(&["guestfish"])
    {
        say(Level::Warning, &format!("the web page cannot show the files in backups: {e:#}"));
    }
}

pub fn start(monitor: &str) -> anyhow::Result<()> {
    let unit = format!("loligo-steward@{monitor}.service");
    let ceph = Ceph::admin()?;
    install_libguestfs(&ceph);

    let caps = ["mon", "allow *", "osd", "allow *", "mds", "allow *", "mgr", "allow *"];
    run_beside(&unit, HOME, &ceph.keyring("client.steward", &caps)?)?;
    let leads = || ceph.query(&["config-key", "exists", keys::LEASE]).context("no steward leads yet");
    wait(TIMEOUT, leads).map(drop).with_context(|| format!("see journalctl -u {unit}"))
}

fn entries(described: &Described, files: &Files) -> anyhow::Result<NamedTempFile> {
    let entries = described.entries(&|name| files.get(name).cloned()).map_err(anyhow::Error::msg)?;
    in_memory(&serde_json::to_string(&entries)?)
}

pub fn configure(described: &Described, files: &Files) -> anyhow::Result<()> {
    let file = entries(described, files)?;
    let ceph = Ceph::admin()?;

    let noted = ceph.query(&["config-key", "get", APPLIED_DIGESTS]).ok();
    let noted: BTreeMap<String, String> =
        noted.and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default();
    let before = digests(&ceph)?;
    ceph.run_tool("steward", &["configure", "--packaged", &file.path().to_string_lossy()])?;
    let after = digests(&ceph)?;

    for (key, digest) in &noted {
        if before.get(key) != Some(digest) && before.get(key) != after.get(key) {
            let name = key.trim_start_matches(keys::PREFIX);
            say(
                Level::Warning,
                &format!("{name} was changed after the last apply, and this file undoes that"),
            );
        }
    }

    if after != noted {
        ceph.feed(&["config-key", "set", APPLIED_DIGESTS, "-i", "-"], &serde_json::to_string(&after)?)?;
    }
    Ok(())
}

/// Those of the settings that a file has made. Some of them hold secrets.
fn digests(ceph: &Ceph) -> anyhow::Result<BTreeMap<String, String>> {
    let stored: BTreeMap<String, String> =
        serde_json::from_str(&ceph.query(&["config-key", "dump", keys::PREFIX])?)?;
    let of_file = stored.iter().filter(|(key, _)| Described::has_set(&stored, key));
    Ok(of_file.map(|(key, value)| (key.clone(), HEXLOWER.encode(&Sha256::digest(value)))).collect())
}

pub fn backup_key(store: &str) -> anyhow::Result<String> {
    let stored = Ceph::admin()?.query(&["config-key", "get", &StoreSettings::key(store)]);
    let stored = stored
        .with_context(|| format!("the cluster has no key of the store {store}: bring its file back"))?;
    Ok(serde_json::from_str::<StoreSettings>(&stored)?.key + "\n")
}

pub fn link(openrc: &str, records_key: &str) -> anyhow::Result<()> {
    let openrc = in_memory(openrc)?;
    let key = in_memory(records_key)?;
    let flags = [
        format!("--openrc={}", openrc.path().display()),
        format!("--records-key-file={}", key.path().display()),
    ];
    let ceph = Ceph::admin()?;

    // The shared address may have moved a moment ago.
    wait(TIMEOUT, || ceph.run_tool("steward", &["join-cloud", &flags[0], &flags[1]])).map(drop)
}

pub fn restore_disks(store: &Described, from: &str, files: &Files) -> anyhow::Result<()> {
    let file = entries(store, files)?;
    let path = file.path().to_string_lossy();
    Ceph::admin()?
        .run_tool("steward", &Vec::from_iter(["restore", &path].into_iter().chain(from.splitn(2, ':'))))
        .map(drop)
}

pub fn check_restore() -> anyhow::Result<()> {
    let key = keys::INCOMPLETE_RESTORE;
    let stored = Ceph::admin()?.query(&["config-key", "dump", key])?;
    let stored: BTreeMap<String, String> = serde_json::from_str(&stored)?;
    let Some(omissions) = stored.get(key) else { return Ok(()) };

    let omissions: Vec<String> = serde_json::from_str(omissions)?;
    anyhow::bail!(
        "the cluster runs, but the restore is incomplete:\n  {}\n\
         To do without these, run `ceph config-key rm {key}`",
        omissions.join("\n  ")
    )
}

/// Makes the member's folder, whole or not at all.
pub fn restore_cloud(store: &Described, from: &str, files: &Files) -> anyhow::Result<()> {
    let file = entries(store, files)?;
    let home = units::home(&Daemon::Cloud);
    let temporary = format!("{home}.restoring");
    let path = file.path().to_string_lossy();
    if exists(&temporary) {
        fs::remove_dir_all(&temporary)?;
    }

    private_folder(&temporary, "root")?;
    let records = format!("{temporary}/records");
    let fetch = [THIS_PROGRAM, "steward", "restore", "--records", &records, &path];
    run(&Vec::from_iter(fetch.into_iter().chain(from.splitn(2, ':'))))?;
    run(&[THIS_PROGRAM, "cloud", "restore", &records, "--new-password", "--dir", &temporary])?;
    fs::remove_file(records)?;

    for name in ["openrc", "clouds.yaml"].map(|name| format!("{temporary}/{name}")) {
        put(&name, &(system::read_trimmed(&name)?.replace(&temporary, &home) + "\n"), 0o600, "root")?;
    }

    run(&["chown", "-R", "loligo:loligo", &temporary])?;
    system::sync()?;
    fs::rename(&temporary, &home).with_context(|| format!("{home} is in the way: move it aside"))
}
