//! The config drive: a disk with a few small files, as guests find it by its label.
//!
//! ISO 9660 with the long names of Rock Ridge (IEEE P1282), which every guest's kernel reads without help.
//! Each folder fits into one sector.

use std::collections::{BTreeMap, BTreeSet};

const SECTOR: usize = 2048;
/// Guests look for this label.
const LABEL: &str = "config-2";
/// Behind the empty beginning, the volume's descriptor, its end, and the two tables of paths.
const FIRST_FOLDER: usize = 20;
/// 2020-01-01. The same files give the same bytes.
const DATE: [u8; 7] = [120, 1, 1, 0, 0, 0, 0];

/// A folder: its files, by their places in the list, and its folders.
#[derive(Default)]
struct Folder {
    name: String,
    parent: usize,
    files: Vec<(String, usize)>,
    folders: Vec<usize>,
}

/// A number in both orders of bytes.
fn both32(n: usize) -> [u8; 8] {
    let n = u32::try_from(n).unwrap_or(u32::MAX);
    let mut all = [0; 8];
    all[..4].copy_from_slice(&n.to_le_bytes());
    all[4..].copy_from_slice(&n.to_be_bytes());
    all
}
fn both16(n: u16) -> [u8; 4] {
    let ([a, b], [c, d]) = (n.to_le_bytes(), n.to_be_bytes());
    [a, b, c, d]
}

/// An entry of a folder; `more` is for Rock Ridge.
fn record(at: usize, bytes: usize, is_folder: bool, name: &[u8], more: &[u8]) -> Vec<u8> {
    let mut r = vec![0, 0];
    r.extend(both32(at));
    r.extend(both32(bytes));
    r.extend(DATE);
    r.extend([if is_folder { 2 } else { 0 }, 0, 0]);
    r.extend(both16(1));
    r.push(u8::try_from(name.len()).unwrap_or(0));
    r.extend(name);
    r.resize(r.len().next_multiple_of(2), 0);
    r.extend(more);
    r.resize(r.len().next_multiple_of(2), 0);
    r[0] = u8::try_from(r.len()).unwrap_or(0);
    r
}
/// The long name.
fn long(name: &str) -> Vec<u8> {
    let name = &name.as_bytes()[..name.len().min(150)];
    [&[b'N', b'M', 5 + name.len() as u8, 1, 0][..], name].concat()
}
/// Says that there are long names, in the first entry of the first folder.
fn announcement() -> Vec<u8> {
    const ID: &[u8] = b"RRIP_1991A";
    let head = [b'E', b'R', 8 + ID.len() as u8, 1, ID.len() as u8, 0, 0, 1];
    [&[b'S', b'P', 7, 1, 0xbe, 0xef, 0][..], &head, ID].concat()
}

fn folders(files: &[(String, Vec<u8>)]) -> Vec<Folder> {
    // (Nearer to the root first: the tables of paths want it so.)
    let mut paths = BTreeSet::from([(0, Vec::new())]);
    for (path, _) in files {
        let parts: Vec<&str> = path.split('/').collect();
        paths.extend((1..parts.len()).map(|n| (n, parts[..n].to_vec())));
    }
    let known: BTreeMap<Vec<&str>, usize> = paths.into_iter().map(|(_, path)| path).zip(0..).collect();
    let mut all: Vec<Folder> = known.iter().map(|_| Folder::default()).collect();
    for (path, &n) in &known {
        if let Some((name, above)) = path.split_last() {
            let parent = known[above];
            (all[n].name, all[n].parent) = ((*name).to_owned(), parent);
            all[parent].folders.push(n);
        }
    }
    for (n, (path, _)) in files.iter().enumerate() {
        let (above, name) = path.rsplit_once('/').unwrap_or(("", path));
        let above: Vec<&str> = above.split('/').filter(|p| !p.is_empty()).collect();
        all[known[&above]].files.push((name.to_owned(), n));
    }
    all
}

/// Names of old, which nobody reads who knows the long ones.
fn short(n: usize, is_folder: bool) -> String {
    if is_folder { format!("D{n:07}") } else { format!("F{n:07}.;1") }
}

fn paths(all: &[Folder], is_big: bool) -> Vec<u8> {
    let mut table = Vec::new();
    for (n, f) in all.iter().enumerate() {
        let name = if n == 0 { vec![0] } else { short(n, true).into_bytes() };
        let (at, parent) =
            (u32::try_from(FIRST_FOLDER + n).unwrap_or(0), u16::try_from(f.parent + 1).unwrap_or(1));
        table.extend([name.len() as u8, 0]);
        table.extend(if is_big { at.to_be_bytes() } else { at.to_le_bytes() });
        table.extend(if is_big { parent.to_be_bytes() } else { parent.to_le_bytes() });
        table.extend(&name);
        table.resize(table.len().next_multiple_of(2), 0);
    }
    table
}

