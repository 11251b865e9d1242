//! [`Download`]: a range of an object, decrypted, piece by piece.

use crate::crypto::{BLOCK, Cipher, DataKey, TAG};
use crate::error::{Error, Result};
use crate::request::Body;
use crate::throttle::Permit;
use bytes::{Buf, Bytes, BytesMut};
use s3_store::records::Bucket;
use s3_store::{Content, LocalFuture, Object, Reader, Store};
use std::collections::VecDeque;
use std::ops::Range;
use std::rc::Rc;

/// What is wanted of one encrypted part.
struct Span {
    salt: Bytes,
    first_block: u64,
    cipher: Option<Cipher>,
    /// Stored bytes that are still to come.
    stored: u64,
    /// Of the next block's bytes, and all that follow.
    wanted: Range<u64>,
}

/// A range of an object, decrypted, piece by piece.
pub struct Download {
    length: u64,
    reader: Reader,
    /// Stored bytes that have come.
    input: Bytes,
    key: Option<DataKey>,
    spans: VecDeque<Span>,
    /// It was read ahead.
    first: Option<Bytes>,
    /// Of a large object. They are read in place of its manifest.
    segments: Option<Box<dyn Body>>,
    pub(crate) permit: Option<Permit>,
}

impl Download {
    pub(crate) fn new(
        store: &Store,
        bucket: &Rc<Bucket>,
        name: &str,
        object: &Object,
        range: Range<u64>,
        key: Option<DataKey>,
    ) -> Download {
        let mut spans = VecDeque::new();
        let mut stored_range = |wanted: Range<u64>, salt: &Bytes, stored_length: u64| {
            if key.is_none() || wanted.is_empty() {
                return wanted.start.min(stored_length)..wanted.end.min(stored_length);
            }

            let first_block = wanted.start / BLOCK;
            let end = wanted.end.div_ceil(BLOCK);
            let stored =
                (first_block * (BLOCK + TAG)).min(stored_length)..(end * (BLOCK + TAG)).min(stored_length);
            let wanted = wanted.start - first_block * BLOCK..wanted.end - first_block * BLOCK;
            spans.push_back(Span {
                salt: salt.clone(),
                first_block,
                cipher: None,
                stored: stored.end - stored.start,
                wanted,
            });
            stored
        };

        let mut input = Bytes::new();
        let mut blobs = Vec::new();
        let mut start = 0;
        match &object.content {
            Content::Inline(bytes) => {
                let stored = stored_range(range.clone(), &Bytes::new(), bytes.len() as u64);
                input = bytes.slice(stored.start as usize..stored.end as usize);
            }
            Content::Parts(parts) => {
                for part in parts {
                    let inside = |at: u64| at.saturating_sub(start).min(part.size);
                    blobs.push((
                        part.blob.clone(),
                        stored_range(inside(range.start)..inside(range.end), &part.salt, part.blob.length),
                    ));
                    start += part.size;
                }
            }
        }

        let reader = store.reader(bucket, name, &object.version, blobs);
        Download {
            length: range.end - range.start,
            reader,
            input,
            key,
            spans,
            first: None,
            segments: None,
            permit: None,
        }
    }

    pub(crate) fn with_segments(self, length: u64, segments: Box<dyn Body>) -> Download {
        Download { length, segments: Some(segments), ..self }
    }

    /// Its bytes in all.
    pub fn length(&self) -> u64 {
        self.length
    }

    /// Reads the first piece, so that a failure can still have its status. Gives it if it is all.
    pub(crate) async fn begin(&mut self) -> Result<Option<Bytes>> {
        let first = self.piece().await?.unwrap_or_default();
        if first.len() as u64 == self.length {
            return Ok(Some(first));
        }
        self.first = Some(first);
        Ok(None)
    }

    async fn piece(&mut self) -> Result<Option<Bytes>> {
        let ready = self.first.take().or_else(|| self.key.is_none().then(|| std::mem::take(&mut self.input)));
        if let Some(ready) = ready.filter(|bytes| !bytes.is_empty()) {
            return Ok(Some(ready));
        }
        if let Some(segments) = &mut self.segments {
            return segments.next().await;
        }
        let (Some(key), Some(span)) = (&self.key, self.spans.front_mut()) else {
            return Ok(self.reader.next().await?);
        };

        let length = span.stored.min(BLOCK + TAG) as usize;
        let mut block = BytesMut::with_capacity(length);
        while block.len() < length {
            if self.input.is_empty() {
                self.input = self.reader.next().await?.ok_or_else(Error::incomplete)?;
            }
            block.extend_from_slice(&self.input.split_to(self.input.len().min(length - block.len())));
        }

        let mut plain =
            span.cipher.get_or_insert_with(|| key.cipher(&span.salt, span.first_block)).open(block)?;
        plain.truncate(span.wanted.end.min(BLOCK) as usize);
        plain.advance((span.wanted.start as usize).min(plain.len()));
        (span.stored, span.wanted) = (span.stored - length as u64, 0..span.wanted.end.saturating_sub(BLOCK));
        if span.stored == 0 {
            self.spans.pop_front();
        }

        Ok(Some(plain))
    }
}

impl Body for Download {
    fn next(&mut self) -> LocalFuture<'_, Result<Option<Bytes>>> {
        Box::pin(self.piece())
    }
}
