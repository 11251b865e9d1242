//! Small databases, built here. The scripts `takeover/hosts*` read those of Ceph's monitors.

use super::log::masked_crc;
use super::*;

fn string(bytes: &[u8]) -> Vec<u8> {
    [&[u8::try_from(bytes.len()).unwrap()], bytes].concat()
}

fn log_record(payload: &[u8]) -> Vec<u8> {
    let typed = [&[1], payload].concat();
    let length = u16::try_from(payload.len()).unwrap();
    [&masked_crc(&typed).to_le_bytes()[..], &length.to_le_bytes(), &typed].concat()
}

fn batch(sequence: u64, kind: u8, strings: &[&str]) -> Vec<u8> {
    let strings: Vec<u8> = strings.iter().flat_map(|text| string(text.as_bytes())).collect();
    log_record(&[&sequence.to_le_bytes()[..], &1u32.to_le_bytes(), &[kind], &strings].concat())
}

/// Appends a block, and returns its handle.
fn add_block(file: &mut Vec<u8>, entries: &[u8]) -> [u8; 2] {
    let typed = [entries, &[0; 4], &1u32.to_le_bytes(), &[0]].concat();
    let handle = [file.len(), typed.len() - 1].map(|number| u8::try_from(number).unwrap());
    file.extend(&typed);
    file.extend(masked_crc(&typed).to_le_bytes());
    handle
}

/// A table in which the keys `a` to `d` are `old`, since the sequence number 5.
fn table() -> Vec<u8> {
    let entry = |key: u8| [&[0, 9, 3, key][..], &(5u64 << 8 | 1).to_le_bytes(), b"old"].concat();
    let mut file = Vec::new();
    let data = add_block(&mut file, &b"abcd".map(entry).concat());
    let index = add_block(&mut file, &[&[0, 1, b'd'][..], &data].concat());
    let meta_index = add_block(&mut file, &[]);
    let magic = 0x88e2_41b7_85f4_cff7u64.to_le_bytes();
    [&file[..], &[1], &meta_index, &index, &[0; 36], &5u32.to_le_bytes(), &magic].concat()
}

fn database() -> tempfile::TempDir {
    let new_file = |number: u8| [103, 0, number, 0, 0, 0, 5, 5, 1];
    let edits = [&new_file(3)[..], &new_file(4), &[6, 0, 3, 2, 7]].map(log_record).concat();
    let writes = [
        batch(6, 0xf, &["b", "d"]),
        batch(7, 1, &["c", "new"]),
        batch(8, 0, &["a"]),
        batch(9, 1, &["e", "new"]),
    ];

    let folder = tempfile::tempdir().unwrap();
    for (name, bytes) in [
        ("CURRENT", b"MANIFEST-000001\n".to_vec()),
        ("MANIFEST-000001", edits),
        ("000004.sst", table()),
        ("000006.log", batch(1, 1, &["outdated", "x"])),
        ("000007.log", writes.concat()),
    ] {
        fs::write(folder.path().join(name), bytes).unwrap();
    }
    folder
}

fn content(folder: &Path) -> anyhow::Result<String> {
    let pair = |(key, value): (Vec<u8>, Bytes)| format!("{}={}", key.escape_ascii(), value.escape_ascii());
    Ok(read(folder, |_| true)?.into_iter().map(pair).collect::<Vec<_>>().join(" "))
}

#[test]
fn later_writes_and_deletions_win() {
    assert_eq!(content(database().path()).unwrap(), "c=new d=old e=new");
}

#[test]
fn a_write_that_was_cut_off_is_left_out() {
    let folder = database();
    let log = folder.path().join("000007.log");
    let whole = fs::read(&log).unwrap();
    for missing in 1..batch(9, 1, &["e", "new"]).len() {
        fs::write(&log, &whole[..whole.len() - missing]).unwrap();
        assert_eq!(content(folder.path()).unwrap(), "c=new d=old");
    }
}

#[test]
fn a_damaged_table_is_refused_or_reads_the_same() {
    let folder = database();
    let whole = table();
    for bit in 0..whole.len() * 8 {
        let mut damaged = whole.clone();
        damaged[bit / 8] ^= 1 << (bit % 8);
        fs::write(folder.path().join("000004.sst"), damaged).unwrap();
        match content(folder.path()) {
            Ok(content) => assert_eq!(content, "c=new d=old e=new", "bit {bit}"),
            Err(e) => assert!(e.to_string().ends_with("000004.sst"), "{e:#}"),
        }
    }
}

#[test]
fn any_content_with_a_right_checksum_ends_without_a_panic() {
    let entries = [0, 9, 3, b'a', 1, 5, 0, 0, 0, 0, 0, 0, b'o', b'l', b'd'];
    let edit = [103, 0, 3, 0, 0, 0, 5, 5, 1, 6, 0, 3, 2, 7, 2];
    let mut refused = 0;
    for (at, byte) in (0..entries.len()).flat_map(|at| (0..=u8::MAX).map(move |byte| (at, byte))) {
        let [entries, edit] = [entries, edit].map(|mut bytes| {
            bytes[at] = byte;
            bytes
        });

        // The entries serve as data, as index and as index of meta blocks.
        let mut file = Vec::new();
        let block = add_block(&mut file, &entries);
        let footer = table().split_off(table().len() - 48);
        let file = [&file[..], &[1], &block, &block, &footer].concat();
        refused += usize::from(table::read(&file, &mut |_, _, _| {}).is_err());
        refused += usize::from(Manifest::parse(&log_record(&edit)).is_err());
        refused += usize::from(log::read_writes(&log_record(&edit), &mut |_, _, _| {}).is_err());
    }
    assert!(refused > 0);
}
