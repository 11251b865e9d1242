//! Bytes that Ceph 16.2.15 sent and stored (`tests/golden/record.sh`).

use bytes::Bytes;
use denc::Features;
use fs_types::client::*;
use fs_types::event::Event;
use fs_types::fuzz::{RECORDS, parse_message, recode_message};
use fs_types::stored::{Backtrace, Dentry, Linkage, SessionRecord, SnapTable};
use fs_types::{Caps, FileType, Ino, Mode};
use messages::{Message, Payload};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// The kind and the bytes of each sample in a folder.
pub fn samples(folder: &str) -> Vec<(String, Bytes)> {
    let files =
        fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden").join(folder)).unwrap();
    let paths: BTreeSet<_> = files.map(|file| file.unwrap().path()).collect();
    let kind =
        |path: &Path| path.file_name()?.to_str()?.rsplit_once('-').map(|(kind, _)| kind.replace('.', "::"));
    paths.iter().map(|path| (kind(path).unwrap(), fs::read(path).unwrap().into())).collect()
}

fn records<T: denc::Decode>(kind: &str) -> Vec<T> {
    samples("records")
        .iter()
        .filter(|(k, _)| k == kind)
        .map(|(_, b)| denc::from_bytes_exact(b).unwrap())
        .collect()
}

pub fn messages<P: Payload>() -> Vec<(Message, P)> {
    let all = samples("messages").into_iter().map(|(_, bytes)| parse_message(&bytes).unwrap());
    all.filter(|msg| msg.header.kind == P::KIND).map(|msg| (msg.clone(), msg.decode().unwrap())).collect()
}

#[test]
fn every_record_is_written_as_it_was_read_and_refused_when_cut() {
    for (kind, bytes) in samples("records") {
        let (_, recode) = RECORDS.iter().find(|(name, _)| *name == kind).unwrap();
        assert_eq!(recode(&bytes), Ok(bytes.clone()), "{kind}");
        // These two have shorter forms that are whole.
        let may_end_early = matches!(kind.as_str(), "journal_entries" | "snap_mutation");
        assert!((0..bytes.len()).all(|len| recode(&bytes.slice(..len)).is_err() || may_end_early), "{kind}");
    }
}

#[test]
fn a_record_with_a_damaged_byte_is_refused_or_survives_a_round_trip() {
    let mut kinds = BTreeSet::new();
    for (kind, bytes) in samples("records").into_iter().filter(|(kind, _)| kinds.insert(kind.clone())) {
        let (_, recode) = RECORDS.iter().find(|(name, _)| *name == kind).unwrap();
        for at in 0..bytes.len().min(2000) {
            for flipped in [0x01, 0x80] {
                let mut damaged = bytes.to_vec();
                damaged[at] ^= flipped;
                // It panics if the value does not come back.
                let _ = recode(&damaged.into());
            }
        }
    }
}

#[test]
fn every_message_is_written_as_it_was_read_and_refused_when_cut() {
    for (kind, bytes) in samples("messages") {
        let msg = parse_message(&bytes).unwrap();
        let ours = recode_message(&msg).unwrap().unwrap();

        // We write the head of version 1, which lacks 8 bytes of counters.
        let front = match msg.header.kind {
            // The mode of a snapshot means nothing.
            MClientRequest::KIND if msg.decode::<MClientRequest>().unwrap().op == Op::Mksnap => {
                [&[1, 0], &msg.front[2..42], &[0; 56], &msg.front[106..]].concat().into()
            }
            MClientRequest::KIND => [&[1, 0], &msg.front[2..98], &msg.front[106..]].concat().into(),
            _ => msg.front.clone(),
        };
        assert_eq!((ours.header.version, ours.front), (msg.header.version, front), "{kind}");
        assert_eq!((&ours.middle, &ours.data), (&msg.middle, &msg.data), "{kind}");

        for len in 0..msg.front.len() {
            let cut = Message { front: msg.front.slice(..len), ..msg.clone() };
            assert!(recode_message(&cut).unwrap().is_err(), "{kind} at {len}");
        }
    }
}

