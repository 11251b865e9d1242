//! A member's folder besides its store: who the member is, and what a new folder is made of.

use anyhow::{Context, anyhow, ensure};
use clap::builder::{PathBufValueParser, TypedValueParser};
use cloud_core::Cloud;
use cloud_core::members::ownership::Superseded;
use cloud_core::members::{Member, MemberId, Secrets};
use cmdline::ClusterDir;
use quorum::NodeId;
use raft_group::store;
use replica::{Machine, Stored};
use runtime::{System, write_secret};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

pub const SECRET: &str = "secret";
pub const OPTIONS: &str = "cloud.conf";
/// The folder of a member of the Debian package.
const PACKAGE_FOLDER: &str = "/var/lib/loligo/cloud";
const MEMBER: &str = "member.json";
/// Keeps a superseded member from starting, also while it cannot reach the storage. It holds the reason.
const SUPERSEDED: &str = "superseded";
/// There while a command fills the folder. It keeps the daemon from beginning an empty cloud there.
const UNFINISHED: &str = "unfinished";
/// There until a new cloud has its store. It tells the files of an interrupted first start from those of a
/// cloud that has lost its store.
const FIRST_START: &str = "first-start";

/// The folder of a member: `dir` itself, or the first member's if `dir` is a folder of `loligo up`.
pub fn member_folder(dir: PathBuf) -> PathBuf {
    let is_of_up = dir.join("cloud.json").is_file() && !dir.join(SECRET).exists();
    if is_of_up { dir.join("cloud") } else { dir }
}

/// The member that a command talks to: that of `--dir` or its variable, else the package's on this host.
pub fn find_member(dir: &ClusterDir) -> anyhow::Result<PathBuf> {
    if dir.path().is_none() && Path::new(PACKAGE_FOLDER).is_dir() {
        return Ok(PACKAGE_FOLDER.into());
    }

    let member = member_folder(dir.require()?);
    ensure!(
        member.join(SECRET).exists() || !member.join("ceph.conf").exists(),
        "no member of a cloud lives in {}. For a cluster of `loligo deploy`, run this on a host with the role \
         \"cloud\", with --dir {PACKAGE_FOLDER}",
        member.display()
    );
    Ok(member)
}

/// Parses `--dir` into a [`member_folder`].
pub fn dir_parser() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().map(member_folder)
}

fn superseded_error(dir: &Path, why: &str) -> anyhow::Error {
    anyhow!(
        "this member is superseded: {why}. Delete {}, and add the member to that cloud anew. To go on with \
         this one instead, and shut that cloud out: loligo cloud recover --force",
        dir.display()
    )
}

/// Notes in the folder that its member must not serve again. Gives the error with which it stops.
pub fn mark_superseded(dir: &Path, why: &Superseded) -> anyhow::Error {
    if let Err(e) = write_secret(&dir.join(SUPERSEDED), &format!("{why}\n")) {
        tracing::error!("{e:#}");
    }
    superseded_error(dir, &why.to_string())
}

/// Refuses a folder that [`mark_superseded`] has marked.
pub fn check_not_superseded(dir: &Path) -> anyhow::Result<()> {
    read_optional(&dir.join(SUPERSEDED))?.map_or(Ok(()), |why| Err(superseded_error(dir, why.trim())))
}

/// The folder's store is that of another incarnation now.
pub fn unmark_superseded(dir: &Path) -> anyhow::Result<()> {
    match fs::remove_file(dir.join(SUPERSEDED)) {
        Err(e) if e.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed.with_context(|| format!("cannot remove {}", dir.join(SUPERSEDED).display())),
    }
}

/// Notes that the folder gets the store of an existing cloud. [`CommonFiles::make_folder`] removes the mark.
pub fn mark_unfinished(dir: &Path) -> anyhow::Result<()> {
    write_secret(&dir.join(UNFINISHED), "")
}

/// Refuses a folder that a restore or a join has left without a store.
pub fn check_not_unfinished(dir: &Path) -> anyhow::Result<()> {
    ensure!(
        !dir.join(UNFINISHED).exists() || has_store(dir),
        "a restore or a join into {} was interrupted: repeat that command. For a new cloud, use an empty folder",
        dir.display()
    );
    Ok(())
}

/// True for a file that only a cloud leaves in its folder.
fn is_trace_of_cloud(name: &str) -> bool {
    [SECRET, MEMBER, "openrc"].contains(&name) || name.starts_with("store.db") || name.ends_with(".address")
}

/// Prepares a folder without a store for a new cloud, or refuses it if it has had one.
pub fn allow_first_start(dir: &Path) -> anyhow::Result<()> {
    if dir.join(FIRST_START).exists() || has_store(dir) {
        return Ok(());
    }

    for entry in fs::read_dir(dir).with_context(|| format!("cannot read {}", dir.display()))? {
        let entry = entry?;
        ensure!(
            !is_trace_of_cloud(&entry.file_name().to_string_lossy()),
            "the cloud has lost its store, since {} shows that it had one. Restore its database \
             (docs/operate/cloud-records.md). For a new cloud, use an empty folder",
            entry.path().display()
        );
    }

    write_secret(&dir.join(FIRST_START), "")
}

