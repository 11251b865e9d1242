//! Hosts that fail, one scenario at a time.

use crate::fences::address;
use crate::migrations::{act, boot, boot_with, copies, host_of, last, migrate, site, until};
use crate::servers::{id_of, settle, status};
use crate::sim::add_member;
use crate::world::World;
use cloud_core::HostFailure;
use cloud_core::members::Command;
use http_core::Method::{Delete, Get, Post, Put};
use libvirt_core::FaultProfile;
use libvirt_core::State::{Off, Running};
use serde_json::{Value, json};
use std::time::Duration;

const SERVERS: &str = "/compute/v2.1/servers";

pub fn cut(w: &mut World, host: usize) {
    w.hosts[host].cut_until = Duration::MAX;
}

pub fn mend(w: &mut World, host: usize) {
    w.hosts[host].cut_until = Duration::ZERO;
}

pub fn wait(w: &mut World, seconds: u32) {
    w.run(5 * seconds);
}

/// The seconds until something is so.
pub fn time(w: &mut World, is: impl Fn(&mut World) -> bool) -> u64 {
    let began = w.now;
    until(w, is);
    (w.now - began).as_secs()
}

pub fn runs_on(id: &str, host: usize) -> impl Fn(&mut World) -> bool {
    move |w| copies(w, id).contains(&(host, Running))
}

pub fn force_down(w: &mut World, host: usize, is_down: bool) {
    let services = w.ok(Get, &format!("/compute/v2.1/os-services?host=node-{host}"), Value::Null);
    let path = format!("/compute/v2.1/os-services/{}", services["services"][0]["id"].as_str().unwrap());
    // The guarantee may be taken back before the hosts' next step.
    (w.hosts[host].balancers.is_vouched_for, w.hosts[host].balancers.is_excused) = (true, true);
    w.ok(Put, &path, json!({"forced_down": is_down}));
    w.hosts[host].balancers.is_vouched_for = is_down;
}

/// Makes a router, which goes to the first host.
pub fn add_router(w: &mut World) {
    let subnet = w.ok(Get, "/network/v2.0/subnets", Value::Null)["subnets"][0]["id"].take();
    let router = id_of(&w.ok(Post, "/network/v2.0/routers", json!({"router": {}})));
    w.ok(Put, &format!("/network/v2.0/routers/{router}/add_router_interface"), json!({"subnet_id": subnet}));
    w.run(2);
    assert_eq!(router_hosts(w), [0]);
}

/// The hosts that were last told to run a router.
pub fn router_hosts(w: &World) -> Vec<usize> {
    (0..w.hosts.len()).filter(|n| !w.hosts[*n].desired.network.routers.is_empty()).collect()
}

#[test]
fn a_host_is_fenced_and_its_servers_restart_and_it_returns() {
    let (mut w, network) = site(1, 2);
    add_router(&mut w);
    let [running, stopped, exempt] = [(); 3].map(|()| boot(&mut w, &network, "small"));
    act(&mut w, &stopped, "79", json!({"os-stop": null}));
    settle(&mut w, &stopped, "SHUTOFF");
    w.ok(Post, &format!("{SERVERS}/{exempt}/metadata"), json!({"metadata": {"HA_Enabled": "False"}}));

    cut(&mut w, 0);
    assert!((10..=25).contains(&time(&mut w, runs_on(&running, 1))));
    assert_eq!(w.fences.blocklist, [address(0)].into());
    settle(&mut w, &running, "ACTIVE");
    settle(&mut w, &stopped, "SHUTOFF");
    assert_eq!((copies(&w, &stopped), host_of(&mut w, &exempt)), (vec![(0, Off), (1, Off)], json!("node-0")));
    let migration = last(&mut w, &running);
    assert_eq!([&migration["migration_type"], &migration["status"]], ["evacuation", "done"]);
    let plan = &w.hosts[1].desired.network;
    assert_eq!(
        (plan.routers.len(), &plan.hosts[..], plan.networks[0].remote.len()),
        (1, &[address(1)][..], 0)
    );

    mend(&mut w, 0);
    until(&mut w, |w| w.domains(0).is_empty());
    assert_eq!(w.hosts[0].desired.network, Default::default());
    assert!((130..150).contains(&time(&mut w, |w| w.fences.blocklist.is_empty())));
    until(&mut w, runs_on(&exempt, 0));
    assert_eq!((copies(&w, &running), router_hosts(&w)), (vec![(1, Running)], vec![1]));
    let events =
        w.fences.events.iter().map(|line| serde_json::from_str::<Value>(line).unwrap()["event"].take());
    assert_eq!(events.collect::<Vec<_>>(), ["fence", "restart", "restart", "unfence"]);
}

