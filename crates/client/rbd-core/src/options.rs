//! Options of an open image: where they come from, and when they are read again.
//!
//! Those that the image has for itself go before its pool's, and those before the client's configuration.
//! They are read when the image is opened, and when somebody says that they changed: the image's with its
//! header, the pool's by the option [`CHANGED`] of all clients.

use crate::overrides::{self, CHANGED};
use crate::settings::Settings;
use crate::state::{Image, Inner};
use crate::sync::{Boxed, all};
use rados_core::{Follower, Host};
use std::collections::BTreeMap;
use std::rc::Rc;
use types::Errno;

impl<R: Host> Image<R> {
    /// The options that are in force now.
    pub fn settings(&self) -> Rc<Settings> {
        self.0.settings.borrow().clone()
    }

    /// Reads what the pool and the image have for themselves.
    pub(crate) async fn load_settings(&self) -> Result<(), Errno> {
        self.0.settings_stale.set(false);
        let header = self.header_name();
        let of_pool: Boxed<'_, _> = Box::pin(overrides::of_pool(self.pool()));
        let of_image: Boxed<'_, _> = Box::pin(overrides::load(self.pool(), &header));
        let mut own = BTreeMap::new();
        for part in all(vec![of_pool, of_image]).await {
            own.extend(part.inspect_err(|_| self.0.settings_stale.set(true))?);
        }

        *self.0.own_options.borrow_mut() = own;
        self.0.settle();
        Ok(())
    }
}

impl<R: Host> Inner<R> {
    fn settle(&self) {
        let own = self.own_options.borrow();
        let option = |name: &str| own.get(name).cloned().unwrap_or_else(|| self.pool.rados.option(name));
        let settings = Settings::new(option);
        if self.has_cache {
            self.cache.resize(settings.cache);
        }

        drop(self.settings.replace(Rc::new(settings)));
    }
}

impl<R: Host> Follower for Inner<R> {
    fn options_changed(&self, names: &[String]) {
        if names.iter().any(|n| n == CHANGED) {
            // The next request reads them.
            self.settings_stale.set(true);
            self.stale.set(true);
        }
        self.settle();
    }
}
