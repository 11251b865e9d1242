//! Compound operations that write.

use crate::completion::Completion;
use crate::ffi::{Handle, Input, List, Out, Owned, Text, answer};
use crate::rados::IoCtx;
use crate::rados::objects::{payload, write_same};
use crate::rados::ops::{self, Compound, add, add_for, result};
use bytes::Bytes;
use rados::op::Pairs;
use rados::{Errno, Op};
use std::collections::BTreeSet;
use std::ffi::c_int;
use types::Utime;

/// What the functions take.
type WriteOp = Owned<Compound>;

#[unsafe(no_mangle)]
extern "C" fn rados_create_write_op() -> WriteOp {
    answer(|| Ok(Owned::new(Compound::new(Op::write()))))
}

#[unsafe(no_mangle)]
extern "C" fn rados_release_write_op(op: WriteOp) {
    answer(|| {
        op.close();
        Ok(())
    });
}

#[unsafe(no_mangle)]
extern "C" fn rados_write_op_set_flags(to: WriteOp, flags: c_int) {
    ops::set_flags(&to, flags);
}

#[unsafe(no_mangle)]
extern "C" fn rados_write_op_assert_exists(to: WriteOp) {
    add(&to, |op| Ok(op.assert_exists()));
}

#[unsafe(no_mangle)]
extern "C" fn rados_write_op_assert_version(to: WriteOp, version: u64) {
    add(&to, |op| Ok(op.assert_version(version)));
}

#[unsafe(no_mangle)]
extern "C" fn rados_write_op_cmpext(to: WriteOp, with: Input, len: usize, offset: u64, value: Out<c_int>) {
    ops::cmp_ext(&to, with, len, offset, value);
}

#[unsafe(no_mangle)]
extern "C" fn rados_write_op_cmpxattr(to: WriteOp, name: Text, cmp: u8, with: Input, len: usize) {
    ops::cmp_xattr(&to, name, cmp, with, len);
}

#[unsafe(no_mangle)]
extern "C" fn rados_write_op_omap_cmp(
    to: WriteOp,
    key: Text,
    cmp: u8,
    with: Input,
    len: usize,
    value: Out<c_int>,
) {
    ops::cmp_omap(&to, key.bytes(), cmp, with, len, value);
}

#[unsafe(no_mangle)]
extern "C" fn rados_write_op_omap_cmp2(
    to: WriteOp,
    key: Text,
    cmp: u8,
    with: Input,
    key_len: usize,
    len: usize,
    value: Out<c_int>,
) {
    ops::cmp_omap(&to, key.key(key_len), cmp, with, len, value);
}

#[unsafe(no_mangle)]
extern "C" fn rados_write_op_setxattr(to: WriteOp, name: Text, value: Input, len: usize) {
    add(&to, |op| Ok(op.set_xattr(name.bytes()?, value.bytes(len)?)));
}

#[unsafe(no_mangle)]
extern "C" fn rados_write_op_rmxattr(to: WriteOp, name: Text) {
    add(&to, |op| Ok(op.remove_xattr(name.bytes()?)));
}

#[unsafe(no_mangle)]
extern "C" fn rados_write_op_create(to: WriteOp, exclusive: c_int, _category: Text) {
    add(&to, |op| Ok(op.create(exclusive != 0)));
}

#[unsafe(no_mangle)]
extern "C" fn rados_write_op_write(to: WriteOp, from: Input, len: usize, offset: u64) {
    add(&to, |op| Ok(op.write_at(offset, payload(from, len)?)));
}

#[unsafe(no_mangle)]
extern "C" fn rados_write_op_write_full(to: WriteOp, from: Input, len: usize) {
    add(&to, |op| Ok(op.write_full(payload(from, len)?)));
}

#[unsafe(no_mangle)]
extern "C" fn rados_write_op_writesame(to: WriteOp, from: Input, len: usize, all: usize, offset: u64) {
    add(&to, |op| Ok(op.with(write_same(from, len, all, offset)?.ops.remove(0))));
}

#[unsafe(no_mangle)]
extern "C" fn rados_write_op_append(to: WriteOp, from: Input, len: usize) {
    add(&to, |op| Ok(op.append(payload(from, len)?)));
}

#[unsafe(no_mangle)]
extern "C" fn rados_write_op_remove(to: WriteOp) {
    add(&to, |op| Ok(op.remove()));
}

#[unsafe(no_mangle)]
extern "C" fn rados_write_op_truncate(to: WriteOp, size: u64) {
    add(&to, |op| Ok(op.truncate(size)));
}

#[unsafe(no_mangle)]
extern "C" fn rados_write_op_zero(to: WriteOp, offset: u64, len: u64) {
    add(&to, |op| Ok(op.zero(offset, len)));
}

#[unsafe(no_mangle)]
extern "C" fn rados_write_op_exec(
    to: WriteOp,
    class: Text,
    method: Text,
    input: Input,
    len: usize,
    value: Out<c_int>,
) {
    add_for(&to, |op| Ok(op.call(class.str()?, method.str()?, input.bytes(len)?)), result(value));
}

