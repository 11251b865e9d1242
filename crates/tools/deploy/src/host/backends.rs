//! The cloud's backends: their pools and users in this cluster, and `loligo cloud backend apply`.

use super::cloud::{home, make_pool};
use super::cluster::Ceph;
use super::system::{output, say};
use crate::package::THIS_PROGRAM;
use crate::wire::{Files, Level};
use anyhow::ensure;
use deploy_core::backends::Backends;
use deploy_core::files;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::process::Stdio;

/// Gives the user's keyring. A user that is there keeps its rights, and the cloud names one that it lacks.
pub fn make_pools(user: &str, pools: &[String]) -> anyhow::Result<Files> {
    let ceph = Ceph::admin()?;
    pools.iter().try_for_each(|pool| make_pool(&ceph, pool))?;
    let own = pools.iter().map(|pool| format!("profile rbd pool={pool}"));
    let osd = own.chain(["profile rbd-read-only pool=images".to_owned()]).collect::<Vec<_>>().join(", ");
    let keyring = ceph.keyring(&format!("client.{user}"), &["mon", "profile rbd", "osd", &osd])?;
    Ok([(files::keyring(user), keyring)].into())
}

/// The keys pass through a folder that reaches no disk. The cloud keeps them encrypted.
pub fn apply(backends: &Backends, files: &Files) -> anyhow::Result<()> {
    let dir = tempfile::Builder::new().permissions(Permissions::from_mode(0o700)).tempdir_in("/run")?;
    for (name, text) in files {
        let of_gateways =
            files.get(files::ISCSI).filter(|_| backends.keyrings_for_iscsi().any(|k| k == name));
        fs::write(dir.path().join(name), format!("{text}\n{}", of_gateways.map_or("", String::as_str)))?;
    }

    // No file of the working folder has a name like this.
    let conf = dir.path().join("[backends]");
    fs::write(&conf, backends.cinder_conf())?;

    let conf = conf.display().to_string();
    let home = home().display().to_string();
    let done = output(
        &[THIS_PROGRAM, "cloud", "backend", "apply", &conf, "--deployed", "--dir", &home],
        Stdio::null(),
    )?;
    let message = String::from_utf8_lossy(&done.stderr);
    ensure!(done.status.success(), "{}", message.trim());
    message.lines().for_each(|line| say(Level::Warning, line.trim_start_matches("warning: ")));
    Ok(())
}
