//! The package's side of the capabilities for a shared address.

use deploy_core::Daemon;

#[test]
fn each_drop_in_extends_a_unit_that_admits_it_and_goes_with_the_package() {
    let hardening = include_str!("../../debian/hardening");
    let postrm = include_str!("../../debian/postrm");
    let units = [
        (Daemon::Cloud, include_str!("../../debian/loligo-cloud.service")),
        (Daemon::Iscsi, include_str!("../../debian/loligo-iscsi.service")),
    ];

    for (daemon, unit) in units {
        let unit = unit.replace("@HARDENING@", hardening);
        assert!(unit.contains(" $FLAGS\n"), "{daemon}");
        for key in ["Capabilit", "PrivateNetwork", "PrivateUsers", "RestrictAddressFamilies"] {
            assert!(!unit.contains(key), "{daemon} has {key}");
        }

        assert!(postrm.contains(&format!("rm -f {}\n", daemon.address_drop_in())), "{daemon}");
    }
}
