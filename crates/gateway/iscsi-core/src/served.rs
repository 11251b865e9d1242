//! [`Served`]: an export that has sessions here: its open image, its [`Target`], and the I/O between them.

use crate::image_io;
use crate::login::PORTAL_GROUP;
use crate::node::Node;
use crate::records::Iqn;
use crate::store::{Change, Entry, key};
use crate::target::Target;
use bytes::Bytes;
use messages::OsdFlags;
use rados_core::{Host, Pool};
use rbd_core::sync::{Flights, within};
use rbd_core::{Image, Open, directory};
use scsi::{Completion, Disk, Io, IoId};
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::{Rc, Weak};
use std::time::Duration;
use types::Errno;

/// Bytes of an export's I/O at the OSDs. More waits in its queue.
const MAX_ACTIVE: usize = 16 << 20;
/// Bytes in that queue from which connections are not read. Sessions bound their own commands, but I/O
/// outlives a session that is aborted or dropped.
const MAX_QUEUED: usize = 64 << 20;
const REFRESH_RETRY: Duration = Duration::from_secs(1);
/// Nobody tells an image's clients of its move to the trash, so the gateway looks there this often.
const TRASH_INTERVAL: Duration = Duration::from_secs(1);

/// What I/O counts against those limits.
fn weight(io: &Io) -> usize {
    let bytes = match io {
        Io::Read { length, .. } => *length as usize,
        Io::Write { data, .. } | Io::CompareAndWrite { data, .. } | Io::Store(data) => data.len(),
        // Each works on several objects at a time.
        Io::Deallocate { .. } | Io::Allocation { .. } => 1 << 20,
    };
    bytes.max(16 << 10)
}

struct Queued {
    id: IoId,
    io: Io,
    flight: u64,
}

pub(crate) struct Served<R: Host> {
    node: Rc<Node<R>>,
    iqn: Iqn,
    image: Image<R>,
    target: RefCell<Target>,
    queue: RefCell<VecDeque<Queued>>,
    queued: Cell<usize>,
    active: Cell<usize>,
    /// I/O may complete while it is started; the outer call then goes on with the queue.
    is_starting: Cell<bool>,
    flights: Flights,
    /// The image has gone to the trash since it was opened. Writes fail, since they would vanish with it.
    is_trashed: Cell<bool>,
}

/// The image's lock may be held by a fenced gateway. Breaking it here spares the first write a timeout, and
/// spares the fence the shorter expiry that an RBD client would give it.
async fn break_fenced_lock<R: Host>(image: &Image<R>) -> Result<(), Errno> {
    let (holder, info) = match image.owner().await {
        Err(Errno::ENOENT | Errno::EBUSY) => return Ok(()),
        other => other?,
    };
    if !image.pool().rados.map().is_blocklisted(&info.addr) {
        return Ok(());
    }

    match image.pool().break_lock(rbd_core::names::header(image.id()), rbd_core::header::LOCK, &holder).await
    {
        Err(Errno::ENOENT) => Ok(()),
        other => other,
    }
}

/// An image in the trash was deleted or replaced, so an initiator's writes would vanish with it. This is
/// asked once the image is watched: whoever comes later sees the watch.
async fn check_not_trashed<R: Host>(image: &Image<R>) -> Result<(), Errno> {
    match directory::trash_entry(image.pool(), image.id()).await {
        Ok(_) => Err(Errno::ENOENT),
        Err(Errno::ENOENT) => Ok(()),
        Err(e) => Err(e),
    }
}

/// A move that was interrupted before the image lost its name has left the image in use.
async fn is_trashed<R: Host>(image: &Image<R>) -> Result<bool, Errno> {
    match directory::trash_entry(image.pool(), image.id()).await {
        Ok(_) => Ok(directory::name_of(image.pool(), image.id()).await == Err(Errno::ENOENT)),
        Err(Errno::ENOENT) => Ok(false),
        Err(e) => Err(e),
    }
}

impl<R: Host> Served<R> {
    /// Opens an export that this gateway owns.
    pub async fn open(node: Rc<Node<R>>, entry: &Entry) -> Result<Rc<Served<R>>, Errno> {
        let export = &entry.export.value;
        // A full pool must refuse a write, not hold it: aborts and logins would wait for it, too.
        let pool = Pool { flags: OsdFlags::FULL_TRY, ..Pool::new(node.rados().clone(), export.image.pool) };
        let pool = pool.in_namespace(export.image.namespace.clone());
        let image = Image::open_id(&pool, &export.image.id, &Open::default()).await?;
        let updates = image.updates();

        let disk = async {
            check_not_trashed(&image).await?;
            break_fenced_lock(&image).await?;
            image.refresh().await?;
            let config = scsi::Config {
                size: image.size(),
                allocation_unit: image.header().layout.object_size() as u32,
                serial: export.serial.clone(),
                target_port: format!("{},t,{PORTAL_GROUP:#06x}", export.iqn),
            };
            Disk::new(config, &entry.reservations).map_err(|_| Errno::EBADMSG)
        };

        let disk = match disk.await {
            Ok(disk) => disk,
            Err(e) => return image.close().await.and(Err(e)),
        };
        let served = Rc::new(Served {
            node,
            iqn: export.iqn.clone(),
            image: image.clone(),
            target: RefCell::new(Target::new(disk)),
            queue: RefCell::default(),
            queued: Cell::new(0),
            active: Cell::new(0),
            is_starting: Cell::new(false),
            flights: Flights::default(),
            is_trashed: Cell::new(false),
        });

        let defender = image.clone();
        pool.rados.spawn(async move { defender.defend().await });
        pool.rados.spawn(Served::follow_trash(Rc::downgrade(&served), image.clone()));
        pool.rados.spawn(Served::follow_size(Rc::downgrade(&served), image.size(), image, updates));
        Ok(served)
    }

