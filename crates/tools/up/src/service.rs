//! `loligo up --service`: a unit of systemd that runs `up --foreground` for one folder, also after a boot.

use crate::layout::Layout;
use anyhow::{Context, ensure};
use runtime::output::OutputFile;
use std::fs;
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::process::Command;

const UNITS: &str = "/etc/systemd/system";

/// The unit's name: the folder's path, with dashes for slashes, and with systemd's escapes.
fn unit(layout: &Layout) -> String {
    let escape = |byte: &u8| match *byte {
        b'/' => "-".to_owned(),
        b'_' | b'.' | b'0'..=b'9' | b'a'..=b'z' | b'A'..=b'Z' => char::from(*byte).to_string(),
        _ => format!("\\x{byte:02x}"),
    };
    let path: String = layout.dir.as_os_str().as_encoded_bytes().iter().map(escape).collect();
    format!("loligo-up{path}.service")
}

fn unit_file(layout: &Layout) -> PathBuf {
    Path::new(UNITS).join(unit(layout))
}

pub fn is_installed(layout: &Layout) -> bool {
    unit_file(layout).exists()
}

fn systemctl(words: &[&str]) -> anyhow::Result<()> {
    let output = Command::new("systemctl").args(words).output().context("cannot run systemctl")?;
    let message = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "systemctl {}: {}", words.join(" "), message.trim());
    Ok(())
}

/// A path as one word of a unit file.
fn word(path: &Path) -> anyhow::Result<String> {
    let text = path.to_str().filter(|text| !text.contains(|c: char| c.is_control() || "\\\"$%".contains(c)));
    Ok(format!("\"{}\"", text.with_context(|| format!("a unit of systemd cannot name {path:?}"))?))
}

/// Refuses a machine or a folder that cannot have the unit.
pub fn check(layout: &Layout) -> anyhow::Result<()> {
    ensure!(Path::new("/run/systemd/system").exists(), "--service needs systemd: use --foreground");
    ensure!(rustix::process::geteuid().is_root(), "--service needs root");
    word(&layout.dir)?;

    // A boot empties /tmp, and any user could then put a folder there for root to run.
    for folder in layout.dir.ancestors() {
        let is_open = fs::metadata(folder)?.mode() & 0o002 != 0;
        ensure!(!is_open, "--service: every user may write in {}; take a folder in /srv", folder.display());
    }
    Ok(())
}

/// Writes and enables the unit.
pub fn install(layout: &Layout) -> anyhow::Result<()> {
    let program = word(&std::env::current_exe()?)?;
    let dir = word(&layout.dir)?;
    let run = layout.dir.join("run");
    let run = run.display();
    let text = format!(
        "# Written by `loligo up --service`, and removed by `loligo up --no-service`.
[Unit]
Description=loligo up in {dir}
Wants=network-online.target
After=network-online.target libvirtd.service libvirt-guests.service virt-guest-shutdown.target
RequiresMountsFor={dir}
# Without its folder, `up` would make a new cluster.
AssertPathExists={run}
StartLimitIntervalSec=0

[Service]
Type=notify
ExecStart={program} up --foreground --dir {dir}
Restart=on-failure
RestartSec=10
RestartSteps=6
RestartMaxDelaySec=1min
TimeoutStartSec=15min
TimeoutStopSec=10min
# It stops guests and daemons in their order. If it crashes, they run on.
KillMode=process
OOMPolicy=continue
TasksMax=infinity

[Install]
WantedBy=multi-user.target
"
    );

    let mut file = OutputFile::staged(&unit_file(layout), 0o644)?;
    file.write_all(text.as_bytes())?;
    file.commit()?;
    systemctl(&["daemon-reload"])?;
    systemctl(&["enable", &unit(layout)])?;

    // systemctl does not sync its link.
    Ok(rustix::fs::syncfs(fs::File::open(UNITS)?)?)
}

/// Stops the cluster, and removes the unit.
pub fn remove(layout: &Layout) -> anyhow::Result<()> {
    systemctl(&["disable", "--now", &unit(layout)])?;
    fs::remove_file(unit_file(layout))?;
    systemctl(&["daemon-reload"])
}

/// Returns when the cluster is up.
pub fn start(layout: &Layout) -> anyhow::Result<()> {
    systemctl(&["start", &unit(layout)])
}

pub fn stop(layout: &Layout) -> anyhow::Result<()> {
    systemctl(&["stop", &unit(layout)])
}

/// Tells systemd that the cluster is up, if systemd has started this process.
pub fn notify_ready() -> anyhow::Result<()> {
    let Some(socket) = std::env::var_os("NOTIFY_SOCKET") else { return Ok(()) };
    UnixDatagram::unbound()?.send_to(b"READY=1", socket).context("cannot notify systemd")?;
    Ok(())
}
