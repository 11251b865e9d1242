//! The settings of a balancer's parts. The cloud stores them in the same form, so a change needs a format
//! level.

use core::net::{IpAddr, SocketAddr};
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

// The values have Octavia's names.
types::string_enum! {
    Protocol {
        Tcp = "TCP", Udp = "UDP", Http = "HTTP", Https = "HTTPS", Proxy = "PROXY", ProxyV2 = "PROXYV2",
        TerminatedHttps = "TERMINATED_HTTPS",
    }
    Algorithm {
        RoundRobin = "ROUND_ROBIN", LeastConnections = "LEAST_CONNECTIONS", SourceIp = "SOURCE_IP",
        SourceIpPort = "SOURCE_IP_PORT",
    }
    PersistenceType { SourceIp = "SOURCE_IP", HttpCookie = "HTTP_COOKIE", AppCookie = "APP_COOKIE", }
    MonitorType {
        Ping = "PING", Tcp = "TCP", Udp = "UDP-CONNECT", Http = "HTTP", Https = "HTTPS", TlsHello = "TLS-HELLO",
    }
    HttpMethod {
        Get = "GET", Head = "HEAD", Post = "POST", Put = "PUT", Delete = "DELETE", Trace = "TRACE",
        Options = "OPTIONS", Connect = "CONNECT", Patch = "PATCH",
    }
    ForwardedHeader {
        For = "X-Forwarded-For", Port = "X-Forwarded-Port", Proto = "X-Forwarded-Proto",
        ClientVerify = "X-SSL-Client-Verify", ClientHasCert = "X-SSL-Client-Has-Cert",
        ClientDn = "X-SSL-Client-DN", ClientCn = "X-SSL-Client-CN", Issuer = "X-SSL-Issuer",
        ClientSha1 = "X-SSL-Client-SHA1", ClientNotBefore = "X-SSL-Client-Not-Before",
        ClientNotAfter = "X-SSL-Client-Not-After",
    }
    TlsVersion { V12 = "TLSv1.2", V13 = "TLSv1.3", }
    Alpn { Http2 = "h2", Http11 = "http/1.1", Http10 = "http/1.0", }
    ClientAuthentication { None = "NONE", Optional = "OPTIONAL", Mandatory = "MANDATORY", }
    RuleType { HostName = "HOST_NAME", Path = "PATH", FileType = "FILE_TYPE", Header = "HEADER", Cookie = "COOKIE", }
    Comparison {
        Regex = "REGEX", StartsWith = "STARTS_WITH", EndsWith = "ENDS_WITH", Contains = "CONTAINS",
        EqualTo = "EQUAL_TO",
    }
}

impl Protocol {
    /// True for a listener that reads its clients' requests.
    pub fn is_http(self) -> bool {
        matches!(self, Protocol::Http | Protocol::TerminatedHttps)
    }
}

impl ForwardedHeader {
    /// True if it tells of a client's certificate.
    pub fn needs_tls(self) -> bool {
        !matches!(self, ForwardedHeader::For | ForwardedHeader::Port | ForwardedHeader::Proto)
    }
}

/// True for the name of a header or a cookie that means nothing in HAProxy's configuration.
pub fn is_token(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_.".contains(&b))
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Listener {
    pub protocol: Protocol,
    pub port: u16,
    pub connection_limit: Option<u32>,
    pub default_pool: Option<String>,
    /// Empty: all clients.
    pub allowed_cidrs: Vec<IpNet>,
    pub insert_headers: BTreeMap<ForwardedHeader, bool>,
    /// Their values as they were written, where that is not `true` or `false`. From format level 5 on.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub header_spellings: BTreeMap<ForwardedHeader, String>,
    pub timeouts: Timeouts,
    /// Exactly those of [`Protocol::TerminatedHttps`] have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<ListenerTls>,
}

impl Listener {
    /// The protocol that carries it.
    pub fn transport(&self) -> &'static str {
        if self.protocol == Protocol::Udp { "udp" } else { "tcp" }
    }
}

/// Certificates, a key or a CRL. It is never printed.
#[derive(Serialize, Deserialize, Clone, PartialEq, Eq)]
#[serde(transparent)]
pub struct Pem(pub String);

impl fmt::Debug for Pem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Pem")
    }
}

/// A secret or container of the key manager, of which the balancer has a copy.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct SecretRef {
    /// As its user has written it.
    pub reference: String,
    /// The name of the copy.
    pub file: String,
}

/// What TLS to clients and TLS to members have in common. `None` is the default.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Tls {
    /// The balancer's own, with its key.
    pub certificate: Option<SecretRef>,
    /// The CAs of the peers.
    pub ca: Option<SecretRef>,
    pub crl: Option<SecretRef>,
    pub versions: Option<Vec<TlsVersion>>,
    /// OpenSSL's names, between colons.
    pub ciphers: Option<String>,
    pub alpn: Option<Vec<Alpn>>,
}

