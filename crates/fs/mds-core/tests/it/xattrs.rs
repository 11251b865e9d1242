//! Xattrs, stored and virtual: layouts, quotas and subvolumes.

use crate::lab::*;
use crate::paths::*;
use fs_types::client::*;
use fs_types::{Ino, Mode};
use types::Errno;

fn get_virtual(lab: &mut Lab, path: &str, name: &str) -> Result<String, Errno> {
    let request = with_path2(at(lab, Op::Getvxattr, path), Ino::NONE, name);
    lab.try_as(X, &request).map(|reply| text(&denc::from_bytes::<VxattrValue>(&reply.extra).unwrap().value))
}

#[test]
fn xattrs_keep_their_conditions_and_their_limit() {
    let mut lab = Lab::new();
    let ino = lab.file("f", 0);
    let half = "v".repeat(40_000);
    for (name, value, flags, errno) in [
        ("user.a", "1", XattrFlags::REPLACE, Some(Errno::ENODATA)),
        ("user.a", "1", XattrFlags::CREATE, None),
        ("user.a", "2", XattrFlags::CREATE, Some(Errno::EEXIST)),
        ("user.b", &half, XattrFlags::NONE, None),
        ("user.b", &half, XattrFlags::NONE, None),
        ("user.c", &half, XattrFlags::NONE, Some(Errno::ENOSPC)),
        ("user.b", "", XattrFlags::REMOVE, None),
        ("ceph.other", "1", XattrFlags::NONE, Some(Errno::EINVAL)),
        (&"n".repeat(256), "1", XattrFlags::NONE, Some(Errno::ERANGE)),
    ] {
        assert_eq!(lab.try_as(X, &set_xattr(ino, name, value, flags)).err(), errno, "{name} {flags:?}");
    }

    lab.restart();
    let xattrs = lab.stat("f").unwrap().xattrs.unwrap();
    assert_eq!(xattrs.iter().collect::<Vec<_>>(), [(&b"user.a"[..], &b"1"[..])]);
}

#[test]
fn a_new_inode_gets_the_acl_that_came_with_it() {
    let mut lab = Lab::new();
    let acl: fs_types::Xattrs = [(&b"system.posix_acl_access"[..], &b"acl"[..])].into_iter().collect();
    let mkdir = |data: &[u8]| MClientRequest {
        data: data.to_vec().into(),
        ..request(Op::Mkdir(Mode(0)), Ino::ROOT, "d")
    };
    assert_eq!(lab.try_as(X, &mkdir(&acl.as_bytes()[..9])).err(), Some(Errno::EINVAL));
    assert_eq!(target(&lab.call(X, &mkdir(acl.as_bytes()))).xattrs, Some(acl));
}

#[test]
fn files_inherit_the_nearest_layout_and_keep_it_once_written() {
    let mut lab = Lab::new();
    lab.mkdirs(&["d", "d/sub"]);
    lab.setxattr("d", "ceph.dir.layout", "stripe_unit=65536 stripe_count=2 pool=data pool_namespace=ns")
        .unwrap();
    lab.file("d/sub/empty", 0);
    lab.file("written", 1);

    let layout = lab.stat("d/sub/empty").unwrap().layout;
    assert_eq!((layout.stripe_unit, layout.stripe_count, text(&layout.namespace)), (65536, 2, "ns".into()));
    assert_eq!(
        get_virtual(&mut lab, "d/sub", "ceph.dir.layout.json").unwrap(),
        "{\"stripe_unit\": 65536, \"stripe_count\": 2, \"object_size\": 4194304, \"pool_name\": \"data\", \
         \"pool_id\": 2, \"pool_namespace\": \"ns\", \"inheritance\": \"@inherited\"}"
    );
    assert_eq!(get_virtual(&mut lab, "d", "ceph.file.layout.json"), Err(Errno::ENODATA));

    let json = r#"{"stripe_unit": 65536, "stripe_count": 1, "object_size": 65536, "pool_id": 2}"#;
    for (path, name, value, errno) in [
        ("d/sub/empty", "ceph.file.layout.json", json, None),
        ("d/sub/empty", "ceph.file.layout.json", "{}", Some(Errno::EINVAL)),
        ("written", "ceph.file.layout.stripe_count", "2", Some(Errno::ENOTEMPTY)),
        ("written", "ceph.dir.layout.stripe_count", "2", Some(Errno::EINVAL)),
        ("d", "ceph.dir.layout.stripe_unit", "1000", Some(Errno::EINVAL)),
        ("d", "ceph.dir.layout.stripe_count", "4097", Some(Errno::EINVAL)),
        ("d", "ceph.dir.layout.pool", "meta", Some(Errno::EINVAL)),
        ("d", "ceph.dir.layout.pool", "absent", Some(Errno::EINVAL)),
        ("d", "ceph.dir.layout.colour", "red", Some(Errno::ENODATA)),
    ] {
        assert_eq!(lab.setxattr(path, name, value).err(), errno, "{path} {name} {value}");
    }

    let remove = with_path2(at(&mut lab, Op::Rmxattr, "d"), Ino::NONE, "ceph.dir.layout");
    lab.try_as(X, &remove).unwrap();
    assert!(get_virtual(&mut lab, "d", "ceph.dir.layout.json").unwrap().contains("@default"));
}

