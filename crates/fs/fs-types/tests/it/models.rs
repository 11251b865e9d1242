//! The arithmetic of layouts and fragments, and the small containers, against plain models.

use bytes::Bytes;
use denc::Features;
use fs_types::client::{FilePath, OpenFlags};
use fs_types::stored::{dentry_key, parse_dentry_key};
use fs_types::{Caps, Frag, FragTree, Ino, Inode, InodeRecord, Layout, Xattrs};
use rng::Rng;
use std::collections::{BTreeMap, BTreeSet};
use types::{PoolId, SnapId};

#[test]
fn a_layout_deals_bytes_out_unit_by_unit() {
    for (unit, count, units) in [(1, 1, 1), (4, 1, 3), (4, 3, 1), (2, 3, 4)] {
        let layout =
            Layout { stripe_unit: unit, stripe_count: count, object_size: unit * units, ..Layout::NONE };
        let mut lengths: BTreeMap<u64, u64> = BTreeMap::new();
        for offset in 0..200 {
            assert_eq!(layout.object_count(offset), lengths.len() as u64);
            for object in 0..20 {
                assert_eq!(layout.object_len(object, offset), lengths.get(&object).copied().unwrap_or(0));
            }

            let unit = u64::from(unit);
            let count = u64::from(count);
            let object = offset / layout.period() * count + offset / unit % count;
            let length = lengths.entry(object).or_default();
            let extent = layout.locate(offset);
            assert_eq!((extent.object, extent.offset, extent.len), (object, *length, unit - offset % unit));
            assert_eq!(layout.file_offset(object, *length), offset);
            *length += 1;
        }
    }
}

#[test]
fn a_layout_is_valid_when_its_sizes_fit() {
    let usual = Layout::in_pool(PoolId(1));
    assert!(usual.is_valid() && !Layout::NONE.is_valid());
    assert!(!Layout { stripe_unit: 4096, ..usual.clone() }.is_valid());
    assert!(!Layout { stripe_unit: 3 << 20, ..usual.clone() }.is_valid());
    assert!(!Layout { stripe_count: 0, ..usual }.is_valid());
}

#[test]
fn leaves_tile_the_hashes_after_any_splits_and_merges() {
    let mut rng = Rng::new(1);
    let mut tree = FragTree::default();
    for _ in 0..300 {
        let before: Vec<Frag> = tree.leaves().collect();
        let hash = rng.below(1 << 24) as u32;
        if rng.one_in(2) {
            let leaf = tree.leaf(hash);
            tree.split(leaf, 2);
            assert_eq!(tree.leaves_in(leaf).collect::<Vec<_>>(), leaf.split(2).collect::<Vec<_>>());
        } else {
            let frag = Frag::new(hash, rng.below(7) as u32);
            tree.force_leaf(frag);
            assert!(tree.is_leaf(frag));
            let apart = |leaf: &&Frag| !leaf.covers(frag) && !frag.covers(**leaf);
            assert!(before.iter().filter(apart).all(|leaf| tree.is_leaf(*leaf)));
        }

        let leaves: Vec<Frag> = tree.leaves().collect();
        assert!(leaves[0].is_leftmost() && leaves[leaves.len() - 1].is_rightmost());
        assert!(leaves.windows(2).all(|pair| pair[0].last() + 1 == pair[1].first()));
        assert_eq!(denc::from_bytes(&denc::to_bytes(&tree, Features::ALL)), Ok(tree.clone()));
    }
}

#[test]
fn xattrs_behave_as_a_map() {
    let mut rng = Rng::new(2);
    let mut xattrs = Xattrs::default();
    let mut model = BTreeMap::<Bytes, Bytes>::new();
    for _ in 0..300 {
        let name = Bytes::from(vec![0xfe + rng.below(2) as u8; rng.below(3) as usize]);
        if rng.one_in(2) {
            let value = Bytes::from(vec![0; rng.below(3) as usize]);
            xattrs.set(&name, &value);
            model.insert(name.clone(), value);
        } else {
            xattrs.remove(&name);
            model.remove(&name);
        }

        assert_eq!(xattrs.as_bytes(), denc::to_bytes(&model, Features::ALL));
        assert_eq!(xattrs.get(&name), model.get(&name).map(|value| &value[..]));
        assert_eq!(xattrs.is_empty(), model.is_empty());
    }
}

#[test]
fn xattrs_in_another_order_are_sorted() {
    let sent = denc::to_bytes(&vec![("b", "1"), ("a", "2"), ("b", "3")], Features::ALL);
    let xattrs: Xattrs = denc::from_bytes(&sent).unwrap();
    assert_eq!(format!("{xattrs:?}"), r#"{"a": "2", "b": "3"}"#);
}

#[test]
fn a_plain_inode_needs_no_allocation_of_its_own() {
    let mut record = InodeRecord::default();
    assert!(size_of::<InodeRecord>() <= 320, "{}", size_of::<InodeRecord>());
    record.inode.rare.truncate_pending = 1;
    assert!(record.heap_size() > 0);
    record.inode.rare.truncate_pending = 0;
    assert_eq!(record, InodeRecord::default());

    let decoded: InodeRecord = denc::from_bytes(&denc::to_bytes(&record, Features::ALL)).unwrap();
    record.shrink();
    assert_eq!((record.heap_size(), decoded.heap_size()), (0, 0));
}

#[test]
fn an_inode_keeps_the_fields_of_a_newer_release_through_a_change() {
    let newer = |size| {
        let ours = denc::to_bytes(&Inode { size, ..Inode::default() }, Features::ALL);
        let mut e = denc::Encoder::new(Features::ALL);
        e.versioned(19, 6, |e| e.raw(&[&ours[6..], b"newer"].concat()));
        e.finish()
    };
    let inode = Inode { size: 2, ..denc::from_bytes(&newer(1)).unwrap() };
    assert_eq!(denc::to_bytes(&inode, Features::ALL), newer(2));
}

#[test]
fn an_empty_name_in_a_path_is_the_snapshot_directory() {
    let components = |path: &'static str| -> Vec<String> {
        FilePath::new(Ino::ROOT, path).components().map(|c| c.escape_ascii().to_string()).collect()
    };
    assert!(components("").is_empty());
    assert_eq!(components("a/b/"), ["a", "b"]);
    assert_eq!(components("/s/a"), ["", "s", "a"]);
    assert_eq!(components("a//s"), ["a", "", "s"]);
}

#[test]
fn names_and_bits_print_as_stock_does() {
    assert_eq!(Caps(0xd55).to_string(), "pAsLsXsFscr");
    assert_eq!(Caps::ANY.to_string(), "pAsxLsxXsxFsxcrwbl");
    assert_eq!(Caps::NONE.to_string(), "-");
    assert_eq!(OpenFlags::WRONLY.wanted().to_string(), "pAsxXsxFxwb");
    assert_eq!(Frag(0x0360_0000).to_string(), "011*");
    assert_eq!(Ino::FIRST_ALLOCATED.object(26), "10000000000.0000001a");

    let keys = BTreeSet::from([SnapId::HEAD, SnapId(26)].map(|last| dentry_key(b"a_b", last)));
    assert_eq!(keys, [b"a_b_1a".to_vec(), b"a_b_head".to_vec()].into());
    assert_eq!(parse_dentry_key(b"a_b_1a"), Some((&b"a_b"[..], SnapId(26))));
    assert_eq!(parse_dentry_key(b"a_"), None);
}
