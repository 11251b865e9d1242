//! An import loses nothing without a finding, and what was closed at the source does not arrive open.

use cloud_api::import::Kind;
use cloud_core::fuzz::Scene;
use cloud_state::{Owned, State};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The UUID that the site's file writes as `@NN`.
fn id(number: u8) -> String {
    format!("00000000-0000-4000-8000-0000000050{number:02}")
}

fn site() -> Vec<(&'static str, Value)> {
    let lines = include_str!("import_site.txt").lines().filter(|line| !line.starts_with('#'));
    let record = |line: &'static str| {
        let (kind, text) = line.split_once(' ').unwrap();
        let text = (1..100).fold(text.to_owned(), |text, n| text.replace(&format!("@{n:02}"), &id(n)));
        (kind, serde_json::from_str(&text).unwrap())
    };
    lines.map(record).collect()
}

fn record_of(kind: &str) -> Value {
    site().into_iter().find(|(own, _)| *own == kind).unwrap().1
}

fn with(mut record: Value, fields: &Value) -> Value {
    record.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    record
}

/// A line for each finding, which begins with its severity.
fn findings(scene: &mut Scene, path: &str, body: &Value) -> String {
    let answer = scene.call("admin", &format!("POST /import/{path} {body}"));
    assert_eq!(answer.status, 200, "{body}");

    let line = |finding: &Value| {
        let [severity, id, message] = ["severity", "id", "message"].map(|key| finding[key].as_str().unwrap());
        format!("{severity}: {id}: {message}\n")
    };
    answer.value()["findings"].as_array().unwrap().iter().map(line).collect()
}

fn send(scene: &mut Scene, kind: &str, record: &Value) -> String {
    findings(scene, "records", &json!({"kind": kind, "records": [record]}))
}

/// Imports the site with changed records. Returns the findings by kind.
fn import(change: impl Fn(&str, Value) -> Value) -> (Scene, BTreeMap<&'static str, String>) {
    let mut scene = Scene::default();
    let mut found = BTreeMap::<_, String>::new();
    for (kind, record) in site() {
        let reported = send(&mut scene, kind, &change(kind, record));
        found.entry(kind).or_default().push_str(&reported);
    }

    (scene, found)
}

/// The same with these fields in the records of one kind.
fn import_with(changed: &str, fields: Value) -> (Scene, BTreeMap<&'static str, String>) {
    import(|kind, record| if kind == changed { with(record, &fields) } else { record })
}

fn is_enabled(scene: &mut Scene, key: &str, path: &str) -> bool {
    let shown = scene.call("admin", &format!("GET /load-balancer/v2/lbaas/{path}")).value();
    shown[key]["admin_state_up"].as_bool().unwrap()
}

#[test]
fn a_usual_site_comes_without_a_finding() {
    let (_, found) = import(|_, record| record);
    assert_eq!(found.values().map(String::as_str).collect::<String>(), "");

    let all_kinds = BTreeSet::from_iter(Kind::ALL.iter().map(|kind| kind.as_str()));
    assert_eq!(BTreeSet::from_iter(found.into_keys()), all_kinds);
}

#[test]
fn an_unknown_field_of_each_kind_gives_a_finding() {
    for value in [json!("text"), json!(false), json!(0), json!([{"inner": 1}])] {
        let (scene, found) = import(|_, record| with(record, &json!({"novelty": value})));
        for (kind, reported) in found {
            if kind == "image" && value.is_string() {
                assert_eq!(scene.state().image.images.get(&id(3)).unwrap().properties["novelty"], "text");
            } else {
                assert!(reported.contains("Its field novelty"), "{kind} with {value}: {reported}");
            }
        }
    }
}

#[test]
fn an_unknown_field_of_an_inner_object_gives_a_finding() {
    let inner = [
        ("project", "/options"),
        ("assignment", "/scope"),
        ("application-credential", "/access_rules/0"),
        ("compute-quota", "/limits"),
        ("volume-quota", "/limits"),
        ("network-quota", "/limits"),
        ("balancer-quota", "/limits"),
        ("server-group", "/rules"),
        ("qos-policy", "/rules/0"),
        ("subnet", "/host_routes/0"),
        ("port", "/fixed_ips/0"),
        ("volume", "/attachments/0"),
        ("server", "/flavor"),
    ];

    let (_, found) = import(|kind, mut record| {
        if let Some((_, path)) = inner.iter().find(|(own, _)| *own == kind) {
            record.pointer_mut(path).unwrap()["novelty"] = 1.into();
        }
        record
    });

    for (kind, _) in inner {
        assert!(found[kind].contains(".novelty"), "{kind}: {}", found[kind]);
    }
}

