//! Class `user`: the buckets of one user of the object gateway, in the omap by name, and their sums in its
//! header.
//!
//! It follows `cls/user` of 16.2, and also reads the older forms of entries.

use crate::rbd::util::bytes_of;
use crate::{Class, ClsContext, ClsError, Method};
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder, Features};
use types::{Errno, Utime};

type Out = Result<Bytes, ClsError>;

/// Most entries that one call lists, and that are read at once.
const ENTRIES_MAX: u64 = 1000;

pub const CLASS: Class = Class {
    name: "user",
    methods: &[
        Method::rw("set_buckets_info", set_buckets_info),
        Method::rw("complete_stats_sync", complete_stats_sync),
        Method::rw("remove_bucket", remove_bucket),
        Method::r("list_buckets", list_buckets),
        Method::r("get_header", get_header),
        Method::rw("reset_user_stats", reset_user_stats),
        Method::rw("reset_user_stats2", reset_user_stats2),
    ],
};

/// Opens a struct whose versions before `since` had neither compat version nor length: then the fields follow
/// in `d`.
fn open_old<'a>(
    d: &mut Decoder<'a>,
    what: &'static str,
    known: u8,
    since: u8,
) -> Result<(u8, Option<Decoder<'a>>), DencError> {
    match d.peek_rest().first() {
        Some(v) if *v < since => Ok((d.u8()?, None)),
        _ => d.open(what, known).map(|(v, d)| (v, Some(d))),
    }
}

/// `cls_user_bucket`. Pools are only named where there is no placement rule.
#[derive(Clone, Default)]
struct Bucket {
    name: Bytes,
    marker: Bytes,
    id: Bytes,
    placement: Bytes,
    data_pool: Bytes,
    index_pool: Bytes,
    extra_pool: Bytes,
}

impl Encode for Bucket {
    fn encode(&self, e: &mut Encoder) {
        if self.placement.is_empty() {
            let fields =
                [&self.name, &self.data_pool, &self.marker, &self.id, &self.index_pool, &self.extra_pool];
            e.versioned(7, 3, |e| fields.into_iter().for_each(|f| e.put(f)));
        } else {
            let fields = [&self.name, &self.marker, &self.id, &self.placement];
            e.versioned(9, 8, |e| fields.into_iter().for_each(|f| e.put(f)));
        }
    }
}

impl Decode for Bucket {
    fn decode(outer: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (v, mut inner) = open_old(outer, "cls_user_bucket", 8, 3)?;
        let d = inner.as_mut().unwrap_or(outer);
        let mut b = Bucket { name: d.blob()?, ..Bucket::default() };
        if v < 8 {
            b.data_pool = d.blob()?;
        }

        if v >= 2 {
            b.marker = d.blob()?;
            b.id = if v <= 3 {
                // Stock's buffer takes 15 digits.
                let mut id = d.u64()?.to_string();
                id.truncate(15);
                id.into()
            } else {
                d.blob()?
            };
        }

        if v < 8 {
            b.index_pool = if v >= 5 { d.blob()? } else { b.data_pool.clone() };
            if v >= 7 {
                b.extra_pool = d.blob()?;
            }
        } else {
            b.placement = d.blob()?;
            if v == 8 && b.placement.is_empty() {
                (b.data_pool, b.index_pool, b.extra_pool) = (d.blob()?, d.blob()?, d.blob()?);
            }
        }

        Ok(b)
    }
}

/// `cls_user_bucket_entry`.
#[derive(Clone, Default)]
struct Entry {
    bucket: Bucket,
    size: u64,
    size_rounded: u64,
    created: Utime,
    count: u64,
    /// It is part of the sums.
    counted: bool,
}

impl Encode for Entry {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(9, 5, |e| {
            e.put("");
            e.u64(self.size);
            e.u32(self.created.sec);
            e.u64(self.count);
            e.put(&self.bucket);
            e.u64(self.size_rounded);
            e.bool(self.counted);
            e.put(&self.created);
        });
    }
}

impl Decode for Entry {
    const MIN_SIZE: usize = 17;

