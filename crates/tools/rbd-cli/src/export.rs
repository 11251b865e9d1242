//! `rbd export`, `rbd export-diff`.

use super::args::Args;
use super::call::Call;
use super::fail::{Done, Fail, Tried, io_errno};
use super::print::Progress;
use super::spec::{IMAGE, Names, Snap, Strict};
use bytes::Bytes;
use rbd::LocalImage;
use rbd::diff::Changed;
use rbd::stream::{DIFFS, IMAGE as BANNER, Property, Record, Version, is_zero};
use rbd::sync::in_order;
use runtime::escaped::to_path;
use runtime::output::{self, OutputFile};
use std::io::{self, Seek, SeekFrom, Write};
use types::rbd::{protection, snap_ns};
use types::{Errno, SnapId};

/// Requests under way (`rbd_concurrent_management_ops`).
const AHEAD: usize = 10;

/// The file behind `--path`, or at a position of the command line.
pub fn path(args: &Args, arg_index: &mut usize) -> Result<String, Fail> {
    if let Some(path) = args.text("path").filter(|p| !p.is_empty()) {
        return Ok(path.to_owned());
    }
    let path = args.need(*arg_index, "path")?;
    *arg_index += 1;
    Ok(path.to_owned())
}

/// A file that is written, or stdout.
pub enum Target {
    /// A file. Holes may stay in it.
    File(OutputFile),
    Stdout(io::Stdout),
}

impl Target {
    /// Makes a file that must not be there yet; `-` is stdout.
    pub fn create(path: &str) -> Result<Target, Errno> {
        if path == "-" {
            return Ok(Target::Stdout(io::stdout()));
        }

        let file = OutputFile::create_new(&to_path(path), output::PUBLIC).map_err(|e| io_errno(&e))?;
        Ok(Target::File(file))
    }

    /// Writes bytes behind the others.
    pub fn put(&mut self, bytes: &[u8]) -> Result<(), Errno> {
        let written = match self {
            Target::File(file) => file.write_all(bytes),
            Target::Stdout(out) => out.write_all(bytes),
        };
        written.map_err(|e| io_errno(&e))
    }

    /// The same. Zeros become a hole where there can be one.
    fn put_sparse(&mut self, bytes: &[u8]) -> Result<(), Errno> {
        match self {
            Target::File(file) if is_zero(bytes) => {
                file.seek(SeekFrom::Current(bytes.len() as i64)).map(drop).map_err(|e| io_errno(&e))
            }
            _ => self.put(bytes),
        }
    }

    /// Declares the result whole. Only now does a file get its name.
    pub fn finish(self) -> Result<(), Errno> {
        let done = match self {
            Target::File(file) => finish_sparse(file),
            Target::Stdout(mut out) => out.flush(),
        };
        done.map_err(|e| io_errno(&e))
    }
}

fn finish_sparse(mut file: OutputFile) -> io::Result<()> {
    // A hole at the end is not yet part of the file.
    file.flush()?;
    let end = file.stream_position()?;
    file.file().set_len(end)?;
    file.finish()
}

/// `rbd export`
pub async fn export(call: &Call) -> Done {
    let args = &call.args;
    let mut arg_index = 0;
    let names = Names::read(args, IMAGE, &mut arg_index, Snap::Maybe, Strict::No)?;
    let path = path(args, &mut arg_index)?;
    let failed = "rbd: export error";
    call.with_image(&names, true, async |image| {
        super::undo::check_whole(image, failed).await?;
        let mut to = Target::create(&path).tried(failed)?;
        let progress = Progress::new(args, "Exporting image");
        let exported = match args.number("export-format") {
            Some(2) => with_snaps(image, &mut to, &progress).await,
            _ => content(image, &mut to, &progress).await,
        };
        progress.end(exported.and_then(|()| to.finish())).tried(failed)
    })
    .await
}

/// The bytes alone.
async fn content(image: &LocalImage, to: &mut Target, progress: &Progress) -> Result<(), Errno> {
    let size = image.size();
    let layout = image.header().layout;
    let period = layout.object_size() * layout.stripe().1;
    let read = |i: u64| image.read(i * period, period.min(size - i * period));
    let mut at = 0;
    in_order(AHEAD, 0..size.div_ceil(period), read, |bytes: Bytes| {
        to.put_sparse(&bytes)?;
        at += bytes.len() as u64;
        progress.step(at, size);
        Ok(())
    })
    .await?;

    image.check_remains().await
}

