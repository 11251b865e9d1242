//! [`Registry`]: the one object with all users, keys and buckets.
//!
//! Its version tells whether a cache is current. A request asks for that version first, and requests that
//! arrive together share the query. So each sees every change that was acknowledged before it began.

use crate::error::{Error, Result};
use crate::io::{Io, Pending, request, unless_absent, unless_canceled};
use crate::planted::Bug;
use bytes::Bytes;
use rados_core::op::{self, Cmp, Pairs};
use rados_core::pool::key_set;
use rados_core::{Answer, Object, Op};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use types::PoolId;

pub(crate) const OBJECT: &str = "registry";
const CACHED_MAX: usize = 20_000;
const PAGE: u64 = 256;
/// Two changes that draw the same receipt at the same time conflict, and one is repeated.
const RECEIPTS: u64 = 256;

/// The keys of records.
pub mod key {
    /// Of the [`crate::records::Config`].
    pub const CONFIG: &str = "config";

    /// Of a [`crate::records::User`].
    pub fn user(id: &str) -> String {
        format!("user {id}")
    }

    /// Of a [`crate::records::DeletedProject`].
    pub fn deleted_project(id: &str) -> String {
        format!("deleted-project {id}")
    }

    /// Of the id of the user with this access key.
    pub fn access(key: &str) -> String {
        format!("access {key}")
    }

    /// Of the [`crate::iam::Directory`] with this account number.
    pub fn iam(account: &str) -> String {
        format!("iam {account}")
    }

    /// Of the id of the user with this address.
    pub fn email(address: &str) -> String {
        format!("email {}", address.to_lowercase())
    }

    /// Of a [`crate::records::Bucket`].
    pub fn bucket(name: &str) -> String {
        format!("bucket {name}")
    }

    /// Of the time at which a user's bucket was made.
    pub fn owned(user: &str, bucket: &str) -> String {
        format!("owned {user}\0{bucket}")
    }

    /// Of the number of a user's buckets.
    pub fn count(user: &str) -> String {
        format!("count {user}")
    }

    pub(crate) fn receipt(number: u64) -> String {
        format!("receipt {number}")
    }

    pub(crate) const TOMBSTONES: &str = "tombstone ";

    pub(crate) fn tombstone(bucket: u64) -> String {
        format!("{TOMBSTONES}{bucket:016x}")
    }
}

fn parse<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    serde_json::from_slice(bytes).map_err(|_| Error::Damaged("A record of the registry"))
}

/// The registry, with a cache.
pub struct Registry {
    io: Rc<dyn Io>,
    pool: PoolId,
    bug: Option<Bug>,
    version: Cell<u64>,
    cache: RefCell<BTreeMap<String, Option<Rc<dyn Any>>>>,
    /// Who waits for the next query. `None` while none is under way.
    waiting: RefCell<Option<Vec<Pending>>>,
}

impl Registry {
    pub(crate) fn new(io: Rc<dyn Io>, pool: PoolId, bug: Option<Bug>) -> Rc<Registry> {
        Rc::new(Registry {
            io,
            pool,
            bug,
            version: 0.into(),
            cache: RefCell::default(),
            waiting: None.into(),
        })
    }

    fn submit(&self, op: Op) -> Pending {
        request(&*self.io, Object::new(self.pool, OBJECT), op)
    }

    /// Whether the cache is of this version, after dropping an older one.
    fn advance(&self, version: u64) -> bool {
        if version > self.version.get() {
            self.version.set(version);
            self.cache.take();
        }
        version == self.version.get()
    }

    /// After it, [`Registry::get`] sees all changes that were acknowledged before.
    pub async fn refresh(self: &Rc<Self>) -> Result<()> {
        let pending = Pending::default();
        let is_idle = self.waiting.borrow().is_none();
        self.waiting.borrow_mut().get_or_insert_default().push(pending.clone());
        if is_idle {
            self.io.start(Box::pin(self.clone().refresh_for_waiters()));
        }

        unless_absent(pending.await)?.map(drop).ok_or(Error::Unprepared)
    }

    async fn refresh_for_waiters(self: Rc<Self>) {
        while let Some(batch) = self.waiting.take().filter(|batch| !batch.is_empty()) {
            self.waiting.replace(Some(Vec::new()));
            let version =
                self.submit(Op::read().stat()).await.map(|answer| self.advance(answer.user_version));
            batch.iter().for_each(|pending| pending.resolve(version.map(|_| Answer::default())));
        }
    }

    /// A value, empty if there is none, and the registry's version.
    async fn read(&self, key: &str) -> Result<(Bytes, u64)> {
        let Some(answer) = unless_absent(self.submit(Op::read().omap_get_by_keys(&key_set([key]))).await)?
        else {
            return Ok(Default::default());
        };
        Ok((op::pairs(&answer.output(0))?.into_values().next().unwrap_or_default(), answer.user_version))
    }

