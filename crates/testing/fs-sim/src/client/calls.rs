//! The beginning of a call: from the cache where caps and leases allow it, else by a request.

use super::call::{Call, CallId, Handle, Output};
use super::inode::{Inode, XATTR};
use super::state::Client;
use crate::model::{Key, NAMES, Values};
use bytes::Bytes;
use fs_types::Caps;
use messages::{Extent, OsdOp};
use types::Errno;

impl Client {
    pub fn call(&mut self, id: CallId, call: Call) {
        self.begin(id, call);
        self.advance();
    }

    fn read_cache(&self, call: &Call) -> Option<Values> {
        let inode = self.inodes.get(&call.handles()[0].ino)?;
        let name = |name| Some((Key::Name(inode.node, name), self.cached_name(inode, name)?));
        match *call {
            Call::Lookup(entry) => Some(vec![name(entry.name)?]),
            Call::Readdir(_) => (0..NAMES).map(name).collect(),
            Call::Stat(_, mask) => self.issued(inode).contains(mask).then(|| inode.values(mask)),
            _ => None,
        }
    }

    pub(super) fn begin(&mut self, id: CallId, call: Call) {
        if let Some(values) = self.read_cache(&call) {
            return self.succeed(id, values);
        }

        let [handle, _] = call.handles();
        let Some(inode) = self.inodes.get(&handle.ino) else { return self.request(id, call) };
        let issued = self.issued(inode);
        let size = inode.attributes.size;
        let as_linux = issued.when(self.is_like_linux);
        match call {
            // With expired caps, a request would race the client's own dirty attributes.
            Call::Chmod(..) | Call::SetXattr(..) | Call::Truncate(..) if self.now >= self.caps_until => {
                self.waiting.push((id, call));
            }
            Call::Chmod(_, mode) if issued.contains(Caps::AUTH_EXCL) => {
                self.buffer(id, handle, Caps::AUTH_EXCL, |inode| {
                    inode.attributes.mode = inode.attributes.mode.with_permissions(mode as u32);
                });
            }
            Call::SetXattr(_, value)
                if as_linux.contains(Caps::XATTR_EXCL) && inode.attributes.xattr_version > 0 =>
            {
                self.buffer(id, handle, Caps::XATTR_EXCL, |inode| {
                    inode.attributes.xattrs.set(XATTR.as_bytes(), &value.to_le_bytes());
                    inode.attributes.xattr_version += 1;
                });
            }
            Call::Truncate(_, new_size) if as_linux.contains(Caps::FILE_EXCL) && new_size > size => {
                self.buffer(id, handle, Caps::FILE_EXCL, |inode| inode.attributes.size = new_size);
            }
            Call::Write(_, end) => self.write(id, handle, end),
            Call::Open(_, flags) => {
                let inode = self.inode(handle.ino);
                // A second open adds to the first.
                inode.open = Some(inode.open.filter(|old| old.writes()).unwrap_or(flags));
                if issued.contains(flags.wanted()) {
                    self.check_cap(handle.ino, true);
                    self.succeed(id, Vec::new());
                } else {
                    self.request(id, call);
                }
            }
            _ => self.request(id, call),
        }
    }

    fn buffer(&mut self, id: CallId, handle: Handle, bit: Caps, change: impl FnOnce(&mut Inode)) {
        let later = self.now + self.cap_delay;
        let inode = self.inode(handle.ino);
        change(inode);
        inode.dirty |= bit;
        inode.dirty_calls.push(id);
        inode.check_at.get_or_insert(later);
        self.out.push(Output::Buffered(id));
        self.succeed(id, Vec::new());
    }

    /// Writes the file's new last byte. It reaches the OSD at once, also if the client then acts as if it
    /// were buffered.
    fn write(&mut self, id: CallId, handle: Handle, end: u64) {
        let issued = self.issued(&self.inodes[&handle.ino]);
        let inode = self.inode(handle.ino);
        let Some(cap) = inode.cap else { return self.refuse(id, Errno::ESTALE) };
        if issued.contains(Caps::FILE_WR) && end > inode.max_size {
            inode.wanted_max_size = inode.wanted_max_size.max(end);
        }

        let is_flushing =
            (cap.implemented - cap.issued).contains(Caps::FILE_BUFFER) || !inode.unsent_snaps.is_empty();
        if !issued.contains(Caps::FILE_WR) || end > inode.max_size || is_flushing {
            if inode.wanted_max_size > inode.max_size.max(inode.requested_max_size)
                || !cap.wanted.contains(Caps::FILE_WR)
            {
                self.check_cap(handle.ino, false);
            }
            return self.waiting.push((id, Call::Write(handle, end)));
        }

        let at = inode.layout.locate(end - 1);
        let truncate_seq = inode.truncate_seq;
        let truncate_size = match inode.truncate_size {
            u64::MAX => u64::MAX,
            size => inode.layout.object_len(at.object, size),
        };
        let mut write = OsdOp::write(at.offset, Bytes::from_static(b"x"));
        write.set_extent(Extent { offset: at.offset, length: 1, truncate_size, truncate_seq });

        let realm = inode.realm;
        self.out.push(Output::Data(id, handle.ino.object(at.object), self.realms.context(realm), write));
        self.buffer(id, handle, Caps::FILE_WR, |inode| {
            inode.attributes.size = inode.attributes.size.max(end);
            inode.has_buffers |= issued.contains(Caps::FILE_BUFFER | Caps::FILE_CACHE);
        });
    }
}
