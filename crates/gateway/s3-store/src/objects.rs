//! The versions of one name: reading, adding, changing and removing them. Each is one commit.

use crate::error::{Error, Result};
use crate::notify::Action;
use crate::records::Bucket;
use crate::store::Store;
use crate::transaction::{Probe, Rows, Transaction};
use crate::version::{Attributes, Object, Owner, Version, VersionId};
use crate::writer::UncommittedContent;
use bytes::Bytes;
use cls::s3::table::{CURRENT, NULLS, TASKS, VERSIONS};
use cls::s3::{Change, Detail, Row, Scan, decode, encode};

/// What must hold of the version that a change replaces or removes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Condition {
    /// It has one of these entity tags; `*` is any.
    pub matches: Option<Vec<String>>,
    /// It is absent, or has none of these.
    pub differs: Option<Vec<String>>,
    pub size: Option<u64>,
    /// The second in which it was written.
    pub modified: Option<u64>,
    pub tags: Option<Vec<(String, String)>>,
    /// It is exactly so.
    pub equals: Option<Box<Version>>,
    /// A newer one exists.
    pub is_noncurrent: bool,
    /// No other exists.
    pub is_alone: bool,
}

impl Condition {
    fn holds(&self, version: &Version) -> bool {
        let has = |tags: &Vec<String>| tags.iter().any(|tag| tag == "*" || version.has_etag(tag));
        self.matches.as_ref().is_none_or(has)
            && !self.differs.as_ref().is_some_and(has)
            && self.size.is_none_or(|size| size == version.listed_size())
            && self.modified.is_none_or(|second| second == version.modified / 1000)
            && self.tags.as_ref().is_none_or(|tags| *tags == version.attributes.tags)
            && self.equals.as_deref().is_none_or(|expected| expected == version)
    }
}

/// What to delete.
#[derive(Clone, Debug, Default)]
pub struct Deletion {
    /// Without one, a bucket with versions gets a delete marker.
    pub version: Option<VersionId>,
    /// Of the version, if it is there.
    pub condition: Condition,
    /// A lock in governance mode does not count.
    pub bypasses_governance: bool,
    /// No lock counts. Only the simulation's planted bug sets it.
    pub(crate) ignores_locks: bool,
    /// No delete marker is made unless it hides an object.
    pub only_hides: bool,
    /// The owner of a new delete marker.
    pub owner: Owner,
}

impl Deletion {
    /// Of a version, or of the name, without conditions.
    pub fn of(version: Option<VersionId>) -> Deletion {
        Deletion { version, ..Deletion::default() }
    }
}

#[derive(Clone)]
struct Stored {
    key: Bytes,
    row: Row,
    version: Version,
}

fn stored(rows: Option<Rows>) -> Result<Vec<Stored>> {
    let parse = |(key, row): (Bytes, Row)| Ok(Stored { version: decode(&row.value)?, key, row });
    rows.into_iter().flatten().map(parse).collect()
}

/// What a change of a name depends on.
pub(crate) struct History {
    /// The newest versions, newest first: two, if there are so many.
    newest: Vec<Stored>,
    /// The version that was asked for.
    named: Option<Stored>,
}

impl History {
    /// Reads it, with further probes at the same moment.
    pub async fn read(
        transaction: &mut Transaction<'_>,
        wanted: Option<VersionId>,
        detail: Detail,
        more: Vec<Probe>,
    ) -> Result<(History, Vec<Rows>)> {
        // A null version among the others is found by its row in `NULLS`, and then all is read again.
        let mut sequence = wanted.and_then(|id| if let VersionId::Id(at, _) = id { Some(at) } else { None });
        let expected = transaction.commit.expects.len();
        let more = &more;
        loop {
            let mut probes = vec![
                Probe(transaction.key(CURRENT, &[]), 1, detail),
                Probe(transaction.key(VERSIONS, &[]), 2, Detail::Values),
                Probe(transaction.key(NULLS, &[]), 1, Detail::Values),
            ];
            probes.extend(sequence.map(|at| Probe(transaction.key(VERSIONS, &[!at]), 1, detail)));
            probes.extend(more.iter().map(|Probe(prefix, max, detail)| Probe(prefix.clone(), *max, *detail)));

            let mut found = transaction.read(probes).await?;
            let current = stored(found.next())?;
            let others = stored(found.next())?;
            let null = found.next().and_then(|mut rows| rows.pop()).map(|(_, row)| row.time);
            if wanted == Some(VersionId::Null) && null.is_some() && null != sequence {
                transaction.commit.expects.truncate(expected);
                sequence = null;
                continue;
            }

            let older = stored(sequence.and_then(|_| found.next()))?;
            let named =
                current.iter().chain(&older).find(|s| Some(s.version.version_id()) == wanted).cloned();
            return Ok((History { newest: [current, others].concat(), named }, found.collect()));
        }
    }

