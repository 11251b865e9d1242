//! [`Pool`]: what can be done with a pool's objects, over any [`Rados`].

use crate::access::{Rados, Watched};
use crate::op::{self, Listed, ObjectClone, Op, Pairs, Watcher};
use crate::{Answer, Ask, AskId, Object, monitors};
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encoder, Features};
use messages::mon::pool_op;
use messages::ops::{Watch as WatchArgs, watch_op};
use messages::{OpCode, OsdFlags, OsdOp};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::{Errno, HObject, ObjectLocator, PgId, PoolId, SnapContext, SnapId, Utime};

/// Objects of all namespaces, for listings.
pub const ALL_NAMESPACES: &[u8] = b"\x01";
/// Pairs that one request for a whole omap asks for.
const PAIRS_MAX: u64 = 1024;

/// A pool, and how its objects are asked. Cloning it is cheap; the fields may be changed between requests.
#[derive(Clone, Debug)]
pub struct Pool<R> {
    /// The way to the cluster.
    pub rados: R,
    /// The pool's id in the OSDMap.
    pub id: PoolId,
    /// Namespace of the objects; empty for the default one.
    pub nspace: Bytes,
    /// The key that places objects instead of their names; empty for none.
    pub key: Bytes,
    /// Snapshot that is read.
    pub snap: SnapId,
    /// Snapshots that writes respect.
    pub snapc: SnapContext,
    /// Flags of each request.
    pub flags: OsdFlags,
    /// Requests without an answer for so long fail with ETIMEDOUT. `None` leaves it to the client.
    pub timeout: Option<Duration>,
}

/// A position in a listing of objects.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Cursor(pub HObject);

impl Cursor {
    /// Where the objects of a PG begin. They end where others follow.
    pub fn of_pg(pg: PgId) -> Cursor {
        Cursor(HObject { hash: pg.seed, pool: pg.pool, ..HObject::MIN })
    }

    /// Where a listing begins.
    pub const BEGIN: Cursor = Cursor(HObject::MIN);
    /// Where it ends.
    pub const END: Cursor = Cursor(HObject::MAX);

    /// True when nothing follows.
    pub fn is_end(&self) -> bool {
        self.0.max
    }
}

/// Who replied to a notify: global id and cookie of the watch.
pub type Replier = (u64, u64);

/// What came back from a notify.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Replies {
    /// The payload of each watcher that replied.
    pub replies: BTreeMap<Replier, Bytes>,
    /// Watchers that did not reply in time.
    pub missing: Vec<Replier>,
}

impl Decode for Replies {
    const MIN_SIZE: usize = 8;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        Ok(Replies { replies: d.get()?, missing: d.get()? })
    }
}

impl<R: Rados> Pool<R> {
    /// A pool by its id.
    pub fn new(rados: R, id: PoolId) -> Pool<R> {
        Pool {
            rados,
            id,
            nspace: Bytes::new(),
            key: Bytes::new(),
            snap: SnapId::HEAD,
            snapc: SnapContext::default(),
            flags: OsdFlags::default(),
            timeout: None,
        }
    }

    /// A pool by its name. ENOENT when the newest map has none.
    pub async fn open(rados: R, name: &str) -> Result<Pool<R>, Errno> {
        let id = match rados.map().pool_by_name(name) {
            Some(id) => id,
            None => {
                monitors::in_time(&rados, rados.await_map(None)).await?;
                rados.map().pool_by_name(name).ok_or(Errno::ENOENT)?
            }
        };
        Ok(Pool::new(rados, id))
    }

    /// The same pool with another namespace.
    pub fn in_namespace(&self, nspace: impl Into<Bytes>) -> Pool<R> {
        Pool { nspace: nspace.into(), ..self.clone() }
    }

    /// The same pool through another client handle.
    pub fn over<S>(&self, rados: S) -> Pool<S> {
        let Pool { id, snap, flags, timeout, .. } = *self;
        let nspace = self.nspace.clone();
        let key = self.key.clone();
        let snapc = self.snapc.clone();
        Pool { rados, id, nspace, key, snap, snapc, flags, timeout }
    }

