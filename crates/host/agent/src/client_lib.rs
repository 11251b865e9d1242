//! Checks that QEMU can load the client library of `--client-lib`.
//!
//! The dynamic loader skips a folder of `LD_LIBRARY_PATH` that it cannot read. The guest would then run on
//! stock's library, and nobody would be told.

use anyhow::{Context, ensure};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// The names by which QEMU's block driver loads the library.
const SONAMES: [&str; 2] = ["librbd.so.1", "librados.so.2"];

/// Returns the folder's canonical path, if QEMU's unprivileged user can load the library from it.
pub fn check(folder: &Path) -> anyhow::Result<PathBuf> {
    let checked = || {
        let folder = folder.canonicalize()?;
        let is_plain = folder.to_str().is_some_and(|path| !path.contains([':', ';', '$']));
        ensure!(is_plain, "LD_LIBRARY_PATH cannot hold this path");
        for name in SONAMES {
            let file = folder.join(name).canonicalize().context(name)?;
            ensure!(file.is_file(), "{name} is no file");
            for path in file.ancestors().chain(folder.ancestors()) {
                let needed = if path == file { 0o004 } else { 0o001 };
                let mode = fs::metadata(path)?.permissions().mode();
                ensure!(mode & needed != 0, "{} is closed to other users, such as QEMU's", path.display());
            }
        }

        Ok(folder)
    };
    checked().with_context(|| format!("guests cannot load the client library in {}", folder.display()))
}

/// Refuses a folder from which AppArmor's profile for the guests of the system's libvirt maps no library.
pub fn check_apparmor(folder: &Path) -> anyhow::Result<()> {
    let is_enabled = fs::read("/sys/module/apparmor/parameters/enabled").is_ok_and(|v| v.starts_with(b"Y"));
    ensure!(
        !is_enabled || folder.starts_with("/usr/lib"),
        "AppArmor lets QEMU load libraries only below /usr/lib, not from {}",
        folder.display()
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    #[test]
    fn a_library_that_the_loader_would_skip_is_refused() {
        // TMPDIR may be closed to other users.
        let dir = tempfile::tempdir_in("/tmp").unwrap();
        let folder = dir.path();
        let file = dir.path().join("library");

        let chmod = |path: &Path, mode| fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
        let refusal = |folder: &Path| format!("{:#}", check(folder).unwrap_err());
        fs::write(&file, "").unwrap();
        chmod(folder, 0o755);
        chmod(&file, 0o644);
        assert!(refusal(&folder.join("missing")).contains("missing: No such file"));

        for name in SONAMES {
            assert!(refusal(folder).contains(&format!("{name}: No such file")));
            symlink("library", folder.join(name)).unwrap();
        }
        assert_eq!(check(&folder.join(".")).unwrap(), folder.canonicalize().unwrap());

        chmod(&file, 0o640);
        assert!(refusal(folder).contains("library is closed"));
        chmod(&file, 0o644);
        chmod(folder, 0o750);
        assert!(refusal(folder).contains("is closed"));
        fs::create_dir(folder.join("a:b")).unwrap();
        assert!(refusal(&folder.join("a:b")).contains("LD_LIBRARY_PATH"));
    }
}
