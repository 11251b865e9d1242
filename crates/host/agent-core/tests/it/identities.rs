//! Fences that name a host's guests, and not its address.

use crate::evacuations::{runs_on, time, wait};
use crate::fences::{AddressReport, address};
use crate::migrations::{act, boot, copies, site, until};
use crate::servers::settle;
use crate::world::World;
use host_state::identity::IdentityStage;
use libvirt_core::State::Running;
use serde_json::json;
use std::time::Duration;

/// Two hosts whose monitors know identities, and a server on the first.
fn with_identities(seed: u64) -> (World, String) {
    let (mut w, network) = site(seed, 2);
    w.fences.has_identities = true;
    until(&mut w, |w| stage(w) == Some(IdentityStage::Complete));

    let id = boot(&mut w, &network, "small");
    (w, id)
}

/// The same with a guest that has started before.
fn with_older_guest(seed: u64) -> (World, String) {
    let (mut w, network) = site(seed, 2);
    let id = boot(&mut w, &network, "small");
    w.fences.has_identities = true;
    (w, id)
}

fn stage(w: &World) -> Option<IdentityStage> {
    Some(w.state()?.compute.ceph_identities.get("node-0")?.identity.stage)
}

/// The guest of the first host runs on, and only the fence stops it.
fn cut_off(w: &mut World, id: &str) {
    w.hosts[0].cut_until = Duration::MAX;
    assert!(time(w, runs_on(id, 1)) < 25);
    assert_eq!(copies(w, id), [(0, Running), (1, Running)]);
    w.check_writers();
}

#[test]
fn a_host_that_shares_its_address_is_fenced_by_its_identity_and_returns() {
    let (mut w, id) = with_identities(1);
    w.hosts[1].address = address(0);
    w.hosts[1].address_report = AddressReport::Due;
    wait(&mut w, 5);

    cut_off(&mut w, &id);
    assert_eq!(w.fences.blocklist, [w.hosts[0].identity.unwrap().address()].into());

    w.hosts[0].cut_until = Duration::ZERO;
    assert!((130..150).contains(&time(&mut w, |w| w.fences.blocklist.is_empty())));
    assert_eq!(copies(&w, &id), [(1, Running)]);
}

#[test]
fn beside_one_of_cephs_osds_the_address_is_fenced() {
    let (mut w, id) = with_identities(2);
    w.fences.has_stock_osd = true;
    cut_off(&mut w, &id);
    assert_eq!(w.fences.blocklist, [address(0)].into());
}

#[test]
fn a_host_with_an_older_guest_is_fenced_by_its_address() {
    let (mut w, id) = with_older_guest(3);
    wait(&mut w, 30);
    assert_eq!(stage(&w), Some(IdentityStage::Accepted));

    cut_off(&mut w, &id);
    assert_eq!(w.fences.blocklist, [address(0)].into());
}

#[test]
#[should_panic = "two writers"]
fn an_agent_that_overlooks_an_older_guest_is_found() {
    let (mut w, id) = with_older_guest(3);
    w.fences.completes_early = true;
    wait(&mut w, 30);
    cut_off(&mut w, &id);
}

#[test]
fn an_older_guest_gets_the_identity_by_a_reboot_and_not_by_a_suspension() {
    let (mut w, id) = with_older_guest(4);
    wait(&mut w, 30);
    for (action, status) in [("suspend", "SUSPENDED"), ("resume", "ACTIVE")] {
        act(&mut w, &id, "79", json!({action: null}));
        settle(&mut w, &id, status);
        wait(&mut w, 10);
        assert_eq!(stage(&w), Some(IdentityStage::Accepted), "after {action}");
    }

    act(&mut w, &id, "79", json!({"reboot": {"type": "HARD"}}));
    settle(&mut w, &id, "ACTIVE");
    until(&mut w, |w| stage(w) == Some(IdentityStage::Complete));
    cut_off(&mut w, &id);
    assert_eq!(w.fences.blocklist, [w.hosts[0].identity.unwrap().address()].into());
}
