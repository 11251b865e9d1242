//! [`rules`]: a balancer's table for nftables. It filters and counts for all listeners, and balances those
//! that need no proxy. Members see the balancer's own address, so their replies come back through it.

use super::devices::REPLY;
use super::retry::{self, FAILING, LAST_RESORT};
use super::settings::{Algorithm, Listener, Member, Persistence, Pool, Protocol};
use super::{Balancer, Health, Item};
use core::net::IpAddr;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

/// The table's name. The namespace has no other.
pub const TABLE: &str = "balancer";
/// Clients that persistence remembers for each member.
const CLIENTS_MAX: u32 = 16_384;
/// The names of a listener's counters begin so: connections, bytes from clients, bytes to them.
pub(super) const COUNTERS: [&str; 3] = ["new-", "in-", "out-"];

/// The mark of the flows that lead to a member.
pub fn flow_mark(member: &str) -> u32 {
    member.get(..8).and_then(|digits| u32::from_str_radix(digits, 16).ok()).unwrap_or_default() | 1
}

/// The marks of the members that may keep their UDP flows. A flow does not end by itself while its client
/// sends, so those of all others must be deleted.
pub fn udp_marks(balancer: &Balancer, health: &Health) -> BTreeSet<u32> {
    let listeners = balancer.listeners.iter().filter(|l| l.settings.protocol == Protocol::Udp);
    let pools = listeners.filter_map(|l| balancer.default_pool(&l.settings));
    let members = pools.flat_map(|pool| super::children(&balancer.members, &pool.id));
    members.filter(|m| health.get(&m.id) != Some(&false)).map(|m| flow_mark(&m.id)).collect()
}

fn gcd(a: u32, b: u32) -> u32 {
    if b == 0 { a } else { gcd(b, a % b) }
}

fn family(address: IpAddr) -> &'static str {
    if address.is_ipv6() { "ip6" } else { "ip" }
}

/// The chain that takes a new connection to a member. It returns if the member is failing.
fn member_chain(t: &mut String, address: IpAddr, pool: &Pool, member: &Item<Member>) {
    let ip = family(address);
    let id = &member.id;

    let mut remember = String::new();
    let mut forget = String::new();
    if let Some(persistence) = &pool.persistence {
        let kind = if address.is_ipv6() { "ipv6_addr" } else { "ipv4_addr" };
        let _ =
            writeln!(t, "set clients-{id} {{\ntype {kind}; size {CLIENTS_MAX}; flags dynamic,timeout;\n}}");
        let client = client_key(ip, persistence);
        let seconds = persistence.seconds(pool.protocol);
        remember = format!("update @clients-{id} {{ {client} timeout {seconds}s }}\n");
        forget = format!("delete @clients-{id} {{ {client} }} ");
    }

    let _ = writeln!(t, "chain member-{id} {{\nct mark set {}", flow_mark(id));
    if pool.protocol != Protocol::Udp {
        let _ = writeln!(t, "ct mark @{FAILING} meta mark != {LAST_RESORT} {forget}return");
    }
    let _ =
        writeln!(t, "{remember}meta l4proto {{ tcp, udp }} dnat {ip} to {}\n}}", member.settings.endpoint());
}

/// The expression by which persistence knows a client.
fn client_key(ip: &str, persistence: &Persistence) -> String {
    let mask = persistence.granularity.map(|mask| format!(" and {mask}")).unwrap_or_default();
    format!("{ip} saddr{mask}")
}

/// The rule that chooses a member by the weights. Another seed makes another choice for the same client.
fn weighted_choice(ip: &str, algorithm: Algorithm, targets: &[&Item<Member>], seed: u32) -> String {
    let unit = targets.iter().fold(0, |unit, member| gcd(unit, member.settings.weight.into()));
    let mut shares = Vec::new();
    let mut total = 0;
    for Item { id, settings: member, .. } in targets {
        let share = u32::from(member.weight) / unit;
        shares.push(match share {
            1 => format!("{total} : jump member-{id}"),
            _ => format!("{total}-{} : jump member-{id}", total + share - 1),
        });
        total += share;
    }

    let number = match algorithm {
        Algorithm::SourceIp => format!("jhash {ip} saddr mod {total} seed {seed}"),
        Algorithm::SourceIpPort => format!("jhash {ip} saddr . th sport mod {total} seed {seed}"),
        Algorithm::RoundRobin | Algorithm::LeastConnections => format!("numgen inc mod {total}"),
    };
    format!("{number} vmap {{ {} }}", shares.join(", "))
}

/// The chains that take a new connection of a pool to the first member whose chain does not return.
fn pool(t: &mut String, address: IpAddr, pool: &Item<Pool>, targets: &[&Item<Member>]) {
    let ip = family(address);
    let settings = &pool.settings;
    for member in targets {
        member_chain(t, address, settings, member);
    }

    let _ = writeln!(t, "chain pool-{} {{", pool.id);
    if let Some(persistence) = &settings.persistence {
        let client = client_key(ip, persistence);
        for Item { id, .. } in targets {
            let _ = writeln!(t, "{client} @clients-{id} jump member-{id}");
        }
    }
    // The seeds are fixed, so that a client keeps its member when the rules are loaded again.
    let _ = writeln!(t, "{}", weighted_choice(ip, settings.algorithm, targets, 1));

    if settings.protocol != Protocol::Udp {
        // A second choice spreads a failing member's share. The walk then finds any member that is left.
        let _ = writeln!(t, "{}", weighted_choice(ip, settings.algorithm, targets, 2));
        for Item { id, .. } in targets {
            let _ = writeln!(t, "jump member-{id}");
        }

        let _ = writeln!(
            t,
            "meta mark set {LAST_RESORT} {}",
            weighted_choice(ip, Algorithm::RoundRobin, targets, 0)
        );
    }
    t.push_str("}\n");
}

