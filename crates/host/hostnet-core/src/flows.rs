//! [`flows`]: the memory of connections, as nftables has it for bridges.
//!
//! A security group lets answers through to whoever asked. Connection tracking for bridges would need a
//! module that not every kernel has, and a zone for each network, since addresses repeat. So the host
//! remembers by itself: what passes a guest's device and was allowed by a rule goes into a set, for as long
//! as it goes on. A packet that finds itself there the other way round is an answer, and gets [`ANSWER`]. A
//! rule that is taken away thus ends the connections that it let through.
//!
//! The table never changes but for its rules, so an exchange of the filters ([`crate::rules`]) forgets
//! nothing. (Why: `docs/design/networks.md`.)

use std::fmt::Write;

/// The bit of a packet's mark that says: this is an answer. The bits below it tell the network.
pub const ANSWER: u32 = 0x0100_0000;
/// The hooks of a bridge that packets of guests pass: to each other, to the host, from the host.
pub const HOOKS: [&str; 3] = ["forward", "input", "output"];
const FAMILIES: [(&str, &str, &str); 2] = [("4", "ip", "ipv4_addr"), ("6", "ip6", "ipv6_addr")];
/// Connections that a host remembers, of each kind.
const SIZE: u32 = 1 << 20;

/// The table's name.
pub fn table(tag: &str) -> String {
    format!("{tag}-flows")
}

/// The text for `nft`. It can be repeated.
pub fn flows(tag: &str) -> String {
    let (table, mut t) = (table(tag), String::new());
    let mut line = |text: &str| {
        let _ = writeln!(t, "{text}");
    };
    line(&format!("table bridge {table} {{"));
    for (v, _, address) in FAMILIES {
        let both = format!("mark . {address} . inet_service . {address} . inet_service");
        for (name, kind, life) in [("tcp", &both, "2h"), ("udp", &both, "3m")] {
            line(&format!("set {name}{v} {{"));
            line(&format!("type {kind}\nsize {SIZE}\nflags dynamic,timeout\ntimeout {life}\n}}"));
        }
        line(&format!("set others{v} {{\ntype mark . inet_proto . {address} . {address}"));
        line(&format!("size {SIZE}\nflags dynamic,timeout\ntimeout 1m\n}}"));
    }
    for hook in HOOKS {
        line(&format!("chain recall-{hook} {{\ntype filter hook {hook} priority -10; policy accept;\n}}"));
        line(&format!("chain remember-{hook} {{\ntype filter hook {hook} priority 10; policy accept;\n}}"));
    }
    line("chain recall {\n}\nchain remember {\n}\n}");
    // (The rules below take the place of those that may be there.)
    line(&format!("flush chain bridge {table} recall\nflush chain bridge {table} remember"));
    for hook in HOOKS {
        line(&format!(
            "flush chain bridge {table} recall-{hook}\nflush chain bridge {table} remember-{hook}"
        ));
    }
    line(&format!("table bridge {table} {{"));
    for hook in HOOKS {
        line(&format!("chain recall-{hook} {{\nmeta mark & 0x00ffffff != 0 jump recall\n}}"));
        line(&format!("chain remember-{hook} {{\nmeta mark & 0x00ffffff != 0 jump remember\n}}"));
    }
    let answer = format!("meta mark set meta mark | {ANSWER:#010x} return");
    line("chain recall {");
    // (A later part of a packet is worth nothing without its first one, which is filtered.)
    line(&format!("ip frag-off & 0x1fff != 0 {answer}\nfrag frag-off != 0 {answer}"));
    line(&format!("icmp type {{ destination-unreachable, time-exceeded, parameter-problem }} {answer}"));
    line(&format!(
        "icmpv6 type {{ destination-unreachable, packet-too-big, time-exceeded, parameter-problem }} {answer}"
    ));
    line("icmp type { echo-request, timestamp-request } return\nicmpv6 type echo-request return");
    for (v, ip, _) in FAMILIES {
        let back = format!("meta mark . {ip} daddr . th dport . {ip} saddr . th sport");
        for name in ["tcp", "udp"] {
            line(&format!("ether type {ip} meta l4proto {name} {back} @{name}{v} {answer}"));
        }
        let back = format!("meta mark . meta l4proto . {ip} daddr . {ip} saddr");
        line(&format!("ether type {ip} meta l4proto != {{ tcp, udp }} {back} @others{v} {answer}"));
    }
    line(&format!("}}\nchain remember {{\nmeta mark & {ANSWER:#010x} != 0 return"));
    for (v, ip, _) in FAMILIES {
        let flow = format!("meta mark . {ip} saddr . th sport . {ip} daddr . th dport");
        line(&format!(
            "ether type {ip} tcp flags & (fin | rst) != 0 update @tcp{v} {{ {flow} timeout 1m }} return"
        ));
        line(&format!("ether type {ip} meta l4proto tcp update @tcp{v} {{ {flow} }} return"));
        line(&format!("ether type {ip} meta l4proto udp update @udp{v} {{ {flow} }} return"));
        let flow = format!("meta mark . meta l4proto . {ip} saddr . {ip} daddr");
        line(&format!("ether type {ip} update @others{v} {{ {flow} }} return"));
    }
    line("}\n}");
    t
}