/// Properties, metadata, and a diff for each snapshot.
async fn with_snaps(image: &LocalImage, to: &mut Target, progress: &Progress) -> Result<(), Errno> {
    let header = image.header();
    let (unit, count) = header.layout.stripe();
    to.put(BANNER)?;
    to.put(&Property::Order(header.layout.order().into()).write())?;
    to.put(&Property::Features(header.features).write())?;
    to.put(&Property::StripeUnit(unit).write())?;
    to.put(&Property::StripeCount(count).write())?;

    for (key, value) in image.metadata().await? {
        to.put(&rbd::stream::metadata_record(&key, &value))?;
    }

    to.put(&Property::End.write())?;
    let snaps = header.snaps.values().filter(|s| s.info.namespace.kind == snap_ns::USER);
    let snaps: Vec<_> = snaps.map(|s| (s.info.id, s.info.name.clone())).collect();
    let all = snaps.len() as u64 + 1;
    to.put(&[DIFFS, &all.to_le_bytes()].concat())?;

    let mut from = None;
    for (i, (id, name)) in snaps.iter().enumerate() {
        image.set_snap(*id).await?;
        diff(image, from, Some(name), false, Version::Two, to, &|_, _| ()).await?;
        progress.step(i as u64, all);
        from = Some(name.as_str());
    }

    image.set_snap(SnapId::HEAD).await?;
    diff(image, from, None, false, Version::Two, to, &|_, _| ()).await
}

/// `rbd export-diff`
pub async fn export_diff(call: &Call) -> Done {
    let args = &call.args;
    let mut arg_index = 0;
    let names = Names::read(args, IMAGE, &mut arg_index, Snap::Maybe, Strict::No)?;
    let path = path(args, &mut arg_index)?;
    let failed = "rbd: export-diff error";
    call.with_image(&names, true, async |image| {
        super::undo::check_whole(image, failed).await?;
        let mut to = Target::create(&path).tried(failed)?;
        let progress = Progress::new(args, "Exporting image");
        let from = args.text("from-snap");
        let snap = Some(names.snap.as_str()).filter(|s| !s.is_empty());
        let step = |done, all| progress.step(done, all);

        let whole = args.is("whole-object");
        let exported = diff(image, from, snap, whole, Version::One, &mut to, &step).await;
        progress.end(exported.and_then(|()| to.finish())).tried(failed)
    })
    .await
}

/// Writes what differs between a snapshot (`None`: the empty image) and the state that is read.
async fn diff(
    image: &LocalImage,
    from: Option<&str>,
    snap: Option<&str>,
    whole: bool,
    version: Version,
    to: &mut Target,
    progress: &impl Fn(u64, u64),
) -> Result<(), Errno> {
    let header = image.header();
    let size = image.size();
    let mut changes: Vec<Changed> = Vec::new();
    if size > 0 {
        let tell = |c| {
            changes.push(c);
            Ok(())
        };
        image.diff(from, 0, size, true, whole, tell).await?;
    } else if let Some(from) = from {
        header.user_snap(from)?;
    }

    to.put(version.banner())?;
    if let Some(from) = from {
        to.put(&Record::From(from.to_owned()).write(version))?;
    }

    if let Some(snap) = snap {
        to.put(&Record::To(snap.to_owned()).write(version))?;
        if version == Version::Two {
            let is_protected = header.user_snap(snap)?.protection != protection::UNPROTECTED;
            to.put(&Record::Protected(is_protected).write(version))?;
        }
    }

    to.put(&Record::Size(size).write(version))?;
    let read = async |c: Changed| {
        let bytes = if c.exists { image.read(c.offset, c.length).await? } else { Bytes::new() };
        Ok((c, bytes))
    };
    in_order(AHEAD, changes, read, |(c, bytes): (Changed, Bytes)| {
        progress(c.offset, size);
        if is_zero(&bytes) {
            return to.put(&Record::Zero(c.offset, c.length).write(version));
        }
        to.put(&Record::Write(c.offset, c.length).write(version))?;
        to.put(&bytes)
    })
    .await?;

    // Without its end, the diff cannot be imported.
    image.check_remains().await?;
    if let Some(from) = from {
        image.header().user_snap(from)?;
    }
    to.put(&Record::End.write(version))
}
