//! Mirroring: a site's name, and a pool's mode and peers.

use crate::ffi::{Given, Handle, Out, OutBuffer, Text, answer, give_all};
use crate::rados::{Client, IoCtx};
use crate::rbd::create::in_pool;
use crate::rbd::lists::{self, record};
use ::rados::Errno;
use ::rbd::mirror::pool::{self, PeerChange};
use ::rbd::mirror::{self, Direction, Peer, PoolMode, site};
use std::ffi::{c_int, c_uint};

/// One of stock's enums, by its number.
pub fn numbered<T>(number: c_uint, of: fn(u8) -> Option<T>) -> Result<T, Errno> {
    u8::try_from(number).ok().and_then(of).ok_or(Errno::EINVAL)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_mirror_site_name_get(client: Handle<Client>, to: OutBuffer, size: Out<usize>) -> c_int {
    answer(|| {
        let name = client.get()?.run(async |local| site::name(&local).await)??;
        to.give_text(size, name.as_bytes()).map(|()| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_mirror_site_name_set(client: Handle<Client>, name: Text) -> c_int {
    answer(|| {
        let name = name.str()?.to_owned();
        client.get()?.run(async move |local| site::set_name(&local, &name).await)?.map(|()| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_mirror_mode_get(io: Handle<IoCtx>, out: Out<c_uint>) -> c_int {
    answer(|| {
        out.needed()?.set(in_pool(io.get()?, async |pool| pool::mode_number(&pool).await)?);
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_mirror_mode_set(io: Handle<IoCtx>, mode: c_uint) -> c_int {
    answer(|| {
        if mode == pool::INIT_ONLY {
            return in_pool(io.get()?, async |pool| Ok(pool::set_init_only(&pool).await?)).map(|()| 0);
        }

        let mode = numbered(mode, PoolMode::of)?;
        in_pool(io.get()?, async move |pool| Ok(pool::set_mode(&pool, mode).await?)).map(|()| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_mirror_uuid_get(io: Handle<IoCtx>, to: OutBuffer, size: Out<usize>) -> c_int {
    answer(|| {
        let uuid = in_pool(io.get()?, async |pool| pool::uuid(&pool).await)?;
        to.give_text(size, uuid.as_bytes()).map(|()| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_mirror_peer_bootstrap_create(io: Handle<IoCtx>, to: OutBuffer, size: Out<usize>) -> c_int {
    answer(|| {
        let token = in_pool(io.get()?, async |pool| Ok(site::Token::create(&pool).await?.text()))?;
        to.give_text(size, token.as_bytes()).map(|()| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_mirror_peer_bootstrap_import(io: Handle<IoCtx>, direction: c_uint, token: Text) -> c_int {
    answer(|| {
        let direction = numbered(direction, Direction::of)?;
        let token = token.str()?.to_owned();
        in_pool(io.get()?, async move |pool| Ok(mirror::import(&pool, &token, direction).await?)).map(|()| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_mirror_peer_site_add(
    io: Handle<IoCtx>,
    to: OutBuffer,
    size: usize,
    direction: c_uint,
    site: Text,
    client: Text,
) -> c_int {
    answer(|| {
        // Stock's answer where a uuid does not fit.
        if size <= 36 {
            return Err(Errno::E2BIG);
        }
        let direction = numbered(direction, Direction::of)?;
        let site = site.str()?.to_owned();
        let client = client.str()?.to_owned();
        let add = async move |pool| Ok(pool::add_peer(&pool, &site, &client, direction).await?);
        to.fill_text(size, in_pool(io.get()?, add)?.as_bytes()).map(|()| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_mirror_peer_add(
    io: Handle<IoCtx>,
    to: OutBuffer,
    size: usize,
    site: Text,
    client: Text,
) -> c_int {
    rbd_mirror_peer_site_add(io, to, size, Direction::RxTx as c_uint, site, client)
}

fn change(io: Handle<IoCtx>, uuid: &Text, change: Result<PeerChange, Errno>) -> c_int {
    answer(|| {
        let uuid = uuid.str()?.to_owned();
        let change = change?;
        in_pool(io.get()?, async move |pool| pool::change_peer(&pool, &uuid, change).await).map(|()| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_mirror_peer_site_set_name(io: Handle<IoCtx>, uuid: Text, name: Text) -> c_int {
    change(io, &uuid, name.str().map(|name| PeerChange::Site(name.into())))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_mirror_peer_site_set_client_name(io: Handle<IoCtx>, uuid: Text, name: Text) -> c_int {
    change(io, &uuid, name.str().map(|name| PeerChange::Client(name.into())))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_mirror_peer_site_set_direction(io: Handle<IoCtx>, uuid: Text, direction: c_uint) -> c_int {
    change(io, &uuid, numbered(direction, Direction::of).map(PeerChange::Direction))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_mirror_peer_site_remove(io: Handle<IoCtx>, uuid: Text) -> c_int {
    answer(|| {
        let uuid = uuid.str()?.to_owned();
        in_pool(io.get()?, async move |pool| site::remove_peer(&pool, &uuid).await).map(|()| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_mirror_peer_site_get_attributes(
    io: Handle<IoCtx>,
    uuid: Text,
    keys: OutBuffer,
    keys_size: Out<usize>,
    values: OutBuffer,
    values_size: Out<usize>,
    count: Out<usize>,
) -> c_int {
    answer(|| {
        let uuid = uuid.str()?.to_owned();
        let all = in_pool(io.get()?, async move |pool| site::attributes(&pool, &uuid).await)?;
        let ended = |text: &String| [text.as_bytes(), b"\0"].concat();
        let texts = [all.keys().flat_map(ended).collect(), all.values().flat_map(ended).collect()];
        count.needed()?.set(all.len());
        give_all([(keys, keys_size), (values, values_size)], texts).map(|()| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_mirror_peer_site_set_attributes(
    io: Handle<IoCtx>,
    uuid: Text,
    keys: Text,
    values: Text,
    count: usize,
) -> c_int {
    answer(|| {
        let uuid = uuid.str()?.to_owned();
        let all = keys.row(count)?.into_iter().zip(values.row(count)?).collect();
        in_pool(io.get()?, async move |pool| site::set_attributes(&pool, &uuid, &all).await).map(|()| 0)
    })
}

record! {
    /// `rbd_mirror_peer_site_t`.
    PeerSite {
        uuid: Given = Given::NONE,
        direction: c_uint = 0,
        site: Given = Given::NONE,
        mirror_uuid: Given = Given::NONE,
        client: Given = Given::NONE,
        last_seen: i64 = 0,
    } owns uuid, site, mirror_uuid, client
}
record! {
    /// `rbd_mirror_peer_t`.
    OldPeer { uuid: Given = Given::NONE, site: Given = Given::NONE, client: Given = Given::NONE }
    owns uuid, site, client
}

fn peers(io: Handle<IoCtx>) -> Result<Vec<Peer>, Errno> {
    in_pool(io.get()?, async |pool| pool::peers(&pool).await)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_mirror_peer_site_list(io: Handle<IoCtx>, to: Out<PeerSite>, count: Out<c_int>) -> c_int {
    let record = |peer: &Peer| PeerSite {
        uuid: peer.uuid.as_str().into(),
        direction: peer.direction.into(),
        site: peer.site.as_str().into(),
        mirror_uuid: peer.mirror_uuid.as_str().into(),
        client: peer.client.as_str().into(),
        last_seen: peer.last_seen.sec.into(),
    };
    answer(|| lists::give(to, count, || peers(io), record).map(|_| 0))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_mirror_peer_list(io: Handle<IoCtx>, to: Out<OldPeer>, count: Out<c_int>) -> c_int {
    let record = |peer: &Peer| OldPeer {
        uuid: peer.uuid.as_str().into(),
        site: peer.site.as_str().into(),
        client: peer.client.as_str().into(),
    };
    answer(|| lists::give(to, count, || peers(io), record).map(|_| 0))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_mirror_peer_site_list_cleanup(all: Out<PeerSite>, count: c_int) {
    lists::free(all, count.try_into().unwrap_or(0));
}

#[unsafe(no_mangle)]
extern "C" fn rbd_mirror_peer_list_cleanup(all: Out<OldPeer>, count: c_int) {
    lists::free(all, count.try_into().unwrap_or(0));
}

/// Declares the older names of functions.
macro_rules! older {
    ($($old:ident = $new:ident($($arg:ident: $ty:ty),*);)*) => {
        $(
            #[unsafe(no_mangle)]
            extern "C" fn $old(io: Handle<IoCtx>, uuid: Text, $($arg: $ty),*) -> c_int {
                $new(io, uuid, $($arg),*)
            }
        )*
    };
}

older! {
    rbd_mirror_peer_remove = rbd_mirror_peer_site_remove();
    rbd_mirror_peer_set_client = rbd_mirror_peer_site_set_client_name(name: Text);
    rbd_mirror_peer_set_cluster = rbd_mirror_peer_site_set_name(name: Text);
    rbd_mirror_peer_set_attributes = rbd_mirror_peer_site_set_attributes(keys: Text, values: Text, count: usize);
    rbd_mirror_peer_get_attributes = rbd_mirror_peer_site_get_attributes(
        keys: OutBuffer, keys_size: Out<usize>, values: OutBuffer, values_size: Out<usize>, count: Out<usize>
    );
}
