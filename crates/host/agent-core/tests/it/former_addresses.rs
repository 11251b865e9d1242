//! An address that a router gives up goes to nobody else while its host may still answer at it.

use crate::evacuations::{force_down, router_hosts, wait};
use crate::migrations::{boot, site, until};
use crate::servers::id_of;
use crate::world::World;
use http_core::Method::{Delete, Get, Post, Put};
use serde_json::{Value, json};

const ROOT: &str = "/network/v2.0";
const INTERFACE: &str = "192.0.2.1";
/// The first two of the three addresses in the pool.
const GATEWAY: &str = "198.51.100.2";
const FLOATING: &str = "198.51.100.3";

/// A router on the first host, with an interface, a gateway and a floating IP.
struct Scene {
    w: World,
    inner: String,
    subnet: String,
    outer: String,
    router: String,
    floating: String,
}

fn create(w: &mut World, kind: &str, fields: Value) -> String {
    id_of(&w.ok(Post, &format!("{ROOT}/{kind}s"), json!({kind: fields})))
}

impl Scene {
    fn new() -> Scene {
        let (mut w, _) = site(1, 2);
        let inner = create(&mut w, "network", json!({}));
        let subnet = json!({"network_id": inner, "ip_version": 4, "cidr": "192.0.2.0/24"});
        let subnet = create(&mut w, "subnet", subnet);

        let outer = create(&mut w, "network", json!({"router:external": true}));
        let pool = json!([{"start": GATEWAY, "end": "198.51.100.4"}]);
        let public = json!({
            "network_id": outer, "ip_version": 4, "cidr": "198.51.100.0/24", "allocation_pools": pool,
            "enable_dhcp": false,
        });
        create(&mut w, "subnet", public);

        let gateway = json!({"network_id": outer, "external_fixed_ips": [{"ip_address": GATEWAY}]});
        let router = create(&mut w, "router", json!({"external_gateway_info": gateway}));
        w.ok(Put, &format!("{ROOT}/routers/{router}/add_router_interface"), json!({"subnet_id": subnet}));

        let port = create(&mut w, "port", json!({"network_id": inner}));
        let floating =
            json!({"floating_network_id": outer, "floating_ip_address": FLOATING, "port_id": port});
        let floating = create(&mut w, "floatingip", floating);
        w.run(2);
        assert_eq!(router_hosts(&w), [0]);
        Scene { w, inner, subnet, outer, router, floating }
    }

    fn delete_router(&mut self) {
        let floating = format!("{ROOT}/floatingips/{}", self.floating);
        self.w.ok(Put, &floating, json!({"floatingip": {"port_id": null}}));
        self.w.ok(Delete, &floating, Value::Null);

        let router = format!("{ROOT}/routers/{}", self.router);
        self.w.ok(Put, &format!("{router}/remove_router_interface"), json!({"subnet_id": self.subnet}));
        self.w.ok(Delete, &router, Value::Null);
    }

    /// The statuses of requests for ports at the router's three addresses.
    fn take_addresses(&mut self) -> [u16; 3] {
        [(&self.inner, INTERFACE), (&self.outer, GATEWAY), (&self.outer, FLOATING)].map(
            |(network, address)| {
                let port = json!({"port": {"network_id": network, "fixed_ips": [{"ip_address": address}]}});
                self.w.api_request(Post, &format!("{ROOT}/ports"), port).status
            },
        )
    }
}

#[test]
fn a_request_for_a_deleted_routers_address_waits_for_its_host() {
    let mut s = Scene::new();
    s.delete_router();
    assert_eq!(router_hosts(&s.w), [0], "the host has not heard of it");

    assert_eq!(s.take_addresses(), [201; 3]);
    assert_eq!(router_hosts(&s.w), [0; 0]);
}

#[test]
fn the_addresses_of_a_router_that_is_deleted_while_its_agent_is_down_stay_reserved() {
    for end in ["agent returns", "forced down", "fenced"] {
        let mut s = Scene::new();
        if end == "fenced" {
            boot(&mut s.w, &s.inner, "small");
        }
        s.w.kill_agent(0);
        s.delete_router();
        assert_eq!(s.take_addresses(), [409; 3]);

        let any = json!({"floatingip": {"floating_network_id": s.outer}});
        let last = s.w.ok(Post, &format!("{ROOT}/floatingips"), any.clone());
        assert_eq!(last["floatingip"]["floating_ip_address"], "198.51.100.4");
        assert_eq!(s.w.api_request(Post, &format!("{ROOT}/floatingips"), any).status, 409);

        match end {
            "agent returns" => s.w.revive(0),
            "forced down" => force_down(&mut s.w, 0, true),
            _ => s.w.power_cut(0),
        }
        until(&mut s.w, |w| w.state().unwrap().network.former_addresses.is_empty());
        assert_eq!(s.take_addresses(), [201; 3], "{end}");
    }
}

#[test]
fn another_subnets_free_address_goes_before_a_reserved_one() {
    let mut s = Scene::new();
    s.w.kill_agent(0);
    s.delete_router();

    let port = json!({"network_id": s.outer});
    create(&mut s.w, "port", port.clone());

    // Subnets are tried by their random ids, so some of these come after the first.
    for n in 0..8 {
        let pool = json!([{"start": format!("10.0.{n}.2"), "end": format!("10.0.{n}.2")}]);
        let subnet = json!({
            "network_id": s.outer, "ip_version": 4, "cidr": format!("10.0.{n}.0/24"), "allocation_pools": pool,
            "enable_dhcp": false,
        });
        create(&mut s.w, "subnet", subnet);

        let made = s.w.ok(Post, &format!("{ROOT}/ports"), json!({"port": port}));
        assert_eq!(made["port"]["fixed_ips"][0]["ip_address"], format!("10.0.{n}.2"));
    }
}

#[test]
fn a_router_takes_its_own_address_back_while_its_agent_is_down() {
    let mut s = Scene::new();
    s.w.kill_agent(0);
    let router = format!("{ROOT}/routers/{}", s.router);
    s.w.ok(Delete, &format!("{ROOT}/floatingips/{}", s.floating), Value::Null);
    s.w.ok(Put, &format!("{router}/remove_router_interface"), json!({"subnet_id": s.subnet}));
    wait(&mut s.w, 20);

    s.w.ok(Put, &format!("{router}/add_router_interface"), json!({"subnet_id": s.subnet}));
    let ports = s.w.ok(Get, &format!("{ROOT}/ports?device_owner=network:router_interface"), Value::Null);
    assert_eq!(ports["ports"][0]["fixed_ips"][0]["ip_address"], INTERFACE);
}
