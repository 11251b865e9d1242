//! Plans, with what a kernel said when it was equal to them (`golden/kernels.jsonl`), and the texts that
//! made it so (`golden/hosts.txt`). The hosts are those of `tests/clients/n_hosts.sh`.

use hostnet_core::plan::{Group, Network, Port, Rule, Wire};
use hostnet_core::quarantine::quarantine;
use hostnet_core::seen::{self, Space};
use hostnet_core::things::{difference, wanted};
use hostnet_core::{Plan, flows, isolation, names, nat, rules};
use proptest::prelude::*;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt::Write;

const TAG: &str = "loligo";

fn recorded() -> Vec<(Value, Plan)> {
    let lines = include_str!("golden/kernels.jsonl").lines();
    let one = |line| {
        let v: Value = serde_json::from_str(line).unwrap();
        let plan = serde_json::from_value(v["plan"].clone()).unwrap();
        (v, plan)
    };
    lines.map(one).collect()
}
fn space(v: &Value) -> Space {
    Space {
        links: v["links"].clone(),
        addresses: v["addresses"].clone(),
        ways: [v["ways"][0].clone(), v["ways"][1].clone()],
        neighbours: v["neighbours"].clone(),
    }
}

#[test]
fn a_kernel_that_is_equal_to_its_plan_is_seen_to_be() {
    for (v, plan) in recorded() {
        let spaces: BTreeMap<String, Space> =
            v["spaces"].as_object().unwrap().iter().map(|(name, s)| (name.clone(), space(s))).collect();
        let seen = seen::things(TAG, &space(&v["host"]), &v["stations"], &spaces);
        let (remove, make) = difference(&seen, &wanted(&plan, TAG), TAG);
        let lines: Vec<String> = remove.iter().chain(&make).map(ToString::to_string).collect();
        assert!(lines.is_empty(), "{}: {}", v["name"], lines.join("\n"));
        // Somebody else's devices are nobody's business here.
        assert!(seen::things("other", &space(&v["host"]), &v["stations"], &BTreeMap::new()).is_empty());
        // All of it goes, and nothing else does.
        let (remove, make) = difference(&seen, &wanted(&Plan::default(), TAG), TAG);
        assert!(make.is_empty() && !remove.is_empty());
        assert!(remove.iter().all(|l| !l.text.contains("br-ext")), "{remove:?}");
    }
}

#[test]
fn the_texts_are_those_that_a_kernel_took() {
    let mut text = String::new();
    for (v, plan) in recorded() {
        let name = v["name"].as_str().unwrap();
        let (_, make) = difference(&Default::default(), &wanted(&plan, TAG), TAG);
        writeln!(text, "== {name}: ip and bridge").unwrap();
        make.iter().for_each(|l| writeln!(text, "{l}").unwrap());
        write!(text, "== {name}: nft\n{}{}", flows::flows(TAG), rules::rules(TAG, &plan)).unwrap();
        text += &isolation::rules(TAG, &plan);
        for r in &plan.routers {
            write!(text, "== {name}: nft in the router\n{}", nat::nat(TAG, r)).unwrap();
        }
    }
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden/hosts.txt");
    if std::env::var_os("LOLIGO_RECORD").is_some() {
        std::fs::write(path, &text).unwrap();
    }
    assert_eq!(text, std::fs::read_to_string(path).unwrap());
}

fn id(n: u8) -> String {
    format!("{n:08x}-0000-4000-8000-000000000000")
}

