//! The domains' LDAP directories: `loligo cloud directory apply`.

use super::cloud::home;
use super::system::{output, say};
use crate::package::THIS_PROGRAM;
use crate::wire::{Files, Level};
use anyhow::ensure;
use deploy_core::directories::Directories;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::process::Stdio;

/// The passwords pass through a folder that reaches no disk. The cloud keeps them encrypted.
pub fn apply(directories: &Directories, files: &Files) -> anyhow::Result<()> {
    let dir = tempfile::Builder::new().permissions(Permissions::from_mode(0o700)).tempdir_in("/run")?;
    for (name, text) in files {
        fs::write(dir.path().join(name), text)?;
    }

    // No file that a table names begins with a dot.
    let conf = dir.path().join(".ldap.conf").display().to_string();
    let home = home().display().to_string();
    for (domain, options) in &directories.0 {
        fs::write(&conf, options.to_file())?;
        let line = [THIS_PROGRAM, "cloud", "directory", "apply", "--dir", &home, "--", domain, &conf];
        let done = output(&line, Stdio::null())?;

        let message = String::from_utf8_lossy(&done.stderr);
        ensure!(done.status.success(), "{}", message.trim().trim_start_matches("loligo: "));
        message.lines().for_each(|line| say(Level::Warning, line.trim_start_matches("warning: ")));
    }

    Ok(())
}
