//! Ranges of VLAN ids for projects' networks.

use super::envelope::{bodies, resources};
use super::{Naming, Owner, Standard};
use crate::{Between, Flag, Flatten, IdOf, Text, request, response};
use std::collections::BTreeMap;

request! {
    /// A new range. One that is not `shared` is for one project.
    pub struct NewSegmentRange: Closed {
        settings: Flatten<SegmentRangeSettings>,
        owner: Flatten<Owner>,
        shared: Option<Flag>,
        network_type: Text<1, 32>,
        physical_network: Option<Text<1, 64>>,
    }

    /// The fields of a range that can change. A new one needs both ends.
    pub struct SegmentRangeSettings: Closed {
        naming: Flatten<Naming>,
        minimum: Option<Between<1, 4094>>,
        maximum: Option<Between<1, 4094>>,
    }
}

response! {
    /// A range. `used` has the project of each id that is taken.
    pub struct SegmentRange: Decode {
        id: IdOf<SegmentRange>,
        name: String,
        default: bool,
        shared: bool,
        network_type: String,
        physical_network: String,
        minimum: u16,
        maximum: u16,
        available: Vec<u16>,
        used: BTreeMap<String, String>,
        standard: Flatten<Standard>,
    }
}

resources! { SegmentRange = "network_segment_range", "network_segment_ranges"; }
bodies! { SegmentRange: NewSegmentRange, SegmentRangeSettings; }
