//! [`Rejoin`]: what a monitor needs to make a blank store, and join the others again.

use crate::mkfs::{MkfsConfig, mkfs};
use crate::state::{MonConfig, View};
use cephx::env::Env;
use cephx::keyserver::EntityAuth;
use cephx::proto::AuthName;
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use replica::Stored;
use types::EntityType;
use types::monmap::MonMap;

/// The content of the file `rejoin` in a monitor's folder.
#[derive(Clone, Debug)]
pub struct Rejoin {
    pub monmap: MonMap,
    /// The key of `mon.`.
    key: EntityAuth,
}

fn monitors() -> AuthName {
    AuthName::new(EntityType::MON, "")
}

impl Rejoin {
    pub fn of(view: &View) -> Option<Rejoin> {
        Some(Rejoin { monmap: view.monmap().clone(), key: view.auth.entity(&monitors())? })
    }

    /// The keys of the blank store.
    pub fn blank_keys(self, options: MonConfig, env: &dyn Env) -> Result<Stored, String> {
        let keyring = vec![(monitors(), self.key)];
        mkfs(&MkfsConfig { fsid: self.monmap.fsid, monmap: self.monmap, keyring, options }, env)
    }
}

impl Encode for Rejoin {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.put(&self.monmap);
            e.put(&self.key);
        });
    }
}

impl Decode for Rejoin {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("rejoin", 1)?;
        Ok(Rejoin { monmap: d.get()?, key: d.get()? })
    }
}
