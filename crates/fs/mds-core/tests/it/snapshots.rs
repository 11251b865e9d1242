//! Snapshots: what they show, and with which of them clients write.

use crate::lab::*;
use crate::paths::write_context;
use fs_types::client::*;
use fs_types::{Ino, Mode, SnapdirStat};
use mds_core::Settings;
use types::{Errno, SnapId};

fn mksnap(lab: &mut Lab, path: &str) -> SnapId {
    target(&lab.run(Op::Mksnap, path).unwrap()).snap
}

fn realms_of(lab: &mut Lab, path: &str) -> Vec<RealmInfo> {
    let ino = lab.ino(path);
    decode_snap_trace(&lab.call(X, &getattr(ino)).snap_trace).unwrap()
}

fn writes_with(lab: &mut Lab, path: &str) -> Vec<SnapId> {
    write_context(&realms_of(lab, path))
}

fn mode(lab: &mut Lab, path: &str) -> Result<u32, Errno> {
    lab.stat(path).map(|stat| stat.mode.permissions())
}

#[test]
fn a_snapshot_shows_its_time_and_cannot_be_changed() {
    let mut lab = Lab::new();
    lab.mkdirs(&["d", "d/sub"]);
    lab.file("d/changed", 0);
    lab.file("d/sub/gone", 5);
    mksnap(&mut lab, "d/.snap/s");
    lab.chmod("d/changed", 0o600);
    lab.run(Op::Unlink, "d/sub/gone").unwrap();
    lab.run(Op::Rmdir, "d/sub").unwrap();
    lab.mkdirs(&["d/later"]);

    for _ in 0..2 {
        assert_eq!(lab.ls("d/.snap/s"), ["changed", "sub"]);
        assert_eq!(
            (mode(&mut lab, "d/.snap/s/changed"), mode(&mut lab, "d/changed")),
            (Ok(0o644), Ok(0o600))
        );
        assert_eq!(lab.stat("d/.snap/s/sub/gone").unwrap().size, 5);
        assert_eq!(lab.ls("d/later/.snap"), [""; 0]);
        lab.restart();
    }

    assert_eq!(lab.try_open("d/.snap/s/changed", OpenFlags::RDWR).err(), Some(Errno::EROFS));
    assert_eq!(lab.run(Op::Unlink, "d/.snap/s/changed").err(), Some(Errno::EROFS));
    assert_eq!(lab.run(Op::Mkdir(Mode(0)), "d/.snap/s/new").err(), Some(Errno::EROFS));

    lab.run(Op::Rmdir, "d/later").unwrap();
    lab.drop_caps();
    assert_eq!(lab.strays(), 1, "only the removed directory that the snapshot has");

    lab.run(Op::Rmsnap, "d/.snap/s").unwrap();
    lab.drop_caps();
    assert_eq!((lab.strays(), lab.stat("d/.snap/s").err()), (0, Some(Errno::ENOENT)));
}

/// The version of `.snap` in the last message about a realm, as a client with the newer form reads it.
fn last_snapdir(lab: &mut Lab, client: u64, realm: Ino) -> SnapdirStat {
    let message =
        lab.take::<MClientSnap>(client).into_iter().rfind(|message| message.split == realm).unwrap();
    let mut decoder = denc::Decoder::new(&message.trace);
    let ((versions, _length), info): (((u8, u8), u32), RealmInfo) = decoder.get().unwrap();
    assert_eq!((versions, info.ino), ((1, 1), realm));
    decoder.get().unwrap()
}

#[test]
fn only_clients_that_ask_for_it_get_the_version_of_the_snapshots_directory() {
    const NEW: u64 = 13;
    let mut lab = Lab::new();
    lab.mkdirs(&["d"]);
    let dir = lab.ino("d");
    assert!(!lab.mount(14, "allow *", &[]).metadata.features.has(feature::NEW_SNAPREALM_INFO));

    lab.connect(NEW, "allow *");
    let mut open = MClientSession::new(SessionOp::RequestOpen, 0);
    open.metadata.features = feature::offered();
    open.metadata.features.insert(feature::NEW_SNAPREALM_INFO);
    lab.send(NEW, &open, 0);
    assert!(lab.take::<MClientSession>(NEW)[0].metadata.features.has(feature::NEW_SNAPREALM_INFO));
    lab.call(NEW, &getattr(dir));

    mksnap(&mut lab, "d/.snap/a");
    let last_modified = getattr(dir).stamp;
    assert_eq!(last_snapdir(&mut lab, NEW, dir), SnapdirStat { last_modified, change_attr: 1 });

    lab.two(Op::RenameSnap, "d/.snap/a", "d/.snap/b").unwrap();
    assert_eq!(last_snapdir(&mut lab, NEW, dir).change_attr, 2);

    lab.restart();
    lab.run(Op::Rmsnap, "d/.snap/b").unwrap();
    assert_eq!(last_snapdir(&mut lab, NEW, dir).change_attr, 3);
    assert_eq!(decode_snap_trace(&lab.take::<MClientSnap>(Y).pop().unwrap().trace).unwrap()[0].ino, dir);
}