/// Pairs of an omap. Without their lengths, keys are texts.
fn pairs(
    keys: List<Text>,
    values: List<Input>,
    key_lens: Option<List<usize>>,
    lens: List<usize>,
    count: usize,
) -> Result<Pairs, Errno> {
    let values = values.items(count)?.iter().zip(lens.items(count)?);
    key_names(keys, key_lens, count)?
        .into_iter()
        .zip(values)
        .map(|(k, (v, len))| Ok((k, v.copy(*len)?)))
        .collect()
}

fn key_names(keys: List<Text>, lens: Option<List<usize>>, count: usize) -> Result<Vec<Bytes>, Errno> {
    let keys = keys.items(count)?.iter();
    match lens {
        None => keys.map(Text::name).collect(),
        Some(lens) => {
            keys.zip(lens.items(count)?).map(|(k, len)| k.key(*len).map(Bytes::copy_from_slice)).collect()
        }
    }
}

/// Names of keys in order, each once.
pub fn key_set(keys: List<Text>, lens: Option<List<usize>>, count: usize) -> Result<BTreeSet<Bytes>, Errno> {
    Ok(key_names(keys, lens, count)?.into_iter().collect())
}

#[unsafe(no_mangle)]
extern "C" fn rados_write_op_omap_set(
    to: WriteOp,
    keys: List<Text>,
    values: List<Input>,
    lens: List<usize>,
    count: usize,
) {
    add(&to, |op| Ok(op.omap_set(&pairs(keys, values, None, lens, count)?)));
}

#[unsafe(no_mangle)]
extern "C" fn rados_write_op_omap_set2(
    to: WriteOp,
    keys: List<Text>,
    values: List<Input>,
    key_lens: List<usize>,
    lens: List<usize>,
    count: usize,
) {
    add(&to, |op| Ok(op.omap_set(&pairs(keys, values, Some(key_lens), lens, count)?)));
}

#[unsafe(no_mangle)]
extern "C" fn rados_write_op_omap_rm_keys(to: WriteOp, keys: List<Text>, count: usize) {
    add(&to, |op| Ok(op.omap_remove(&key_set(keys, None, count)?)));
}

#[unsafe(no_mangle)]
extern "C" fn rados_write_op_omap_rm_keys2(
    to: WriteOp,
    keys: List<Text>,
    key_lens: List<usize>,
    count: usize,
) {
    add(&to, |op| Ok(op.omap_remove(&key_set(keys, Some(key_lens), count)?)));
}

#[unsafe(no_mangle)]
extern "C" fn rados_write_op_omap_rm_range2(
    to: WriteOp,
    from: Text,
    from_len: usize,
    end: Text,
    end_len: usize,
) {
    add(&to, |op| Ok(op.omap_remove_range(from.key(from_len)?, end.key(end_len)?)));
}

#[unsafe(no_mangle)]
extern "C" fn rados_write_op_omap_clear(to: WriteOp) {
    add(&to, |op| Ok(op.omap_clear()));
}

#[unsafe(no_mangle)]
extern "C" fn rados_write_op_set_alloc_hint(to: WriteOp, object: u64, write: u64) {
    rados_write_op_set_alloc_hint2(to, object, write, 0);
}

#[unsafe(no_mangle)]
extern "C" fn rados_write_op_set_alloc_hint2(to: WriteOp, object: u64, write: u64, flags: u32) {
    add(&to, |op| Ok(op.alloc_hint(object, write, flags)));
}

/// Seconds and nanoseconds, as `timespec` has them.
#[repr(C)]
#[derive(Clone, Copy)]
struct TimeSpec {
    seconds: i64,
    nanoseconds: i64,
}

fn utime(seconds: i64, nanoseconds: i64) -> Option<Utime> {
    // Nanoseconds out of range were left unset by the caller; the seconds still count.
    let nsec = u32::try_from(nanoseconds).ok().filter(|nsec| *nsec < 1_000_000_000).unwrap_or(0);
    Some(Utime { sec: u32::try_from(seconds).ok()?, nsec })
}

#[unsafe(no_mangle)]
extern "C" fn rados_write_op_operate(
    ops: WriteOp,
    io: Handle<IoCtx>,
    name: Text,
    mtime: Out<i64>,
    flags: c_int,
) -> c_int {
    let mtime = mtime.get().ok().and_then(|seconds| utime(seconds, 0));
    ops::operate(&ops, io, name, flags, |op| op.mtime = mtime)
}

#[unsafe(no_mangle)]
extern "C" fn rados_write_op_operate2(
    ops: WriteOp,
    io: Handle<IoCtx>,
    name: Text,
    mtime: Out<TimeSpec>,
    flags: c_int,
) -> c_int {
    let mtime = mtime.get().ok().and_then(|t| utime(t.seconds, t.nanoseconds));
    ops::operate(&ops, io, name, flags, |op| op.mtime = mtime)
}

/// (Stock ignores the time here. We do not.)
#[unsafe(no_mangle)]
extern "C" fn rados_aio_write_op_operate(
    ops: WriteOp,
    io: Handle<IoCtx>,
    call: Handle<Completion>,
    name: Text,
    mtime: Out<i64>,
    flags: c_int,
) -> c_int {
    let mtime = mtime.get().ok().and_then(|seconds| utime(seconds, 0));
    ops::start(&ops, io, call, name, flags, |op| op.mtime = mtime)
}
