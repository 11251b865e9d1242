//! The floors of all benchmarks. They stand in one file, so that none is lowered in passing.

use super::verdict::Bound;
use crate::git;

/// Where they stand.
pub const FILE: &str = "tests/bench/floors.txt";
const TEXT: &str = include_str!("../../../tests/bench/floors.txt");

fn parse(text: &str) -> impl Iterator<Item = (&str, Bound)> {
    text.lines().filter(|line| !line.starts_with('#')).filter_map(|line| {
        let at_least = line.split_once(" >= ").map(|(name, n)| (name, n.parse().map(Bound::AtLeast)));
        let at_most = line.split_once(" <= ").map(|(name, n)| (name, n.parse().map(Bound::AtMost)));
        at_least.or(at_most).and_then(|(name, bound)| Some((name, bound.ok()?)))
    })
}

/// The floors whose names start so, each with the rest of its name.
pub fn starting(prefix: &str) -> impl Iterator<Item = (&'static str, Bound)> {
    parse(TEXT).filter_map(move |(name, bound)| Some((name.strip_prefix(prefix)?, bound)))
}

/// The floor of this name.
pub fn of(name: &str) -> Bound {
    parse(TEXT).find(|floor| floor.0 == name).unwrap_or_else(|| panic!("{FILE} lacks {name:?}")).1
}

/// The floors of `old` that are lower in `new`, or gone.
fn lowered<'a>(old: &'a str, new: &str) -> Vec<&'a str> {
    let is_kept = |name: &str, was: Bound| match (was, parse(new).find(|floor| floor.0 == name)) {
        (Bound::AtLeast(was), Some((_, Bound::AtLeast(is)))) => is >= was,
        (Bound::AtMost(was), Some((_, Bound::AtMost(is)))) => is <= was,
        _ => false,
    };
    parse(old).filter(|(name, was)| !is_kept(name, *was)).map(|(name, _)| name).collect()
}

/// Whether a benchmark that has met the floors of that commit could miss today's.
pub fn are_stricter_than_at(revision: &str) -> bool {
    let old = git::output(&["show", &format!("{revision}:{FILE}")]).unwrap_or_default();
    !lowered(TEXT, &old).is_empty()
}

/// What is wrong with a commit, by the floors before and after it, its body, and its files.
fn fault(old: &str, new: &str, body: &str, files: &str) -> Option<String> {
    let names = lowered(old, new).join("; ");
    let other = files.lines().find(|file| *file != FILE && !file.ends_with(".md"));
    match other {
        _ if names.is_empty() => None,
        Some(file) => Some(format!("lowers a floor ({names}), and changes {file}, too")),
        None => body.trim().is_empty().then(|| format!("lowers a floor ({names}), and gives no reason")),
    }
}

/// The commits that have lowered a floor in passing, one line each.
pub fn problems() -> anyhow::Result<Vec<String>> {
    let mut problems = Vec::new();
    for commit in git::output(&["log", "--format=%h", "--", FILE])?.lines() {
        let at = |revision: String| git::output(&["show", &format!("{revision}:{FILE}")]).unwrap_or_default();
        let (old, new) = (at(format!("{commit}^")), at(commit.to_owned()));
        let body = git::output(&["show", "--no-patch", "--format=%b", commit])?;
        let files = git::output(&["show", "--name-only", "--format=", commit])?;
        problems.extend(fault(&old, &new, &body, &files).map(|fault| format!("commit {commit} {fault}")));
    }
    Ok(problems)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_line_is_a_floor() {
        let lines = TEXT.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
        assert_eq!(parse(TEXT).count(), lines.count());
    }

    #[test]
    fn a_floor_is_lowered_only_by_a_commit_of_its_own_with_a_reason() {
        const OLD: &str = "a >= 2\nb <= 10\n";
        let with_code = format!("{FILE}\ncrates/osd/pg/src/lib.rs\n");
        assert_eq!(fault(OLD, "a >= 3\nb <= 9\nc >= 1\n", "", &with_code), None);
        for new in ["a >= 1.9\nb <= 10\n", "a >= 2\nb <= 11\n", "a >= 2\n", "a <= 2\nb <= 10\n"] {
            assert!(fault(OLD, new, "Why.", &with_code).unwrap().contains("changes crates/osd/pg"), "{new}");
            assert!(fault(OLD, new, "\n", FILE).unwrap().contains("no reason"), "{new}");
            assert_eq!(fault(OLD, new, "Why.", &format!("{FILE}\nREADME.md\n")), None);
        }
    }
}
