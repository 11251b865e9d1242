//! Objects: bytes, xattrs and calls of classes, for callers that wait.

use crate::ffi::{Handle, Input, Out, OutBuffer, Text, answer};
use crate::rados::{IoCtx, pairs::Iter};
use bytes::Bytes;
use messages::{OpCode, OsdFlags, OsdOp};
use rados::{Answer, Errno, Op, op};
use std::ffi::c_int;

/// Requests with more bytes are refused.
const BYTES_MAX: usize = u32::MAX as usize / 2;

/// A copy of the bytes that a write sends. E2BIG when they are too many.
pub fn payload(from: Input, len: usize) -> Result<Bytes, Errno> {
    if len > BYTES_MAX { Err(Errno::E2BIG) } else { from.copy(len) }
}

/// Copies the first output into the caller's buffer; answers its length.
pub fn output(answer: &Answer, to: OutBuffer, size: usize) -> Result<i64, Errno> {
    if answer.result < 0 {
        return Err(Errno::new(-answer.result));
    }
    let Some(first) = answer.ops.first() else { return Ok(0) };
    to.fill(size, &first.op.data)?;
    Ok(first.op.data.len() as i64)
}

/// The operation `read`.
pub fn read(len: usize, offset: u64) -> Result<Op, Errno> {
    if len > BYTES_MAX { Err(Errno::EDOM) } else { Ok(Op::read().read_at(offset, len as u64)) }
}

/// The operation `write-same`.
pub fn write_same(from: Input, len: usize, all: usize, offset: u64) -> Result<Op, Errno> {
    let bytes = payload(from, len)?;
    if all > BYTES_MAX {
        return Err(Errno::E2BIG);
    }
    if len == 0 || !all.is_multiple_of(len) {
        return Err(Errno::EINVAL);
    }

    Ok(Op::write().write_same(offset, all as u64, bytes))
}

/// The operation `delete`. It frees space, so it is done on a full cluster, too.
pub fn remove() -> Op {
    Op::write().remove().with_flags(OsdFlags::FULL_FORCE)
}

/// The operation `call`.
pub fn call(class: &Text, method: &Text, from: &Input, len: usize) -> Result<Op, Errno> {
    Ok(Op::read().call(class.str()?, method.str()?, from.bytes(len)?))
}

/// Gives the result of `stat`.
pub fn stat(answer: &Answer, size: Out<u64>, mtime: Out<i64>) -> Result<i64, Errno> {
    if answer.result < 0 {
        return Err(Errno::new(-answer.result));
    }

    let (bytes, time) = op::stat(&answer.output(0))?;
    size.set(bytes);
    mtime.set(time.sec.into());
    Ok(0)
}

#[unsafe(no_mangle)]
extern "C" fn rados_write(io: Handle<IoCtx>, name: Text, from: Input, len: usize, offset: u64) -> c_int {
    answer(|| io.get()?.change(&name, Op::write().write_at(offset, payload(from, len)?)))
}

#[unsafe(no_mangle)]
extern "C" fn rados_write_full(io: Handle<IoCtx>, name: Text, from: Input, len: usize) -> c_int {
    answer(|| io.get()?.change(&name, Op::write().write_full(payload(from, len)?)))
}

#[unsafe(no_mangle)]
extern "C" fn rados_writesame(
    io: Handle<IoCtx>,
    name: Text,
    from: Input,
    len: usize,
    all: usize,
    offset: u64,
) -> c_int {
    answer(|| io.get()?.change(&name, write_same(from, len, all, offset)?))
}

#[unsafe(no_mangle)]
extern "C" fn rados_append(io: Handle<IoCtx>, name: Text, from: Input, len: usize) -> c_int {
    answer(|| io.get()?.change(&name, Op::write().append(payload(from, len)?)))
}

#[unsafe(no_mangle)]
extern "C" fn rados_read(io: Handle<IoCtx>, name: Text, to: OutBuffer, len: usize, offset: u64) -> c_int {
    answer(|| Ok(output(&io.get()?.execute(&name, read(len, offset)?)?, to, len)? as c_int))
}

#[unsafe(no_mangle)]
extern "C" fn rados_checksum(
    io: Handle<IoCtx>,
    name: Text,
    kind: c_int,
    seed: Input,
    seed_len: usize,
    len: usize,
    offset: u64,
    chunk: usize,
    to: OutBuffer,
    size: usize,
) -> c_int {
    answer(|| {
        let op = checksum(Op::read(), kind, (seed, seed_len), (offset, len), chunk)?;
        output(&io.get()?.execute(&name, op)?, to, size).map(|_| 0)
    })
}

