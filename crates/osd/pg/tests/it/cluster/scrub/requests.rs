//! Clients' requests that wait, that are too large to replicate, or that meet a stale copy.

use super::*;
use objstore::StoreStatfs;
use std::collections::BTreeMap;
use types::Errno;

/// What a messenger accepts.
const FRONT_BYTES_MAX: usize = 64 << 20;
const DATA_BYTES_MAX: u64 = 512 << 20;

impl Cluster {
    /// Sends a write with several ops, and returns it for a resend.
    fn submit_ops(&mut self, oid: HObject, flags: u32, ops: Vec<OsdOp>) -> ClientOp {
        self.tid += 1;
        let op = ClientOp {
            session: SessionId(1),
            tid: self.tid,
            reqid: ReqId { name: EntityName::client(self.client), tid: self.tid, inc: 0 },
            addr: Default::default(),
            features: u64::MAX,
            oid,
            epoch: self.map.epoch,
            flags: op_flags::WRITE | flags,
            mtime: Utime::ZERO + self.clock,
            snapc: Default::default(),
            retry_attempt: 0,
            ops,
        };

        self.resend(&op);
        op
    }

    fn resend(&mut self, op: &ClientOp) {
        let op = ClientOp { epoch: self.map.epoch, ..op.clone() };
        self.event(self.primary(), PgEvent::ClientOp(Arc::new(op)));
    }

    fn results(&mut self) -> Vec<i32> {
        self.settle();
        self.replies.drain(..).map(|reply| reply.result).collect()
    }

    fn stored(&self, osd: usize, n: u32) -> Option<Bytes> {
        self.nodes[osd].store.read(COLL, &object(n), 0, 1 << 20).ok()
    }

    fn assert_messages_fit(&self) {
        for (_, event) in &self.net {
            if let PgEvent::Message { msg: PgMsg::RepOp(rep_op), .. } = event {
                assert!(rep_op.txn.data_bytes() <= DATA_BYTES_MAX, "no replica accepts this data");

                let entries = denc::to_bytes(&rep_op.entries, denc::Features::ALL);
                let front_bytes = entries.len() + rep_op.txn.encode_split().0.len();
                assert!(front_bytes <= FRONT_BYTES_MAX, "no replica accepts this front");
            }
        }
    }

    /// Only OSD 0 has the newest version of object 3, and `norecover` keeps it so.
    fn with_a_last_copy() -> Cluster {
        let mut c = Cluster::new();
        c.map.flags.insert("norecover");
        c.map.min_size = 1;
        c.map.osds[1].up = false;
        c.map.osds[2].up = false;
        c.peer();
        c.submit(object(3), op_flags::WRITE, OsdOp::write_full(Bytes::from_static(b"last")));
        c.settle();

        c.map.osds[1].up = true;
        c.map.osds[2].up = true;
        c.peer();
        assert!(c.pg(1).missing().contains(&object(3)));
        c.replies.clear();
        c
    }
}

fn omap_set(bytes: usize) -> OsdOp {
    let pairs: BTreeMap<Bytes, Bytes> = [(Bytes::from_static(b"key"), vec![0; bytes].into())].into();
    OsdOp::new(OpCode::OMAP_SET_VALS).with_data(denc::to_bytes(&pairs, denc::Features::ALL))
}

fn write_same(length: u64) -> OsdOp {
    let pattern = Bytes::from(vec![1; 1 << 20]);

    let mut op = OsdOp::new(OpCode::WRITESAME);
    op.union[8..16].copy_from_slice(&length.to_le_bytes());
    op.union[16..24].copy_from_slice(&(pattern.len() as u64).to_le_bytes());
    op.with_data(pattern)
}

#[test]
fn writes_that_wait_while_the_pool_fills_keep_their_order() {
    let mut c = Cluster::with_a_last_copy();
    let growing = c.submit_ops(object(3), 0, vec![OsdOp::write_full(contents())]);
    let shrinking = c.submit_ops(object(3), 0, vec![OsdOp::write_full(Bytes::from_static(b"end"))]);

    c.map.flags.insert("full");
    c.publish_map();
    c.settle();
    c.map.flags.remove("full");
    c.publish_map();

    c.resend(&growing);
    c.resend(&shrinking);
    c.settle();
    assert!(c.stored(0, 3).is_some_and(|data| data == "end"));
}

#[test]
fn a_deletion_that_turns_out_divergent_has_not_removed_the_last_copy() {
    let mut c = Cluster::with_a_last_copy();
    c.submit(object(3), op_flags::WRITE, OsdOp::new(OpCode::DELETE));

    // The primary commits the deletion, and fails before a replica hears of it.
    let is_rep_op = |event: &PgEvent| matches!(event, PgEvent::Message { msg: PgMsg::RepOp(_), .. });
    while !c.net.iter().any(|(_, event)| is_rep_op(event)) {
        assert!(c.step(), "the deletion never runs");
    }
    c.net.clear();
    c.settle();
    c.map.osds[0].up = false;
    c.map.flags.remove("norecover");
    c.peer();
    c.submit(object(4), op_flags::WRITE, OsdOp::write_full(contents()));
    c.settle();

    c.restart(0);
    c.map.osds[0].up = true;
    c.peer();
    assert_eq!(c.pg(c.primary()).unfound().count(), 0);
    assert_eq!(c.stored(0, 3), Some(Bytes::from_static(b"last")));
}

