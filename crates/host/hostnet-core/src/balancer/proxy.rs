//! [`configuration`]: HAProxy's, for the listeners that need a proxy.
//!
//! Users' text is in it only as `\xNN` for each byte, behind `--` or as a whole argument. The names of
//! headers and cookies stand there as they are, and are tokens ([`Balancer::is_well_formed`]).

use super::settings::{
    Action, Algorithm, Comparison, ForwardedHeader, Listener, PersistenceType, Pool, Protocol, Rule, RuleType,
};
use super::{Balancer, Health, Item, children};
use core::net::SocketAddr;
use std::collections::BTreeMap;
use std::fmt::Write;

/// HAProxy's socket for commands, which only the namespace reaches. A new process could take over an
/// abstract name only by pausing all listeners of the old one.
pub const SOCKET: &str = "127.0.0.1:1025";
/// Connections of one balancer's proxy. They bound its memory.
pub const CONNECTIONS_MAX: u32 = 10_000;

fn escaped(text: &str) -> String {
    text.bytes().map(|byte| format!("\\x{byte:02x}")).collect()
}

fn criterion(rule: &Rule) -> String {
    let key = rule.key.as_deref().unwrap_or_default();
    let sample = match rule.kind {
        RuleType::HostName => "req.hdr(host),regsub(:[0-9]+$,) -i".to_owned(),
        RuleType::Path => "path".to_owned(),
        RuleType::FileType => "path,field(-1,/),field(2,.,0),field(-1,.)".to_owned(),
        RuleType::Header => format!("req.fhdr({key})"),
        RuleType::Cookie => format!("req.cook({key})"),
    };
    let method = match rule.comparison {
        Comparison::Regex => "reg",
        Comparison::StartsWith => "beg",
        Comparison::EndsWith => "end",
        Comparison::Contains => "sub",
        Comparison::EqualTo => "str",
    };
    format!("{} -- {}", sample.replace('$', "\\x24") + " -m " + method, escaped(&rule.value))
}

/// The first policy that matches is noted in a variable: HAProxy would run all denials and redirections
/// before any choice of a backend.
fn policies(t: &mut String, balancer: &Balancer, listener: &str) {
    let mut policies: Vec<_> = children(&balancer.policies, listener).collect();
    policies.sort_by_key(|policy| policy.settings.position);
    let (mut actions, mut backends) = (String::new(), String::new());
    for (number, policy) in policies.into_iter().enumerate() {
        let mut matches = String::new();
        for (n, Item { settings: rule, .. }) in children(&balancer.rules, &policy.id).enumerate() {
            let _ = writeln!(t, "acl rule-{number}-{n} {}", criterion(rule));
            let _ = write!(matches, " {}rule-{number}-{n}", if rule.is_inverted { "!" } else { "" });
        }
        if matches.is_empty() {
            continue;
        }
        let is_open = "!{ var(txn.policy) -m found }";
        let _ = writeln!(t, "http-request set-var(txn.policy) int({number}) if {is_open}{matches}");
        let condition = format!("if {{ var(txn.policy) -m int {number} }}");
        // A location is a format, in which `%` begins an expression.
        let redirect = |how: &str, url: &str, code: &u16| {
            format!("http-request redirect {how} {} code {code}", escaped(&url.replace('%', "%%")))
        };
        let _ = match &policy.settings.action {
            Action::Pool(id) if balancer.pool(id).is_some() => {
                writeln!(backends, "use_backend {listener}:{id} {condition}")
            }
            Action::Pool(_) => writeln!(actions, "http-request deny deny_status 503 {condition}"),
            Action::Reject => writeln!(actions, "http-request deny {condition}"),
            Action::Url(url, code) => writeln!(actions, "{} {condition}", redirect("location", url, code)),
            Action::Prefix(url, code) => writeln!(actions, "{} {condition}", redirect("prefix", url, code)),
        };
    }
    t.extend([actions, backends]);
}

fn backend(t: &mut String, balancer: &Balancer, of: &Item<Listener>, item: &Item<Pool>) {
    let (listener, pool) = (&of.settings, &item.settings);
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
    let (connect, data) = (listener.timeouts.member_connect, listener.timeouts.member_data);
    let _ = writeln!(t, "timeout connect {connect}\ntimeout server {data}");
    if let Some(persistence) = &pool.persistence {
        let table = format!("size 16k expire {}s peers local", persistence.seconds());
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
        "global\nnbthread 1\nmaxconn {CONNECTIONS_MAX}\nno strict-limits\nhard-stop-after 1h\nlocalpeer local\n\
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
        policies(&mut t, balancer, id);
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
