//! Saving a bucket. It has no snapshots, and a listing misses an object that moves to a key which it has
//! passed. So the parts of the index that have changed during a listing are listed again.
//!
//! Once a listing ends without a change, the backup is of that moment. If the bucket never rests, the backup
//! keeps what any listing has found: a key that is deleted during the run may be an object's only saved name.

use super::pages::{LateDeletion, Page, PageEntry, PageReader, PageWriter, Position};
use super::saver::Saver;
use super::{BucketSettings, SavedBucket, SavedVersion, TOP, VERSIONS_AT_ONCE};
use crate::{Files, LeftOut, Progress, Repository};
use anyhow::Context;
use backup_core::Node;
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use s3_core::Vault;
use s3_store::records::{Bucket, User};
use s3_store::{Entry, Query, ShardState, Store, Version};
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

const LISTED_AT_ONCE: usize = 1000;
const LISTINGS_MAX: usize = 5;

/// What a listing has found at one position.
enum Finding {
    Listed {
        key: String,
        version: Version,
        earlier: Option<Box<PageEntry>>,
    },
    /// Only the former listing has it.
    Removed(SavedVersion),
}

/// Merges a listing of some positions with the pages that have had these positions so far.
struct Merge<'a> {
    saver: &'a Saver<'a>,
    earlier: PageReader<'a>,
    writer: &'a mut PageWriter,
    progress: Option<&'a Progress>,
    findings: Vec<Finding>,
    /// The last key that has got a null version.
    key_with_null: Option<String>,
}

impl<'a> Merge<'a> {
    fn new(saver: &'a Saver<'a>, earlier: PageReader<'a>, writer: &'a mut PageWriter) -> Merge<'a> {
        Merge { saver, earlier, writer, progress: None, findings: Vec::new(), key_with_null: None }
    }

    /// Saves the versions behind `after`, up to and including `last`.
    async fn run(mut self, mut after: Option<Position>, last: Option<&Position>) -> anyhow::Result<()> {
        'listing: loop {
            let marker =
                after.as_ref().map_or(("", None), |after| (after.key.as_str(), Some(after.version.0)));
            let query = Query { marker, max: LISTED_AT_ONCE, ..Query::default() };
            let listing = self.saver.store.list_versions(self.saver.bucket, query).await?;

            for Entry { name, item, .. } in listing.entries {
                let Some(version) = item else { continue };
                let position = Position::of(&name, &version);
                if last.is_some_and(|last| position > *last) {
                    break 'listing;
                }

                let earlier = self.advance_to(Some(&position)).await?.map(Box::new);
                self.add(Finding::Listed { key: name, version, earlier }).await?;
                after = Some(position);
            }

            if !listing.is_truncated {
                break;
            }
        }

        if self.earlier.is_of_this_run() {
            self.advance_to(None).await?;
        }
        self.save_findings().await?;
        self.writer.close(&self.saver.packer).await
    }

    /// Reads the earlier pages up to a position, or to their end. Gives the version at that position.
    async fn advance_to(&mut self, position: Option<&Position>) -> anyhow::Result<Option<PageEntry>> {
        while let Some(entry) = self.earlier.next(position).await? {
            if position == Some(&Position::of(&entry.saved.key, &entry.saved.version)) {
                return Ok(Some(entry));
            }

            // A marker that has come and gone during the run counts in neither case.
            if self.earlier.is_of_this_run() && entry.deletion != Some(LateDeletion::Marker) {
                self.add(Finding::Removed(entry.saved)).await?;
            }
        }
        Ok(None)
    }

    async fn add(&mut self, finding: Finding) -> anyhow::Result<()> {
        self.findings.push(finding);
        if self.findings.len() < LISTED_AT_ONCE { Ok(()) } else { self.save_findings().await }
    }

    /// `None` for a version that was deleted after it was listed, or is left out.
    async fn save(&self, finding: Finding) -> anyhow::Result<Option<PageEntry>> {
        let (key, version, earlier) = match finding {
            Finding::Listed { key, version, earlier } => (key, version, earlier),
            Finding::Removed(saved) => {
                return Ok(Some(PageEntry { saved, deletion: Some(LateDeletion::Removed) }));
            }
        };

        let is_late = match &earlier {
            Some(earlier) => earlier.deletion == Some(LateDeletion::Marker),
            None => self.earlier.is_of_this_run(),
        };
        let saved = self.saver.save(&key, &version, earlier.map(|entry| entry.saved)).await;
        if let Some(progress) = self.progress {
            progress.step();
        }

        let Some(saved) = saved.with_context(|| format!("the object {key:?}"))? else { return Ok(None) };
        let deletion = if is_late && saved.version.is_marker { Some(LateDeletion::Marker) } else { None };
        Ok(Some(PageEntry { saved, deletion }))
    }

    async fn save_findings(&mut self) -> anyhow::Result<()> {
        let saves = stream::iter(std::mem::take(&mut self.findings)).map(|finding| self.save(finding));
        let entries: Vec<Option<PageEntry>> = saves.buffered(VERSIONS_AT_ONCE).try_collect().await?;

        for entry in entries.into_iter().flatten() {
            // A key has one null version, so an overwritten one cannot be kept beside its successor.
            if entry.saved.version.is_null && entry.deletion != Some(LateDeletion::Marker) {
                let has_successor = self.key_with_null.as_ref() == Some(&entry.saved.key);
                if has_successor && entry.deletion == Some(LateDeletion::Removed) {
                    continue;
                }
                self.key_with_null = Some(entry.saved.key.clone());
            }
            self.writer.push(&self.saver.packer, entry).await?;
        }
        Ok(())
    }
}

