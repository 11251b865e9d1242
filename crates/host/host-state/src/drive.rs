//! The config drive's file system: ISO 9660 (ECMA-119), found by its label.
//!
//! There are two directory trees over the same files. Unix reads the primary one, by its Rock Ridge names
//! (IEEE P1282). Windows reads the Joliet one. Each directory fits into one sector.

use std::collections::{BTreeMap, BTreeSet};

const SECTOR: usize = 2048;
const LABEL: &str = "config-2";
/// The volume descriptors begin here: one for each tree, and a terminator.
const FIRST_DESCRIPTOR: usize = 16;
/// 2020-01-01. The same files give the same bytes.
const DATE: [u8; 7] = [120, 1, 1, 0, 0, 0, 0];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Tree {
    Primary,
    Joliet,
}

impl Tree {
    fn encode(self, text: &str) -> Vec<u8> {
        match self {
            Tree::Primary => text.into(),
            Tree::Joliet => text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        }
    }

    /// A text field of a volume descriptor.
    fn field(self, text: &str, bytes: usize) -> Vec<u8> {
        let mut field = self.encode(&format!("{text:bytes$}"));
        field.truncate(bytes);
        field
    }
}

/// An entry of a directory, by its index among the directories or the files.
#[derive(Clone, Copy)]
enum Entry {
    Directory(usize),
    File(usize),
}

#[derive(Default)]
struct Directory<'a> {
    name: &'a str,
    parent: usize,
    entries: BTreeMap<&'a str, Entry>,
}

/// The location of a file or a directory.
#[derive(Clone, Copy)]
struct Extent {
    sector: usize,
    bytes: usize,
    is_directory: bool,
}

/// Where everything lies. Behind the descriptors each tree has two path tables and its directories. The files
/// come last.
struct Layout<'a> {
    /// In the order of a path table: by depth, then by path.
    directories: Vec<Directory<'a>>,
    files: Vec<Extent>,
    sectors: usize,
}

