//! Class `refcount`: references to an object by tag, kept in the xattr `refcount`. When the last reference
//! goes, the object goes, too. The object gateway shares the tails of copied objects with it.
//!
//! It follows `cls/refcount`. An object without the xattr may count as referenced once, by the empty tag
//! (`implicit`).

use crate::rbd::util::bytes_of;
use crate::{Class, ClsContext, ClsError, Method};
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use std::collections::{BTreeMap, BTreeSet};
use types::Errno;

type Out = Result<Bytes, ClsError>;

const ATTR: &str = "refcount";
/// The tag of a reference that nobody has written down.
const WILDCARD: Bytes = Bytes::new();

pub const CLASS: Class = Class {
    name: "refcount",
    methods: &[
        Method::rw("get", get),
        Method::rw("put", put),
        Method::rw("set", set),
        Method::r("read", read),
    ],
};

/// `obj_refcount`.
#[derive(Default)]
struct Refs {
    refs: BTreeMap<Bytes, bool>,
    /// Tags that were given back: a repeated `put` does nothing.
    retired: BTreeSet<Bytes>,
}

impl Encode for Refs {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(2, 1, |e| {
            e.put(&self.refs);
            e.put(&self.retired);
        });
    }
}

impl Decode for Refs {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (v, mut d) = d.open("obj_refcount", 2)?;
        Ok(Refs { refs: d.get()?, retired: if v >= 2 { d.get()? } else { BTreeSet::new() } })
    }
}

fn load(ctx: &mut dyn ClsContext, implicit: bool) -> Result<Refs, ClsError> {
    match ctx.getxattr(ATTR) {
        Ok(b) => denc::from_bytes(&b).map_err(|_| Errno::EIO.into()),
        Err(Errno::ENODATA) => {
            let refs = implicit.then_some((WILDCARD, true)).into_iter().collect();
            Ok(Refs { refs, ..Refs::default() })
        }
        Err(e) => Err(e.into()),
    }
}

fn store(ctx: &mut dyn ClsContext, refs: &Refs) -> Out {
    ctx.setxattr(ATTR, bytes_of(refs))?;
    Ok(Bytes::new())
}

/// Tag, and whether the object counts as referenced without the xattr.
fn tag_and_implicit(input: &Bytes) -> Result<(Bytes, bool), ClsError> {
    let (_, mut d) = Decoder::new(input).open("cls_refcount_op", 1)?;
    Ok((d.blob()?, d.bool()?))
}

fn get(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let (tag, implicit) = tag_and_implicit(input)?;
    let mut refs = load(ctx, implicit)?;
    refs.refs.insert(tag, true);
    store(ctx, &refs)
}

fn put(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let (tag, implicit) = tag_and_implicit(input)?;
    let mut refs = load(ctx, implicit)?;
    if refs.refs.is_empty() {
        return Err(Errno::EINVAL.into());
    }

    let held = if refs.refs.contains_key(&tag) {
        tag.clone()
    } else if implicit && refs.refs.contains_key(&WILDCARD) {
        WILDCARD
    } else {
        return Ok(Bytes::new());
    };

    if !refs.retired.insert(tag) {
        return Ok(Bytes::new());
    }

    refs.refs.remove(&held);
    if refs.refs.is_empty() {
        ctx.remove()?;
        return Ok(Bytes::new());
    }

    store(ctx, &refs)
}

/// Replaces all references. Without any the object goes.
fn set(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let (_, mut d) = Decoder::new(input).open("cls_refcount_set_op", 1)?;
    let tags: Vec<Bytes> = d.get()?;
    if tags.is_empty() {
        ctx.remove()?;
        return Ok(Bytes::new());
    }

    store(ctx, &Refs { refs: tags.into_iter().map(|t| (t, true)).collect(), ..Refs::default() })
}

fn read(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let (_, mut d) = Decoder::new(input).open("cls_refcount_read_op", 1)?;
    let refs = load(ctx, d.bool()?)?;
    let tags: Vec<&Bytes> = refs.refs.keys().collect();
    let mut e = Encoder::new(denc::Features::ALL);
    e.versioned(1, 1, |e| e.put(&tags));
    Ok(e.finish())
}
