//! What clients of RBD need of the monitors: ids of snapshots, and a blocklist whose entries end.

use crate::world::{Event, MS, SECOND, World};
use bytes::Bytes;
use denc::Features;
use messages::mon::pool_op;
use messages::{MMonCommand, MMonCommandAck, MPoolOp, MPoolOpReply, Message, Payload};
use rbd_core::blocklist_name;
use rng::Rng;
use std::collections::{BTreeMap, BTreeSet};
use types::{EntityAddr, SnapId};

pub(crate) struct Monitor {
    last_snap: u64,
    pub removed_snaps: BTreeSet<SnapId>,
    /// The end of each address's last entry. Those that have ended stay.
    pub fence_ends: BTreeMap<String, u64>,
    /// `mon_osd_blocklist_default_expire`.
    pub fence_time: u64,
    trim_delay_max: u64,
}

impl Monitor {
    pub fn new(rng: &mut Rng) -> Monitor {
        Monitor {
            last_snap: 0,
            removed_snaps: BTreeSet::new(),
            fence_ends: BTreeMap::new(),
            fence_time: *rng.pick(&[10, 30, 3600]) * SECOND,
            trim_delay_max: *rng.pick(&[MS, 100 * MS, 5 * SECOND]),
        }
    }
}

impl World {
    pub(crate) fn run_on_monitor(&self, msg: &Message) -> Message {
        if msg.header.kind == MPoolOp::KIND {
            let reply = self.change_snaps(&msg.decode().expect("a pool operation"));
            return Message::new(&reply, Features::ALL);
        }

        let command: MMonCommand = msg.decode().expect("a command");
        let words: serde_json::Value = serde_json::from_str(&command.cmd[0]).expect("commands are JSON");
        assert_eq!(words["prefix"], "osd blocklist", "no other command is known here");
        self.blocklist(words["addr"].as_str().expect("an address"));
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

    fn blocklist(&self, addr: &str) {
        self.trace(|| format!("{addr} is blocklisted"));
        self.count("fences");

        let end = self.now.get() + self.monitor.borrow().fence_time;
        self.monitor.borrow_mut().fence_ends.insert(addr.to_owned(), end);

        let is_listed = |addr: &EntityAddr| self.is_blocklisted(addr);
        let effects = self.osd.borrow_mut().watches.expire_blocklisted(self.utime(), &is_listed);
        self.carry_out(effects);
    }

    /// The end of the address's last entry in the blocklist, if it ever had one.
    pub(crate) fn fence_end(&self, addr: &EntityAddr) -> Option<u64> {
        let monitor = self.monitor.borrow();
        if monitor.fence_ends.is_empty() {
            return None;
        }
        monitor.fence_ends.get(&blocklist_name(addr)).copied()
    }

    pub(crate) fn is_blocklisted(&self, addr: &EntityAddr) -> bool {
        self.fence_end(addr).is_some_and(|end| end > self.now.get())
    }
}
