//! Changes of a shard.
//!
//! Rows are in the omap, counters in its header. A payload above a KiB lies in units of the object's data:
//! the store's tree would take four times the space for it, and listings would have to read it.

use super::records::{
    Change, Commit, Committed, Counters, Import, Layout, Require, Reshape, Row, decode, encode, key, table,
};
use crate::{ClsContext, ClsError};
use bytes::{Bytes, BytesMut};
use types::Errno;

/// The xattr with the [`Layout`].
pub const LAYOUT: &str = "layout";
/// Begins the keys of free units.
const FREE: u8 = b'f';
const UNIT: usize = 4096;
const IN_ROW_MAX: usize = 1024;
/// Below `osd_max_object_size`. Further payloads stay in their rows.
const UNITS_MAX: u32 = 30_000;
const PAGE: u64 = 256;

s3_records! {
    /// A row in the omap.
    pub struct Stored {
        /// Without a payload that is in units.
        row: Row,
        /// The length of that.
        length: u32,
        units: Vec<u32>,
    }
}

impl Stored {
    /// Runs of units: where each begins in the object, and its part of the payload.
    fn extents(&self) -> impl Iterator<Item = (u64, std::ops::Range<usize>)> {
        let mut done = 0;
        self.units.chunk_by(|a, b| a.checked_add(1) == Some(*b)).map(move |run| {
            let start = done;
            done = (done + run.len() * UNIT).min(self.length as usize);
            (u64::from(run[0]) * UNIT as u64, start..done)
        })
    }

    pub(super) fn with_payload(self, ctx: &mut dyn ClsContext) -> Result<Row, Errno> {
        if self.units.is_empty() {
            return Ok(self.row);
        } else if self.units.len() > UNITS_MAX as usize {
            return Err(Errno::EIO);
        }

        let mut payload = BytesMut::new();
        for (offset, part) in self.extents().filter(|(_, part)| !part.is_empty()) {
            payload.extend_from_slice(&ctx.read(offset, part.len() as u64)?);
        }

        match payload.len() == self.length as usize {
            true => Ok(Row { payload: payload.freeze(), ..self.row }),
            false => Err(Errno::EIO),
        }
    }
}

pub(super) fn layout(ctx: &mut dyn ClsContext) -> Result<Layout, Errno> {
    decode(&ctx.getxattr(LAYOUT)?)
}

/// The first `max` pairs behind a key, by as many requests as the OSD's limit takes.
fn pairs(
    ctx: &mut dyn ClsContext,
    after: &[u8],
    prefix: &[u8],
    max: u64,
) -> Result<Vec<(Bytes, Bytes)>, Errno> {
    let mut all: Vec<(Bytes, Bytes)> = Vec::new();
    loop {
        let limit = (max - all.len() as u64).min(PAGE);
        let (page, has_more) = ctx.omap_get_vals(all.last().map_or(after, |last| &last.0), prefix, limit)?;
        let is_last = !has_more || page.is_empty();
        all.extend(page);
        if is_last || all.len() as u64 >= max {
            return Ok(all);
        }
    }
}

struct Shard<'a> {
    ctx: &'a mut dyn ClsContext,
    counters: Counters,
    has_garbage: bool,
    /// The keys of free units that were taken, and the units that were freed. Both are stored at the end, so
    /// that no read has to pass thousands of this request's own changes.
    taken: Vec<Bytes>,
    freed: Vec<u32>,
}

