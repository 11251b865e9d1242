//! Filters of listings (`PGLSFilter`): they choose the objects of a PG that a client wants to hear of.
//! `plain` is the OSD's own filter, and two classes have one each.

use crate::class;
use bytes::Bytes;
use denc::Decoder;
use types::Errno;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Filter {
    /// The xattr that the filter looks at, by its name in the store; empty for none.
    pub xattr: Bytes,
    kind: Kind,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Kind {
    /// The xattr has this value.
    Equals(Bytes),
    /// The first object of a file or directory, unless it was tagged so (`cephfs-data-scan --filter-tag`).
    InodeTag(Bytes),
}

impl Filter {
    /// Reads the filter's name and its parameters. `EPERM` when there is no such class, `EINVAL` for all
    /// else.
    pub fn decode(d: &mut Decoder<'_>) -> Result<Filter, Errno> {
        let name = d.blob().map_err(|_| Errno::EINVAL)?;
        let mut blob = || d.blob().map_err(|_| Errno::EINVAL);
        match &name[..] {
            b"plain" | b"hello.hello" => Ok(Filter { xattr: blob()?, kind: Kind::Equals(blob()?) }),
            b"cephfs.inode_tag" => {
                let args = d.open("InodeTagFilterArgs", 1).and_then(|(_, mut d)| d.blob());
                let tag = args.map_err(|_| Errno::EINVAL)?;
                let xattr: &[u8] = if tag.is_empty() { b"" } else { b"_scrub_tag" };
                Ok(Filter { xattr: Bytes::from_static(xattr), kind: Kind::InodeTag(tag) })
            }
            _ => {
                let dot = name.iter().position(|c| *c == b'.').filter(|at| (1..name.len() - 1).contains(at));
                match dot.map(|at| class(&name[..at])) {
                    Some(Err(Errno::EPERM)) => Err(Errno::EPERM),
                    _ => Err(Errno::EINVAL),
                }
            }
        }
    }

    /// Is the object of that name, with that value of the xattr, to be listed?
    pub fn wants(&self, name: &[u8], value: Option<&Bytes>) -> bool {
        match &self.kind {
            Kind::Equals(wanted) => value == Some(wanted),
            Kind::InodeTag(tag) => {
                let tagged = value.and_then(|v| Decoder::new(v).blob().ok()).is_some_and(|t| t == *tag);
                name.ends_with(b".00000000") && (tag.is_empty() || !tagged)
            }
        }
    }
}
