//! The forms and fields that several resources have.

use crate::{
    Between, Decode, Invalid, Json, List, Minor, Parse, Render, SecondsTimestamp, Text, Wire, request,
    response,
};
use core::net::IpAddr;
use serde_json::json;

/// An integer whose bounds the handler checks, because Neutron names an exception for them.
pub type Number = Between<{ i64::MIN }, { i64::MAX }>;

/// An IP prefix or a single address. The handler reads it.
pub type Prefix = Text<0, 64>;

/// An IP address.
pub struct Address;

impl Wire for Address {
    type Value = IpAddr;

    fn schema(_: Minor) -> Json {
        json!({"type": "string", "anyOf": [{"format": "ipv4"}, {"format": "ipv6"}]})
    }
}

impl Parse for Address {
    fn parse(json: &Json, _: Minor) -> Result<IpAddr, Invalid> {
        let address = json.as_str().and_then(|text| text.parse().ok());
        address.ok_or_else(|| Invalid::because(json, "is not a valid IP address"))
    }
}

impl Render for Address {
    fn render(address: IpAddr, _: Minor) -> Json {
        address.to_string().into()
    }
}

impl Decode for Address {
    fn decode(json: &Json, minor: Minor) -> Result<IpAddr, Invalid> {
        Address::parse(json, minor)
    }
}

request! {
    /// The project that shall own a new resource, if not the caller's.
    #[derive(Default)]
    pub struct Owner: Closed {
        project_id: Option<Text<1, 255>>,
        tenant_id: Option<Text<1, 255>>,
    }

    /// The texts of a resource.
    #[derive(Default)]
    pub struct Naming: Closed {
        name: Option<Text<0, 255>>,
        description: Option<Text<0, 255>>,
    }

    /// A route of a router, or for the guests of a subnet.
    pub struct RouteSetting: Open {
        destination: Prefix,
        nexthop: Address,
    }

    /// `PUT /v2.0/{kind}/{id}/tags`.
    pub struct SetTags: Open {
        tags: List<Text<0, 255>, 50>,
    }
}

response! {
    /// Neutron's standard attributes, and the owner under both names.
    pub struct Standard: Decode {
        description: String,
        tags: Vec<String>,
        created_at: SecondsTimestamp,
        updated_at: SecondsTimestamp,
        revision_number: u64,
        tenant_id: String,
        project_id: String,
    }

    pub struct Route: Decode {
        destination: String,
        nexthop: Address,
    }

    pub struct Tags {
        tags: Vec<String>,
    }
}
