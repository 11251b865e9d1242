//! How commands name pools, images and levels of schedules: `pool/namespace/image`, `pool/namespace/`.

use super::job::PoolNamespace;
use super::texts::{Failure, no_pool};
use crate::Cluster;
use types::{Errno, PoolId};

/// `[[pool/[namespace/]]image]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ImageSpec {
    pub pool: String,
    pub namespace: String,
    /// Name or id.
    pub image: String,
}

impl ImageSpec {
    pub fn read(c: &Cluster<'_>, text: &str) -> Result<ImageSpec, Failure> {
        let parts: Vec<&str> = text.split('/').collect();
        let bad = parts.len() > 3 || parts.iter().any(|p| p.is_empty());
        let Some(image) = parts.last().filter(|i| !bad && !i.contains('@')) else {
            return Err((Errno::EINVAL, format!("Invalid image spec: {text}")));
        };

        let default = || c.options.get("rbd_default_pool").map_or("rbd", String::as_str);
        let pool = if parts.len() > 1 { parts[0] } else { default() };
        let namespace = if parts.len() > 2 { parts[1] } else { "" };
        Ok(ImageSpec { pool: pool.to_owned(), namespace: namespace.to_owned(), image: (*image).to_owned() })
    }

    pub fn pool_namespace(&self, c: &Cluster<'_>) -> Result<PoolNamespace, Failure> {
        let pool = c.osdmap.pool_by_name(&self.pool).ok_or_else(|| no_pool(&self.pool))?;
        Ok(PoolNamespace { pool, namespace: self.namespace.clone() })
    }
}

impl std::fmt::Display for ImageSpec {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.namespace.as_str() {
            "" => write!(f, "{}/{}", self.pool, self.image),
            namespace => write!(f, "{}/{namespace}/{}", self.pool, self.image),
        }
    }
}

/// `pool[/namespace]`; `None` for all pools.
pub(super) fn pool_spec(text: &str) -> Result<Option<(String, Option<String>)>, Failure> {
    let mut parts = text.split('/').map(str::to_owned);
    match (parts.next().unwrap_or_default(), parts.next(), parts.next()) {
        (pool, None, None) if pool.is_empty() => Ok(None),
        (pool, namespace, None) if !pool.is_empty() && namespace.as_deref() != Some("") => {
            Ok(Some((pool, namespace)))
        }
        _ => Err((Errno::EINVAL, format!("Invalid pool spec: {text}"))),
    }
}

/// The part of the cluster that a schedule is for: all pools, a pool, a namespace, or an image.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Level {
    pub pool: Option<PoolId>,
    /// The default namespace is empty; `None` is the whole pool.
    pub namespace: Option<String>,
    /// An id.
    pub image: Option<String>,
}

/// Gives the id of an image by its name.
pub(super) type Find<'a> = &'a dyn Fn(&PoolNamespace, &str) -> Option<String>;

impl Level {
    /// From a command: ``, `pool/`, `pool//`, `pool/namespace/` or `pool[/namespace]/image`. `known` says
    /// whether a pool has a namespace. `find` gives an image's id, where the schedules are for images.
    pub fn read(
        c: &Cluster<'_>,
        text: &str,
        known: impl Fn(PoolId, &str) -> bool,
        find: Option<Find<'_>>,
    ) -> Result<Level, Failure> {
        let level = || -> Result<Level, String> {
            if text.is_empty() {
                return Ok(Level::default());
            }

            let unclear = || format!("failed to parse {text}");
            let (pool, rest) = text.split_once('/').filter(|(p, _)| !p.is_empty()).ok_or_else(unclear)?;
            let (namespace, image) = match rest.split_once('/') {
                Some((namespace, image)) => (Some(namespace), image),
                None => (None, rest),
            };
            if image.contains(['/', '@']) {
                return Err(unclear());
            }
            if !image.is_empty() && find.is_none() {
                return Err(format!("invalid name {text}: image level is not allowed"));
            }

            let id = c.osdmap.pool_by_name(pool).ok_or_else(|| format!("pool {pool} does not exist"))?;
            if !is_for_images(c, id) {
                return Err(format!("{pool} is not an RBD pool"));
            }
            if let Some(missing) = namespace.filter(|n| !n.is_empty() && !known(id, n)) {
                return Err(format!("namespace {missing} does not exist"));
            }
            let Some(find) = find.filter(|_| !image.is_empty()) else {
                return Ok(Level { pool: Some(id), namespace: namespace.map(str::to_owned), image: None });
            };

            let at = PoolNamespace { pool: id, namespace: namespace.unwrap_or_default().to_owned() };
            let found =
                find(&at, image).ok_or_else(|| format!("image {image} is not in snapshot mirror mode"))?;
            Ok(Level::of(at, Some(found)))
        };
        level().map_err(|why| (Errno::EINVAL, format!("Invalid level spec {text}: {why}")))
    }

    /// A namespace, or one of its images.
    pub fn of(at: PoolNamespace, image: Option<String>) -> Level {
        Level { pool: Some(at.pool), namespace: Some(at.namespace), image }
    }

    /// Its namespace, unless it is wider.
    pub fn pool_namespace(&self) -> Option<PoolNamespace> {
        Some(PoolNamespace { pool: self.pool?, namespace: self.namespace.clone()? })
    }

