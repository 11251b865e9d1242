//! [`Caps`]: what a client may cache and change of an inode.

use crate::macros::flags;
use std::fmt::{self, Write};

flags! {
    /// The bits of a capability. It prints as stock does: `pAsLsXsFscr`.
    Caps(u32) {
        /// `p`: the inode stays in the cache of the MDS.
        PIN = 1,
        /// `As`: may cache mode, owner and group.
        AUTH_SHARED = 1 << 2,
        /// `Ax`: may change them.
        AUTH_EXCL = 1 << 3,
        /// `Ls`: may cache the link count.
        LINK_SHARED = 1 << 4,
        /// `Lx`: may change it.
        LINK_EXCL = 1 << 5,
        /// `Xs`: may cache xattrs.
        XATTR_SHARED = 1 << 6,
        /// `Xx`: may change them.
        XATTR_EXCL = 1 << 7,
        /// `Fs`: may cache size and times, or a directory's names.
        FILE_SHARED = 1 << 8,
        /// `Fx`: may change them.
        FILE_EXCL = 1 << 9,
        /// `Fc`: may cache data.
        FILE_CACHE = 1 << 10,
        /// `Fr`: may read data.
        FILE_RD = 1 << 11,
        /// `Fw`: may write data.
        FILE_WR = 1 << 12,
        /// `Fb`: may buffer writes.
        FILE_BUFFER = 1 << 13,
        /// `Fa`: never granted. In the mask of a getattr it asks for fresh recursive statistics.
        FILE_WREXTEND = 1 << 14,
        /// `Fl`: may cache and buffer although others write.
        FILE_LAZYIO = 1 << 15,
        /// `Asx`.
        AUTH = 3 << 2,
        /// `Lsx`.
        LINK = 3 << 4,
        /// `Xsx`.
        XATTR = 3 << 6,
        /// `Fsxcrwbal`.
        FILE = 0xff << 8,
        /// `AsLsXsFs`.
        ANY_SHARED = 0x154,
        /// `AxLxXxFx`.
        ANY_EXCL = 0x2a8,
        /// `Fscr`.
        ANY_FILE_RD = 0xd00,
        /// `Fxwb`.
        ANY_FILE_WR = 0x3200,
        /// `AsLsXsFscr`.
        ANY_RD = 0xd54,
        /// `AxLxXxFxwb`: the bits under which a client can have something to flush.
        ANY_WR = 0x32a8,
        /// All that can be granted.
        ANY = 0xbffd,
    }
}

impl fmt::Display for Caps {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.intersects(Caps::ANY | Caps::FILE) {
            return f.write_char('-');
        }

        if self.contains(Caps::PIN) {
            f.write_char('p')?;
        }

        for (letter, lock) in [('A', Caps::AUTH), ('L', Caps::LINK), ('X', Caps::XATTR), ('F', Caps::FILE)] {
            let bits = (self.0 & lock.0) >> lock.0.trailing_zeros();
            if bits != 0 {
                f.write_char(letter)?;
            }
            for (_, letter) in "sxcrwbal".chars().enumerate().filter(|(bit, _)| bits >> bit & 1 == 1) {
                f.write_char(letter)?;
            }
        }

        Ok(())
    }
}

impl fmt::Debug for Caps {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
