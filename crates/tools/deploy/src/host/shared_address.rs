//! The capabilities with which a daemon holds a shared address. Its unit has them only while it needs them.

use super::system::{exists, put, read_output, read_trimmed, run};
use super::{setup, units};
use deploy_core::Daemon;
use std::net::Ipv4Addr;

const CAPABILITIES: &str = "[Service]\nAmbientCapabilities=CAP_NET_ADMIN CAP_NET_RAW\n";

/// Refuses an address that this host cannot hold, since a daemon that is given one does not start.
pub fn check_subnet(ip: Ipv4Addr) -> anyhow::Result<()> {
    setup::apt_install(&["iproute2"])?;

    let address = ip.to_string();
    let routes =
        read_output(&["ip", "-4", "route", "show", "table", "all", "scope", "link", "match", &address])?;
    anyhow::ensure!(!routes.trim().is_empty(), "the shared address {ip} is in none of its subnets");
    Ok(())
}

/// Stops the daemon if it lacks them, so it never runs without what its unit says.
pub fn permit(daemon: &Daemon) -> anyhow::Result<()> {
    setup::apt_install(&["iproute2"])?;
    if !read_trimmed(daemon.address_drop_in()).is_ok_and(|text| text == CAPABILITIES.trim()) {
        units::stop(daemon)?;
        put(&daemon.address_drop_in(), CAPABILITIES, 0o644, "root")?;
        run(&["systemctl", "daemon-reload"])?;
    }

    Ok(())
}

/// Gives them to the cloud's member, which serves again afterwards.
pub fn permit_member() -> anyhow::Result<()> {
    permit(&Daemon::Cloud)?;
    units::start(&Daemon::Cloud)?;
    units::await_serving(&Daemon::Cloud)
}

/// Stops the daemon if it has them.
pub fn forbid(daemon: &Daemon) -> anyhow::Result<()> {
    if exists(&daemon.address_drop_in()) {
        units::stop(daemon)?;
        std::fs::remove_file(daemon.address_drop_in())?;
        run(&["systemctl", "daemon-reload"])?;
    }

    Ok(())
}