    pub fn named(&self) -> Option<&Version> {
        self.named.as_ref().map(|stored| &stored.version)
    }

    pub fn latest(&self) -> Option<&Version> {
        self.newest.first().map(|stored| &stored.version)
    }

    /// Adds the changes that make `version` the latest. The history must have been read for the null version.
    fn install(
        &self,
        transaction: &mut Transaction<'_>,
        version: &mut Version,
        row: Row,
        now: u64,
    ) -> Result<()> {
        // The sequence is this gateway's time, and the latest version may be of one whose clock is ahead.
        if let Some(latest) = self.latest() {
            version.sequence = version.sequence.max(latest.sequence + 1);
        }

        // A name has at most one null version.
        let replaced = if version.is_null { self.named.as_ref() } else { None };
        if let Some(replaced) = replaced {
            if replaced.version.is_locked(now, false) {
                return Err(Error::Locked);
            }
            remove(transaction, replaced);
        }

        // The former latest version becomes noncurrent. A delete marker lies among those already.
        if let Some(current) = self.newest.first()
            && !current.version.is_marker
            && replaced.is_none_or(|replaced| replaced.key != current.key)
        {
            let noncurrent_key = index_version(transaction, &current.version);
            transaction.push(Change::Move(current.key.clone(), noncurrent_key, None));
        }

        add(transaction, version, row);
        Ok(())
    }

    /// Adds the changes that give a version the place which its sequence has among the others. False if the
    /// name has this version. The history must have been read for its id.
    pub fn insert(&self, transaction: &mut Transaction<'_>, version: &Version, row: Row) -> Result<bool> {
        if self.named.is_some() {
            return Ok(false);
        }

        if self.latest().is_some_and(|latest| latest.sequence > version.sequence) {
            let key = index_version(transaction, version);
            add_at(transaction, key, version, row);
        } else {
            self.install(transaction, &mut version.clone(), row, version.modified)?;
        }
        Ok(true)
    }

    pub fn put(
        &self,
        transaction: &mut Transaction<'_>,
        version: &mut Version,
        row: Row,
        condition: &Condition,
    ) -> Result<()> {
        match self.latest().filter(|latest| !latest.is_marker) {
            None if condition.matches.is_some() => Err(Error::NoSuchKey),
            Some(current) if !condition.holds(current) => Err(Error::PreconditionFailed),
            _ => self.install(transaction, version, row, version.modified),
        }
    }
}

fn index_version(transaction: &mut Transaction<'_>, version: &Version) -> Bytes {
    if version.is_null {
        transaction
            .push(Change::Put(transaction.key(NULLS, &[]), Row { time: version.sequence, ..Row::default() }));
    }
    transaction.key(VERSIONS, &[!version.sequence])
}

fn add(transaction: &mut Transaction<'_>, version: &Version, content: Row) {
    let key =
        if version.is_marker { index_version(transaction, version) } else { transaction.key(CURRENT, &[]) };
    add_at(transaction, key, version, content);
}

fn add_at(transaction: &mut Transaction<'_>, key: Bytes, version: &Version, content: Row) {
    let Attributes { retention, legal_hold, .. } = &version.attributes;
    let row = Row {
        id: version.id,
        time: version.sequence,
        objects: 1,
        bytes: version.size,
        is_guarded: !version.is_null || retention.is_some() || legal_hold.is_some(),
        value: encode(version),
        ..content
    };

    transaction.push(Change::Put(key, row));
    transaction.commit.adds = true;
}

fn remove(transaction: &mut Transaction<'_>, stored: &Stored) {
    transaction.push(Change::Remove(stored.key.clone()));
    if stored.version.is_null {
        transaction.push(Change::Remove(transaction.key(NULLS, &[])));
    }
}

