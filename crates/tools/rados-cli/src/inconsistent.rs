//! `list-inconsistent-obj` and `-snapset`: the findings of a PG's last scrub, in stock's JSON.

use super::fail::Fail;
use super::print::{Format, raw_json, raw_string};
use super::work::Work;
use base64::Engine;
use bytes::Bytes;
use osd_ops::inconsistent::{
    InconsistentObject, InconsistentSnapset, ObjectId, Shard, object_error, shard_error, snapset_error,
};
use osd_ops::info::{OI_ATTR, SS_ATTR};
use osd_ops::{ObjectInfo, SnapSet};
use rados::{Ask, Errno, Object, Op, Rados, op};
use serde_json::{Value, json};
use types::{PgId, SnapId};

/// Findings of one request.
const PAGE: usize = 32;

pub async fn list(w: &mut Work<'_>, snapsets: bool) -> Result<(), Fail> {
    let Some(text) = w.words.get(1) else { return Err(Fail::Usage) };
    let Ok(pg) = text.text()?.parse::<PgId>() else {
        return Err(Fail::Message(format!("bad pg: {text}")));
    };

    let mut epoch = 0;
    let mut after = ObjectId::default();
    let mut all = Vec::new();
    loop {
        let from = (&after.nspace[..], &after.name[..], after.snap);
        let op = Op::read().list_inconsistent_after(snapsets, epoch, from, PAGE as u64);
        let answer = w.cluster.ask(Ask::new(Object::pg(pg.pool, pg.seed), op.flags, op.ops)).await.checked();
        let page;
        (epoch, page) = answer.and_then(|a| op::scrubbed(&a.output(0))).map_err(|e| {
            let text = match e {
                Errno::ENOENT => format!("No scrub information available for pg {pg}"),
                Errno::EAGAIN => format!("interval#{epoch} expired."),
                _ => String::new(),
            };
            Fail::Number(text, e)
        })?;

        for bytes in &page {
            let found = match snapsets {
                true => denc::from_bytes(bytes).map(|f: InconsistentSnapset| (snapset_finding(&f), f.object)),
                false => denc::from_bytes(bytes).map(|f: InconsistentObject| (object_finding(&f), f.object)),
            };
            let (value, object) = found.map_err(|e| Fail::Number(e.to_string(), Errno::EIO))?;
            all.push(value);
            after = object;
        }

        if page.len() < PAGE {
            break;
        }
    }

    let document =
        w.format.unwrap_or(Format::Compact).document(&json!({"epoch": epoch, "inconsistents": all}));
    Ok(w.out.write_all(&raw_json(&document))?)
}

fn object_id(id: &ObjectId) -> Value {
    let snap = match id.snap {
        SnapId::HEAD => json!("head"),
        SnapId::SNAPDIR => json!("snapdir"),
        snap => json!(snap.0),
    };

    let [name, nspace, locator] = [&id.name, &id.nspace, &id.locator].map(|text| raw_string(text));
    json!({"name": name, "nspace": nspace, "locator": locator, "snap": snap})
}

fn hex(digest: u32) -> Value {
    json!(format!("0x{digest:08x}"))
}

/// The text itself, or its Base64 (and true) when it has control characters.
fn printable(bytes: &[u8]) -> (String, bool) {
    match bytes.iter().any(u8::is_ascii_control) {
        true => (base64::engine::general_purpose::STANDARD.encode(bytes), true),
        false => (raw_string(bytes), false),
    }
}

fn object_info(bytes: &Bytes) -> Value {
    const FLAGS: [&str; 10] = [
        "lost",
        "whiteout",
        "dirty",
        "omap",
        "data_digest",
        "omap_digest",
        "cache_pin",
        "manifest",
        "uses_tmap",
        "redirect_has_reference",
    ];

    let Ok(info) = denc::from_bytes::<ObjectInfo>(bytes) else { return json!(printable(bytes).0) };
    let oid = &info.soid;
    let flags: Vec<&str> =
        (0..).zip(FLAGS).filter(|(bit, _)| info.has(1 << bit)).map(|(_, name)| name).collect();
    let watchers = info.watchers.iter().map(|((_, who), watch)| {
        let cookie = watch.cookie;
        let timeout = watch.timeout_secs;
        let addr = watch.addr.to_string();
        (who.to_string(), json!({"cookie": cookie, "timeout_seconds": timeout, "addr": addr}))
    });

    json!({
        "oid": {
            "oid": raw_string(&oid.name), "key": raw_string(&oid.key), "snapid": oid.snap.0 as i64,
            "hash": oid.hash, "max": 0, "pool": oid.pool.0, "namespace": raw_string(&oid.nspace),
        },
        "version": info.version.to_string(), "prior_version": info.prior_version.to_string(),
        "last_reqid": info.last_reqid.to_string(), "user_version": info.user_version, "size": info.size,
        "mtime": info.mtime.to_string(), "local_mtime": info.local_mtime.to_string(), "lost": info.flags & 1,
        "flags": flags, "truncate_seq": info.truncate_seq, "truncate_size": info.truncate_size,
        "data_digest": hex(info.data_digest), "omap_digest": hex(info.omap_digest),
        "expected_object_size": info.expected_object_size, "expected_write_size": info.expected_write_size,
        "alloc_hint_flags": info.alloc_hint_flags, "manifest": {"type": 0},
        "watchers": Value::Object(watchers.collect()),
    })
}

