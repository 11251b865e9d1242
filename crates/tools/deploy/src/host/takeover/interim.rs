//! loligo beside Ceph's monitors and OSDs, before its package can be installed.
//!
//! The package takes the names `ceph-osd` and `ceph-osd@.service` for the whole host. Until then each of our
//! daemons has a unit file for its instance alone, which systemd prefers to the template.

use crate::host::system::{self, entries, exists, name_of, put, read_trimmed, run};
use crate::host::{setup, units};
use crate::package::{self, INSTALLED, THIS_PROGRAM};
use anyhow::Context;
use deploy_core::Daemon;
use deploy_core::facts::Package;
use runtime::output::OutputFile;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

const UNITS: &str = "/etc/systemd/system";
/// A host without Ceph's packages has none of their targets.
const TARGET: &str = units::BOOT_TARGET;
const HEADING: &str = "# Written by `loligo takeover`, which removes it when it installs the package.";

pub fn equip(conf: &str) -> anyhow::Result<()> {
    if !system::is_same_file(INSTALLED, THIS_PROGRAM) {
        let mut copy = OutputFile::private(INSTALLED.into())?;
        std::io::copy(&mut File::open(THIS_PROGRAM)?, &mut copy)?;
        copy.file().set_permissions(Permissions::from_mode(0o755))?;
        copy.commit()?;
    }

    for path in ["/usr/lib/sysusers.d/loligo.conf", "/usr/lib/tmpfiles.d/loligo.conf"] {
        put(path, &package::text_of(path)?, 0o644, "root")?;
    }
    run(&["systemd-sysusers", "loligo.conf"])?;
    run(&["systemd-tmpfiles", "--create", "loligo.conf"])?;

    if setup::conf_text()?.is_none() {
        setup::push_conf(conf)?;
    }
    Ok(())
}

fn unit_text(daemon: &Daemon) -> anyhow::Result<String> {
    let unit = units::unit(daemon);
    let (template, _) = unit.split_once('@').with_context(|| format!("{daemon} has no template"))?;
    let text = package::text_of(&format!("/usr/lib/systemd/system/{template}@.service"))?;
    let (text, _) = text.split_once("WantedBy=").context("a unit is wanted by a target")?;

    // By default an OSD moves under its host's bucket, where Ceph's pools would get to use it.
    let osd = format!("{INSTALLED} osd --osd-crush-update-on-start=false");
    let text =
        text.replace("/usr/bin/ceph-osd", &osd).replace("/usr/bin/ceph-mon", &format!("{INSTALLED} mon"));
    Ok(format!("{HEADING}\n{text}WantedBy={TARGET}\n"))
}

pub fn start(daemon: &Daemon) -> anyhow::Result<()> {
    let unit = units::unit(daemon);
    put(&format!("{UNITS}/{unit}"), &unit_text(daemon)?, 0o644, "root")?;
    run(&["systemctl", "daemon-reload"])?;
    units::start(daemon)
}

fn is_interim(path: impl AsRef<Path>) -> bool {
    read_trimmed(path).is_ok_and(|text| text.starts_with(HEADING))
}

/// Takes [`start`] back.
pub fn remove(daemon: &Daemon) -> anyhow::Result<()> {
    let path = format!("{UNITS}/{}", units::unit(daemon));
    if is_interim(&path) {
        units::stop(daemon)?;
        fs::remove_file(path)?;
        run(&["systemctl", "daemon-reload"])?;
    }
    Ok(())
}

/// A unit's old link goes last. So each boot starts the daemon, and a repeated run finds it.
pub fn hand_over() -> anyhow::Result<()> {
    if setup::package()? != Package::Same {
        setup::install()?;
    }

    for link in entries(format!("{UNITS}/{TARGET}.wants")) {
        let unit = name_of(&link);
        let path = format!("{UNITS}/{unit}");
        let is_of_ours = ["ceph-mon@", "ceph-osd@", "loligo-mds@"].iter().any(|name| unit.starts_with(name));
        if is_interim(&path) {
            fs::remove_file(&path)?;
        }

        if is_of_ours && !exists(&path) {
            run(&["systemctl", "daemon-reload"])?;
            run(&["systemctl", "enable", "--force", &unit])?;
            system::sync()?;
            fs::remove_file(link)?;
        }
    }
    run(&["systemctl", "daemon-reload"]).map(drop)
}
