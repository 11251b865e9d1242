//! Saving a bucket. It has no snapshots, so each version is saved as it is when its turn comes.

use super::{
    BucketSettings, SavedBucket, SavedVersion, TOP, VERSIONS_AT_ONCE, chunks_of_one_object, take_turn,
};
use crate::packer::Packer;
use crate::{Files, LeftOut, Progress, Repository};
use anyhow::Context;
use backup_core::{BlobKind, Id, Node};
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use rados::Errno;
use s3_core::{Vault, is_manifest};
use s3_store::records::{Bucket, User};
use s3_store::{Blob, Content, Entry, Error, Object, Part, Query, Reader, Store, Version};
use std::cell::{Cell, RefCell};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::rc::Rc;
use tokio::sync::Semaphore;

const LISTED_AT_ONCE: usize = 1000;
/// A page ends behind each version whose random id is a multiple of this. So a new or deleted version changes
/// one page, and the others are not stored again.
const PAGE_VERSIONS: u64 = 1024;
const PAGE_VERSIONS_MAX: usize = 4096;
/// A page also ends once it names so many blobs, so that large objects cannot make it too large for a pack.
const PAGE_BLOBS: usize = 65_536;
/// How often a version is read again if it is replaced while it is read.
const ATTEMPTS: usize = 5;

/// The order of a listing: by key, and then newest first.
type Position = (String, Reverse<u64>);

fn position(key: &str, version: &Version) -> Position {
    (key.to_owned(), Reverse(version.sequence))
}

/// The earlier backup, which is read alongside the listing.
struct Earlier {
    pages: std::vec::IntoIter<Node>,
    /// Those that were read, and that the listing has not passed.
    versions: BTreeMap<Position, SavedVersion>,
}

impl Earlier {
    /// Takes the version at a position out, and forgets those before it. A page that cannot be read only
    /// makes this backup take longer.
    async fn take(&mut self, repository: &Repository, wanted: &Position) -> Option<SavedVersion> {
        while self.versions.last_key_value().is_none_or(|(last, _)| last < wanted) {
            let page = repository.entries(&self.pages.next()?).await.unwrap_or_default();
            let intact = page.into_iter().filter(|node| repository.has_content(node));
            let versions = intact.filter_map(|node| SavedVersion::of_node(node).ok());
            self.versions = versions.map(|saved| (position(&saved.key, &saved.version), saved)).collect();
        }
        self.versions.remove(wanted)
    }
}

struct Saver<'a> {
    repository: &'a Repository,
    store: &'a Store,
    master: &'a Vault,
    bucket: &'a Rc<Bucket>,
    packer: Packer<'a>,
    chunks: Semaphore,
    bytes_read: Cell<u64>,
    left_out: RefCell<LeftOut>,
}

impl Saver<'_> {
    async fn unsealed(&self, mut version: Version) -> anyhow::Result<Version> {
        if let Some(encryption) = version.attributes.encryption.as_mut().filter(|e| !e.is_customers) {
            // The master key may have been replaced since the backup began.
            if self.master.open_data_key(&encryption.sealed_key).is_none() {
                self.store.registry.refresh().await?;
                self.master.follow(self.store).await?;
            }

            let key = self.master.open_data_key(&encryption.sealed_key);
            encryption.sealed_key = key.context("the master key does not open its key")?.into();
        }
        Ok(version)
    }

    async fn save_parts(&self, key: &str, version: &Version, parts: &[Part]) -> anyhow::Result<Vec<Id>> {
        let spans = parts.iter().map(|part| (part.blob.clone(), 0..part.blob.length)).collect();
        let reader = self.store.reader(self.bucket, key, version, spans);

        let next =
            |mut reader: Reader| async move { anyhow::Ok(reader.next().await?.map(|chunk| (chunk, reader))) };

        // A read's error waits for the chunks before it. The backup may go on after that error, and one of
        // them may be storing a pack with the blobs of other objects.
        let packer = &self.packer;
        let put = move |chunk: anyhow::Result<Bytes>| async move { packer.put(BlobKind::Data, chunk?).await };
        let puts = stream::try_unfold(reader, next).map(put);
        puts.buffered(chunks_of_one_object(self.repository)).try_collect().await
    }

    /// Reads the version that has this id now.
    async fn read(&self, key: &str, listed: &Version) -> anyhow::Result<SavedVersion> {
        // Its data stays for only some seconds after a deletion, so the wait comes before the look-up.
        let _turn = take_turn(self.repository, &self.chunks, listed.size).await?;
        let Object { version, content } = self.store.get(self.bucket, key, Some(listed.version_id())).await?;

        let (parts, length, content) = match content {
            Content::Inline(bytes) if bytes.is_empty() => (None, 0, Vec::new()),
            Content::Inline(bytes) => {
                (None, bytes.len() as u64, vec![self.packer.put(BlobKind::Data, bytes).await?])
            }
            Content::Parts(mut parts) => {
                let content = self.save_parts(key, &version, &parts).await?;
                for part in &mut parts {
                    part.blob = Blob { length: part.blob.length, chunk: part.blob.chunk, ..Blob::default() };
                    part.holder = 0;
                }

                let length = parts.iter().map(|part| part.blob.length).sum();
                (Some(parts), length, content)
            }
        };

        self.bytes_read.set(self.bytes_read.get() + length);
        Ok(SavedVersion {
            key: key.to_owned(),
            version: self.unsealed(version).await?,
            parts,
            length,
            content,
        })
    }

    /// `None` if the version was deleted after it was listed, or is left out.
    async fn save(
        &self,
        key: &str,
        listed: &Version,
        earlier: Option<SavedVersion>,
    ) -> anyhow::Result<Option<SavedVersion>> {
        // The bytes of a version never change. Its tags, ACL and lock do, and the listing has those.
        if let Some(earlier) = earlier.filter(|earlier| earlier.version.position() == listed.position()) {
            return Ok(Some(SavedVersion { version: self.unsealed(listed.clone()).await?, ..earlier }));
        }

        let mut why = "its data is missing, or it is replaced faster than it can be read".to_owned();
        for _ in 0..ATTEMPTS {
            let error = match self.read(key, listed).await {
                Ok(saved) => return Ok(Some(saved)),
                Err(error) => error,
            };

            match error.downcast_ref::<Error>() {
                Some(Error::NoSuchVersion) => return Ok(None),
                Some(Error::DataGone) => {}
                Some(damage @ (Error::Damaged(_) | Error::Rados(Errno::EIO | Errno::ETIMEDOUT))) => {
                    why = damage.to_string();
                    break;
                }
                _ => return Err(error),
            }
        }

        let why = format!("{why}: see `loligo s3 check`");
        self.left_out.borrow_mut().add_unreadable(&format!("the object {key:?}"), why).map(|()| None)
    }
}

