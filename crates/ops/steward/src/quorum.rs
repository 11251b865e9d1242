//! [`QuorumWatch`]: tells that the monitors have no quorum. Nothing can be read or stored there then, so each
//! steward keeps what it needs in a file of its own.

use crate::cloud::{items, text};
use crate::notifier::{Notifier, stamp};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;
use steward_core::alerts::{Damper, Ledger, Observation, Problem};
use steward_core::{Damping, Origin, Settings, Target};
use tokio::net::TcpStream;
use tokio::time::timeout;

const FILE: &str = "quorum.json";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Serialize, Deserialize, Clone, Default, PartialEq)]
struct Saved {
    /// Flattened, it has the field `fsid` that release 0.4 reads.
    #[serde(flatten)]
    origin: Origin,
    /// Each monitor's name and address, by rank.
    monitors: Vec<(String, String)>,
    targets: BTreeMap<String, Target>,
    damping: Damping,
    ledger: Ledger,
}

pub struct QuorumWatch {
    file: PathBuf,
    saved: Saved,
    on_disk: Saved,
    damper: Damper,
    notifier: Notifier,
}

impl QuorumWatch {
    pub fn load(dir: &Path) -> QuorumWatch {
        let file = dir.join(FILE);
        let saved: Saved =
            std::fs::read(&file).ok().and_then(|text| serde_json::from_slice(&text).ok()).unwrap_or_default();
        QuorumWatch {
            file,
            on_disk: saved.clone(),
            saved,
            damper: Damper::default(),
            notifier: Notifier::default(),
        }
    }

    /// Remembers the settings, and the output of `mon dump`.
    pub fn learn(&mut self, settings: &Settings, origin: &Origin, monmap: &Value) {
        let monitor = |mon: &Value| {
            (text(&mon["name"]).to_owned(), text(&mon["public_addrs"]["addrvec"][0]["addr"]).to_owned())
        };
        self.saved.monitors = items(&monmap["mons"]).iter().map(monitor).collect();
        self.saved.origin = origin.clone();
        self.saved.targets = settings.notify.clone();
        self.saved.damping = settings.damping;
    }

    /// The steward beside the first monitor that runs tells it. If none runs, each steward does, and so does
    /// one that is beside no monitor.
    async fn problem(&self, own: &str) -> Option<Problem> {
        let runs = async |(_, address): &(String, String)| {
            matches!(timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await, Ok(Ok(_)))
        };
        let states = join_all(self.saved.monitors.iter().map(runs)).await;
        let names = |wanted: bool| {
            self.saved
                .monitors
                .iter()
                .zip(&states)
                .filter(move |(_, runs)| **runs == wanted)
                .map(|(mon, _)| &mon.0)
        };

        let down = Vec::from_iter(names(false).map(|name| format!("mon.{name}"))).join(", ");
        let down = if down.is_empty() {
            "all take connections".to_owned()
        } else {
            format!("no connection to {down}")
        };

        let text = format!("the monitors have no quorum, as seen from {own}: {down}");
        let problem =
            Problem { code: "MON_QUORUM_LOST".into(), subject: String::new(), is_error: true, text };
        let has_monitor = self.saved.monitors.iter().any(|(name, _)| name == own);
        names(true).next().is_none_or(|first| first == own || !has_monitor).then_some(problem)
    }

    /// One round of the steward named `own`.
    pub async fn observe(&mut self, own: &str, has_quorum: bool, elapsed: Duration, pause: Duration) {
        let problems = Vec::from_iter(if has_quorum { None } else { self.problem(own).await });
        let Saved { origin, targets, damping, ledger, .. } = &mut self.saved;
        self.notifier.collect(ledger).await;
        let names = Target::recipients(targets);

        // Another steward's turn to tell is no all-clear.
        if has_quorum || !problems.is_empty() {
            self.damper.observe(
                ledger,
                Observation {
                    problems: &problems,
                    elapsed,
                    stamp: stamp(),
                    targets: names,
                    damping: *damping,
                },
            );
        }

        self.notifier.dispatch(ledger, targets, origin, pause);
        if self.saved != self.on_disk {
            match runtime::write_secret(&self.file, &crate::cluster::to_json(&self.saved)) {
                Ok(()) => self.on_disk = self.saved.clone(),
                Err(e) => tracing::warn!("{e:#}"),
            }
        }
    }
}
