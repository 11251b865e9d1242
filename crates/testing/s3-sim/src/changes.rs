//! [`ObjectChange`]: what a request does to the versions of a name, as the OSD sees it.

use bytes::Bytes;
use cls::s3::table::{CURRENT, VERSIONS};
use cls::s3::{Change, Commit, decode};
use rados_core::Ask;
use s3_store::Version;
use std::collections::{BTreeMap, BTreeSet};

/// The data of a call begins with its class and method.
const COMMIT: &[u8] = b"s3commit";
/// So much of a shard's name is that of its bucket.
const BUCKET_PREFIX: usize = "index.".len() + 16;

#[derive(Clone, Debug)]
pub struct ObjectChange {
    pub name: Bytes,
    /// `None` if it only removes a version.
    pub added: Option<Version>,
}

impl ObjectChange {
    /// With the stamp of its commit. `None` for a request that neither adds nor removes a version.
    fn of(request: &Ask) -> Option<(u64, ObjectChange)> {
        let data = &request.ops.first()?.data;
        if !request.object.name.starts_with(b"index.") || !data.starts_with(COMMIT) {
            return None;
        }

        let commit: Commit = decode(&data.slice(COMMIT.len()..)).expect("a gateway has encoded it");
        let is_version = |key: &Bytes| [CURRENT, VERSIONS].contains(&key[0]);
        let mut added = None;
        let mut removes = false;
        for change in &commit.changes {
            match change {
                Change::Put(key, row) if is_version(key) => added = decode(&row.value).ok(),
                Change::Remove(key) => removes |= is_version(key),
                _ => {}
            }
        }

        (removes || added.is_some()).then_some((commit.stamp, ObjectChange { name: commit.name, added }))
    }
}

/// What the OSD has committed.
#[derive(Default)]
pub struct ChangeLog {
    pub by_stamp: BTreeMap<u64, ObjectChange>,
    /// By bucket and name, the stamps of the commits since the last one that only removed a version.
    since_removal: BTreeMap<(Bytes, Bytes), BTreeSet<u64>>,
    /// Changes that a resend has made again after such a removal. Nothing was left of their first run, so no
    /// guard could refuse them. No other change may happen twice.
    pub revived: Vec<ObjectChange>,
}

impl ChangeLog {
    /// Notes a request that has succeeded.
    pub fn record(&mut self, request: &Ask) {
        let Some((stamp, change)) = ObjectChange::of(request) else { return };
        let bucket = request.object.name.slice(..BUCKET_PREFIX);
        let stamps = self.since_removal.entry((bucket, change.name.clone())).or_default();

        if change.added.is_none() {
            stamps.clear();
        } else {
            assert!(stamps.insert(stamp), "a change is committed twice: {change:?}");
            if self.by_stamp.contains_key(&stamp) {
                self.revived.push(change.clone());
            }
        }
        self.by_stamp.insert(stamp, change);
    }
}