    /// The same objects in a snapshot.
    pub fn at(&self, snap: SnapId) -> Pool<R> {
        Pool { snap, ..self.clone() }
    }

    /// An object's address.
    pub fn object(&self, name: impl Into<Bytes>) -> Object {
        let locator = ObjectLocator { key: self.key.clone(), nspace: self.nspace.clone(), ..self.locator() };
        Object { locator, name: name.into() }
    }

    fn locator(&self) -> ObjectLocator {
        ObjectLocator::pool(self.id)
    }

    /// The request that an operation on an object is.
    pub fn request(&self, name: impl Into<Bytes>, op: Op) -> Ask {
        let writes = op.flags.has(OsdFlags::WRITE);
        let mut request = Ask::new(self.object(name), op.flags | self.flags, op.ops);
        (request.mtime, request.timeout) = (op.mtime, self.timeout);

        if writes {
            request.snapc.clone_from(&self.snapc);
        } else {
            request.snap = self.snap;
        }

        request
    }

    /// Carries out an operation on an object. EROFS for a write while a snapshot is read.
    pub async fn operate(&self, name: impl Into<Bytes>, op: Op) -> Result<Answer, Errno> {
        if self.snap != SnapId::HEAD && op.flags.has(OsdFlags::WRITE) {
            return Err(Errno::EROFS);
        }
        self.rados.ask(self.request(name, op)).await.checked()
    }

    /// The same, for the output of its first part.
    async fn output(&self, name: impl Into<Bytes>, op: Op) -> Result<Bytes, Errno> {
        Ok(self.operate(name, op).await?.output(0))
    }

    async fn change(&self, name: impl Into<Bytes>, op: Op) -> Result<(), Errno> {
        self.operate(name, op).await.map(drop)
    }

    // ---- data ---------------------------------------------------------------------------------------------

    /// Bytes of an object: fewer than asked for where it ends, all of them for length 0.
    pub async fn read(&self, name: impl Into<Bytes>, offset: u64, length: u64) -> Result<Bytes, Errno> {
        self.output(name, Op::read().read_at(offset, length)).await
    }

    /// Writes bytes at an offset. The object is made when it is not there.
    pub async fn write(&self, name: impl Into<Bytes>, offset: u64, bytes: Bytes) -> Result<(), Errno> {
        self.change(name, Op::write().write_at(offset, bytes)).await
    }

    /// Replaces an object's bytes.
    pub async fn write_full(&self, name: impl Into<Bytes>, bytes: Bytes) -> Result<(), Errno> {
        self.change(name, Op::write().write_full(bytes)).await
    }

    /// Writes bytes behind the end.
    pub async fn append(&self, name: impl Into<Bytes>, bytes: Bytes) -> Result<(), Errno> {
        self.change(name, Op::write().append(bytes)).await
    }

    /// Changes the size.
    pub async fn truncate(&self, name: impl Into<Bytes>, size: u64) -> Result<(), Errno> {
        self.change(name, Op::write().truncate(size)).await
    }

    /// Size and modification time; ENOENT without the object.
    pub async fn stat(&self, name: impl Into<Bytes>) -> Result<(u64, Utime), Errno> {
        op::stat(&self.output(name, Op::read().stat()).await?)
    }

    /// Removes an object; ENOENT when it is not there.
    pub async fn remove(&self, name: impl Into<Bytes>) -> Result<(), Errno> {
        self.change(name, Op::write().remove()).await
    }

    // ---- xattrs, omap, classes ----------------------------------------------------------------------------

    /// An xattr's value; ENODATA without it.
    pub async fn get_xattr(&self, name: impl Into<Bytes>, xattr: &[u8]) -> Result<Bytes, Errno> {
        self.output(name, Op::read().get_xattr(xattr)).await
    }

    /// All xattrs.
    pub async fn get_xattrs(&self, name: impl Into<Bytes>) -> Result<Pairs, Errno> {
        op::pairs(&self.output(name, Op::read().get_xattrs()).await?)
    }

