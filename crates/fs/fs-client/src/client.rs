//! [`Client`]: operations on the namespace, as root.

use crate::session::{Call, Reply};
use bytes::Bytes;
use fs_types::client::{
    FilePath, InodeStat, ListingFlags, MClientRequest, MknodArgs, Op, ReaddirArgs, ReaddirFlags, SetattrArgs,
    SetxattrArgs,
};
use fs_types::{Caps, Frag, Ino, Mode, Xattrs};
use messages::{MCommand, MCommandReply};
use rados_core::{Host, Rados};
use types::{Errno, SnapId};

/// Names in one page of a listing.
const PAGE_ENTRIES: u32 = 256;
/// How often a request is tried again after the MDS had dropped its inode from the cache.
const STALE_RETRIES: u32 = 3;
const NAME_MAX: usize = 255;

/// The way to one file system.
pub trait Mount: 'static {
    /// The way to its objects.
    type Rados: Host;

    /// The RADOS client.
    fn rados(&self) -> &Self::Rados;

    /// Hands a call to the [`crate::Session`], and waits for its end.
    fn call(&self, call: Call) -> impl Future<Output = Result<Reply, Errno>>;
}

/// An inode in the head or in a snapshot, with its attributes when it was found.
#[derive(Clone, Debug)]
pub struct Node {
    /// Those attributes. Another client may have newer ones: [`Client::stat`] asks it.
    pub stat: InodeStat,
    /// What requests call it. In a snapshot that is the path from the snapshot's directory.
    pub(crate) path: FilePath,
}

impl Node {
    fn new(stat: InodeStat, found_at: FilePath) -> Node {
        let path = if stat.snap == SnapId::HEAD { FilePath::new(stat.ino, "") } else { found_at };
        Node { stat, path }
    }

    /// True for a directory.
    pub fn is_dir(&self) -> bool {
        self.stat.mode.is_dir()
    }

    fn child(&self, name: &[u8]) -> Result<FilePath, Errno> {
        self.below(if self.path.path.is_empty() { b"" } else { b"/" }, name)
    }

    fn snapshot(&self, name: &[u8]) -> Result<FilePath, Errno> {
        self.below(b"/", name)
    }

    fn below(&self, separator: &[u8], name: &[u8]) -> Result<FilePath, Errno> {
        check_name(name)?;
        Ok(FilePath::new(self.path.ino, [&self.path.path[..], separator, name].concat()))
    }
}

fn check_name(name: &[u8]) -> Result<(), Errno> {
    match name {
        b"" | b"." | b".." => Err(Errno::EINVAL),
        _ if name.contains(&b'/') || name.contains(&0) => Err(Errno::EINVAL),
        _ if name.len() > NAME_MAX => Err(Errno::ENAMETOOLONG),
        _ => Ok(()),
    }
}

/// A position in a listing. The default is its start.
#[derive(Clone, Debug, Default)]
pub struct Cursor {
    frag: Frag,
    /// The last name that was listed of this fragment.
    after: Bytes,
    is_end: bool,
}

impl Cursor {
    /// True when nothing follows. An empty page does not mean that.
    pub fn is_end(&self) -> bool {
        self.is_end
    }
}

/// A client of one file system.
pub struct Client<M>(pub M);

pub(crate) fn request(op: Op, path: FilePath) -> MClientRequest {
    MClientRequest { op, path, ..MClientRequest::default() }
}

impl<M: Mount> Client<M> {
    pub(crate) async fn send(&self, request: MClientRequest) -> Result<Reply, Errno> {
        let call = |request| self.0.call(Call::Request(Box::new(request)));
        let request = MClientRequest { stamp: self.0.rados().now(), ..request };
        for _ in 0..STALE_RETRIES {
            match call(request.clone()).await {
                Err(Errno::ESTALE) => {}
                result => return result,
            }

            // No cap of ours pins an inode in the cache of the MDS.
            for ino in [request.path.ino, request.path2.ino].into_iter().filter(|ino| *ino != Ino::NONE) {
                let found =
                    call(self::request(Op::LookupIno(Default::default()), FilePath::new(ino, ""))).await;
                found.map_err(|e| if e == Errno::ESTALE { Errno::ENOENT } else { e })?;
            }
        }

        Err(Errno::ESTALE)
    }

    pub(crate) async fn find(&self, op: Op, path: FilePath) -> Result<Node, Errno> {
        let reply = self.send(request(op, path.clone())).await?;
        Ok(Node::new(reply.target.ok_or(Errno::EIO)?, path))
    }

