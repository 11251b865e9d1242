//! Who gets which caps and leases, and what waits for the journal.

use crate::lab::*;
use fs_types::client::*;
use fs_types::{Caps, Ino, Mode};
use types::{Errno, SnapId};

const LONER: &str = "pAsxLsXsxFsxcrwb";

fn acks(lab: &mut Lab, client: u64) -> usize {
    lab.take::<MClientCaps>(client).iter().filter(|m| m.op == CapOp::FlushAck && m.ino != Ino::NONE).count()
}

fn lookup(dir: Ino, name: &str) -> MClientRequest {
    request(Op::Lookup(Caps::NONE), dir, name)
}

#[test]
fn a_loner_becomes_one_of_two_users_and_a_loner_again() {
    let mut lab = Lab::new();
    let file = lab.create(X, "f");
    assert_eq!((lab.bits(X, file).as_str(), lab.cap(X, file).max_size), (LONER, 4 << 20));

    let open = lab.submit(Y, &request(Op::Open(open_args(OpenFlags::NONE)), file, ""));
    lab.wait(1);
    assert!(lab.reply(Y, open).is_some());
    assert!(!lab.cap(Y, file).caps.intersects(Caps::FILE), "X has not confirmed that it stopped buffering");
    lab.obey_all();
    assert_eq!((lab.bits(X, file), lab.bits(Y, file)), ("pAsLsXsFrw".into(), "pAsLsXsFr".into()));

    lab.release(Y, file);
    assert_eq!(lab.bits(X, file), LONER);
    lab.close(X, file);
    lab.open(Y, file, OpenFlags::NONE);
    assert_eq!((lab.bits(X, file), lab.bits(Y, file)), ("pAsLsXsFscr".into(), "pAsLsXsFscr".into()));
}

#[test]
fn a_stat_gets_the_writers_size_once_it_is_durable_and_costs_no_writeback() {
    let mut lab = Lab::new();
    let file = lab.create(X, "f");
    lab.wait(1);

    let stat = lab.submit(Y, &getattr(file));
    assert_eq!(lab.bits(X, file), "pAsLsXsFscrb");
    lab.is_stalled = true;

    let flush = lab.flush(X, file, 1234);
    lab.send(X, &flush, 1);
    assert_eq!((lab.reply(Y, stat), acks(&mut lab, X)), (None, 0));

    lab.is_stalled = false;
    lab.settle();
    assert_eq!((target(&lab.reply(Y, stat).unwrap()).size, acks(&mut lab, X)), (1234, 1));
    assert_eq!(lab.bits(X, file), "pAsLsXsFsxcrwb", "Y shares owner and xattrs now");
}

#[test]
fn an_undurable_change_is_shown_to_its_author_alone() {
    let mut lab = Lab::new();
    for (client, name) in [(X, "a"), (Y, "b"), (X, "c")] {
        lab.create(client, name);
    }

    lab.wait(1);
    lab.is_stalled = true;
    assert!(!lab.call(X, &create(Ino::ROOT, "x")).safe);
    target(&lab.call(X, &lookup(Ino::ROOT, "x")));
    assert!(!lab.call(Y, &create(Ino::ROOT, "y")).safe, "other names of the directory do not wait");

    let lookup_tid = lab.submit(Y, &lookup(Ino::ROOT, "x"));
    assert_eq!(lab.reply(Y, lookup_tid), None);
    lab.is_stalled = false;
    lab.settle();
    target(&lab.reply(Y, lookup_tid).unwrap());
    assert!(lab.client(X).replies.values().all(|replies| replies.last().unwrap().safe));
}

#[test]
fn writers_of_one_directory_revoke_nothing_from_each_other() {
    let mut lab = Lab::new();
    lab.create(X, "first");
    assert_eq!(lab.bits(X, Ino::ROOT), "pAsLsXsFsx", "a sole writer keeps the listing");
    lab.create(Y, "second");

    let before = lab.rank.counters().revocations;
    for n in 0..20 {
        lab.create([X, Y][n % 2], &n.to_string());
    }
    assert_eq!(lab.rank.counters().revocations, before);
}

#[test]
fn a_listing_of_a_busy_directory_brings_fs_and_starves_no_change() {
    let mut lab = Lab::new();
    let readdir = request(Op::Readdir(ReaddirArgs::default()), Ino::ROOT, "");
    let has_fs = |reply: &MClientReply| target(reply).cap.caps.contains(Caps::FILE_SHARED);
    lab.create(X, "a");
    assert!(has_fs(&lab.call(Y, &readdir)));

    let change = lab.submit(X, &create(Ino::ROOT, "b"));
    lab.mount(13, "allow *", &[]);
    let listings = [Y, 13].map(|client| (client, lab.submit(client, &readdir)));
    assert_eq!(lab.reply(X, change), None);
    lab.obey_all();
    lab.wait(1);
    assert!(lab.reply(X, change).is_some());
    for (client, tid) in listings {
        assert!(has_fs(&lab.reply(client, tid).unwrap()));
    }
}

