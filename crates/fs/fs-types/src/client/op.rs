//! [`Op`]: what a request asks for, with the arguments of its head (`ceph_mds_request_args`).

use super::filelock::FileLockArgs;
use crate::caps::Caps;
use crate::frag::Frag;
use crate::ids::Ino;
use crate::layout::Layout;
use crate::macros::{flags, record};
use crate::mode::Mode;
use denc::{Decoder, DencError, Encoder};
use types::{Epoch, SnapId, Utime};

flags! {
    /// The attributes that a setattr changes.
    #[derive(Debug)]
    SetattrMask(u32) {
        /// The permissions.
        MODE = 1,
        /// The owner.
        UID = 1 << 1,
        /// The group.
        GID = 1 << 2,
        /// The mtime.
        MTIME = 1 << 3,
        /// The atime.
        ATIME = 1 << 4,
        /// The size.
        SIZE = 1 << 5,
        /// Only the ctime.
        CTIME = 1 << 6,
        /// The mtime is the present, so write permission is enough.
        MTIME_NOW = 1 << 7,
        /// The atime is the present.
        ATIME_NOW = 1 << 8,
        /// The birth time.
        BTIME = 1 << 9,
        /// Clear the set-user-id and set-group-id bits of an executable file.
        KILL_SGUID = 1 << 10,
        /// Clear the set-user-id bit.
        KILL_SUID = 1 << 13,
        /// Clear the set-group-id bit.
        KILL_SGID = 1 << 14,
    }
}

flags! {
    /// Flags of an open. They have the same numbers on every platform.
    #[derive(Debug)]
    OpenFlags(u32) {
        /// For writing only.
        WRONLY = 1,
        /// For reading and writing.
        RDWR = 2,
        /// Create the file.
        CREAT = 0o100,
        /// Fail if it exists.
        EXCL = 0o200,
        /// Empty it.
        TRUNC = 0o1000,
        /// With lazy I/O.
        LAZY = 0o20000,
        /// It must be a directory.
        DIRECTORY = 0o200000,
        /// It must not be a symbolic link.
        NOFOLLOW = 0o400000,
    }
}

impl OpenFlags {
    /// True when the file is opened for reading. A directory is only pinned.
    pub fn reads(self) -> bool {
        !self.contains(Self::DIRECTORY) && self & (Self::WRONLY | Self::RDWR) != Self::WRONLY
    }

    /// True when the file is opened for writing.
    pub fn writes(self) -> bool {
        !self.contains(Self::DIRECTORY) && self.intersects(Self::WRONLY | Self::RDWR)
    }

    /// The caps that a client wants while it has a file open like this.
    pub fn wanted(self) -> Caps {
        let to_write = Caps::ANY_FILE_WR | Caps::AUTH | Caps::XATTR;
        Caps::PIN
            | Caps::ANY_FILE_RD.when(self.reads())
            | to_write.when(self.writes())
            | Caps::FILE_LAZYIO.when(self.contains(Self::LAZY) && !self.contains(Self::DIRECTORY))
    }
}

flags! {
    /// Flags of a setxattr.
    #[derive(Debug)]
    XattrFlags(u32) {
        /// Fail if it exists.
        CREATE = 1,
        /// Fail unless it exists.
        REPLACE = 2,
        /// Remove it.
        REMOVE = 1 << 31,
    }
}

flags! {
    /// Flags of a readdir.
    #[derive(Debug)]
    ReaddirFlags(u16) {
        /// The client understands the flags of hash order in the reply.
        REPLY_BITFLAGS = 1,
    }
}

record! {
    /// The arguments of setattr.
    #[derive(Copy)]
    SetattrArgs {
        /// The new permissions.
        mode: Mode,
        /// The new owner.
        uid: u32,
        /// The new group.
        gid: u32,
        /// The new mtime.
        mtime: Utime,
        /// The new atime.
        atime: Utime,
        /// The new size.
        size: u64,
        /// The size that the client knows: it may have written beyond the one that the MDS knows.
        old_size: u64,
        /// Which of these count.
        mask: SetattrMask,
        /// The new birth time.
        btime: Utime,
    }

