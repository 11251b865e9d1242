//! The commands of `rbd` 16.2 with their options: what the parser, the help and the dispatcher look at.

/// Kinds of values that options have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// No value.
    Switch,
    /// Anything.
    Text,
    /// Bytes, in MiB where no unit stands.
    Mib,
    Bytes,
    /// A plain number.
    Number,
    /// From 0 to 1.
    Fraction,
    /// log2 of an object's size.
    Order,
    /// One of these words; its index is its number.
    Word(&'static [&'static str]),
    /// Names of image features, with commas between.
    Features,
}

#[derive(Debug)]
pub struct Opt {
    /// Its name behind `--`.
    pub name: &'static str,
    /// Its letter behind `-`; `' '` without one.
    pub short: char,
    /// The kind of its value.
    pub kind: Kind,
}

const fn opt(name: &'static str, short: char, kind: Kind) -> Opt {
    Opt { name, short, kind }
}

/// All options. The same name means the same in each command that has it.
pub const OPTIONS: &[Opt] = &[
    opt("pool", 'p', Kind::Text),
    opt("namespace", ' ', Kind::Text),
    opt("image", ' ', Kind::Text),
    opt("snap", ' ', Kind::Text),
    opt("image-id", ' ', Kind::Text),
    opt("snap-id", ' ', Kind::Number),
    opt("dest-pool", ' ', Kind::Text),
    opt("dest-namespace", ' ', Kind::Text),
    opt("dest", ' ', Kind::Text),
    opt("dest-snap", ' ', Kind::Text),
    opt("group", ' ', Kind::Text),
    opt("dest-group", ' ', Kind::Text),
    opt("group-pool", ' ', Kind::Text),
    opt("group-namespace", ' ', Kind::Text),
    opt("image-pool", ' ', Kind::Text),
    opt("image-namespace", ' ', Kind::Text),
    opt("path", ' ', Kind::Text),
    opt("size", 's', Kind::Mib),
    opt("image-format", ' ', Kind::Word(&["", "1", "2"])),
    opt("new-format", ' ', Kind::Switch),
    opt("order", ' ', Kind::Order),
    opt("object-size", ' ', Kind::Bytes),
    opt("image-feature", ' ', Kind::Features),
    opt("image-shared", ' ', Kind::Switch),
    opt("stripe-unit", ' ', Kind::Bytes),
    opt("stripe-count", ' ', Kind::Number),
    opt("data-pool", ' ', Kind::Text),
    opt("mirror-image-mode", ' ', Kind::Word(&["journal", "snapshot"])),
    opt("site-name", ' ', Kind::Text),
    opt("token-path", ' ', Kind::Text),
    opt("direction", ' ', Kind::Word(&["rx-only", "", "rx-tx"])),
    opt("remote-client-name", ' ', Kind::Text),
    opt("remote-cluster", ' ', Kind::Text),
    opt("remote-mon-host", ' ', Kind::Text),
    opt("remote-key-file", ' ', Kind::Text),
    opt("recursive", 'R', Kind::Switch),
    opt("verbose", ' ', Kind::Switch),
    opt("journal-splay-width", ' ', Kind::Number),
    opt("journal-object-size", ' ', Kind::Bytes),
    opt("journal-pool", ' ', Kind::Text),
    opt("thick-provision", ' ', Kind::Switch),
    opt("sparse-size", ' ', Kind::Bytes),
    opt("flatten", ' ', Kind::Switch),
    opt("import-only", ' ', Kind::Switch),
    opt("source-spec", ' ', Kind::Text),
    opt("source-spec-path", ' ', Kind::Text),
    opt("allow-shrink", ' ', Kind::Switch),
    opt("no-progress", ' ', Kind::Switch),
    opt("format", ' ', Kind::Word(&["plain", "json", "xml"])),
    opt("pretty-format", ' ', Kind::Switch),
    opt("export-format", ' ', Kind::Word(&["", "1", "2"])),
    opt("from-snap", ' ', Kind::Text),
    opt("whole-object", ' ', Kind::Switch),
    opt("exact", ' ', Kind::Switch),
    opt("merge-snapshots", ' ', Kind::Switch),
    opt("long", 'l', Kind::Switch),
    opt("all", 'a', Kind::Switch),
    opt("descendants", ' ', Kind::Switch),
    opt("force", ' ', Kind::Switch),
    opt("skip-quiesce", ' ', Kind::Switch),
    opt("ignore-quiesce-error", ' ', Kind::Switch),
    opt("limit", ' ', Kind::Number),
    opt("shared", ' ', Kind::Text),
    opt("expires-at", ' ', Kind::Text),
    opt("expired-before", ' ', Kind::Text),
    opt("threshold", ' ', Kind::Fraction),
    opt("device-type", 't', Kind::Word(&["krbd", "nbd", "ggate", "ubbd", "wnbd"])),
    opt("options", 'o', Kind::Text),
    opt("read-only", ' ', Kind::Switch),
    opt("exclusive", ' ', Kind::Switch),
    opt("quiesce", ' ', Kind::Switch),
    opt("quiesce-hook", ' ', Kind::Text),
    opt("cookie", ' ', Kind::Text),
    opt("show-cookie", ' ', Kind::Switch),
    opt("io-size", ' ', Kind::Bytes),
    opt("io-threads", ' ', Kind::Number),
    opt("io-total", ' ', Kind::Bytes),
    opt("io-pattern", ' ', Kind::Word(&["seq", "rand", "full-seq"])),
    opt("rw-mix-read", ' ', Kind::Number),
    opt("cipher-alg", ' ', Kind::Word(&["aes-128", "aes-256"])),
    opt("io-type", ' ', Kind::Word(&["read", "write", "readwrite", "rw"])),
];

