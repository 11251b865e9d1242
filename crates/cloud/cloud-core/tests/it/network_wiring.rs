//! How compute and hosts use the network service, from a server's first interface to a router's move.

use cloud_network::{
    NetworkRequest, bind, groups_of, host_is, host_lives, interfaces, networks, networks_of, plan, plug,
    routers, subnets, unplug_all, wired,
};
use cloud_route::Handler;
use cloud_state::identity::{Caller, Scope, Token};
use cloud_state::network::{Gateway, INTERFACE, Port, Router};
use cloud_state::{Ctx, LocalState, Options, Owned, State};
use core::net::IpAddr;
use http_core::{Method, Params, Request};
use serde_json::{Value, json};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use types::Utime;

const NOW: Utime = Utime { sec: 1_800_000_000, nsec: 0 };

/// Runs `work` for a member of project `p`, with a request of its own.
fn by_member<T>(random: u8, body: &Value, work: impl FnOnce(&Ctx<'_>) -> T) -> T {
    let mut request = Request::new(Method::Post, "/");
    (request.body, request.random) = (body.to_string().into(), [random; 32]);

    let local = LocalState::new(
        cloud_state::members::MemberId::first(),
        (&[0; 32]).into(),
        Options::default(),
        [0; 32],
    );

    let token = Token {
        user: "u".into(),
        scope: Scope::Project("p".into()),
        methods: Vec::new(),
        issued: 0,
        expires: 0,
        audit: Vec::new(),
        credential: None,
        trust: None,
        session_end: None,
    };

    let roles: BTreeSet<String> = ["member".to_owned()].into();
    let caller = Caller { token, roles: roles.clone(), role_names: roles, scope_domain: None };
    work(&Ctx {
        is_new: true,
        now: NOW,
        request: &request,
        params: Params::default(),
        root: String::new(),
        local: &local,
        version: None,
        caller: Some(caller),
        done: &[],
        draws: Cell::new(0),
        flow: Cell::new(None),
    })
}

/// Makes a resource by its handler, and gives its id.
fn made<'s, I>(
    state: &'s mut State,
    random: u8,
    body: &Value,
    handler: impl Handler<&'s mut State, I>,
) -> String {
    let answer =
        by_member(random, body, |ctx| handler.run(ctx, state, cloud_network::input::refusal)).unwrap();
    let value = answer.value();
    let resource = value.as_object().and_then(|o| o.values().next()).unwrap();
    resource["id"].as_str().unwrap().to_owned()
}

fn network(state: &mut State) -> (String, String) {
    let network = made(state, 1, &json!({"network": {"name": "n"}}), networks::create);
    let body = json!({"subnet": {"network_id": network, "cidr": "10.0.0.0/24", "ip_version": 4}});
    let subnet = made(state, 2, &body, subnets::create);
    (network, subnet)
}

fn hosts(state: &mut State) {
    for (name, address) in [("h1", [192, 0, 2, 1]), ("h2", [192, 0, 2, 2])] {
        host_is(state, NOW, name, IpAddr::from(address), BTreeMap::new());
    }
}

#[test]
fn a_servers_interfaces_come_move_and_go_with_it() {
    let mut state = State::default();
    let (network, _) = network(&mut state);
    hosts(&mut state);
    assert_eq!(networks_of(&state, "p"), [network.as_str()]);

    let body = json!({"port": {"network_id": network, "name": "own"}});
    let own = made(&mut state, 3, &body, cloud_network::ports::create);
    let address: IpAddr = [10, 0, 0, 77].into();
    for (random, requested) in
        [(4, NetworkRequest::Network(network, Some(address))), (5, NetworkRequest::Port(own.clone()))]
    {
        by_member(random, &Value::Null, |ctx| {
            let groups = groups_of(ctx, &mut state, "p", &["default".to_owned()]).unwrap();
            plug(ctx, &mut state, "p", "server", &requested, &groups).unwrap();
            // Nobody gets a port that somebody has, and no address twice.
            assert!(plug(ctx, &mut state, "p", "other", &requested, &groups).is_err());
        });
    }

    bind(&mut state, NOW, "server", "h1");
    let all = interfaces(&state, "server");
    assert!(all.len() == 2 && all.iter().any(|i| i.fixed[0].1 == address));
    assert!(all.iter().all(|i| i.groups == ["default"] && i.mtu == 1450 && i.tap.len() == 15 && !i.is_wired));

    let ports: BTreeSet<String> = all.iter().map(|i| i.port.clone()).collect();
    assert!(wired(&mut state, NOW, "h1", &ports) && !wired(&mut state, NOW, "h1", &ports));
    assert!(interfaces(&state, "server").iter().all(|i| i.is_wired));
    assert_eq!((plan(&state, "h1").ports.len(), plan(&state, "h2").ports.len()), (2, 0));

    bind(&mut state, NOW, "server", "h2");
    assert!(interfaces(&state, "server").iter().all(|i| !i.is_wired));
    assert_eq!((plan(&state, "h1").ports.len(), plan(&state, "h2").ports.len()), (0, 2));
    unplug_all(&mut state, NOW, "server");

    let left: Vec<&str> = state.network.ports.iter().map(|p| p.id.as_str()).collect();
    assert_eq!(left, [own], "the port that a user made stays");
    assert_eq!(plan(&state, "h2").ports, []);
}