#[test]
fn a_quota_makes_a_realm_and_its_usage_is_pushed() {
    let mut lab = Lab::new();
    lab.mkdirs(&["q", "q/deep"]);

    let dir = lab.ino("q");
    let deep = lab.ino("q/deep");
    lab.call(Y, &getattr(dir));
    assert_eq!(lab.setxattr("q", "ceph.quota.max_files", "-1").err(), Some(Errno::EINVAL));
    lab.setxattr("q", "ceph.quota", "max_bytes=1K max_files=1000").unwrap();
    lab.wait(1);

    let split = lab.take::<MClientSnap>(X).pop().unwrap();
    assert_eq!((split.op, split.split, split.split_inos), (SnapOp::Split, dir, vec![dir, deep]));
    assert_eq!(lab.take::<MClientQuota>(Y).pop().unwrap().quota.max_bytes, 1024);

    lab.file("q/deep/small", 1);
    lab.wait(1);
    assert_eq!(lab.take::<MClientQuota>(Y), [], "far from the limit");

    lab.file("q/deep/large", 1000);
    lab.wait(1);
    assert_eq!(lab.take::<MClientQuota>(Y).pop().map(|push| (push.rbytes, push.rfiles)), Some((1001, 2)));
}

#[test]
fn nothing_crosses_the_boundary_of_a_subvolume() {
    let mut lab = Lab::new();
    lab.mkdirs(&["v", "v/inner"]);
    lab.setxattr("v", "ceph.dir.subvolume", "1").unwrap();
    lab.file("v/f", 0);
    assert_eq!(lab.two(Op::Rename, "v/f", "f").err(), Some(Errno::EXDEV));
    assert_eq!(lab.two(Op::Link, "v/f", "f").err(), Some(Errno::EXDEV));
    assert_eq!(lab.setxattr("v/inner", "ceph.dir.subvolume", "1").err(), Some(Errno::EINVAL));
    assert_eq!(lab.run(Op::Mksnap, "v/inner/.snap/s").err(), Some(Errno::EPERM));

    lab.two(Op::Link, "v/f", "v/inner/f").unwrap();
    lab.run(Op::Mksnap, "v/.snap/s").unwrap();
    lab.two(Op::Rename, "v", "w").unwrap();
    lab.run(Op::Unlink, "w/inner/f").unwrap();
    lab.setxattr("w", "ceph.dir.subvolume", "0").unwrap();
    lab.two(Op::Rename, "w/f", "f").unwrap();
}

#[test]
fn a_subvolume_keeps_its_mark_while_it_may_have_hard_links() {
    let mut settings = mds_core::Settings::default();
    settings.store.cache_bytes = 50 * 4096;
    let mut lab = Lab::with(settings);
    let clear = |lab: &mut Lab| lab.setxattr("v", "ceph.dir.subvolume", "0").err();

    lab.mkdirs(&["v", "v/a", "v/a/deep", "v/b"]);
    lab.setxattr("v", "ceph.dir.subvolume", "1").unwrap();
    lab.file("v/a/deep/first", 1);
    lab.two(Op::Link, "v/a/deep/first", "v/b/second").unwrap();
    lab.restart();
    assert_eq!(clear(&mut lab), Some(Errno::EMLINK));

    lab.run(Op::Unlink, "v/b/second").unwrap();
    let names: Vec<String> = (0..50).map(|n| format!("v/b/{n}")).collect();
    names.iter().for_each(|name| lab.mkdirs(&[name]));
    assert_eq!(clear(&mut lab), Some(Errno::ENOTEMPTY), "too large to be searched");

    names.iter().for_each(|name| drop(lab.run(Op::Rmdir, name).unwrap()));
    assert_eq!(clear(&mut lab), None);
}
