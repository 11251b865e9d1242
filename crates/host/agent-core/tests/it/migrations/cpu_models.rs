//! Hosts with unequal processors, and hosts that reserve capacity for other daemons.

use crate::migrations::{act, boot, last, migrate, site, until};
use crate::servers::{id_of, settle};
use crate::world::World;
use cloud_core::compute::{HostSettings, HostsReport};
use cloud_core::members::Command;
use host_state::AgentReport;
use host_state::cpu::{CpuChoice, CpuReport, ModelSupport, Processor};
use http_core::Method::{Get, Post};
use serde_json::{Value, json};
use std::collections::BTreeSet;

const AGGREGATES: &str = "/compute/v2.1/os-aggregates";

fn set(names: &str) -> BTreeSet<String> {
    names.split_whitespace().map(str::to_owned).collect()
}

/// The agent's shell sends these reports, so the world's agents do not.
fn report(w: &mut World, host: usize, report: AgentReport) {
    let path = format!("/compute/agents/node-{host}/told");
    let secret = w.hosts[host].secret.clone();
    let number = w.send(Post, &path, &secret, "", &json!(report));
    w.run(1);
    assert_eq!(w.answers.remove(&number).map(|answer| answer.status), Some(204));
}

/// Gives a host its features, and models with those that it lacks. A later model is the richer one.
fn equip(w: &mut World, host: usize, vendor: &str, features: &str, models: &[(&str, &str)]) {
    (w.hosts[host].facts.cpu_features, w.hosts[host].facts_reported) = (set(features), false);
    let models = models.iter().zip(1..).map(|((name, missing), rank)| {
        ((*name).to_owned(), ModelSupport { features: 10 * rank, missing: set(missing) })
    });
    let processor =
        Processor { vendor: Some(vendor.into()), features: set(features), models: models.collect() };
    report(w, host, AgentReport { processor: Some(processor), ..AgentReport::default() });
}

fn guest_has(w: &mut World, host: usize, id: &str, features: &str) {
    report(
        w,
        host,
        AgentReport { guest_cpus: [(id.to_owned(), set(features))].into(), ..AgentReport::default() },
    );
}

/// Neither host has all features of the other.
fn unequal_site(seed: u64) -> (World, String) {
    let (mut w, network) = site(seed, 2);
    equip(&mut w, 0, "Intel", "avx2 mpx", &[("Skylake", ""), ("Icelake", "gfni")]);
    equip(&mut w, 1, "Intel", "avx2 gfni", &[("Skylake", "mpx"), ("Icelake", "")]);
    (w, network)
}

fn moves(w: &mut World, id: &str, host: usize) {
    migrate(w, id, host);
    assert_eq!(last(w, id)["dest_compute"], format!("node-{host}"));
    until(w, |w| last(w, id)["status"] == "completed");
    w.run(50);
}

#[track_caller]
fn stays(w: &mut World, id: &str, reason: &str) {
    let (status, body) =
        act(w, id, "30", json!({"os-migrateLive": {"host": null, "block_migration": "auto"}}));
    assert!(status == 400 && body.contains(reason), "{status} {body}");
}

fn cpu_command(w: &mut World, settings: HostSettings) -> CpuReport {
    match w.command(|_| Command::Hosts(settings.clone())).and_then(|response| response.hosts) {
        Some(HostsReport::Cpu(report)) => report,
        other => panic!("{other:?}"),
    }
}

fn choose(w: &mut World, models: &str, flags: &str) -> CpuReport {
    cpu_command(w, HostSettings::ChooseCpu(CpuChoice::parse(["", models, flags]).unwrap()))
}

/// The processor with which a host would start its first server.
fn desired(w: &mut World, host: usize) -> String {
    w.run(5);
    w.hosts[host].desired.servers[0].hardware.custom_cpu.clone().unwrap_or_default().to_string()
}

/// The reason why a server with this flavor cannot be made on a host.
fn scheduling_failure(w: &mut World, flavor: &str, host: usize) -> String {
    let disk =
        json!({"source_type": "blank", "destination_type": "local", "boot_index": 0, "volume_size": 1});
    let server = json!({
        "name": "s", "flavorRef": flavor, "networks": "none", "block_device_mapping_v2": [disk],
        "host": format!("node-{host}"),
    });
    let id = id_of(&w.ok(Post, "/compute/v2.1/servers", json!({"server": server})));
    w.ok(Get, &format!("/compute/v2.1/servers/{id}"), Value::Null)["server"]["fault"]["message"].to_string()
}

