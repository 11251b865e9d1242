//! What a plan costs in a cloud of 100,000 servers. It prints the times, and judges the records read.

use super::{create, hosts, plan_of};
use crate::servers::settle;
use crate::world::START;
use cloud_core::State;
use cloud_state::Owned;
use cloud_state::compute::{Aggregate, Host, Server};
use host_state::usage::CpuLoads;
use serde_json::json;
use std::time::Instant;

const HOSTS: u32 = 5000;
const SERVERS: u32 = 100_000;
/// Every tenth host has come back empty.
const EMPTY_EVERY: u32 = 10;
/// A search among all hosts would read a hundred times as many.
const READS_PER_SERVER_MAX: u64 = 40;

fn host_name(number: u32) -> String {
    format!("host-{number}")
}

/// Each server wants the first of two zones, so the hosts of the second stay empty and tempt the planner.
fn large_cloud() -> (State, CpuLoads) {
    let mut w = hosts(1, 1);
    let id = create(&mut w, json!({}), json!({}));
    settle(&mut w, &id, "ACTIVE");
    let small = &w.state().unwrap().compute;
    let mut model = small.hosts.get("node-0").unwrap().clone();
    let facts = model.facts.as_mut().unwrap();
    facts.vcpus = 32;
    facts.memory_mib = 32 << 10;

    let mut state = State::default();
    for number in 1..=HOSTS {
        let name = host_name(number);
        state.compute.hosts.put(Host {
            uuid: name.clone(),
            service: name.clone(),
            name,
            number,
            ..model.clone()
        });
    }

    let last_in_use = HOSTS - HOSTS / 10;
    state.compute.aggregates.put(Aggregate {
        number: 1,
        uuid: "other".into(),
        name: "other".into(),
        hosts: (last_in_use + 1..=HOSTS).map(host_name).collect(),
        metadata: [("availability_zone".to_owned(), "other".to_owned())].into(),
        created: START.into(),
        updated: None,
    });

    let mut loads = CpuLoads::new();
    let filled = (1..=last_in_use).filter(|number| number % EMPTY_EVERY != 0).cycle();
    for (number, host) in (0..SERVERS).zip(filled) {
        let id = format!("{number:036}");
        loads.insert(id.clone(), if host % 100 == 1 { 1200 } else { 200 });
        state.compute.servers.put(Server {
            id,
            number,
            host: Some(host_name(host)),
            zone: Some("nova".into()),
            ..small.servers.iter().next().unwrap().for_cloud()
        });
    }

    (state, loads)
}

#[test]
#[ignore = "slow: CI runs it"]
fn a_plan_for_100_000_servers_reads_each_only_a_few_times() {
    let (mut state, loads) = large_cloud();
    let plan = |state: &State, what: &str| {
        let reads_before = state.visits();
        let began = Instant::now();
        let plan = plan_of(state, &loads, START, 10);
        let reads = state.visits() - reads_before;

        println!("{what}: {} moves in {:.1?}, {reads} records read", plan.moves.len(), began.elapsed());
        assert!(reads <= READS_PER_SERVER_MAX * u64::from(SERVERS));
        plan
    };

    let first = plan(&state, "the first plan");
    assert!(first.hosts.iter().all(|host| host.after.cpu_percent <= 80));
    assert_eq!(first.hosts.iter().filter(|host| host.after.servers == 0).count(), HOSTS as usize / 10);

    for planned in first.moves {
        let server = state.compute.servers.get(&planned.server).unwrap().for_cloud();
        state.compute.servers.put(Server { host: Some(planned.target), ..server });
    }
    assert_eq!(plan(&state, "the second plan").moves.len(), 0);
}
