//! Search lists of files, as `--conf` and the option `keyring` have them: the first readable file counts.

use crate::conf::ConfFile;
use crate::config::Config;
use crate::escaped;
use std::io::ErrorKind;
use std::path::PathBuf;
use thiserror::Error;

/// Where `ceph.conf` is looked for when nobody names it.
pub const DEFAULT_CONF: &str = "/etc/ceph/$cluster.conf,$home/.ceph/$cluster.conf,$cluster.conf";

/// Why a search list gave no file.
#[derive(Debug, Error, Clone, PartialEq, Eq)]
pub enum SearchError {
    /// None of the files exists.
    #[error("no such file")]
    NotFound,
    /// A file is there, and cannot be read or understood.
    #[error("{}: {why}", path.display())]
    Unusable {
        /// The file.
        path: PathBuf,
        /// The reason.
        why: String,
    },
}

/// The paths of an [`escaped`] list. Commas and semicolons separate them.
fn paths(list: &str) -> impl Iterator<Item = &str> {
    list.split([',', ';']).map(str::trim_ascii).filter(|path| !path.is_empty())
}

/// Reads the first readable keyring of a list. Stock also splits this list at spaces, so a path with spaces
/// is tried whole, and then in parts.
pub fn read_keyring(list: &str) -> Result<(PathBuf, Vec<u8>), SearchError> {
    read_first(paths(list).flat_map(|path| {
        std::iter::once(path).chain(path.split_ascii_whitespace().filter(move |part| *part != path))
    }))
}

/// Without a readable file, an unreadable one is the error.
fn read_first<'a>(paths: impl Iterator<Item = &'a str>) -> Result<(PathBuf, Vec<u8>), SearchError> {
    let mut error = SearchError::NotFound;
    for path in paths.map(escaped::to_path) {
        match std::fs::read(&path) {
            Ok(content) => return Ok((path, content)),
            Err(e) if e.kind() != ErrorKind::NotFound && error == SearchError::NotFound => {
                error = SearchError::Unusable { path, why: e.to_string() };
            }
            Err(_) => {}
        }
    }

    Err(error)
}

/// Parses the first readable `ceph.conf` of a list, whose metavariables `config` expands.
pub fn read_conf(config: &Config, list: &str) -> Result<(PathBuf, ConfFile), SearchError> {
    let (path, content) = read_first(paths(&config.expand(list)))?;
    match ConfFile::from_bytes(&content) {
        Ok(file) => Ok((path, file)),
        Err(e) => Err(SearchError::Unusable { path, why: e.to_string() }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_readable_file_counts_whatever_bytes_its_path_has() {
        let dir = tempfile::tempdir().unwrap();
        let top = escaped::from_os(dir.path());
        let name = escaped::from_bytes(b"my b\xfcro.conf");
        std::fs::write(escaped::to_path(&format!("{top}/{name}")), "odd").unwrap();
        std::fs::write(dir.path().join("plain"), "plain").unwrap();

        let found =
            |list: String| read_keyring(&list).map(|(_, content)| String::from_utf8(content).unwrap());
        assert_eq!(found(format!("{top}/none; {top}/{name},{top}/plain")).unwrap(), "odd");
        assert_eq!(found(format!("{top}/none {top}/plain")).unwrap(), "plain");

        // A folder is unreadable even for root.
        assert_eq!(found(format!("{top},{top}/plain,")).unwrap(), "plain");
        assert!(matches!(found(format!("{top}/none,{top}")), Err(SearchError::Unusable { .. })));
        assert_eq!(found(format!("{top}/none,")), Err(SearchError::NotFound));
    }
}