#[test]
fn a_name_changes_only_when_its_lease_is_back_or_over() {
    let mut lab = Lab::new();
    for name in ["a", "b"] {
        let file = lab.create(X, name);
        lab.close(X, file);
        let reply = lab.call(Y, &lookup(Ino::ROOT, name));
        assert!(reply.decode_trace().unwrap().dentry.unwrap().lease.duration_ms > 0);
    }

    let unlinks = ["a", "b"].map(|name| lab.submit(X, &request(Op::Unlink, Ino::ROOT, name)));
    lab.obey_all();
    assert_eq!(lab.reply(X, unlinks[0]), None);

    let revocation = lab.take::<MClientLease>(Y).remove(0);
    lab.send(Y, &MClientLease { action: LeaseAction::Release, ..revocation }, 0);
    assert_eq!(unlinks.map(|tid| lab.reply(X, tid).is_some()), [true, false]);
    lab.wait(10);
    assert!(lab.reply(X, unlinks[1]).is_some());
}

#[test]
fn lookups_do_not_starve_a_change() {
    let mut lab = Lab::new();
    let file = lab.create(X, "f");
    lab.close(X, file);
    lab.call(Y, &getattr(file));

    let chmod = lab.submit(
        X,
        &setattr(file, SetattrArgs { mask: SetattrMask::MODE, mode: Mode(0o600), ..Default::default() }),
    );
    lab.mount(13, "allow *", &[]);

    let stat = lab.submit(13, &getattr(file));
    assert!(!target(&lab.reply(13, stat).unwrap()).cap.caps.contains(Caps::AUTH_SHARED));
    assert_eq!(lab.reply(X, chmod), None);
    lab.obey_all();
    assert_eq!(target(&lab.reply(X, chmod).unwrap()).mode.permissions(), 0o600);
}

#[test]
fn max_size_is_granted_when_it_is_durable() {
    let mut lab = Lab::new();
    let file = lab.create(X, "f");
    lab.wait(1);
    lab.is_stalled = true;

    let more = MClientCaps { max_size: 100 << 20, ..lab.report(X, file) };
    lab.send(X, &more, 0);
    assert_eq!(lab.cap(X, file).max_size, 4 << 20);

    lab.is_stalled = false;
    lab.settle();
    assert_eq!(lab.cap(X, file).max_size, 204 << 20);
}

#[test]
fn nobody_reads_or_writes_during_a_truncation_and_a_repeated_flush_does_not_undo_it() {
    let mut lab = Lab::new();
    let file = lab.create(X, "f");
    let flush = lab.flush(X, file, 1000);
    lab.send(X, &flush, 1);
    lab.wait(1);
    lab.is_stalled = true;
    lab.call(X, &setattr(file, SetattrArgs { mask: SetattrMask::SIZE, size: 10, ..Default::default() }));
    assert!(!lab.cap(X, file).caps.intersects(Caps::FILE_RD | Caps::FILE_WR));

    lab.is_stalled = false;
    lab.wait(1);
    assert_eq!(lab.bits(X, file), LONER);

    lab.send(X, &flush, 1);
    lab.wait(1);
    assert_eq!((acks(&mut lab, X), target(&lab.call(Y, &getattr(file))).size), (2, 10));
}

#[test]
fn a_wrong_cap_id_and_a_key_without_rights_change_nothing() {
    let mut lab = Lab::new();
    let file = lab.create(X, "f");
    lab.close(X, file);

    let flush = MClientCaps { cap_id: 999, ..lab.flush(X, file, 5) };
    lab.send(X, &flush, 1);
    lab.mount(13, "allow r", &[]);
    lab.call(13, &getattr(file));

    let flush = MClientCaps { wanted: OpenFlags::RDWR.wanted(), ..lab.flush(13, file, 6) };
    lab.send(13, &flush, 1);
    lab.obey_all();
    assert!(!lab.cap(13, file).caps.intersects(Caps::ANY_WR));
    assert_eq!(target(&lab.call(Y, &getattr(file))).size, 0);
}

