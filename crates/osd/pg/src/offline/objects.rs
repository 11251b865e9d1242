//! [`Objects`]: a walk through a stored PG.

use crate::persist;
use objstore::{CollId, ObjectStore, StoreError};
use types::{HObject, SpgId};

/// The clients' objects in a stored PG, in their order. It ends after an error.
pub struct Objects<'a> {
    store: &'a dyn ObjectStore,
    pgid: SpgId,
    page: std::vec::IntoIter<HObject>,
    /// Where the next page begins.
    next: Option<HObject>,
}

impl<'a> Objects<'a> {
    const PAGE: usize = 256;

    /// All of them.
    pub fn new(store: &'a dyn ObjectStore, pgid: SpgId) -> Self {
        Self::starting_at(store, pgid, HObject { pool: pgid.pg.pool, ..HObject::MIN })
    }

    /// Those from `first` on.
    pub fn starting_at(store: &'a dyn ObjectStore, pgid: SpgId, first: HObject) -> Self {
        Objects { store, pgid, page: Vec::new().into_iter(), next: Some(first) }
    }
}

impl Iterator for Objects<'_> {
    type Item = Result<HObject, StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(oid) = self.page.find(|oid| persist::is_user_object(self.pgid, oid)) {
                return Some(Ok(oid));
            }

            let mut page = match self.store.list(CollId::Pg(self.pgid), &self.next.take()?, Self::PAGE + 1) {
                Ok(page) => page,
                Err(e) => return Some(Err(e)),
            };
            if page.len() > Self::PAGE {
                self.next = page.pop();
            }

            self.page = page.into_iter();
        }
    }
}
