//! Opening and closing, silent and stubborn clients, eviction and reclaim.

use crate::lab::*;
use fs_types::client::*;
use fs_types::{Caps, Ino, Mode};
use mds_core::Settings;
use types::mdsmap::state;

#[test]
fn a_connection_outlasts_its_last_message() {
    let mut lab = Lab::new();
    lab.send(X, &MClientSession::new(SessionOp::RequestClose, 0), 0);
    lab.send(Y, &MClientReconnect::default(), 0);
    for client in [X, Y] {
        assert_eq!(lab.take::<MClientSession>(client)[0].op, SessionOp::Close);
    }

    lab.blocklist(addr(20));
    assert_eq!(lab.mount(20, "allow *", &[]).op, SessionOp::Reject);

    for (seconds, is_closed) in [(3, false), (3, true)] {
        lab.wait(seconds);
        assert_eq!([X, Y, 20].map(|client| lab.client(client).is_closed), [is_closed; 3]);
    }
}

#[test]
fn a_session_is_refused_with_the_reason() {
    let mut lab = Lab::new();
    let mut reason = |client, rights, metadata: &[(&'static str, &str)]| {
        lab.blocklist(addr(20));
        let answer = lab.mount(client, rights, metadata);
        String::from_utf8_lossy(answer.metadata.get("error_string").unwrap_or_default()).into_owned()
    };
    assert_eq!(reason(20, "allow *", &[]), "blocklisted (blacklisted)");
    assert_eq!(reason(21, "allow rw fsname=other", &[]), "client doesn't have caps for FS \"files\"");

    assert_eq!(reason(22, "allow rw path=/a", &[("root", "/ab")]), "non-allowable root '/ab'");
    assert_eq!(
        reason(23, "allow *", &[("note", &"x".repeat(70_000))]),
        "session metadata of more than 65536 bytes"
    );
    assert_eq!(reason(24, "allow rw path=/a", &[("root", "/a/b"), ("uuid", "u")]), "");
    assert_eq!(reason(25, "allow *", &[("uuid", "u")]), "duplicated session uuid");
}

#[test]
fn a_silent_writer_keeps_its_session_until_somebody_reads_and_is_fenced_before_that() {
    let mut lab = Lab::new();
    let file = lab.create(X, "f");
    lab.write_data(file, 5000);
    lab.client(X).is_silent = true;
    lab.wait(400);
    assert!(lab.has_session(X));

    lab.blocklisting = Some(Vec::new());
    let stat = lab.submit(Y, &getattr(file));
    lab.wait(3);
    assert_eq!((lab.blocklisting.take(), lab.reply(Y, stat)), (Some(vec![addr(X)]), None));
    lab.blocklist(addr(X));
    lab.settle();
    assert_eq!(target(&lab.reply(Y, stat).unwrap()).size, 5000);
    assert_eq!(lab.take::<MClientCaps>(Y).last().unwrap().osd_epoch_barrier, lab.osdmap.epoch);
    assert!(!lab.has_session(X) && lab.client(X).is_closed);
}

#[test]
fn a_silent_reader_loses_its_caps_and_not_its_session() {
    let mut lab = Lab::new();
    let file = lab.create(X, "f");
    lab.close(X, file);
    lab.open(X, file, OpenFlags::NONE);
    lab.client(X).is_silent = true;
    lab.open(Y, file, OpenFlags::RDWR);
    let mkdir = lab.submit(Y, &request(Op::Mkdir(Mode(0o755)), Ino::ROOT, "d"));
    lab.wait(55);
    assert!(!lab.cap(Y, file).caps.contains(Caps::FILE_WR) && lab.reply(Y, mkdir).is_none());
    lab.wait(10);
    assert!(
        lab.cap(Y, file).caps.contains(Caps::FILE_WR | Caps::FILE_BUFFER) && lab.reply(Y, mkdir).is_some()
    );

    let chmod = SetattrArgs { mask: SetattrMask::MODE, mode: Mode(0o600), ..Default::default() };
    let chmod = lab.submit(Y, &setattr(Ino::ROOT, chmod));
    assert!(lab.reply(Y, chmod).is_some(), "once it is silent, nobody waits for it");

    lab.client(X).is_silent = false;
    lab.obey_all();
    assert_eq!(lab.cap(X, file).caps & Caps::FILE, Caps::FILE_RD, "it goes on with its open file");
}

#[test]
fn a_client_that_keeps_a_revoked_cap_is_named_with_the_file_and_evicted_if_the_operator_asks() {
    let revoke_timeout = std::time::Duration::from_secs(300);
    let mut lab = Lab::with(Settings { revoke_timeout, ..Settings::default() });
    let file = lab.create(X, "f");
    let stat = lab.submit(Y, &getattr(file));
    lab.wait(31);

    let late = format!(
        "Client client.11 (host11:admin) failing to respond to capability release: AxXxFxw on /f ({file}) for 31 s; \
         1 requests wait, the first from client.12 (host12:admin)"
    );
    assert_eq!(lab.health()[0], late);
    assert!(lab.health()[1].ends_with(&format!("is waiting for caps or leases of /f ({file})")));
    assert_eq!(lab.rank.ops_json()["num_ops"], 1);

    lab.wait(271);
    assert!(lab.reply(Y, stat).is_some() && !lab.has_session(X) && lab.health().is_empty());
}

#[test]
fn a_client_that_never_confirms_replies_is_named_and_then_evicted() {
    let mut lab = Lab::with(Settings { max_completed_requests: 5, ..Settings::default() });
    (0..5).for_each(|n| _ = lab.create(X, &n.to_string()));
    assert!(lab.health()[0].starts_with("Client client.11 (host11:admin) failing to advance its oldest"));

    (5..24).for_each(|n| _ = lab.create(X, &n.to_string()));
    lab.wait(2);
    assert!(!lab.has_session(X));
    lab.create(Y, "y");
}

#[test]
fn a_close_frees_the_caps_and_keeps_the_flushed_times() {
    let mut lab = Lab::new();
    let file = lab.create(X, "f");
    lab.write_data(file, 10);

    let flush =
        MClientCaps { dirty: Caps::FILE_EXCL, mtime: types::Utime::from_secs(9), ..lab.flush(X, file, 10) };
    lab.send(X, &flush, 1);
    lab.send(X, &MClientSession::new(SessionOp::RequestClose, 0), 0);
    assert_eq!(lab.take::<MClientSession>(X)[0].op, SessionOp::Close);

    let stat = target(&lab.call(Y, &getattr(file)));
    assert_eq!((stat.size, stat.mtime.sec, lab.osdmap.blocklist.len()), (10, 9, 0));
}

#[test]
fn the_operator_lists_and_evicts_by_filters() {
    let mut lab = Lab::new();
    let filter = ["client_metadata.hostname=host12".to_owned()];
    assert_eq!(lab.rank.sessions_json(&filter).unwrap()[0]["id"], Y);
    assert!(lab.rank.sessions_json(&["colour=red".into()]).unwrap_err().contains("colour"));

    let mut effects = Vec::new();
    let evicted = lab.rank.evict(lab.now, &filter, &mut effects).unwrap();
    assert!(evicted.len() == 1 && lab.rank.is_evicting(evicted[0]));
    lab.blocklist(addr(Y));
    assert!(!lab.rank.is_evicting(evicted[0]) && !lab.has_session(Y) && lab.has_session(X));
}

#[test]
fn a_gateway_reclaims_the_session_of_its_predecessor() {
    let mut lab = Lab::new();
    lab.mount(20, "allow *", &[("uuid", "gateway")]);
    lab.send(X, &MClientReclaim { uuid: "gateway".into(), flags: ReclaimFlags::RESET }, 0);
    let reply = lab.take::<MClientReclaimReply>(X).remove(0);
    assert_eq!((reply.result, reply.epoch, reply.addrs.0), (0, lab.osdmap.epoch, vec![addr(20)]));
    assert!(lab.osdmap.is_blocklisted(&addr(20)) && !lab.has_session(20));
}

#[test]
fn a_stopping_rank_lets_writers_flush_first() {
    let mut lab = Lab::new();
    let file = lab.create(X, "f");
    lab.set_state(state::STOPPING);
    lab.wait(2);
    assert_eq!(lab.state(), state::STOPPING);
    let flush = lab.flush(X, file, 77);
    lab.send(X, &flush, 1);
    lab.obey_all();
    lab.wait(2);
    assert_eq!(lab.state(), state::STOPPED);

    lab.fail_over();
    lab.mount(20, "allow *", &[]);
    assert_eq!(target(&lab.call(20, &getattr(file))).size, 77);
}

#[test]
fn what_a_client_keeps_waiting_is_bounded_in_bytes() {
    let mut lab = Lab::new();
    let file = lab.create(X, "f");
    let large = MClientRequest { data: vec![0; 8 << 20].into(), ..getattr(file) };
    (0..8).for_each(|_| _ = lab.submit(Y, &large));
    assert!(!lab.client(Y).is_closed);
    lab.submit(Y, &large);
    assert!(lab.client(Y).is_closed && !lab.client(X).is_closed);

    lab.fail_over();
    lab.connect(X, "allow *");
    let large = messages::Message::new(&large, denc::Features::ALL);
    (0..33).for_each(|_| lab.send_raw(X, large.clone()));
    assert!(lab.client(X).is_closed);
}

#[test]
fn a_reconnect_with_caps_beyond_all_limits_is_refused() {
    let mut lab = Lab::with(Settings { max_caps_per_client: 5, ..Settings::default() });
    lab.wait(1);
    lab.fail_over();
    lab.connect(X, "allow *");

    let caps = (0..70_000).map(|n| CapReconnect { ino: Ino((1 << 40) + n), ..CapReconnect::default() });
    lab.send(X, &MClientReconnect { caps: caps.collect(), ..MClientReconnect::default() }, 0);
    assert_eq!((lab.has_session(X), lab.rank.counters().caps), (false, 0));
}

#[test]
fn a_range_on_the_blocklist_ends_the_sessions_in_it_and_admits_no_new_one() {
    let network = |first: &str| types::EntityAddr::new(types::AddrType::Cidr, first.parse().unwrap(), 24);
    let mut lab = Lab::new();
    lab.blocklist(network("192.0.3.0:0"));
    assert!(lab.has_session(X));

    lab.blocklist(network("192.0.2.0:0"));
    lab.wait(1);
    assert!(!lab.has_session(X) && !lab.has_session(Y));
    assert_eq!(lab.mount(30, "allow *", &[]).flags, SessionFlags::BLOCKLISTED);
}

#[test]
fn a_writer_that_the_operator_blocklists_gets_the_long_fence() {
    let mut lab = Lab::new();
    lab.create(X, "f");
    lab.blocklisting = Some(Vec::new());
    lab.blocklist(addr(X));
    lab.blocklist(addr(Y));
    lab.settle();
    assert_eq!(lab.blocklisting, Some(vec![addr(X)]));
}
