//! [`Locks`]: one lock for each subvolume or user, so that a stuck command holds up only its own.

use futures_util::lock::{Mutex, OwnedMutexGuard};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

/// What can be locked. Whoever holds one takes only later ones.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key {
    /// The copying into the clone at this path.
    Copy(String),
    /// The job of this entry of the trash, or the building of a subvolume there.
    Trash(String),
    /// The subvolume at this path, or the group.
    Path(String),
    /// A user's rights.
    User(String),
}

#[derive(Default)]
pub(crate) struct Locks(RefCell<BTreeMap<Key, Weak<Mutex<()>>>>);

/// Holds locks until it is dropped.
#[must_use]
pub(crate) struct Guard {
    _held: Vec<OwnedMutexGuard<()>>,
}

impl Locks {
    pub async fn lock(&self, keys: impl IntoIterator<Item = Key>) -> Guard {
        let mut held = Vec::new();
        for key in BTreeSet::from_iter(keys) {
            held.push(self.mutex(key).lock_owned().await);
        }
        Guard { _held: held }
    }

    fn mutex(&self, key: Key) -> Arc<Mutex<()>> {
        let mut all = self.0.borrow_mut();
        all.retain(|_, mutex| mutex.strong_count() > 0);
        let mutex = all.get(&key).and_then(Weak::upgrade).unwrap_or_default();
        all.insert(key, Arc::downgrade(&mutex));
        mutex
    }
}
