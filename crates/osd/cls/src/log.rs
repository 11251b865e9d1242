//! Class `log`: entries in the omap, sorted by time, and a header that knows the newest. The object gateway
//! keeps its logs of metadata and data with it.
//!
//! It follows `cls/log`.

use crate::rbd::util::bytes_of;
use crate::timeindex::{PREFIX, against, marker_or_time, time_key};
use crate::{Class, ClsContext, ClsError, Method};
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder, Features};
use types::{Errno, Utime};

type Out = Result<Bytes, ClsError>;

/// Most entries that one call lists.
const ENTRIES_MAX: u64 = 1000;

pub const CLASS: Class = Class {
    name: "log",
    methods: &[
        Method::rw("add", add),
        Method::r("list", list),
        Method::rw("trim", trim),
        Method::r("info", info),
    ],
};

/// `cls_log_entry`.
struct Entry {
    id: Bytes,
    section: Bytes,
    name: Bytes,
    time: Utime,
    data: Bytes,
}

impl Encode for Entry {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(2, 1, |e| {
            e.put(&self.section);
            e.put(&self.name);
            e.put(&self.time);
            e.put(&self.data);
            e.put(&self.id);
        });
    }
}

impl Decode for Entry {
    const MIN_SIZE: usize = 26;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (v, mut d) = d.open("cls_log_entry", 2)?;
        let section = d.blob()?;
        let name = d.blob()?;
        let time = d.get()?;
        let data = d.blob()?;
        let id = if v >= 2 { d.blob()? } else { Bytes::new() };
        Ok(Entry { id, section, name, time, data })
    }
}

/// `cls_log_header`: the greatest name and time so far.
#[derive(Default)]
struct Header {
    marker: Bytes,
    time: Utime,
}

impl Encode for Header {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.put(&self.marker);
            e.put(&self.time);
        });
    }
}

impl Decode for Header {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("cls_log_header", 1)?;
        Ok(Header { marker: d.blob()?, time: d.get()? })
    }
}

/// A damaged header counts as a new one, as in stock.
fn header(ctx: &mut dyn ClsContext) -> Result<Header, ClsError> {
    Ok(denc::from_bytes(&ctx.omap_get_header()?).unwrap_or_default())
}

/// Stores entries. One without a name gets one from its time, and from a number that no other has.
fn add(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let (v, mut d) = Decoder::new(input).open("cls_log_add_op", 2)?;
    let entries: Vec<Entry> = d.get()?;
    let monotonic = if v >= 2 { d.bool()? } else { true };
    let mut header = header(ctx)?;
    for mut entry in entries {
        let mut time = entry.time;
        if time > header.time {
            header.time = time;
        } else if monotonic {
            time = header.time;
        }

        if entry.id.is_empty() {
            let (version, subop) = ctx.subop();
            entry.id = [time_key(time), format!("{version}.{subop}").into_bytes()].concat().into();
        }

        if entry.id > header.marker {
            header.marker = entry.id.clone();
        }
        ctx.omap_set_val(&entry.id, bytes_of(&entry))?;
    }

    ctx.omap_set_header(bytes_of(&header))?;
    Ok(Bytes::new())
}

/// Entries from a marker or time up to a time, which is not in. Damaged ones are left out.
fn list(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let (_, mut d) = Decoder::new(input).open("cls_log_list_op", 1)?;
    let from: Utime = d.get()?;
    let marker: Bytes = d.get()?;
    let to: Utime = d.get()?;
    let max: i32 = d.get()?;
    let end = (!from.is_zero() && to >= from).then(|| time_key(to));

    // Zero and negative counts are the most there can be.
    let max = u64::try_from(max).ok().filter(|n| *n > 0).unwrap_or(ENTRIES_MAX).min(ENTRIES_MAX);
    let (page, mut more) = ctx.omap_get_vals(&marker_or_time(marker, from), PREFIX, max)?;
    let mut last = Bytes::new();
    let mut found: Vec<Entry> = Vec::new();
    for (key, value) in page {
        last = key;
        if end.as_ref().is_some_and(|end| against(&last, end).is_ge()) {
            more = false;
            break;
        }
        found.extend(denc::from_bytes::<Entry>(&value));
    }

    let mut e = Encoder::new(Features::ALL);
    e.versioned(1, 1, |e| {
        e.put(&found);
        e.put(&last);
        e.bool(more);
    });
    Ok(e.finish())
}

/// Removes entries from a marker or time up to another, which is in. `ENODATA` says that there are none left.
fn trim(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let (v, mut d) = Decoder::new(input).open("cls_log_trim_op", 2)?;
    let from: Utime = d.get()?;
    let mut to: Utime = d.get()?;
    let (from_marker, to_marker) = if v >= 2 { (d.blob()?, d.blob()?) } else { Default::default() };
    let end: Bytes = if to_marker.is_empty() {
        to.nsec = to.nsec.saturating_add(1000);
        // Exactly a second is none more, as in stock.
        if to.nsec > 1_000_000_000 {
            to = Utime { sec: to.sec.saturating_add(to.nsec / 1_000_000_000), nsec: to.nsec % 1_000_000_000 };
        }
        time_key(to).into()
    } else {
        [&to_marker[..], b"\0"].concat().into()
    };

    let (first, _) = ctx.omap_get_keys(&marker_or_time(from_marker, from), 1)?;
    match first.into_iter().next() {
        Some(first) if first <= end => {
            ctx.omap_rm_range(first, end)?;
            Ok(Bytes::new())
        }
        _ => Err(Errno::ENODATA.into()),
    }
}

fn info(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    Decoder::new(input).open("cls_log_info_op", 1)?;
    let header = header(ctx)?;
    let mut e = Encoder::new(Features::ALL);
    e.versioned(1, 1, |e| e.put(&header));
    Ok(e.finish())
}
