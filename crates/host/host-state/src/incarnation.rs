//! [`Incarnation`]: tells a restored or recovered cloud from the one that it replaces.
//!
//! Both have the same secret, and know the same hosts. So each response to an agent names the incarnation
//! that sends it, and those that it has superseded. An agent that has heard of a successor obeys the former
//! cloud no more.

use core::fmt;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The header with an [`Incarnation`]. A cloud sends it from format level 3 on.
pub const INCARNATION_HEADER: &str = "loligo-incarnation";
/// Holds the cloud's owner record in the storage: JSON whose field `owner` is an [`Incarnation`]. A full
/// cluster still takes an xattr, and deletions must go on there.
pub const OWNER_XATTR: &[u8] = b"owner";

/// One incarnation of a cloud: from its first start, a restore or a recovery until the next of these.
///
/// The ids are random, not counted: two restores of one backup must differ.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Incarnation {
    pub id: u64,
    /// The ids of those that it has superseded.
    pub former: BTreeSet<u64>,
}

impl Incarnation {
    /// One without predecessors.
    pub fn first(random: [u8; 32]) -> Incarnation {
        let [a, b, c, d, e, f, g, h, ..] = random;
        Incarnation { id: u64::from_le_bytes([a, b, c, d, e, f, g, h]), former: BTreeSet::new() }
    }

    /// Becomes a successor of `other`, and of all before that.
    pub fn supersede(&mut self, other: &Incarnation) {
        self.former.extend(other.former.iter().chain([&other.id]).filter(|id| **id != self.id));
    }

    /// Reads the value of [`INCARNATION_HEADER`].
    pub fn parse(text: &str) -> Option<Incarnation> {
        let mut ids = text.split(',').map(|id| u64::from_str_radix(id.trim(), 16).ok());
        Some(Incarnation { id: ids.next()??, former: ids.collect::<Option<_>>()? })
    }
}

/// The value of [`INCARNATION_HEADER`]: its own id, then the former ones.
impl fmt::Display for Incarnation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}", self.id)?;
        self.former.iter().try_for_each(|id| write!(f, ",{id:x}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_header_is_read_whole_or_not_at_all() {
        let incarnation = Incarnation { id: 0xb, former: [0xa, u64::MAX].into() };
        assert_eq!(incarnation.to_string(), "b,a,ffffffffffffffff");
        assert_eq!(Incarnation::parse(&incarnation.to_string()), Some(incarnation));
        assert!(["", "b,", "b,x", "10000000000000000"].iter().all(|text| Incarnation::parse(text).is_none()));
    }
}
