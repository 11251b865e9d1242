//! Snapshots of a pool, and what objects were in them.

use super::fail::{Fail, why};
use super::print::{raw_json, raw_string, shown};
use super::work::Work;
use rados::{Op, Rados};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use types::{SnapId, Utime};

/// `2026.12.18 16:53:49`
fn date(t: Utime) -> String {
    let text = t.to_string();
    let seconds = text.split('.').next().unwrap_or(&text);
    match seconds.split_once('T') {
        Some((day, time)) => format!("{} {time}", day.replace('-', ".")),
        None => text,
    }
}

pub fn list(w: &mut Work<'_>) -> Result<(), Fail> {
    let (_, pool) = w.pool()?;
    if w.words.len() != 1 {
        return Err(Fail::Usage);
    }

    let map = w.cluster.map();
    let snaps = map.pool(pool.id).map(|p| &p.snaps);
    for s in snaps.into_iter().flat_map(|s| s.values()) {
        writeln!(w.out, "{}\t{}\t{}", s.snap.0, s.name, date(s.stamp))?;
    }

    Ok(writeln!(w.out, "{} snaps", snaps.map_or(0, BTreeMap::len))?)
}

pub async fn create(w: &mut Work<'_>) -> Result<(), Fail> {
    let ((name, pool), Some(snap)) = (w.pool()?, w.words.get(1)) else { return Err(Fail::Usage) };
    if w.cluster.map().pool(pool.id).is_some_and(|p| p.is_unmanaged_snaps_mode()) {
        let text = format!("can't create snapshot: pool {name} is in selfmanaged snaps mode");
        return Err(Fail::Message(text));
    }

    let done = pool.create_snap(snap.text()?).await;
    done.map_err(|e| Fail::with(format_args!("error creating pool {name} snapshot {snap}"), e))?;
    let text = format!("created pool {name} snap {snap}\n");
    Ok(w.out.write_all(text.as_bytes())?)
}

pub async fn remove(w: &mut Work<'_>) -> Result<(), Fail> {
    let ((name, pool), Some(snap)) = (w.pool()?, w.words.get(1)) else { return Err(Fail::Usage) };
    let done = pool.remove_snap(snap.text()?).await;
    done.map_err(|e| Fail::with(format_args!("error removing pool {name} snapshot {snap}"), e))?;
    let text = format!("removed pool {name} snap {snap}\n");
    Ok(w.out.write_all(text.as_bytes())?)
}

pub async fn rollback(w: &mut Work<'_>) -> Result<(), Fail> {
    let ((name, pool), [_, object, snap, ..]) = (w.pool()?, &w.words[..]) else { return Err(Fail::Usage) };
    let done = match pool.snap_named(snap.text()?) {
        Ok(id) => pool.operate(object.bytes(), Op::write().rollback(id)).await,
        Err(e) => Err(e),
    };

    // (Stock's line has the object's name there, too.)
    let text = format!("error rolling back pool {name} to snapshot {object}");
    done.map_err(|e| Fail::Message(text + &why(e)))?;
    let text = format!("rolled back pool {name} to snapshot {snap}\n");
    Ok(w.out.write_all(text.as_bytes())?)
}

pub async fn of_object(w: &mut Work<'_>) -> Result<(), Fail> {
    let (name, pool) = w.pool()?;
    let (object, _) = w.object(0)?;
    let found = pool.clones(object.clone()).await;
    let failed = |e| Fail::with(format_args!("error listing snap shots {name}/{}", shown(&object)), e);
    let (clones, _) = found.map_err(failed)?;
    let map = w.cluster.map();
    let name_of = |s: &SnapId| map.pool(pool.id).and_then(|p| p.snaps.get(s)).map(|s| s.name.as_str());

    if let Some(format) = w.format {
        let clones = clones.iter().map(|c| {
            let snaps = c.snaps.iter().map(|s| match name_of(s) {
                Some(name) => json!({"id": s.0, "name": raw_string(name.as_bytes())}),
                None => json!({"id": s.0}),
            });

            let id = if c.id == SnapId::HEAD { json!("head") } else { json!(c.id.0) };
            let mut clone = json!({"id": id, "snapshots": snaps.collect::<Value>(), "size": c.size});
            if c.id != SnapId::HEAD {
                clone["overlaps"] = c
                    .overlap
                    .iter()
                    .map(|(start, length)| json!({"start": start, "length": length}))
                    .collect();
            }

            clone
        });
        let all = json!({"name": raw_string(&object), "clones": clones.collect::<Value>()});
        return Ok(w.out.write_all(&raw_json(&format.document(&all)))?);
    }

    let mut text = format!("{}:\ncloneid\tsnaps\tsize\toverlap\n", shown(&object));
    for c in &clones {
        let snaps = c.snaps.iter().map(|s| match name_of(s).filter(|_| w.options.pretty) {
            Some(name) => format!("{name}({})", s.0),
            None => s.0.to_string(),
        });
        let snaps = if c.snaps.is_empty() { "-".to_owned() } else { snaps.collect::<Vec<_>>().join(",") };
        text.push_str(&format!("{}\t{snaps}\t{}", c.id, c.size));

        if c.id != SnapId::HEAD {
            let overlap: Vec<String> = c.overlap.iter().map(|(s, l)| format!("{s}~{l}")).collect();
            text.push_str(&format!("\t[{}]\n", overlap.join(",")));
        }
    }

    Ok(writeln!(w.out, "{text}")?)
}
