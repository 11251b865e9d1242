//! Who holds a blob of data, and the deadline of writes that could leave an orphan.

use super::records::{decode, encode};
use crate::{ClsContext, ClsError};
use bytes::Bytes;
use std::collections::BTreeSet;
use types::Errno;

/// The xattr with the set of holders. Without it, the only holder is [`WRITER`].
pub const HOLDERS: &str = "holders";
/// The holder that has written the blob.
pub const WRITER: u64 = 0;
const HOLDERS_MAX: usize = 1000;

/// The second on the OSD's clock, from which gateways reckon deadlines.
pub(super) fn now(ctx: &mut dyn ClsContext, _: &Bytes) -> Result<Bytes, ClsError> {
    Ok(encode(&u64::from(ctx.now().sec)))
}

/// ETIMEDOUT once the OSD's clock has passed the given second.
pub(super) fn before(ctx: &mut dyn ClsContext, input: &Bytes) -> Result<Bytes, ClsError> {
    let is_late = u64::from(ctx.now().sec) > decode::<u64>(input)?;
    if is_late { Err(Errno::ETIMEDOUT.into()) } else { Ok(Bytes::new()) }
}

fn holders(ctx: &mut dyn ClsContext) -> Result<BTreeSet<u64>, Errno> {
    match ctx.getxattr(HOLDERS) {
        Err(Errno::ENODATA) => Ok([WRITER].into()),
        stored => decode(&stored?),
    }
}

/// Adds a holder. EMLINK when there are too many.
pub(super) fn hold(ctx: &mut dyn ClsContext, input: &Bytes) -> Result<Bytes, ClsError> {
    let mut all = holders(ctx)?;
    all.insert(decode(input)?);
    if all.len() > HOLDERS_MAX {
        return Err(Errno::EMLINK.into());
    }

    ctx.setxattr(HOLDERS, encode(&all))?;
    Ok(Bytes::new())
}

/// Removes a holder, and the object with the last one.
pub(super) fn release(ctx: &mut dyn ClsContext, input: &Bytes) -> Result<Bytes, ClsError> {
    let mut all = holders(ctx)?;
    match (all.remove(&decode(input)?), all.is_empty()) {
        (false, _) => {}
        (true, true) => ctx.remove()?,
        (true, false) => ctx.setxattr(HOLDERS, encode(&all))?,
    }

    Ok(Bytes::new())
}
