//! A client that sends well-formed nonsense must neither crash the rank nor hold up another for good.

use crate::lab::*;
use fs_types::client::*;
use fs_types::{Caps, Frag, Ino, Layout, Mode};
use rng::Rng;
use types::{Epoch, SnapId};

fn pick<T: Copy>(rng: &mut Rng, items: &[T]) -> T {
    *rng.pick(items)
}

fn number(rng: &mut Rng) -> u64 {
    pick(rng, &[0, 1, 2, 3, 5000, 9 << 20, u64::MAX - 1, u64::MAX])
}

fn bits(rng: &mut Rng) -> Caps {
    let random = Caps(rng.below(1 << 17) as u32);
    pick(rng, &[Caps::NONE, Caps::ANY, Caps::FILE_WR, random])
}

fn cap_message(rng: &mut Rng, ino: Ino, cap: Held) -> MClientCaps {
    MClientCaps {
        op: pick(rng, &[CapOp::Update, CapOp::Update, CapOp::Flush, CapOp::FlushSnap, CapOp::Import]),
        ino,
        cap_id: cap.id,
        seq: cap.seq.wrapping_sub(pick(rng, &[0, 0, 1, u32::MAX])),
        issue_seq: cap.issue_seq.wrapping_sub(pick(rng, &[0, 0, 1])),
        caps: bits(rng),
        wanted: bits(rng),
        dirty: bits(rng),
        snap_follows: SnapId(number(rng)),
        size: number(rng),
        max_size: number(rng) % (16 << 20),
        change_attr: number(rng),
        xattr_version: number(rng),
        xattrs: Some([(&b"user.a"[..], &b"b"[..])].into_iter().collect()),
        mode: Mode(number(rng) as u32),
        oldest_flush_tid: number(rng),
        osd_epoch_barrier: Epoch(number(rng) as u32),
        ..MClientCaps::default()
    }
}

/// The operations with the most arguments, at their extremes.
fn odd_request(rng: &mut Rng, inos: &[Ino]) -> MClientRequest {
    let [a, b, c] = [(); 3].map(|()| pick(rng, &[0, 1, 65536, 0xffff_0000, 25 << 24, u32::MAX]));
    let start = number(rng);
    let length = number(rng);
    let rule = LockRule::from_code(rng.below(6) as u8);
    let kind = LockType::from_code(rng.below(5) as u8);
    let lock = FileLockArgs { rule, kind, start, length, wait: rng.one_in(2), ..FileLockArgs::default() };
    let listing = ReaddirArgs { frag: Frag(a), max_bytes: b, offset_hash: c, ..ReaddirArgs::default() };

    let handle = LookupInoArgs { snap: SnapId(start), parent: pick(rng, inos), hash: a, mask: bits(rng) };
    let layout = Layout { stripe_unit: a, stripe_count: b, object_size: a, ..Layout::NONE };
    let set = Op::Setxattr(SetxattrArgs { flags: XattrFlags(a), ..SetxattrArgs::default() });
    let ops = [
        Op::SetFileLock(lock),
        Op::GetFileLock(lock),
        Op::Readdir(listing),
        Op::Lssnap(listing),
        Op::LookupIno(handle),
        Op::LookupParent(handle),
        Op::LookupName(handle),
        Op::SetLayout(layout.clone()),
        Op::SetDirLayout(layout),
        Op::Mknod(MknodArgs { mode: Mode(a), rdev: b }),
        Op::Symlink,
        Op::RenameSnap,
        Op::Getvxattr,
        Op::Rmxattr,
        set.clone(),
        set,
    ];

    let groups =
        ["user.", "ceph.dir.layout", "ceph.file.layout", "ceph.quota", "ceph.dir.pin", "ceph.dir.subvolume"];
    let name = [pick(rng, &groups), pick(rng, &["", "", ".json", ".max_files", ".stripe_count", ".random"])]
        .concat();

    let values =
        ["", "1", "NaN", "=", "4294967295", "max_bytes=7E", "stripe_count=4294967295", "{\"pool_id\":[]}"];
    MClientRequest {
        path2: FilePath::new(pick(rng, inos), name),
        data: pick(rng, &values).into(),
        ..request(rng.pick(&ops).clone(), pick(rng, inos), pick(rng, &["", "", "", "f", "/", "/s", "d//f"]))
    }
}

