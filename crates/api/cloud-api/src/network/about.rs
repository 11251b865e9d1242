//! The service about itself.

use super::Address;
use super::envelope::resources;
use crate::{Link, response};
use std::collections::BTreeMap;

response! {
    /// `GET /`.
    pub struct Versions {
        versions: Vec<Version>,
    }

    /// A version of the API.
    pub struct Version {
        id: String,
        status: String,
        links: Vec<Link>,
    }

    /// `GET /v2.0`.
    pub struct Collections {
        resources: Vec<Collection>,
    }

    /// A kind of resources of the API's core.
    pub struct Collection {
        name: String,
        collection: String,
        links: Vec<Link>,
    }

    /// A part of the API beyond its core.
    pub struct Extension {
        name: String,
        alias: String,
        description: String,
        updated: String,
        links: Vec<Link>,
    }

    /// A host that carries networks.
    pub struct Agent {
        id: String,
        agent_type: String,
        binary: String,
        topic: String,
        host: String,
        admin_state_up: bool,
        created_at: String,
        started_at: String,
        heartbeat_timestamp: (),
        description: (),
        resources_synced: (),
        availability_zone: (),
        alive: bool,
        configurations: AgentConfiguration,
    }

    /// A host's wires.
    pub struct AgentConfiguration {
        bridge_mappings: BTreeMap<String, String>,
        tunneling_ip: Address,
    }

    /// `GET /v2.0/availability_zones`. Networks and routers have none.
    pub struct Zones {
        availability_zones: Vec<()>,
    }

    /// What runs routers.
    pub struct ServiceProvider {
        service_type: String,
        name: String,
        default: bool,
    }
}

resources! {
    Extension = "extension", "extensions";
    Agent = "agent", "agents";
    ServiceProvider = "service_provider", "service_providers";
}
