//! The store on real files: made, used, unmounted with and without a checkpoint, locked, linked.

use bytes::Bytes;
use disk::{DiskError, DiskOptions, DiskStore, StoreConfig};
use levels::{Level, StorageLevel};
use objstore::{CollId, CommitToken, Fetch, ObjectStore, Transaction, TxnOp};
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use store_core::OpenError;
use tempfile::{TempDir, tempdir};
use types::{Fsid, HObject};

fn options(folder: &TempDir) -> DiskOptions {
    let mut o = DiskOptions::new(folder.path().join("osd-0"));
    o.data_bytes = 64 << 20;
    o.journal_bytes = 4 << 20;
    o
}

fn object(n: u32) -> HObject {
    HObject { name: Bytes::from(format!("o{n}")), hash: n, ..HObject::MIN }
}

fn wait(s: &mut DiskStore, n: usize) -> Vec<CommitToken> {
    let mut out = Vec::new();
    while out.len() < n {
        s.kick();
        s.poll_commits(&mut out);
        assert_eq!(s.failure(), None);
        s.wait(Duration::from_millis(20));
    }

    out
}

fn content(n: u32, len: usize) -> Bytes {
    (0..len).map(|i| (i as u32 * 31 + n) as u8).collect()
}

fn write(n: u32, len: usize) -> Transaction {
    let data = content(n, len);
    let ops = vec![TxnOp::Write { coll: CollId::Meta, oid: object(n), off: u64::from(n), data }];
    Transaction { will_read: n.is_multiple_of(2), ..ops.into() }
}

fn check(s: &DiskStore, n: u32, len: usize) {
    let b = s.read(CollId::Meta, &object(n), u64::from(n), len as u64).unwrap();
    assert_eq!(b.len(), len);
    assert!(b.iter().enumerate().all(|(i, x)| *x == (i as u32 * 31 + n) as u8), "object {n}");
}

#[test]
fn what_was_committed_is_there_after_close_and_after_drop() {
    for direct in [true, false] {
        let folder = tempdir().unwrap();
        let mut opts = options(&folder);
        opts.direct_journal = direct;
        assert!(!DiskStore::exists(&opts.dir));
        DiskStore::mkfs(&opts, Fsid([3; 16])).unwrap();
        assert!(DiskStore::exists(&opts.dir));
        assert!(matches!(DiskStore::mkfs(&opts, Fsid([4; 16])), Err(DiskError::Exists(_))));

        let wakes = Arc::new(AtomicU64::new(0));
        let hook = wakes.clone();
        let open = || {
            let hook = hook.clone();
            DiskStore::open(
                &opts,
                Arc::new(move || {
                    let _ = hook.fetch_add(1, Ordering::Relaxed);
                }),
            )
            .unwrap()
        };

        let mut s = open();
        s.queue(Transaction::from(vec![TxnOp::CreateColl { coll: CollId::Meta }]), CommitToken(0)).unwrap();
        let sizes = [10usize, 4096, 5000, 70_000, 900_000, 65_536];
        for round in 0..5u32 {
            for (i, len) in sizes.iter().enumerate() {
                let n = round * 10 + i as u32;
                s.queue(write(n, *len), CommitToken(u64::from(n))).unwrap();
            }

            let want = sizes.len() + usize::from(round == 0);
            assert_eq!(wait(&mut s, want).len(), want);
            s = match round {
                1 => {
                    s.close(Duration::from_secs(20));
                    open()
                }
                2 | 3 => {
                    drop(s);
                    open()
                }
                _ => s,
            };

            for r in 0..=round {
                for (i, len) in sizes.iter().enumerate() {
                    check(&s, r * 10 + i as u32, *len);
                }
            }
        }

        assert_eq!(s.uuid(), Fsid([3; 16]));
        assert!(wakes.load(Ordering::Relaxed) >= 5);
    }
}

#[test]
fn space_of_a_removed_object_comes_free_although_nothing_else_happens() {
    let folder = tempdir().unwrap();
    let opts = options(&folder);
    DiskStore::mkfs(&opts, Fsid([3; 16])).unwrap();

    let mut s = DiskStore::open(&opts, Arc::new(|| ())).unwrap();
    s.queue(Transaction::from(vec![TxnOp::CreateColl { coll: CollId::Meta }]), CommitToken(0)).unwrap();
    s.queue(write(2, 8 << 20), CommitToken(1)).unwrap();
    wait(&mut s, 2);

    let turns = |s: &mut DiskStore, is_done: &dyn Fn(&DiskStore) -> bool| {
        for _ in 0..1000 {
            s.tick();
            s.kick();
            s.wait(Duration::from_millis(20));
            s.poll_commits(&mut Vec::new());
            if is_done(s) {
                return;
            }
        }

        panic!("{:?}, {} bytes free", s.counters(), s.statfs().available);
    };

    // From now on only the index knows the object's place.
    s.close(Duration::from_secs(20));

    let mut s = DiskStore::open(&opts, Arc::new(|| ())).unwrap();
    let free = s.statfs().available;
    let remove = vec![TxnOp::Remove { coll: CollId::Meta, oid: object(2) }];
    s.queue(Transaction::from(remove), CommitToken(2)).unwrap();
    wait(&mut s, 1);
    turns(&mut s, &|s| s.statfs().available >= free + (8 << 20));
}

