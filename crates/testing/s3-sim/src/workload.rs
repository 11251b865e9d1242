//! What the clients do, and what they record.

use crate::history::{Event, Operation, Outcome, Version as Modelled};
use crate::notifications::{Received, Receiver};
use crate::world::{SECOND, World};
use s3_store::notify::Notification;
use s3_store::records::{Bucket, STANDARD};
use s3_store::{
    Attributes, Condition, Content, DAY_MS, Deletion, Error, Object, Owner, Part, Query, Retention, Store,
    UncommittedContent, Version, VersionId,
};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

/// The first never has versions. The second gets them on the way, and suspends them at times.
pub const BUCKETS: [&str; 2] = ["plain", "versions"];
/// It is made and deleted again and again.
pub const BRIEF: &str = "brief";
pub const USER: &str = "user";
pub const NAMES: [&str; 14] =
    ["a", "a\x01", "a/1", "a/2", "a/b/1", "a0", "b", "c/1", "c/2", "c/3", "d", "e/1", "é", "é/1"];
pub const LOCK_DAYS: u64 = 10;

/// A bucket and a name.
pub type ObjectKey = (&'static str, &'static str);

#[derive(Default)]
pub struct Records {
    pub histories: RefCell<BTreeMap<ObjectKey, Vec<Event>>>,
    /// Acknowledged versions that have an id, with their tokens, and whether they are locked.
    pub versions: RefCell<BTreeMap<(ObjectKey, VersionId), (u64, bool)>>,
    /// Those that somebody has tried to remove.
    targeted: RefCell<BTreeSet<u64>>,
    /// The ids of buckets whose deletion was acknowledged.
    deleted_buckets: RefCell<BTreeSet<u64>>,
    pub counts: RefCell<BTreeMap<&'static str, u64>>,
    pub operations_left: Cell<u64>,
    /// Of each bucket.
    pub notifications: RefCell<Vec<Notification>>,
    pub received: Received,
}

impl Records {
    pub fn count(&self, what: &'static str) {
        *self.counts.borrow_mut().entry(what).or_default() += 1;
    }
}

/// An object's bytes follow from a number in its entity tag, behind its token.
fn bytes(seed: u64, size: u64) -> Vec<u8> {
    let mut bytes = vec![0; size as usize];
    rng::Rng::new(seed).fill(&mut bytes);
    bytes
}

/// A marker has its token as its owner.
pub fn token(version: &Version) -> u64 {
    let text = if version.is_marker { &version.attributes.owner.id } else { &version.attributes.owner.name };
    text.parse().expect("a token")
}

#[derive(Clone)]
pub struct Client {
    pub world: Rc<World>,
    pub store: Store,
    pub records: Rc<Records>,
}

impl Client {
    fn pick<T: Copy>(&self, of: &[T]) -> T {
        of[self.world.below(of.len() as u64) as usize]
    }

    pub async fn bucket(&self, name: &str) -> Result<Rc<Bucket>, Error> {
        self.store.registry.refresh().await?;
        self.store.bucket(name).await
    }

    pub async fn create_bucket(&self, name: &str) -> Result<(), Error> {
        let notifications = self.records.notifications.borrow().clone();
        let bucket = Bucket { name: name.into(), owner: USER.into(), notifications, ..Bucket::default() };
        self.store.create_bucket(bucket).await.map(drop)
    }

    /// Lets a gateway deliver to the run's webhook.
    pub fn start_delivery(&self, gateway: &Store) {
        let received = self.records.received.clone();
        gateway.start_delivery(Box::new(Receiver {
            world: self.world.clone(),
            io: gateway.io.clone(),
            received,
        }));
    }

