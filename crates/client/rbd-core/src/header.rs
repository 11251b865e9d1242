//! [`Header`]: an image's description, read by two or three requests.

use crate::layout::Layout;
use crate::migration::spec::Spec;
use crate::names;
use bytes::Bytes;
use denc::{Decode, Decoder, Encoder, Features};
use rados_core::op::{self, Cmp};
use rados_core::pool::key_set;
use rados_core::{Answer, Op, Pool, Rados, lock};
use std::collections::BTreeMap;
use types::lock::LockInfo;
use types::rbd::{Parent, SnapInfo, SnapNamespace, feature, snap_ns};
use types::{Errno, PoolId, SnapContext, SnapId, Utime};

/// Name of the lock that the one writer of an image has.
pub const LOCK: &str = "rbd_lock";
/// Name of the shared lock that lists the writers of an image without the feature `exclusive-lock`.
pub(crate) const WRITERS: &str = "loligo_writers";
/// Snapshots that one request describes.
const SNAPS_AT_ONCE: usize = 32;

/// The input of a class call.
pub fn input(f: impl FnOnce(&mut Encoder)) -> Bytes {
    let mut e = Encoder::new(Features::ALL);
    f(&mut e);
    e.finish()
}

/// Calls of class `rbd`, as part of an [`Op`].
pub trait Rbd {
    /// Adds one, with its input.
    #[must_use]
    fn rbd(self, method: &str, args: impl FnOnce(&mut Encoder)) -> Self;
}

impl Rbd for Op {
    fn rbd(self, method: &str, args: impl FnOnce(&mut Encoder)) -> Op {
        self.call("rbd", method, &input(args))
    }
}

/// A snapshot of an image.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Snap {
    /// Name, size, time, kind.
    pub info: SnapInfo,
    /// Bytes that it shares with the image's parent.
    pub overlap: Option<u64>,
    /// `types::rbd::flag`.
    pub flags: u64,
    /// `types::rbd::protection`.
    pub protection: u8,
}

/// A group that an image is in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupRef {
    /// The pool that holds the group.
    pub pool: i64,
    /// The group's id in that pool.
    pub id: String,
}

/// An image's description, as read from its header object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    /// Present size in bytes.
    pub size: u64,
    /// Where its bytes are.
    pub layout: Layout,
    /// `types::rbd::feature`.
    pub features: u64,
    /// Those that whoever writes must know.
    pub incompatible: u64,
    /// `types::rbd::op_feature`.
    pub op_features: u64,
    /// `types::rbd::flag`.
    pub flags: u64,
    /// Names of data objects begin so.
    pub prefix: String,
    /// Pool of the data objects, when that is another one.
    pub data_pool: Option<PoolId>,
    /// The newest snapshot id that the image has seen.
    pub snap_seq: SnapId,
    /// The image's snapshots, by id.
    pub snaps: BTreeMap<SnapId, Snap>,
    /// The snapshot that it is a clone of, with the bytes that it still shares.
    pub parent: Option<Parent>,
    /// The group that the image is a member of, if any.
    pub group: Option<GroupRef>,
    /// Its record of a migration, as source or as target.
    pub migration: Option<Spec>,
    /// Holders of the lock.
    pub lock: LockInfo,
    /// The clients that write it without the exclusive lock.
    pub(crate) writers: LockInfo,
    /// When it was made.
    pub created: Utime,
    /// When it was read last, roughly.
    pub accessed: Utime,
    /// When it was written last, roughly.
    pub modified: Utime,
}

