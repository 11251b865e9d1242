//! The history of one name, and the search for an order of it that a single bucket could have given.

use std::collections::BTreeSet;

/// A version as the model has it. Each write has a token of its own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version {
    pub token: u64,
    pub is_marker: bool,
    pub is_null: bool,
    pub is_locked: bool,
}

/// Oldest first.
type Versions = Vec<Version>;

#[derive(Clone, Debug)]
pub enum Operation {
    /// If the condition is given, that must be the current token, or none.
    Put(Version, Option<Option<u64>>),
    /// Adds this marker. With `true`, the gateway has seen a bucket without versioning.
    Delete(Version, bool),
    /// Removes the version with this token; with `None` the null version.
    Remove(Option<u64>),
    Get,
    /// All versions at one moment.
    Versions,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    Done,
    Refused,
    Current(Option<u64>),
    Tokens(Vec<u64>),
}

#[derive(Clone, Debug)]
pub struct Event {
    pub operation: Operation,
    pub began: u64,
    /// `None` if its gateway died or is in doubt: it may have happened at any later time, or never.
    pub end: Option<(u64, Outcome)>,
}

fn apply(versions: &mut Versions, operation: &Operation) -> Outcome {
    let current = versions.last().filter(|latest| !latest.is_marker).map(|latest| latest.token);
    let (removed, added) = match operation {
        Operation::Get => return Outcome::Current(current),
        Operation::Versions => {
            return Outcome::Tokens(versions.iter().rev().map(|version| version.token).collect());
        }
        Operation::Put(_, Some(expected)) if *expected != current => return Outcome::Refused,
        Operation::Delete(_, true) if versions.iter().all(|old| old.is_null && !old.is_marker) => {
            (versions.len().checked_sub(1), None)
        }
        Operation::Put(new, _) | Operation::Delete(new, _) => {
            (versions.iter().position(|old| old.is_null && new.is_null), Some(*new))
        }
        Operation::Remove(token) => {
            (versions.iter().position(|old| token.map_or(old.is_null, |token| old.token == token)), None)
        }
    };

    if removed.is_some_and(|at| versions[at].is_locked) {
        return Outcome::Refused;
    }

    removed.map(|at| versions.remove(at));
    versions.extend(added);
    Outcome::Done
}

/// Wing and Gong's search, without the states that it has seen.
pub fn is_linearizable(events: &[Event]) -> bool {
    let mut stack = vec![(vec![false; events.len()], Versions::new())];
    let mut seen = BTreeSet::new();
    while let Some((done, versions)) = stack.pop() {
        let open = || events.iter().enumerate().filter(|(at, _)| !done[*at]);
        let Some(first_end) = open().filter_map(|(_, event)| Some(event.end.as_ref()?.0)).min() else {
            return true;
        };

        let mut steps = Vec::new();
        for (at, event) in open().filter(|(_, event)| event.began < first_end) {
            let mut done = done.clone();
            let mut next = versions.clone();
            let outcome = apply(&mut next, &event.operation);
            if event.end.as_ref().is_some_and(|(_, answered)| *answered != outcome) {
                continue;
            }
            done[at] = true;

            // A read that fits now can always come first.
            if matches!(event.operation, Operation::Get | Operation::Versions) {
                steps = vec![(done, next)];
                break;
            }

            // Writes without an end are tried last.
            steps.insert(if event.end.is_some() { steps.len() } else { 0 }, (done, next));
        }

        stack.extend(steps.into_iter().filter(|step| seen.insert(step.clone())));
    }

    false
}