/// The version whose history a new one needs.
pub(crate) fn replaced_by(version: &Version) -> Option<VersionId> {
    version.is_null.then_some(VersionId::Null)
}

impl Store {
    /// Gives a new version its time and the bucket's kind of id.
    pub(crate) fn stamped(&self, bucket: &Bucket, version: Version) -> Version {
        let now_nanos = self.io.time().as_nanos();
        let is_null = bucket.versioning != Some(true);
        Version { sequence: now_nanos, modified: now_nanos / 1_000_000, is_null, ..version }
    }

    /// A version, or the latest. That may be a delete marker.
    pub async fn get(&self, bucket: &Bucket, name: &str, id: Option<VersionId>) -> Result<Object> {
        let mut transaction = Transaction::new(self, bucket, name);
        if id.is_none() {
            let prefix = transaction.key(CURRENT, &[]);
            let scan = Scan { prefix, max: 1, detail: Detail::Payloads, ..Scan::default() };
            let (_, reply) = self.read(bucket, transaction.commit.name.clone(), vec![scan]).await?;
            if let Some((_, Some(row))) = reply.found[0].rows.first() {
                return Object::of(row);
            }
        }

        let (history, _) = History::read(&mut transaction, id, Detail::Payloads, Vec::new()).await?;
        match id {
            Some(_) => Object::of(&history.named.ok_or(Error::NoSuchVersion)?.row),
            None => Object::of(&history.newest.first().ok_or(Error::NoSuchKey)?.row),
        }
    }

    /// Makes uncommitted content the latest version of a name.
    ///
    /// Gateways take no locks. The commit is guarded by the rows that it was decided on, and if another
    /// writer has changed one of them, all is read and decided again.
    pub async fn put(
        &self,
        bucket: &Bucket,
        name: &str,
        version: Version,
        content: UncommittedContent,
        condition: &Condition,
    ) -> Result<Version> {
        let unstamped = Version { id: self.io.draw(), ..version };

        // The commonest write needs no read: the shard checks that it replaces nothing that would matter.
        // But only a write that has read is sure to have a later event than the one that it replaces.
        let mut is_blind = bucket.versioning.is_none()
            && bucket.notifications.is_empty()
            && *condition == Condition::default();
        loop {
            let mut transaction = Transaction::new(self, bucket, name);
            let mut version = self.stamped(bucket, unstamped.clone());

            if is_blind {
                // Any current version is older, and has neither an id nor a lock. There are no others.
                transaction.expect(transaction.key(CURRENT, &[]), 1, None);
                transaction.expect(transaction.key(VERSIONS, &[]), 1, Some(Vec::new()));
                add(&mut transaction, &version, content.row());
            } else {
                let probes = content.lease_probe(&transaction);
                let (history, leases) =
                    History::read(&mut transaction, replaced_by(&version), Detail::Values, probes).await?;
                content.check_lease(leases.first())?;
                history.put(&mut transaction, &mut version, content.row(), condition)?;
            }

            // The same commit ends the lease, so the data belongs to one of the two rows at each moment.
            if let Some(lease) = &content.lease {
                lease.redeem(&mut transaction);
            }
            if self.commit_change(bucket, transaction, Action::Put, &version).await? {
                content.committed();
                return Ok(version);
            }

            is_blind = false;
        }
    }

