//! Reading trees: folders' entries, all that is below one, and whether the store has that.

use crate::repository::{Repository, TREE_BYTES_IN_FLIGHT};
use anyhow::{Context, ensure};
use backup_core::prune::Used;
use backup_core::{BlobKind, Id, Node, Tree};
use futures_util::{StreamExt, TryStreamExt, stream};
use std::cell::RefCell;
use std::collections::BTreeSet;
use tokio::sync::Mutex;

impl Repository {
    /// Reads a tree, and keeps what `take` makes of it. The outer error is the store's, and says nothing of
    /// the tree.
    pub(crate) async fn try_tree<T>(
        &self,
        id: Id,
        take: impl FnOnce(Tree) -> T,
    ) -> anyhow::Result<Result<T, String>> {
        let location = self.index.borrow().locations(BlobKind::Tree, id).next().transpose()?;
        let bytes = location.map_or(0, |at| at.blob.uncompressed_length.unwrap_or(at.blob.length));
        let _room = self.tree_room.acquire_many(bytes.min(TREE_BYTES_IN_FLIGHT)).await?;
        let _slot = self.slot().await;

        let bytes = self.try_blob(BlobKind::Tree, id).await?;
        Ok(bytes.and_then(|bytes| serde_json::from_slice(&bytes).map_err(|e| e.to_string())).map(take))
    }

    /// Adds all blobs below a tree, level by level. Gives the reason if a tree cannot be read.
    pub(crate) async fn walk(&self, root: Id, used: &RefCell<Used>) -> anyhow::Result<Result<(), String>> {
        let add_files = |tree: Tree| {
            let mut used = used.borrow_mut();
            for id in tree.nodes.iter().flat_map(|node| &node.content) {
                used.add(BlobKind::Data, *id);
            }
            subtrees(&tree)
        };

        let mut level = vec![root];
        while !level.is_empty() {
            let mut ids = std::mem::take(&mut level);
            ids.retain(|id| used.borrow_mut().add(BlobKind::Tree, *id));

            let reads = stream::iter(ids).map(|id| self.try_tree(id, add_files));
            let mut reads = reads.buffer_unordered(self.connections());
            while let Some(read) = reads.try_next().await? {
                match read {
                    Ok(subtrees) => level.extend(subtrees),
                    Err(why) => return Ok(Err(why)),
                }
            }
        }

        Ok(Ok(()))
    }

    /// The entries of a folder.
    pub(crate) async fn entries(&self, folder: &Node) -> anyhow::Result<Vec<Node>> {
        let id = folder.subtree.with_context(|| format!("the backup's {} is no folder", folder.name))?;
        let tree: Tree = serde_json::from_slice(&self.get_blob(BlobKind::Tree, id).await?)?;
        Ok(tree.nodes)
    }

    /// True if the store has all blobs of a file.
    pub(crate) fn has_content(&self, file: &Node) -> bool {
        file.content.iter().all(|id| self.has_blob(BlobKind::Data, *id))
    }

    /// The subtrees of a tree. `None` unless the store has it, and all blobs of its files.
    async fn subtrees_if_intact(&self, id: Id) -> anyhow::Result<Option<Vec<Id>>> {
        let judge =
            |tree: Tree| tree.nodes.iter().all(|node| self.has_content(node)).then(|| subtrees(&tree));
        Ok(self.try_tree(id, judge).await?.ok().flatten())
    }

    /// True if the store has all that is below a tree. It reads no file's data.
    ///
    /// The backups of a folder or a large disk share most of their subtrees. So they take turns, and each
    /// skips those that the others have found `whole`.
    pub(crate) async fn is_whole(&self, root: Id, whole: &Mutex<BTreeSet<Id>>) -> anyhow::Result<bool> {
        let Some(mut level) = self.subtrees_if_intact(root).await? else { return Ok(false) };
        let mut whole = whole.lock().await;
        let mut seen = BTreeSet::new();

        while !level.is_empty() {
            let mut ids = std::mem::take(&mut level);
            ids.retain(|id| !whole.contains(id) && seen.insert(*id));

            let reads = stream::iter(ids).map(|id| self.subtrees_if_intact(id));
            let mut reads = reads.buffer_unordered(self.connections());
            while let Some(read) = reads.try_next().await? {
                let Some(subtrees) = read else { return Ok(false) };
                level.extend(subtrees);
            }
        }

        whole.extend(seen);
        Ok(true)
    }

    /// Fails unless the store has all that is below a folder.
    pub(crate) async fn check_folder(&self, folder: &Node) -> anyhow::Result<()> {
        let id = folder.subtree.with_context(|| format!("the backup's {} is no folder", folder.name))?;
        let is_whole = self.is_whole(id, &Mutex::default()).await?;

        ensure!(is_whole, "the store has lost parts of the backup: `loligo backup verify` may find them");
        Ok(())
    }
}

fn subtrees(tree: &Tree) -> Vec<Id> {
    tree.nodes.iter().filter_map(|node| node.subtree).collect()
}
