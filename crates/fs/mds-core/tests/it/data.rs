//! Bytes that reached the OSDs stay part of their file: through truncations, layouts and refused flushes.

use crate::lab::*;
use crate::paths::{set_xattr, with_path2};
use fs_types::client::*;
use fs_types::{Caps, Ino, Mode};
use mds_core::Settings;
use types::mdsmap::state;

fn truncate(file: Ino) -> MClientRequest {
    request(Op::Open(open_args(OpenFlags::RDWR | OpenFlags::TRUNC)), file, "")
}

#[test]
fn a_dead_writers_size_is_recovered_after_a_truncation_that_is_repeated() {
    let mut lab = Lab::new();
    let file = lab.file("f", 1000);
    lab.call(X, &truncate(file));
    assert!(lab.cap(X, file).caps.contains(Caps::FILE_WR));
    lab.write_data(file, 500);

    // The truncation's end is not durable, and its second run is held up.
    lab.rados.refusing.insert(DATA_POOL, types::Errno::EIO);
    lab.fail_over();
    lab.blocklist(addr(X));
    lab.come_back(Y);
    let stat = lab.submit(Y, &getattr(file));

    lab.rados.refusing.clear();
    lab.wait(6);
    assert_eq!(target(&lab.reply(Y, stat).unwrap()).size, 500);
}

#[test]
fn a_truncation_waits_for_its_authors_buffers_only_under_a_snapshot() {
    for has_snapshot in [false, true] {
        let mut lab = Lab::new();
        let file = lab.create(X, "f");
        if has_snapshot {
            lab.run(Op::Mksnap, ".snap/s").unwrap();
        }

        let tid = lab.submit(X, &truncate(file));
        let mut flush = lab.flush(X, file, 1000);
        flush.caps |= Caps::FILE_BUFFER;
        lab.send(X, &flush, 1);
        assert_eq!(lab.reply(X, tid).is_none(), has_snapshot);

        let written_back = lab.report(X, file);
        lab.send(X, &written_back, 0);
        assert_eq!(target(&lab.reply(X, tid).unwrap()).size, 0);
    }
}

#[test]
fn nobody_writes_by_a_files_layout_before_it_is_durable() {
    let mut lab = Lab::new();
    let file = lab.create(X, "f");
    lab.wait(1);
    lab.call(X, &set_xattr(file, "ceph.file.layout.pool_namespace", "new", XattrFlags::NONE));

    lab.fail_over();
    lab.blocklist(addr(X));
    lab.come_back(Y);
    assert_eq!(target(&lab.call(Y, &getattr(file))).layout.namespace, "new");
}

#[test]
fn a_replayed_create_gets_the_layout_by_which_its_client_has_written() {
    let changes: [fn(Ino) -> MClientRequest; 3] = [
        |top| set_xattr(top, "ceph.dir.layout.pool_namespace", "new", XattrFlags::NONE),
        |top| with_path2(request(Op::Rmxattr, top, ""), Ino::NONE, "ceph.dir.layout"),
        |top| with_path2(request(Op::Rename, Ino::ROOT, "moved"), top, "middle"),
    ];

    let keeps_layout = changes.map(|change| [[X, Y], [Y, X]].map(|order| replay_reversed(change, order)));
    assert_eq!(keeps_layout, [[true; 2]; 3]);
}

