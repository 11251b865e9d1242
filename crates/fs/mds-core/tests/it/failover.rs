//! Another daemon takes the rank: reconnects, replays and the recovery of sizes.

use crate::lab::*;
use fs_types::client::*;
use fs_types::{Caps, Ino, Mode};
use mds_core::{RankEffect, RankEvent};
use types::mdsmap::state;

pub fn replay(request: &MClientRequest, ino: Ino) -> MClientRequest {
    MClientRequest { flags: request.flags | RequestFlags::REPLAY, num_retry: 1, ino, ..request.clone() }
}

#[test]
fn the_rank_is_active_as_soon_as_all_are_back_and_knows_their_caps() {
    let mut lab = Lab::new();
    let file = lab.create(X, "f");
    lab.wait(1);
    lab.fail_over();
    lab.come_back(Y);

    let stat = lab.submit(Y, &getattr(file));
    assert_eq!(lab.state(), state::RECONNECT);
    lab.come_back(X);
    assert_eq!((lab.state(), lab.reply(Y, stat)), (state::ACTIVE, None));

    let flush = lab.flush(X, file, 42);
    lab.send(X, &flush, 1);
    assert_eq!(target(&lab.reply(Y, stat).unwrap()).size, 42);
}

#[test]
fn lost_changes_are_replayed_with_their_numbers_and_done_ones_are_not() {
    let mut lab = Lab::new();
    lab.create(X, "first");
    let kept = create(Ino::ROOT, "kept");
    let mkdir = request(Op::Mkdir(Mode(0o755)), Ino::ROOT, "d");
    let kept_ino = target(&lab.call(X, &kept)).ino;
    lab.wait(1);
    lab.is_stalled = true;
    let dir = target(&lab.call(X, &mkdir)).ino;
    let file = target(&lab.call(X, &create(dir, "f"))).ino;
    lab.fail_over();

    lab.client(X).replies.clear();
    lab.connect(X, "allow *");
    lab.send(X, &replay(&mkdir, dir), 3);
    lab.send(X, &replay(&create(dir, "f"), file), 4);
    lab.send(X, &MClientRequest { num_retry: 1, ..kept }, 2);
    lab.reconnect(X);
    lab.come_back(Y);
    lab.wait(1);
    for tid in 2..=4 {
        let reply = lab.reply(X, tid).unwrap();
        assert!(reply.safe && reply.result == 0 && reply.trace.is_empty(), "{tid}: {reply:?}");
    }
    assert_eq!(denc::from_bytes::<Created>(&lab.reply(X, 2).unwrap().extra).unwrap().ino, kept_ino);
    assert!(lab.cap(X, file).caps.contains(Caps::FILE_BUFFER));
    assert_eq!(target(&lab.call(Y, &request(Op::Lookup(Caps::ANY_SHARED), dir, "f"))).ino, file);
}

#[test]
fn a_flush_for_bits_that_were_given_back_comes_before_the_next_stat() {
    let mut lab = Lab::new();
    let file = lab.create(X, "f");
    lab.wait(1);
    lab.fail_over();
    lab.client(X).caps.get_mut(&file).unwrap().caps = Caps::PIN;
    lab.come_back(Y);

    let stat = lab.submit(Y, &getattr(file));
    lab.connect(X, "allow *");
    let flush = MClientCaps { seq: 0, issue_seq: 0, ..lab.flush(X, file, 42) };
    lab.send(X, &flush, 1);
    lab.reconnect(X);
    lab.obey_all();
    assert_eq!(target(&lab.reply(Y, stat).unwrap()).size, 42);
}

#[test]
fn a_writer_that_does_not_come_back_is_fenced_and_its_size_recovered() {
    let mut lab = Lab::new();
    let file = lab.create(X, "f");
    lab.write_data(file, 3000);
    lab.wait(1);

    lab.fail_over();
    lab.come_back(Y);
    lab.wait(46);
    assert!(lab.state() == state::ACTIVE && lab.osdmap.is_blocklisted(&addr(X)));
    assert_eq!(target(&lab.call(Y, &getattr(file))).size, 3000);
    lab.come_back(X);
    assert_eq!(lab.take::<MClientSession>(X).last().unwrap().op, SessionOp::Close);
}

