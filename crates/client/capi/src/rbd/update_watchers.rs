//! [`UpdateWatchers`]: a program's callbacks for changes of an image's header.

use crate::ffi::Arg;
use crate::finisher::Finisher;
use ::rados::Errno;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// `rbd_update_callback_t`.
pub type UpdateCallback = extern "C" fn(Arg);

/// Callbacks by their handles. They run on a thread of their own, so they may wait for the image's requests.
pub struct UpdateWatchers {
    registry: Mutex<Registry>,
    finisher: Finisher,
}

#[derive(Default)]
struct Registry {
    last_handle: u64,
    callbacks: BTreeMap<u64, (UpdateCallback, Arg)>,
}

impl Default for UpdateWatchers {
    fn default() -> Self {
        UpdateWatchers { registry: Mutex::default(), finisher: Finisher::new("rbd-updates") }
    }
}

impl UpdateWatchers {
    fn registry(&self) -> MutexGuard<'_, Registry> {
        self.registry.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a callback. An image's first handle is 1: librbd's are pointers, so programs take 0 for none.
    pub fn add(&self, callback: UpdateCallback, arg: Arg) -> u64 {
        let mut registry = self.registry();
        registry.last_handle += 1;
        let handle = registry.last_handle;
        registry.callbacks.insert(handle, (callback, arg));
        handle
    }

    /// Removes a callback, and waits until it no longer runs. ENOENT without it.
    pub fn remove(&self, handle: u64) -> Result<(), Errno> {
        self.registry().callbacks.remove(&handle).ok_or(Errno::ENOENT)?;
        self.finisher.flush();
        Ok(())
    }

    /// The same for all.
    pub fn clear(&self) {
        self.registry().callbacks.clear();
        self.finisher.flush();
    }

    /// Has each callback run.
    pub fn notify(self: &Arc<Self>) {
        let handles: Vec<u64> = self.registry().callbacks.keys().copied().collect();
        for handle in handles {
            let watchers = self.clone();
            self.finisher.run(move || {
                // (An earlier callback may have removed it.)
                let found = watchers.registry().callbacks.get(&handle).copied();
                if let Some((callback, arg)) = found {
                    callback(arg);
                }
            });
        }
    }
}
