//! Hosts that fail in part or boot late, one scenario at a time. Each of three hosts also runs a member.

use crate::evacuations::{runs_on, time, wait};
use crate::faults::Fault;
use crate::fences::address;
use crate::members;
use crate::migrations::{boot_with, copies, site, until};
use crate::sim::add_member;
use crate::world::World;
use cloud_core::members::Command;
use http_core::Method::{Delete, Get, Post};
use libvirt_core::State::Running;
use serde_json::{Value, json};
use std::time::Duration;

const HOSTS: usize = 3;
const LONG: Duration = Duration::from_secs(120);

/// A site whose first host leads. One host has a server and a load balancer.
fn hyperconverged(seed: u64, host: usize) -> (World, String) {
    let (mut w, network) = site(seed, HOSTS);
    (1..HOSTS).for_each(|slot| add_member(&mut w, slot));
    w.is_hyperconverged = true;
    wait(&mut w, 10);

    let balancer = json!({"loadbalancer": {"vip_network_id": network}});
    for _ in 0..HOSTS {
        w.ok(Post, "/load-balancer/v2/lbaas/loadbalancers", balancer.clone());
    }

    let id = boot_with(&mut w, &network, "small", host, json!({}));
    assert_eq!(w.members.leader(), Some(0));
    (w, id)
}

fn runs_elsewhere(id: &str, host: usize) -> impl Fn(&mut World) -> bool {
    move |w| copies(w, id).iter().any(|(other, state)| *other != host && *state == Running)
}

fn await_return(w: &mut World, id: &str) {
    until(w, |w| copies(w, id).len() == 1);
    until(w, |w| w.state().is_some_and(|state| state.compute.fences.is_empty()));
    wait(w, 10);
    w.check_balancers().unwrap();
}

#[test]
fn servers_run_again_20_s_after_a_power_cut_and_30_s_after_the_leaders() {
    for (host, limit) in [(1, 20), (0, 30)] {
        let (mut w, id) = hyperconverged(1, host);
        w.power_cut(host);
        let seconds = time(&mut w, runs_elsewhere(&id, host));
        println!("a power cut at host {host}: {seconds} s");
        assert!((10..limit).contains(&seconds), "host {host}: {seconds} s");
    }
}

#[test]
fn a_host_whose_machine_answers_is_fenced_when_its_guests_answer_the_storage_no_more() {
    let faults = [Fault::Frozen, Fault::FrozenWithClock, Fault::NoStorage, Fault::NoOutbound];
    for (fault, host) in faults.into_iter().flat_map(|fault| [(fault, 1), (fault, 0)]) {
        let (mut w, id) = hyperconverged(2, host);
        w.inflict(host, fault, LONG);

        let seconds = time(&mut w, runs_elsewhere(&id, host));
        println!("{fault:?} at host {host}: {seconds} s");
        let limit = if host == 0 { 45 } else { 30 };
        assert!((15..=limit).contains(&seconds), "{fault:?} at host {host}: {seconds} s");
        assert_eq!(w.fences.blocklist, [address(host)].into());
        await_return(&mut w, &id);
    }
}

#[test]
fn a_host_whose_guests_work_is_not_fenced() {
    for fault in [Fault::NoInbound, Fault::NoCloud, Fault::Pair(0), Fault::Pair(2), Fault::Loss] {
        let (mut w, id) = hyperconverged(3, 1);
        w.inflict(1, fault, LONG);
        wait(&mut w, 100);
        assert_eq!(w.fences.events, [""; 0], "{fault:?}");
        assert_eq!(copies(&w, &id), [(1, Running)]);
    }
}

#[test]
fn a_dead_agent_behind_a_firewall_that_drops_the_probe_moves_nothing() {
    let (mut w, id) = hyperconverged(4, 1);
    w.inflict(1, Fault::NoInbound, LONG);
    w.kill_agent(1);
    wait(&mut w, 100);
    assert_eq!(w.fences.events, [""; 0]);

    w.power_cut(1);
    assert!(time(&mut w, runs_elsewhere(&id, 1)) < 20);
}

