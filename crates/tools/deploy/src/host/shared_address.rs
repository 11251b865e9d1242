//! The capabilities with which a daemon holds a shared address. Its unit has them only while it needs them.

use super::system::{exists, put, read_trimmed, run};
use super::{setup, units};
use deploy_core::Daemon;

const CAPABILITIES: &str = "[Service]\nAmbientCapabilities=CAP_NET_ADMIN CAP_NET_RAW\n";

fn drop_in(daemon: &Daemon) -> String {
    format!("/etc/systemd/system/loligo-{daemon}.service.d/shared-address.conf")
}

/// Stops the daemon if it lacks them, so it never runs without what its unit says.
pub fn permit(daemon: &Daemon) -> anyhow::Result<()> {
    setup::apt_install(&["iproute2"])?;
    if !read_trimmed(drop_in(daemon)).is_ok_and(|text| text == CAPABILITIES.trim()) {
        units::stop(daemon)?;
        put(&drop_in(daemon), CAPABILITIES, 0o644, "root")?;
        run(&["systemctl", "daemon-reload"])?;
    }

    Ok(())
}

/// Stops the daemon if it has them.
pub fn forbid(daemon: &Daemon) -> anyhow::Result<()> {
    if exists(&drop_in(daemon)) {
        units::stop(daemon)?;
        std::fs::remove_file(drop_in(daemon))?;
        run(&["systemctl", "daemon-reload"])?;
    }

    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::package::text_of;

    #[test]
    fn each_drop_in_extends_a_unit_that_admits_it_and_goes_with_the_package() {
        for daemon in [Daemon::Cloud, Daemon::Iscsi] {
            let path = drop_in(&daemon);
            let packaged = path.replace("/etc/", "/usr/lib/").replace(".d/shared-address.conf", "");
            let unit = text_of(&packaged).unwrap();
            assert!(unit.contains(" $FLAGS\n"), "{daemon}");

            for key in ["Capabilit", "PrivateNetwork", "PrivateUsers", "RestrictAddressFamilies"] {
                assert!(!unit.contains(key), "{daemon} has {key}");
            }
            assert!(text_of("/DEBIAN/postrm").unwrap().contains(&format!("rm -f {path}\n")), "{daemon}");
        }
    }
}