impl Tls {
    pub fn secrets(&self) -> impl Iterator<Item = &SecretRef> {
        self.certificate.iter().chain(&self.ca).chain(&self.crl)
    }
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct ListenerTls {
    pub common: Tls,
    /// The certificates that clients choose by a server's name.
    pub sni: Vec<SecretRef>,
    pub client_authentication: ClientAuthentication,
    pub hsts: Hsts,
}

impl Default for ListenerTls {
    fn default() -> ListenerTls {
        ListenerTls {
            common: Tls::default(),
            sni: Vec::new(),
            client_authentication: ClientAuthentication::None,
            hsts: Hsts::default(),
        }
    }
}

impl ListenerTls {
    /// Those that it serves. The first is for clients whose name fits none.
    pub fn certificates(&self) -> impl Iterator<Item = &SecretRef> {
        self.common.certificate.iter().chain(&self.sni)
    }

    pub fn secrets(&self) -> impl Iterator<Item = &SecretRef> {
        self.common.secrets().chain(&self.sni)
    }
}

/// The header `Strict-Transport-Security`. It is sent if it has an age.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Hsts {
    /// In seconds.
    pub max_age: Option<u32>,
    pub includes_subdomains: bool,
    pub is_preloaded: bool,
}

/// As in Octavia, a pool keeps these settings while TLS is off.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct PoolTls {
    pub is_enabled: bool,
    pub common: Tls,
}

/// In milliseconds.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    pub client_data: u32,
    pub member_connect: u32,
    pub member_data: u32,
    pub tcp_inspect: u32,
}

impl Default for Timeouts {
    fn default() -> Timeouts {
        Timeouts { client_data: 50_000, member_connect: 5000, member_data: 50_000, tcp_inspect: 0 }
    }
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Pool {
    pub protocol: Protocol,
    pub algorithm: Algorithm,
    pub persistence: Option<Persistence>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<PoolTls>,
}

impl Pool {
    /// How its members are reached, if that is by TLS.
    pub fn tls_in_use(&self) -> Option<&Tls> {
        self.tls.as_ref().filter(|tls| tls.is_enabled).map(|tls| &tls.common)
    }

    /// True if a cookie keeps clients at their members.
    pub fn has_cookie(&self) -> bool {
        self.persistence.as_ref().is_some_and(|p| p.kind != PersistenceType::SourceIp)
    }
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Persistence {
    pub kind: PersistenceType,
    pub cookie_name: Option<String>,
    /// In seconds.
    pub timeout: Option<u32>,
    /// The mask of the clients that count as one.
    pub granularity: Option<IpAddr>,
}

impl Persistence {
    /// nftables forgets a client that opens no connection for so long. Octavia's default for UDP is 360 s.
    /// For TCP it has no limit, but a set of nftables evicts nothing when it is full.
    pub fn seconds(&self, protocol: Protocol) -> u32 {
        self.timeout.unwrap_or(if protocol == Protocol::Udp { 360 } else { 3600 })
    }
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Member {
    pub address: IpAddr,
    pub port: u16,
    pub subnet: Option<String>,
    pub weight: u16,
    pub is_backup: bool,
    pub monitor_address: Option<IpAddr>,
    pub monitor_port: Option<u16>,
    /// Its addresses as the user wrote them, where that is not the usual way. Clients compare the texts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub spellings: Vec<String>,
}

impl Member {
    /// Where traffic goes.
    pub fn endpoint(&self) -> SocketAddr {
        SocketAddr::new(self.address, self.port)
    }

    /// Where probes go.
    pub fn probed(&self) -> SocketAddr {
        SocketAddr::new(self.monitor_address.unwrap_or(self.address), self.monitor_port.unwrap_or(self.port))
    }
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Monitor {
    pub kind: MonitorType,
    /// Seconds between two probes.
    pub delay: u32,
    /// Seconds that a probe may take.
    pub timeout: u32,
    /// Successes in a row that bring a member back.
    pub max_retries: u8,
    /// Failures in a row that take it out.
    pub max_retries_down: u8,
    /// A host gets it only for [`MonitorType::Http`] and [`MonitorType::Https`].
    pub http: Option<HttpProbe>,
}

impl MonitorType {
    /// True if its probes are requests of HTTP.
    pub fn is_http(self) -> bool {
        matches!(self, MonitorType::Http | MonitorType::Https)
    }
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct HttpProbe {
    pub method: HttpMethod,
    pub path: String,
    /// `200`, `200,202` or `200-204`.
    pub expected_codes: String,
    /// 1.1, not 1.0.
    pub is_version_1_1: Option<bool>,
    pub domain_name: Option<String>,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Policy {
    /// From 1. It orders the redirections, and the policies that lead to pools.
    pub position: u32,
    pub action: Action,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub enum Action {
    Reject,
    Pool(String),
    /// With the status code.
    Url(String, u16),
    /// With the status code.
    Prefix(String, u16),
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Rule {
    pub kind: RuleType,
    pub comparison: Comparison,
    /// The name of the header or cookie.
    pub key: Option<String>,
    pub value: String,
    pub is_inverted: bool,
}
