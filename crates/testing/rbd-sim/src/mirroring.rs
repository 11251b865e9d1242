//! The first image is mirrored between two sites: their daemon, their operators, and what a copy may show.

use crate::client::Client;
use crate::clock::LATENCY_MAX;
use crate::handle::{read_head, read_snapshot};
use crate::model::{BLOCK, BLOCKS_MAX, ImageModel, Model, stamps_in};
use crate::monitor::SITES;
use crate::register::{Change, Underway};
use bytes::Bytes;
use rados_core::{Host, Pool, Rados, WatchEvent};
use rbd_core::mirror::{Direction, Error, ImageMode, Link, PoolMode, Report, pool};
use rbd_core::sync::Gate;
use rbd_core::{Header, Image, Open, directory, names};
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;
use types::{Errno, PoolId, SnapId};

/// An operator tries a promotion so often, a second apart.
const PROMOTION_ATTEMPTS: usize = 10;

pub(crate) struct Mirrored {
    pub image: Rc<ImageModel>,
    /// Each attempt to take a mirror snapshot.
    moments: RefCell<Vec<Rc<Change>>>,
    /// Two operators who each promote a site make a split brain, by design. So there is one at a time.
    operator: Gate,
    /// A forced promotion of the copy has begun.
    is_split: Cell<bool>,
}

fn other_site(site: PoolId) -> PoolId {
    if site == SITES[0] { SITES[1] } else { SITES[0] }
}

async fn with_image<T>(
    pool: &Pool<Client>,
    name: &str,
    work: impl AsyncFnOnce(&Image<Client>) -> Result<T, Error>,
) -> Result<T, Errno> {
    let image = Image::open(pool, name, &Open::default()).await?;
    let done = work(&image).await.map_err(|e| e.errno);
    image.close().await.and(done)
}

/// Promotes an image, unless an interrupted attempt has done so.
async fn promote(image: &Image<Client>, force: bool) -> Result<(), Error> {
    if image.header().has(types::rbd::feature::NON_PRIMARY) {
        image.mirror_promote(force).await?;
    }
    Ok(())
}

/// A site may take its own demotion back at any time, since it cannot know what the other has done since. So
/// the operator waits until the other's has arrived.
async fn promote_if_arrived(image: &Image<Client>) -> Result<(), Error> {
    let snaps = image.header().mirror_snaps();
    if snaps
        .iter()
        .rfind(|snap| snap.fields.complete)
        .is_some_and(|snap| snap.is_original() && snap.is_demoted())
    {
        return Err(Errno::EBUSY.into());
    }
    promote(image, false).await
}

impl Mirrored {
    pub async fn enable(client: &Client, image: Rc<ImageModel>) -> Result<Mirrored, Error> {
        for site in SITES {
            let peer = other_site(site).to_string();
            pool::set_mode(&client.pool(site), PoolMode::Image).await?;
            pool::add_peer(&client.pool(site), &peer, "client.peer", Direction::RxTx).await?;
        }

        let enable = async |image: &Image<Client>| image.mirror_enable(ImageMode::Snapshot).await;
        with_image(&client.pool(SITES[0]), &image.name, enable).await?;

        let moments = RefCell::new(vec![Change::initial()]);
        Ok(Mirrored { image, moments, operator: Gate::default(), is_split: Cell::new(false) })
    }

    fn primary(&self, client: &Client) -> Pool<Client> {
        client.pool(self.image.site.get())
    }

    fn secondary(&self, client: &Client) -> Pool<Client> {
        client.pool(other_site(self.image.site.get()))
    }

    fn begin_moment(&self, client: &Client) -> Underway {
        let underway = Underway::begin(client.world());
        self.moments.borrow_mut().push(underway.change.clone());
        underway
    }

    /// A copy has the bytes of one mirror snapshot, and never a part of two.
    fn check_copy(&self, client: &Client, bytes: &Bytes) {
        let is_of = |moment: &Rc<Change>| self.image.check(&moment.time(), 0, bytes).is_ok();
        if !self.moments.borrow().iter().any(is_of) {
            client.world().fail(format!("the copy has {:?}, which no mirror snapshot had", stamps_in(bytes)));
        }
    }

