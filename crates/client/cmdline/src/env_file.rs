//! The file `env` in a cluster's folder. A shell that sources it points all commands at that cluster.

use crate::dir::DIR_VARIABLE;
use crate::shell::quote;
use std::io::ErrorKind;
use std::path::Path;

const HEADER: &str =
    "# Written by loligo. Source this file to point loligo, ceph, rbd and openstack at this cluster.\n";

/// Writes `dir/env`, unless the operator has something else of that name there. All paths are absolute.
///
/// `keyring` is for a `conf` that does not name the administrator's key.
pub fn write(dir: &Path, conf: &Path, keyring: Option<&Path>) -> anyhow::Result<()> {
    let openrc = quote(dir.join("openrc"));
    let lines = [
        format!("export {DIR_VARIABLE}={}", quote(dir)),
        format!("export CEPH_CONF={}", quote(conf)),
        keyring.map_or("unset CEPH_KEYRING".into(), |file| format!("export CEPH_KEYRING={}", quote(file))),
        format!("if [ -f {openrc} ]; then . {openrc}; fi"),
    ];
    let text = format!("{HEADER}{}\n", lines.join("\n"));

    let path = dir.join("env");
    let is_due = match std::fs::read_to_string(&path) {
        Ok(old) => old.starts_with(HEADER) && old != text,
        Err(e) => e.kind() == ErrorKind::NotFound,
    };
    if is_due { runtime::write_secret(&path, &text) } else { Ok(()) }
}
