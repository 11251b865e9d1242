//! The cloud's members: `loligo cloud member`, `join` and `address` on the package's folder.

use super::system::{TIMEOUT, exists, in_memory, read_output, read_trimmed, run, wait};
use super::units;
use crate::package::THIS_PROGRAM;
use crate::wire::Files;
use anyhow::{Context, ensure};
use deploy_core::{Daemon, files};
use serde_json::Value;
use std::fs;
use std::net::SocketAddr;

fn home() -> String {
    units::home(&Daemon::Cloud)
}

/// Runs `loligo cloud WORDS` for this host's member, and gives its output.
pub fn run_at_member(words: &[&str]) -> anyhow::Result<String> {
    run(&[&[THIS_PROGRAM, "cloud"], words, &["--dir", &home()]].concat())
}

/// The same, where the output does not count.
pub fn operate(words: &[&str]) -> anyhow::Result<()> {
    run_at_member(words).map(drop)
}

/// The output of such a command that changes nothing.
pub fn query(words: &[&str]) -> anyhow::Result<String> {
    read_output(&[&[THIS_PROGRAM, "cloud"], words, &["--dir", &home()]].concat())
}

/// Fails without a majority.
fn list() -> anyhow::Result<String> {
    query(&["member", "list"])
}

/// Each member's name and role.
fn roles() -> anyhow::Result<Vec<(String, String)>> {
    let role = |line: &str| match line.split_whitespace().collect::<Vec<_>>()[..] {
        [name, role, _, _] => Some((name.to_owned(), role.to_owned())),
        _ => None,
    };
    Ok(list()?.lines().skip(1).filter_map(role).collect())
}

fn votes(role: &str) -> bool {
    ["leader", "follower"].contains(&role)
}

/// The name of this host's member; none in a cloud that has never had a second one.
pub fn own_name() -> Option<String> {
    let file: Value = serde_json::from_str(&read_trimmed(home() + "/member.json").ok()?).ok()?;
    file["name"].as_str().map(str::to_owned)
}

/// Succeeds unless this host's member lacks its vote, or a majority.
pub fn check_voting() -> anyhow::Result<()> {
    let Some(own) = own_name() else { return Ok(()) };
    let role = roles()?.into_iter().find(|(name, _)| *name == own).map(|(_, role)| role).unwrap_or_default();
    ensure!(votes(&role), "the member {own} is {role}");
    Ok(())
}

/// Waits until the other members are a majority without this host's.
pub fn await_spare() -> anyhow::Result<()> {
    let own = own_name();
    wait(TIMEOUT, || {
        let all = roles()?;
        let others = all.iter().filter(|(name, role)| Some(name) != own.as_ref() && votes(role)).count();
        ensure!(others > all.len() / 2, "only {others} of the cloud's {} members would be up", all.len());
        Ok(())
    })
}

/// The same, unless the cloud is too small ever to spare one.
pub fn await_spare_if_any() -> anyhow::Result<()> {
    if wait(TIMEOUT, roles)?.len() < 3 { Ok(()) } else { await_spare() }
}

/// Removes all members but these.
pub fn keep(names: &[String]) -> anyhow::Result<()> {
    let all = wait(TIMEOUT, roles)?;
    if let Some(stranger) = names.iter().find(|name| all.iter().all(|(member, _)| member != *name)) {
        anyhow::bail!(
            "a host has the folder of {stranger}, which is no member of this cloud: move that away"
        );
    }

    // Those that run go last, since their votes may be needed.
    let surplus = |all: Vec<(String, String)>| {
        let surplus = all.into_iter().filter(|(name, _)| !names.contains(name));
        surplus.min_by_key(|(_, role)| votes(role)).map(|(name, _)| name)
    };

    wait(TIMEOUT, || {
        while let Some(name) = surplus(roles()?) {
            operate(&["member", "remove", &name])?;
        }
        Ok(())
    })
}

/// Lets a host join, and gives its join file.
pub fn add(host: &str, at: SocketAddr) -> anyhow::Result<Files> {
    let out = in_memory("")?;
    operate(&["member", "add", host, &at.to_string(), "--out", &out.path().to_string_lossy()])?;
    Ok([(files::join(host), read_trimmed(out.path())?)].into())
}

/// Makes the member's folder, whole or not at all.
pub fn join(text: &str) -> anyhow::Result<()> {
    let file = in_memory(text)?;
    let home = home();
    let temporary = format!("{home}.joining");
    if exists(&temporary) {
        fs::remove_dir_all(&temporary)?;
    }

    run(&[THIS_PROGRAM, "cloud", "join", &file.path().to_string_lossy(), "--dir", &temporary])?;
    run(&["chmod", "700", &temporary])?;
    run(&["chown", "-R", "loligo:loligo", &temporary])?;
    fs::rename(&temporary, &home).with_context(|| format!("{home} is in the way: move it aside"))
}

/// Sets the shared address, or removes it.
pub fn share_address(address: Option<SocketAddr>) -> anyhow::Result<()> {
    match address {
        Some(address) => operate(&["address", "set", &address.to_string()]),
        // (The cloud of an older release has none, and cannot be asked.)
        None if list().is_ok_and(|list| list.contains("shared address")) => operate(&["address", "remove"]),
        None => Ok(()),
    }
}