#[test]
fn a_client_on_the_blocklist_is_not_awaited_and_a_cap_without_an_inode_is_withdrawn() {
    let mut lab = Lab::new();
    lab.fail_over();
    lab.blocklist(addr(Y));

    let absent = Ino(Ino::FIRST_ALLOCATED.0 + 99_999);
    lab.client(X).caps.insert(absent, Held { id: 5, caps: Caps::PIN, ..Held::default() });
    lab.come_back(X);
    assert_eq!(lab.state(), state::ACTIVE);
    assert!(lab.take::<MClientCaps>(X).iter().any(|m| (m.op, m.ino, m.cap_id) == (CapOp::Export, absent, 5)));
    assert_eq!(lab.rank.counters().caps, 0);
}

#[test]
fn a_client_that_was_long_silent_is_not_awaited_unless_it_has_spoken_again() {
    let mut lab = Lab::new();
    [X, Y].into_iter().for_each(|client| lab.client(client).is_silent = true);
    lab.wait(302);
    lab.client(Y).is_silent = false;
    lab.wait(20);
    lab.fail_over();
    lab.wait(5);
    assert_eq!(lab.state(), state::RECONNECT);

    lab.come_back(Y);
    lab.wait(1);
    assert!(lab.state() == state::ACTIVE && lab.has_session(Y) && !lab.has_session(X));
}

#[test]
fn a_client_that_missed_the_reply_to_its_change_gets_the_new_fields() {
    let mut lab = Lab::new();
    let path2 = FilePath::new(Ino::NONE, "user.a");
    let data = "new".into();
    let setxattr = MClientRequest { path2, data, ..request(Op::Setxattr(Default::default()), Ino::ROOT, "") };
    lab.call(X, &setxattr);
    lab.wait(1);
    lab.fail_over();

    lab.take::<MClientCaps>(X);
    lab.connect(X, "allow *");
    lab.send(X, &MClientRequest { num_retry: 1, ..setxattr }, 1);
    lab.reconnect(X);
    lab.come_back(Y);
    let xattrs = lab.take::<MClientCaps>(X).into_iter().find_map(|message| message.xattrs);
    assert_eq!(xattrs.unwrap().get(b"user.a"), Some(&b"new"[..]));
}

#[test]
fn a_client_that_knows_a_lost_version_of_a_directory_gets_its_new_mode() {
    let mut lab = Lab::new();
    lab.create(Y, "kept");
    lab.wait(1);

    lab.is_stalled = true;
    for name in ["a", "b", "c"] {
        lab.create(Y, name);
    }
    let known = target(&lab.call(X, &request(Op::Getattr(Caps::AUTH_SHARED), Ino::ROOT, ""))).version;
    lab.fail_over();
    lab.come_back(X);
    lab.come_back(Y);

    lab.take::<MClientCaps>(X);
    let chmod = SetattrArgs { mask: SetattrMask::MODE, mode: Mode(0o700), ..SetattrArgs::default() };
    let reply = lab.call(X, &setattr(Ino::ROOT, chmod));
    assert!(target(&reply).version < known, "the client ignores the mode in such a reply");

    let grant = lab.take::<MClientCaps>(X).pop().unwrap();
    assert_eq!((grant.ino, grant.mode.permissions()), (Ino::ROOT, 0o700));
}

#[test]
fn a_client_that_knows_a_lost_version_of_a_file_gets_its_new_link_count() {
    let mut lab = Lab::new();
    let file = lab.create(X, "f");
    lab.wait(1);

    lab.is_stalled = true;
    for size in 1..=5 {
        let flush = lab.flush(X, file, size);
        lab.send(X, &flush, size);
    }
    let known = target(&lab.call(X, &getattr(file))).version;
    lab.fail_over();
    lab.come_back(X);
    lab.come_back(Y);

    lab.take::<MClientCaps>(X);
    let reply = lab.two(Op::Link, "f", "g").unwrap();
    assert!(target(&reply).version < known, "the client ignores the link count in such a reply");

    let grant = lab.take::<MClientCaps>(X).into_iter().rfind(|grant| grant.ino == file);
    assert_eq!(grant.map(|grant| grant.nlink), Some(2));
}

