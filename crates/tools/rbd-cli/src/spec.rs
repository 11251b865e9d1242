//! [`Names`]: the image, snapshot or group that a command is about, `[pool/[namespace/]]image[@snap]`, or the
//! same by options.

use super::args::Args;
use super::fail::Fail;

/// How strict a name is looked at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Strict {
    /// An image that exists may have any name.
    No,
    /// New snapshots have no `/` or `@`.
    Snap,
    /// New images, too.
    All,
}

/// Whether there must be a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Snap {
    /// There must be none.
    None,
    /// There may be one.
    Maybe,
    /// There must be one.
    Needed,
}

/// A name that is not given is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Names {
    pub pool: String,
    pub namespace: String,
    /// Image, or group.
    pub image: String,
    pub snap: String,
}

/// Which options give the names.
#[derive(Clone, Copy, Debug)]
pub struct Keys {
    /// The kind of resource, for errors.
    pub what: &'static str,
    /// `destination ` or nothing.
    prefix: &'static str,
    pool: &'static str,
    namespace: &'static str,
    image: &'static str,
    snap: &'static str,
}

pub const IMAGE: Keys =
    Keys { what: "image", prefix: "", pool: "pool", namespace: "namespace", image: "image", snap: "snap" };
/// The image that something is written to.
pub const DEST: Keys = Keys {
    what: "image",
    prefix: "destination ",
    pool: "dest-pool",
    namespace: "dest-namespace",
    image: "dest",
    snap: "dest-snap",
};
/// An image by its id.
pub const ID: Keys = Keys { what: "image id", image: "image-id", ..IMAGE };
pub const GROUP: Keys = Keys { what: "group", image: "group", ..IMAGE };
/// A group's new name.
pub const DEST_GROUP: Keys = Keys { what: "group", image: "dest-group", ..DEST };
/// The group that an image joins or leaves.
pub const JOINED: Keys = Keys { pool: "group-pool", namespace: "group-namespace", ..GROUP };
/// That image.
pub const MEMBER: Keys = Keys { pool: "image-pool", namespace: "image-namespace", ..IMAGE };

fn is_plain(text: &str) -> bool {
    !text.is_empty() && !text.contains(['/', '@'])
}

/// Splits a specification: pool, namespace, image, snapshot.
fn split(spec: &str, strict: Strict) -> Option<[Option<&str>; 4]> {
    let image_and_snap = |text| -> Option<(_, _)> {
        let (image, snap) = match <str>::split_once(text, '@') {
            Some((image, snap)) => (image, Some(snap)),
            None => (text, None),
        };
        let good_image = !image.is_empty() && (strict != Strict::All || is_plain(image));
        let good_snap = snap.is_none_or(|s| !s.is_empty() && (strict == Strict::No || is_plain(s)));
        (good_image && good_snap).then_some((image, snap))
    };

    let in_pool = || {
        let (pool, rest) = spec.split_once('/')?;
        let good = !pool.is_empty() && (strict != Strict::All || is_plain(pool));
        let with_namespace = || {
            let (namespace, rest) = rest.split_once('/').filter(|(n, _)| is_plain(n))?;
            let (image, snap) = image_and_snap(rest)?;
            Some([Some(pool), Some(namespace), Some(image), snap])
        };
        let without = || image_and_snap(rest).map(|(image, snap)| [Some(pool), None, Some(image), snap]);
        with_namespace().or_else(without).filter(|_| good)
    };
    in_pool().or_else(|| image_and_snap(spec).map(|(image, snap)| [None, None, Some(image), snap]))
}

impl Names {
    fn set(&mut self, spec: &str, strict: Strict) -> Result<(), Fail> {
        super::args::require_utf8(spec)?;
        let parts = split(spec, strict).ok_or_else(|| Fail::wrong(format!("invalid spec '{spec}'")))?;
        let fields = [&mut self.pool, &mut self.namespace, &mut self.image, &mut self.snap];
        for (field, part) in fields.into_iter().zip(parts) {
            if let Some(part) = part {
                part.clone_into(field);
            }
        }

        Ok(())
    }

    /// Reads the names from options, or from the word at `place`, which counts on if it was used.
    pub fn read(
        args: &Args,
        keys: Keys,
        arg_index: &mut usize,
        snap: Snap,
        strict: Strict,
    ) -> Result<Names, Fail> {
        Names::default().read_over(args, keys, arg_index, strict)?.named(keys, snap, strict)
    }

    /// The names, if there is an image, and they are allowed.
    pub fn named(self, keys: Keys, snap: Snap, strict: Strict) -> Result<Names, Fail> {
        if self.image.is_empty() {
            return Err(Fail::wrong(format!("{}{} name was not specified", keys.prefix, keys.what)));
        }
        self.checked(keys, snap, strict)
    }

