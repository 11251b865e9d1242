//! Subvolume groups: the directories in `/volumes`.

use crate::attrs::{Attrs, Owner};
use crate::failure::{Failure, FsResult, Result};
use crate::names::{self, BASE, GroupId, INTERNAL};
use crate::volume::Volume;
use fs_client::{Mount, Node};
use types::Errno;

fn no_group(group: &GroupId) -> Failure {
    (Errno::ENOENT, format!("subvolume group '{}' does not exist", group.name()))
}

impl<M: Mount> Volume<M> {
    /// A group's directory. The default group exists without one.
    pub(crate) async fn find_group(&self, group: &GroupId) -> Result<Option<Node>> {
        match self.find_dir(&group.path()).await? {
            None if group.0.is_some() => Err(no_group(group)),
            found => Ok(found),
        }
    }

    pub(crate) async fn open_group(&self, group: &GroupId) -> Result<Node> {
        self.find_group(group).await?.ok_or_else(|| no_group(group))
    }

    pub(crate) async fn list_groups(&self, max: usize) -> Result<Vec<String>> {
        let Some(base) = self.find_dir(BASE).await? else { return Ok(Vec::new()) };
        self.names(&base, max, |name, node| node.is_dir() && !INTERNAL.contains(&name)).await
    }

    pub(crate) async fn list_subvolumes(&self, group: &GroupId, max: usize) -> Result<Vec<String>> {
        let Some(dir) = self.find_group(group).await? else { return Ok(Vec::new()) };
        self.names(&dir, max, |_, node| node.is_dir()).await
    }

    /// Makes a group, or gives one that exists these attributes.
    pub(crate) async fn create_group(&self, group: &GroupId, attrs: Attrs) -> Result<()> {
        let attrs = Attrs { uid: attrs.uid.or(Some(0)), gid: attrs.gid.or(Some(0)), ..attrs };
        if let Some(dir) = self.find_dir(&group.path()).await? {
            return self.apply(&dir, &attrs, group, Owner::Group).await;
        }

        names::check_new("subvolume group", group.name())?;
        let base = self.ensure_dir(BASE, 0o755).await?;
        let dir = self.ensure_child(&base, group.name(), attrs.permissions).await?;
        let applied = self.apply(&dir, &attrs, group, Owner::Group).await;
        if applied.is_err() {
            // The first error is the one to tell. A repeated command mends a group that stays.
            let _ = self.fs.rmdir(&base, group.name().as_bytes()).await;
        }

        applied
    }

    pub(crate) async fn remove_group(&self, group: &GroupId) -> Result<()> {
        let base = self.find_dir(BASE).await?.ok_or_else(|| no_group(group))?;
        let removed = self.fs.rmdir(&base, group.name().as_bytes()).await.allow(Errno::ENOENT);
        removed.during(format!("rmdir {}", group.path()))?.ok_or_else(|| no_group(group))
    }
}
