//! `/flavors`.

use super::fields::Name;
use crate::{Count, Defaulted, Flag, Flatten, Id, Invalid, Link, Minor, Omit, Parse, Render, Text, Wire};
use crate::{Decode, IdOf, request, response};
use serde_json::{Value as Json, json};
use std::collections::BTreeMap;

type Description = Text<0, 65_535>;

request! {
    /// `POST /flavors`.
    pub struct CreateFlavor: Closed {
        flavor: NewFlavor,
    }

    /// The flavor to make.
    pub struct NewFlavor: Closed {
        name: Name,
        /// Without one, or with `auto`, it gets a UUID.
        id: Option<Id>,
        vcpus: Count<1>,
        ram_mib: Count<1> as "ram",
        disk_gib: Count<0> as "disk",
        ephemeral_gib: Defaulted<Count<0>> as "OS-FLV-EXT-DATA:ephemeral",
        swap_mib: Defaulted<Count<0>> as "swap",
        rxtx_factor: Option<Factor>,
        is_public: Option<Flag> as "os-flavor-access:is_public",
        description: Option<Description> where 55..,
    }

    /// `PUT /flavors/{flavor_id}`.
    pub struct UpdateFlavor: Closed {
        flavor: FlavorUpdate,
    }

    /// All that can change of a flavor.
    pub struct FlavorUpdate: Closed {
        description: Option<Description>,
    }
}

response! {
    /// A flavor in short.
    pub struct FlavorSummary: Decode {
        id: IdOf<Flavor>,
        name: String,
        links: Vec<Link>,
        description: Option<String> where 55..,
    }

    pub struct Flavor: Decode {
        summary: Flatten<FlavorSummary>,
        vcpus: u32,
        ram_mib: u64 as "ram",
        disk_gib: u64 as "disk",
        ephemeral_gib: u64 as "OS-FLV-EXT-DATA:ephemeral",
        swap_mib: Swap as "swap",
        rxtx_factor: f64,
        is_public: bool as "os-flavor-access:is_public",
        is_disabled: bool as "OS-FLV-DISABLED:disabled",
        extra_specs: BTreeMap<String, String> where 61..,
    }

    /// `GET /flavors`.
    pub struct FlavorSummaries {
        flavors: Vec<FlavorSummary>,
        flavors_links: Omit<Vec<Link>>,
    }

    /// `GET /flavors/detail`.
    pub struct Flavors {
        flavors: Vec<Flavor>,
        flavors_links: Omit<Vec<Link>>,
    }

    pub struct FlavorResponse {
        flavor: Flavor,
    }

    /// `GET /flavors/{flavor_id}/os-extra_specs`.
    pub struct ExtraSpecs {
        extra_specs: BTreeMap<String, String>,
    }
}

/// A positive number, also as text.
pub struct Factor;

impl Wire for Factor {
    type Value = f64;

    fn schema(_: Minor) -> Json {
        json!({"type": ["number", "string"], "exclusiveMinimum": 0, "exclusiveMaximum": 1e6})
    }
}

impl Parse for Factor {
    fn parse(json: &Json, _: Minor) -> Result<f64, Invalid> {
        let number = json.as_f64().or_else(|| json.as_str()?.parse().ok()).filter(|n| *n > 0.0 && *n < 1e6);
        number.ok_or_else(|| Invalid::because(json, "is not a positive number below 1000000"))
    }
}

/// MiB of swap. Before 2.75, none is the empty text.
pub struct Swap;

impl Wire for Swap {
    type Value = u64;

    fn schema(minor: Minor) -> Json {
        if minor < 75 { json!({"anyOf": [u64::schema(minor), {"enum": [""]}]}) } else { u64::schema(minor) }
    }
}

impl Render for Swap {
    fn render(mib: u64, minor: Minor) -> Json {
        if mib == 0 && minor < 75 { "".into() } else { mib.into() }
    }
}

impl Decode for Swap {
    fn decode(json: &Json, minor: Minor) -> Result<u64, Invalid> {
        if json == "" { Ok(0) } else { u64::decode(json, minor) }
    }
}
