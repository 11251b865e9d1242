//! The ports of a trunk. A subport is always bound where its parent is.

use cloud_api::network::trunks as api;
use cloud_state::Owned;
use cloud_state::network::{Port, PortsBy, Tables};

/// The `device_owner` of a subport. Its `device_id` is the trunk's.
pub const OWNER: &str = "trunk:subport";

/// A parent's subports.
pub fn of<'t>(all: &'t Tables, parent: &str) -> impl Iterator<Item = &'t Port> + use<'t> {
    all.ports.by(PortsBy::Parent(parent))
}

/// A parent's subports, by their tags.
pub fn shown(all: &Tables, parent: &str, has_macs: bool) -> Vec<api::Subport> {
    let one = |p: &Port| {
        Some(api::Subport {
            port_id: p.id.clone(),
            segmentation_type: api::SegmentationType::Vlan,
            segmentation_id: p.subport()?.1,
            mac_address: has_macs.then(|| p.mac.clone()),
        })
    };
    let mut subports: Vec<_> = of(all, parent).filter_map(one).collect();
    subports.sort_by_key(|subport| subport.segmentation_id);
    subports
}

/// Stores a port whose binding may have changed, and moves its subports along.
pub fn store_parent(all: &mut Tables, parent: Port) {
    let is_behind = |p: &&Port| (&p.host, &p.migrating_to) != (&parent.host, &parent.migrating_to);
    for mut p in of(all, &parent.id).filter(is_behind).map(Owned::for_cloud).collect::<Vec<_>>() {
        p.wired = p.wired && p.hosts().any(|host| *host == parent.host);
        (p.host, p.migrating_to) = (parent.host.clone(), parent.migrating_to.clone());
        all.ports.put(p);
    }

    all.ports.put(parent);
}

/// Makes a subport a free port again.
pub fn release(all: &mut Tables, mut p: Port) {
    (p.device, p.owner, p.host, p.migrating_to, p.wired, p.trunk) = Default::default();
    all.ports.put(p);
}

/// Removes the trunk of this parent, if it is one. All ports stay.
pub fn dissolve(all: &mut Tables, parent: &str) {
    let Some(mut port) = all.ports.get(parent).filter(|p| p.subport().is_none()).map(Owned::for_cloud) else {
        return;
    };
    let Some(role) = port.trunk.take() else { return };
    for subport in of(all, parent).map(Owned::for_cloud).collect::<Vec<_>>() {
        release(all, subport);
    }
    all.ports.put(port);
    all.trunks.remove_for_cloud(&role.trunk);
}
