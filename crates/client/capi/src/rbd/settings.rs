//! Pairs that programs keep with images and pools, options that these have for themselves, and who has an
//! image open.

use crate::ffi::{Given, Handle, Out, OutBuffer, Text, answer, give_all};
use crate::rados::{IoCtx, client_addr};
use crate::rbd::create::in_pool;
use crate::rbd::image::Opened;
use crate::rbd::lists::{self, record};
use ::rados::{Errno, Rados};
use ::rbd::overrides::{self, PREFIX};
use ::rbd::{metadata, names};
use bytes::Bytes;
use serde_json::json;
use std::collections::BTreeMap;
use std::ffi::{c_int, c_uint};
use types::options::Opt;

type Pairs = BTreeMap<String, Bytes>;

/// Keys and values, one behind the other in two rooms. ERANGE, with the sizes that they need.
fn give_pairs(
    pairs: &Pairs,
    keys: (OutBuffer, Out<usize>),
    values: (OutBuffer, Out<usize>),
) -> Result<c_int, Errno> {
    let ended = |text: &[u8]| [text, b"\0"].concat();
    let all_keys = pairs.keys().flat_map(|k| ended(k.as_bytes())).collect();
    let all_values = pairs.values().flat_map(|v| ended(v)).collect();
    give_all([keys, values], [all_keys, all_values]).map(|()| 0)
}

/// At most so many pairs; 0 stands for all.
fn limit(max: u64) -> u64 {
    if max == 0 { u64::MAX } else { max }
}

// ---- of an image ------------------------------------------------------------------------------------------

