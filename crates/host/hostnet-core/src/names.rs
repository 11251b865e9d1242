//! Names of what a host gets. Devices begin with `lo` and a letter for their kind, and end with the beginning
//! of an id: 15 characters is all that a device's name may have.

/// Digits of an id that make a name.
const DIGITS: usize = 11;

fn of(kind: &str, id: &str) -> String {
    format!("{kind}-{}", id.get(..DIGITS).unwrap_or(id))
}

/// The bridge of a network.
pub fn bridge(network: &str) -> String {
    of("lob", network)
}

/// The VXLAN device of a network.
pub fn tunnel(network: &str) -> String {
    of("lov", network)
}

/// The VLAN device of a network.
pub fn vlan(network: &str) -> String {
    of("loq", network)
}

/// The device that a server's interface is plugged into. A subport's is a VLAN device on its parent's.
pub fn tap(port: &str) -> String {
    of("lot", port)
}

/// The host's end of the veth pair to a network's services.
pub fn services(network: &str) -> String {
    of("los", network)
}

/// The host's end of a router's interface.
pub fn router_veth(port: &str) -> String {
    of("lol", port)
}

/// The router's end of it.
pub fn router_inner_veth(port: &str) -> String {
    of("leg", port)
}

/// The host's end of a balancer's interface. The name says whether the host stays out of its network, so the
/// filters need no change when a balancer comes.
pub fn balancer_veth(port: &str, is_isolated: bool) -> String {
    of(if is_isolated { "loa" } else { "loe" }, port)
}

/// The service end of [`services`].
pub const SERVICES_INNER: &str = "services";

/// The MAC address of the host's end of a tap or a veth pair. A bridge without an address of its own takes
/// its ports' lowest: a high one leaves a flat network's bridge, and so the host, with that of its uplink.
pub fn host_mac(device: &str) -> String {
    let id = device.split_once('-').map_or(device, |(_, id)| id);
    let digits: Vec<char> = id.chars().filter(char::is_ascii_hexdigit).chain(['0'; 10]).take(10).collect();
    digits.chunks(2).fold("fe".to_owned(), |mac, byte| format!("{mac}:{}{}", byte[0], byte[1]))
}

/// The namespace of a network's services. `tag` tells apart several clouds on one host.
pub fn services_netns(tag: &str, network: &str) -> String {
    format!("{tag}-net-{network}")
}

/// The namespace of a router.
pub fn router_netns(tag: &str, router: &str) -> String {
    format!("{tag}-router-{router}")
}

/// The namespace of a load balancer.
pub fn balancer_netns(tag: &str, balancer: &str) -> String {
    format!("{tag}-balancer-{balancer}")
}

/// True for a name that a device can have, and that no command takes for something else.
pub fn is_device(name: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    (1..=15).contains(&name.len()) && name.chars().all(is_plain) && !name.starts_with(['-', '.'])
}
