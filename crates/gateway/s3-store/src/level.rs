//! The step to the second format, which has all that storage level 4 adds to S3.
//!
//! Gateways do not count for the cluster's level, and one of release 0.4 drops the fields that it does not
//! know when it rewrites a record. So the first use of level 4 raises the store's format, which 0.4 refuses.

use crate::error::{Error, Result};
use crate::records::{Config, LEVEL_4_FORMAT};
use crate::registry::{Update, key};
use crate::store::Store;
use levels::{Level, StorageLevel};

impl Store {
    /// Whether the settings and records of storage level 4 may be written. Until they may, each call asks the
    /// monitors.
    pub async fn has_level_4(&self) -> Result<bool> {
        if self.config().await?.format >= LEVEL_4_FORMAT {
            return Ok(true);
        }
        if self.io.storage_level().await? < StorageLevel::V4.number() {
            return Ok(false);
        }

        let raise = async |update: &mut Update<'_>| {
            let mut config: Config = update.get(key::CONFIG).await?.ok_or(Error::Unprepared)?;
            config.format = config.format.max(LEVEL_4_FORMAT);
            update.put(key::CONFIG, &config);
            Ok(true)
        };
        self.registry.update(raise).await
    }

    /// Refuses `feature`, such as "A topic", until the upgrade is finalized.
    pub async fn require_level_4(&self, feature: &'static str) -> Result<()> {
        if self.has_level_4().await? { Ok(()) } else { Err(Error::NotFinalized(feature, 4)) }
    }

    /// The same for what a gateway of release 0.5 refuses to read, and so needs no new format. Each call asks
    /// the monitors.
    pub async fn require_level_5(&self, feature: &'static str) -> Result<()> {
        let is_finalized = self.io.storage_level().await? >= StorageLevel::V5.number();
        if is_finalized { Ok(()) } else { Err(Error::NotFinalized(feature, 5)) }
    }
}
