//! The purge of `/volumes/_deleting`.
//!
//! An entry is a directory to remove, or a link to former data in a retained subvolume's `.trash`.

use crate::failure::{FsResult, Result};
use crate::locks::Key;
use crate::names::{SubvolumeId, TRASH};
use crate::subvolumes::OWN_TRASH;
use crate::volume::{Volume, link_target};
use bytes::Bytes;
use fs_client::{Cursor, Mount, Node};
use fs_types::Caps;
use futures_util::stream::{self, StreamExt, TryStreamExt};
use types::Errno;

const NAMES_AT_ONCE: usize = 32;

impl<M: Mount> Volume<M> {
    /// The job of an entry of the trash. After an error it is tried again.
    pub(crate) async fn purge(&self, entry: &str) -> Result<()> {
        let _guard = self.locks.lock([Key::Trash(entry.to_owned())]).await;
        let Some(trash) = self.find_dir(TRASH).await? else { return Ok(()) };
        let link = self.find(&trash, entry).await?;
        let target = link.as_ref().and_then(|link| link_target(link).rsplit_once(&format!("/{OWN_TRASH}/")));
        if let Some((id, name)) = target.and_then(|(path, name)| Some((SubvolumeId::of_path(path)?, name))) {
            match self.purge_former_data(&id, name).await {
                Err((Errno::ENOENT, _)) => {}
                purged => purged?,
            }
        }

        self.remove_tree(&trash, entry).await.during(format!("purge of {TRASH}/{entry}"))
    }

    async fn purge_former_data(&self, id: &SubvolumeId, name: &str) -> Result<()> {
        let own_trash = {
            let _guard = self.locks.lock([Key::Path(id.path())]).await;
            let Some(subvolume) = self.load(id).await?.filter(|subvolume| !subvolume.is_legacy) else {
                return Ok(());
            };
            // The command that made the link did not get as far as giving up this data.
            if subvolume.path().rsplit('/').next() == Some(name) {
                return Ok(());
            }
            self.discard_data(&subvolume, name).await?
        };
        self.remove_tree(&own_trash, name)
            .await
            .during(format!("purge of {}/{OWN_TRASH}/{name}", id.path()))?;

        let _guard = self.locks.lock([Key::Path(id.path())]).await;
        match self.load(id).await? {
            Some(subvolume) => self.remove_if_spent(&subvolume).await,
            None => Ok(()),
        }
    }

    /// Removes a name with all below it. Users choose the depth, so there is no recursion.
    async fn remove_tree(&self, parent: &Node, name: &str) -> Result<(), Errno> {
        let Some(root) = self.fs.lookup(parent, name.as_bytes(), Caps::PIN).await.allow(Errno::ENOENT)?
        else {
            return Ok(());
        };
        if !root.is_dir() {
            return self.fs.unlink(parent, name.as_bytes()).await;
        }

        // Each directory with its parent, its name, and how far it is emptied.
        let mut stack = vec![(parent.clone(), Bytes::from(name.to_owned()), root, Cursor::default())];
        while let Some((parent, name, dir, mut cursor)) = stack.pop() {
            if cursor.is_end() {
                self.fs.rmdir(&parent, &name).await.allow(Errno::ENOENT)?;
                continue;
            }
            let Some(page) = self.fs.list_page(&dir, &mut cursor).await.allow(Errno::ENOENT)? else {
                continue;
            };

            let (dirs, files): (Vec<_>, Vec<_>) = page.into_iter().partition(|(_, node)| node.is_dir());
            let unlink = async |(name, _): (Bytes, Node)| {
                self.fs.unlink(&dir, &name).await.allow(Errno::ENOENT).map(drop)
            };
            stream::iter(files).map(Ok).try_for_each_concurrent(NAMES_AT_ONCE, &unlink).await?;
            stack.push((parent, name, dir.clone(), cursor));
            stack.extend(dirs.into_iter().map(|(name, child)| (dir.clone(), name, child, Cursor::default())));
        }

        Ok(())
    }
}
