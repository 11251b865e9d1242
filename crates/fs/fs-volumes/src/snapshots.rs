//! Snapshots of subvolumes, and the clones that still need them.

use crate::attrs::timestamp;
use crate::failure::{Failure, FsResult, Result, fail};
use crate::names::{self, CLONE_INDEX, SubvolumeId};
use crate::subvolume::Subvolume;
use crate::volume::{Volume, link_target};
use bytes::Bytes;
use fs_client::{Mount, Node, WhenFull};
use serde_json::{Value, json};
use types::Errno;

/// The section of a source's `.meta` with the id of each unfinished clone, and its snapshot.
pub(crate) const CLONE_SNAPS: &str = "clone snaps";

/// The section of `.meta` with a snapshot's custom metadata.
pub(crate) fn metadata_section(snapshot: &str) -> String {
    format!("SNAP_METADATA_{snapshot}")
}

fn no_snapshot(name: &str) -> Failure {
    (Errno::ENOENT, format!("snapshot '{name}' does not exist"))
}

impl<M: Mount> Volume<M> {
    /// A directory as one of its own snapshots has it.
    pub(crate) async fn open_snapshot(&self, dir: &Node, name: &str) -> Result<Node> {
        let own = self.snapshots(dir).await?;
        if !own.iter().any(|own| own == name) {
            return Err(no_snapshot(name));
        }
        self.fs.snapshot(dir, name.as_bytes()).await.during(format!("stat: {name}"))
    }

    /// A subvolume's data as a snapshot has it. That may be data from before a removal.
    pub(crate) async fn snapshot_data(&self, subvolume: &Subvolume, name: &str) -> Result<Node> {
        let root = self.open_snapshot(subvolume.snapshot_dir()?, name).await?;
        if !subvolume.is_v2() {
            return Ok(root);
        }

        let (_, data) = self.data_entry(&root, name).await?;
        self.fs.stat(&data).await.during("stat")
    }

    /// The path of [`Self::snapshot_data`].
    pub(crate) async fn snapshot_path(&self, subvolume: &Subvolume, name: &str) -> Result<String> {
        let root = self.open_snapshot(subvolume.snapshot_dir()?, name).await?;
        if !subvolume.is_v2() {
            return Ok(format!("{}/.snap/{name}", subvolume.path()));
        }

        let (data_name, _) = self.data_entry(&root, name).await?;
        Ok(format!("{}/.snap/{name}/{}", subvolume.id.path(), String::from_utf8_lossy(&data_name)))
    }

    /// The directory with the data, in a snapshot of a subvolume of version 2.
    async fn data_entry(&self, root: &Node, snapshot: &str) -> Result<(Bytes, Node)> {
        let is_uuid = |name: &[u8]| uuid::Uuid::try_parse_ascii(name).is_ok();
        let entries = self.fs.list(root).await.during("readdir")?;
        let data = entries.into_iter().find(|(name, node)| node.is_dir() && is_uuid(name));
        data.ok_or_else(|| no_snapshot(snapshot))
    }

    pub(crate) async fn create_snapshot(&self, mut subvolume: Subvolume, name: &str) -> Result<()> {
        names::check("snapshot", name)?;
        let dir = subvolume.snapshot_dir()?.clone();
        if self.snapshots(&subvolume.group_dir).await?.iter().any(|of_group| of_group == name) {
            return fail(Errno::EINVAL, "subvolumegroup and subvolume snapshot name can't be same");
        }
        if self.snapshots(&dir).await?.iter().any(|own| own == name) {
            return Ok(());
        }

        // A namesake that was removed by hand has left its metadata.
        if subvolume.meta.remove_section(&metadata_section(name)) {
            self.store(&subvolume, WhenFull::Fail).await?;
        }

        // Old subvolumes lack the mark.
        self.mark_subvolume(&dir).await?;
        let made = self.fs.make_snapshot(&dir, name.as_bytes()).await;
        made.during(format!("mkdir {}/.snap/{name}", subvolume.id.path()))
    }

    /// The unfinished clones of a snapshot. `None` stands for an entry whose clone the index does not have.
    async fn pending_clones(
        &self,
        subvolume: &Subvolume,
        name: &str,
    ) -> Result<Vec<(String, Option<SubvolumeId>)>> {
        let mut clones = Vec::new();
        for (id, _) in subvolume.meta.section(CLONE_SNAPS).into_iter().flatten().filter(|(_, of)| *of == name)
        {
            let link = match self.find_dir(CLONE_INDEX).await? {
                Some(index) => self.find(&index, id).await?,
                None => None,
            };
            clones.push((id.clone(), link.and_then(|link| SubvolumeId::of_path(link_target(&link)))));
        }

        Ok(clones)
    }

    pub(crate) async fn remove_snapshot(&self, mut subvolume: Subvolume, name: &str) -> Result<()> {
        let clones = self.pending_clones(&subvolume, name).await?;
        if clones.iter().any(|(_, clone)| clone.is_some()) {
            return fail(Errno::EAGAIN, format!("snapshot '{name}' has pending clones"));
        }

        let removed = self.remove_snapshot_of(subvolume.snapshot_dir()?, name).await;
        if removed.as_ref().is_err_and(|(errno, _)| *errno != Errno::ENOENT) {
            return removed;
        }

        // The rest is also done for a command that is repeated after a crash.
        let before = subvolume.meta.clone();
        subvolume.meta.remove_section(&metadata_section(name));
        for (orphan, _) in &clones {
            subvolume.meta.remove(CLONE_SNAPS, orphan);
        }

        if subvolume.meta != before {
            self.store(&subvolume, WhenFull::Force).await?;
        }
        self.remove_if_spent(&subvolume).await?;
        removed
    }

    pub(crate) async fn remove_snapshot_of(&self, dir: &Node, name: &str) -> Result<()> {
        names::check("snapshot", name)?;
        let removed = self.fs.remove_snapshot(dir, name.as_bytes()).await.allow(Errno::ENOENT);
        // Stock prints the name as Python's bytes here.
        let missing = || (Errno::ENOENT, format!("snapshot 'b'{name}'' does not exist"));
        removed.during(format!("rmdir {name}"))?.ok_or_else(missing)
    }

    pub(crate) async fn snapshot_info(&self, subvolume: &Subvolume, name: &str) -> Result<Value> {
        if name.starts_with('_') {
            return fail(Errno::EINVAL, format!("snapshot name '{name}' is invalid"));
        }

        let stat = self.snapshot_data(subvolume, name).await?.stat;
        let clones = self.pending_clones(subvolume, name).await?;
        let describe = |clone: &SubvolumeId| match &clone.group.0 {
            Some(group) => json!({"name": clone.name, "target_group": group}),
            None => json!({"name": clone.name}),
        };
        let pending: Vec<Value> =
            clones.iter().filter_map(|(_, clone)| clone.as_ref()).map(describe).collect();

        let mut info = json!({
            "created_at": format!("{}.{:06}", timestamp(stat.snap_btime), stat.snap_btime.nsec / 1000),
            "data_pool": self.pool_name(&stat.layout).await?,
            "has_pending_clones": if pending.is_empty() { "no" } else { "yes" },
        });

        if clones.len() > pending.len() {
            info["orphan_clones_count"] = (clones.len() - pending.len()).into();
        }

        if !pending.is_empty() {
            info["pending_clones"] = pending.into();
        }

        Ok(info)
    }
}
