//! Subjects, the folders of `crates`, form no circle: each can be read with only those below it.
//!
//! What only tests need does not count.

use crate::workspace::Package;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// For each subject the others that it depends on, each with one dependency that shows it.
type Graph<'a> = BTreeMap<&'a str, BTreeMap<&'a str, String>>;

/// `None` for `xtask` and `fuzz`.
fn subject_of(package: &Package) -> Option<&str> {
    package.dir.strip_prefix("crates").ok()?.iter().next()?.to_str()
}

fn graph(packages: &[Package]) -> Graph<'_> {
    let mut subjects = BTreeMap::new();
    for package in packages {
        if let Some(subject) = subject_of(package) {
            subjects.insert(&package.name, subject);
        }
    }

    let mut graph = Graph::new();
    for package in packages {
        let Some(from) = subject_of(package) else { continue };
        let edges = graph.entry(from).or_default();

        for dependency in &package.dependencies {
            if let Some(&to) = subjects.get(dependency)
                && to != from
            {
                edges.insert(to, format!("{from}/{} on {to}/{dependency}", package.name));
            }
        }
    }

    graph
}

/// The dependencies along a shortest circle through a subject, if it is in one.
fn shortest_circle<'a>(graph: &'a Graph<'a>, start: &'a str) -> Option<Vec<&'a str>> {
    let mut seen = BTreeSet::new();
    let mut waiting = VecDeque::from([(start, Vec::new())]);

    while let Some((subject, path)) = waiting.pop_front() {
        for (&next, dependency) in &graph[subject] {
            let mut longer = path.clone();
            longer.push(dependency.as_str());

            if next == start {
                return Some(longer);
            }
            if seen.insert(next) {
                waiting.push_back((next, longer));
            }
        }
    }

    None
}

/// Adds a line for the shortest circle. One wrong dependency closes many, so the others would only hide it.
pub fn check(packages: &[Package], problems: &mut Vec<String>) {
    let graph = graph(packages);
    let circles = graph.keys().filter_map(|subject| shortest_circle(&graph, subject));

    if let Some(circle) = circles.min_by_key(Vec::len) {
        problems.push(format!("subjects depend on each other: {}", circle.join(", ")));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn package(subject: &str, name: &str, dependencies: &[&str]) -> Package {
        Package {
            name: name.to_owned(),
            id: name.to_owned(),
            dir: ["crates", subject, name].iter().collect(),
            dependencies: dependencies.iter().map(|name| name.to_string()).collect(),
            runs_unit_tests: true,
            runs_doctests: false,
        }
    }

    /// The problems of three subjects in a row, with one more crate.
    fn problems_with(added: Package) -> Vec<String> {
        let packages = [
            package("mon", "mgr", &["mgr-core", "schedule", "tokio"]),
            package("mon", "mgr-core", &[]),
            package("ops", "schedule", &["types"]),
            package("base", "types", &[]),
            added,
        ];

        let mut problems = Vec::new();
        check(&packages, &mut problems);
        problems
    }

    #[test]
    fn a_pair_is_seen() {
        assert_eq!(
            problems_with(package("ops", "steward", &["mgr-core"])),
            ["subjects depend on each other: mon/mgr on ops/schedule, ops/steward on mon/mgr-core"]
        );
    }

    #[test]
    fn a_longer_circle_is_seen() {
        assert_eq!(
            problems_with(package("base", "denc", &["mgr-core"])),
            ["subjects depend on each other: \
              base/denc on mon/mgr-core, mon/mgr on ops/schedule, ops/schedule on base/types"]
        );
    }

    #[test]
    fn subjects_in_a_row_are_fine() {
        assert!(problems_with(package("ops", "steward", &["schedule", "types"])).is_empty());
    }
}
