//! [`Node`]: what all parts of a running gateway share.

use crate::records::Instance;
use crate::store::{Store, encode};
use bytes::Bytes;
use rbd_core::sync::Signal;
use std::cell::Cell;
use types::Errno;

pub(crate) struct Node<R> {
    pub store: Store<R>,
    pub me: Instance,
    /// `me` as it is stored, for guards.
    pub me_stored: Bytes,
    is_over: Cell<bool>,
    ended: Signal,
}

impl<R> Node<R> {
    pub fn new(store: Store<R>, me: Instance) -> Node<R> {
        Node { store, me, me_stored: encode(&me), is_over: Cell::new(false), ended: Signal::default() }
    }

    pub fn rados(&self) -> &R {
        &self.store.pool.rados
    }

    /// This instance is fenced or stopped. It admits nobody any more.
    pub fn is_over(&self) -> bool {
        self.is_over.get()
    }

    pub fn end(&self) {
        self.is_over.set(true);
        self.ended.tell();
    }

    pub async fn until_over(&self) {
        self.ended.until(|| self.is_over().then_some(())).await;
    }

    /// Ends this instance if the result shows that it is on the blocklist.
    pub fn check<T>(&self, result: Result<T, Errno>) -> Result<T, Errno> {
        if matches!(result, Err(Errno::ESHUTDOWN)) {
            self.end();
        }
        result
    }
}