#[test]
fn a_mounted_store_is_locked() {
    let folder = tempdir().unwrap();
    let opts = options(&folder);
    DiskStore::mkfs(&opts, Fsid([3; 16])).unwrap();

    let s = DiskStore::open(&opts, Arc::new(|| {})).unwrap();
    assert!(matches!(DiskStore::open(&opts, Arc::new(|| {})), Err(DiskError::Busy(_))));
    drop(s);
    DiskStore::open(&opts, Arc::new(|| {})).unwrap();
}

#[test]
fn data_and_journal_may_be_elsewhere() {
    let folder = tempdir().unwrap();
    let mut opts = options(&folder);
    opts.journal = Some(folder.path().join("fast-journal"));
    opts.data = Some(folder.path().join("data-disk"));
    DiskStore::mkfs(&opts, Fsid([3; 16])).unwrap();
    assert_eq!(std::fs::read_link(opts.dir.join("journal")).unwrap(), folder.path().join("fast-journal"));
    assert_eq!(std::fs::metadata(folder.path().join("fast-journal")).unwrap().len(), 4 << 20);

    let mut s = DiskStore::open(&opts, Arc::new(|| {})).unwrap();
    s.queue(Transaction::from(vec![TxnOp::CreateColl { coll: CollId::Meta }]), CommitToken(1)).unwrap();
    assert_eq!(wait(&mut s, 1), vec![CommitToken(1)]);
}

#[test]
fn mkfs_leaves_the_data_of_others_alone() {
    let folder = tempdir().unwrap();
    let theirs = folder.path().join("theirs");
    std::fs::write(&theirs, "precious").unwrap();

    for (data, journal) in [(Some(theirs.clone()), None), (None, Some(theirs.clone()))] {
        let opts = DiskOptions { data, journal, ..options(&folder) };
        assert!(matches!(DiskStore::mkfs(&opts, Fsid([3; 16])), Err(DiskError::NotBlank(_))));
        assert_eq!(std::fs::read(&theirs).unwrap(), b"precious");
    }
}

#[test]
fn a_store_does_not_start_without_its_own_journal() {
    let folder = tempdir().unwrap();
    let [a, b] = [1, 2].map(|n| {
        let opts = DiskOptions { dir: folder.path().join(n.to_string()), ..options(&folder) };
        DiskStore::mkfs(&opts, Fsid([n; 16])).unwrap();
        let mut s = DiskStore::open(&opts, Arc::new(|| {})).unwrap();
        s.queue(Transaction::from(vec![TxnOp::CreateColl { coll: CollId::Meta }]), CommitToken(1)).unwrap();
        s.close(Duration::from_secs(30));
        opts
    });

    let [own, foreign] = [&a, &b].map(|opts| std::fs::read(opts.dir.join("journal")).unwrap());
    for (journal, starts) in [(vec![0; own.len()], false), (foreign, false), (own, true)] {
        std::fs::write(a.dir.join("journal"), journal).unwrap();
        assert_eq!(DiskStore::open(&a, Arc::new(|| {})).is_ok(), starts);
    }
}

#[test]
fn a_journal_of_another_store_is_not_replayed() {
    let folder = tempdir().unwrap();
    let mut a = options(&folder);
    a.journal = Some(folder.path().join("journal"));
    DiskStore::mkfs(&a, Fsid([1; 16])).unwrap();

    let mut s = DiskStore::open(&a, Arc::new(|| {})).unwrap();
    s.queue(Transaction::from(vec![TxnOp::CreateColl { coll: CollId::Meta }]), CommitToken(1)).unwrap();
    wait(&mut s, 1);
    drop(s);

    let journal = std::fs::read(folder.path().join("journal")).unwrap();
    let mut b = options(&folder);
    b.dir = folder.path().join("osd-1");
    DiskStore::mkfs(&b, Fsid([2; 16])).unwrap();
    std::fs::write(b.dir.join("journal"), journal).unwrap();

    let error = DiskStore::open(&b, Arc::new(|| {})).err();
    assert!(matches!(error, Some(DiskError::Open { source: OpenError::LostJournal, .. })), "{error:?}");
    assert!(DiskStore::open_to_repair(&b, Arc::new(|| {})).unwrap().collections().is_empty());
}

