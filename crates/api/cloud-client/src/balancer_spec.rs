//! [`BalancerSpec`]: a load balancer to create, and the calls that change one.

use crate::call::{escape, without_nulls};
use crate::resource::path_of;
use crate::{Api, Call, Resource};
use cloud_api::balancer::{Balancer, Member, Pool};
use cloud_api::network::subnets::Subnet;
use cloud_api::{IdOf, Json};
use http_core::Method;
use serde_json::json;

/// A balancer with one listener and its pool. What a user has chosen stays text, so the cloud judges it.
pub struct BalancerSpec<'a> {
    /// Its parts get it, too.
    pub name: &'a str,
    /// That of its address.
    pub subnet: IdOf<Subnet>,
    /// Octavia's name, such as `HTTP`.
    pub protocol: &'a str,
    pub port: u16,
    /// Octavia's name, such as `ROUND_ROBIN`.
    pub algorithm: &'a str,
    pub members: Vec<MemberSpec<'a>>,
    pub monitor: Option<MonitorSpec<'a>>,
}

/// A member of a pool.
pub struct MemberSpec<'a> {
    pub name: &'a str,
    pub subnet: &'a IdOf<Subnet>,
    pub address: &'a str,
    pub port: u16,
}

/// A health monitor that probes every 5 s.
pub struct MonitorSpec<'a> {
    /// Octavia's name, such as `TCP`.
    pub kind: &'a str,
    /// What a monitor of HTTP requests.
    pub path: Option<&'a str>,
}

impl MemberSpec<'_> {
    fn fields(&self) -> Json {
        let MemberSpec { name, subnet, address, port } = self;
        json!({"name": name, "subnet_id": subnet.as_str(), "address": address, "protocol_port": port})
    }
}

impl MonitorSpec<'_> {
    fn fields(&self) -> Json {
        without_nulls(
            json!({"type": self.kind, "url_path": self.path, "delay": 5, "timeout": 3, "max_retries": 2}),
        )
    }
}

impl BalancerSpec<'_> {
    fn fields(&self) -> Json {
        let BalancerSpec { name, subnet, protocol, port, algorithm, members, monitor } = self;
        let pool = without_nulls(json!({
            "name": name, "protocol": protocol, "lb_algorithm": algorithm,
            "members": members.iter().map(MemberSpec::fields).collect::<Json>(),
            "healthmonitor": monitor.as_ref().map(MonitorSpec::fields),
        }));

        let listener =
            json!({"name": name, "protocol": protocol, "protocol_port": port, "default_pool": pool});
        json!({"name": name, "vip_subnet_id": subnet.as_str(), "listeners": [listener]})
    }
}

impl Api {
    /// Makes a balancer with all its parts, or nothing.
    pub fn create_balancer(&self, balancer: &BalancerSpec<'_>) -> Call<'_, Balancer> {
        Balancer::COLLECTION.create(self, balancer.fields()).returning::<Balancer>()
    }

    /// Deletes a balancer with all its parts.
    pub fn delete_balancer(&self, id: &IdOf<Balancer>) -> Call<'_, ()> {
        self.prepare(Method::Delete, &path_of(id, "?cascade=true")).returning_nothing()
    }

    /// Adds a member to a pool.
    pub fn add_pool_member(&self, id: &IdOf<Pool>, member: &MemberSpec<'_>) -> Call<'_, ()> {
        let call = self.prepare(Method::Post, &path_of(id, "/members"));
        call.body(json!({"member": member.fields()})).returning_nothing()
    }

    /// Removes one.
    pub fn remove_pool_member(&self, id: &IdOf<Pool>, member: &IdOf<Member>) -> Call<'_, ()> {
        self.prepare(Method::Delete, &path_of(id, &format!("/members/{}", escape(member))))
            .returning_nothing()
    }
}