impl<'a> Layout<'a> {
    fn new(files: &'a [(String, Vec<u8>)]) -> Layout<'a> {
        let paths: Vec<Vec<&str>> = files.iter().map(|(path, _)| path.split('/').collect()).collect();
        let mut ordered = BTreeSet::from([(0, &[][..])]);
        ordered.extend(paths.iter().flat_map(|path| (1..path.len()).map(|depth| (depth, &path[..depth]))));
        let index: BTreeMap<&[&str], usize> = ordered.into_iter().map(|(_, path)| path).zip(0..).collect();

        let mut directories: Vec<Directory<'a>> = index.iter().map(|_| Directory::default()).collect();
        let subdirectories = index.iter().map(|(path, n)| (*path, Entry::Directory(*n)));
        let leaves = paths.iter().enumerate().map(|(n, path)| (&path[..], Entry::File(n)));
        for (path, entry) in subdirectories.chain(leaves) {
            let Some((name, above)) = path.split_last() else { continue };
            directories[index[above]].entries.insert(name, entry);
            if let Entry::Directory(n) = entry {
                (directories[n].name, directories[n].parent) = (name, index[above]);
            }
        }

        let mut layout = Layout { directories, files: Vec::new(), sectors: 0 };
        layout.sectors = layout.directory(Tree::Joliet, layout.directories.len()).sector;
        for (_, content) in files {
            layout.files.push(Extent { sector: layout.sectors, bytes: content.len(), is_directory: false });
            layout.sectors += content.len().div_ceil(SECTOR);
        }
        layout
    }

    /// The sector of a tree's first path table.
    fn start(&self, tree: Tree) -> usize {
        FIRST_DESCRIPTOR + 3 + if tree == Tree::Joliet { 2 + self.directories.len() } else { 0 }
    }

    fn directory(&self, tree: Tree, n: usize) -> Extent {
        Extent { sector: self.start(tree) + 2 + n, bytes: SECTOR, is_directory: true }
    }

    fn descriptor(&self, tree: Tree) -> Vec<u8> {
        // `%/E` is the escape sequence of UCS-2, which marks a Joliet tree.
        let (kind, escapes) = if tree == Tree::Joliet { (2, *b"%/E") } else { (1, [0; 3]) };
        let mut d = vec![kind];
        d.extend(b"CD001\x01\0");
        d.extend(tree.field("LINUX", 32));
        d.extend(tree.field(LABEL, 32));

        d.extend([0; 8]);
        d.extend(both32(self.sectors));
        d.extend(escapes);
        d.extend([0; 29]);
        d.extend([both16(1), both16(1), both16(SECTOR as u16)].concat());
        d.extend(both32(self.path_table(tree, false).len()));
        d.extend(&both32(self.start(tree))[..4]);

        d.extend([0; 4]);
        d.extend(&both32(self.start(tree) + 1)[4..]);
        d.extend([0; 4]);
        d.extend(record(self.directory(tree, 0), &[0], &[]));
        for bytes in [128, 128, 128, 128, 37, 37, 37] {
            d.extend(tree.field("", bytes));
        }

        d.extend(b"0000000000000000\0".repeat(4));
        d.push(1);
        d
    }

    fn path_table(&self, tree: Tree, is_big_endian: bool) -> Vec<u8> {
        let half = usize::from(is_big_endian);
        let mut table = Vec::new();
        for (n, directory) in self.directories.iter().enumerate() {
            let name = if n == 0 { vec![0] } else { tree.encode(directory.name) };
            table.extend([name.len() as u8, 0]);
            table.extend(&both32(self.directory(tree, n).sector)[4 * half..][..4]);
            table.extend(&both16(directory.parent as u16 + 1)[2 * half..][..2]);
            table.extend(name);
            table.resize(table.len().next_multiple_of(2), 0);
        }

        table
    }

    fn records(&self, tree: Tree, n: usize) -> Vec<u8> {
        let directory = &self.directories[n];
        let mut records = Vec::new();
        let mut push = |extent: Extent, id: &[u8], rock_ridge: &[u8]| {
            let system_use = [rock_ridge, &posix_attributes(extent)].concat();
            records.extend(record(extent, id, if tree == Tree::Primary { &system_use } else { &[] }));
        };
        push(self.directory(tree, n), &[0], if n == 0 { ROCK_RIDGE } else { &[] });
        push(self.directory(tree, directory.parent), &[1], &[]);

        for (name, entry) in &directory.entries {
            let (extent, suffix) = match *entry {
                Entry::Directory(n) => (self.directory(tree, n), ""),
                Entry::File(n) if tree == Tree::Joliet => (self.files[n], ""),
                Entry::File(n) => (self.files[n], if name.contains('.') { ";1" } else { ".;1" }),
            };
            let posix_name = [&[b'N', b'M', 5 + name.len() as u8, 1, 0], name.as_bytes()].concat();
            push(extent, &tree.encode(&format!("{name}{suffix}")), &posix_name);
        }

        records
    }
}

/// The entries `SP` and `ER`, which announce Rock Ridge in the root's first record.
const ROCK_RIDGE: &[u8] = b"SP\x07\x01\xbe\xef\0ER\x12\x01\x0a\0\0\x01RRIP_1991A";

/// Rock Ridge's entry `PX`: root owns everything, and all may read.
fn posix_attributes(extent: Extent) -> Vec<u8> {
    let (mode, links) = if extent.is_directory { (0o040_555, 2) } else { (0o100_444, 1) };
    [&b"PX\x24\x01"[..], &both32(mode), &both32(links), &both32(0), &both32(0)].concat()
}

/// A number in both byte orders, little-endian first.
fn both32(n: usize) -> Vec<u8> {
    let n = u32::try_from(n).expect("a config drive is small");
    [n.to_le_bytes(), n.to_be_bytes()].concat()
}

fn both16(n: u16) -> Vec<u8> {
    [n.to_le_bytes(), n.to_be_bytes()].concat()
}

/// A directory record.
fn record(extent: Extent, id: &[u8], system_use: &[u8]) -> Vec<u8> {
    let mut r = vec![0, 0];
    r.extend(both32(extent.sector));
    r.extend(both32(extent.bytes));
    r.extend(DATE);
    r.extend([if extent.is_directory { 2 } else { 0 }, 0, 0]);
    r.extend(both16(1));
    r.push(id.len() as u8);

    for part in [id, system_use] {
        r.extend(part);
        r.resize(r.len().next_multiple_of(2), 0);
    }
    r[0] = u8::try_from(r.len()).expect("a config drive's names are short");
    r
}

/// A disk with these files, each with its path.
///
/// # Panics
/// If a directory does not fit into a sector. A config drive's paths are fixed, and do fit.
pub fn image(files: &[(String, Vec<u8>)]) -> Vec<u8> {
    let layout = Layout::new(files);
    let trees = [Tree::Primary, Tree::Joliet];
    let mut sectors = Vec::from(trees.map(|tree| layout.descriptor(tree)));
    sectors.push(b"\xffCD001\x01".into());

    for tree in trees {
        sectors.extend([layout.path_table(tree, false), layout.path_table(tree, true)]);
        sectors.extend((0..layout.directories.len()).map(|n| layout.records(tree, n)));
    }
    assert!(sectors.iter().all(|s| s.len() <= SECTOR), "a directory is larger than a sector");

    let mut disk = vec![0; FIRST_DESCRIPTOR * SECTOR];
    for part in sectors.iter().chain(files.iter().map(|(_, content)| content)) {
        disk.extend(part);
        disk.resize(disk.len().next_multiple_of(SECTOR), 0);
    }

    disk
}

#[cfg(test)]
mod tests {
    use super::*;

