//! Pools and their contents: `lspools`, `df`, `ls`, `cppool`, and `list-inconsistent-pg`.

use super::fail::{Fail, why};
use super::objects::copy_object;
use super::print::{Format, List, raw_string};
use super::work::{Work, pool_named};
use bytes::Bytes;
use command::print::{Align, TextTable, byte_u};
use rados::op::Listed;
use rados::{Cluster, Cursor, Errno, Pool, Rados, monitors, pool::ALL_NAMESPACES};
use runtime::output::OutputFile;
use runtime::say::aside;
use serde_json::{Value, json};
use std::io::Write;
use types::PgId;
use types::pgstat::PoolStat;

/// Objects of one request for a listing.
const PAGE: u64 = 1024;

pub fn lspools(w: &mut Work<'_>) -> Result<(), Fail> {
    for name in w.cluster.map().pool_names.values() {
        writeln!(w.out, "{name}")?;
    }
    Ok(())
}

/// The numbers that `df` shows of a pool: for its table a unit, and the name in JSON.
fn figures(p: &PoolStat, per_pool: bool) -> [(&'static str, i64, bool); 13] {
    let sum = &p.stats.sum;
    let store = &p.store_stats;
    let used = if per_pool {
        store.allocated.wrapping_add(store.omap_allocated)
    } else {
        sum.num_bytes.wrapping_add(sum.num_bytes_hit_set_archive).wrapping_add(sum.num_omap_bytes)
    };

    [
        ("size_bytes", used, true),
        ("num_objects", sum.num_objects, false),
        ("num_object_clones", sum.num_object_clones, false),
        ("num_object_copies", sum.num_object_copies, false),
        ("num_objects_missing_on_primary", sum.num_objects_missing_on_primary, false),
        ("num_objects_unfound", sum.num_objects_unfound, false),
        ("num_objects_degraded", sum.num_objects_degraded, false),
        ("read_ops", sum.num_rd, false),
        ("read_bytes", sum.num_rd_kb.wrapping_mul(1024), true),
        ("write_ops", sum.num_wr, false),
        ("write_bytes", sum.num_wr_kb.wrapping_mul(1024), true),
        ("compress_bytes_used", store.data_compressed_allocated, true),
        ("compress_under_bytes", store.data_compressed_original, true),
    ]
}

const HEADINGS: [&str; 13] = [
    "USED",
    "OBJECTS",
    "CLONES",
    "COPIES",
    "MISSING_ON_PRIMARY",
    "UNFOUND",
    "DEGRADED",
    "RD_OPS",
    "RD",
    "WR_OPS",
    "WR",
    "USED COMPR",
    "UNDER COMPR",
];

pub async fn df(w: &mut Work<'_>) -> Result<(), Fail> {
    let map = w.cluster.map();
    let names = match &w.pool {
        Some((name, _)) => vec![name.clone()],
        None => map.pool_names.values().cloned().collect(),
    };
    let stats = monitors::pool_stats(&w.cluster, names).await;
    let stats = stats.map_err(|e| Fail::with("error fetching pool stats", e))?;

    let total = monitors::statfs(&w.cluster, None).await;
    let total = total.map_err(|e| Fail::with("error getting total cluster usage", e))?;
    let pools = stats.pool_stats.iter().map(|(name, p)| (name, figures(p, stats.per_pool)));
    if let Some(format) = w.format {
        let pools = pools.map(|(name, figures)| {
            let mut pool = json!({"name": name, "id": map.pool_by_name(name).map(|id| id.0)});
            for (key, value, _) in figures {
                pool[key] = json!(value);
                if key == "size_bytes" {
                    pool["size_kb"] = json!(value.wrapping_add(1023) >> 10);
                }
            }
            pool
        });

        let all = json!({
            "pools": pools.collect::<Value>(),
            "total_objects": total.num_objects,
            "total_used": total.kb_used,
            "total_avail": total.kb_avail,
            "total_space": total.kb,
        });
        return Ok(w.out.write_all(format.document(&all).as_bytes())?);
    }

    let mut table = TextTable::new().column("POOL_NAME", Align::Left, Align::Left);
    HEADINGS.iter().for_each(|h| table.define(h, Align::Right, Align::Right));
    for (name, figures) in pools {
        let shown = figures.iter().map(|(_, n, is_size)| match is_size {
            true => byte_u(u64::try_from(*n).unwrap_or(0)),
            false => n.to_string(),
        });
        table.row(std::iter::once(name.clone()).chain(shown));
    }

    let kib = |n: u64| byte_u(n.saturating_mul(1024));
    write!(w.out, "{table}\ntotal_objects    {}\n", total.num_objects)?;
    writeln!(w.out, "total_used       {}", kib(total.kb_used))?;
    writeln!(w.out, "total_avail      {}", kib(total.kb_avail))?;
    Ok(writeln!(w.out, "total_space      {}", kib(total.kb))?)
}

pub async fn ls(w: &mut Work<'_>) -> Result<(), Fail> {
    let o = &w.options;
    let all = o.all && !o.default && o.nspace.is_none();
    let mut pool = match (&w.pool, w.pg) {
        (Some((_, pool)), _) => pool.clone(),
        (None, Some(pg)) => Pool::new(w.cluster.clone(), pg.pool),
        (None, None) => return Err(Fail::Message("either pool name or pg id needs to be specified".into())),
    };

    if all {
        pool.nspace = Bytes::from_static(ALL_NAMESPACES);
    }

    let mut file = o.output.as_ref().map(|path| OutputFile::create(&path.path())).transpose()?;
    let out: &mut dyn Write = match &mut file {
        Some(file) => file,
        None if w.words.get(1).is_some_and(|word| word != "-") => {
            return Err(Fail::Message("Please use --output to specify the output file name".into()));
        }
        None => &mut *w.out,
    };

    let mut list = w.format.map(|f| List::begin(f, out)).transpose()?;
    let mut objects = Objects::of(pool, w.pg);
    while let Some(page) = objects.next().await.map_err(cannot_list)? {
        for x in page {
            match &mut list {
                Some(list) => list.item(&described(&x), out)?,
                None => {
                    if all {
                        out.write_all(&[&x.nspace, &b"\t"[..]].concat())?;
                    }
                    out.write_all(&x.name)?;
                    if !x.key.is_empty() {
                        out.write_all(&[&b"\t"[..], &x.key].concat())?;
                    }
                    out.write_all(b"\n")?;
                }
            }
        }
    }

    if let Some(list) = list {
        list.end(out)?;
        if o.pretty {
            out.write_all(b"\n")?;
        }
    }

    out.flush()?;
    Ok(file.map_or(Ok(()), OutputFile::finish)?)
}

/// A listing that failed, in the words of stock's library.
pub fn cannot_list(e: Errno) -> Fail {
    let text = why(e);
    let text = text.split_once(") ").map_or(text.as_str(), |(_, text)| text);
    Fail::Message(format!("rados_nobjects_list_next2: {text}"))
}

fn described(x: &Listed) -> Value {
    let mut shown = json!({"namespace": raw_string(&x.nspace), "name": raw_string(&x.name)});
    if !x.key.is_empty() {
        shown["locator"] = json!(raw_string(&x.key));
    }
    shown
}

/// A listing of a pool, or of one PG of it, page by page.
pub struct Objects {
    pool: Pool<Cluster>,
    pg: Option<PgId>,
    at: Cursor,
}

impl Objects {
    /// From the beginning.
    pub fn of(pool: Pool<Cluster>, pg: Option<PgId>) -> Objects {
        let at = pg.map_or(Cursor::BEGIN, Cursor::of_pg);
        Objects { pool, pg, at }
    }

    /// The next ones. There may be none on a page; `None` is the end.
    pub async fn next(&mut self) -> Result<Option<Vec<Listed>>, Errno> {
        if self.at.is_end() {
            return Ok(None);
        }

        let mut page = self.pool.list(&mut self.at, PAGE).await?;
        if let Some(pg) = self.pg {
            let map = self.pool.rados.map();
            let pool = map.pool(pg.pool).ok_or(Errno::ENOENT)?;
            let is_in = |hash| pool.raw_pg_to_pg(PgId { seed: hash, ..pg }) == pg;
            page.retain(|x| is_in(pool.hash_key(if x.key.is_empty() { &x.name } else { &x.key }, &x.nspace)));
            if !is_in(self.at.0.hash) {
                self.at = Cursor::END;
            }
        }

        Ok(Some(page))
    }
}

pub async fn cppool(w: &mut Work<'_>) -> Result<(), Fail> {
    let (from, to, is_forced) = match &w.words[1..] {
        [from, to] => (from.text()?.to_owned(), to.text()?.to_owned(), false),
        [from, to, yes] if yes == "--yes-i-really-mean-it" => {
            (from.text()?.to_owned(), to.text()?.to_owned(), true)
        }
        _ => return Err(Fail::Usage),
    };

    if from == to {
        return Err(Fail::Message("cannot copy pool into itself".into()));
    }

    aside("WARNING: pool copy does not preserve user_version, which some     apps may rely on.");
    let source = pool_named(&w.cluster, &from).await;
    let source = source
        .map_err(|e| Fail::with(format_args!("failed to query pool {from} for selfmanaged snaps"), e))?;
    if w.cluster.map().pool(source).is_some_and(|p| p.is_unmanaged_snaps_mode()) {
        aside(&format!("WARNING: pool {from} has selfmanaged snaps, which are not preserved"));
        aside("    by the cppool operation.  This will break any snapshot user.");
        if !is_forced {
            let text = "    If you insist on making a broken copy, you can pass\n    --yes-i-really-mean-it to proceed anyway.";
            return Err(Fail::Message(text.into()));
        }
    }

    let failed = |e| Fail::with(format_args!("error copying pool {from} => {to}"), e);
    let target = pool_named(&w.cluster, &to).await.map_err(|e| {
        aside(&format!("cannot open target pool: {to}"));
        failed(e)
    })?;

    let mut source = Pool::new(w.cluster.clone(), source);
    let mut target = Pool::new(w.cluster.clone(), target);
    let mut objects = Objects::of(source.in_namespace(ALL_NAMESPACES), None);
    while let Some(page) = objects.next().await.map_err(cannot_list)? {
        for x in page {
            let name =
                if x.nspace.is_empty() { x.name.to_vec() } else { [&x.nspace[..], &x.name].join(&b'/') };
            let key = if x.key.is_empty() { Vec::new() } else { [&b"(@"[..], &x.key, b")"].concat() };
            let line: [&[u8]; 9] =
                [from.as_bytes(), b":", &name, &key, b" => ", to.as_bytes(), b":", &name, b"\n"];
            w.out.write_all(&line.concat())?;

            source.key = x.key.clone();
            source.nspace = x.nspace.clone();
            target.key = x.key;
            target.nspace = x.nspace;
            copy_object(&source, x.name.clone(), &target, x.name).await.map_err(|e| {
                aside(&format!("error copying object: {}", why(e)));
                failed(e)
            })?;
        }
    }

    Ok(writeln!(w.out, "successfully copied pool {from}")?)
}

pub async fn inconsistent_pgs(w: &mut Work<'_>) -> Result<(), Fail> {
    let Some(name) = w.words.get(1) else { return Err(Fail::Usage) };
    let pool = pool_named(&w.cluster, name.text()?).await;
    let pool = pool.map_err(|e| Fail::Number(format!("pool \"{name}\" not found"), e))?;
    let command = json!({"prefix": "pg ls", "pool": pool.0, "states": ["inconsistent"], "format": "json"});
    let answer = monitors::command(&w.cluster, &command.to_string(), Bytes::new()).await;
    if answer.code < 0 {
        return Err(Fail::Number(answer.text, Errno::new(-answer.code)));
    }
    let found: Value = serde_json::from_slice(&answer.output).unwrap_or_default();

    // (Older releases answer the list alone.)
    let found = found.get("pg_stats").unwrap_or(&found);
    let pgs: Value = found.as_array().into_iter().flatten().map(|pg| pg["pgid"].clone()).collect();
    Ok(writeln!(w.out, "{}", w.format.unwrap_or(Format::Compact).document(&pgs))?)
}
