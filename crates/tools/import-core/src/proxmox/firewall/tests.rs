//! What a firewall's rules become.

use super::*;
use proptest::prelude::*;

const CLUSTER: &str = "[OPTIONS]\nenable: 1\n[ALIASES]\nboss 10.0.0.7 # laptop\n\
    [IPSET Office]\n10.0.0.0/24\n! 10.0.0.0/25\ndc/boss\n[group web] # all\nIN Web(ACCEPT) -source 0.0.0.0/0\n";

fn filter(guest: &str, cluster: &str) -> Result<(Filter, String), String> {
    let cluster = (!cluster.is_empty()).then(|| FirewallFile::parse(cluster)).transpose()?;
    let mut notes = Vec::new();
    let filter = Firewall { guest: FirewallFile::parse(guest)?, cluster }.filter("net0", &mut notes)?;
    Ok((filter, notes.join("\n")))
}

fn rules(lines: &str) -> (Vec<Value>, String) {
    match filter(&format!("[OPTIONS]\nenable: 1\n[RULES]\n{lines}"), CLUSTER).unwrap() {
        (Filter::Rules(rules), notes) => (rules, notes),
        other => panic!("{other:?}"),
    }
}

/// The rules of IPv4 in one direction, as `tcp 22 22 10.0.0.0/8`.
fn shown(rules: &[Value], direction: &str) -> String {
    let show = |rule: &Value| {
        let fields = ["protocol", "port_range_min", "port_range_max", "remote_ip_prefix"]
            .map(|key| rule[key].to_string());
        fields.join(" ").replace('"', "").replace("null", "-")
    };
    let chosen = rules.iter().filter(|rule| rule["direction"] == direction && rule["ethertype"] == "IPv4");
    Vec::from_iter(chosen.map(show)).join(", ")
}

#[test]
fn rules_groups_aliases_and_sets_become_a_groups_rules() {
    for (lines, ingress) in [
        ("", ""),
        ("IN SSH(ACCEPT) -log nolog # admins", "tcp 22 22 -"),
        ("|IN SSH(ACCEPT)\nIN SSH(ACCEPT) -i net1", ""),
        ("GROUP web -i net0", "tcp 80 80 -, tcp 443 443 -"),
        ("IN Ping(ACCEPT) -source boss", "icmp 8 - 10.0.0.7/32"),
        (
            "IN ACCEPT -p udp -dport 53,60:61 -source 10.0.0.4-10.0.0.5",
            "udp 53 53 10.0.0.4/31, udp 60 61 10.0.0.4/31",
        ),
        ("IN ACCEPT -source +dc/office", "- - - 10.0.0.7/32, - - - 10.0.0.128/25"),
        ("IN DROP -source 128.0.0.0/1\nIN SSH(ACCEPT)", "tcp 22 22 0.0.0.0/1"),
        ("IN SSH(ACCEPT)\nIN DROP", "tcp 22 22 -"),
    ] {
        let (rules, notes) = rules(lines);
        assert_eq!(shown(&rules, "ingress"), ingress, "{lines}");
        assert_eq!(shown(&rules, "egress"), "- - - -");
        assert_eq!(notes, "");
    }

    let (rules, notes) = rules("OUT SMTP(REJECT)");
    assert_eq!(shown(&rules, "egress"), "icmp - - -, tcp 1 24 -, tcp 26 65535 -, udp - - -");
    assert!(notes.contains("only TCP, UDP and ICMP"));
}

#[test]
fn what_no_group_can_express_closes_and_is_named() {
    for condition in
        ["-p tcp -sport 20", "-dest 10.0.0.5", "-p tcp -dport gopher", "-source +other", "-novelty 1"]
    {
        for (lines, note) in [
            (format!("IN ACCEPT {condition}"), "comes without the rule"),
            (format!("IN DROP {condition}\nIN SSH(ACCEPT)"), "closes more than it did"),
        ] {
            let (rules, notes) = rules(&lines);
            assert_eq!(shown(&rules, "ingress"), "", "{lines}");
            assert!(notes.contains(note), "{lines}: {notes}");
        }
    }

    assert!(filter("[OPTIONS]\nenable: 1\nradv: 1", "").unwrap().1.contains("option radv"));
    assert!(filter("[OPTIONS]\nenable: 1\n[RULES]\nGROUP web", "").unwrap_err().contains("cluster.fw"));
    assert!(filter("[RULES]\nIN DROP -source", "").unwrap_err().contains("line 2"));
    assert!(filter("", "").unwrap_err().contains("no section"));
}

#[test]
fn a_firewall_is_on_only_if_both_switches_are() {
    assert_eq!(filter("[RULES]\nIN DROP", CLUSTER).unwrap().0, Filter::Off);
    assert_eq!(filter("[OPTIONS]\nenable: 1", "[OPTIONS]\nenable: 0").unwrap().0, Filter::Off);
    assert_ne!(filter("[OPTIONS]\nenable: 1", "").unwrap().0, Filter::Off);
}

/// Whether it admits, its protocol with its first and last port, and its first and last host.
type DrawnRule = (bool, Option<(&'static str, u64, u64)>, (u8, u8));

fn drawn_rule() -> impl Strategy<Value = DrawnRule> {
    let service = (prop::sample::select(vec!["tcp", "udp"]), 1..5_u64, 0..3_u64);
    let service = service.prop_map(|(protocol, first, more)| (protocol, first, first + more));
    (
        any::<bool>(),
        prop::option::of(service),
        (0..5_u8, 0..4_u8).prop_map(|(first, more)| (first, first + more)),
    )
}

fn group_admits(rules: &[Value], protocol: &str, port: u64, host: u8) -> bool {
    let address = IpAddr::from([10, 0, 0, host]);
    rules.iter().filter(|rule| rule["direction"] == "ingress").any(|rule| {
        let ports =
            rule["port_range_min"].as_u64().unwrap_or(0)..=rule["port_range_max"].as_u64().unwrap_or(65535);
        rule["protocol"].as_str().is_none_or(|own| own == protocol)
            && ports.contains(&port)
            && crate::field(rule, "remote_ip_prefix").parse::<IpNet>().unwrap().contains(&address)
    })
}

proptest! {
    #[test]
    fn a_group_admits_just_what_the_first_matching_rule_did(drawn in prop::collection::vec(drawn_rule(), 0..6)) {
        let mut lines = String::new();
        for (admits, service, (first, last)) in &drawn {
            let action = if *admits { "ACCEPT" } else { "DROP" };
            let service = service.map(|(protocol, first, last)| format!("-p {protocol} -dport {first}:{last}"));
            lines += &format!("IN {action} {} -source 10.0.0.{first}-10.0.0.{last}\n", service.unwrap_or_default());
        }

        let (rules, _) = rules(&lines);
        for protocol in ["tcp", "udp"] {
            for (port, host) in (1..8).flat_map(|port| (0..9).map(move |host| (port, host))) {
                let first_match = drawn.iter().find(|(_, service, hosts)| {
                    service.is_none_or(|own| own.0 == protocol && (own.1..=own.2).contains(&port))
                        && (hosts.0..=hosts.1).contains(&host)
                });
                prop_assert_eq!(group_admits(&rules, protocol, port, host), first_match.is_some_and(|rule| rule.0));
            }
        }
    }
}
