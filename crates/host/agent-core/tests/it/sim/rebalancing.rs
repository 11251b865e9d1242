//! Random sites are rebalanced: hosts of several sizes, zones, aggregates and processors, and servers of
//! several sizes and loads, some of them in groups. Each move is a real migration, which the scheduler must
//! admit. The rules are checked here once more, without the scheduler's code.

use crate::rebalancing::{carry_out, create, group, hosts, plan_of, report_loads};
use crate::servers::id_of;
use crate::world::{START, World};
use cloud_core::State;
use cloud_core::compute::rebalance::PlannedMove;
use cloud_state::Owned;
use cloud_state::compute::Server;
use host_state::usage::CpuLoads;
use http_core::Method::Post;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

const POLICIES: [&str; 4] = ["affinity", "anti-affinity", "soft-affinity", "soft-anti-affinity"];
const FLAVORS: [&str; 6] = ["small", "large", "tenth", "tenth", "huge", "ssd"];

struct Site {
    w: World,
    in_far_zone: BTreeSet<String>,
    with_ssd: BTreeSet<String>,
    loads: CpuLoads,
}

/// Puts about every second host into a new aggregate.
fn aggregate(w: &mut World, key: &str, value: &str) -> BTreeSet<String> {
    let made = w.ok(Post, "/compute/v2.1/os-aggregates", json!({"aggregate": {"name": key}}));
    let path = format!("/compute/v2.1/os-aggregates/{}/action", made["aggregate"]["id"]);
    w.ok(Post, &path, json!({"set_metadata": {"metadata": {key: value}}}));

    let mut members = BTreeSet::new();
    for n in 1..w.hosts.len() {
        if n == 1 || w.rng.one_in(2) {
            let host = w.hosts[n].name.clone();
            w.ok(Post, &path, json!({"add_host": {"host": host}}));
            members.insert(host);
        }
    }
    members
}

impl Site {
    fn new(seed: u64) -> Site {
        let mut w = hosts(seed, 3 + seed as usize % 4);
        for host in &mut w.hosts {
            host.facts.memory_mib = *w.rng.pick(&[4096, 8192, 16384]);
            host.facts.vcpus = *w.rng.pick(&[2, 4, 8]);
            host.facts.cpu_features.extend(w.rng.one_in(5).then(|| "avx2".to_owned()));
            host.facts_reported = false;
        }
        w.run(5);

        let flavor = json!({"id": "ssd", "name": "ssd", "vcpus": 1, "ram": 1024, "disk": 1});
        let flavor = id_of(&w.ok(Post, "/compute/v2.1/flavors", json!({"flavor": flavor})));
        let specs = json!({"extra_specs": {"aggregate_instance_extra_specs:ssd": "true"}});
        w.ok(Post, &format!("/compute/v2.1/flavors/{flavor}/os-extra_specs"), specs);

        let in_far_zone = aggregate(&mut w, "availability_zone", "far");
        let with_ssd = aggregate(&mut w, "ssd", "true");
        let mut site = Site { w, in_far_zone, with_ssd, loads: CpuLoads::new() };
        site.add_servers();
        site
    }

    /// The first hosts get the most. A server that does not fit is in error, and has no host.
    fn add_servers(&mut self) {
        let w = &mut self.w;
        let groups = POLICIES.map(|policy| group(w, policy));
        for n in 0..24 {
            let host = w.rng.index(w.hosts.len()).min(w.rng.index(w.hosts.len()));
            let host = w.hosts[host].name.clone();
            let mut fields = json!({"flavorRef": w.rng.pick(&FLAVORS), "host": host});
            if w.rng.one_in(4) {
                fields["availability_zone"] =
                    if self.in_far_zone.contains(&host) { "far" } else { "nova" }.into();
            }

            let hints = if n % 2 == 0 { json!({"group": groups[n / 2 % 4]}) } else { json!({}) };
            let id = create(w, fields, hints);
            self.loads.insert(id, *w.rng.pick(&[0, 50, 200, 500, 1000]));
        }
        w.run(100);
    }

    /// The rules that a move breaks, in the state before it.
    fn broken_rules(&self, state: &State, planned: &PlannedMove) -> Vec<&'static str> {
        let PlannedMove { source, target, .. } = planned;
        let all = &state.compute;
        let server = all.servers.get(&planned.server).unwrap();
        let facts = |host: &str| all.hosts.get(host).unwrap().facts.clone().unwrap();
        let on = |host: &String| Vec::from_iter(all.servers.iter().filter(|s| s.host.as_ref() == Some(host)));

