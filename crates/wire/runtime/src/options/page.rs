//! Generates `docs/reference/options.md` from [`OPTIONS`].

use super::{Kind, OPTIONS, OptionDef, parse_bool, parse_secs, parse_size};
use crate::config::{Config, Identity};

const PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/reference/options.md");

const HEAD: &str = "\
# Options

<!-- Generated from crates/wire/runtime/src/options.rs: LOLIGO_RECORD=1 cargo test -p runtime options::page -->

Options have the names and types of Ceph 16.2. Set one in `ceph.conf`, with `ceph config set`, or as a flag such as
`--osd-heartbeat-grace 20`. `debug_SUBSYSTEM` sets a log level.

A `size` takes K, M, G, T and P, as powers of 1024. `secs` takes s, m, h, d and w. In paths, `$cluster`, `$name` and `$id`
stand for the cluster's name and the daemon's name and id. Defaults are stock's, unless the table gives both.

[Pools have settings of their own](pool-settings.md).
";

fn code(text: &str) -> String {
    if text.is_empty() { "empty".to_owned() } else { format!("`{text}`") }
}

/// True if two texts are spellings of one value.
fn is_same(kind: Kind, a: &str, b: &str) -> bool {
    let trimmed_equal = |filler: &[char]| a.trim_matches(filler) == b.trim_matches(filler);
    match kind {
        Kind::Bool => parse_bool(a) == parse_bool(b),
        Kind::Float | Kind::Int => a.parse::<f64>() == b.parse::<f64>(),
        Kind::Uint | Kind::Size => parse_size(a) == parse_size(b),
        Kind::Secs => parse_secs(a) == parse_secs(b),
        Kind::Uuid | Kind::Addr => trimmed_equal(&['0', '-']),
        Kind::Str => trimmed_equal(&[',']),
    }
}

/// An OSD's default, with a client's and stock's where they differ.
fn defaults(option: &OptionDef) -> String {
    let of = |kind| Config::new(Identity::new(kind, "0")).raw(option.name).unwrap().1.to_owned();
    let daemon = of("osd");
    let client = of("client");
    let mut text = code(&daemon);
    if client != daemon {
        text += &format!(" (clients: {})", code(&client));
    }

    if let Some(stock) = types::options::find(option.name)
        && ![&daemon, &client].iter().any(|ours| is_same(option.kind, ours, stock.default))
    {
        text += &format!(" (stock: {})", code(stock.default));
    }

    text
}

/// The options that a program reads by itself, without a row in [`OPTIONS`].
fn options_of_one_program() -> String {
    let mut options: Vec<_> = types::options::all()
        .filter(|option| option.kind != "debug" && !option.is_ignored())
        .filter(|option| super::find(option.name).is_none())
        .collect();
    options.sort_by_key(|option| option.name);

    let mut text = "\n## Options of single programs\n\n\
        The monitors, [the MDS](../storage/cephfs.md#options), the mirror daemon or the clients read these.\n\n\
        | option | type | default | meaning |\n|---|---|---|---|\n"
        .to_owned();
    for option in options {
        let (meaning, _) = option.texts();
        text += &format!("| `{}` | {} | {} | {meaning} |\n", option.name, option.kind, code(option.default));
    }
    text
}

fn page() -> String {
    let mut options = OPTIONS.to_vec();
    options.sort_by_key(|o| o.name);
    let mut text = HEAD.to_owned();
    for (heading, runtime) in
        [("Changes take effect at once", true), ("Changes take effect at the next start", false)]
    {
        text += &format!("\n## {heading}\n\n| option | type | default | meaning |\n|---|---|---|---|\n");
        for o in options.iter().filter(|o| o.is_read && o.runtime == runtime) {
            text += &format!("| `{}` | {} | {} | {} |\n", o.name, o.kind.name(), defaults(o), o.about);
        }
    }

    text += &options_of_one_program();
    text += "\n## Without effect\n\n\
        Every option of Ceph 16.2 that the tables above lack is ignored. `ceph config set` stores it for stock's daemons and\n\
        clients, and says so:\n\n\
        ```\n\
        $ ceph config set osd osd_op_queue wpq\n\
        loligo ignores osd_op_queue: only stock's daemons and clients read it\n\
        ```\n\n\
        The following ones are ignored, too, and an operator is likely to rely on them.\n\
        A daemon logs a warning for those that `ceph.conf` or `ceph config set` gives it, and\n\
        refuses them as flags. Values that hold anyway pass: `crash_dir`, `cephx_require_signatures`, `cephx_require_version` up to 2,\n\
        and `true` for `cephx_sign_messages`, `ms_bind_msgr2`, `ms_crc_*` and `ms_tcp_nodelay`.\n\n";

    let unread: Vec<String> = options.iter().filter(|o| !o.is_read).map(|o| code(o.name)).collect();
    let lines: Vec<String> = unread.chunks(4).map(|names| names.join(", ")).collect();
    text + &lines.join(",\n") + ".\n"
}

#[test]
fn the_page_is_current() {
    if std::env::var_os("LOLIGO_RECORD").is_some() {
        std::fs::write(PATH, page()).unwrap();
    }
    let is_current = std::fs::read_to_string(PATH).is_ok_and(|text| text == page());
    assert!(is_current, "docs/reference/options.md is stale: LOLIGO_RECORD=1 writes it");
}