#[test]
fn stored_fields_have_the_values_that_the_recording_set() {
    let dentries: Vec<Dentry> = records("dentry");
    let inodes = || {
        dentries.iter().filter_map(|dentry| match &dentry.linkage {
            Linkage::Primary(record) => Some(record),
            Linkage::Remote(..) => None,
        })
    };
    let dir = inodes().find(|record| record.inode.rare.quota.is_set()).unwrap();
    assert_eq!((dir.inode.rare.quota.max_bytes, &dir.inode.layout.namespace[..]), (1_000_000, &b"ns"[..]));
    assert_eq!(
        dir.rare.realm.as_ref().unwrap().snaps.values().map(|snap| &snap.name).collect::<Vec<_>>(),
        ["first"]
    );
    let file = &inodes().find(|record| record.inode.nlink == 2).unwrap().inode;
    assert_eq!((file.mode, file.size, file.truncate_size), (Mode::new(FileType::File, 0o640), 100, 100));
    assert!(dentries.iter().any(|dentry| dentry.linkage == Linkage::Remote(file.ino, FileType::File)));
    assert!(inodes().any(|record| record.rare.symlink == "file"));
    assert!(inodes().any(|record| record.rare.frag_tree.leaves().count() == 2));

    let backtrace = &records::<Backtrace>("inode_backtrace_t")[0];
    assert_eq!(backtrace.ancestors.iter().map(|step| &step.name).collect::<Vec<_>>(), ["sub", "d"]);
    assert_eq!(backtrace.ancestors[1].dir, Ino::ROOT);
    assert_eq!(records::<SnapTable>("snaptable_object")[0].state.snaps.len(), 1);
    assert_eq!(
        records::<SessionRecord>("session_info_t")[0].metadata.get("hostname"),
        Some(&b"recorder"[..])
    );
    let events: Vec<Event> = records("event");
    assert!(events.len() > 20 && !events.iter().any(|event| matches!(event, Event::Other { .. })));
}

#[test]
fn messages_have_the_values_that_the_recording_set() {
    let requests = messages::<MClientRequest>();
    let request = |name| &requests.iter().find(|(_, request)| request.op.name() == name).unwrap().1;
    assert!(
        matches!(request("setattr").op, Op::Setattr(SetattrArgs { size: 100, mask, .. }) if mask.contains(SetattrMask::SIZE))
    );
    assert!(
        matches!(request("create").op, Op::Create(args) if args.mode.permissions() == 0o640 && args.flags.writes())
    );
    assert!(
        matches!(request("setfilelock").op, Op::SetFileLock(args) if (args.rule, args.kind) == (LockRule::Flock, LockType::Exclusive))
    );
    assert_eq!(request("mksnap").path.components().collect::<Vec<_>>(), [&b""[..], b"first"]);
    assert_eq!(
        (&request("setxattr").path2.path[..], &request("setxattr").data[..]),
        (&b"ceph.quota.max_bytes"[..], &b"1000000"[..])
    );

    let (_, reconnect) = &messages::<MClientReconnect>()[0];
    assert_eq!(
        reconnect
            .caps
            .iter()
            .flat_map(|cap| &cap.flock_locks)
            .map(|lock| lock.owner as u32)
            .collect::<Vec<_>>(),
        [7]
    );
    assert!(
        messages::<MClientCaps>()
            .iter()
            .any(|(_, m)| m.op == CapOp::FlushSnap && m.dirty.contains(Caps::FILE_WR) && m.size == 5000)
    );
    let opened = messages::<MClientSession>().into_iter().find(|(_, m)| m.op == SessionOp::Open).unwrap().1;
    assert_eq!(opened.metadata.features, feature::offered());
}

#[test]
fn a_listing_is_written_as_it_was_read_and_its_sizes_are_known_before() {
    let replies = messages::<MClientReply>();
    let (_, reply) =
        replies.iter().find(|(_, reply)| reply.op == Op::Readdir(Default::default()).code()).unwrap();
    let listing: Listing = denc::from_bytes_exact(&reply.extra).unwrap();
    let mut writer = ListingWriter::new(Features::ALL, listing.dir_stat, 0);
    for DirEntry { name, lease, inode } in &listing.entries {
        writer.push(name, lease, inode);
    }
    assert_eq!((listing.entries.len(), writer.finish(listing.flags)), (5, reply.extra.clone()));
    assert!(denc::to_bytes(&DirEntry::default(), Features::ALL).len() < ListingWriter::ENTRY_BYTES);

    let hashes: Vec<u32> = listing.entries.iter().map(|entry| fs_types::name_hash(2, &entry.name)).collect();
    assert!(hashes.is_sorted());
}
