//! setfilelock and getfilelock, and what becomes of a client's locks at its reconnect and its end.

use super::path::refuse_if;
use crate::access::Access;
use crate::blocked::{Blocked, Stop};
use crate::context::{Context, Reply};
use crate::file_locks::{Family, Lock, Outcome};
use crate::state::State;
use fs_types::client::{CapReconnect, FileLock, FileLockArgs, LockRule, LockType, MClientRequest};
use fs_types::{ClientId, Ino};
use std::collections::BTreeSet;
use types::Errno;

/// Linux's "no locks available".
fn too_many() -> Stop {
    Errno::new(37).into()
}

fn from_wire(client: ClientId, wire: &FileLock) -> Lock {
    let last = wire.length.checked_sub(1).map_or(u64::MAX, |rest| wire.start.saturating_add(rest));
    let exclusive = wire.kind == LockType::Exclusive;
    Lock { client, owner: wire.owner, pid: wire.pid, start: wire.start, last, exclusive }
}

fn to_wire(lock: &Lock) -> FileLock {
    let &Lock { client, owner, pid, start, last, exclusive } = lock;
    let length = last.checked_add(1).map_or(0, |end| end - start);
    FileLock {
        start,
        length,
        client,
        owner,
        pid,
        kind: if exclusive { LockType::Exclusive } else { LockType::Shared },
    }
}

/// The file and the lock that a request is about.
fn subject(
    cx: &mut Context,
    request: &MClientRequest,
    args: &FileLockArgs,
) -> Result<((Ino, Family), Lock), Stop> {
    let family = match args.rule {
        LockRule::Fcntl | LockRule::FcntlInterrupt => Family::Posix,
        LockRule::Flock | LockRule::FlockInterrupt => Family::Flock,
        LockRule::Unknown(_) => return Err(Errno::EOPNOTSUPP.into()),
    };
    refuse_if(matches!(args.kind, LockType::Unknown(_)), Errno::EINVAL)?;

    let found = cx.resolve(&request.path)?;
    let ino = cx.checked(request, &found, Access::NONE)?;
    let &FileLockArgs { kind, owner, pid, start, length, .. } = args;
    Ok((
        (ino, family),
        from_wire(cx.client, &FileLock { start, length, client: cx.client, owner, pid, kind }),
    ))
}

pub(super) fn set(cx: &mut Context, request: &MClientRequest, args: &FileLockArgs) -> Result<Reply, Stop> {
    let (file, lock) = subject(cx, request, args)?;
    let locks = &mut cx.state.locks;
    if matches!(args.rule, LockRule::FcntlInterrupt | LockRule::FlockInterrupt) {
        locks.interrupt(file, lock);
    } else if args.kind == LockType::Unlock {
        locks.unlock(file, lock).then_some(()).ok_or_else(too_many)?;
    } else {
        cx.state.check_lock_grace(cx.client, file.0)?;
        match cx.state.locks.lock(file, lock, cx.tid, args.wait) {
            Outcome::Granted => {
                let noted = cx.state.note_gateway_lock(cx.client);
                cx.reply_after(noted);
            }
            Outcome::HeldBy(holder) if args.wait => return Err(Blocked::FileLock(file.0, holder).into()),
            Outcome::HeldBy(_) => return Err(Errno::EAGAIN.into()),
            Outcome::Deadlock => return Err(Errno::EDEADLK.into()),
            Outcome::Interrupted => return Err(Errno::EINTR.into()),
            Outcome::TooMany => return Err(too_many()),
        }
    }

    // A shared lock frees something too, if it replaces an exclusive one.
    if args.kind != LockType::Exclusive {
        cx.state.wake_lock_waiters(file.0);
    }

    Ok(Reply::default())
}

pub(super) fn get(cx: &mut Context, request: &MClientRequest, args: &FileLockArgs) -> Result<Reply, Stop> {
    let (file, lock) = subject(cx, request, args)?;
    cx.state.check_lock_grace(cx.client, file.0)?;
    let first = cx.state.locks.conflicts(file, lock).min_by_key(|held| held.start);
    let answer = first.map_or(FileLock { kind: LockType::Unlock, ..to_wire(&lock) }, to_wire);
    Ok(Reply { extra: denc::to_bytes(&answer, cx.features), ..Reply::default() })
}

impl State {
    /// Restores the locks that a client brings back with a cap. Two clients can claim the same range only if
    /// one of them is wrong; the first keeps it.
    pub(crate) fn reconnect_locks(&mut self, client: ClientId, cap: &CapReconnect) {
        for (family, locks) in [(Family::Posix, &cap.fcntl_locks), (Family::Flock, &cap.flock_locks)] {
            for lock in
                locks.iter().filter(|lock| matches!(lock.kind, LockType::Shared | LockType::Exclusive))
            {
                let outcome = self.locks.lock((cap.ino, family), from_wire(client, lock), 0, false);
                if outcome != Outcome::Granted {
                    tracing::warn!(%client, ino = %cap.ino, ?outcome, "a file lock was not restored");
                }
            }
        }
    }

    /// Frees the locks of a session that has ended, and returns their files.
    pub(crate) fn release_locks(&mut self, client: ClientId) -> BTreeSet<Ino> {
        let files: BTreeSet<Ino> = self.locks.remove_client(client).into_iter().map(|(ino, _)| ino).collect();
        for ino in &files {
            self.wake_lock_waiters(*ino);
        }
        files
    }
}
