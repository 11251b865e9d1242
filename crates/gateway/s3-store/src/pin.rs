//! [`Pin`]: a reader's lease, which keeps a version's data after the version is replaced or deleted.
//!
//! Its row lies right behind the key that the version has as garbage, so a collector reads both at once.

use crate::error::{Error, Result};
use crate::io::LocalFuture;
use crate::lease::LEASE;
use crate::objects::History;
use crate::records::Bucket;
use crate::store::Store;
use crate::transaction::{Probe, Transaction};
use crate::version::{Version, VersionId};
use cls::s3::table::TASKS;
use cls::s3::{Change, Detail, Row};
use std::rc::Rc;

/// A pin is renewed so many times within its term.
const RENEWALS: u64 = 20;

pub(crate) struct Pin {
    store: Store,
    bucket: Rc<Bucket>,
    name: String,
    version: VersionId,
    /// Ends the key of the version's garbage.
    garbage_id: u64,
    id: u64,
    /// The second at which its row was last sent, by this gateway's clock.
    saved: Option<u64>,
}

impl Pin {
    /// Nothing is stored yet.
    pub fn new(store: &Store, bucket: &Rc<Bucket>, name: &str, version: &Version) -> Pin {
        Pin {
            store: store.clone(),
            bucket: bucket.clone(),
            name: name.to_owned(),
            version: version.version_id(),
            garbage_id: version.id,
            id: store.io.draw(),
            saved: None,
        }
    }

    /// Stores the pin. Fails if a collector may be at work on the data already.
    pub async fn acquire(&mut self) -> Result<()> {
        match self.save().await {
            Ok(()) if self.is_in_time().await? => Ok(()),
            Ok(()) | Err(Error::NoSuchBucket) => Err(Error::DataGone),
            // A full pool must still be read. Such a read may break off, but it never gives other bytes.
            Err(_) => Ok(()),
        }
    }

    /// Prolongs a stored pin when that is due.
    pub async fn renew(&mut self) {
        let period = self.store.tuning.pin / RENEWALS;
        if self.saved.is_some_and(|saved| saved.abs_diff(self.store.seconds()) >= period) {
            // After a failure, most of the term is left for the next attempts.
            _ = Box::pin(self.save()).await;
        }
    }

    /// The work that removes the row, if there is one. Should that fail, the pin runs out.
    pub fn release(&mut self) -> Option<LocalFuture<'static, ()>> {
        self.saved.take()?;
        let store = self.store.clone();
        let bucket = self.bucket.clone();
        let name = self.name.clone();
        let suffix = [self.garbage_id, self.id];

        Some(Box::pin(async move {
            let mut transaction = Transaction::new(&store, &bucket, &name);
            transaction.push(Change::Remove(transaction.key(TASKS, &suffix)));
            _ = transaction.commit().await;
        }))
    }

    async fn save(&mut self) -> Result<()> {
        let is_new = self.saved.replace(self.store.seconds()).is_none();
        let time = self.store.recent_osd_seconds().await + self.store.tuning.pin;

        let mut transaction = Transaction::new(&self.store, &self.bucket, &self.name);
        let key = transaction.key(TASKS, &[self.garbage_id, self.id]);
        transaction.push(Change::Put(key, Row { time, value: LEASE, ..Row::default() }));
        transaction.commit.adds = is_new;
        transaction.commit().await.map(drop)
    }

    /// Whether the version is still there, or its garbage too young for a collector that missed the pin.
    async fn is_in_time(&self) -> Result<bool> {
        let mut transaction = Transaction::new(&self.store, &self.bucket, &self.name);
        let probe = Probe(transaction.key(TASKS, &[self.garbage_id]), 1, Detail::Values);
        let (history, tasks) =
            History::read(&mut transaction, Some(self.version), Detail::Values, vec![probe]).await?;
        if history.named().is_some_and(|version| version.id == self.garbage_id) {
            return Ok(true);
        }

        match tasks.iter().flatten().find(|(_, row)| row.value.is_empty()) {
            Some((_, garbage)) => Ok(self.store.osd_seconds().await < garbage.time + self.store.tuning.grace),
            None => Ok(false),
        }
    }
}

impl Drop for Pin {
    fn drop(&mut self) {
        if let Some(removal) = self.release() {
            self.store.io.start(removal);
        }
    }
}
