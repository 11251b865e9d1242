//! What a key allows, and what a full pool does.

use crate::lab::*;
use crate::paths::*;
use fs_types::client::*;
use fs_types::{Caps, Ino, Mode};
use mds_core::Settings;
use std::sync::Arc;
use types::{Errno, PoolId};

const TENANT: u64 = 20;

/// A file system with `/home/f`, `/homely/f`, and a client with these rights.
fn lab_with(rights: &str) -> Lab {
    let mut lab = Lab::new();
    lab.mkdirs(&["home", "homely"]);
    lab.file("home/f", 0);
    lab.file("homely/f", 0);
    assert_eq!(lab.mount(TENANT, rights, &[("root", "/home")]).op, SessionOp::Open);
    lab
}

fn is_allowed(lab: &mut Lab, request: &MClientRequest) -> bool {
    match lab.try_as(TENANT, request) {
        Ok(_) => true,
        Err(Errno::EACCES) => false,
        Err(other) => panic!("{other} for {request:?}"),
    }
}

fn may(lab: &mut Lab, op: Op, path: &str) -> bool {
    let request = at(lab, op, path);
    is_allowed(lab, &request)
}

#[test]
fn a_path_confines_every_way_to_an_inode() {
    let mut lab = lab_with("allow rw path=/home");
    lab.run(Op::Mksnap, ".snap/s").unwrap();
    for (dir, inside) in [("home", true), ("homely", false)] {
        let path = format!("{dir}/f");
        let by_number = Op::LookupIno(LookupInoArgs::default());
        let ino = lab.ino(&path);
        let home = lab.ino("home");
        assert_eq!(may(&mut lab, Op::Lookup(Caps::NONE), &path), inside);

        assert_eq!(may(&mut lab, Op::Lookup(Caps::NONE), &format!("{dir}/.snap/_s_1/f")), inside);
        assert_eq!(may(&mut lab, Op::Readdir(ReaddirArgs::default()), dir), inside);
        assert_eq!(may(&mut lab, Op::Mkdir(Mode(0)), &format!("{dir}/new")), inside);
        assert_eq!(is_allowed(&mut lab, &request(by_number, ino, "")), inside);
        assert_eq!(is_allowed(&mut lab, &with_path2(request(Op::Link, home, dir), ino, "")), inside);
        assert_eq!(is_allowed(&mut lab, &set_xattr(ino, "user.a", "", XattrFlags::REMOVE)), inside);
    }

    let absent = at(&mut lab, Op::Lookup(Caps::NONE), "homely/absent");
    assert_eq!(
        lab.call(TENANT, &absent).decode_trace().unwrap().dentry,
        None,
        "no trace of a foreign directory"
    );
}

#[test]
fn an_unlinked_file_keeps_the_rights_of_its_path() {
    let mut lab = lab_with("allow rw path=/home");
    for (path, inside) in [("home/f", true), ("homely/f", false)] {
        let ino = lab.ino(path);
        lab.run(Op::Unlink, path).unwrap();
        assert_eq!(is_allowed(&mut lab, &getattr(ino)), inside);
    }
}

#[test]
fn each_flag_allows_its_own() {
    for (rights, expected) in [
        ("allow r", [true, false, false, false]),
        ("allow rw", [true, true, false, false]),
        ("allow rwp", [true, true, true, false]),
        ("allow rws", [true, true, false, true]),
        ("allow rwps root_squash", [true, false, false, false]),
        ("allow r, allow * fsname=other", [true, false, false, false]),
        ("allow r, allow * network 10.0.0.0/8", [true, false, false, false]),
    ] {
        let mut lab = lab_with(rights);
        let quota = set_xattr(lab.ino("home"), "ceph.quota.max_files", "9", XattrFlags::NONE);
        let allowed = [
            may(&mut lab, Op::Open(open_args(OpenFlags::NONE)), "home/f"),
            may(&mut lab, Op::Open(open_args(OpenFlags::WRONLY)), "home/f"),
            is_allowed(&mut lab, &quota),
            may(&mut lab, Op::Mksnap, "home/.snap/s"),
        ];
        assert_eq!(allowed, expected, "{rights}");
    }
}

