//! Opening an image, following its header, and who may go on with it.
//!
//! Invariants:
//! - Reads and writes go through [`Gate`] `io` together. An operation that changes the image as a whole
//!   (snapshots, sizes, the lock's release) is alone in there.
//! - Writes respect the snapshots of the newest header. When somebody says that it changed, it is read before
//!   the next request.
//! - An image with the feature `exclusive-lock` is written only while this client has the lock. One without
//!   it is written only by a handle that is registered as a [writer](crate::writers).

use crate::dirty::Cache;
use crate::header::Header;
use crate::state::{Access, Image, Inner, Lease, Migrating, ObjectMap, Open, Ownership, Writer};
use crate::sync::{Alone, Boxed, Flights, Gate, Pass, Signal, all};
use crate::{ids, mirror, names};
use rados_core::{Follower, Host, Note, Pool, Watched};
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;
use types::rbd::{Parent, feature, op_feature};
use types::{Errno, PoolId, SnapId};

/// Features that this code can write with.
const KNOWN: u64 = feature::LAYERING
    | feature::STRIPINGV2
    | feature::EXCLUSIVE_LOCK
    | feature::OBJECT_MAP
    | feature::FAST_DIFF
    | feature::DEEP_FLATTEN
    | feature::DATA_POOL
    | feature::OPERATIONS
    | feature::MIGRATING
    | feature::NON_PRIMARY;
/// Features without which the bytes cannot even be read.
const KNOWN_TO_READ: u64 = KNOWN | feature::JOURNALING;

impl<R: Host> Image<R> {
    /// Opens an image by its name. ENOENT without it; ENOSYS for features that are not known here. The source
    /// of a migration can only be read (EROFS), and its target is closed until it is prepared (EBUSY).
    pub async fn open(pool: &Pool<R>, name: &str, how: &Open) -> Result<Image<R>, Errno> {
        let opened = async {
            let id = ids::id_of(pool, name).await?;
            let image = Image::open_as(pool, &id, name.to_owned(), how, false).await?;
            if how.read_only {
                return Ok(image);
            }

            // A removal takes the name away, and then looks for watchers. So one of the two sees the other.
            match ids::id_of(pool, name).await {
                Ok(named) if named == id => Ok(image),
                other => image.close().await.and(other).and(Err(Errno::ENOENT)),
            }
        };
        opened
            .await
            .inspect_err(|e| pool.rados.note(Note::Error, || format!("cannot open image {name}: {e}")))
    }

    /// Opens an image by its id. One in the trash has no name.
    pub async fn open_id(pool: &Pool<R>, id: &str, how: &Open) -> Result<Image<R>, Errno> {
        // (Users may open an image without the right to read the directory.)
        let name = ids::name_of(pool, id).await.unwrap_or_default();
        Image::open_as(pool, id, name, how, false).await
    }

    /// Opens an image for a step of its migration, in any state.
    pub(crate) async fn open_for_migration(pool: &Pool<R>, id: &str) -> Result<Image<R>, Errno> {
        Image::open_as(pool, id, String::new(), &Open::default(), true).await
    }

