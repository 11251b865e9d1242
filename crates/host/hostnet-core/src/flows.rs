//! [`flows`]: connection tracking for guests' ports, in nftables sets.
//!
//! A security group lets replies through. What one of its rules accepts goes into a set of the port, and a
//! packet that is found there the other way round is a reply. Replies refresh nothing, so removing a rule
//! ends its connections.
//!
//! Each port has its own bounded sets, apart for the connections that its guest opens and those that others
//! open. A full set drops nothing: replies in the connections that do not fit are left to the rules.
//!
//! The sets have their own table, so replacing the filters ([`crate::rules`]) forgets nothing.

use crate::marks::{self, ANY_GUEST, FROM, HOOKS, Side, TO};
use crate::names;
use crate::plan::Plan;
use crate::table::{Set, Table, hook};
use std::collections::BTreeSet;

/// Entries of each set. A multiple of 2^16, or Linux would allocate its hash table in advance.
pub const SIZE: u32 = 1 << 16;

const TCP_OPENING: &str = "30s";
const TCP_ESTABLISHED: &str = "2h";
const TCP_CLOSING: &str = "1m";
const UDP: &str = "3m";
const OTHER: &str = "1m";

/// Suffix of sets, protocol, type of addresses.
const FAMILIES: [(&str, &str, &str); 2] = [("4", "ip", "ipv4_addr"), ("6", "ip6", "ipv6_addr")];
const IS_TCP: &str = "meta l4proto tcp";
const IS_UDP: &str = "meta l4proto udp";
const IS_OTHER: &str = "meta l4proto != tcp meta l4proto != udp";
/// The mask that makes ports 0, for protocols that have none.
const NO_PORT: &str = " & 0";
/// Each kind of protocol, with its mask of ports.
const PROTOCOLS: [(&str, &str); 3] = [(IS_TCP, ""), (IS_UDP, ""), (IS_OTHER, NO_PORT)];
const IS_CLOSING: &str = "tcp flags & (fin | rst) != 0";

/// The table's name.
pub fn table(tag: &str) -> String {
    format!("{tag}-flows")
}

/// The connections of one port and IP version that were opened from one side.
struct Sets {
    /// TCP connections by their SYN. They are apart, so that a flood of SYNs takes no room from the others.
    opening: String,
    /// Established and closing connections.
    known: String,
    /// Those of `known` that have seen a FIN or RST. Later packets do not restore their full timeout.
    closing: String,
}

impl Sets {
    fn new(opener: Side, version: &str, tap: &str) -> Sets {
        let name = |state: &str| format!("{state}{version}-{}-{tap}", opener.name);
        Sets { opening: name("opening"), known: name("known"), closing: name("closing") }
    }

    fn close(&self, key: &str) -> String {
        let Sets { known, closing, .. } = self;
        let entry = format!("{{ {key} timeout {TCP_CLOSING} }}");
        format!("update @{known} {entry} update @{closing} {entry} return")
    }
}

fn opposite(side: Side) -> Side {
    if side == FROM { TO } else { FROM }
}

fn key(ip: &str, mask: &str) -> String {
    format!("meta l4proto . {ip} saddr . th sport{mask} . {ip} daddr . th dport{mask}")
}

fn reply_key(ip: &str, mask: &str) -> String {
    format!("meta l4proto . {ip} daddr . th dport{mask} . {ip} saddr . th sport{mask}")
}

/// The guest's listening ports for which an incoming connection found no room. What the guest sends from
/// there is not tracked, or its replies to a flood would fill the sets of its own connections.
fn overflow(tap: &str) -> String {
    format!("overflow-{tap}")
}

/// Marks replies.
fn recall(side: Side, tap: &str) -> Vec<String> {
    let found = format!("{} return", marks::set(side.reply));
    let mut rules = Vec::new();
    for (version, ip, _) in FAMILIES {
        let Sets { opening, known, .. } = Sets::new(opposite(side), version, tap);
        for (protocol, mask) in PROTOCOLS {
            rules.push(format!("ether type {ip} {protocol} {} @{known} {found}", reply_key(ip, mask)));
        }
        rules.push(format!("ether type {ip} {} @{opening} {found}", reply_key(ip, "")));
    }
    rules
}

/// Tracks a packet that the filters have accepted. An `update` of a full set ends its rule.
fn remember(side: Side, tap: &str) -> Vec<String> {
    let mut rules = Vec::new();
    for (version, ip, _) in FAMILIES {
        let (sets, key) = (Sets::new(opposite(side), version, tap), reply_key(ip, ""));
        rules.push(format!("ether type {ip} {IS_CLOSING} {key} @{} {}", sets.known, sets.close(&key)));
    }
    rules.push(format!("{} return", marks::none(side.by_rule)));
    let overflow = overflow(tap);
    if side == FROM {
        rules.extend(
            PROTOCOLS.map(|(p, mask)| format!("{p} meta l4proto . th sport{mask} @{overflow} return")),
        );
    }
    for (version, ip, _) in FAMILIES {
        let (sets, key, portless) = (Sets::new(side, version, tap), key(ip, ""), key(ip, NO_PORT));
        let Sets { opening, known, closing } = &sets;
        let track = |set: &str, key: &str, timeout: &str| {
            format!("update @{set} {{ {key} timeout {timeout} }} return")
        };
        let steps = [
            format!(
                "tcp flags & (syn | ack) == syn delete @{closing} {{ {key} }} {}",
                track(opening, &key, TCP_OPENING)
            ),
            format!("{IS_CLOSING} {}", sets.close(&key)),
            format!("{IS_TCP} {key} @{closing} {}", sets.close(&key)),
            format!("tcp flags & (ack | fin | rst) == ack {}", track(known, &key, TCP_ESTABLISHED)),
            format!("{IS_UDP} {}", track(known, &key, UDP)),
            format!("{IS_OTHER} {}", track(known, &portless, OTHER)),
        ];
        rules.extend(steps.map(|step| format!("ether type {ip} {step}")));
    }
    if side == TO {
        let note = |mask| format!("update @{overflow} {{ meta l4proto . th dport{mask} timeout {UDP} }}");
        rules.extend(PROTOCOLS.map(|(protocol, mask)| format!("{protocol} {}", note(mask))));
    }
    rules
}

