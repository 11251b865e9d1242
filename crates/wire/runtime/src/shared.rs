//! [`SharedConfig`]: a configuration that changes while the process goes by it.

use crate::config::Config;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

/// Clones are the same configuration, for any thread.
#[derive(Clone, Debug)]
pub struct SharedConfig(Arc<RwLock<Config>>);

impl SharedConfig {
    /// Others may change it from now on.
    pub fn new(config: Config) -> SharedConfig {
        SharedConfig(Arc::new(RwLock::new(config)))
    }

    /// As it is now. A thread that holds this must not ask for it again: another may wait to change it.
    pub fn borrow(&self) -> RwLockReadGuard<'_, Config> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// To change it.
    pub fn borrow_mut(&self) -> RwLockWriteGuard<'_, Config> {
        self.0.write().unwrap_or_else(PoisonError::into_inner)
    }
}