#[test]
fn a_key_with_a_uid_is_held_to_the_mode() {
    let mut lab = lab_with("allow rw uid=7 gids=7,8");
    let owner =
        |uid, gid| SetattrArgs { mask: SetattrMask::UID | SetattrMask::GID, uid, gid, ..Default::default() };
    lab.setattr("home/f", owner(7, 7)).unwrap();

    let write = Op::Open(open_args(OpenFlags::WRONLY));
    for (caller_uid, op, path, allowed) in [
        (7, write.clone(), "home/f", true),
        (0, write.clone(), "home/f", false),
        (7, write, "homely/f", false),
        (7, Op::Setattr(owner(0, 7)), "home/f", false),
        (7, Op::Setattr(owner(7, 9)), "home/f", false),
        (7, Op::Setattr(owner(7, 8)), "home/f", true),
    ] {
        let request =
            MClientRequest { caller_uid, caller_gid: 7, caller_gids: vec![8, 9], ..at(&mut lab, op, path) };
        assert_eq!(is_allowed(&mut lab, &request), allowed, "{request:?}");
    }
}

#[test]
fn only_the_owner_changes_a_mode() {
    let mut lab = lab_with("allow rw uid=7");
    let chown = SetattrArgs { mask: SetattrMask::UID, uid: 7, ..Default::default() };
    lab.setattr("home/f", chown).unwrap();
    lab.chmod("home/f", 0o444);
    lab.chmod("homely/f", 0o4666);

    for (path, mode, allowed) in
        [("home/f", 0o600, true), ("homely/f", 0o4777, false), ("homely/f", 0o666, true)]
    {
        let chmod =
            Op::Setattr(SetattrArgs { mask: SetattrMask::MODE, mode: Mode(mode), ..Default::default() });
        let request = MClientRequest { caller_uid: 7, ..at(&mut lab, chmod, path) };
        assert_eq!(is_allowed(&mut lab, &request), allowed, "{path} {mode:o}");
    }
}

#[test]
fn a_cap_from_a_stat_does_not_get_round_the_mode() {
    for (mode, allowed) in [(0o644, false), (0o664, true)] {
        let mut lab = lab_with("allow rw uid=7 gids=0");
        let ino = lab.ino("home/f");
        lab.chmod("home/f", mode);
        lab.try_as(TENANT, &MClientRequest { caller_uid: 7, ..getattr(ino) }).unwrap();

        let report = MClientCaps { wanted: OpenFlags::RDWR.wanted(), ..lab.report(TENANT, ino) };
        lab.send(TENANT, &report, 0);
        lab.obey_all();
        assert_eq!(lab.cap(TENANT, ino).caps.contains(Caps::FILE_WR), allowed);

        let flush = MClientCaps { truncate_seq: 1, ..lab.flush(TENANT, ino, 5) };
        lab.send(TENANT, &flush, 1);
        assert_eq!(lab.stat("home/f").unwrap().size == 5, allowed);
    }
}

#[test]
fn write_caps_that_a_reconnect_claims_do_not_get_round_the_key() {
    for (rights, size) in [("allow r", 0), ("allow rw uid=7", 0), ("allow rw", 5)] {
        let mut lab = lab_with(rights);
        let ino = lab.ino("home/f");
        lab.chmod("home/f", 0o644);
        lab.try_as(TENANT, &MClientRequest { caller_uid: 7, ..getattr(ino) }).unwrap();
        lab.wait(11);

        lab.fail_over();
        lab.client(TENANT).caps.get_mut(&ino).unwrap().caps |= Caps::FILE_WR;
        lab.connect(TENANT, rights);
        lab.reconnect(TENANT);
        lab.come_back(X);
        lab.come_back(Y);

        let flush = lab.flush(TENANT, ino, 5);
        lab.send(TENANT, &flush, 1);
        assert_eq!(lab.stat("home/f").unwrap().size, size, "{rights}");
    }
}

#[test]
fn a_client_whose_rights_depend_on_the_user_changes_no_attribute_by_itself() {
    for (rights, bits) in [
        ("allow rw", "pAsxLsXsxFsxcrwb"),
        ("allow rw root_squash", "pAsLsXsFscrwb"),
        ("allow rw uid=7", "pAsLsXsFscrwb"),
        ("allow rw root_squash, allow rw path=/homely", "pAsLsXsFscrwb"),
        ("allow rw root_squash, allow rw path=/home", "pAsxLsXsxFsxcrwb"),
    ] {
        let mut lab = lab_with(rights);
        lab.chmod("home", 0o777);
        let create = MClientRequest { caller_uid: 7, caller_gid: 7, ..create(lab.ino("home"), "new") };
        let ino = target(&lab.call(TENANT, &create)).ino;
        assert_eq!(lab.bits(TENANT, ino), bits, "{rights}");
        // Linux names root in every flush.
        let flush = MClientCaps { truncate_seq: 1, caller_uid: 0, ..lab.flush(TENANT, ino, 5) };
        lab.send(TENANT, &flush, 1);
        assert_eq!(lab.stat("home/new").unwrap().size, 5, "{rights}");
    }
}