    /// The inode at an absolute path. It waits for no other client.
    pub async fn resolve(&self, path: &str) -> Result<Node, Errno> {
        let path = path.strip_prefix('/').ok_or(Errno::EINVAL)?;
        path.split_terminator('/').try_for_each(|name| check_name(name.as_bytes()))?;
        self.find(Op::Getattr(Caps::PIN), FilePath::new(Ino::ROOT, path.to_owned())).await
    }

    /// The inode with this name. The attributes that `fresh` names are the newest of any client.
    pub async fn lookup(&self, dir: &Node, name: &[u8], fresh: Caps) -> Result<Node, Errno> {
        self.find(Op::Lookup(fresh), dir.child(name)?).await
    }

    /// The same inode with the newest of all its attributes, and with its xattrs.
    pub async fn stat(&self, node: &Node) -> Result<Node, Errno> {
        self.find(Op::Getattr(Caps::ANY_SHARED | Caps::FILE_WREXTEND), node.path.clone()).await
    }

    /// The next names of a directory.
    pub async fn list_page(&self, dir: &Node, cursor: &mut Cursor) -> Result<Vec<(Bytes, Node)>, Errno> {
        let page = self.page(Op::Readdir, dir, cursor).await?;
        page.map(|(name, stat)| Ok((name.clone(), Node::new(stat, dir.child(&name)?)))).collect()
    }

    /// All names of a directory.
    pub async fn list(&self, dir: &Node) -> Result<Vec<(Bytes, Node)>, Errno> {
        let mut all = Vec::new();
        let mut cursor = Cursor::default();
        while !cursor.is_end {
            all.extend(self.list_page(dir, &mut cursor).await?);
        }
        Ok(all)
    }

    /// The names in a directory's `.snap`. Those of snapshots further up begin with an underscore.
    pub async fn list_snapshots(&self, dir: &Node) -> Result<Vec<Bytes>, Errno> {
        let mut all = Vec::new();
        let mut cursor = Cursor::default();
        while !cursor.is_end {
            all.extend(self.page(Op::Lssnap, dir, &mut cursor).await?.map(|(name, _)| name));
        }
        Ok(all)
    }

    async fn page(
        &self,
        op: fn(ReaddirArgs) -> Op,
        dir: &Node,
        cursor: &mut Cursor,
    ) -> Result<impl Iterator<Item = (Bytes, InodeStat)> + use<M>, Errno> {
        let op = op(ReaddirArgs {
            frag: cursor.frag,
            max_entries: PAGE_ENTRIES,
            flags: ReaddirFlags::REPLY_BITFLAGS,
            offset_hash: cursor.frag.first(),
            ..ReaddirArgs::default()
        });

        let path2 = FilePath::new(Ino::NONE, cursor.after.clone());
        let listing = self.send(MClientRequest { path2, ..request(op, dir.path.clone()) }).await?.listing;

        // The directory may have been split or merged meanwhile.
        let frag = listing.dir_stat.frag;
        *cursor = match (listing.flags.contains(ListingFlags::FRAG_END), listing.entries.last()) {
            (true, _) if frag.is_rightmost() => Cursor { is_end: true, ..Cursor::default() },
            (true, _) => Cursor { frag: Frag::new(frag.last() + 1, frag.bits()), ..Cursor::default() },
            (false, Some(last)) => Cursor { frag, after: last.name.clone(), is_end: false },
            (false, None) => return Err(Errno::EIO),
        };
        Ok(listing.entries.into_iter().map(|entry| (entry.name, entry.inode)))
    }

    /// Makes an inode of any type but a symbolic link. `rdev` is a device's number.
    pub async fn make(
        &self,
        dir: &Node,
        name: &[u8],
        mode: Mode,
        rdev: u32,
        xattrs: &Xattrs,
    ) -> Result<Node, Errno> {
        let op = if mode.is_dir() { Op::Mkdir(mode) } else { Op::Mknod(MknodArgs { mode, rdev }) };
        self.create(request(op, dir.child(name)?), xattrs).await
    }

    /// Makes a symbolic link.
    pub async fn symlink(
        &self,
        dir: &Node,
        name: &[u8],
        target: Bytes,
        xattrs: &Xattrs,
    ) -> Result<Node, Errno> {
        let path2 = FilePath::new(Ino::NONE, target);
        self.create(MClientRequest { path2, ..request(Op::Symlink, dir.child(name)?) }, xattrs).await
    }

