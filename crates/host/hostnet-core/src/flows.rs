//! [`flows`]: connection tracking for guests' ports, in nftables sets.
//!
//! A security group lets replies through. What one of its rules accepts goes into a set of the port, and a
//! packet that is found there the other way round is a reply. Replies refresh nothing, so removing a rule
//! ends its connections.
//!
//! Each port has its own bounded sets, apart for the connections that its guest opens and those that others
//! open. A full set drops nothing: replies in the connections that do not fit are left to the rules.
//!
//! The sets have their own tables, so replacing the filters ([`crate::rules`]) forgets nothing. Each IP
//! version has one, since Linux finds a set by a linear search of its table.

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

/// A version of IP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Family {
    /// In the names of sets.
    version: &'static str,
    /// At the end of its table's name.
    suffix: &'static str,
    /// The protocol, as `nft` calls it.
    ip: &'static str,
    /// The type of its addresses.
    address: &'static str,
    /// A later fragment is worth nothing without the first one, which is filtered.
    is_later_fragment: &'static str,
    is_error: &'static str,
    is_request: &'static str,
}

pub const V4: Family = Family {
    version: "4",
    suffix: "",
    ip: "ip",
    address: "ipv4_addr",
    is_later_fragment: "ip frag-off & 0x1fff != 0",
    is_error: "icmp type { destination-unreachable, time-exceeded, parameter-problem }",
    is_request: "icmp type { echo-request, timestamp-request }",
};
pub const V6: Family = Family {
    version: "6",
    suffix: "6",
    ip: "ip6",
    address: "ipv6_addr",
    is_later_fragment: "frag frag-off != 0",
    is_error: "icmpv6 type { destination-unreachable, packet-too-big, time-exceeded, parameter-problem }",
    is_request: "icmpv6 type echo-request",
};
/// Both.
pub const FAMILIES: [Family; 2] = [V4, V6];

const IS_TCP: &str = "meta l4proto tcp";
const IS_UDP: &str = "meta l4proto udp";
const IS_OTHER: &str = "meta l4proto != tcp meta l4proto != udp";
/// The mask that makes ports 0, for protocols that have none.
const NO_PORT: &str = " & 0";
/// Each kind of protocol, with its mask of ports.
const PROTOCOLS: [(&str, &str); 3] = [(IS_TCP, ""), (IS_UDP, ""), (IS_OTHER, NO_PORT)];
/// The same for a look-up. Only TCP and UDP have entries with ports, so one rule finds both.
const LOOKUPS: [(&str, &str); 2] = [("", ""), (IS_OTHER, NO_PORT)];
const IS_CLOSING: &str = "tcp flags & (fin | rst) != 0";

impl Family {
    /// The name of its table.
    pub fn table(self, tag: &str) -> String {
        format!("{tag}-flows{}", self.suffix)
    }
}

