//! `mgr module enable prometheus` opens the built-in manager's page, and tells where it is, as Rook expects.

use mon_core::Role;
use mon_core::testing::World;
use serde_json::{Value, json};

fn run(w: &mut World, command: Value) -> String {
    let (code, text, _) = w.command(Role::Mon, &command.to_string());
    assert_eq!(code, 0, "{command}: {text}");
    text
}

fn switch(w: &mut World, verb: &str) -> String {
    run(w, json!({"prefix": format!("mgr module {verb}"), "module": "prometheus"}))
}

fn set(w: &mut World, who: &str, option: &str, value: &str) {
    let name = format!("mgr/prometheus/{option}");
    run(w, json!({"prefix": "config set", "who": who, "name": name, "value": value}));
}

/// The URL, after a check that every command tells the same.
fn url(w: &mut World) -> Option<String> {
    let [status, dump, services, modules] =
        ["status", "mgr dump", "mgr services", "mgr module ls"].map(|prefix| {
            let (_, _, data) = w.command(Role::Mon, &json!({"prefix": prefix, "format": "json"}).to_string());
            serde_json::from_slice::<Value>(&data).unwrap()
        });
    assert_eq!([&status["mgrmap"]["services"], &dump["services"]], [&services; 2]);

    let url = services["prometheus"].as_str().map(str::to_owned);
    let enabled = json!(url.iter().map(|_| "prometheus").collect::<Vec<_>>());
    assert_eq!([&status["mgrmap"]["modules"], &dump["modules"], &modules["enabled_modules"]], [&enabled; 3]);

    let disabled = modules["disabled_modules"].as_array().unwrap();
    let can_be_enabled =
        disabled.iter().any(|module| module["name"] == "prometheus" && module["can_run"] == true);
    assert_eq!(can_be_enabled, url.is_none());
    assert_eq!(w.core.metrics_at().is_some(), url.is_some());
    url
}

#[test]
fn the_module_opens_and_closes_the_page() {
    let mut w = World::new(0);
    assert_eq!(url(&mut w), None);
    assert_eq!(
        [switch(&mut w, "enable"), switch(&mut w, "enable")],
        ["", "module 'prometheus' is already enabled"]
    );
    assert_eq!(url(&mut w).unwrap(), "http://127.0.0.1:9283/");

    set(&mut w, "mgr.a", "server_port", "9000");
    assert_eq!(
        [switch(&mut w, "disable"), switch(&mut w, "disable")],
        ["", "module 'prometheus' is already disabled"]
    );
    assert_eq!(url(&mut w), None);
}

#[test]
fn the_operators_port_and_address_count() {
    let mut w = World::new(0);
    set(&mut w, "mgr", "server_port", "9000");
    set(&mut w, "mgr.a", "server_port", "0");
    assert_eq!(url(&mut w), None);

    switch(&mut w, "enable");
    for (address, expected) in [("0.0.0.0", "http://127.0.0.1:9000/"), ("::1", "http://[::1]:9000/")] {
        set(&mut w, "mgr", "server_addr", address);
        assert_eq!(url(&mut w).unwrap(), expected);
    }
}

#[test]
fn the_other_built_in_modules_are_always_on() {
    let mut w = World::new(0);
    let (_, _, data) = w.command(Role::Mon, r#"{"prefix":"mgr module ls","format":"json"}"#);
    let modules: Value = serde_json::from_slice(&data).unwrap();

    for module in ["balancer", "pg_autoscaler", "rbd_support", "snap_schedule", "volumes"] {
        assert!(modules["always_on_modules"].as_array().unwrap().contains(&json!(module)), "{module}");

        let answer = run(&mut w, json!({"prefix": "mgr module enable", "module": module}));
        assert_eq!(answer, format!("module '{module}' is already enabled (always-on)"));
    }
}
