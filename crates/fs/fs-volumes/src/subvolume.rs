//! [`Subvolume`]: one subvolume as its `.meta` describes it, and what its state allows.
//!
//! Version 2 takes snapshots of the directory that holds `.meta`, so they can outlive the data. Version 1
//! takes them of the data. A directory without a valid `.meta` is a legacy subvolume: it is its own data,
//! its users could forge a `.meta`, and so its state lies in `/volumes/_legacy`.

use crate::failure::{FsResult, Result, fail};
use crate::ini::Ini;
use crate::names::{LEGACY, SubvolumeId};
use crate::volume::Volume;
use data_encoding::HEXLOWER;
use fs_client::{Mount, Node, WhenFull};
use md5::{Digest, Md5};
use types::Errno;

pub(crate) const META: &str = ".meta";
pub(crate) const GLOBAL: &str = "GLOBAL";
pub(crate) const USER_METADATA: &str = "USER_METADATA";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Pending,
    InProgress,
    Failed,
    Canceled,
    Complete,
    /// Removed, but for its snapshots.
    Retained,
}

impl State {
    const NAMES: [(State, &'static str); 6] = [
        (State::Pending, "pending"),
        (State::InProgress, "in-progress"),
        (State::Failed, "failed"),
        (State::Canceled, "canceled"),
        (State::Complete, "complete"),
        (State::Retained, "snapshot-retained"),
    ];

    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize].1
    }

    fn of(meta: &Ini) -> Option<State> {
        let name = meta.get(GLOBAL, "state")?;
        Self::NAMES.iter().find(|(_, n)| *n == name).map(|(state, _)| *state)
    }

    /// True for a clone whose copy has not ended.
    pub fn is_cloning(self) -> bool {
        matches!(self, State::Pending | State::InProgress)
    }
}

/// Makes `meta` describe new data at `path`: a clone's, if it is pending.
pub(crate) fn describe_data(meta: &mut Ini, path: String, state: State) {
    meta.set(GLOBAL, "type", if state == State::Pending { "clone" } else { "subvolume" });
    meta.set(GLOBAL, "path", path);
    meta.set(GLOBAL, "state", state.name());
}

#[derive(Clone)]
pub(crate) struct Subvolume {
    pub id: SubvolumeId,
    pub group_dir: Node,
    /// The directory at the id's path.
    pub base: Node,
    pub meta: Ini,
    pub state: State,
    pub is_legacy: bool,
    /// A legacy subvolume that no manager has met before.
    is_unrecorded: bool,
    /// `None` when it is retained, or when somebody removed the directory.
    data: Option<Node>,
}

impl Subvolume {
    pub fn is_v2(&self) -> bool {
        self.meta.get(GLOBAL, "version") == Some("2")
    }

    /// `subvolume` or `clone`.
    pub fn kind(&self) -> &str {
        self.meta.get(GLOBAL, "type").unwrap_or_default()
    }

    /// The path that users mount.
    pub fn path(&self) -> &str {
        self.meta.get(GLOBAL, "path").unwrap_or_default()
    }

    pub fn data(&self) -> Result<&Node> {
        let missing = || (Errno::ENOENT, format!("mount path missing for subvolume '{}'", self.id.name));
        self.data.as_ref().ok_or_else(missing)
    }

    /// The directory of which snapshots are taken.
    pub fn snapshot_dir(&self) -> Result<&Node> {
        if self.is_v2() { Ok(&self.base) } else { self.data() }
    }

    pub fn set_state(&mut self, state: State) {
        self.state = state;
        self.meta.set(GLOBAL, "state", state.name());
    }

    /// Refuses an operation that its type or state does not allow. The names are those in stock's texts.
    pub fn check(&self, operation: &str) -> Result<()> {
        let name = &self.id.name;
        let kind = self.kind();
        let is_about_cloning = matches!(operation, "clone-status" | "clone-cancel");
        if is_about_cloning && kind != "clone" {
            let text = format!("operation '{operation}' is not allowed on subvolume '{name}' of type {kind}");
            return fail(Errno::EOPNOTSUPP, text);
        }

        match (self.state, operation) {
            (State::Retained, "rm" | "rm-force" | "info" | "clone-source") => Ok(()),
            (State::Retained, "snap-rm" | "snap-ls" | "snap-info" | "snap-getpath") => Ok(()),
            (State::Retained, "snap-protect" | "snap-unprotect") => Ok(()),
            (State::Retained, _) => {
                fail(Errno::ENOENT, format!("subvolume '{name}' is removed and has only snapshots retained"))
            }
            // What has lost its data can still be removed.
            (_, "rm-force") | (State::Complete, "rm") => Ok(()),
            (State::Complete, _) | (_, "clone-create" | "clone-source") => self.data().map(drop),
            _ if is_about_cloning => Ok(()),
            _ => fail(Errno::EAGAIN, format!("subvolume '{name}' is not ready for operation {operation}")),
        }
    }
}

