//! Making, linking, moving, listing and removing names.

use crate::lab::*;
use crate::paths::*;
use fs_types::client::*;
use fs_types::{Caps, Frag, Ino, Mode};
use mds_core::Settings;
use types::Errno;

#[test]
fn wrong_requests_get_the_errors_of_posix() {
    let mut lab = Lab::new();
    lab.mkdirs(&["a", "a/b", "empty"]);
    lab.file("f", 0);

    let mkdir = Op::Mkdir(Mode(0o755));
    let mknod = |mode| Op::Mknod(MknodArgs { mode: Mode(mode), rdev: 0 });
    for (op, path, errno) in [
        (mkdir.clone(), "a", Errno::EEXIST),
        (mkdir.clone(), "a/..", Errno::EEXIST),
        (Op::Rmdir, "a/.", Errno::ENOTEMPTY),
        (Op::Rmdir, "a/..", Errno::ENOTEMPTY),
        (mkdir.clone(), "f/x", Errno::ENOTDIR),
        (mkdir.clone(), "x\0y", Errno::EINVAL),
        (mkdir.clone(), &"n".repeat(256), Errno::ENAMETOOLONG),
        (mkdir, "", Errno::EINVAL),
        (create(Ino::ROOT, "").op, "f", Errno::EEXIST),
        (mknod(0o40755), "x", Errno::EINVAL),
        (Op::Symlink, "x", Errno::ENOENT),
        (Op::Unlink, "a", Errno::EISDIR),
        (Op::Unlink, "x", Errno::ENOENT),
        (Op::Rmdir, "f", Errno::ENOTDIR),
        (Op::Rmdir, "a", Errno::ENOTEMPTY),
        (Op::Readdir(ReaddirArgs::default()), "f", Errno::ENOTDIR),
        (Op::Open(open_args(OpenFlags::TRUNC)), "a", Errno::EISDIR),
        (Op::Unknown(0x1777), "f", Errno::EOPNOTSUPP),
    ] {
        assert_eq!(lab.run(op.clone(), path).err(), Some(errno), "{op:?} {path}");
    }

    for (op, from, to, errno) in [
        (Op::Rename, "a", "a/b/c", Errno::EINVAL),
        (Op::Rename, "empty", "a", Errno::ENOTEMPTY),
        (Op::Rename, "f", "empty", Errno::EISDIR),
        (Op::Rename, "empty", "f", Errno::ENOTDIR),
        (Op::Rename, "x", "y", Errno::ENOENT),
        (Op::Rename, "a/.", "y", Errno::EBUSY),
        (Op::Link, "a", "y", Errno::EPERM),
        (Op::Link, "f", "a", Errno::EEXIST),
    ] {
        assert_eq!(lab.two(op.clone(), from, to).err(), Some(errno), "{op:?} {from} {to}");
    }

    for ino in [Ino::NONE, Ino::MDS_DIR, Ino::stray_dir(0), Ino::GLOBAL_REALM, Ino(1 << 41)] {
        assert_eq!(lab.try_as(X, &getattr(ino)).err(), Some(Errno::ESTALE), "{ino}");
    }
    assert_eq!(lab.ls(""), ["a", "empty", "f"]);
}

#[test]
fn a_removed_directory_takes_no_new_name() {
    let mut lab = Lab::new();
    lab.mkdirs(&["d"]);
    let dir = lab.ino("d");
    lab.run(Op::Rmdir, "d").unwrap();
    assert_eq!(lab.try_as(X, &create(dir, "f")).err(), Some(Errno::ENOENT));
}

#[test]
fn a_setgid_directory_passes_on_its_group() {
    let mut lab = Lab::new();
    lab.mkdirs(&["d"]);
    let mask = SetattrMask::MODE | SetattrMask::GID;
    lab.setattr("d", SetattrArgs { mask, mode: Mode(0o2775), gid: 50, ..Default::default() }).unwrap();
    lab.mkdirs(&["d/sub"]);
    lab.file("d/f", 0);

    let sub = lab.stat("d/sub").unwrap();
    let file = lab.stat("d/f").unwrap();
    assert_eq!((sub.gid, sub.mode.permissions(), file.gid, file.mode.permissions()), (50, 0o2755, 50, 0o644));
}

#[test]
fn a_rename_replaces_its_victim_and_moves_the_statistics() {
    let mut lab = Lab::new();
    lab.mkdirs(&["a", "b"]);

    let moved = lab.file("a/f", 100);
    let victim = lab.file("b/g", 7);
    lab.two(Op::Rename, "a/f", "b/g").unwrap();
    lab.restart();
    assert_eq!((lab.ino("b/g"), lab.ls("a").len()), (moved, 0));
    assert_eq!((lab.stat("a").unwrap().rstat.rbytes, lab.stat("b").unwrap().rstat.rbytes), (0, 100));
    assert_eq!((lab.has_data(moved), lab.has_data(victim), lab.strays()), (true, false, 0));
}

#[test]
fn a_rename_onto_a_hard_link_expires_the_cached_names() {
    let mut lab = Lab::new();
    lab.file("new", 0);
    lab.file("old", 0);
    lab.two(Op::Link, "old", "backup").unwrap();
    assert!(lab.cap(X, Ino::ROOT).caps.contains(Caps::FILE_SHARED));

    lab.take::<MClientCaps>(X);
    assert!(lab.two(Op::Rename, "new", "old").unwrap().safe);
    assert!(
        lab.take::<MClientCaps>(X).iter().any(|m| m.ino == Ino::ROOT && !m.caps.contains(Caps::FILE_SHARED))
    );
}

