//! The identities under which hosts open their guests' disks ([`host_state::identity`]).

use cloud_state::State;
use cloud_state::compute::{CephIdentity, Host, Tables};
use cloud_state::vault::mac;
use host_state::identity::{HostIdentity, Identity, IdentityStage};
use levels::CloudLevel;

/// The identity that a host has, or is offered. An only host needs none: its servers can go nowhere else.
pub fn of(state: &State, host: &Host) -> Option<Identity> {
    let all = &state.compute;
    if let Some(row) = all.ceph_identities.get(&host.name) {
        return Some(row.identity);
    }

    // By the host's id, since other clouds may share the cluster.
    let [a, b, c, d, ..] = mac(b"host identity", &[host.uuid.as_bytes()]);
    let offer = Identity { number: u32::from_le_bytes([a, b, c, d]), stage: IdentityStage::Offered };
    (state.level() >= CloudLevel::V5 && all.hosts.len() > 1).then_some(offer)
}

/// Commits the stage that a host is ready for.
pub fn handle_report(state: &mut State, host: &Host, reached: IdentityStage) {
    let Some(old) = of(state, host).filter(|old| old.stage < reached) else { return };

    // Two hosts with one identity would be fenced together. The later one goes on without.
    let is_taken = |row: &CephIdentity| {
        row.host != host.name && HostIdentity::new(row.identity.number) == HostIdentity::new(old.number)
    };
    if !state.compute.ceph_identities.iter().any(is_taken) {
        let identity = Identity { stage: reached, ..old };
        state.compute.ceph_identities.put(CephIdentity { host: host.name.clone(), identity });
        state.compute.touch(&host.name);
    }
}

/// The number of a host's identity, if all its guests have that.
pub fn complete(all: &Tables, host: &str) -> Option<u32> {
    let identity = all.ceph_identities.get(host)?.identity;
    (identity.stage == IdentityStage::Complete).then_some(identity.number)
}
