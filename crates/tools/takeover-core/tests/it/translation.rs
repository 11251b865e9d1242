//! A file system's records on their way to other pools.

use crate::pools::{Lab, NEW, OLD, run};
use bytes::Bytes;
use denc::{Decode, Decoder, Encode, Encoder, Features};
use fs_types::event::{Event, FullBit, MetaBlob, Update};
use fs_types::stored::{
    Backtrace, Dentry, JournalHeader, JournalPointer, Linkage, PurgeItem, StreamFormat, read_entry,
    write_entry,
};
use fs_types::{Ino, InodeRecord, Layout, OldInode};
use rados_core::op::Listed;
use takeover_core::file_systems::{DataRules, MetadataRules, Translation, rewrite_logs};
use takeover_core::objects::{Part, Rules, Scope};
use types::{PoolId, SnapId};

const OBJECT_SIZE: u32 = 65536;

fn translation() -> Translation {
    let pools = [(OLD, NEW), (PoolId(5), PoolId(16)), (PoolId(6), PoolId(15))];
    Translation { pools: pools.into(), checked_snaps: Some([SnapId(4)].into()) }
}

fn named(nspace: &'static str, name: &'static str) -> Listed {
    Listed { nspace: nspace.into(), name: name.into(), key: Bytes::new() }
}

fn encoded(value: &impl Encode) -> Bytes {
    denc::to_bytes(value, Features::ALL)
}

/// An inode in `pool` that was in `former` before, and still is for a snapshot.
fn record(pool: i64, former: i64) -> InodeRecord {
    let mut record = InodeRecord::default();
    record.inode.layout = Layout::in_pool(PoolId(former)).into();
    let old = OldInode { inode: record.inode.clone(), ..OldInode::default() };
    record.rare.old_inodes.insert(SnapId(3), old);
    record.inode.layout = Layout::in_pool(PoolId(pool)).into();
    record.inode.nlink = 1;
    record.inode.rare.old_pools = vec![PoolId(4), PoolId(former)];
    record
}

fn dentry(record: InodeRecord) -> Bytes {
    encoded(&Dentry { first: SnapId(2), linkage: Linkage::Primary(record), alternate_name: Bytes::new() })
}

#[test]
fn inodes_and_backtraces_name_the_new_pools_and_others_objects_stay() {
    let translation = translation();
    let rules = MetadataRules(&translation);
    let entry = |object: &Listed| rules.rewrite(object, Part::OmapValue(b"f_head"), dentry(record(5, 6)));
    assert_eq!(entry(&named("", "10000000000.02400000")), Ok(dentry(record(16, 15))));
    assert_eq!(entry(&named("csi", "1.00000000")), Ok(dentry(record(5, 6))));
    assert_eq!(entry(&named("", "mds0_openfiles.0")), Ok(dentry(record(5, 6))));

    let backtrace = |pool, former| {
        encoded(&Backtrace { pool: PoolId(pool), old_pools: vec![PoolId(former)], ..Backtrace::default() })
    };
    let first_object = named("", "10000000001.00000000");
    let translated = DataRules(&translation).rewrite(&first_object, Part::Xattr(b"parent"), backtrace(5, 6));
    assert_eq!(translated, Ok(backtrace(16, 15)));

    assert_eq!(rules.scope(&named("", "201.00000003")), Scope::Dropped);
    assert_eq!(rules.scope(&named("", "20000000000.00000000")), Scope::Copied);
}

#[test]
fn what_our_mds_cannot_serve_is_refused_only_on_the_way_to_it_and_where_a_client_can_see_it() {
    let mut encrypted = record(5, 6);
    encrypted.inode.rare.fscrypt = true;
    let mut inline = record(5, 6);
    inline.inode.rare.inline_data = "small".into();

    let back = Translation { checked_snaps: None, ..translation() };
    for (record, cause) in [(encrypted, "fscrypt"), (inline, "inline data")] {
        let rewrite = |translation: &Translation, key: &str| {
            let part = Part::OmapValue(key.as_bytes());
            MetadataRules(translation).rewrite(&named("", "1.00000000"), part, dentry(record.clone()))
        };
        assert!(rewrite(&translation(), "f_head").unwrap_err().contains(cause));
        assert!(rewrite(&translation(), "f_4").unwrap_err().contains(cause));
        assert!(rewrite(&translation(), "f_3").is_ok());
        assert!(rewrite(&back, "f_head").is_ok());
    }
}