/// The operation `checksum`.
pub fn checksum(
    op: Op,
    kind: c_int,
    (seed, seed_len): (Input, usize),
    (offset, len): (u64, usize),
    chunk: usize,
) -> Result<Op, Errno> {
    if len > BYTES_MAX {
        return Err(Errno::EDOM);
    }
    let kind = u8::try_from(kind).ok().filter(|k| *k <= 2).ok_or(Errno::EINVAL)?;
    let chunk = u32::try_from(chunk).map_err(|_| Errno::EINVAL)?;
    Ok(op.checksum(kind, seed.copy(seed_len)?, offset, len as u64, chunk))
}

#[unsafe(no_mangle)]
extern "C" fn rados_remove(io: Handle<IoCtx>, name: Text) -> c_int {
    answer(|| io.get()?.change(&name, remove()))
}

#[unsafe(no_mangle)]
extern "C" fn rados_trunc(io: Handle<IoCtx>, name: Text, size: u64) -> c_int {
    answer(|| io.get()?.change(&name, Op::write().truncate(size)))
}

#[unsafe(no_mangle)]
extern "C" fn rados_cmpext(io: Handle<IoCtx>, name: Text, with: Input, len: usize, offset: u64) -> c_int {
    answer(|| io.get()?.change(&name, Op::read().cmp_ext(offset, with.copy(len)?)))
}

#[unsafe(no_mangle)]
extern "C" fn rados_stat(io: Handle<IoCtx>, name: Text, size: Out<u64>, mtime: Out<i64>) -> c_int {
    answer(|| stat(&io.get()?.execute(&name, Op::read().stat())?, size, mtime).map(|_| 0))
}

#[unsafe(no_mangle)]
extern "C" fn rados_exec(
    io: Handle<IoCtx>,
    name: Text,
    class: Text,
    method: Text,
    input: Input,
    input_len: usize,
    to: OutBuffer,
    size: usize,
) -> c_int {
    answer(|| {
        let answer = io.get()?.operate(&name, call(&class, &method, &input, input_len)?)?;
        let len = output(&answer, to, size)? as c_int;
        Ok(if len == 0 { answer.result } else { len })
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_getxattr(
    io: Handle<IoCtx>,
    name: Text,
    xattr: Text,
    to: OutBuffer,
    size: usize,
) -> c_int {
    answer(|| {
        let answer = io.get()?.execute(&name, Op::read().get_xattr(xattr.bytes()?))?;
        Ok(output(&answer, to, size)? as c_int)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_setxattr(io: Handle<IoCtx>, name: Text, xattr: Text, from: Input, len: usize) -> c_int {
    answer(|| io.get()?.change(&name, Op::write().set_xattr(xattr.bytes()?, from.bytes(len)?)))
}

#[unsafe(no_mangle)]
extern "C" fn rados_rmxattr(io: Handle<IoCtx>, name: Text, xattr: Text) -> c_int {
    answer(|| io.get()?.change(&name, Op::write().remove_xattr(xattr.bytes()?)))
}

#[unsafe(no_mangle)]
extern "C" fn rados_getxattrs(io: Handle<IoCtx>, name: Text, iter: Out<Handle<Iter>>) -> c_int {
    answer(|| {
        let answer = io.get()?.operate(&name, Op::read().get_xattrs())?;
        let pairs = Iter::default();
        pairs.set(op::pairs(&answer.output(0))?);
        iter.needed()?.set(Handle::new(pairs.into()));
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_set_alloc_hint(io: Handle<IoCtx>, name: Text, object: u64, write: u64) -> c_int {
    rados_set_alloc_hint2(io, name, object, write, 0)
}

#[unsafe(no_mangle)]
extern "C" fn rados_set_alloc_hint2(
    io: Handle<IoCtx>,
    name: Text,
    object: u64,
    write: u64,
    flags: u32,
) -> c_int {
    answer(|| io.get()?.change(&name, Op::write().alloc_hint(object, write, flags)))
}

#[unsafe(no_mangle)]
extern "C" fn rados_cache_pin(io: Handle<IoCtx>, name: Text) -> c_int {
    answer(|| io.get()?.change(&name, Op::write().with(OsdOp::new(OpCode::CACHE_PIN))))
}

#[unsafe(no_mangle)]
extern "C" fn rados_cache_unpin(io: Handle<IoCtx>, name: Text) -> c_int {
    answer(|| io.get()?.change(&name, Op::write().with(OsdOp::new(OpCode::CACHE_UNPIN))))
}