    fn decode(outer: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (v, mut inner) = open_old(outer, "cls_user_bucket_entry", 9, 5)?;
        let d = inner.as_mut().unwrap_or(outer);
        d.blob()?;

        let size = d.u64()?;
        let mut entry =
            Entry { size, size_rounded: size, created: Utime::from_secs(d.u32()?), ..Entry::default() };
        if v >= 2 {
            entry.count = d.u64()?;
        }

        if v >= 3 {
            entry.bucket = d.get()?;
        }

        if v >= 4 {
            entry.size_rounded = d.u64()?;
        }

        if v >= 6 {
            entry.counted = d.bool()?;
        }

        if v >= 7 {
            entry.created = real_time(d)?;
        }

        if v == 8 {
            d.blob()?;
        }

        Ok(entry)
    }
}

/// A time whose nanoseconds may be more than a second.
fn real_time(d: &mut Decoder<'_>) -> Result<Utime, DencError> {
    Ok(Utime::from_nanos(d.get::<Utime>()?.as_nanos()))
}

/// `cls_user_stats`. Sums wrap around, as in stock: an entry may say that it was counted when it was not.
#[derive(Default)]
struct Sums {
    entries: u64,
    bytes: u64,
    rounded: u64,
}

impl Sums {
    fn add(&mut self, e: &Entry) {
        self.entries = self.entries.wrapping_add(e.count);
        self.bytes = self.bytes.wrapping_add(e.size);
        self.rounded = self.rounded.wrapping_add(e.size_rounded);
    }

    fn subtract(&mut self, e: &Entry) {
        self.entries = self.entries.wrapping_sub(e.count);
        self.bytes = self.bytes.wrapping_sub(e.size);
        self.rounded = self.rounded.wrapping_sub(e.size_rounded);
    }
}

impl Encode for Sums {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| [self.entries, self.bytes, self.rounded].into_iter().for_each(|n| e.u64(n)));
    }
}

impl Decode for Sums {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("cls_user_stats", 1)?;
        Ok(Sums { entries: d.u64()?, bytes: d.u64()?, rounded: d.u64()? })
    }
}

/// `cls_user_header`.
#[derive(Default)]
struct Header {
    sums: Sums,
    synced: Utime,
    updated: Utime,
}

impl Encode for Header {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.put(&self.sums);
            e.put(&self.synced);
            e.put(&self.updated);
        });
    }
}

impl Decode for Header {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("cls_user_header", 1)?;
        Ok(Header { sums: d.get()?, synced: real_time(&mut d)?, updated: real_time(&mut d)? })
    }
}

fn load_header(ctx: &mut dyn ClsContext) -> Result<Header, ClsError> {
    let bytes = ctx.omap_get_header()?;
    if bytes.is_empty() {
        return Ok(Header::default());
    }
    denc::from_bytes_exact(&bytes).map_err(|_| Errno::EIO.into())
}

fn store_header(ctx: &mut dyn ClsContext, header: &Header) -> Out {
    ctx.omap_set_header(bytes_of(header))?;
    Ok(Bytes::new())
}

/// `None` when there is no bucket of that name.
fn load_entry(ctx: &mut dyn ClsContext, name: &Bytes) -> Result<Option<Entry>, ClsError> {
    if name.is_empty() {
        return Err(Errno::EINVAL.into());
    }

    match ctx.omap_get_val(name) {
        Ok(b) => denc::from_bytes(&b).map(Some).map_err(|_| Errno::EIO.into()),
        Err(Errno::ENOENT) => Ok(None),
        Err(e) => Err(e.into()),
    }
}

/// With `add` buckets are made, or get a new id and time; without, the numbers of those that are there
/// change.
fn set_buckets_info(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let (_, mut d) = Decoder::new(input).open("cls_user_set_buckets_op", 1)?;
    let updates: Vec<Entry> = d.get()?;
    let add: bool = d.bool()?;
    let time: Utime = real_time(&mut d)?;
    let mut header = load_header(ctx)?;
    for update in updates {
        let name = update.bucket.name.clone();
        let mut entry = match load_entry(ctx, &name)? {
            Some(entry) => entry,
            None if add => update.clone(),
            // It was removed meanwhile.
            None => continue,
        };

        if entry.counted {
            header.sums.subtract(&entry);
        }

        if add {
            entry.bucket.id = update.bucket.id;
            entry.created = update.created;
        } else {
            (entry.size, entry.size_rounded, entry.count) = (update.size, update.size_rounded, update.count);
        }

        entry.counted = true;
        ctx.omap_set_val(&name, bytes_of(&entry))?;
        header.sums.add(&entry);
    }

    header.updated = header.updated.max(time);
    store_header(ctx, &header)
}

