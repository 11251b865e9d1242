//! Snapshots of volumes.

use super::Label;
use super::fields::{Boolean, DisplayText, DisplayTextUpdate, Metadata};
use super::volumes::Volume;
use crate::{Enveloped, IdOf, Late, Link, Omit, request, response};
use std::collections::BTreeMap;

request! {
    /// `POST /snapshots`.
    pub struct NewSnapshot: Open {
        volume_id: Late<Option<Label>>,
        /// The volume may be in use. From 3.66 it always may.
        force: Late<Boolean>,
        name: Late<DisplayText>,
        description: Late<DisplayText>,
        metadata: Late<Metadata>,
    }

    /// `PUT /snapshots/{snapshot_id}`.
    pub struct SnapshotUpdate: Open {
        name: Late<DisplayTextUpdate>,
        description: Late<DisplayTextUpdate>,
    }
}

impl Enveloped for NewSnapshot {
    const KEY: &str = "snapshot";
}

impl Enveloped for SnapshotUpdate {
    const KEY: &str = "snapshot";
    const MAY_BE_EMPTY: bool = false;
}

response! {
    pub struct SnapshotResponse {
        snapshot: Snapshot,
    }

    /// A page of `GET /snapshots`, or of `GET /snapshots/detail`.
    pub struct Snapshots {
        snapshots: Vec<Snapshot>,
        links: Omit<Vec<Link>> as "snapshots_links",
        count: Omit<u64> where 45..,
    }

    /// A snapshot. The short list and the response to a change lack `project` and `progress`.
    pub struct Snapshot: Decode {
        id: IdOf<Snapshot>,
        created_at: String,
        updated_at: Option<String>,
        name: Option<String>,
        description: Option<String>,
        volume_id: IdOf<Volume>,
        status: String,
        size_gib: u64 as "size",
        metadata: BTreeMap<String, String>,
        group_snapshot_id: Option<String> where 14..,
        user_id: String where 41..,
        consumes_quota: bool where 65..,
        project: Omit<String> as "os-extended-snapshot-attributes:project_id",
        progress: Omit<String> as "os-extended-snapshot-attributes:progress",
    }
}
