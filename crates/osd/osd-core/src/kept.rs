//! The removal of [kept copies](pg::kept) whose time is over, or whose pool is deleted.

use crate::core::{OsdCore, Phase, TokenOwner};
use objstore::{CollId, Fetch, ObjectStore, attempt};
use pg::kept::{self, KeptCopy};
use types::SpgId;

impl OsdCore {
    /// Takes one step of one removal. It is called each second.
    pub(crate) fn tick_kept_copies(&mut self, store: &mut dyn ObjectStore) {
        if self.phase != Phase::Active || self.kept_fetch.is_pending() {
            return;
        }

        let mut fetch = std::mem::replace(&mut self.kept_fetch, Fetch::new(CollId::Meta));
        let step = attempt(store, &mut fetch, || {
            let name = kept::copies(store).into_iter().find(|name| self.has_expired(store, *name))?;
            let txn = kept::removal_step(store, name).ok()?;
            store.prepare(&txn);
            Some(txn)
        });

        match step {
            Some(Some(txn)) => self.queue(store, txn, TokenOwner::Nobody),
            Some(None) => {}
            None => self.kept_fetch = fetch,
        }
    }

    fn has_expired(&self, store: &dyn ObjectStore, name: SpgId) -> bool {
        if self.map.pool(name.pg.pool).is_none() {
            return true;
        }

        match KeptCopy::load(store, name) {
            Ok(Some(copy)) => copy.until <= self.now,
            Ok(None) => true,
            Err(_) => false,
        }
    }
}
