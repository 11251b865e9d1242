//! `cleanup` and `purge`: many objects go.

use super::fail::{Fail, why};
use super::pools::{Objects, cannot_list};
use super::runs::{LAST_RUN, Last, PREFIX, host, object_name};
use super::work::{Work, send};
use bytes::Bytes;
use messages::OsdFlags;
use rados::{Answer, Cluster, Errno, Op, Pool, pool::ALL_NAMESPACES};
use runtime::say::aside;
use std::collections::{BTreeSet, VecDeque};
use std::future::Future;
use std::io::{self, Write};
use std::pin::Pin;

/// A request whose answer is looked at later.
type Request = Pin<Box<dyn Future<Output = Result<Answer, Errno>>>>;

/// Removals in flight, some at once. Objects that are gone already are fine.
struct Removals {
    ios: usize,
    waiting: VecDeque<Request>,
    count: u64,
}

impl Removals {
    fn new(ios: usize) -> Result<Removals, Errno> {
        // (Stock's refuses 0, too.)
        if ios == 0 { Err(Errno::EINVAL) } else { Ok(Removals { ios, waiting: VecDeque::new(), count: 0 }) }
    }

    async fn add(&mut self, pool: &Pool<Cluster>, name: Bytes) -> Result<(), Errno> {
        if self.waiting.len() >= self.ios {
            self.settle().await?;
        }
        self.waiting.push_back(Box::pin(send(pool, name, Op::write().remove())));
        self.count += 1;
        Ok(())
    }

    async fn settle(&mut self) -> Result<(), Errno> {
        match self.waiting.pop_front() {
            Some(oldest) => match oldest.await {
                Err(e) if e != Errno::ENOENT => {
                    aside(&format!("remove got {}", e.negated()));
                    Err(e)
                }
                _ => Ok(()),
            },
            None => Ok(()),
        }
    }

    async fn finish(mut self) -> Result<u64, Errno> {
        while !self.waiting.is_empty() {
            self.settle().await?;
        }
        Ok(self.count)
    }
}

fn report(out: &mut dyn Write, count: u64) -> io::Result<()> {
    writeln!(out, "Removed {count} object{}", if count == 1 { "" } else { "s" })
}

/// Removes the objects of a listing whose names begin so.
async fn remove_listed(
    out: &mut dyn Write,
    pool: &Pool<Cluster>,
    prefix: &[u8],
    ios: usize,
) -> Result<(), Fail> {
    let failed = |e| Fail::Number(String::new(), e);
    let mut removals = Removals::new(ios).map_err(failed)?;
    writeln!(out, "Warning: using slow linear search")?;

    let mut objects = Objects::of(pool.clone(), None);
    while let Some(page) = objects.next().await.map_err(cannot_list)? {
        for x in page.into_iter().filter(|x| x.name.starts_with(prefix)) {
            let mut at = pool.in_namespace(x.nspace);
            at.key = x.key;
            removals.add(&at, x.name).await.map_err(failed)?;
        }
    }

    let count = removals.finish().await.map_err(failed)?;
    Ok(report(out, count)?)
}

pub async fn purge(w: &mut Work<'_>) -> Result<(), Fail> {
    let Some(name) = w.words.get(1).cloned() else { return Err(Fail::Usage) };
    if w.words.get(2).is_none_or(|yes| yes != "--yes-i-really-really-mean-it") {
        aside("WARNING:");
        aside("  This will PERMANENTLY DESTROY all objects from a pool with no way back.");
        return Err(Fail::Message("  To confirm, follow pool with --yes-i-really-really-mean-it".into()));
    }

    let pool = w.cluster.pool(name.text()?).await;
    let mut pool = pool.map_err(|e| Fail::with(format_args!("error pool {name}"), e))?;
    pool.nspace = Bytes::from_static(ALL_NAMESPACES);
    pool.flags = OsdFlags::FULL_TRY;

    let ios = w.ios();
    remove_listed(w.out, &pool, b"", ios).await.inspect_err(|_| {
        aside(&format!("pool {name} could not be purged"));
    })?;
    Ok(writeln!(w.out, "successfully purged pool {name}")?)
}

/// Removes the objects of a run, which are numbered. Says how many they were.
pub async fn remove_run(
    out: &mut dyn Write,
    pool: &Pool<Cluster>,
    run: &Last,
    ios: usize,
) -> Result<(), Fail> {
    let failed = |e| Fail::Number(String::new(), e);
    let mut removals = Removals::new(ios).map_err(failed)?;
    for n in 0..run.objects() {
        removals.add(pool, object_name(run.pid, n).into()).await.map_err(failed)?;
    }

    let count = removals.finish().await.map_err(failed)?;
    if count > 0 {
        report(out, count)?;
    }

    Ok(())
}

pub async fn run(w: &mut Work<'_>) -> Result<(), Fail> {
    let (_, pool) = w.pool()?;
    let o = &w.options;
    let run_name = o.run_name.clone().unwrap_or_else(|| LAST_RUN.to_owned());
    let prefix = o.prefix.clone().unwrap_or_else(|| format!("{PREFIX}_{}", host()));
    let failed = |e: Errno| Fail::Number(format!("error during cleanup: {}", why(e)), e);
    if !prefix.starts_with(PREFIX) {
        aside(&format!("Specified --prefix invalid, it must begin with \"{PREFIX}\""));
        return Err(failed(Errno::EINVAL));
    }

    let mut listed = pool.clone();
    if o.all && !o.default && o.nspace.is_none() {
        listed.nspace = Bytes::from_static(ALL_NAMESPACES);
    }

    // Namespaces with a run, and those that say what it was.
    let mut with_data = BTreeSet::new();
    let mut with_run = BTreeSet::new();
    let mut objects = Objects::of(listed, None);
    while let Some(page) = objects.next().await.map_err(cannot_list)? {
        for x in page {
            if x.name == run_name {
                with_run.insert(x.nspace.clone());
            }
            if x.name.starts_with(prefix.as_bytes()) {
                with_data.insert(x.nspace);
            }
        }
    }

    let ios = w.ios();
    for nspace in with_data {
        let pool = pool.in_namespace(nspace.clone());
        if with_run.contains(&nspace) {
            let run = Last::read(&pool, &run_name).await.map_err(failed)?;
            remove_run(w.out, &pool, &run, ios).await?;
            pool.remove(run_name.clone()).await.map_err(failed)?;
        } else {
            remove_listed(w.out, &pool, prefix.as_bytes(), ios).await?;
        }
    }

    Ok(())
}
