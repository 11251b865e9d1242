//! Keeps the messages between copies within the messenger's limits.
//!
//! A receiver ends the session at a message that is too large, and the sender repeats the message in the next
//! session. So one such message would stop all PGs that the two OSDs share.

use crate::api::PgConfig;
use crate::exec::{ExecCtx, Outcome};
use bytes::Bytes;
use levels::StorageLevel;
use objstore::TxnOp;
use std::collections::BTreeMap;
use types::{Errno, HObject};

/// The fixed fields of any message or log entry take no more.
const FIXED_BYTES: usize = 512;

/// The most that an object's name and version take in a list.
pub(crate) fn listed_bytes(oid: &HObject) -> usize {
    64 + objstore::name_bytes(oid)
}

impl PgConfig {
    /// The part of a front that clients may fill. The rest is for what grows without them, such as the snap
    /// set.
    fn client_front_bytes(&self) -> usize {
        self.front_bytes_max - self.front_bytes_max / 128
    }

    pub(crate) fn can_send(&self, level: StorageLevel, front: usize, data: usize) -> bool {
        if front <= self.front_bytes_max {
            return data <= self.data_bytes_max;
        }

        // See `PgMessage::within`.
        level >= StorageLevel::V5 && front + data <= self.data_bytes_max
    }
}

/// Refuses a client's change that could not be replicated, or whose object could not be recovered.
pub(crate) fn check_change(ctx: &ExecCtx<'_>, head: &HObject, outcome: &Outcome) -> Result<(), Errno> {
    if outcome.txn.is_empty() {
        return Ok(());
    }

    let mut front = FIXED_BYTES + outcome.txn.metadata_bytes();
    for entry in &outcome.entries {
        front += FIXED_BYTES + listed_bytes(&entry.oid) + 8 * entry.snaps.len();
    }
    for (_, output) in &outcome.outputs {
        front += 8 + output.len();
    }

    let front_max = ctx.cfg.client_front_bytes();
    if front > front_max || outcome.txn.data_bytes() > ctx.cfg.data_bytes_max as u64 {
        return Err(Errno::EMSGSIZE);
    }

    if outcome.txn.ops.iter().any(sets_user_metadata) {
        check_metadata(ctx, head, &outcome.txn.ops)?;
    }
    Ok(())
}

fn sets_user_metadata(op: &TxnOp) -> bool {
    match op {
        TxnOp::SetAttr { name, .. } => name.len() > 1 && name.starts_with(b"_"),
        TxnOp::OmapSetHeader { .. } => true,
        _ => false,
    }
}

/// An object's xattrs and omap header travel together, in the first piece of its recovery.
fn check_metadata(ctx: &ExecCtx<'_>, head: &HObject, ops: &[TxnOp]) -> Result<(), Errno> {
    let total = |attrs: &BTreeMap<Bytes, Bytes>, header: usize| {
        let attrs: usize = attrs.iter().map(|(name, value)| 8 + name.len() + value.len()).sum();
        FIXED_BYTES + listed_bytes(head) + attrs + header
    };

    let mut attrs = BTreeMap::from_iter(ctx.store.getattrs(ctx.coll, head).unwrap_or_default());
    let mut header_bytes = ctx.store.omap_header(ctx.coll, head).map_or(0, |header| header.len());
    let before = total(&attrs, header_bytes);

    for op in ops {
        match op {
            TxnOp::Remove { oid, .. } | TxnOp::Clone { dst: oid, .. } if oid == head => {
                attrs.clear();
                header_bytes = 0;
            }
            TxnOp::SetAttr { oid, name, value, .. } if oid == head => {
                attrs.insert(name.clone(), value.clone());
            }
            TxnOp::RmAttr { oid, name, .. } if oid == head => {
                attrs.remove(name);
            }
            TxnOp::OmapSetHeader { header, .. } => header_bytes = header.len(),
            TxnOp::OmapClear { .. } => header_bytes = 0,
            _ => {}
        }
    }

    // An object that is too large already may shrink.
    let after = total(&attrs, header_bytes);
    if after > ctx.cfg.client_front_bytes() && after > before { Err(Errno::EFBIG) } else { Ok(()) }
}
