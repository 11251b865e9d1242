//! [`Selector`]: what a schedule works on.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// It is resolved at each run, so new servers and images are included.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(try_from = "String", into = "String")]
pub enum Selector {
    /// The records, and all servers, volumes, images, buckets and file systems.
    Cloud,
    /// The records, and all buckets and file systems. It needs no cloud.
    Storage,
    /// The records of monitors and cloud.
    Records,
    /// The servers, volumes, images and buckets of the project with this id.
    Project(String),
    /// The servers with this tag.
    Tag(String),
    /// By id.
    Server(String),
    /// By id.
    Volume(String),
    /// The RBD images of `POOL[/NAMESPACE]`.
    Pool(String),
    /// One of them, by its name.
    Rbd(String, String),
    /// A file system's name, and a folder in it.
    Fs(String, String),
    /// A bucket of S3, as `[TENANT/]NAME`.
    Bucket(String),
}

impl Selector {
    /// True if only the cloud's API resolves it.
    pub fn needs_cloud(&self) -> bool {
        use Selector::{Bucket, Fs, Pool, Rbd, Records, Storage};

        !matches!(self, Storage | Records | Pool(_) | Rbd(..) | Fs(..) | Bucket(_))
    }

    /// True if a backup of it has the records with every bucket and file system, as `restore-all` needs them.
    pub fn is_whole(&self) -> bool {
        matches!(self, Selector::Cloud | Selector::Storage)
    }
}

impl FromStr for Selector {
    type Err = String;

    fn from_str(text: &str) -> Result<Selector, String> {
        let pair =
            |(a, b): (&str, &str)| (!a.is_empty() && !b.is_empty()).then(|| (a.to_owned(), b.to_owned()));
        let selector = match text.split_once(':').filter(|(_, rest)| !rest.is_empty()) {
            None if text == "cloud" => Some(Selector::Cloud),
            None if text == "storage" => Some(Selector::Storage),
            None if text == "records" => Some(Selector::Records),
            Some(("project", id)) => Some(Selector::Project(id.into())),
            Some(("tag", tag)) => Some(Selector::Tag(tag.into())),
            Some(("server", id)) => Some(Selector::Server(id.into())),
            Some(("volume", id)) => Some(Selector::Volume(id.into())),
            Some(("pool", pool)) => Some(Selector::Pool(pool.into())),
            Some(("bucket", name)) => Some(Selector::Bucket(name.into())),
            Some(("rbd", spec)) => {
                spec.rsplit_once('/').and_then(pair).map(|(pool, name)| Selector::Rbd(pool, name))
            }
            Some(("fs", spec)) => {
                spec.split_once(':').and_then(pair).map(|(fs, path)| Selector::Fs(fs, path))
            }
            _ => None,
        };

        selector.ok_or_else(|| {
            format!(
                "{text:?} selects nothing: write cloud, storage, records, project:ID, tag:TAG, server:ID, \
                 volume:ID, pool:POOL, rbd:POOL/IMAGE, fs:NAME:/PATH or bucket:NAME"
            )
        })
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Selector::Cloud => f.write_str("cloud"),
            Selector::Storage => f.write_str("storage"),
            Selector::Records => f.write_str("records"),
            Selector::Project(id) => write!(f, "project:{id}"),
            Selector::Tag(tag) => write!(f, "tag:{tag}"),
            Selector::Server(id) => write!(f, "server:{id}"),
            Selector::Volume(id) => write!(f, "volume:{id}"),
            Selector::Pool(pool) => write!(f, "pool:{pool}"),
            Selector::Rbd(pool, image) => write!(f, "rbd:{pool}/{image}"),
            Selector::Fs(name, path) => write!(f, "fs:{name}:{path}"),
            Selector::Bucket(name) => write!(f, "bucket:{name}"),
        }
    }
}

impl TryFrom<String> for Selector {
    type Error = String;

    fn try_from(text: String) -> Result<Selector, String> {
        text.parse()
    }
}

impl From<Selector> for String {
    fn from(selector: Selector) -> String {
        selector.to_string()
    }
}
