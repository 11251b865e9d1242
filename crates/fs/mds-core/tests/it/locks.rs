//! File locks between clients. The arithmetic of ranges is tested beside its table.

use crate::lab::*;
use fs_types::client::*;
use fs_types::{ClientId, Ino};
use types::Errno;

fn range(kind: LockType, start: u64, length: u64) -> FileLockArgs {
    FileLockArgs { rule: LockRule::Fcntl, kind, owner: 1 << 63, pid: 7, start, length, wait: false }
}

fn set(ino: Ino, args: FileLockArgs) -> MClientRequest {
    request(Op::SetFileLock(args), ino, "")
}

fn result(lab: &mut Lab, client: u64, tid: u64) -> Option<i32> {
    lab.reply(client, tid).map(|reply| reply.result)
}

/// `X` holds bytes 10 to 19 of a file, and `Y` waits for all of it.
fn contended() -> (Lab, Ino, FileLockArgs, u64) {
    let mut lab = Lab::new();
    let ino = lab.file("f", 0);
    lab.try_as(X, &set(ino, range(LockType::Exclusive, 10, 10))).unwrap();

    let wanted = FileLockArgs { wait: true, ..range(LockType::Shared, 0, 0) };
    let tid = lab.submit(Y, &set(ino, wanted));
    assert_eq!(result(&mut lab, Y, tid), None);
    (lab, ino, wanted, tid)
}

#[test]
fn a_waiter_goes_on_when_the_whole_range_is_free() {
    let (mut lab, ino, wanted, tid) = contended();
    assert_eq!(lab.try_as(Y, &set(ino, range(LockType::Shared, 19, 1))).err(), Some(Errno::EAGAIN));
    lab.try_as(Y, &set(ino, FileLockArgs { rule: LockRule::Flock, ..range(LockType::Exclusive, 0, 0) }))
        .unwrap();
    lab.try_as(X, &set(ino, range(LockType::Unlock, 0, 15))).unwrap();

    let held: FileLock =
        denc::from_bytes(&lab.call(Y, &request(Op::GetFileLock(wanted), ino, "")).extra).unwrap();
    assert_eq!((held.client, held.start, held.length, result(&mut lab, Y, tid)), (ClientId(X), 15, 5, None));
    lab.try_as(X, &set(ino, range(LockType::Shared, 15, 5))).unwrap();
    assert_eq!(result(&mut lab, Y, tid), Some(0));
}

#[test]
fn a_waiter_can_be_interrupted() {
    let (mut lab, ino, wanted, tid) = contended();
    let interrupt = FileLockArgs { rule: LockRule::FcntlInterrupt, kind: LockType::Unlock, ..wanted };
    lab.try_as(Y, &set(ino, interrupt)).unwrap();
    assert_eq!(result(&mut lab, Y, tid), Some(Errno::EINTR.negated()));
}

#[test]
fn waiting_for_a_waiter_is_a_deadlock() {
    let (mut lab, ino, ..) = contended();
    lab.try_as(Y, &set(ino, range(LockType::Exclusive, 0, 1))).unwrap();
    let circle = FileLockArgs { wait: true, ..range(LockType::Exclusive, 0, 1) };
    assert_eq!(lab.try_as(X, &set(ino, circle)).err(), Some(Errno::EDEADLK));
}

#[test]
fn locks_end_with_their_session() {
    let (mut lab, _, _, tid) = contended();
    lab.client(X).is_silent = true;
    lab.wait(70);
    assert_eq!((lab.has_session(X), result(&mut lab, Y, tid)), (false, Some(0)));
}

#[test]
fn locks_come_back_with_a_reconnect() {
    let (mut lab, ino, ..) = contended();
    lab.wait(1);
    lab.fail_over();
    lab.connect(X, "allow *");

    let lock =
        FileLock { start: 10, length: 10, owner: 1 << 63, kind: LockType::Exclusive, ..FileLock::default() };
    let caps = vec![CapReconnect { ino, cap_id: 1, fcntl_locks: vec![lock], ..CapReconnect::default() }];
    lab.client(X).caps.clear();
    lab.send(X, &MClientReconnect { caps, ..MClientReconnect::default() }, 0);
    lab.come_back(Y);
    assert_eq!(lab.try_as(Y, &set(ino, range(LockType::Shared, 0, 0))).err(), Some(Errno::EAGAIN));
}