impl<'a> Shard<'a> {
    fn open(ctx: &'a mut dyn ClsContext) -> Result<Shard<'a>, Errno> {
        let header = ctx.omap_get_header()?;
        let counters = if header.is_empty() { Counters::default() } else { decode(&header)? };
        Ok(Shard { ctx, counters, has_garbage: false, taken: Vec::new(), freed: Vec::new() })
    }

    fn close(mut self) -> Result<Committed, Errno> {
        if !self.taken.is_empty() {
            self.ctx.omap_rm_keys(self.taken)?;
        }

        if !self.freed.is_empty() {
            self.freed.sort_unstable();
            for run in self.freed.chunk_by(|a, b| a.checked_add(1) == Some(*b)) {
                self.ctx.zero(u64::from(run[0]) * UNIT as u64, (run.len() * UNIT) as u64)?;
            }
            let free = |unit: &u32| ([&[FREE][..], &unit.to_be_bytes()].concat().into(), Bytes::new());
            self.ctx.omap_set(self.freed.iter().map(free).collect())?;
            self.counters.free_units = self.counters.free_units.saturating_add(self.freed.len() as u32);
        }

        self.ctx.omap_set_header(encode(&self.counters))?;
        Ok(Committed { has_garbage: self.has_garbage, counters: self.counters })
    }

    fn get(&mut self, key: &[u8]) -> Result<Option<Stored>, Errno> {
        match self.ctx.omap_get_val(key) {
            Err(Errno::ENOENT) => Ok(None),
            bytes => decode(&bytes?).map(Some),
        }
    }

    fn count(&mut self, key: &[u8], stored: &Stored, apply: fn(u64, u64) -> u64) {
        let Stored { row, length, .. } = stored;
        let counters = &mut self.counters;
        let size = key.len() + row.value.len() + row.payload.len() + *length as usize;
        counters.rows = apply(counters.rows, 1);
        counters.stored = apply(counters.stored, size as u64);
        counters.objects = apply(counters.objects, row.objects.into());
        counters.bytes = apply(counters.bytes, row.bytes);
    }

    fn link(&mut self, key: &[u8], stored: &Stored) -> Result<(), Errno> {
        self.count(key, stored, u64::saturating_add);
        self.ctx.omap_set_val(key, encode(stored))
    }

    fn unlink(&mut self, key: &[u8]) -> Result<Option<Stored>, Errno> {
        let Some(stored) = self.get(key)? else { return Ok(None) };
        self.count(key, &stored, u64::saturating_sub);
        self.ctx.omap_rm_key(key)?;
        Ok(Some(stored))
    }

    fn allocate(&mut self, count: usize) -> Result<Vec<u32>, Errno> {
        let mut units = self.freed.split_off(self.freed.len().saturating_sub(count));
        let reused = (count - units.len()).min(self.counters.free_units as usize);
        if reused > 0 {
            let after = self.taken.last().cloned().unwrap_or_default();
            for (key, _) in pairs(self.ctx, &after, &[FREE], reused as u64)? {
                units.push(u32::from_be_bytes(key[1..].try_into().map_err(|_| Errno::EBADMSG)?));
                self.counters.free_units -= 1;
                self.taken.push(key);
            }
        }

        let first = self.counters.units;
        self.counters.units = first.saturating_add((count - units.len()) as u32);
        units.extend(first..self.counters.units);
        Ok(units)
    }

    fn insert(&mut self, key: &[u8], row: Row) -> Result<(), Errno> {
        let mut stored = Stored { row, ..Stored::default() };
        let count = stored.row.payload.len().div_ceil(UNIT);
        let used = self.counters.units.saturating_sub(self.counters.free_units) as usize;
        if stored.row.payload.len() > IN_ROW_MAX && used + count <= UNITS_MAX as usize {
            let payload = std::mem::take(&mut stored.row.payload);
            (stored.length, stored.units) = (payload.len() as u32, self.allocate(count)?);
            for (offset, part) in stored.extents() {
                self.ctx.write(offset, payload.slice(part))?;
            }
        }

        self.link(key, &stored)
    }

    fn remove(&mut self, name: &[u8], from: &[u8]) -> Result<(), Errno> {
        let Some(Stored { row, length, units }) = self.unlink(from)? else { return Ok(()) };
        if !row.holds_data {
            self.freed.extend(units);
            return Ok(());
        }

        let time = self.ctx.now().sec.into();
        let value = Bytes::new();
        // Its stamp differs, so that no guard takes the garbage for the row that it was.
        let row = Row { stamp: !row.stamp, time, value, objects: 0, bytes: 0, ..row };
        self.has_garbage = true;
        self.link(&key(table::TASKS, name, &[row.id]), &Stored { row, length, units })
    }
}

/// Whether the changes would replace a row by one that is no newer, as a commit does that runs a second time.
fn puts_older(changes: &[Change], key: &Bytes, present: &Row) -> bool {
    changes
        .iter()
        .any(|change| matches!(change, Change::Put(at, new) if at == key && new.time <= present.time))
}

pub(super) fn commit(ctx: &mut dyn ClsContext, input: &Bytes) -> Result<Bytes, ClsError> {
    let Commit { name, stamp, adds, expects, changes } = decode(input)?;
    let layout = layout(ctx)?;
    if layout.is_retired || name >= layout.high {
        return Err(Errno::ESTALE.into());
    } else if layout.split.is_some_and(|split| split.cuts.first().is_some_and(|cut| name >= *cut)) {
        return Err(Errno::EBUSY.into());
    } else if adds && layout.seal.is_some() {
        return Err(Errno::EROFS.into());
    }

    for expect in expects {
        let found = pairs(ctx, b"", &expect.prefix, expect.max.into())?;
        let rows = found.iter().map(|(_, bytes)| Ok(decode::<Stored>(bytes)?.row));
        let rows = rows.collect::<Result<Vec<Row>, Errno>>()?;
        let holds = match expect.stamps {
            Some(stamps) => rows.iter().map(|row| row.stamp).eq(stamps),
            None => rows.iter().all(|row| !row.is_guarded && !puts_older(&changes, &expect.prefix, row)),
        };
        if !holds {
            return Err(Errno::ECANCELED.into());
        }
    }

    let mut shard = Shard::open(ctx)?;
    for change in changes {
        match change {
            Change::Put(key, row) => {
                shard.remove(&name, &key)?;
                shard.insert(&key, Row { stamp, ..row })?;
            }
            Change::Move(from, to, value) => {
                let mut stored = shard.unlink(&from)?.ok_or(Errno::ECANCELED)?;
                let value = value.unwrap_or(stored.row.value);
                stored.row = Row { stamp, value, is_guarded: true, ..stored.row };
                shard.remove(&name, &to)?;
                shard.link(&to, &stored)?;
            }
            Change::Remove(key) => shard.remove(&name, &key)?,
            Change::Forget(key) => {
                let units = shard.unlink(&key)?.map(|stored| stored.units);
                shard.freed.extend(units.unwrap_or_default());
            }
        }
    }

    Ok(encode(&shard.close()?))
}

pub(super) fn import(ctx: &mut dyn ClsContext, input: &Bytes) -> Result<Bytes, ClsError> {
    let Import { generation, rows } = decode(input)?;
    if layout(ctx)?.generation != generation {
        return Err(Errno::ECANCELED.into());
    }
    let mut shard = Shard::open(ctx)?;

    // Several gateways may bring the same batch, which does not change meanwhile.
    let mut new = Vec::new();
    for (key, row) in rows {
        if shard.get(&key)?.is_none() {
            new.push((key, row));
        }
    }

    new.into_iter().try_for_each(|(key, row)| shard.insert(&key, row))?;
    shard.close()?;
    Ok(Bytes::new())
}

pub(super) fn reshape(ctx: &mut dyn ClsContext, input: &Bytes) -> Result<Bytes, ClsError> {
    let Reshape { layout: new, require } = decode(input)?;
    let old = layout(ctx)?;
    if old.generation.checked_add(1) != Some(new.generation) {
        return Err(Errno::ECANCELED.into());
    }

    let mut shard = Shard::open(ctx)?;
    let conflicts = match require {
        Require::Nothing => 0,
        Require::NoObjects => shard.counters.objects,
        Require::NoRows => shard.counters.rows,
    };

    if conflicts > 0 {
        return Err(Errno::ENOTEMPTY.into());
    }

    for table in table::ALL.into_iter().filter(|_| new.high < old.high) {
        let first = Bytes::from([&[table][..], &new.high].concat());
        let moved = pairs(shard.ctx, &first, &[table], u64::MAX)?;
        for (key, bytes) in &moved {
            let stored = decode::<Stored>(bytes)?;
            shard.count(key, &stored, u64::saturating_sub);
            shard.freed.extend(stored.units);
        }

        if !moved.is_empty() {
            shard.ctx.omap_rm_range(first, vec![table + 1].into())?;
        }
    }

    shard.ctx.setxattr(LAYOUT, encode(&new))?;
    shard.close()?;
    Ok(Bytes::new())
}
