//! An image's parent and its clones, by the names that they have now.

use crate::directory;
use crate::header::Snap;
use crate::state::{Image, Open};
use rados_core::{Host, Pool};
use std::collections::BTreeSet;
use types::rbd::Child;
use types::{Errno, PoolId, SnapId};

/// A parent or a clone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Relative {
    /// Its pool's name.
    pub pool_name: String,
    /// The pool that holds the image.
    pub pool: PoolId,
    /// The image's namespace in that pool.
    pub namespace: String,
    /// Its name, or the one that it had.
    pub name: String,
    /// The id that names the image's objects.
    pub id: String,
    /// It is in the trash.
    pub in_trash: bool,
}

impl Relative {
    /// Looks up the names of an image.
    async fn find<R: Host>(pool: &Pool<R>, id: &str) -> Result<Relative, Errno> {
        let (name, in_trash) = match directory::name_of(pool, id).await {
            Ok(name) => (name, false),
            Err(Errno::ENOENT) => (directory::trash_entry(pool, id).await?.name, true),
            Err(e) => return Err(e),
        };

        Ok(Relative {
            pool_name: pool.rados.map().pool_name(pool.id).unwrap_or_default().to_owned(),
            pool: pool.id,
            namespace: directory::namespace_name(pool)?,
            name,
            id: id.to_owned(),
            in_trash,
        })
    }
}

fn pool_of<R: Host>(child: &Child, like: &Pool<R>) -> Pool<R> {
    Pool { id: PoolId(child.pool), nspace: child.namespace.clone().into(), ..like.clone() }
}

impl<R: Host> Image<R> {
    /// The image that this one shares bytes with, and the snapshot of it.
    pub async fn origin(&self) -> Result<Option<(Relative, Snap)>, Errno> {
        self.refresh().await?;
        let Some(parent) = self.parent() else { return Ok(None) };
        let snap = parent.header().snap(parent.snap())?.clone();
        Ok(Some((Relative::find(parent.pool(), parent.id()).await?, snap)))
    }

    /// Clones of a snapshot, or of all snapshots for `HEAD`, by their names. `deep`: with the clones of
    /// clones.
    pub async fn clones(&self, snap: SnapId, deep: bool) -> Result<Vec<Relative>, Errno> {
        self.refresh().await?;
        let mut waiting = self.children_of(snap).await?;
        let mut found = BTreeSet::new();
        while let Some(child) = waiting.pop_first() {
            let pool = pool_of(&child, self.pool());
            if deep {
                let how = Open { read_only: true, ..Open::default() };
                match Image::open_id(&pool, &child.image_id, &how).await {
                    Ok(image) => {
                        let more = image.children_of(SnapId::HEAD).await;
                        image.close().await?;
                        waiting.extend(more?);
                    }
                    // It went meanwhile.
                    Err(Errno::ENOENT) => continue,
                    Err(e) => return Err(e),
                }
            }

            found.insert(Relative::find(&pool, &child.image_id).await?);
        }

        Ok(found.into_iter().collect())
    }

    async fn children_of(&self, snap: SnapId) -> Result<BTreeSet<Child>, Errno> {
        let header = self.header();
        let mut all = BTreeSet::new();
        for id in header.snaps.keys().filter(|id| snap == SnapId::HEAD || snap == **id) {
            all.extend(self.children(*id).await?);
        }
        Ok(all)
    }

    /// Gives each clone of a snapshot its own bytes.
    pub async fn flatten_clones(&self, snap: SnapId, progress: impl Fn(u64, u64)) -> Result<(), Errno> {
        self.refresh().await?;
        let children = self.children_of(snap).await?;
        let all = children.len() as u64;
        for (i, child) in children.iter().enumerate() {
            let clone =
                Image::open_id(&pool_of(child, self.pool()), &child.image_id, &Open::default()).await?;
            let flat = clone.flatten(|_, _| ()).await;
            clone.close().await?;
            flat?;
            progress(i as u64 + 1, all);
        }

        Ok(())
    }
}
