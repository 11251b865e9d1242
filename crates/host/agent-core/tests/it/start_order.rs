//! Which servers come back first after a failure.

use crate::evacuations::{runs_on, time, wait};
use crate::migrations::{act, boot_with, copies, site, until};
use crate::servers::{settle, status};
use crate::world::World;
use http_core::Method::Post;
use libvirt_core::State::Running;
use serde_json::{Value, json};

fn set(w: &mut World, id: &str, metadata: Value) -> u16 {
    w.api_request(Post, &format!("/compute/v2.1/servers/{id}/metadata"), json!({"metadata": metadata})).status
}

fn runs(id: &str) -> impl Fn(&mut World) -> bool {
    move |w| copies(w, id).iter().any(|(_, state)| *state == Running)
}

/// Three hosts with a database, which needs 40 s, and an application.
fn database_and_application(hosts: [usize; 2]) -> (World, String, String) {
    let (mut w, network) = site(1, 3);
    let [database, application] = hosts.map(|host| boot_with(&mut w, &network, "small", host, json!({})));
    assert_eq!(set(&mut w, &database, json!({"HA_Start_Order": "1", "HA_Start_Delay": "40"})), 200);
    assert_eq!(set(&mut w, &application, json!({"HA_Start_Order": "2"})), 200);
    (w, database, application)
}

/// All hosts lose their power, and all but the first get it back.
fn cut_power(w: &mut World) {
    (0..3).for_each(|n| w.power_cut(n));
    wait(w, 60);
    (1..3).for_each(|n| w.revive(n));
}

#[test]
fn the_last_room_goes_to_the_running_server_of_the_highest_priority() {
    for important in 0..3 {
        let (mut w, network) = site(1, 2);
        let flavor = json!({"id": "quarter", "name": "quarter", "vcpus": 1, "ram": 1900, "disk": 1});
        w.ok(Post, "/compute/v2.1/flavors", json!({"flavor": flavor}));
        let servers =
            [0, 0, 0, 0, 1, 1, 1].map(|host| boot_with(&mut w, &network, "quarter", host, json!({})));

        set(&mut w, &servers[important], json!({"HA_Priority": "High"}));
        set(&mut w, &servers[3], json!({"HA_Priority": "high"}));
        act(&mut w, &servers[3], "79", json!({"os-stop": null}));
        settle(&mut w, &servers[3], "SHUTOFF");

        w.power_cut(0);
        until(&mut w, runs_on(&servers[important], 1));
        assert_eq!(w.domains(1).len(), 4);
    }
}

#[test]
fn after_a_failure_a_server_waits_for_the_earlier_one_and_its_delay() {
    let (mut w, database, application) = database_and_application([0, 0]);
    w.power_cut(0);
    assert!(time(&mut w, runs(&database)) < 20);
    assert!((40..45).contains(&time(&mut w, runs(&application))));
    settle(&mut w, &application, "ACTIVE");
}

#[test]
fn a_long_wait_is_no_error() {
    let (mut w, database, application) = database_and_application([0, 0]);
    set(&mut w, &database, json!({"HA_Start_Delay": "500"}));
    w.power_cut(0);
    wait(&mut w, 450);
    assert_eq!(status(&mut w, &application), "REBUILD/rebuild_spawning");
    until(&mut w, runs(&application));
}

#[test]
fn after_a_power_cut_the_order_holds_across_hosts() {
    let (mut w, database, application) = database_and_application([0, 1]);
    cut_power(&mut w);
    wait(&mut w, 100);
    assert!(!runs(&application)(&mut w));

    w.revive(0);
    until(&mut w, runs_on(&database, 0));
    assert!((40..45).contains(&time(&mut w, runs(&application))));
}

#[test]
fn a_server_does_not_wait_for_one_that_runs() {
    let (mut w, _, application) = database_and_application([0, 1]);
    w.power_cut(1);
    w.revive(1);
    assert!(time(&mut w, runs_on(&application, 1)) < 5);
}

#[test]
fn a_missing_host_holds_a_server_back_for_five_minutes_or_until_a_reboot() {
    let (mut w, _, application) = database_and_application([0, 1]);
    cut_power(&mut w);
    wait(&mut w, 250);
    assert!((45..55).contains(&time(&mut w, runs(&application))));

    let (mut w, _, application) = database_and_application([0, 1]);
    cut_power(&mut w);
    wait(&mut w, 20);
    assert_eq!(act(&mut w, &application, "79", json!({"reboot": {"type": "HARD"}})).0, 202);
    assert!(time(&mut w, runs(&application)) < 5);
}

#[test]
fn a_value_that_would_be_ignored_is_refused() {
    let (mut w, database, _) = database_and_application([0, 0]);
    for (key, value) in [("HA_Priority", "1"), ("HA_Start_Order", "-1"), ("HA_Start_Delay", "601")] {
        assert_eq!(set(&mut w, &database, json!({key: value})), 400, "{key}");
    }
}
