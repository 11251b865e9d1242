//! [`Saver`]: copies a version's bytes from its bucket into a backup.

use super::pages::Position;
use super::{SavedVersion, chunks_of_one_object, take_turn};
use crate::packer::Packer;
use crate::{LeftOut, Repository};
use anyhow::Context;
use backup_core::{BlobKind, Id};
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use rados::Errno;
use s3_core::Vault;
use s3_store::records::Bucket;
use s3_store::{Blob, Content, Error, Object, Part, Reader, Store, Version};
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use tokio::sync::Semaphore;

/// How often a version is read again if it is replaced while it is read.
const ATTEMPTS: usize = 5;

pub(super) struct Saver<'a> {
    pub repository: &'a Repository,
    pub store: &'a Store,
    pub bucket: &'a Rc<Bucket>,
    pub packer: Packer<'a>,
    pub bytes_read: Cell<u64>,
    pub left_out: RefCell<LeftOut>,
    master: &'a Vault,
    chunks: Semaphore,
    /// The versions that are left out. Each may have held the run up for minutes, so none is tried again.
    unreadable: RefCell<BTreeSet<Position>>,
}

impl<'a> Saver<'a> {
    pub fn new(
        repository: &'a Repository,
        store: &'a Store,
        master: &'a Vault,
        bucket: &'a Rc<Bucket>,
    ) -> Saver<'a> {
        Saver {
            repository,
            store,
            bucket,
            packer: Packer::new(repository),
            bytes_read: Cell::new(0),
            left_out: RefCell::default(),
            master,
            chunks: Semaphore::new(repository.connections()),
            unreadable: RefCell::default(),
        }
    }

    /// Stores the packs that are not full, so that all which was saved can be read.
    pub async fn flush(&mut self) -> anyhow::Result<()> {
        std::mem::replace(&mut self.packer, Packer::new(self.repository)).finish().await.map(drop)
    }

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

    /// `None` if the version was deleted after it was listed, or is left out. `earlier` is the same version
    /// as it was saved before.
    pub async fn save(
        &self,
        key: &str,
        listed: &Version,
        earlier: Option<SavedVersion>,
    ) -> anyhow::Result<Option<SavedVersion>> {
        // The bytes of a version never change. Its tags, ACL and lock do, and the listing has those.
        if let Some(earlier) = earlier {
            return Ok(Some(SavedVersion { version: self.unsealed(listed.clone()).await?, ..earlier }));
        }

        let position = Position::of(key, listed);
        if self.unreadable.borrow().contains(&position) {
            return Ok(None);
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

        self.unreadable.borrow_mut().insert(position);
        let why = format!("{why}: see `loligo s3 check`");
        self.left_out.borrow_mut().add_unreadable(&format!("the object {key:?}"), why).map(|()| None)
    }
}