/// The chain that admits a listener's packets.
fn admission(t: &mut String, ip: &str, Item { id, settings: listener, .. }: &Item<Listener>) {
    let mut rules = String::new();
    if !listener.allowed_cidrs.is_empty() {
        let allowed: Vec<_> =
            ipnet::IpNet::aggregate(&listener.allowed_cidrs).iter().map(ToString::to_string).collect();
        let _ = writeln!(rules, "{ip} saddr != {{ {} }} drop", allowed.join(", "));
    }

    // Octavia takes a limit of 0 for none.
    if let Some(limit) = listener.connection_limit.filter(|limit| *limit > 0) {
        // The count is in a set, which outlasts a new load of the rules.
        let set = format!("limit{limit}-{id}");
        let _ = writeln!(t, "set {set} {{\ntype inet_proto; size 2; flags dynamic;\n}}");
        let _ = writeln!(rules, "ct state new add @{set} {{ meta l4proto ct count over {limit} }} drop");
    }

    let _ = writeln!(t, "chain admit-{id} {{\n{rules}counter name \"in-{id}\"\n}}");
}

/// The table's declarations.
pub fn rules(balancer: &Balancer, health: &Health) -> String {
    let address = balancer.address;
    let ip = family(balancer.address);
    let mut t = String::new();
    let mut pools = BTreeMap::new();
    let mut admit = Vec::new();
    let mut choose = Vec::new();
    let mut count = Vec::new();
    for item @ Item { id, settings: listener, .. } in &balancer.listeners {
        for counter in COUNTERS {
            let _ = writeln!(t, "counter {counter}{id} {{\n}}");
        }
        admission(&mut t, ip, item);

        // Without a verdict the namespace's own stack gets the connection: the proxy, or a refusal.
        let mut verdict = String::new();
        if let Some(to) = balancer.default_pool(listener).filter(|_| !balancer.is_proxied(listener)) {
            let has_targets = pools.entry(&to.id).or_insert_with(|| {
                let mut targets = balancer.targets(&to.id, health);
                targets.retain(|member| member.settings.address.is_ipv6() == address.is_ipv6());
                (!targets.is_empty()).then(|| pool(&mut t, address, to, &targets))
            });
            verdict.extend(has_targets.map(|()| format!("goto pool-{}\n", to.id)));
        }

        let _ = writeln!(t, "chain listener-{id} {{\ncounter name \"new-{id}\"\n{verdict}}}");
        let key = format!("{} . {}", listener.transport(), listener.port);
        admit.push(format!("{key} : goto admit-{id}"));
        choose.push(format!("{key} : goto listener-{id}"));
        count.push(format!("{key} : \"out-{id}\""));
    }
    retry::write_declarations(&mut t, address.is_ipv6());

    let by_port = |head: String, entries: Vec<String>| match entries.is_empty() {
        true => String::new(),
        false => format!("{head} {{ {} }}", entries.join(", ")),
    };
    let arriving = format!("{ip} daddr {address} meta l4proto . th dport vmap");
    let leaving = format!("ct direction reply {ip} saddr {address} counter name meta l4proto . th sport map");
    let mark = format!("ct direction reply ct status dnat meta mark set {REPLY} accept\n");
    let admit = mark + &by_port(format!("ct direction original {arriving}"), admit);
    // It joins subnets, but is no router between them.
    let confine = "ct status dnat tcp flags syn,rst jump retry-forwarded\nct status dnat accept\ndrop";
    for (name, hook, rules) in [
        ("admit", "filter hook prerouting priority -150", admit),
        ("choose", "nat hook prerouting priority -100", by_port(arriving, choose)),
        ("confine", "filter hook forward priority 0", confine.to_owned()),
        ("translate", "nat hook postrouting priority 100", "ct status dnat masquerade".to_owned()),
        ("count-replies", "filter hook postrouting priority 150", by_port(leaving, count)),
    ] {
        let _ = writeln!(t, "chain {name} {{\ntype {hook}; policy accept;\n{rules}\n}}");
    }
    t
}

/// The kinds and names of the objects in declarations, or in `nft`'s listing.
fn objects(text: &str) -> BTreeSet<&str> {
    let heads = text.lines().filter_map(|line| line.trim().strip_suffix(" {"));
    heads.filter(|head| ["chain ", "set ", "counter "].iter().any(|kind| head.starts_with(kind))).collect()
}

/// The text for `nft` that replaces `old` by `new` in one step. Counters and sets that stay keep their
/// contents.
pub fn replacement(old: &str, new: &str) -> String {
    let mut t = format!("table inet {TABLE}\nflush table inet {TABLE}\n");
    for (kind, name) in objects(old).difference(&objects(new)).filter_map(|head| head.split_once(' ')) {
        let _ = writeln!(t, "delete {kind} inet {TABLE} {name}");
    }
    format!("{t}table inet {TABLE} {{\n{new}}}\n")
}
