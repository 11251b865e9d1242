//! [`Store`]: one gateway's access to the buckets. Its methods are in the files of their subjects.

use crate::error::{Error, Result};
use crate::io::{Io, Pending, request};
use crate::notify::{Notifier, Origin};
use crate::planted::Bug;
use crate::quota::Count;
use crate::records::{Bucket, Config, FORMAT, LEVEL_4_FORMAT, User};
use crate::registry::{Registry, key};
use bytes::Bytes;
use rados_core::{Object, Op};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;
use std::rc::Rc;
use std::time::Duration;
use types::{PoolId, Utime};

/// Sizes, and times in seconds. Only tests change them.
#[derive(Clone, Debug)]
pub struct Tuning {
    /// An object of at most so many bytes lies in its index entry.
    pub inline_bytes: usize,
    /// Of a blob's chunk.
    pub chunk_bytes: usize,
    /// A shard with more rows is split.
    pub shard_rows: u64,
    /// So is one with more bytes.
    pub shard_bytes: u64,
    /// Rows of one read in the background.
    pub page_rows: u32,
    /// An upload that is silent for so long is given up.
    pub lease: u64,
    /// Garbage stays for so long, so that reads can end or pin their version.
    pub grace: u64,
    /// A download may stand still for so long, as under radosgw's `rgw_gc_obj_min_wait`.
    pub pin: u64,
    /// A request that makes a shard counts for so long. The OSDs' clocks may differ by as much. A collector
    /// waits for a chunk for so long.
    pub fence: u64,
    /// Between two sweeps.
    pub sweep: u64,
    /// Between two passes of the lifecycle rules.
    pub lifecycle: u64,
    /// A segment of a topic's queue is full with so many messages. That is half of a large omap.
    pub segment_messages: u64,
    /// Or with so many bytes.
    pub segment_bytes: u64,
    /// The most segments of a queue, from storage level 6 on.
    pub queue_segments: u32,
    /// Without the feature `planted` it has no effect.
    pub bug: Option<Bug>,
}

impl Default for Tuning {
    fn default() -> Tuning {
        Tuning {
            inline_bytes: 16 << 10,
            chunk_bytes: 4 << 20,
            shard_rows: 32_768,
            shard_bytes: 32 << 20,
            page_rows: 1000,
            lease: 900,
            grace: 30,
            pin: 7200,
            fence: 30,
            sweep: 300,
            lifecycle: 3600,
            segment_messages: 100_000,
            segment_bytes: 32 << 20,
            queue_segments: 100,
            bug: None,
        }
    }
}

/// What the registry's OSD has last said about the time.
#[derive(Clone, Copy)]
pub(crate) struct ClockReading {
    /// By this gateway's clock.
    pub asked: Utime,
    pub seconds: u64,
}

/// What a bucket or a user has stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Versions and delete markers.
    pub objects: u64,
    /// Their bytes, and those of uploads.
    pub bytes: u64,
    /// All rows of the index: names, metadata, ACLs, tags, markers, uploads, and the data of small objects.
    pub index_bytes: u64,
    /// Shards of the index.
    pub shards: u64,
}

/// One gateway's access to the buckets. Clones share their caches.
#[derive(Clone)]
pub struct Store {
    state: Rc<State>,
    /// Whom the events of this clone's changes name. `None` is the operator.
    pub(crate) origin: Option<Rc<Origin>>,
}

type NameRange = (Bytes, Bytes);

/// What the clones of a [`Store`] share.
pub struct State {
    /// The host.
    pub io: Rc<dyn Io>,
    /// Users and buckets.
    pub registry: Rc<Registry>,
    /// Sizes and times.
    pub tuning: Tuning,
    pub(crate) pool: PoolId,
    pub(crate) notifier: Notifier,
    pub(crate) clock_reading: Cell<Option<ClockReading>>,
    /// Shards by bucket and a name at which they have begun. Only hints.
    pub(crate) routes: RefCell<BTreeMap<(u64, Bytes), u64>>,
    /// By bucket and shard, the newest RADOS version that an answer has shown. See [`crate::removals`].
    pub(crate) shard_versions: RefCell<BTreeMap<(u64, u64), u64>>,
    /// Buckets and shards that this gateway is splitting.
    pub(crate) splitting: RefCell<BTreeSet<(u64, u64)>>,
    /// The first and last name with our garbage, by the second when it is due, bucket and shard.
    pub(crate) garbage: RefCell<BTreeMap<(u64, u64, u64), NameRange>>,
    /// For quotas: by the key of a bucket or user.
    pub(crate) counted: RefCell<BTreeMap<String, Count>>,
    /// By the same keys, the bytes that unfinished requests have written.
    pub(crate) reserved: RefCell<BTreeMap<String, u64>>,
    /// Chunks on their way to or from OSDs.
    pub(crate) chunks_in_flight: Rc<Cell<usize>>,
}

