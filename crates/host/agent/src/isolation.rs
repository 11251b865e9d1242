//! [`Isolation`]: the clock and the probes of [`agent_core::Isolation`], which decides when a host that is
//! cut off closes itself.

use crate::cloud::Cloud;
use agent_core::Contact;
use futures_util::future::{join, join_all};
use host_state::DesiredHostState;
use hostnet::probe;
use std::cell::RefCell;
use std::rc::Rc;
use tokio::time::{Instant, sleep_until};

/// Clones share their state: one loop sends the heartbeats, and another applies the desired states.
#[derive(Clone)]
pub struct Isolation {
    cloud: Cloud,
    began: Instant,
    core: Rc<RefCell<agent_core::Isolation>>,
}

impl Isolation {
    pub fn new(cloud: Cloud) -> Isolation {
        Isolation { cloud, began: Instant::now(), core: Rc::default() }
    }

    /// The cloud has acknowledged a heartbeat or report that was sent at this time.
    pub fn acknowledged(&self, sent: Instant) {
        self.core.borrow_mut().acknowledged(sent - self.began);
    }

    pub fn contact(&self) -> Contact {
        self.core.borrow().contact()
    }

    /// True if the host may apply this state.
    pub fn admit(&self, at_request: Contact, desired: &DesiredHostState) -> bool {
        self.core.borrow_mut().admit(self.began.elapsed(), at_request, desired)
    }

    /// Probes at once. Gives the state that the host must take if it has been cut off.
    pub async fn check(&self) -> Option<DesiredHostState> {
        let peers = self.core.borrow().peers();
        let members = if peers.is_empty() { Vec::new() } else { self.cloud.member_addresses() };

        let members = join_all(members.into_iter().map(probe::answers));
        let peers = join_all(peers.into_iter().map(|peer| probe::answers((peer, probe::PORT))));
        let (members, peers) = join(members, peers).await;

        let mut core = self.core.borrow_mut();
        let was_cut_off = core.is_cut_off();
        let closed = core.probed(self.began.elapsed(), &members, &peers)?;
        if !was_cut_off {
            tracing::warn!("this host is cut off: its routers and ports are closed until the cloud answers");
        }
        Some(closed)
    }

    /// The state that [`Isolation::check`] gave is in force. Until then each check gives it again.
    pub fn closed(&self) {
        self.core.borrow_mut().closed();
    }

    /// Probes while heartbeats fail, and ends when the host has been cut off.
    pub async fn until_cut_off(&self) -> DesiredHostState {
        loop {
            let due = self.began + self.core.borrow().probe_at();
            if Instant::now() < due {
                sleep_until(due).await;
            } else if let Some(closed) = self.check().await {
                return closed;
            }
        }
    }
}