/// The subvolume that was found, if it allows an operation.
pub(crate) fn allowing(found: Option<Subvolume>, id: &SubvolumeId, operation: &str) -> Result<Subvolume> {
    let subvolume =
        found.ok_or_else(|| (Errno::ENOENT, format!("subvolume '{}' does not exist", id.name)))?;
    subvolume.check(operation)?;
    Ok(subvolume)
}

/// The file in [`LEGACY`] with a legacy subvolume's state.
pub(crate) fn legacy_file(id: &SubvolumeId) -> String {
    format!("{}.meta", HEXLOWER.encode(&Md5::digest(id.path())))
}

fn parse(bytes: Option<Vec<u8>>) -> Option<Ini> {
    Ini::parse(str::from_utf8(&bytes?).ok()?)
}

/// True for a `.meta` that leads nowhere but into its own subvolume.
fn is_genuine(meta: &Ini, id: &SubvolumeId) -> bool {
    let parent = meta.get(GLOBAL, "path").and_then(|path| path.rsplit_once('/')).map(|(parent, _)| parent);
    State::of(meta).is_some_and(|state| state == State::Retained || parent == Some(&id.path()))
}

impl<M: Mount> Volume<M> {
    /// A subvolume in any state, if it exists. This writes nothing, and so needs no lock.
    pub(crate) async fn read(&self, id: &SubvolumeId) -> Result<Option<Subvolume>> {
        let Some(group_dir) = self.find_group(&id.group).await? else { return Ok(None) };
        let Some(base) = self.find(&group_dir, &id.name).await?.filter(Node::is_dir) else { return Ok(None) };
        let legacy = match self.find_dir(LEGACY).await? {
            Some(dir) => self.read_file(&dir, &legacy_file(id)).await?,
            None => None,
        };
        let own = match legacy {
            Some(_) => None,
            None => parse(self.read_file(&base, META).await?).filter(|meta| is_genuine(meta, id)),
        };
        let is_legacy = own.is_none();

        let is_unrecorded = own.is_none() && legacy.is_none();
        let mut meta = own.or_else(|| parse(legacy)).unwrap_or_default();
        if is_unrecorded {
            meta.set(GLOBAL, "version", "1");
            describe_data(&mut meta, id.path(), State::Complete);
        }

        let Some(state) = State::of(&meta) else {
            return fail(Errno::EINVAL, "error accessing subvolume metadata");
        };

        let version = meta.get(GLOBAL, "version").unwrap_or_default();
        if !matches!(version, "1" | "2") {
            return fail(Errno::EINVAL, format!("subvolume class v{version} does not exist"));
        }

        let mut subvolume =
            Subvolume { id: id.clone(), group_dir, base, meta, state, is_legacy, is_unrecorded, data: None };
        if state != State::Retained {
            subvolume.data = self.find_dir(subvolume.path()).await?;
        }

        Ok(Some(subvolume))
    }

    /// The same under its lock. An old subvolume gets the newest form that it can have, as with stock.
    /// Removals begin with this, so it works in a full pool.
    pub(crate) async fn load(&self, id: &SubvolumeId) -> Result<Option<Subvolume>> {
        let Some(mut subvolume) = self.read(id).await? else { return Ok(None) };
        let is_whole = subvolume.state == State::Complete && subvolume.data.is_some();
        let may_upgrade = is_whole && !subvolume.is_legacy && !subvolume.is_v2();
        if may_upgrade && self.snapshots(subvolume.data()?).await?.is_empty() {
            subvolume.meta.set(GLOBAL, "version", "2");
            self.store(&subvolume, WhenFull::Force).await?;
        } else if subvolume.is_unrecorded {
            self.store(&subvolume, WhenFull::Force).await?;
        }

        Ok(Some(subvolume))
    }

    /// A subvolume that allows an operation.
    pub(crate) async fn open(&self, id: &SubvolumeId, operation: &str) -> Result<Subvolume> {
        allowing(self.load(id).await?, id, operation)
    }

    /// Writes its state.
    pub(crate) async fn store(&self, subvolume: &Subvolume, when_full: WhenFull) -> Result<()> {
        if !subvolume.meta.is_representable() {
            return fail(Errno::EINVAL, "the subvolume's metadata cannot hold this name or value");
        }

        let text = subvolume.meta.to_string();
        if subvolume.is_legacy {
            let dir = self.ensure_dir(LEGACY, 0o700).await?;
            return self.write_file(&dir, &legacy_file(&subvolume.id), text, when_full).await;
        }

        self.write_file(&subvolume.base, META, text, when_full).await
    }

    /// The snapshots that were taken of this very directory.
    pub(crate) async fn snapshots(&self, dir: &Node) -> Result<Vec<String>> {
        let names = self.fs.list_snapshots(dir).await.during("readdir")?;
        let own = names.iter().filter(|name| !name.starts_with(b"_"));
        Ok(own.map(|name| String::from_utf8_lossy(name).into_owned()).collect())
    }

    /// Keeps snapshots further down, links and renames from crossing the boundary of a directory.
    pub(crate) async fn mark_subvolume(&self, dir: &Node) -> Result<()> {
        self.fs.setxattr(dir, "ceph.dir.subvolume", "1".to_owned()).await.during("setxattr")
    }
}
