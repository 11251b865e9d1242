//! Plans, with what a kernel said when it was equal to them (`golden/kernels.jsonl`), and the texts that
//! made it so (`golden/hosts.txt`). The hosts are those of `tests/clients/n_hosts.sh`.

use hostnet_core::delta::Delta;
use hostnet_core::kernel_objects::{desired_objects, difference};
use hostnet_core::observed::{self, NamespaceDump};
use hostnet_core::plan::{Group, Network, Port, Route, Rule, Wire};
use hostnet_core::quarantine::Quarantine;
use hostnet_core::{Plan, changes, faults, filters, flows, names, nat};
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

fn netns(v: &Value) -> NamespaceDump {
    NamespaceDump {
        links: v["links"].clone(),
        addresses: v["addresses"].clone(),
        routes: [v["ways"][0].clone(), v["ways"][1].clone()],
        neighbours: v["neighbours"].clone(),
    }
}

#[test]
fn a_kernel_that_is_equal_to_its_plan_is_observed_to_be() {
    for (v, plan) in recorded() {
        let namespaces: BTreeMap<String, NamespaceDump> =
            v["spaces"].as_object().unwrap().iter().map(|(name, s)| (name.clone(), netns(s))).collect();
        let observed = observed::objects(TAG, &netns(&v["host"]), &v["stations"], &namespaces);
        let (remove, make) = difference(&observed, &desired_objects(&plan, TAG), TAG);
        let lines: Vec<String> = remove.iter().chain(&make).map(ToString::to_string).collect();
        assert!(lines.is_empty(), "{}: {}", v["name"], lines.join("\n"));

        // Somebody else's devices are nobody's business here.
        assert!(observed::objects("other", &netns(&v["host"]), &v["stations"], &BTreeMap::new()).is_empty());

        // All of it goes, and nothing else does.
        let (remove, make) = difference(&observed, &desired_objects(&Plan::default(), TAG), TAG);
        assert!(make.is_empty() && !remove.is_empty());
        assert!(remove.iter().all(|l| !l.text.contains("br-ext")), "{remove:?}");
    }
}

#[test]
fn filters_without_rewrites_drop_what_only_the_services_may_get() {
    for (_, plan) in recorded() {
        let text = filters::text_without_rewrites(TAG, &plan);
        assert!(!text.contains("ether daddr set"), "{text}");

        if !plan.ports.is_empty() {
            assert!(text.contains("169.254.169.254 ether daddr != 02:6c:6f:00:00:fe drop"), "{text}");
            assert!(text.contains("ip saddr 0.0.0.0 ip daddr != 255.255.255.255 drop"), "{text}");
            assert!(text.contains("udp dport 67 ether daddr != { 02:6c:6f:00:00:fe, ff:"), "{text}");
        }
    }
}

