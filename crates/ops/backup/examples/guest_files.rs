//! Saves two raw disks as a server's backup, and checks what [`GuestFiles`] reads out of it.
//!
//! `tests/clients/steward/guest_files.sh` makes the disks, and runs this in their folder. One program makes
//! all requests, because each start of an emulated appliance is slow.

use backup::guest_files::{Download, EntryKind, GuestFiles, Refusal};
use backup::{Backup, Files, Repository, Store};
use backup_core::{CHUNK_BYTES, Disk, Id, Item, Kind};
use futures_util::TryStreamExt;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

const ROOT: &str = "vda1";
const DATA: &str = "guest/data";
/// Each of these files has its own name as content.
const ODD_NAMES: [&[u8]; 6] = [b"!touch hit", b"-rf", b"a\"b' | c\\", b"new\nline", b"~root", b"\xff\xfe"];
/// The store lacks the chunks that are full of this.
const LOST: u8 = b'L';

async fn save(repository: &Repository) -> anyhow::Result<Backup> {
    let mut files = Files::default();
    for name in ["vda", "vdb"] {
        let disk = bytes::Bytes::from(fs::read(name)?);
        let mut node = repository.put_bytes(name, 0, disk.clone()).await?;
        for (id, chunk) in node.content.iter_mut().zip(disk.chunks(CHUNK_BYTES as usize)) {
            if chunk.iter().all(|byte| *byte == LOST) {
                *id = Id::of(b"lost");
            }
        }

        files.nodes.insert(name.into(), node);
        files.manifest.disks.insert(name.into(), Disk::default());
    }

    let item = Item { kind: Kind::Server, id: "one".into() };
    repository.commit("fsid", &item, 0, &[("schedule", "test")], files).await
}

async fn collect(download: anyhow::Result<Download>) -> anyhow::Result<Vec<u8>> {
    download?.map_ok(Vec::from).try_concat().await
}

#[track_caller]
fn assert_refused<T>(result: anyhow::Result<T>, reason: &str) {
    let error = result.err().expect("it is refused");
    assert!(error.is::<Refusal>(), "{error:#}");
    assert!(error.to_string().contains(reason), "{error:#}");
}

async fn check(files: &GuestFiles) -> anyhow::Result<()> {
    let read = async |device: &str, path: &str| collect(files.read(device, path.as_ref()).await).await;

    println!("file systems: {:?}", files.file_systems());
    let found = files.file_systems().iter().map(|found| (found.device.as_str(), found.kind.as_str()));
    assert_eq!(Vec::from_iter(found), [(DATA, "ext4"), (ROOT, "ext4"), ("vdb2", "crypto_LUKS")]);
    let root = files.obvious_file_system().await?.expect("one has a system");
    assert_eq!((root.device.as_str(), root.label.as_str(), root.size), (ROOT, "system", 16 << 20));

    println!("a volume that spans both disks, and was never unmounted");
    assert!(read(DATA, "/random").await? == fs::read("random")?);
    assert_eq!(read(DATA, "/empty").await?, b"");

    println!("names stay text");
    let listing = files.list(ROOT, "/odd".as_ref()).await?;
    assert_eq!(Vec::from_iter(listing.entries.iter().map(|entry| entry.name.as_bytes())), ODD_NAMES);
    for entry in &listing.entries {
        assert_eq!((entry.kind, entry.size), (EntryKind::File, entry.name.len() as u64));
        let path = Path::new("/odd").join(&entry.name);
        assert_eq!(collect(files.read(ROOT, &path).await).await?, entry.name.as_bytes());
    }
    fs::write("odd.tar", collect(files.archive(ROOT, "/odd".as_ref()).await).await?)?;

    println!("paths stay in the guest");
    assert_eq!(read(ROOT, "/link").await?, b"guest");
    assert_eq!(read(ROOT, "../../etc/passwd").await?, b"guest");
    assert_eq!(read(ROOT, "/dev/sda").await?, b"a file");
    assert_eq!(files.stat(ROOT, "/etc/passwd".as_ref()).await?.mtime, 1_000_000_000);
    let listing = files.list(ROOT, "/".as_ref()).await?;
    let kind = |name| listing.entries.iter().find(|entry| entry.name == OsStr::new(name)).unwrap().kind;
    assert_eq!(["etc", "fifo", "link"].map(kind), [EntryKind::Folder, EntryKind::Other, EntryKind::Link]);

    println!("refusals");
    assert_refused(read(ROOT, "/nothing").await, "No such file");
    assert_refused(read(ROOT, "/fifo").await, "no regular file");
    assert_refused(read(ROOT, &"x".repeat(9000)).await, "too long");
    assert_refused(read("vdb2", "/").await, "is encrypted");
    assert_refused(read("/dev/sda1", "/").await, "no file system");
    assert_refused(files.list(ROOT, "/link".as_ref()).await, "no folder");
    assert_refused(files.archive(ROOT, "/e\ntc".as_ref()).await, "newline");

    println!("a large folder");
    let all = files.list(DATA, "/many".as_ref()).await?.entries;
    assert_eq!(all.len(), 300);
    let rest = files.list_after(DATA, "/many".as_ref(), &all[289].name).await?;
    assert_eq!((&rest.entries[..], rest.total, rest.is_truncated), (&all[290..], 300, false));

    println!("only a file in lost chunks fails, and a new appliance goes on");
    let error = read(DATA, "/lost").await.expect_err("its chunks are lost");
    assert!(error.to_string().contains("the store lacks the blob"), "{error:#}");
    assert_eq!(read(ROOT, "/etc/passwd").await?, b"guest");
    Ok(())
}

fn main() -> anyhow::Result<()> {
    runtime::block_on(async {
        let store = Store::new(&fs::canonicalize("store")?.to_string_lossy(), &Default::default())?;
        let repository = Repository::open_or_create(store, fs::read_to_string("key")?.trim()).await?;
        let backup = repository.locked(false, save(&repository)).await?;

        let files = GuestFiles::open(repository, &backup).await?;
        check(&files).await?;
        files.close().await
    })
}
