//! Commands about one object: `get`, `cp`, `rm`, `stat` and their like.

use super::fail::{Fail, errno, why};
use super::options::not_integer;
use super::print::shown;
use super::staging::is_conflict;
use super::word::{Word, bytes_of};
use super::work::{Work, pool_named, send};
use bytes::Bytes;
use messages::OsdFlags;
use rados::{Errno, Op, Pool, op};
use runtime::output::OutputFile;
use runtime::say::aside;
use std::collections::VecDeque;
use std::io::Write;
use types::{SnapId, Utime};

/// Requests of one transfer that are in flight at once.
const AHEAD: usize = 4;

pub async fn get(w: &mut Work<'_>) -> Result<(), Fail> {
    let name = w.pool()?.0.to_owned();
    let (object, args) = w.object(1)?;
    let path = args[0].clone();
    let failed = |e| Fail::with(format_args!("error getting {name}/{}", shown(&object)), e);
    let pool = w.pool()?.1.clone();
    let size = w.op_size();

    let copied = if path == *"-" {
        copy_out(&pool, &object, size, w.out).await
    } else {
        let mut file = OutputFile::create(&path.path()).map_err(|e| {
            aside(&format!("failed to open file: {}", why(errno(&e))));
            failed(errno(&e))
        })?;
        copy_out(&pool, &object, size, &mut file).await.and_then(|()| Ok(file.finish()?))
    };
    match copied {
        Err(Fail::Number(_, e)) => Err(failed(e)),
        done => done,
    }
}

/// Reads one version of an object piece by piece, some of them ahead, until one is short.
async fn copy_out(
    pool: &Pool<rados::Cluster>,
    object: &Bytes,
    size: u64,
    out: &mut dyn Write,
) -> Result<(), Fail> {
    let failed = |e| Fail::Number(String::new(), e);
    let first = pool.operate(object.clone(), Op::read().read_at(0, size)).await.map_err(failed)?;
    let read = |offset| {
        send(pool, object.clone(), Op::read().assert_version(first.user_version).read_at(offset, size))
    };

    let mut piece = first.output(0);
    let mut next = size;
    let mut waiting = VecDeque::new();
    while piece.len() as u64 == size {
        while waiting.len() < AHEAD {
            waiting.push_back(read(next));
            next = next.saturating_add(size);
        }
        out.write_all(&piece)?;

        piece = match waiting.pop_front().expect("reads were just queued").await {
            Ok(answer) => answer.output(1),
            Err(e) if is_conflict(e) => {
                aside(&format!("another client has changed {} while it was read", shown(object)));
                return Err(failed(Errno::EBUSY));
            }
            Err(e) => return Err(failed(e)),
        };
    }

    Ok(out.write_all(&piece)?)
}

pub async fn truncate(w: &mut Work<'_>) -> Result<(), Fail> {
    let (_, pool) = w.pool()?;
    let (object, args) = w.object(1)?;
    let Ok(size) = args[0].text()?.parse::<i64>() else {
        return Err(Fail::Message(format!("Invalid value for size: '{}'", args[0])));
    };
    let Ok(size) = u64::try_from(size) else {
        aside("error, cannot truncate to negative value");
        return Err(Fail::Usage);
    };
    let done = pool.truncate(object.clone(), size).await;
    done.map_err(|e| Fail::number(format_args!("error truncating oid {} to {size}", shown(&object)), e))
}

pub async fn create(w: &mut Work<'_>) -> Result<(), Fail> {
    let (name, pool) = w.pool()?;
    let (object, _) = w.object(0)?;
    let done = pool.operate(object.clone(), Op::write().create(true)).await;
    done.map(drop).map_err(|e| Fail::with(format_args!("error creating {name}/{}", shown(&object)), e))
}

pub async fn touch(w: &mut Work<'_>) -> Result<(), Fail> {
    let (name, pool) = w.pool()?;
    let (object, args) = w.object(0)?;
    let mut op = Op::write().create(false);
    if let Some(text) = args.first() {
        let seconds: i64 = text
            .text()?
            .parse()
            .map_err(|_| Fail::Message(format!("Invalid value for timestamp: '{text}'")))?;
        // (Times on the wire have 32 bits.)
        op.mtime = Some(Utime::from_secs(seconds as u32));
    }

    let done = pool.operate(object.clone(), op).await;
    done.map(drop).map_err(|e| Fail::with(format_args!(" error touch-ing {name}/{}", shown(&object)), e))
}

