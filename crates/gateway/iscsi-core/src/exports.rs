//! [`Exports`]: adding and removing exports and logins, for the command line and the cloud.
//!
//! Every call may be repeated after a crash or a timeout. None needs a running gateway.

use crate::mark;
use crate::peers::{self, Reply};
use crate::records::{Export, ImageRef, Instance, Invalid, Iqn, Login, check_serial};
use crate::store::{Change, Store, encode, key};
use core::net::SocketAddr;
use rados_core::{Pool, Rados};
use thiserror::Error;
use types::Errno;

/// The pool that holds the exports unless another is named. It has the CHAP secrets, so it is a pool of its
/// own: whoever may use a pool of images, as compute hosts do, can read all of that pool.
pub const DEFAULT_POOL: &str = rbd_core::holders::EXPORTS_POOL;
/// The most logins of one export.
pub const MAX_LOGINS: usize = 64;
/// How often a gateway may answer that a removed login still has I/O under way. It waits a second each time.
const MAX_BUSY_REPLIES: u32 = 30;

/// Why an export or a login could not be changed.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum ExportError {
    /// A value is not allowed.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    /// No such export.
    #[error("there is no export {0}")]
    NoExport(Iqn),
    /// The image does not exist, or this client may not look at it.
    #[error("image {0}: {1}")]
    Image(String, Errno),
    /// The name is taken.
    #[error("the export {0} exists, with another image or serial number")]
    ExportExists(Iqn),
    /// An image has one export, which holds its reservations.
    #[error("the image is already exported as {0}")]
    ImageExported(String),
    /// The CHAP user is taken.
    #[error("the export has another login of user {0}; remove that first")]
    LoginExists(String),
    /// See [`MAX_LOGINS`].
    #[error("an export can have at most {MAX_LOGINS} logins")]
    TooManyLogins,
    /// The login is gone, but its gateway waits for OSDs before it can confirm the end of its sessions.
    #[error("the gateway at {0} still waits for I/O of the removed login; repeat the removal")]
    Busy(SocketAddr),
    /// A running gateway would put itself on the list again.
    #[error("the gateway at {0} is running; stop it instead")]
    GatewayRuns(SocketAddr),
    /// The cluster refused, or a record is damaged (`EBADMSG`).
    #[error("the pool of iSCSI exports: {0}")]
    Rados(#[from] Errno),
}

/// The exports of a cluster. Cloning clones the handle.
#[derive(Clone, Debug)]
pub struct Exports<R> {
    store: Store<R>,
}

impl<R: Rados> Exports<R> {
    /// The exports in a pool, usually [`DEFAULT_POOL`].
    pub fn new(pool: Pool<R>) -> Exports<R> {
        Exports { store: Store { pool } }
    }

    /// Exports the image `name` of `pool`, which is in the same cluster. Nobody can use it before it has a
    /// login. `serial` must be unique in the world, as a UUID is.
    pub async fn add(&self, iqn: &Iqn, pool: &Pool<R>, name: &str, serial: &str) -> Result<(), ExportError> {
        let export = Self::describe(iqn, pool, name, serial).await?;
        self.insert(&export).await
    }

    /// Adds an export after its image has got the [`mark`], so that an interruption leaves none unprotected.
    pub async fn add_marked(
        &self,
        iqn: &Iqn,
        pool: &Pool<R>,
        name: &str,
        serial: &str,
    ) -> Result<(), ExportError> {
        let export = Self::describe(iqn, pool, name, serial).await?;
        self.is_added(&export).await?;
        mark::set(&pool.rados, &export).await.map_err(|e| ExportError::Image(name.to_owned(), e))?;

        let inserted = self.insert(&export).await;
        // Another command has taken the IQN meanwhile.
        if matches!(inserted, Err(ExportError::ExportExists(_)))
            && self.store.value(key::image(&export.image)).await?.is_none()
        {
            mark::clear(&pool.rados, &export).await.map_err(|e| ExportError::Image(name.to_owned(), e))?;
        }
        inserted
    }

