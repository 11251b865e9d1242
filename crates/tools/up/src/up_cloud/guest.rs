//! [`Guest`]: a small bootable disk, made of Debian's kernel, busybox and dropbear.
//!
//! The guest gets its address by DHCP. Its name, root's ssh key and a script to run come from the config
//! drive or the metadata service. No password opens it. The files in `guest/` say the rest.

use super::packages::{kernel, unpack};
use super::tools::run;
use anyhow::Context;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const FILES: [(&str, &str); 4] = [
    ("build.sh", include_str!("guest/build.sh")),
    ("init", include_str!("guest/init.sh")),
    ("rc", include_str!("guest/rc.sh")),
    ("lease", include_str!("guest/lease.sh")),
];

/// The folder in which the disk was built. It goes with this value.
pub struct Guest(PathBuf);

impl Guest {
    /// Builds the disk in a folder of its own.
    pub fn build(folder: &Path) -> anyhow::Result<Guest> {
        let _ = fs::remove_dir_all(folder);
        fs::create_dir(folder)?;
        let guest = Guest(folder.to_owned());
        unpack(kernel, &folder.join("kernel"))?;

        // Installed, it would push out the busybox of the machine's own initramfs.
        unpack(|| Ok("busybox-static".to_owned()), &folder.join("busybox"))?;
        for (name, text) in FILES {
            fs::write(folder.join(name), text)?;
        }

        run(Command::new("sh").arg("build.sh").current_dir(folder))
            .context("cannot build the first image")?;
        Ok(guest)
    }

    /// The bytes of the raw disk.
    pub fn disk(&self) -> std::io::Result<Vec<u8>> {
        fs::read(self.0.join("disk.raw"))
    }

    /// True when the kernel really runs under KVM. Some virtual machines offer a KVM whose guests hang.
    pub fn runs_under_kvm(&self) -> bool {
        // The kernel finds no disk and resets the machine. QEMU ends well then.
        let line = "--signal KILL 5 qemu-system-x86_64 -accel kvm -m 256 -nodefaults -display none \
                    -no-reboot -kernel vmlinuz -append panic=-1";
        run(Command::new("timeout").args(line.split(' ')).current_dir(&self.0)).is_ok()
    }
}

impl Drop for Guest {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}
