//! Trunks: ports whose guests reach more networks by VLAN tags.

use super::envelope::{bodies, resources};
use super::ports::Status;
use super::{Naming, Number, Owner, Standard};
use crate::{Defaulted, Flag, Flatten, List, Omit, Text, choice, request, response};

/// One for each VLAN id.
pub const SUBPORTS_MAX: usize = 4094;

choice! {
    /// `inherit` takes the id of the subport's VLAN network.
    pub enum SegmentationType {
        Vlan = "vlan",
        Inherit = "inherit",
    }
}

request! {
    pub struct NewTrunk: Closed {
        settings: Flatten<TrunkSettings>,
        owner: Flatten<Owner>,
        port_id: Text<1, 64>,
        sub_ports: Defaulted<List<SubportSetting, SUBPORTS_MAX>>,
    }

    /// The fields of a trunk that can change. While it is not up, it and its subports cannot be added or
    /// removed.
    pub struct TrunkSettings: Closed {
        naming: Flatten<Naming>,
        admin_state_up: Option<Flag>,
    }

    /// The body of `add_subports` and `remove_subports`.
    pub struct SubportSettings: Closed {
        sub_ports: List<SubportSetting, SUBPORTS_MAX>,
    }

    /// A subport. A removal needs only its port.
    pub struct SubportSetting: Closed {
        port_id: Text<1, 64>,
        segmentation_type: Option<SegmentationType>,
        segmentation_id: Option<Number>,
    }
}

response! {
    pub struct Trunk {
        id: String,
        name: String,
        admin_state_up: bool,
        status: Status,
        port_id: String,
        sub_ports: Vec<Subport>,
        standard: Flatten<Standard>,
    }

    /// A subport. Only a port's `trunk_details` have its MAC address.
    pub struct Subport: Decode {
        port_id: String,
        segmentation_type: SegmentationType,
        segmentation_id: u16,
        mac_address: Omit<String>,
    }

    /// `GET /v2.0/trunks/{id}/get_subports`.
    pub struct Subports {
        sub_ports: Vec<Subport>,
    }

    /// The trunk whose parent a port is.
    pub struct TrunkDetails: Decode {
        trunk_id: String,
        sub_ports: Vec<Subport>,
    }
}

resources! { Trunk = "trunk", "trunks"; }
bodies! { Trunk: NewTrunk, TrunkSettings; }
