//! [`Image`]: an open image, with all that its parts know.
//!
//! The parts work on it, and it knows none of them: `image` opens it and follows its header, `lock` has the
//! exclusive lock, `object_map` the map, `read` and `write` the bytes, `snaps` the snapshots.

use crate::copy_ups::CopyUps;
use crate::dirty::Cache;
use crate::header::Header;
use crate::migration::spec::Spec;
use crate::notify::RequestId;
use crate::settings::Settings;
use crate::sync::{Flights, Gate, Signal};
use rados_core::{Host, Pool, Watched};
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;
use types::rbd::bitvector::BitVector;
use types::{SnapId, Utime};

/// How an image is opened.
#[derive(Clone, Debug, Default)]
pub struct Open {
    /// A user's snapshot instead of the present state.
    pub snap: Option<String>,
    /// The same by its id.
    pub snap_id: Option<SnapId>,
    /// Without the right to write, and without being seen by others.
    pub read_only: bool,
    /// Writes may be answered before they are durable, as the options of the cache say. Who opens an image so
    /// must flush it.
    pub cache: bool,
}

/// Who has a mirrored image open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    /// It changes the primary image only.
    User,
    /// It changes sides or removes the image, and writes no bytes of its own.
    Operator,
    /// It changes a copy only, and stops for good when a promotion begins. Its work was planned while `seen`
    /// was the newest mirror snapshot.
    Replayer { seen: SnapId },
}

/// An open image. Cloning clones the handle.
pub struct Image<R: Host>(pub(crate) Rc<Inner<R>>);

impl<R: Host> Clone for Image<R> {
    fn clone(&self) -> Self {
        Image(self.0.clone())
    }
}

/// A request inside the image's gate. It leaves when this goes.
pub struct Inside<R: Host> {
    pub(crate) image: Image<R>,
    pub(crate) flight: Option<u64>,
}

impl<R: Host> Inside<R> {
    /// A write of somebody who is inside already.
    pub fn one_more(image: &Image<R>) -> Inside<R> {
        image.0.io.enter_again();
        Inside { image: image.clone(), flight: Some(image.0.flights.start()) }
    }
}

impl<R: Host> Drop for Inside<R> {
    fn drop(&mut self) {
        let image = &self.image.0;
        image.io.leave();
        if let Some(flight) = self.flight {
            image.flights.end(flight);
        }
    }
}

pub(crate) struct Inner<R: Host> {
    /// Pool and namespace of the header.
    pub pool: Pool<R>,
    pub id: String,
    pub name: RefCell<String>,
    pub read_only: bool,
    pub access: Cell<Access>,
    pub snap: Cell<SnapId>,
    pub header: RefCell<Rc<Header>>,
    /// The data objects: with the snapshot that is read, and those that writes respect.
    pub data: RefCell<Pool<R>>,
    pub parent: RefCell<Option<Image<R>>>,
    pub migration: Migrating<R>,
    /// Of an encrypted image whose passphrase was given.
    pub volume: RefCell<Option<Rc<luks::Volume>>>,
    /// Options that the pool or the image has for itself.
    pub own_options: RefCell<BTreeMap<String, String>>,
    pub settings: RefCell<Rc<Settings>>,
    /// Those options may have changed.
    pub settings_stale: Cell<bool>,
    /// The header may have changed.
    pub stale: Cell<bool>,
    pub refreshing: Gate,
    pub io: Gate,
    /// Writes that are not durable.
    pub flights: Flights,
    pub copy_ups: CopyUps,
    pub has_cache: bool,
    pub cache: Cache<Inside<R>>,
    pub watch: RefCell<Option<Watched>>,
    pub lease: Lease,
    /// Other clients' snapshots that new writes wait for.
    pub pauses: RefCell<BTreeSet<RequestId>>,
    /// This client has changed the header, and not yet said so.
    pub is_unannounced: Cell<bool>,
    /// Holds this client's notifies about the header while they are under way.
    pub announcing: Gate,
    /// Rises when a read under way may have looked in the wrong place: the parent or the lock has gone.
    pub generation: Cell<u64>,
    /// Reads that have not found their object.
    pub misses: Cell<u64>,
    /// The header's version when it was last read to confirm a miss.
    pub confirmed_version: Cell<Option<u64>>,
    pub owner: Ownership,
    pub writer: Writer,
    pub map: ObjectMap,
    /// Somebody said something about the lock, or the header.
    pub changed: Signal,
    /// Changes of the header that were announced, or may have been missed.
    pub updates: Cell<u64>,
    pub closed: Cell<bool>,
    /// When the header last recorded a read, and a write.
    pub touched: Cell<(Utime, Utime)>,
}

