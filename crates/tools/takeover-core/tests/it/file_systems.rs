//! What the monitors tell about file systems.

use serde_json::{Value, json};
use takeover_core::file_systems::{FileSystem, FsDump, check_monitors};
use types::mdsmap::flag;

#[test]
fn monitors_that_would_make_a_file_system_anew_are_refused() {
    let is_refused = |arguments: &[&str]| {
        let mut words = vec![json!("fs"), json!("new")];
        words.extend(arguments.iter().map(|name| json!({"name": name})));
        let other = json!({"sig": ["fs", "other", {"name": "recover"}]});
        let commands = [("cmd000".into(), json!({"sig": words})), ("cmd001".into(), other)];
        check_monitors(&commands.into()).is_some_and(|finding| finding.is_refusal())
    };

    assert!(is_refused(&["fs_name", "force"]));
    assert!(is_refused(&["fs_name", "force", "fscid"]));
    assert!(!is_refused(&["fs_name", "force", "fscid", "recover"]));
}

fn file_system(flags: u32, info: Value, stopped: &[u32]) -> FileSystem {
    let mdsmap = json!({
        "epoch": 5, "flags": flags, "metadata_pool": 1, "data_pools": [2], "max_mds": 1, "in": [0],
        "stopped": stopped, "damaged": [], "info": info, "session_timeout": 60, "session_autoclose": 300,
        "max_file_size": 1024, "standby_count_wanted": 0, "balancer": "", "required_client_features": {},
    });
    let dump = json!({"default_fscid": 1, "filesystems": [{"id": 1, "mdsmap": mdsmap}]});
    serde_json::from_value::<FsDump>(dump).unwrap().into_file_system(1).unwrap()
}

#[test]
fn a_file_system_that_takes_no_new_mds_runs_as_long_as_it_has_one() {
    let is_stopped = |flags: u32, info: Value| file_system(flags, info, &[]).is_stopped();

    assert!(is_stopped(flag::NOT_JOINABLE, json!({})));
    assert!(!is_stopped(flag::NOT_JOINABLE, json!({"gid_7": {"gid": 7, "state": "up:active"}})));
    assert!(!is_stopped(0, json!({})));
}

#[test]
fn stopped_ranks_are_forgotten_only_with_the_operators_consent() {
    let is_refused = |stopped: &[u32], may_forget_ranks| {
        let findings = file_system(0, json!({}), stopped).findings("fs", may_forget_ranks);
        findings.iter().any(|finding| finding.is_refusal())
    };

    assert!(is_refused(&[1], false));
    assert!(!is_refused(&[1], true));
    assert!(!is_refused(&[], false));
}