impl Deref for Store {
    type Target = State;

    fn deref(&self) -> &State {
        &self.state
    }
}

/// Beyond so many chunks in flight, each transfer has only one.
const CHUNKS_SHARED: usize = 16;
/// Otherwise it has so many.
const WINDOW: usize = 3;

impl Store {
    /// The store whose registry and indexes are in this pool.
    pub fn new(io: Rc<dyn Io>, pool: PoolId, tuning: Tuning) -> Store {
        let (routes, splitting, garbage, counted, chunks_in_flight) = Default::default();
        let registry = Registry::new(io.clone(), pool, tuning.bug);
        let state = Rc::new(State {
            io,
            registry,
            tuning,
            pool,
            notifier: Notifier::default(),
            clock_reading: Cell::default(),
            routes,
            shard_versions: RefCell::default(),
            splitting,
            garbage,
            reserved: RefCell::default(),
            counted,
            chunks_in_flight,
        });
        Store { state, origin: None }
    }

    /// A clone whose changes are notified as those of `origin`.
    #[must_use]
    pub fn on_behalf_of(&self, origin: Origin) -> Store {
        Store { state: self.state.clone(), origin: Some(Rc::new(origin)) }
    }

    /// Milliseconds since 1970.
    pub fn now(&self) -> u64 {
        self.io.time().as_nanos() / 1_000_000
    }

    /// By this gateway's clock.
    pub(crate) fn seconds(&self) -> u64 {
        self.io.time().sec.into()
    }

    pub(crate) async fn pause(&self, seconds: u64) {
        self.io.pause(Duration::from_secs(seconds)).await;
    }

    pub(crate) fn has(&self, bug: Bug) -> bool {
        cfg!(feature = "planted") && self.tuning.bug == Some(bug)
    }

    pub(crate) fn submit(&self, object: Object, op: Op) -> Pending {
        request(&*self.io, object, op)
    }

    pub(crate) fn transfer(&self, object: Object, op: Op) -> Transfer {
        self.chunks_in_flight.update(|count| count + 1);
        Transfer { pending: self.submit(object, op), count: self.chunks_in_flight.clone() }
    }

    /// How many chunks a transfer may have in flight now.
    pub(crate) fn window(&self) -> usize {
        if self.chunks_in_flight.get() < CHUNKS_SHARED { WINDOW } else { 1 }
    }

    /// The gateways' settings.
    pub async fn config(&self) -> Result<Rc<Config>> {
        let config = self.registry.get::<Config>(key::CONFIG).await?.ok_or(Error::Unprepared)?;
        let is_known = (FORMAT..=LEVEL_4_FORMAT).contains(&config.format);
        if is_known { Ok(config) } else { Err(Error::Damaged("The version of the format")) }
    }

    /// A bucket by its full name.
    pub async fn bucket(&self, name: &str) -> Result<Rc<Bucket>> {
        self.registry.get(&key::bucket(name)).await?.ok_or(Error::NoSuchBucket)
    }

    /// A bucket as it is now. A long request calls it before it commits.
    pub async fn reload(&self, bucket: &Bucket) -> Result<Rc<Bucket>> {
        self.registry.refresh().await?;
        Some(self.bucket(&bucket.name).await?).filter(|now| now.id == bucket.id).ok_or(Error::NoSuchBucket)
    }

    /// A user by its id.
    pub async fn user(&self, id: &str) -> Result<Rc<User>> {
        self.registry.get(&key::user(id)).await?.ok_or(Error::NoSuchUser)
    }
}

/// A chunk in flight.
pub(crate) struct Transfer {
    pub pending: Pending,
    count: Rc<Cell<usize>>,
}

impl Drop for Transfer {
    fn drop(&mut self) {
        self.count.update(|count| count - 1);
    }
}
