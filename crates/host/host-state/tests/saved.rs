//! What a released cloud sent to its agent. `tests/releases/record-stores.sh` records it.

use host_state::DesiredHostState;
use serde_json::Value;

#[test]
fn a_state_of_release_0_2_is_read_and_written_as_it_was() {
    let mut saved: Value =
        serde_json::from_str(include_str!("../../../../tests/releases/0.2/desired-state.json")).unwrap();
    let desired: DesiredHostState = serde_json::from_value(saved.clone()).unwrap();
    assert_eq!(desired.servers[0].disks.len(), 2);

    // Hosts get no secrets of guests. That release's agent reads a state without them.
    let guest = saved["servers"][0]["guest"].as_object_mut().unwrap();
    assert!(guest.remove("admin_pass").is_some() && guest.remove("seed").is_some());
    assert_eq!(serde_json::to_value(desired).unwrap(), saved);
}

/// Whether `written` has all of `saved`. A later release may add fields.
fn includes(written: &Value, saved: &Value) -> bool {
    match (written, saved) {
        (Value::Object(written), Value::Object(saved)) => {
            saved.iter().all(|(key, value)| written.get(key).is_some_and(|w| includes(w, value)))
        }
        (Value::Array(written), Value::Array(saved)) => {
            written.len() == saved.len() && written.iter().zip(saved).all(|(w, s)| includes(w, s))
        }
        _ => written == saved,
    }
}

#[test]
fn a_state_of_each_later_release_is_read_whole() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/releases");
    let list = std::fs::read_to_string(format!("{folder}/releases.txt")).unwrap();
    let numbers =
        list.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.split(' ').next());
    let later: Vec<&str> = numbers.skip(2).collect();
    assert!(!later.is_empty());

    for number in later {
        let text = std::fs::read_to_string(format!("{folder}/{number}/desired-state.json")).unwrap();
        let desired: DesiredHostState = serde_json::from_str(&text).unwrap();
        assert_eq!(desired.servers[0].disks.len(), 2);
        let written = serde_json::to_value(desired).unwrap();
        assert!(includes(&written, &serde_json::from_str(&text).unwrap()), "{number}: {written:#}");
    }
}