#[test]
fn the_proposed_model_lets_a_guest_move_between_unequal_hosts() {
    let (mut w, network) = unequal_site(1);
    let id = boot(&mut w, &network, "small");
    assert!(w.hosts.iter().all(|host| host.desired.reports_cpus));
    stays(&mut w, &id, "0 with the CPU feature mpx");

    let proposal = cpu_command(&mut w, HostSettings::ShowCpu).proposals.remove(0);
    assert!(proposal.hosts_differ && proposal.hosts.len() == 2);
    assert!(cpu_command(&mut w, HostSettings::ChooseCpu(proposal.choice)).warnings.is_empty());
    assert_eq!(desired(&mut w, 0), "Skylake with -mpx");
    // The guest keeps what it has started with.
    guest_has(&mut w, 0, &id, "avx2 mpx");
    stays(&mut w, &id, "0 with the CPU feature mpx");

    assert_eq!(act(&mut w, &id, "79", json!({"reboot": {"type": "HARD"}})).0, 202);
    settle(&mut w, &id, "ACTIVE");
    guest_has(&mut w, 0, &id, "avx2");
    w.kill_cloud();
    w.run(50);
    moves(&mut w, &id, 1);
    moves(&mut w, &id, 0);
}

#[test]
fn a_guest_with_its_hosts_model_can_go_back() {
    let (mut w, network) = site(2, 2);
    equip(&mut w, 0, "Intel", "avx2 vmx", &[]);
    equip(&mut w, 1, "Intel", "avx2 gfni vmx vmx-ept vmx-vpid", &[]);
    let id = boot(&mut w, &network, "small");
    guest_has(&mut w, 0, &id, "avx2 vmx");
    moves(&mut w, &id, 1);
    // Only the guest's own host is believed.
    guest_has(&mut w, 0, &id, "avx2 gfni");
    moves(&mut w, &id, 0);
    moves(&mut w, &id, 1);

    // The newer libvirt names details that the older one has, too.
    guest_has(&mut w, 1, &id, "avx2 vmx vmx-ept vmx-vpid");
    moves(&mut w, &id, 0);
    moves(&mut w, &id, 1);
    equip(&mut w, 0, "Intel", "avx2 vmx vmx-ept", &[]);
    stays(&mut w, &id, "0 with the CPU feature vmx-vpid");
    guest_has(&mut w, 1, &id, "avx2 vmx-vpid");
    equip(&mut w, 0, "AMD", "avx2", &[]);
    stays(&mut w, &id, "0 with the CPU vendor Intel");
}

#[test]
fn a_host_that_cannot_run_its_model_takes_no_server_and_starts_those_it_has() {
    let (mut w, network) = unequal_site(3);
    boot(&mut w, &network, "small");

    let warnings = choose(&mut w, "icelake", "-mpx,-mxp").warnings;
    let expected =
        ["node-0 cannot run icelake with -mpx,-mxp, and takes no servers", "no host has the CPU feature mxp"];
    assert_eq!(warnings, expected);
    assert_eq!(desired(&mut w, 0), "host-model with -mpx");
    assert!(scheduling_failure(&mut w, "small", 0).contains("0 with the CPU model that is chosen for them"));
    assert_eq!(scheduling_failure(&mut w, "small", 1), "null");
}