#[test]
fn a_host_that_returns_during_its_fence_loses_its_copy() {
    let (mut w, network) = site(2, 2);
    let id = boot(&mut w, &network, "small");
    cut(&mut w, 0);
    until(&mut w, |w| w.state().unwrap().compute.is_fencing("node-0"));
    w.stalled = w.now + Duration::from_secs(20);
    mend(&mut w, 0);
    wait(&mut w, 19);
    assert_eq!(copies(&w, &id), [(0, Running)]);
    until(&mut w, |w| copies(w, &id) == [(1, Running)]);
}

#[test]
fn a_dead_agent_moves_no_server_and_no_router() {
    let (mut w, network) = site(3, 2);
    add_router(&mut w);

    let id = boot(&mut w, &network, "small");
    w.kill_agent(0);
    wait(&mut w, 200);
    assert_eq!((copies(&w, &id), router_hosts(&w)), (vec![(0, Running)], vec![0]));
    assert!(w.fences.blocklist.is_empty());
    w.power_cut(0);
    until(&mut w, runs_on(&id, 1));
}

#[test]
fn nothing_moves_while_most_hosts_are_silent_nor_right_afterwards() {
    let (mut w, network) = site(4, 3);
    let id = boot(&mut w, &network, "small");
    cut(&mut w, 0);
    wait(&mut w, 4);
    cut(&mut w, 1);
    wait(&mut w, 200);
    assert!(w.fences.blocklist.is_empty());

    mend(&mut w, 1);
    assert!(time(&mut w, |w| !w.fences.blocklist.is_empty()) >= 15);
    until(&mut w, |w| copies(w, &id).len() == 2);
}

#[test]
fn a_new_leader_keeps_a_silence_that_was_committed_and_probes_anew() {
    let (mut w, network) = site(5, 2);
    let id = boot(&mut w, &network, "small");
    (1..3).for_each(|slot| add_member(&mut w, slot));
    wait(&mut w, 20);
    w.power_cut(0);
    until(&mut w, |w| w.state().unwrap().compute.fences.get("node-0").is_some());

    w.members.kill(w.members.leader().unwrap(), Duration::from_secs(300));
    until(&mut w, |w| w.state().is_some());
    assert!((7..15).contains(&time(&mut w, |w| !w.fences.blocklist.is_empty())));
    until(&mut w, runs_on(&id, 1));
}

#[test]
fn a_new_leader_gives_any_other_host_its_full_time() {
    let (mut w, network) = site(5, 2);
    let id = boot(&mut w, &network, "small");
    (1..3).for_each(|slot| add_member(&mut w, slot));
    wait(&mut w, 20);
    w.power_cut(0);

    w.members.kill(w.members.leader().unwrap(), Duration::from_secs(300));
    until(&mut w, |w| w.state().is_some());
    assert!((15..25).contains(&time(&mut w, runs_on(&id, 1))));
}

#[test]
fn the_settings_take_effect() {
    for (enabled, seconds) in [(true, 85..100), (false, 200..201)] {
        let (mut w, network) = site(6, 2);
        let id = boot(&mut w, &network, "small");
        w.members.options.host_failure =
            HostFailure { enabled, timeout: Some(Duration::from_secs(90)), ..HostFailure::default() };
        w.kill_cloud();
        wait(&mut w, 10);
        cut(&mut w, 0);
        let end = w.now + Duration::from_secs(200);
        assert!(seconds.contains(&time(&mut w, |w| w.now >= end || runs_on(&id, 1)(w))));
    }
}