/// `Y` creates a file while `X` changes what it inherits. A next daemon gets their replays in the other
/// order. True if the file keeps its layout.
fn replay_reversed(change: fn(Ino) -> MClientRequest, order: [u64; 2]) -> bool {
    let mut lab = Lab::new();
    lab.mkdirs(&["top", "top/middle", "top/middle/dir"]);
    lab.setxattr("top", "ceph.dir.layout.pool_namespace", "old").unwrap();
    let top = lab.ino("top");
    let dir = lab.ino("top/middle/dir");
    // A session's first create has no unsafe reply.
    lab.call(Y, &create(dir, "first"));
    lab.wait(1);

    let calls = order.map(|client| {
        let request = if client == X { change(top) } else { create(dir, "f") };
        let stat = target(&lab.call(client, &request));
        (client, request, stat)
    });

    lab.fail_over();
    for (client, request, stat) in calls.iter().rev() {
        let tid = lab.client(*client).last_tid;
        lab.connect(*client, "allow *");
        lab.send(*client, &crate::failover::replay(request, stat.ino), tid);
        lab.reconnect(*client);
    }

    let (.., file) = calls.iter().find(|(client, ..)| *client == Y).unwrap();
    target(&lab.call(Y, &getattr(file.ino))).layout == file.layout
}

#[test]
fn a_size_within_the_writers_range_outlasts_a_lower_max_file_size() {
    let mut lab = Lab::new();
    let file = lab.create(X, "f");
    lab.mdsmap.max_file_size = 65_536;
    lab.set_state(state::ACTIVE);

    let flush = lab.flush(X, file, 100_000);
    lab.send(X, &flush, 1);
    assert_eq!(target(&lab.call(Y, &getattr(file))).size, 100_000);
}

#[test]
fn a_file_that_is_moved_out_of_its_writers_path_keeps_the_written_size() {
    let mut lab = Lab::new();
    lab.mkdirs(&["incoming"]);
    let dir = lab.ino("incoming");
    lab.mount(20, "allow rw path=/incoming", &[]);
    let file = target(&lab.call(20, &create(dir, "f"))).ino;
    lab.wait(11);
    lab.two(Op::Rename, "incoming/f", "f").unwrap();

    let flush = lab.flush(20, file, 1000);
    lab.send(20, &flush, 1);
    assert_eq!(lab.stat("f").unwrap().size, 1000);
}

#[test]
fn a_removed_file_stays_until_its_last_holder_is_taken_for_dead() {
    // Whether the data is there after 50, 70 and 320 seconds of silence.
    let cases = [
        (OpenFlags::NONE, true, [true, false, false]),
        (OpenFlags::NONE, false, [true, true, false]),
        (OpenFlags::RDWR, true, [true, true, false]),
        (OpenFlags::RDWR, false, [true, true, true]),
    ];

    for (flags, hangs_up, expected) in cases {
        let mut lab = Lab::new();
        let file = lab.file("f", 1000);
        lab.release(X, file);
        lab.open(Y, file, flags);
        lab.run(Op::Unlink, "f").unwrap();
        lab.client(Y).is_silent = true;
        if hangs_up {
            lab.hang_up(Y);
        }

        let has_data = [50, 20, 250].map(|seconds| {
            lab.wait(seconds);
            lab.has_data(file)
        });
        assert_eq!(has_data, expected, "{flags:?}, hangs up: {hangs_up}");
        assert_eq!(lab.has_session(Y), !(hangs_up && flags.writes()));
    }
}

#[test]
fn a_flush_for_a_snapshot_finds_its_version_after_a_failover() {
    let mut settings = Settings::default();
    settings.store.events_per_segment = 2;
    settings.store.max_segments = 2;
    let mut lab = Lab::with(settings);
    lab.mkdirs(&["d"]);
    let file = lab.file("d/f", 0);
    lab.open(X, file, OpenFlags::RDWR);
    let snap = target(&lab.run(Op::Mksnap, ".snap/s").unwrap()).snap;

    // The first of these makes the old version, and the others push it out of the journal.
    for tid in 1..30 {
        let flush = MClientCaps { snap_follows: snap, ..lab.flush(X, file, 200) };
        lab.send(X, &flush, tid);
        lab.wait(1);
    }

    lab.fail_over();
    lab.come_back(X);
    lab.come_back(Y);
    let late = MClientCaps { op: CapOp::FlushSnap, ..lab.flush(X, file, 100) };
    lab.send(X, &late, 30);
    assert_eq!(lab.stat(".snap/s/d/f").unwrap().size, 100);
}

