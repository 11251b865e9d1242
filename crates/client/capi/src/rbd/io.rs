//! Reading and writing an image.

use crate::completion::Completion;
use crate::ffi::{Arg, Handle, Input, List, Out, OutBuffer, Text, answer};
use crate::rbd::counts::{Kind, Timed};
use crate::rbd::image::Opened;
use ::rados::{Errno, Local};
use ::rbd::{Header, LocalImage, Piece};
use bytes::{Bytes, BytesMut};
use std::ffi::{c_int, c_void};
use std::future::Future;
use std::sync::Arc;
use types::SnapId;

/// The bytes are to be durable with the answer, whatever the cache does (`LIBRADOS_OP_FLAG_FADVISE_FUA`).
const FUA: c_int = 0x80;

/// `struct iovec`.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct IoVec {
    base: OutBuffer,
    len: usize,
}

/// Rooms that are filled one behind the other.
enum Target {
    One(OutBuffer, usize),
    Many(Vec<IoVec>),
}

impl Target {
    fn len(&self) -> usize {
        match self {
            Target::One(_, len) => *len,
            Target::Many(all) => all.iter().map(|v| v.len).sum(),
        }
    }

    /// Writes the pieces of a range, and zeros between them.
    fn fill(&self, pieces: &[Piece], length: u64) -> Result<(), Errno> {
        let mut at = 0;
        for p in pieces {
            self.zero(at, p.at as usize)?;
            self.copy(p.at as usize, &p.bytes)?;
            at = p.at as usize + p.bytes.len();
        }

        self.zero(at, length as usize)
    }

    fn each(
        &self,
        from: usize,
        to: usize,
        mut f: impl FnMut(OutBuffer, usize, usize) -> Result<(), Errno>,
    ) -> Result<(), Errno> {
        match self {
            Target::One(buffer, _) if from < to => f(buffer.at(from), 0, to - from),
            Target::One(..) => Ok(()),
            Target::Many(all) => {
                let mut start = 0;
                for v in all {
                    let a = from.max(start);
                    let b = to.min(start + v.len);
                    if a < b {
                        f(v.base.at(a - start), a - from, b - a)?;
                    }
                    start += v.len;
                }

                Ok(())
            }
        }
    }

    fn zero(&self, from: usize, to: usize) -> Result<(), Errno> {
        self.each(from, to, |buffer, _, len| buffer.zero(len))
    }

    fn copy(&self, at: usize, bytes: &[u8]) -> Result<(), Errno> {
        self.each(at, at + bytes.len(), |buffer, from, len| buffer.fill(len, &bytes[from..from + len]))
    }
}

/// The end of a request, on the client's thread.
struct Done {
    local: Local,
    image: Arc<Opened>,
    c: Arc<Completion>,
    timed: Option<Timed>,
}

impl Done {
    /// Gives the result: bytes that were read or written, or an error.
    fn give(self, result: Result<u64, Errno>) {
        let result = result.map_or_else(|e| i64::from(e.negated()), |n| n as i64);
        let Done { local, image, c, timed } = self;
        drop(timed);
        c.finish_inline(result, || {
            if image.events.add(&c) {
                // One system call for all that complete together.
                local.after_turn(move || image.events.signal());
            }
        });
    }
}

/// Begins a request on the client's thread.
fn begin(
    image: Handle<Opened>,
    c: Handle<Completion>,
    (kind, length): (Kind, u64),
    work: impl FnOnce(LocalImage, Done) + Send + 'static,
) -> c_int {
    answer(|| {
        let image = image.share()?;
        let c = c.share()?;
        let resident = image.image.resident().clone();
        let timed = image.begin(kind, length);
        resident.post(move |i| {
            let local = i.pool().rados.clone();
            work(i, Done { local, image, c, timed });
        });
        Ok(0)
    })
}

/// The same for one that takes a task.
fn begin_task<F>(
    image: Handle<Opened>,
    c: Handle<Completion>,
    what: (Kind, u64),
    work: impl FnOnce(LocalImage) -> F + Send + 'static,
) -> c_int
where
    F: Future<Output = Result<u64, Errno>> + 'static,
{
    begin(image, c, what, move |i, done| {
        let work = work(i);
        tokio::task::spawn_local(async move { done.give(work.await) });
    })
}

fn begin_read(image: Handle<Opened>, offset: u64, to: Target, c: Handle<Completion>) -> c_int {
    let length = to.len() as u64;
    begin(image, c, (Kind::Read, length), move |i, done| {
        i.read_then(offset, length, move |found| {
            done.give(found.and_then(|(pieces, length)| to.fill(pieces, length).map(|()| length)));
        });
    })
}

