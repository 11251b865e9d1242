//! Requests. A `...Settings` has the fields that can change; null gives one its default again.

use super::forms::{ActionType, Clearable, HttpVersion, IpAddress, SpelledAddress, Unsupported};
use crate::{
    Between, Defaulted, Flag, Flatten, Ignored, Integer, List, MapOf, Nullable, SpelledFlag, Switch, Text,
    request,
};
use hostnet_core::balancer::settings::{
    Algorithm, Alpn, ClientAuthentication, Comparison, HttpMethod, MonitorType, PersistenceType, Protocol,
    RuleType, TlsVersion,
};

type Name = Text<0, 255>;
type Reference = Text<1, 64>;
/// The URL of a secret or a container, or its id.
type SecretRef = Text<1, 255>;
type Port = Between<1, 65535>;
/// HAProxy counts milliseconds in 31 bits.
type Timeout = Between<0, 2_147_483_647>;
type Seconds = Between<0, 86_400>;
type Retries = Between<1, 10>;
type Limit = Nullable<Integer<-1>>;

/// Listeners of one balancer.
pub const LISTENERS_MAX: usize = 200;
/// Pools of one balancer.
pub const POOLS_MAX: usize = 300;
/// Members of one balancer.
pub const MEMBERS_MAX: usize = 1000;
/// L7 policies of one balancer.
pub const POLICIES_MAX: usize = 200;
/// L7 rules of one balancer.
pub const RULES_MAX: usize = 500;
/// References to secrets in one balancer.
pub const SECRETS_MAX: usize = 100;
/// Rules of one policy: a line of HAProxy has at most 64 words.
pub const POLICY_RULES_MAX: usize = 50;

