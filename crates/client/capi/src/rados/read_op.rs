//! Compound operations that read.

use crate::completion::Completion;
use crate::ffi::{Given, Handle, Input, List, Out, OutBuffer, Owned, Text, answer, give};
use crate::rados::IoCtx;
use crate::rados::objects::checksum;
use crate::rados::ops::{self, Compound, add, add_for};
use crate::rados::pairs::Iter;
use crate::rados::write_op::key_set;
use bytes::Bytes;
use messages::osd_op::OpReply;
use rados::op::{self, Pairs};
use rados::{Errno, Op};
use std::ffi::c_int;
use std::sync::Arc;

/// What the functions take.
type ReadOp = Owned<Compound>;

#[unsafe(no_mangle)]
extern "C" fn rados_create_read_op() -> ReadOp {
    answer(|| Ok(Owned::new(Compound::new(Op::read()))))
}

#[unsafe(no_mangle)]
extern "C" fn rados_release_read_op(op: ReadOp) {
    answer(|| {
        op.close();
        Ok(())
    });
}

#[unsafe(no_mangle)]
extern "C" fn rados_read_op_set_flags(to: ReadOp, flags: c_int) {
    ops::set_flags(&to, flags);
}

#[unsafe(no_mangle)]
extern "C" fn rados_read_op_assert_exists(to: ReadOp) {
    add(&to, |op| Ok(op.assert_exists()));
}

#[unsafe(no_mangle)]
extern "C" fn rados_read_op_assert_version(to: ReadOp, version: u64) {
    add(&to, |op| Ok(op.assert_version(version)));
}

#[unsafe(no_mangle)]
extern "C" fn rados_read_op_cmpext(to: ReadOp, with: Input, len: usize, offset: u64, value: Out<c_int>) {
    ops::cmp_ext(&to, with, len, offset, value);
}

#[unsafe(no_mangle)]
extern "C" fn rados_read_op_cmpxattr(to: ReadOp, name: Text, cmp: u8, with: Input, len: usize) {
    ops::cmp_xattr(&to, name, cmp, with, len);
}

#[unsafe(no_mangle)]
extern "C" fn rados_read_op_omap_cmp(
    to: ReadOp,
    key: Text,
    cmp: u8,
    with: Input,
    len: usize,
    value: Out<c_int>,
) {
    ops::cmp_omap(&to, key.bytes(), cmp, with, len, value);
}

#[unsafe(no_mangle)]
extern "C" fn rados_read_op_omap_cmp2(
    to: ReadOp,
    key: Text,
    cmp: u8,
    with: Input,
    key_len: usize,
    len: usize,
    value: Out<c_int>,
) {
    ops::cmp_omap(&to, key.key(key_len), cmp, with, len, value);
}

/// Gives an output that `read` understands, and the operation's own result.
fn decoded<T>(
    value: Out<c_int>,
    read: impl FnOnce(&Bytes) -> Result<T, Errno> + Send,
    then: impl FnOnce(T) + Send,
) -> impl FnOnce(&OpReply) + Send {
    move |reply| {
        value.set(reply.rval);
        if reply.rval >= 0 {
            match read(&reply.op.data) {
                Ok(output) => then(output),
                Err(e) => value.set(e.negated()),
            }
        }
    }
}

/// Copies an output into the program's buffer. One that is too long is ERANGE.
fn copied(to: OutBuffer, size: usize, len: Out<usize>, value: Out<c_int>) -> impl FnOnce(&OpReply) + Send {
    move |reply| {
        value.set(reply.rval);
        match to.fill(size, &reply.op.data) {
            Ok(()) => len.set(reply.op.data.len()),
            Err(e) => {
                value.set(e.negated());
                len.set(0);
            }
        }
    }
}

#[unsafe(no_mangle)]
extern "C" fn rados_read_op_stat(to: ReadOp, size: Out<u64>, mtime: Out<i64>, value: Out<c_int>) {
    let give = move |(bytes, time): (u64, types::Utime)| {
        size.set(bytes);
        mtime.set(time.sec.into());
    };
    add_for(&to, |op| Ok(op.stat()), decoded(value, op::stat, give));
}

#[unsafe(no_mangle)]
extern "C" fn rados_read_op_read(
    to: ReadOp,
    offset: u64,
    len: usize,
    buffer: OutBuffer,
    bytes_read: Out<usize>,
    value: Out<c_int>,
) {
    add_for(&to, |op| Ok(op.read_at(offset, len as u64)), copied(buffer, len, bytes_read, value));
}

#[unsafe(no_mangle)]
extern "C" fn rados_read_op_checksum(
    to: ReadOp,
    kind: c_int,
    seed: Input,
    seed_len: usize,
    offset: u64,
    len: usize,
    chunk: usize,
    buffer: OutBuffer,
    size: usize,
    value: Out<c_int>,
) {
    let sink = copied(buffer, size, Out::NONE, value);
    add_for(&to, |op| checksum(op, kind, (seed, seed_len), (offset, len), chunk), sink);
}

