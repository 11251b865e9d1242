//! `rbd import`, `rbd import-diff`.

use super::call::{Call, until_interrupted};
use super::export::path;
use super::fail::{Done, Fail, Tried, io_errno};
use super::holders;
use super::image::how;
use super::print::Progress;
use super::spec::{DEST, IMAGE, Names, Snap, Strict};
use super::undo::Undo;
use bytes::Bytes;
use rados::{Local, Pool};
use rbd::holders::Command;
use rbd::stream::{self, DIFFS, IMAGE as BANNER, Property, Record, Version, runs};
use rbd::{Create, LocalImage, directory};
use runtime::escaped;
use runtime::say::aside;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::task::JoinSet;
use types::Errno;

/// Writes under way (`rbd_concurrent_management_ops`).
const AT_ONCE: usize = 10;
/// Zeros in pieces of so many bytes are not written.
const PIECE: u64 = 4096;
/// Bytes that are read at a time.
const CHUNK: u64 = 4 << 20;

/// A file or stdin. It is read on another thread: a pipe may be silent for longer than a watch lives.
struct Source {
    from: Option<Box<dyn Read + Send>>,
    /// The file's length; `None` for stdin and for a pipe.
    length: Option<u64>,
    read: Arc<AtomicU64>,
}

/// Counts what is read.
struct Counted<R>(R, Arc<AtomicU64>);

impl<R: Read> Read for Counted<R> {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        let n = self.0.read(buf)?;
        self.1.fetch_add(n as u64, Ordering::Relaxed);
        Ok(n)
    }
}

impl Source {
    fn open(path: &str) -> Result<Source, Errno> {
        let read = Arc::new(AtomicU64::new(0));
        if path == "-" {
            let from = Some(Box::new(Counted(io::stdin(), read.clone())) as Box<dyn Read + Send>);
            return Ok(Source { from, length: None, read });
        }

        let open = || -> io::Result<(File, Option<u64>)> {
            let mut file = File::open(escaped::to_path(path))?;
            if file.metadata()?.is_dir() {
                return Err(io::Error::from_raw_os_error(Errno::EISDIR.code()));
            }

            // This also measures a block device.
            match file.seek(SeekFrom::End(0)) {
                Ok(length) => file.rewind().map(|()| (file, Some(length))),
                Err(e) if e.kind() == io::ErrorKind::NotSeekable => Ok((file, None)),
                Err(e) => Err(e),
            }
        };
        let (file, length) = open().map_err(|e| io_errno(&e))?;
        let from = io::BufReader::with_capacity(1 << 16, Counted(file, read.clone()));
        Ok(Source { from: Some(Box::new(from)), length, read })
    }

    fn position(&self) -> u64 {
        self.read.load(Ordering::Relaxed)
    }

    async fn with<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&mut Box<dyn Read + Send>) -> io::Result<T> + Send + 'static,
    ) -> Result<T, Errno> {
        let mut from = self.from.take().ok_or(Errno::EIO)?;
        let task = tokio::task::spawn_blocking(move || {
            let done = work(&mut from);
            (from, done)
        });
        let (from, done) = task.await.map_err(|_| Errno::EIO)?;
        self.from = Some(from);

        done.map_err(|e| match e.kind() {
            // The file ends too early, or says something else than it should.
            io::ErrorKind::UnexpectedEof => Errno::EDOM,
            io::ErrorKind::InvalidData => Errno::EINVAL,
            _ => io_errno(&e),
        })
    }

    /// So many bytes, or all that are left.
    async fn chunk(&mut self, length: u64) -> Result<Bytes, Errno> {
        self.with(move |from| {
            let mut bytes = Vec::new();
            from.take(length).read_to_end(&mut bytes)?;
            Ok(bytes.into())
        })
        .await
    }

    /// So many bytes, and no fewer.
    async fn exact(&mut self, length: u64) -> Result<Bytes, Errno> {
        let bytes = self.chunk(length).await?;
        if bytes.len() as u64 == length { Ok(bytes) } else { Err(Errno::EDOM) }
    }
}

/// Writes to an image, several at a time.
struct Writes {
    image: LocalImage,
    running: JoinSet<Result<(), Errno>>,
    piece: usize,
    /// Whether the image may have changed.
    has_begun: bool,
}

impl Writes {
    fn new(image: &LocalImage, piece: u64) -> Writes {
        Writes { image: image.clone(), running: JoinSet::new(), piece: piece as usize, has_begun: false }
    }

    async fn next(&mut self) -> Result<(), Errno> {
        match self.running.join_next().await {
            Some(done) => done.unwrap_or(Err(Errno::EIO)),
            None => Ok(()),
        }
    }

