//! Calls of the network and load-balancing services.

use crate::resource::path_of;
use crate::{Api, Call};
use cloud_api::balancer::{Balancer, Member, Pool, Stats};
use cloud_api::network::ports::Port;
use cloud_api::network::routers::Router;
use cloud_api::network::subnets::Subnet;
use cloud_api::{IdOf, Json};
use http_core::Method;
use serde_json::json;

/// What names a router's interface.
#[derive(Clone, Copy)]
pub enum RouterInterface<'a> {
    /// The subnet whose gateway it is.
    Subnet(&'a IdOf<Subnet>),
    Port(&'a IdOf<Port>),
}

impl RouterInterface<'_> {
    fn body(self) -> Json {
        match self {
            RouterInterface::Subnet(id) => json!({"subnet_id": id.as_str()}),
            RouterInterface::Port(id) => json!({"port_id": id.as_str()}),
        }
    }
}

impl Api {
    /// Connects a router.
    pub fn add_router_interface(&self, id: &IdOf<Router>, interface: RouterInterface<'_>) -> Call<'_, ()> {
        let call = self.prepare(Method::Put, &path_of(id, "/add_router_interface"));
        call.body(interface.body()).returning_nothing()
    }

    /// Disconnects it.
    pub fn remove_router_interface(&self, id: &IdOf<Router>, interface: RouterInterface<'_>) -> Call<'_, ()> {
        let call = self.prepare(Method::Put, &path_of(id, "/remove_router_interface"));
        call.body(interface.body()).returning_nothing()
    }

    /// A load balancer's counters.
    pub fn balancer_stats(&self, id: &IdOf<Balancer>) -> Call<'_, Stats> {
        self.prepare(Method::Get, &path_of(id, "/stats")).within("stats").returning::<Stats>()
    }

    /// The members of a load balancer's pool.
    pub fn pool_members(&self, id: &IdOf<Pool>) -> Call<'_, Vec<Member>> {
        self.prepare(Method::Get, &path_of(id, "/members")).within("members").returning::<Vec<Member>>()
    }
}
