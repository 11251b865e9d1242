//! The comparison of options.

use takeover_core::Finding;
use takeover_core::options::{Comparison, InForce, Planned, Source, is_same};
use types::options;

/// What is found if loligo's daemons have the defaults of Ceph 16.
fn findings(name: &str, value: &str, source: Source) -> Vec<Finding> {
    let in_force = [InForce { name: name.into(), value: value.into(), source }];
    let mut comparison = Comparison::default();
    for id in 0..5 {
        comparison.add(&format!("osd.{id}"), &in_force, |option| Planned::Default(option.default.to_owned()));
    }
    comparison.findings()
}

fn text(name: &str, value: &str, source: Source) -> String {
    findings(name, value, source).iter().map(|f| format!("{}: {}", f.subject, f.text)).collect()
}

#[test]
fn each_option_of_a_daemon_that_would_change_is_named() {
    let is_of_daemons = |option: &options::Opt| !matches!(option.services, "rbd" | "mds_client");
    let numbers = options::all().filter(|option| matches!(option.kind, "int" | "uint" | "size" | "float"));
    for option in numbers.filter(is_of_daemons).filter(|option| !option.name.starts_with("debug_")) {
        for source in [Source::File, Source::Launch, Source::Override] {
            assert!(text(option.name, "7654321", source).contains(option.name), "{}", option.name);
        }

        let of_default = text(option.name, "7654321", Source::Default);
        assert_eq!(of_default.contains(option.name), !option.is_ignored(), "{}", option.name);
        assert_eq!(text(option.name, option.default, Source::Default), "");
    }
}

#[test]
fn a_difference_is_told_once_with_both_values_and_its_cause() {
    let [finding] = &findings("osd_max_backfills", "8", Source::Override)[..] else { panic!("not one") };
    let expected =
        "It is 8 in osd.0, osd.1, osd.2 and 2 more, and will be 1. It was set in the running daemon.";
    assert!(finding.text.starts_with(expected), "{}", finding.text);

    assert!(text("option_of_ceph_21", "1", Source::File).contains("ignores them: option_of_ceph_21"));
    assert_eq!(text("keyring", "/var/lib/ceph/mds/ceph-a/keyring", Source::Default), "");
    assert!(!text("key", "AQBsecret==", Source::Launch).contains("AQB"));
}

#[test]
fn nobody_is_advised_to_keep_the_folders_of_cephadm() {
    for name in ["mon_data", "osd_data", "mds_data"] {
        assert_eq!(text(name, "/var/lib/ceph/FSID/daemon", Source::Launch), "", "{name}");
    }
}

#[test]
fn a_cluster_that_lets_clients_in_without_keys_is_refused() {
    let is_refused = |name, value| findings(name, value, Source::File).iter().any(Finding::is_refusal);
    assert!(is_refused("auth_service_required", "none"));
    assert!(is_refused("auth_cluster_required", "cephx, none"));
    assert!(!is_refused("auth_client_required", "cephx, none"));
}

#[test]
fn spellings_of_one_value_are_no_difference() {
    for (name, printed, written) in [
        ("osd_memory_target", "4294967296", "4G"),
        ("mon_clock_drift_allowed", "0.050000", "0.05"),
        ("mon_allow_pool_delete", "true", "1"),
        ("public_addr", "v2:192.0.2.1:0/0", "192.0.2.1"),
        ("public_addr", "-", ""),
        ("mon_host", "[v2:192.0.2.1:3300/0,v1:192.0.2.1:6789/0]", "[v2:192.0.2.1:3300,v1:192.0.2.1:6789]"),
        ("auth_client_required", "cephx, none", "cephx,none"),
    ] {
        assert!(is_same(&options::find(name).unwrap(), printed, written), "{name}");
    }
}
