//! Groups of volumes, their types and their snapshots. All are of format level 2.
//!
//! A group has nothing in Ceph. Its volumes name it, and so do the snapshots of a group snapshot.

use crate::index::{Entries, IndexKey};
use crate::owned::{Target, owned};
use crate::table::Row;
use crate::timestamp::Timestamp;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

types::string_enum! {
    /// The status of a group or a group snapshot.
    GroupStatus {
        Creating = "creating",
        Available = "available",
        Updating = "updating",
        InUse = "in-use",
        Deleting = "deleting",
        Error = "error",
        ErrorDeleting = "error_deleting",
    }
}

#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct GroupType {
    pub id: String,
    pub name: String,
    pub description: Option<String>,
    /// Otherwise only administrators see it.
    pub is_public: bool,
    pub specs: BTreeMap<String, String>,
    pub created: Timestamp,
}

owned! {
    /// A group of volumes of one project.
    #[derive(Serialize, Deserialize, Debug)]
    pub struct Group {
        pub id: String,
        pub project: String,
        pub name: Option<String>,
        pub description: Option<String>,
        pub status: GroupStatus,
        /// It waits for its volumes to be made or removed (`status` says which).
        pub is_busy: bool,
        pub group_type: String,
        /// The ids of the types that its volumes may have.
        pub volume_types: BTreeSet<String>,
        /// The group snapshot that it was made of.
        pub source_snapshot: Option<String>,
        /// The group that it was made of.
        pub source_group: Option<String>,
        pub created: Timestamp,
    }

    fn target(&self) -> Target {
        Target::project(&self.project)
    }
}

owned! {
    /// A snapshot of each volume of a group.
    #[derive(Serialize, Deserialize, Debug)]
    pub struct GroupSnapshot {
        pub id: String,
        pub group: String,
        pub project: String,
        pub name: Option<String>,
        pub description: Option<String>,
        pub status: GroupStatus,
        /// It waits for its snapshots to be made or removed (`status` says which).
        pub is_busy: bool,
        pub group_type: String,
        pub created: Timestamp,
    }

    fn target(&self) -> Target {
        Target::project(&self.project)
    }
}

impl Row for GroupType {
    const PREFIX: &'static str = "volume/group-type/";
    const SINCE: CloudLevel = CloudLevel::V2;

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<GroupType>) {
        entries.add(GroupTypesBy::Name(&self.name));
    }
}

/// The indexes of [`GroupType`].
#[derive(Hash)]
pub enum GroupTypesBy<'a> {
    Name(&'a str),
}

impl IndexKey<GroupType> for GroupTypesBy<'_> {}

impl Row for Group {
    const PREFIX: &'static str = "volume/group/";
    const SINCE: CloudLevel = CloudLevel::V2;

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<Group>) {
        entries.add(GroupsBy::All).rank(self.created.as_micros());
        entries.add(GroupsBy::Project(&self.project)).rank(self.created.as_micros());
        entries.add(GroupsBy::Type(&self.group_type));
        entries.extend(self.volume_types.iter().map(|id| GroupsBy::VolumeType(id)));
        entries.extend(self.is_busy.then_some(GroupsBy::Busy));
    }
}

/// The indexes of [`Group`].
#[derive(Hash)]
pub enum GroupsBy<'a> {
    /// Ranked by creation.
    All,
    /// Ranked by creation.
    Project(&'a str),
    Type(&'a str),
    VolumeType(&'a str),
    Busy,
}

impl IndexKey<Group> for GroupsBy<'_> {}

impl Row for GroupSnapshot {
    const PREFIX: &'static str = "volume/group-snapshot/";
    const SINCE: CloudLevel = CloudLevel::V2;

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<GroupSnapshot>) {
        entries.add(GroupSnapshotsBy::All).rank(self.created.as_micros());
        entries.add(GroupSnapshotsBy::Project(&self.project)).rank(self.created.as_micros());
        entries.add(GroupSnapshotsBy::Group(&self.group));
        entries.extend(self.is_busy.then_some(GroupSnapshotsBy::Busy));
    }
}

/// The indexes of [`GroupSnapshot`].
#[derive(Hash)]
pub enum GroupSnapshotsBy<'a> {
    /// Ranked by creation.
    All,
    /// Ranked by creation.
    Project(&'a str),
    Group(&'a str),
    Busy,
}

impl IndexKey<GroupSnapshot> for GroupSnapshotsBy<'_> {}