    async fn describe(iqn: &Iqn, pool: &Pool<R>, name: &str, serial: &str) -> Result<Export, ExportError> {
        check_serial(serial)?;
        let id = rbd_core::directory::id_of(pool, name).await;
        let image = ImageRef {
            pool: pool.id,
            namespace: String::from_utf8_lossy(&pool.nspace).into_owned(),
            id: id.map_err(|e| ExportError::Image(name.to_owned(), e))?,
            name: name.to_owned(),
        };
        Ok(Export { iqn: iqn.clone(), image, serial: serial.to_owned(), logins: [].into() })
    }

    /// Whether this export exists already. An error if another has its IQN or its image.
    async fn is_added(&self, export: &Export) -> Result<bool, ExportError> {
        let iqn = &export.iqn;
        let image_key = key::image(&export.image);
        if let Some(old) = self.get(iqn).await? {
            let is_same = key::image(&old.image) == image_key && old.serial == export.serial;
            return if is_same { Ok(true) } else { Err(ExportError::ExportExists(iqn.clone())) };
        }

        match self.store.value(image_key).await?.filter(|other| other != iqn.as_str()) {
            Some(other) => Err(ExportError::ImageExported(String::from_utf8_lossy(&other).into_owned())),
            None => Ok(false),
        }
    }

    async fn insert(&self, export: &Export) -> Result<(), ExportError> {
        let export_key = key::export(&export.iqn);
        let image_key = key::image(&export.image);
        while !self.is_added(export).await? {
            let change = Change::new()
                .expect(&export_key, b"")
                .expect(&image_key, b"")
                .set(export_key.clone(), encode(export))
                .set(image_key.clone(), export.iqn.to_string().into());
            if self.store.commit(change).await? {
                break;
            }
        }
        Ok(())
    }

    /// Removes an export with its logins and reservations; false if there was none. When it returns, no
    /// gateway has the image open.
    pub async fn remove(&self, iqn: &Iqn) -> Result<bool, ExportError> {
        let mut existed = false;

        // The record goes last: until then, a repeated call still finds the owner.
        while self.revoke(iqn, |_| true).await?.is_some() {
            existed = true;
            let Some(export) = self.store.get::<Export>(key::export(iqn)).await? else { break };
            let change = Change::new()
                .expect(&key::export(iqn), &export.bytes)
                .remove(key::export(iqn))
                .remove(key::image(&export.value.image))
                .remove(key::owner(iqn))
                .remove(key::reservations(iqn));

            if export.value.logins.is_empty() && self.store.commit(change).await? {
                break;
            }
        }

        Ok(existed)
    }

    /// Adds a login. It works at every gateway at once.
    pub async fn add_login(&self, iqn: &Iqn, login: &Login) -> Result<(), ExportError> {
        login.check()?;
        let user = login.chap.user();
        loop {
            let stored = self.store.get::<Export>(key::export(iqn)).await?;
            let mut export = stored.ok_or_else(|| ExportError::NoExport(iqn.clone()))?;
            match export.value.logins.insert(user.to_owned(), login.clone()) {
                Some(old) if old == *login => return Ok(()),
                Some(_) => return Err(ExportError::LoginExists(user.to_owned())),
                None if export.value.logins.len() > MAX_LOGINS => return Err(ExportError::TooManyLogins),
                None => {}
            }

            let change = Change::new()
                .expect(&key::export(iqn), &export.bytes)
                .set(key::export(iqn), encode(&export.value))
                .set(key::user(user, iqn), iqn.to_string().into());
            if self.store.commit(change).await? {
                return Ok(());
            }
        }
    }