fn decoded<T>(
    answer: &Answer,
    at: usize,
    f: impl FnOnce(&mut Decoder<'_>) -> Result<T, denc::DencError>,
) -> Result<T, Errno> {
    f(&mut Decoder::new(&answer.output(at))).map_err(|_| Errno::EIO)
}

fn get<T: Decode>(answer: &Answer, at: usize) -> Result<T, Errno> {
    answer.decoded(at)
}

impl Header {
    /// Reads an image's header.
    pub async fn load<R: Rados>(pool: &Pool<R>, id: &str, read_only: bool) -> Result<Header, Errno> {
        let mut failed = None;
        loop {
            let (header, snap_ids) = Header::load_without_snaps(pool, id, read_only).await?;
            match load_snaps(pool, &names::header(id), &snap_ids).await {
                // One was removed between the two reads, unless the list has not changed.
                Err(Errno::ENOENT) if failed.as_ref() != Some(&snap_ids) => failed = Some(snap_ids),
                snaps => return Ok(Header { snaps: snaps?, ..header }),
            }
        }
    }

    async fn load_without_snaps<R: Rados>(
        pool: &Pool<R>,
        id: &str,
        read_only: bool,
    ) -> Result<(Header, Vec<SnapId>), Errno> {
        let oid = names::header(id);
        let head = |e: &mut Encoder| e.put(&SnapId::HEAD);
        let op = Op::read()
            .rbd("get_size", head)
            .rbd("get_features", |e| {
                head(e);
                e.bool(read_only);
            })
            .rbd("get_object_prefix", |_| {})
            .rbd("get_flags", head)
            .rbd("get_snapcontext", |_| {})
            .rbd("get_data_pool", |_| {})
            .rbd("parent_get", |_| {})
            .rbd("parent_overlap_get", head)
            .lock_info(LOCK)
            .rbd("get_create_timestamp", |_| {})
            .rbd("get_access_timestamp", |_| {})
            .rbd("get_modify_timestamp", |_| {})
            .rbd("op_features_get", |_| {})
            .rbd("image_group_get", |_| {})
            .lock_info(WRITERS);

        let a = pool.operate(oid.clone(), op).await?;
        let (order, size) = decoded(&a, 0, |d| Ok((d.u8()?, d.u64()?)))?;
        let (features, incompatible) = decoded(&a, 1, |d| Ok((d.u64()?, d.u64()?)))?;
        let (snap_seq, snap_ids): (SnapId, Vec<SnapId>) = decoded(&a, 4, |d| Ok((d.get()?, d.get()?)))?;
        let data_pool: i64 = get(&a, 5)?;
        let mut parent = decoded(&a, 6, Parent::decode_spec)?;
        parent.head_overlap = get(&a, 7)?;

        let group = decoded(&a, 13, |d| {
            let (_, mut d) = d.open("GroupSpec", 1)?;
            Ok(GroupRef { pool: d.i64()?, id: d.string()? })
        })?;

        let mut stripe = (0, 0);
        if features & feature::STRIPINGV2 != 0 {
            let op = Op::read().rbd("get_stripe_unit_count", |_| {});
            stripe = decoded(&pool.operate(oid, op).await?, 0, |d| Ok((d.u64()?, d.u64()?)))?;
        }

        let migration = if features & feature::MIGRATING != 0 { Spec::load(pool, id).await? } else { None };
        let header = Header {
            migration,
            size,
            layout: Layout::new(order, stripe.0, stripe.1)?,
            features,
            incompatible,
            op_features: get(&a, 12)?,
            flags: get(&a, 3)?,
            prefix: get(&a, 2)?,
            data_pool: (data_pool >= 0).then_some(PoolId(data_pool)),
            snap_seq,
            snaps: BTreeMap::new(),
            parent: parent.exists().then_some(parent),
            group: (group.pool >= 0).then_some(group),
            lock: lock::info(&a.output(8))?,
            writers: lock::info(&a.output(14))?,
            created: get(&a, 9)?,
            accessed: get(&a, 10)?,
            modified: get(&a, 11)?,
        };
        Ok((header, snap_ids))
    }

    /// True when the image has all these features.
    pub fn has(&self, bits: u64) -> bool {
        self.features & bits == bits
    }

    /// The snapshots that writes to its objects respect.
    pub fn snapc(&self) -> SnapContext {
        SnapContext { seq: self.snap_seq, snaps: self.snaps.keys().rev().copied().collect() }
    }

    /// Size of the image, or of a snapshot. ENOENT without the snapshot.
    pub fn size_at(&self, snap: SnapId) -> Result<u64, Errno> {
        if snap == SnapId::HEAD { Ok(self.size) } else { self.snap(snap).map(|s| s.info.image_size) }
    }

    /// Bytes that the image, or a snapshot, shares with the parent.
    pub fn overlap_at(&self, snap: SnapId) -> u64 {
        let Some(parent) = &self.parent else { return 0 };
        let overlap = if snap == SnapId::HEAD {
            parent.head_overlap
        } else {
            self.snaps.get(&snap).and_then(|s| s.overlap)
        };
        overlap.unwrap_or(0)
    }

    /// Flags of the image or a snapshot.
    pub fn flags_at(&self, snap: SnapId) -> u64 {
        if snap == SnapId::HEAD { self.flags } else { self.snaps.get(&snap).map_or(0, |s| s.flags) }
    }

    /// A snapshot; ENOENT without it.
    pub fn snap(&self, id: SnapId) -> Result<&Snap, Errno> {
        self.snaps.get(&id).ok_or(Errno::ENOENT)
    }

    /// A snapshot by its name.
    pub fn snap_named(&self, name: &str, namespace: &SnapNamespace) -> Result<&Snap, Errno> {
        // A mirror snapshot's fields change, and its name is unique.
        let is_same =
            |own: &SnapNamespace| own == namespace || [own.kind, namespace.kind] == [snap_ns::MIRROR; 2];
        let is_it = |s: &&Snap| s.info.name == name && is_same(&s.info.namespace);
        self.snaps.values().find(is_it).ok_or(Errno::ENOENT)
    }

    /// A user's snapshot by its name.
    pub fn user_snap(&self, name: &str) -> Result<&Snap, Errno> {
        let is_it = |s: &&Snap| s.info.name == name && s.info.namespace.kind == snap_ns::USER;
        self.snaps.values().find(is_it).ok_or(Errno::ENOENT)
    }
}

async fn load_snaps<R: Rados>(
    pool: &Pool<R>,
    oid: &str,
    ids: &[SnapId],
) -> Result<BTreeMap<SnapId, Snap>, Errno> {
    let mut snaps = BTreeMap::new();
    for ids in ids.chunks(SNAPS_AT_ONCE) {
        let mut op = Op::read();
        for id in ids {
            for method in ["snapshot_get", "parent_overlap_get", "get_flags", "get_protection_status"] {
                op = op.rbd(method, |e| e.put(id));
            }
        }

        let a = pool.operate(oid.to_owned(), op).await?;
        for (i, id) in ids.iter().enumerate() {
            let snap = Snap {
                info: get(&a, 4 * i)?,
                overlap: get(&a, 4 * i + 1)?,
                flags: get(&a, 4 * i + 2)?,
                protection: get(&a, 4 * i + 3)?,
            };
            snaps.insert(*id, snap);
        }
    }

    Ok(snaps)
}

/// Changes a header according to the value of one key, if that is still the same then. Nothing happens
/// without the key.
pub(crate) async fn update_key<R: Rados>(
    pool: &Pool<R>,
    id: &str,
    key: &str,
    change: impl Fn(&Bytes) -> Result<Option<Op>, Errno>,
) -> Result<(), Errno> {
    loop {
        let found = pool.operate(names::header(id), Op::read().omap_get_by_keys(&key_set([key]))).await?;
        let Some((_, stored)) = op::pairs(&found.output(0))?.into_iter().next() else { return Ok(()) };
        let Some(op) = change(&stored)? else { return Ok(()) };
        let same = Op::write().cmp_omap(key.as_bytes(), Cmp::Eq, &stored);
        match pool.operate(names::header(id), Op { ops: [same.ops, op.ops].concat(), ..op }).await {
            Err(Errno::ECANCELED) => {}
            done => return done.map(drop),
        }
    }
}

/// Changes a clone's record of its parent. The method `parent_attach` would set both the parent and the
/// overlap, and cannot keep an overlap of 0.
pub(crate) async fn update_parent<R: Rados>(
    pool: &Pool<R>,
    id: &str,
    change: impl Fn(Parent) -> Option<Parent>,
) -> Result<(), Errno> {
    let rewrite = |stored: &Bytes| {
        let Some(parent) = change(denc::from_bytes(stored).map_err(|_| Errno::EIO)?) else { return Ok(None) };
        let pair = (Bytes::from_static(b"parent"), denc::to_bytes(&parent, Features::ALL));
        Ok(Some(Op::write().omap_set(&[pair].into())))
    };
    update_key(pool, id, "parent", rewrite).await
}
