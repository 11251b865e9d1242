//! [`Orders`]: carries out what the machine's records want outside of it, each order as a task.

use crate::ceph::User;
use crate::disks::{Fail, Stop, backups, files, hosts, pool, remove, servers, trash, volumes};
use crate::fencing::{Fencing, Leadership};
use crate::requests::Requests;
use cloud_core::compute::FenceOrder;
use cloud_core::image::{self, Content};
use cloud_core::jobs::{Order, Outcome, Turn};
use cloud_core::volume;
use rados::Local;
use runtime::System;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::Future;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::{Notify, Semaphore, mpsc};
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep, timeout};

/// Between two looks into the trash.
const SWEEP: Duration = Duration::from_secs(300);
/// The same while something there is open, or has failed.
const SWEEP_AGAIN: Duration = Duration::from_secs(3);
/// Between two looks after an upload.
const WATCH: Duration = Duration::from_secs(30);
/// Pieces between two clients of the cluster.
const QUEUE: usize = 2;
/// Images that are made of disks at a time. Each holds some MiB.
static COPIES: Semaphore = Semaphore::const_new(4);

/// See the module's documentation.
pub struct Orders {
    fencing: Rc<Fencing>,
    requests: Rc<Requests>,
    running: RefCell<BTreeMap<u64, Stop>>,
    done: mpsc::UnboundedSender<(u64, Outcome)>,
    /// Images whose files this process is storing, once for each upload.
    uploads: RefCell<Vec<String>>,
    /// Something may have come into the trash.
    litter: Notify,
}

impl Orders {
    /// Results come out of `done` with their numbers.
    pub fn new(
        fencing: Rc<Fencing>,
        requests: Rc<Requests>,
        done: mpsc::UnboundedSender<(u64, Outcome)>,
    ) -> Rc<Orders> {
        Rc::new(Orders {
            fencing,
            requests,
            running: RefCell::default(),
            done,
            uploads: RefCell::default(),
            litter: Notify::new(),
        })
    }
    /// Runs an upload. Orders for its image wait meanwhile: it could make the file behind its deletion.
    pub async fn upload<T>(&self, image: &str, work: impl Future<Output = T>) -> T {
        self.uploads.borrow_mut().push(image.to_owned());
        let done = work.await;
        let mut uploads = self.uploads.borrow_mut();
        if let Some(at) = uploads.iter().position(|i| i == image) {
            uploads.swap_remove(at);
        }
        self.litter.notify_one();
        done
    }
    fn waits_for_upload(&self, order: &Order) -> bool {
        use image::Order::{Delete, Watch};
        let Order::Image(Delete { image } | Watch { image, .. }) = order else { return false };
        self.uploads.borrow().contains(image)
    }
    /// An upload that waits for its turn at another member has no file yet, but is reported.
    fn is_reported(&self, order: &Order) -> bool {
        let Order::Image(image::Order::Watch { ticket, .. }) = order else { return false };
        self.requests.ensemble.machine().view().is_uploading(System::now(), ticket)
    }
    async fn run(&self, leadership: Option<Leadership>, order: Order, stop: Stop) -> Outcome {
        let Some(leadership) = leadership.filter(|_| !self.waits_for_upload(&order)) else {
            return Outcome::Later(SWEEP_AGAIN);
        };
        match carry_out(&leadership, order.clone(), stop).await {
            Ok(_) if self.is_reported(&order) => Outcome::Later(WATCH),
            outcome => outcome.unwrap_or_else(failed),
        }
    }
    /// Looks into the trash, if this member leads.
    pub fn sweep_soon(&self) {
        self.litter.notify_one();
    }
    /// The leader empties the trash of all pools behind each order. Never ends.
    pub async fn sweep(&self) {
        let mut before = Ok(());
        loop {
            match before {
                Ok(()) => self.litter.notified().await,
                Err(_) => drop(timeout(SWEEP_AGAIN, self.litter.notified()).await),
            }
            let Some(leadership) = self.fencing.leadership() else {
                before = Ok(());
                continue;
            };
            let (began, mut swept) = (Instant::now(), Ok(()));
            // (Images come last: the others have their clones.)
            for pool in [servers::POOL, "volumes", "backups", "images"] {
                let user = if pool == "images" { User::Images } else { User::Volumes };
                swept = swept.and(leadership.run(user, move |local| trash::sweep(local, pool)).await);
            }
            if let Err(fail) = &swept
                && swept != before
            {
                tracing::warn!("the trash was not emptied: {}", fail.why);
            }
            before = swept;
            // A trash full of parents must not keep the cluster busy.
            sleep(began.elapsed().min(SWEEP_AGAIN)).await;
        }
    }
    /// Begins or ends one. One that shall end is never cut off: it leaves what it does in order, and then
    /// tells that it has ended.
    pub fn turn(self: &Rc<Orders>, turn: Turn) {
        match turn {
            Turn::Begin(number, order) => {
                let (this, stop) = (self.clone(), Stop::default());
                let leadership = self.fencing.leadership();
                self.running.borrow_mut().insert(number, stop.clone());
                spawn_local(async move {
                    let outcome = this.run(leadership, order, stop).await;
                    this.litter.notify_one();
                    this.running.borrow_mut().remove(&number);
                    let _ = this.done.send((number, outcome));
                });
            }
            Turn::End(number) => {
                if let Some(stop) = self.running.borrow().get(&number) {
                    stop.stop();
                }
            }
        }
    }
}