    /// Records an operation around its work.
    async fn record(
        &self,
        key: ObjectKey,
        operation: Operation,
        work: impl Future<Output = Result<Outcome, Error>>,
    ) {
        let at = {
            let mut histories = self.records.histories.borrow_mut();
            let history = histories.entry(key).or_default();
            history.push(Event { operation, began: self.world.tick(), end: None });
            history.len() - 1
        };

        let outcome = work.await;
        let mut histories = self.records.histories.borrow_mut();
        let event = &mut histories.get_mut(&key).expect("it was begun")[at];
        match outcome {
            Ok(outcome) => event.end = Some((self.world.tick(), outcome)),
            Err(Error::InDoubt) => self.records.count("in doubt"),
            // It has had no effect.
            Err(Error::LeaseExpired) => event.began = u64::MAX,
            Err(e) => panic!("{key:?}: {e}"),
        }
    }

    pub fn observe(&self, key: ObjectKey, operation: Operation, began: u64, outcome: Outcome) {
        let event = Event { operation, began, end: Some((self.world.tick(), outcome)) };
        self.records.histories.borrow_mut().entry(key).or_default().push(event);
    }

    fn seconds_since(&self, began: u64) -> u64 {
        (self.world.now() - began).div_ceil(SECOND)
    }

    /// `None` if the data is gone. That may be only if the version is, and if the read was slow to begin or
    /// has outlasted its pin.
    async fn download(
        &self,
        bucket: &Rc<Bucket>,
        name: &str,
        version: &Version,
        parts: &[Part],
    ) -> Option<Vec<u8>> {
        let began = self.world.now();
        let spans = parts.iter().map(|part| (part.blob.clone(), 0..part.blob.length)).collect();
        let mut reader = self.store.reader(bucket, name, version, spans);
        let mut is_slow = self.world.has_faults.get() && self.world.below(2) == 0;

        let mut read = Vec::new();
        let error = loop {
            match reader.next().await {
                Ok(Some(piece)) => read.extend(piece),
                Ok(None) => return Some(read),
                Err(error) => break error,
            }
            if std::mem::take(&mut is_slow) {
                self.store.io.pause(Duration::from_nanos(self.world.below(20 * SECOND))).await;
            }
        };

        let seconds = self.seconds_since(began);
        assert_eq!(error, Error::DataGone, "{name}");
        assert!(
            read.is_empty() || seconds >= self.store.tuning.pin,
            "a download breaks off after {seconds} s"
        );

        let now = self.store.get(bucket, name, Some(version.version_id())).await;
        assert!(!now.is_ok_and(|now| now.version.id == version.id), "{name} has lost its data");
        self.records.count("downloads whose data was gone");
        None
    }

    /// Compares an object's bytes.
    pub async fn verify(&self, bucket: &Rc<Bucket>, name: &str, object: &Object) -> Result<(), Error> {
        let read = match &object.content {
            Content::Inline(inline) => Some(inline.to_vec()),
            Content::Parts(parts) => self.download(bucket, name, &object.version, parts).await,
        };
        let Some(read) = read else { return Ok(()) };

        let seed = object.version.etag.split('-').next_back().and_then(|seed| seed.parse().ok()).unwrap_or(0);
        assert!(read == bytes(seed, object.version.size), "{name} has other bytes");
        Ok(())
    }

    async fn get(&self, key: ObjectKey, bucket: &Rc<Bucket>) -> Result<Option<Object>, Error> {
        let began = self.world.tick();
        let object = match self.store.get(bucket, key.1, None).await {
            Err(Error::NoSuchKey) => None,
            found => Some(found?).filter(|object| !object.version.is_marker),
        };

        self.observe(
            key,
            Operation::Get,
            began,
            Outcome::Current(object.as_ref().map(|object| token(&object.version))),
        );
        Ok(object)
    }

    async fn stage(
        &self,
        bucket: &Rc<Bucket>,
        name: &str,
        data: &[u8],
        number: Option<u32>,
    ) -> Result<UncommittedContent, Error> {
        let expected = (self.world.below(2) == 0).then_some(data.len() as u64);
        let mut writer = self.store.writer(bucket, name, STANDARD, expected).await?;
        for piece in data.chunks(1 + self.world.below(data.len() as u64 + 1) as usize) {
            writer.write(piece).await?;
        }

        let part = Part { number: number.unwrap_or(1), size: data.len() as u64, ..Part::default() };
        if number.is_some() { writer.finish_part(part).await } else { writer.finish(part).await }
    }

