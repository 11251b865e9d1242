//! Listeners: a port of a balancer's address.

use crate::kind::{ResourceKind, children, find, invalid, of_path, pools_of};
use crate::policy::WRITE;
use crate::resource::{self, Answer, conclude, ids, of_body, set, set_common, set_number, store};
use crate::status::{Statuses, summary};
use crate::{files, l7_policies, pools, tls, tree};
use cloud_api::NoContent;
use cloud_api::balancer::{self as api, IdOnly, Operating};
use cloud_state::balancer::{Balancer, Listener, Policy, Resource};
use cloud_state::{Ctx, Halt, Owned, State, ToChange};
use core::net::IpAddr;
use hostnet_core::balancer::settings::{ForwardedHeader, Protocol, Timeouts};
use http_core::Fault;
use ipnet::IpNet;
use levels::CloudLevel;
use std::collections::BTreeMap;

impl ResourceKind for Listener {
    type View = api::Listener;
    const TITLE: &str = "Listener";
    const QUOTA: &str = "listener";
    const MAX: usize = api::LISTENERS_MAX;

    fn view(_: &Ctx<'_>, state: &State, row: &Resource<Self>, standard: api::Standard) -> api::Listener {
        let own = &row.settings;
        let cidrs: Vec<_> = own.allowed_cidrs.iter().map(IpNet::to_string).collect();
        let has_tls = own.tls.is_some();
        let tls = own.tls.clone().unwrap_or_default();
        let spelled = |(header, is_on): (&ForwardedHeader, &bool)| {
            let spelling = own.header_spellings.get(header).cloned();
            (header.word().into(), spelling.unwrap_or_else(|| is_on.to_string()))
        };

        api::Listener {
            standard,
            protocol: own.protocol,
            protocol_port: own.port,
            connection_limit: own.connection_limit.map_or(-1, i64::from),
            default_pool_id: own.default_pool.as_ref().map(Into::into),
            loadbalancers: vec![IdOnly { id: row.balancer.clone() }],
            l7policies: ids(children::<Policy>(&state.balancer, &row.id)),
            allowed_cidrs: Some(cidrs).filter(|cidrs| !cidrs.is_empty()),
            insert_headers: own.insert_headers.iter().map(spelled).collect(),
            timeout_client_data: own.timeouts.client_data,
            timeout_member_connect: own.timeouts.member_connect,
            timeout_member_data: own.timeouts.member_data,
            timeout_tcp_inspect: own.timeouts.tcp_inspect,
            default_tls_container_ref: tls::reference(&tls.common.certificate),
            sni_container_refs: tls.sni.iter().map(|secret| secret.reference.clone()).collect(),
            client_ca_tls_container_ref: tls::reference(&tls.common.ca),
            client_authentication: tls.client_authentication,
            client_crl_container_ref: tls::reference(&tls.common.crl),
            negotiated: tls::negotiated(&tls.common, has_tls, own.protocol),
            hsts_max_age: tls.hsts.max_age,
            hsts_include_subdomains: Some(tls.hsts.includes_subdomains),
            hsts_preload: Some(tls.hsts.is_preloaded),
            tls_certificates: tls::certificates(&state.balancer, row),
        }
    }

    fn operating(statuses: &Statuses<'_>, row: &Resource<Self>) -> Operating {
        summary(
            pools_of(statuses.all, row).filter(|pool| pool.is_up).map(|pool| pools::health(statuses, pool)),
        )
    }
}

fn cidr(text: String) -> Result<IpNet, Fault> {
    let net = text.parse::<IpNet>().or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
    net.map(|net| net.trunc()).map_err(|_| invalid(format!("'{text}' in allowed_cidrs is no CIDR.")))
}

fn header(name: &str) -> Result<ForwardedHeader, Fault> {
    let known = ForwardedHeader::ALL.iter().find(|(_, header_name)| *header_name == name);
    known.map(|(header, _)| *header).ok_or_else(|| invalid(format!("'{name}' cannot be in insert_headers.")))
}

