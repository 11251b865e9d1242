//! [`Orders`]: carries out what the machine's records want outside of it, each order as a task.

use crate::ceph::{Ceph, User};
use crate::disks::{Fail, Stop, backups, files, pool, remove, servers, sweep, volumes};
use cloud_core::image::{self, Content};
use cloud_core::jobs::{Order, Outcome, Turn};
use cloud_core::volume;
use rados::Local;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::Future;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::spawn_local;

/// Between two looks into the trash.
const SWEEP: Duration = Duration::from_secs(300);
/// Between two looks after an upload.
const WATCH: Duration = Duration::from_secs(30);
/// Pieces between two clients of the cluster.
const QUEUE: usize = 2;

/// See the module's documentation.
pub struct Orders {
    ceph: Rc<Ceph>,
    running: RefCell<BTreeMap<u64, Stop>>,
    done: mpsc::UnboundedSender<(u64, Outcome)>,
}

impl Orders {
    /// Results come out of `done` with their numbers.
    pub fn new(ceph: Rc<Ceph>, done: mpsc::UnboundedSender<(u64, Outcome)>) -> Rc<Orders> {
        Rc::new(Orders { ceph, running: RefCell::default(), done })
    }
    /// Begins or ends one. One that shall end is never cut off: it leaves what it does in order, and then
    /// tells that it has ended.
    pub fn turn(self: &Rc<Orders>, turn: Turn) {
        match turn {
            Turn::Begin(number, order) => {
                let (this, stop) = (self.clone(), Stop::default());
                self.running.borrow_mut().insert(number, stop.clone());
                spawn_local(async move {
                    let outcome = carry_out(&this.ceph, order, stop).await.unwrap_or_else(failed);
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

async fn carry_out(ceph: &Ceph, order: Order, stop: Stop) -> Result<Outcome, Fail> {
    match order {
        Order::Disks(order) => {
            ceph.run(User::Volumes, move |local| servers::carry_out(local, order)).await?;
            Ok(Outcome::Done)
        }
        Order::Image(order) => for_image(ceph, order, stop).await,
        Order::Volume(order) => {
            let is_sweep = order == volume::Order::Sweep;
            ceph.run(User::Volumes, move |local| for_volume(local, order, stop)).await?;
            if !is_sweep {
                return Ok(Outcome::Done);
            }
            let clean = async |local: Local| sweep(&pool(&local, "images").await?, &Stop::default()).await;
            ceph.run(User::Images, clean).await?;
            Ok(Outcome::Later(SWEEP))
        }
    }
}

async fn for_volume(local: Local, order: volume::Order, stop: Stop) -> Result<(), Fail> {
    use volume::Order as O;
    let at = &local;
    match order {
        O::Create { volume, size, origin } => volumes::create(at, &volume, size, &origin).await,
        O::Extend { volume, size } => volumes::extend(at, &volume, size).await,
        O::Revert { volume, snapshot } => volumes::revert(at, &volume, &snapshot).await,
        O::Restore { volume, size, from } => backups::restore(at, &volume, size, &from, &stop).await,
        O::Delete { volume } => {
            let (volumes, name) = (pool(at, "volumes").await?, volumes::name(&volume));
            remove(&volumes, &format!("{name}.new")).await?;
            remove(&volumes, &name).await
        }
        O::Snapshot { volume, snapshot } => volumes::snapshot(at, &volume, &snapshot).await,
        O::Unsnapshot { volume, snapshot } => volumes::unsnapshot(at, &volume, &snapshot).await,
        O::Backup(copy) => backups::backup(at, &copy, &stop).await,
        O::Unbackup(copy) => backups::unbackup(at, &copy).await,
        O::Sweep => sweep(&pool(at, "volumes").await?, &stop).await,
    }
}

async fn for_image(ceph: &Ceph, order: image::Order, stop: Stop) -> Result<Outcome, Fail> {
    use image::Order as O;
    match order {
        O::Watch { image, .. } => {
            let is_stored = ceph.run(User::Images, move |local| files::is_stored(local, image)).await?;
            Ok(if is_stored { Outcome::Later(WATCH) } else { Outcome::Done })
        }
        O::Delete { image } => {
            let gone = async move |local: Local| {
                let images = pool(&local, "images").await?;
                remove(&images, &format!("{image}.new")).await?;
                remove(&images, &image).await
            };
            ceph.run(User::Images, gone).await.map(|()| Outcome::Done)
        }
        O::Copy { image, volume } => copy(ceph, image, ("volumes", volumes::name(&volume)), stop).await,
        O::Disk { image, disk } => copy(ceph, image, (servers::POOL, disk), stop).await,
    }
}

/// Makes an image of a disk.
async fn copy(ceph: &Ceph, image: String, disk: (&'static str, String), stop: Stop) -> Result<Outcome, Fail> {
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
