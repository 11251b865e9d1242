//! The wire of a network: a VXLAN number, a VLAN id, or a whole physical network.

use crate::input::{absent, fault, invalid};
use crate::visibility::Visibility;
use cloud_api::network::networks::{Provider, ProviderSettings, Segment};
use cloud_state::network::{Network, NetworksBy, PortsBy, SegmentRange, SegmentRangesBy, Tables, Wire};
use cloud_state::{Ctx, State};
use http_core::Fault;
use levels::CloudLevel;

/// Numbers that VXLAN has.
const VXLAN_MAX: u32 = (1 << 24) - 1;

/// A number as a VLAN id. 802.1Q reserves 0 and 4095.
pub fn vlan_id(number: i64) -> Result<u16, Fault> {
    let id = u16::try_from(number).ok().filter(|id| (1..=4094).contains(id));
    id.ok_or_else(|| invalid("segmentation_id out of range (1 through 4094)"))
}

fn exhausted(message: &str) -> Fault {
    fault(503, "NoNetworkAvailable", format!("Unable to create the network. {message}"))
}

/// A number for VXLAN that no network has.
fn free_vxlan(ctx: &Ctx<'_>, all: &Tables) -> Result<Wire, Fault> {
    let draws = (0..100).map(|_| ctx.random()).map(|r| u32::from_be_bytes([0, r[0], r[1], r[2]]).max(1));
    let free = draws.into_iter().find(|n| all.networks.by(NetworksBy::Vxlan(*n)).next().is_none());
    free.map(Wire::Vxlan).ok_or_else(|| exhausted("No tenant network is available for allocation."))
}

fn is_taken(all: &Tables, physical: &str, id: u16) -> bool {
    all.networks.by(NetworksBy::Vlan(physical, id)).next().is_some()
}

/// The ids of a range that no network has.
pub fn available<'t>(all: &'t Tables, range: &'t SegmentRange) -> impl Iterator<Item = u16> + 't {
    (range.minimum..=range.maximum).filter(|id| !is_taken(all, &range.physical, *id))
}

/// The lowest free id of the project's own ranges, or else of the shared ones.
fn free_vlan(all: &Tables, project: &str, physical: Option<&str>) -> Option<Wire> {
    let ranges =
        [project, ""].into_iter().flat_map(|owner| all.segment_ranges.by(SegmentRangesBy::Project(owner)));
    let mut ranges = ranges.filter(|range| physical.is_none_or(|name| name == range.physical));
    ranges.find_map(|range| Some(Wire::Vlan(range.physical.clone(), available(all, range).next()?)))
}

fn vlan(all: &Tables, project: &str, physical: Option<&str>, segment: Option<i64>) -> Result<Wire, Fault> {
    let (name, id) = match (physical, segment) {
        (_, None) => {
            let none = || exhausted("No segment range has a free VLAN id for this project.");
            return free_vlan(all, project, physical).ok_or_else(none);
        }
        (None, Some(_)) => {
            return Err(invalid("segmentation_id requires physical_network for VLAN provider network"));
        }
        (Some(name), Some(number)) => (name, vlan_id(number)?),
    };

    if is_taken(all, name, id) {
        let message =
            format!("Unable to create the network. The VLAN {id} on physical network {name} is in use.");
        return Err(fault(409, "VlanIdInUse", message));
    }

    Ok(Wire::Vlan(name.to_owned(), id))
}

/// The provider attributes of a wire.
pub fn shown(wire: &Wire) -> Provider {
    let (kind, segmentation_id) = match wire {
        Wire::Vxlan(number) => ("vxlan", Some(*number)),
        Wire::Vlan(_, id) => ("vlan", Some((*id).into())),
        Wire::Flat(_) => ("flat", None),
        Wire::Local => ("local", None),
    };
    Provider { network_type: kind.to_owned(), physical_network: wire.physical().cloned(), segmentation_id }
}

fn without_empty_names(segment: &Segment) -> Segment {
    Segment {
        network_type: segment.network_type.clone().filter(|name| !name.is_empty()),
        physical_network: segment.physical_network.clone().filter(|name| !name.is_empty()),
        segmentation_id: segment.segmentation_id,
    }
}