    /// Sets an xattr.
    pub async fn set_xattr(&self, name: impl Into<Bytes>, xattr: &[u8], value: &[u8]) -> Result<(), Errno> {
        self.change(name, Op::write().set_xattr(xattr, value)).await
    }

    /// Removes an xattr.
    pub async fn remove_xattr(&self, name: impl Into<Bytes>, xattr: &[u8]) -> Result<(), Errno> {
        self.change(name, Op::write().remove_xattr(xattr)).await
    }

    /// All pairs of an object's omap whose key begins with `prefix`, by as many requests as it takes.
    pub async fn omap(&self, name: impl Into<Bytes>, prefix: &[u8]) -> Result<Pairs, Errno> {
        let name = name.into();
        let mut all = Pairs::new();
        let mut after = Bytes::new();
        loop {
            let op = Op::read().omap_get(&after, prefix, PAIRS_MAX);
            let (page, more) = op::omap_pairs(&self.output(name.clone(), op).await?)?;
            let last = page.last_key_value().map(|(k, _)| k.clone());
            all.extend(page);
            match last {
                Some(last) if more && last > after => after = last,
                _ => return Ok(all),
            }
        }
    }

    /// Calls a method that only reads.
    pub async fn call(
        &self,
        name: impl Into<Bytes>,
        class: &str,
        method: &str,
        input: &[u8],
    ) -> Result<Bytes, Errno> {
        self.output(name, Op::read().call(class, method, input)).await
    }

    /// Calls a method that changes the object.
    pub async fn call_write(
        &self,
        name: impl Into<Bytes>,
        class: &str,
        method: &str,
        input: &[u8],
    ) -> Result<(), Errno> {
        self.change(name, Op::write().call(class, method, input)).await
    }

    // ---- listings -----------------------------------------------------------------------------------------

    /// The next objects of the namespace ([`ALL_NAMESPACES`] for all), at most `max`. None does not mean the
    /// end: [`Cursor::is_end`] does.
    pub async fn list(&self, cursor: &mut Cursor, max: u64) -> Result<Vec<Listed>, Errno> {
        let mut op = OsdOp::new(OpCode::PGNLS);
        op.set_pgls(max, 0);
        let mut e = Encoder::new(Features::ALL);
        e.put(&cursor.0);

        let mut object = Object::pg(self.id, cursor.0.hash);
        object.locator.nspace.clone_from(&self.nspace);
        let flags = OsdFlags::READ | OsdFlags::IGNORE_OVERLAY | self.flags;
        let mut request = Ask::new(object, flags, vec![op.with_data(e.finish())]);
        (request.snap, request.timeout) = (self.snap, self.timeout);
        let answer = self.rados.ask(request).await.checked()?;
        let (next, listed) = op::listing(&answer.output(0))?;

        // One that does not move on would be asked for ever.
        if next < cursor.0 || (next == cursor.0 && listed.is_empty() && !next.max) {
            return Err(Errno::EIO);
        }

        cursor.0 = next;
        Ok(listed)
    }

    /// All objects of the namespace.
    pub async fn list_all(&self) -> Result<Vec<Listed>, Errno> {
        let mut cursor = Cursor::BEGIN;
        let mut all = Vec::new();
        while !cursor.is_end() {
            all.append(&mut self.list(&mut cursor, PAIRS_MAX).await?);
        }
        Ok(all)
    }

    /// The object's clones, oldest first, and the newest snapshot that it knows.
    pub async fn clones(&self, name: impl Into<Bytes>) -> Result<(Vec<ObjectClone>, SnapId), Errno> {
        op::clones(&self.at(SnapId::SNAPDIR).output(name, Op::read().list_snaps()).await?)
    }

    // ---- watch and notify ---------------------------------------------------------------------------------

    /// Everyone who watches an object.
    pub async fn watchers(&self, name: impl Into<Bytes>) -> Result<Vec<Watcher>, Errno> {
        op::watchers(&self.output(name, Op::read().list_watchers()).await?)
    }

