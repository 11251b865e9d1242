//! The built-in manager's page for Prometheus, as the module `prometheus` that stock's tools look for.
//!
//! The module has no state of its own: it is enabled while the central configuration names a port.

use crate::config::{self, ConfigLocation, Who};
use crate::state::View;
use core::net::{IpAddr, SocketAddr};

pub(crate) const MODULE: &str = "prometheus";
const PORT_OPTION: &str = "mgr/prometheus/server_port";
const ADDR_OPTION: &str = "mgr/prometheus/server_addr";
const DEFAULT_PORT: u16 = 9283;

fn parse_port(text: &str) -> Option<u16> {
    text.trim().parse().ok().filter(|port| *port != 0)
}

fn monitor_ip(v: &View, monitor: &str) -> Option<IpAddr> {
    v.monmap().mons.get(monitor)?.public_addrs.legacy_or_front().sock.map(|sock| sock.ip())
}

/// Where a monitor listens while it is the active manager: at its own address, unless an option names
/// another.
pub(crate) fn listen_address(v: &View, monitor: &str) -> Option<SocketAddr> {
    // An external manager has a page of its own.
    if v.mgr.external {
        return None;
    }

    let options = v.config.values_for(&format!("mgr.{monitor}"), &ConfigLocation::default());
    let port = parse_port(options.get(PORT_OPTION)?)?;
    let ip = options.get(ADDR_OPTION).and_then(|ip| ip.trim().parse().ok());
    Some(SocketAddr::new(ip.or_else(|| monitor_ip(v, monitor))?, port))
}

/// Where clients find the page now.
pub(crate) fn url(v: &View) -> Option<String> {
    let active = &v.mgr.map.active_name;
    let mut address = listen_address(v, active)?;
    if address.ip().is_unspecified() {
        address.set_ip(monitor_ip(v, active)?);
    }
    Some(format!("http://{address}/"))
}

/// The keys that set the port, in any section, with their values.
fn port_settings(config: &config::Pending<'_>) -> Vec<(String, Option<u16>)> {
    let ports = config.values.all().into_iter().filter(|(key, _)| Who::split(key).1 == PORT_OPTION);
    ports.map(|(key, value)| (key, parse_port(&value))).collect()
}

/// Makes the page available whichever monitor leads. Ports that the operator chose stay. False if it was so.
pub(crate) fn enable(v: &View, config: &mut config::Pending<'_>) -> bool {
    let settings = port_settings(config);
    let for_all = ["mgr", "global"].map(|section| format!("{section}/{PORT_OPTION}"));
    let has_port = settings.iter().any(|(key, port)| port.is_some() && for_all.contains(key));
    let unusable = settings.into_iter().filter(|(_, port)| port.is_none());
    let mut changes: Vec<_> = unusable.map(|(key, _)| (key, None)).collect();
    changes.extend((!has_port).then(|| (for_all[0].clone(), Some(DEFAULT_PORT.to_string()))));
    apply(v, config, changes)
}

/// Closes the page, and so forgets its port. False if it had none.
pub(crate) fn disable(v: &View, config: &mut config::Pending<'_>) -> bool {
    let changes = port_settings(config).into_iter().map(|(key, _)| (key, None)).collect();
    apply(v, config, changes)
}

fn apply(v: &View, config: &mut config::Pending<'_>, changes: Vec<(String, Option<String>)>) -> bool {
    let has_changed = !changes.is_empty();
    config.change(v.now, "", changes);
    has_changed
}