    async fn wait_for_slot(&mut self) -> Result<(), Errno> {
        self.has_begun = true;
        if self.running.len() >= AT_ONCE { self.next().await } else { Ok(()) }
    }

    /// Writes what is not zero, and with `zeros` also those.
    async fn write(&mut self, offset: u64, bytes: &Bytes, zeros: bool) -> Result<(), Errno> {
        for (start, end, is_zero) in runs(bytes, self.piece) {
            let at = offset + start as u64;
            let image = self.image.clone();
            if !is_zero {
                let part = bytes.slice(start..end);
                self.wait_for_slot().await?;
                self.running.spawn_local(async move { image.write(at, part).await });
            } else if zeros {
                self.zero(at, (end - start) as u64).await?;
            }
        }

        Ok(())
    }

    async fn zero(&mut self, offset: u64, length: u64) -> Result<(), Errno> {
        self.wait_for_slot().await?;
        let image = self.image.clone();
        self.running.spawn_local(async move { image.write_zeroes(offset, length).await });
        Ok(())
    }

    async fn grow(&mut self, size: u64) -> Result<(), Errno> {
        self.finish().await?;
        self.has_begun = true;
        self.image.resize(size, false, |_, _| ()).await
    }

    /// Waits for all writes, also after one has failed.
    async fn finish(&mut self) -> Result<(), Errno> {
        let mut result = Ok(());
        while !self.running.is_empty() {
            result = result.and(self.next().await);
        }
        result
    }
}

/// The new image's names. An older way to say them is allowed as well: `--image`, `--pool`, or the file's
/// name.
fn new_names(call: &Call, path: &str, arg_index: &mut usize) -> Result<Names, Fail> {
    let args = &call.args;
    let file = path.rsplit('/').next().unwrap_or(path);
    let old = args.text("image").unwrap_or(file);
    let there = Names { pool: args.text("pool").unwrap_or_default().to_owned(), ..Names::default() };
    let mut names = there.read_over(args, DEST, arg_index, Strict::All)?;
    if names.image.is_empty() {
        let unfit = |e| Fail::wrong(format!("{e}: name the destination image"));
        escaped::require_utf8(old).map_err(unfit)?.clone_into(&mut names.image);
    }

    names.checked(DEST, Snap::None, Strict::All)
}

/// `rbd import`
pub async fn import(call: &Call) -> Done {
    let args = &call.args;
    let mut arg_index = 0;
    let path = path(args, &mut arg_index)?;
    let names = new_names(call, &path, &mut arg_index)?;
    let pool = call.pool(&names).await?;
    let how = how(call, &pool, None).await?;
    let failed = "rbd: import failed";

    let mut source = Source::open(&path).map_err(|e| {
        let text = if e == Errno::EISDIR {
            "rbd: cannot import a directory".into()
        } else {
            format!("rbd: error opening {path}")
        };
        Fail::new(e, text).and(failed)
    })?;

    let progress = Progress::new(args, "Importing image");
    let piece = args.number("sparse-size").unwrap_or(PIECE);
    let work = Import { call, pool: &pool, name: &names.image, progress: &progress, piece };
    let done = match args.number("export-format") {
        Some(2) => work.with_snaps(&mut source, how).await,
        _ => work.content(&mut source, how).await,
    };
    progress.end(done).tried(failed)?;
    super::mirror::enable_new(call, &names).await
}

struct Import<'a> {
    call: &'a Call,
    pool: &'a Pool<Local>,
    name: &'a str,
    progress: &'a Progress,
    piece: u64,
}

