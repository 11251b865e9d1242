//! Members: the addresses and ports that a pool's connections go to.

use crate::kind::{ResourceKind, children, find, invalid, monitor_of, of_path};
use crate::policy::WRITE;
use crate::resource::{self, Answer, conclude, narrow, set, set_common, set_number, store};
use crate::status::Statuses;
use crate::tree;
use cloud_api::Accepted;
use cloud_api::balancer::{self as api, Operating};
use cloud_route::Query;
use cloud_state::balancer::{Balancer, Member, Pool, Resource};
use cloud_state::{Ctx, Halt, Owned, State, ToChange};
use core::net::{IpAddr, SocketAddr};
use hostnet_core::balancer::settings::Protocol;
use http_core::Fault;
use std::collections::{BTreeMap, BTreeSet};

impl ResourceKind for Member {
    type View = api::Member;
    const TITLE: &str = "Member";
    const QUOTA: &str = "member";
    const MAX: usize = api::MEMBERS_MAX;

    fn view(_: &Ctx<'_>, _: &State, row: &Resource<Self>, standard: api::Standard) -> api::Member {
        let own = &row.settings;
        let text = |address: IpAddr| {
            let spelling = own.spellings.iter().find(|text| text.parse() == Ok(address));
            spelling.cloned().unwrap_or_else(|| address.to_string())
        };
        api::Member {
            standard,
            address: text(own.address),
            protocol_port: own.port,
            subnet_id: own.subnet.clone(),
            weight: own.weight,
            backup: own.is_backup,
            monitor_address: own.monitor_address.map(text),
            monitor_port: own.monitor_port,
        }
    }

    fn operating(statuses: &Statuses<'_>, row: &Resource<Self>) -> Operating {
        let has_monitor = monitor_of(statuses.all, &row.parent).is_some_and(|monitor| monitor.is_up);
        match statuses.health(&row.id) {
            Some(false) if has_monitor => Operating::Error,
            _ if row.settings.weight == 0 => Operating::Draining,
            _ if !has_monitor => Operating::NoMonitor,
            Some(_) => Operating::Online,
            None => Operating::Offline,
        }
    }
}

/// Refuses an address that is no other machine's, such as that of the metadata service.
fn check_address(address: IpAddr) -> Result<(), Fault> {
    let is_local = match address {
        IpAddr::V4(a) => a.is_link_local() || a.is_broadcast() || a.octets()[0] == 0,
        IpAddr::V6(a) => a.is_unicast_link_local() || a.is_unspecified() || a.to_ipv4_mapped().is_some(),
    };
    if is_local || address.is_loopback() || address.is_multicast() {
        return Err(invalid(format!("{address} cannot be a member's address.")));
    }

    Ok(())
}

fn unusual((address, text): (IpAddr, String)) -> Option<String> {
    (address.to_string() != text).then_some(text)
}

fn change(row: &mut Resource<Member>, new: api::MemberSettings) -> Result<(), Fault> {
    set_common(row, new.common);
    let own = &mut row.settings;
    set_number(&mut own.weight, new.weight, 1);
    set(&mut own.is_backup, new.backup, false);

    if let Some(new) = new.monitor_address {
        own.monitor_address = new.as_ref().map(|(address, _)| *address);
        own.spellings.retain(|text| text.parse() == Ok(own.address));
        own.spellings.extend(new.and_then(unusual));
    }

    set(&mut own.monitor_port, new.monitor_port.map(|port| Some(port.map(narrow))), None);
    [own.address].into_iter().chain(own.monitor_address).try_for_each(check_address)
}

fn endpoint(new: &api::NewMember) -> SocketAddr {
    SocketAddr::new(new.address.0, narrow(new.protocol_port))
}

fn duplicate(at: SocketAddr) -> Fault {
    Fault::conflict(format!("Another member on this pool is already using {at}."))
}

/// Stores a new member, or gives `old` these settings and the defaults of all others.
fn put(
    ctx: &Ctx<'_>,
    state: &mut State,
    pool: &Resource<Pool>,
    old: Option<Resource<Member>>,
    new: api::NewMember,
) -> Result<String, Fault> {
    let own = find::<Balancer>(state, &pool.balancer)?.settings.address;
    if new.address.0 == own {
        return Err(invalid("A load balancer cannot be its own member."));
    }
    if pool.settings.protocol == Protocol::Udp && new.address.0.is_ipv6() != own.is_ipv6() {
        return Err(Fault::absent("UDP members of another IP version than their load balancer's"));
    }

    let settings = Member {
        address: new.address.0,
        port: narrow(new.protocol_port),
        subnet: new.subnet_id.filter(|id| !id.is_empty()),
        weight: 1,
        is_backup: false,
        monitor_address: None,
        monitor_port: None,
        spellings: unusual(new.address).into_iter().collect(),
    };

    let mut row = match old {
        Some(old) => Resource { settings, is_up: true, ..old },
        None => resource::new(ctx, pool, settings),
    };
    change(&mut row, new.settings)?;
    store(ctx, state, row)
}

/// Stores members. One that has the address and port of an old one takes its place, and keeps its id.
pub fn insert_all(
    ctx: &Ctx<'_>,
    state: &mut State,
    pool: &Resource<Pool>,
    all: Vec<api::NewMember>,
) -> Result<(), Fault> {
    let old =
        children::<Member>(&state.balancer, &pool.id).map(|row| (row.settings.endpoint(), row.for_cloud()));
    let mut old: BTreeMap<_, _> = old.collect();
    let mut seen = BTreeSet::new();
    for new in all {
        let at = endpoint(&new);
        if !seen.insert(at) {
            return Err(duplicate(at));
        }
        put(ctx, state, pool, old.remove(&at), new)?;
    }

    Ok(())
}

pub fn create(ctx: &Ctx<'_>, state: &mut State, body: api::CreateMember) -> Answer<201, Member> {
    let pool = find::<Pool>(state, ctx.param("parent"))?.to_change(ctx, WRITE)?;
    let at = endpoint(&body.member);
    if children::<Member>(&state.balancer, &pool.id).any(|other| other.settings.endpoint() == at) {
        return Err(duplicate(at).into());
    }

    let id = put(ctx, state, &pool, None, body.member)?;
    conclude::<_, Member>(ctx, state, &id)
}

pub fn update(ctx: &Ctx<'_>, state: &mut State, body: api::UpdateMember) -> Answer<200, Member> {
    let mut row = of_path(ctx, state)?.to_change(ctx, WRITE)?;
    change(&mut row, body.member)?;
    let id = store(ctx, state, row)?;
    conclude::<_, Member>(ctx, state, &id)
}

/// `PUT .../pools/{parent}/members`.
pub fn replace(
    ctx: &Ctx<'_>,
    state: &mut State,
    Query(query): Query<api::Replacement>,
    body: api::ReplaceMembers,
) -> Result<Accepted, Halt> {
    let pool = find::<Pool>(state, ctx.param("parent"))?.to_change(ctx, WRITE)?;
    let desired: BTreeSet<_> = body.members.iter().map(endpoint).collect();
    let old = children::<Member>(&state.balancer, &pool.id);
    for gone in
        resource::ids(old.filter(|m| !query.additive_only && !desired.contains(&m.settings.endpoint())))
    {
        state.balancer.members.remove_for_cloud(&gone.id);
    }

    insert_all(ctx, state, &pool, body.members)?;
    tree::commit(ctx, state, &pool.balancer)?;
    Ok(Accepted::EMPTY)
}
