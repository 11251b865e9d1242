//! Listings of objects: one after the other, or pieces between two cursors.

use crate::ffi::{Given, Handle, Input, Out, Owned, Text, answer};
use crate::rados::IoCtx;
use rados::op::Listed;
use rados::{Cursor, Errno, Rados};
use std::cmp::Ordering;
use std::collections::VecDeque;
use std::ffi::c_int;
use std::sync::Arc;
use types::{HObject, ObjectLocator, PgId, SnapId};

/// Objects that one request asks for.
const PAGE: u64 = 1024;

/// An object's texts, each with a zero.
struct Entry {
    name: Vec<u8>,
    key: Vec<u8>,
    nspace: Vec<u8>,
}

/// What a `rados_list_ctx_t` leads to.
struct Listing {
    io: Arc<IoCtx>,
    /// Behind the objects of `found`.
    cursor: Cursor,
    /// The first is the program's at the moment.
    found: VecDeque<(Listed, Entry)>,
}

impl IoCtx {
    /// The next objects, at most `max`. None means the end.
    fn list(&self, cursor: &mut Cursor, max: u64) -> Result<Vec<Listed>, Errno> {
        let mut at = cursor.clone();
        let (found, at) = self.run(move |pool| async move {
            let mut found = Vec::new();
            while found.is_empty() && !at.is_end() {
                found = pool.list(&mut at, max).await?;
            }
            Ok((found, at))
        })?;
        *cursor = at;
        Ok(found)
    }

    /// An object's position in the order of listings.
    fn position(&self, of: &Listed) -> Result<HObject, Errno> {
        let pool = self.settings().id;
        let locator =
            ObjectLocator { key: of.key.clone(), nspace: of.nspace.clone(), ..ObjectLocator::pool(pool) };
        let raw = self.cluster().map().object_to_raw_pg(&locator, &of.name).ok_or(Errno::ENOENT)?;
        let key = of.key.clone();
        let name = of.name.clone();
        let nspace = of.nspace.clone();
        Ok(HObject { key, name, snap: SnapId::HEAD, hash: raw.seed, max: false, nspace, pool })
    }

    /// Where the objects with this hash begin.
    fn hash_cursor(&self, hash: u32) -> Cursor {
        Cursor(HObject { hash, pool: self.settings().id, ..HObject::MIN })
    }

    /// The PG that a hash belongs to.
    fn pg_of(&self, hash: u32) -> u32 {
        let pool = self.settings().id;
        self.cluster().map().raw_pg_to_pg(PgId { pool, seed: hash }).map_or(0, |pg| pg.seed)
    }
}