    /// The same over names that hold where nothing else is said. The image may be missing.
    pub fn read_over(
        self,
        args: &Args,
        keys: Keys,
        arg_index: &mut usize,
        strict: Strict,
    ) -> Result<Names, Fail> {
        let mut names = self;
        let option = |key: &str, or: &str| args.text(key).unwrap_or(or).to_owned();

        // (Where group and image have pools of their own, `--pool` stands for both.)
        names.pool =
            option(keys.pool, args.text("pool").filter(|_| keys.prefix.is_empty()).unwrap_or(&names.pool));
        names.namespace = option(keys.namespace, &names.namespace);
        names.image = option(keys.image, &names.image);
        names.snap = option(keys.snap, &names.snap);

        let given = names.image.clone();
        if !given.is_empty() {
            if keys.what == "image" {
                names.set(&given, strict)?;
            }
        } else {
            let spec = args.positional(*arg_index).unwrap_or_default();
            *arg_index += 1;
            if !spec.is_empty() {
                names.set(spec, strict)?;
            }
        }

        Ok(names)
    }

    /// The names, if they are allowed.
    pub fn checked(self, keys: Keys, snap: Snap, strict: Strict) -> Result<Names, Fail> {
        let wrong = |what: &str, name: &str| Err(Fail::wrong(format!("invalid {what} name '{name}'")));
        if strict == Strict::All && self.pool.contains(['/', '@']) {
            return wrong("pool", &self.pool);
        }
        if self.namespace.contains(['/', '@']) {
            return wrong("namespace", &self.namespace);
        }

        let prefix = keys.prefix;
        match snap {
            Snap::None if !self.snap.is_empty() => {
                let text = "snapshot name specified for a command that doesn't use it";
                return Err(Fail::wrong(format!("{prefix}{text}")));
            }
            Snap::Needed if self.snap.is_empty() => {
                return Err(Fail::wrong(format!("{prefix}snapshot name was not specified")));
            }
            _ => {}
        }

        if strict == Strict::Snap && self.snap.contains(['/', '@']) {
            return wrong("snap", &self.snap);
        }

        Ok(self)
    }

    /// A pool and a namespace, `pool[/namespace]`, for commands about all that is in there.
    pub fn read_pool(args: &Args, arg_index: &mut usize) -> Result<Names, Fail> {
        let mut names =
            Names { namespace: args.text("namespace").unwrap_or_default().to_owned(), ..Names::default() };
        if let Some(pool) = args.text("pool") {
            pool.clone_into(&mut names.pool);
        } else if let Some(spec) = args.positional(*arg_index) {
            *arg_index += 1;
            match spec.rsplit_once('/') {
                Some((pool, namespace)) => {
                    pool.clone_into(&mut names.pool);
                    namespace.clone_into(&mut names.namespace);
                }
                None => spec.clone_into(&mut names.pool),
            }
        }

        if names.namespace.contains(['/', '@']) {
            return Err(Fail::wrong(format!("invalid namespace '{}'", names.namespace)));
        }

        Ok(names)
    }
}

#[cfg(test)]
mod tests {
    use super::super::args::line;
    use super::*;

    fn parts(spec: &str, strict: Strict) -> Option<String> {
        split(spec, strict).map(|p| p.map(|x| x.unwrap_or("-")).join(" "))
    }

    #[test]
    fn specifications_are_split_as_stock_does() {
        let no = |spec| parts(spec, Strict::No);
        assert_eq!(no("a").unwrap(), "- - a -");
        assert_eq!(no("p/a@s").unwrap(), "p - a s");
        assert_eq!(no("p/n/a@s").unwrap(), "p n a s");

        // Old images may have a slash in their names, and old snapshots anything.
        assert_eq!(no("p/n/a/b@s/t@u").unwrap(), "p n a/b s/t@u");
        assert_eq!(no("a/").unwrap(), "- - a/ -");
        assert_eq!(no("a@"), None);
        assert_eq!(no(""), None);
        assert_eq!(parts("p/n/a/b", Strict::All), None);
        assert_eq!(parts("a@s@t", Strict::Snap), None);
    }

    #[test]
    fn options_and_words_give_the_same_names() {
        let names = |text: &str, snap, strict| Names::read(&line(text).unwrap(), IMAGE, &mut 0, snap, strict);
        let a = names("info p/n/a@s", Snap::Maybe, Strict::No).unwrap();
        let b = names("info --pool p --namespace n --image a --snap s", Snap::Maybe, Strict::No).unwrap();
        assert_eq!(a, b);

        let message = |text, snap| names(text, snap, Strict::All).unwrap_err().text;
        assert_eq!(message("create", Snap::None), "rbd: image name was not specified");
        assert_eq!(
            message("create a@s", Snap::None),
            "rbd: snapshot name specified for a command that doesn't use it"
        );
        assert_eq!(message("snap create a", Snap::Needed), "rbd: snapshot name was not specified");
        assert_eq!(message("create a/b/c/d", Snap::None), "rbd: invalid spec 'a/b/c/d'");
    }
}
