//! Where the manual's site is installed. `cargo xtask manual` builds it.

use std::path::{Path, PathBuf};

/// The site, which the web page serves.
pub(crate) const FOLDER: &str = "/usr/share/loligo/manual";
/// The same as one file. A deployer sends it to the hosts, which build their packages themselves.
pub(crate) const ARCHIVE: &str = "/usr/share/loligo/manual.tar.gz";

/// The archive of this program's manual, if it has one: in `PREFIX/share/loligo` for `PREFIX/bin/loligo`.
pub fn installed() -> Option<PathBuf> {
    let program = std::env::current_exe().ok()?;
    let bin = program.parent().filter(|folder| folder.ends_with("bin"))?;
    let archive = bin.with_file_name(Path::new(ARCHIVE).strip_prefix("/usr").ok()?);
    archive.exists().then_some(archive)
}