/// The segment that a request names, in either form. Only administrators may name one.
pub fn requested(visibility: &Visibility, rule: &str, settings: &ProviderSettings) -> Result<Segment, Fault> {
    let attributes = without_empty_names(&settings.segment);
    let fields = [
        ("provider:network_type", attributes.network_type.is_some()),
        ("provider:physical_network", attributes.physical_network.is_some()),
        ("provider:segmentation_id", attributes.segmentation_id.is_some()),
        ("segments", !settings.segments.is_empty()),
    ];
    visibility.only_admin(rule, &fields)?;

    match &settings.segments[..] {
        [] => Ok(attributes),
        _ if attributes != Segment::default() => Err(fault(
            400,
            "SegmentsSetInConjunctionWithProviders",
            "Segments and provider values cannot both be set.",
        )),
        // Terraform sends 0 and an empty name for the attributes that its block leaves out.
        [only] => Ok(Segment {
            segmentation_id: only.segmentation_id.filter(|id| *id != 0),
            ..without_empty_names(only)
        }),
        _ => Err(absent("networks with several segments")),
    }
}

/// A network's wire after an update. That may repeat the attributes, and change the id while no host has a
/// port in the network.
pub fn updated(ctx: &Ctx<'_>, state: &State, network: &Network, new: Segment) -> Result<Wire, Fault> {
    let old = shown(&network.wire);
    let changes_type = new.network_type.is_some_and(|name| name != old.network_type);
    let changes_physical = new.physical_network.is_some() && new.physical_network != old.physical_network;
    if changes_type || changes_physical {
        return Err(invalid(
            "provider:network_type and provider:physical_network of a network cannot change",
        ));
    }

    let is_new_id = |id: &i64| *id != 0 && Some(*id) != old.segmentation_id.map(i64::from);
    let Some(id) = new.segmentation_id.filter(is_new_id) else { return Ok(network.wire.clone()) };
    if let Some(port) =
        state.network.ports.by(PortsBy::Network(&network.id)).find(|port| !port.host.is_empty())
    {
        return Err(invalid(format!(
            "provider:segmentation_id cannot change while port {} is bound",
            port.id
        )));
    }

    let segment = Segment {
        network_type: Some(old.network_type),
        physical_network: old.physical_network,
        segmentation_id: Some(id),
    };
    allocate(ctx, state, &network.project, &segment)
}

/// Without provider attributes it is a VLAN while the project's ranges have one, and VXLAN otherwise.
pub fn allocate(ctx: &Ctx<'_>, state: &State, project: &str, new: &Segment) -> Result<Wire, Fault> {
    let all = &state.network;
    match (new.network_type.as_deref(), new.physical_network.as_deref(), new.segmentation_id) {
        (None, None, None) => free_vlan(all, project, None).map_or_else(|| free_vxlan(ctx, all), Ok),
        (Some("vxlan"), None, None) => free_vxlan(ctx, all),
        (Some("vxlan"), None, Some(n)) => {
            let n = u32::try_from(n).ok().filter(|n| (1..=VXLAN_MAX).contains(n));
            let n = n.ok_or_else(|| invalid("segmentation_id out of range (1 through 16777215)"))?;
            if all.networks.by(NetworksBy::Vxlan(n)).next().is_some() {
                let message = format!("Unable to create the network. The tunnel ID {n} is in use.");
                return Err(fault(409, "TunnelIdInUse", message));
            }
            Ok(Wire::Vxlan(n))
        }
        (Some("vlan"), physical, segment) => {
            state.check_level(CloudLevel::V3, "VLAN networks")?;
            vlan(all, project, physical, segment)
        }
        (Some("flat"), Some(name), None) => {
            let wire = Wire::Flat(name.to_owned());
            if all.networks.iter().any(|n| n.wire == wire) {
                let message =
                    format!("Unable to create the flat network. Physical network {name} is in use.");
                return Err(fault(409, "FlatNetworkInUse", message));
            }
            Ok(wire)
        }
        (Some("flat"), None, _) => Err(invalid("physical_network required for flat provider network")),
        (Some("local"), None, None) => Ok(Wire::Local),
        (Some(kind @ ("vxlan" | "flat" | "local")), ..) => {
            Err(invalid(format!("these provider attributes do not go with a {kind} network")))
        }
        (Some(kind), ..) => Err(invalid(format!("network_type value '{kind}' not supported"))),
        (None, ..) => Err(invalid("network_type required")),
    }
}
