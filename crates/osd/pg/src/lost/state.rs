//! The types of [`lost`](super), and the state that a primary keeps for it.

use crate::map::Member;
use std::collections::BTreeSet;
use thiserror::Error;
use types::{EVersion, Epoch, HObject};

/// What becomes of unfound objects.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LostMode {
    /// They go back to the newest older version that some copy has. Those without one are deleted.
    Revert,
    /// They are deleted.
    Delete,
}

/// Why objects were not marked lost.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum LostError {
    /// This OSD does not lead the PG.
    #[error("not primary")]
    NotPrimary,
    /// The PG has not peered.
    #[error("pg is not active: which objects are unfound is not known")]
    NotActive,
    /// Some OSD may have the objects.
    #[error("pg has {0} unfound objects but we haven't probed all sources, not marking lost")]
    NotProbed(usize),
    /// Older OSDs would not follow the change.
    #[error(
        "reverting, and deleting objects with clones, need format level 2: run `ceph format-level finalize`"
    )]
    NeedsLevel,
    /// Shards keep no older versions.
    #[error("mode must be 'delete' for ec pool")]
    NoRevert,
    /// Fewer than `min_size` copies act.
    #[error("pg has fewer than min_size shards or replicas: add OSDs or lower min_size, and repeat")]
    BelowMinSize,
    /// The primary's disk is too full for the version to revert to.
    #[error("the primary has no space for an object's older version: free some, and repeat")]
    NoSpace,
    /// The PG peered again.
    #[error("the pg began to peer while its objects were marked lost: look at list_unfound, and repeat")]
    Interrupted,
    /// The store failed.
    #[error("{0}")]
    Store(String),
}

/// What is known of an OSD that may have unfound objects.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SourceStatus {
    /// It has answered.
    Probed,
    /// Its answer is awaited.
    Querying,
    /// It cannot be asked, and was not declared lost.
    Down,
}

impl SourceStatus {
    /// Stock's words for it.
    pub fn name(self) -> &'static str {
        match self {
            SourceStatus::Probed => "already probed",
            SourceStatus::Querying => "querying",
            SourceStatus::Down => "osd is down",
        }
    }
}

/// The primary's state about unfound objects, in one interval.
#[derive(Default)]
pub(crate) struct Lost {
    /// The epoch in which former members were last asked for their info.
    pub probed_in: Epoch,
    pub marking: Option<Marking>,
}

/// A `mark_unfound_lost` under way, or ended.
pub(crate) struct Marking {
    pub mode: LostMode,
    /// Heads of the families that are left.
    pub heads: BTreeSet<HObject>,
    /// Copies that were asked for an older version.
    pub pulled: BTreeSet<(HObject, Member)>,
    /// Objects given up so far.
    pub count: usize,
    /// The last change that it made.
    pub version: EVersion,
    pub error: Option<LostError>,
}

impl Lost {
    pub fn is_marking(&self) -> bool {
        self.marking.is_some()
    }

    /// We have no space for a pulled object. If that is the version to revert to, its family stays unfound.
    /// To go on without it would delete the object.
    pub fn on_no_space(&mut self, oid: &HObject) {
        let Some(marking) = &mut self.marking else { return };
        if marking.pulled.iter().any(|(pulled, _)| pulled == oid) && marking.heads.remove(&oid.head()) {
            marking.error = Some(LostError::NoSpace);
        }
    }

    /// A copy has gone before it answered. It is asked again if it returns.
    pub fn on_departure(&mut self, copy: Member) {
        if let Some(marking) = &mut self.marking {
            marking.pulled.retain(|(_, source)| *source != copy);
        }
    }
}
