//! When a host closes itself, and when it opens again.

use agent_core::{Closing, Isolation, RenewalOutcome, Renewals};
use host_state::DesiredHostState;
use serde_json::json;
use std::net::IpAddr;
use std::time::Duration;

fn at(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

#[test]
fn only_a_minority_without_the_members_is_cut_off() {
    let closes =
        |members: &[bool], peers: &[bool]| Isolation::default().probed(at(0), members, peers).is_some();

    assert!(closes(&[false], &[false]));
    assert!(closes(&[true, false, false], &[true, false, false]), "its own member, and half of the hosts");
    assert!(!closes(&[true], &[false]), "the cloud's process is down");
    assert!(!closes(&[false, false, false], &[true]), "the cloud's machines are down");
    assert!(!closes(&[false], &[true, false]));
    assert!(!closes(&[], &[]), "it is the only host");
}

#[test]
fn a_closed_host_opens_only_behind_a_recent_heartbeat() {
    let state = DesiredHostState::default();
    let mut isolation = Isolation::default();
    isolation.acknowledged(at(100));
    assert_eq!(isolation.probe_at(), at(108));
    assert!(isolation.probed(at(110), &[false], &[false]).is_some());

    let before_heartbeat = isolation.contact();
    isolation.acknowledged(at(130));
    assert!(!isolation.admit(at(131), before_heartbeat, &state));
    assert!(!isolation.admit(at(150), isolation.contact(), &state), "the answer is late");
    assert!(isolation.admit(at(131), isolation.contact(), &state));
}

#[test]
fn a_closing_is_repeated_until_it_has_succeeded() {
    let mut isolation = Isolation::default();
    assert!(isolation.probed(at(10), &[false], &[false]).is_some());
    assert_eq!(isolation.probe_at(), at(11));

    // A host that is cut off probes nobody.
    assert!(isolation.probed(at(11), &[], &[]).is_some(), "the first closing has failed");

    isolation.closed();
    assert!(isolation.probed(at(12), &[], &[]).is_none());

    isolation.acknowledged(at(20));
    assert!(isolation.admit(at(21), isolation.contact(), &DesiredHostState::default()));
    assert!(isolation.probed(at(30), &[true], &[true]).is_none());
    assert!(isolation.probed(at(31), &[false], &[false]).is_some(), "it is cut off a second time");
}

fn address(host: u8) -> IpAddr {
    IpAddr::from([10, 0, 0, host])
}

/// The state of the host 1, among these hosts.
fn among(hosts: &[u8]) -> DesiredHostState {
    let mut state = DesiredHostState::default();
    state.network.address = Some(address(1));
    state.network.hosts = hosts.iter().copied().map(address).collect();
    state
}

fn with_router() -> DesiredHostState {
    let mut state = among(&[1, 2]);
    let router = json!({"id": "r", "legs": [], "ways": [], "floating": []});
    state.network.routers.push(serde_json::from_value(router).unwrap());
    state
}

#[test]
fn a_router_starts_only_if_no_heartbeat_was_missed_since_the_request() {
    let mut isolation = Isolation::default();
    assert!(!isolation.admit(at(1), isolation.contact(), &with_router()), "there was no heartbeat yet");

    isolation.acknowledged(at(100));
    let before_cut = isolation.contact();
    assert!(!isolation.admit(at(180), before_cut, &with_router()), "the answer comes before a heartbeat");
    isolation.acknowledged(at(180));
    assert!(!isolation.admit(at(181), before_cut, &with_router()), "the answer comes after one");
    assert!(isolation.admit(at(181), before_cut, &among(&[1, 2])), "it starts nothing");

    let long_poll = isolation.contact();
    (185..=210).step_by(5).for_each(|second| isolation.acknowledged(at(second)));
    assert!(isolation.admit(at(212), long_poll, &with_router()));
    assert!(isolation.admit(at(300), long_poll, &with_router()), "the router runs already");
}

#[test]
fn a_restarted_agent_probes_the_peers_of_its_predecessor_at_once() {
    let mut first = Isolation::default();
    assert!(first.admit(at(1), first.contact(), &among(&[1, 2, 3])));

    let mut second = Isolation::new(first.known_peers().to_vec());
    assert_eq!(second.probe_at(), at(0));
    assert_eq!(second.peers(), [address(2), address(3)]);
    assert_eq!(second.probed(at(2), &[false], &[false, false]), Some(Closing::Leftovers));
}

#[test]
fn the_last_host_left_keeps_its_peers() {
    let mut isolation = Isolation::default();
    assert!(isolation.admit(at(1), isolation.contact(), &among(&[1])));
    assert!(isolation.peers().is_empty(), "it has always been alone");

    assert!(isolation.admit(at(2), isolation.contact(), &among(&[1, 2])));
    assert!(isolation.admit(at(3), isolation.contact(), &among(&[1])));
    assert_eq!(isolation.peers(), [address(2)]);
}

#[test]
fn a_host_forgets_its_peers_when_the_cloud_has_deleted_them() {
    let mut isolation = Isolation::new(vec![address(2)]);
    let alone = DesiredHostState { is_only_host: true, ..among(&[1]) };
    assert!(isolation.admit(at(1), isolation.contact(), &alone));
    assert!(isolation.known_peers().is_empty());
}

fn after(outcomes: &[RenewalOutcome]) -> Renewals {
    let mut renewals = Renewals::default();
    outcomes.iter().for_each(|outcome| renewals.ended(*outcome));
    renewals
}

#[test]
fn a_host_among_most_hosts_closes_if_it_loses_both_the_cloud_and_the_storage() {
    let closes = |outcomes: &[RenewalOutcome], members: &[bool], peers: &[bool]| {
        let mut isolation = Isolation::default();
        isolation.renewed(at(10), &after(outcomes));
        isolation.probed(at(10), members, peers).is_some()
    };

    let lost = [RenewalOutcome::NoAnswer; 2];
    assert!(closes(&lost, &[false], &[true, true]));
    assert!(!closes(&lost[..1], &[false], &[true, true]), "the agent may only have thawed");
    assert!(!closes(&lost, &[true], &[true, true]), "the cloud's process is down");
    assert!(!closes(&lost, &[], &[]), "it is the only host");
}

#[test]
fn a_host_that_finds_its_fence_in_the_storage_closes_unless_it_hears_the_cloud() {
    let mut isolation = Isolation::default();
    isolation.acknowledged(at(100));
    isolation.renewed(at(101), &after(&[RenewalOutcome::Fenced]));
    assert!(!isolation.is_cut_off());

    isolation.renewed(at(110), &after(&[RenewalOutcome::Fenced]));
    assert!(isolation.probed(at(110), &[true], &[true, true]).is_some());
}

#[test]
fn the_last_host_stays_open_while_the_storage_shows_it_no_fence() {
    let closes = |outcomes: &[RenewalOutcome]| {
        let mut isolation = Isolation::new(vec![address(2)]);
        assert!(isolation.admit(at(1), isolation.contact(), &among(&[1])));
        isolation.renewed(at(20), &after(outcomes));
        isolation.probed(at(21), &[false], &[false]).is_some()
    };

    assert!(!closes(&[RenewalOutcome::Written]));
    assert!(closes(&[]) && closes(&[RenewalOutcome::Answered]), "it has no record in the storage");
    assert!(closes(&[RenewalOutcome::Written, RenewalOutcome::Fenced]));
    assert!(closes(&[RenewalOutcome::Written, RenewalOutcome::NoAnswer, RenewalOutcome::NoAnswer]));
}

#[test]
fn a_host_claims_its_addresses_only_behind_unbroken_heartbeats() {
    let mut isolation = Isolation::default();
    [100, 105].into_iter().for_each(|second| isolation.acknowledged(at(second)));
    assert!(!isolation.may_claim(at(106)) && isolation.may_claim(at(108)));
    assert!(!isolation.may_claim(at(113)), "the cloud is silent");

    isolation.acknowledged(at(200));
    assert!(!isolation.may_claim(at(201)), "it has thawed, and its routers may have moved");
}
