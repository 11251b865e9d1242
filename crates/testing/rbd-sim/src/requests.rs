//! What the OSD and the monitor do with a client's request.

use crate::client::Client;
use crate::clock::{LATENCY_MAX, SECOND};
use crate::osd::Envelope;
use crate::world::{Event, World};
use bytes::Bytes;
use denc::Features;
use messages::mon::pool_op;
use messages::osd_op::OpReply;
use messages::{MMonCommand, MMonCommandAck, MPoolOp, MPoolOpReply, Message, OpCode, OsdOp, Payload};
use osd_ops::OpOutcome;
use osd_ops::testing::Harness;
use osd_ops::watch::WatchOrigin;
use rados_core::{Answer, Ask, fence};
use rbd_core::blocklist_name;
use std::sync::Arc;
use std::time::Duration;
use types::{EntityAddr, Errno, HObject, SnapId};

/// `mon_osd_blocklist_default_expire`, scaled down so that outages outlast it.
const DEFAULT_TERM: u64 = 30 * SECOND;

impl World {
    pub(crate) fn run_on_monitor(&self, msg: &Message) -> Message {
        if msg.header.kind == MPoolOp::KIND {
            let reply = self.change_snaps(&msg.decode().expect("a pool operation"));
            return Message::new(&reply, Features::ALL);
        }

        let command: MMonCommand = msg.decode().expect("a command");
        let words: serde_json::Value = serde_json::from_str(&command.cmd[0]).expect("commands are JSON");
        assert_eq!(words["prefix"], "osd blocklist", "no other command is known here");
        let term = words["expire"].as_f64().map(|seconds| seconds as u64 * SECOND);
        self.blocklist(words["addr"].as_str().expect("an address"), term);
        Message::new(&MMonCommandAck::default(), Features::ALL)
    }

    fn change_snaps(&self, request: &MPoolOp) -> MPoolOpReply {
        let mut monitor = self.monitor.borrow_mut();
        monitor.last_snap += 1;

        if request.op == pool_op::DELETE_UNMANAGED_SNAP {
            self.trace(|| format!("    snapshot {} is removed", request.snapid));
            monitor.removed_snaps.insert(request.snapid);
            self.after(self.draw(|rng| rng.below(monitor.trim_delay_max)), Event::Trim(request.snapid));
        }

        let id = Bytes::copy_from_slice(&monitor.last_snap.to_le_bytes());
        MPoolOpReply { response_data: Some(id), ..MPoolOpReply::default() }
    }

    fn blocklist(&self, addr: &str, term: Option<u64>) {
        self.trace(|| format!("{addr} is blocklisted"));
        self.count("fences");

        let mut monitor = self.monitor.borrow_mut();
        let term = term.unwrap_or(DEFAULT_TERM);
        let lifted_after =
            if term == fence::GUEST_TERM.as_secs() * SECOND { monitor.fence_time } else { term };
        let expiry = monitor.fence_expiries.entry(addr.to_owned()).or_default();
        *expiry = (self.now.get() + term).max(*expiry);
        let end = monitor.fence_ends.entry(addr.to_owned()).or_default();
        *end = (self.now.get() + lifted_after).max(*end);

        let end = self.utime() + Duration::from_nanos(*end - self.now.get());
        let map = Arc::make_mut(&mut monitor.map);
        map.modified = self.utime();
        Arc::make_mut(&mut map.blocklist).insert(fence::parse_entry(addr).expect("an address"), end);
        drop(monitor);

        let is_listed = |addr: &EntityAddr| self.is_blocklisted(addr);
        let effects = self.osd.borrow_mut().watches.expire_blocklisted(self.utime(), &is_listed);
        self.carry_out(effects);
    }

    /// The operator lifts no fence before the writes that waited in a cut-off client have arrived. Only an
    /// entry that expires lets them in.
    pub(crate) fn keep_fence_for_backlog(&self, addr: &EntityAddr) {
        let name = blocklist_name(addr);
        let mut monitor = self.monitor.borrow_mut();
        let Some(expiry) = monitor.fence_expiries.get(&name).copied() else { return };

        let end = monitor.fence_ends.entry(name).or_default();
        *end = expiry.min(self.now.get() + 2 * LATENCY_MAX).max(*end);
    }

    /// The end of the address's last entry in the blocklist, if it ever had one.
    fn fence_end(&self, addr: &EntityAddr) -> Option<u64> {
        let monitor = self.monitor.borrow();
        if monitor.fence_ends.is_empty() {
            return None;
        }
        monitor.fence_ends.get(&blocklist_name(addr)).copied()
    }

    /// The time for which the address stays blocklisted.
    pub(crate) fn fence_left(&self, addr: &EntityAddr) -> u64 {
        self.fence_end(addr).map_or(0, |end| end.saturating_sub(self.now.get()))
    }

    pub(crate) fn is_blocklisted(&self, addr: &EntityAddr) -> bool {
        self.fence_left(addr) > 0
    }

    pub(crate) fn run_on_osd(&self, client: &Client, ask: Ask) -> Answer {
        let name = format!("{}/{}", ask.object.locator.pool, String::from_utf8_lossy(&ask.object.name));
        let summary = || format!("{client}: {name} at {} {}", ask.snap, describe(&ask));

        let outcome = self.outcome_of(client, &Harness::oid(&name), &ask);
        self.trace(|| format!("    {} = {}", summary(), outcome.result));

        let mut replies = Vec::new();
        for (op, result) in ask.ops.into_iter().zip(outcome.ops) {
            replies.push(OpReply { op: OsdOp { data: result.out, ..op }, rval: result.rval });
        }
        Answer { result: outcome.result, ops: replies, user_version: outcome.user_version, by_replica: false }
    }

    fn outcome_of(&self, client: &Client, oid: &HObject, ask: &Ask) -> OpOutcome {
        let refuse = |errno: Errno| OpOutcome { result: errno.negated(), ..OpOutcome::default() };
        if self.is_blocklisted(&client.addr()) {
            return refuse(Errno::ESHUTDOWN);
        }

        let mut snapc = ask.snapc.clone();
        osd_ops::filter_snapc(&mut snapc, |snap| self.monitor.borrow().removed_snaps.contains(&snap));
        let origin = WatchOrigin { session: client.session(), who: client.name(), addr: client.addr() };
        let envelope = Envelope { origin, now: self.utime(), flags: ask.flags, snap: ask.snap, snapc };

        let mut osd = self.osd.borrow_mut();
        let mut outcome = osd.execute(&envelope, oid, &ask.ops).unwrap_or_else(refuse);
        let changes = std::mem::take(&mut outcome.watch);
        let effects = osd.watches.apply(envelope.now, oid, outcome.user_version, &origin, changes);
        drop(osd);

        self.carry_out(effects);
        outcome
    }
}

/// The operations of a request, for the trace.
fn describe(ask: &Ask) -> String {
    let mut words = Vec::new();
    for op in ask.ops.iter().take(3) {
        if op.code == OpCode::CALL {
            let names = op.data.iter().take_while(|byte| byte.is_ascii_lowercase() || **byte == b'_');
            words.push(names.map(|byte| char::from(*byte)).collect());
        } else {
            words.push(format!("{:?}", op.code));
        }
    }

    if ask.snapc.seq != SnapId(0) {
        words.push(format!("after snapshot {}", ask.snapc.seq));
    }
    words.join(" ")
}