    pub async fn snapshot(&self, client: &Client) -> Result<(), Errno> {
        let _moment = self.begin_moment(client);
        let take = async |image: &Image<Client>| image.mirror_snapshot().await.map(drop);
        with_image(&self.primary(client), &self.image.name, take).await
    }

    /// Reads what the copy would have after a forced promotion, and the newest snapshot of a user.
    pub async fn read_copy(&self, client: &Client) -> Result<(), Errno> {
        let pool = self.secondary(client);
        let id = directory::id_of(&pool, &self.image.name).await?;
        let snap = newest_whole(&pool, &id).await?;
        // The snapshots of a promotion are not copies.
        let is_copy = !self.is_split.get();

        let image = Image::open_id(&pool, &id, &Open { snap_id: Some(snap), ..Open::default() }).await?;
        let read = image.read(0, BLOCKS_MAX * BLOCK).await;
        image.close().await?;

        if is_copy {
            self.check_copy(client, &read?);
        }

        let newest = self.image.snapshots.borrow().last().cloned();
        match newest {
            Some(snapshot) => read_snapshot(&pool, &self.image, &snapshot).await,
            None => Ok(()),
        }
    }

    /// The planned change of sites, which loses nothing. It goes on where an interrupted one has ended.
    pub async fn hand_over(&self, client: &Client) -> Result<(), Errno> {
        if self.operator.is_taken() {
            return Err(Errno::EBUSY);
        }
        let _alone = self.operator.enter_alone().await;
        // The last request of a dead operator may be on its way.
        client.sleep(Duration::from_nanos(LATENCY_MAX)).await;

        // No daemon makes a first copy of a demoted image.
        let name = &self.image.name;
        let secondary = self.secondary(client);
        newest_whole(&secondary, &directory::id_of(&secondary, name).await?).await?;

        let _moment = self.begin_moment(client);
        self.image.primary_since.set(u64::MAX);
        match with_image(&self.primary(client), name, async |image| image.mirror_demote().await).await {
            Ok(()) | Err(Errno::EINVAL) => {}
            Err(errno) => return Err(errno),
        }

        for _ in 0..PROMOTION_ATTEMPTS {
            match with_image(&secondary, name, promote_if_arrived).await {
                Err(Errno::EBUSY) => client.sleep(Duration::from_secs(1)).await,
                Err(errno) => return Err(errno),
                Ok(()) => {
                    self.image.site.set(secondary.id);
                    self.image.primary_since.set(client.world().now.get());
                    return Ok(());
                }
            }
        }
        Err(Errno::EBUSY)
    }

    /// The copy is promoted by force, under its running daemon, and is an image of its own from then on.
    pub async fn fail_over(&self, client: &Client, all: &Model) -> Result<(), Errno> {
        let pool = self.secondary(client);
        let name = &self.image.name;
        newest_whole(&pool, &directory::id_of(&pool, name).await?).await?;

        self.is_split.set(true);
        with_image(&pool, name, async |image| promote(image, true).await).await?;
        let bytes = read_head(&pool, name).await?;

        let mut images = all.images.borrow_mut();
        if images.iter().any(|image| image.site.get() == pool.id) {
            return Err(Errno::EEXIST);
        }
        self.check_copy(client, &bytes);

        let mut content: Vec<_> = stamps_in(&bytes).into_iter().map(|stamp| [stamp].into()).collect();
        content.resize(BLOCKS_MAX as usize, [0].into());
        images.push(ImageModel::new(name.clone(), pool.id, true, content));
        Ok(())
    }