    fn size(&self) -> u64 {
        let tuning = &self.store.tuning;
        let chunks = if tuning.chunk_bytes < 100 { self.pick(&[1, 3, 3, 40]) } else { 3 };
        self.world.below(1 + self.pick(&[tuning.inline_bytes, tuning.chunk_bytes * chunks]) as u64)
    }

    /// Writes a name by one PUT, in parts, or as a copy.
    async fn put(&self, key: ObjectKey, bucket: &Rc<Bucket>) -> Result<(), Error> {
        let own = self.world.tick();
        let name = key.1;
        let is_locked = bucket.versioning.is_some() && self.world.below(5) == 0;
        let retention = is_locked
            .then(|| Retention { is_compliance: true, until: self.store.now() + LOCK_DAYS * DAY_MS });
        let attributes = Attributes {
            owner: Owner { id: String::new(), name: own.to_string() },
            retention,
            ..Attributes::default()
        };

        let mut new_version =
            Version { size: self.size(), etag: format!("{own}-{own}"), attributes, ..Version::default() };
        let mut condition = Condition::default();
        let mut expected = None;
        if self.world.below(4) == 0 {
            let current = self.get(key, bucket).await?.map(|object| object.version);
            expected = Some(current.as_ref().map(token));
            (condition.differs, condition.matches) =
                (current.is_none().then(|| vec!["*".into()]), current.map(|current| vec![current.etag]));
        }

        let data = bytes(own, new_version.size);
        let mut upload = None;
        let mut pending = None;
        match self.world.below(5) {
            0 => {
                let id = self
                    .store
                    .create_upload(bucket, name, Owner::default(), Attributes::default())
                    .await?
                    .upload_id();
                let (first, second) = data.split_at(data.len() / 2);

                // The first is replaced, and the last is left out.
                for (number, part) in [(1, second), (2, second), (1, first), (3, first)] {
                    self.store
                        .put_part(bucket, name, id, self.stage(bucket, name, part, Some(number)).await?)
                        .await?;
                }

                match self.world.below(6) {
                    0 => return self.store.abort_upload(bucket, name, id).await,
                    1 => return Ok(()),
                    _ => upload = Some(id),
                }
            }
            1 => {
                let from = (self.pick(&BUCKETS), self.pick(&NAMES));
                let Some(source) = self.get(from, &self.bucket(from.0).await?).await? else { return Ok(()) };
                let seed = source.version.etag.split('-').next_back().unwrap_or_default();
                (new_version.etag, new_version.size) = (format!("{own}-{seed}"), source.version.size);
                pending = match source.content {
                    Content::Inline(bytes) => Some(UncommittedContent::inline(bytes)),
                    Content::Parts(parts) => self
                        .store
                        .share(bucket, name, &parts)
                        .await
                        .inspect(|_| self.records.count("copies"))?,
                };
            }
            _ => pending = Some(self.stage(bucket, name, &data, None).await?),
        }

        let modelled =
            Modelled { token: own, is_marker: false, is_null: bucket.versioning != Some(true), is_locked };
        let assemble = |_, parts: &mut Vec<Part>| {
            parts.truncate(2);
            Ok(new_version.clone())
        };

        let commit = async {
            let result = match (upload, pending) {
                (Some(id), _) => self.store.complete_upload(bucket, name, id, &condition, &assemble).await,
                (None, pending) => {
                    self.store
                        .put(
                            bucket,
                            name,
                            new_version.clone(),
                            pending.expect("no blob has many holders"),
                            &condition,
                        )
                        .await
                }
            };
            self.outcome(key, result.map(Some), is_locked)
        };
        self.record(key, Operation::Put(modelled, expected), commit).await;
        Ok(())
    }

