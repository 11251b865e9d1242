//! What a released cloud sent to its agent. `tests/releases/record-stores.sh` records it.

use host_state::Wanted;
use serde_json::Value;

#[test]
fn a_state_of_release_adac8ea_is_read_and_written_as_it_was() {
    let mut saved: Value = serde_json::from_str(include_str!("saved/adac8ea-wanted.json")).unwrap();
    let wanted: Wanted = serde_json::from_value(saved.clone()).unwrap();
    assert_eq!(wanted.servers[0].disks.len(), 2);
    // Hosts get no secrets of guests. That release's agent reads a state without them.
    let guest = saved["servers"][0]["guest"].as_object_mut().unwrap();
    assert!(guest.remove("admin_pass").is_some() && guest.remove("seed").is_some());
    assert_eq!(serde_json::to_value(wanted).unwrap(), saved);
}