#[test]
fn an_unlinked_file_stays_until_its_last_cap_goes() {
    let mut lab = Lab::new();
    let ino = lab.file("f", 10);
    lab.run(Op::Unlink, "f").unwrap();
    lab.wait(3);
    assert_eq!((target(&lab.call(X, &getattr(ino))).nlink, lab.has_data(ino)), (0, true));

    let relink = with_path2(request(Op::Link, Ino::ROOT, "again"), ino, "");
    assert_eq!(lab.try_as(X, &relink).err(), Some(Errno::ENOENT));
    lab.drop_caps();
    assert_eq!((lab.has_data(ino), lab.strays()), (false, 0));
}

#[test]
fn a_stray_with_links_moves_to_a_surviving_name() {
    let mut lab = Lab::new();
    lab.mkdirs(&["d"]);
    let ino = lab.file("first", 10);
    lab.two(Op::Link, "first", "d/second").unwrap();
    assert_eq!(lab.two(Op::Rename, "first", "d/second").map(|_| lab.stat("first").unwrap().nlink), Ok(2));

    lab.run(Op::Unlink, "first").unwrap();
    lab.restart();
    assert_eq!((lab.strays(), lab.has_data(ino)), (1, true));
    assert_eq!(lab.stat("d/second").map(|stat| (stat.ino, stat.nlink, stat.size)), Ok((ino, 1, 10)));

    lab.wait(1);
    assert_eq!((lab.strays(), lab.stat("d").unwrap().rstat.rbytes), (0, 10));
    lab.run(Op::Unlink, "d/second").unwrap();
    lab.drop_caps();
    assert!(!lab.has_data(ino));
}

#[test]
fn only_shrinking_raises_the_truncate_seq() {
    let mut lab = Lab::new();
    lab.file("f", 1000);

    let mut resize = |size, old_size| {
        let reply =
            lab.setattr("f", SetattrArgs { mask: SetattrMask::SIZE, size, old_size, ..Default::default() });
        reply.map(|reply| target(&reply)).map(|stat| (stat.size, stat.truncate_seq))
    };
    assert_eq!(resize(2000, 1000), Ok((2000, 1)));
    assert_eq!(resize(10, 2000), Ok((10, 2)));
    assert_eq!(resize(20, 30), Ok((20, 3)), "the client has written further than it has reported");
    assert_eq!(resize(u64::MAX, 20), Err(Errno::EFBIG));

    let stat = target(&lab.try_open("f", OpenFlags::WRONLY | OpenFlags::TRUNC).unwrap());
    assert_eq!((stat.size, stat.truncate_seq), (0, 4));
}

#[test]
fn a_listing_has_each_name_once_although_the_directory_splits() {
    let mut settings = Settings::default();
    settings.store.split_size = 40;
    let mut lab = Lab::with(settings);
    lab.mkdirs(&["d"]);

    let dir = lab.ino("d");
    let add =
        |lab: &mut Lab, name: &str| lab.try_as(X, &request(Op::Mkdir(Mode(0)), dir, name)).map(drop).unwrap();
    (0..30).for_each(|n| add(&mut lab, &format!("old{n}")));

    let mut args = ReaddirArgs { max_entries: 7, flags: ReaddirFlags::REPLY_BITFLAGS, ..Default::default() };
    let mut names: Vec<String> = Vec::new();
    for round in 0.. {
        let last = names.last().map_or("", String::as_str);
        let part = listing(&lab.call(X, &with_path2(request(Op::Readdir(args), dir, ""), Ino::NONE, last)));
        assert!(part.entries.len() <= 7 && !part.flags.contains(ListingFlags::FRAG_COMPLETE));

        names.extend(part.entries.iter().map(|entry| text(&entry.name)));
        args.frag = part.dir_stat.frag;
        if part.flags.contains(ListingFlags::FRAG_END) {
            if args.frag.is_rightmost() {
                break;
            }
            args.frag = Frag::new(args.frag.last() + 1, args.frag.bits());
        }

        if round == 1 {
            (0..30).for_each(|n| add(&mut lab, &format!("new{n}")));
            lab.wait(10);
        }
    }

    assert_ne!(args.frag, Frag::ROOT);
    assert!(
        names.is_sorted_by(|a, b| lab.rank.store().name_hash(dir, a.as_bytes())
            < lab.rank.store().name_hash(dir, b.as_bytes()))
    );
    assert_eq!(names.iter().filter(|name| name.starts_with("old")).count(), 30);
}

#[test]
fn file_handles_lead_back_to_names() {
    let mut lab = Lab::new();
    lab.mkdirs(&["d"]);
    let dir = lab.ino("d");
    let ino = lab.file("d/f", 0);
    lab.restart();

    let args = LookupInoArgs { mask: Caps::AUTH_SHARED, ..Default::default() };
    assert_eq!(target(&lab.call(X, &request(Op::LookupIno(args), ino, ""))).ino, ino);
    assert_eq!(target(&lab.call(X, &request(Op::LookupParent(args), ino, ""))).ino, dir);

    let name = |dir| with_path2(request(Op::LookupName(args), ino, ""), dir, "");
    assert_eq!(lab.call(X, &name(dir)).decode_trace().unwrap().dentry.unwrap().name, "f");
    assert_eq!(lab.try_as(X, &name(Ino::ROOT)).err(), Some(Errno::ENOENT));
    assert_eq!(lab.try_as(X, &request(Op::LookupParent(args), Ino::ROOT, "")).err(), Some(Errno::EINVAL));
}

#[test]
fn a_directory_keeps_its_limit_of_names() {
    let mut lab = Lab::with(Settings { dir_max_entries: 2, ..Settings::default() });
    lab.mkdirs(&["a", "b"]);
    assert_eq!(lab.run(Op::Mkdir(Mode(0)), "c").err(), Some(Errno::ENOSPC));
    lab.two(Op::Rename, "a", "b").unwrap();
    lab.mkdirs(&["c"]);
}
