//! [`Rados`]: objects in memory, for tests of a store and of what is built on it.
//!
//! It has the operations that a store uses, and keeps snapshots only when it is told to. Like an OSD, it
//! keeps the order of the requests on one object, and no other.

use crate::output::Output;
use crate::state::Store;
use bytes::Bytes;
use denc::{Decode, Encode, Features};
use messages::osd_op::OpReply;
use messages::{OpCode, OsdFlags, OsdOp};
use rados_core::op::Pairs;
use rados_core::{Answer, Ask, AskId, Object};
use rng::Rng;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;
use types::{Errno, PoolId, SnapId, Utime};

/// An object's contents.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredObject {
    pub data: Vec<u8>,
    pub xattrs: Pairs,
    /// Its omap's header.
    pub header: Bytes,
    pub omap: Pairs,
    /// Its last write.
    pub mtime: Utime,
    /// The last truncation that it has had.
    pub truncate_seq: u32,
}

/// Pool, namespace and name.
type Address = (PoolId, Bytes, Bytes);

/// The objects of all pools, and the requests that are not answered.
#[derive(Clone, Debug, Default)]
pub struct Rados {
    objects: BTreeMap<Address, StoredObject>,
    snapshots: BTreeMap<SnapId, BTreeMap<Address, StoredObject>>,
    pending: VecDeque<(AskId, Ask)>,
    /// Pools that refuse every request with this error.
    pub refusing: BTreeMap<PoolId, Errno>,
    /// Pools that answer nothing.
    pub stalled: BTreeSet<PoolId>,
    /// Requests that only read, so far.
    pub reads: u64,
    /// The others.
    pub writes: u64,
}

fn address(object: &Object) -> Address {
    (object.locator.pool, object.locator.nspace.clone(), object.name.clone())
}

fn encoded(value: &impl Encode) -> Bytes {
    denc::to_bytes(value, Features::ALL)
}

fn decoded<T: Decode>(op: &OsdOp) -> Result<T, Errno> {
    denc::from_bytes(&op.data).map_err(|_| Errno::EINVAL)
}

impl Rados {
    /// Without objects.
    pub fn new() -> Rados {
        Rados::default()
    }

    /// Takes a request, to be answered later.
    ///
    /// # Panics
    /// At a second write in flight to one object.
    pub fn submit(&mut self, id: AskId, request: Ask) {
        let is_write = |other: &Ask| other.object == request.object && other.flags.has(OsdFlags::WRITE);
        let overlaps = is_write(&request) && self.pending.iter().any(|(_, other)| is_write(other));
        assert!(!overlaps, "a resend could reorder two writes of {:?}", request.object.name);

        self.pending.push_back((id, request));
    }

    /// Carries out the oldest request.
    pub fn complete_next(&mut self) -> Option<(AskId, Answer)> {
        let (id, request) = self.pending.pop_front()?;
        Some((id, self.execute(request)))
    }

    /// Carries out the oldest request on some object.
    pub fn complete_one(&mut self, rng: &mut Rng) -> Option<(AskId, Answer)> {
        let objects = self.pending.iter().map(|(_, request)| &request.object);
        let mut served = objects.filter(|object| !self.stalled.contains(&object.locator.pool));
        let count = served.clone().count();
        let object = served.nth(rng.index(count.max(1)))?;
        let oldest = self.pending.iter().position(|(_, request)| request.object == *object)?;
        let (id, request) = self.pending.remove(oldest)?;
        Some((id, self.execute(request)))
    }

    /// The sender dies. Some of its requests are still carried out, and none is answered.
    pub fn crash(&mut self, rng: &mut Rng) {
        for _ in 0..rng.index(self.pending.len() + 1) {
            self.complete_one(rng);
        }
        self.pending.clear();
    }

    /// Runs a store until it asks for nothing more, without a tick. Returns its notices.
    pub fn settle(&mut self, store: &mut Store, now: Utime) -> Vec<Output> {
        let mut notices = Vec::new();

        // A step may call for one more, as when the store opens.
        let mut idle_steps = 0;
        while idle_steps < 2 {
            store.step(now);
            idle_steps += 1;
            while let Some(output) = store.poll() {
                idle_steps = 0;
                match output {
                    Output::Rados(id, request) => self.submit(id, request),
                    notice => notices.push(notice),
                }
            }

            while let Some((id, answer)) = self.complete_next() {
                idle_steps = 0;
                store.answer(id, answer);
            }
        }

        notices
    }

    /// Keeps all objects as they are now, for reads at this snapshot.
    pub fn keep_snapshot(&mut self, snap: SnapId) {
        self.snapshots.insert(snap, self.objects.clone());
    }

    /// An object in a pool's default namespace.
    pub fn object(&self, pool: PoolId, name: &str) -> Option<&StoredObject> {
        self.objects.get(&address(&Object::new(pool, name.to_owned())))
    }

    /// The same, to damage it.
    pub fn object_mut(&mut self, pool: PoolId, name: &str) -> Option<&mut StoredObject> {
        self.objects.get_mut(&address(&Object::new(pool, name.to_owned())))
    }

