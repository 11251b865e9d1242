//! Class `cephfs`: it gathers the facts that a scan of a file system's data pool (`cephfs-data-scan`) learns
//! of an inode. They rest in three xattrs of the inode's first object.
//!
//! It follows `cls/cephfs`.

use crate::rbd::util::bytes_of;
use crate::{Class, ClsContext, ClsError, Method};
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder};

pub const CLASS: Class =
    Class { name: "cephfs", methods: &[Method::rw("accumulate_inode_metadata", accumulate_inode_metadata)] };

/// `ObjCeiling`: the last object of the inode and its size. Only the index counts in comparisons.
struct Ceiling {
    index: u64,
    size: u64,
}

impl Encode for Ceiling {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.u64(self.index);
            e.u64(self.size);
        });
    }
}

impl Decode for Ceiling {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("ObjCeiling", 1)?;
        Ok(Ceiling { index: d.u64()?, size: d.u64()? })
    }
}

/// Sets the xattr, unless it has a value that is at least as great. A damaged value is none.
fn raise<T: Encode + Decode>(
    ctx: &mut dyn ClsContext,
    xattr: &str,
    new: &T,
    greater: impl Fn(&T, &T) -> bool,
) -> Result<(), ClsError> {
    let old = ctx.getxattr(xattr).ok().and_then(|b| denc::from_bytes_exact::<T>(&b).ok());
    if old.is_none_or(|old| greater(new, &old)) {
        ctx.setxattr(xattr, bytes_of(new))?;
    }
    Ok(())
}

/// Three names of xattrs, then index, size and mtime of an object.
fn accumulate_inode_metadata(ctx: &mut dyn ClsContext, input: &Bytes) -> Result<Bytes, ClsError> {
    let (_, mut d) = Decoder::new(input).open("AccumulateArgs", 1)?;
    let ceiling = d.string()?;
    let max_mtime = d.string()?;
    let max_size = d.string()?;

    let index = d.u64()?;
    let size = d.u64()?;
    let mtime = d.i64()?;
    raise(ctx, &ceiling, &Ceiling { index, size }, |new, old| new.index > old.index)?;
    raise(ctx, &max_mtime, &mtime, |new, old| new > old)?;
    raise(ctx, &max_size, &size, |new, old| new > old)?;
    Ok(Bytes::new())
}
