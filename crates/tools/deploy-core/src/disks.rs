//! [`Disks`]: the paths that the operator names for OSDs. [`Record`]: those that an OSD has got.

use serde::de::value::MapAccessDeserializer;
use serde::de::{Error, MapAccess, Unexpected, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use std::fmt;
use std::ops::Range;
use std::str::FromStr;

/// Each OSD takes up to three of a disk's partitions.
pub const OSDS_PER_DEVICE_MAX: u32 = 16;
/// The links in an OSD's folder that lead to its data, its journal and its index.
pub const LINKS: [&str; 3] = ["block", "journal", "block.db"];

/// `DATA[:JOURNAL]` as absolute paths, with the flags that go with it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Disks {
    /// A disk, a partition, a volume or a folder.
    pub data: String,
    /// A disk that gets one more partition, a partition, or a new file. `None`: beside the data.
    pub journal: Option<String>,
    /// For the index: a disk that gets one more partition, or a partition. `None`: with the data.
    #[serde(default)]
    pub db: Option<String>,
    /// All devices lie behind LUKS.
    #[serde(default)]
    pub is_encrypted: bool,
    /// So many OSDs get equal shares of the data's disk.
    #[serde(default = "one")]
    pub osds_per_device: u32,
}

fn one() -> u32 {
    1
}

/// True for several devices in one word. A folder may have any name.
fn is_list(name: &str) -> bool {
    let is_device = name.starts_with("/dev/") || !name.starts_with('/');
    // udev's names have no spaces, but some have a comma.
    let has_comma = name.contains(",/") || (name.contains(',') && !name.starts_with("/dev/disk/"));
    is_device && (has_comma || name.contains(char::is_whitespace))
}

/// The path that a disk's name means: `sdb` is `/dev/sdb`.
pub fn path(name: &str) -> Result<String, String> {
    match name.trim_end_matches('/') {
        n if n.is_empty() || n.contains(char::is_control) => Err(format!("{name:?} is no disk")),
        n if is_list(n) => {
            Err(format!("{name:?} is no disk: name each one by itself, as in \"sdb\", \"sdc\""))
        }
        n if n.starts_with('/') => Ok(n.into()),
        n => Ok(format!("/dev/{n}")),
    }
}

/// Reads a number of OSDs for one device.
pub fn osds_per_device(text: &str) -> Result<u32, String> {
    let count = text.parse().ok().filter(|count| (1..=OSDS_PER_DEVICE_MAX).contains(count));
    count.ok_or_else(|| format!("a device takes 1 to {OSDS_PER_DEVICE_MAX} OSDs, not {text}"))
}

impl Disks {
    /// One plain OSD, with all its parts at one path.
    pub fn on(data: String) -> Disks {
        Disks { data, journal: None, db: None, is_encrypted: false, osds_per_device: 1 }
    }

    /// The data's path, then the journal's and the index's.
    pub fn paths(&self) -> impl Iterator<Item = &String> {
        [&self.data].into_iter().chain(&self.journal).chain(&self.db)
    }

    /// The values of [`Record::share`] for its OSDs.
    pub fn shares(&self) -> Range<u32> {
        0..self.osds_per_device
    }
}

impl FromStr for Disks {
    type Err = String;

    fn from_str(text: &str) -> Result<Disks, String> {
        // Names below /dev/disk have colons of their own.
        let colon = if text.starts_with("/dev/disk/") { text.find(":/") } else { text.find(':') };
        let data = path(&text[..colon.unwrap_or(text.len())])?;
        let journal = colon.map(|at| path(&text[at + 1..])).transpose()?;
        Ok(Disks { journal: journal.filter(|j| *j != data), ..Disks::on(data) })
    }
}

/// As the command line has it.
impl fmt::Display for Disks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.data)?;
        self.journal.iter().try_for_each(|j| write!(f, ":{j}"))?;
        self.db.iter().try_for_each(|db| write!(f, " --block-db {db}"))?;
        if self.is_encrypted {
            f.write_str(" --dmcrypt")?;
        }

        if self.osds_per_device > 1 {
            write!(f, " --osds-per-device {}", self.osds_per_device)?;
        }

        Ok(())
    }
}