fn begin_write(image: Handle<Opened>, offset: u64, bytes: Bytes, c: Handle<Completion>) -> c_int {
    let what = (Kind::Write, bytes.len() as u64);
    begin(image, c, what, move |i, done| i.write_then(offset, bytes, |r| done.give(r.map(|()| 0))))
}

async fn read(image: LocalImage, offset: u64, to: Target) -> Result<u64, Errno> {
    let (pieces, length) = image.read_pieces(offset, to.len() as u64).await?;
    to.fill(&pieces, length)?;
    Ok(length)
}

// ---- without waiting --------------------------------------------------------------------------------------

#[unsafe(no_mangle)]
extern "C" fn rbd_aio_read(
    image: Handle<Opened>,
    offset: u64,
    len: usize,
    buf: OutBuffer,
    c: Handle<Completion>,
) -> c_int {
    begin_read(image, offset, Target::One(buf, len), c)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_aio_read2(
    image: Handle<Opened>,
    offset: u64,
    len: usize,
    buf: OutBuffer,
    c: Handle<Completion>,
    _hints: c_int,
) -> c_int {
    rbd_aio_read(image, offset, len, buf, c)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_aio_readv(
    image: Handle<Opened>,
    iov: List<IoVec>,
    count: c_int,
    offset: u64,
    c: Handle<Completion>,
) -> c_int {
    answer(|| {
        let to = Target::Many(iov.items(usize::try_from(count).map_err(|_| Errno::EINVAL)?)?.to_vec());
        Ok(begin_read(image, offset, to, c))
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_aio_write(
    image: Handle<Opened>,
    offset: u64,
    len: usize,
    buf: Input,
    c: Handle<Completion>,
) -> c_int {
    answer(|| Ok(begin_write(image, offset, buf.copy(len)?, c)))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_aio_write2(
    image: Handle<Opened>,
    offset: u64,
    len: usize,
    buf: Input,
    c: Handle<Completion>,
    hints: c_int,
) -> c_int {
    if hints & FUA == 0 {
        return rbd_aio_write(image, offset, len, buf, c);
    }

    answer(|| {
        let bytes = buf.copy(len)?;
        let work = move |i: LocalImage| async move { i.write_through(offset, bytes).await.map(|()| 0) };
        Ok(begin_task(image, c, (Kind::Write, len as u64), work))
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_aio_writev(
    image: Handle<Opened>,
    iov: List<IoVec>,
    count: c_int,
    offset: u64,
    c: Handle<Completion>,
) -> c_int {
    answer(|| {
        let all = iov.items(usize::try_from(count).map_err(|_| Errno::EINVAL)?)?;
        let mut bytes = BytesMut::with_capacity(all.iter().map(|v| v.len).sum());
        for v in all {
            bytes.extend_from_slice(v.base.as_input().bytes(v.len)?);
        }
        Ok(begin_write(image, offset, bytes.freeze(), c))
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_aio_discard(image: Handle<Opened>, offset: u64, len: u64, c: Handle<Completion>) -> c_int {
    let what = (Kind::Discard, len);
    begin_task(image, c, what, move |i| async move { discard(i, offset, len).await.map(|()| 0) })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_aio_write_zeroes(
    image: Handle<Opened>,
    offset: u64,
    len: usize,
    c: Handle<Completion>,
    flags: c_int,
    _hints: c_int,
) -> c_int {
    let what = (Kind::Discard, len as u64);
    begin_task(image, c, what, move |i| async move { zeroes(i, offset, len as u64, flags).await.map(|()| 0) })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_aio_writesame(
    image: Handle<Opened>,
    offset: u64,
    len: usize,
    buf: Input,
    data_len: usize,
    c: Handle<Completion>,
    _hints: c_int,
) -> c_int {
    answer(|| {
        let bytes = buf.copy(data_len)?;
        check_same(len, data_len)?;
        Ok(begin_task(image, c, (Kind::WriteSame, len as u64), move |i| async move {
            i.write_same(offset, len as u64, bytes).await.map(|()| 0)
        }))
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_aio_compare_and_write(
    image: Handle<Opened>,
    offset: u64,
    len: usize,
    expected: Input,
    buf: Input,
    c: Handle<Completion>,
    differs: Out<u64>,
    _hints: c_int,
) -> isize {
    answer(|| {
        let expected = expected.copy(len)?;
        let bytes = buf.copy(len)?;
        let work = move |i: LocalImage| compare(i, offset, expected, bytes, differs);
        Ok(begin_task(image, c, (Kind::Compare, len as u64), work) as isize)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_aio_flush(image: Handle<Opened>, c: Handle<Completion>) -> c_int {
    begin_task(image, c, (Kind::Flush, 0), |i| async move { i.flush().await.map(|()| 0) })
}

async fn discard(image: LocalImage, offset: u64, len: u64) -> Result<(), Errno> {
    let granularity = image.settings().discard_granularity;
    image.discard(offset, len, granularity).await
}

/// All bytes are written out, if that is wanted: space is then allocated for them.
const THICK: c_int = 1;

async fn zeroes(image: LocalImage, offset: u64, len: u64, flags: c_int) -> Result<(), Errno> {
    if flags & !THICK != 0 {
        return Err(Errno::EINVAL);
    }
    if flags & THICK == 0 {
        return image.write_zeroes(offset, len).await;
    }

    let step = 4 << 20;
    let mut at = 0;
    while at < len {
        let n = step.min(len - at);
        image.write(offset + at, Bytes::from(vec![0; n as usize])).await?;
        at += n;
    }

    Ok(())
}

fn check_same(len: usize, data_len: usize) -> Result<(), Errno> {
    if data_len == 0 || !len.is_multiple_of(data_len) { Err(Errno::EINVAL) } else { Ok(()) }
}

async fn compare(
    i: LocalImage,
    offset: u64,
    expected: Bytes,
    bytes: Bytes,
    differs: Out<u64>,
) -> Result<u64, Errno> {
    let done = i.compare_and_write(offset, expected, bytes).await;
    done.map(|()| 0).map_err(|(e, at)| {
        differs.set(at);
        e
    })
}

// ---- with waiting -----------------------------------------------------------------------------------------

#[unsafe(no_mangle)]
extern "C" fn rbd_read(image: Handle<Opened>, offset: u64, len: usize, buf: OutBuffer) -> isize {
    answer(|| {
        let image = image.get()?;
        let _timed = image.begin(Kind::Read, len as u64);
        Ok(image.wait(move |i| read(i, offset, Target::One(buf, len)))? as isize)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_read2(
    image: Handle<Opened>,
    offset: u64,
    len: usize,
    buf: OutBuffer,
    _hints: c_int,
) -> isize {
    rbd_read(image, offset, len, buf)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_write(image: Handle<Opened>, offset: u64, len: usize, buf: Input) -> isize {
    write(image, offset, len, buf, false)
}

fn write(image: Handle<Opened>, offset: u64, len: usize, buf: Input, through: bool) -> isize {
    answer(|| {
        let bytes = buf.copy(len)?;
        let image = image.get()?;
        let _timed = image.begin(Kind::Write, len as u64);

        // (What lies behind the image's end is left out.)
        image.wait(async move |i| {
            if through {
                i.write_through(offset, bytes).await?
            } else {
                i.write(offset, bytes).await?
            }
            Ok((len as u64).min(i.size().saturating_sub(offset)) as isize)
        })
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_write2(image: Handle<Opened>, offset: u64, len: usize, buf: Input, hints: c_int) -> isize {
    write(image, offset, len, buf, hints & FUA != 0)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_discard(image: Handle<Opened>, offset: u64, len: u64) -> c_int {
    answer(|| {
        let image = image.get()?;
        let _timed = image.begin(Kind::Discard, len);
        image.wait(move |i| discard(i, offset, len))?;
        Ok(c_int::try_from(len).unwrap_or(c_int::MAX))
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_writesame(
    image: Handle<Opened>,
    offset: u64,
    len: usize,
    buf: Input,
    data_len: usize,
    _hints: c_int,
) -> isize {
    answer(|| {
        let bytes = buf.copy(data_len)?;
        check_same(len, data_len)?;
        let image = image.get()?;
        let _timed = image.begin(Kind::WriteSame, len as u64);
        image.wait(async move |i| i.write_same(offset, len as u64, bytes).await)?;
        Ok(len as isize)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_write_zeroes(
    image: Handle<Opened>,
    offset: u64,
    len: usize,
    flags: c_int,
    _hints: c_int,
) -> isize {
    answer(|| {
        let image = image.get()?;
        let _timed = image.begin(Kind::Discard, len as u64);
        image.wait(async move |i| zeroes(i, offset, len as u64, flags).await)?;
        Ok(len as isize)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_compare_and_write(
    image: Handle<Opened>,
    offset: u64,
    len: usize,
    expected: Input,
    buf: Input,
    differs: Out<u64>,
    _hints: c_int,
) -> isize {
    answer(|| {
        let expected = expected.copy(len)?;
        let bytes = buf.copy(len)?;
        let image = image.get()?;
        let _timed = image.begin(Kind::Compare, len as u64);
        image.wait(move |i| compare(i, offset, expected, bytes, differs))?;
        Ok(len as isize)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_flush(image: Handle<Opened>) -> c_int {
    answer(|| {
        let image = image.get()?;
        let _timed = image.begin(Kind::Flush, 0);
        image.wait(async |i| i.flush().await).map(|()| 0)
    })
}

/// The cache has only bytes that are on their way. What else is read is always the cluster's.
#[unsafe(no_mangle)]
extern "C" fn rbd_invalidate_cache(image: Handle<Opened>) -> c_int {
    answer(|| image.get().map(|_| 0))
}

/// A program's function for ranges that differ. An error ends the walk.
type Tell = extern "C" fn(u64, usize, c_int, *mut c_void) -> c_int;

#[unsafe(no_mangle)]
extern "C" fn rbd_diff_iterate2(
    image: Handle<Opened>,
    from: Text,
    offset: u64,
    len: u64,
    parent: u8,
    whole: u8,
    tell: Tell,
    arg: Arg,
) -> c_int {
    answer(|| {
        let from = from.given().map(|_| from.str().map(str::to_owned)).transpose()?;
        let from =
            move |header: &Header| from.map_or(Ok(SnapId(0)), |name| Ok(header.user_snap(&name)?.info.id));
        diff(image, from, offset, len, parent != 0, whole != 0, tell, arg)
    })
}

/// Of release 18. Its python3-rbd binds it when it is imported.
#[unsafe(no_mangle)]
extern "C" fn rbd_diff_iterate3(
    image: Handle<Opened>,
    from: u64,
    offset: u64,
    len: u64,
    flags: u32,
    tell: Tell,
    arg: Arg,
) -> c_int {
    const INCLUDE_PARENT: u32 = 1;
    const WHOLE_OBJECT: u32 = 2;

    answer(|| {
        if flags & !(INCLUDE_PARENT | WHOLE_OBJECT) != 0 {
            return Err(Errno::EINVAL);
        }
        let from = move |header: &Header| match from {
            0 => Ok(SnapId(0)),
            id => header.snap(SnapId(id)).map(|snap| snap.info.id),
        };
        diff(image, from, offset, len, flags & INCLUDE_PARENT != 0, flags & WHOLE_OBJECT != 0, tell, arg)
    })
}

fn diff(
    image: Handle<Opened>,
    from: impl FnOnce(&Header) -> Result<SnapId, Errno> + Send + 'static,
    offset: u64,
    len: u64,
    parent: bool,
    whole: bool,
    tell: Tell,
    arg: Arg,
) -> Result<c_int, Errno> {
    let ranges = image.get()?.wait(async move |i| {
        let mut ranges = Vec::new();
        let found = |c| {
            ranges.push(c);
            Ok(())
        };
        i.diff_since(from, offset, len, parent, whole, found).await?;
        Ok(ranges)
    })?;

    // On the caller's thread, as in stock.
    for r in ranges {
        let result = tell(r.offset, r.length as usize, r.exists.into(), arg.raw());
        if result < 0 {
            return Ok(result);
        }
    }

    Ok(0)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_diff_iterate(
    image: Handle<Opened>,
    from: Text,
    offset: u64,
    len: u64,
    tell: Tell,
    arg: Arg,
) -> c_int {
    rbd_diff_iterate2(image, from, offset, len, 1, 0, tell, arg)
}

/// A program's function for bytes that were read: their offset in the range, and how many they are. An error
/// ends the walk.
type Take = extern "C" fn(u64, usize, Input, *mut c_void) -> c_int;

/// Reads a range piece by piece; answers how much it was.
#[unsafe(no_mangle)]
extern "C" fn rbd_read_iterate(image: Handle<Opened>, offset: u64, len: usize, take: Take, arg: Arg) -> i64 {
    answer(|| {
        let image = image.get()?;
        let mut done = 0;
        let len = len as u64;
        while done < len {
            let step = (len - done).min(4 << 20);
            let bytes = match image.wait(async move |i| i.read(offset + done, step).await) {
                // The image ends in the range.
                Err(Errno::EINVAL) if done > 0 => break,
                bytes => bytes?,
            };

            let result = take(done, bytes.len(), Input::lent(&bytes), arg.raw());
            if result < 0 {
                return Ok(result.into());
            }

            done += bytes.len() as u64;
        }

        Ok(done as i64)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_read_iterate2(image: Handle<Opened>, offset: u64, len: u64, take: Take, arg: Arg) -> c_int {
    let len = usize::try_from(len).unwrap_or(usize::MAX);
    c_int::try_from(rbd_read_iterate(image, offset, len, take, arg).min(0)).unwrap_or(-5)
}
