//! [`Undurable`]: the changes that the cache has and the journal's objects do not.
//!
//! A message that shows such a change must wait for the journal, unless it goes to the change's author: that
//! one repeats it after a failover. Names are tracked one by one, so that clients which write into one
//! directory do not wait for each other.

use fs_types::{ClientId, Ino};
use mds_store::Seq;
use std::collections::BTreeMap;

/// What a change touched.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Subject {
    /// An inode's own fields.
    Inode(Ino),
    /// The same, by a cap's flush. Its client's next change of these fields by a request must wait for it,
    /// since a failover would repeat the two in the wrong order.
    Flush(Ino),
    /// Any name of a directory, and so its times and counts.
    Listing(Ino),
    /// The names of a directory with this hash.
    Name(Ino, u32),
    /// Any directory's layout or parent, and so the layouts of new files.
    Ancestry,
    /// Anything.
    Any,
}

impl Subject {
    /// Names with the same hash only wait for each other needlessly.
    pub fn name(dir: Ino, name: &[u8]) -> Subject {
        Subject::Name(dir, types::hash::str_hash_rjenkins(name))
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct Change {
    seq: Seq,
    author: Option<ClientId>,
    /// The last change before it that had another author.
    foreign: Seq,
}

#[derive(Debug, Default)]
pub(crate) struct Undurable(BTreeMap<Subject, Change>);

impl Undurable {
    /// Without an author, everybody must wait for the change.
    pub fn record(&mut self, subject: Subject, seq: Seq, author: Option<ClientId>) {
        for subject in [subject, Subject::Any] {
            let change = self.0.entry(subject).or_default();
            let foreign = if change.author == author { change.foreign } else { change.seq };
            *change = Change { seq, author, foreign };
        }
    }

    /// What must be durable before `viewer` sees the subject.
    pub fn needed(&self, subject: Subject, viewer: ClientId) -> Seq {
        let change = self.0.get(&subject).copied().unwrap_or_default();
        if change.author == Some(viewer) { change.foreign } else { change.seq }
    }

    pub fn forget(&mut self, durable: Seq) {
        self.0.retain(|_, change| change.seq > durable);
    }
}