request! {
    /// The settings of every resource.
    pub struct Common: Closed {
        name: Nullable<Name>,
        description: Nullable<Name>,
        admin_state_up: Nullable<Flag>,
        tags: Nullable<List<Name, 100>>,
    }

    /// A part belongs to its balancer's project, whatever these say.
    pub struct InheritedOwner: Closed {
        project_id: Ignored,
        tenant_id: Ignored,
    }

    /// The body that creates a balancer.
    pub struct CreateBalancer: Closed { loadbalancer: NewBalancer, }
    /// The body that updates a balancer.
    pub struct UpdateBalancer: Closed { loadbalancer: BalancerSettings, }
    pub struct BalancerSettings: Closed {
        common: Flatten<Common>,
        vip_qos_policy_id: Unsupported,
    }
    /// A balancer, perhaps with all its parts. It needs a port, a subnet or a network.
    pub struct NewBalancer: Closed {
        settings: Flatten<BalancerSettings>,
        project_id: Option<Reference>,
        tenant_id: Option<Reference>,
        vip_address: Option<IpAddress>,
        vip_port_id: Option<Reference>,
        vip_subnet_id: Option<Reference>,
        vip_network_id: Option<Reference>,
        provider: Option<Text<0, 64>>,
        listeners: Defaulted<List<NewListener, LISTENERS_MAX>>,
        pools: Defaulted<List<NewPool, POOLS_MAX>>,
        additional_vips: Unsupported,
        flavor_id: Unsupported,
        availability_zone: Nullable<Name>,
    }
    /// The query that deletes a balancer.
    pub struct Deletion: Open { cascade: Switch, }

    /// The body that creates a listener.
    pub struct CreateListener: Closed { listener: NewListener, }
    /// The body that updates a listener.
    pub struct UpdateListener: Closed { listener: ListenerSettings, }
    pub struct ListenerSettings: Closed {
        common: Flatten<Common>,
        connection_limit: Limit,
        default_pool_id: Nullable<Reference>,
        allowed_cidrs: Nullable<List<Text<1, 64>, 200>>,
        insert_headers: Nullable<MapOf<Name, SpelledFlag, 16>>,
        timeout_client_data: Nullable<Timeout>,
        timeout_member_connect: Nullable<Timeout>,
        timeout_member_data: Nullable<Timeout>,
        timeout_tcp_inspect: Nullable<Timeout>,
        tls: Flatten<ListenerTlsSettings>,
    }
    pub struct ListenerTlsSettings: Closed {
        default_tls_container_ref: Clearable<SecretRef>,
        sni_container_refs: Clearable<List<SecretRef, SECRETS_MAX>>,
        client_ca_tls_container_ref: Clearable<SecretRef>,
        client_authentication: Clearable<ClientAuthentication>,
        client_crl_container_ref: Clearable<SecretRef>,
        negotiation: Flatten<Negotiation>,
        hsts_max_age: Clearable<Integer<0>>,
        hsts_include_subdomains: Clearable<Flag>,
        hsts_preload: Clearable<Flag>,
    }
    /// What a listener or a pool offers in a handshake.
    pub struct Negotiation: Closed {
        tls_ciphers: Clearable<Text<1, 2048>>,
        tls_versions: Clearable<List<TlsVersion, 5>>,
        alpn_protocols: Clearable<List<Alpn, 3>>,
    }
    /// A listener. Within a balancer's body it needs no `loadbalancer_id`.
    pub struct NewListener: Closed {
        settings: Flatten<ListenerSettings>,
        owner: Flatten<InheritedOwner>,
        loadbalancer_id: Option<Reference>,
        protocol: Protocol,
        protocol_port: Port,
        default_pool: Option<NewPool>,
        l7policies: Defaulted<List<NewPolicy, POLICIES_MAX>>,
    }

    /// The body that creates a pool.
    pub struct CreatePool: Closed { pool: NewPool, }
    /// The body that updates a pool.
    pub struct UpdatePool: Closed { pool: PoolSettings, }
    pub struct PoolSettings: Closed {
        common: Flatten<Common>,
        lb_algorithm: Option<Algorithm>,
        session_persistence: Nullable<PersistenceSettings>,
        tls: Flatten<PoolTlsSettings>,
    }
    pub struct PoolTlsSettings: Closed {
        tls_enabled: Clearable<Flag>,
        tls_container_ref: Clearable<SecretRef>,
        ca_tls_container_ref: Clearable<SecretRef>,
        crl_container_ref: Clearable<SecretRef>,
        negotiation: Flatten<Negotiation>,
    }
    /// Without a type there is no persistence.
    pub struct PersistenceSettings: Closed {
        kind: Option<PersistenceType> as "type",
        cookie_name: Option<Name>,
        persistence_timeout: Option<Between<1, 86_400>>,
        persistence_granularity: Option<IpAddress>,
    }
    /// A pool. Within a balancer's body, one without a protocol stands for the pool of its name.
    pub struct NewPool: Closed {
        settings: Flatten<PoolSettings>,
        owner: Flatten<InheritedOwner>,
        loadbalancer_id: Option<Reference>,
        listener_id: Option<Reference>,
        protocol: Option<Protocol>,
        members: Defaulted<List<NewMember, MEMBERS_MAX>>,
        healthmonitor: Option<NewMonitor>,
    }

    /// The body that creates a member.
    pub struct CreateMember: Closed { member: NewMember, }
    /// The body that updates a member.
    pub struct UpdateMember: Closed { member: MemberSettings, }
    /// All members of a pool.
    pub struct ReplaceMembers: Closed { members: List<NewMember, MEMBERS_MAX>, }
    /// The query beside [`ReplaceMembers`].
    pub struct Replacement: Open { additive_only: Switch, }
    pub struct MemberSettings: Closed {
        common: Flatten<Common>,
        weight: Nullable<Between<0, 256>>,
        backup: Nullable<Flag>,
        monitor_address: Nullable<SpelledAddress>,
        monitor_port: Nullable<Port>,
    }
    pub struct NewMember: Closed {
        settings: Flatten<MemberSettings>,
        owner: Flatten<InheritedOwner>,
        address: SpelledAddress,
        protocol_port: Port,
        subnet_id: Option<Text<0, 64>>,
    }

    /// The body that creates a monitor.
    pub struct CreateMonitor: Closed { healthmonitor: NewMonitor, }
    /// The body that updates a monitor.
    pub struct UpdateMonitor: Closed { healthmonitor: MonitorSettings, }
    /// A monitor's settings. A new one needs the first three.
    pub struct MonitorSettings: Closed {
        common: Flatten<Common>,
        delay: Option<Seconds>,
        timeout: Option<Seconds>,
        max_retries: Option<Retries>,
        max_retries_down: Nullable<Retries>,
        http_method: Nullable<HttpMethod>,
        url_path: Nullable<Text<1, 2048>>,
        expected_codes: Nullable<Text<1, 64>>,
        http_version: Nullable<HttpVersion>,
        domain_name: Nullable<Text<1, 255>>,
    }
    pub struct NewMonitor: Closed {
        settings: Flatten<MonitorSettings>,
        owner: Flatten<InheritedOwner>,
        pool_id: Option<Reference>,
        kind: MonitorType as "type",
    }

    /// The body that creates an L7 policy.
    pub struct CreatePolicy: Closed { l7policy: NewPolicy, }
    /// The body that updates an L7 policy.
    pub struct UpdatePolicy: Closed { l7policy: PolicySettings, }
    /// An L7 policy's settings.
    pub struct PolicySettings: Closed {
        common: Flatten<Common>,
        action: Option<ActionType>,
        position: Option<Integer<1>>,
        redirect_pool_id: Option<Reference>,
        redirect_url: Option<Text<1, 255>>,
        redirect_prefix: Option<Text<1, 255>>,
        redirect_http_code: Nullable<Between<301, 308>>,
    }
    pub struct NewPolicy: Closed {
        settings: Flatten<PolicySettings>,
        owner: Flatten<InheritedOwner>,
        listener_id: Option<Reference>,
        redirect_pool: Option<NewPool>,
        rules: Defaulted<List<NewRule, POLICY_RULES_MAX>>,
    }

    /// The body that creates an L7 rule.
    pub struct CreateRule: Closed { rule: NewRule, }
    /// The body that updates an L7 rule.
    pub struct UpdateRule: Closed { rule: RuleSettings, }
    /// An L7 rule's settings. A new one needs the first three.
    pub struct RuleSettings: Closed {
        common: Flatten<Common>,
        kind: Option<RuleType> as "type",
        compare_type: Option<Comparison>,
        value: Option<Text<1, 255>>,
        key: Nullable<Name>,
        invert: Nullable<Flag>,
    }
    pub struct NewRule: Closed {
        settings: Flatten<RuleSettings>,
        owner: Flatten<InheritedOwner>,
    }

    /// The body that sets a project's quota.
    pub struct UpdateQuota: Closed { quota: QuotaSettings, }
    /// -1 is no limit. Two have an older name, too.
    pub struct QuotaSettings: Closed {
        load_balancer: Limit,
        loadbalancer: Limit,
        listener: Limit,
        pool: Limit,
        member: Limit,
        health_monitor: Limit,
        healthmonitor: Limit,
        l7policy: Limit,
        l7rule: Limit,
    }
}