#[test]
fn a_host_without_the_storage_is_named_and_stays_fenced_until_it_has_it_again() {
    let (mut w, id) = hyperconverged(5, 1);
    w.inflict(1, Fault::NoStorage, 3 * LONG);
    until(&mut w, runs_elsewhere(&id, 1));

    let checks = w.ok(Get, "/compute/operator/health", Value::Null)["checks"].to_string();
    assert!(checks.contains("node-1 (compute host) is down: it does not reach the storage"), "{checks}");

    wait(&mut w, 250);
    assert_eq!(w.fences.blocklist, [address(1)].into());
    await_return(&mut w, &id);
}

#[test]
fn two_members_raise_and_lift_the_fence_of_their_leaders_host() {
    let (mut w, id) = hyperconverged(8, 0);
    w.command(|_| Command::Remove(members::name(2))).unwrap();
    wait(&mut w, 10);
    assert_eq!(w.members.leader(), Some(0));

    w.inflict(0, Fault::NoStorage, LONG);
    until(&mut w, runs_elsewhere(&id, 0));
    assert_eq!(w.fences.blocklist, [address(0)].into());
    assert!(w.command(|_| Command::Remove(members::name(1))).is_none());

    // Either member can win these elections.
    for _ in 0..4 {
        w.members.kill(1, Duration::from_secs(3));
        until(&mut w, |w| w.members.leader() == Some(1));
    }

    await_return(&mut w, &id);
    assert!(w.fences.blocklist.is_empty());
}

#[test]
fn a_storage_that_is_down_fences_no_host() {
    let (mut w, _) = hyperconverged(6, 1);
    w.stalled = w.now + LONG;
    wait(&mut w, 200);
    assert_eq!(w.fences.events, [""; 0]);
    assert!(w.state().unwrap().compute.host_faults.is_empty());
}

#[test]
fn a_leaders_clock_that_stalls_and_jumps_shortens_no_timeout() {
    let (mut w, id) = hyperconverged(7, 1);
    w.members.stall_clock(0, Duration::from_secs(15));
    wait(&mut w, 14);
    w.power_cut(1);

    assert!(time(&mut w, |w| !w.fences.blocklist.is_empty()) >= 10);
    until(&mut w, runs_elsewhere(&id, 1));
}

/// All hosts lose their power, and all but the last get it back.
fn site_with_late_host(seed: u64) -> (World, String) {
    let (mut w, id) = hyperconverged(seed, 2);
    (0..HOSTS).for_each(|n| w.power_cut(n));
    wait(&mut w, 60);
    (0..HOSTS - 1).for_each(|n| w.revive(n));
    (w, id)
}

#[test]
fn a_host_that_boots_late_after_a_power_cut_keeps_its_servers() {
    let (mut w, id) = site_with_late_host(8);
    wait(&mut w, 100);
    w.members.kill(w.members.leader().unwrap(), Duration::ZERO);
    wait(&mut w, 200);

    w.revive(2);
    until(&mut w, runs_on(&id, 2));
    assert_eq!(w.fences.events, [""; 0]);

    // The next failure is an ordinary one.
    w.power_cut(2);
    assert!(time(&mut w, runs_elsewhere(&id, 2)) < 30);
}

#[test]
fn a_host_that_does_not_boot_is_fenced_after_the_boot_timeout() {
    let (mut w, id) = site_with_late_host(9);
    wait(&mut w, 600);
    assert_eq!(w.fences.events, [""; 0]);
    assert!(time(&mut w, runs_elsewhere(&id, 2)) < 45);
}

#[test]
fn agents_that_restart_do_not_put_a_fence_off() {
    let (mut w, id) = hyperconverged(10, 2);
    w.kill_agent(1);
    wait(&mut w, 8);
    w.power_cut(2);
    wait(&mut w, 8);
    w.revive(1);
    assert!(time(&mut w, runs_elsewhere(&id, 2)) < 30);
}

#[test]
fn a_failed_host_is_fenced_for_the_guest_of_a_deleted_server() {
    let (mut w, network) = site(11, 2);
    let id = boot_with(&mut w, &network, "small", 0, json!({}));
    let path = format!("/compute/v2.1/servers/{id}");
    w.ok(Post, &format!("{path}/metadata"), json!({"metadata": {"HA_Enabled": "False"}}));

    w.hosts[0].cut_until = Duration::MAX;
    wait(&mut w, 70);
    assert!(w.fences.blocklist.is_empty());

    w.ok(Delete, &path, Value::Null);
    until(&mut w, |w| w.fences.blocklist == [address(0)].into());
}
