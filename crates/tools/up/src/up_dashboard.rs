//! The web page of a cluster without a cloud: `loligo dashboard`, at a free port of loopback.

use crate::layout::Layout;
use crate::process::{self, PATIENCE};
use anyhow::{bail, ensure};
use runtime::say::Progress;
use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::time::{Duration, Instant};

/// Its name as a daemon.
pub const DAEMON: &str = "dashboard";

/// True if the folder has one.
pub fn exists(layout: &Layout) -> bool {
    layout.home(DAEMON).is_dir()
}

/// Starts it unless it runs, and gives its URL. It keeps its port if that is still free.
pub async fn start(layout: &Layout, progress: &Progress) -> anyhow::Result<String> {
    let path = layout.home(DAEMON).join("url");
    let url = || fs::read_to_string(&path).ok().and_then(|url| Some(url.strip_suffix('\n')?.to_owned()));
    if process::alive(layout, DAEMON).is_none() {
        process::wait_for_end(layout, DAEMON, PATIENCE);
        let last = url().and_then(|url| url.rsplit_once(':')?.1.split('/').next()?.parse::<u16>().ok());
        let port = last.filter(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok()).unwrap_or(0);
        fs::create_dir_all(layout.home(DAEMON))?;
        fs::write(&path, "")?;
        let mut command = process::this_program()?;
        command.args([DAEMON, "--listen", &format!("127.0.0.1:{port}"), "--conf"]).arg(layout.conf());
        command.arg("--dir").arg(layout.home(DAEMON));
        process::start(layout, progress, DAEMON, command)?;
    }
    let deadline = Instant::now() + PATIENCE;
    loop {
        match url() {
            Some(url) => return Ok(url),
            None if process::gone(layout, DAEMON) => {
                bail!("{DAEMON} died:\n{}", process::last_words(layout, DAEMON))
            }
            None => ensure!(Instant::now() < deadline, "{DAEMON} does not listen after {PATIENCE:?}"),
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}
