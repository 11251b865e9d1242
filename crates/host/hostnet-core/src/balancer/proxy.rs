//! [`configuration`]: HAProxy's, for the listeners that need a proxy.
//!
//! The names of headers and cookies stand in it as they are, and are tokens ([`Balancer::is_well_formed`]).
//! All other text of users is escaped.

use super::settings::{Algorithm, ForwardedHeader, Listener, Monitor, PersistenceType, Pool, Protocol};
use super::{Balancer, Health, Item, children, is_relayed, l7, tls};
use core::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::collections::BTreeMap;
use std::fmt::Write;

/// HAProxy's socket for commands, which only the namespace reaches. A new process could take over an
/// abstract name only by pausing all listeners of the old one.
pub const SOCKET: &str = "127.0.0.1:1025";
/// Where HAProxy takes the probes of pools with TLS.
pub const RELAY: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 1026);
/// Open probes of one balancer.
pub const PROBES_MAX: u32 = 256;
/// Connections of one balancer's proxy. They bound its memory.
pub const CONNECTIONS_MAX: u32 = 10_000;
/// The memory of one balancer's replaced processes, which serve their connections to the end. An amphora has
/// as much in all.
const DRAINING_BYTES_MAX: u64 = 1 << 30;

/// The memory that a process may come to take. An idle socket has no buffer, but can get one at any time.
pub fn worst_case_bytes(private_bytes: u64, sockets: usize) -> u64 {
    const BUFFER_BYTES: u64 = 16 << 10;
    private_bytes + sockets as u64 * BUFFER_BYTES
}

/// How many of the replaced processes may go on, given their sizes in bytes, the newest first.
pub fn draining_count(sizes: impl IntoIterator<Item = u64>) -> usize {
    let mut total = 0;
    let fitting = sizes.into_iter().take_while(|size| {
        // The newest one stays at any size: it has most connections, and the tables of persistence.
        let is_newest = total == 0;
        total += size;
        is_newest || total <= DRAINING_BYTES_MAX
    });
    fitting.count()
}

fn proxy_header(protocol: Protocol) -> &'static str {
    match protocol {
        Protocol::Proxy => " send-proxy",
        Protocol::ProxyV2 => " send-proxy-v2",
        _ => "",
    }
}

/// The backend for the probes of a pool with TLS. The address 0.0.0.0 stands for that in the probe's header.
fn relay_backend(balancer: &Balancer, item: &Item<Monitor>) -> Option<String> {
    let monitor = &item.settings;
    let pool = balancer.pool(&item.parent).filter(|pool| is_relayed(monitor, &pool.settings))?;
    let domain_name = monitor.http.as_ref().and_then(|http| http.domain_name.as_deref());
    let tls = tls::probe_options(pool.settings.tls_in_use()?, domain_name);

    let header = proxy_header(pool.settings.protocol);
    let seconds = monitor.timeout.max(1);
    Some(format!(
        "backend probes:{}\nretries 0\ntimeout connect {seconds}s\ntimeout server {seconds}s\n\
         server member 0.0.0.0{header}{tls}\n",
        pool.id
    ))
}

fn header_line(header: ForwardedHeader, listener: &Listener) -> String {
    let value = match header {
        ForwardedHeader::For => return "option forwardfor\n".to_owned(),
        ForwardedHeader::Port => "%[dst_port]",
        ForwardedHeader::Proto if listener.tls.is_some() => "https",
        ForwardedHeader::Proto => "http",
        ForwardedHeader::ClientVerify => "%[ssl_c_verify]",
        ForwardedHeader::ClientHasCert => "%[ssl_c_used]",
        ForwardedHeader::ClientDn => "%{+Q}[ssl_c_s_dn]",
        ForwardedHeader::ClientCn => "%{+Q}[ssl_c_s_dn(cn)]",
        ForwardedHeader::Issuer => "%{+Q}[ssl_c_i_dn]",
        ForwardedHeader::ClientSha1 => "%{+Q}[ssl_c_sha1,hex]",
        ForwardedHeader::ClientNotBefore => "%{+Q}[ssl_c_notbefore]",
        ForwardedHeader::ClientNotAfter => "%{+Q}[ssl_c_notafter]",
    };
    format!("http-request set-header {} {value}\n", header.word())
}

fn backend(t: &mut String, balancer: &Balancer, of: &Item<Listener>, item: &Item<Pool>) {
    let listener = &of.settings;
    let pool = &item.settings;
    // A member with TLS may choose HTTP/2, whatever the client speaks.
    let negotiates_http = pool.protocol == Protocol::Http && pool.tls_in_use().is_some();
    let mode =
        if listener.protocol.is_http() || pool.has_cookie() || negotiates_http { "http" } else { "tcp" };
    let balance = match pool.algorithm {
        Algorithm::RoundRobin => "roundrobin",
        Algorithm::LeastConnections => "leastconn",
        Algorithm::SourceIp => "source",
        Algorithm::SourceIpPort => {
            "hash src,concat(:,sess.port)\ntcp-request content set-var(sess.port) src_port"
        }
    };

    let _ = writeln!(t, "backend {}:{}\nmode {mode}\nbalance {balance}", of.id, item.id);
    let connect = listener.timeouts.member_connect;
    let data = listener.timeouts.member_data;
    let _ = writeln!(t, "timeout connect {connect}\ntimeout server {data}");

    if let Some(persistence) = &pool.persistence {
        // Without an expiry the oldest entries make room when the table is full.
        let expiry = persistence.timeout.map(|seconds| format!(" expire {seconds}s")).unwrap_or_default();
        let table = format!("size 16k{expiry} peers local");
        let name = persistence.cookie_name.as_deref().unwrap_or_default();
        let _ = match persistence.kind {
            PersistenceType::SourceIp => writeln!(t, "stick-table type ipv6 {table}\nstick on src"),
            PersistenceType::HttpCookie => writeln!(t, "cookie SRV insert indirect nocache"),
            PersistenceType::AppCookie => writeln!(
                t,
                "stick-table type string len 128 {table}\nstick store-response res.cook({name})\n\
                 stick match req.cook({name})"
            ),
        };
    }

    let header = match (pool.protocol, &listener.tls) {
        (Protocol::ProxyV2, Some(_)) => " send-proxy-v2-ssl-cn",
        (protocol, _) => proxy_header(protocol),
    };
    let tls = tls::server_options(pool);

    for Item { id, settings: member, .. } in children(&balancer.members, &item.id) {
        let backup = if member.is_backup { " backup" } else { "" };
        let cookie = if pool.has_cookie() { format!(" cookie {id}") } else { String::new() };
        let _ = writeln!(
            t,
            "server {id} {} weight {}{backup}{cookie}{header}{tls}",
            member.endpoint(),
            member.weight
        );
    }
}

