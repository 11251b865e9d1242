//! [`Selector`]: what a schedule works on.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// It is resolved at each run, so new servers and images are included.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(try_from = "String", into = "String")]
pub enum Selector {
    /// The records, and all servers, volumes, images, buckets, file systems and other RBD images.
    Cloud,
    /// The records, and all buckets, file systems and RBD images. It needs no cloud.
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
    /// Takes a [`Selector::Pool`] or a [`Selector::Rbd`] out of the whole cloud or storage.
    Except(Box<Selector>),
}

impl Selector {
    /// True if only the cloud's API resolves it.
    pub fn needs_cloud(&self) -> bool {
        use Selector::{Bucket, Except, Fs, Pool, Rbd, Records, Storage};

        !matches!(self, Storage | Records | Pool(_) | Rbd(..) | Fs(..) | Bucket(_) | Except(_))
    }

    pub fn is_exclusion(&self) -> bool {
        matches!(self, Selector::Except(_))
    }

    /// True if it excludes all images of `POOL[/NAMESPACE]`. A pool's exclusion covers its namespaces.
    pub fn excludes_pool(&self, pool: &str) -> bool {
        let Selector::Except(excluded) = self else { return false };
        let Selector::Pool(name) = &**excluded else { return false };
        pool.strip_prefix(name.as_str()).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }

    /// True if it excludes this image by its name.
    pub fn excludes_image(&self, pool: &str, image: &str) -> bool {
        let Selector::Except(excluded) = self else { return false };
        matches!(&**excluded, Selector::Rbd(its_pool, name) if its_pool == pool && name == image)
    }

    /// True if a backup of it has the records with all data, as `restore-all` needs them.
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
            Some(("except", excluded)) if excluded.starts_with("pool:") || excluded.starts_with("rbd:") => {
                Some(Selector::Except(Box::new(excluded.parse()?)))
            }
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
                 volume:ID, pool:POOL, rbd:POOL/IMAGE, fs:NAME:/PATH, bucket:NAME, except:pool:POOL or \
                 except:rbd:POOL/IMAGE"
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
            Selector::Except(excluded) => write!(f, "except:{excluded}"),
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exclusion_names_a_pool_a_namespace_or_an_image() {
        let parse = |text: &str| text.parse::<Selector>();

        let pool = parse("except:pool:a").unwrap();
        assert!(pool.excludes_pool("a") && pool.excludes_pool("a/inner"));
        assert!(!pool.excludes_pool("ab"));
        assert!(!parse("except:pool:a/inner").unwrap().excludes_pool("a"));

        let image = parse("except:rbd:a/inner/one").unwrap();
        assert!(image.excludes_image("a/inner", "one"));
        assert!(!image.excludes_image("a", "one") && !image.excludes_pool("a"));
        assert_eq!(image.to_string(), "except:rbd:a/inner/one");

        for text in ["except:", "except:cloud", "except:tag:a", "except:rbd:a", "except:except:pool:a"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
