//! Class `version`: a counter with a tag, in the xattr `ceph.objclass.version`. A writer says which version
//! it has read, and is refused when there is a newer one. The object gateway guards its metadata with it.
//!
//! It follows `cls/version`.

use crate::rbd::util::bytes_of;
use crate::{Class, ClsContext, ClsError, Method};
use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use types::Errno;

type Out = Result<Bytes, ClsError>;

const ATTR: &str = "ceph.objclass.version";

pub const CLASS: Class = Class {
    name: "version",
    methods: &[
        Method::rw("set", set),
        Method::rw("inc", inc),
        Method::rw("inc_conds", inc),
        Method::r("read", read),
        Method::r("check_conds", check),
    ],
};

/// `obj_version`.
#[derive(Default, PartialEq, Eq)]
struct Version {
    ver: u64,
    tag: Bytes,
}

impl Encode for Version {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.u64(self.ver);
            e.put(&self.tag);
        });
    }
}

impl Decode for Version {
    const MIN_SIZE: usize = 18;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("obj_version", 1)?;
        Ok(Version { ver: d.u64()?, tag: d.blob()? })
    }
}

/// `obj_version_cond`: what must hold of the object's version.
struct Condition {
    than: Version,
    kind: u32,
}

impl Decode for Condition {
    const MIN_SIZE: usize = 28;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("obj_version_cond", 1)?;
        Ok(Condition { than: d.get()?, kind: d.u32()? })
    }
}

impl Condition {
    /// A kind that is not known holds, as in stock.
    fn holds(&self, have: &Version) -> bool {
        let than = &self.than;
        match self.kind {
            1 => have == than,
            2 => have.ver > than.ver,
            3 => have.ver >= than.ver,
            4 => have.ver < than.ver,
            5 => have.ver <= than.ver,
            6 => have.tag == than.tag,
            7 => have.tag != than.tag,
            _ => true,
        }
    }
}

/// The object's version; `None` before it has one.
fn load(ctx: &mut dyn ClsContext) -> Result<Option<Version>, ClsError> {
    match ctx.getxattr(ATTR) {
        Ok(b) => denc::from_bytes(&b).map(Some).map_err(|_| Errno::EIO.into()),
        Err(Errno::ENOENT | Errno::ENODATA) => Ok(None),
        Err(e) => Err(e.into()),
    }
}

fn store(ctx: &mut dyn ClsContext, version: &Version) -> Out {
    ctx.setxattr(ATTR, bytes_of(version))?;
    Ok(Bytes::new())
}

/// The conditions of an op. The version in front of them is not used, as in stock.
fn conditions(input: &Bytes) -> Result<Vec<Condition>, ClsError> {
    let (_, mut d) = Decoder::new(input).open("cls_version_op", 1)?;
    d.get::<Version>()?;
    Ok(d.get()?)
}

fn all_hold(conditions: &[Condition], have: &Version) -> Result<(), ClsError> {
    if conditions.iter().all(|c| c.holds(have)) { Ok(()) } else { Err(Errno::ECANCELED.into()) }
}

fn set(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let (_, mut d) = Decoder::new(input).open("cls_version_set_op", 1)?;
    store(ctx, &d.get()?)
}

/// Counts up. The first version of an object is 1 with a random tag, so it is 2 afterwards.
fn inc(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let conditions = conditions(input)?;
    let mut version = match load(ctx)? {
        Some(v) => v,
        None => {
            let mut random = [0; 18];
            ctx.random_bytes(&mut random);
            Version { ver: 1, tag: STANDARD.encode(random).into() }
        }
    };

    all_hold(&conditions, &version)?;
    version.ver = version.ver.wrapping_add(1);
    store(ctx, &version)
}

fn read(ctx: &mut dyn ClsContext, _input: &Bytes) -> Out {
    let version = load(ctx)?.unwrap_or_default();
    let mut e = Encoder::new(denc::Features::ALL);
    e.versioned(1, 1, |e| e.put(&version));
    Ok(e.finish())
}

fn check(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let conditions = conditions(input)?;
    all_hold(&conditions, &load(ctx)?.unwrap_or_default())?;
    Ok(Bytes::new())
}
