//! Requests by path, as a shell would make them, for the tests of the handlers.

use crate::lab::{Lab, X, create, open_args, request, target};
use bytes::Bytes;
use fs_types::client::*;
use fs_types::{Caps, Ino, Mode};
use types::{Errno, SnapId};

/// What a request answers.
pub type Outcome = Result<MClientReply, Errno>;

/// A request about the last name of a path from the root. As clients do, it begins at the directory of
/// `.snap`.
pub fn at(lab: &mut Lab, op: Op, path: &str) -> MClientRequest {
    let (dir, name) = match path.split_once(".snap/") {
        Some((dir, rest)) => (dir.trim_end_matches('/'), format!("/{rest}")),
        None => path.rsplit_once('/').map_or(("", path.to_owned()), |(dir, name)| (dir, name.to_owned())),
    };
    request(op, lab.ino(dir), &name)
}

pub fn set_xattr(ino: Ino, name: &str, value: &str, flags: XattrFlags) -> MClientRequest {
    let op = Op::Setxattr(SetxattrArgs { flags, ..SetxattrArgs::default() });
    MClientRequest { data: value.to_owned().into(), ..with_path2(request(op, ino, ""), Ino::NONE, name) }
}

pub fn with_path2(request: MClientRequest, ino: Ino, path: &str) -> MClientRequest {
    MClientRequest { path2: FilePath::new(ino, path.to_owned()), ..request }
}

pub fn listing(reply: &MClientReply) -> Listing {
    denc::from_bytes(&reply.extra).unwrap()
}

pub fn text(bytes: &Bytes) -> String {
    String::from_utf8(bytes.to_vec()).unwrap()
}

/// The snapshots with which a client writes in the first realm of a trace, oldest first.
pub fn write_context(trace: &[RealmInfo]) -> Vec<SnapId> {
    let Some((realm, above)) = trace.split_first() else { return Vec::new() };
    assert_eq!(realm.parent, above.first().map_or(Ino::NONE, |parent| parent.ino));

    let mut snaps = write_context(above);
    snaps.retain(|id| *id >= realm.parent_since);
    snaps.extend(realm.snaps.iter().chain(&realm.prior_parent_snaps));
    snaps.sort();
    snaps
}

impl Lab {
    pub fn try_as(&mut self, client: u64, request: &MClientRequest) -> Outcome {
        let reply = self.call(client, request);
        if reply.result == 0 { Ok(reply) } else { Err(Errno::new(-reply.result)) }
    }

    pub fn run(&mut self, op: Op, path: &str) -> Outcome {
        let request = at(self, op, path);
        self.try_as(X, &request)
    }

    pub fn stat(&mut self, path: &str) -> Result<InodeStat, Errno> {
        let request = match path.contains(".snap/") {
            true => at(self, Op::Getattr(Caps::ANY_SHARED), path),
            false => request(Op::Getattr(Caps::ANY_SHARED | Caps::FILE_WREXTEND), Ino::ROOT, path),
        };
        self.try_as(X, &request).map(|reply| target(&reply))
    }

    pub fn ino(&mut self, path: &str) -> Ino {
        self.stat(path).unwrap().ino
    }

    pub fn mkdirs(&mut self, paths: &[&str]) {
        paths.iter().for_each(|path| drop(self.run(Op::Mkdir(Mode(0o755)), path).unwrap()));
    }

    /// Makes a file with so many bytes, and closes it.
    pub fn file(&mut self, path: &str, size: usize) -> Ino {
        let request = at(self, create(Ino::ROOT, "").op, path);
        let ino = target(&self.call(X, &request)).ino;
        if size > 0 {
            self.write_data(ino, size);
            let flush = self.flush(X, ino, size as u64);
            let tid = ino.0;
            self.send(X, &MClientCaps { truncate_seq: 1, ..flush }, tid);
        }

        self.close(X, ino);
        ino
    }

    /// link or rename.
    pub fn two(&mut self, op: Op, from: &str, to: &str) -> Outcome {
        let path2 = at(self, Op::Link, from).path;
        let request = MClientRequest { path2, ..at(self, op, to) };
        self.try_as(X, &request)
    }

    pub fn setattr(&mut self, path: &str, args: SetattrArgs) -> Outcome {
        self.run(Op::Setattr(args), path)
    }

    pub fn chmod(&mut self, path: &str, mode: u32) {
        self.setattr(path, SetattrArgs { mask: SetattrMask::MODE, mode: Mode(mode), ..Default::default() })
            .unwrap();
    }

    pub fn try_open(&mut self, path: &str, flags: OpenFlags) -> Outcome {
        self.run(Op::Open(open_args(flags)), path)
    }

    pub fn setxattr(&mut self, path: &str, name: &str, value: &str) -> Outcome {
        let request = set_xattr(self.ino(path), name, value, XattrFlags::NONE);
        self.try_as(X, &request)
    }

    /// The names in a small directory, sorted.
    pub fn ls(&mut self, path: &str) -> Vec<String> {
        let reply = match path.strip_suffix(".snap") {
            Some(dir) => {
                let dir = self.ino(dir.trim_end_matches('/'));
                self.try_as(X, &request(Op::Lssnap(ReaddirArgs::default()), dir, ""))
            }
            None => self.run(Op::Readdir(ReaddirArgs::default()), path),
        };
        let listing = listing(&reply.unwrap());
        assert!(listing.flags.contains(ListingFlags::FRAG_END | ListingFlags::FRAG_COMPLETE));

        let mut names: Vec<String> = listing.entries.iter().map(|entry| text(&entry.name)).collect();
        names.sort();
        names
    }

    /// `X` drops all its caps, and background work has its time.
    pub fn drop_caps(&mut self) {
        for ino in self.client(X).caps.keys().copied().collect::<Vec<_>>() {
            self.release(X, ino);
        }
        self.wait(3);
    }

    /// A new daemon with an empty cache.
    pub fn restart(&mut self) {
        self.drop_caps();
        self.fail_over();
        self.clients
            .keys()
            .copied()
            .collect::<Vec<_>>()
            .into_iter()
            .for_each(|client| self.come_back(client));
        self.wait(1);
    }

    pub fn has_data(&self, ino: Ino) -> bool {
        self.rados.object(crate::lab::DATA_POOL, &ino.object(0)).is_some()
    }

    pub fn strays(&self) -> u64 {
        self.rank.store().stats().strays
    }
}
