//! A *plain read* is a request with one `READ` and no flag that orders it. Nearly all reads of disks and
//! files are such. This module says what one reads, without running it.

use crate::api::{Limits, ObjectContext};
use crate::classify::admit;
use crate::exec::clip_read;
use crate::ops::munged;
use messages::{Extent, OpCode, OsdFlags, OsdOp};
use std::ops::Range;
use types::{HObject, SnapId};

pub struct PlainRead {
    extent: Extent,
    snap: SnapId,
}

impl PlainRead {
    /// `None` for any other request, and for one that has to be refused.
    pub fn of(oid: &HObject, flags: OsdFlags, ops: &[OsdOp], limits: &Limits) -> Option<PlainRead> {
        let [op] = ops else { return None };
        if op.code != OpCode::READ || flags.has(OsdFlags::RWORDERED) || flags.has(OsdFlags::FLUSH) {
            return None;
        }

        admit(oid, flags, ops, limits).ok()?;
        Some(PlainRead { extent: munged(op), snap: oid.snap })
    }

    /// The bytes of the head that answer it. `None` if the head is absent, or newer than the snapshot.
    pub fn range_in(&self, head: &ObjectContext) -> Option<Range<u64>> {
        if !head.visible() || self.snap <= head.snapset.seq {
            return None;
        }

        let (offset, length) = clip_read(&head.info, &self.extent);
        Some(offset..offset + length)
    }
}