#[test]
fn a_rank_whose_replays_go_with_their_client_still_asks_to_become_active() {
    let mut lab = Lab::new();
    let mkdir = request(Op::Mkdir(Mode(0o755)), Ino::ROOT, "d");
    lab.fail_over();
    lab.connect(X, "allow *");
    lab.send(X, &replay(&mkdir, Ino::FIRST_ALLOCATED), 1);
    lab.reconnect(X);

    // The monitors' maps come late from here on.
    let now = lab.now;
    let mut map = lab.mdsmap.clone();
    let mut effects = Vec::new();
    let mut enter = |lab: &mut Lab, next, effects: &mut Vec<RankEffect>| {
        map.mds_info.get_mut(&1).unwrap().state = next;
        effects.clear();
        lab.rank.handle(now, RankEvent::MdsMap(map.clone().into()), effects);
    };

    enter(&mut lab, state::REJOIN, &mut effects);
    lab.rank.evict(now, &[format!("id={X}")], &mut effects).unwrap();
    enter(&mut lab, state::CLIENTREPLAY, &mut effects);
    assert!(
        effects.iter().any(|effect| matches!(effect, RankEffect::WantState(state::ACTIVE))),
        "{effects:?}"
    );
}

#[test]
fn a_silent_client_does_not_bring_back_bits_that_were_revoked_meanwhile() {
    let mut lab = Lab::new();
    lab.call(X, &getattr(Ino::ROOT));
    lab.client(X).is_silent = true;

    let before = lab.cap(X, Ino::ROOT);
    lab.submit(Y, &create(Ino::ROOT, "f"));
    lab.wait(70);
    lab.fail_over();

    // The revocation was lost with the daemon.
    lab.client(X).caps.insert(Ino::ROOT, before);
    lab.come_back(X);
    assert_eq!((before.caps.contains(Caps::FILE_SHARED), lab.bits(X, Ino::ROOT)), (true, "p".into()));
}

#[test]
fn a_reconnect_brings_no_cap_or_lock_outside_the_keys_path() {
    let mut lab = Lab::new();
    let file = lab.create(Y, "f");
    lab.wait(1);
    lab.fail_over();
    lab.connect(X, "allow rw path=/other");

    let lock = FileLock { kind: LockType::Exclusive, ..FileLock::default() };
    let cap = CapReconnect {
        ino: file,
        cap_id: 9,
        issued: Caps::ANY_RD,
        flock_locks: vec![lock],
        ..Default::default()
    };

    lab.send(X, &MClientReconnect { caps: vec![cap], ..Default::default() }, 0);
    lab.come_back(Y);
    assert!(lab.take::<MClientCaps>(X).iter().all(|m| (m.op, m.ino) == (CapOp::Export, file)));

    let args = FileLockArgs { rule: LockRule::Flock, kind: LockType::Exclusive, ..FileLockArgs::default() };
    assert_eq!(lab.call(Y, &request(Op::SetFileLock(args), file, "")).result, 0);
}

#[test]
fn bits_that_were_given_back_stay_away_from_others_until_the_last_repeated_flush() {
    let mut lab = Lab::new();
    let file = lab.create(X, "f");
    lab.wait(1);
    lab.fail_over();

    let cap = lab.client(X).caps.get_mut(&file).unwrap();
    (cap.caps, cap.wanted, cap.seq, cap.issue_seq) = (Caps::PIN, Caps::NONE, 0, 0);
    lab.come_back(Y);

    let stat = lab.submit(Y, &getattr(file));
    lab.connect(X, "allow *");
    for (tid, size) in [(1, 42), (2, 43)] {
        let flush = lab.flush(X, file, size);
        lab.send(X, &flush, tid);
    }

    lab.reconnect(X);
    lab.obey_all();
    assert_eq!(target(&lab.reply(Y, stat).unwrap()).size, 43);
}

#[test]
fn a_directory_is_removed_only_when_the_last_daemons_leases_are_back_or_over() {
    let mut lab = Lab::new();
    lab.mkdirs(&["early", "late"]);
    for name in ["early", "late"] {
        lab.call(Y, &request(Op::Lookup(Caps::NONE), Ino::ROOT, name));
    }
    lab.wait(1);
    lab.fail_over();
    lab.come_back(X);
    lab.come_back(Y);

    let removal = lab.submit(X, &request(Op::Rmdir, Ino::ROOT, "early"));
    lab.obey_all();
    assert_eq!(lab.reply(X, removal), None);

    let revocation = lab.take::<MClientLease>(Y).remove(0);
    lab.send(Y, &MClientLease { action: LeaseAction::Release, ..revocation }, 0);
    assert!(lab.reply(X, removal).is_some());

    lab.wait(11);
    lab.run(Op::Rmdir, "late").unwrap();
}