    /// Notes when the image goes to the trash or comes back, until the image is closed.
    async fn follow_trash(served: Weak<Served<R>>, image: Image<R>) {
        let closed = || image.next_update(u64::MAX);
        while within(image.pool().rados.sleep(TRASH_INTERVAL), closed()).await.is_none() {
            let Ok(is_trashed) = is_trashed(&image).await else { continue };
            let Some(served) = served.upgrade() else { return };
            if served.is_trashed.replace(is_trashed) != is_trashed {
                let news = if is_trashed { "in the trash, so writes fail" } else { "restored" };
                tracing::warn!("{}: the image is {news}", served.iqn);
            }
        }
    }

    /// Tells the disk when the image grows or shrinks, until the image is closed.
    async fn follow_size(served: Weak<Served<R>>, mut size: u64, image: Image<R>, mut seen: u64) {
        while let Some(updates) = image.next_update(seen).await {
            let refreshed = image.refresh().await;
            let Some(served) = served.upgrade() else { return };
            match served.node.check(refreshed) {
                Ok(()) => seen = updates,
                Err(_) => served.node.rados().sleep(REFRESH_RETRY).await,
            }

            if image.size() != size {
                size = image.size();
                tracing::info!("{}: the image has {size} bytes now", served.iqn);
                served.with(|target| target.resize(size));
            }
        }
    }

    /// Does something with the target, and starts the I/O that follows from it.
    pub fn with<T>(self: &Rc<Self>, work: impl FnOnce(&mut Target) -> T) -> T {
        let result = {
            let mut target = self.target.borrow_mut();
            let result = work(&mut target);
            while let Some((id, io)) = target.poll_io() {
                self.queued.set(self.queued.get() + weight(&io));
                self.queue.borrow_mut().push_back(Queued { id, io, flight: self.flights.start() });
            }
            result
        };

        self.start_queued();
        result
    }

    /// Connections must not be read now. They are woken when that ends.
    pub fn is_congested(&self) -> bool {
        self.queued.get() >= MAX_QUEUED
    }

    fn start_queued(self: &Rc<Self>) {
        if self.is_starting.replace(true) {
            return;
        }

        let was_congested = self.is_congested();
        while self.active.get() < MAX_ACTIVE {
            let Some(Queued { id, io, flight }) = self.queue.borrow_mut().pop_front() else { break };
            let served = self.clone();
            let weight = weight(&io);
            self.queued.set(self.queued.get() - weight);
            self.active.set(self.active.get() + weight);

            let done = move |result| served.completed(id, flight, weight, result);
            match io {
                Io::Store(reservations) => self.store(reservations, done),
                Io::Write { .. } | Io::CompareAndWrite { .. } | Io::Deallocate { .. }
                    if self.is_trashed.get() =>
                {
                    done(Ok(Completion::Failed));
                }
                io => image_io::start(&self.image, io, done),
            }
        }

        if was_congested && !self.is_congested() {
            self.target.borrow_mut().wake_all();
        }

        self.is_starting.set(false);
    }

    fn store(&self, reservations: Bytes, then: impl FnOnce(Result<Completion, Errno>) + 'static) {
        let node = self.node.clone();
        let change = Change::new()
            .expect(&key::owner(&self.iqn), &node.me_stored)
            .set(key::reservations(&self.iqn), reservations);
        self.node.rados().spawn(async move {
            // Another owner means that this gateway was fenced.
            let is_owner = node.store.commit(change).await;
            then(is_owner.and_then(|is| is.then_some(Completion::Done).ok_or(Errno::ESHUTDOWN)));
        });
    }

    fn completed(self: &Rc<Self>, id: IoId, flight: u64, weight: usize, result: Result<Completion, Errno>) {
        self.active.set(self.active.get() - weight);
        let result = self.node.check(result);
        self.with(|target| match result {
            Ok(completion) => target.complete(id, completion),
            // No error may reach the initiator: it repeats the command when it has logged in again.
            Err(Errno::ESHUTDOWN) => target.close_all(),
            Err(Errno::ENOSPC | Errno::EDQUOT) => target.complete(id, Completion::NoSpace),
            Err(e) => {
                tracing::warn!("{}: I/O of the image failed: {e}", self.iqn);
                target.complete(id, Completion::Failed);
            }
        });
        self.flights.end(flight);
    }

    /// Waits for the I/O that was asked for so far.
    pub async fn settle(&self) {
        self.flights.land().await;
    }

    /// Closes the image, when no session is left.
    pub async fn close(&self) {
        while self.active.get() + self.queued.get() > 0 {
            self.settle().await;
        }
        if let Err(e) = self.node.check(self.image.close().await) {
            tracing::info!("{}: closing the image: {e}", self.iqn);
        }
    }
}
