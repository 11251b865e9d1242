//! Where loligo's librados and librbd are installed.
//!
//! The folder is outside the dynamic loader's search path, so only a program that is told of it loads them.

use std::path::{Path, PathBuf};

/// The library. It is both librados and librbd.
pub const FILE: &str = "libloligo-client.so";
/// Stock's names, which link to [`FILE`].
pub const SONAMES: [&str; 2] = ["librados.so.2", "librbd.so.1"];

/// The folder of this program's library, if it has one: `PREFIX/lib/loligo` for `PREFIX/bin/loligo`.
pub fn installed() -> Option<PathBuf> {
    folder_for(&std::env::current_exe().ok()?).filter(|folder| folder.join(FILE).exists())
}

fn folder_for(program: &Path) -> Option<PathBuf> {
    let bin = program.parent().filter(|folder| folder.ends_with("bin"))?;
    Some(bin.with_file_name("lib/loligo"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::package::INSTALLED;

    #[test]
    fn the_library_has_the_prefix_of_the_program() {
        let of = |program| folder_for(Path::new(program));
        assert_eq!(of(INSTALLED), Some(deploy_core::spec::CLIENT_LIB.into()));
        assert_eq!(of("/opt/x/bin/loligo"), Some("/opt/x/lib/loligo".into()));
        assert_eq!(of("/var/lib/tmp.1 (deleted)"), None);
    }
}