/// The folder has its store.
pub fn end_first_start(dir: &Path) -> anyhow::Result<()> {
    let mark = dir.join(FIRST_START);
    if mark.exists() {
        fs::remove_file(&mark).with_context(|| format!("cannot remove {}", mark.display()))?;
        fs::File::open(dir)?.sync_all()?;
    }
    Ok(())
}

/// The text of a file; nothing if there is no such file.
pub fn read_optional(path: &Path) -> anyhow::Result<Option<String>> {
    match fs::read_to_string(path) {
        Err(e) if e.kind() == ErrorKind::NotFound => Ok(None),
        text => Ok(Some(text.with_context(|| format!("cannot read {}", path.display()))?)),
    }
}

/// Parses a file's JSON, also after an editor has put a byte order mark before it.
pub fn parse_json<T: DeserializeOwned>(text: &str) -> serde_json::Result<T> {
    serde_json::from_str(text.trim_start_matches('\u{feff}'))
}

/// True if the folder has a store, be it in use or unreadable.
pub fn has_store(dir: &Path) -> bool {
    store::inspect(dir, Cloud::NEWEST_LEVEL) != store::Held::Nothing
}

pub fn check_has_no_store(dir: &Path) -> anyhow::Result<()> {
    ensure!(!has_store(dir), "{} has a store already: move that folder away, or name another", dir.display());
    Ok(())
}

/// An identity for a new store.
pub fn new_node() -> NodeId {
    NodeId(System::random_u64() | 1)
}

/// `member.json`: this member's name, and the members that it last knew. They are dialed at a start.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct MemberFile {
    pub name: String,
    pub members: Vec<Member>,
}

impl MemberFile {
    /// The folder's file. A cloud that has never had a second member has none.
    pub fn load(dir: &Path) -> anyhow::Result<MemberFile> {
        let path = dir.join(MEMBER);
        match read_optional(&path)? {
            Some(text) => parse_json(&text).with_context(|| format!("cannot read {}", path.display())),
            None => Ok(MemberFile { name: MemberId::FIRST_NAME.to_owned(), members: Vec::new() }),
        }
    }

    pub fn save(&self, dir: &Path) -> anyhow::Result<()> {
        write_secret(&dir.join(MEMBER), &serde_json::to_string_pretty(self)?)
    }

    pub fn own(&self) -> Option<&Member> {
        self.members.iter().find(|m| m.name == self.name)
    }
}

/// The files that all members have alike. Join files and backups carry them.
#[derive(Serialize, Deserialize, Clone, PartialEq, Eq)]
pub struct CommonFiles {
    secret: String,
    options: Option<String>,
}

impl CommonFiles {
    pub fn read(dir: &Path) -> anyhow::Result<CommonFiles> {
        let secret =
            read_optional(&dir.join(SECRET))?.with_context(|| format!("{} has no cloud", dir.display()))?;
        Ok(CommonFiles { secret, options: read_optional(&dir.join(OPTIONS))? })
    }

    /// The text of `cloud.conf`.
    pub fn options(&self) -> &str {
        self.options.as_deref().unwrap_or_default()
    }

    pub fn secret(&self) -> anyhow::Result<Secrets> {
        Secrets::parse(&self.secret).context("the cloud's secret is damaged")
    }

    /// Makes the folder of a member that joins, or without `joins` that of a cloud with these keys. The store
    /// comes last, so a call that was cut off can be repeated.
    pub fn make_folder(&self, dir: &Path, joins: Option<&MemberFile>, keys: &Stored) -> anyhow::Result<()> {
        let secret = self.secret()?;
        check_has_no_store(dir)?;

        let is_same = |old: &str| Secrets::parse(old).is_some_and(|old| old.first() == secret.first());
        let is_other = read_optional(&dir.join(SECRET))?.is_some_and(|old| !is_same(&old));
        ensure!(!is_other, "{} has the secret of another cloud: name another folder", dir.display());
        fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;
        mark_unfinished(dir)?;
        unmark_superseded(dir)?;

        match joins {
            Some(file) => file.save(dir)?,
            None if dir.join(MEMBER).exists() => fs::remove_file(dir.join(MEMBER))?,
            None => {}
        }

        write_secret(&dir.join(SECRET), &self.secret)?;
        if let Some(options) = &self.options {
            write_secret(&dir.join(OPTIONS), options)?;
        }

        store::create(dir, keys, new_node(), joins.is_none())?;
        Ok(fs::remove_file(dir.join(UNFINISHED))?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_first_start_goes_on_without_a_store() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        fs::write(dir.join(OPTIONS), "").unwrap();
        allow_first_start(dir).unwrap();

        fs::write(dir.join(SECRET), "").unwrap();
        allow_first_start(dir).expect("an interrupted first start is repeated");

        end_first_start(dir).unwrap();
        assert!(allow_first_start(dir).unwrap_err().to_string().contains("has lost its store"));
    }

    #[test]
    fn the_folder_of_up_stands_for_that_of_its_first_member() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        assert_eq!(member_folder(dir.into()), dir);

        fs::write(dir.join("cloud.json"), "{}").unwrap();
        assert_eq!(member_folder(dir.into()), dir.join("cloud"));
        fs::write(dir.join(SECRET), "").unwrap();
        assert_eq!(member_folder(dir.into()), dir, "a member's own folder, with a file of that name");
    }
}