/// The devices whose connections are tracked.
pub fn taps(plan: &Plan) -> BTreeSet<String> {
    plan.ports.iter().filter(|p| p.up && p.security && !p.is_stateless).map(|p| names::tap(&p.id)).collect()
}

/// The devices of the subports on these taps. Their connections move with the guest, too.
pub fn subport_taps(plan: &Plan, parents: &[String]) -> Vec<String> {
    let subports = plan
        .ports
        .iter()
        .filter(|p| p.subport.as_ref().is_some_and(|s| parents.contains(&names::tap(&s.parent))));
    subports.map(|p| names::tap(&p.id)).collect()
}

/// The names of the sets with a port's connections, each with true if they are of IPv6.
pub fn connection_sets(tap: &str) -> Vec<(String, bool)> {
    let mut all = Vec::new();
    for side in [FROM, TO] {
        for (version, ..) in FAMILIES {
            let Sets { opening, known, closing } = Sets::new(side, version, tap);
            all.extend([opening, known, closing].map(|name| (name, version == "6")));
        }
    }
    all
}

/// Names and types of a port's sets.
fn sets(tap: &str) -> Vec<(String, String)> {
    let typed = |(name, is_v6): (String, bool)| {
        let (.., address) = FAMILIES[usize::from(is_v6)];
        (name, format!("inet_proto . {address} . inet_service . {address} . inet_service"))
    };
    let overflow = (overflow(tap), "inet_proto . inet_service".to_owned());
    [overflow].into_iter().chain(connection_sets(tap).into_iter().map(typed)).collect()
}

/// The table of a plan's connections.
pub fn tracking(tag: &str, plan: &Plan) -> Table {
    let (mut table, taps) = (Table::new(&table(tag)), taps(plan));
    for tap in &taps {
        for (name, kind) in sets(tap) {
            table.set(
                name,
                Set { options: format!(" size {SIZE}; flags dynamic,timeout;"), ..Set::of(&kind) },
            );
        }
        for side in [FROM, TO] {
            table.chain(format!("recall-{}-{tap}", side.name), recall(side, tap));
            table.chain(format!("remember-{}-{tap}", side.name), remember(side, tap));
        }
    }
    let reply = format!("{} return", marks::set(FROM.reply | TO.reply));
    let recall = vec![
        // A later fragment is worth nothing without the first one, which is filtered.
        format!("ip frag-off & 0x1fff != 0 {reply}"),
        format!("frag frag-off != 0 {reply}"),
        format!("icmp type {{ destination-unreachable, time-exceeded, parameter-problem }} {reply}"),
        format!(
            "icmpv6 type {{ destination-unreachable, packet-too-big, time-exceeded, parameter-problem }} {reply}"
        ),
        "icmp type { echo-request, timestamp-request } return".to_owned(),
        "icmpv6 type echo-request return".to_owned(),
    ];
    for (step, priority, mut rules) in [("recall", -10, recall), ("remember", 10, Vec::new())] {
        for Side { name, device, .. } in [FROM, TO] {
            let jumps = taps.iter().map(|tap| (tap.clone(), format!("{step}-{name}-{tap}")));
            table.set(format!("{step}-{name}"), Set::jumps(jumps));
            rules.push(format!("{device} vmap @{step}-{name}"));
        }
        table.chain(step, rules);
        for at in HOOKS {
            table.chain(
                format!("{step}-{at}"),
                [hook(at, priority), format!("{} jump {step}", marks::any(ANY_GUEST))],
            );
        }
    }
    table
}

/// The text for `nft`. It replaces the table's rules and maps, and keeps the connections.
pub fn flows(tag: &str, plan: &Plan) -> String {
    let table = tracking(tag, plan);
    let (name, maps) = (&table.name, table.sets.iter().filter(|(_, set)| set.is_map));
    let mut text = format!("table bridge {name}\nflush table bridge {name}\n");
    for (map, _) in maps {
        text += &format!(
            "add map bridge {name} {map} {{ type ifname : verdict; }}\nflush map bridge {name} {map}\n"
        );
    }
    text + &table.to_string()
}

/// The text that removes the sets and chains which [`flows`] no longer uses. `listing` is the output of
/// `nft --terse list sets bridge`.
pub fn prune(tag: &str, plan: &Plan, listing: &str) -> String {
    let table = table(tag);
    let head = format!("table bridge {table} {{");
    let lines = listing.lines().skip_while(|line| *line != head).take_while(|line| *line != "}");
    let present = lines.filter_map(|line| line.trim().strip_prefix("set ")?.strip_suffix(" {"));
    let used: BTreeSet<String> = taps(plan).iter().flat_map(|tap| sets(tap)).map(|(name, _)| name).collect();
    let (mut chains, mut sets) = (String::new(), String::new());
    for set in present.filter(|set| !used.contains(*set)) {
        sets += &format!("delete set bridge {table} {set}\n");
        let Some(tap) = set.strip_prefix(&overflow("")) else { continue };
        for step in ["recall-from", "recall-to", "remember-from", "remember-to"] {
            chains += &format!("delete chain bridge {table} {step}-{tap}\n");
        }
    }
    // A set can go only after the rules that name it.
    chains + &sets
}