#[test]
fn the_texts_are_those_that_a_kernel_took() {
    let mut text = String::new();
    for (v, plan) in recorded() {
        let name = v["name"].as_str().unwrap();
        let (_, make) = difference(&Default::default(), &desired_objects(&plan, TAG), TAG);
        writeln!(text, "== {name}: ip and bridge").unwrap();
        make.iter().for_each(|l| writeln!(text, "{l}").unwrap());
        let tables = [flows::flows, filters::text].map(|f| f(TAG, &plan));
        write!(text, "== {name}: nft\n{}", tables.concat()).unwrap();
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

#[test]
fn a_line_that_fails_is_the_fault_of_those_who_need_it() {
    for (_, plan) in recorded() {
        let (_, make) = difference(&Default::default(), &desired_objects(&plan, TAG), TAG);
        for line in make {
            let faults = faults::of_lines(&plan, TAG, &[(line.clone(), Some("no".to_owned()))]);
            let failed: Vec<&String> = faults.keys().collect();
            assert!(faults.values().all(|reason| reason.ends_with(": no")), "{faults:?}");

            if let Some(port) = plan.ports.iter().find(|p| line.text.contains(&names::tap(&p.id))) {
                assert_eq!(failed, [&port.id], "{line}");
            } else if let Some(router) = plan.routers.iter().find(|r| line.to_string().contains(&r.id)) {
                assert_eq!(failed, [&router.id], "{line}");
            } else if line.netns.is_empty() && ["neigh", "fdb"].iter().any(|w| line.text.starts_with(w)) {
                assert!(failed.is_empty(), "{line} is about a port of another host");
            } else {
                let ports = plan.ports.iter().filter(|p| faults.contains_key(&p.id));
                let networks: Vec<&String> = ports.map(|p| &p.network).collect();
                assert!(
                    !failed.is_empty() && networks.iter().all(|n| *n == networks[0]),
                    "{line}: {failed:?}"
                );
            }
        }
    }
}

#[test]
fn a_routers_own_default_route_replaces_that_of_its_gateway() {
    let (_, mut plan) = recorded().into_iter().find(|(_, plan)| !plan.routers.is_empty()).unwrap();
    let via = plan.routers[0].interfaces[0]
        .ips
        .iter()
        .find(|ip| ip.addr().is_ipv4())
        .unwrap()
        .hosts()
        .last()
        .unwrap();
    plan.routers[0].routes = vec![Route { to: "0.0.0.0/0".parse().unwrap(), via }];

    let (_, make) = difference(&Default::default(), &desired_objects(&plan, TAG), TAG);
    let defaults: Vec<_> = make.iter().filter(|l| l.text.starts_with("route replace 0.0.0.0/0")).collect();
    assert!(defaults.len() == 1 && defaults[0].text.contains(&format!("via {via} ")), "{defaults:?}");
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
            dhcp_options: Vec::new(), egress_limit: None, ingress_limit: None,
            is_stateless: n % 5 == 0, is_untagged: n % 3 == 0, subport: None,
        }
    }
}
prop_compose! {
    fn rule()(ingress in any::<bool>(), is_v6 in any::<bool>(), protocol in any::<Option<u8>>(),
              remote in prop::option::of(0..6_u8)) -> Rule {
        let min = None;
        let max = None;
        let prefix = None;
        let remote = remote.map(id);
        Rule { ingress, is_v6, protocol, min, max, prefix, remote }
    }
}
prop_compose! {
    fn plans()(ports in prop::collection::btree_map(any::<u8>(), port(), 0..6),
               groups in prop::collection::vec(prop::collection::vec(rule(), 0..4), 4)) -> Plan {
        let network = |n| Network {
            id: id(n), mtu: 1450, wire: Wire::Local, subnets: Vec::new(), remote: Vec::new(),
            domain: None, names: BTreeMap::new(),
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
        let is_refused = |plan: &Plan| has_rules(plan) || plan.ports.iter().any(is_bad_port);
        let is_bad = |p: &Port| is_bad_port(p) || p.up && has_rules(&plan) && p.groups.contains(&id(bad_group));
        let mut quarantine = Quarantine::default();
        quarantine.search(&plan, |plan| Ok::<_, ()>(is_refused(plan).then(String::new))).unwrap();
        let rest = quarantine.apply(&plan);
        let refused = quarantine.faults();
        prop_assert!(!is_refused(&rest));
        let bad: Vec<&String> = plan.ports.iter().filter(|p| is_bad(p)).map(|p| &p.id).collect();
        prop_assert_eq!(refused.keys().collect::<Vec<_>>(), bad);
        for (before, after) in plan.ports.iter().zip(&rest.ports) {
            prop_assert_eq!(after, &Port { up: before.up && !is_bad(before), ..before.clone() });
            let groups = |plan: &Plan| plan.groups.iter().filter(|g| after.groups.contains(&g.id)).cloned().collect::<Vec<_>>();
            prop_assert!(!after.up || groups(&plan) == groups(&rest));
        }
        // Changes of other ports need no search. A change of the port itself, or of its rules, releases it.
        let mut next = plan.clone();
        next.ports.retain(is_bad);
        prop_assert!(!is_refused(&quarantine.apply(&next)));
        prop_assert_eq!(quarantine.faults(), refused);
        next.ports.iter_mut().filter(|p| is_bad_port(p)).for_each(|p| p.security ^= true);
        next.groups.iter_mut().for_each(|g| g.rules.clear());
        prop_assert_eq!(quarantine.apply(&next), next);
        // When everything is refused, no port is the cause.
        quarantine.search(&plan, |_| Ok::<_, ()>(Some(String::new()))).unwrap();
        prop_assert!(quarantine.faults().is_empty());
    }

    /// The second plan takes some ports and groups from another one, or loses them.
    #[test]
    fn narrowed_plans_differ_as_the_whole_ones_do(old in plans(), other in plans(), mask in any::<u32>(), members in any::<[u8; 8]>()) {
        let mut new = old.clone();
        let mut old = old;
        let is_set = |bit: usize| mask >> bit & 1 == 1;
        let mut bits = 0..;
        new.ports.retain(|p| !is_set(bits.next().unwrap()) && other.ports.iter().all(|o| o.id != p.id));
        new.ports.extend(other.ports.iter().enumerate().filter(|(n, _)| is_set(8 + n)).map(|(_, p)| p.clone()));
        new.ports.sort_by(|a, b| a.id.cmp(&b.id));
        (0..4).filter(|n| is_set(16 + n)).for_each(|n| new.groups[n] = other.groups[n].clone());
        new.groups.extend(is_set(20).then(|| Group { id: id(4), rules: Vec::new(), members: Vec::new() }));
        new.networks[0].wire = if is_set(21) { Wire::Vlan("eth0".to_owned(), 7) } else { Wire::Local };
        for (plan, members) in [(&mut old, &members[..6]), (&mut new, &members[2..])] {
            plan.groups[0].members = members.iter().map(|n| [10, 0, 0, *n].into()).collect();
        }
        // Lines and elements that only one side has, each with its chain or set.
        let steps = |old: &Plan, new: &Plan| {
            let [before, after] = [old, new].map(|plan| {
                let mut all = std::collections::BTreeSet::new();
                for table in filters::tables(TAG, plan) {
                    all.extend(table.chains.iter().map(|chain| format!("{chain:?}")));
                    for (name, set) in &table.sets {
                        all.extend(set.elements.iter().map(|element| format!("{name} {element:?}")).chain([name.clone()]));
                    }
                }
                all
            });
            (&before - &after, &after - &before, difference(&desired_objects(old, TAG), &desired_objects(new, TAG), TAG))
        };
        let [a, b] = changes::narrow(&old, &new);
        prop_assert_eq!(steps(&a, &b), steps(&old, &new));
        if let Some(delta) = Delta::between(&filters::tables(TAG, &a), &filters::tables(TAG, &b)) {
            let source = delta.source();
            let mut rules = source.lines().filter(|l| !["table ", "set ", "map ", "chain "].iter().any(|w| l.starts_with(w)));
            prop_assert!(rules.all(|rule| !rule.contains("vmap") && !rule.contains(", ")), "an anonymous set: {}", source);
        }
    }

    /// In any plan: no port is without its filters, and packets that they do not allow are dropped.
    #[test]
    fn no_port_is_without_its_filters(plan in plans()) {
        prop_assert_eq!(plan.invalid_name(), None);
        let text = filters::text(TAG, &plan);
        prop_assert!(!text.contains("priority 0;"), "br_netfilter would skip that chain");
        for p in &plan.ports {
            let short = &p.id[..11];
            let tap = names::tap(&p.id);
            for direction in ["from", "to"] {
                let entry = format!("\"{tap}\" : jump {direction}-{short}");
                prop_assert!(text.contains(&entry), "{}", entry);
                let lines = chain(&text, &format!("{direction}-{short}"));
                prop_assert_eq!(lines.starts_with(&["ether type 0x8100 drop", "ether type 0x88a8 drop"]), p.is_untagged);
                let is_open = p.up && !p.security;
                prop_assert_eq!(lines.last().copied(), Some(if is_open { "accept" } else { "drop" }));
                if p.up && p.security && direction == "from" {
                    // Nothing passes, or reaches a group, but under one of the port's own MAC addresses.
                    let macs = || p.pairs.iter().map(|(mac, _)| mac).chain([&p.mac]);
                    for line in lines.iter().filter(|l| !l.ends_with("drop")) {
                        prop_assert!(macs().any(|mac| line.starts_with(&format!("ether saddr {mac} "))), "{}", line);
                        let has_source = [" ip saddr ", " ip6 saddr ", " arp saddr ip ", " 0x8035 "].iter().any(|s| line.contains(s));
                        prop_assert!(has_source && !line.contains("jump"), "{}", line);
                    }
                    let sent = chain(&text, &format!("sent-{short}"));
                    prop_assert_eq!(sent.iter().find(|l| l.starts_with("jump")), Some(&"jump common-from"));
                    prop_assert_eq!(sent.last(), Some(&"drop"));
                }
            }
        }
        // Each chain that is named is there.
        for line in text.lines().filter_map(|l| l.strip_prefix("jump ")) {
            prop_assert!(text.contains(&format!("chain {line} {{")), "{}", line);
        }
    }
}
