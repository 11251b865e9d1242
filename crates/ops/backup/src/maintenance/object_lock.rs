//! Keeps all files that backups need under a bucket's Object Lock, up to a [horizon].
//!
//! The work goes by index files, and the cache notes those that are done. So a run extends only its own new
//! files, until the horizon moves.

use crate::now;
use crate::repository::{CONFIG, DATA, INDEX, KEYS, Repository, SNAPSHOTS, path};
use crate::s3::{DefaultRetention, is_denied};
use anyhow::ensure;
use backup_core::Id;
use backup_core::object_lock::horizon;
use futures_util::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

const EXTENDED_NOTE: &str = "extended";

/// What [`Repository::extend_object_lock`] has done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extension {
    /// The store has no default retention.
    NoLock,
    /// The login may not read the bucket's Object Lock, or may not extend it.
    Denied,
    /// All files are locked until this time.
    Until(i64),
}

/// What is locked up to a horizon.
#[derive(Serialize, Deserialize, Default)]
struct Extended {
    horizon: i64,
    /// The index files whose packs are.
    packs_of: BTreeSet<Id>,
    /// The paths of other files.
    files: BTreeSet<String>,
}

impl Repository {
    /// The packs of a new index file are locked as long as those of its `sources`.
    pub(super) fn inherit_extension(&self, sources: &[Id], new: Id) {
        let Some(mut extended) = self.cache.read::<Extended>(EXTENDED_NOTE) else { return };
        if sources.iter().all(|id| extended.packs_of.contains(id)) {
            extended.packs_of.insert(new);
            self.cache.write(EXTENDED_NOTE, &extended);
        }
    }

    async fn retain(&self, paths: Vec<String>, rule: &DefaultRetention, until: i64) -> anyhow::Result<()> {
        let retain = async |path: String| self.store.retain(&path, &rule.mode, until).await;
        stream::iter(paths).map(retain).buffer_unordered(self.connections()).try_collect().await
    }

    async fn extend_by(&self, rule: &DefaultRetention) -> anyhow::Result<i64> {
        let until = horizon(now(), rule.seconds);
        let noted = self.cache.read(EXTENDED_NOTE).filter(|noted: &Extended| noted.horizon == until);
        let mut extended = noted.unwrap_or(Extended { horizon: until, ..Extended::default() });

        let mut files = BTreeSet::from([CONFIG.to_owned()]);
        for folder in [KEYS, SNAPSHOTS] {
            files.extend(self.list(folder).await?.into_keys().map(|id| path(folder, id)));
        }
        let index_ids: BTreeSet<Id> = self.list(INDEX).await?.into_keys().collect();
        files.extend(index_ids.iter().map(|id| path(INDEX, *id)));
        self.retain(files.difference(&extended.files).cloned().collect(), rule, until).await?;
        extended.files = files;
        extended.packs_of.retain(|id| index_ids.contains(id));

        let mut damaged = Vec::new();

        // One at a time: a file that waited for the packs of another would lose its connection.
        for id in Vec::from_iter(index_ids.difference(&extended.packs_of).copied()) {
            let Some((_, _, Ok(packs))) = self.index_files([(id, 0)]).try_next().await? else {
                damaged.push(path(INDEX, id));
                continue;
            };
            self.retain(packs.iter().map(|pack| path(DATA, pack.id)).collect(), rule, until).await?;
            extended.packs_of.insert(id);
            self.cache.write(EXTENDED_NOTE, &extended);
        }

        self.cache.write(EXTENDED_NOTE, &extended);
        ensure!(
            damaged.is_empty(),
            "it is not extended for the packs of the damaged {}: verify the store",
            damaged.join(", ")
        );
        Ok(until)
    }

    /// Locks all files for at least the bucket's default retention from now on. It comes after some other
    /// lock, which has shown whether the store has versions.
    pub async fn extend_object_lock(&self) -> anyhow::Result<Extension> {
        let extend = async {
            let Some(rule) = self.store.default_retention().await? else { return Ok(Extension::NoLock) };
            // Pruning would move packs to index files that the listing lacks.
            self.locked(false, self.extend_by(&rule)).await.map(Extension::Until)
        };

        match extend.await {
            Err(error) if is_denied(&error) => Ok(Extension::Denied),
            extension => extension,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::Site;
    use backup_core::IndexFile;

    #[tokio::test]
    async fn a_damaged_index_file_fails_the_extension_after_the_others_are_done() {
        let site = Site::new();
        let repository = site.open().await;
        let sound = repository.put_file(INDEX, &IndexFile::default()).await.unwrap();
        let damaged = path(INDEX, Id::default());
        repository.store.put(&damaged, "rotten".into()).await.unwrap();

        let rule = DefaultRetention { mode: "COMPLIANCE".into(), seconds: 86_400 };
        let why = repository.extend_by(&rule).await.unwrap_err().to_string();
        assert!(why.contains(&damaged), "{why}");

        let extended: Extended = repository.cache.read(EXTENDED_NOTE).unwrap();
        assert_eq!(extended.packs_of, BTreeSet::from([sound]));
    }
}