    /// From the key under which a schedule is kept: `2`, `2/`, `2/namespace`, `2/namespace/image`.
    pub fn of_key(key: &str) -> Option<Level> {
        if key.is_empty() {
            return Some(Level::default());
        }

        let mut parts = key.split('/').map(str::to_owned);
        let pool = parts.next()?.parse().ok().filter(|id| *id > 0)?;
        let level = Level { pool: Some(PoolId(pool)), namespace: parts.next(), image: parts.next() };
        parts.next().is_none().then_some(level)
    }

    /// The same key.
    pub fn key(&self) -> String {
        let parts = [self.pool.map(|pool| pool.0.to_string()), self.namespace.clone(), self.image.clone()];
        Vec::from_iter(parts.into_iter().flatten()).join("/")
    }

    /// As commands name it, without its image.
    pub fn name(&self, c: &Cluster<'_>) -> String {
        let pool = self.pool.and_then(|p| c.osdmap.pool_name(p)).map(|p| format!("{p}/"));
        let namespace = self.namespace.as_ref().filter(|name| !name.is_empty() || self.image.is_none());
        pool.unwrap_or_default() + &namespace.map(|name| format!("{name}/")).unwrap_or_default()
    }

    /// The next wider level.
    pub fn above(&self) -> Option<Level> {
        let mut wider = self.clone();
        let has_lost =
            wider.image.take().is_some() || wider.namespace.take().is_some() || wider.pool.take().is_some();
        has_lost.then_some(wider)
    }

    /// True for a part of `other` that is not all of it.
    pub fn is_in(&self, other: &Level) -> bool {
        std::iter::successors(self.above(), Level::above).any(|level| level == *other)
    }
}

/// True for a pool whose application is `rbd`.
pub(super) fn is_for_images(c: &Cluster<'_>, pool: PoolId) -> bool {
    c.osdmap.pool(pool).is_some_and(|p| p.application_metadata.contains_key("rbd"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{POOL, World};

    #[test]
    fn images_are_named_as_stocks_module_reads_them() {
        let w = World::new(1, 1);
        let read = |t: &str| ImageSpec::read(&w.cluster(), t).map(|s| s.to_string());
        assert_eq!(read("a").as_deref(), Ok("rbd/a"));
        assert_eq!(read("p/a").as_deref(), Ok("p/a"));
        assert_eq!(read("p/n/a").as_deref(), Ok("p/n/a"));

        for bad in ["", "/", "p//a", "p/a@s", "p/", "a/b/c/d"] {
            assert_eq!(read(bad), Err((Errno::EINVAL, format!("Invalid image spec: {bad}"))));
        }

        let spec = ImageSpec::read(&w.cluster(), "q/a").unwrap();
        let text = "[errno 2] RADOS object not found (error opening pool 'q')";
        assert_eq!(spec.pool_namespace(&w.cluster()), Err((Errno::ENOENT, text.to_owned())));
    }

    #[test]
    fn pools_may_have_a_namespace() {
        let some = |p: &str, n: Option<&str>| Ok(Some((p.to_owned(), n.map(str::to_owned))));
        assert_eq!(pool_spec(""), Ok(None));
        assert_eq!(pool_spec("p"), some("p", None));
        assert_eq!(pool_spec("p/n"), some("p", Some("n")));

        for bad in ["/", "p/", "p/n/x", "/n"] {
            assert_eq!(pool_spec(bad), Err((Errno::EINVAL, format!("Invalid pool spec: {bad}"))));
        }
    }

    #[test]
    fn levels_are_those_of_stock() {
        let mut w = World::new(1, 1);
        let read = |w: &World, t: &str| {
            let level = Level::read(&w.cluster(), t, |_, n| n == "ns", None);
            level.map(|l| (l.key(), l.name(&w.cluster()))).map_err(|(_, why)| why)
        };
        let not = |t: &str, why: &str| Err(format!("Invalid level spec {t}: {why}"));
        assert_eq!(read(&w, "p/"), not("p/", "p is not an RBD pool"));

        w.for_images();
        let is = |key: &str, name: &str| Ok((key.to_owned(), name.to_owned()));
        assert_eq!(read(&w, ""), is("", ""));
        assert_eq!(read(&w, "p/"), is("1", "p/"));
        assert_eq!(read(&w, "p//"), is("1/", "p//"));

        assert_eq!(read(&w, "p/ns/"), is("1/ns", "p/ns/"));
        assert_eq!(read(&w, "p"), not("p", "failed to parse p"));
        assert_eq!(read(&w, "/"), not("/", "failed to parse /"));
        assert_eq!(read(&w, "p/a"), not("p/a", "invalid name p/a: image level is not allowed"));
        assert_eq!(read(&w, "p/ns/a"), not("p/ns/a", "invalid name p/ns/a: image level is not allowed"));
        assert_eq!(read(&w, "p/no/"), not("p/no/", "namespace no does not exist"));
        assert_eq!(read(&w, "q/"), not("q/", "pool q does not exist"));
    }

    #[test]
    fn a_level_is_in_those_above_it() {
        let level = |key| Level::of_key(key).unwrap();
        for (part, whole) in [("1", ""), ("1/", ""), ("1/", "1"), ("1/n", "1")] {
            assert!(level(part).is_in(&level(whole)), "{part} in {whole}");
            assert!(!level(whole).is_in(&level(part)), "{whole} in {part}");
        }
        assert!(!level("1/n").is_in(&level("2")) && !level("1").is_in(&level("1")));
        assert_eq!(level("1").pool, Some(POOL));

        for bad in ["x", "1/n/image/x", "-1", "0", "/"] {
            assert_eq!(Level::of_key(bad), None, "{bad}");
        }
    }
}
