//! The usage log: requests and bytes by owner, hour and bucket. It is an index like a bucket's.

use crate::error::{Error, Result};
use crate::index::{USAGE_LOG, nameless};
use crate::listing::Walk;
use crate::store::Store;
use crate::transaction::Transaction;
use cls::s3::table::UPLOADS as TABLE;
use cls::s3::{Change, Detail, Row, decode, encode};
use std::collections::BTreeMap;

const SEPARATOR: char = '\x01';

cls::s3_records! {
    /// Sums over requests.
    pub struct Traffic {
        /// Bytes of responses.
        sent: u64,
        /// Bytes of requests.
        received: u64,
        requests: u64,
        /// Those that succeeded.
        successes: u64,
    }
}

impl Traffic {
    /// Adds another's sums.
    pub fn add(&mut self, other: &Traffic) {
        self.sent += other.sent;
        self.received += other.received;
        self.requests += other.requests;
        self.successes += other.successes;
    }
}

/// The subject of a line of the usage log.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct UsageRecord {
    /// The bucket's owner; without a bucket, who has asked.
    pub owner: String,
    /// The second at which the hour began.
    pub hour: u64,
    /// Empty for none.
    pub bucket: String,
}

impl UsageRecord {
    fn name(&self) -> String {
        format!("{}{SEPARATOR}{:012}{SEPARATOR}{}", self.owner, self.hour, self.bucket)
    }

    fn parse(name: &str) -> Option<UsageRecord> {
        let (owner, rest) = name.split_once(SEPARATOR)?;
        let (hour, bucket) = rest.split_once(SEPARATOR)?;
        Some(UsageRecord { owner: owner.to_owned(), hour: hour.parse().ok()?, bucket: bucket.to_owned() })
    }
}

impl Store {
    /// Adds to a line, by category.
    pub async fn log_usage(&self, record: &UsageRecord, added: &BTreeMap<String, Traffic>) -> Result<()> {
        let log = nameless(USAGE_LOG);
        let name = record.name();
        loop {
            let mut transaction = Transaction::new(self, &log, &name);
            let key = transaction.key(TABLE, &[]);
            let old = transaction.get(key.clone(), Detail::Values).await?;
            let mut sums: BTreeMap<String, Traffic> =
                old.map(|row| decode(&row.value)).transpose()?.unwrap_or_default();
            added
                .iter()
                .for_each(|(category, traffic)| sums.entry(category.clone()).or_default().add(traffic));

            transaction.push(Change::Put(key, Row { value: encode(&sums), ..Row::default() }));
            if transaction.commit().await? {
                return Ok(());
            }
        }
    }

    /// The lines of an owner, or of all, that `wanted` takes.
    pub async fn usage_log(
        &self,
        owner: Option<&str>,
        wanted: &dyn Fn(&UsageRecord) -> bool,
    ) -> Result<Vec<(UsageRecord, BTreeMap<String, Traffic>)>> {
        let prefix = owner.map(|owner| format!("{owner}{SEPARATOR}")).unwrap_or_default().into();
        let mut walk = Walk { prefix, ..Walk::over(&[TABLE], Detail::Values) };
        let mut lines = Vec::new();
        while let Some(items) = walk.step(self, &nameless(USAGE_LOG), self.tuning.page_rows).await? {
            for item in items {
                let record = UsageRecord::parse(item.name()?).ok_or(Error::Damaged("The usage log"))?;
                if let Some(row) = item.row.filter(|_| wanted(&record)) {
                    lines.push((record, decode(&row.value)?));
                }
            }
        }

        Ok(lines)
    }

    /// Removes a line.
    pub async fn trim_usage(&self, record: &UsageRecord) -> Result<()> {
        let log = nameless(USAGE_LOG);
        loop {
            let mut transaction = Transaction::new(self, &log, &record.name());
            let key = transaction.key(TABLE, &[]);
            if transaction.get(key.clone(), Detail::Values).await?.is_none() {
                return Ok(());
            }

            transaction.push(Change::Remove(key));
            if transaction.commit().await? {
                return Ok(());
            }
        }
    }
}
