//! Completions, and calls that do not wait.

use crate::completion::{Callback, Completion};
use crate::ffi::{Arg, Handle, Input, Out, OutBuffer, Text, answer};
use crate::rados::IoCtx;
use crate::rados::ioctx::number;
use crate::rados::objects::{self, payload};
use crate::rados::pairs::Iter;
use rados::{AskId, Errno, Op, op};
use std::ffi::c_int;
use std::sync::mpsc::channel;

/// What the functions take.
type Call = Handle<Completion>;

#[unsafe(no_mangle)]
extern "C" fn rados_aio_create_completion(arg: Arg, done: Callback, safe: Callback, to: Out<Call>) -> c_int {
    answer(|| {
        to.needed()?.set(Handle::new(Completion::new(arg, [done, safe])));
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_create_completion2(arg: Arg, done: Callback, to: Out<Call>) -> c_int {
    rados_aio_create_completion(arg, done, None, to)
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_release(call: Call) {
    answer(|| {
        drop(call.close());
        Ok(())
    });
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_wait_for_complete(call: Call) -> c_int {
    answer(|| {
        call.get()?.wait_for_result();
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_wait_for_safe(call: Call) -> c_int {
    rados_aio_wait_for_complete(call)
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_is_complete(call: Call) -> c_int {
    answer(|| Ok(call.get()?.is_complete().into()))
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_is_safe(call: Call) -> c_int {
    rados_aio_is_complete(call)
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_wait_for_complete_and_cb(call: Call) -> c_int {
    answer(|| {
        call.get()?.wait_for_callbacks();
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_wait_for_safe_and_cb(call: Call) -> c_int {
    rados_aio_wait_for_complete_and_cb(call)
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_is_complete_and_cb(call: Call) -> c_int {
    answer(|| Ok(call.get()?.is_over().into()))
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_is_safe_and_cb(call: Call) -> c_int {
    rados_aio_is_complete_and_cb(call)
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_get_return_value(call: Call) -> c_int {
    answer(|| Ok(call.get()?.result() as c_int))
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_get_version(call: Call) -> u64 {
    answer(|| Ok(call.get()?.version()))
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_cancel(io: Handle<IoCtx>, call: Call) -> c_int {
    answer(|| {
        let cluster = io.get()?.cluster();
        let call = call.get()?;
        // Stock answers 0 to a call that is complete, too.
        if call.cancel() {
            let id = AskId(call.request());
            cluster.post(move |local| local.cancel(id));
            call.wait_for_result();
        }
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_flush(io: Handle<IoCtx>) -> c_int {
    answer(|| {
        let (done, is_done) = channel();
        io.get()?.when_written(move || {
            let _ = done.send(());
        });
        is_done.recv().map(|()| 0).map_err(|_| Errno::ESHUTDOWN)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_flush_async(io: Handle<IoCtx>, call: Call) -> c_int {
    answer(|| {
        let io = io.share()?;
        let call = call.share()?;
        let client = io.client.clone();
        io.when_written(move || call.finish(&client.finisher, 0, 0));
        Ok(0)
    })
}

/// Begins an operation without an output.
fn start(io: Handle<IoCtx>, name: Text, call: Call, op: impl FnOnce() -> Result<Op, Errno>) -> c_int {
    answer(|| {
        let io = io.share()?;
        let request = io.request(&name, op()?)?;
        io.submit(call, request, number)
    })
}

/// Begins an operation whose output goes into the program's buffer.
fn start_into(
    io: Handle<IoCtx>,
    name: Text,
    call: Call,
    (to, size): (OutBuffer, usize),
    op: impl FnOnce() -> Result<Op, Errno>,
) -> c_int {
    answer(|| {
        let io = io.share()?;
        let request = io.request(&name, op()?)?;
        io.submit(call, request, move |answer| objects::output(answer, to, size))
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_read(
    io: Handle<IoCtx>,
    name: Text,
    call: Call,
    to: OutBuffer,
    len: usize,
    offset: u64,
) -> c_int {
    start_into(io, name, call, (to, len), || objects::read(len, offset))
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_write(
    io: Handle<IoCtx>,
    name: Text,
    call: Call,
    from: Input,
    len: usize,
    offset: u64,
) -> c_int {
    start(io, name, call, || Ok(Op::write().write_at(offset, payload(from, len)?)))
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_append(io: Handle<IoCtx>, name: Text, call: Call, from: Input, len: usize) -> c_int {
    start(io, name, call, || Ok(Op::write().append(payload(from, len)?)))
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_write_full(
    io: Handle<IoCtx>,
    name: Text,
    call: Call,
    from: Input,
    len: usize,
) -> c_int {
    start(io, name, call, || Ok(Op::write().write_full(payload(from, len)?)))
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_writesame(
    io: Handle<IoCtx>,
    name: Text,
    call: Call,
    from: Input,
    len: usize,
    all: usize,
    offset: u64,
) -> c_int {
    start(io, name, call, || objects::write_same(from, len, all, offset))
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_remove(io: Handle<IoCtx>, name: Text, call: Call) -> c_int {
    start(io, name, call, || Ok(objects::remove()))
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_cmpext(
    io: Handle<IoCtx>,
    name: Text,
    call: Call,
    with: Input,
    len: usize,
    offset: u64,
) -> c_int {
    start(io, name, call, || Ok(Op::read().cmp_ext(offset, with.copy(len)?)))
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_stat(
    io: Handle<IoCtx>,
    name: Text,
    call: Call,
    size: Out<u64>,
    mtime: Out<i64>,
) -> c_int {
    answer(|| {
        let io = io.share()?;
        let request = io.request(&name, Op::read().stat())?;
        io.submit(call, request, move |answer| objects::stat(answer, size, mtime))
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_exec(
    io: Handle<IoCtx>,
    name: Text,
    call: Call,
    class: Text,
    method: Text,
    input: Input,
    input_len: usize,
    to: OutBuffer,
    size: usize,
) -> c_int {
    start_into(io, name, call, (to, size), || objects::call(&class, &method, &input, input_len))
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_getxattr(
    io: Handle<IoCtx>,
    name: Text,
    call: Call,
    xattr: Text,
    to: OutBuffer,
    size: usize,
) -> c_int {
    start_into(io, name, call, (to, size), || Ok(Op::read().get_xattr(xattr.bytes()?)))
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_setxattr(
    io: Handle<IoCtx>,
    name: Text,
    call: Call,
    xattr: Text,
    from: Input,
    len: usize,
) -> c_int {
    start(io, name, call, || Ok(Op::write().set_xattr(xattr.bytes()?, from.bytes(len)?)))
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_rmxattr(io: Handle<IoCtx>, name: Text, call: Call, xattr: Text) -> c_int {
    start(io, name, call, || Ok(Op::write().remove_xattr(xattr.bytes()?)))
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_getxattrs(
    io: Handle<IoCtx>,
    name: Text,
    call: Call,
    iter: Out<Handle<Iter>>,
) -> c_int {
    answer(|| {
        let io = io.share()?;
        let request = io.request(&name, Op::read().get_xattrs())?;
        io.submit(call, request, move |answer| {
            number(answer)?;
            let pairs = Iter::default();
            pairs.set(op::pairs(&answer.output(0))?);
            iter.set(Handle::new(pairs.into()));
            Ok(0)
        })
    })
}
