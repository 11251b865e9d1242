//! A client's requests: their messages, the caps that they give up, and sending them again.

use super::call::{Call, CallId, DirEntry, SnapPath};
use super::inode::XATTR;
use super::session::LOCK_OWNER;
use super::state::{Client, Request};
use crate::model::FIRST_MODE;
use fs_types::client::{
    FileLockArgs, FilePath, LockRule, LockType, LookupInoArgs, MClientRequest, Op, OpenArgs, OpenFlags,
    ReaddirArgs, ReaddirFlags, Release, RequestFlags, SetattrArgs, SetattrMask, SetxattrArgs,
};
use fs_types::{Caps, FileType, Ino, Mode};
use std::collections::BTreeMap;

pub fn name_text(name: u8) -> String {
    format!("n{name}")
}

pub fn name_index(text: &[u8]) -> Option<u8> {
    std::str::from_utf8(text).ok()?.strip_prefix('n')?.parse().ok()
}

fn entry_path(entry: DirEntry) -> FilePath {
    FilePath::new(entry.dir.ino, name_text(entry.name))
}

fn snapshot_path(path: &SnapPath) -> FilePath {
    let names = path.names.iter().fold(String::new(), |text, name| text + "/" + &name_text(*name));
    FilePath::new(path.dir.ino, format!("/{}{names}", path.serial))
}

impl Client {
    fn message(&self, call: &Call) -> MClientRequest {
        let ino = call.handles()[0].ino;
        let mut m = MClientRequest { path: FilePath::new(ino, ""), ..MClientRequest::default() };
        let text = |text: &'static str| FilePath::new(Ino::NONE, text);
        let max_entries = self.page_size;
        let flags = ReaddirFlags::REPLY_BITFLAGS;
        let page = ReaddirArgs { max_entries, flags, ..ReaddirArgs::default() };

        let lock = |kind, wait| FileLockArgs {
            rule: LockRule::Flock,
            kind,
            owner: LOCK_OWNER,
            wait,
            ..Default::default()
        };

        match call {
            Call::Lookup(entry) => m.path = entry_path(*entry),
            Call::Mksnap(_, serial) | Call::Rmsnap(_, serial) => m.path.path = format!("/{serial}").into(),
            Call::StatSnapshot(path) | Call::ReaddirSnapshot(path) => m.path = snapshot_path(path),
            _ => {}
        }

        if let Some(entry) = call.entries().pop() {
            (m.path, m.flags) = (entry_path(entry), RequestFlags::WANT_DENTRY);
        }

        m.op = match *call {
            Call::Lookup(_) => Op::Lookup(Caps::NONE),
            Call::Stat(_, mask) => Op::Getattr(mask),
            Call::Find(_) => Op::LookupIno(LookupInoArgs::default()),
            Call::Readdir(_) | Call::ReaddirSnapshot(_) => Op::Readdir(page),
            Call::Create(_, node) => {
                m.caller_gid = node;
                let flags = OpenFlags::RDWR | OpenFlags::CREAT | OpenFlags::EXCL;
                Op::Create(OpenArgs {
                    flags,
                    mode: Mode::new(FileType::File, FIRST_MODE),
                    pool: -1,
                    ..OpenArgs::default()
                })
            }
            Call::Mkdir(_, node) => {
                m.caller_gid = node;
                Op::Mkdir(Mode::new(FileType::Dir, FIRST_MODE))
            }
            Call::Link(target, _) => {
                m.path2 = FilePath::new(target.ino, "");
                Op::Link
            }
            Call::Unlink(_) => Op::Unlink,
            Call::Rmdir(_) => Op::Rmdir,
            Call::Rename(from, _) => {
                m.path2 = entry_path(from);
                Op::Rename
            }
            Call::Chmod(_, mode) => Op::Setattr(SetattrArgs {
                mode: Mode(mode as u32),
                mask: SetattrMask::MODE,
                ..Default::default()
            }),
            Call::Truncate(_, size) => {
                let old_size = self.inodes[&ino].attributes.size;
                Op::Setattr(SetattrArgs { size, old_size, mask: SetattrMask::SIZE, ..SetattrArgs::default() })
            }
            Call::SetXattr(_, value) => {
                (m.path2, m.data) = (text(XATTR), value.to_le_bytes().to_vec().into());
                Op::Setxattr(SetxattrArgs::default())
            }
            Call::SetLayout(_, ref layout) => Op::SetDirLayout(layout.clone()),
            Call::Open(_, flags) => Op::Open(OpenArgs { flags, pool: -1, ..OpenArgs::default() }),
            Call::Lock(_) => Op::SetFileLock(lock(LockType::Exclusive, true)),
            Call::Unlock(_) => Op::SetFileLock(lock(LockType::Unlock, false)),
            Call::Mksnap(..) => Op::Mksnap,
            Call::Rmsnap(..) => Op::Rmsnap,
            Call::Lssnap(_) => Op::Lssnap(ReaddirArgs { max_entries: 0, ..page }),
            Call::StatSnapshot(ref path) if path.names.is_empty() => Op::LookupSnap(Caps::ANY_SHARED),
            Call::StatSnapshot(_) => Op::Lookup(Caps::ANY_SHARED),
            Call::Write(..) => unreachable!("a write needs caps, and no request"),
        };
        m
    }