    fn outcome(
        &self,
        key: ObjectKey,
        result: Result<Option<Version>, Error>,
        is_locked: bool,
    ) -> Result<Outcome, Error> {
        match result {
            Ok(added) => {
                let named = added.filter(|version| !version.is_null);
                self.records
                    .versions
                    .borrow_mut()
                    .extend(named.map(|new| ((key, new.version_id()), (token(&new), is_locked))));
                Ok(Outcome::Done)
            }
            Err(Error::PreconditionFailed | Error::NoSuchKey | Error::Locked) => Ok(Outcome::Refused),
            Err(error) => Err(error),
        }
    }

    async fn delete(&self, key: ObjectKey, bucket: &Bucket) {
        let own = self.world.tick();
        let mut deletion = Deletion::of(None);
        deletion.owner.id = own.to_string();

        let marker = Modelled {
            token: own,
            is_marker: true,
            is_null: bucket.versioning != Some(true),
            is_locked: false,
        };

        let work = async {
            let result = self.store.delete(bucket, key.1, &deletion).await;
            self.outcome(key, result.map(|version| version.filter(|version| version.is_marker)), false)
        };
        self.record(key, Operation::Delete(marker, bucket.versioning.is_none()), work).await;
    }

    async fn remove(&self, key: ObjectKey, bucket: &Bucket) {
        let of_key = |((of, id), (token, _)): (&(ObjectKey, VersionId), &(u64, bool))| {
            (*of == key).then_some((*id, Some(*token)))
        };
        let known: Vec<_> = self
            .records
            .versions
            .borrow()
            .iter()
            .filter_map(of_key)
            .chain([(VersionId::Null, None)])
            .collect();

        let (id, token) = self.pick(&known);
        self.records.targeted.borrow_mut().extend(token);

        let work = async {
            self.outcome(
                key,
                self.store.delete(bucket, key.1, &Deletion::of(Some(id))).await.map(|_| None),
                false,
            )
        };
        self.record(key, Operation::Remove(token), work).await;
    }

    /// A listing in small pages. For each name that it covers, it counts as a read.
    async fn list(&self, of: &'static str, bucket: &Bucket) -> Result<(), Error> {
        let prefix = self.pick(&["", "", "a", "c/"]);
        let delimiter = self.pick(&["", "", "/"]);
        let has_versions = self.world.below(2) == 0;
        let began = self.world.tick();

        let before = self.records.versions.borrow().clone();
        let mut marker = (String::new(), None);
        let mut all = Vec::new();
        loop {
            let query = Query {
                prefix,
                delimiter,
                marker: (&marker.0, marker.1),
                max: 1 + self.world.below(6) as usize,
            };

            let page = if has_versions {
                self.store.list_versions(bucket, query).await
            } else {
                self.store.list_objects(bucket, query).await
            }?;
            all.extend(page.entries);
            let Some(last) = all.last().filter(|_| page.is_truncated) else { break };
            marker = (last.name.clone(), last.item.as_ref().map(Version::position));
        }

        let order = |entry: &s3_store::Entry<Version>| {
            (entry.name.clone(), entry.item.as_ref().filter(|_| has_versions).map(|v| !v.sequence))
        };
        assert!(
            all.windows(2).all(|pair| order(&pair[0]) < order(&pair[1])),
            "a listing repeats or is out of order: {all:?}"
        );

        for name in NAMES.into_iter().filter(|name| name.starts_with(prefix)) {
            let common = name[prefix.len()..]
                .find('/')
                .filter(|_| !delimiter.is_empty())
                .map(|at| &name[..=prefix.len() + at]);
            let listed: Vec<_> = all.iter().filter(|entry| entry.name == common.unwrap_or(name)).collect();
            let tokens: Vec<u64> = listed.iter().filter_map(|entry| entry.item.as_ref().map(token)).collect();
            if has_versions {
                let stayed = before.iter().filter(|((key, _), (token, is_locked))| {
                    *key == (of, name) && (*is_locked || !self.records.targeted.borrow().contains(token))
                });
                for (_, (token, _)) in stayed {
                    assert!(
                        tokens.contains(token) || (common.is_some() && !listed.is_empty()),
                        "a listing misses {token} of {name:?}"
                    );
                }
            } else if common.is_none() || listed.is_empty() {
                self.observe((of, name), Operation::Get, began, Outcome::Current(tokens.first().copied()));
            }
        }

        Ok(())
    }