fn write_log<T: Encode>(lab: &Lab, ino: Ino, entries: &[T]) {
    let expire_pos = u64::from(OBJECT_SIZE) * 3 - 100;
    let mut e = Encoder::new(Features::ALL);
    for entry in entries {
        let position = expire_pos + e.len() as u64;
        write_entry(&mut e, position, entry);
    }
    let write_pos = expire_pos + e.len() as u64;
    // A torn entry follows.
    e.u32(0x5358_9793);

    let pool = lab.pool(OLD);
    let bytes = [&vec![0; expire_pos as usize][..], &e.finish()].concat();
    for (index, object) in bytes.chunks(OBJECT_SIZE as usize).enumerate().skip(2) {
        run(pool.write_full(ino.object(index as u64), Bytes::copy_from_slice(object))).unwrap();
    }

    let layout = Layout { stripe_unit: OBJECT_SIZE, object_size: OBJECT_SIZE, ..Layout::in_pool(OLD) };
    let stream_format = StreamFormat::Resilient;
    let header = JournalHeader { expire_pos, write_pos, layout, stream_format, ..JournalHeader::default() };
    run(pool.write_full(ino.object(0), encoded(&header))).unwrap();
}

fn read_log<T: Decode>(lab: &Lab, ino: Ino) -> Vec<T> {
    let read = |index| run(lab.pool(NEW).read(ino.object(index), 0, 0)).ok();
    let header: JournalHeader = denc::from_bytes(&read(0).unwrap()).unwrap();
    assert_eq!(header.layout.pool, NEW);

    let bytes = Bytes::from((2..).map_while(read).collect::<Vec<_>>().concat());
    let bytes = bytes.slice(OBJECT_SIZE as usize - 100..);
    assert_eq!(header.expire_pos + bytes.len() as u64, header.write_pos);

    let mut d = Decoder::new(&bytes);
    let entries = std::iter::from_fn(|| {
        let position = header.expire_pos + d.position() as u64;
        read_entry(&mut d, position).unwrap()
    });
    entries.map(|entry| denc::from_bytes(&entry).unwrap()).collect()
}

#[test]
fn journal_and_purge_queue_are_translated_across_their_objects() {
    let events = |pool, former| {
        let roots = vec![FullBit { record: record(pool, former), ..FullBit::default() }];
        vec![
            Event::Update(Update { blob: MetaBlob { roots, ..MetaBlob::default() }, ..Update::default() });
            200
        ]
    };
    let items = |pool, former| {
        let layout = Layout::in_pool(PoolId(pool));
        vec![PurgeItem { layout, old_pools: vec![PoolId(former)], ..PurgeItem::default() }; 3]
    };

    let lab = Lab::new(0);
    let pointer = JournalPointer { front: Ino::JOURNAL_BACKUP, back: Ino::NONE };
    run(lab.pool(OLD).write_full(Ino::JOURNAL_POINTER.object(0), encoded(&pointer))).unwrap();
    write_log(&lab, Ino::JOURNAL_BACKUP, &events(5, 6));
    write_log(&lab, Ino::PURGE_QUEUE, &items(5, 6));

    run(rewrite_logs(&lab.pool(OLD), &lab.pool(NEW), &translation())).unwrap();
    assert!(read_log::<Event>(&lab, Ino::JOURNAL_BACKUP) == events(16, 15));
    assert_eq!(read_log::<PurgeItem>(&lab, Ino::PURGE_QUEUE), items(16, 15));
}
