//! The locks of a failed NFS gateway wait for its successor.

use crate::lab::*;
use fs_types::Ino;
use fs_types::client::*;
use types::Errno;

const GATEWAY: u64 = 20;
const SUCCESSOR: u64 = 21;

fn lock(ino: Ino) -> MClientRequest {
    let args = FileLockArgs {
        rule: LockRule::Fcntl,
        kind: LockType::Exclusive,
        owner: 1 << 63,
        pid: 7,
        start: 0,
        length: 0,
        wait: false,
    };
    request(Op::SetFileLock(args), ino, "")
}

fn mount_gateway(lab: &mut Lab, client: u64) {
    lab.mount(client, "allow *", &[("uuid", "gateway"), ("root", "/share")]);
}

/// The gateway has locked the first of three files. The last lies outside its export.
fn gateway_with_a_lock() -> (Lab, [Ino; 3]) {
    let mut lab = Lab::new();
    lab.mkdirs(&["share", "share2"]);
    let files = ["share/locked", "share/other", "share2/outside"].map(|path| lab.file(path, 0));
    mount_gateway(&mut lab, GATEWAY);
    lab.try_as(GATEWAY, &lock(files[0])).unwrap();
    (lab, files)
}

fn fail_over(lab: &mut Lab) {
    lab.wait(1);
    lab.fail_over();
    lab.come_back(X);
    lab.come_back(Y);
}

/// `Y` asks for the lock before the successor has started, and does not get it.
fn check_reclaim(lab: &mut Lab, locked: Ino) {
    let tid = lab.submit(Y, &lock(locked));
    lab.wait(60);
    mount_gateway(lab, SUCCESSOR);
    lab.wait(80);
    lab.try_as(SUCCESSOR, &lock(locked)).unwrap();

    lab.wait(15);
    assert_eq!(lab.reply(Y, tid).unwrap().result, Errno::EAGAIN.negated());
    assert_eq!(lab.rank.store().sessions().count(), 3, "the placeholder is gone");
}

#[test]
fn only_the_locked_files_wait() {
    let (mut lab, [locked, other, _]) = gateway_with_a_lock();
    lab.blocklist(addr(GATEWAY));
    lab.try_as(Y, &lock(other)).unwrap();
    check_reclaim(&mut lab, locked);
}

#[test]
fn the_whole_export_waits_if_the_mds_fails_too() {
    for gateway_fails_first in [true, false] {
        let (mut lab, [locked, _, outside]) = gateway_with_a_lock();
        if gateway_fails_first {
            lab.blocklist(addr(GATEWAY));
            fail_over(&mut lab);
        } else {
            fail_over(&mut lab);
            lab.blocklist(addr(GATEWAY));
            lab.settle();
        }

        lab.try_as(Y, &lock(outside)).unwrap();
        check_reclaim(&mut lab, locked);
    }
}

#[test]
fn without_a_successor_the_lock_becomes_free() {
    let (mut lab, [locked, ..]) = gateway_with_a_lock();
    lab.blocklist(addr(GATEWAY));
    let tid = lab.submit(Y, &lock(locked));
    lab.wait(91);
    assert_eq!(lab.reply(Y, tid).unwrap().result, 0);
}