#[test]
fn an_aggregate_overrides_the_cloud() {
    let (mut w, network) = unequal_site(4);
    boot(&mut w, &network, "small");
    choose(&mut w, "Skylake", "-mpx");

    let [one, two] = ["one", "two"].map(|name| {
        w.ok(Post, AGGREGATES, json!({"aggregate": {"name": name}}))["aggregate"]["id"].to_string()
    });
    let change = |w: &mut World, id: &str, action: Value, status: u16, cause: &str| {
        let answer = w.api_request(Post, &format!("{AGGREGATES}/{id}/action"), action);
        assert!(answer.status == status && answer.value().to_string().contains(cause), "{}", answer.value());
    };

    let metadata = |key: &str, value: &str| json!({"set_metadata": {"metadata": {key: value}}});
    let host = |action: &str| json!({action: {"host": "node-0"}});
    change(&mut w, &one, host("add_host"), 200, "");
    change(&mut w, &one, metadata("cpu_mode", "a label"), 200, "");
    change(&mut w, &one, metadata("libvirt:cpu_mode", "custom"), 400, "needs cpu_models");
    change(&mut w, &one, metadata("libvirt:cpu_models", "Icelake"), 400, "None of the hosts can run");
    assert_eq!(desired(&mut w, 0), "Skylake with -mpx");

    change(&mut w, &one, metadata("libvirt:cpu_models", "Icelake,Skylake"), 200, "");
    assert_eq!(desired(&mut w, 0), "Skylake");
    change(&mut w, &two, metadata("libvirt:cpu_mode", "host-model"), 200, "");
    change(&mut w, &two, host("add_host"), 409, "another CPU model from aggregate one");
    change(&mut w, &one, host("remove_host"), 200, "");
    assert_eq!(desired(&mut w, 0), "Skylake with -mpx");
    change(&mut w, &two, host("add_host"), 200, "");
    assert_eq!(desired(&mut w, 0), "host-model");
}

#[test]
fn cloud_conf_counts_once_for_each_change() {
    let (mut w, _) = unequal_site(5);
    let restart_with = |w: &mut World, models: &str| {
        w.members.options.cpu = CpuChoice::parse(["", models, ""]).ok();
        w.kill_cloud();
        w.run(100);
        cpu_command(w, HostSettings::ShowCpu).choice.to_string()
    };
    assert_eq!(restart_with(&mut w, "Skylake"), "Skylake");

    choose(&mut w, "Icelake", "");
    assert_eq!(restart_with(&mut w, "Skylake"), "Icelake");
    assert_eq!(restart_with(&mut w, ""), "host-model");
}

#[test]
fn nothing_of_it_is_stored_before_the_upgrade_is_finalized() {
    let mut w = World::new(6, 1, libvirt_core::FaultProfile::GOOD);
    w.members.options.cpu = CpuChoice::parse(["", "Skylake", ""]).ok();
    w.go_back_to_level_1();
    w.run(100);
    assert!(!w.hosts[0].desired.reports_cpus);
    equip(&mut w, 0, "Intel", "avx2", &[("Skylake", "")]);

    let reserve = HostSettings::Reserve { host: "node-0".into(), memory_mib: None, cpus: Some(1) };
    for settings in [HostSettings::ChooseCpu(CpuChoice::default()), reserve] {
        assert_eq!(w.command(|_| Command::Hosts(settings.clone())), None);
    }

    w.command(|_| Command::Finalize).unwrap();
    w.run(100);
    let report = cpu_command(&mut w, HostSettings::ShowCpu);
    assert!(
        w.hosts[0].desired.reports_cpus
            && report.unreported == ["node-0"]
            && report.choice.models == ["Skylake"]
    );
}

#[test]
fn servers_do_not_get_what_a_host_reserves() {
    let (mut w, network) = site(7, 1);
    let reserve = |w: &mut World, memory_mib, cpus| {
        let settings = HostSettings::Reserve { host: "node-0".into(), memory_mib, cpus };
        let report = w.command(|_| Command::Hosts(settings.clone())).unwrap().hosts;
        matches!(report, Some(HostsReport::Reserved { is_overcommitted: true, .. }))
    };
    // The host has 8192 MiB and 4 processors, and the flavor 3072 MiB.
    assert!(!reserve(&mut w, Some(5121), Some(1)));
    assert!(scheduling_failure(&mut w, "huge", 0).contains("0 with 3072 MB of free memory"));
    assert!(!reserve(&mut w, Some(5120), None));
    boot(&mut w, &network, "huge");

    w.kill_cloud();
    w.run(50);
    let host = w.ok(Get, "/compute/v2.1/os-hypervisors/detail", Value::Null)["hypervisors"][0].take();
    assert_eq!((&host["free_ram_mb"], &host["vcpus_used"]), (&json!(0), &json!(2)));
    let path = format!("/placement/resource_providers/{}/inventories", host["id"].as_str().unwrap());
    let all = w.ok(Get, &path, Value::Null)["inventories"].take();
    assert_eq!((&all["MEMORY_MB"]["reserved"], &all["VCPU"]["reserved"]), (&json!(5120), &json!(1)));
    assert!(reserve(&mut w, Some(0), Some(4)));
    assert!(scheduling_failure(&mut w, "small", 0).contains("0 with 1 free vCPUs"));
}
