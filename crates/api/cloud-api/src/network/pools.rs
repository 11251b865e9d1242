//! Subnet pools and address scopes.

use super::envelope::{bodies, resources};
use super::{Naming, Number, Owner, Prefix, Standard};
use crate::{Flag, Flatten, Ignored, Json, List, Minor, Nullable, Render, Text, Wire, request, response};
use serde_json::json;

/// The length of a prefix. Stock writes it as text, but after a `PUT` as a number.
pub enum Length {
    Text(u8),
    Number(u8),
}

impl Wire for Length {
    type Value = Length;

    fn schema(_: Minor) -> Json {
        json!({"type": ["string", "integer"]})
    }
}

impl Render for Length {
    fn render(length: Length, _: Minor) -> Json {
        match length {
            Length::Text(length) => length.to_string().into(),
            Length::Number(length) => length.into(),
        }
    }
}

request! {
    /// A new pool. It needs `prefixes`, which also decide its IP version.
    pub struct NewSubnetPool: Closed {
        settings: Flatten<SubnetPoolSettings>,
        owner: Flatten<Owner>,
        shared: Option<Flag>,
        ip_version: Ignored,
    }

    /// The fields of a pool that can change.
    pub struct SubnetPoolSettings: Closed {
        naming: Flatten<Naming>,
        prefixes: Option<List<Prefix, 100>>,
        default_prefixlen: Option<Number>,
        min_prefixlen: Option<Number>,
        max_prefixlen: Option<Number>,
        is_default: Option<Flag>,
        default_quota: Option<Number>,
        address_scope_id: Nullable<Text<1, 64>>,
    }

    /// A new address scope.
    pub struct NewAddressScope: Closed {
        settings: Flatten<AddressScopeSettings>,
        owner: Flatten<Owner>,
        ip_version: Number,
    }

    /// The fields of a scope that can change.
    pub struct AddressScopeSettings: Closed {
        name: Option<Text<0, 255>>,
        shared: Option<Flag>,
    }
}

response! {
    /// A pool that subnets are cut from.
    pub struct SubnetPool {
        id: String,
        name: String,
        default_prefixlen: Length,
        min_prefixlen: Length,
        max_prefixlen: Length,
        is_default: bool,
        shared: bool,
        prefixes: Vec<String>,
        ip_version: u8,
        default_quota: Option<u64>,
        address_scope_id: Option<String>,
        standard: Flatten<Standard>,
    }

    pub struct AddressScope {
        id: String,
        project_id: String,
        name: String,
        shared: bool,
        ip_version: u8,
        tenant_id: String,
    }
}

resources! {
    SubnetPool = "subnetpool", "subnetpools";
    AddressScope = "address_scope", "address_scopes";
}
bodies! {
    SubnetPool: NewSubnetPool, SubnetPoolSettings;
    AddressScope: NewAddressScope, AddressScopeSettings;
}
