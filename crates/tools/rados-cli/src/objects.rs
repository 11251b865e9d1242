//! Data of objects: `get`, `put` and their like.

use super::fail::{Fail, errno, why};
use super::options::not_integer;
use super::print::shown;
use super::staging::Staging;
use super::word::{Word, bytes_of};
use super::work::{Work, pool_named, send};
use bytes::Bytes;
use messages::OsdFlags;
use rados::{Errno, Op, Pool, op};
use runtime::output::OutputFile;
use runtime::say::aside;
use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Read, Write};
use types::{SnapId, Utime};

/// Requests of one transfer that are in flight at once.
const AHEAD: usize = 4;
/// `put` changes an existing object in one request up to this size. OSDs take 90 MiB by default.
const ONE_REQUEST_MAX: usize = 64 << 20;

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

/// Reads an object piece by piece, some of them ahead, until one is short.
async fn copy_out(
    pool: &Pool<rados::Cluster>,
    object: &Bytes,
    size: u64,
    out: &mut dyn Write,
) -> Result<(), Fail> {
    let read = |offset| send(pool, object.clone(), Op::read().read_at(offset, size));

    // (Most objects are one piece: nothing is asked ahead before there is a second one.)
    let mut next = size;
    let mut waiting = VecDeque::from([read(0)]);
    while let Some(piece) = waiting.pop_front() {
        let piece = piece.await.map_err(|e| Fail::Number(String::new(), e))?.output(0);
        if piece.len() as u64 == size {
            while waiting.len() < AHEAD {
                waiting.push_back(read(next));
                next = next.saturating_add(size);
            }
        } else {
            waiting.clear();
        }

        out.write_all(&piece)?;
    }

    Ok(())
}

/// Input in pieces. The last one is empty.
struct Input {
    path: Word,
    /// `None` for the standard input.
    file: Option<File>,
    /// The file's length when it was opened.
    length: u64,
    size: u64,
    /// Pieces that were read ahead.
    ahead: VecDeque<Bytes>,
}

impl Input {
    /// None when there is no such file. Stock says so and ends without an error.
    fn open(path: &Word, size: u64) -> Option<Input> {
        let file = if path == "-" {
            None
        } else {
            let say = |e: &io::Error| aside(&format!("error reading input file {path}: {}", why(errno(e))));
            Some(File::open(path.path()).inspect_err(say).ok()?)
        };

        let mut input = Input { path: path.clone(), file, length: 0, size, ahead: VecDeque::new() };
        input.length = input.present_length();
        Some(input)
    }

    /// 0 for all but regular files.
    fn present_length(&self) -> u64 {
        let found = self.file.as_ref().and_then(|file| file.metadata().ok());
        found.filter(|found| found.is_file()).map_or(0, |found| found.len())
    }

    fn piece(&mut self) -> Result<Bytes, Errno> {
        match self.ahead.pop_front() {
            Some(piece) => Ok(piece),
            None => self.read(),
        }
    }

    fn read(&mut self) -> Result<Bytes, Errno> {
        let mut piece = Vec::new();
        let read = match &self.file {
            Some(file) => file.take(self.size).read_to_end(&mut piece),
            None => io::stdin().lock().take(self.size).read_to_end(&mut piece),
        };
        if let Err(e) = read {
            aside(&format!("error reading input file {}: {}", self.path, why(errno(&e))));
            return Err(errno(&e));
        }

        if (piece.len() as u64) < self.size && self.present_length() < self.length {
            aside(&format!("error reading input file {}: it was truncated meanwhile", self.path));
            return Err(Errno::EIO);
        }
        Ok(piece.into())
    }

    /// Reads ahead until more than `limit` bytes wait. True when the input ends before that.
    fn ends_within(&mut self, limit: usize) -> Result<bool, Errno> {
        let mut waiting: usize = self.ahead.iter().map(Bytes::len).sum();
        while waiting <= limit {
            if self.ahead.back().is_some_and(Bytes::is_empty) {
                return Ok(true);
            }
            let piece = self.read()?;
            waiting += piece.len();
            self.ahead.push_back(piece);
        }

        Ok(false)
    }
}

pub async fn put(w: &mut Work<'_>) -> Result<(), Fail> {
    let (name, pool) = w.pool()?;
    let (object, args) = w.object(1)?;
    let Some(mut input) = Input::open(&args[0], w.op_size()) else { return Ok(()) };
    let done = put_object(&pool, &object, &mut input, w.options.offset).await;
    done.map_err(|e| Fail::with(format_args!("error putting {name}/{}", shown(&object)), e))
}