/// The option with this name.
pub fn option(name: &str) -> Option<&'static Opt> {
    OPTIONS.iter().find(|o| o.name == name)
}

#[derive(Debug)]
pub struct Command {
    pub words: &'static str,
    /// The same, shorter; empty without.
    pub alias: &'static str,
    /// Words that follow. `...` at the end: any number.
    pub positionals: &'static str,
    /// Names of its options. `IMAGE`, `SNAP`, `DEST`, `CREATE` and `FORMAT` stand for several.
    options: &'static [&'static str],
    /// Its purpose, for the help.
    pub about: &'static str,
}

const IMAGE: &str = "pool namespace image";
const SNAP: &str = "pool namespace image snap";
const DEST: &str = "dest-pool dest-namespace dest";
const GROUP: &str = "pool namespace group";
const FORMAT: &str = "format pretty-format";
const MEMBER: &str = "group-pool group-namespace group image-pool image-namespace image pool";
const CREATE: &str = "order object-size image-feature image-shared stripe-unit stripe-count data-pool \
mirror-image-mode journal-splay-width journal-object-size journal-pool";
const BENCH: &str = "io-size io-threads io-total io-pattern rw-mix-read io-type";

impl Command {
    /// Names of its options.
    pub fn options(&self) -> impl Iterator<Item = &'static str> {
        self.options.iter().flat_map(|o| o.split_whitespace())
    }

    /// True when this is one of its options.
    pub fn has(&self, name: &str) -> bool {
        self.options().any(|o| o == name)
    }

    /// Words that may stand behind the command; `None` for any number.
    pub fn max_positionals(&self) -> Option<usize> {
        (!self.positionals.ends_with("...")).then(|| self.positionals.split_whitespace().count())
    }

    /// True when a command line begins with it, by either of its names. Gives the words that it took.
    pub fn matches(&self, words: &[String]) -> Option<usize> {
        [self.words, self.alias].into_iter().filter(|w| !w.is_empty()).find_map(|name| {
            let mut count = 0;
            let all = name.split(' ').all(|w| {
                count += 1;
                words.get(count - 1).is_some_and(|x| x == w)
            });
            all.then_some(count)
        })
    }
}

const fn cmd(
    words: &'static str,
    alias: &'static str,
    places: &'static str,
    options: &'static [&'static str],
    about: &'static str,
) -> Command {
    Command { words, alias, positionals: places, options, about }
}

