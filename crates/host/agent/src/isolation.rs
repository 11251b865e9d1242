//! [`Isolation`]: the clock and the probes of [`agent_core::Isolation`], which decides when a host that is
//! cut off closes itself.

use crate::cloud::Cloud;
use crate::state_file::StateFile;
use agent_core::{Closing, Contact, Renewals};
use futures_util::future::{join, join_all};
use host_state::DesiredHostState;
use hostnet::probe;
use std::cell::RefCell;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until, timeout_at};

/// The longest wait of a starting agent for the answer to its first heartbeat.
const FIRST_HEARTBEAT: Duration = Duration::from_secs(1);

/// Clones share their state: one loop sends the heartbeats, and another applies the desired states.
#[derive(Clone)]
pub struct Isolation {
    cloud: Cloud,
    began: Instant,
    core: Rc<RefCell<agent_core::Isolation>>,
    heartbeats: Rc<Notify>,
    /// Keeps the peers for the next agent.
    peers_file: Rc<RefCell<StateFile>>,
}

impl Isolation {
    pub fn new(cloud: Cloud, peers_file: PathBuf) -> Isolation {
        let file = StateFile::load(peers_file);
        let peers = file.text().lines().filter_map(|line| line.trim().parse().ok()).collect();
        let core = Rc::new(RefCell::new(agent_core::Isolation::new(peers)));
        let peers_file = Rc::new(RefCell::new(file));
        Isolation { cloud, began: Instant::now(), core, heartbeats: Rc::default(), peers_file }
    }

    /// The cloud has acknowledged a heartbeat or report that was sent at this time.
    pub fn acknowledged(&self, sent: Instant) {
        self.core.borrow_mut().acknowledged(sent - self.began);
        self.heartbeats.notify_one();

        // This repeats a failed write. The next desired state may be days away.
        self.save_peers();
    }

    /// Waits briefly while the agent starts. A state with routers that it asks for earlier is not admitted.
    pub async fn await_first_heartbeat(&self) {
        drop(timeout_at(self.began + FIRST_HEARTBEAT, self.heartbeats.notified()).await);
    }

    pub fn contact(&self) -> Contact {
        self.core.borrow().contact()
    }

    /// True if the host may apply this state.
    pub fn admit(&self, at_request: Contact, desired: &DesiredHostState) -> bool {
        let is_admitted = self.core.borrow_mut().admit(self.began.elapsed(), at_request, desired);
        self.save_peers();
        is_admitted
    }

    fn save_peers(&self) {
        let text: String = self.core.borrow().known_peers().iter().map(|peer| format!("{peer}\n")).collect();
        self.peers_file.borrow_mut().save(&text);
    }

    /// Probes at once. Says how the host must close if it has been cut off.
    pub async fn check(&self) -> Option<Closing> {
        let peers = self.core.borrow().peers().to_vec();
        let members = if peers.is_empty() { Vec::new() } else { self.cloud.member_addresses() };

        let members = join_all(members.into_iter().map(probe::answers));
        let peers = join_all(peers.into_iter().map(|peer| probe::answers((peer, probe::PORT))));
        let (members, peers) = join(members, peers).await;

        let mut core = self.core.borrow_mut();
        let was_cut_off = core.is_cut_off();
        let closing = core.probed(self.began.elapsed(), &members, &peers)?;
        if !was_cut_off {
            tracing::warn!("this host is cut off: its routers and ports are closed until the cloud answers");
        }
        Some(closing)
    }

    /// See [`agent_core::Isolation::renewed`].
    pub fn renewed(&self, renewals: &Renewals) {
        self.core.borrow_mut().renewed(self.began.elapsed(), renewals);
    }

    /// See [`agent_core::Isolation::may_claim`].
    pub fn may_claim(&self) -> bool {
        self.core.borrow().may_claim(self.began.elapsed())
    }

    /// True while the host is closed, or closes.
    pub fn is_cut_off(&self) -> bool {
        self.core.borrow().is_cut_off()
    }

    /// The closing that [`Isolation::check`] gave is done. Until then each check gives it again.
    pub fn closed(&self) {
        self.core.borrow_mut().closed();
    }

    /// Probes while heartbeats fail, and ends when the host has been cut off.
    pub async fn until_cut_off(&self) -> Closing {
        loop {
            let due = self.began + self.core.borrow().probe_at();
            if Instant::now() < due {
                sleep_until(due).await;
            } else if let Some(closing) = self.check().await {
                return closing;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trust::Trust;

    #[test]
    fn a_failed_write_of_the_peers_is_repeated_at_the_next_heartbeat() {
        let dir = tempfile::tempdir().unwrap();
        let missing = dir.path().join("missing");
        let trust = Trust::open(dir.path(), "h", "secret", false).unwrap();
        let cloud = Cloud::new("http://127.0.0.1:1/compute", dir.path().join("members"), "h", trust).unwrap();
        let isolation = Isolation::new(cloud, missing.join("peers"));

        let mut desired = DesiredHostState::default();
        desired.network.hosts = vec![[192, 0, 2, 7].into()];
        assert!(isolation.admit(isolation.contact(), &desired));

        std::fs::create_dir(&missing).unwrap();
        isolation.acknowledged(Instant::now());
        assert_eq!(std::fs::read_to_string(missing.join("peers")).unwrap(), "192.0.2.7\n");
    }
}
