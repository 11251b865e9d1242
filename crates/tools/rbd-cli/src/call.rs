//! [`Call`]: one run of `rbd`, with its command line and its connection to the cluster.

use super::args::{self, Args};
use super::fail::{Done, Fail, Tried, errno_text};
use super::spec::Names;
use rados::{Conf, Local, OsdFlags, Pool, Rados};
use rbd::{LocalImage, Open, directory, overrides};
use runtime::say::aside;
use serde_json::Value;
use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::future::pending;
use tokio::signal::unix::{SignalKind, signal};
use types::{Errno, PoolId};

/// Commands that also work while the pool is full, as stock's do.
const FREES_SPACE: &[&str] = &[
    "remove",
    "snap remove",
    "snap purge",
    "snap unprotect",
    "trash remove",
    "trash purge",
    "migration abort",
    "migration commit",
];

pub struct Call {
    pub args: Args,
    /// The user and the options of ceph.conf.
    pub conf: Conf,
    local: OnceCell<Local>,
    /// Options that the pool of a new image has for itself.
    of_pool: RefCell<BTreeMap<String, String>>,
}

impl Call {
    /// What a new snapshot asks of the image's other clients.
    pub fn quiesce(&self) -> Result<rbd::Quiesce, Fail> {
        match (self.args.is("skip-quiesce"), self.args.is("ignore-quiesce-error")) {
            (true, true) => {
                Err(Fail::wrong("ignore-quiesce-error cannot be used together with skip-quiesce"))
            }
            (true, false) => Ok(rbd::Quiesce::Skip),
            (false, true) => Ok(rbd::Quiesce::IgnoreErrors),
            (false, false) => Ok(rbd::Quiesce::Required),
        }
    }

    /// Nothing is connected yet.
    pub fn new(args: Args, conf: Conf) -> Call {
        Call { args, conf, local: OnceCell::new(), of_pool: RefCell::default() }
    }

    pub async fn cluster(&self) -> Result<Local, Fail> {
        if let Some(local) = self.local.get() {
            return Ok(local.clone());
        }

        let local = Local::connect(&self.conf).await.map_err(|e| {
            aside(&format!("rbd: {e}"));
            Fail::new(e.errno(), "rbd: couldn't connect to the cluster!")
        })?;
        local.open_admin();
        Ok(self.local.get_or_init(|| local).clone())
    }

    /// The manager's answer to a command, as JSON; null if it has none.
    pub async fn mgr_command(&self, command: Value) -> Result<Value, Fail> {
        let client = self.conf.teller().await.tried("rbd: couldn't connect to the cluster")?;
        let answer = client.manager(None, command.to_string(), Default::default()).await;
        if answer.code < 0 {
            let errno = Errno::new(-answer.code);
            let prefix = command["prefix"].as_str().unwrap_or_default();
            return Err(Fail::new(
                errno,
                format!("rbd: {prefix} failed: {}: {}", errno_text(errno), answer.outs),
            ));
        }

        Ok(serde_json::from_slice(&answer.outbl).unwrap_or_default())
    }

    /// An option of images: what was set, or stock's default.
    pub fn option(&self, name: &str) -> String {
        let own = self.of_pool.borrow().get(name).cloned();
        own.or_else(|| self.conf.get(name)).unwrap_or_default()
    }

    /// From now on, options are those for new images of a pool.
    pub async fn follow_pool(&self, pool: &Pool<Local>) -> Result<(), Fail> {
        let own = overrides::of_pool(pool).await.tried("rbd: failed to read the pool's options")?;
        *self.of_pool.borrow_mut() = own;
        Ok(())
    }

    /// The same as a number; 0 for anything else.
    pub fn option_number(&self, name: &str) -> u64 {
        args::bytes(&self.option(name)).unwrap_or(0)
    }

