//! A mksnap returns when no writer can write into its snapshot any more.

use crate::lab::*;
use crate::paths::at;
use fs_types::client::*;

/// `Y` writes `outer/inner/f`, and does not acknowledge the snapshot of `outer/inner` that `X` asks for.
fn unacknowledged() -> (Lab, MClientRequest, u64) {
    let mut lab = Lab::new();
    lab.mkdirs(&["outer", "outer/inner", "other"]);
    lab.run(Op::Mksnap, "outer/.snap/old").unwrap();
    let inner = lab.ino("outer/inner");
    lab.call(Y, &create(inner, "f"));

    lab.client(Y).delays_snap_acks = true;
    let mksnap = at(&mut lab, Op::Mksnap, "outer/inner/.snap/s");
    let tid = lab.submit(X, &mksnap);
    (lab, mksnap, tid)
}

fn acknowledge(lab: &mut Lab) {
    lab.client(Y).delays_snap_acks = false;
    let ack = lab.client(Y).inbox.iter().filter_map(snap_ack).next_back().expect("a request to acknowledge");
    lab.send_raw(Y, ack);
}

#[test]
fn the_reply_waits_only_for_writers_below_the_directory() {
    let (mut lab, _, tid) = unacknowledged();
    lab.run(Op::Mksnap, "other/.snap/s").unwrap();
    assert_eq!(lab.reply(X, tid), None);

    acknowledge(&mut lab);
    let snap = target(&lab.reply(X, tid).unwrap()).snap;
    assert_eq!(lab.stat("outer/inner/.snap/s").unwrap().snap, snap);
}

#[test]
fn a_change_of_the_snapshots_further_up_waits_too() {
    let (mut lab, ..) = unacknowledged();
    let rmsnap = at(&mut lab, Op::Rmsnap, "outer/.snap/old");
    let tid = lab.submit(X, &rmsnap);
    assert_eq!(lab.reply(X, tid), None);

    acknowledge(&mut lab);
    assert_eq!(lab.reply(X, tid).unwrap().result, 0);
}

#[test]
fn a_silent_writer_delays_it_for_its_timeout_and_keeps_its_session() {
    let (mut lab, _, tid) = unacknowledged();
    lab.client(Y).is_silent = true;
    lab.wait(50);
    assert_eq!(lab.reply(X, tid), None);

    lab.wait(15);
    assert!(lab.reply(X, tid).is_some() && lab.has_session(Y));
}

#[test]
fn a_next_daemon_waits_again() {
    let (mut lab, mksnap, tid) = unacknowledged();
    lab.fail_over();
    lab.connect(X, "allow *");
    lab.send(X, &mksnap, tid);
    lab.reconnect(X);
    lab.come_back(Y);
    lab.wait(1);
    assert_eq!(lab.reply(X, tid), None);

    acknowledge(&mut lab);
    assert_eq!(lab.reply(X, tid).unwrap().result, 0);
}