pub async fn rm(w: &mut Work<'_>) -> Result<(), Fail> {
    let (name, pool) = w.pool()?;
    let args = w.words[1..].iter().map(Word::bytes);
    let objects: Vec<Bytes> = args.chain(w.object.clone()).collect();
    if objects.is_empty() {
        return Err(Fail::Usage);
    }

    let force =
        if w.options.force_full { OsdFlags::FULL_FORCE | OsdFlags::FULL_TRY } else { OsdFlags::default() };
    for object in objects {
        let done = pool.operate(object.clone(), Op::write().remove().with_flags(force)).await;
        done.map_err(|e| {
            let nspace = w.options.nspace.iter().filter(|n| !n.bytes().is_empty());
            let nspace: String = nspace.map(|n| format!("{n}/")).collect();
            Fail::with(format_args!("error removing {name}>{nspace}{}", shown(&object)), e)
        })?;
    }

    Ok(())
}

pub async fn cp(w: &mut Work<'_>) -> Result<(), Fail> {
    let (name, pool) = w.pool()?;
    let (source, copy) = match &w.words[1..] {
        [source] => (source, None),
        [source, copy] => (source, Some(copy)),
        _ => return Err(Fail::Usage),
    };

    let o = &w.options;
    let to = o.target_pool.as_deref().unwrap_or(&name);
    if copy.is_none() && to == name {
        return Err(Fail::Message("cannot copy object into itself".into()));
    }

    let copy = copy.unwrap_or(source);
    let id = pool_named(&w.cluster, to).await;
    let id = id.map_err(|e| Fail::with(format_args!("error opening target pool {to}"), e))?;
    let mut target = Pool::new(w.cluster.clone(), id);
    target.key = bytes_of(o.target_locator.as_ref());
    target.nspace = bytes_of(o.target_nspace.as_ref());

    let done = copy_object(&pool, source.bytes(), &target, copy.bytes()).await;
    done.map_err(|e| Fail::with(format_args!("error copying {name}/{source} => {to}/{copy}"), e))
}

/// A copy that the OSDs make among themselves.
pub async fn copy_object(
    from: &Pool<rados::Cluster>,
    source: impl Into<Bytes>,
    to: &Pool<rados::Cluster>,
    copy: impl Into<Bytes>,
) -> Result<(), Errno> {
    let source = from.object(source);
    let op = Op::write().copy_from(&source.name, &source.locator, from.snap, 0);
    to.operate(copy, op).await.map(drop)
}

pub async fn stat(w: &mut Work<'_>, with_fraction: bool) -> Result<(), Fail> {
    let (name, pool) = w.pool()?;
    let (object, _) = w.object(0)?;
    let at = format!("{name}/{}", shown(&object));
    let found = pool.stat(object).await;
    let (size, mut mtime) = found.map_err(|e| Fail::with(format_args!(" error stat-ing {at}"), e))?;
    if !with_fraction {
        mtime.nsec = 0;
    }

    Ok(writeln!(w.out, "{at} mtime {mtime}, size {size}")?)
}

pub async fn mapext(w: &mut Work<'_>) -> Result<(), Fail> {
    let (name, pool) = w.pool()?;
    let (object, _) = w.object(0)?;
    let found = pool.operate(object.clone(), Op::read().map_extents()).await;
    let extents = found.and_then(|a| op::extents(&a.output(0)));
    let extents =
        extents.map_err(|e| Fail::with(format_args!("mapext error on {name}/{}", shown(&object)), e))?;
    for (offset, length) in extents {
        writeln!(w.out, "{offset:x}\t{length:x}")?;
    }

    Ok(())
}

pub async fn alloc_hint(w: &mut Work<'_>) -> Result<(), Fail> {
    let (name, pool) = w.pool()?;
    let (object, args) = w.object(2)?;
    let number = |what, text: &str| {
        text.parse::<i64>().map(|n| n as u64).map_err(|_| {
            aside(&format!("couldn't parse {what}: {}", not_integer(text)));
            Fail::Usage
        })
    };

    let size = number("expected_object_size", args[0].text()?)?;
    let write = number("expected_write_size", args[1].text()?)?;
    let done = pool.operate(object.clone(), Op::write().alloc_hint(size, write, 0)).await;
    let failed = |e| Fail::with(format_args!("error setting alloc-hint {name}/{}", shown(&object)), e);
    done.map(drop).map_err(failed)
}

/// The same objects as they are now, whatever snapshot is read.
pub fn present(pool: &Pool<rados::Cluster>) -> Pool<rados::Cluster> {
    pool.at(SnapId::HEAD)
}
