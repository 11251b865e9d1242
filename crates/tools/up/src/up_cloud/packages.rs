//! Debian's packages that the cloud needs. `apt-get` installs the missing ones.

use super::tools::{run, run_line};
use crate::layout::Layout;
use anyhow::Context;
use runtime::say;
use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The user's client, and the tools that build the first image.
pub const FIRST_START: &[&str] = &[
    "python3-openstackclient",
    "syslinux",
    "syslinux-common",
    "mtools",
    "dosfstools",
    "e2fsprogs",
    "fdisk",
    "cpio",
    "kmod",
    "dropbear-bin",
];

/// The context of an error of apt: a package was not downloaded.
#[derive(Debug)]
pub struct DownloadFailed(String);

impl fmt::Display for DownloadFailed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cannot download {} from Debian's mirror", self.0)
    }
}

fn apt_get(action: &str) -> Command {
    let mut c = Command::new("apt-get");
    // Another program may be installing just now.
    c.args(["-qq", "-o", "DPkg::Lock::Timeout=600", action]).env("DEBIAN_FRONTEND", "noninteractive");
    c
}

/// Runs a step of apt. Its lists may be old or missing, so a failed step runs again with new ones.
fn with_lists(mut step: impl FnMut() -> anyhow::Result<String>) -> anyhow::Result<String> {
    step().or_else(|_| run(&mut apt_get("update")).and_then(|_| step()))
}

/// Installs the packages that are missing, and says so.
pub fn ensure(packages: &[&str]) -> anyhow::Result<()> {
    let known = run(Command::new("dpkg-query").args(["-W", "-f", "${db:Status-Status} ${Package}\n"]))
        .context("--cloud needs Debian's packages; elsewhere, run `loligo cloud` and `loligo agent`")?;
    let is_there = |package: &str| known.lines().any(|l| l.strip_prefix("installed ") == Some(package));
    let missing: Vec<&str> = packages.iter().copied().filter(|p| !is_there(p)).collect();
    if !missing.is_empty() {
        say::aside(&format!("installing by apt-get: {}", missing.join(" ")));
        let install = |flag: Option<&str>| {
            run(apt_get("install").args(["--no-install-recommends", "--no-remove"]).args(flag).args(&missing))
        };
        with_lists(|| install(Some("--download-only"))).with_context(|| DownloadFailed(missing.join(" ")))?;
        install(None).with_context(|| format!("cannot install {}", missing.join(" ")))?;
    }

    Ok(())
}

/// Unpacks a package's files into a new folder. Nothing is installed. The name is asked for at each try,
/// since new lists may give another.
pub fn unpack(name: impl Fn() -> anyhow::Result<String>, to: &Path) -> anyhow::Result<()> {
    let work = runtime::output::unfinished(to);
    let _ = fs::remove_dir_all(&work);
    fs::create_dir_all(&work)?;
    with_lists(|| run(apt_get("download").arg(name()?).current_dir(&work)))
        .with_context(|| DownloadFailed(name().unwrap_or_else(|_| "a package".to_owned())))?;

    let deb = fs::read_dir(&work)?.next().context("apt-get has fetched no package")??.path();
    run(Command::new("dpkg-deb").arg("--extract").arg(&deb).arg(&work))?;
    fs::remove_file(deb)?;
    Ok(fs::rename(work, to)?)
}

/// The package of Debian's newest kernel for clouds.
pub fn kernel() -> anyhow::Result<String> {
    let output = run_line("apt-cache depends linux-image-cloud-amd64")?;
    let name = output.lines().find_map(|l| l.trim().strip_prefix("Depends: "));
    name.map(str::to_owned).context("apt knows no linux-image-cloud-amd64")
}

/// The folder with noVNC's pages. The package is only unpacked: it would install Node.js and NumPy.
pub fn novnc(layout: &Layout) -> anyhow::Result<PathBuf> {
    let folder = layout.home("agent").join("novnc");
    if !folder.exists() {
        unpack(|| Ok("novnc".to_owned()), &folder)?;
    }
    Ok(folder.join("usr/share/novnc"))
}
