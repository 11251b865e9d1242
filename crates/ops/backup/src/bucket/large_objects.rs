//! Swift's large objects in a saved bucket. Each is a manifest, and its bytes are segments: other objects,
//! which usually lie in another container.

use super::{SavedBucket, SavedVersion};
use crate::Repository;
use backup_core::BlobKind;
use s3_core::{SavedManifest, is_manifest};
use s3_store::Store;
use std::collections::{BTreeMap, BTreeSet};

/// The new names of the containers whose segments a restore has brought back, by their former names.
pub type MovedContainers = BTreeMap<String, String>;

impl Repository {
    /// `None` for an ordinary version, and for a manifest that cannot be opened.
    pub(super) async fn manifest_of(&self, saved: &SavedVersion) -> anyhow::Result<Option<SavedManifest>> {
        if !is_manifest(&saved.version) {
            return Ok(None);
        }

        // The own bytes of a dynamic manifest say nothing, and can be many.
        let mut stored = Vec::new();
        if saved.version.static_totals().is_some() {
            for id in &saved.content {
                stored.extend(self.get_blob(BlobKind::Data, *id).await?);
            }
        }
        Ok(SavedManifest::read(&saved.version, saved.parts.as_deref().unwrap_or_default(), &stored))
    }

    /// Visits each manifest, with its key and with whether it is that key's current version.
    async fn each_manifest(
        &self,
        saved: &SavedBucket,
        mut visit: impl AsyncFnMut(&str, bool, SavedManifest) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        if saved.settings.large_objects == Some(0) {
            return Ok(());
        }

        let mut last_key = None;
        for page in self.entries(&saved.top).await? {
            for node in self.entries(&page).await? {
                let version = SavedVersion::of_node(node)?;
                if let Some(manifest) = self.manifest_of(&version).await? {
                    visit(&version.key, last_key.as_ref() != Some(&version.key), manifest).await?;
                }
                last_key = Some(version.key);
            }
        }
        Ok(())
    }

    /// The containers that have the segments of a saved bucket's large objects, as its owner calls them.
    pub async fn segment_containers(&self, saved: &SavedBucket) -> anyhow::Result<BTreeSet<String>> {
        let mut containers = BTreeSet::new();
        let collect = async |_: &str, _: bool, manifest: SavedManifest| {
            containers.extend(manifest.containers().into_iter().map(str::to_owned));
            Ok(())
        };
        self.each_manifest(saved, collect).await?;
        Ok(containers)
    }

    /// The keys of a restored bucket's large objects whose segments the cluster lacks.
    pub async fn broken_large_objects(
        &self,
        store: &Store,
        saved: &SavedBucket,
        moved: &MovedContainers,
    ) -> anyhow::Result<Vec<String>> {
        let mut broken = Vec::new();
        let check = async |key: &str, is_current: bool, mut manifest: SavedManifest| {
            manifest.follow(moved);
            if is_current && !manifest.is_whole(store, &saved.settings.bucket.owner).await? {
                broken.push(key.to_owned());
            }
            Ok(())
        };
        self.each_manifest(saved, check).await?;
        Ok(broken)
    }
}