    fn number(bytes: &[u8]) -> usize {
        u32::from_le_bytes(bytes[..4].try_into().unwrap()) as usize
    }

    /// Collects the files below a record, as a reader of this tree names them.
    fn walk(disk: &[u8], tree: Tree, record: &[u8], path: &str, files: &mut Vec<(String, Vec<u8>)>) {
        let mut content = &disk[number(&record[2..]) * SECTOR..][..number(&record[10..])];
        if record[25] & 2 == 0 {
            return files.push((path[1..].into(), content.into()));
        }

        while content[0] > 0 {
            let entry = content.split_off(..usize::from(content[0])).unwrap();
            let id = &entry[33..][..usize::from(entry[32])];
            let name = match tree {
                _ if id.len() == 1 && id[0] <= 1 => continue,
                Tree::Joliet => id.chunks(2).map(|unit| char::from(unit[1])).collect(),
                Tree::Primary => {
                    let nm = &entry[(33 + id.len()).next_multiple_of(2)..];
                    assert_eq!(&nm[..2], b"NM");
                    String::from_utf8(nm[5..usize::from(nm[2])].into()).unwrap()
                }
            };
            walk(disk, tree, entry, &format!("{path}/{name}"), files);
        }
    }

    #[test]
    fn both_trees_have_all_files_under_their_real_names() {
        let files = vec![
            ("a/b/e".to_owned(), Vec::new()),
            ("a/b/long_name.json".to_owned(), vec![7; 3000]),
            ("a/c".to_owned(), b"x".to_vec()),
            ("z/2012-08-10/user-data".to_owned(), b"y".to_vec()),
        ];

        let disk = image(&files);
        for (tree, sector, escapes) in [(Tree::Primary, 16, &[0; 3]), (Tree::Joliet, 17, b"%/E")] {
            let descriptor = &disk[sector * SECTOR..];
            assert!(descriptor[40..].starts_with(&tree.encode("config-2 ")));
            assert_eq!((number(&descriptor[80..]) * SECTOR, &descriptor[88..91]), (disk.len(), &escapes[..]));
            assert_eq!(descriptor[881], 1, "the last field is in its place");
            let mut found = Vec::new();
            walk(&disk, tree, &descriptor[156..], "", &mut found);
            assert_eq!(found, files);
        }
    }
}
