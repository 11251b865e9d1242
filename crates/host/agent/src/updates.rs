//! [`UpdateWatch`]: the packages that `apt` would upgrade. It fetches no list, and changes nothing.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant, SystemTime};
use tokio::task::{JoinHandle, spawn_blocking};

/// They change with each installation, and with each `apt update`.
const WATCHED: [&str; 2] = ["/var/lib/dpkg/status", "/var/lib/apt/lists"];

/// `apt` takes seconds of a processor, which a host that starts needs for its guests.
const FIRST_DELAY: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Updates {
    pub all: u64,
    pub security: u64,
}

/// An upgrade is `Inst NAME [OLD] (NEW ORIGINS [ARCH])`. A new dependency has no old version.
fn count(simulation: &str) -> Updates {
    let mut updates = Updates::default();
    for line in simulation.lines().filter_map(|line| line.strip_prefix("Inst ")) {
        let Some((package, origins)) = line.split_once('(') else { continue };
        if package.contains('[') {
            updates.all += 1;
            updates.security += u64::from(origins.contains("-security"));
        }
    }
    updates
}

/// `None` on a host without `apt`, or whose packages are broken.
fn simulate() -> Option<Updates> {
    let mut command = Command::new("nice");
    command.args(["apt-get", "--simulate", "dist-upgrade"]).env("LC_ALL", "C").stdin(Stdio::null());
    let output = command.output().ok().filter(|output| output.status.success())?;
    Some(count(&String::from_utf8_lossy(&output.stdout)))
}

/// An upgrade has left Debian's note.
pub fn needs_reboot() -> bool {
    Path::new("/run/reboot-required").exists()
}

#[derive(Default)]
pub struct UpdateWatch {
    first_poll: Option<Instant>,
    /// When the [`WATCHED`] files had changed, as of the last simulation.
    seen: Option<[Option<SystemTime>; 2]>,
    running: Option<JoinHandle<Option<Updates>>>,
    last: Option<Updates>,
}

impl UpdateWatch {
    /// The last result. It never waits for `apt`, which runs again only after a change.
    pub async fn poll(&mut self) -> Option<Updates> {
        if self.first_poll.get_or_insert_with(Instant::now).elapsed() < FIRST_DELAY {
            return None;
        }

        if let Some(finished) = self.running.take_if(|task| task.is_finished()) {
            self.last = finished.await.ok().flatten();
        }

        let changed = WATCHED.map(|path| Path::new(path).metadata().and_then(|file| file.modified()).ok());
        if self.running.is_none() && self.seen != Some(changed) {
            self.seen = Some(changed);
            self.running = Some(spawn_blocking(simulate));
        }
        self.last
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn upgrades_count_and_new_dependencies_do_not() {
        let simulation = "Reading package lists...\n\
            Inst tzdata [2024a-0] (2025b-0 Debian:12.11/stable [all])\n\
            Inst libssl3 [3.0.15-1] (3.0.17-1 Debian-Security:12/stable-security [amd64]) []\n\
            Inst linux-image-6.1.0-40-amd64 (6.1.153-1 Debian-Security:12/stable-security [amd64])\n\
            Conf tzdata (2025b-0 Debian:12.11/stable [all])\n";
        assert_eq!(count(simulation), Updates { all: 2, security: 1 });
    }
}