prop_compose! {
    fn port()(n in any::<u8>(), network in 0..3_u8, up in any::<bool>(), security in any::<bool>(),
              ips in prop::collection::vec(any::<core::net::IpAddr>(), 0..3),
              pairs in prop::collection::vec((any::<u8>(), any::<core::net::IpAddr>(), 0..=32_u8), 0..3),
              groups in prop::collection::btree_set(0..4_u8, 0..3)) -> Port {
        let pair = |(m, a, l): (u8, core::net::IpAddr, u8)| {
            (format!("fa:16:3e:01:00:{m:02x}"), ipnet::IpNet::new(a, l).unwrap().trunc())
        };
        Port {
            id: id(n), network: id(network), mac: format!("fa:16:3e:00:00:{n:02x}"), up, ips,
            pairs: pairs.into_iter().map(pair).collect(), security, groups: groups.into_iter().map(id).collect(),
        }
    }
}
prop_compose! {
    fn rule()(ingress in any::<bool>(), is_v6 in any::<bool>(), protocol in any::<Option<u8>>(),
              remote in prop::option::of(0..6_u8)) -> Rule {
        let (min, max, prefix, remote) = (None, None, None, remote.map(id));
        Rule { ingress, is_v6, protocol, min, max, prefix, remote }
    }
}
prop_compose! {
    fn plans()(ports in prop::collection::btree_map(any::<u8>(), port(), 0..6),
               groups in prop::collection::vec(prop::collection::vec(rule(), 0..4), 4)) -> Plan {
        let network = |n| Network {
            id: id(n), mtu: 1450, wire: Wire::Local, subnets: Vec::new(), remote: Vec::new(),
        };
        let groups = groups.into_iter().zip(0..);
        let ports = ports.into_values().map(|p| (p.id.clone(), p)).collect::<BTreeMap<_, _>>();
        Plan {
            networks: (0..3).map(network).collect(),
            ports: ports.into_values().collect(),
            groups: groups.map(|(rules, n)| Group { id: id(n), rules, members: Vec::new() }).collect(),
            ..Plan::default()
        }
    }
}

/// The lines of a chain.
fn chain<'t>(text: &'t str, name: &str) -> Vec<&'t str> {
    let begin = format!("chain {name} {{");
    text.lines().skip_while(|l| *l != begin).skip(1).take_while(|l| *l != "}").collect()
}

proptest! {
    /// A stand-in for `nft` refuses the rules of some groups, and the filters of some ports.
    #[test]
    fn refused_ports_are_closed_and_no_other_changes(plan in plans(), bad_group in 0..6_u8, bad_port in 0..8_usize) {
        let bad_port = plan.ports.get(bad_port).map(|p| p.id.clone());
        let has_rules = |plan: &Plan| plan.groups.iter().any(|g| g.id == id(bad_group) && !g.rules.is_empty());
        let is_bad_port = |p: &Port| p.up && Some(&p.id) == bad_port.as_ref();
        let check = |plan: &Plan| if has_rules(plan) || plan.ports.iter().any(is_bad_port) { Err(()) } else { Ok(()) };
        let is_bad = |p: &Port| is_bad_port(p) || p.up && has_rules(&plan) && p.groups.contains(&id(bad_group));
        let (rest, refused) = quarantine(&plan, check).unwrap();
        prop_assert!(check(&rest).is_ok());
        let bad: Vec<&String> = plan.ports.iter().filter(|p| is_bad(p)).map(|p| &p.id).collect();
        prop_assert_eq!(refused.iter().map(|r| &r.port).collect::<Vec<_>>(), bad);
        for (before, after) in plan.ports.iter().zip(&rest.ports) {
            prop_assert_eq!(after, &Port { up: before.up && !is_bad(before), ..before.clone() });
            let groups = |plan: &Plan| plan.groups.iter().filter(|g| after.groups.contains(&g.id)).cloned().collect::<Vec<_>>();
            prop_assert!(!after.up || groups(&plan) == groups(&rest));
        }
        prop_assert!(quarantine(&plan, |_| Err("no nft")).is_err());
    }

    /// In any plan: no port is without its filters, and packets that they do not allow are dropped.
    #[test]
    fn no_port_is_without_its_filters(plan in plans()) {
        prop_assert_eq!(plan.strange_name(), None);
        let text = rules::rules(TAG, &plan);
        for p in &plan.ports {
            let (short, tap) = (&p.id[..11], names::tap(&p.id));
            for way in ["from", "to"] {
                let entry = format!("\"{tap}\" : jump {way}-{short}");
                prop_assert!(text.contains(&entry), "{}", entry);
                let lines = chain(&text, &format!("{way}-{short}"));
                let is_open = p.up && !p.security;
                prop_assert_eq!(lines.last().copied(), Some(if is_open { "accept" } else { "drop" }));
                if p.up && p.security && way == "from" {
                    let at = |begin: &str| lines.iter().position(|l| l.starts_with(begin));
                    let first_group = at("jump").unwrap_or(lines.len());
                    for lie in ["ether saddr != ", "ether type ip ", "ether type ip6 ", "udp sport { 67, 547 } drop"] {
                        prop_assert!(at(lie).is_some_and(|n| n < first_group), "{}", lie);
                    }
                }
            }
        }
        // Each chain that is named is there.
        for line in text.lines().filter_map(|l| l.strip_prefix("jump ")) {
            prop_assert!(text.contains(&format!("chain {line} {{")), "{}", line);
        }
    }
}
