//! [`Entry`]: what all kinds of settings have in common.

use crate::keys;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A kind of setting.
pub trait Entry: Serialize + DeserializeOwned {
    /// Its table in `cluster.toml`, and its folder of keys.
    const TABLE: &str;

    /// Refuses one that cannot work.
    fn check(&self) -> Result<(), String> {
        Ok(())
    }

    /// A field of this entry that release 0.4 would refuse. It may be stored only from storage level 4 on.
    fn field_of_level_4(&self) -> Option<&'static str> {
        None
    }

    /// The same for release 0.5, and level 5.
    fn field_of_level_5(&self) -> Option<&'static str> {
        None
    }

    /// A field in use that release 0.6 cannot read, and that so needs level 6.
    fn field_of_level_6(&self) -> Option<&'static str> {
        None
    }

    /// The key of the one with this name.
    fn key(name: &str) -> String {
        format!("{}{}/{name}", keys::PREFIX, Self::TABLE)
    }
}
