//! [`Reader`]: the bytes of blobs, chunk by chunk.

use crate::error::{Error, Result};
use crate::io::unless_absent;
use crate::pin::Pin;
use crate::planted::Bug;
use crate::records::Bucket;
use crate::store::{Store, Transfer};
use crate::version::{Blob, Version};
use bytes::Bytes;
use rados_core::Op;
use std::collections::VecDeque;
use std::ops::Range;
use std::rc::Rc;

/// Reads ahead a little. Once it has given its first bytes, it gives the rest even if its version is deleted.
pub struct Reader {
    store: Store,
    spans: VecDeque<(Blob, Range<u64>)>,
    reads: VecDeque<(Transfer, u64)>,
    /// `None` if there is nothing to read.
    pin: Option<Pin>,
    has_begun: bool,
}

impl Reader {
    /// The next bytes; `None` at the end. They never reach across two spans.
    pub async fn next(&mut self) -> Result<Option<Bytes>> {
        while self.reads.len() < self.store.window()
            && let Some((blob, range)) = self.spans.pop_front()
        {
            let chunk = range.start / blob.chunk;
            let offset = range.start % blob.chunk;
            let length = (range.end - range.start).min(blob.chunk - offset);
            self.reads.push_back((
                self.store.transfer(blob.object(chunk), Op::read().read_at(offset, length)),
                length,
            ));

            if range.start + length < range.end {
                self.spans.push_front((blob, range.start + length..range.end));
            }
        }

        if !self.has_begun && !self.store.has(Bug::NoPin) {
            self.secure_rest().await?;
            self.has_begun = true;
        }

        let Some((read, length)) = self.reads.pop_front() else { return Ok(None) };
        let bytes = unless_absent(read.pending.clone().await)?.ok_or(Error::DataGone)?.output(0);
        if bytes.len() as u64 != length {
            return Err(Error::Damaged("A chunk"));
        }

        if let Some(pin) = &mut self.pin {
            if !self.spans.is_empty() || !self.reads.is_empty() {
                pin.renew().await;
            } else if let Some(removal) = pin.release() {
                // A command may end right after its last read.
                removal.await;
            }
        }
        Ok(Some(bytes))
    }

    /// Pins the version. A short read saves those writes: it waits for all its chunks instead.
    async fn secure_rest(&mut self) -> Result<()> {
        if let Some(pin) = self.pin.as_mut().filter(|_| !self.spans.is_empty()) {
            return Box::pin(pin.acquire()).await;
        }

        for (read, _) in self.reads.iter().skip(1) {
            let result = read.pending.clone().await;
            read.pending.resolve(result.clone());
            unless_absent(result)?.ok_or(Error::DataGone)?;
        }
        Ok(())
    }
}

impl Store {
    /// Reads ranges of a version's blobs, in order.
    pub fn reader(
        &self,
        bucket: &Rc<Bucket>,
        name: &str,
        version: &Version,
        spans: Vec<(Blob, Range<u64>)>,
    ) -> Reader {
        let spans: VecDeque<_> =
            spans.into_iter().filter(|(blob, range)| !range.is_empty() && blob.chunk > 0).collect();
        let pin = (!spans.is_empty()).then(|| Pin::new(self, bucket, name, version));
        Reader { store: self.clone(), spans, reads: VecDeque::new(), pin, has_begun: false }
    }
}
