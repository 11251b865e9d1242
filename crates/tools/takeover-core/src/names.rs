//! The names of a pool and its successor, and how they are swapped.
//!
//! Clients use the pool that has the name. So the name alone tells which of the two holds the newest data,
//! and no record can contradict it.

/// Ends the successor's name until the switch.
pub const NEW_SUFFIX: &str = ".loligo";
/// Ends the old pool's name after the switch.
pub const OLD_SUFFIX: &str = ".ceph";

pub fn of_successor(name: &str) -> String {
    format!("{name}{NEW_SUFFIX}")
}

pub fn of_retired(name: &str) -> String {
    format!("{name}{OLD_SUFFIX}")
}

/// What is left to do when a name passes from one pool to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Handover {
    /// Copy the giver's last changes to the taker, and then give the giver its spare name.
    CopyAndGiveUp,
    /// Neither pool has the name. Give it to the taker.
    Take,
    Done,
}

pub fn next(name: &str, givers_name: &str, takers_name: &str) -> Handover {
    if takers_name == name {
        Handover::Done
    } else if givers_name == name {
        Handover::CopyAndGiveUp
    } else {
        Handover::Take
    }
}