    /// No deletion of a bucket may succeed while it has an acknowledged object.
    async fn race_with_deletion(&self) -> Result<(), Error> {
        let deleted = self.records.deleted_buckets.borrow().clone();
        let bucket = match self.bucket(BRIEF).await {
            Err(Error::NoSuchBucket) => return self.create_bucket(BRIEF).await,
            bucket => bucket?,
        };
        assert!(!deleted.contains(&bucket.id), "the deleted bucket {:x} has come back", bucket.id);

        if self.world.below(2) == 0 {
            self.store.delete_bucket(&bucket).await?;
            self.records.deleted_buckets.borrow_mut().insert(bucket.id);
            self.records.count("deleted buckets");
            return Ok(());
        }

        let name = self.world.tick().to_string();
        let data = bytes(0, self.size());
        let version = Version { size: data.len() as u64, ..Version::default() };
        let pending = self.stage(&bucket, &name, &data, None).await?;
        self.store.put(&bucket, &name, version, pending, &Condition::default()).await?;
        self.store.io.pause(Duration::from_millis(self.world.below(30))).await;
        assert!(self.store.reload(&bucket).await.is_ok(), "a bucket was deleted with its object {name}");
        self.store.delete(&bucket, &name, &Deletion::of(None)).await.map(drop)
    }

    async fn step(&self) -> Result<(), Error> {
        // By chance alone, few deletions would fall between a write and its resend.
        if let Some(change) = self.world.unanswered.take()
            && let Some(name) = NAMES.into_iter().find(|name| change.name == *name)
            && self.world.below(2) == 0
        {
            self.delete((BUCKETS[0], name), &*self.bucket(BUCKETS[0]).await?).await;
            return Ok(());
        }

        let key = (self.pick(&BUCKETS), self.pick(&NAMES));
        let bucket = self.bucket(key.0).await?;
        match self.world.below(100) {
            0..40 => self.put(key, &bucket).await,
            40..50 => match self.get(key, &bucket).await? {
                Some(object) => self.verify(&bucket, key.1, &object).await,
                None => Ok(()),
            },
            50..60 => {
                self.delete(key, &bucket).await;
                Ok(())
            }
            60..68 => {
                self.remove(key, &bucket).await;
                Ok(())
            }
            68..76 => self.list(key.0, &bucket).await,
            76..80 => {
                let is_enabled = self.world.below(4) > 0;
                let switch = |bucket: &mut Bucket| {
                    bucket.versioning = Some(is_enabled);
                    Ok(())
                };
                self.store.update_bucket(&*self.bucket(BUCKETS[1]).await?, &switch).await
            }
            80 => {
                let report = self.store.check(false, &|_| {}).await?;
                assert!(
                    report.damage.is_empty() && report.orphans.is_empty(),
                    "beside writers, the check finds {report:?}"
                );
                Ok(())
            }
            _ => self.race_with_deletion().await,
        }
    }

    pub async fn run(&self) {
        while let Some(left) = self.records.operations_left.get().checked_sub(1) {
            self.records.operations_left.set(left);
            let began = self.world.now();
            let Some(result) = self.world.unless_stalled(self.step()).await else {
                self.records.count("operations that need a stalled object");
                continue;
            };

            match result {
                Ok(()) | Err(Error::NoSuchBucket | Error::BucketExists | Error::BucketNotEmpty) => {
                    self.records.count("operations")
                }
                Err(Error::LeaseExpired) => {
                    // A lease is renewed at half its time.
                    let seconds = self.seconds_since(began) + self.world.faults.get().data_skew.max(0) as u64;
                    assert!(seconds >= self.store.tuning.lease / 2, "a lease has expired after {seconds} s");
                    self.records.count("given up");
                }
                Err(Error::InDoubt) => self.records.count("in doubt"),
                Err(Error::DataGone) => self.records.count("given up"),
                Err(e) => panic!("an operation fails: {e}"),
            }
        }
    }
}