impl Import<'_> {
    /// Makes the image, fills it, and then names it.
    async fn fill(
        &self,
        size: u64,
        how: &Create,
        work: impl AsyncFnOnce(&LocalImage) -> Result<(), Errno>,
    ) -> Result<(), Errno> {
        let mut failure = "rbd: image creation failed";
        let fill = async |image: &LocalImage| {
            failure = "rbd: failed to import image";
            until_interrupted(async { work(image).await.tried("") }).await.map_err(|f| f.errno())
        };

        let done = directory::create_filled(self.pool, self.name, size, how, fill).await;
        done.inspect_err(|_| aside(failure))
    }

    /// The bytes alone. How many come from a pipe shows only at its end.
    async fn content(&self, source: &mut Source, how: Create) -> Result<(), Errno> {
        let order = if how.order == 0 { 22 } else { how.order.min(25) };
        let size = source.length.unwrap_or(1 << order);
        self.fill(size, &how, async |image| {
            let mut writes = Writes::new(image, self.piece);
            let mut at = 0;
            loop {
                let bytes = source.chunk(CHUNK).await?;
                if bytes.is_empty() {
                    break;
                }

                let end = at + bytes.len() as u64;
                if end > image.size() {
                    writes.finish().await?;
                    image.resize(end.max(image.size() * 2), false, |_, _| ()).await?;
                }

                writes.write(at, &bytes, false).await?;
                at = end;
                if let Some(all) = source.length {
                    self.progress.step(at, all);
                }
            }

            writes.finish().await?;
            if at == image.size() { Ok(()) } else { image.resize(at, true, |_, _| ()).await }
        })
        .await
    }

    /// An image with its snapshots.
    async fn with_snaps(&self, source: &mut Source, mut how: Create) -> Result<(), Errno> {
        let args = &self.call.args;
        if !source.with(|from| stream::is_next(BANNER, from)).await? {
            aside("rbd: invalid or unexpected diff banner\nrbd: import header failed.");
            return Err(Errno::EINVAL);
        }

        let mut meta = Vec::new();
        loop {
            let property = match source.with(stream::HeaderRecord::read).await? {
                stream::HeaderRecord::Metadata(key, value) => {
                    meta.push((key, value));
                    continue;
                }
                stream::HeaderRecord::Property(property) => property,
            };

            // The command line counts more.
            match property {
                Property::Order(n) if !args.is("order") && !args.is("object-size") => {
                    how.order = u8::try_from(n).map_err(|_| Errno::EINVAL)?;
                }
                Property::Features(bits) if !args.is("image-feature") => how.features = bits,
                Property::StripeUnit(n) if !args.is("stripe-unit") => how.stripe_unit = n,
                Property::StripeCount(n) if !args.is("stripe-count") => how.stripe_count = n,
                Property::Unknown(_, length) => skip(source, length).await?,
                Property::End => break,
                _ => {}
            }
        }

        how.features &= !(types::rbd::feature::INTERNAL | types::rbd::feature::DATA_POOL);
        self.fill(0, &how, async |image| {
            for (key, value) in &meta {
                image.metadata_set(key, value).await?;
            }

            if !source.with(|from| stream::is_next(DIFFS, from)).await? {
                return Err(Errno::EINVAL);
            }

            let all = source.with(stream::number).await?;
            for i in 0..all {
                let mut writes = Writes::new(image, self.piece);
                let end = read_diff(image, source, Version::Two, Some(&mut writes), &|_, _| ()).await?;
                writes.finish().await?;
                end.shrink(image).await?;
                end.take_snapshot(image).await?;
                self.progress.step(i + 1, all);
            }

            Ok(())
        })
        .await
    }
}

async fn skip(source: &mut Source, mut length: u64) -> Result<(), Errno> {
    while length > 0 {
        let n = length.min(CHUNK);
        source.exact(n).await?;
        length -= n;
    }
    Ok(())
}

/// `rbd import-diff`
pub async fn import_diff(call: &Call) -> Done {
    let args = &call.args;
    let mut arg_index = 0;
    let path = path(args, &mut arg_index)?;
    let names = Names::read(args, IMAGE, &mut arg_index, Snap::None, Strict::No)?;

    let failed = "rbd: import-diff failed";
    let piece = args.number("sparse-size").unwrap_or(PIECE);
    call.with_image(&names, false, async |image| {
        holders::check(image.pool(), image.id(), Command::Patch, failed).await?;

        let opened = Source::open(&path);
        let mut source =
            opened.map_err(|e| Fail::new(e, format!("rbd: error opening {path}")).and(failed))?;
        let progress = Progress::new(args, "Importing image diff");
        let step = |done, all| progress.step(done, all);
        let done = apply(image, &path, &mut source, piece, &step).await;
        if done == Err(Errno::ENOEXEC) {
            aside("rbd: invalid or unexpected diff banner");
            return Err(Fail::at(failed, Errno::EINVAL));
        }

        progress.end(done).map_err(|e| Fail::at(failed, if e == Errno::EDOM { Errno::EBADMSG } else { e }))
    })
    .await
}