#[test]
fn a_deletion_does_not_wait_for_the_recovery_of_a_full_replica() {
    for full_osds in [&[2][..], &[1, 2]] {
        let mut c = Cluster::with_a_last_copy();
        for osd in full_osds {
            let plenty = c.nodes[*osd].store.statfs();
            c.nodes[*osd].store.space = Some(StoreStatfs { available: 0, ..plenty });
        }

        c.submit(object(3), op_flags::WRITE, OsdOp::new(OpCode::DELETE));
        assert_eq!(c.results(), [0], "{full_osds:?}");
        assert!((0..3).all(|osd| c.stored(osd, 3).is_none()));
    }
}

#[test]
fn metadata_that_no_replica_would_accept_is_refused() {
    let xattr = OsdOp::xattr_op(OpCode::SETXATTR, b"name", &vec![0; 35 << 20], (0, 0));
    for ops in [vec![omap_set(70 << 20)], vec![omap_set(35 << 20), xattr]] {
        let mut c = Cluster::new();
        c.replies.clear();

        c.submit_ops(object(3), 0, ops);
        c.assert_messages_fit();
        assert_eq!(c.results(), [Errno::EMSGSIZE.negated()]);

        c.submit_ops(object(3), 0, vec![omap_set(63 << 20)]);
        c.assert_messages_fit();
        assert_eq!(c.results(), [0]);
    }
}

#[test]
fn data_that_no_replica_would_accept_is_refused() {
    let mut c = Cluster::new();
    c.replies.clear();

    c.submit_ops(object(3), 0, vec![write_same(128 << 20); 5]);
    c.assert_messages_fit();
    assert_eq!(c.results(), [Errno::EMSGSIZE.negated()]);

    c.submit_ops(object(3), 0, vec![write_same(1 << 40)]);
    assert_eq!(c.results(), [Errno::EFBIG.negated()]);
}

#[test]
fn the_log_keeps_no_long_output_of_a_failed_write() {
    let mut c = Cluster::new();
    c.replies.clear();

    let mut exclusive_create = OsdOp::new(OpCode::CREATE);
    exclusive_create.flags = messages::OpFlags::EXCL;
    c.submit_ops(object(3), op_flags::RETURNVEC, vec![OsdOp::read(0, 0), exclusive_create]);
    assert_eq!(c.results(), [Errno::EEXIST.negated()]);

    let entry = c.pg(1).log().entries().next_back().unwrap();
    let logged_bytes: Vec<usize> = entry.op_returns.iter().map(|(_, output)| output.len()).collect();
    assert_eq!(logged_bytes, [0, 0]);
}

#[test]
fn a_replica_that_a_scrub_has_found_stale_answers_no_read() {
    let mut c = Cluster::new();
    c.tamper(1, TxnOp::Remove { coll: COLL, oid: object(5) });
    let write = c.submit_ops(object(6), 0, vec![OsdOp::write_full(contents())]);
    assert_eq!(c.scrub(Some(ScrubKind::Shallow)), "1.0 scrub 1 errors");
    c.replies.clear();

    let flags = op_flags::READ | op_flags::BALANCE_READS;
    for oid in [object(4), object(5)] {
        let read = ClientOp { oid, flags, ops: vec![OsdOp::read(0, 0)], ..write.clone() };
        c.event(1, PgEvent::ClientOp(Arc::new(read)));
    }
    assert_eq!(c.results(), [0, Errno::EAGAIN.negated()]);
}

#[test]
fn stale_replicas_do_not_outvote_the_primary_after_a_partial_write() {
    for has_new_interval in [false, true] {
        let mut c = Cluster::new();
        let name = Bytes::from_static(osd_ops::info::OI_ATTR);
        let stale_info = c.nodes[0].store.getattr(COLL, &object(5), &name).unwrap().unwrap();
        c.submit(object(5), op_flags::WRITE, OsdOp::write(0, Bytes::from_static(b"new")));
        c.settle();

        // Both replicas forget that write.
        for osd in [1, 2] {
            c.tamper(osd, TxnOp::Write { coll: COLL, oid: object(5), off: 0, data: contents() });
            let value = stale_info.clone();
            c.tamper(osd, TxnOp::SetAttr { coll: COLL, oid: object(5), name: name.clone(), value });
        }
        assert_eq!(c.scrub(Some(ScrubKind::Shallow)), "1.0 scrub 2 errors");
        if has_new_interval {
            c.new_interval(0);
        }

        c.submit(object(5), op_flags::WRITE, OsdOp::write(100, Bytes::from_static(b"partial")));
        c.settle();
        c.scrub(Some(ScrubKind::Repair));

        for osd in 0..3 {
            assert_eq!(c.stored(osd, 5).unwrap().slice(..3), "new", "osd.{osd}");
        }
    }
}
