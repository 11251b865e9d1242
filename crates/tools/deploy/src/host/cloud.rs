//! The cloud's services and its agents.

use super::cluster::Ceph;
use super::system::{entries, exists, give, in_memory, put, read_trimmed, say};
use super::{setup, units};
use crate::blocking::block_on;
use crate::cloud_needs::{COMPUTE_PACKAGES, POOLS, optional_packages, users};
use crate::data_pools;
use crate::wire::{Files, Level};
use anyhow::Context;
use cloud_client::Api;
use deploy_core::designate::{self, Designate};
use deploy_core::erasure::{ErasureCode, data_pool};
use deploy_core::openid::{self, OpenId};
use deploy_core::spec::NOVNC;
use deploy_core::{Daemon, Failure, files};
use std::fs::DirBuilder;
use std::net::SocketAddr;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use tls::client_files::{CA, CONSOLE_CA};

const OPTIONS: &str = "cloud.conf";

/// A pool that is there stays as it is.
pub fn make_pool(ceph: &Ceph, pool: &str) -> anyhow::Result<()> {
    ceph.run(&["osd", "pool", "create", pool])?;
    ceph.run(&["osd", "pool", "application", "enable", pool, "rbd"]).map(drop)
}

pub fn make_pools() -> anyhow::Result<Files> {
    let ceph = Ceph::admin()?;
    POOLS.iter().try_for_each(|pool| make_pool(&ceph, pool))?;
    let keyring = |(user, caps): &(&str, [String; 4])| {
        Ok((format!("ceph.{user}.keyring"), ceph.keyring(user, &caps.each_ref().map(String::as_str))?))
    };
    users().iter().map(keyring).collect()
}

pub fn make_data_pool(pool: &str, code: &ErasureCode, users: &[String]) -> anyhow::Result<()> {
    let ceph = Ceph::admin()?;
    make_pool(&ceph, pool)?;
    let changed = data_pools::make(pool, code, users, |tool, words| ceph.run_tool(tool, words))?;
    if !changed.is_empty() {
        let users = changed.join(" and ");
        let next =
            "if the cloud was running before, run `systemctl restart loligo-cloud` on each of its nodes";
        say(Level::Warning, &format!("{users} got rights to {}: {next}", data_pool(pool)));
    }

    Ok(())
}

/// Starts a daemon with these files. It stops before one of them changes, so it never runs with old ones.
pub fn run_with(daemon: &Daemon, flags: &str, secret: Option<&str>) -> anyhow::Result<()> {
    let home = units::home(daemon);
    let flags = format!("FLAGS={flags}");
    let files =
        [(format!("{home}.flags"), flags.as_str())].into_iter().chain(secret.map(|s| (home + "/secret", s)));
    for (path, text) in files.filter(|(path, text)| !read_trimmed(path).is_ok_and(|old| old == text.trim())) {
        if units::state(daemon)?.runs() {
            units::stop(daemon)?;
        }
        put(&path, text, 0o600, "root")?;
    }

    units::start(daemon)?;
    units::await_serving(daemon)
}

/// The cloud's folder on its host.
pub fn home() -> PathBuf {
    units::home(&Daemon::Cloud).into()
}

/// The values of one of the agent's flags.
pub fn agent_flag(name: &str) -> Vec<String> {
    let flags = read_trimmed(format!("{}.flags", units::home(&Daemon::Agent))).unwrap_or_default();
    let prefix = format!("--{name}=");
    flags.split(' ').filter_map(|flag| flag.strip_prefix(&prefix)).map(str::to_owned).collect()
}

fn has_tls_flag() -> bool {
    read_trimmed(home().with_extension("flags")).is_ok_and(|flags| flags.contains("--tls"))
}

/// True if the cloud began with TLS, or was switched to it.
pub fn has_tls() -> bool {
    has_tls_flag() || home().join(CA).exists()
}

/// True if the cloud starts with `--tls`. Only its first start decides that.
fn starts_with_tls(desired: Option<bool>) -> anyhow::Result<bool> {
    if !home().join("secret").exists() {
        return Ok(desired.unwrap_or(true));
    }

    match (desired, has_tls()) {
        (Some(true), false) => {
            Err(Failure::new("its cloud has no TLS, and the file says tls = true", "loligo tls enable")
                .into())
        }
        (Some(false), true) => {
            let next = "take tls = false out of the file; `loligo tls enable --allow-plain` serves both";
            Err(Failure::new("its cloud has TLS, which cannot be turned off", next).into())
        }
        _ => Ok(has_tls_flag()),
    }
}

pub fn start(at: SocketAddr, tls: Option<bool>, keyrings: &Files) -> anyhow::Result<()> {
    let tls = if starts_with_tls(tls)? { " --tls" } else { "" };
    keyrings.iter().try_for_each(|(name, text)| setup::push_key(name, text, "loligo"))?;
    DirBuilder::new().recursive(true).mode(0o700).create(home())?;
    give(home(), "loligo")?;
    run_with(&Daemon::Cloud, &format!("--listen={at}{tls}"), None)
}

/// True if an `apply` has written the section `[openid]`.
pub fn has_sign_on() -> bool {
    read_trimmed(home().join(OPTIONS)).is_ok_and(|text| text.contains(openid::BEGIN))
}