    async fn create(&self, mut request: MClientRequest, xattrs: &Xattrs) -> Result<Node, Errno> {
        if !xattrs.is_empty() {
            request.data = Bytes::copy_from_slice(xattrs.as_bytes());
        }

        let path = request.path.clone();
        match self.send(request).await?.target {
            Some(stat) => Ok(Node::new(stat, path)),
            None => self.find(Op::Lookup(Caps::PIN), path).await,
        }
    }

    /// Gives an inode another name.
    pub async fn link(&self, node: &Node, dir: &Node, name: &[u8]) -> Result<(), Errno> {
        let path2 = node.path.clone();
        self.send(MClientRequest { path2, ..request(Op::Link, dir.child(name)?) }).await.map(drop)
    }

    /// Removes a name that is no directory's.
    pub async fn unlink(&self, dir: &Node, name: &[u8]) -> Result<(), Errno> {
        self.send(request(Op::Unlink, dir.child(name)?)).await.map(drop)
    }

    /// Removes an empty directory.
    pub async fn rmdir(&self, dir: &Node, name: &[u8]) -> Result<(), Errno> {
        self.send(request(Op::Rmdir, dir.child(name)?)).await.map(drop)
    }

    /// Moves a name. Each side is a directory and a name in it.
    pub async fn rename(&self, from: (&Node, &[u8]), to: (&Node, &[u8])) -> Result<(), Errno> {
        let path2 = from.0.child(from.1)?;
        self.send(MClientRequest { path2, ..request(Op::Rename, to.0.child(to.1)?) }).await.map(drop)
    }

    /// Changes attributes.
    pub async fn setattr(&self, node: &Node, args: SetattrArgs) -> Result<(), Errno> {
        self.send(request(Op::Setattr(args), node.path.clone())).await.map(drop)
    }

    /// Sets an xattr, also a virtual one.
    pub async fn setxattr(&self, node: &Node, name: &'static str, value: String) -> Result<(), Errno> {
        self.setxattr_bytes(node, name.into(), value.into()).await
    }

    /// The same for any name and value.
    pub async fn setxattr_bytes(&self, node: &Node, name: Bytes, data: Bytes) -> Result<(), Errno> {
        let op =
            Op::Setxattr(SetxattrArgs { osdmap_epoch: self.0.rados().map().epoch, ..Default::default() });
        let path2 = FilePath::new(Ino::NONE, name);
        self.send(MClientRequest { path2, data, ..request(op, node.path.clone()) }).await.map(drop)
    }

    /// Reads a virtual xattr that an inode's attributes do not show.
    pub async fn getvxattr(&self, node: &Node, name: &'static str) -> Result<Bytes, Errno> {
        let path2 = FilePath::new(Ino::NONE, name);
        let reply = self.send(MClientRequest { path2, ..request(Op::Getvxattr, node.path.clone()) }).await?;
        Ok(reply.vxattr)
    }

    /// A directory as one of its snapshots has it.
    pub async fn snapshot(&self, dir: &Node, name: &[u8]) -> Result<Node, Errno> {
        self.find(Op::LookupSnap(Caps::ANY_SHARED), dir.snapshot(name)?).await
    }

    /// Takes a snapshot.
    pub async fn make_snapshot(&self, dir: &Node, name: &[u8]) -> Result<(), Errno> {
        self.send(request(Op::Mksnap, dir.snapshot(name)?)).await.map(drop)
    }

    pub async fn remove_snapshot(&self, dir: &Node, name: &[u8]) -> Result<(), Errno> {
        self.send(request(Op::Rmsnap, dir.snapshot(name)?)).await.map(drop)
    }

    /// Gives the MDS a command, as JSON.
    pub async fn tell(&self, command: String) -> Result<(), Errno> {
        self.0.call(Call::Command(self.command(command))).await.map(drop)
    }

    /// The same as a [`Call::CommandOnce`], with the whole answer.
    pub async fn tell_once(&self, command: String) -> Result<MCommandReply, Errno> {
        self.0.call(Call::CommandOnce(self.command(command))).await?.command.ok_or(Errno::EIO)
    }

    fn command(&self, json: String) -> MCommand {
        MCommand { fsid: self.0.rados().map().fsid, cmd: vec![json], data: Bytes::new() }
    }
}