    #[inline(never)]
    pub(crate) fn open_as<'a>(
        pool: &'a Pool<R>,
        id: &'a str,
        name: String,
        how: &'a Open,
        for_migration: bool,
    ) -> Boxed<'a, Result<Image<R>, Errno>> {
        Box::pin(async move {
            // The watch comes first, so that no change of the header goes unheard.
            let began = pool.rados.now();
            let watched = first_watch(pool, id, how).await?;
            let loaded = load_to_open(pool, id, how).await;
            if let (Err(_), Some(watched)) = (&loaded, &watched) {
                pool.unwatch(names::header(id), watched.id).await?;
            }
            let (header, snap) = loaded?;

            let image = Image::new(pool, id, name, Rc::new(header.clone()), snap, how);
            image.0.migration.is_managed.set(for_migration);
            if let Some(watched) = watched {
                image.0.lease.start.set(Some(began));
                image.listen(watched);
            }

            let who: Rc<dyn Follower> = image.0.clone();
            pool.rados.follow_options(Rc::downgrade(&who));
            if let Err(e) = image.take_all(header, true).await {
                // (Its watch must not stay: nobody could remove the image.)
                return image.close().await.and(Err(e));
            }

            pool.rados.note(Note::Event, || format!("image {} is open{}", image.title(), image.manner()));
            Ok(image)
        })
    }

    /// A handle that has done nothing yet. [`Image::install`] must follow.
    pub(crate) fn new(
        pool: &Pool<R>,
        id: &str,
        name: String,
        header: Rc<Header>,
        snap: SnapId,
        how: &Open,
    ) -> Image<R> {
        let read_only = how.read_only || snap != SnapId::HEAD;
        Image(Rc::new(Inner {
            pool: pool.clone(),
            id: id.to_owned(),
            name: RefCell::new(name),
            read_only,
            access: Cell::new(Access::User),
            snap: Cell::new(snap),
            data: RefCell::new(pool.clone()),
            header: RefCell::new(header),
            parent: RefCell::default(),
            migration: Migrating::default(),
            volume: RefCell::default(),
            own_options: RefCell::default(),
            settings: RefCell::default(),
            settings_stale: Cell::new(false),
            stale: Cell::new(false),
            refreshing: Gate::default(),
            io: Gate::default(),
            flights: Flights::default(),
            copy_ups: Default::default(),
            has_cache: how.cache && !read_only,
            cache: Cache::default(),
            watch: RefCell::default(),
            lease: Lease::default(),
            pauses: RefCell::default(),
            is_unannounced: Cell::new(false),
            announcing: Gate::default(),
            generation: Cell::new(0),
            misses: Cell::new(0),
            confirmed_version: Cell::new(None),
            owner: Ownership::default(),
            writer: Writer::default(),
            map: ObjectMap::default(),
            changed: Signal::default(),
            updates: Cell::new(0),
            closed: Cell::new(false),
            touched: Cell::default(),
        }))
    }

    /// The header, and the options if they may have changed.
    async fn take_all(&self, header: Header, has_new_options: bool) -> Result<(), Errno> {
        let mut work: Vec<Boxed<'_, Result<(), Errno>>> = vec![Box::pin(self.take_or_newer(header))];
        if has_new_options {
            work.push(Box::pin(self.load_settings()));
        }
        all(work).await.into_iter().collect()
    }

    /// The parent that a header names can be gone before it is opened: the image was flattened meanwhile.
    async fn take_or_newer(&self, mut header: Header) -> Result<(), Errno> {
        loop {
            let parent = header.parent.clone();
            match self.take(header).await {
                Err(Errno::ENOENT) if parent.is_some() => {}
                taken => return taken,
            }
            header = Header::load(&self.0.pool, &self.0.id, self.0.read_only).await?;
            if header.parent == parent {
                return Err(Errno::ENOENT);
            }
        }
    }

    /// The image for people.
    pub(crate) fn title(&self) -> String {
        format!("{} (id {})", self.name(), self.id())
    }

    fn manner(&self) -> &'static str {
        if self.is_read_only() { " for reading" } else { "" }
    }

    /// Lets the lock go and ends the watch. All that was submitted before is finished first; its error is
    /// returned.
    pub async fn close(&self) -> Result<(), Errno> {
        // Cached writes may still need a new watch for their lease.
        self.0.flights.land().await;
        let _no_work = self.0.owner.working.enter_alone().await;
        if self.0.closed.replace(true) {
            return Ok(());
        }

        self.0.changed.tell();
        drop(self.0.owner.acquiring.enter_alone().await);
        self.release().await;
        self.unregister().await;
        let flushed = self.0.cache.flushed();
        self.rados().note(Note::Event, || format!("image {} is closed", self.title()));

        let parent = self.0.parent.take();
        if let Some(p) = parent {
            Box::pin(p.close()).await?;
        }

        let watch = self.0.watch.take();
        match watch {
            Some(w) => self.0.pool.unwatch(self.header_name(), w.id).await.and(flushed),
            None => flushed,
        }
    }

    /// The newest header that was read.
    pub fn header(&self) -> Rc<Header> {
        self.0.header.borrow().clone()
    }

    /// The id that names the image's objects.
    pub fn id(&self) -> &str {
        &self.0.id
    }

    /// The name that it was opened by.
    pub fn name(&self) -> String {
        self.0.name.borrow().clone()
    }

    /// Pool and namespace.
    pub fn pool(&self) -> &Pool<R> {
        &self.0.pool
    }

    /// The snapshot that is read.
    pub fn snap(&self) -> SnapId {
        self.0.snap.get()
    }

    /// True when it cannot be written.
    pub fn is_read_only(&self) -> bool {
        self.0.read_only || self.snap() != SnapId::HEAD
    }

    /// The open parent.
    pub fn parent(&self) -> Option<Image<R>> {
        self.0.parent.borrow().clone()
    }

    /// Bytes of the image, or of the snapshot that is read, as users see it.
    pub fn size(&self) -> u64 {
        self.0.header.borrow().size_at(self.snap()).unwrap_or(0).saturating_sub(self.data_offset())
    }

    pub(crate) fn rados(&self) -> &R {
        &self.0.pool.rados
    }

    pub(crate) fn header_name(&self) -> String {
        names::header(&self.0.id)
    }

    /// Reads another snapshot from now on; `HEAD` for the present state.
    pub async fn set_snap(&self, snap: SnapId) -> Result<(), Errno> {
        let _alone = self.0.io.enter_alone().await;
        let _one = self.0.refreshing.enter_alone().await;
        let header = match self.migration_source() {
            // (The source may be gone by now, unknown to an image without a watch.)
            Some(_) => Header::load(&self.0.pool, &self.0.id, self.0.read_only).await?,
            None => (*self.header()).clone(),
        };

        header.size_at(snap)?;
        let before = self.0.snap.replace(snap);
        self.take(header).await.inspect_err(|_| self.0.snap.set(before))
    }

    // ---- the header ---------------------------------------------------------------------------------------

    /// True when the header is neither out of date nor being read.
    pub(crate) fn is_current(&self) -> bool {
        !self.0.stale.get() && !self.0.refreshing.is_taken()
    }

    /// Reads the header again if it may have changed.
    pub async fn refresh(&self) -> Result<(), Errno> {
        if self.is_current() {
            return Ok(());
        }

        self.refresh_stale().await
    }

    /// Waits for a reading that is under way, and reads the header if it is stale after that.
    #[inline(never)]
    pub(crate) fn refresh_stale(&self) -> Boxed<'_, Result<(), Errno>> {
        Box::pin(async move {
            let _one = self.0.refreshing.enter_alone().await;
            if !self.0.stale.replace(false) {
                return Ok(());
            }

            let taken = match Header::load(&self.0.pool, &self.0.id, self.0.read_only).await {
                Ok(header) => self.take_all(header, self.0.settings_stale.get()).await,
                Err(e) => Err(e),
            };

            if let Err(e) = taken {
                self.rados()
                    .note(Note::Error, || format!("image {}: its header cannot be read: {e}", self.title()));
                self.0.stale.set(true);
            }

            taken
        })
    }

    /// The number of header updates so far, for [`Image::next_update`].
    pub fn updates(&self) -> u64 {
        self.0.updates.get()
    }

    /// Waits until the header was updated more than `seen` times, and returns the new count; `None` once the
    /// image is closed. [`Image::refresh`] then reads the change: a size, a snapshot, metadata. A lost watch
    /// counts as an update. An image that was opened read-only has no watch, and so no updates.
    pub async fn next_update(&self, seen: u64) -> Option<u64> {
        let poll = || match self.0.closed.get() {
            true => Some(None),
            false => (self.updates() > seen).then(|| Some(self.updates())),
        };
        self.0.changed.until(poll).await
    }

    /// The header changed, or may have.
    pub(crate) fn header_updated(&self) {
        // (Options are metadata.)
        self.0.settings_stale.set(true);
        self.0.stale.set(true);
        self.0.updates.set(self.updates() + 1);
        self.0.changed.tell();

        // Ancestors have no watch. When one gets another parent, its descendants are told.
        for ancestor in std::iter::successors(self.parent(), Image::parent) {
            ancestor.0.stale.set(true);
        }
    }

    /// Reads it in any case.
    pub(crate) async fn reload(&self) -> Result<(), Errno> {
        self.0.stale.set(true);
        self.refresh().await
    }

    /// Opens the images that a header names. Only then does it count: requests go on meanwhile.
    async fn take(&self, header: Header) -> Result<(), Errno> {
        let migration = &self.0.migration;
        if let Some(spec) = header.migration.as_ref().filter(|_| !migration.is_managed.get()) {
            spec.check_open(self.0.read_only)?;
        }

        let parent = match header.parent.as_ref().filter(|_| header.overlap_at(self.snap()) > 0) {
            Some(spec) => {
                let is_same = |p: &Image<R>| {
                    (spec.pool, &spec.image_id, spec.snap) == (p.pool().id.0, &p.0.id, p.snap())
                        && p.pool().nspace == spec.namespace.as_bytes()
                };
                match self.parent().filter(is_same) {
                    None => Some(self.open_parent(spec).await?),
                    same => same,
                }
            }
            None => None,
        };

        // (Anew each time: the source's parent may have moved, too.)
        let source = self.open_source(&header).await?;
        if source.is_none() {
            migration.complete.take();
        }

        *migration.source.borrow_mut() = source.map(Rc::new);
        self.install(Rc::new(header), parent);
        Ok(())
    }

    /// Requests use this header and this parent from now on.
    pub(crate) fn install(&self, header: Rc<Header>, parent: Option<Image<R>>) {
        let mut data = self.0.data.borrow_mut();
        (data.id, data.snap) = (header.data_pool.unwrap_or(self.0.pool.id), self.snap());
        if !self.0.read_only {
            data.snapc = header.snapc();
        }
        if self.0.header.replace(header.clone()).parent != header.parent {
            self.0.generation.set(self.0.generation.get() + 1);
        }
        *self.0.parent.borrow_mut() = parent;
    }

    pub(crate) fn open_parent<'a>(&'a self, spec: &'a Parent) -> Boxed<'a, Result<Image<R>, Errno>> {
        Box::pin(async move {
            let pool =
                Pool { id: PoolId(spec.pool), nspace: spec.namespace.clone().into(), ..self.0.pool.clone() };
            let how = Open { snap_id: Some(spec.snap), read_only: true, ..Open::default() };
            Image::open_id(&pool, &spec.image_id, &how).await
        })
    }

    // ---- who may go on ------------------------------------------------------------------------------------

    pub(crate) fn lacks_lock(&self) -> bool {
        self.0.header.borrow().has(feature::EXCLUSIVE_LOCK) && !self.0.owner.is_held()
    }

    /// False where the side of a mirrored image forbids this client's changes.
    pub(crate) fn is_open_side(&self, for_bytes: bool) -> bool {
        let header = self.0.header.borrow();
        let is_copy = header.has(feature::NON_PRIMARY);
        match self.0.access.get() {
            Access::User => !is_copy,
            Access::Operator => !is_copy || !for_bytes,
            Access::Replayer { seen } => is_copy && !mirror::is_promoted_since(&header, seen),
        }
    }

    /// Learns all that others have done to the image. A lock that they broke without a fence is no error.
    pub(crate) async fn catch_up(&self) -> Result<(), Errno> {
        while let Err(e) = self.renew_lease().await {
            if e != Errno::EBUSY {
                return Err(e);
            }
            self.refresh().await?;
        }
        self.refresh().await
    }

    /// Waits until a read can go: the newest header is there.
    pub(crate) async fn reading(&self) -> Result<Pass<'_>, Errno> {
        loop {
            self.catch_up().await?;
            let pass = self.0.io.enter().await;
            if self.is_current() {
                return Ok(pass);
            }
        }
    }

    /// The same for a write. EROFS where none is allowed.
    pub(crate) async fn writing(&self) -> Result<Pass<'_>, Errno> {
        if self.is_read_only() {
            return Err(Errno::EROFS);
        }

        loop {
            self.0.changed.until(|| (!self.is_paused()).then_some(())).await;
            let pass = self.reading().await?;
            if self.is_paused() {
                continue;
            }

            self.check_may_write()?;
            if self.must_register() {
                drop(pass);
                self.register().await?;
                continue;
            }
            if !self.lacks_lock() {
                return Ok(pass);
            }
            if self.0.owner.is_manual.get() {
                return Err(Errno::EROFS);
            }

            drop(pass);
            self.own().await?;
        }
    }

    /// Fails if the header forbids this client's writes, whoever has the lock.
    pub(crate) fn check_may_write(&self) -> Result<(), Errno> {
        check_features(&self.0.header.borrow(), KNOWN)?;
        if self.is_open_side(true) { Ok(()) } else { Err(Errno::EROFS) }
    }

    /// True when a write needs neither the lock nor another answer before it.
    pub(crate) fn may_write_now(&self) -> bool {
        let is_admitted = !self.lacks_lock() && !self.must_register();
        !self.is_read_only() && self.check_may_write().is_ok() && is_admitted && self.has_lease()
    }

    /// Gets the lock. EROFS when somebody has it by hand: that may last for ever.
    pub(crate) async fn own(&self) -> Result<(), Errno> {
        if self.0.owner.is_manual.get() {
            return self.acquire_if_free().await;
        }
        self.acquire().await.map_err(|e| if e == Errno::EBUSY { Errno::EROFS } else { e })
    }

    /// EROFS for an image that was opened to be read, and for a mirrored one that is not primary.
    pub(crate) fn check_writable(&self) -> Result<(), Errno> {
        if self.0.read_only || !self.is_open_side(false) {
            return Err(Errno::EROFS);
        }
        // A newer client has left something that this one's operations could break.
        if self.header().op_features & !op_feature::ALL != 0 {
            return Err(Errno::EROFS);
        }
        self.check_not_fenced()?;
        check_features(&self.0.header.borrow(), KNOWN)
    }

    /// Waits until nothing else is done with the image, and this client may change its bytes.
    pub(crate) async fn alone(&self) -> Result<Alone<'_>, Errno> {
        if self.is_read_only() { Err(Errno::EROFS) } else { self.alone_with_header().await }
    }

    /// The same for its description only. That may be changed even while a snapshot is read.
    pub(crate) async fn alone_with_header(&self) -> Result<Alone<'_>, Errno> {
        loop {
            self.catch_up().await?;
            self.check_writable()?;
            let alone = self.0.io.enter_alone().await;
            if !self.is_current() {
                continue;
            }

            self.check_writable()?;
            if self.must_register() {
                drop(alone);
                self.register().await?;
                continue;
            }
            if !self.lacks_lock() {
                return Ok(alone);
            }
            drop(alone);
            self.own().await?;
        }
    }

    /// Waits for all writes that were submitted before. They are durable then, or the error of one is
    /// returned.
    pub async fn flush(&self) -> Result<(), Errno> {
        self.0.flights.land().await;
        self.0.cache.flushed()
    }
}

