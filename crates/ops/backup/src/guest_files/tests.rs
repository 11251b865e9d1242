//! What the appliance can send, with seeded input: requests by NBD, and a file's attributes.

use super::disk_server::DiskServer;
use super::{Entry, EntryKind};
use crate::tests::{Site, mutate};
use crate::{Backup, Files};
use backup_core::{CHUNK_BYTES, Disk, Item, Kind};
use rng::Rng;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::task::LocalSet;

const DISK_BYTES: u64 = CHUNK_BYTES + 5000;
/// The client's flags, the option `STRUCTURED_REPLY`, and `GO` for the default export.
const HANDSHAKE: &[u8] = b"\0\0\0\x01IHAVEOPT\0\0\0\x08\0\0\0\0IHAVEOPT\0\0\0\x07\0\0\0\x06\0\0\0\0\0\0";
/// The greeting, the first option's refusal, the export's description, and the acknowledgement.
const HANDSHAKE_REPLY_BYTES: usize = 18 + 20 + 32 + 20;
const COOKIE: &[u8] = b"a cookie";
const EIO: u32 = 5;
const EINVAL: u32 = 22;

/// Saves a disk of random bytes, and serves it.
async fn serve(site: &Site) -> (DiskServer, Backup, Vec<u8>) {
    let mut disk = vec![0; DISK_BYTES as usize];
    Rng::stream(0, 0).fill(&mut disk);

    let repository = site.open().await;
    let save = async {
        let mut files = Files::default();
        files.nodes.insert("vda".into(), repository.put_bytes("vda", 0, disk.clone().into()).await?);
        files.manifest.disks.insert("vda".into(), Disk::default());
        repository.commit("fsid", &Item { kind: Kind::Rbd, id: "a".into() }, 0, &[], files).await
    };
    let backup = repository.locked(false, save).await.unwrap();

    let (server, _) = DiskServer::start(repository, backup.clone(), None).await.unwrap();
    (server, backup, disk)
}

fn session(offset: u64, length: u32) -> Vec<u8> {
    [HANDSHAKE, b"\x25\x60\x95\x13\0\0\0\0", COOKIE, &offset.to_be_bytes(), &length.to_be_bytes()].concat()
}

/// All that the server sends on a connection that gets these bytes.
async fn exchange(server: &DiskServer, input: &[u8]) -> Vec<u8> {
    let mut stream = UnixStream::connect(&server.sockets[0]).await.unwrap();
    stream.write_all(input).await.unwrap();
    stream.shutdown().await.unwrap();

    let mut output = Vec::new();
    stream.read_to_end(&mut output).await.unwrap();
    output
}

async fn read(server: &DiskServer, offset: u64, length: u32) -> Result<Vec<u8>, u32> {
    let output = exchange(server, &session(offset, length)).await;
    let (head, data) = output[HANDSHAKE_REPLY_BYTES..].split_at(16);
    assert_eq!([&head[..4], &head[8..]], [&b"\x67\x44\x66\x98"[..], COOKIE]);

    let error = u32::from_be_bytes(head[4..8].try_into().unwrap());
    if error == 0 {
        return Ok(data.to_vec());
    }
    assert!(data.is_empty());
    Err(error)
}

#[tokio::test]
async fn after_any_bytes_the_server_gives_each_range_within_the_disk_and_refuses_all_others() {
    let test = async {
        let site = Site::new();
        let (server, _, disk) = serve(&site).await;

        for seed in 0..1000 {
            let mut rng = Rng::stream(seed, 0);
            let border = *rng.pick(&[0, CHUNK_BYTES, DISK_BYTES]);
            let offset = (border + rng.below(32)).wrapping_sub(16);
            let length = if rng.one_in(10) { u32::MAX } else { rng.below(32) as u32 };

            let output = exchange(&server, &mutate(&mut rng, &session(offset, length))).await;
            assert!(output.starts_with(b"NBDMAGIC"), "seed {seed}");

            let expected = disk.get(offset as usize..).and_then(|rest| rest.get(..length as usize));
            let expected = expected.map(<[u8]>::to_vec).ok_or(EINVAL);
            assert_eq!(read(&server, offset, length).await, expected, "seed {seed}");
        }
        server.close().await.unwrap();
    };
    LocalSet::new().run_until(test).await;
}

#[tokio::test]
async fn an_open_backup_lets_pruning_in_and_is_readable_until_it_is_closed() {
    let test = async {
        let site = Site::new();
        let pruner = site.open().await;
        let (server, backup, disk) = serve(&site).await;

        assert_eq!(pruner.prune_unless_busy().await.unwrap(), Some(0));
        assert_eq!(read(&server, 0, 100).await.unwrap(), disk[..100]);

        pruner.forget(backup.id).await.unwrap();
        assert_eq!(pruner.prune_unless_busy().await.unwrap(), Some(0));
        assert_eq!(read(&server, CHUNK_BYTES, 100).await.unwrap(), disk[CHUNK_BYTES as usize..][..100]);

        server.close().await.unwrap();
        assert!(pruner.prune_unless_busy().await.unwrap() > Some(DISK_BYTES));
    };
    LocalSet::new().run_until(test).await;
}

#[tokio::test]
async fn a_client_that_has_left_fails_no_read_once_the_server_is_idle() {
    let test = async {
        let site = Site::new();
        let pruner = site.open().await;
        let (server, backup, _) = serve(&site).await;
        pruner.forget(backup.id).await.unwrap();
        pruner.unlock(true).await.unwrap();
        pruner.prune().await.unwrap();

        let mut former = UnixStream::connect(&server.sockets[0]).await.unwrap();
        former.write_all(&session(0, 100)).await.unwrap();
        former.shutdown().await.unwrap();

        server.await_idle().await.unwrap();
        assert!(server.failure.borrow().contains("is missing"), "its failure is still to come");
        assert_eq!(read(&server, 0, 100).await, Err(EIO));
    };
    LocalSet::new().run_until(test).await;
}

#[test]
fn attributes_are_read_among_any_other_lines_and_no_size_is_negative() {
    const STAT: &str = "st_dev: 2049\nst_mode: 33188\nst_size: 12\nst_mtime_sec: -5\nst_mtime_nsec: 7\n";

    for seed in 0..2000 {
        let noise = mutate(&mut Rng::stream(seed, 0), STAT.replace("12", "-12").as_bytes());
        let noise = String::from_utf8_lossy(&noise);
        assert!(i64::try_from(Entry::parse("name".as_ref(), &noise).size).is_ok(), "seed {seed}");

        let entry = Entry::parse("name".as_ref(), &format!("{STAT}{noise}"));
        assert_eq!((entry.kind, entry.size, entry.mtime), (EntryKind::File, 12, -5), "seed {seed}");
    }
}
