//! A healthy client outlasts every outage of the cluster, and a writer that loses its session is fenced.

use crate::lab::*;
use fs_types::client::*;
use fs_types::{Caps, Ino};
use mds_core::Settings;
use std::time::Duration;
use types::Epoch;
use types::mdsmap::state;

/// `Y` sets the root's times while its oldest request without a safe reply is `oldest_client_tid`.
fn change(lab: &mut Lab, oldest_client_tid: u64) -> u64 {
    let args = SetattrArgs { mask: SetattrMask::CTIME, ..Default::default() };
    lab.submit(Y, &MClientRequest { oldest_client_tid, ..setattr(Ino::ROOT, args) })
}

#[test]
fn a_writer_that_renews_its_session_has_unlimited_time_to_write_back() {
    let mut lab = Lab::new();
    let file = lab.create(X, "f");
    let stat = lab.submit(Y, &getattr(file));
    lab.wait(400);
    assert!(lab.has_session(X));

    let flush = lab.flush(X, file, 77);
    lab.send(X, &flush, 1);
    assert_eq!(target(&lab.reply(Y, stat).unwrap()).size, 77);
}

#[test]
fn a_revocation_has_its_full_time_after_a_stall_of_the_journal() {
    let mut lab = Lab::with(Settings { revoke_timeout: Duration::from_secs(20), ..Settings::default() });
    let file = lab.create(X, "f");
    lab.is_stalled = true;
    lab.submit(Y, &request(Op::Open(open_args(OpenFlags::RDWR)), file, ""));
    lab.wait(30);

    lab.is_stalled = false;
    lab.wait(15);
    assert!(lab.has_session(X));
    lab.wait(10);
    assert!(!lab.has_session(X));
}

#[test]
fn changes_behind_a_waiting_request_are_slowed_and_evict_nobody() {
    let mut lab =
        Lab::with(Settings { max_completed_requests: 5, max_remembered: 40, ..Settings::default() });
    let file = lab.create(X, "f");
    let stat = lab.submit(Y, &getattr(file));
    let changes: Vec<u64> = (0..41).map(|_| change(&mut lab, stat)).collect();
    lab.wait(2);
    assert!(lab.has_session(Y));
    assert!(lab.reply(Y, changes[39]).is_some());
    assert!(lab.reply(Y, changes[40]).is_none());

    lab.obey_all();
    lab.wait(2);
    assert!(lab.reply(Y, changes[40]).is_some());
    assert!(lab.has_session(Y));
}

#[test]
fn changes_and_flushes_during_a_stall_of_the_journal_evict_nobody() {
    let mut lab = Lab::with(Settings { max_completed_requests: 5, ..Settings::default() });
    let file = lab.create(X, "f");
    lab.is_stalled = true;
    for tid in 1..40 {
        change(&mut lab, 1);
        let flush = lab.flush(X, file, tid);
        lab.send(X, &flush, tid);
    }

    lab.wait(2);
    lab.is_stalled = false;
    lab.wait(2);
    assert_eq!([X, Y].map(|client| lab.has_session(client)), [true; 2]);
}

#[test]
fn a_client_whose_renewals_wait_behind_a_load_is_not_silent() {
    let mut lab = Lab::new();
    let file = lab.create(X, "f");
    lab.wait(1);
    lab.fail_over();

    let uncached = Ino(Ino::FIRST_ALLOCATED.0 + 99_999);
    lab.client(X).caps.insert(uncached, Held { id: 50, caps: Caps::PIN, ..Held::default() });
    lab.come_back(X);
    lab.is_stalled = true;
    lab.come_back(Y);
    let report = lab.report(X, uncached);
    lab.send(X, &report, 0);

    lab.submit(Y, &getattr(file));
    lab.wait(100);
    assert!(lab.has_session(X));
}

#[test]
fn a_step_of_the_clock_expires_no_cap() {
    let mut lab = Lab::new();
    let file = lab.file("f", 1);
    lab.now = lab.now + Duration::from_secs(100);

    let chmod = SetattrArgs { mask: SetattrMask::MODE, ..Default::default() };
    let chmod = lab.submit(Y, &setattr(file, chmod));
    assert!(lab.reply(Y, chmod).is_none());
}

#[test]
fn a_reconnect_that_is_still_arriving_outlasts_the_timeout() {
    let mut lab = Lab::new();
    lab.fail_over();
    lab.come_back(Y);
    lab.connect(X, "allow *");
    for _ in 0..4 {
        lab.wait(15);
        lab.send(X, &MClientReconnect { more: true, ..Default::default() }, 0);
    }

    lab.reconnect(X);
    assert!(lab.has_session(X));
    assert_eq!(lab.state(), state::ACTIVE);
}

#[test]
fn a_writer_is_fenced_however_it_loses_its_session() {
    let ways: [fn(&mut Lab); 3] = [
        |lab| lab.come_back(X),
        |lab| _ = lab.mount(X, "allow *", &[]),
        |lab| {
            lab.fail_over();
            lab.connect(X, "allow rw fsname=other");
            lab.reconnect(X);
        },
    ];

    let is_fenced = ways.map(|lose_session| {
        let mut lab = Lab::new();
        lab.create(X, "f");
        lose_session(&mut lab);
        lab.osdmap.is_blocklisted(&addr(X))
    });
    assert_eq!(is_fenced, [true; 3]);
}

#[test]
fn an_eviction_whose_entry_never_shows_in_a_map_asks_again() {
    let mut lab = Lab::new();
    lab.blocklisting = Some(Vec::new());
    lab.fail_over();
    lab.come_back(Y);
    lab.wait(46);
    assert_eq!(lab.blocklisting.take(), Some(vec![addr(X)]));

    lab.wait(61);
    assert_eq!(lab.state(), state::ACTIVE);
}

#[test]
fn caps_move_on_only_with_the_map_in_which_their_holder_canceled_writes() {
    let mut lab = Lab::new();
    let file = lab.create(X, "f");
    lab.submit(Y, &request(Op::Open(open_args(OpenFlags::RDWR)), file, ""));

    let osd_epoch_barrier = Epoch(lab.osdmap.epoch.0 + 1);
    let report = MClientCaps { osd_epoch_barrier, ..lab.report(X, file) };
    lab.send(X, &report, 0);
    lab.blocklist(addr(99));
    lab.settle();

    let grant = lab.take::<MClientCaps>(Y).into_iter().find(|grant| grant.caps.contains(Caps::FILE_WR));
    assert_eq!(grant.unwrap().osd_epoch_barrier, osd_epoch_barrier);
}

#[test]
fn a_client_whose_open_waits_for_the_journal_is_not_silent() {
    let mut lab = Lab::with(Settings { max_silence: Duration::ZERO, ..Settings::default() });
    lab.is_stalled = true;
    lab.connect(20, "allow *");
    lab.client(20).is_silent = true;
    lab.send(20, &MClientSession::new(SessionOp::RequestOpen, 0), 0);
    lab.wait(310);
    assert!(lab.has_session(20));
}