/// Writes the input to an object. An existing one changes in one step, and only once all input is read.
async fn put_object(
    pool: &Pool<rados::Cluster>,
    object: &Bytes,
    input: &mut Input,
    offset: Option<u64>,
) -> Result<(), Errno> {
    let is_one_piece = input.ends_within(input.size as usize)?;
    if is_one_piece || pool.snap != SnapId::HEAD || pool.stat(object.clone()).await == Err(Errno::ENOENT) {
        return copy_in(pool, object, input, offset).await;
    }

    if input.ends_within(ONE_REQUEST_MAX)? {
        let whole = input.ahead.make_contiguous().concat();
        match pool.operate(object.clone(), first_write(whole.into(), offset)).await {
            // `osd_max_write_size` is smaller.
            Err(Errno::EMSGSIZE) => {}
            written => return written.map(drop),
        }
    }
    put_staged(pool, object, input, offset).await
}

/// Writes to a copy of the object, which then replaces it. The copy brings the xattrs and the omap along.
async fn put_staged(
    pool: &Pool<rados::Cluster>,
    object: &Bytes,
    input: &mut Input,
    offset: Option<u64>,
) -> Result<(), Errno> {
    // An object that cannot be examined cannot be copied either, which `Staging::begin` reports.
    let found = pool.operate(object.clone(), Op::read().stat()).await;
    let version = found.map_or(0, |answer| answer.user_version);
    let former = pool.object(object.clone());
    let copy = Op::write().copy_from(&former.name, &former.locator, SnapId::HEAD, 0);
    let Some(mut staging) = Staging::begin(pool, object, copy).await? else {
        return copy_in(pool, object, input, offset).await;
    };

    match fill(&mut staging, input, offset).await {
        Ok(()) => staging.commit(Op::write().assert_version(version)).await,
        Err(e) => {
            staging.discard().await;
            Err(e)
        }
    }
}

async fn fill(staging: &mut Staging, input: &mut Input, offset: Option<u64>) -> Result<(), Errno> {
    let first = input.piece()?;
    let mut at = offset.unwrap_or(0).saturating_add(first.len() as u64);
    staging.write(first_write(first, offset)).await?;

    loop {
        let piece = input.piece()?;
        if piece.is_empty() {
            return Ok(());
        }
        let length = piece.len() as u64;
        staging.write(Op::write().write_at(at, piece)).await?;
        at = at.saturating_add(length);
    }
}

/// The request for the beginning of the input. Without an offset it replaces what was there.
fn first_write(data: Bytes, offset: Option<u64>) -> Op {
    match offset {
        None => Op::write().write_full(data),
        Some(start) if data.is_empty() => Op::write().write_full(data).truncate(start),
        Some(start) => Op::write().write_at(start, data),
    }
}

/// Writes an object in place, piece by piece.
async fn copy_in(
    pool: &Pool<rados::Cluster>,
    object: &Bytes,
    input: &mut Input,
    offset: Option<u64>,
) -> Result<(), Errno> {
    let first = input.piece()?;
    let mut at = offset.unwrap_or(0).saturating_add(first.len() as u64);
    pool.operate(object.clone(), first_write(first, offset)).await?;

    // The others need not wait for each other: writes of one client to one object keep their order.
    let mut waiting = VecDeque::new();
    loop {
        let piece = input.piece()?;
        if piece.is_empty() {
            break;
        }

        if waiting.len() == AHEAD
            && let Some(oldest) = waiting.pop_front()
        {
            oldest.await?;
        }

        let length = piece.len() as u64;
        waiting.push_back(send(pool, object.clone(), Op::write().write_at(at, piece)));
        at = at.saturating_add(length);
    }
    for write in waiting {
        write.await?;
    }
    Ok(())
}

pub async fn append(w: &mut Work<'_>) -> Result<(), Fail> {
    let (name, pool) = w.pool()?;
    let (object, args) = w.object(1)?;
    let failed = |e| Fail::with(format_args!("error appending {name}/{}", shown(&object)), e);
    let Some(mut input) = Input::open(&args[0], w.op_size()) else { return Ok(()) };

    // (One after the other: a piece behind one that failed would stand in its place.)
    let mut piece = input.piece().map_err(failed)?;
    loop {
        pool.append(object.clone(), piece).await.map_err(failed)?;
        piece = input.piece().map_err(failed)?;
        // An erasure coded pool refuses even an empty append behind a partial stripe.
        if piece.is_empty() {
            return Ok(());
        }
    }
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
