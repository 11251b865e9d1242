//! Advisory locks on objects, as class `lock` keeps and sends them (`cls/lock/cls_lock_types.h`).

use crate::{EntityAddr, EntityName, Utime};
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use std::collections::BTreeMap;

/// Kinds of lock.
pub mod kind {
    /// None; only where nothing is locked.
    pub const NONE: u8 = 0;
    /// One holder.
    pub const EXCLUSIVE: u8 = 1;
    /// Any number of holders.
    pub const SHARED: u8 = 2;
    /// One holder, and the object goes when it lets go.
    pub const EXCLUSIVE_EPHEMERAL: u8 = 3;
}

/// A holder (`locker_id_t`).
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct LockerId {
    /// The client.
    pub entity: EntityName,
    /// Its name for this hold.
    pub cookie: Bytes,
}

impl Encode for LockerId {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.put(&self.entity);
            e.put(&self.cookie);
        });
    }
}

impl Decode for LockerId {
    const MIN_SIZE: usize = 6 + 9 + 4;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("locker_id_t", 1)?;
        Ok(LockerId { entity: d.get()?, cookie: d.blob()? })
    }
}

/// The facts about a holder (`locker_info_t`).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LockerInfo {
    /// The hold ends then by itself, unless this is zero.
    pub expiration: Utime,
    /// The client's address.
    pub addr: EntityAddr,
    /// Any text.
    pub description: Bytes,
}

impl Encode for LockerInfo {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.put(&self.expiration);
            e.put(&self.addr);
            e.put(&self.description);
        });
    }
}

impl Decode for LockerInfo {
    const MIN_SIZE: usize = 6 + 8 + 4;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("locker_info_t", 1)?;
        Ok(LockerInfo { expiration: d.get()?, addr: d.get()?, description: d.blob()? })
    }
}

/// A lock (`lock_info_t`).
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LockInfo {
    /// Holders.
    pub lockers: BTreeMap<LockerId, LockerInfo>,
    /// See [`kind`].
    pub kind: u8,
    /// All holders name the same.
    pub tag: Bytes,
}

impl Encode for LockInfo {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.put(&self.lockers);
            e.u8(self.kind);
            e.put(&self.tag);
        });
    }
}

impl Decode for LockInfo {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("lock_info_t", 1)?;
        Ok(LockInfo { lockers: d.get()?, kind: d.u8()?, tag: d.blob()? })
    }
}