/// Makes a store of the same uuid as all others, commits so many records, and answers its journal.
fn journal_with_records(opts: &DiskOptions, records: u64) -> Vec<u8> {
    DiskStore::mkfs(opts, Fsid([1; 16])).unwrap();

    let mut s = DiskStore::open(opts, Arc::new(|| {})).unwrap();
    for n in 0..records {
        s.queue(Transaction::new(), CommitToken(n)).unwrap();
        wait(&mut s, 1);
    }
    drop(s);

    std::fs::read(opts.dir.join("journal")).unwrap()
}

#[test]
fn records_of_an_earlier_store_with_the_same_uuid_count_for_nothing() {
    let folders = [tempdir().unwrap(), tempdir().unwrap()];
    let [earlier, later] = folders.each_ref().map(options);
    let mut journal = journal_with_records(&earlier, 10);

    // Of a block device, only the start is wiped.
    journal[..8192].copy_from_slice(&journal_with_records(&later, 0)[..8192]);
    std::fs::write(later.dir.join("journal"), journal).unwrap();

    let s = DiskStore::open(&later, Arc::new(|| {})).unwrap();
    assert_eq!(s.counters().journal_used_bytes, 0);
}

/// Bytes that this thread has read from devices, and not from the page cache.
fn device_read_bytes() -> u64 {
    let counters = std::fs::read_to_string("/proc/thread-self/io").unwrap();
    counters.lines().find_map(|line| line.strip_prefix("read_bytes: ")).unwrap().parse().unwrap()
}

/// After a failed sync the page cache has bytes that the device lacks, and no later sync says so.
#[test]
fn a_mount_reads_superblocks_and_journal_from_the_device() {
    let folder = tempfile::tempdir_in("/var/tmp").unwrap();
    let opts = options(&folder);
    DiskStore::mkfs(&opts, Fsid([3; 16])).unwrap();

    let before = device_read_bytes();
    DiskStore::open(&opts, Arc::new(|| {})).unwrap();
    let bytes = device_read_bytes() - before;
    assert!(bytes >= opts.journal_bytes + 4 * 4096, "{bytes}");
}

#[test]
fn a_long_read_is_checked_piece_by_piece_and_names_the_first_bad_unit() {
    let folder = tempdir().unwrap();
    let opts = options(&folder);
    DiskStore::mkfs(&opts, Fsid([7; 16])).unwrap();
    let mut s = DiskStore::open(&opts, Arc::new(|| {})).unwrap();
    s.queue(Transaction::from(vec![TxnOp::CreateColl { coll: CollId::Meta }]), CommitToken(1)).unwrap();
    let data: Vec<u8> = (0..256u32).flat_map(|unit| [unit.to_le_bytes(); 1024].concat()).collect();
    let write = TxnOp::Write { coll: CollId::Meta, oid: object(0), off: 0, data: data.clone().into() };
    s.queue(Transaction { will_read: true, ..vec![write].into() }, CommitToken(2)).unwrap();
    assert_eq!(wait(&mut s, 2).len(), 2);
    let mut out = b"head".to_vec();
    let crc = s.read_into(CollId::Meta, &object(0), 0, 1 << 20, &mut out, 0).unwrap();
    assert!(crc.is_some() && out[..4] == *b"head" && out[4..] == data[..]);

    // Behind the store's back: one byte of unit 200.
    use std::os::unix::fs::FileExt;
    let block = std::fs::OpenOptions::new().read(true).write(true).open(opts.dir.join("block")).unwrap();
    let mut unit = [0; 4096];
    let at = (0..64 << 8).map(|n| n * 4096).find(|at| {
        block.read_exact_at(&mut unit, *at).unwrap();
        unit[..] == data[200 * 4096..201 * 4096]
    });
    block.write_all_at(&[1], at.unwrap() + 77).unwrap();
    let bad = objstore::StoreError::Corrupt { oid: object(0), offset: 200 * 4096 };
    let mut out = Vec::new();
    assert_eq!(s.read_into(CollId::Meta, &object(0), 0, 1 << 20, &mut out, 0), Err(bad.clone()));
    assert_eq!(s.read(CollId::Meta, &object(0), 0, 1 << 20), Err(bad));
    assert_eq!(s.read(CollId::Meta, &object(0), 0, 200 * 4096).unwrap(), data[..200 * 4096]);
}