#[test]
fn the_global_realm_is_found_by_its_number_and_takes_no_names() {
    let mut lab = Lab::new();
    let found = target(&lab.call(X, &request(Op::LookupIno(Default::default()), Ino::GLOBAL_REALM, "")));
    assert_eq!((found.ino, found.mode.is_dir(), found.cap.cap_id), (Ino::GLOBAL_REALM, true, 0));
    assert_eq!(lab.try_as(X, &create(Ino::GLOBAL_REALM, "f")).err(), Some(Errno::ESTALE));
}

#[test]
fn snapshots_have_names_and_limits() {
    let mut lab = Lab::with(Settings { max_snaps_per_dir: 3, ..Settings::default() });
    lab.mkdirs(&["d"]);
    mksnap(&mut lab, ".snap/top");
    mksnap(&mut lab, "d/.snap/a");
    lab.two(Op::RenameSnap, "d/.snap/a", "d/.snap/b").unwrap();
    assert_eq!(lab.ls("d/.snap"), ["_top_1", "b"]);

    for (op, name, errno) in [
        (Op::Mksnap, "b", Errno::EEXIST),
        (Op::Mksnap, "_x", Errno::EINVAL),
        (Op::Mksnap, &"n".repeat(241), Errno::ENAMETOOLONG),
        (Op::Rmsnap, "a", Errno::ENOENT),
        (Op::Rmsnap, "_top_1", Errno::EINVAL),
    ] {
        assert_eq!(lab.run(op, &format!("d/.snap/{name}")).err(), Some(errno), "{name}");
    }

    assert_eq!(lab.run(Op::Rmdir, "d").err(), Some(Errno::ENOTEMPTY));
    mksnap(&mut lab, "d/.snap/c");
    assert_eq!(lab.run(Op::Mksnap, "d/.snap/e").err(), Some(Errno::EMLINK));

    lab.mdsmap.flags = 0;
    lab.set_state(lab.state());
    assert_eq!(lab.run(Op::Mksnap, ".snap/off").err(), Some(Errno::EPERM));
}

#[test]
fn a_snapshot_keeps_the_notes_of_its_creator() {
    let mut lab = Lab::new();
    let payload = SnapPayload { metadata: [("by".into(), "cron".into())].into() };
    let data = denc::to_bytes(&payload, denc::Features::ALL);
    lab.try_as(X, &MClientRequest { data, ..request(Op::Mksnap, Ino::ROOT, "/s") }).unwrap();
    lab.restart();
    assert_eq!(lab.stat(".snap/s").unwrap().snap_metadata, payload.metadata);
}

#[test]
fn the_first_snapshot_moves_the_inodes_below_it_into_a_realm() {
    let mut lab = Lab::new();
    lab.mkdirs(&["d", "d/nested"]);

    let inside = lab.file("d/f", 0);
    let outside = lab.file("f", 0);
    let dir = lab.ino("d");
    let nested = lab.ino("d/nested");
    mksnap(&mut lab, "d/nested/.snap/s");
    for ino in [inside, outside, nested] {
        lab.call(Y, &getattr(ino));
    }

    let id = mksnap(&mut lab, "d/.snap/s");
    let split = lab.take::<MClientSnap>(Y).pop().unwrap();
    assert_eq!(write_context(&decode_snap_trace(&split.trace).unwrap()), [id]);
    assert_eq!((split.split, split.split_inos, split.split_realms), (dir, vec![inside], vec![nested]));
}

#[test]
fn what_moves_keeps_its_snapshots_and_gets_only_later_ones() {
    let mut lab = Lab::new();
    lab.mkdirs(&["a", "a/dir", "b"]);
    lab.file("a/f", 0);
    lab.file("a/dir/g", 0);

    let of_a = mksnap(&mut lab, "a/.snap/s");
    let _of_b = mksnap(&mut lab, "b/.snap/before");
    lab.two(Op::Rename, "a/f", "b/f").unwrap();
    lab.two(Op::Rename, "a/dir", "b/dir").unwrap();
    mksnap(&mut lab, "a/.snap/too late");

    let after = mksnap(&mut lab, "b/.snap/after");
    lab.chmod("b/dir/g", 0);
    lab.restart();
    assert_eq!([writes_with(&mut lab, "b/f"), writes_with(&mut lab, "b/dir/g")], [[of_a, after]; 2]);
    assert_eq!(mode(&mut lab, "a/.snap/s/dir/g"), Ok(0o644));
    assert_eq!((lab.ls("b/.snap/before").len(), lab.ls("b/.snap/after").len()), (0, 2));
}

#[test]
fn a_directory_that_is_younger_than_its_files_keeps_their_snapshots() {
    let mut lab = Lab::new();
    lab.file("f", 0);
    let old = mksnap(&mut lab, ".snap/s");
    lab.mkdirs(&["d"]);
    lab.two(Op::Rename, "f", "d/f").unwrap();
    let new = mksnap(&mut lab, "d/.snap/s");
    assert_eq!(writes_with(&mut lab, "d/f"), [old, new]);
}

