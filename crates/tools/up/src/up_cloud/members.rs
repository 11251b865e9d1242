//! The members of the folder's cloud. Several listen on loopback, and their leader has the cloud's address.

use super::settings::{MemberAddresses, Settings};
use super::{command, tools, wait};
use crate::layout::Layout;
use crate::process;
use anyhow::{Context, ensure};
use runtime::say::Progress;
use std::ffi::OsStr;
use std::fs;
use std::net::SocketAddr;
use std::time::Duration;

/// A member without a majority holds a request; it is asked again after so long.
const ASK_TIMEOUT: Duration = Duration::from_secs(2);

fn name(n: usize) -> String {
    char::from(b'a' + n as u8).to_string()
}

/// The name of a member's daemon, and of its folder.
pub fn daemon(n: usize) -> String {
    if n == 0 { "cloud".to_owned() } else { format!("cloud.{}", name(n)) }
}

/// Runs `loligo cloud WORDS --dir` with the folder of a member.
fn operate(layout: &Layout, n: usize, words: &[&OsStr]) -> anyhow::Result<()> {
    let mut command = process::this_program()?;
    let done = command.arg("cloud").args(words).arg("--dir").arg(layout.home(&daemon(n))).output()?;
    let said = String::from_utf8_lossy(&done.stderr);
    ensure!(done.status.success(), "{}", said.trim().trim_start_matches("loligo: "));
    Ok(())
}

fn has_joined(layout: &Layout, n: usize) -> bool {
    n == 0 || layout.home(&daemon(n)).join("store.db/kv.redb").exists()
}

async fn start(layout: &Layout, progress: &Progress, settings: &Settings, n: usize) -> anyhow::Result<()> {
    let (daemon, listen) = (daemon(n), settings.members.get(n).map_or(settings.listen, |m| m.api));
    let mut cloud = command(layout, "cloud", &daemon)?;
    cloud.args(["--listen", &listen.to_string()]);
    cloud.args((settings.tls && n == 0).then_some("--tls"));
    process::start(layout, progress, &daemon, cloud)?;
    wait(layout, &daemon, async || tools::listens(&layout.home(&daemon).join("cloud.asok"))).await
}

/// Only a member with a vote and a majority answers.
async fn serves(at: SocketAddr) -> bool {
    let Some(client) = http::Client::new(&format!("http://{at}"), ASK_TIMEOUT) else { return false };
    let ask =
        async |client: &http::Client| client.ask("GET", "/identity/v3", &[], bytes::Bytes::new()).await.ok();
    let mut answer = ask(&client).await;
    // Nothing secret is sent, so any CA will do.
    if let Some(ca) = answer.as_ref().and_then(|a| a.header(tls_core::OFFER_HEADER)?.parse().ok()) {
        answer = ask(&client.pinned(ca)).await;
    }
    answer.is_some_and(|answer| answer.status < 500)
}

/// Lets a member join, and gives its join file.
fn add(layout: &Layout, members: &[MemberAddresses], n: usize) -> anyhow::Result<std::path::PathBuf> {
    let file = layout.home(&daemon(0)).join("join.json");
    let mut words = format!("member add {} {} --peer {}", name(n), members[n].api, members[n].peer);
    if n == 1 {
        words += &format!(" --own-address {} --own-peer {}", members[0].api, members[0].peer);
    }
    let words: Vec<&OsStr> =
        words.split(' ').map(OsStr::new).chain(["--out".as_ref(), file.as_ref()]).collect();
    operate(layout, 0, &words).with_context(|| format!("member {} cannot be added", name(n)))?;
    Ok(file)
}

/// Starts the members that do not run, and lets new ones join.
pub async fn up(layout: &Layout, progress: &Progress, settings: &mut Settings) -> anyhow::Result<()> {
    for n in (0..settings.member_count()).filter(|n| has_joined(layout, *n)) {
        start(layout, progress, settings, n).await?;
    }
    if let Some(members) = settings.more_members.take() {
        if settings.members.is_empty() {
            // A cloud that refuses, because it is not finalized, stays as it is.
            fs::remove_file(add(layout, &members, 1)?)?;
            // The first member hands the cloud's address over to the leader. Guests run on.
            process::stop(layout, &daemon(0));
        }
        settings.members = members;
        settings.save(layout)?;
        start(layout, progress, settings, 0).await?;
    }
    for (n, member) in settings.members.iter().enumerate() {
        if !has_joined(layout, n) {
            let file = add(layout, &settings.members, n)?;
            operate(layout, n, &["join".as_ref(), file.as_ref()])?;
            fs::remove_file(file)?;
            start(layout, progress, settings, n).await?;
        }
        wait(layout, &daemon(n), async || serves(member.api).await).await?;
    }
    if !settings.members.is_empty() {
        operate(layout, 0, &["address", "set", &settings.listen.to_string()].map(OsStr::new))?;
        wait(layout, &daemon(0), async || serves(settings.listen).await).await?;
        progress.step(&format!("{} members serve at {}", settings.members.len(), settings.listen));
    }
    Ok(())
}