fn any_request(rng: &mut Rng, inos: &[Ino]) -> MClientRequest {
    if rng.one_in(3) {
        return odd_request(rng, inos);
    }

    let names = ["", "f", "g", "d", "/s", "/s/f"];
    let mask = SetattrMask(rng.below(1 << 10) as u32);
    let ops = [
        Op::Lookup(bits(rng)),
        Op::Getattr(bits(rng)),
        Op::Open(open_args(pick(rng, &[OpenFlags::NONE, OpenFlags::RDWR, OpenFlags::TRUNC]))),
        Op::Create(open_args(OpenFlags::RDWR | OpenFlags::CREAT)),
        Op::Setattr(SetattrArgs { mask, size: number(rng) % 10_000, ..SetattrArgs::default() }),
        Op::Readdir(ReaddirArgs::default()),
        Op::Mkdir(Mode(0o755)),
        Op::Link,
        Op::Unlink,
        Op::Rmdir,
        Op::Rename,
        Op::Mksnap,
        Op::Rmsnap,
    ];

    let op = rng.pick(&ops).clone();
    MClientRequest {
        path2: FilePath::new(pick(rng, inos), pick(rng, &names)),
        flags: RequestFlags(rng.below(8) as u32),
        ino: pick(rng, inos),
        ..request(op, pick(rng, inos), pick(rng, &names))
    }
}

fn run(seed: u64) {
    let mut lab = Lab::new();
    let rng = &mut Rng::stream(seed, 0);
    let dir = target(&lab.call(Y, &request(Op::Mkdir(Mode(0o755)), Ino::ROOT, "d"))).ino;
    let first = lab.create(X, "f");
    let mut inos = vec![Ino::NONE, Ino::GLOBAL_REALM, Ino::stray_dir(0), Ino(1 << 41), first, first];
    inos.extend([Ino::ROOT, dir].repeat(3));

    let mut waiting = Vec::new();
    lab.client(X).is_lying = true;
    for _ in 0..120 {
        let ino = pick(rng, &inos);
        match rng.below(20) {
            0..=6 => _ = lab.submit(X, &any_request(rng, &inos)),
            7..=11 => {
                let message = cap_message(rng, ino, lab.cap(X, ino));
                lab.send(X, &message, number(rng));
            }
            12 if lab.client(X).caps.contains_key(&ino) => lab.release(X, ino),
            13..=15 => waiting.push(lab.submit(Y, &any_request(rng, &inos))),
            16 | 17 => lab.obey_all(),
            18 => lab.wait(1),
            _ if rng.below(3) == 0 => {
                lab.wait(1);
                lab.fail_over();
                waiting.clear();
                lab.connect(X, "allow *");
                (0..3).for_each(|_| _ = lab.submit(X, &any_request(rng, &inos)));
                lab.client(X).caps.insert(ino, Held { id: number(rng), caps: bits(rng), ..Held::default() });
                lab.reconnect(X);
                lab.come_back(Y);
            }
            _ => inos.extend(lab.client(X).caps.keys()),
        }
    }

    lab.client(X).is_silent = true;
    for _ in 0..75 {
        lab.wait(1);
        lab.obey_all();
    }
    assert!(waiting.iter().all(|tid| lab.reply(Y, *tid).is_some()), "seed {seed}: {}", lab.rank.ops_json());
}

#[test]
fn nonsense_neither_crashes_the_rank_nor_stalls_others() {
    for seed in testkit::seeds(0..10) {
        println!("seed {seed}");
        run(seed);
    }
}
