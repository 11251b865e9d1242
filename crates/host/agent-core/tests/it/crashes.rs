//! Guests that end although the cloud has not asked for it.

use crate::evacuations::{cut, mend, runs_on, wait};
use crate::migrations::{act, boot, copies, migrate, site, until};
use crate::servers::{settle, status};
use crate::world::World;
use http_core::Method::{Delete, Get, Post};
use libvirt_core::Incident;
use libvirt_core::State::{Off, Running};
use serde_json::{Value, json};

const SERVERS: &str = "/compute/v2.1/servers";

fn world_with_server() -> (World, String) {
    let (mut w, network) = site(1, 1);
    let id = boot(&mut w, &network, "small");
    (w, id)
}

fn inflict(w: &mut World, id: &str, incident: Incident) {
    w.hosts[0].fake.inflict(w.now, id.parse().unwrap(), incident);
    w.run(1);
}

/// Kills the guest, and gives the seconds until it runs again.
fn downtime(w: &mut World, id: &str) -> u64 {
    inflict(w, id, Incident::Kill);
    let began = w.now;
    while !runs_on(id, 0)(w) {
        assert!((w.now - began).as_secs() < 400, "the guest stays off");
        w.run(1);
    }

    let seconds = (w.now - began).as_secs();
    w.run(2);
    seconds
}

/// The texts of the crashes in a server's history, the newest first.
fn crashes(w: &mut World, id: &str) -> Vec<String> {
    let path = format!("{SERVERS}/{id}/os-instance-actions");
    let actions = w.ok(Get, &path, Value::Null)["instanceActions"].take();

    let mut texts = Vec::new();
    for action in actions.as_array().unwrap().iter().filter(|action| action["action"] == "crash") {
        let shown = w.ok(Get, &format!("{path}/{}", action["request_id"].as_str().unwrap()), Value::Null);
        texts.push(shown["instanceAction"]["events"][0]["traceback"].as_str().unwrap().to_owned());
    }

    texts
}

fn warnings(w: &mut World) -> Vec<Value> {
    let checks = w.ok(Get, "/compute/operator/health", Value::Null)["checks"].take();
    let crashed = checks.as_array().unwrap().iter().filter(|check| check["code"] == "CLOUD_SERVER_CRASHED");
    crashed.map(|check| check["message"].clone()).collect()
}

#[test]
fn a_crashed_guest_restarts_with_an_event_and_a_warning() {
    for (incident, cause) in [
        (Incident::Kill, "The guest's QEMU has ended without a shutdown."),
        (Incident::Terminate, "The guest's QEMU was terminated by a signal."),
        (Incident::Panic, "The guest's kernel has panicked."),
    ] {
        let (mut w, id) = world_with_server();
        inflict(&mut w, &id, incident);
        assert_eq!(copies(&w, &id), [(0, Off)]);

        wait(&mut w, 5);
        assert_eq!(copies(&w, &id), [(0, Running)], "{incident:?}");
        assert_eq!(status(&mut w, &id), "ACTIVE");

        let text = format!("{cause} It restarts after 2 s.");
        assert_eq!(crashes(&mut w, &id), [text.as_str()]);
        assert_eq!(warnings(&mut w), [format!("{id} (server \"s\") has crashed on node-0. {text}")]);

        w.ok(Delete, &format!("{SERVERS}/{id}"), Value::Null);
        settle(&mut w, &id, "gone");
        assert!(warnings(&mut w).is_empty());
    }
}

#[test]
fn a_guest_that_is_shut_down_stays_off_until_it_is_started() {
    for incident in [Incident::Poweroff, Incident::Destroy, Incident::Watchdog] {
        let (mut w, id) = world_with_server();
        inflict(&mut w, &id, incident);
        wait(&mut w, 10);
        assert_eq!(status(&mut w, &id), "SHUTOFF", "{incident:?}");
        assert_eq!(copies(&w, &id), [(0, Off)]);
        assert!(crashes(&mut w, &id).is_empty());

        // libvirt still gives the old reason to the next agent.
        w.kill_agent(0);
        act(&mut w, &id, "79", json!({"os-start": null}));
        w.revive(0);
        settle(&mut w, &id, "ACTIVE");
    }
}

#[test]
fn a_guest_that_handles_its_panic_is_left_alone() {
    let (mut w, id) = world_with_server();
    let boots = w.boots;

    inflict(&mut w, &id, Incident::Kdump);
    wait(&mut w, 10);
    assert_eq!(status(&mut w, &id), "ACTIVE");
    assert_eq!(w.boots, boots);
}

#[test]
fn the_pause_grows_until_the_guest_has_run_steadily() {
    let (mut w, id) = world_with_server();
    let pauses: Vec<u64> = (0..11).map(|_| downtime(&mut w, &id)).collect();
    assert_eq!(pauses, [2, 4, 8, 16, 32, 64, 128, 256, 300, 300, 300]);

    let history = crashes(&mut w, &id);
    assert_eq!(history.len(), 10);
    assert!(history[0].contains("11 times in a row"), "{history:?}");

    wait(&mut w, 600);
    assert_eq!(downtime(&mut w, &id), 2);
}

