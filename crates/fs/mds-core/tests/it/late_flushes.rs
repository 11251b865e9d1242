//! A snapshot's flush that waits for the writeback gives no older attributes to a later snapshot.

use crate::lab::*;
use fs_types::client::*;
use fs_types::{Caps, Ino, Mode};
use types::{SnapId, Utime};

const OLD: Mode = Mode(0o100600);
const NEW: Mode = Mode(0o100640);

fn mksnap(lab: &mut Lab, name: &str) -> SnapId {
    target(&lab.run(Op::Mksnap, &format!(".snap/{name}")).unwrap()).snap
}

/// `Y` has buffers, and has flushed the old mode and time. Its flush for the first snapshot has them too.
fn writer_under_a_snapshot() -> (Lab, Ino, SnapId) {
    let mut lab = Lab::new();
    let file = lab.create(Y, "f");
    let flush = old_attributes(&mut lab, file);
    lab.send(Y, &flush, 1);

    let first = mksnap(&mut lab, "first");
    (lab, file, first)
}

fn old_attributes(lab: &mut Lab, file: Ino) -> MClientCaps {
    MClientCaps {
        dirty: Caps::AUTH_EXCL | Caps::FILE_EXCL,
        mode: OLD,
        mtime: Utime::from_secs(100),
        snap_follows: SnapId(1),
        ..lab.flush(Y, file, 0)
    }
}

fn send_late_flush(lab: &mut Lab, file: Ino) {
    let late = MClientCaps { op: CapOp::FlushSnap, ..old_attributes(lab, file) };
    lab.send(Y, &late, 3);
}

/// Sends a request, for which `Y` gives bits up while its writeback goes on.
fn call_during_writeback(lab: &mut Lab, client: u64, file: Ino, args: SetattrArgs) {
    let tid = lab.submit(client, &setattr(file, args));
    let report = MClientCaps { flags: CapMessageFlags::PENDING_CAPSNAP, ..lab.report(Y, file) };
    lab.send(Y, &report, 0);
    assert_eq!(lab.reply(client, tid).unwrap().result, 0);
}

fn replace_snapshot(lab: &mut Lab) {
    lab.run(Op::Rmsnap, ".snap/first").unwrap();
    mksnap(lab, "second");
}

#[test]
fn a_next_daemon_knows_what_has_overtaken_it() {
    let (mut lab, file, first) = writer_under_a_snapshot();
    let flags = CapMessageFlags::PENDING_CAPSNAP;
    let newer = MClientCaps { mode: NEW, snap_follows: first, flags, ..old_attributes(&mut lab, file) };
    lab.send(Y, &newer, 2);
    replace_snapshot(&mut lab);
    lab.wait(1);

    lab.fail_over();
    lab.come_back(X);
    lab.come_back(Y);
    send_late_flush(&mut lab, file);
    assert_eq!(lab.stat(".snap/second/f").unwrap().mode, NEW);
}

#[test]
fn another_clients_mode_stays() {
    let (mut lab, file, _) = writer_under_a_snapshot();
    let chmod = SetattrArgs { mask: SetattrMask::MODE, mode: NEW, ..SetattrArgs::default() };
    call_during_writeback(&mut lab, X, file, chmod);
    replace_snapshot(&mut lab);

    // The snapshot gets a version of its own.
    let chmod = SetattrArgs { mode: Mode(0o777), ..chmod };
    call_during_writeback(&mut lab, X, file, chmod);
    send_late_flush(&mut lab, file);
    assert_eq!(lab.stat(".snap/second/f").unwrap().mode, NEW);
}

#[test]
fn its_client_regains_the_right_to_change_the_mode_only_afterwards() {
    let (mut lab, file, _) = writer_under_a_snapshot();
    let chmod = SetattrArgs { mask: SetattrMask::MODE, mode: NEW, ..SetattrArgs::default() };
    call_during_writeback(&mut lab, X, file, chmod);
    lab.release(X, file);
    replace_snapshot(&mut lab);

    lab.submit(Y, &getattr(file));
    send_late_flush(&mut lab, file);
    assert_eq!(lab.stat("f").unwrap().mode, NEW);
}

#[test]
fn a_time_that_its_client_has_set_by_a_request_stays() {
    let (mut lab, file, _) = writer_under_a_snapshot();
    let mtime = Utime::from_secs(200);
    call_during_writeback(
        &mut lab,
        Y,
        file,
        SetattrArgs { mask: SetattrMask::MTIME, mtime, ..Default::default() },
    );
    replace_snapshot(&mut lab);

    send_late_flush(&mut lab, file);
    assert_eq!(lab.stat(".snap/second/f").unwrap().mtime, mtime);
}