#[test]
fn a_realm_that_moves_gets_a_seq_that_clients_accept() {
    let mut lab = Lab::new();
    lab.mkdirs(&["a", "a/dir", "b"]);
    let snaps = [mksnap(&mut lab, "a/.snap/s"), mksnap(&mut lab, "a/dir/.snap/s")];
    lab.two(Op::Rename, "a/dir", "b/dir").unwrap();
    lab.restart();
    assert!(realms_of(&mut lab, "b/dir")[0].seq > snaps[1]);

    let later = mksnap(&mut lab, "b/.snap/s");
    assert_eq!(writes_with(&mut lab, "b/dir"), [snaps[0], snaps[1], later]);
}

#[test]
fn a_file_has_the_snapshots_of_all_its_names() {
    let mut lab = Lab::new();
    lab.mkdirs(&["a", "b"]);
    let ino = lab.file("a/f", 9);
    lab.two(Op::Link, "a/f", "b/f").unwrap();

    let of_b = mksnap(&mut lab, "b/.snap/s");
    assert_eq!(writes_with(&mut lab, "a/f"), [of_b]);
    lab.call(Y, &getattr(ino));
    lab.run(Op::Unlink, "b/f").unwrap();

    let realms = decode_snap_trace(&lab.take::<MClientSnap>(Y).pop().unwrap().trace).unwrap();
    assert_eq!((realms[0].parent, write_context(&realms)), (Ino::ROOT, vec![of_b]));
    mksnap(&mut lab, "b/.snap/without");
    assert_eq!(writes_with(&mut lab, "a/f"), [of_b]);

    lab.release(Y, ino);
    lab.run(Op::Unlink, "a/f").unwrap();
    lab.restart();
    assert_eq!(lab.stat("b/.snap/s/f").map(|stat| (stat.ino, stat.size, stat.nlink)), Ok((ino, 9, 2)));

    lab.run(Op::Rmsnap, "b/.snap/s").unwrap();
    lab.drop_caps();
    assert_eq!(lab.strays(), 0);
}

#[test]
fn a_link_in_a_subvolume_misses_no_snapshot_while_it_is_a_stray() {
    let mut lab = Lab::new();
    lab.mkdirs(&["v"]);
    lab.setxattr("v", "ceph.dir.subvolume", "1").unwrap();
    lab.file("v/first", 0);
    lab.two(Op::Link, "v/first", "v/second").unwrap();
    lab.run(Op::Unlink, "v/first").unwrap();

    let id = mksnap(&mut lab, "v/.snap/s");
    assert_eq!([writes_with(&mut lab, "v/second"), writes_with(&mut lab, "v/second")], [[id]; 2]);
    assert_eq!(lab.strays(), 0);
}

#[test]
fn a_file_handle_finds_a_deleted_file_in_its_snapshot() {
    let mut lab = Lab::new();
    let ino = lab.file("f", 3);
    let snap = mksnap(&mut lab, ".snap/s");
    lab.run(Op::Unlink, "f").unwrap();
    lab.restart();

    let hash = lab.rank.store().name_hash(Ino::ROOT, b"f");
    let args = LookupInoArgs { snap, parent: Ino::ROOT, hash, ..Default::default() };
    assert_eq!(target(&lab.call(X, &request(Op::LookupIno(args), ino, ""))).size, 3);
}

#[test]
fn after_a_failover_a_client_hears_of_its_snapshots_before_anything_else_changes_its_realms() {
    let mut lab = Lab::new();
    lab.mkdirs(&["d"]);
    let file = lab.file("d/f", 0);
    let dir = lab.ino("d");
    let id = mksnap(&mut lab, "d/.snap/s");
    lab.call(X, &getattr(file));
    lab.wait(1);

    // The search for an unknown inode keeps the rank from sending all realms again.
    lab.fail_over();
    let cap = lab.cap(X, file);
    lab.client(X).caps.insert(Ino(file.0 + 999), cap);
    lab.come_back(Y);
    lab.take::<MClientSnap>(X);
    lab.is_stalled = true;
    lab.come_back(X);
    lab.answer_writes();
    assert!(lab.take::<MClientSnap>(X).is_empty());

    lab.call(X, &getattr(file));
    let split = lab.take::<MClientSnap>(X).pop().expect("the news goes ahead of the reply");
    assert_eq!(split.split_inos, [file]);
    assert_eq!(write_context(&decode_snap_trace(&split.trace).unwrap()), [id]);

    let removal = lab.submit(X, &request(Op::Rmsnap, dir, "/s"));
    lab.obey_all();
    assert!(lab.rank.ops_json().to_string().contains("the inodes of reconnected caps"));

    lab.is_stalled = false;
    lab.wait(1);
    assert_eq!(lab.reply(X, removal).unwrap().result, 0);
}
