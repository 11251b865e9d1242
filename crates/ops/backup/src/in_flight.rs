//! [`InFlight`]: lets work on the same thing take turns, while all other work goes side by side.

use std::cell::RefCell;
use std::collections::BTreeSet;
use tokio::sync::Notify;

/// The keys that somebody works on.
pub struct InFlight<K> {
    keys: RefCell<BTreeSet<K>>,
    ended: Notify,
}

/// Its keys are free again when it is dropped.
pub struct Turn<'a, K: Ord> {
    owner: &'a InFlight<K>,
    keys: Vec<K>,
}

impl<K> Default for InFlight<K> {
    fn default() -> InFlight<K> {
        InFlight { keys: RefCell::default(), ended: Notify::new() }
    }
}

impl<K: Ord + Clone> InFlight<K> {
    /// Waits until all these keys are free, and takes them at once. So two callers never wait for each other.
    pub async fn turn(&self, keys: Vec<K>) -> Turn<'_, K> {
        while keys.iter().any(|key| self.keys.borrow().contains(key)) {
            self.ended.notified().await;
        }

        self.keys.borrow_mut().extend(keys.iter().cloned());
        Turn { owner: self, keys }
    }
}

impl<K: Ord> Drop for Turn<'_, K> {
    fn drop(&mut self) {
        self.owner.keys.borrow_mut().retain(|key| !self.keys.contains(key));
        self.owner.ended.notify_waiters();
    }
}
