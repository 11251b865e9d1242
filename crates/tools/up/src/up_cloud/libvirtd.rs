//! A libvirt of the cloud's own, for machines that run none.
//!
//! libvirt has its folders compiled in. So its daemons run in a mount namespace, in which folders of the
//! cloud lie over those of the machine.

use super::settings::{Hypervisor, Settings};
use super::tools::run_line;
use crate::layout::Layout;
use runtime::say;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::process::Command;

/// The daemons, in the order in which they stop. `virtlogd` bounds the files of guests' consoles.
pub const DAEMONS: [&str; 2] = ["libvirtd", "virtlogd"];

/// QEMU runs as this user, as in Debian's own setup.
const USER: &str = "libvirt-qemu";

/// Lays the folders below `$0` over libvirt's.
const ENTER: &str = r#"for at in /etc /run /var/lib /var/log /var/cache; do
  mkdir -p "$0/${at##*/}" $at/libvirt; mount --bind "$0/${at##*/}" $at/libvirt
done
"#;

/// Hides a KVM that only root may use. libvirt would find it as root and miss it as [`USER`]. It would
/// then examine QEMU anew at each step, and a guest's start would take a minute.
const HIDE_KVM: &str =
    "[ ! -e /dev/kvm ] || { install -m 0 /dev/null \"$0/no-kvm\"; mount --bind \"$0/no-kvm\" /dev/kvm; }\n";

/// The socket of one of the [`DAEMONS`].
pub fn socket(layout: &Layout, daemon: &str) -> PathBuf {
    layout.dir.join("libvirt/run").join(if daemon == "libvirtd" { "libvirt-sock" } else { "virtlogd-sock" })
}

/// The cloud's libvirt, in the words of `virsh --connect`.
pub fn uri(layout: &Layout, settings: &Settings) -> String {
    match settings.hypervisor {
        Hypervisor::Own => format!("qemu+unix:///system?socket={}", socket(layout, "libvirtd").display()),
        Hypervisor::System | Hypervisor::Fake => "qemu:///system".to_owned(),
    }
}

/// The group that may use KVM. `None`: there is no KVM, or only for root.
pub fn kvm_group() -> Option<u32> {
    fs::metadata("/dev/kvm").ok().filter(|m| m.mode() & 0o060 == 0o060 && m.gid() != 0).map(|m| m.gid())
}

/// Writes the configuration, unless it is there: the user may have changed it.
fn configure(layout: &Layout) -> anyhow::Result<()> {
    let is_known = || run_line(&format!("id {USER}"));
    if is_known().is_err() {
        say::aside(&format!("adding the system user {USER}, as which guests run"));
        let add =
            format!("useradd --system --user-group --home /var/lib/libvirt --shell /usr/sbin/nologin {USER}");
        // Another `up` may have been faster.
        run_line(&add).or_else(|e| is_known().map_err(|_| e))?;
    }

    let group = kvm_group().map_or(USER.to_owned(), |gid| format!("+{gid}"));
    // AppArmor's profiles and cgroups belong to a libvirt that systemd runs.
    let qemu = format!(
        "user = \"{USER}\"\ngroup = \"{group}\"\nsecurity_driver = \"none\"\n\
         namespaces = []\ncgroup_controllers = []\nremember_owner = 0\n"
    );

    let for_root_only = "auth_unix_rw = \"none\"\nauth_unix_ro = \"none\"\n\
         unix_sock_rw_perms = \"0700\"\nunix_sock_ro_perms = \"0700\"\n";
    let etc = layout.dir.join("libvirt/etc");
    fs::create_dir_all(&etc)?;

    for (name, text) in [("qemu.conf", qemu.as_str()), ("libvirtd.conf", for_root_only)] {
        if !etc.join(name).exists() {
            runtime::write_secret(&etc.join(name), text)?;
        }
    }

    Ok(())
}

/// The command that runs one of the [`DAEMONS`].
pub fn command(layout: &Layout, daemon: &str) -> anyhow::Result<Command> {
    configure(layout)?;
    let hide = if daemon == "libvirtd" && kvm_group().is_none() { HIDE_KVM } else { "" };
    let script = format!("{ENTER}{hide}exec \"$@\"");
    let mut c = Command::new("unshare");
    c.args(["--mount", "--propagation", "slave", "sh", "-euc", &script]).arg(layout.dir.join("libvirt"));
    c.args([daemon, "--pid-file"]).arg(layout.pid_file(daemon));

    // libvirtd runs swtpm_setup as another user, who may not write to root's own temporary directory.
    c.env_remove("TMPDIR");
    Ok(c)
}