fn proxied(balancer: &Balancer) -> impl Iterator<Item = &Item<Listener>> {
    balancer.listeners.iter().filter(|listener| balancer.is_proxied(&listener.settings))
}

/// `None` for a balancer that needs no proxy. It does not depend on the members' health.
pub fn configuration(balancer: &Balancer) -> Option<String> {
    let relays: String = balancer.monitors.iter().filter_map(|item| relay_backend(balancer, item)).collect();
    if relays.is_empty() {
        proxied(balancer).next()?;
    }

    // The probes have connections of their own. Else a full listener would take all members out.
    let (connections, of_listener) = match relays.is_empty() {
        true => (CONNECTIONS_MAX, String::new()),
        false => (CONNECTIONS_MAX + PROBES_MAX, format!("maxconn {CONNECTIONS_MAX}\n")),
    };
    let global_tls = if balancer.has_tls() { tls::GLOBAL } else { "" };

    // The local peer hands the tables of persistence to the next process.
    let mut t = format!(
        "global\nnbthread 1\nmaxconn {connections}\nno strict-limits\nlocalpeer local\n\
         stats socket ipv4@{SOCKET} level admin\n{global_tls}\
         defaults\nretries 3\noption redispatch\noption allbackups\n{of_listener}\
         peers local\npeer local 127.0.0.1:1024\n"
    );

    for item @ Item { id, settings: listener, .. } in proxied(balancer) {
        let mode = if listener.protocol.is_http() { "http" } else { "tcp" };
        let address = SocketAddr::new(balancer.address, listener.port);
        let options = listener.tls.as_ref().map(tls::bind_options).unwrap_or_default();
        let _ = writeln!(t, "frontend {id}\nmode {mode}\nbind {address}{options}");
        t.extend(listener.tls.as_ref().map(tls::frontend_lines));
        let _ = writeln!(t, "timeout client {}", listener.timeouts.client_data);
        if listener.timeouts.tcp_inspect > 0 {
            let _ = writeln!(t, "tcp-request inspect-delay {}", listener.timeouts.tcp_inspect);
        }

        for (header, _) in listener.insert_headers.iter().filter(|(_, is_on)| **is_on) {
            t += &header_line(*header, listener);
        }

        l7::write_policies(&mut t, balancer, id);
        if let Some(pool) = balancer.default_pool(listener) {
            let _ = writeln!(t, "default_backend {id}:{}", pool.id);
        }
        balancer.pools_of(item).into_iter().for_each(|pool| backend(&mut t, balancer, item, pool));
    }

    if !relays.is_empty() {
        let _ = writeln!(t, "frontend probes\nbind {RELAY} accept-proxy\ntimeout client 1d");
        let _ = write!(t, "use_backend probes:%[fc_pp_authority]\n{relays}");
    }

    Some(t)
}

/// The configuration for a new process, which must not use the members that are down.
pub fn with_health(configuration: &str, health: &Health) -> String {
    let line = |line: &str| {
        let member = line.strip_prefix("server ").and_then(|rest| rest.split(' ').next());
        let is_down = member.and_then(|id| health.get(id)) == Some(&false);
        format!("{line}{}\n", if is_down { " disabled" } else { "" })
    };
    configuration.lines().map(line).collect()
}

/// The commands that take a running proxy from one health to another.
pub fn commands(balancer: &Balancer, old: &Health, new: &Health) -> Vec<String> {
    let mut commands = Vec::new();
    for listener in proxied(balancer) {
        for pool in balancer.pools_of(listener) {
            for Item { id, .. } in children(&balancer.members, &pool.id) {
                let [was_down, is_down] = [old, new].map(|health| health.get(id) == Some(&false));
                if was_down != is_down {
                    let state = if is_down { "maint" } else { "ready" };
                    commands.push(format!("set server {}:{}/{id} state {state}", listener.id, pool.id));
                }
            }
        }
    }

    commands
}

/// The command whose answer [`request_errors`] reads.
pub const SHOW_FRONTENDS: &str = "show stat -1 1 -1";

/// The malformed requests that a process has got, by the listeners' ids.
pub fn request_errors(csv: &str) -> BTreeMap<String, u64> {
    const COLUMN: usize = 12;
    let count =
        |line: &str| Some((line.split(',').next()?.to_owned(), line.split(',').nth(COLUMN)?.parse().ok()?));
    csv.lines().filter_map(count).collect()
}