#[test]
#[ignore = "slow: CI runs it"]
fn each_known_loss_is_named() {
    let scrypt = json!({"hash": "$scrypt$ln=20,r=8,p=1$a$b"});
    let delegated = json!({"blob": r#"{"access":"a","secret":"s","app_cred_id":"a"}"#});
    for (kind, fields, severity, cause) in [
        ("user", json!({"hash": "$2b$17$x"}), "note", "bcrypt cost 17"),
        ("user", json!({"hash": "$bcrypt-sha256$v=2,t=2b,r=18$a$b"}), "note", "bcrypt cost 18"),
        ("user", json!({"hash": "$pbkdf2-sha512$3000000$a$b"}), "note", "PBKDF2 cost"),
        ("application-credential", scrypt, "refused", "scrypt cost"),
        ("credential", delegated, "refused", "app_cred_id"),
        ("flavor", json!({"OS-FLV-DISABLED:disabled": true}), "note", "comes private"),
        ("flavor", json!({"rxtx_factor": "NaN"}), "refused", "rxtx_factor NaN"),
        ("flavor", json!({"rxtx_factor": "1e999"}), "refused", "rxtx_factor inf"),
        ("image", json!({"hw_machine_type": "pc-q35-rhel9.0.0"}), "note", "pc-q35-rhel9.0.0"),
        ("image", json!({"cinder_encryption_key_id": id(98)}), "note", "key is in Barbican"),
        ("network", json!({"mtu": 8942}), "note", "MTU is 8942"),
        ("floating-ip", json!({"dns_name": "www", "dns_domain": "example.org."}), "note", "DNS records"),
        ("floating-ip", json!({"dns_name": "a b"}), "note", "without its DNS name"),
        ("rbac-policy", json!({"action": "access_as_readonly"}), "refused", "access_as_readonly"),
        ("balancer-pool", json!({"tls_enabled": true}), "refused", "TLS"),
        ("load-balancer", json!({"flavor_id": "big"}), "note", "flavor_id big"),
        ("load-balancer", json!({"availability_zone": "az1"}), "note", "availability_zone az1"),
        ("load-balancer", json!({"vip_qos_policy_id": id(4)}), "note", "vip_qos_policy_id"),
        ("load-balancer", json!({"provider": "ovn"}), "note", "provider ovn"),
        ("load-balancer", json!({"provider": "f5"}), "note", "provider f5"),
        ("volume", json!({"availability_zone": "az1"}), "note", "availability_zone az1"),
        ("volume", json!({"replication_status": "enabled"}), "note", "replication_status"),
        ("server", json!({"server_group": id(99)}), "note", "server group has not come"),
    ] {
        let reported = &import_with(kind, fields).1[kind];
        assert!(reported.starts_with(severity), "{kind}, {cause}: {reported}");
        assert!(reported.contains(cause), "{kind}, {cause}: {reported}");
    }
}

#[test]
fn a_server_gets_the_generic_machine_for_a_distributions_own() {
    let metadata = json!({"volume_image_metadata": {"hw_machine_type": "pc-q35-rhel9.0.0"}});
    let (scene, found) = import_with("volume", metadata);
    assert!(found["server"].contains("pc-q35-rhel9.0.0"), "{found:?}");
    assert_eq!(scene.state().compute.servers.get(&id(31)).unwrap().hardware.profile.machine.machine, "q35");
}

/// Terraform replaces a balancer whose provider has changed.
#[test]
fn a_balancer_keeps_the_name_of_its_provider() {
    for provider in ["amphorav2", "ovn"] {
        let (mut scene, _) = import_with("load-balancer", json!({"provider": provider}));
        let shown = scene.call("admin", &format!("GET /load-balancer/v2/lbaas/loadbalancers/{}", id(19)));
        assert_eq!(shown.value()["loadbalancer"]["provider"], provider);
    }
}

#[test]
fn a_balancer_behind_security_groups_comes_disabled() {
    let path = format!("loadbalancers/{}", id(19));
    let guarded = json!({"vip_sg_ids": [id(10)]});
    for (kind, fields) in [("load-balancer", guarded.clone()), ("port", json!({"security_groups": [id(10)]}))]
    {
        let (mut scene, found) = import_with(kind, fields);
        assert!(found["load-balancer"].contains("comes disabled"), "{found:?}");
        assert!(!is_enabled(&mut scene, "loadbalancer", &path));
    }

    // An earlier run has brought it open.
    let (mut scene, _) = import(|_, record| record);
    assert!(is_enabled(&mut scene, "loadbalancer", &path));
    let reported = send(&mut scene, "load-balancer", &with(record_of("load-balancer"), &guarded));
    assert!(reported.contains("lets traffic pass that the source stops"), "{reported}");
}

#[test]
fn a_member_behind_ovn_comes_disabled_if_its_groups_choose_the_clients() {
    for (clients, is_open) in [("198.51.100.0/24", false), ("0.0.0.0/0", true)] {
        let (mut scene, _) = import(|kind, record| match kind {
            "load-balancer" => with(record, &json!({"provider": "ovn"})),
            "security-group-rule" => with(record, &json!({"remote_ip_prefix": clients})),
            _ => record,
        });
        assert_eq!(
            is_enabled(&mut scene, "member", &format!("pools/{}/members/{}", id(20), id(22))),
            is_open
        );
    }
}

#[test]
fn only_a_rule_of_the_pools_protocol_opens_a_member_behind_ovn() {
    for (pool, rule, is_open) in [
        ("TCP", "udp", false),
        ("TCP", "17", false),
        ("TCP", "6", true),
        ("UDP", "tcp", false),
        ("UDP", "udp", true),
        ("UDP", "any", true),
    ] {
        let from_anywhere = json!({
            "protocol": rule, "port_range_min": null, "port_range_max": null, "remote_ip_prefix": "0.0.0.0/0",
        });
        let (scene, _) = import(|kind, record| match kind {
            "load-balancer" => with(record, &json!({"provider": "ovn"})),
            "balancer-pool" => with(record, &json!({"protocol": pool})),
            "security-group-rule" => with(record, &from_anywhere),
            _ => record,
        });
        assert_eq!(scene.state().balancer.members.get(&id(22)).unwrap().is_up, is_open, "{pool}, {rule}");
    }
}

/// The kinds that can be disabled.
const SWITCHED: &str = "domain project user network port trunk router load-balancer balancer-pool listener member \
    health-monitor l7-policy l7-rule";

fn disabled(kind: &str, record: Value) -> Value {
    let key = if matches!(kind, "domain" | "project" | "user") { "enabled" } else { "admin_state_up" };
    with(record, &json!({key: false}))
}

#[test]
fn a_second_run_over_the_same_site_has_no_finding() {
    let (mut scene, _) = import(|_, record| record);
    for (kind, record) in site() {
        assert_eq!(send(&mut scene, kind, &record), "");
    }
}

#[test]
fn a_second_run_names_what_is_enabled_only_here() {
    let (mut scene, _) = import(|_, record| record);

    // The balancer's port is disabled at each source.
    let switched = SWITCHED.split_whitespace().collect::<BTreeSet<_>>();
    let records =
        site().into_iter().filter(|(kind, record)| switched.contains(kind) && record["id"] != id(14));
    for (kind, record) in records {
        let reported = send(&mut scene, kind, &disabled(kind, record.clone()));
        assert!(reported.contains("It has come before, and"), "{kind} {}: {reported}", record["id"]);
    }
}

#[test]
fn a_second_run_expects_that_the_handover_has_disabled_the_source() {
    let (mut scene, _) = import(|_, record| record);
    assert_eq!(findings(&mut scene, "hand-over", &json!({"ids": [id(17), id(19)]})), "");

    for kind in ["router", "load-balancer"] {
        assert_eq!(send(&mut scene, kind, &disabled(kind, record_of(kind))), "");
    }
}

#[test]
fn a_second_run_names_an_enabled_member_whose_groups_choose_the_clients() {
    let (mut scene, _) = import_with("load-balancer", json!({"provider": "ovn"}));
    assert_eq!(findings(&mut scene, "hand-over", &json!({"ids": [id(19)]})), "");
    let path = format!("/load-balancer/v2/lbaas/pools/{}/members/{}", id(20), id(22));
    let enable = json!({"member": {"admin_state_up": true}});
    assert_eq!(scene.call("admin", &format!("PUT {path} {enable}")).status, 200);

    let reported = send(&mut scene, "member", &record_of("member"));
    assert!(reported.contains("lets traffic pass that the source stops"), "{reported}");
}

#[test]
fn a_second_run_names_the_guarded_port_of_an_enabled_balancer() {
    let (_, port) = site().into_iter().find(|(_, record)| record["id"] == id(14)).unwrap();
    let guarded = with(port, &json!({"security_groups": [id(10)]}));

    let (mut scene, _) = import(|_, record| record);
    let reported = send(&mut scene, "port", &guarded);
    assert!(reported.contains("lets traffic pass that the source stops"), "{reported}");

    // With that group from the start, the balancer has come disabled.
    let (mut scene, _) = import(|_, record| if record["id"] == id(14) { guarded.clone() } else { record });
    assert_eq!(send(&mut scene, "port", &guarded), "");
}

#[test]
fn a_second_run_names_a_balancer_of_ovn_that_has_come_as_an_amphora() {
    // Release 0.4 stored each provider as amphora, and left the members enabled.
    let as_release_0_4 = |state: &mut State| {
        let mut balancer = state.balancer.balancers.get(&id(19)).unwrap().for_cloud();
        balancer.settings.provider = "amphora".to_owned();
        state.balancer.balancers.put(balancer);

        let mut member = state.balancer.members.get(&id(22)).unwrap().for_cloud();
        member.is_up = true;
        state.balancer.members.put(member);
    };

    let ovn = json!({"provider": "ovn"});
    let mut scene = import_with("load-balancer", ovn.clone()).0.with_change(as_release_0_4);
    let reported = send(&mut scene, "load-balancer", &with(record_of("load-balancer"), &ovn));
    assert!(reported.contains("lets traffic pass that the source stops"), "{reported}");
}

#[test]
#[ignore = "slow: CI runs it"]
fn a_second_run_names_what_is_disabled_only_here() {
    const NOTE: &str = "enabled at the source, but disabled here";

    for changed in SWITCHED.split_whitespace() {
        let (mut scene, _) =
            import(|kind, record| if kind == changed { disabled(kind, record) } else { record });
        assert_eq!(send(&mut scene, changed, &disabled(changed, record_of(changed))), "");

        let reported = send(&mut scene, changed, &record_of(changed));
        assert!(reported.contains(NOTE), "{changed}: {reported}");
    }

    // The first run has disabled the listener for a rule that the operator has mended since.
    let (mut scene, _) = import_with("l7-rule", json!({"type": "SSL_DN_FIELD"}));
    let reported = send(&mut scene, "listener", &record_of("listener"));
    assert!(reported.contains(NOTE), "{reported}");
}

#[test]
fn a_listener_is_disabled_when_one_of_its_policies_or_rules_stays_behind() {
    for (kind, fields) in
        [("l7-rule", json!({"type": "SSL_DN_FIELD"})), ("l7-policy", json!({"action": "NEW"}))]
    {
        let (mut scene, found) = import_with(kind, fields);
        assert!(found[kind].contains("is disabled"), "{found:?}");
        assert!(!is_enabled(&mut scene, "listener", &format!("listeners/{}", id(21))));
    }
}

#[test]
fn a_known_id_does_not_stand_for_other_disks() {
    let (mut scene, _) = import(|_, record| record);

    let other_image = json!({"rbd": {"backend": "ceph", "image": "vm-2-disk-0"}});
    let reported = send(&mut scene, "volume", &with(record_of("volume"), &other_image));
    assert!(reported.starts_with("refused"), "{reported}");

    let attachments = [json!({"attachment_id": id(41), "server_id": id(31)})];
    let other_volume = with(other_image, &json!({"id": id(40), "attachments": attachments}));
    let reported = send(&mut scene, "volume", &with(record_of("volume"), &other_volume));
    assert!(reported.contains("has come without it"), "{reported}");

    let other_volumes = json!({"os-extended-volumes:volumes_attached": [{"id": id(40)}]});
    let reported = send(&mut scene, "server", &with(record_of("server"), &other_volumes));
    assert!(reported.starts_with("refused"), "{reported}");

    let reported = send(&mut scene, "server", &with(record_of("server"), &json!({"name": "renamed"})));
    assert!(reported.starts_with("note"), "{reported}");
}

#[test]
fn a_handover_is_tried_on_a_copy() {
    let selection = json!({"routers": [id(17)]});

    let (mut scene, _) = import(|_, record| record);
    assert_eq!(findings(&mut scene, "hand-over/dry-run", &selection), "");
    assert_eq!(scene.state().compute.servers.get(&id(31)).unwrap().host, None);

    let (mut scene, _) = import_with("server", json!({"OS-EXT-AZ:availability_zone": "az1"}));
    let reported = findings(&mut scene, "hand-over/dry-run", &selection);
    assert!(reported.starts_with(&format!("refused: {}: No valid host", id(31))), "{reported}");

    let (mut scene, _) = import_with("server", json!({"status": "RESCUE"}));
    let reported = findings(&mut scene, "hand-over/dry-run", &selection);
    assert!(reported.starts_with(&format!("note: {}: It has not come", id(31))), "{reported}");
}