fn descriptor(all: &[Folder], sectors: usize) -> Vec<u8> {
    let text = |text: &str, len: usize| format!("{text:len$}").into_bytes();
    let mut d = vec![1];
    d.extend(b"CD001\x01\0");
    d.extend(text("LINUX", 32));
    d.extend(text(LABEL, 32));
    d.extend([0; 8]);
    d.extend(both32(sectors));
    d.extend([0; 32]);
    d.extend([both16(1), both16(1), both16(SECTOR as u16)].concat());
    d.extend(both32(paths(all, false).len()));
    d.extend(18u32.to_le_bytes());
    d.extend([0; 4]);
    d.extend(19u32.to_be_bytes());
    d.extend([0; 4]);
    d.extend(record(FIRST_FOLDER, SECTOR, true, &[0], &[]));
    d.extend(text("", 623));
    for _ in 0..4 {
        d.extend(b"0000000000000000\0");
    }
    d.push(1);
    d
}

/// A disk with these files, each with its path.
///
/// # Panics
/// If the entries of one folder do not fit into a sector: a config drive has no more than ten.
pub fn image(files: &[(String, Vec<u8>)]) -> Vec<u8> {
    let all = folders(files);
    let mut at = FIRST_FOLDER + all.len();
    let mut places = Vec::new();
    for (_, bytes) in files {
        places.push(at);
        at += bytes.len().div_ceil(SECTOR);
    }
    let mut disk = vec![0; 16 * SECTOR];
    let mut put = |bytes: Vec<u8>| {
        let end = (disk.len() + bytes.len()).next_multiple_of(SECTOR);
        disk.extend(bytes);
        disk.resize(end, 0);
    };
    put(descriptor(&all, at));
    put(b"\xffCD001\x01".to_vec());
    put(paths(&all, false));
    put(paths(&all, true));
    for (n, f) in all.iter().enumerate() {
        let own = if n == 0 { announcement() } else { Vec::new() };
        let mut entries = record(FIRST_FOLDER + n, SECTOR, true, &[0], &own);
        entries.extend(record(FIRST_FOLDER + f.parent, SECTOR, true, &[1], &[]));
        for d in &f.folders {
            let name = short(*d, true);
            entries.extend(record(FIRST_FOLDER + d, SECTOR, true, name.as_bytes(), &long(&all[*d].name)));
        }
        for (name, file) in &f.files {
            let (old, size) = (short(*file, false), files[*file].1.len());
            entries.extend(record(places[*file], size, false, old.as_bytes(), &long(name)));
        }
        assert!(entries.len() <= SECTOR, "a folder of {} bytes", entries.len());
        put(entries);
    }
    for (_, bytes) in files {
        put(bytes.clone());
    }
    disk
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_file_is_where_its_folder_says() {
        let files = vec![
            ("a/b/long_name.json".to_owned(), vec![7; 3000]),
            ("a/c".to_owned(), b"x".to_vec()),
            ("a/b/e".into(), Vec::new()),
        ];
        let disk = image(&files);
        assert_eq!((disk.len() % SECTOR, &disk[16 * SECTOR + 1..][..5]), (0, &b"CD001"[..]));
        assert_eq!(&disk[16 * SECTOR + 40..][..8], LABEL.as_bytes());
        let sectors = u32::from_le_bytes(disk[16 * SECTOR + 80..][..4].try_into().unwrap()) as usize;
        assert_eq!(sectors * SECTOR, disk.len());
        let find = |name: &[u8]| {
            let mark = [b"NM", &[5 + name.len() as u8, 1, 0][..], name].concat();
            let at = disk.windows(mark.len()).position(|w| w == mark).unwrap();
            // (Behind the fixed part of 33 bytes and the old name of 11.)
            let r = &disk[at - 44..];
            let of = |n: usize| u32::from_le_bytes(r[n..n + 4].try_into().unwrap()) as usize;
            (of(2), of(10))
        };
        let (at, size) = find(b"long_name.json");
        assert_eq!(&disk[at * SECTOR..][..size], &[7; 3000][..]);
        let (at, size) = find(b"c");
        assert_eq!(&disk[at * SECTOR..][..size], b"x");
        assert_eq!(image(&files), disk);
    }
}
