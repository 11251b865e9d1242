//! [`Superblock`]: the OSD's identity and the range of maps that it has. It is kept in the store's metadata
//! collection.

use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder, Features};
use objstore::{CollId, ObjectStore, StoreError, Transaction, TxnOp};
use thiserror::Error;
use types::{Epoch, Fsid, HObject, OsdId};

/// The OSD's identity and state. Mirrors `OSDSuperblock` in meaning; the bytes are ours.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Superblock {
    pub cluster_fsid: Fsid,
    /// This OSD's own id.
    pub osd_fsid: Fsid,
    pub whoami: OsdId,
    /// Oldest map in the store; 0 when there is none.
    pub oldest_map: Epoch,
    /// Newest map in the store.
    pub newest_map: Epoch,
    /// Epoch in which this OSD came up last, as it knows.
    pub mounted: Epoch,
    /// Newest epoch up to which it served before it stopped.
    pub clean_thru: Epoch,
    /// The newest map that the store had when the OSD last ran on it. It is set from a start until the OSD
    /// is up, while `newest_map` moves on, and is 0 otherwise.
    pub resumed_from: Epoch,
    /// The `up_from` of another process that has answered as this OSD, so that this store is a copy; or 0.
    pub duplicate_since: Epoch,
}

impl Encode for Superblock {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(2, 1, |e| {
            e.put(&self.cluster_fsid);
            e.put(&self.osd_fsid);
            e.put(&self.whoami);
            e.put(&self.oldest_map);
            e.put(&self.newest_map);
            e.put(&self.mounted);
            e.put(&self.clean_thru);
            e.put(&self.resumed_from);
            e.put(&self.duplicate_since);
        });
    }
}

impl Decode for Superblock {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (version, mut d) = d.open("loligo osd superblock", 2)?;
        Ok(Superblock {
            cluster_fsid: d.get()?,
            osd_fsid: d.get()?,
            whoami: d.get()?,
            oldest_map: d.get()?,
            newest_map: d.get()?,
            mounted: d.get()?,
            clean_thru: d.get()?,
            resumed_from: if version >= 2 { d.get()? } else { Epoch(0) },
            duplicate_since: if version >= 2 { d.get()? } else { Epoch(0) },
        })
    }
}

/// Why an OSD could not start from its store.
#[derive(Debug, Error, PartialEq, Eq)]
pub enum LoadError {
    /// No superblock: `--mkfs` was not run.
    #[error("the store has no OSD superblock: was --mkfs run?")]
    NoSuperblock,
    #[error(
        "the store belongs to cluster {stored}, not to {wanted}: check which disk the OSD's folder names"
    )]
    OtherCluster { stored: Fsid, wanted: Fsid },
    #[error(
        "the store belongs to osd.{stored}, not to osd.{wanted}: check which disk the OSD's folder names"
    )]
    OtherOsd { stored: OsdId, wanted: OsdId },
    /// The stored bytes are wrong.
    #[error("stored {what} is damaged")]
    Damaged {
        /// The damaged part.
        what: String,
        #[source]
        source: DencError,
    },
    /// The store cannot be read.
    #[error("the store cannot be read")]
    Store(#[from] StoreError),
    /// A PG's state cannot be loaded.
    #[error("pg {pgid}: {why}")]
    Pg { pgid: types::SpgId, why: String },
}

fn meta_object(name: &str) -> HObject {
    HObject { name: Bytes::copy_from_slice(name.as_bytes()), pool: types::PoolId(-1), ..HObject::MIN }
}

/// The superblock's object.
pub fn superblock_oid() -> HObject {
    meta_object("osd_superblock")
}

/// A full map's object.
pub fn full_map_oid(epoch: Epoch) -> HObject {
    meta_object(&format!("osdmap.{epoch}"))
}

/// An incremental map's object.
pub fn inc_map_oid(epoch: Epoch) -> HObject {
    meta_object(&format!("inc_osdmap.{epoch}"))
}

impl Superblock {
    /// Reads it.
    pub fn load(store: &dyn ObjectStore) -> Result<Superblock, LoadError> {
        let bytes = match store.getattr(CollId::Meta, &superblock_oid(), b"sb") {
            Ok(Some(b)) => b,
            Ok(None) | Err(StoreError::NoObject(_) | StoreError::NoColl(_)) => {
                return Err(LoadError::NoSuperblock);
            }
            Err(e) => return Err(e.into()),
        };
        denc::from_bytes_exact(&bytes)
            .map_err(|source| LoadError::Damaged { what: "osd_superblock".to_owned(), source })
    }

    /// Refuses the store of another OSD, or of another cluster. A `cluster` of zero is not compared.
    pub(crate) fn check_owner(&self, cluster: Fsid, osd: OsdId) -> Result<(), LoadError> {
        if !cluster.is_zero() && cluster != self.cluster_fsid {
            return Err(LoadError::OtherCluster { stored: self.cluster_fsid, wanted: cluster });
        }
        if osd != self.whoami {
            return Err(LoadError::OtherOsd { stored: self.whoami, wanted: osd });
        }

        Ok(())
    }

    /// Adds its writing to `txn`.
    pub fn save(&self, txn: &mut Transaction) {
        let value = denc::to_bytes(self, Features::ALL);
        txn.push(TxnOp::SetAttr {
            coll: CollId::Meta,
            oid: superblock_oid(),
            name: Bytes::from_static(b"sb"),
            value,
        });
    }

    /// The transaction that `--mkfs` writes into an empty store.
    pub fn mkfs(cluster_fsid: Fsid, osd_fsid: Fsid, whoami: OsdId) -> Transaction {
        let mut txn = Transaction::new();
        txn.push(TxnOp::CreateColl { coll: CollId::Meta });
        Superblock { cluster_fsid, osd_fsid, whoami, ..Superblock::default() }.save(&mut txn);
        txn
    }
}
