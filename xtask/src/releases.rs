//! The list of releases, `tests/releases/releases.txt`. Only the branch `main` is kept, so there are no tags.

use crate::util;
use anyhow::Context;
use std::fs;
use std::io::Write;
use std::path::PathBuf;

const LIST: &str = "tests/releases/releases.txt";

/// The verdicts that are kept in the repository.
pub const SAVED_VERDICTS: &str = "tests/releases/verdicts.tsv";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Release {
    /// As `0.3`.
    pub number: String,
    /// Its commit, abbreviated.
    pub commit: String,
}

impl Release {
    /// Where its interfaces, stores and verdicts are recorded.
    pub fn folder(&self) -> PathBuf {
        util::root().join("tests/releases").join(&self.number)
    }

    /// Adds it to the list.
    pub fn append(&self) -> anyhow::Result<()> {
        let mut list = fs::OpenOptions::new().append(true).open(util::root().join(LIST))?;
        Ok(writeln!(list, "{} {}", self.number, self.commit)?)
    }
}

/// All releases, oldest first.
pub fn all() -> anyhow::Result<Vec<Release>> {
    let text = fs::read_to_string(util::root().join(LIST)).context(LIST)?;
    let release = |line: &str| {
        let (number, commit) = line.split_once(' ').with_context(|| format!("{LIST} has {line:?}"))?;
        Ok(Release { number: number.to_owned(), commit: commit.to_owned() })
    };
    text.lines().filter(|line| !line.starts_with('#')).map(release).collect()
}

/// The release that an argument names: its number, its commit, or `last`.
pub fn find(name: &str) -> anyhow::Result<Option<Release>> {
    let is_named = |r: &Release| name == "last" || r.number == name || name.starts_with(&r.commit);
    Ok(all()?.into_iter().rfind(is_named))
}

/// The releases that a test wants: the one that [`find`] finds, or with `0.2..` that one and all later ones.
pub fn select(range: &str) -> anyhow::Result<Vec<Release>> {
    let first = find(range.trim_end_matches(".."))?.with_context(|| format!("{LIST} lacks {range:?}"))?;
    if !range.ends_with("..") {
        return Ok(vec![first]);
    }
    Ok(all()?.into_iter().skip_while(|release| *release != first).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_list_and_the_folders_agree_and_each_release_is_recorded() {
        let entries = fs::read_dir(util::root().join("tests/releases")).unwrap().map(|e| e.unwrap().path());
        let mut folders: Vec<PathBuf> =
            entries.filter(|p| p.is_dir() && !p.ends_with("__pycache__")).collect();
        let mut listed: Vec<PathBuf> = all().unwrap().iter().map(Release::folder).collect();
        folders.sort();
        listed.sort();
        assert_eq!(folders, listed);

        for file in
            listed.iter().flat_map(|f| ["commands.txt", "xtask.txt", "stores.tar.xz"].map(|n| f.join(n)))
        {
            assert!(file.exists(), "{}", file.display());
        }
    }

    #[test]
    fn a_release_has_a_number_and_a_commit() {
        let all = all().unwrap();
        assert_eq!(find("adac8ea").unwrap(), find("0.2").unwrap());
        assert_eq!(find("last").unwrap().as_ref(), all.last());
        assert_eq!(select("0.2").unwrap(), all[1..2]);
        assert_eq!(select("0.2..").unwrap(), all[1..]);
        assert!(select("0.0..").is_err());
    }
}
