//! The one object that holds all exports, and the atomic changes of its keys
//! (`docs/design/formats/iscsi.md`).
//!
//! Every change is guarded by the values that it was decided on, so no lock is needed. A guard that does not
//! hold makes the change answer `false`.

use crate::records::{Export, ImageRef, Instance, Iqn};
use bytes::Bytes;
use core::net::SocketAddr;
use denc::{Decode, Encode, Features};
use rados_core::op::{self, Cmp, Pairs};
use rados_core::pool::key_set;
use rados_core::{Op, Pool, Rados};
use types::Errno;

const OBJECT: &str = rbd_core::holders::EXPORTS_OBJECT;

/// Names of keys.
pub(crate) mod key {
    use super::{ImageRef, Iqn, SocketAddr};

    pub const EXPORTS: &str = "export ";
    pub const GATEWAYS: &str = "gateway ";

    pub fn export(iqn: &Iqn) -> String {
        format!("{EXPORTS}{iqn}")
    }

    pub fn owner(iqn: &Iqn) -> String {
        format!("owner {iqn}")
    }

    pub fn reservations(iqn: &Iqn) -> String {
        format!("reservations {iqn}")
    }

    pub fn image(image: &ImageRef) -> String {
        rbd_core::holders::export_key(image.pool, &image.id, &image.namespace)
    }

    /// The prefix of the index keys of a CHAP user. Names have no spaces.
    pub fn users(user: &str) -> String {
        format!("user {user} ")
    }

    pub fn user(user: &str, iqn: &Iqn) -> String {
        format!("{}{iqn}", users(user))
    }

    pub fn gateway(portal: SocketAddr) -> String {
        format!("{GATEWAYS}{portal}")
    }
}

pub(crate) fn encode(value: &impl Encode) -> Bytes {
    denc::to_bytes(value, Features::ALL)
}

/// A record with the bytes that it was read from, for guards. A later release may have written more fields.
#[derive(Clone, Debug)]
pub(crate) struct Stored<T> {
    pub value: T,
    pub bytes: Bytes,
}

impl<T: Decode> Stored<T> {
    fn decode(bytes: Bytes) -> Result<Stored<T>, Errno> {
        Ok(Stored { value: denc::from_bytes(&bytes).map_err(|_| Errno::EBADMSG)?, bytes })
    }
}

/// All that is stored about one export, as of one moment.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub export: Stored<Export>,
    pub owner: Option<Stored<Instance>>,
    pub reservations: Bytes,
}

/// One atomic change.
pub(crate) struct Change(Op);

impl Change {
    pub fn new() -> Change {
        Change(Op::write().create(false))
    }

    /// Requires a key's value. An absent key is empty.
    pub fn expect(self, key: &str, value: &[u8]) -> Change {
        Change(self.0.cmp_omap(key.as_bytes(), Cmp::Eq, value))
    }

    pub fn set(self, key: String, value: Bytes) -> Change {
        Change(self.0.omap_set(&Pairs::from([(key.into(), value)])))
    }

    pub fn remove(self, key: String) -> Change {
        Change(self.0.omap_remove(&key_set([key])))
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Store<R> {
    pub pool: Pool<R>,
}

/// Before the first change there is no object.
fn or_empty<T: Default>(result: Result<T, Errno>) -> Result<T, Errno> {
    match result {
        Err(Errno::ENOENT) => Ok(T::default()),
        other => other,
    }
}

impl<R: Rados> Store<R> {
    /// False if a guard did not hold.
    pub async fn commit(&self, change: Change) -> Result<bool, Errno> {
        // A login must be revocable, and a gateway replaceable, in a full cluster.
        match self.pool.operate(OBJECT, change.0.with_flags(messages::OsdFlags::FULL_TRY)).await {
            Ok(_) => Ok(true),
            Err(Errno::ECANCELED) => Ok(false),
            Err(e) => Err(e),
        }
    }

    async fn values(&self, keys: &[String]) -> Result<Pairs, Errno> {
        let answer = self.pool.operate(OBJECT, Op::read().omap_get_by_keys(&key_set(keys))).await;
        or_empty(answer.and_then(|answer| op::pairs(&answer.output(0))))
    }

    pub async fn value(&self, key: String) -> Result<Option<Bytes>, Errno> {
        Ok(self.values(&[key]).await?.into_values().next())
    }

    pub async fn get<T: Decode>(&self, key: String) -> Result<Option<Stored<T>>, Errno> {
        self.value(key).await?.map(Stored::decode).transpose()
    }

    /// All records whose keys have a prefix.
    pub async fn list<T: Decode>(&self, prefix: &str) -> Result<Vec<T>, Errno> {
        let pairs = or_empty(self.pool.omap(OBJECT, prefix.as_bytes()).await)?;
        pairs.into_values().map(|bytes| Ok(Stored::decode(bytes)?.value)).collect()
    }

    pub async fn entry(&self, iqn: &Iqn) -> Result<Option<Entry>, Errno> {
        let keys = [key::export(iqn), key::owner(iqn), key::reservations(iqn)];
        let mut values = self.values(&keys).await?;
        let [export, owner, reservations] = keys.map(|key| values.remove(key.as_bytes()));
        let Some(export) = export else { return Ok(None) };
        Ok(Some(Entry {
            export: Stored::decode(export)?,
            owner: owner.map(Stored::decode).transpose()?,
            reservations: reservations.unwrap_or_default(),
        }))
    }

    /// The first `max` exports that have a login of this CHAP user.
    pub async fn exports_of(&self, user: &str, max: u64) -> Result<Vec<Export>, Errno> {
        let read = Op::read().omap_get(b"", key::users(user).as_bytes(), max);
        let answer = self.pool.operate(OBJECT, read).await;
        let (index, _) = or_empty(answer.and_then(|answer| op::omap_pairs(&answer.output(0))))?;
        let iqn = |name: &Bytes| std::str::from_utf8(name).ok()?.parse().ok();
        let keys: Vec<String> = index.values().filter_map(iqn).map(|iqn| key::export(&iqn)).collect();
        self.values(&keys).await?.into_values().map(|bytes| Ok(Stored::decode(bytes)?.value)).collect()
    }
}