fn change(
    ctx: &Ctx<'_>,
    state: &mut State,
    row: &mut Resource<Listener>,
    new: api::ListenerSettings,
) -> Result<(), Halt> {
    set_common(row, new.common);
    if let Some(Some(id)) = &new.default_pool_id {
        pools::check_in(state, &row.balancer, id)?;
    }

    let own = &mut row.settings;
    let defaults = Timeouts::default();
    set(&mut own.default_pool, new.default_pool_id.map(Some), None);
    set(&mut own.connection_limit, new.connection_limit.map(|n| n.map(|n| n.try_into().ok())), None);
    if let Some(cidrs) = new.allowed_cidrs {
        own.allowed_cidrs = cidrs.into_iter().flatten().map(cidr).collect::<Result<_, _>>()?;
    }

    if let Some(headers) = new.insert_headers {
        own.insert_headers.clear();
        own.header_spellings.clear();

        for (name, (is_on, spelling)) in headers.into_iter().flatten() {
            let header = header(&name)?;
            own.insert_headers.insert(header, is_on);

            // Terraform would find a difference at each run.
            if spelling != is_on.to_string() && state.level() >= CloudLevel::V5 {
                own.header_spellings.insert(header, spelling);
            }
        }
    }

    if !own.protocol.is_http() && !own.insert_headers.is_empty() {
        return Err(invalid("Only an HTTP or TERMINATED_HTTPS listener has insert_headers.").into());
    }
    if own.protocol != Protocol::TerminatedHttps && own.insert_headers.keys().any(|header| header.needs_tls())
    {
        return Err(invalid("Only a TERMINATED_HTTPS listener has X-SSL headers in insert_headers.").into());
    }

    set_number(&mut own.timeouts.client_data, new.timeout_client_data, defaults.client_data);
    set_number(&mut own.timeouts.member_connect, new.timeout_member_connect, defaults.member_connect);
    set_number(&mut own.timeouts.member_data, new.timeout_member_data, defaults.member_data);
    set_number(&mut own.timeouts.tcp_inspect, new.timeout_tcp_inspect, defaults.tcp_inspect);
    tls::change_listener(ctx, state, row, new.tls)
}

pub fn insert(
    ctx: &Ctx<'_>,
    state: &mut State,
    balancer: &Resource<Balancer>,
    new: api::NewListener,
) -> Result<String, Halt> {
    if matches!(new.protocol, Protocol::Proxy | Protocol::ProxyV2) {
        return Err(invalid("Only a pool has the protocol PROXY.").into());
    }

    let settings = Listener {
        protocol: new.protocol,
        port: resource::narrow(new.protocol_port),
        connection_limit: None,
        default_pool: new
            .default_pool
            .map(|pool| pools::named_or_new(ctx, state, balancer, pool))
            .transpose()?,
        allowed_cidrs: Vec::new(),
        insert_headers: BTreeMap::new(),
        header_spellings: BTreeMap::new(),
        timeouts: Timeouts::default(),
        tls: None,
    };

    let nested = settings.default_pool.clone();
    let mut row = resource::new(ctx, balancer, settings);
    change(ctx, state, &mut row, new.settings)?;
    row.settings.default_pool = nested.or(row.settings.default_pool);

    let id = store(ctx, state, row.duplicate())?;
    files::check_count(&state.balancer, &balancer.id)?;
    for policy in new.l7policies {
        l7_policies::insert(ctx, state, &row, policy)?;
    }

    Ok(id)
}

pub fn create(ctx: &Ctx<'_>, state: &mut State, body: api::CreateListener) -> Answer<201, Listener> {
    let balancer = of_body(ctx, state, "loadbalancer_id", body.listener.loadbalancer_id.as_deref())?;
    let id = insert(ctx, state, &balancer, body.listener)?;
    conclude::<_, Listener>(ctx, state, &id)
}

pub fn update(ctx: &Ctx<'_>, state: &mut State, body: api::UpdateListener) -> Answer<200, Listener> {
    let mut row = of_path(ctx, state)?.to_change(ctx, WRITE)?;
    change(ctx, state, &mut row, body.listener)?;
    let id = store(ctx, state, row)?;
    conclude::<_, Listener>(ctx, state, &id)
}

pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let mut row = find::<Listener>(state, ctx.param("id"))?.to_change(ctx, WRITE)?;
    for policy in children::<Policy>(&state.balancer, &row.id).map(Owned::for_cloud).collect::<Vec<_>>() {
        l7_policies::remove(&mut state.balancer, policy);
    }
    state.balancer.listeners.delete(row.duplicate());
    tree::commit(ctx, state, &row.balancer)?;
    Ok(NoContent::EMPTY)
}
