//! An image's metadata: pairs that programs keep with it.

use crate::header::input;
use crate::state::Image;
use bytes::Bytes;
use rados_core::{Host, Op, Pool, Rados};
use std::collections::BTreeMap;
use types::Errno;

/// Pairs that one request lists.
const PAGE: u64 = 64;

/// All pairs of a header, or of a pool's settings.
pub async fn list<R: Rados>(pool: &Pool<R>, object: &str) -> Result<BTreeMap<String, Bytes>, Errno> {
    let mut all = BTreeMap::<String, Bytes>::new();
    let mut after = String::new();
    loop {
        let page = page(pool, object, &after, PAGE).await?;
        let count = page.len() as u64;
        let last = page.last_key_value().map(|(k, _)| k.clone());
        all.extend(page);
        match last {
            Some(last) if count >= PAGE && last > after => after = last,
            _ => return Ok(all),
        }
    }
}

/// At most so many pairs behind a key. ENOENT without the object.
pub async fn page<R: Rados>(
    pool: &Pool<R>,
    object: &str,
    after: &str,
    max: u64,
) -> Result<BTreeMap<String, Bytes>, Errno> {
    let args = input(|e| {
        e.put(after);
        e.u64(max);
    });
    let page = pool.call(object.to_owned(), "rbd", "metadata_list", &args).await?;
    denc::from_bytes(&page).map_err(|_| Errno::EIO)
}

/// One value; ENOENT without it.
pub async fn get<R: Rados>(pool: &Pool<R>, object: &str, key: &str) -> Result<Bytes, Errno> {
    let value = pool.call(object.to_owned(), "rbd", "metadata_get", &input(|e| e.put(key))).await?;
    denc::from_bytes(&value).map_err(|_| Errno::EIO)
}

/// Sets one value.
pub async fn set<R: Rados>(pool: &Pool<R>, object: &str, key: &str, value: &[u8]) -> Result<(), Errno> {
    pool.operate(object.to_owned(), set_op(key, value)).await.map(drop)
}

/// Removes one value; ENOENT without it.
pub async fn remove<R: Rados>(pool: &Pool<R>, object: &str, key: &str) -> Result<(), Errno> {
    get(pool, object, key).await?;
    pool.operate(object.to_owned(), remove_op(key)).await.map(drop)
}

fn set_op(key: &str, value: &[u8]) -> Op {
    let pairs: BTreeMap<String, Bytes> = [(key.to_owned(), Bytes::copy_from_slice(value))].into();
    Op::write().call("rbd", "metadata_set", &input(|e| e.put(&pairs)))
}

fn remove_op(key: &str) -> Op {
    Op::write().call("rbd", "metadata_remove", &input(|e| e.put(key)))
}

impl<R: Host> Image<R> {
    /// All pairs.
    pub async fn metadata(&self) -> Result<BTreeMap<String, Bytes>, Errno> {
        list(&self.0.pool, &self.header_name()).await
    }

    /// One value; ENOENT without it.
    pub async fn metadata_get(&self, key: &str) -> Result<Bytes, Errno> {
        get(&self.0.pool, &self.header_name(), key).await
    }

    /// Sets one value.
    pub async fn metadata_set(&self, key: &str, value: &[u8]) -> Result<(), Errno> {
        self.0.settings_stale.set(true);
        self.change_header(set_op(key, value)).await
    }

    /// Removes one value; ENOENT without it.
    pub async fn metadata_remove(&self, key: &str) -> Result<(), Errno> {
        self.metadata_get(key).await?;
        self.0.settings_stale.set(true);
        self.change_header(remove_op(key)).await
    }
}