/// An item of `osds` in `cluster.toml`: `"DATA[:JOURNAL]"`, or a table with the names of the flags.
pub(crate) struct Item(pub Disks);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct OsdTable {
    /// The disk, partition, volume or empty folder for the data. `sdb` means `/dev/sdb`.
    data: String,
    /// The disk, partition, volume or new file for the journal. [default: beside the data]
    journal: Option<String>,
    /// The disk, partition or volume for the index. [default: with the data]
    block_db: Option<String>,
    /// Whether data, journal and index are encrypted with LUKS.
    #[serde(default)]
    dmcrypt: bool,
    /// The number of OSDs that share the data's disk, up to 16. `apply --dry-run` proposes a number for NVMe
    /// drives. See `docs/operate/sizing.md#fast-drives`. [default: 1]
    osds_per_device: Option<i64>,
}

impl OsdTable {
    fn disks(self) -> Result<Disks, String> {
        let Disks { data, journal, .. } = self.data.parse()?;
        if journal.is_some() && self.journal.is_some() {
            return Err(format!("data = {:?} names a journal, and so does the key journal", self.data));
        }

        Ok(Disks {
            journal: self.journal.as_deref().map(path).transpose()?.or(journal).filter(|j| *j != data),
            db: self.block_db.as_deref().map(path).transpose()?,
            is_encrypted: self.dmcrypt,
            osds_per_device: osds_per_device(&self.osds_per_device.unwrap_or(1).to_string())?,
            data,
        })
    }
}

/// An untagged enum would hide the name of a wrong key.
struct ItemVisitor;

impl<'de> Visitor<'de> for ItemVisitor {
    type Value = Disks;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("\"DATA[:JOURNAL]\", or a table such as { data = \"sdb\", dmcrypt = true }")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Disks, E> {
        // Flags that were copied from a command line.
        if text.contains(" --") && is_list(text) {
            return Err(E::invalid_value(Unexpected::Str(text), &self));
        }
        text.parse().map_err(E::custom)
    }

    fn visit_map<M: MapAccess<'de>>(self, map: M) -> Result<Disks, M::Error> {
        OsdTable::deserialize(MapAccessDeserializer::new(map))?.disks().map_err(M::Error::custom)
    }
}

impl<'de> Deserialize<'de> for Item {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Item, D::Error> {
        from.deserialize_any(ItemVisitor).map(Item)
    }
}

/// A host's record of one OSD. It is durable before the first byte goes to a disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// The OSD's uuid. Its file system has the same.
    pub uuid: String,
    /// Its number, once the monitors gave one.
    pub id: Option<u32>,
    /// Its store is whole. Until then it has never run, and its paths may be written again.
    pub is_ready: bool,
    /// The names that the operator gave. They may mean other disks after a boot.
    #[serde(rename = "asked")]
    pub requested: Disks,
    /// Its share of the data's disk, counted from 0.
    #[serde(default)]
    pub share: u32,
    /// Its folder, or the lasting name of its file system's device, below `/dev/disk`.
    pub home: String,
    /// The raw partition for data, if it has a whole disk.
    pub block: Option<String>,
    /// The journal's partition or file, unless that is a file in `home`.
    pub journal: Option<String>,
    /// The index's partition, if it has one.
    #[serde(default)]
    pub db: Option<String>,
}

impl Record {
    /// The lasting names of all its paths.
    pub fn parts(&self) -> impl Iterator<Item = &String> {
        [&self.home].into_iter().chain(self.links().map(|(_, part)| part))
    }

    /// The paths outside its home, each with the name of its link there.
    pub fn links(&self) -> impl Iterator<Item = (&'static str, &String)> {
        let all = LINKS.into_iter().zip([&self.block, &self.journal, &self.db]);
        all.filter_map(|(name, part)| Some((name, part.as_ref()?)))
    }

    /// Its number, if it is ready.
    pub fn ready(&self) -> Option<u32> {
        self.id.filter(|_| self.is_ready)
    }
}
