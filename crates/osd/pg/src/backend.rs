//! [`Backend`]: how the copies of a PG share its objects.

use crate::erasure::Striping;
use crate::map::PoolView;
use std::rc::Rc;

/// It decides what an operation must read first, how its change reaches the members, which log wins at
/// peering, and how an object is recovered and scrubbed.
#[derive(Clone)]
pub(crate) enum Backend {
    /// Each copy has every object whole.
    Replicated,
    /// Each copy has one shard of every object ([`crate::erasure`]).
    Erasure(Rc<Striping>),
}

impl Backend {
    /// A pool's code never changes.
    pub fn of(pool: Option<&PoolView>) -> Backend {
        match pool.and_then(|pool| pool.erasure) {
            Some(erasure) => Backend::Erasure(Rc::new(Striping::new(&erasure))),
            None => Backend::Replicated,
        }
    }

    pub fn striping(&self) -> Option<&Rc<Striping>> {
        match self {
            Backend::Replicated => None,
            Backend::Erasure(striping) => Some(striping),
        }
    }

    /// The number of copies that it takes to read an object.
    pub fn copies_to_read(&self) -> usize {
        self.striping().map_or(1, |striping| striping.k)
    }
}
