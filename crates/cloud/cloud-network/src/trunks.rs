//! Trunks: a guest reaches the networks of the subports by VLAN tags on the parent's interface.

use crate::input::{self, fault, invalid};
use crate::lists::{self, Listing, Shown};
use crate::standard::{Creation, create_all, rename, standard};
use crate::visibility::Visibility;
use crate::{dependents, policy as rule, ports, segments, subports};
use cloud_api::network::ports::Status;
use cloud_api::network::{Create, Resource, Update, trunks as api};
use cloud_api::{NoContent, Success};
use cloud_route::Deferred;
use cloud_state::network::{Meta, Port, Tables, Trunk, TrunkRole, TrunksBy, Wire};
use cloud_state::rights::Rule;
use cloud_state::{Ctx, Halt, Owned, State, ToChange};
use http_core::Fault;
use levels::CloudLevel;
use std::collections::BTreeSet;

pub fn find<'t>(all: &'t Tables, visibility: &Visibility, id: &str) -> Result<&'t Trunk, Fault> {
    let found = all.trunks.get(id).filter(|trunk| visibility.owns(&trunk.project));
    found.ok_or_else(|| fault(404, "TrunkNotFound", format!("Trunk {id} could not be found.")))
}

/// The trunk that the path names.
fn named(ctx: &Ctx<'_>, all: &Tables, rule: Rule) -> Result<Trunk, Fault> {
    find(all, &Visibility::of(ctx), ctx.param("id"))?.to_change(ctx, rule)
}

fn check_enabled(trunk: &Trunk) -> Result<(), Fault> {
    if !trunk.up {
        return Err(fault(409, "TrunkDisabled", format!("Trunk {} is currently disabled.", trunk.id)));
    }
    Ok(())
}

fn shown(all: &Tables, trunk: &Trunk) -> api::Trunk {
    let status = match all.ports.get(&trunk.parent).is_some_and(|parent| ports::is_active(all, parent)) {
        false => Status::Down,
        true if subports::of(all, &trunk.parent).all(|p| p.wired) => Status::Active,
        true => Status::Degraded,
    };

    api::Trunk {
        id: trunk.id.clone(),
        name: trunk.name.clone(),
        admin_state_up: trunk.up,
        status,
        port_id: trunk.parent.clone(),
        sub_ports: subports::shown(all, &trunk.parent, false),
        standard: standard(&trunk.meta, &trunk.project),
    }
}

/// `GET /v2.0/trunks`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Listing<api::Trunk> {
    let all = &state.network;
    let visibility = Visibility::of(ctx);
    let rows = visibility.select(&all.trunks, [TrunksBy::Project(visibility.project())]);
    lists::of_rows(ctx, &[], &rows, |trunk| visibility.owns(&trunk.project).then(|| shown(all, trunk).json()))
}

/// `GET /v2.0/trunks/{id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Shown<api::Trunk> {
    let all = &state.network;
    lists::show(ctx, shown(all, find(all, &Visibility::of(ctx), ctx.param("id"))?).json())
}

