//! Keeps the iSCSI logins of servers' volumes with the hosts that may run the servers.
//!
//! No blocklist stops a guest that goes through a gateway. So a host that is fenced, or has lost a server,
//! loses its login. The next host does not start the guest before the gateways have confirmed that.

use crate::other_services;
use cloud_state::compute::{Server, ServersBy};
use cloud_state::{Owned, State};
use std::collections::BTreeSet;

/// Follows the changes of servers and fences. It runs before each commit, so no path of a server misses it.
pub fn follow(state: &mut State) {
    if state.volume.exports.is_empty() {
        return;
    }

    let all = &state.compute;
    let of_fences = all.fences.changed_keys().flat_map(|host| all.servers.by(ServersBy::Host(host)));
    let changed = all.servers.changed_keys().filter_map(|id| all.servers.get(id)).chain(of_fences);
    let is_exported = |s: &&Server| s.volumes().any(|volume| state.volume.exports.get(volume).is_some());
    for s in changed.filter(is_exported).map(Owned::for_cloud).collect::<Vec<_>>() {
        let hosts: BTreeSet<String> =
            s.hosts().filter(|host| !state.compute.is_fencing(host)).cloned().collect();
        s.disks.iter().for_each(|d| other_services::admit_hosts(state, d, &hosts));
    }
}

/// Leads a host to the gateways, with its own logins, for those of a server's disks that go by iSCSI.
pub fn add_sources(state: &State, s: &Server, host: &str, disks: &mut [host_state::Disk]) {
    for d in &s.disks {
        if let Some(source) = other_services::iscsi_source(state, d, host)
            && let Some(disk) = disks.iter_mut().find(|disk| Some(disk.id.as_str()) == d.volume())
        {
            disk.source = Some(source);
        }
    }
}
