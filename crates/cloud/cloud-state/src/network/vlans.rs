//! [`SegmentRange`]: VLAN ids that projects' networks may take. [`Trunk`]: VLAN tags of one guest.

use super::meta::Meta;
use crate::index::{Entries, IndexKey};
use crate::owned::{Target, owned};
use crate::table::Row;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct SegmentRange {
    pub id: String,
    /// Empty if it is for all projects.
    pub project: String,
    pub name: String,
    pub physical: String,
    pub minimum: u16,
    pub maximum: u16,
    pub meta: Meta,
}

impl Row for SegmentRange {
    const PREFIX: &'static str = "network/segment-range/";
    const SINCE: CloudLevel = CloudLevel::V3;

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<SegmentRange>) {
        entries.add(SegmentRangesBy::Project(&self.project));
        entries.add(SegmentRangesBy::Physical(&self.physical));
    }
}

/// The indexes of [`SegmentRange`].
#[derive(Hash)]
pub enum SegmentRangesBy<'a> {
    Project(&'a str),
    Physical(&'a str),
}

impl IndexKey<SegmentRange> for SegmentRangesBy<'_> {}

owned! {
    /// Its ports name it in [`super::Port::trunk`].
    #[derive(Serialize, Deserialize, Debug)]
    pub struct Trunk {
        pub id: String,
        pub project: String,
        pub name: String,
        /// The port that the guest has.
        pub parent: String,
        /// False locks it against changes. Its traffic goes on.
        pub up: bool,
        pub meta: Meta,
    }

    fn target(&self) -> Target {
        Target::project(&self.project)
    }
}

impl Row for Trunk {
    const PREFIX: &'static str = "network/trunk/";
    const SINCE: CloudLevel = CloudLevel::V3;

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<Trunk>) {
        entries.add(TrunksBy::Project(&self.project));
    }
}

/// The indexes of [`Trunk`].
#[derive(Hash)]
pub enum TrunksBy<'a> {
    Project(&'a str),
}

impl IndexKey<Trunk> for TrunksBy<'_> {}

/// A port's part in a trunk.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct TrunkRole {
    pub trunk: String,
    pub parent: String,
    /// A subport's tag. The parent has none.
    pub vlan: Option<u16>,
}
