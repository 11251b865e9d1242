//! The administrator's session with monitors that may still be starting.

use crate::layout::Layout;
use crate::process::{self, TIMEOUT};
use anyhow::{Context, bail, ensure};
use cephx::AuthName;
use monc::Commander;
use runtime::{Config, DaemonArgs};
use std::path::Path;
use std::time::{Duration, Instant};

/// The options that a `ceph.conf` gives to the administrator.
pub fn config(conf: &Path) -> anyhow::Result<Config> {
    let conf = Some(conf.to_string_lossy().into_owned());
    Ok(DaemonArgs { id: Some("admin".to_owned()), conf, ..Default::default() }.config("client")?.0)
}

/// Logs in at the cluster of a `ceph.conf`. It gives up early when one of the folder's monitors dies.
pub async fn connect(layout: &Layout, conf: &Path) -> anyhow::Result<Commander> {
    let deadline = Instant::now() + TIMEOUT;
    let name = AuthName::parse("client.admin").context("entity")?;
    let config = config(conf)?;
    loop {
        let mons = monc::conf::monitors(&config)?;
        let key = monc::conf::load_key(&config, &name)?;
        let env = std::rc::Rc::new(runtime::System);
        match Commander::connect(mons, name.clone(), key, env, Duration::from_millis(500)).await {
            Ok(c) => return Ok(c),
            Err(e) => {
                for id in layout.ids("mon") {
                    let daemon = format!("mon.{id}");
                    if process::gone(layout, &daemon) {
                        bail!("{daemon} died:\n{}", process::log_tail(layout, &daemon));
                    }
                }
                ensure!(Instant::now() < deadline, "no monitor answers: {e:#}");
            }
        }

        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// The output of a command that must succeed.
pub async fn mon_command(mon: &Commander, command: serde_json::Value) -> anyhow::Result<String> {
    let answer = mon.command(command.clone(), Vec::new().into()).await?;
    ensure!(answer.code == 0, "Ceph refuses {command}: {}", answer.outs);
    Ok(String::from_utf8_lossy(&answer.outbl).into_owned())
}
