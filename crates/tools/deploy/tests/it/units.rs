//! The package's systemd units.

use std::fs;

#[test]
fn systemd_backs_off_and_never_gives_up_on_a_daemon() {
    let hardening = include_str!("../../debian/hardening");
    let mut daemons = 0;

    for entry in fs::read_dir("debian").unwrap() {
        let path = entry.unwrap().path();
        let text = fs::read_to_string(&path).unwrap().replace("@HARDENING@", hardening);
        if path.extension().is_none_or(|extension| extension != "service") || text.contains("Type=oneshot") {
            continue;
        }

        let name = path.display();
        let (unit, service) = text.split_once("[Service]\n").unwrap();
        assert!(unit.contains("\nStartLimitIntervalSec=0\n"), "{name} has a limit of starts");
        for key in ["Restart=", "RestartSec=", "RestartSteps=", "RestartMaxDelaySec="] {
            assert!(service.lines().any(|line| line.starts_with(key)), "{name} lacks {key}");
        }
        daemons += 1;
    }

    assert!(daemons > 0);
}