fn numbers(snaps: &[SnapId]) -> Value {
    snaps.iter().map(|snap| snap.0).collect()
}

fn snapset(bytes: &Bytes) -> Value {
    let Ok(set) = denc::from_bytes::<SnapSet>(bytes) else { return json!(printable(bytes).0) };
    let clone = |snap: &SnapId| {
        let ranges = set.clone_overlap.get(snap).into_iter().flat_map(|overlap| overlap.iter());
        let overlap: Vec<String> = ranges.map(|(offset, len)| format!("{offset}~{len}")).collect();
        json!({
            "snap": snap.0, "size": set.clone_size.get(snap), "overlap": format!("[{}]", overlap.join(",")),
            "snaps": set.clone_snaps.get(snap).map(|snaps| numbers(snaps)),
        })
    };
    json!({"seq": set.seq.0, "clones": set.clones.iter().map(clone).collect::<Value>()})
}

/// A copy. Its metadata is shown where the copies differ in it.
fn shard(shard: &Shard, found: &InconsistentObject) -> Value {
    let mut out = json!({"osd": shard.osd.0, "primary": shard.primary});
    if let Some(position) = shard.position {
        out["shard"] = json!(position);
    }

    out["errors"] = json!(shard_error::names(shard.errors));
    if shard.errors & shard_error::MISSING != 0 {
        return out;
    }

    let differs =
        |of_shards, of_object| found.shard_errors() & of_shards != 0 || found.errors & of_object != 0;
    let shows_info = shard.errors & shard_error::OBJ_SIZE_INFO_MISMATCH != 0
        || differs(shard_error::INFO_MISSING | shard_error::INFO_CORRUPTED, object_error::INFO_INCONSISTENCY);
    let of_snapset = shard_error::SNAPSET_MISSING | shard_error::SNAPSET_CORRUPTED;
    let shows_snapset = differs(of_snapset, object_error::SNAPSET_INCONSISTENCY);
    let shows_attrs = differs(0, object_error::ATTR_NAME_MISMATCH | object_error::ATTR_VALUE_MISMATCH);

    let user_attr = |(name, value): (&Bytes, &Bytes)| {
        let name = name.strip_prefix(b"_").filter(|name| !name.is_empty())?;
        let (value, is_base64) = printable(value);
        Some(json!({"name": raw_string(name), "value": value, "Base64": is_base64}))
    };

    for (key, value) in [
        ("size", (shard.errors & shard_error::STAT_ERROR == 0).then(|| json!(shard.size))),
        ("omap_digest", shard.omap_digest.map(hex)),
        ("data_digest", shard.data_digest.map(hex)),
        ("object_info", shard.attrs.get(OI_ATTR).filter(|_| shows_info).map(object_info)),
        ("snapset", shard.attrs.get(SS_ATTR).filter(|_| shows_snapset).map(snapset)),
        ("attrs", shows_attrs.then(|| shard.attrs.iter().filter_map(user_attr).collect())),
    ] {
        if let Some(value) = value {
            out[key] = value;
        }
    }

    out
}

fn object_finding(found: &InconsistentObject) -> Value {
    let mut out = json!({
        "object": object_id(&found.object),
        "errors": object_error::names(found.errors),
        "union_shard_errors": shard_error::names(found.shard_errors()),
    });

    out["object"]["version"] = json!(found.version);
    if let Some(info) = found.shards.iter().find(|s| s.selected).and_then(|s| s.attrs.get(OI_ATTR)) {
        out["selected_object_info"] = object_info(info);
    }
    out["shards"] = found.shards.iter().map(|s| shard(s, found)).collect();
    out
}

fn snapset_finding(found: &InconsistentSnapset) -> Value {
    let mut out = object_id(&found.object);
    if !found.snapset.is_empty() {
        out["snapset"] = snapset(&found.snapset);
    }

    out["errors"] = json!(snapset_error::names(found.errors));
    for (key, snaps) in [("extra clones", &found.extra), ("missing", &found.missing)] {
        if !snaps.is_empty() {
            out[key] = numbers(snaps);
        }
    }

    out
}
