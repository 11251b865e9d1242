//! `cargo xtask guest`: builds the demo's disk as `target/guest/guest.raw`, and boots it from that file.
//!
//! It tells a fault of the guest from one of the cloud. The scripts are those of `loligo up --cloud`.

use crate::{guest_packages, packages, util};
use anyhow::{Context, ensure};
use std::fs;
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

const SCRIPTS: &str = "crates/tools/up/src/up_cloud/guest";

const BUILD: &str = r#"for name in init rc lease; do cp "$0/$name.sh" $name; done
dpkg-deb --extract "$1"/linux-image-[0-9]*.deb kernel
dpkg-deb --extract "$1"/busybox-static_*.deb busybox
sh "$0/build.sh"
mv disk.raw ../guest.raw"#;

const QEMU: &str = "300 qemu-system-x86_64 -accel tcg -m 256 -nodefaults -display none -serial stdio -no-reboot \
                    -drive file=target/guest/guest.raw,format=raw,if=virtio,snapshot=on";

/// The first line that the guest writes from its root file system.
const BOOTED: &str = "tiny: Linux";

/// Builds the disk in a folder below `target`, and returns its path.
pub fn build(folder: &str) -> anyhow::Result<PathBuf> {
    packages::ensure(packages::GUESTS)?;
    let work = util::root().join("target").join(folder).join("work-guest");
    let _ = fs::remove_dir_all(&work);
    fs::create_dir_all(&work)?;

    let mut build = Command::new("sh");
    build
        .args(["-ec", BUILD])
        .arg(util::root().join(SCRIPTS))
        .arg(guest_packages::pool()?)
        .current_dir(&work);
    util::with_heartbeat("building", || util::run_limited(&mut build, Duration::from_secs(600)))?;
    fs::remove_dir_all(&work)?;
    Ok(work.with_file_name("guest.raw"))
}

pub fn task(args: Vec<String>) -> anyhow::Result<()> {
    ensure!(args.is_empty(), "usage: cargo xtask guest");
    packages::ensure(packages::CLIENTS)?;
    build("guest")?;

    let mut qemu =
        Command::new("timeout").args(QEMU.split(' ')).stdin(Stdio::null()).stdout(Stdio::piped()).spawn()?;
    let console =
        BufReader::new(qemu.stdout.take().context("no console")?).split(b'\n').map_while(Result::ok);
    let mut lines = console.map(|line| String::from_utf8_lossy(&line).trim_end().to_owned());
    let has_booted = lines.any(|line| {
        println!("{line}");
        line.contains(BOOTED)
    });

    util::signal(&[qemu.id()], util::Signal::TERM);
    qemu.wait()?;
    ensure!(has_booted, "the guest did not boot");
    Ok(())
}
