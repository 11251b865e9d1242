//! Checks of a request before it runs. [`classify`] says whether its operations read or write (Ceph's
//! `OpInfo::set_from_op`). [`admit`] refuses requests that are wrong whatever the object is (the checks of
//! `PrimaryLogPG::do_op`, in its order).

use crate::api::{ClassUse, Limits, OpClass};
use messages::{OpCode, OsdFlags, OsdOp, watch_op};
use types::{Errno, HObject, SnapId};

/// Most ops in one message.
const OPS_MAX: usize = 4096;
/// Most bytes that a request's `writesame` ops expand to. No replica would accept more.
const WRITE_SAME_BYTES_MAX: u64 = 512 << 20;

/// The method that a call names; `EPERM` for an unknown class, `EOPNOTSUPP` for an unknown method.
pub(crate) fn method_of(call: &messages::ClassCall) -> Result<&'static cls::Method, Errno> {
    cls::class(&call.class)?.method(&call.method)
}

/// True for the first step of an image's removal by stock's librbd, which creates the pool's trash if there
/// is none yet. A full pool takes it, or no image could be removed there.
pub fn moves_image_to_trash(ops: &[OsdOp]) -> bool {
    let [op] = ops else { return false };
    op.code == OpCode::CALL
        && op.class_call().is_some_and(|call| &call.class[..] == b"rbd" && &call.method[..] == b"trash_add")
}

/// Says what the ops read and write, from their codes and the class table.
///
/// Errors answer the whole message: `EINVAL` for a malformed call, too many ops, and ops that neither read
/// nor write; `EOPNOTSUPP` for an unknown class or method.
pub fn classify(ops: &[OsdOp]) -> Result<OpClass, Errno> {
    if ops.len() > OPS_MAX {
        return Err(Errno::EINVAL);
    }

    let mut c = OpClass { only_deletes: !ops.is_empty(), ..OpClass::default() };
    for op in ops {
        let ping = op.code == OpCode::WATCH && op.watch().op == watch_op::PING;
        if ping {
            // Cannot change the object, but must not overtake the watch it pings.
            c.ordered = true;
        } else if op.code.is_write() {
            c.may_write = true;
        }

        if op.code.is_read() || op.code == OpCode::WATCH {
            c.may_read = true;
        }

        c.pg_op |= op.code.is_pg();
        c.only_deletes &= matches!(op.code, OpCode::DELETE | OpCode::TRUNCATE | OpCode::ZERO);
        if op.code == OpCode::CALL {
            let call = op.class_call().ok_or(Errno::EINVAL)?;
            let m = method_of(&call)?;
            c.class_read |= m.reads;
            c.class_write |= m.writes;
            c.class_calls.push(ClassUse {
                class: String::from_utf8_lossy(&call.class).into_owned(),
                method: m.name.to_owned(),
                reads: m.reads,
                writes: m.writes,
            });
        }
    }

    if !(c.reads() || c.writes() || c.ordered || ops.iter().any(|op| op.code.is_cache())) {
        return Err(Errno::EINVAL);
    }

    c.needs_snapc = c.writes();
    c.ordered |= c.writes();
    Ok(c)
}

/// The bytes that a request's `writesame` ops expand to. One that is longer than an object fails by itself.
fn write_same_bytes(ops: &[OsdOp], limits: &Limits) -> u64 {
    let lengths = ops.iter().filter(|op| op.code == OpCode::WRITESAME).map(|op| op.writesame().length);
    lengths.filter(|length| *length <= limits.object_size_max).fold(0, u64::saturating_add)
}

/// Says what a request is, or why it is refused whatever the object is like: for its flags, a name that is
/// too long, a write to anything but a head, more data than `osd_max_write_size`, the snap directory without
/// `list-snaps` and the reverse.
pub fn admit(oid: &HObject, flags: OsdFlags, ops: &[OsdOp], limits: &Limits) -> Result<OpClass, Errno> {
    if flags.has(OsdFlags::PARALLELEXEC) {
        return Err(Errno::EINVAL);
    }

    let class = classify(ops)?;
    if class.pg_op {
        return Ok(class);
    }

    let longer = |name: &[u8], max: u64| name.len() as u64 > max;
    if longer(&oid.name, limits.object_name_len_max)
        || longer(&oid.key, limits.object_name_len_max)
        || longer(&oid.nspace, limits.object_namespace_len_max)
    {
        return Err(Errno::ENAMETOOLONG);
    }
    if oid.name.is_empty() {
        return Err(Errno::EINVAL);
    }

    if class.writes() {
        if !oid.is_head() {
            return Err(Errno::EINVAL);
        }
        let data: u64 = ops.iter().map(|op| op.data.len() as u64).sum();
        if limits.write_mib_max > 0 && data > limits.write_mib_max.saturating_mul(1 << 20) {
            return Err(Errno::EMSGSIZE);
        }

        // This cannot wait for the transaction: a short request may expand to more than the OSD's memory.
        if write_same_bytes(ops, limits) > WRITE_SAME_BYTES_MAX {
            return Err(Errno::EMSGSIZE);
        }
    }

    if ops.iter().any(|op| (op.code == OpCode::LIST_SNAPS) != (oid.snap == SnapId::SNAPDIR)) {
        return Err(Errno::EINVAL);
    }

    Ok(class)
}
