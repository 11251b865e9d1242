//! The replies to a client's requests: their traces go into the cache, and the call returns.

use super::call::{Call, Handle, Outcome, Output};
use super::inode::{Attributes, Inode, NameLease};
use super::requests::name_index;
use super::state::{Client, Request};
use crate::model::{Key, NAMES, SNAPSHOTS, Values, snapshot_slot};
use denc::DencError;
use fs_types::client::{
    Created, FilePath, InodeStat, Lease, LeaseMask, Listing, ListingFlags, MClientReply, Op, OpenFlags, Trace,
};
use fs_types::{Caps, Ino, name_hash};
use sim::clock::MS;
use types::{Errno, SnapId};

fn handle(stat: &InodeStat) -> Handle {
    Handle { ino: stat.ino, node: stat.gid }
}

impl Client {
    pub(super) fn handle_reply(&mut self, tid: u64, reply: &MClientReply) -> Result<(), DencError> {
        let is_repeated = |request: &Request| request.unsafe_target.is_some() && !reply.safe;
        if self.requests.get(&tid).is_some_and(is_repeated) {
            return Ok(());
        }
        let Some(mut request) = self.requests.remove(&tid) else { return Ok(()) };
        if request.unsafe_target.is_some() {
            if reply.result < 0 || !reply.trace.is_empty() {
                let call = &request.call;
                let result = reply.result;
                self.violation(format!(
                    "{call:?} had an unsafe reply; the safe one has a trace, or {result}"
                ));
            }

            self.unsafe_tids.retain(|other| *other != tid);
            self.out.push(Output::Safe(request.id));
            return Ok(());
        }

        let trace = reply.decode_trace()?;
        if trace.dentry.is_some() || trace.target.is_some() {
            self.take_snap_trace(&reply.snap_trace, true)?;
        }

        self.take_trace(&request, &trace);
        let id = request.id;
        let target = trace.target.as_ref();
        match (&request.call, target) {
            (Call::Lookup(entry), _) if reply.result == Errno::ENOENT.negated() => {
                self.succeed(id, vec![(entry.key(), 0)]);
            }
            _ if reply.result < 0 => self.refuse(id, Errno::new(-reply.result)),
            (Call::Readdir(_) | Call::ReaddirSnapshot(_), Some(dir)) => {
                self.take_page(request, dir, &denc::from_bytes(&reply.extra)?);
                return Ok(());
            }
            _ => {
                let values = self.finish(&request.call, target, reply)?;
                let snap_id = target.map_or(0, |stat| stat.snap.0);
                self.out.push(Output::Returned(id, Ok(Outcome { values, snap_id })));
            }
        }

        if reply.safe {
            self.out.push(Output::Safe(id));
        } else {
            request.unsafe_target = Some(target.map_or(Ino::NONE, |stat| stat.ino));
            self.unsafe_tids.push(tid);
            self.requests.insert(tid, request);
        }

        Ok(())
    }

    /// Ends a call that has succeeded, and gives what it has read.
    fn finish(
        &mut self,
        call: &Call,
        target: Option<&InodeStat>,
        reply: &MClientReply,
    ) -> Result<Values, DencError> {
        match (call, target) {
            (Call::Lookup(entry), Some(stat)) => return Ok(vec![(entry.key(), stat.gid.into())]),
            (Call::Stat(_, mask), Some(stat)) => return Ok(self.inodes[&stat.ino].values(*mask)),
            (Call::StatSnapshot(_), Some(stat)) => {
                return Ok(Attributes::of(stat).values(stat.gid, Caps::ANY_SHARED));
            }
            (Call::Lssnap(dir), Some(_)) => {
                let mut values: Values =
                    (0..SNAPSHOTS).map(|slot| (Key::Snapshot(dir.node, slot), 0)).collect();
                let listing: Listing = denc::from_bytes(&reply.extra)?;

                // The names of snapshots further up are no numbers.
                for serial in
                    listing.entries.iter().filter_map(|e| std::str::from_utf8(&e.name).ok()?.parse().ok())
                {
                    values[usize::from(snapshot_slot(serial))].1 = serial;
                }

                return Ok(values);
            }
            (Call::Create(_, node), _) => {
                let ino = denc::from_bytes::<Created>(&reply.extra)?.ino;
                self.out.push(Output::Numbered(Handle { ino, node: *node }));
                target.inspect(|stat| self.inode(stat.ino).open = Some(OpenFlags::RDWR));
            }
            (Call::Lock(file), _) => self.lock = Some(file.ino),
            (Call::Unlock(_), _) => self.lock = None,
            (_, None) if reply.op & 0x1000 == 0 => {
                self.violation(format!("the reply to {call:?} has no inode"))
            }
            _ => {}
        }

        Ok(Vec::new())
    }

    fn take_trace(&mut self, request: &Request, trace: &Trace) {
        let is_head = |stat: &&InodeStat| stat.snap == SnapId::HEAD;
        let target = trace.target.as_ref().filter(is_head);
        target.inspect(|stat| self.take_inode(stat));

        let Some(dentry) = trace.dentry.as_ref().filter(|dentry| is_head(&&dentry.dir)) else {
            // The client cannot tell what became of the names.
            for entry in request.call.entries() {
                let dir = self.inode(entry.dir.ino);
                dir.names.remove(&entry.name);
                dir.lose_completeness();
            }

            // A real client has looked a name up before it removes it, and has given up that inode's `Ls`.
            let is_resent = request.message.num_retry > 1;
            if is_resent && matches!(request.call, Call::Unlink(_) | Call::Rmdir(_) | Call::Rename(..)) {
                self.inodes.values_mut().for_each(|inode| inode.is_nlink_unknown = true);
            }
            return;
        };

        self.take_inode(&dentry.dir);
        if let (Call::Rename(from, _), Some(_)) = (&request.call, target) {
            self.inode(from.dir.ino).names.remove(&from.name);
        }

        self.take_name(dentry.dir.ino, &dentry.name, target.map(handle), &dentry.lease, request);
    }

