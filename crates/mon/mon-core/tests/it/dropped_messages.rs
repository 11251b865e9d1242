//! The first dropped message of each kind is named in the log, with the reason.

use messages::{MGetConfig, MLog};
use mon_core::testing::World;
use mon_core::{LogLevel, MonEffect, MonEvent, Role};

#[test]
fn a_dropped_kind_is_logged_once() {
    let mut w = World::new(0);
    let session = w.open(Role::Mon, "client.admin", 9000, "allow r");
    let features = denc::Features(types::features::SUPPORTED);
    let unhandled = messages::Message::new(&MGetConfig::default(), features);
    let forbidden = messages::Message::new(&MLog::default(), features);

    let mut warnings = Vec::new();
    for msg in [&unhandled, &unhandled, &forbidden, &forbidden] {
        for effect in w.core.handle(w.now(), MonEvent::Message(session, msg.clone())) {
            if let MonEffect::Log(LogLevel::Error, line) = effect {
                warnings.push(line);
            }
        }
    }

    let expected = [
        "dropping get_config (63) from client.admin: this kind is not handled here",
        "dropping log (52) from client.admin: it lacks the rights",
    ];
    assert_eq!(warnings, expected);
}