/// For how long this client can count on its watch (`lease.rs`).
#[derive(Default)]
pub(crate) struct Lease {
    /// When a request left that found the watch alive. `None` for a handle without a watch.
    pub start: Cell<Option<Utime>>,
    pub term: Cell<Duration>,
    pub renewing: Gate,
    /// The watch was lost since the last renewal.
    pub has_missed: Cell<bool>,
    pub is_fenced: Cell<bool>,
}

/// This handle among the writers of an image without the exclusive lock (`writers.rs`).
#[derive(Default)]
pub(crate) struct Writer {
    /// Random. It names the handle's entries.
    pub id: OnceCell<u64>,
    pub registration: Cell<Registration>,
    pub has_claim: Cell<bool>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Registration {
    #[default]
    None,
    /// The handle has its entry, but another client's claim may keep it from writing.
    Waiting,
    Active,
}

/// This client's part in the image's migration.
pub(crate) struct Migrating<R: Host> {
    /// A step of the migration has opened the image, and may do what users may not.
    pub is_managed: Cell<bool>,
    pub source: RefCell<Option<Rc<MigrationSource<R>>>>,
    /// Objects that are known to need nothing more from the source.
    pub complete: RefCell<BTreeSet<u64>>,
    pub pulling: RefCell<BTreeSet<u64>>,
    pub pulled: Signal,
}

impl<R: Host> Default for Migrating<R> {
    fn default() -> Self {
        Migrating {
            is_managed: Cell::new(false),
            source: RefCell::default(),
            complete: RefCell::default(),
            pulling: RefCell::default(),
            pulled: Signal::default(),
        }
    }
}

/// The image that a target is migrating from.
pub(crate) struct MigrationSource<R: Host> {
    /// The target's record.
    pub spec: Spec,
    /// The source at each of the record's snapshots, oldest first, and then at present.
    pub states: Vec<Image<R>>,
    /// The target's objects that the largest of them reaches into.
    pub objects: u64,
}

/// Work that this client has asked the lock's owner for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Request {
    pub id: RequestId,
    /// Done, of all.
    pub progress: (u64, u64),
    /// 0 or a negated errno.
    pub result: Option<i32>,
}

/// This client's knowledge of its own hold.
#[derive(Default)]
pub struct Ownership {
    pub(crate) held: Cell<bool>,
    /// Others that ask are refused (`rbd_lock_acquire`).
    pub(crate) keep: Cell<bool>,
    /// The program has taken the lock itself once, so a write does not ask for it.
    pub(crate) is_manual: Cell<bool>,
    /// Other clients may not have this one shrink the image (`defend.rs`).
    pub(crate) refuses_shrink: Cell<bool>,
    /// Taken while the lock is acquired or released, while its cookie changes, and while the handle registers
    /// as a writer.
    pub(crate) acquiring: Gate,
    /// Holds the work of others. Its requester would repeat it if the lock went meanwhile.
    pub(crate) working: Gate,
    pub(crate) cookie: RefCell<String>,
    /// A request that changes the cookie is under way.
    pub(crate) is_renaming: Cell<bool>,
    /// The work that others gave us, with its result when there is one.
    pub(crate) work: RefCell<BTreeMap<RequestId, Option<i32>>>,
    pub(crate) requesting: Gate,
    pub(crate) request: Cell<Option<Request>>,
    /// Times that somebody let the lock go.
    pub(crate) releases: Cell<u64>,
}

impl Ownership {
    /// True while we have the lock.
    pub fn is_held(&self) -> bool {
        self.held.get()
    }

    /// The name of our hold.
    pub fn cookie(&self) -> String {
        self.cookie.borrow().clone()
    }
}

/// The objects that exist, while this client has the lock (`object_map.rs`).
#[derive(Default)]
pub struct ObjectMap {
    pub(crate) bits: RefCell<Option<BitVector>>,
    /// Ranges whose change is on its way.
    pub(crate) busy: RefCell<Vec<Range<u64>>>,
    pub(crate) changed: Signal,
}
