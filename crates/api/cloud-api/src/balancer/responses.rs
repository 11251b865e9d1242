//! Responses.

use super::forms::{ActionType, Operating, Provisioning, Time};
use crate::network::Resource;
use crate::network::networks::Network;
use crate::network::ports::Port;
use crate::network::subnets::Subnet;
use crate::{Flatten, IdOf, Link, Omit, response};
use hostnet_core::balancer::settings::{
    Algorithm, Alpn, ClientAuthentication, Comparison, HttpMethod, MonitorType, PersistenceType, Protocol,
    RuleType, TlsVersion,
};
use std::collections::BTreeMap;

response! {
    /// The fields of every resource.
    pub struct Standard: Decode {
        status: Flatten<Status>,
        description: String,
        project_id: String,
        tenant_id: String,
        admin_state_up: bool,
        tags: Vec<String>,
        created_at: Time,
        updated_at: Time,
    }

    /// A resource in the tree of statuses.
    pub struct Status: Decode {
        id: String,
        name: String,
        provisioning_status: Provisioning,
        operating_status: Operating,
    }

    /// Another resource.
    pub struct IdOnly: Decode { id: String, }

    pub struct Balancer: Decode {
        standard: Flatten<Standard>,
        vip_address: String,
        vip_port_id: IdOf<Port>,
        vip_subnet_id: IdOf<Subnet>,
        vip_network_id: IdOf<Network>,
        vip_qos_policy_id: (),
        additional_vips: Vec<IdOnly>,
        provider: String,
        flavor_id: (),
        availability_zone: Option<String>,
        listeners: Vec<IdOnly>,
        pools: Vec<IdOnly>,
        /// Why it is in `ERROR`.
        status_reason: Omit<String>,
        /// Only administrators see it.
        host: Omit<String>,
    }

    pub struct Listener: Decode {
        standard: Flatten<Standard>,
        protocol: Protocol,
        protocol_port: u16,
        connection_limit: i64,
        default_pool_id: Option<IdOf<Pool>>,
        loadbalancers: Vec<IdOnly>,
        l7policies: Vec<IdOnly>,
        allowed_cidrs: Option<Vec<String>>,
        insert_headers: BTreeMap<String, String>,
        timeout_client_data: u32,
        timeout_member_connect: u32,
        timeout_member_data: u32,
        timeout_tcp_inspect: u32,
        default_tls_container_ref: Option<String>,
        sni_container_refs: Vec<String>,
        client_ca_tls_container_ref: Option<String>,
        client_authentication: ClientAuthentication,
        client_crl_container_ref: Option<String>,
        negotiated: Flatten<Negotiated>,
        hsts_max_age: Option<u32>,
        hsts_include_subdomains: Option<bool>,
        hsts_preload: Option<bool>,
        /// Those that it serves. Octavia lacks this field.
        tls_certificates: Omit<Vec<Certificate>>,
    }

    /// What a listener or a pool offers in a handshake. All is null without TLS.
    pub struct Negotiated: Decode {
        tls_ciphers: Option<String>,
        tls_versions: Option<Vec<TlsVersion>>,
        alpn_protocols: Option<Vec<Alpn>>,
    }

    pub struct Certificate: Decode {
        secret_ref: String,
        names: Vec<String>,
        /// When the first one of its chain expires.
        expires_at: Time,
    }

    pub struct Pool: Decode {
        standard: Flatten<Standard>,
        protocol: Protocol,
        lb_algorithm: Algorithm,
        session_persistence: Option<Persistence>,
        loadbalancers: Vec<IdOnly>,
        listeners: Vec<IdOnly>,
        members: Vec<IdOnly>,
        healthmonitor_id: Option<String>,
        tls_enabled: bool,
        tls_container_ref: Option<String>,
        ca_tls_container_ref: Option<String>,
        crl_container_ref: Option<String>,
        negotiated: Flatten<Negotiated>,
    }

    /// How a pool keeps clients at their members.
    pub struct Persistence: Decode {
        kind: PersistenceType as "type",
        cookie_name: Option<String>,
        persistence_timeout: Option<u32>,
        persistence_granularity: Option<String>,
    }

    pub struct Member: Decode {
        standard: Flatten<Standard>,
        address: String,
        protocol_port: u16,
        subnet_id: Option<String>,
        weight: u16,
        backup: bool,
        monitor_address: Option<String>,
        monitor_port: Option<u16>,
    }

    pub struct Monitor {
        standard: Flatten<Standard>,
        kind: MonitorType as "type",
        delay: u32,
        timeout: u32,
        max_retries: u8,
        max_retries_down: u8,
        http_method: Option<HttpMethod>,
        url_path: Option<String>,
        expected_codes: Option<String>,
        http_version: Option<f64>,
        domain_name: Option<String>,
        pools: Vec<IdOnly>,
    }

    pub struct Policy {
        standard: Flatten<Standard>,
        listener_id: String,
        action: ActionType,
        position: u32,
        redirect_pool_id: Option<String>,
        redirect_url: Option<String>,
        redirect_prefix: Option<String>,
        redirect_http_code: Option<u16>,
        rules: Vec<IdOnly>,
    }

    pub struct Rule {
        standard: Flatten<Standard>,
        kind: RuleType as "type",
        compare_type: Comparison,
        key: Option<String>,
        value: String,
        invert: bool,
    }

    /// The body with a balancer's or a listener's traffic.
    pub struct StatsResponse { stats: Stats, }
    /// Traffic.
    pub struct Stats: Decode {
        active_connections: u64,
        total_connections: u64,
        bytes_in: u64,
        bytes_out: u64,
        request_errors: u64,
    }

    /// The body with the statuses of a balancer and its parts.
    pub struct StatusResponse { statuses: StatusTree, }
    /// The root of the tree.
    pub struct StatusTree { loadbalancer: BalancerStatus, }
    /// A balancer in the tree.
    pub struct BalancerStatus { status: Flatten<Status>, listeners: Vec<ListenerStatus>, }
    /// A listener in the tree.
    pub struct ListenerStatus { status: Flatten<Status>, pools: Vec<PoolStatus>, }
    /// A pool in the tree.
    pub struct PoolStatus {
        status: Flatten<Status>,
        health_monitor: Omit<MonitorStatus>,
        members: Vec<MemberStatus>,
    }
    /// A monitor in the tree.
    pub struct MonitorStatus { status: Flatten<Status>, kind: MonitorType as "type", }
    /// A member in the tree.
    pub struct MemberStatus { status: Flatten<Status>, address: String, protocol_port: u16, }

    /// A project's limits. -1 is none.
    pub struct Quota {
        project_id: Omit<String>,
        load_balancer: i64,
        loadbalancer: i64,
        listener: i64,
        pool: i64,
        member: i64,
        health_monitor: i64,
        healthmonitor: i64,
        l7policy: i64,
        l7rule: i64,
    }

    /// A name for the one implementation.
    pub struct Provider { name: String, description: String, }
    /// A flavor. This cloud has none.
    pub struct Flavor { id: String, }
    /// A zone for balancers. Each zone of compute hosts is one.
    pub struct Zone { name: String, description: String, enabled: bool, availability_zone_profile_id: (), }
    /// A guest that runs a balancer. This cloud has none.
    pub struct Amphora { id: String, }

    /// The versions of the API.
    pub struct Versions { versions: Vec<Version>, }
    pub struct Version { id: String, status: String, updated: String, links: Vec<Link>, }
}

macro_rules! resources {
    ($($type:ty = $one:literal, $many:literal;)*) => {$(
        impl Resource for $type {
            const ONE: &str = $one;
            const MANY: &str = $many;
        }
    )*};
}

resources! {
    Balancer = "loadbalancer", "loadbalancers";
    Listener = "listener", "listeners";
    Pool = "pool", "pools";
    Member = "member", "members";
    Monitor = "healthmonitor", "healthmonitors";
    Policy = "l7policy", "l7policies";
    Rule = "rule", "rules";
    Quota = "quota", "quotas";
    Provider = "provider", "providers";
    Flavor = "flavor", "flavors";
    Zone = "availability_zone", "availability_zones";
    Amphora = "amphora", "amphorae";
}