fn complete_stats_sync(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let (_, mut d) = Decoder::new(input).open("cls_user_complete_stats_sync_op", 1)?;
    let time = real_time(&mut d)?;
    let mut header = load_header(ctx)?;
    header.synced = header.synced.max(time);
    store_header(ctx, &header)
}

fn remove_bucket(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let (_, mut d) = Decoder::new(input).open("cls_user_remove_bucket_op", 1)?;
    let bucket: Bucket = d.get()?;
    let mut header = load_header(ctx)?;
    let Some(entry) = load_entry(ctx, &bucket.name)? else { return Ok(Bytes::new()) };
    ctx.omap_rm_key(&bucket.name)?;

    if !entry.counted {
        return Ok(Bytes::new());
    }

    header.sums.subtract(&entry);
    store_header(ctx, &header)
}

/// Buckets behind a marker and before an end. Damaged ones are left out.
fn list_buckets(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let (v, mut d) = Decoder::new(input).open("cls_user_list_buckets_op", 2)?;
    let marker: Bytes = d.blob()?;
    let max: i32 = d.get()?;
    let end = if v >= 2 { d.blob()? } else { Bytes::new() };

    // A negative count is a large one, as in stock.
    let max = u64::try_from(max).unwrap_or(ENTRIES_MAX).min(ENTRIES_MAX);
    let (page, mut more) = ctx.omap_get_vals(&marker, b"", max)?;
    let mut last = Bytes::new();
    let mut found: Vec<Entry> = Vec::new();
    for (key, value) in page {
        last = key;
        if !end.is_empty() && end <= last {
            more = false;
            break;
        }
        found.extend(denc::from_bytes::<Entry>(&value));
    }

    let mut e = Encoder::new(Features::ALL);
    e.versioned(1, 1, |e| {
        e.put(&found);
        e.blob(if more { &last } else { b"" });
        e.bool(more);
    });
    Ok(e.finish())
}

fn get_header(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    Decoder::new(input).open("cls_user_get_header_op", 1)?;
    let header = load_header(ctx)?;
    let mut e = Encoder::new(Features::ALL);
    e.versioned(1, 1, |e| e.put(&header));
    Ok(e.finish())
}

/// Adds up a page of buckets: the last name, and whether there are more.
fn add_up(ctx: &mut dyn ClsContext, after: &Bytes, sums: &mut Sums) -> Result<(Bytes, bool), ClsError> {
    let (page, more) = ctx.omap_get_vals(after, b"", ENTRIES_MAX)?;
    for (_, value) in &page {
        sums.add(&denc::from_bytes(value).map_err(|_| Errno::EIO)?);
    }
    Ok((page.into_iter().next_back().map(|(k, _)| k).unwrap_or_default(), more))
}

/// Makes the sums anew from all buckets.
fn reset_user_stats(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let (_, mut d) = Decoder::new(input).open("cls_user_reset_stats_op", 1)?;
    let mut header = Header { updated: real_time(&mut d)?, ..Header::default() };
    let mut last = Bytes::new();
    let mut more = true;
    while more {
        (last, more) = add_up(ctx, &last, &mut header.sums)?;
        // A page may be empty where an option says so: it would be for ever.
        more &= !last.is_empty();
    }

    store_header(ctx, &header)
}

/// The same in pages: the caller asks again from the marker that comes back. As in stock, the sums of the
/// last page are those that are stored.
fn reset_user_stats2(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let (_, mut d) = Decoder::new(input).open("cls_user_reset_stats2_op", 1)?;
    let time: Utime = real_time(&mut d)?;
    let marker: Bytes = d.blob()?;
    let _: Sums = d.get()?;

    let mut sums = Sums::default();
    let (last, more) = add_up(ctx, &marker, &mut sums)?;
    let mut e = Encoder::new(Features::ALL);
    e.versioned(1, 1, |e| {
        e.put(&last);
        e.put(&sums);
        e.bool(more);
    });

    if !more {
        store_header(ctx, &Header { sums, updated: time, ..Header::default() })?;
    }

    Ok(e.finish())
}