/// The connections of one port and IP version that were opened from one side.
struct Sets {
    /// TCP connections by their SYN. They are apart, so that a flood of SYNs takes no entries from the
    /// others.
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

/// The guest's listening ports for which an incoming connection found no free entry. What the guest sends
/// from there is not tracked, or its replies to a flood would fill the sets of its own connections.
fn overflow(tap: &str) -> String {
    format!("overflow-{tap}")
}

/// Marks replies.
fn recall(Family { version, ip, .. }: Family, side: Side, tap: &str) -> Vec<String> {
    let found = format!("{} return", marks::set(side.reply));
    let Sets { opening, known, .. } = Sets::new(opposite(side), version, tap);
    let known = LOOKUPS.map(|(protocol, mask)| format!("{protocol} {} @{known}", reply_key(ip, mask)));
    let all = known.into_iter().chain([format!("{} @{opening}", reply_key(ip, ""))]);
    all.map(|is_reply| format!("ether type {ip} {is_reply} {found}")).collect()
}

/// Tracks a packet that the filters have accepted. An `update` of a full set ends its rule.
fn remember(Family { version, ip, .. }: Family, side: Side, tap: &str) -> Vec<String> {
    let sets = Sets::new(opposite(side), version, tap);
    let reply = reply_key(ip, "");
    let mut rules = vec![
        format!("ether type {ip} {IS_CLOSING} {reply} @{} {}", sets.known, sets.close(&reply)),
        format!("{} return", marks::none(side.by_rule)),
    ];

    let overflow = overflow(tap);
    if side == FROM {
        rules
            .extend(LOOKUPS.map(|(p, mask)| format!("{p} meta l4proto . th sport{mask} @{overflow} return")));
    }

    let sets = Sets::new(side, version, tap);
    let portless = key(ip, NO_PORT);
    let key = key(ip, "");

    let Sets { opening, known, closing } = &sets;
    let track =
        |set: &str, key: &str, timeout: &str| format!("update @{set} {{ {key} timeout {timeout} }} return");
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

/// The names of the sets with a port's connections.
pub fn connection_sets(family: Family, tap: &str) -> impl Iterator<Item = String> {
    let sets = [FROM, TO].map(|side| Sets::new(side, family.version, tap));
    sets.into_iter().flat_map(|Sets { opening, known, closing }| [opening, known, closing])
}

/// Names and types of a port's sets.
fn sets(family: Family, tap: &str) -> Vec<(String, String)> {
    let kind = format!("inet_proto . {0} . inet_service . {0} . inet_service", family.address);
    let overflow = (overflow(tap), "inet_proto . inet_service".to_owned());
    [overflow].into_iter().chain(connection_sets(family, tap).map(|name| (name, kind.clone()))).collect()
}

/// The table of a plan's connections.
pub fn tracking(family: Family, tag: &str, plan: &Plan) -> Table {
    let mut table = Table::new(&family.table(tag));
    let taps = taps(plan);
    for tap in &taps {
        for (name, kind) in sets(family, tap) {
            table.set(
                name,
                Set { options: format!(" size {SIZE}; flags dynamic,timeout;"), ..Set::of(&kind) },
            );
        }

        for side in [FROM, TO] {
            table.chain(format!("recall-{}-{tap}", side.name), recall(family, side, tap));
            table.chain(format!("remember-{}-{tap}", side.name), remember(family, side, tap));
        }
    }

    let Family { ip, is_later_fragment, is_error, is_request, .. } = family;
    let reply = format!("{} return", marks::set(FROM.reply | TO.reply));
    let recall = vec![
        format!("{is_later_fragment} {reply}"),
        format!("{is_error} {reply}"),
        format!("{is_request} return"),
    ];

    let others = [format!("meta protocol != {ip} return"), format!("{} return", marks::none(ANY_GUEST))];
    for (step, priority, rules) in [("recall", -10, recall), ("remember", 10, Vec::new())] {
        for Side { name, .. } in [FROM, TO] {
            let jumps = taps.iter().map(|tap| (tap.clone(), format!("{step}-{name}-{tap}")));
            table.set(format!("{step}-{name}"), Set::jumps(jumps));
        }

        // With each new port, Linux validates all that each hook can reach. So none has a side too many.
        for at in HOOKS {
            let ports =
                marks::sides(at).map(|Side { name, device, .. }| format!("{device} vmap @{step}-{name}"));
            let lines = [hook(at, priority)].into_iter().chain(others.clone()).chain(rules.clone());
            table.chain(format!("{step}-{at}"), lines.chain(ports));
        }
    }

    table
}

/// The text for `nft`. It replaces the tables' rules and maps, and keeps the connections.
pub fn flows(tag: &str, plan: &Plan) -> String {
    let mut text = String::new();
    for table in FAMILIES.map(|family| tracking(family, tag, plan)) {
        let name = &table.name;
        text += &format!("table bridge {name}\nflush table bridge {name}\n");
        for (map, _) in table.sets.iter().filter(|(_, set)| set.is_map) {
            text += &format!(
                "add map bridge {name} {map} {{ type ifname : verdict; }}\nflush map bridge {name} {map}\n"
            );
        }
        text += &table.to_string();
    }

    text
}

/// The text that removes the sets and chains which [`flows`] no longer uses. `listing` is the output of
/// `nft --terse list sets bridge`.
pub fn prune(tag: &str, plan: &Plan, listing: &str) -> String {
    let mut chains = String::new();
    let mut unused = String::new();
    for family in FAMILIES {
        let table = family.table(tag);
        let head = format!("table bridge {table} {{");
        let lines = listing.lines().skip_while(|line| *line != head).take_while(|line| *line != "}");
        let present = lines.filter_map(|line| line.trim().strip_prefix("set ")?.strip_suffix(" {"));
        let used: BTreeSet<String> =
            taps(plan).iter().flat_map(|tap| sets(family, tap)).map(|(name, _)| name).collect();
        for set in present.filter(|set| !used.contains(*set)) {
            unused += &format!("delete set bridge {table} {set}\n");
            let Some(tap) = set.strip_prefix(&overflow("")) else { continue };
            for step in ["recall-from", "recall-to", "remember-from", "remember-to"] {
                chains += &format!("delete chain bridge {table} {step}-{tap}\n");
            }
        }
    }

    // A set can go only after the rules that name it.
    chains + &unused
}