/// The pages of the new backup.
#[derive(Default)]
struct Pages {
    stored: Vec<Node>,
    open: Vec<Node>,
    open_blobs: usize,
    versions: usize,
    large_objects: usize,
    bytes: u64,
}

impl Pages {
    async fn push(&mut self, packer: &Packer<'_>, saved: SavedVersion) -> anyhow::Result<()> {
        let ends_page = saved.version.id.is_multiple_of(PAGE_VERSIONS);
        self.versions += 1;
        self.large_objects += usize::from(is_manifest(&saved.version));
        self.bytes += saved.length;
        self.open_blobs += saved.content.len();
        self.open.push(saved.into_node(self.open.len()));

        let is_full = self.open.len() == PAGE_VERSIONS_MAX || self.open_blobs >= PAGE_BLOBS;
        if ends_page || is_full { self.close(packer).await } else { Ok(()) }
    }

    async fn close(&mut self, packer: &Packer<'_>) -> anyhow::Result<()> {
        if !self.open.is_empty() {
            self.open_blobs = 0;
            let tree = packer.put_tree(std::mem::take(&mut self.open)).await?;
            self.stored.push(Node::dir(&format!("{:08}", self.stored.len()), tree));
        }
        Ok(())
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
        let mut earlier = Earlier { pages: earlier_pages.into_iter(), versions: BTreeMap::new() };

        let chunks = Semaphore::new(self.connections());
        let saver = Saver {
            repository: self,
            store,
            master,
            bucket,
            packer: Packer::new(self),
            chunks,
            bytes_read: Cell::new(0),
            left_out: RefCell::default(),
        };
        let expected = store.usage(bucket).await?.objects;
        let progress = Progress::new(format!("saving {}", bucket.name), expected as usize);

        let mut pages = Pages::default();
        let mut marker = (String::new(), None);
        loop {
            let query = Query { marker: (&marker.0, marker.1), max: LISTED_AT_ONCE, ..Query::default() };
            let listing = store.list_versions(bucket, query).await?;

            let mut listed = Vec::new();
            for Entry { name, item, .. } in listing.entries {
                let Some(version) = item else { continue };
                let earlier = earlier.take(self, &position(&name, &version)).await;
                marker = (name.clone(), Some(version.position()));
                listed.push((name, version, earlier));
            }

            let save = async |(key, version, earlier): (String, Version, Option<SavedVersion>)| {
                let saved = saver.save(&key, &version, earlier).await;
                progress.step();
                saved.with_context(|| format!("the object {key:?}"))
            };
            let saved: Vec<_> =
                stream::iter(listed).map(save).buffered(VERSIONS_AT_ONCE).try_collect().await?;
            for version in saved.into_iter().flatten() {
                pages.push(&saver.packer, version).await?;
            }

            if !listing.is_truncated {
                break;
            }
        }

        pages.close(&saver.packer).await?;
        let tree = saver.packer.put_tree(pages.stored).await?;
        saver.packer.finish().await?;

        let bucket = Bucket::clone(&*store.reload(bucket).await?);
        let owner = User::clone(&*store.user(&bucket.owner).await?);
        let owner = User { keys: BTreeMap::new(), caps: BTreeMap::new(), ..owner };

        let left_out = saver.left_out.take();
        let settings = BucketSettings {
            bucket,
            owner,
            versions: pages.versions,
            large_objects: Some(pages.large_objects),
            left_out: left_out.clone(),
        };

        let mut files = Files::default();
        files.manifest.settings = serde_json::to_value(settings)?;
        files.nodes.insert(TOP.to_owned(), Node { size: pages.bytes, ..Node::dir(TOP, tree) });
        Ok((files, saver.bytes_read.get(), left_out))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::Site;

    #[tokio::test]
    async fn large_objects_end_their_page_early() {
        let site = Site::new();
        let repository = site.open().await;
        let packer = Packer::new(&repository);

        let mut pages = Pages::default();
        for key in ["a", "b", "c"] {
            let version = Version { id: 1, ..Version::default() };
            let content = vec![Id::default(); 40_000];
            let saved = SavedVersion { key: key.into(), version, parts: None, length: 0, content };
            pages.push(&packer, saved).await.unwrap();
        }

        assert_eq!(pages.stored.len(), 1);
        assert_eq!(pages.open.len(), 1);
    }
}