    /// Gives the new delete marker, or the version that was removed, if there was one.
    pub async fn delete(&self, bucket: &Bucket, name: &str, deletion: &Deletion) -> Result<Option<Version>> {
        let Deletion { version: id, condition, .. } = deletion;
        loop {
            let mut transaction = Transaction::new(self, bucket, name);
            let wanted = id.or((bucket.versioning != Some(true)).then_some(VersionId::Null));
            let (history, _) = History::read(&mut transaction, wanted, Detail::Values, Vec::new()).await?;
            let target = if id.is_some() { history.named.as_ref() } else { history.newest.first() };
            let is_latest = target.map(|s| &s.key) == history.newest.first().map(|s| &s.key);
            let fails = target.map_or(condition.equals.is_some(), |stored| !condition.holds(&stored.version));
            if fails
                || (condition.is_noncurrent && is_latest)
                || (condition.is_alone && history.newest.len() > 1)
            {
                return Err(Error::PreconditionFailed);
            }

            // The bucket may have got versions since its record was read.
            let shows_versioning = |stored: &Stored| !stored.version.is_null || stored.version.is_marker;
            let has_versions = bucket.versioning.is_some() || history.newest.iter().any(shows_versioning);
            let adds_marker = id.is_none() && has_versions;
            let result = match target {
                _ if adds_marker => {
                    if deletion.only_hides && target.is_none_or(|stored| stored.version.is_marker) {
                        return Ok(None);
                    }

                    let attributes = Attributes { owner: deletion.owner.clone(), ..Attributes::default() };
                    let marker =
                        Version { id: self.io.draw(), is_marker: true, attributes, ..Version::default() };
                    let mut marker = self.stamped(bucket, marker);
                    history.install(&mut transaction, &mut marker, Row::default(), self.now())?;
                    marker
                }
                None => return Ok(None),
                Some(stored) => {
                    let has_retention = stored.version.attributes.retention.is_some();
                    let now = if has_retention { self.confirmed_now().await } else { self.now() };
                    if stored.version.is_locked(now, deletion.bypasses_governance) && !deletion.ignores_locks
                    {
                        return Err(Error::Locked);
                    }

                    remove(&mut transaction, stored);
                    if let Some(next) =
                        history.newest.get(1).filter(|next| is_latest && !next.version.is_marker)
                    {
                        transaction.push(Change::Move(next.key.clone(), transaction.key(CURRENT, &[]), None));
                        if next.version.is_null {
                            transaction.push(Change::Remove(transaction.key(NULLS, &[])));
                        }
                    }

                    stored.version.clone()
                }
            };

            let action = if id.is_some() { Action::DeleteVersion } else { Action::Delete };
            let began = self.now();
            if self.commit_change(bucket, transaction, action, &result).await? {
                if !adds_marker {
                    self.refund(bucket, &result, began);
                }
                return Ok(Some(result));
            }
        }
    }

    /// Changes the attributes of a version, or of the latest, as far as its lock allows. `change` may run
    /// several times.
    pub async fn update<E: From<Error>>(
        &self,
        bucket: &Bucket,
        name: &str,
        id: Option<VersionId>,
        bypasses_governance: bool,
        change: &dyn Fn(&Version) -> Result<Attributes, E>,
    ) -> Result<Version, E> {
        let now = if bucket.lock.is_some() { self.confirmed_now().await } else { self.now() };
        let checked = |version: &Version| {
            let attributes = change(version)?;
            if !version.lock_allows(&attributes, now, bypasses_governance) {
                return Err(Error::Locked.into());
            }
            Ok(attributes)
        };
        self.update_past_lock(bucket, name, id, &checked).await
    }

    /// The same for a change that takes nothing from a locked version.
    pub(crate) async fn update_past_lock<E: From<Error>>(
        &self,
        bucket: &Bucket,
        name: &str,
        id: Option<VersionId>,
        change: &dyn Fn(&Version) -> Result<Attributes, E>,
    ) -> Result<Version, E> {
        loop {
            let mut transaction = Transaction::new(self, bucket, name);
            let (history, _) = History::read(&mut transaction, id, Detail::Values, Vec::new()).await?;
            let Stored { key, mut version, .. } = match id {
                Some(_) => history.named.ok_or(Error::NoSuchVersion)?,
                None => history.newest.into_iter().next().ok_or(Error::NoSuchKey)?,
            };
            let attributes = change(&version)?;

            let former = std::mem::replace(&mut version.attributes, attributes);
            transaction.push(Change::Move(key.clone(), key, Some(encode(&version))));
            if self.commit_change(bucket, transaction, Action::Update(&former), &version).await? {
                return Ok(version);
            }
        }
    }
}

impl UncommittedContent {
    pub(crate) fn lease_probe(&self, transaction: &Transaction<'_>) -> Vec<Probe> {
        self.lease.iter().map(|lease| Probe(transaction.key(TASKS, &[lease.id]), 1, Detail::Values)).collect()
    }

    pub(crate) fn check_lease(&self, found: Option<&Rows>) -> Result<()> {
        let stamp = found.and_then(|rows| rows.first()).map(|(_, row)| row.stamp);
        if self.lease.as_ref().is_none_or(|lease| lease.stamp == stamp) {
            Ok(())
        } else {
            Err(Error::LeaseExpired)
        }
    }
}