#[test]
fn a_mac_address_with_a_sign_is_refused_and_a_stored_one_reaches_no_host() {
    const SIGNED: &str = "+a:16:3e:00:00:01";
    assert!(cloud_network::input::mac("mac_address", SIGNED).is_err());
    assert_eq!(cloud_network::input::mac("mac_address", "FA-16-3e-00-00-01").unwrap(), "fa:16:3e:00:00:01");

    let mut state = State::default();
    let (network, _) = network(&mut state);
    hosts(&mut state);

    for (random, host) in [(3, "h1"), (4, "h1"), (5, "h2")] {
        by_member(random, &Value::Null, |ctx| {
            let mut p =
                cloud_network::ports::new(ctx, &state.network, "p", &network, "compute:nova", "server");
            p.host = host.to_owned();
            if random == 3 {
                p.mac = SIGNED.to_owned();
            }
            state.network.ports.put(p);
        });
    }

    for host in ["h1", "h2"] {
        let plan = plan(&state, host);
        assert_eq!((plan.invalid_name(), plan.ports.len(), plan.networks[0].remote.len()), (None, 1, 1));
    }
}

#[test]
fn a_router_leaves_a_host_that_dies() {
    let mut state = State::default();
    let (network, subnet) = network(&mut state);
    hosts(&mut state);
    let router = made(&mut state, 3, &json!({"router": {"name": "r"}}), routers::create);
    assert_eq!(state.network.routers.get(&router).unwrap().host, "", "without an interface it is nowhere");

    by_member(4, &Value::Null, |ctx| {
        let mut p = cloud_network::ports::new(ctx, &state.network, "p", &network, INTERFACE, &router);
        p.ips = vec![cloud_state::network::Fixed { subnet, address: [10, 0, 0, 1].into() }];
        state.network.ports.put(p);
    });

    cloud_network::placement::schedule(&mut state);
    let is_at = |state: &State, host: &str| plan(state, host).routers.iter().any(|r| r.id == router);
    assert!(is_at(&state, "h1") && !is_at(&state, "h2"));

    host_lives(&mut state, "h1", false);
    assert!(is_at(&state, "h1") && !is_at(&state, "h2"), "it may still answer there");
    cloud_network::fail_over(&mut state, "h1");
    assert!(is_at(&state, "h2") && !is_at(&state, "h1"));

    // It stays there when the other one is back, and is nowhere without any.
    host_lives(&mut state, "h1", true);
    assert!(is_at(&state, "h2"));

    host_lives(&mut state, "h1", false);
    host_lives(&mut state, "h2", false);
    cloud_network::fail_over(&mut state, "h2");
    assert!(!is_at(&state, "h1") && !is_at(&state, "h2"));
}

#[test]
fn a_router_forwards_nothing_through_a_disabled_port() {
    let mut state = State::default();
    let (network, _) = network(&mut state);
    hosts(&mut state);
    let id = made(&mut state, 3, &json!({"router": {"name": "r"}}), routers::create);

    let [inner, other, outer] =
        [(4, INTERFACE), (5, INTERFACE), (6, routers::GATEWAY)].map(|(random, owner)| {
            let new =
                |ctx: &Ctx<'_>| cloud_network::ports::new(ctx, &state.network, "p", &network, owner, &id);
            let port = by_member(random, &Value::Null, new);
            let port_id = port.id.clone();
            state.network.ports.put(port);
            port_id
        });
    let router = state.network.routers.get(&id).unwrap().for_cloud();
    let gateway = Some(Gateway { network, port: outer.clone(), snat: true });
    state.network.routers.put(Router { gateway, ..router });
    cloud_network::placement::schedule(&mut state);

    let mut connected_after = |port: &str, up: bool| {
        let port = state.network.ports.get(port).unwrap().for_cloud();
        state.network.ports.put(Port { up, ..port });

        let router = plan(&state, "h1").routers.remove(0);
        let all = router.interfaces.into_iter().chain(router.gateway.map(|gateway| gateway.interface));
        BTreeSet::from_iter(all.map(|interface| interface.port))
    };
    assert_eq!(connected_after(&inner, false), [other.clone(), outer.clone()].into());
    assert_eq!(connected_after(&outer, false), [other.clone()].into());
    assert_eq!(connected_after(&inner, true), [inner.clone(), other.clone()].into());
    assert_eq!(connected_after(&outer, true), [inner, other, outer].into());
}