#[test]
fn a_file_in_a_snapshot_loses_its_name_only_after_its_writer_has_flushed() {
    let unlink = request(Op::Unlink, Ino::ROOT, "f");
    let rename = with_path2(request(Op::Rename, Ino::ROOT, "g"), Ino::ROOT, "f");
    for removal in [unlink, rename] {
        let mut lab = Lab::new();
        let file = lab.create(X, "f");
        lab.run(Op::Mksnap, ".snap/s").unwrap();

        let tid = lab.submit(X, &removal);
        assert!(!lab.cap(X, file).caps.contains(Caps::FILE_BUFFER));
        assert!(lab.reply(X, tid).is_none());
        lab.obey_all();
        assert_eq!(lab.reply(X, tid).unwrap().result, 0);
    }
}

#[test]
fn a_late_flush_for_a_removed_snapshot_undoes_no_newer_change() {
    let mut lab = Lab::new();
    let file = lab.create(X, "f");
    let removed = target(&lab.run(Op::Mksnap, ".snap/removed").unwrap()).snap;
    lab.run(Op::Rmsnap, ".snap/removed").unwrap();

    let chmod = MClientCaps { dirty: Caps::AUTH_EXCL, mode: Mode(0o100600), ..lab.report(X, file) };
    let flags = CapMessageFlags::PENDING_CAPSNAP;
    lab.send(X, &MClientCaps { snap_follows: removed, flags, ..chmod.clone() }, 1);
    lab.run(Op::Mksnap, ".snap/next").unwrap();

    lab.send(X, &MClientCaps { op: CapOp::FlushSnap, mode: Mode(0o100666), ..chmod }, 2);
    assert_eq!(lab.stat("f").unwrap().mode.permissions(), 0o600);
}

#[test]
fn a_late_flush_for_a_removed_snapshot_leaves_another_clients_mode() {
    let mut lab = Lab::new();
    let file = lab.create(X, "f");
    let old = MClientCaps { dirty: Caps::AUTH_EXCL, mode: Mode(0o100666), ..lab.report(X, file) };
    lab.run(Op::Mksnap, ".snap/removed").unwrap();
    lab.run(Op::Rmsnap, ".snap/removed").unwrap();

    let chmod = SetattrArgs { mask: SetattrMask::MODE, mode: Mode(0o600), ..SetattrArgs::default() };
    lab.try_as(Y, &setattr(file, chmod)).unwrap();
    lab.run(Op::Mksnap, ".snap/next").unwrap();

    lab.send(X, &MClientCaps { op: CapOp::FlushSnap, snap_follows: types::SnapId(1), ..old }, 1);
    assert_eq!(lab.stat("f").unwrap().mode.permissions(), 0o600);
}

#[test]
fn the_handle_of_a_file_that_only_a_snapshot_keeps_is_stale() {
    let mut lab = Lab::new();
    let file = lab.file("f", 1000);
    lab.two(Op::Link, "f", "g").unwrap();
    lab.run(Op::Mksnap, ".snap/s").unwrap();
    lab.run(Op::Unlink, "g").unwrap();
    lab.run(Op::Unlink, "f").unwrap();

    let find = request(Op::LookupIno(LookupInoArgs::default()), file, "");
    assert_eq!(target(&lab.call(X, &find)).size, 1000);

    lab.drop_caps();
    lab.wait(3);
    assert_eq!(lab.strays(), 1);
    assert_eq!(lab.try_as(X, &find).err(), Some(types::Errno::ESTALE));
}