#[unsafe(no_mangle)]
extern "C" fn rados_read_op_exec(
    to: ReadOp,
    class: Text,
    method: Text,
    input: Input,
    input_len: usize,
    buffer: Out<Given>,
    len: Out<usize>,
    value: Out<c_int>,
) {
    let sink = move |reply: &OpReply| {
        value.set(reply.rval);
        give(buffer, len, &reply.op.data);
    };
    add_for(&to, |op| Ok(op.call(class.str()?, method.str()?, input.bytes(input_len)?)), sink);
}

#[unsafe(no_mangle)]
extern "C" fn rados_read_op_exec_user_buf(
    to: ReadOp,
    class: Text,
    method: Text,
    input: Input,
    input_len: usize,
    buffer: OutBuffer,
    size: usize,
    used: Out<usize>,
    value: Out<c_int>,
) {
    let call = |op: Op| Ok(op.call(class.str()?, method.str()?, input.bytes(input_len)?));
    add_for(&to, call, copied(buffer, size, used, value));
}

/// Adds an operation whose output is pairs. The program has them in its iterator when the answer is there.
fn add_pairs(
    to: &ReadOp,
    f: impl FnOnce(Op) -> Result<Op, Errno>,
    read: impl FnOnce(&Bytes) -> Result<(Pairs, bool), Errno> + Send + 'static,
    iter: Out<Handle<Iter>>,
    more: Out<u8>,
    value: Out<c_int>,
) {
    let pairs: Arc<Iter> = Arc::default();
    iter.set(Handle::new(pairs.clone()));
    let give = move |(found, has_more): (Pairs, bool)| {
        pairs.set(found);
        more.set(has_more.into());
    };
    add_for(to, f, decoded(value, read, give));
}

fn all_pairs(output: &Bytes) -> Result<(Pairs, bool), Errno> {
    op::pairs(output).map(|pairs| (pairs, false))
}

#[unsafe(no_mangle)]
extern "C" fn rados_read_op_getxattrs(to: ReadOp, iter: Out<Handle<Iter>>, value: Out<c_int>) {
    add_pairs(&to, |op| Ok(op.get_xattrs()), all_pairs, iter, Out::NONE, value);
}

#[unsafe(no_mangle)]
extern "C" fn rados_read_op_omap_get_vals(
    to: ReadOp,
    after: Text,
    prefix: Text,
    max: u64,
    iter: Out<Handle<Iter>>,
    value: Out<c_int>,
) {
    rados_read_op_omap_get_vals2(to, after, prefix, max, iter, Out::NONE, value);
}

#[unsafe(no_mangle)]
extern "C" fn rados_read_op_omap_get_vals2(
    to: ReadOp,
    after: Text,
    prefix: Text,
    max: u64,
    iter: Out<Handle<Iter>>,
    more: Out<u8>,
    value: Out<c_int>,
) {
    let after = after.given().unwrap_or_default();
    let prefix = prefix.given().unwrap_or_default();
    add_pairs(&to, |op| Ok(op.omap_get(after, prefix, max)), op::omap_pairs, iter, more, value);
}

#[unsafe(no_mangle)]
extern "C" fn rados_read_op_omap_get_keys(
    to: ReadOp,
    after: Text,
    max: u64,
    iter: Out<Handle<Iter>>,
    value: Out<c_int>,
) {
    rados_read_op_omap_get_keys2(to, after, max, iter, Out::NONE, value);
}

#[unsafe(no_mangle)]
extern "C" fn rados_read_op_omap_get_keys2(
    to: ReadOp,
    after: Text,
    max: u64,
    iter: Out<Handle<Iter>>,
    more: Out<u8>,
    value: Out<c_int>,
) {
    let read = |output: &Bytes| {
        let (keys, has_more) = op::omap_keys(output)?;
        Ok((keys.into_iter().map(|k| (k, Bytes::new())).collect(), has_more))
    };
    let after = after.given().unwrap_or_default();
    add_pairs(&to, |op| Ok(op.omap_get_keys(after, max)), read, iter, more, value);
}

#[unsafe(no_mangle)]
extern "C" fn rados_read_op_omap_get_vals_by_keys(
    to: ReadOp,
    keys: List<Text>,
    count: usize,
    iter: Out<Handle<Iter>>,
    value: Out<c_int>,
) {
    let get = |op: Op| Ok(op.omap_get_by_keys(&key_set(keys, None, count)?));
    add_pairs(&to, get, all_pairs, iter, Out::NONE, value);
}

#[unsafe(no_mangle)]
extern "C" fn rados_read_op_omap_get_vals_by_keys2(
    to: ReadOp,
    keys: List<Text>,
    count: usize,
    key_lens: List<usize>,
    iter: Out<Handle<Iter>>,
    value: Out<c_int>,
) {
    let get = |op: Op| Ok(op.omap_get_by_keys(&key_set(keys, Some(key_lens), count)?));
    add_pairs(&to, get, all_pairs, iter, Out::NONE, value);
}

#[unsafe(no_mangle)]
extern "C" fn rados_read_op_operate(ops: ReadOp, io: Handle<IoCtx>, name: Text, flags: c_int) -> c_int {
    ops::operate(&ops, io, name, flags, |_| {})
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_read_op_operate(
    ops: ReadOp,
    io: Handle<IoCtx>,
    call: Handle<Completion>,
    name: Text,
    flags: c_int,
) -> c_int {
    ops::start(&ops, io, call, name, flags, |_| {})
}