/// The ranges of keys in which the index has changed, in order.
fn changed_keys(before: &[ShardState], after: &[ShardState]) -> Vec<Range<Bytes>> {
    let before: BTreeMap<u64, &ShardState> = before.iter().map(|shard| (shard.id, shard)).collect();
    let changed = after.iter().filter(|shard| before.get(&shard.id) != Some(shard));
    changed.map(|shard| shard.names.clone()).collect()
}

/// Whether a key from that of `first` to that of `last` has changed. `None` is the bucket's beginning or end.
fn has_changed(changed: &[Range<Bytes>], first: Option<&Position>, last: Option<&Position>) -> bool {
    let first_key = first.map_or("", |first| &first.key);
    let next = changed.partition_point(|keys| keys.end <= first_key.as_bytes());
    changed.get(next).is_some_and(|keys| last.is_none_or(|last| keys.start <= last.key.as_bytes()))
}

/// Replaces the pages that may have changed. A page stands for the positions behind its predecessor's last.
async fn list_again(
    saver: &Saver<'_>,
    pages: Vec<Page>,
    changed: &[Range<Bytes>],
) -> anyhow::Result<Vec<Page>> {
    let mut writer = PageWriter::default();
    let mut stale = Vec::new();
    let mut last_kept = None;
    let mut previous = None;

    for page in pages {
        let last = page.last.clone();
        if has_changed(changed, previous.as_ref(), Some(&last)) {
            stale.push(page);
        } else {
            if !stale.is_empty() {
                let earlier = PageReader::of_this_run(saver.repository, std::mem::take(&mut stale));
                Merge::new(saver, earlier, &mut writer).run(last_kept, previous.as_ref()).await?;
            }
            writer.pages.push(page);
            last_kept = Some(last.clone());
        }
        previous = Some(last);
    }

    if !stale.is_empty() || has_changed(changed, previous.as_ref(), None) {
        let earlier = PageReader::of_this_run(saver.repository, stale);
        Merge::new(saver, earlier, &mut writer).run(last_kept, None).await?;
    }
    Ok(writer.pages)
}

/// Takes the versions of one kind out of the pages.
async fn without(saver: &Saver<'_>, pages: Vec<Page>, kind: LateDeletion) -> anyhow::Result<Vec<Page>> {
    let mut writer = PageWriter::default();
    for page in pages {
        if !page.summary.deletions.values().any(|deletion| *deletion == kind) {
            writer.pages.push(page);
            continue;
        }

        let mut reader = PageReader::of_this_run(saver.repository, vec![page]);
        while let Some(entry) = reader.next(None).await? {
            if entry.deletion != Some(kind) {
                writer.push(&saver.packer, entry).await?;
            }
        }
        writer.close(&saver.packer).await?;
    }
    Ok(writer.pages)
}

async fn save_versions(saver: &mut Saver<'_>, earlier_pages: Vec<Node>) -> anyhow::Result<Vec<Page>> {
    let Saver { repository, store, bucket, .. } = *saver;
    let expected = store.usage(bucket).await?.objects;
    let progress = Progress::new(format!("saving {}", bucket.name), expected as usize);

    let mut before = store.shard_states(bucket).await?;
    let mut writer = PageWriter::default();
    let merge = Merge::new(saver, PageReader::of_earlier_backup(repository, earlier_pages), &mut writer);
    Merge { progress: Some(&progress), ..merge }.run(None, None).await?;

    let mut pages = writer.pages;
    let mut listings = 1;
    loop {
        let after = store.shard_states(bucket).await?;
        let changed = changed_keys(&before, &after);
        if changed.is_empty() && listings == 1 {
            return Ok(pages);
        }

        saver.flush().await?;
        if changed.is_empty() {
            return without(saver, pages, LateDeletion::Removed).await;
        }
        if listings == LISTINGS_MAX {
            return without(saver, pages, LateDeletion::Marker).await;
        }

        pages = list_again(saver, pages, &changed).await?;
        before = after;
        listings += 1;
    }
}

impl Repository {
    /// Stores a bucket's settings, versions and delete markers. Those that an earlier backup of it has are
    /// not read. Gives the backup's files, the bytes that it read, and what it has left out.
    pub async fn save_bucket(
        &self,
        store: &Store,
        master: &Vault,
        bucket: &Rc<Bucket>,
        earlier: Option<SavedBucket>,
    ) -> anyhow::Result<(Files, u64, LeftOut)> {
        let earlier_pages = match earlier {
            Some(earlier) => self.entries(&earlier.top).await.unwrap_or_default(),
            None => Vec::new(),
        };

        let mut saver = Saver::new(self, store, master, bucket);
        let pages = save_versions(&mut saver, earlier_pages).await?;
        let folders =
            pages.iter().enumerate().map(|(index, page)| Node::dir(&format!("{index:08}"), page.tree));
        let tree = saver.packer.put_tree(folders.collect()).await?;
        saver.flush().await?;

        let bucket = Bucket::clone(&*store.reload(bucket).await?);
        let owner = User::clone(&*store.user(&bucket.owner).await?);
        let owner = User { keys: BTreeMap::new(), caps: BTreeMap::new(), ..owner };

        let left_out = saver.left_out.take();
        let settings = BucketSettings {
            bucket,
            owner,
            versions: pages.iter().map(|page| page.summary.versions).sum(),
            large_objects: Some(pages.iter().map(|page| page.summary.large_objects).sum()),
            left_out: left_out.clone(),
        };

        let size = pages.iter().map(|page| page.summary.bytes).sum();
        let mut files = Files::default();
        files.manifest.settings = serde_json::to_value(settings)?;
        files.nodes.insert(TOP.to_owned(), Node { size, ..Node::dir(TOP, tree) });
        Ok((files, saver.bytes_read.get(), left_out))
    }
}
