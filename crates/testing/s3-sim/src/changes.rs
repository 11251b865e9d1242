//! [`ObjectChange`]: what a request does to the versions of a name, as the OSD sees it.

use bytes::Bytes;
use cls::s3::table::{CURRENT, VERSIONS};
use cls::s3::{Change, Commit, decode};
use rados_core::Ask;
use s3_store::Version;
use std::collections::BTreeMap;

/// The data of a call begins with its class and method.
const COMMIT: &[u8] = b"s3commit";

#[derive(Clone, Debug)]
pub struct ObjectChange {
    pub name: Bytes,
    /// `None` if it only removes a version.
    pub added: Option<Version>,
}

impl ObjectChange {
    /// With the stamp of its commit. `None` for a request that neither adds nor removes a version.
    pub fn of(request: &Ask) -> Option<(u64, ObjectChange)> {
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
}

impl ChangeLog {
    /// Notes a request that has succeeded.
    pub fn record(&mut self, request: &Ask) {
        let Some((stamp, change)) = ObjectChange::of(request) else { return };
        if let Some(first) = self.by_stamp.insert(stamp, change) {
            panic!("a change is committed twice: {first:?}");
        }
    }
}