#[test]
fn evacuate_follows_its_microversions() {
    let (mut w, network) = site(7, 3);
    let ids = [(); 3].map(|()| boot(&mut w, &network, "small"));
    let bystander = boot(&mut w, &network, "small");
    let evacuate = |w: &mut World, n: usize, minor, body| act(w, &ids[n], minor, json!({"evacuate": body}));
    assert!(evacuate(&mut w, 0, "79", json!({})).1.contains("still in use"));
    force_down(&mut w, 0, true);

    for (minor, body, code) in [
        ("1", json!({"onSharedStorage": false}), 400),
        ("14", json!({"adminPass": "new"}), 400),
        ("29", json!({"force": true}), 400),
        ("68", json!({"host": "node-1", "force": true}), 400),
        ("79", json!({"hots": "node-1"}), 400),
        ("79", json!({"host": "node-0"}), 400),
        ("79", json!({"host": "nowhere"}), 404),
    ] {
        assert_eq!(evacuate(&mut w, 0, minor, body.clone()).0, code, "{body}");
    }

    let old = evacuate(&mut w, 0, "1", json!({"onSharedStorage": "True", "host": "node-2"}));
    assert_eq!((old.0, serde_json::from_str(&old.1).ok()), (200, Some(json!({"adminPass": null}))));
    assert_eq!(evacuate(&mut w, 1, "94", json!({"host": "node-1"})), (200, String::new()));
    assert_eq!(evacuate(&mut w, 2, "95", json!({"host": "node-1"})).0, 200);
    assert_eq!(status(&mut w, &ids[0]), "REBUILD/rebuild_spawning");

    for (id, status, copy) in
        [(0, "ACTIVE", (2, Running)), (1, "ACTIVE", (1, Running)), (2, "SHUTOFF", (1, Off))]
    {
        settle(&mut w, &ids[id], status);
        until(&mut w, |w| copies(w, &ids[id]) == [copy]);
    }

    // Its agent has answered, so no fence was needed.
    wait(&mut w, 60);
    assert_eq!((copies(&w, &bystander), w.fences.events.len()), (vec![(0, Running)], 0));
}

#[test]
fn server_groups_do_not_block_it() {
    let (mut w, network) = site(8, 3);
    let [deleted, together] = ["anti-affinity", "affinity"].map(|policy| {
        let group = json!({"server_group": {"name": "g", "policy": policy}});
        id_of(&w.ok(Post, "/compute/v2.1/os-server-groups", group))
    });
    let ids = [&deleted, &together, &together]
        .map(|g| boot_with(&mut w, &network, "small", 0, json!({"group": g})));
    w.ok(Delete, &format!("/compute/v2.1/os-server-groups/{deleted}"), Value::Null);

    w.power_cut(0);
    force_down(&mut w, 0, true);
    assert_eq!(act(&mut w, &ids[0], "79", json!({"evacuate": {}})).0, 200);

    for id in &ids {
        until(&mut w, |w| copies(w, id).iter().any(|(host, state)| *host != 0 && *state == Running));
    }
    assert_eq!(host_of(&mut w, &ids[1]), host_of(&mut w, &ids[2]));
}

