//! A copy that was never filled may have a head of one time beside clones of another. Before it counts as
//! whole, each head learns which clones there are. No repair could tell it later, since all copies agree.

use super::objects::Objects;
use crate::lost::family::{attr, snapset_of, stored_family};
use crate::missing::Missing;
use bytes::Bytes;
use objstore::{CollId, ObjectStore, Transaction, TxnOp};
use osd_ops::info::{OI_ATTR, SS_ATTR, oi_flag};
use osd_ops::{ObjectInfo, SnapSet};
use types::{Errno, HObject, SpgId};

/// Adds the changes to `txn`. What cannot be read is left to the next scrub.
pub(super) fn reconcile(store: &dyn ObjectStore, pgid: SpgId, missing: &Missing, txn: &mut Transaction) {
    let coll = CollId::Pg(pgid);
    let mut last_head = None;

    for head in Objects::new(store, pgid).map_while(Result::ok).map(|oid| oid.head()) {
        // Giving up a missing object builds its family's snap set anew.
        let is_due = last_head.as_ref() != Some(&head) && !missing.contains_family(&head);
        if is_due && let Ok(ops) = changes_of(store, coll, &head) {
            txn.ops.extend(ops);
        }
        last_head = Some(head);
    }
}

fn changes_of(store: &dyn ObjectStore, coll: CollId, head: &HObject) -> Result<Vec<TxnOp>, Errno> {
    let family = stored_family(store, coll, head, |_| false)?;
    let old: SnapSet = attr(store, coll, head, SS_ATTR).unwrap_or_default();
    let clones = family.keys().filter(|oid| !oid.is_head()).map(|oid| oid.snap);
    if clones.eq(old.clones.iter().copied()) {
        return Ok(Vec::new());
    }

    let set_attr = |name: &'static [u8], value: Bytes| TxnOp::SetAttr {
        coll,
        oid: head.clone(),
        name: Bytes::from_static(name),
        value,
    };
    let mut ops = Vec::new();

    if !family.contains_key(head) {
        let version = family.values().map(|clone| clone.version).max().unwrap_or_default();
        let mut whiteout = ObjectInfo { version, ..ObjectInfo::new(head.clone()) };
        whiteout.set(oi_flag::WHITEOUT, true);
        ops.extend([TxnOp::Touch { coll, oid: head.clone() }, set_attr(OI_ATTR, whiteout.to_attr())]);
    }

    let snapset = snapset_of(store, coll, &family, &old, false)?;
    ops.push(set_attr(SS_ATTR, snapset.to_attr()));
    Ok(ops)
}
