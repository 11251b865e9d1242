//! When a host closes itself, and when it opens again.

use agent_core::Isolation;
use host_state::DesiredHostState;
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
