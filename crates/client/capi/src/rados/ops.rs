//! [`Compound`]: what `rados_write_op_t` and `rados_read_op_t` lead to. Operations on one object, gathered
//! call by call, and where their outputs go.

use crate::completion::Completion;
use crate::ffi::{Handle, Input, Out, Owned, Text, answer};
use crate::rados::IoCtx;
use crate::rados::ioctx::number;
use messages::osd_op::OpReply;
use messages::{OpFlags, OsdFlags};
use rados::op::Cmp;
use rados::{Answer, Errno, Op};
use std::ffi::c_int;

/// Gives an operation's output to the program.
type Sink = Box<dyn FnOnce(&OpReply) + Send>;

pub struct Compound {
    op: Op,
    /// By the operation's index.
    sinks: Vec<(usize, Sink)>,
    /// An operation could not be added. The others are not done without it.
    refused: Option<Errno>,
}

/// Where outputs go, once the answer is there.
pub struct Sinks(Vec<(usize, Sink)>);

impl Sinks {
    /// Gives the outputs.
    pub fn fill(self, answer: &Answer) {
        for (at, sink) in self.0 {
            if let Some(reply) = answer.ops.get(at) {
                sink(reply);
            }
        }
    }
}

impl Compound {
    /// One of this kind without operations.
    pub fn new(op: Op) -> Compound {
        Compound { op, sinks: Vec::new(), refused: None }
    }

    /// Takes the operations out, as stock does: the program may gather others then.
    fn take(&mut self, flags: c_int) -> Result<(Op, Sinks), Errno> {
        let empty = Compound::new(Op { flags: self.op.flags, ..Op::default() });
        let Compound { op, sinks, refused } = std::mem::replace(self, empty);
        match refused {
            Some(e) => Err(e),
            None => Ok((op.with_flags(request_flags(flags)), Sinks(sinks))),
        }
    }
}

/// `LIBRADOS_OPERATION_*` as flags of a request.
fn request_flags(flags: c_int) -> OsdFlags {
    const TABLE: [OsdFlags; 11] = [
        OsdFlags::BALANCE_READS,
        OsdFlags::LOCALIZE_READS,
        OsdFlags::RWORDERED,
        OsdFlags::IGNORE_CACHE,
        OsdFlags::SKIPRWLOCKS,
        OsdFlags::IGNORE_OVERLAY,
        OsdFlags::FULL_TRY,
        OsdFlags::FULL_FORCE,
        OsdFlags::IGNORE_REDIRECT,
        OsdFlags::ORDERSNAP,
        OsdFlags::RETURNVEC,
    ];

    let set = TABLE.iter().enumerate().filter(|(bit, _)| flags & (1 << bit) != 0);
    set.fold(OsdFlags::default(), |all, (_, flag)| all | *flag)
}

/// Adds an operation. What is wrong with it shows when all are done: the functions that add answer nothing.
pub fn add(to: &Owned<Compound>, f: impl FnOnce(Op) -> Result<Op, Errno>) {
    add_for(to, f, |_| {});
}

/// The same for one with an output.
pub fn add_for(
    to: &Owned<Compound>,
    f: impl FnOnce(Op) -> Result<Op, Errno>,
    sink: impl FnOnce(&OpReply) + Send + 'static,
) {
    answer(|| {
        to.with(|c| {
            let flags = c.op.flags;
            match f(std::mem::take(&mut c.op)) {
                Ok(op) => {
                    c.op = op;
                    c.sinks.push((c.op.ops.len() - 1, Box::new(sink)));
                }
                Err(e) => (c.op.flags, c.refused) = (flags, Some(e)),
            }
        })
    });
}

/// Sets the flags of the last operation.
pub fn set_flags(of: &Owned<Compound>, flags: c_int) {
    const KNOWN: u32 = 0x7f;
    answer(|| {
        of.with(|c| {
            if let Some(last) = c.op.ops.last_mut() {
                last.flags = OpFlags(flags as u32 & KNOWN);
            }
        })
    });
}

/// Runs the operations and waits.
pub fn operate(
    ops: &Owned<Compound>,
    io: Handle<IoCtx>,
    name: Text,
    flags: c_int,
    prepare: impl FnOnce(&mut Op),
) -> c_int {
    answer(|| {
        let io = io.get()?;
        let (mut op, sinks) = ops.with(|c| c.take(flags))??;
        if op.ops.is_empty() {
            return Ok(0);
        }
        prepare(&mut op);
        let answer = io.execute(&name, op)?;
        sinks.fill(&answer);
        number(&answer).map(|n| n as c_int)
    })
}

/// Runs the operations without waiting.
pub fn start(
    ops: &Owned<Compound>,
    io: Handle<IoCtx>,
    call: Handle<Completion>,
    name: Text,
    flags: c_int,
    prepare: impl FnOnce(&mut Op),
) -> c_int {
    answer(|| {
        let io = io.share()?;
        let (mut op, sinks) = ops.with(|c| c.take(flags))??;
        prepare(&mut op);
        let request = io.request(&name, op)?;
        io.submit(call, request, |answer| {
            sinks.fill(answer);
            number(answer)
        })
    })
}

/// Gives an operation's own result.
pub fn result(to: Out<c_int>) -> impl FnOnce(&OpReply) + Send {
    move |reply| to.set(reply.rval)
}

fn comparison(number: u8) -> Result<Cmp, Errno> {
    [Cmp::Eq, Cmp::Ne, Cmp::Gt, Cmp::Ge, Cmp::Lt, Cmp::Le]
        .into_iter()
        .find(|c| *c as u8 == number)
        .ok_or(Errno::EINVAL)
}

// ---- guards, which both kinds have ------------------------------------------------------------------------

/// Adds `cmpext`.
pub fn cmp_ext(to: &Owned<Compound>, with: Input, len: usize, offset: u64, value: Out<c_int>) {
    add_for(to, |op| Ok(op.cmp_ext(offset, with.copy(len)?)), result(value));
}

/// Adds `cmpxattr`.
pub fn cmp_xattr(to: &Owned<Compound>, name: Text, cmp: u8, with: Input, len: usize) {
    add(to, |op| Ok(op.cmp_xattr(name.bytes()?, comparison(cmp)?, with.bytes(len)?)));
}

/// Adds `omap-cmp`.
pub fn cmp_omap(
    to: &Owned<Compound>,
    key: Result<&[u8], Errno>,
    cmp: u8,
    with: Input,
    len: usize,
    value: Out<c_int>,
) {
    add_for(to, |op| Ok(op.cmp_omap(key?, comparison(cmp)?, with.bytes(len)?)), result(value));
}
