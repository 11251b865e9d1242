//! [`Tree`] and [`Node`]: folders and their entries, as restic writes them.
//!
//! restic ignores the fields that it does not know, and those are marked here as our own.

use crate::Id;
use crate::files::or_empty;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// A folder.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Tree {
    /// Sorted by [`Node::raw_name`].
    #[serde(default, deserialize_with = "or_empty")]
    pub nodes: Vec<Node>,
}

#[derive(Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum NodeKind {
    #[default]
    File,
    Dir,
    Symlink,
    #[serde(rename = "dev")]
    BlockDevice,
    #[serde(rename = "chardev")]
    CharDevice,
    Fifo,
    Socket,
    /// Only restic's own backups have others.
    #[serde(other)]
    Irregular,
}

/// Bytes that are written in base64, as Go does it.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(try_from = "Option<String>", into = "String")]
pub struct Binary(pub Vec<u8>);

impl TryFrom<Option<String>> for Binary {
    type Error = String;

    fn try_from(text: Option<String>) -> Result<Binary, String> {
        STANDARD.decode(text.unwrap_or_default()).map(Binary).map_err(|e| e.to_string())
    }
}

impl From<Binary> for String {
    fn from(bytes: Binary) -> String {
        STANDARD.encode(bytes.0)
    }
}

/// Bytes as JSON can hold them: as text, and also as they are if they are not UTF-8.
fn text_and_raw(bytes: &[u8]) -> (String, Option<Binary>) {
    let raw = str::from_utf8(bytes).is_err().then(|| Binary(bytes.to_vec()));
    (String::from_utf8_lossy(bytes).into_owned(), raw)
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Xattr {
    name: String,
    /// Our own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    name_raw: Option<Binary>,
    #[serde(default)]
    value: Binary,
}

impl Xattr {
    pub fn new(name: &[u8], value: &[u8]) -> Xattr {
        let (name, name_raw) = text_and_raw(name);
        Xattr { name, name_raw, value: Binary(value.to_vec()) }
    }

    pub fn name(&self) -> &[u8] {
        self.name_raw.as_ref().map_or(self.name.as_bytes(), |raw| &raw.0)
    }

    pub fn value(&self) -> &[u8] {
        &self.value.0
    }
}

/// What makes a file a version of an object. The records are encoded as in the bucket's index.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct ObjectVersion {
    pub key: String,
    pub version: Binary,
    /// `None` for an object that lies in the index.
    pub parts: Option<Binary>,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// An entry of a folder.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Node {
    /// As [`escape`] writes it.
    pub name: String,
    #[serde(rename = "type")]
    pub kind: NodeKind,
    /// Go's `FileMode`: see [`Node::permissions`].
    #[serde(default)]
    pub mode: u32,
    pub mtime: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub atime: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub ctime: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub uid: u32,
    #[serde(default, skip_serializing_if = "is_default")]
    pub gid: u32,
    /// With `links` above 1, it tells which names are hard links of each other.
    #[serde(default, skip_serializing_if = "is_default")]
    pub inode: u64,
    #[serde(default, skip_serializing_if = "is_default")]
    pub links: u64,
    /// Our own: CephFS's count of the inode's changes.
    #[serde(default, skip_serializing_if = "is_default")]
    pub change_attr: u64,
    /// A backup's topmost folder has the bytes of all below it.
    #[serde(default)]
    pub size: u64,
    #[serde(default, skip_serializing_if = "is_default")]
    pub linktarget: String,
    #[serde(default, skip_serializing_if = "is_default")]
    pub linktarget_raw: Option<Binary>,
    #[serde(rename = "extended_attributes", default, deserialize_with = "or_empty")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub xattrs: Vec<Xattr>,
    /// A device's number.
    #[serde(default, skip_serializing_if = "is_default")]
    pub device: u64,
    /// Its blobs, in order.
    #[serde(default, deserialize_with = "or_empty")]
    pub content: Vec<Id>,
    /// A folder's tree.
    #[serde(default, skip_serializing_if = "is_default")]
    pub subtree: Option<Id>,
    /// Our own.
    #[serde(default, skip_serializing_if = "is_default")]
    pub s3: Option<Box<ObjectVersion>>,
}

/// The set-user-id, set-group-id and sticky bits, as Linux and as Go have them.
const SPECIAL_BITS: [(u32, u32); 3] = [(0o4000, 1 << 23), (0o2000, 1 << 22), (0o1000, 1 << 20)];

