//! [`configuration`]: HAProxy's, for the listeners that need a proxy.
//!
//! The names of headers and cookies stand in it as they are, and are tokens ([`Balancer::is_well_formed`]).
//! All other text of users is escaped.

use super::settings::{Algorithm, ForwardedHeader, Listener, PersistenceType, Pool, Protocol};
use super::{Balancer, Health, Item, children, l7};
use core::net::SocketAddr;
use std::collections::BTreeMap;
use std::fmt::Write;

/// HAProxy's socket for commands, which only the namespace reaches. A new process could take over an
/// abstract name only by pausing all listeners of the old one.
pub const SOCKET: &str = "127.0.0.1:1025";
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

fn backend(t: &mut String, balancer: &Balancer, of: &Item<Listener>, item: &Item<Pool>) {
    let listener = &of.settings;
    let pool = &item.settings;
    let mode = if listener.protocol == Protocol::Http || pool.has_cookie() { "http" } else { "tcp" };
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

    let header = match pool.protocol {
        Protocol::Proxy => " send-proxy",
        Protocol::ProxyV2 => " send-proxy-v2",
        _ => "",
    };

    for Item { id, settings: member, .. } in children(&balancer.members, &item.id) {
        let backup = if member.is_backup { " backup" } else { "" };
        let cookie = if pool.has_cookie() { format!(" cookie {id}") } else { String::new() };
        let _ =
            writeln!(t, "server {id} {} weight {}{backup}{cookie}{header}", member.endpoint(), member.weight);
    }
}

fn proxied(balancer: &Balancer) -> impl Iterator<Item = &Item<Listener>> {
    balancer.listeners.iter().filter(|listener| balancer.is_proxied(&listener.settings))
}

/// `None` for a balancer that needs no proxy. It does not depend on the members' health.
pub fn configuration(balancer: &Balancer) -> Option<String> {
    proxied(balancer).next()?;

    // The local peer hands the tables of persistence to the next process.
    let mut t = format!(
        "global\nnbthread 1\nmaxconn {CONNECTIONS_MAX}\nno strict-limits\nlocalpeer local\n\
         stats socket ipv4@{SOCKET} level admin\n\
         defaults\nretries 3\noption redispatch\noption allbackups\n\
         peers local\npeer local 127.0.0.1:1024\n"
    );

    for item @ Item { id, settings: listener, .. } in proxied(balancer) {
        let mode = if listener.protocol == Protocol::Http { "http" } else { "tcp" };
        let address = SocketAddr::new(balancer.address, listener.port);
        let _ = writeln!(t, "frontend {id}\nmode {mode}\nbind {address}");
        let _ = writeln!(t, "timeout client {}", listener.timeouts.client_data);
        if listener.timeouts.tcp_inspect > 0 {
            let _ = writeln!(t, "tcp-request inspect-delay {}", listener.timeouts.tcp_inspect);
        }

        for (header, _) in listener.insert_headers.iter().filter(|(_, is_on)| **is_on) {
            let _ = match header {
                ForwardedHeader::For => writeln!(t, "option forwardfor"),
                ForwardedHeader::Port => writeln!(t, "http-request set-header X-Forwarded-Port %[dst_port]"),
                ForwardedHeader::Proto => writeln!(t, "http-request set-header X-Forwarded-Proto http"),
            };
        }

        l7::write_policies(&mut t, balancer, id);
        if let Some(pool) = balancer.default_pool(listener) {
            let _ = writeln!(t, "default_backend {id}:{}", pool.id);
        }
        balancer.pools_of(item).into_iter().for_each(|pool| backend(&mut t, balancer, item, pool));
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