#[unsafe(no_mangle)]
extern "C" fn rbd_metadata_get(image: Handle<Opened>, key: Text, to: OutBuffer, size: Out<usize>) -> c_int {
    answer(|| {
        let key = key.str()?.to_owned();
        let value = image.get()?.wait(async move |i| i.metadata_get(&key).await)?;
        to.give_text(size, &value).map(|()| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_metadata_set(image: Handle<Opened>, key: Text, value: Text) -> c_int {
    answer(|| {
        let key = key.str()?.to_owned();
        let value = value.str()?.to_owned();
        overrides::check(&key, &value, true)?;
        image.get()?.wait(async move |i| i.metadata_set(&key, value.as_bytes()).await).map(|()| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_metadata_remove(image: Handle<Opened>, key: Text) -> c_int {
    answer(|| {
        let key = key.str()?.to_owned();
        image.get()?.wait(async move |i| i.metadata_remove(&key).await).map(|()| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_metadata_list(
    image: Handle<Opened>,
    after: Text,
    max: u64,
    keys: OutBuffer,
    keys_size: Out<usize>,
    values: OutBuffer,
    values_size: Out<usize>,
) -> c_int {
    answer(|| {
        let after = after.str()?.to_owned();
        let pairs = image.get()?.wait(async move |i| {
            metadata::page(i.pool(), &names::header(i.id()), &after, limit(max)).await
        })?;
        give_pairs(&pairs, (keys, keys_size), (values, values_size))
    })
}

// ---- of a pool --------------------------------------------------------------------------------------------

/// Tells all clients that a pool's options changed.
fn tell_clients(io: &IoCtx) -> Result<c_int, Errno> {
    let known = io.client.conf().get(overrides::CHANGED).unwrap_or_default();
    let now = io.client.run(|local| async move { overrides::changed_at(local.now(), &known) })?;
    let set = json!({"prefix": "config set", "who": "global", "name": overrides::CHANGED, "value": now});
    io.client.command_and_map(set)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_pool_metadata_get(io: Handle<IoCtx>, key: Text, to: OutBuffer, size: Out<usize>) -> c_int {
    answer(|| {
        let key = key.str()?.to_owned();
        let value = in_pool(io.get()?, async move |pool| metadata::get(&pool, names::INFO, &key).await)?;
        to.give_text(size, &value).map(|()| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_pool_metadata_set(io: Handle<IoCtx>, key: Text, value: Text) -> c_int {
    answer(|| {
        let io = io.get()?;
        let key = key.str()?.to_owned();
        let value = value.str()?.to_owned();
        let is_option = overrides::check(&key, &value, false)?;
        let set = async move |pool| metadata::set(&pool, names::INFO, &key, value.as_bytes()).await;
        in_pool(io, set)?;
        if is_option { tell_clients(io) } else { Ok(0) }
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_pool_metadata_remove(io: Handle<IoCtx>, key: Text) -> c_int {
    answer(|| {
        let io = io.get()?;
        let key = key.str()?.to_owned();
        let is_option = key.starts_with(PREFIX);
        in_pool(io, async move |pool| metadata::remove(&pool, names::INFO, &key).await)?;
        if is_option { tell_clients(io) } else { Ok(0) }
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_pool_metadata_list(
    io: Handle<IoCtx>,
    after: Text,
    max: u64,
    keys: OutBuffer,
    keys_size: Out<usize>,
    values: OutBuffer,
    values_size: Out<usize>,
) -> c_int {
    answer(|| {
        let after = after.str()?.to_owned();
        let page = async move |pool| metadata::page(&pool, names::INFO, &after, limit(max)).await;
        give_pairs(&in_pool(io.get()?, page)?, (keys, keys_size), (values, values_size))
    })
}

// ---- options ----------------------------------------------------------------------------------------------

/// `rbd_config_source_t`.
mod source {
    pub const CONFIG: u32 = 0;
    pub const POOL: u32 = 1;
    pub const IMAGE: u32 = 2;
}

record! {
    /// `rbd_config_option_t`.
    ConfigOption {
        name: Given = Given::NONE,
        value: Given = Given::NONE,
        source: c_uint = source::CONFIG,
    } owns name, value
}

/// The pool's own options; none while it has no metadata.
fn of_pool(io: &IoCtx) -> Result<Pairs, Errno> {
    match in_pool(io, async |pool| metadata::list(&pool.in_namespace(""), names::INFO).await) {
        Err(Errno::ENOENT) => Ok(Pairs::new()),
        pairs => pairs,
    }
}

/// A record for an option: its value comes from the last of these that has one, or from the configuration.
fn option(io: &IoCtx, option: &Opt, own: &[(c_uint, Pairs)]) -> ConfigOption {
    let key = format!("{PREFIX}{}", option.name);
    let own = own.iter().rev().find_map(|(source, pairs)| Some((*source, pairs.get(&key)?)));
    let (source, value) = match own {
        Some((source, value)) => (source, Given::text(value)),
        None => {
            let value = io.client.conf().get(option.name).unwrap_or_default();
            (source::CONFIG, overrides::shown(option, value).as_str().into())
        }
    };
    ConfigOption { name: option.name.into(), value, source }
}

#[unsafe(no_mangle)]
extern "C" fn rbd_config_pool_list(io: Handle<IoCtx>, to: Out<ConfigOption>, count: Out<c_int>) -> c_int {
    answer(|| {
        let io = io.get()?;
        let own = [(source::POOL, of_pool(io)?)];
        lists::give(to, count, || Ok(overrides::options(false)), |o| option(io, o, &own)).map(|_| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_config_pool_list_cleanup(of: Out<ConfigOption>, count: c_int) {
    lists::free(of, usize::try_from(count).unwrap_or(0));
}

#[unsafe(no_mangle)]
extern "C" fn rbd_config_image_list(
    image: Handle<Opened>,
    to: Out<ConfigOption>,
    count: Out<c_int>,
) -> c_int {
    answer(|| {
        let image = image.get()?;
        let io = IoCtx::new(image.client.clone(), image.pool.id)?;
        let own = image.wait(async |i| i.metadata().await)?;
        let own = [(source::POOL, of_pool(&io)?), (source::IMAGE, own)];
        lists::give(to, count, || Ok(overrides::options(true)), |o| option(&io, o, &own)).map(|_| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_config_image_list_cleanup(of: Out<ConfigOption>, count: c_int) {
    lists::free(of, usize::try_from(count).unwrap_or(0));
}

// ---- watchers ---------------------------------------------------------------------------------------------

record! {
    /// `rbd_image_watcher_t`.
    Watcher { addr: Given = Given::NONE, id: i64 = 0, cookie: u64 = 0 } owns addr
}

#[unsafe(no_mangle)]
extern "C" fn rbd_watchers_list(image: Handle<Opened>, to: Out<Watcher>, count: Out<usize>) -> c_int {
    answer(|| {
        let list = || image.get()?.wait(async |i| i.pool().watchers(names::header(i.id())).await);
        let watcher = |w: &::rados::op::Watcher| Watcher {
            addr: client_addr(&w.addr).as_str().into(),
            id: w.name.num,
            cookie: w.cookie,
        };
        lists::give(to, count, list, watcher).map(|_| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_watchers_list_cleanup(of: Out<Watcher>, count: usize) {
    lists::free(of, count);
}