/// `GET /v2.0/trunks/{id}/get_subports`.
pub fn list_subports(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::Subports>, Halt> {
    let trunk = find(&state.network, &Visibility::of(ctx), ctx.param("id"))?;
    Ok(Success::new(api::Subports { sub_ports: subports::shown(&state.network, &trunk.parent, false) }))
}

/// A port of the caller that is in no trunk.
fn free_port(ctx: &Ctx<'_>, all: &Tables, id: &str) -> Result<Port, Fault> {
    let p = ports::find(all, &Visibility::of(ctx), id)?.to_change(ctx, rule::UPDATE_PORT)?;
    if p.trunk.is_some() {
        return Err(fault(409, "TrunkPortInUse", format!("Port {id} is in use by a trunk.")));
    }
    if p.is_own() {
        return Err(fault(409, "TrunkPortInUse", format!("Port {id} is in use as {}.", p.owner)));
    }

    Ok(p)
}

/// The tag that a request gives a subport. `None`: that of its network.
fn chosen_tag(new: &api::SubportSetting) -> Result<Option<u16>, Fault> {
    match (new.segmentation_type, new.segmentation_id) {
        (Some(api::SegmentationType::Inherit), _) => Ok(None),
        (Some(api::SegmentationType::Vlan), Some(id)) => segments::vlan_id(id).map(Some),
        _ => Err(invalid(format!("subport {} needs segmentation_type and segmentation_id", new.port_id))),
    }
}

/// The tags of a request's subports, checked before any port is looked up.
fn chosen_tags(new: &[api::SubportSetting]) -> Result<Vec<Option<u16>>, Fault> {
    let tags = new.iter().map(chosen_tag).collect::<Result<Vec<_>, _>>()?;
    let mut seen = BTreeSet::new();
    match tags.iter().flatten().find(|tag| !seen.insert(**tag)) {
        Some(tag) => Err(invalid(format!("segmentation_id {tag} is given twice"))),
        None => Ok(tags),
    }
}

fn add(ctx: &Ctx<'_>, all: &mut Tables, trunk: &Trunk, new: &[api::SubportSetting]) -> Result<(), Fault> {
    let tags = chosen_tags(new)?;
    let parent = all.ports.get(&trunk.parent).expect("a trunk goes with its parent").for_cloud();
    let parent_mtu = all.networks.get(&parent.network).map_or(0, |n| n.mtu);

    let mut taken: BTreeSet<u16> =
        subports::of(all, &parent.id).filter_map(|p| Some(p.subport()?.1)).collect();
    for (subport, tag) in new.iter().zip(tags) {
        let mut p = free_port(ctx, all, &subport.port_id)?;
        if !p.device.is_empty() || !p.host.is_empty() {
            return Err(fault(409, "PortInUse", format!("Port {} is still in use.", p.id)));
        }
        dependents::check_not_retired(all, &p.id)?;

        let network = all.networks.get(&p.network).expect("a network outlives its ports");
        let tag = match (tag, &network.wire) {
            (Some(tag), _) | (None, &Wire::Vlan(_, tag)) => tag,
            (None, _) => {
                return Err(invalid(format!("port {} is in no VLAN network, so it inherits no id", p.id)));
            }
        };

        if network.mtu > parent_mtu {
            return Err(dependents::subport_too_large(&p.id, network.mtu, &trunk.id, parent_mtu));
        }

        if !taken.insert(tag) {
            let message = format!(
                "segmentation_type vlan and segmentation_id {tag} already in use on trunk {}.",
                trunk.id
            );
            return Err(fault(409, "DuplicateSubPort", message));
        }

        p.trunk = Some(TrunkRole { trunk: trunk.id.clone(), parent: parent.id.clone(), vlan: Some(tag) });
        (p.device, p.owner) = (trunk.id.clone(), subports::OWNER.to_owned());
        (p.host, p.migrating_to) = (parent.host.clone(), parent.migrating_to.clone());
        p.meta.touch(ctx.now);
        all.ports.put(p);
    }

    Ok(())
}

fn store(all: &mut Tables, trunk: Trunk) -> api::Trunk {
    let rendered = shown(all, &trunk);
    all.trunks.put(trunk);
    rendered
}

/// `POST /v2.0/trunks`.
pub fn create(ctx: &Ctx<'_>, state: &mut State, body: Create<api::NewTrunk>) -> Creation<api::Trunk> {
    state.check_level(CloudLevel::V3, "trunks")?;
    let all = &mut state.network;

    create_all(body, |new| {
        chosen_tags(&new.sub_ports)?;
        let mut parent = free_port(ctx, all, &new.port_id)?;
        let mut trunk = Trunk {
            id: ctx.new_uuid(),
            project: input::project(ctx, &new.owner)?,
            name: String::new(),
            parent: parent.id.clone(),
            up: new.settings.admin_state_up.unwrap_or(true),
            meta: Meta::new(ctx.now, ""),
        };

        rename(new.settings.naming, &mut trunk.name, &mut trunk.meta);
        parent.trunk = Some(TrunkRole { trunk: trunk.id.clone(), parent: parent.id.clone(), vlan: None });
        all.ports.put(parent);
        add(ctx, all, &trunk, &new.sub_ports)?;
        Ok(store(all, trunk).json())
    })
}

/// `PUT /v2.0/trunks/{id}`.
pub fn update(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: Deferred<Update<api::TrunkSettings>>,
) -> Shown<api::Trunk> {
    let mut trunk = named(ctx, &state.network, rule::UPDATE_TRUNK)?;
    let Update(new) = body.0?;
    rename(new.naming, &mut trunk.name, &mut trunk.meta);
    trunk.up = new.admin_state_up.unwrap_or(trunk.up);
    trunk.meta.touch(ctx.now);
    Ok(Success::new(store(&mut state.network, trunk).json()))
}

/// `DELETE /v2.0/trunks/{id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let trunk = named(ctx, &state.network, rule::DELETE_TRUNK)?;
    check_enabled(&trunk)?;
    subports::dissolve(&mut state.network, &trunk.parent);
    Ok(NoContent::EMPTY)
}

/// `PUT /v2.0/trunks/{id}/add_subports`.
pub fn add_subports(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: api::SubportSettings,
) -> Result<Success<api::Trunk>, Halt> {
    let mut trunk = named(ctx, &state.network, rule::ADD_SUBPORTS)?;
    // Neutron refuses a wrong subport before a disabled trunk.
    add(ctx, &mut state.network, &trunk, &body.sub_ports)?;
    check_enabled(&trunk)?;

    trunk.meta.touch(ctx.now);
    Ok(Success::new(store(&mut state.network, trunk)))
}

/// `PUT /v2.0/trunks/{id}/remove_subports`.
pub fn remove_subports(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: api::SubportSettings,
) -> Result<Success<api::Trunk>, Halt> {
    let mut trunk = named(ctx, &state.network, rule::REMOVE_SUBPORTS)?;
    check_enabled(&trunk)?;

    let all = &mut state.network;
    for api::SubportSetting { port_id, .. } in body.sub_ports {
        let found = all
            .ports
            .get(&port_id)
            .filter(|p| p.subport().is_some_and(|(parent, _)| *parent == trunk.parent));
        let message =
            || format!("SubPort on trunk {} with parent port {port_id} could not be found.", trunk.id);
        let mut p = found.map(Owned::for_cloud).ok_or_else(|| fault(404, "SubPortNotFound", message()))?;
        p.meta.touch(ctx.now);
        subports::release(all, p);
    }

    trunk.meta.touch(ctx.now);
    Ok(Success::new(store(all, trunk)))
}
