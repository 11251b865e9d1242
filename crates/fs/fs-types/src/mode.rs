//! An inode's type and permission bits, with Linux's numbers.

use crate::macros::{codes, number};
use std::fmt;

codes! {
    /// What an inode is. Its number is that of `d_type`.
    FileType(u8) {
        /// A named pipe.
        Fifo = 1,
        /// A character device.
        CharDevice = 2,
        /// A directory.
        Dir = 4,
        /// A block device.
        BlockDevice = 6,
        /// A regular file.
        File = 8,
        /// A symbolic link.
        Symlink = 10,
        /// A socket.
        Socket = 12,
    }
}

number! {
    /// `st_mode`.
    Mode(u32)
}

impl Mode {
    /// The set-user-id bit.
    pub const SETUID: u32 = 0o4000;
    /// The set-group-id bit.
    pub const SETGID: u32 = 0o2000;
    /// The sticky bit.
    pub const STICKY: u32 = 0o1000;

    /// A mode of this type, with the low 12 bits of `permissions`.
    pub const fn new(file_type: FileType, permissions: u32) -> Mode {
        Mode((file_type.code() as u32 & 0xf) << 12 | permissions & 0o7777)
    }

    pub const fn file_type(self) -> FileType {
        FileType::from_code((self.0 >> 12 & 0xf) as u8)
    }

    /// Its low 12 bits.
    pub const fn permissions(self) -> u32 {
        self.0 & 0o7777
    }

    /// The same type with other permissions.
    pub const fn with_permissions(self, permissions: u32) -> Mode {
        Mode::new(self.file_type(), permissions)
    }

    /// True for a directory.
    pub const fn is_dir(self) -> bool {
        matches!(self.file_type(), FileType::Dir)
    }

    /// True for a regular file.
    pub const fn is_file(self) -> bool {
        matches!(self.file_type(), FileType::File)
    }

    /// True for a symbolic link.
    pub const fn is_symlink(self) -> bool {
        matches!(self.file_type(), FileType::Symlink)
    }
}

impl fmt::Debug for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:#o}", self.0)
    }
}