/// Applies a diff to an image that holds data. After an error the image is as it was, or a snapshot has that
/// state.
async fn apply(
    image: &LocalImage,
    path: &str,
    source: &mut Source,
    piece: u64,
    progress: &dyn Fn(u64, u64),
) -> Result<(), Errno> {
    // A file can be read twice, so a cut or malformed one is refused before anything is written.
    if source.length.is_some() {
        read_diff(image, &mut Source::open(path)?, Version::One, None, &|_, _| ()).await?;
    }

    let undo = Undo::begin(image).await?;
    let mut writes = Writes::new(image, piece);
    let read = read_diff(image, source, Version::One, Some(&mut writes), progress).await;
    // A write that the cache has answered reports its error only to a flush.
    let written = writes.finish().await.and(image.flush().await);
    let end = match read.and_then(|end| written.map(|()| end)) {
        Ok(end) => end,
        Err(e) => {
            // The first error is the one that matters.
            let _ = match undo {
                Some(undo) if writes.has_begun => undo.roll_back().await,
                Some(undo) => undo.discard().await,
                None => Ok(()),
            };
            return Err(e);
        }
    };

    if let Err(e) = end.shrink(image).await {
        if let Some(undo) = undo {
            undo.keep();
        }
        return Err(e);
    }

    // It goes before the diff's own snapshot comes: the image's limit may allow only one more.
    if let Some(undo) = undo {
        undo.commit().await?;
    }
    end.take_snapshot(image).await
}

/// The state that a diff leads to.
struct End {
    size: u64,
    snapshot: Option<String>,
    is_protected: bool,
}

impl End {
    /// This comes after all writes, since no rollback gives a clone the end of its parent back.
    async fn shrink(&self, image: &LocalImage) -> Result<(), Errno> {
        if self.size < image.size() { image.resize(self.size, true, |_, _| ()).await } else { Ok(()) }
    }

    async fn take_snapshot(&self, image: &LocalImage) -> Result<(), Errno> {
        let Some(name) = &self.snapshot else { return Ok(()) };
        image.snap_create(name).await?;
        if self.is_protected { image.snap_protect(name).await } else { Ok(()) }
    }
}

/// Reads one diff, and starts its writes. Without `writes` it is only checked. ENOEXEC for something else
/// than a diff.
async fn read_diff(
    image: &LocalImage,
    source: &mut Source,
    version: Version,
    mut writes: Option<&mut Writes>,
    progress: &dyn Fn(u64, u64),
) -> Result<End, Errno> {
    if !source.with(move |from| stream::is_next(version.banner(), from)).await? {
        return Err(Errno::ENOEXEC);
    }

    let mut end = End { size: image.size(), snapshot: None, is_protected: false };
    loop {
        match source.with(move |from| Record::read(version, from)).await? {
            Record::From(name) => {
                if image.header().user_snap(&name).is_err() {
                    aside(&format!("start snapshot '{name}' does not exist in the image, aborting"));
                    return Err(Errno::EINVAL);
                }
            }
            Record::To(name) => {
                if image.header().user_snap(&name).is_ok() {
                    aside(&format!("end snapshot '{name}' already exists, aborting"));
                    return Err(Errno::EEXIST);
                }
                end.snapshot = Some(name);
            }
            Record::Protected(is) => end.is_protected = is,
            Record::Size(size) => {
                if size < image.size() {
                    let refusal = "the diff shrinks an image that is being migrated, aborting";
                    image.check_not_migrating().inspect_err(|_| aside(refusal))?;
                }

                end.size = size;
                if let Some(writes) = writes.as_mut().filter(|_| size > image.size()) {
                    writes.grow(size).await?;
                }
            }
            Record::Write(offset, length) => {
                if offset.checked_add(length).is_none_or(|last| last > end.size) {
                    aside(&format!("write of {length} bytes at {offset} is outside of the image, aborting"));
                    return Err(Errno::EINVAL);
                }
                match &mut writes {
                    Some(writes) => write(writes, source, offset, length).await?,
                    None => skip(source, length).await?,
                }
            }
            Record::Zero(offset, length) => {
                if let Some(writes) = &mut writes {
                    writes.zero(offset, length).await?;
                }
            }
            // Records of version 1 do not say how long they are, so none can be skipped.
            Record::Unknown(tag, _) if version == Version::One => {
                aside(&format!("unrecognized tag byte {tag} in stream, aborting"));
                return Err(Errno::EBADMSG);
            }
            Record::Unknown(tag, length) => {
                aside(&format!("unrecognized tag byte {tag} in stream; skipping"));
                skip(source, length).await?;
            }
            Record::End => return Ok(end),
        }

        if let Some(all) = source.length {
            progress(source.position(), all);
        }
    }
}

async fn write(writes: &mut Writes, source: &mut Source, mut offset: u64, length: u64) -> Result<(), Errno> {
    let end = offset.checked_add(length).ok_or(Errno::EINVAL)?;
    while offset < end {
        let bytes = source.exact(CHUNK.min(end - offset)).await?;
        writes.write(offset, &bytes, true).await?;
        offset += bytes.len() as u64;
    }

    Ok(())
}