        let mut afterwards = on(target);
        afterwards.push(server);
        let ram_mib: u64 = afterwards.iter().map(|s| s.size.ram_mib).sum();
        let vcpus: u32 = afterwards.iter().map(|s| s.size.vcpus).sum();
        let millicores: u32 = afterwards.iter().map(|s| self.loads[&s.id]).sum();

        let mates = |host| on(host).iter().filter(|s| s.group == server.group && s.id != server.id).count();
        let keeps_group = match server.group.as_ref().map(|id| all.groups.get(id).unwrap().policy.as_str()) {
            Some("affinity") => mates(source) == 0,
            Some("anti-affinity") => mates(target) == 0,
            Some("soft-affinity") => mates(target) >= mates(source),
            Some(_) => mates(target) <= mates(source),
            None => true,
        };

        let is_far = self.in_far_zone.contains(target);
        let rules = [
            ("its source", server.host.as_ref() == Some(source)),
            ("memory", ram_mib + 512 <= facts(target).memory_mib),
            ("vCPUs", vcpus <= 4 * facts(target).vcpus),
            ("load", millicores <= 700 * facts(target).vcpus),
            ("zone", server.zone.as_ref().is_none_or(|zone| (zone == "far") == is_far)),
            ("aggregate", server.size.flavor != "ssd" || self.with_ssd.contains(target)),
            ("CPU features", facts(source).cpu_features.is_subset(&facts(target).cpu_features)),
            ("group", keeps_group),
        ];
        rules.into_iter().filter(|(_, holds)| !holds).map(|(rule, _)| rule).collect()
    }

    /// Plans and moves until nothing moves, on records that remember no move. So neither a rest nor the
    /// ban on going back can be what ends it.
    fn check_ends_without_memory(&self, threshold: u8, seed: u64) {
        let mut state = self.w.state().unwrap().clone();
        let mut placements = BTreeSet::new();
        loop {
            let placement: BTreeMap<_, _> =
                state.compute.servers.iter().map(|s| (s.id.clone(), s.host.clone())).collect();
            assert!(placements.insert(placement), "seed {seed}: the moves go in a circle");

            let moves = plan_of(&state, &self.loads, START + self.w.now, threshold).moves;
            if moves.is_empty() {
                return;
            }
            for planned in moves {
                assert_eq!(self.broken_rules(&state, &planned), [""; 0], "seed {seed}: {planned:?}");
                let server = state.compute.servers.get(&planned.server).unwrap().for_cloud();
                state.compute.servers.put(Server { host: Some(planned.target), ..server });
            }
        }
    }
}

#[test]
fn no_plan_breaks_a_rule_and_the_second_is_empty() {
    let mut reasons: BTreeMap<String, usize> = BTreeMap::new();
    let seeds = testkit::seeds([1, 2, 3, 4, 5, 6, 7, 8]);
    let count = seeds.len();

    for seed in seeds {
        let mut site = Site::new(seed);
        let threshold = *site.w.rng.pick(&[1, 10, 10, 25]);
        site.check_ends_without_memory(threshold, seed);

        let plan = |site: &mut Site| {
            report_loads(&mut site.w, &site.loads);
            let loads = crate::rebalancing::leaders_loads(&site.w);
            plan_of(site.w.state().unwrap(), &loads, START + site.w.now, threshold)
        };

        let first = plan(&mut site);
        for planned in &first.moves {
            assert_eq!(
                site.broken_rules(site.w.state().unwrap(), planned),
                [""; 0],
                "seed {seed}: {planned:?}"
            );
            carry_out(&mut site.w, planned);
            *reasons.entry(format!("{:?}", planned.reason)).or_default() += 1;
        }

        let second = plan(&mut site);
        assert_eq!(second.moves, [], "seed {seed}");
        for (promised, found) in first.hosts.iter().zip(&second.hosts) {
            assert_eq!(promised.after, found.before, "seed {seed}: {}", found.host);
        }
    }

    println!("{reasons:?}");
    assert!(count < 8 || reasons.len() == 2, "{reasons:?}");
}