    /// The names of a pool's objects in all namespaces.
    pub fn names(&self, pool: PoolId) -> Vec<String> {
        let names = self.objects.keys().filter(|address| address.0 == pool);
        names.map(|address| String::from_utf8_lossy(&address.2).into_owned()).collect()
    }

    /// Carries out a request at once. A write that fails may have changed the object.
    pub fn execute(&mut self, request: Ask) -> Answer {
        let address = address(&request.object);
        let writes = request.flags.has(OsdFlags::WRITE);
        *(if writes { &mut self.writes } else { &mut self.reads }) += 1;
        if let Some(errno) = self.refusing.get(&address.0) {
            return Answer { result: errno.negated(), ..Answer::default() };
        }

        let objects = self.snapshots.get_mut(&request.snap).unwrap_or(&mut self.objects);
        let mut object = objects.remove(&address);
        let replies = request.ops.into_iter().map(|op| {
            let data =
                if writes { write(&mut object, &op).map(|()| Bytes::new()) } else { read(&object, &op) }?;
            Ok(OpReply { op: op.with_data(data), rval: 0 })
        });

        let answer = match replies.collect::<Result<_, Errno>>() {
            Ok(ops) => Answer { ops, ..Answer::default() },
            Err(errno) => Answer { result: errno.negated(), ..Answer::default() },
        };
        if let Some(mut object) = object {
            object.mtime = request.mtime.unwrap_or(object.mtime);
            objects.insert(address, object);
        }

        answer
    }
}

fn read(object: &Option<StoredObject>, op: &OsdOp) -> Result<Bytes, Errno> {
    let object = object.as_ref().ok_or(Errno::ENOENT)?;
    Ok(match op.code {
        OpCode::STAT => encoded(&(object.data.len() as u64, object.mtime)),
        OpCode::READ => {
            let rest = object.data.get(op.extent().offset as usize..).unwrap_or_default();
            let len = Some(op.extent().length as usize).filter(|len| *len > 0).unwrap_or(usize::MAX);
            Bytes::copy_from_slice(&rest[..len.min(rest.len())])
        }
        OpCode::GETXATTR => {
            op.xattr_parts().and_then(|(name, _)| object.xattrs.get(&name)).ok_or(Errno::ENODATA)?.clone()
        }
        OpCode::OMAP_GET_HEADER => object.header.clone(),
        OpCode::OMAP_GET_VALS => {
            let (after, max): (Bytes, u64) = decoded(op)?;
            let mut rest = object.omap.range((Bound::Excluded(after), Bound::Unbounded));
            let page: BTreeMap<_, _> = rest.by_ref().take(max as usize).collect();
            encoded(&(page, rest.next().is_some()))
        }
        OpCode::OMAP_GET_VALS_BY_KEYS => {
            let keys: BTreeSet<Bytes> = decoded(op)?;
            encoded(&keys.iter().filter_map(|key| object.omap.get_key_value(key)).collect::<BTreeMap<_, _>>())
        }
        _ => return Err(Errno::EOPNOTSUPP),
    })
}

fn write(slot: &mut Option<StoredObject>, op: &OsdOp) -> Result<(), Errno> {
    match op.code {
        OpCode::DELETE => return slot.take().map(|_| ()).ok_or(Errno::ENOENT),
        OpCode::TRUNCATE | OpCode::TRIMTRUNC if slot.is_none() => return Ok(()),
        OpCode::OMAP_CLEAR | OpCode::OMAP_RM_KEYS if slot.is_none() => return Err(Errno::ENOENT),
        _ => {}
    }

    let object = slot.get_or_insert_default();
    match op.code {
        OpCode::CREATE => {}
        OpCode::WRITE => {
            let start = op.extent().offset as usize;
            let end = op.extent().offset as usize + op.data.len();
            object.data.resize(end.max(object.data.len()), 0);
            object.data[start..end].copy_from_slice(&op.data);
        }
        OpCode::WRITEFULL => object.data = op.data.to_vec(),
        OpCode::TRUNCATE => object.data.resize(op.extent().offset as usize, 0),
        OpCode::TRIMTRUNC if op.extent().truncate_seq <= object.truncate_seq => {}
        OpCode::TRIMTRUNC => {
            object.truncate_seq = op.extent().truncate_seq;
            object.data.resize(op.extent().truncate_size as usize, 0);
        }
        OpCode::SETXATTR => object.xattrs.extend(op.xattr_parts()),
        OpCode::OMAP_SET_HEADER => object.header = op.data.clone(),
        OpCode::OMAP_SET_VALS => object.omap.extend(decoded::<Pairs>(op)?),
        OpCode::OMAP_RM_KEYS => {
            decoded::<BTreeSet<Bytes>>(op)?.iter().for_each(|key| _ = object.omap.remove(key))
        }
        OpCode::OMAP_CLEAR => (object.header, object.omap) = Default::default(),
        _ => return Err(Errno::EOPNOTSUPP),
    }

    Ok(())
}
