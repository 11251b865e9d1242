//! [`Writer`]: the bytes of an object or a part on their way into the cluster.

use crate::error::{Error, Result};
use crate::io::call;
use crate::lease::Lease;
use crate::planted::Bug;
use crate::records::{Bucket, REDUCED_REDUNDANCY, STANDARD};
use crate::store::Store;
use crate::version::{Blob, Content, Part};
use bytes::{Bytes, BytesMut};
use cls::s3::{Row, WRITER, encode};
use std::rc::Rc;
use types::{Errno, PoolId};

/// A lease names so many chunks at first, and twice as many whenever they are used up.
const CHUNKS_FIRST: u64 = 16;
/// Blobs that a copy asks to hold at once.
const HOLDS_AT_ONCE: usize = 16;

/// Content that is durable, and waits for its commit. Dropped, it becomes garbage.
pub struct UncommittedContent {
    pub(crate) content: Content,
    pub(crate) lease: Option<Lease>,
}

impl UncommittedContent {
    /// Content that lies in its index entry.
    pub fn inline(bytes: Bytes) -> UncommittedContent {
        UncommittedContent { content: Content::Inline(bytes), lease: None }
    }

    /// Whether it has gone to a data pool, which may have taken long.
    pub fn is_large(&self) -> bool {
        self.lease.is_some()
    }

    pub(crate) fn row(&self) -> Row {
        match &self.content {
            Content::Inline(bytes) => Row { payload: bytes.clone(), ..Row::default() },
            Content::Parts(parts) => Row { payload: encode(parts), holds_data: true, ..Row::default() },
        }
    }

    pub(crate) fn committed(mut self) {
        if let Some(lease) = &mut self.lease {
            lease.stamp = None;
        }
    }
}

/// Takes bytes, and holds at most a few chunks of them.
pub struct Writer {
    store: Store,
    lease: Lease,
    /// With the length that was sent so far.
    blob: Blob,
    expected: Option<u64>,
    buffer: BytesMut,
}

impl Writer {
    /// Adds bytes, and sends each chunk that they fill.
    pub async fn write(&mut self, mut bytes: &[u8]) -> Result<()> {
        let chunk_bytes = self.blob.chunk as usize;
        while self.buffer.len() + bytes.len() >= chunk_bytes {
            let (head, rest) = bytes.split_at(chunk_bytes - self.buffer.len());
            self.buffer.extend_from_slice(head);
            self.flush().await?;
            self.buffer.reserve(chunk_bytes);
            bytes = rest;
        }
        self.buffer.extend_from_slice(bytes);

        // A slow client may need longer for one chunk than the lease lasts.
        if self.lease.stamp.is_some() {
            self.lease.renew().await?;
        }
        Ok(())
    }

    /// Sends the buffer as the blob's next chunk. It does not wait until that is durable.
    async fn flush(&mut self) -> Result<()> {
        let index = self.blob.chunks();
        let bytes = std::mem::take(&mut self.buffer).freeze();
        self.blob.length += bytes.len() as u64;

        // The stored lease must name a chunk before it is written, or a crash would leave an orphan. Each
        // extension costs a commit, so the lease names more than is needed yet.
        let is_leased = self.lease.parts.first().is_some_and(|part| part.blob.length >= self.blob.length);
        if !is_leased {
            let doubled = (2 * self.blob.length).max(CHUNKS_FIRST * self.blob.chunk);
            let length = match self.expected {
                Some(expected) => expected.clamp(self.blob.length, doubled),
                None => doubled,
            };
            self.lease.parts = vec![Part { blob: Blob { length, ..self.blob }, ..Part::default() }];
            self.lease.save().await?;
        }

        self.lease.write(self.blob.object(index), |op| op.write_full(bytes), self.store.window()).await
    }

    /// Ends a whole object. If it is small, it will lie in its index entry.
    pub async fn finish(self, part: Part) -> Result<UncommittedContent> {
        let is_all_buffered = self.blob.length == 0;
        if is_all_buffered && self.buffer.len() <= self.store.tuning.inline_bytes {
            return Ok(UncommittedContent::inline(self.buffer.freeze()));
        }

        self.finish_part(part).await
    }

    /// Ends a part of an upload.
    pub async fn finish_part(mut self, part: Part) -> Result<UncommittedContent> {
        if !self.buffer.is_empty() {
            self.expected = Some(self.blob.length + self.buffer.len() as u64);
            self.flush().await?;
        }

        // No commit may name a chunk that is not durable.
        self.lease.drain(0).await?;

        let part = Part { blob: self.blob, holder: WRITER, ..part };
        Ok(UncommittedContent { content: Content::Parts(vec![part]), lease: Some(self.lease) })
    }
}

impl Store {
    /// The pool of a storage class.
    pub async fn data_pool(&self, class: &str) -> Result<i64> {
        let config = self.config().await?;
        let mut pool = config.classes.get(class);
        if pool.is_none() && class == REDUCED_REDUNDANCY && Box::pin(self.has_level_4()).await? {
            pool = config.classes.get(STANDARD);
        }
        pool.copied().ok_or_else(|| Error::NoSuchClass(class.to_owned()))
    }

    /// Begins the content of a name. `expected` only saves work.
    pub async fn writer(
        &self,
        bucket: &Rc<Bucket>,
        name: &str,
        class: &str,
        expected: Option<u64>,
    ) -> Result<Writer> {
        let pool = self.data_pool(class).await?;
        if self.io.is_full(self.pool) || self.io.is_full(PoolId(pool)) {
            return Err(Error::Full);
        }

        // The blob's id is random, so an upload never touches the data of the version that it replaces.
        let chunk = self.tuning.chunk_bytes as u64;
        let blob = Blob { pool, id: (self.io.draw(), self.io.draw()), length: 0, chunk };
        let buffer = BytesMut::with_capacity(expected.unwrap_or(0).min(chunk) as usize);
        Ok(Writer { store: self.clone(), lease: Lease::new(self, bucket, name), blob, expected, buffer })
    }

    /// Content for a name that shares the blobs of another object. `None` if one has too many holders.
    pub async fn share(
        &self,
        bucket: &Rc<Bucket>,
        name: &str,
        parts: &[Part],
    ) -> Result<Option<UncommittedContent>> {
        let mut lease = Lease::new(self, bucket, name);
        // An object may have one blob twice, so each part has a holder of its own.
        let holder = |at: u64| lease.id.wrapping_add(at).max(WRITER + 1);
        let parts: Vec<Part> =
            parts.iter().zip(0..).map(|(part, at)| Part { holder: holder(at), ..part.clone() }).collect();
        lease.parts.clone_from(&parts);
        lease.save().await?;

        let hold_all = async {
            for part in parts.iter().filter(|part| part.blob.length > 0 && !self.has(Bug::CopyHoldsNothing)) {
                lease.write(part.blob.object(0), |op| call(op, "hold", &part.holder), HOLDS_AT_ONCE).await?;
            }
            lease.drain(0).await
        };

        match hold_all.await {
            Ok(()) => Ok(Some(UncommittedContent { content: Content::Parts(parts), lease: Some(lease) })),
            Err(Error::Rados(Errno::EMLINK)) => Ok(None),
            Err(Error::Rados(Errno::ENOENT)) => Err(Error::DataGone),
            Err(e) => Err(e),
        }
    }
}