#[test]
fn a_snapshots_reader_waits_for_the_flush_that_a_reconnect_announces() {
    let mut lab = Lab::new();
    let ino = lab.file("f", 0);
    lab.run(Op::Mksnap, ".snap/s").unwrap();
    lab.fail_over();
    lab.come_back(Y);

    let snap_follows = types::SnapId(1);
    let cap = CapReconnect { ino, cap_id: lab.cap(X, ino).id, snap_follows, ..Default::default() };
    lab.connect(X, "allow *");
    lab.send(X, &MClientReconnect { caps: vec![cap], ..Default::default() }, 0);
    let stat = lab.submit(Y, &request(Op::Getattr(Caps::ANY_SHARED), Ino::ROOT, "/s/f"));

    let flush = MClientCaps { op: CapOp::FlushSnap, snap_follows, ..lab.flush(X, ino, 100) };
    lab.send(X, &flush, 1);
    let ping = lab.take::<MClientSession>(X).pop().unwrap();
    lab.send(X, &MClientSession::new(SessionOp::FlushMsgAck, ping.seq), 0);
    assert_eq!(target(&lab.reply(Y, stat).unwrap()).size, 100);
}

#[test]
fn a_reconnect_that_names_the_context_of_a_plain_flush_holds_up_no_reader() {
    for has_snapshot_elsewhere in [false, true] {
        let mut lab = Lab::new();
        let ino = lab.file("f", 0);
        lab.mkdirs(&["other"]);
        if has_snapshot_elsewhere {
            lab.run(Op::Mksnap, "other/.snap/s").unwrap();
        }
        lab.wait(11);
        lab.fail_over();
        lab.come_back(Y);

        let snap_follows = types::SnapId(1);
        let cap = CapReconnect { ino, cap_id: lab.cap(X, ino).id, snap_follows, ..Default::default() };
        lab.client(X).is_lying = true;
        lab.connect(X, "allow *");
        lab.send(X, &MClientReconnect { caps: vec![cap], ..Default::default() }, 0);

        let flush = MClientCaps { snap_follows, ..lab.flush(X, ino, 100) };
        lab.send(X, &flush, 1);
        lab.open(Y, ino, OpenFlags::NONE);
        assert!(lab.cap(Y, ino).caps.contains(Caps::FILE_RD), "{has_snapshot_elsewhere}");
    }
}

#[test]
fn a_frozen_reader_cannot_open_its_purged_file_again() {
    let mut lab = Lab::new();
    let file = lab.file("f", 1000);
    lab.two(Op::Link, "f", "g").unwrap();
    lab.run(Op::Mksnap, ".snap/s").unwrap();
    lab.open(Y, file, OpenFlags::NONE);

    lab.run(Op::Unlink, "g").unwrap();
    lab.run(Op::Unlink, "f").unwrap();
    lab.drop_caps();
    lab.hang_up(Y);
    lab.wait(70);
    assert_eq!(lab.strays(), 1);

    // The export has made it forget its cap, so it asks for another by the file's number.
    lab.client(Y).caps.remove(&file);
    lab.client(Y).is_silent = false;
    for request in [request(Op::Open(open_args(OpenFlags::NONE)), file, ""), getattr(file)] {
        assert_eq!(lab.try_as(Y, &request).err(), Some(types::Errno::ESTALE));
    }
}

#[test]
fn each_snapshot_gets_the_size_that_a_dead_writers_objects_have_in_it() {
    let mut lab = Lab::new();
    let file = lab.create(Y, "f");
    for (name, len_afterwards) in [("none", 100), ("some", 200), ("more", 300)] {
        let snap = target(&lab.run(Op::Mksnap, &format!(".snap/{name}")).unwrap()).snap;
        lab.rados.keep_snapshot(snap);
        lab.write_data(file, len_afterwards);
    }

    lab.client(Y).is_silent = true;
    lab.blocklist(addr(Y));
    lab.settle();
    let paths = [".snap/none/f", ".snap/some/f", ".snap/more/f", "f"];
    assert_eq!(paths.map(|path| lab.stat(path).unwrap().size), [0, 100, 200, 300]);
}
