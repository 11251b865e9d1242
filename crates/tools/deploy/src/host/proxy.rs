//! The HTTP proxy of the steward, the cloud and the S3 gateway, which their units read from a file.

use super::system::{PROXY_FILE, exists, put, read_output, run};
use super::{members, units};
use crate::wire::Files;
use anyhow::Context;
use deploy_core::Daemon;
use deploy_core::proxy::Proxy;
use std::fs;

/// True if a unit's process runs without these lines in its environment, or with a proxy that they lack.
fn is_outdated(unit: &str, environment: &str) -> anyhow::Result<bool> {
    let pid = read_output(&["systemctl", "show", "--property=MainPID", "--value", unit])?;
    let Ok(present) = fs::read(format!("/proc/{}/environ", pid.trim())) else { return Ok(false) };

    let present = String::from_utf8_lossy(&present);
    let differs = |name: &&str| {
        let is_its = |line: &&str| line.split_once('=').is_some_and(|(key, _)| key == *name);
        present.split('\0').find(is_its) != environment.lines().find(is_its)
    };
    Ok(deploy_core::proxy::VARIABLES.iter().any(differs))
}

/// Sets the proxy or removes it, and restarts the daemons that run with another.
pub fn set(desired: Option<&Proxy>, files: &Files) -> anyhow::Result<()> {
    let mut environment = String::new();
    if let Some(proxy) = desired {
        let read = |name: &String| files.get(name).with_context(|| format!("{name} was not sent"));
        let password = proxy.password_file.as_ref().map(read).transpose()?;
        environment = proxy.environment(password.map_or("", String::as_str)).map_err(anyhow::Error::msg)?;
    }

    // After a removal the file stays empty until all are restarted, so that an interrupted step is repeated.
    if !exists(PROXY_FILE) || fs::read_to_string(PROXY_FILE)? != environment {
        put(PROXY_FILE, &environment, 0o600, "root")?;
    }

    for daemon in units::set_up() {
        match &daemon {
            Daemon::Mon(name) => {
                let unit = format!("loligo-steward@{name}.service");
                if is_outdated(&unit, &environment)? {
                    run(&["systemctl", "restart", &unit])?;
                }
            }
            Daemon::Cloud if is_outdated("loligo-cloud.service", &environment)? => {
                members::await_spare_if_any()?;
                units::restart(&daemon)?;
            }
            Daemon::S3 if is_outdated("loligo-s3.service", &environment)? => units::restart(&daemon)?,
            _ => {}
        }
    }

    if desired.is_none() {
        fs::remove_file(PROXY_FILE)?;
    }
    Ok(())
}
