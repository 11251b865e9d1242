//! [`Reader`]: the bytes of blobs, chunk by chunk.

use crate::error::{Error, Result};
use crate::io::unless_absent;
use crate::lease::LEASE;
use crate::records::Bucket;
use crate::store::{Store, Transfer};
use crate::transaction::Transaction;
use crate::version::{Blob, Version};
use bytes::Bytes;
use cls::s3::{Change, Row, table};
use rados_core::Op;
use std::collections::VecDeque;
use std::ops::Range;
use std::rc::{Rc, Weak};

/// Reads ahead a little. While it lives, its version's data stays, even if that is deleted.
pub struct Reader {
    store: Store,
    spans: VecDeque<(Blob, Range<u64>)>,
    reads: VecDeque<(Transfer, u64)>,
    _alive: Rc<()>,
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

        let Some((read, length)) = self.reads.pop_front() else { return Ok(None) };
        let bytes = unless_absent(read.pending.clone().await)?.ok_or(Error::DataGone)?.output(0);
        if bytes.len() as u64 == length { Ok(Some(bytes)) } else { Err(Error::Damaged("A chunk")) }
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
        let alive = Rc::new(());
        let needs_one_read = spans.len() <= 1 && spans.iter().all(|(blob, range)| range.end <= blob.chunk);
        if !needs_one_read {
            let pin = self.clone().pin(bucket.clone(), name.to_owned(), version.id, Rc::downgrade(&alive));
            self.io.start(Box::pin(pin));
        }

        Reader { store: self.clone(), spans, reads: VecDeque::new(), _alive: alive }
    }

    /// Keeps a lease behind the key that the version has as garbage, once a read lasts. If that fails, the
    /// read may break off, but it never gives other bytes.
    async fn pin(self, bucket: Rc<Bucket>, name: String, version: u64, reader: Weak<()>) {
        let id = self.io.draw();
        let mut is_stored = false;
        loop {
            self.pause(self.tuning.grace / 3).await;
            let is_reading = reader.strong_count() > 0;
            if is_reading || is_stored {
                let mut transaction = Transaction::new(&self, &bucket, &name);
                let key = transaction.key(table::TASKS, &[version, id]);
                let row = Row { time: self.seconds() + self.tuning.grace, value: LEASE, ..Row::default() };
                transaction.push(if is_reading { Change::Put(key, row) } else { Change::Remove(key) });
                transaction.commit.adds = is_reading;
                is_stored |= transaction.commit().await.is_ok();
            }

            if !is_reading {
                return;
            }
        }
    }
}
