//! The members of the folder's cloud. Several listen on loopback, and their leader has the cloud's address.

use super::settings::{MemberAddresses, Settings};
use super::{command, tools, wait};
use crate::layout::Layout;
use crate::{process, shell};
use anyhow::{Context, bail, ensure};
use runtime::say::Progress;
use serde::Deserialize;
use std::ffi::OsStr;
use std::fs;
use std::net::SocketAddr;
use std::time::Duration;

/// A member without a majority holds a request; it is asked again after so long.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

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
    let output = String::from_utf8_lossy(&done.stderr);
    ensure!(done.status.success(), "{}", output.trim().trim_start_matches("loligo: "));
    Ok(())
}

fn has_joined(layout: &Layout, n: usize) -> bool {
    n == 0 || layout.home(&daemon(n)).join("store.db/kv.redb").exists()
}

/// The members that one of them last knew, from its `member.json`.
#[derive(Deserialize, Default)]
struct MemberList {
    members: Vec<ListedMember>,
}

#[derive(Deserialize)]
struct ListedMember {
    name: String,
    /// The identity of its store, once it has joined.
    node: Option<u64>,
}

impl MemberList {
    /// A new or restored cloud has no such file.
    fn load(layout: &Layout, n: usize) -> anyhow::Result<MemberList> {
        let path = layout.home(&daemon(n)).join("member.json");
        let named = || format!("cannot read {}", path.display());
        match fs::read_to_string(&path) {
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => Ok(MemberList::default()),
            text => serde_json::from_str(text.with_context(named)?.trim_start_matches('\u{feff}'))
                .with_context(named),
        }
    }

    fn get(&self, n: usize) -> Option<&ListedMember> {
        self.members.iter().find(|member| member.name == name(n))
    }
}

/// The members with a store that the first one does not list, as after a restore, a recovery or a removal.
fn former_members(layout: &Layout, count: usize) -> anyhow::Result<Vec<usize>> {
    let first = MemberList::load(layout, 0)?;
    let mut former = Vec::new();
    for n in (1..count).filter(|n| has_joined(layout, *n)) {
        let own = MemberList::load(layout, n)?;
        let stores = first.get(n).and_then(|listed| listed.node).zip(own.get(n).and_then(|own| own.node));
        if first.get(n).is_none() || stores.is_some_and(|(listed, own)| listed != own) {
            former.push(n);
        } else if own.get(0).is_none() {
            let [survivor, first] = [n, 0].map(|n| shell::quote(layout.home(&daemon(n))));
            bail!(
                "{survivor} has gone on without the first member, which `up` needs. Run it by `loligo cloud`, \
                 back it up, and restore that in place of {first}"
            );
        }
    }

    Ok(former)
}

/// Stops former members, and refuses to go on beside their folders: together they could form a second cloud.
fn refuse_former_members(layout: &Layout, count: usize) -> anyhow::Result<()> {
    let former = former_members(layout, count)?;
    for n in &former {
        process::stop(layout, &daemon(*n));
    }

    let folders: Vec<String> = former.iter().map(|n| shell::quote(layout.home(&daemon(*n)))).collect();
    ensure!(
        folders.is_empty(),
        "the cloud no longer lists some members, whose folders are still there. Delete them, and run `up` \
         again, which adds new members:\n  rm -r {}",
        folders.join(" ")
    );
    Ok(())
}

async fn start(layout: &Layout, progress: &Progress, settings: &Settings, n: usize) -> anyhow::Result<()> {
    let daemon = daemon(n);
    let listen = settings.members.get(n).map_or(settings.listen, |m| m.api);
    let mut cloud = command(layout, "cloud", &daemon)?;
    cloud.args(["--listen", &listen.to_string()]);
    cloud.args((settings.tls && n == 0).then_some("--tls"));
    process::start(layout, progress, &daemon, cloud)?;
    wait(layout, &daemon, async || tools::listens(&layout.home(&daemon).join("cloud.asok"))).await
}

/// Only a member with a vote and a majority answers.
async fn serves(at: SocketAddr) -> bool {
    let Some(client) = http::Client::new(&format!("http://{at}"), REQUEST_TIMEOUT) else { return false };
    let request = async |client: &http::Client| {
        client.request("GET", "/identity/v3", &[], bytes::Bytes::new()).await.ok()
    };
    let mut answer = request(&client).await;

    // Nothing secret is sent, so any CA will do.
    if let Some(ca) = answer.as_ref().and_then(|a| a.header(tls_core::OFFER_HEADER)?.parse().ok()) {
        answer = request(&client.pinned(ca)).await;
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
    refuse_former_members(layout, settings.member_count())?;
    let first = layout.home(&daemon(0));
    ensure!(
        !layout.home("agent").join("secret").exists() || first.join("store.db").exists(),
        "the cloud has lost its store, and a new one would not know its servers and volumes. Restore its \
         database into {} (docs/operate/cloud-records.md)",
        shell::quote(&first)
    );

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

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_members_that_the_first_one_lists_may_start() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::create(dir.path()).unwrap();
        let lists = |n: usize, members: &[(&str, Option<u64>)]| {
            let home = layout.home(&daemon(n));
            fs::create_dir_all(home.join("store.db")).unwrap();
            fs::write(home.join("store.db/kv.redb"), "").unwrap();
            let members: Vec<_> =
                members.iter().map(|(name, node)| json!({"name": name, "node": node})).collect();
            fs::write(home.join("member.json"), json!({"members": members}).to_string()).unwrap();
        };
        let all = [("a", Some(1)), ("b", Some(2)), ("c", Some(3))];
        lists(0, &all);
        lists(1, &all);
        lists(2, &[("a", Some(1)), ("b", Some(2)), ("c", None)]);
        assert!(former_members(&layout, 4).unwrap().is_empty(), "c joins, and d has no folder yet");

        lists(0, &[("a", Some(1)), ("b", Some(9)), ("c", Some(3))]);
        assert_eq!(former_members(&layout, 3).unwrap(), [1], "another store has b's name");
        lists(0, &all[..1]);
        assert_eq!(former_members(&layout, 3).unwrap(), [1, 2], "recovered");
        fs::remove_file(layout.home("cloud").join("member.json")).unwrap();
        let refusal = refuse_former_members(&layout, 3).unwrap_err().to_string();
        assert!(
            refusal.ends_with(&format!("rm -r {0}/cloud.b {0}/cloud.c", layout.dir.display())),
            "{refusal}"
        );

        lists(0, &all);
        lists(1, &all[1..2]);
        assert!(former_members(&layout, 3).unwrap_err().to_string().contains("cloud.b has gone on without"));
    }
}