fn failed(Fail { why, again }: Fail) -> Outcome {
    tracing::warn!("an order was not carried out: {why}");
    Outcome::Failed { why, again }
}

async fn carry_out(ceph: &Leadership, order: Order, stop: Stop) -> Result<Outcome, Fail> {
    match order {
        Order::Disks(order) => {
            ceph.run(User::Volumes, move |local| servers::carry_out(local, order, stop)).await?;
            Ok(Outcome::Done)
        }
        Order::Fence(order) => for_fence(ceph, order).await.map(|()| Outcome::Done),
        Order::Image(order) => for_image(ceph, order, stop).await,
        Order::Volume(order) => {
            let is_sweep = order == volume::Order::Sweep;
            ceph.run(User::Volumes, move |local| for_volume(local, order, stop)).await?;
            Ok(if is_sweep { Outcome::Later(SWEEP) } else { Outcome::Done })
        }
    }
}

async fn for_fence(ceph: &Leadership, order: FenceOrder) -> Result<(), Fail> {
    use FenceOrder::{Lift, Probe, Raise};
    match order {
        // A host without real guests has no part in Ceph.
        Probe { addresses, .. } | Raise(addresses) | Lift(addresses) if addresses.is_empty() => Ok(()),
        Probe { addresses, spare_if_alive } => {
            ceph.run(User::Volumes, move |local| hosts::probe(local, addresses, spare_if_alive)).await
        }
        Raise(addresses) => ceph.run(User::Volumes, move |local| hosts::raise(local, addresses)).await,
        // Hosts have the other user's key, and must not be able to lift their own fence.
        Lift(addresses) => ceph.run(User::Images, move |local| hosts::lift(local, addresses)).await,
    }
}

async fn for_volume(local: Local, order: volume::Order, stop: Stop) -> Result<(), Fail> {
    use volume::Order as O;
    let at = &local;
    match order {
        O::Create { volume, size, origin, shared } => {
            volumes::create(at, &volume, size, &origin, &stop).await?;
            if shared { volumes::share(at, &volume, true).await } else { Ok(()) }
        }
        O::Share { volume, shared } => volumes::share(at, &volume, shared).await,
        O::Extend { volume, size } => volumes::extend(at, &volume, size).await,
        O::Revert { volume, snapshot } => volumes::revert(at, &volume, &snapshot).await,
        O::Restore { volume, size, from } => backups::restore(at, &volume, size, &from, &stop).await,
        O::Delete { volume } => remove(&pool(at, "volumes").await?, &volumes::name(&volume)).await,
        O::Snapshot { volume, snapshot } => volumes::snapshot(at, &volume, &snapshot).await,
        O::Unsnapshot { volume, snapshot } => volumes::unsnapshot(at, &volume, &snapshot).await,
        O::Backup(copy) => backups::backup(at, &copy, &stop).await,
        O::Unbackup(copy) => backups::unbackup(at, &copy).await,
        // (The end of any order wakes the sweeper.)
        O::Sweep => Ok(()),
    }
}

async fn for_image(ceph: &Leadership, order: image::Order, stop: Stop) -> Result<Outcome, Fail> {
    use image::Order as O;
    match order {
        O::Watch { image, .. } => {
            let is_stored = ceph.run(User::Images, move |local| files::is_stored(local, image)).await?;
            Ok(if is_stored { Outcome::Later(WATCH) } else { Outcome::Done })
        }
        O::Delete { image } => {
            let gone = async move |local: Local| remove(&pool(&local, "images").await?, &image).await;
            ceph.run(User::Images, gone).await.map(|()| Outcome::Done)
        }
        O::Copy { image, volume } => copy(ceph, image, ("volumes", volumes::name(&volume)), stop).await,
        O::Disk { image, disk } => copy(ceph, image, (servers::POOL, disk), stop).await,
    }
}

/// Makes an image of a disk.
async fn copy(
    ceph: &Leadership,
    image: String,
    disk: (&'static str, String),
    stop: Stop,
) -> Result<Outcome, Fail> {
    let _turn = COPIES.acquire().await;
    let (to, pieces) = mpsc::channel(QUEUE);
    let load = ceph.run(User::Volumes, move |local| files::load_disk(local, disk, stop, to));
    let store = ceph.run(User::Images, move |local| files::store_copy(local, image, pieces));
    let content: Content = both(load, store).await?;
    Ok(Outcome::Stored(content))
}

/// Waits for both, whatever becomes of one. The reason of the first is the better one.
async fn both<T>(
    first: impl Future<Output = Result<(), Fail>>,
    second: impl Future<Output = Result<T, Fail>>,
) -> Result<T, Fail> {
    let (first, second) = tokio::join!(first, second);
    first.and(second)
}