#[test]
fn exclusive_bits_from_an_earlier_daemon_are_revoked_under_root_squash() {
    let mut lab = Lab::new();
    let ino = lab.create(X, "f");
    lab.wait(1);
    lab.fail_over();
    lab.connect(X, "allow rw root_squash");
    lab.reconnect(X);
    lab.come_back(Y);
    lab.obey_all();
    assert_eq!(lab.bits(X, ino), "pAsLsXsFscrwb");
}

#[test]
fn a_client_that_can_check_root_squash_is_told_its_grants() {
    let grants = |rights: &str, can_check: bool| {
        let mut lab = Lab::new();
        let mut open = MClientSession::new(SessionOp::RequestOpen, 0);
        open.metadata.features = feature::offered();
        if can_check {
            open.metadata.features.insert(feature::MDS_AUTH_CAPS_CHECK);
        }

        lab.connect(TENANT, rights);
        lab.send(TENANT, &open, 0);
        let auths = lab.take::<MClientSession>(TENANT).remove(0).cap_auths;
        auths.into_iter().map(|auth| (auth.scope.path, auth.scope.root_squash)).collect::<Vec<_>>()
    };

    let mixed = "allow rw path=/a/, allow rw root_squash, allow r path=/b, allow rw fsname=other";
    assert_eq!(grants(mixed, true), [(String::new(), true), ("a".to_owned(), false)]);
    assert_eq!(grants(mixed, false), []);
    assert_eq!(grants("allow rw path=/a", true), []);
}

#[test]
fn owners_are_offered_only_where_the_operator_allows_idmapped_mounts() {
    for idmapped_mounts in [false, true] {
        let mut lab = Lab::with(Settings { idmapped_mounts, ..Settings::default() });
        let offered = lab.mount(TENANT, "allow rw", &[]).metadata.features;
        assert_eq!((offered.has(19), offered.has(feature::HAS_OWNER_UIDGID)), (false, idmapped_mounts));
    }
}

#[test]
fn a_new_inode_gets_the_owner_that_the_request_names_if_the_key_allows_that_owner() {
    for (rights, owner, expected) in [
        ("allow rw", None, Ok((7, 7))),
        ("allow rw", Some((0, 9)), Ok((0, 9))),
        ("allow rw root_squash", Some((8, 9)), Ok((8, 9))),
        ("allow rw root_squash", Some((0, 9)), Err(Errno::EACCES)),
        ("allow rw uid=7 gids=7", Some((7, 7)), Ok((7, 7))),
        ("allow rw uid=7 gids=7", Some((0, 7)), Err(Errno::EACCES)),
    ] {
        let mut lab = lab_with(rights);
        lab.chmod("home", 0o777);
        let home = lab.ino("home");
        for request in [
            create(home, "file"),
            request(Op::Mkdir(Mode(0o755)), home, "dir"),
            request(Op::Mknod(MknodArgs::default()), home, "node"),
            with_path2(request(Op::Symlink, home, "link"), Ino::NONE, "f"),
        ] {
            let reply = lab.call(TENANT, &MClientRequest { caller_uid: 7, caller_gid: 7, owner, ..request });
            let found = match reply.result {
                0 => Ok((target(&reply).uid, target(&reply).gid)),
                error => Err(error),
            };
            assert_eq!(found, expected.map_err(Errno::negated), "{rights}, {owner:?}");
        }
    }
}

#[test]
fn a_full_pool_still_lets_users_delete() {
    let mut lab = lab_with("allow rwps");
    let pool = Arc::make_mut(&mut lab.osdmap.pools).get_mut(&PoolId(1)).unwrap();
    Arc::make_mut(pool).flags |= types::pool::flag::FULL;
    lab.blocklist(addr(99));

    let home = lab.ino("home");
    let file = lab.ino("home/f");
    for request in [
        create(home, "new"),
        with_path2(request(Op::Symlink, home, "new"), Ino::NONE, "f"),
        with_path2(request(Op::Link, home, "new"), home, "f"),
        with_path2(request(Op::Rename, home, "new"), home, "f"),
        request(Op::Mksnap, home, "/s"),
        set_xattr(file, "user.a", "1", XattrFlags::NONE),
    ] {
        assert_eq!(lab.try_as(TENANT, &request).err(), Some(Errno::ENOSPC), "{:?}", request.op);
    }

    assert!(may(&mut lab, Op::Unlink, "home/f") && may(&mut lab, Op::Rmdir, "home"));
    lab.file("by the administrator", 0);
}