#[test]
fn a_snapshot_gets_what_its_writer_flushes_later() {
    let mut lab = Lab::new();
    let dir = target(&lab.call(X, &request(Op::Mkdir(Mode(0o755)), Ino::ROOT, "d"))).ino;
    let file = target(&lab.call(X, &create(dir, "f"))).ino;
    let snap = target(&lab.call(Y, &request(Op::Mksnap, dir, "/s"))).snap;
    let later = MClientCaps { snap_follows: snap, ..lab.flush(X, file, 900) };
    lab.send(X, &later, 1);

    let lookup_tid = lab.submit(Y, &request(Op::Lookup(Caps::ANY_SHARED), dir, "/s/f"));
    assert_eq!((lab.reply(Y, lookup_tid), lab.bits(X, file)), (None, "pAsLsXsFscr".into()));

    let earlier =
        MClientCaps { op: CapOp::FlushSnap, cap_id: 0, size: 100, snap_follows: SnapId(1), ..later };
    lab.send(X, &earlier, 2);
    lab.obey_all();

    let old = target(&lab.reply(Y, lookup_tid).unwrap());
    assert_eq!((old.snap, old.size, old.cap.caps.to_string()), (snap, 100, "pAsLsXsFscr".into()));
    assert_eq!(target(&lab.call(Y, &getattr(file))).size, 900);
    assert!(
        lab.take::<MClientCaps>(X).iter().any(|m| m.op == CapOp::FlushSnapAck && m.snap_follows == SnapId(1))
    );
}

#[test]
fn caps_are_recalled_beyond_the_limit_and_health_names_who_keeps_them() {
    let mut lab = Lab::with(mds_core::Settings { max_caps_per_client: 5, ..Default::default() });
    (0..10).for_each(|n| _ = lab.create(X, &n.to_string()));
    lab.wait(1);
    assert!(lab.take::<MClientSession>(X).iter().any(|m| (m.op, m.max_caps) == (SessionOp::RecallState, 5)));

    lab.wait(62);
    assert_eq!(
        lab.health(),
        ["Client client.11 (host11:admin) failing to respond to cache pressure: it holds 11 caps"]
    );
}

#[test]
fn a_client_whose_caps_overfill_the_cache_is_slowed_and_no_other() {
    let store = mds_store::Limits { cache_bytes: 256 << 10, ..Default::default() };
    let mut lab = Lab::with(mds_core::Settings { store, ..Default::default() });
    let delayed = (0..1000).find_map(|n| {
        let tid = lab.submit(X, &create(Ino::ROOT, &n.to_string()));
        let is_full = lab.rank.store().cache_bytes() > store.cache_bytes;
        (is_full && lab.reply(X, tid).is_none()).then_some(tid)
    });
    assert!(lab.rank.store().cache_bytes() < store.cache_bytes / 8 * 9);

    let tid = lab.submit(Y, &request(Op::Lookup(Caps::NONE), Ino::ROOT, "0"));
    assert_eq!(lab.reply(Y, tid).map(|reply| reply.result), Some(0));
    lab.wait(1);
    assert_eq!(lab.reply(X, delayed.unwrap()).map(|reply| reply.result), Some(0));
}

#[test]
fn an_unknown_op_gets_an_error_and_a_malformed_message_ends_its_connection() {
    let mut lab = Lab::new();
    assert_eq!(lab.call(X, &request(Op::Unknown(0x777), Ino::ROOT, "")).result, Errno::EOPNOTSUPP.negated());

    let mut cut = messages::Message::new(&getattr(Ino::ROOT), denc::Features::ALL);
    cut.front.truncate(20);
    lab.send_raw(X, cut);
    assert!(lab.client(X).is_closed);
    target(&lab.call(Y, &getattr(Ino::ROOT)));
}

#[test]
fn a_flush_is_acknowledged_before_its_client_gets_the_next_value_of_those_fields() {
    let mut lab = Lab::new();
    let file = lab.create(X, "f");
    lab.wait(1);
    lab.is_stalled = true;
    lab.submit(
        Y,
        &setattr(file, SetattrArgs { mode: Mode(0o600), mask: SetattrMask::MODE, ..Default::default() }),
    );
    lab.take::<MClientCaps>(X);

    let flush = MClientCaps { dirty: Caps::AUTH_EXCL, mode: Mode(0o100640), ..lab.flush(X, file, 0) };
    lab.send(X, &flush, 1);
    lab.is_stalled = false;
    lab.wait(1);

    let messages = lab.take::<MClientCaps>(X);
    let at = |is_it: fn(&MClientCaps) -> bool| messages.iter().position(is_it).unwrap();
    assert!(at(|m| m.op == CapOp::FlushAck) < at(|m| m.mode.permissions() == 0o600), "{messages:?}");
}