    fn take_name(&mut self, dir: Ino, name: &[u8], target: Option<Handle>, lease: &Lease, request: &Request) {
        let Some(name) = name_index(name) else {
            return self.violation(format!("{dir} has the name {name:?}"));
        };

        let generation = self.generation;
        let dir = self.inode(dir);
        let dentry = dir.names.entry(name).or_default();
        if std::mem::replace(&mut dentry.target, target).is_some_and(|old| Some(old) != target) {
            dentry.lease = None;
        }

        if target.is_none() && lease.duration_ms == 0 {
            return;
        }

        dentry.shared_generation = dir.shared_generation;
        let until = request.first_sent.unwrap_or(0) + u64::from(lease.duration_ms) * MS;
        if lease.mask.intersects(LeaseMask::VALID) && dentry.lease.is_none_or(|old| until > old.until) {
            dentry.lease = Some(NameLease { until, seq: lease.seq, generation });
        }
    }

    fn take_inode(&mut self, stat: &InodeStat) {
        self.out.push(Output::Numbered(handle(stat)));
        let new = || Inode {
            node: stat.gid,
            attributes: Attributes { mode: stat.mode, ..Attributes::default() },
            ..Inode::default()
        };
        self.inodes.entry(stat.ino).or_insert_with(new);

        let own = self.own_bits(&self.inodes[&stat.ino]);
        let inode = self.inode(stat.ino);
        let is_newer = inode.version == 0 || inode.version & !1 < stat.version;
        let is_news = |bits: Caps| is_newer || (stat.cap.caps - own).intersects(bits);
        inode.version = inode.version.max(stat.version);
        if is_news(Caps::AUTH_SHARED) && !own.contains(Caps::AUTH_EXCL) {
            inode.attributes.mode = stat.mode;
        }

        if is_news(Caps::LINK_SHARED) && !own.contains(Caps::LINK_EXCL) {
            (inode.nlink, inode.is_nlink_unknown) = (stat.nlink, false);
        }

        if is_news(Caps::ANY_FILE_RD | Caps::ANY_FILE_WR) {
            inode.layout = stat.layout.clone();
            inode.take_size(stat.size, stat.truncate_seq, stat.truncate_size);
        }

        if is_news(Caps::FILE_SHARED) {
            inode.entries = stat.files + stat.subdirs;
        }

        if inode.attributes.xattr_version == 0 || !own.contains(Caps::XATTR_EXCL) {
            inode.take_xattrs(stat.xattrs.as_ref(), stat.xattr_version);
        }

        if stat.cap.caps.is_empty() {
            return;
        }

        inode.max_size = stat.max_size;
        self.add_cap(stat.ino, stat.cap);

        let inode = self.inode(stat.ino);
        let is_listed = stat.cap.caps.contains(Caps::FILE_SHARED) && !own.contains(Caps::FILE_EXCL);
        if stat.mode.is_dir() && is_listed && inode.entries == 0 {
            inode.is_complete = true;
            inode.names.clear();
        }
    }

    /// Takes a page of a listing, and asks for the next one.
    fn take_page(&mut self, mut request: Request, dir: &InodeStat, page: &Listing) {
        let is_head = dir.snap == SnapId::HEAD;
        let Op::Readdir(mut args) = request.message.op else { unreachable!("a listing's request") };
        if is_head {
            request.losses.get_or_insert(self.inodes[&dir.ino].losses);
        }

        for entry in &page.entries {
            if is_head {
                self.take_inode(&entry.inode);
                self.take_name(dir.ino, &entry.name, Some(handle(&entry.inode)), &entry.lease, &request);
            }

            let name = name_index(&entry.name).unwrap_or(NAMES);
            if request.listed.insert(name, entry.inode.gid.into()).is_some() || name == NAMES {
                self.violation(format!(
                    "{:?} lists {:?} twice, or should not list it",
                    request.call, entry.name
                ));
            }

            request.message.path2 = FilePath::new(Ino::NONE, entry.name.clone());
            args.offset_hash = name_hash(dir.dir_hash, &entry.name);
        }

        let frag = page.dir_stat.frag;
        let is_at_end = page.flags.contains(ListingFlags::FRAG_END);
        if !is_at_end || !frag.is_rightmost() {
            if is_at_end {
                args.offset_hash = args.offset_hash.max(frag.last() + 1);
            }
            args.frag = dir.frag_tree.leaf(args.offset_hash);
            request.message.op = Op::Readdir(args);
            return self.enqueue(request);
        }

        if is_head && request.losses == Some(self.inodes[&dir.ino].losses) {
            self.inode(dir.ino).is_complete = true;
        }

        let value = |name| (Key::Name(dir.gid, name), request.listed.get(&name).copied().unwrap_or(0));
        let outcome = Outcome { values: (0..NAMES).map(value).collect(), snap_id: dir.snap.0 };
        self.out.push(Output::Returned(request.id, Ok(outcome)));
    }
}