    /// Watches an object. It must be there.
    pub async fn watch(&self, name: impl Into<Bytes>, timeout: Duration) -> Result<Watched, Errno> {
        self.rados.watch(self.object(name), timeout).await
    }

    /// Ends a watch.
    pub async fn unwatch(&self, name: impl Into<Bytes>, watch: AskId) -> Result<(), Errno> {
        self.rados.forget(watch);
        let mut op = OsdOp::new(OpCode::WATCH);
        op.set_watch(WatchArgs { cookie: watch.0, op: watch_op::UNWATCH, ..WatchArgs::default() });
        self.change(name, Op::write().with(op).with_flags(OsdFlags::FULL_TRY)).await
    }

    /// Replies to a notify.
    pub async fn notify_ack(
        &self,
        name: impl Into<Bytes>,
        notify: u64,
        watch: AskId,
        reply: &[u8],
    ) -> Result<(), Errno> {
        let mut e = Encoder::new(Features::ALL);
        e.u64(notify);
        e.u64(watch.0);
        e.blob(reply);
        self.change(name, Op::read().with(OsdOp::new(OpCode::NOTIFY_ACK).with_data(e.finish()))).await
    }

    /// Tells everyone who watches an object. ETIMEDOUT when some did not reply in time; the replies of the
    /// others are there nevertheless.
    pub async fn notify(
        &self,
        name: impl Into<Bytes>,
        payload: Bytes,
        timeout: Duration,
    ) -> (Result<(), Errno>, Replies) {
        let answer = self.rados.notify(self.object(name), payload, timeout).await;
        let replies = answer.decoded(0).unwrap_or_default();
        (answer.checked().map(drop), replies)
    }

    // ---- snapshots ----------------------------------------------------------------------------------------

    /// A new snapshot id that the caller manages itself, by [`Pool::snapc`].
    pub async fn create_snap_id(&self) -> Result<SnapId, Errno> {
        let data = self.pool_op(pool_op::CREATE_UNMANAGED_SNAP, "", SnapId(0)).await?;
        denc::from_bytes(&data).map(SnapId).map_err(|_| Errno::EIO)
    }

    /// Gives an id back: the OSDs drop what only it needs.
    pub async fn remove_snap_id(&self, snap: SnapId) -> Result<(), Errno> {
        self.pool_op(pool_op::DELETE_UNMANAGED_SNAP, "", snap).await.map(drop)
    }

    /// Takes a snapshot of the whole pool. EEXIST when it has one of this name.
    pub async fn create_snap(&self, name: &str) -> Result<(), Errno> {
        // (The monitors take a repeated request for done.)
        if self.snap_named(name).is_ok() {
            return Err(Errno::EEXIST);
        }
        self.pool_op(pool_op::CREATE_SNAP, name, SnapId(0)).await.map(drop)
    }

    /// Removes a snapshot of the whole pool. ENOENT when there is none of this name.
    pub async fn remove_snap(&self, name: &str) -> Result<(), Errno> {
        self.snap_named(name)?;
        self.pool_op(pool_op::DELETE_SNAP, name, SnapId(0)).await.map(drop)
    }

    /// The id of a snapshot of the whole pool. ENOENT when there is none of this name.
    pub fn snap_named(&self, name: &str) -> Result<SnapId, Errno> {
        let map = self.rados.map();
        let mut snaps = map.pool(self.id).into_iter().flat_map(|p| p.snaps.values());
        snaps.find(|s| s.name == name).map(|s| s.snap).ok_or(Errno::ENOENT)
    }

    async fn pool_op(&self, op: u32, name: &str, snap: SnapId) -> Result<Bytes, Errno> {
        monitors::pool_op(&self.rados, self.id, op, name, snap).await
    }
}

/// Names of keys as the requests take them.
pub fn key_set<K: AsRef<[u8]>>(keys: impl IntoIterator<Item = K>) -> BTreeSet<Bytes> {
    keys.into_iter().map(|k| Bytes::copy_from_slice(k.as_ref())).collect()
}
