//! Advisory locks on files, as requests, replies and reconnects carry them.

use crate::ids::ClientId;
use crate::macros::{codes, record};

codes! {
    /// Which family of locks a request is about.
    LockRule(u8) {
        /// Byte ranges.
        Fcntl = 1,
        /// Whole files.
        Flock = 2,
        /// Stop waiting for a byte range.
        FcntlInterrupt = 3,
        /// Stop waiting for a whole file.
        FlockInterrupt = 4,
    }
}

codes! {
    /// The strength of a lock.
    LockType(u8) {
        /// Others may hold a shared one too.
        Shared = 1,
        /// Nobody else may hold any.
        Exclusive = 2,
        /// None: a release, or the answer that nothing is in the way.
        Unlock = 4,
    }
}

record! {
    /// A lock (`ceph_filelock`); also the extra part of the reply to getfilelock.
    #[derive(Copy)]
    FileLock {
        /// Its first byte.
        start: u64,
        /// Its length; 0 for all that follows.
        length: u64,
        /// The client that holds it.
        client: ClientId,
        /// Its owner there. Clients that set the top bit tell owners apart by this alone, without `pid`.
        owner: u64,
        /// The process that took it.
        pid: u64,
        kind: LockType,
    }

    /// The arguments of setfilelock and getfilelock.
    #[derive(Copy)]
    FileLockArgs {
        rule: LockRule,
        kind: LockType,
        /// As in [`FileLock`].
        owner: u64,
        /// As in [`FileLock`].
        pid: u64,
        /// The first byte.
        start: u64,
        /// The length; 0 for all that follows.
        length: u64,
        /// The reply should wait until the lock is free.
        wait: bool,
    }
}
