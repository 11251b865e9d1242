//! [`Lease`]: the row that names blobs from before their first byte until their commit.
//!
//! The commit removes it, and needs it to be there. After its time anybody may turn it into garbage. Writes
//! under it carry that time, and OSDs refuse them later. So no crash and no delay leaves an orphan.

use crate::error::{Error, Result};
use crate::io::call;
use crate::planted::Bug;
use crate::records::Bucket;
use crate::store::{Store, Transfer};
use crate::transaction::Transaction;
use crate::version::Part;
use bytes::Bytes;
use cls::s3::{Change, Row, encode, table};
use rados_core::{Object, Op};
use std::collections::VecDeque;
use std::rc::Rc;
use types::Errno;

/// The value of a lease's row. That of garbage is empty.
pub(crate) const LEASE: Bytes = Bytes::from_static(b"lease");

/// Dropped before its commit, it becomes garbage.
pub(crate) struct Lease {
    store: Store,
    bucket: Rc<Bucket>,
    name: String,
    pub id: u64,
    pub parts: Vec<Part>,
    /// Of its row, while there is one.
    pub stamp: Option<u64>,
    /// By the OSDs' clock.
    expires: u64,
    /// When its term began, by this gateway's clock.
    saved: u64,
    writes: VecDeque<Transfer>,
}

impl Lease {
    pub fn new(store: &Store, bucket: &Rc<Bucket>, name: &str) -> Lease {
        Lease {
            store: store.clone(),
            bucket: bucket.clone(),
            name: name.to_owned(),
            id: store.io.draw().max(cls::s3::WRITER + 1),
            parts: Vec::new(),
            stamp: None,
            expires: 0,
            saved: 0,
            writes: VecDeque::new(),
        }
    }

    /// Makes a transaction depend on the row, and take it away.
    pub fn redeem(&self, transaction: &mut Transaction<'_>) {
        let key = transaction.key(table::TASKS, &[self.id]);
        transaction.expect(key.clone(), 1, Some(self.stamp.into_iter().collect()));
        transaction.push(Change::Forget(key));
    }

    /// Stores the lease's parts, with a new time of expiry.
    pub async fn save(&mut self) -> Result<()> {
        let mut transaction = Transaction::new(&self.store, &self.bucket, &self.name);
        let saved = self.store.seconds();
        let expires = self.store.recent_osd_seconds().await + self.store.tuning.lease;
        let stamp = transaction.commit.stamp;
        let payload = encode(&self.parts);
        let row =
            Row { id: self.id, time: expires, holds_data: true, value: LEASE, payload, ..Row::default() };

        // The new row replaces exactly the old one. If a sweep has made garbage of that, the commit fails.
        self.redeem(&mut transaction);
        transaction.push(Change::Put(transaction.key(table::TASKS, &[self.id]), row));
        transaction.commit.adds = true;
        let resends = self.store.io.resend_count();
        if !transaction.commit().await? {
            return Err(Error::LeaseExpired);
        }

        // The first commit expects no row, so its resend can bring back a lease that was collected meanwhile.
        // A slow collector would then remove what is written under it.
        let is_first = self.stamp.replace(stamp).is_none();
        let may_be_revived =
            is_first && self.store.io.resend_count() != resends && !self.store.has(Bug::RevivedLease);
        if may_be_revived && self.store.osd_seconds().await > expires {
            return Err(Error::LeaseExpired);
        }

        self.expires = expires;
        self.saved = saved;
        Ok(())
    }

    pub async fn renew(&mut self) -> Result<()> {
        let is_due = self.saved.abs_diff(self.store.seconds()) >= self.store.tuning.lease / 2;
        if is_due { self.save().await } else { Ok(()) }
    }

    /// Sends a write that may happen only while the lease lasts.
    pub async fn write(&mut self, object: Object, add: impl FnOnce(Op) -> Op, window: usize) -> Result<()> {
        self.drain(window - 1).await?;
        self.renew().await?;

        // The OSD checks the deadline, since the write may be delayed for any time after it has left us.
        let deadline = if self.store.has(Bug::NoDeadline) { u64::MAX } else { self.expires };
        let guarded = call(Op::write(), "before", &deadline);
        self.writes.push_back(self.store.transfer(object, add(guarded)));
        Ok(())
    }

    /// Waits until at most so many writes are in flight.
    pub async fn drain(&mut self, left: usize) -> Result<()> {
        while self.writes.len() > left {
            // The write stays in the queue meanwhile. If the request is dropped here, `drop` waits for it.
            let result = self.writes[0].pending.clone().await;
            self.writes.pop_front();

            match result {
                Ok(_) => {}
                Err(Errno::ETIMEDOUT) => return Err(Error::LeaseExpired),
                Err(errno) => return Err(errno.into()),
            }
        }

        Ok(())
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        let Some(stamp) = self.stamp else { return };
        let store = self.store.clone();
        let bucket = self.bucket.clone();

        let id = self.id;
        let name = std::mem::take(&mut self.name);
        let writes = std::mem::take(&mut self.writes);
        self.store.io.start(Box::pin(async move {
            // A write that came after the collection would stay.
            for write in writes {
                _ = write.pending.clone().await;
            }
            // If this fails, the lease runs out.
            _ = store.end_lease(&bucket, &name, id, stamp).await;
        }));
    }
}

impl Store {
    /// Turns a lease into garbage, unless it has changed.
    pub(crate) async fn end_lease(&self, bucket: &Bucket, name: &str, id: u64, stamp: u64) -> Result<bool> {
        let mut transaction = Transaction::new(self, bucket, name);
        let key = transaction.key(table::TASKS, &[id]);
        transaction.expect(key.clone(), 1, Some(vec![stamp]));
        transaction.push(Change::Remove(key));
        transaction.commit().await
    }
}