    /// A record, as of the last [`Registry::refresh`] or later.
    pub async fn get<T: DeserializeOwned + 'static>(&self, key: &str) -> Result<Option<Rc<T>>> {
        if let Some(cached) = self.cache.borrow().get(key) {
            return Ok(cached.clone().and_then(|record| record.downcast().ok()));
        }

        let (bytes, version) = self.read(key).await?;
        let record = (!bytes.is_empty()).then(|| parse(&bytes).map(Rc::<T>::new)).transpose()?;
        if self.advance(version) {
            let mut cache = self.cache.borrow_mut();
            if cache.len() >= CACHED_MAX {
                cache.clear();
            }
            cache.insert(key.to_owned(), record.clone().map(|record| record as Rc<dyn Any>));
        }

        Ok(record)
    }

    /// At most `max` records whose keys are `prefix` and something behind `after`, by that something.
    pub async fn list<T: DeserializeOwned>(
        &self,
        prefix: &str,
        after: &str,
        max: usize,
    ) -> Result<Vec<(String, T)>> {
        let mut all = Vec::new();
        let mut after = Bytes::from(format!("{prefix}{after}"));
        while all.len() < max {
            let op = Op::read().omap_get(&after, prefix.as_bytes(), PAGE.min((max - all.len()) as u64));
            let answer = unless_absent(self.submit(op).await)?.ok_or(Error::Unprepared)?;
            let (page, has_more) = op::omap_pairs(&answer.output(0))?;
            for (key, value) in page {
                let rest = String::from_utf8_lossy(key.get(prefix.len()..).unwrap_or_default());
                all.push((rest.into_owned(), parse(&value)?));
                after = key;
            }

            if !has_more {
                break;
            }
        }

        Ok(all)
    }

    /// Runs `change` until no record that it has read has changed meanwhile, and stores what it has written.
    pub async fn update<T, E: From<Error>>(
        &self,
        mut change: impl AsyncFnMut(&mut Update<'_>) -> Result<T, E>,
    ) -> Result<T, E> {
        loop {
            let mut update = Update { registry: self, read: BTreeMap::new(), written: BTreeMap::new() };
            let result = change(&mut update).await?;
            if update.commit().await? {
                return Ok(result);
            }
        }
    }
}

/// One atomic change of the registry.
pub struct Update<'a> {
    registry: &'a Registry,
    /// An absent record is empty.
    read: BTreeMap<String, Bytes>,
    written: BTreeMap<String, Bytes>,
}

impl Update<'_> {
    /// A record, past the cache.
    pub async fn get<T: DeserializeOwned>(&mut self, key: &str) -> Result<Option<T>> {
        if !self.read.contains_key(key) {
            self.read.insert(key.to_owned(), self.registry.read(key).await?.0);
        }
        let bytes = self.written.get(key).unwrap_or(&self.read[key]);
        (!bytes.is_empty()).then(|| parse(bytes)).transpose()
    }

    /// Sets a record.
    pub fn put(&mut self, key: &str, record: &impl Serialize) {
        self.written.insert(key.to_owned(), serde_json::to_vec(record).expect("keys are text").into());
    }

    /// Removes a record.
    pub fn remove(&mut self, key: &str) {
        self.written.insert(key.to_owned(), Bytes::new());
    }

    async fn commit(mut self) -> Result<bool> {
        // Each write empties the caches of all gateways.
        self.written.retain(|key, value| self.read.get(key) != Some(value));
        if self.written.is_empty() {
            return Ok(true);
        }

        // Records can return to what was read, and a resend would then bring back a deleted bucket or key. So
        // each change also replaces a random number, which never returns.
        let registry = self.registry;
        let key = key::receipt(registry.io.draw() % RECEIPTS);
        let receipt = registry.io.draw();
        self.get::<u64>(&key).await?;
        if !cfg!(feature = "planted") || registry.bug != Some(Bug::NoReceipt) {
            self.put(&key, &receipt);
        }

        let guard = |op: Op, (key, value): (&String, &Bytes)| op.cmp_omap(key.as_bytes(), Cmp::Eq, value);
        let guarded = self.read.iter().fold(Op::write().create(false), guard);
        let (removed, set): (Pairs, Pairs) = self
            .written
            .into_iter()
            .map(|(key, value)| (key.into(), value))
            .partition(|pair| pair.1.is_empty());
        let op = guarded.omap_set(&set).omap_remove(&removed.into_keys().collect());

        let resends = registry.io.resend_count();
        let is_stored = unless_canceled(registry.submit(op).await)?;
        if is_stored || registry.io.resend_count() == resends {
            return Ok(is_stored);
        }

        // The resend may have been refused because of the first run.
        let (found, _) = registry.read(&key).await?;
        if found == self.read[&key] {
            Ok(false)
        } else if parse::<u64>(&found)? == receipt {
            Ok(true)
        } else {
            Err(Error::InDoubt)
        }
    }
}