    /// The arguments of readdir and lssnap. `path2` has the name after which to go on.
    #[derive(Copy)]
    ReaddirArgs {
        /// The fragment, as the client believes it to be.
        frag: Frag,
        /// The most names; 0 for no limit.
        max_entries: u32,
        /// The most bytes; 0 for the default.
        max_bytes: u32,
        /// What the client understands.
        flags: ReaddirFlags,
        /// Without a name: the hash at which to begin.
        offset_hash: u32,
    }

    /// The arguments of readdir_snapdiff.
    #[derive(Copy)]
    SnapdiffArgs {
        listing: ReaddirArgs,
        /// The snapshot with which that of `path` is compared.
        other: SnapId,
    }

    /// The arguments of mknod.
    #[derive(Copy)]
    MknodArgs {
        /// Type and permissions.
        mode: Mode,
        /// A device's number.
        rdev: u32,
    }

    /// The arguments of open and create.
    #[derive(Copy)]
    OpenArgs {
        /// How to open.
        flags: OpenFlags,
        /// A new file's permissions.
        mode: Mode,
        /// For a new file's layout; 0 to inherit it.
        stripe_unit: u32,
        /// Likewise.
        stripe_count: u32,
        /// Likewise.
        object_size: u32,
        /// Likewise; negative to inherit it. Linux sends 0 for that.
        pool: i32,
        /// The attributes that must be fresh in the reply.
        mask: Caps,
        /// For a truncation: as in [`SetattrArgs`].
        old_size: u64,
    }

    /// The arguments of setxattr. `path2` has the name, and the message's data the value.
    #[derive(Copy)]
    SetxattrArgs {
        /// Its conditions.
        flags: XattrFlags,
        /// The client's OSD map: a pool that a layout names is in that one.
        osdmap_epoch: Epoch,
    }

    /// The arguments of the lookups by number.
    #[derive(Copy)]
    LookupInoArgs {
        /// The attributes that must be fresh in the reply.
        mask: Caps,
        /// The snapshot; 0 for the head.
        snap: SnapId,
        /// For a snapshot: the directory that held the inode.
        parent: Ino,
        /// For a snapshot: the hash of its name there.
        hash: u32,
    }
}

/// How each kind of argument lies in the union.
macro_rules! argument {
    (put $e:ident, $value:ident, Layout) => {
        $value.encode_legacy($e)
    };
    (put $e:ident, $value:ident, $ty:ident) => {
        $e.put($value)
    };
    (get $d:ident, Layout) => {
        Layout::decode_legacy($d)?
    };
    (get $d:ident, $ty:ident) => {
        $d.get()?
    };
}