impl Node {
    /// An entry with the low 12 bits of Linux's `st_mode`.
    pub fn new(name: &[u8], kind: NodeKind, permissions: u32) -> Node {
        let mut mode = match kind {
            NodeKind::File | NodeKind::Irregular => 0,
            NodeKind::Dir => 1 << 31,
            NodeKind::Symlink => 1 << 27,
            NodeKind::BlockDevice => 1 << 26,
            NodeKind::CharDevice => 1 << 26 | 1 << 21,
            NodeKind::Fifo => 1 << 25,
            NodeKind::Socket => 1 << 24,
        };

        mode |= permissions & 0o777;
        for (linux, go) in SPECIAL_BITS {
            if permissions & linux != 0 {
                mode |= go;
            }
        }
        Node { name: escape(name), kind, mode, ..Node::default() }
    }

    /// A file that only its owner reads.
    pub fn file(name: &str, time: Timestamp, size: u64, content: Vec<Id>) -> Node {
        Node { mtime: Some(time), size, content, ..Node::new(name.as_bytes(), NodeKind::File, 0o600) }
    }

    /// A folder that only its owner reads.
    pub fn dir(name: &str, tree: Id) -> Node {
        let mtime = Some(Timestamp::UNIX_EPOCH);
        Node { mtime, subtree: Some(tree), ..Node::new(name.as_bytes(), NodeKind::Dir, 0o700) }
    }

    /// The low 12 bits of Linux's `st_mode`.
    pub fn permissions(&self) -> u32 {
        let special = SPECIAL_BITS.iter().filter(|(_, go)| self.mode & go != 0);
        special.fold(self.mode & 0o777, |bits, (linux, _)| bits | linux)
    }

    /// `None` if its name has an escape that [`escape`] does not write.
    pub fn raw_name(&self) -> Option<Vec<u8>> {
        let mut name = Vec::with_capacity(self.name.len());
        let mut bytes = self.name.bytes();

        while let Some(byte) = bytes.next() {
            if byte != b'\\' {
                name.push(byte);
                continue;
            }

            match bytes.next()? {
                quoted @ (b'\\' | b'"') => name.push(quoted),
                b'x' => {
                    let mut digit = || char::from(bytes.next()?).to_digit(16);
                    name.push((digit()? << 4 | digit()?) as u8);
                }
                _ => return None,
            }
        }
        Some(name)
    }

    /// Where a symbolic link leads.
    pub fn target(&self) -> &[u8] {
        self.linktarget_raw.as_ref().map_or(self.linktarget.as_bytes(), |raw| &raw.0)
    }

    pub fn set_target(&mut self, target: &[u8]) {
        (self.linktarget, self.linktarget_raw) = text_and_raw(target);
    }

    /// True if `earlier` is this file, and nothing has changed it since.
    pub fn is_unchanged_since(&self, earlier: &Node) -> bool {
        let state =
            |node: &Node| (node.kind, node.inode, node.size, node.mtime, node.ctime, node.change_attr);
        state(self) == state(earlier)
    }
}

/// A name as the inside of a string of Go, which is how restic keeps names that are not UTF-8.
pub fn escape(name: &[u8]) -> String {
    let mut text = String::with_capacity(name.len());
    let hex = |byte: u8| format!("\\x{byte:02x}");

    for chunk in name.utf8_chunks() {
        for letter in chunk.valid().chars() {
            match letter {
                '\\' | '"' => text.extend(['\\', letter]),
                _ if letter.is_ascii_control() => text.push_str(&hex(letter as u8)),
                _ => text.push(letter),
            }
        }
        text.extend(chunk.invalid().iter().copied().map(hex));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn any_name_target_xattr_and_mode_reads_back(
            bytes in prop::collection::vec(any::<u8>(), 0..40),
            permissions in 0..0o10000u32,
        ) {
            let mut node = Node::new(&bytes, NodeKind::Symlink, permissions);
            node.set_target(&bytes);
            node.xattrs.push(Xattr::new(&bytes, &bytes));

            let read: Node = serde_json::from_slice(&serde_json::to_vec(&node).unwrap()).unwrap();
            prop_assert_eq!(&read.raw_name().unwrap(), &bytes);
            prop_assert_eq!(read.permissions(), permissions);
            prop_assert_eq!([read.target(), read.xattrs[0].name(), read.xattrs[0].value()], [&bytes[..]; 3]);
        }
    }

    #[test]
    fn a_disk_is_written_as_release_0_4_wrote_it() {
        let json = serde_json::to_string(&Node::file("vda", Timestamp::UNIX_EPOCH, 0, Vec::new())).unwrap();
        let expected =
            r#"{"name":"vda","type":"file","mode":384,"mtime":"1970-01-01T00:00:00Z","size":0,"content":[]}"#;
        assert_eq!(json, expected);
    }

    #[test]
    fn restics_nulls_and_unknown_kinds_are_read() {
        let json =
            r#"{"name":"a","type":"door","content":null,"extended_attributes":[{"name":"x","value":null}]}"#;
        let node: Node = serde_json::from_str(json).unwrap();
        assert_eq!(node.kind, NodeKind::Irregular);
        assert_eq!(node.xattrs, [Xattr::new(b"x", b"")]);
    }
}
