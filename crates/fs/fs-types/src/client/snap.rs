//! Realms as clients know them. From these a client makes the snapshot context of its writes.

use crate::ids::Ino;
use crate::macros::{codes, payload, repeat};
use crate::realm::SnapdirStat;
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder, Features};
use types::SnapId;

/// One realm (`SnapRealmInfo`).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RealmInfo {
    /// The inode at which it begins.
    pub ino: Ino,
    /// The id at which it was made.
    pub created: SnapId,
    /// The realm above it; none for the root's and the global one.
    pub parent: Ino,
    /// That realm's snapshots apply from this id on.
    pub parent_since: SnapId,
    /// The id of its last change. A client ignores a realm whose `seq` has not risen.
    pub seq: SnapId,
    /// Its own snapshots, newest first.
    pub snaps: Vec<SnapId>,
    /// Those that it has from former parents, newest first.
    pub prior_parent_snaps: Vec<SnapId>,
}

impl Encode for RealmInfo {
    fn encode(&self, e: &mut Encoder) {
        e.put(&self.ino);
        e.put(&self.created);
        e.put(&self.parent);
        e.put(&self.parent_since);
        e.put(&self.seq);
        e.count(self.snaps.len());
        e.count(self.prior_parent_snaps.len());
        self.snaps.iter().chain(&self.prior_parent_snaps).for_each(|id| e.put(id));
    }
}

impl Decode for RealmInfo {
    const MIN_SIZE: usize = 48;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let ino = d.get()?;
        let created = d.get()?;
        let parent = d.get()?;
        let parent_since = d.get()?;
        let seq = d.get()?;
        let (own, prior) = d.get()?;
        let snaps = repeat(d, own)?;
        let prior_parent_snaps = repeat(d, prior)?;
        Ok(RealmInfo { ino, created, parent, parent_since, seq, snaps, prior_parent_snaps })
    }
}

/// A snap trace: an inode's realm, then each parent up to the top.
pub fn encode_snap_trace<'a>(realms: impl IntoIterator<Item = &'a RealmInfo>) -> Bytes {
    let mut e = Encoder::new(Features::ALL);
    realms.into_iter().for_each(|realm| e.put(realm));
    e.finish()
}

/// The same for a client with [`super::feature::NEW_SNAPREALM_INFO`] (`SnapRealmInfoNew`).
pub fn encode_new_snap_trace(realms: &[(RealmInfo, SnapdirStat)]) -> Bytes {
    let mut e = Encoder::new(Features::ALL);
    realms.iter().for_each(|realm| e.versioned(1, 1, |e| e.put(realm)));
    e.finish()
}

/// The realms of a snap trace in the first form.
pub fn decode_snap_trace(trace: &Bytes) -> Result<Vec<RealmInfo>, DencError> {
    let mut d = Decoder::new(trace);
    std::iter::from_fn(|| (!d.is_empty()).then(|| d.get())).collect()
}

codes! {
    /// Why a realm is sent. Clients only tell a split and a removal from the rest.
    SnapOp(u32) {
        /// It has changed.
        Update = 0,
        /// It has a new snapshot.
        Create = 1,
        /// It has lost a snapshot.
        Destroy = 2,
        /// It is new, and takes inodes and realms from its parent.
        Split = 3,
    }
}

/// A realm has changed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MClientSnap {
    pub op: SnapOp,
    /// For a split: the realm that takes the inodes.
    pub split: Ino,
    /// The inodes that move into it.
    pub split_inos: Vec<Ino>,
    /// The realms that move below it.
    pub split_realms: Vec<Ino>,
    /// Its snap trace.
    pub trace: Bytes,
}

impl Encode for MClientSnap {
    fn encode(&self, e: &mut Encoder) {
        e.put(&self.op);
        e.put(&self.split);
        e.count(self.split_inos.len());
        e.count(self.split_realms.len());
        e.count(self.trace.len());
        self.split_inos.iter().chain(&self.split_realms).for_each(|ino| e.put(ino));
        e.raw(&self.trace);
    }
}

impl Decode for MClientSnap {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let op = d.get()?;
        let split = d.get()?;
        let inos = d.u32()?;
        let realms = d.u32()?;
        let trace = d.u32()?;
        let split_inos = repeat(d, inos)?;
        let split_realms = repeat(d, realms)?;
        Ok(MClientSnap { op, split, split_inos, split_realms, trace: d.take(trace as usize)? })
    }
}

payload!(MClientSnap = CLIENT_SNAP, "client_snap");