    /// The pool with the namespace of these names.
    pub async fn pool(&self, names: &Names) -> Result<Pool<Local>, Fail> {
        let local = self.cluster().await?;
        let default = self.option("rbd_default_pool");
        let name = if names.pool.is_empty() { &default } else { &names.pool };
        let mut pool = Pool::open(local, name).await.map_err(|e| {
            if e == Errno::ENOENT && *name == default {
                let text = format!("rbd: error opening default pool '{name}'\nEnsure that the default pool has been created or specify an alternate pool name.");
                return Fail::new(e, text);
            }
            Fail::at(&format!("rbd: error opening pool '{name}'"), e)
        })?;

        if FREES_SPACE.contains(&self.args.command.words) {
            pool.flags |= OsdFlags::FULL_TRY;
        }

        if names.namespace.is_empty() {
            return Ok(pool);
        }

        let exists = directory::namespace_exists(&pool, &names.namespace).await;
        if !exists.tried("rbd: error asserting namespace")? {
            let text = format!("rbd: namespace '{}' does not exist.", names.namespace);
            return Err(Fail::new(Errno::ENOENT, text));
        }

        Ok(pool.in_namespace(names.namespace.clone()))
    }

    /// Does something with an image, and closes it, however that ends.
    pub async fn with_image<T>(
        &self,
        names: &Names,
        read_only: bool,
        work: impl AsyncFnOnce(&LocalImage) -> Result<T, Fail>,
    ) -> Result<T, Fail> {
        let pool = self.pool(names).await?;

        // (`closed` flushes it.)
        let how = Open { read_only, cache: true, ..Open::default() };
        let (what, opened) = match self.args.text("image-id").filter(|_| names.image.is_empty()) {
            Some(id) => (format!("image with id {id}"), LocalImage::open_id(&pool, id, &how).await),
            None => (format!("image {}", names.image), LocalImage::open(&pool, &names.image, &how).await),
        };
        let image = opened.tried(&format!("rbd: error opening {what}"))?;
        closed(&image, async |image| {
            if !names.snap.is_empty() {
                self.set_snap(image, &names.snap).await?;
            }
            work(image).await
        })
        .await
    }

    async fn set_snap(&self, image: &LocalImage, snap: &str) -> Done {
        let id = image.header().user_snap(snap).map(|s| s.info.id);
        let set = match id {
            Ok(id) => image.set_snap(id).await,
            Err(e) => Err(e),
        };
        set.map_err(|e| Fail::new(e, format!("error setting snapshot context: {}", errno_text(e))))
    }
}

/// Waits until the user, or the system, wants the program to end. Gives the exit code.
async fn interrupted() -> i32 {
    let interrupt = signal(SignalKind::interrupt());
    let terminate = signal(SignalKind::terminate());
    let (Ok(mut interrupt), Ok(mut terminate)) = (interrupt, terminate) else { return pending().await };

    // (As a shell shows them.)
    tokio::select! {
        _ = interrupt.recv() => 130,
        _ = terminate.recv() => 143,
    }
}

/// Gives up the work when the program is told to end.
pub async fn until_interrupted<T>(work: impl Future<Output = Result<T, Fail>>) -> Result<T, Fail> {
    tokio::select! {
        done = work => done,
        code = interrupted() => Err(Fail { text: String::new(), code }),
    }
}

/// Does something with an open image, and closes it, also when the program is told to end: others would wait
/// for half a minute for a client that is gone.
pub async fn closed<T>(
    image: &LocalImage,
    work: impl AsyncFnOnce(&LocalImage) -> Result<T, Fail>,
) -> Result<T, Fail> {
    let done = until_interrupted(work(image)).await;
    let closed = image.close().await.tried("rbd: error closing the image");
    // (The first error says more.)
    done.and_then(|done| closed.map(|()| done))
}

/// A pool's name by its id.
pub fn pool_name(rados: &impl Rados, id: PoolId) -> Option<String> {
    rados.map().pool_names.get(&id).cloned()
}
