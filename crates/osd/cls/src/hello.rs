//! Class `hello`: the example that stock ships. Clients use `say_hello` as a sign of life, and tests use the
//! rest.
//!
//! Two methods break their own promise, as in stock: `bad_reader` and `bad_writer` get the `EIO` of
//! [`ClsContext`].

use crate::{Class, ClsContext, ClsError, Method};
use bytes::Bytes;
use types::{AddrType, EntityAddr, Errno};

type Out = Result<Bytes, ClsError>;

pub const CLASS: Class = Class {
    name: "hello",
    methods: &[
        Method::r("say_hello", |_, input| greeting(input)),
        Method::w("record_hello", record_hello),
        Method::w("write_return_data", write_return_data).returning(42),
        Method::w("writes_dont_return_data", write_return_data).returning(42),
        Method::w("write_too_much_return_data", write_too_much_return_data).returning(42),
        Method::r("replay", |ctx, _| Ok(ctx.read(0, RECORD_MAX)?)),
        Method::rw("turn_it_to_11", turn_it_to_11),
        Method::w("bad_reader", |ctx, _| Ok(ctx.read(0, 100)?)),
        Method::r("bad_writer", |ctx, input| {
            ctx.write_full(input.clone())?;
            Ok(Bytes::new())
        }),
    ],
};

/// Longest name that is greeted.
const NAME_LEN_MAX: usize = 100;
/// How much of a recorded greeting is read back.
const RECORD_MAX: u64 = 1100;

fn greeting(input: &Bytes) -> Out {
    if input.len() > NAME_LEN_MAX {
        return Err(Errno::EINVAL.into());
    }
    let name: &[u8] = if input.is_empty() { b"world" } else { input };
    Ok([b"Hello, ", name, b"!"].concat().into())
}

/// Notes the caller in an xattr: `client.4129 127.0.0.1:0/1297118990`.
fn sign(ctx: &mut dyn ClsContext, xattr: &str) -> Out {
    let (name, addr) = ctx.origin();
    let addr = EntityAddr { kind: AddrType::None, ..addr };
    ctx.setxattr(xattr, format!("{name} {addr}").into())?;
    Ok(Bytes::new())
}

fn record_hello(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let content = greeting(input)?;
    if ctx.stat().is_ok() {
        return Err(Errno::EEXIST.into());
    }
    ctx.write_full(content)?;
    sign(ctx, "said_by")
}

fn turn_it_to_11(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    if !input.is_empty() {
        return Err(Errno::EINVAL.into());
    }
    let louder = ctx.read(0, RECORD_MAX)?.to_ascii_uppercase();
    ctx.write_full(louder.into())?;
    sign(ctx, "amplified_by")
}

/// Its output reaches a client that asks for it (`CEPH_OSD_FLAG_RETURNVEC`).
fn write_return_data(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    ctx.setxattr("foo", Bytes::from_static(b"bar"))?;
    if !input.is_empty() {
        let out = Some(Bytes::from_static(b"too much input data!"));
        return Err(ClsError { errno: Errno::EINVAL, out });
    }
    Ok(Bytes::from_static(b"you might see this"))
}

/// Answers more than a write may.
fn write_too_much_return_data(ctx: &mut dyn ClsContext, _input: &Bytes) -> Out {
    ctx.setxattr("foo", Bytes::from_static(b"bar"))?;
    Ok("you should not see this because it is toooooo long. ".repeat(10).into())
}