#[test]
fn a_shared_address_is_never_blocklisted() {
    let (mut w, network) = site(9, 3);
    w.hosts[2].address = address(0);
    w.kill_agent(2);
    w.revive(2);

    let id = boot(&mut w, &network, "small");
    cut(&mut w, 0);
    wait(&mut w, 70);
    assert_eq!(act(&mut w, &id, "79", json!({"evacuate": {"host": "node-1"}})).0, 200);
    wait(&mut w, 310);

    let fault = w.ok(Get, &format!("{SERVERS}/{id}"), Value::Null)["server"]["fault"]["message"].take();
    assert_eq!(fault, "Host node-0 cannot be fenced: it shares the address 192.0.2.1 with host node-2.");
    assert_eq!(act(&mut w, &id, "79", json!({"os-resetState": {"state": "active"}})).0, 202);
    assert_eq!(act(&mut w, &id, "79", json!({"reboot": {"type": "HARD"}})).0, 202);

    wait(&mut w, 30);
    assert_eq!(copies(&w, &id), [(0, Running)], "no newer task skips the fence");
    force_down(&mut w, 0, true);
    until(&mut w, runs_on(&id, 1));
    assert_eq!((w.fences.blocklist.len(), &w.fenced), (0, &[format!("vms/{id}_disk")].into()));
}

#[test]
fn a_migration_that_loses_a_host_at_any_step_leaves_one_copy() {
    let cases = (0..2).flat_map(|lost| (0..18).step_by(3).map(move |steps| (lost, steps)));
    for (lost, steps) in cases.step_by(testkit::stride(4)) {
        let (mut w, network) = site(10, 2);
        let id = boot(&mut w, &network, "small");
        migrate(&mut w, &id, 1);
        w.run(steps);
        w.power_cut(lost);
        let is_over = |w: &mut World| status(w, &id) == "ACTIVE" && host_of(w, &id) != format!("node-{lost}");
        assert!(time(&mut w, |w| is_over(w) && runs_on(&id, 1 - lost)(w)) < 60, "host {lost} after {steps}");
        w.revive(lost);
        until(&mut w, |w| copies(w, &id) == [(1 - lost, Running)]);
    }
}

#[test]
fn a_drain_moves_a_router_when_its_host_has_removed_it() {
    let (mut w, _) = site(12, 2);
    add_router(&mut w);
    let drain = |w: &mut World, host: &str| {
        let report = w.command(|_| Command::Drain { host: host.into(), since: None }).unwrap().drain.unwrap();
        [report.leaving_routers, report.routers]
    };

    w.kill_agent(0);
    assert_eq!(drain(&mut w, "node-0"), [1, 0]);
    wait(&mut w, 30);
    assert_eq!(router_hosts(&w), [0]);

    w.revive(0);
    until(&mut w, |w| {
        assert!(router_hosts(w).len() < 2);
        router_hosts(w) == [1]
    });
    assert_eq!(drain(&mut w, "node-0"), [0, 0]);

    assert_eq!(drain(&mut w, "node-1"), [0, 1], "the other host is disabled");
    wait(&mut w, 5);
    assert_eq!(router_hosts(&w), [1]);
}

#[test]
fn a_router_whose_host_fails_during_a_drain_moves_with_the_fence() {
    let (mut w, _) = site(13, 2);
    add_router(&mut w);
    w.power_cut(0);
    w.command(|_| Command::Drain { host: "node-0".into(), since: None }).unwrap();
    until(&mut w, |w| router_hosts(w).contains(&1));
}

#[test]
fn a_host_that_is_back_gives_up_its_router_before_an_evacuation_fences_it() {
    let (mut w, network) = site(14, 2);
    let id = boot(&mut w, &network, "small");
    add_router(&mut w);
    w.kill_agent(0);
    wait(&mut w, 70);

    // The agent returns, and cannot destroy its copy.
    assert_eq!(act(&mut w, &id, "79", json!({"evacuate": {}})).0, 200);
    w.stalled = w.now + Duration::from_secs(5);
    w.revive(0);
    w.hosts[0].fake.set_fault_profile(FaultProfile { refused: 1000, ..FaultProfile::GOOD });
    until(&mut w, |w| {
        let state = w.state().unwrap();
        let has_router = state.network.routers.iter().any(|router| router.host == "node-0");
        assert!(!state.compute.is_fencing("node-0") || !has_router);
        runs_on(&id, 1)(w)
    });
    assert_eq!(router_hosts(&w), [1]);
}
