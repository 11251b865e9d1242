//! Routers.

use super::envelope::{bodies, resources};
use super::networks::Network;
use super::ports::{FixedIp, FixedIpSetting, LIST_MAX, Status};
use super::{Naming, Owner, Route, RouteSetting, Standard};
use crate::{
    Defaulted, Flag, Flatten, IdOf, Invalid, Json, List, Minor, Nullable, Omit, Parse, Text, Wire, request,
    response,
};
use serde_json::json;

/// A gateway, or `{}` for none.
pub struct GatewayOrNone;

impl Wire for GatewayOrNone {
    type Value = Option<GatewaySettings>;

    fn schema(minor: Minor) -> Json {
        json!({"anyOf": [GatewaySettings::schema(minor), {"type": "object", "maxProperties": 0}]})
    }
}

impl Parse for GatewayOrNone {
    fn parse(json: &Json, minor: Minor) -> Result<Self::Value, Invalid> {
        (*json != json!({})).then(|| GatewaySettings::parse(json, minor)).transpose()
    }
}

request! {
    #[derive(Default)]
    pub struct NewRouter: Closed {
        settings: Flatten<RouterSettings>,
        owner: Flatten<Owner>,
        flavor_id: Option<Text<0, 255>>,
    }

    /// The fields of a router that can change. Null removes the gateway, or all routes.
    #[derive(Default)]
    pub struct RouterSettings: Closed {
        naming: Flatten<Naming>,
        admin_state_up: Option<Flag>,
        external_gateway_info: Nullable<GatewayOrNone>,
        routes: Nullable<List<RouteSetting, 1000>>,
        distributed: Option<Flag>,
        ha: Option<Flag>,
        availability_zone_hints: Defaulted<List<Text<0, 255>, 64>>,
    }

    /// The body of `add_extraroutes` and `remove_extraroutes`.
    pub struct ExtraRoutes: Closed {
        routes: Defaulted<List<RouteSetting, 1000>>,
    }

    #[derive(Default)]
    pub struct GatewaySettings: Open {
        network_id: Text<1, 64>,
        enable_snat: Option<Flag>,
        qos_policy_id: Option<Text<0, 64>>,
        external_fixed_ips: Option<List<FixedIpSetting, LIST_MAX>>,
    }

    /// The interface to add or remove, by its subnet or its port.
    #[derive(Default)]
    pub struct InterfaceRequest: Open {
        subnet_id: Option<Text<1, 64>>,
        port_id: Option<Text<1, 64>>,
    }
}

response! {
    pub struct Router: Decode {
        id: IdOf<Router>,
        name: String,
        admin_state_up: bool,
        status: Status,
        status_reason: Omit<String>,
        external_gateway_info: Option<Gateway>,
        availability_zones: Vec<String>,
        availability_zone_hints: Vec<String>,
        routes: Vec<Route>,
        flavor_id: (),
        distributed: Omit<bool>,
        ha: Omit<bool>,
        standard: Flatten<Standard>,
    }

    /// A router's port in an external network.
    pub struct Gateway: Decode {
        network_id: IdOf<Network>,
        external_fixed_ips: Vec<FixedIp>,
        enable_snat: bool,
    }

    /// The interface that was added or removed. `id` is the router's.
    pub struct Interface {
        id: String,
        project_id: String,
        tenant_id: String,
        port_id: String,
        network_id: String,
        subnet_id: Option<String>,
        subnet_ids: Vec<String>,
    }
}

resources! { Router = "router", "routers"; }
bodies! { Router: NewRouter, RouterSettings, ExtraRoutes; }