    /// Removes a login; false if there was none. When it returns, its sessions are closed and their I/O has
    /// ended. An owner that is silent for five seconds is fenced, which needs the monitors' `profile rbd`.
    pub async fn remove_login(&self, iqn: &Iqn, user: &str) -> Result<bool, ExportError> {
        Ok(self.revoke(iqn, |login| login.chap.user() == user).await?.is_some_and(|removed| removed > 0))
    }

    /// Removes all other logins, if the export exists. When it returns, no session of a login that is gone is
    /// left, even if an earlier removal broke off.
    pub async fn retain_logins(&self, iqn: &Iqn, stays: impl Fn(&Login) -> bool) -> Result<(), ExportError> {
        self.revoke(iqn, |login| !stays(login)).await.map(drop)
    }

    /// Removes some logins, and waits for the owner. Answers their number; `None` without the export.
    async fn revoke(&self, iqn: &Iqn, ends: impl Fn(&Login) -> bool) -> Result<Option<usize>, ExportError> {
        let removed = loop {
            let Some(mut export) = self.store.get::<Export>(key::export(iqn)).await? else { return Ok(None) };
            let ended = export.value.logins.values().filter(|login| ends(login));
            let users: Vec<String> = ended.map(|login| login.chap.user().to_owned()).collect();
            export.value.logins.retain(|_, login| !ends(login));

            let change = Change::new()
                .expect(&key::export(iqn), &export.bytes)
                .set(key::export(iqn), encode(&export.value));
            let change = users.iter().fold(change, |change, user| change.remove(key::user(user, iqn)));
            if users.is_empty() || self.store.commit(change).await? {
                break users.len();
            }
        };

        // A gateway that becomes the owner from now on has read the new logins: its claim is guarded by them.
        let Some(owner) = self.owner(iqn).await? else { return Ok(Some(removed)) };
        for _ in 0..MAX_BUSY_REPLIES {
            match peers::notify(&self.store, &owner, Some(iqn)).await? {
                Reply::Busy => continue,
                Reply::Done => {}
                // One that has let go meanwhile has no sessions left.
                Reply::Silent if self.owner(iqn).await? != Some(owner) => {}
                Reply::Silent => peers::fence(&self.store, &owner).await?,
            }
            return Ok(Some(removed));
        }

        Err(ExportError::Busy(owner.portal))
    }

    /// One export.
    pub async fn get(&self, iqn: &Iqn) -> Result<Option<Export>, ExportError> {
        Ok(self.store.get(key::export(iqn)).await?.map(|stored| stored.value))
    }

    /// All exports, by name.
    pub async fn list(&self) -> Result<Vec<Export>, ExportError> {
        Ok(self.store.list(key::EXPORTS).await?)
    }

    /// The gateway that has sessions of an export, or had them when it died.
    pub async fn owner(&self, iqn: &Iqn) -> Result<Option<Instance>, ExportError> {
        Ok(self.store.get(key::owner(iqn)).await?.map(|stored| stored.value))
    }

    /// The gateways that have started, and were neither stopped nor fenced. Each one's portal takes logins to
    /// every export.
    pub async fn gateways(&self) -> Result<Vec<Instance>, ExportError> {
        Ok(self.store.list(key::GATEWAYS).await?)
    }

    /// Whether a gateway answers. That of a dead one takes five seconds.
    pub async fn is_alive(&self, gateway: &Instance) -> Result<bool, ExportError> {
        Ok(peers::notify(&self.store, gateway, None).await? != Reply::Silent)
    }

    /// Fences a dead gateway and takes it off the list; false if none has this portal.
    pub async fn remove_gateway(&self, portal: SocketAddr) -> Result<bool, ExportError> {
        let Some(gateway) = self.store.get::<Instance>(key::gateway(portal)).await? else { return Ok(false) };
        if self.is_alive(&gateway.value).await? {
            return Err(ExportError::GatewayRuns(portal));
        }
        peers::fence(&self.store, &gateway.value).await?;
        Ok(true)
    }
}