/// A snapshot's reader goes without a watch if it has no right to one.
async fn first_watch<R: Host>(pool: &Pool<R>, id: &str, how: &Open) -> Result<Option<Watched>, Errno> {
    if how.read_only {
        return Ok(None);
    }

    match pool.watch(names::header(id), Duration::ZERO).await {
        Err(Errno::EPERM) if how.snap.is_some() || how.snap_id.is_some() => Ok(None),
        watched => watched.map(Some),
    }
}

/// The header, and the snapshot that is to be read.
async fn load_to_open<R: Host>(pool: &Pool<R>, id: &str, how: &Open) -> Result<(Header, SnapId), Errno> {
    let header = Header::load(pool, id, how.read_only).await?;
    let snap = match (&how.snap, how.snap_id) {
        (Some(name), _) => header.user_snap(name)?.info.id,
        (None, Some(id)) => header.snap(id)?.info.id,
        (None, None) => SnapId::HEAD,
    };

    let read_only = how.read_only || snap != SnapId::HEAD;
    check_features(&header, if read_only { KNOWN_TO_READ } else { KNOWN })?;
    Ok((header, snap))
}

/// ENOSYS for a feature beyond `known`. Stock's clients may enable one, such as a journal, at any time.
fn check_features(header: &Header, known: u64) -> Result<(), Errno> {
    if header.incompatible & !known == 0 { Ok(()) } else { Err(Errno::ENOSYS) }
}
