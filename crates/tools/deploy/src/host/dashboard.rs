//! The web page of a cluster without a cloud. It has no key, and runs as a user of its own.
//!
//! systemd starts, restarts and stops it with the host's monitor. So upgrades and removals need no step for
//! it.

use super::system::{self, TIMEOUT, exists, give, put, read_output, read_trimmed, run, say, wait};
use crate::wire::Level;
use anyhow::Context;
use std::fs::DirBuilder;
use std::net::{SocketAddr, TcpStream};
use std::os::unix::fs::DirBuilderExt;

const HOME: &str = "/var/lib/loligo/dashboard";
const FLAGS: &str = "/var/lib/loligo/dashboard.flags";
const SYSTEM_USER: &str = "loligo-dashboard";

fn unit(monitor: &str) -> String {
    format!("loligo-dashboard@{monitor}.service")
}

/// Starts the page. The storage does not need it, so a page that cannot listen is only a warning.
pub fn start(monitor: &str, at: SocketAddr) -> anyhow::Result<()> {
    let unit = unit(monitor);
    let flags = format!("FLAGS=--listen={at}");
    DirBuilder::new().recursive(true).mode(0o700).create(HOME)?;
    give(HOME, SYSTEM_USER)?;
    if !read_trimmed(FLAGS).is_ok_and(|old| old == flags) {
        run(&["systemctl", "stop", &unit])?;
        put(FLAGS, &flags, 0o600, "root")?;
    }

    if read_output(&["systemctl", "is-enabled", &unit]).is_err() {
        run(&["systemctl", "enable", &unit])?;
        system::sync()?;
    }

    if read_output(&["systemctl", "is-active", &unit]).is_err() {
        put(&format!("{HOME}/url"), "", 0o644, SYSTEM_USER)?;
        run(&["systemctl", "restart", &unit])?;
    }

    let serves = || {
        let url = read_trimmed(format!("{HOME}/url")).ok().filter(|url| !url.is_empty());
        TcpStream::connect(at)?;
        url.context("it has not started")
    };

    match wait(TIMEOUT / 8, serves) {
        Ok(url) => {
            say(Level::Info, &format!("the web page is at {url}; log in with a Ceph user and its key"))
        }
        Err(e) => say(Level::Warning, &format!("no web page at {at} ({e:#}): see journalctl -u {unit}")),
    }

    Ok(())
}

pub fn stop(monitor: &str) -> anyhow::Result<()> {
    if exists(FLAGS) {
        run(&["systemctl", "disable", "--now", &unit(monitor)])?;
        std::fs::remove_file(FLAGS)?;
        system::sync()?;
    }
    Ok(())
}
