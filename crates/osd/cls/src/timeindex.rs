//! Class `timeindex`: values in the omap, sorted by time and name. The object gateway notes with it which
//! objects expire.
//!
//! It follows `cls/timeindex`, also in the way of reading keys back: microseconds come back as nanoseconds,
//! and a name ends at its first space or after 255 bytes.

use crate::{Class, ClsContext, ClsError, Method};
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encoder, Features};
use types::{Errno, Utime};

type Out = Result<Bytes, ClsError>;

/// Keys of this class and of `log` begin so.
pub const PREFIX: &[u8] = b"1_";
/// Most entries that one call lists or removes.
const ENTRIES_MAX: u64 = 1000;

pub const CLASS: Class = Class {
    name: "timeindex",
    methods: &[Method::rw("add", add), Method::r("list", list), Method::rw("trim", trim)],
};

/// Where the keys of a time begin. Class `log` names its entries in the same way.
pub fn time_key(t: Utime) -> Vec<u8> {
    format!("1_{:010}.{:06}_", t.sec, t.nsec / 1000).into_bytes()
}

/// A given marker, or where a time begins.
pub fn marker_or_time(marker: Bytes, t: Utime) -> Bytes {
    if marker.is_empty() { time_key(t).into() } else { marker }
}

/// Where a key stands to `end`; one that begins with `end` is equal to it.
pub fn against(key: &[u8], end: &[u8]) -> std::cmp::Ordering {
    key[..end.len().min(key.len())].cmp(end)
}

/// `cls_timeindex_entry`.
struct Entry {
    time: Utime,
    name: Bytes,
    value: Bytes,
}

impl Decode for Entry {
    const MIN_SIZE: usize = 22;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("cls_timeindex_entry", 1)?;
        Ok(Entry { time: d.get()?, name: d.blob()?, value: d.blob()? })
    }
}

/// C's `%d`: a number behind spaces. A number that does not fit is cut to 32 bits, as there.
fn int(s: &mut &[u8]) -> Option<i32> {
    let t = s.trim_ascii_start();
    let (negative, t) = match t.split_first() {
        Some((b'-', t)) => (true, t),
        Some((b'+', t)) => (false, t),
        _ => (false, t),
    };

    let n = t.iter().take_while(|c| c.is_ascii_digit()).count();
    if n == 0 {
        return None;
    }

    let (digits, rest) = t.split_at(n);
    *s = rest;
    let add = |v: i64, c: &u8| v.saturating_mul(10).saturating_add(i64::from(c - b'0'));
    let v = digits.iter().fold(0, add);
    Some(if negative { -v } else { v } as i32)
}

/// The time and name of a key. A part that the key lacks is zero or empty.
fn parse(key: &[u8]) -> (Utime, Bytes) {
    let mut s = key.strip_prefix(PREFIX).unwrap_or_default();
    let sec = int(&mut s);
    let dot = sec.and_then(|_| s.strip_prefix(b"."));
    let nsec = dot.and_then(|rest| {
        s = rest;
        int(&mut s)
    });

    let name = nsec.and_then(|_| s.strip_prefix(b"_")).unwrap_or_default().trim_ascii_start();
    let len = name.iter().take(255).take_while(|c| !c.is_ascii_whitespace() && **c != 0x0b).count();
    let mut time = Utime { sec: sec.unwrap_or(0) as u32, nsec: nsec.unwrap_or(0) as u32 };
    if time.nsec > 1_000_000_000 {
        time = Utime {
            sec: time.sec.saturating_add(time.nsec / 1_000_000_000),
            nsec: time.nsec % 1_000_000_000,
        };
    }

    (time, Bytes::copy_from_slice(&name[..len]))
}

fn add(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let (_, mut d) = Decoder::new(input).open("cls_timeindex_add_op", 1)?;
    for e in d.get::<Vec<Entry>>()? {
        ctx.omap_set_val(&[&time_key(e.time), &e.name[..]].concat(), e.value)?;
    }
    Ok(Bytes::new())
}

/// Entries from a marker or time up to a time, which is not in.
fn list(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let (_, mut d) = Decoder::new(input).open("cls_timeindex_list_op", 1)?;
    let from: Utime = d.get()?;
    let marker: Bytes = d.get()?;
    let to: Utime = d.get()?;
    let max: i32 = d.get()?;
    let end = (to >= from).then(|| time_key(to));

    // A negative count is a large one, as in stock.
    let max = u64::try_from(max).unwrap_or(ENTRIES_MAX).min(ENTRIES_MAX);
    let (page, mut more) = ctx.omap_get_vals(&marker_or_time(marker, from), PREFIX, max)?;
    let mut last = Bytes::new();
    let mut found = Vec::new();
    for (key, value) in page {
        if end.as_ref().is_some_and(|end| against(&key, end).is_ge()) {
            more = false;
            break;
        }
        if key.len() > PREFIX.len() {
            let (time, name) = parse(&key);
            found.push(Entry { time, name, value });
        }
        last = key;
    }

    let mut e = Encoder::new(Features::ALL);
    e.versioned(1, 1, |e| {
        e.count(found.len());
        for f in &found {
            e.versioned(1, 1, |e| {
                e.put(&f.time);
                e.put(&f.name);
                e.put(&f.value);
            });
        }

        e.put(&last);
        e.bool(more);
    });
    Ok(e.finish())
}

/// Removes entries from a marker or time up to another, which is in. `ENODATA` says that there are none left.
fn trim(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let (_, mut d) = Decoder::new(input).open("cls_timeindex_trim_op", 1)?;
    let from: Utime = d.get()?;
    let to: Utime = d.get()?;

    let from = marker_or_time(d.blob()?, from);
    let to = marker_or_time(d.blob()?, to);
    let (page, _) = ctx.omap_get_vals(&from, PREFIX, ENTRIES_MAX)?;
    let gone: Vec<Bytes> = page.into_iter().map(|(k, _)| k).take_while(|k| against(k, &to).is_le()).collect();
    if gone.is_empty() {
        return Err(Errno::ENODATA.into());
    }

    ctx.omap_rm_keys(gone)?;
    Ok(Bytes::new())
}
