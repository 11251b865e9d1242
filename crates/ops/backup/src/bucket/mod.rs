//! Buckets as trees of a backup.
//!
//! A key can be any text, so it is no path. Each version is a file in a *page*, a folder of about a thousand,
//! in the order of a listing. Its node has the key and the records of the bucket's index. Its content is the
//! bytes as they are stored, so an encrypted object stays encrypted.

mod large_objects;
mod pages;
mod rename;
mod restore;
mod save;
mod saver;
#[cfg(test)]
mod tests;

pub use large_objects::MovedContainers;

use crate::{Backup, Files, LeftOut, Repository};
use anyhow::Context;
use backup_core::tree::{Binary, ObjectVersion};
use backup_core::{CHUNK_BYTES, Id, Node};
use bytes::Bytes;
use s3_store::records::{Bucket, User};
use s3_store::{Part, Version};
use serde::{Deserialize, Serialize};
use tokio::sync::{Semaphore, SemaphorePermit};

/// The backup's folder with the pages.
const TOP: &str = "versions";
/// Versions that are worked on at a time.
const VERSIONS_AT_ONCE: usize = 32;

/// The settings in a backup's manifest.
#[derive(Serialize, Deserialize, Clone, Debug, Default)]
pub struct BucketSettings {
    pub bucket: Bucket,
    /// Without its keys and caps.
    pub owner: User,
    /// With the delete markers.
    pub versions: usize,
    /// How many of them are manifests of Swift. Backups of release 0.5 do not say.
    #[serde(default)]
    pub large_objects: Option<usize>,
    #[serde(default, skip_serializing_if = "LeftOut::is_empty")]
    pub left_out: LeftOut,
}

/// A backup of a bucket.
pub struct SavedBucket {
    pub settings: BucketSettings,
    backup: Id,
    top: Node,
}

impl SavedBucket {
    /// Of all its versions.
    pub fn bytes(&self) -> u64 {
        self.top.size
    }
}

impl Repository {
    pub async fn saved_bucket(&self, backup: &Backup) -> anyhow::Result<SavedBucket> {
        let Files { manifest, mut nodes } = self.files(backup).await?;
        let top = nodes.remove(TOP).context("that is no backup of a bucket")?;
        Ok(SavedBucket { settings: serde_json::from_value(manifest.settings)?, backup: backup.id, top })
    }

    /// Fails unless the store has all of it.
    pub async fn check_saved_bucket(&self, saved: &SavedBucket) -> anyhow::Result<()> {
        self.check_folder(&saved.top).await
    }
}

/// A version in a backup.
struct SavedVersion {
    key: String,
    /// The data key of SSE-S3 is not sealed here. So a bucket's backup needs no master key, and has none.
    version: Version,
    /// Their blobs have only their lengths. `None` for an object that lies in the index.
    parts: Option<Vec<Part>>,
    /// Of its stored bytes.
    length: u64,
    content: Vec<Id>,
}

fn encode(record: &impl denc::Encode) -> Binary {
    Binary(denc::to_bytes(record, denc::Features(0)).into())
}

fn decode<T: denc::Decode>(record: Binary) -> anyhow::Result<T> {
    denc::from_bytes(&Bytes::from(record.0)).context("a saved version is malformed")
}

impl SavedVersion {
    /// The file at this position of its page. Its name ends as the key does, for those who use restic.
    fn into_node(self, position: usize) -> Node {
        const LETTERS_MAX: usize = 50;

        let tail = self.key.chars().skip(self.key.chars().count().saturating_sub(LETTERS_MAX));
        let tail: String =
            tail.map(|letter| if letter == '/' || letter.is_control() { '_' } else { letter }).collect();
        let modified = jiff::Timestamp::from_millisecond(self.version.modified as i64).unwrap_or_default();
        let file = Node::file(&format!("{position:04}-{tail}"), modified, self.length, self.content);

        let parts = self.parts.as_ref().map(encode);
        let object = ObjectVersion { key: self.key, version: encode(&self.version), parts };
        Node { s3: Some(Box::new(object)), ..file }
    }

    fn of_node(node: Node) -> anyhow::Result<SavedVersion> {
        let ObjectVersion { key, version, parts } = *node.s3.context("a file of the backup is no version")?;
        let parts = parts.map(decode).transpose()?;
        Ok(SavedVersion { key, version: decode(version)?, parts, length: node.size, content: node.content })
    }
}

/// The chunks that one large object has in flight, beside the few that S3's store has.
fn chunks_of_one_object(repository: &Repository) -> usize {
    repository.connections().div_ceil(2)
}

/// Waits until the chunks of an object of this length fit into the memory. A small one needs no turn.
///
/// `chunks` has a permit for each of the store's connections.
async fn take_turn<'a>(
    repository: &Repository,
    chunks: &'a Semaphore,
    length: u64,
) -> anyhow::Result<Option<SemaphorePermit<'a>>> {
    if length <= crate::packer::SMALL_BYTES as u64 {
        return Ok(None);
    }

    let in_flight = length.div_ceil(CHUNK_BYTES).min(chunks_of_one_object(repository) as u64);
    Ok(Some(chunks.acquire_many(in_flight as u32).await?))
}