macro_rules! ops {
    ($( $(#[$doc:meta])* $variant:ident $(($arg:ident: $ty:ident))? = $code:literal $name:literal, )*) => {
        /// An operation. Its first path names the inode or the name that it works on.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum Op {
            $( $(#[$doc])* $variant $(($ty))?, )*
            /// One that a newer client knows.
            Unknown(u32),
        }

        impl Op {
            /// Its number, which the reply repeats.
            pub fn code(&self) -> u32 {
                match self {
                    $( Op::$variant { .. } => $code, )*
                    Op::Unknown(code) => *code,
                }
            }

            /// Its name, as stock prints it.
            pub fn name(&self) -> &'static str {
                match self {
                    $( Op::$variant { .. } => $name, )*
                    Op::Unknown(_) => "???",
                }
            }

            pub(super) fn encode_args(&self, e: &mut Encoder) {
                match self {
                    $( Op::$variant $(($arg))? => { $( argument!(put e, $arg, $ty); )? } )*
                    Op::Unknown(_) => {}
                }
            }

            pub(super) fn decode_args(code: u32, d: &mut Decoder<'_>) -> Result<Op, DencError> {
                Ok(match code {
                    $( $code => Op::$variant $((argument!(get d, $ty)))?, )*
                    _ => Op::Unknown(code),
                })
            }
        }
    };
}

ops! {
    /// Looks up a name. The caps name the attributes that must be fresh in the reply.
    Lookup(mask: Caps) = 0x100 "lookup",
    /// Gets those attributes of an inode.
    Getattr(mask: Caps) = 0x101 "getattr",
    /// As `LookupIno`, from old NFS servers.
    LookupHash(args: LookupInoArgs) = 0x102 "lookuphash",
    /// Finds the directory that holds an inode.
    LookupParent(args: LookupInoArgs) = 0x103 "lookupparent",
    /// Finds an inode by its number.
    LookupIno(args: LookupInoArgs) = 0x104 "lookupino",
    /// Finds an inode's name in the directory of `path2`.
    LookupName(args: LookupInoArgs) = 0x105 "lookupname",
    /// Gets the virtual xattr that `path2` names.
    Getvxattr = 0x106 "getvxattr",
    /// Finds a lock that is in the way of this one.
    GetFileLock(args: FileLockArgs) = 0x110 "getfilelock",
    /// Opens a file.
    Open(args: OpenArgs) = 0x302 "open",
    /// Lists a part of a directory.
    Readdir(args: ReaddirArgs) = 0x305 "readdir",
    /// Looks up a name in `.snap`.
    LookupSnap(mask: Caps) = 0x400 "lookupsnap",
    /// Lists `.snap`.
    Lssnap(args: ReaddirArgs) = 0x402 "lssnap",
    /// Sets an xattr.
    Setxattr(args: SetxattrArgs) = 0x1105 "setxattr",
    /// Removes the xattr that `path2` names.
    Rmxattr = 0x1106 "rmxattr",
    /// Sets an empty file's layout; fields that are 0 stay.
    SetLayout(layout: Layout) = 0x1107 "setlayout",
    /// Changes attributes.
    Setattr(args: SetattrArgs) = 0x1108 "setattr",
    /// Takes or releases a lock.
    SetFileLock(args: FileLockArgs) = 0x1109 "setfilelock",
    /// Sets a directory's layout; fields that are 0 stay.
    SetDirLayout(layout: Layout) = 0x110a "setdirlayout",
    /// Makes an inode without opening it.
    Mknod(args: MknodArgs) = 0x1201 "mknod",
    /// Gives the inode of `path2` another name.
    Link = 0x1202 "link",
    /// Removes a name.
    Unlink = 0x1203 "unlink",
    /// Moves `path2` to `path`.
    Rename = 0x1204 "rename",
    /// Makes a directory.
    Mkdir(mode: Mode) = 0x1220 "mkdir",
    /// Removes a directory.
    Rmdir = 0x1221 "rmdir",
    /// Makes a symbolic link to the text of `path2`.
    Symlink = 0x1222 "symlink",
    /// Opens a file, and makes it if it is missing.
    Create(args: OpenArgs) = 0x1301 "create",
    /// Takes a snapshot. The message's data may have a [`super::SnapPayload`].
    Mksnap = 0x1400 "mksnap",
    /// Removes a snapshot.
    Rmsnap = 0x1401 "rmsnap",
    /// Renames the snapshot of `path2` to `path`.
    RenameSnap = 0x1403 "renamesnap",
    /// Lists a part of the names that differ between two snapshots. Despite its number, it changes nothing.
    ReaddirSnapdiff(args: SnapdiffArgs) = 0x1404 "readdir_snapdiff",
}

impl Default for Op {
    fn default() -> Self {
        Op::Unknown(0)
    }
}

impl Op {
    /// True when clients count it as a change: they keep it for a replay until the safe reply.
    pub fn is_write(&self) -> bool {
        self.code() & 0x1000 != 0
    }
}