/// All commands that are here, in the order of the help.
pub const COMMANDS: &[Command] = &[
    cmd("bench", "", "<image>", &[IMAGE, BENCH], "measure reads and writes"),
    cmd("children", "", "<image[@snap]>", &[SNAP, "snap-id all descendants", FORMAT], "list clones"),
    cmd(
        "clone",
        "",
        "<image@snap> <new-image>",
        &[SNAP, DEST, CREATE],
        "make an image that shares a snapshot's bytes",
    ),
    cmd("config global get", "", "<who> <key>", &[], "an option of the cluster's clients"),
    cmd(
        "config global list",
        "config global ls",
        "<who>",
        &[FORMAT],
        "list options of the cluster's clients",
    ),
    cmd(
        "config global remove",
        "config global rm",
        "<who> <key>",
        &[],
        "unset an option of the cluster's clients",
    ),
    cmd("config global set", "", "<who> <key> <value>", &[], "set an option of the cluster's clients"),
    cmd("config image get", "", "<image> <key>", &[IMAGE], "an option of an image"),
    cmd("config image list", "config image ls", "<image>", &[IMAGE, FORMAT], "list an image's options"),
    cmd("config image remove", "config image rm", "<image> <key>", &[IMAGE], "unset an option of an image"),
    cmd("config image set", "", "<image> <key> <value>", &[IMAGE], "set an option of an image"),
    cmd("config pool get", "", "<pool> <key>", &[], "an option of a pool's images"),
    cmd("config pool list", "config pool ls", "<pool>", &[FORMAT], "list options of a pool's images"),
    cmd("config pool remove", "config pool rm", "<pool> <key>", &[], "unset an option of a pool's images"),
    cmd("config pool set", "", "<pool> <key> <value>", &[], "set an option of a pool's images"),
    cmd(
        "copy",
        "cp",
        "<image[@snap]> <new-image>",
        &[SNAP, DEST, CREATE, "snap-id sparse-size no-progress"],
        "copy an image's bytes",
    ),
    cmd(
        "create",
        "",
        "<image>",
        &[IMAGE, CREATE, "image-format new-format thick-provision size no-progress"],
        "make an empty image",
    ),
    cmd(
        "deep copy",
        "deep cp",
        "<image[@snap]> <new-image>",
        &[SNAP, DEST, CREATE, "flatten no-progress"],
        "copy an image with its snapshots",
    ),
    cmd("device list", "showmapped", "", &["device-type", FORMAT], "list mapped images"),
    cmd("device ls", "", "", &["device-type", FORMAT], "the same"),
    cmd(
        "device map",
        "map",
        "<image[@snap]>",
        &[SNAP, "device-type options read-only exclusive quiesce quiesce-hook cookie show-cookie"],
        "make an image a block device, by the kernel's client",
    ),
    cmd(
        "device unmap",
        "unmap",
        "<image[@snap]|device>",
        &[SNAP, "device-type options"],
        "remove such a device",
    ),
    cmd("diff", "", "<image[@snap]>", &[SNAP, "from-snap whole-object", FORMAT], "list ranges that differ"),
    cmd(
        "disk-usage",
        "du",
        "<image[@snap]>",
        &[SNAP, "from-snap exact merge-snapshots", FORMAT],
        "show how much space images use",
    ),
    cmd(
        "encryption format",
        "",
        "<image> <format> <passphrase-file>",
        &[IMAGE, "cipher-alg"],
        "encrypt an image with a new key",
    ),
    cmd(
        "export",
        "",
        "<image[@snap]> <file>",
        &[SNAP, "path no-progress export-format"],
        "write an image to a file, or stdout",
    ),
    cmd(
        "export-diff",
        "",
        "<image[@snap]> <file>",
        &[SNAP, "path from-snap whole-object no-progress"],
        "write what differs to a file, or stdout",
    ),
    cmd("feature disable", "", "<image> <feature> ...", &[IMAGE], "turn features of an image off"),
    cmd(
        "feature enable",
        "",
        "<image> <feature> ...",
        &[IMAGE, "journal-splay-width journal-object-size journal-pool"],
        "turn features of an image on",
    ),
    cmd("flatten", "", "<image>", &[IMAGE, "no-progress"], "part a clone from its parent"),
    cmd("group create", "", "<group>", &[GROUP], "make a group"),
    cmd("group image add", "", "<group> <image>", &[MEMBER], "add an image to a group"),
    cmd("group image list", "group image ls", "<group>", &[GROUP, FORMAT], "list a group's images"),
    cmd(
        "group image remove",
        "group image rm",
        "<group> <image>",
        &[MEMBER, "image-id"],
        "take an image out of a group",
    ),
    cmd("group list", "group ls", "<pool[/namespace]>", &["pool namespace", FORMAT], "list groups"),
    cmd("group remove", "group rm", "<group>", &[GROUP], "remove a group"),
    cmd(
        "group rename",
        "",
        "<group> <new-name>",
        &[GROUP, "dest-pool dest-namespace dest-group"],
        "give a group another name",
    ),
    cmd(
        "group snap create",
        "",
        "<group@snap>",
        &[GROUP, "snap skip-quiesce ignore-quiesce-error"],
        "take a snapshot of all images of a group",
    ),
    cmd("group snap list", "group snap ls", "<group>", &[GROUP, FORMAT], "list a group's snapshots"),
    cmd("group snap remove", "group snap rm", "<group@snap>", &[GROUP, "snap"], "remove a group's snapshot"),
    cmd(
        "group snap rename",
        "",
        "<group@snap> <new-name>",
        &[GROUP, "snap dest-snap"],
        "give a group's snapshot another name",
    ),
    cmd(
        "group snap rollback",
        "",
        "<group@snap>",
        &[GROUP, "snap no-progress"],
        "bring all images of a group back to a snapshot",
    ),
    cmd("image-meta get", "", "<image> <key>", &[IMAGE], "a value that is kept with an image"),
    cmd("image-meta list", "image-meta ls", "<image>", &[IMAGE, FORMAT], "list keys and values of an image"),
    cmd("image-meta remove", "image-meta rm", "<image> <key>", &[IMAGE], "remove a key of an image"),
    cmd("image-meta set", "", "<image> <key> <value>", &[IMAGE], "keep a value with an image"),
    cmd(
        "import",
        "",
        "<file> <new-image>",
        &["path image pool", DEST, CREATE, "image-format new-format sparse-size no-progress export-format"],
        "make an image from a file, or stdin",
    ),
    cmd(
        "import-diff",
        "",
        "<file> <image>",
        &["path", IMAGE, "sparse-size no-progress"],
        "apply what export-diff wrote",
    ),
    cmd("info", "", "<image[@snap]>", &[SNAP, "image-id", FORMAT], "show size, features and the like"),
    cmd("list", "ls", "<pool[/namespace]>", &["long pool namespace", FORMAT], "list images"),
    cmd("lock add", "", "<image> <lock-id>", &[IMAGE, "shared"], "lock an image by hand"),
    cmd("lock list", "lock ls", "<image>", &[IMAGE, FORMAT], "list an image's locks"),
    cmd(
        "lock remove",
        "lock rm",
        "<image> <lock-id> <client>",
        &[IMAGE],
        "take a lock away, and blocklist its holder",
    ),
    cmd("merge-diff", "", "<first-file> <second-file> <file>", &["path no-progress"], "make one diff of two"),
    cmd("migration abort", "", "<image>", &[IMAGE, "no-progress"], "take a migration back"),
    cmd(
        "migration commit",
        "",
        "<image>",
        &[IMAGE, "no-progress force"],
        "end a migration, and remove its source",
    ),
    cmd("migration execute", "", "<image>", &[IMAGE, "no-progress"], "copy a migrating image's data"),
    cmd(
        "migration prepare",
        "",
        "<image> <new-image>",
        &[SNAP, DEST, CREATE, "image-format new-format flatten import-only source-spec source-spec-path"],
        "begin to move an image, which can be used meanwhile",
    ),
    cmd(
        "mirror image demote",
        "",
        "<image>",
        &[IMAGE],
        "close an image to writers, and hand it to the other site",
    ),
    cmd(
        "mirror image disable",
        "",
        "<image>",
        &[IMAGE, "force"],
        "end an image's mirroring; peers remove their copies",
    ),
    cmd("mirror image enable", "", "<image> <mode>", &[IMAGE], "mirror an image; the mode is snapshot"),
    cmd("mirror image promote", "", "<image>", &[IMAGE, "force"], "open a copy to writers"),
    cmd("mirror image resync", "", "<image>", &[IMAGE], "move a copy to the trash, and make it anew"),
    cmd(
        "mirror image snapshot",
        "",
        "<image>",
        &[IMAGE, "skip-quiesce ignore-quiesce-error"],
        "take a snapshot for the peers to copy",
    ),
    cmd("mirror image status", "", "<image>", &[IMAGE, FORMAT], "what the sites say of an image"),
    cmd("mirror pool demote", "", "<pool[/namespace]>", &["pool namespace"], "demote all primary images"),
    cmd("mirror pool disable", "", "<pool[/namespace]>", &["pool namespace"], "end a pool's mirroring"),
    cmd(
        "mirror pool enable",
        "",
        "<pool[/namespace]> <mode>",
        &["pool namespace site-name"],
        "let images be mirrored; the mode is image, or init-only for namespaces alone",
    ),
    cmd(
        "mirror pool info",
        "",
        "<pool[/namespace]>",
        &["pool namespace all", FORMAT],
        "show a pool's mode and peers",
    ),
    cmd(
        "mirror pool peer add",
        "",
        "<pool> <[client@]site>",
        &["pool direction remote-client-name remote-cluster remote-mon-host remote-key-file"],
        "add a peer",
    ),
    cmd(
        "mirror pool peer bootstrap create",
        "",
        "<pool>",
        &["pool site-name"],
        "print a token for the other site",
    ),
    cmd(
        "mirror pool peer bootstrap import",
        "",
        "<pool> <token-path>",
        &["pool site-name token-path direction"],
        "make a token's site a peer",
    ),
    cmd("mirror pool peer remove", "", "<pool> <uuid>", &["pool"], "remove a peer"),
    cmd("mirror pool peer set", "", "<pool> <uuid> <key> <value>", &["pool"], "change a peer"),
    cmd("mirror pool promote", "", "<pool[/namespace]>", &["pool namespace force"], "promote all copies"),
    cmd(
        "mirror pool status",
        "",
        "<pool[/namespace]>",
        &["pool namespace verbose", FORMAT],
        "the health of a pool's mirroring",
    ),
    cmd(
        "mirror snapshot schedule add",
        "",
        "<interval> <start-time>",
        &[IMAGE],
        "take mirror snapshots regularly",
    ),
    cmd(
        "mirror snapshot schedule list",
        "mirror snapshot schedule ls",
        "",
        &[IMAGE, "recursive", FORMAT],
        "list those schedules",
    ),
    cmd(
        "mirror snapshot schedule remove",
        "mirror snapshot schedule rm",
        "<interval> <start-time>",
        &[IMAGE],
        "remove one",
    ),
    cmd("mirror snapshot schedule status", "", "", &[IMAGE, FORMAT], "show each image's next turn"),
    cmd("namespace create", "", "<pool/namespace>", &["pool namespace"], "make a namespace"),
    cmd("namespace list", "namespace ls", "<pool>", &["pool", FORMAT], "list namespaces"),
    cmd("namespace remove", "namespace rm", "<pool/namespace>", &["pool namespace"], "remove a namespace"),
    cmd(
        "object-map check",
        "",
        "<image[@snap]>",
        &[SNAP, "no-progress"],
        "compare the object map with the objects",
    ),
    cmd("object-map rebuild", "", "<image[@snap]>", &[SNAP, "no-progress"], "make the object map again"),
    cmd("pool init", "", "<pool>", &["pool force"], "prepare a pool for images"),
    cmd("pool stats", "", "<pool[/namespace]>", &["pool namespace", FORMAT], "count images and their sizes"),
    cmd("remove", "rm", "<image>", &[IMAGE, "no-progress"], "remove an image"),
    cmd("rename", "mv", "<image> <new-name>", &[IMAGE, DEST], "give an image another name"),
    cmd("resize", "", "<image>", &[IMAGE, "size allow-shrink no-progress"], "change an image's size"),
    cmd(
        "snap create",
        "snap add",
        "<image@snap>",
        &[SNAP, "skip-quiesce ignore-quiesce-error no-progress"],
        "take a snapshot",
    ),
    cmd("snap limit clear", "", "<image>", &[IMAGE], "allow any number of snapshots"),
    cmd("snap limit set", "", "<image>", &[IMAGE, "limit"], "limit the number of snapshots"),
    cmd("snap list", "snap ls", "<image>", &[IMAGE, "image-id all", FORMAT], "list snapshots"),
    cmd("snap protect", "", "<image@snap>", &[SNAP], "protect a snapshot from removal, for clones"),
    cmd(
        "snap purge",
        "",
        "<image>",
        &[IMAGE, "image-id no-progress"],
        "remove all snapshots that are not protected",
    ),
    cmd(
        "snap remove",
        "snap rm",
        "<image@snap>",
        &[SNAP, "image-id snap-id no-progress force"],
        "remove a snapshot",
    ),
    cmd(
        "snap rename",
        "",
        "<image@snap> <image@new-name>",
        &[SNAP, DEST, "dest-snap"],
        "give a snapshot another name",
    ),
    cmd(
        "snap rollback",
        "snap revert",
        "<image@snap>",
        &[SNAP, "no-progress"],
        "bring an image back to a snapshot",
    ),
    cmd("snap unprotect", "", "<image@snap>", &[SNAP, "image-id"], "end a snapshot's protection"),
    cmd("sparsify", "", "<image>", &[IMAGE, "no-progress sparse-size"], "give back the space of zeros"),
    cmd("status", "", "<image>", &[IMAGE, FORMAT], "show who has an image open"),
    cmd(
        "trash list",
        "trash ls",
        "<pool[/namespace]>",
        &["pool namespace all long", FORMAT],
        "list images in the trash",
    ),
    cmd("trash move", "trash mv", "<image>", &[IMAGE, "expires-at"], "move an image to the trash"),
    cmd(
        "trash purge",
        "",
        "<pool[/namespace]>",
        &["pool namespace no-progress expired-before threshold"],
        "remove images whose time in the trash is over",
    ),
    cmd(
        "trash remove",
        "trash rm",
        "<image-id>",
        &["pool namespace image-id no-progress force"],
        "remove an image from the trash for good",
    ),
    cmd(
        "trash restore",
        "",
        "<image-id>",
        &["pool namespace image-id image"],
        "take an image out of the trash",
    ),
    cmd("watch", "", "<image>", &[IMAGE], "show notifies of an image until enter is pressed"),
];

/// Commands of stock's that are not here: how they begin, and why.
pub const REFUSED: &[(&str, &str)] = &[
    ("device attach", "krbd does not support attach"),
    ("device detach", "krbd does not support detach"),
    ("nbd", "nbd is not supported: only krbd is"),
    ("persistent-cache", "loligo's client has no cache that could be flushed"),
    ("journal", "journals of images are not in loligo's rbd"),
    ("perf", "loads of images are not in loligo's rbd (`ceph rbd perf image stats` tells them)"),
    ("trash purge schedule", "schedules are not in loligo's rbd (`ceph rbd trash purge schedule` has them)"),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_option_is_known_once_and_is_none_of_ceph_conf() {
        for c in COMMANDS {
            for o in c.options() {
                assert!(option(o).is_some(), "{}: --{o}", c.words);
            }
        }

        for o in OPTIONS {
            assert_eq!(OPTIONS.iter().filter(|x| x.name == o.name).count(), 1, "{}", o.name);
            let conf = types::options::find(&types::options::normalize(o.name));
            assert!(conf.is_none(), "--{} would be taken for an option of ceph.conf", o.name);
        }
    }
}