    pub(super) fn request(&mut self, id: CallId, call: Call) {
        let message = self.message(&call);
        let listed = BTreeMap::new();
        self.enqueue(Request {
            id,
            call,
            message,
            first_sent: None,
            unsafe_target: None,
            listed,
            losses: None,
        });
    }

    pub(super) fn enqueue(&mut self, mut request: Request) {
        self.last_tid += 1;
        // A lock may wait for ever.
        let mut older = self.requests.iter().filter(|(_, r)| !matches!(r.message.op, Op::SetFileLock(_)));
        request.message.oldest_client_tid = older.next().map_or(self.last_tid, |(tid, _)| *tid);
        (request.message.stamp, request.message.num_retry) = (self.clock.read(self.now), 0);
        self.requests.insert(self.last_tid, Request { first_sent: None, ..request });
    }

    pub(super) fn send_new_requests(&mut self) {
        let new = self.requests.iter().filter(|(_, request)| request.first_sent.is_none());
        for tid in new.map(|(tid, _)| *tid).collect::<Vec<_>>() {
            let releases = self.releases_for(&self.requests[&tid].call.clone());
            self.send_request(tid, releases);
        }
    }

    /// To a new MDS: first those with an unsafe reply, then those without any.
    pub(super) fn resend_requests(&mut self) {
        for tid in self.unsafe_tids.clone() {
            self.send_request(tid, Vec::new());
        }

        let unanswered =
            self.requests.iter().filter(|(_, r)| r.first_sent.is_some() && r.unsafe_target.is_none());
        for (tid, call) in unanswered.map(|(tid, r)| (*tid, r.call.clone())).collect::<Vec<_>>() {
            // The reconnect that follows says what is left.
            self.releases_for(&call);
            self.send_request(tid, Vec::new());
        }
    }

    fn send_request(&mut self, tid: u64, releases: Vec<Release>) {
        let Some(request) = self.requests.get_mut(&tid) else { return };
        request.first_sent.get_or_insert(self.now);

        let mut message = MClientRequest { releases, ..request.message.clone() };
        request.message.num_retry += 1;
        if let Some(target) = request.unsafe_target {
            message.flags |= RequestFlags::REPLAY;
            message.ino = target;
        }

        self.send(tid, &message);
    }

    /// Gives up the caps and leases that the MDS would revoke for this call.
    fn releases_for(&mut self, call: &Call) -> Vec<Release> {
        let mut releases = Vec::new();
        for entry in call.entries() {
            let Some(mut release) = self.release(entry.dir.ino, Caps::FILE_SHARED, Caps::FILE_EXCL) else {
                continue;
            };

            let dentry = self.inode(entry.dir.ino).names.get_mut(&entry.name);
            let (target, lease) =
                dentry.map(|dentry| (dentry.target, dentry.lease.take())).unwrap_or_default();
            if let Some(lease) = lease {
                (release.name, release.name_seq) = (name_text(entry.name).into(), lease.seq);
            }

            releases.push(release);
            if matches!(call, Call::Unlink(_) | Call::Rename(..)) {
                releases.extend(target.and_then(|target| self.release(target.ino, Caps::LINK, Caps::NONE)));
            }
        }

        let bits = match call {
            Call::Chmod(..) => Caps::AUTH_SHARED,
            Call::Truncate(..) => Caps::FILE_SHARED | Caps::FILE_RD | Caps::FILE_WR,
            Call::SetXattr(..) if self.is_like_linux => Caps::XATTR_SHARED,
            Call::Link(..) if self.is_like_linux => Caps::LINK,
            _ => return releases,
        };
        releases.extend(self.release(call.handles()[0].ino, bits, Caps::NONE));
        releases
    }
}
