//! Requests of other clients: the one that has the lock does them.

use crate::directory;
use crate::notify::Work;
use crate::state::Image;
use rados_core::Host;
use types::{Errno, SnapId};

impl<R: Host> Image<R> {
    /// Does one, and says how it ended.
    pub(crate) async fn work(&self, work: Work, progress: impl Fn(u64, u64)) -> Result<(), Errno> {
        match work {
            Work::Resize { size, may_shrink } => self.resize(size, may_shrink, progress).await,
            Work::SnapCreate { name, namespace, .. } => self.snap_create_in(&name, &namespace).await,
            Work::SnapRemove { name, namespace } => {
                let id = self.header().snap_named(&name, &namespace)?.info.id;
                self.snap_remove(id).await
            }
            Work::SnapRename { id, name } => self.snap_rename(SnapId(id), &name).await,
            Work::SnapProtect { name } => self.snap_protect(&name).await,
            Work::SnapUnprotect { name } => self.snap_unprotect(&name).await,
            Work::Flatten => self.flatten(progress).await,
            Work::Rename { name } => {
                let from = self.name();
                directory::rename(&self.0.pool, &from, &name).await?;
                *self.0.name.borrow_mut() = name;
                Ok(())
            }
            Work::UpdateFeatures { bits, on } => self.update_features(bits, on).await,
            Work::RebuildObjectMap => self.rebuild_object_map(SnapId::HEAD, progress).await,
            Work::Sparsify { piece } => self.sparsify(piece, progress).await,
            Work::Metadata { key, value: Some(value) } => self.metadata_set(&key, value.as_bytes()).await,
            Work::Metadata { key, value: None } => self.metadata_remove(&key).await,
            Work::Migrate => self.pull_all(&progress).await,
        }
    }
}