pub fn has_designate() -> bool {
    read_trimmed(home().join(OPTIONS)).is_ok_and(|text| text.contains(designate::BEGIN))
}

pub fn set_designate(
    desired: Option<&Designate>,
    spare: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let section = desired.map(Designate::section).transpose().map_err(anyhow::Error::msg)?;
    change_options(|old| designate::with_section(old, &section.unwrap_or_default()), spare)
}

pub fn set_sign_on(
    desired: Option<&OpenId>,
    files: &Files,
    spare: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let ca = home().join("openid-ca.pem").display().to_string();
    let file = |name: &String| files.get(name).with_context(|| format!("{name} was not sent"));
    let mut section = String::new();
    if let Some(desired) = desired {
        section = desired.section(file(&desired.client_secret_file)?, &ca).map_err(anyhow::Error::msg)?;
        desired.ca_file.iter().try_for_each(|name| put(&ca, file(name)?, 0o644, "loligo"))?;
    }

    change_options(|old| openid::with_section(old, &section), spare)
}

/// A member that does not start with the new options gets its old ones back. `spare` waits until the others
/// can do without this one.
fn change_options(
    change: impl FnOnce(&str) -> String,
    spare: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let path = home().join(OPTIONS).display().to_string();
    let old = if exists(&path) { std::fs::read_to_string(&path)? } else { String::new() };
    let new = change(&old);
    let start_with =
        |text: &str| put(&path, text, 0o600, "loligo").and_then(|()| units::restart(&Daemon::Cloud));
    if new != old {
        spare()?;
        start_with(&new).or_else(|e| start_with(&old).and(Err(e)))?;
    }

    Ok(())
}

pub fn login() -> anyhow::Result<Files> {
    let read = |name: &str| Ok((name.to_owned(), read_trimmed(home().join(name))? + "\n"));
    let cas = [CA, CONSOLE_CA].into_iter().filter(|name| home().join(name).exists());
    cas.chain([files::OPENRC, files::CLOUDS]).map(read).collect()
}

/// Does something as the cloud's administrator.
fn as_admin<T>(
    at: SocketAddr,
    openrc: &str,
    work: impl AsyncFnOnce(Api) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let openrc = in_memory(openrc)?;
    block_on(async {
        let api = Api::log_in(at, openrc.path()).await;
        work(api.context("the working folder's openrc does not log in")?).await
    })
}

pub fn admit(host: &str, at: SocketAddr, openrc: &str) -> anyhow::Result<Files> {
    let secret = as_admin(at, openrc, async |api| Ok(api.admit_host(host).await?))?;
    Ok([(files::agent_secret(host), secret)].into())
}

/// The package is only unpacked: it would install Node.js and NumPy. A host without a mirror goes on.
pub fn fetch_novnc() {
    if !exists(NOVNC)
        && let Err(e) = setup::apt_unpack("novnc", NOVNC)
    {
        say(Level::Warning, &format!("consoles will have no page for browsers: {e:#}"));
    }
}

pub fn require_hypervisor() -> anyhow::Result<()> {
    setup::apt_install(&[COMPUTE_PACKAGES, &["libvirt-daemon-system"]].concat())
}

/// Whether this host's agent gives guests loligo's librbd. `None` without an agent that runs guests.
pub fn uses_client_lib() -> Option<bool> {
    let flags = read_trimmed(units::home(&Daemon::Agent) + ".flags").ok()?;
    let has = |name: &str| flags.split([' ', '=']).any(|flag| flag == name);
    (!has("--fake")).then(|| has("--client-lib"))
}

pub fn start_agent(flags: &[String], keyring: &str, secret: &str) -> anyhow::Result<()> {
    if flags.iter().any(|flag| flag.starts_with("--client-lib")) && !setup::has_client_lib() {
        let next = "install a package of `cargo xtask package` here, then: loligo deploy upgrade";
        return Err(Failure::new("client_lib is set, but its package has no client library", next).into());
    }

    if !flags.iter().any(|flag| flag == "--fake") {
        require_hypervisor()?;
        for (package, loss) in
            optional_packages(&std::fs::read_to_string("/etc/os-release").unwrap_or_default())
        {
            if let Err(e) = setup::apt_install(&[package]) {
                say(Level::Warning, &format!("{loss}: {e:#}"));
            }
        }
    }

    setup::push_key(files::CINDER, keyring, "loligo")?;
    let mut flags = flags.join(" ");

    // A secret that pins a CA means TLS anyway. The flag shall not say otherwise.
    if tls_core::token::pinned(secret).is_ok_and(|ca| ca.is_some()) {
        flags = flags.replace("http://", "https://");
    }

    run_with(&Daemon::Agent, &flags, Some(secret))
}

pub fn retire_agent() -> anyhow::Result<()> {
    let servers = entries(units::home(&Daemon::Agent) + "/servers").len();
    if servers > 0 {
        let next =
            format!("delete them first: openstack server list --all-projects --host {}", Failure::HOST);
        return Err(Failure::new(format!("it has {servers} servers"), next).into());
    }

    units::retire(&Daemon::Agent)
}