/// A mounted store on a disk (`/tmp` may be in memory), with objects of `len` bytes that only the device has.
fn cold_store(objects: u32, len: usize, io_uring: bool) -> (TempDir, DiskOptions, DiskStore) {
    let folder = tempfile::tempdir_in("/var/tmp").unwrap();
    let opts = DiskOptions { io_uring, trim_interval: Duration::ZERO, ..options(&folder) };
    DiskStore::mkfs(&opts, Fsid([3; 16])).unwrap();

    let mut s = DiskStore::open(&opts, Arc::new(|| ())).unwrap();
    s.raise_level(StorageLevel::NEWEST);
    s.queue(Transaction::from(vec![TxnOp::CreateColl { coll: CollId::Meta }]), CommitToken(0)).unwrap();
    (0..objects).for_each(|n| s.queue(write(n, len), CommitToken(0)).unwrap());
    s.close(Duration::from_secs(60));

    let s = DiskStore::open(&opts, Arc::new(|| ())).unwrap();
    let block = std::fs::File::open(opts.dir.join("block")).unwrap();
    rustix::fs::fadvise(block, 0, None, rustix::fs::Advice::DontNeed).unwrap();
    (folder, opts, s)
}

/// Runs the store as its owner would, until `is_done`.
fn run_until(s: &mut DiskStore, mut is_done: impl FnMut(&mut DiskStore) -> bool) {
    let start = Instant::now();
    while !is_done(s) {
        assert!(start.elapsed().as_secs() < 60 && s.failure().is_none(), "{:?}", s.counters());
        s.tick();
        s.wait(Duration::from_millis(5));
        s.poll_commits(&mut Vec::new());
    }
}

#[test]
fn cold_reads_are_in_flight_together_and_none_blocks() {
    const LEN: usize = 20_000;

    for (io_uring, new_fetch) in
        [(true, Fetch::new as fn(_) -> _), (false, Fetch::new), (true, Fetch::uncached)]
    {
        let (_folder, _, mut s) = cold_store(20, LEN, io_uring);
        let blocking = s.counters().blocking_reads;
        let mut waiting: Vec<(u32, Fetch)> = (0..20).map(|n| (n, new_fetch(CollId::Meta))).collect();
        let mut most_in_flight = 0;

        let mut woken = vec![CollId::Meta];
        run_until(&mut s, |s| {
            woken.extend(s.take_fetched());
            if woken.pop().is_some() {
                waiting.retain_mut(|(n, fetch)| {
                    let read = || s.read(CollId::Meta, &object(*n), u64::from(*n), LEN as u64);
                    let bytes = if fetch.is_pending() { None } else { objstore::attempt(s, fetch, read) };
                    bytes.map(|bytes| assert!(bytes.unwrap() == content(*n, LEN), "object {n}")).is_none()
                });
            }

            s.kick();
            most_in_flight = most_in_flight.max(s.device_times().reads_in_flight);
            waiting.is_empty()
        });
        assert!(most_in_flight >= 10, "{most_in_flight}");
        assert_eq!(s.counters().blocking_reads, blocking);
    }
}

#[test]
fn a_file_that_has_grown_gives_more_space_at_a_mount_and_while_mounted() {
    let (_folder, opts, mut s) = cold_store(2, 100_000, true);
    let block = std::fs::OpenOptions::new().write(true).open(opts.dir.join("block")).unwrap();
    let free = s.statfs().available;
    block.set_len(128 << 20).unwrap();
    run_until(&mut s, |s| s.statfs().available > free + (56 << 20));
    drop(s);
    block.set_len(192 << 20).unwrap();

    let mut s = DiskStore::open(&opts, Arc::new(|| ())).unwrap();
    run_until(&mut s, |s| s.statfs().available > free + (112 << 20));
    check(&s, 1, 100_000);
}

#[test]
fn freed_space_goes_back_to_the_file_system_once_discard_is_on() {
    let (_folder, opts, mut s) = cold_store(2, 8 << 20, true);
    let allocated = || opts.dir.join("block").metadata().unwrap().blocks() * 512;
    s.reconfigure(&DiskOptions { discard: false, ..opts.clone() });

    let free = s.statfs().available;
    let remove = vec![TxnOp::Remove { coll: CollId::Meta, oid: object(0) }];
    s.queue(Transaction::from(remove), CommitToken(1)).unwrap();
    s.request_checkpoint();
    run_until(&mut s, |s| s.statfs().available > free + (7 << 20));

    let mut turns = 0..20;
    run_until(&mut s, |_| turns.next().is_none());
    assert!(allocated() >= 16 << 20);

    s.reconfigure(&opts);
    run_until(&mut s, |_| allocated() < 11 << 20);
    check(&s, 1, 8 << 20);
}

#[test]
fn the_caches_shrink_when_memory_is_taken_away() {
    let (_folder, opts, mut s) = cold_store(1000, 1, true);
    let cached_after_use = |s: &DiskStore| {
        (0..1000).for_each(|n| assert!(s.stat(CollId::Meta, &object(n)).is_ok()));
        s.counters().cached_objects
    };
    assert_eq!(cached_after_use(&s), 1000);
    s.reconfigure(&DiskOptions { config: StoreConfig::with_memory(1 << 20), ..opts });
    assert!(cached_after_use(&s) < 500);
}