#[unsafe(no_mangle)]
extern "C" fn rados_nobjects_list_open(io: Handle<IoCtx>, to: Out<Owned<Listing>>) -> c_int {
    answer(|| {
        let listing = Listing { io: io.share()?, cursor: Cursor::BEGIN, found: VecDeque::new() };
        to.needed()?.set(Owned::new(listing));
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_nobjects_list_close(list: Owned<Listing>) {
    answer(|| {
        list.close();
        Ok(())
    });
}

#[unsafe(no_mangle)]
extern "C" fn rados_nobjects_list_next(
    list: Owned<Listing>,
    name: Out<Text>,
    key: Out<Text>,
    nspace: Out<Text>,
) -> c_int {
    rados_nobjects_list_next2(list, name, key, nspace, Out::NONE, Out::NONE, Out::NONE)
}

#[unsafe(no_mangle)]
extern "C" fn rados_nobjects_list_next2(
    list: Owned<Listing>,
    name: Out<Text>,
    key: Out<Text>,
    nspace: Out<Text>,
    name_len: Out<usize>,
    key_len: Out<usize>,
    nspace_len: Out<usize>,
) -> c_int {
    answer(|| {
        list.with(|l| {
            l.found.pop_front();
            if l.found.is_empty() {
                let with_zero = |b: &[u8]| [b, b"\0"].concat();
                l.found =
                    l.io.list(&mut l.cursor, PAGE)?
                        .into_iter()
                        .map(|o| {
                            let entry = Entry {
                                name: with_zero(&o.name),
                                key: with_zero(&o.key),
                                nspace: with_zero(&o.nspace),
                            };
                            (o, entry)
                        })
                        .collect();
            }

            let (_, first) = l.found.front().ok_or(Errno::ENOENT)?;
            name.needed()?.set(Text::lent(&first.name));
            key.set(if first.key.len() > 1 { Text::lent(&first.key) } else { Text::NONE });
            nspace.set(Text::lent(&first.nspace));
            name_len.set(first.name.len() - 1);
            key_len.set(first.key.len() - 1);
            nspace_len.set(first.nspace.len() - 1);
            Ok(0)
        })?
    })
}

impl Listing {
    /// Where the program is: at the object that it got last.
    fn current(&self) -> Result<Cursor, Errno> {
        self.found
            .front()
            .map_or_else(|| Ok(self.cursor.clone()), |(now, _)| self.io.position(now).map(Cursor))
    }

    fn seek(&mut self, to: Cursor) -> u32 {
        let hash = to.0.hash;
        self.found.clear();
        self.cursor = to;
        self.io.pg_of(hash)
    }
}

#[unsafe(no_mangle)]
extern "C" fn rados_nobjects_list_get_pg_hash_position(list: Owned<Listing>) -> u32 {
    answer(|| list.with(|l| Ok(l.io.pg_of(l.current()?.0.hash)))?)
}

#[unsafe(no_mangle)]
extern "C" fn rados_nobjects_list_seek(list: Owned<Listing>, position: u32) -> u32 {
    answer(|| list.with(|l| l.seek(l.io.hash_cursor(l.io.pg_of(position)))))
}

#[unsafe(no_mangle)]
extern "C" fn rados_nobjects_list_seek_cursor(list: Owned<Listing>, cursor: Owned<Cursor>) -> u32 {
    answer(|| {
        let to = cursor.with(|c| c.clone())?;
        list.with(|l| l.seek(to))
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_nobjects_list_get_cursor(list: Owned<Listing>, to: Out<Owned<Cursor>>) -> c_int {
    answer(|| {
        to.needed()?.set(Owned::new(list.with(|l| l.current())??));
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_object_list_begin(_io: Handle<IoCtx>) -> Owned<Cursor> {
    answer(|| Ok(Owned::new(Cursor::BEGIN)))
}

#[unsafe(no_mangle)]
extern "C" fn rados_object_list_end(_io: Handle<IoCtx>) -> Owned<Cursor> {
    answer(|| Ok(Owned::new(Cursor::END)))
}

#[unsafe(no_mangle)]
extern "C" fn rados_object_list_is_end(_io: Handle<IoCtx>, cursor: Owned<Cursor>) -> c_int {
    answer(|| cursor.with(|c| c.is_end().into()))
}

#[unsafe(no_mangle)]
extern "C" fn rados_object_list_cursor_free(_io: Handle<IoCtx>, cursor: Owned<Cursor>) {
    answer(|| {
        cursor.close();
        Ok(())
    });
}

#[unsafe(no_mangle)]
extern "C" fn rados_object_list_cursor_cmp(_io: Handle<IoCtx>, a: Owned<Cursor>, b: Owned<Cursor>) -> c_int {
    answer(|| {
        let a = a.with(|c| c.clone())?;
        let b = b.with(|c| c.clone())?;
        Ok(match a.cmp(&b) {
            Ordering::Less => -1,
            Ordering::Equal => 0,
            Ordering::Greater => 1,
        })
    })
}

/// `rados_object_list_item`.
#[repr(C)]
struct Item {
    name_len: usize,
    name: Given,
    nspace_len: usize,
    nspace: Given,
    key_len: usize,
    key: Given,
}

/// (There are no filters.)
#[unsafe(no_mangle)]
extern "C" fn rados_object_list(
    io: Handle<IoCtx>,
    start: Owned<Cursor>,
    finish: Owned<Cursor>,
    max: usize,
    filter: Input,
    filter_len: usize,
    items: Out<Item>,
    next: Out<Owned<Cursor>>,
) -> c_int {
    answer(|| {
        let io = io.get()?;
        if !filter.bytes(filter_len)?.is_empty() {
            return Err(Errno::EOPNOTSUPP);
        }

        let mut at = start.with(|c| c.clone())?;
        let finish = finish.with(|c| c.clone())?;
        let none = || Item {
            name_len: 0,
            name: Given::NONE,
            nspace_len: 0,
            nspace: Given::NONE,
            key_len: 0,
            key: Given::NONE,
        };
        (0..max).for_each(|i| items.at(i).set(none()));

        let found = if max == 0 || at >= finish { Vec::new() } else { io.list(&mut at, max as u64)? };
        let mut count = 0;
        for object in found {
            if !finish.is_end() && io.position(&object)? >= finish.0 {
                break;
            }
            let mut item = none();
            (item.name, item.name_len) = (Given::copy(&object.name), object.name.len());
            (item.nspace, item.nspace_len) = (Given::copy(&object.nspace), object.nspace.len());
            (item.key, item.key_len) = (Given::copy(&object.key), object.key.len());
            items.at(count).set(item);
            count += 1;
        }

        next.get_owned()?.with(|c| *c = at.min(finish))?;
        Ok(count as c_int)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_object_list_free(count: usize, items: crate::ffi::List<Item>) {
    answer(|| {
        for item in items.items(count)? {
            [item.name, item.nspace, item.key].into_iter().for_each(Given::free);
        }
        Ok(())
    });
}

/// The piece `n` of `m` between two cursors, by hash.
#[unsafe(no_mangle)]
extern "C" fn rados_object_list_slice(
    io: Handle<IoCtx>,
    start: Owned<Cursor>,
    finish: Owned<Cursor>,
    n: usize,
    m: usize,
    slice_start: Out<Owned<Cursor>>,
    slice_finish: Out<Owned<Cursor>>,
) {
    answer(|| {
        let io = io.get()?;
        let start = start.with(|c| c.clone())?;
        let finish = finish.with(|c| c.clone())?;
        if n >= m {
            return Err(Errno::EINVAL);
        }

        const ALL: u128 = 1 << 32;
        let position = |c: &Cursor| if c.is_end() { ALL } else { c.0.hash.reverse_bits().into() };
        let from = position(&start);
        let to = position(&finish);
        let at = |n: usize| from + to.saturating_sub(from) * n as u128 / m as u128;
        let cursor = |at: u128| match u32::try_from(at) {
            Ok(reversed) => io.hash_cursor(reversed.reverse_bits()),
            Err(_) => Cursor::END,
        };
        let first = if n == 0 { start } else { cursor(at(n)) };
        let last = if n == m - 1 { finish } else { cursor(at(n + 1)) };
        slice_start.get_owned()?.with(|c| *c = first)?;
        slice_finish.get_owned()?.with(|c| *c = last)
    });
}
