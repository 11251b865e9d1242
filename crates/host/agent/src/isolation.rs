//! [`Isolation`]: a host that is cut off stops its routers and balancers and closes its ports, before the
//! cloud gives them to others. The cloud cannot do that from outside on a physical network.
//!
//! A cloud that is merely down must not stop all traffic. So the host looks who else is gone.

use crate::cloud::Cloud;
use futures_util::future::{join, join_all};
use host_state::Wanted;
use hostnet::{Plan, probe};
use std::net::IpAddr;

/// So many other hosts stand for all.
const PEERS_MAX: usize = 32;

/// Watches over the last desired state.
pub struct Isolation {
    cloud: Cloud,
    /// The state in force, if the host has something to close and another host could take it over.
    open: Option<Wanted>,
}

/// Other hosts, evenly chosen.
fn peers(plan: &Plan) -> Vec<IpAddr> {
    let others = plan.hosts.iter().copied().filter(|host| Some(*host) != plan.address && !host.is_loopback());
    others.step_by(plan.hosts.len().div_ceil(PEERS_MAX).max(1)).collect()
}

/// The cloud moves nothing away from a majority of the hosts. Nor is a host cut off that reaches a majority
/// of the members' machines.
fn is_isolated(members: &[bool], peers: &[bool]) -> bool {
    let answers = |all: &[bool]| all.iter().filter(|answers| **answers).count();
    2 * answers(members) <= members.len() && 2 * (answers(peers) + 1) <= peers.len() + 1
}

impl Isolation {
    pub fn new(cloud: Cloud) -> Isolation {
        Isolation { cloud, open: None }
    }

    /// Notes the state that the host is about to have.
    pub fn follow(&mut self, wanted: &Wanted) {
        let plan = &wanted.network;
        let is_idle = plan.routers.is_empty() && plan.balancers.is_empty() && plan.ports.is_empty();
        self.open = (!is_idle && !peers(plan).is_empty()).then(|| wanted.clone());
    }

    /// The cloud has not answered. Gives the state that the host must take, once, if it is cut off.
    pub async fn check(&mut self) -> Option<Wanted> {
        let peers = peers(&self.open.as_ref()?.network);
        let members = join_all(self.cloud.member_addresses().into_iter().map(probe::answers));
        let peers = join_all(peers.into_iter().map(|peer| probe::answers((peer, probe::PORT))));
        let (members, peers) = join(members, peers).await;
        let mut closed = self.open.take_if(|_| is_isolated(&members, &peers))?;
        tracing::warn!("this host is cut off: its routers and ports are closed until the cloud answers");
        closed.network.routers.clear();
        closed.network.balancers.clear();
        closed.network.ports.iter_mut().for_each(|port| port.up = false);
        Some(closed)
    }
}

#[cfg(test)]
mod tests {
    use super::is_isolated;

    #[test]
    fn only_a_minority_without_the_members_is_cut_off() {
        let (yes, no) = (true, false);
        assert!(is_isolated(&[no], &[no]));
        assert!(is_isolated(&[yes, no, no], &[yes, no, no]), "its own member, and half of the hosts");
        assert!(!is_isolated(&[yes], &[no]), "the cloud's process is down");
        assert!(!is_isolated(&[no, no, no], &[yes]), "the cloud's machines are down");
        assert!(!is_isolated(&[no], &[yes, no]));
    }
}