#[test]
fn the_warning_ends_an_hour_after_the_crash() {
    let (mut w, id) = world_with_server();
    downtime(&mut w, &id);

    wait(&mut w, 3500);
    w.login();
    assert_eq!(warnings(&mut w).len(), 1);

    wait(&mut w, 100);
    assert!(warnings(&mut w).is_empty());
}

#[test]
fn a_reboot_or_a_stop_does_not_wait_for_the_pause() {
    for (action, then) in
        [(json!({"reboot": {"type": "HARD"}}), "ACTIVE"), (json!({"os-stop": null}), "SHUTOFF")]
    {
        let (mut w, id) = world_with_server();
        for _ in 0..4 {
            downtime(&mut w, &id);
        }
        inflict(&mut w, &id, Incident::Kill);

        assert_eq!(act(&mut w, &id, "79", action).0, 202);
        wait(&mut w, 2);
        assert_eq!(status(&mut w, &id), then);

        wait(&mut w, 40);
        assert_eq!(status(&mut w, &id), then);
    }
}

#[test]
fn an_agent_judges_the_ends_that_it_has_missed() {
    let (mut w, network) = site(1, 1);
    let [crashed, shut_down] = [(); 2].map(|()| boot(&mut w, &network, "small"));
    downtime(&mut w, &crashed);

    w.kill_agent(0);
    inflict(&mut w, &crashed, Incident::Kill);
    inflict(&mut w, &shut_down, Incident::Poweroff);
    w.revive(0);

    // It dies again during the pause, which makes no further crash.
    wait(&mut w, 2);
    w.kill_agent(0);
    w.revive(0);
    wait(&mut w, 10);

    assert_eq!(copies(&w, &crashed), [(0, Running)]);
    let history = crashes(&mut w, &crashed);
    assert_eq!(history.len(), 2);
    assert!(history[0].contains("2 times in a row"), "{history:?}");

    assert_eq!(status(&mut w, &shut_down), "SHUTOFF");
    assert!(crashes(&mut w, &shut_down).is_empty());
}

#[test]
fn a_guest_restarts_without_the_cloud_which_hears_of_it_later() {
    let (mut w, id) = world_with_server();
    cut(&mut w, 0);
    assert_eq!(downtime(&mut w, &id), 2);

    mend(&mut w, 0);
    wait(&mut w, 2);
    assert_eq!(crashes(&mut w, &id).len(), 1);
}

#[test]
fn a_fault_of_the_host_does_not_count_against_the_guest() {
    let (mut w, id) = world_with_server();
    downtime(&mut w, &id);

    w.power_cut(0);
    w.revive(0);
    wait(&mut w, 2);
    assert_eq!(copies(&w, &id), [(0, Running)]);
    assert_eq!(crashes(&mut w, &id).len(), 1);
    assert_eq!(downtime(&mut w, &id), 2);
}

#[test]
fn a_server_that_is_exempt_stays_off_after_its_crash() {
    let (mut w, id) = world_with_server();
    w.ok(Post, &format!("{SERVERS}/{id}/metadata"), json!({"metadata": {"HA_Enabled": "False"}}));
    w.run(2);

    inflict(&mut w, &id, Incident::Panic);
    wait(&mut w, 10);
    assert_eq!(status(&mut w, &id), "SHUTOFF");
    assert_eq!(crashes(&mut w, &id), ["The guest's kernel has panicked. It stays off."]);

    act(&mut w, &id, "79", json!({"os-start": null}));
    settle(&mut w, &id, "ACTIVE");
}

#[test]
fn a_guest_that_crashes_during_its_migration_runs_once_afterwards() {
    for steps in 0..12 {
        let (mut w, network) = site(steps, 2);
        let id = boot(&mut w, &network, "small");
        migrate(&mut w, &id, 1);
        w.run(steps as u32);

        inflict(&mut w, &id, Incident::Kill);
        until(&mut w, |w| matches!(copies(w, &id)[..], [(_, Running)]) && status(w, &id) == "ACTIVE");
    }
}

#[test]
fn before_the_upgrade_is_finalized_a_guest_restarts_and_nothing_new_is_sent_or_stored() {
    let (mut w, network) = site(1, 1);
    w.go_back_to_level_1();
    w.run(10);
    let id = boot(&mut w, &network, "small");
    assert!(!w.hosts[0].fake.definition(id.parse().unwrap()).unwrap().contains("<panic"));

    assert_eq!(downtime(&mut w, &id), 2);
    assert!(!w.hosts[0].desired.reports_crashes);
    assert!(crashes(&mut w, &id).is_empty());
}

#[test]
fn a_new_guest_can_report_a_panic() {
    let (w, id) = world_with_server();
    let xml = w.hosts[0].fake.definition(id.parse().unwrap()).unwrap();
    assert!(xml.contains("<panic model="), "{xml}");
}
