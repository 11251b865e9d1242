//! The web page of a cluster without a cloud: `loligo dashboard`, at a free port of loopback.

use crate::layout::{DASHBOARD, Layout};
use crate::process::{self, TIMEOUT};
use anyhow::{bail, ensure};
use runtime::say::Progress;
use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::time::{Duration, Instant};

/// Starts it unless it runs, and gives its URL. It keeps its port if that is still free.
///
/// It ends with the last daemon, so whatever stops the cluster leaves no process behind.
pub async fn start(layout: &Layout, progress: &Progress) -> anyhow::Result<String> {
    let home = layout.home(DASHBOARD);
    let path = home.join("url");
    let url = || fs::read_to_string(&path).ok().and_then(|url| Some(url.strip_suffix('\n')?.to_owned()));
    if process::running(layout, DASHBOARD).is_none() {
        process::wait_for_end(layout, DASHBOARD, TIMEOUT);
        let last = url().and_then(|url| url.rsplit_once(':')?.1.split('/').next()?.parse::<u16>().ok());
        let port = last.filter(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok()).unwrap_or(0);
        fs::create_dir_all(&home)?;
        fs::write(&path, "")?;
        let mut command = process::this_program()?;
        command.args([DASHBOARD, "--listen", &format!("127.0.0.1:{port}"), "--conf"]).arg(layout.conf());
        command.arg("--dir").arg(&home).arg("--end-with").arg(layout.dir.join("run"));
        process::start_service(layout, progress, DASHBOARD, command)?;
    }

    let deadline = Instant::now() + TIMEOUT;
    loop {
        match url() {
            Some(url) => return Ok(url),
            None if process::gone(layout, DASHBOARD) => {
                bail!("it has ended: {}", process::log_tail(layout, DASHBOARD))
            }
            None => ensure!(Instant::now() < deadline, "it does not listen after {TIMEOUT:?}"),
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}