    /// What must still work when a site is lost for ever, while the daemon hangs on it.
    async fn audit_after_loss(&self, client: &Client, all: &Model, lost: PoolId) -> Result<(), String> {
        if lost != self.image.site.get() {
            return self
                .snapshot(client)
                .await
                .map_err(|e| format!("no mirror snapshot without the peer: {e}"));
        }

        let pool = self.secondary(client);
        let has_copy = async { newest_whole(&pool, &directory::id_of(&pool, &self.image.name).await?).await };
        if has_copy.await == Err(Errno::ENOENT) {
            return Ok(());
        }

        match self.fail_over(client, all).await {
            Ok(()) | Err(Errno::EEXIST) => Ok(()),
            Err(errno) => Err(format!("the copy cannot be promoted without its primary site: {errno}")),
        }
    }

    /// Ends what was interrupted. Unless the sites have parted, the copy must then catch up.
    pub async fn audit(&self, client: &Client, all: &Model) -> Result<(), String> {
        if let Some(lost) = client.world().lost_site.get() {
            return self.audit_after_loss(client, all, lost).await;
        }
        if self.is_split.get() {
            return match self.fail_over(client, all).await {
                Ok(()) | Err(Errno::EEXIST) => Ok(()),
                Err(errno) => Err(format!("a forced promotion cannot be repeated: {errno}")),
            };
        }

        let catch_up = async || {
            let link = link(client, self.secondary(client).id).await?;
            replay(&link).await
        };
        if self.image.primary_since.get() == u64::MAX && self.hand_over(client).await.is_err() {
            let report = catch_up().await;
            self.hand_over(client).await.map_err(|e| format!("a handover does not end: {e}, {report:?}"))?;
        }

        self.snapshot(client).await.map_err(|errno| format!("no mirror snapshot can be taken: {errno}"))?;
        let report = catch_up().await.map_err(|e| format!("the copy does not catch up: {e}"))?;

        let stamps_at = async |pool| read_head(&pool, &self.image.name).await.map(|bytes| stamps_in(&bytes));
        let original = stamps_at(self.primary(client)).await;
        let copy = stamps_at(self.secondary(client)).await;
        if original != copy {
            return Err(format!("the copy has {copy:?} for {original:?}, and its daemon says {report:?}"));
        }
        Ok(())
    }
}

async fn newest_whole(pool: &Pool<Client>, id: &str) -> Result<SnapId, Errno> {
    let snaps = Header::load(pool, id, true).await?.mirror_snaps();
    snaps.iter().rfind(|snap| snap.fields.complete).map(|snap| snap.id).ok_or(Errno::ENOENT)
}

async fn link(client: &Client, site: PoolId) -> Result<Link<Client>, Error> {
    Link::open(client.pool(site), client.pool(other_site(site)), &site.to_string()).await
}

async fn replay(link: &Link<Client>) -> Result<Report, Error> {
    let (_, global) = pool::images(&link.remote).await?.pop_first().ok_or(Errno::ENOENT)?;
    loop {
        if let Some(report) = link.replay(&global, &|_, _| ()).await? {
            return Ok(report);
        }
    }
}

/// The daemon of both sites. As the real one, it ends when it has lost the watch that makes it known.
pub(crate) async fn run_daemon(client: &Client, budget: &Cell<u64>, pause: Duration) -> Result<(), Error> {
    let is_lost = Rc::new(Cell::new(false));
    let mut links = Vec::new();
    for site in SITES {
        let pool = client.pool(site);
        let watched = pool.watch(names::MIRRORING, Duration::ZERO).await?;
        let is_lost = is_lost.clone();
        client.spawn(async move {
            while let Some(WatchEvent::Notified { notify, .. }) = watched.next().await {
                let _ = pool.notify_ack(names::MIRRORING, notify, watched.id, &[]).await;
            }
            is_lost.set(true);
        });
        links.push(link(client, site).await?);
    }

    let mut wait = pause;
    while budget.get() > 0 && !is_lost.get() {
        let before = budget.get();
        for link in &links {
            let report = replay(link).await;
            client
                .world()
                .trace(|| format!("{client}: the daemon of site {} says {report:?}", link.local.id));
        }

        // It looks less often while all clients stand still.
        client.sleep(wait).await;
        wait = if budget.get() == before { (wait * 2).min(Duration::from_secs(8)) } else { pause };
    }
    Ok(())
}
