//! What a client keeps for other files: its program's watches ([`Watches`]), and the service daemon that the
//! program is ([`Reporter`]).

use bytes::Bytes;
use monc::Service;
use rados::{Cluster, Errno, Pool};
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;

/// A watch of a program.
pub struct Watch {
    pub object: Bytes,
    /// As it was when the watch began.
    pub pool: Pool<Cluster>,
    /// Why nothing more comes.
    pub lost: Option<Errno>,
}

/// The watches of a client, by their cookies.
#[derive(Default)]
pub struct Watches(Mutex<BTreeMap<u64, Watch>>);

impl Watches {
    /// Locks them.
    pub fn all(&self) -> MutexGuard<'_, BTreeMap<u64, Watch>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The service daemon that a client is, if it is one.
#[derive(Default)]
pub struct Reporter {
    service: Mutex<Option<Service>>,
    /// The program ends.
    pub leaves: Notify,
    /// The manager was told.
    pub has_left: Notify,
}

impl Reporter {
    /// Locks it.
    pub fn service(&self) -> MutexGuard<'_, Option<Service>> {
        self.service.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
