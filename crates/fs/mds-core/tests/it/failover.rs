//! Another daemon takes the rank: reconnects, replays and the recovery of sizes.

use crate::lab::*;
use fs_types::client::*;
use fs_types::{Caps, Ino, Mode};
use types::mdsmap::state;

fn replay(request: &MClientRequest, ino: Ino) -> MClientRequest {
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
    let (kept, mkdir) = (create(Ino::ROOT, "kept"), request(Op::Mkdir(Mode(0o755)), Ino::ROOT, "d"));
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
