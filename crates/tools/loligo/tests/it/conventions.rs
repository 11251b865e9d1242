//! Walks all commands, and holds each to the conventions of `docs/reference/commands.md`.
//!
//! An exception is a path, which covers all commands below it, or `* VERB` for each command of that name.

use crate::program::{Node, TREE};

type Exceptions = &'static [(&'static str, &'static [&'static str])];

/// Commands that copy the command line of a stock program. Those with parsers of their own need no entry.
const STOCK: &[&str] = &["volume", "objectstore-tool"];

const WITHOUT_SHARED_DIR: Exceptions = &[
    ("it acts on no cluster", &["package", "completions", "man-pages"]),
    ("its --dir is a folder that it makes", &["up", "cloud join", "cloud restore"]),
    ("a daemon, whose --dir is its own folder", &["steward run", "dashboard"]),
    ("a daemon with the flags of stock's", &["rbd-mirror"]),
];

const WITHOUT_JSON: Exceptions = &[
    ("a daemon", &["* serve", "steward run", "dashboard", "rbd-mirror"]),
    (
        "it makes one change, and its exit status is its whole result",
        &[
            "* add",
            "* remove",
            "* set",
            "* join-cloud",
            "steward",
            "notify damping",
            "notify name",
            "s3 init",
            "s3 add-class",
            "cloud host enable",
            "cloud rebalance enable",
            "cloud rebalance disable",
            "cloud finalize",
            "cloud replace-secret",
            "cloud reset-password",
            "man-pages",
        ],
    ),
    (
        "it hands out a file, a key or a path as it is",
        &[
            "backup dump",
            "s3 master-key",
            "s3 ca",
            "cloud records-key",
            "cloud backend apply",
            "completions",
            "package",
        ],
    ),
    ("it tells a person what to do next", &["cloud join", "cloud issue-credential", "cloud recover"]),
    ("it logs its steps to stderr, as ceph-deploy does", &["deploy"]),
];

/// Commands of these names report something, so no exception covers them.
const REPORTS: &[&str] = &["list", "status", "show", "check", "verify"];

fn covers(exception: &str, path: &str) -> bool {
    match exception.strip_prefix("* ") {
        Some(verb) => path.rsplit(' ').next() == Some(verb),
        None => path == exception || path.starts_with(&format!("{exception} ")),
    }
}

/// The commands of our own that have no subcommands.
fn own_commands() -> Vec<(String, &'static Node)> {
    let mut all = TREE.descendants();
    all.retain(|(_, node)| node.commands.is_empty() && !node.has_own_parser);
    all.retain(|(path, _)| !STOCK.iter().any(|stock| covers(stock, path)));
    assert!(all.len() > 80, "only {} commands were found", all.len());
    all
}

/// Fails for a command that lacks something without an exception, and for an exception that none needs.
fn assert_all_have(what: &str, has: impl Fn(&Node) -> bool, exceptions: Exceptions) {
    let mut lacking = own_commands();
    lacking.retain(|(_, node)| !has(node));
    let exceptions = Vec::from_iter(exceptions.iter().flat_map(|(_reason, paths)| paths.iter()));

    let mut needless = exceptions.clone();
    needless.retain(|exception| !lacking.iter().any(|(path, _)| covers(exception, path)));
    lacking.retain(|(path, _)| !exceptions.iter().any(|exception| covers(exception, path)));

    let lacking = Vec::from_iter(lacking.into_iter().map(|(path, _)| path));
    assert!(lacking.is_empty(), "these commands lack {what}: {lacking:?}");
    assert!(needless.is_empty(), "no command that lacks {what} needs these exceptions: {needless:?}");
}

#[test]
fn each_command_finds_its_cluster_by_the_shared_dir() {
    let status = TREE.commands.iter().find(|command| command.name == "status").unwrap();
    let shared = status.flag("dir").unwrap();
    assert!(shared.help.contains("$LOLIGO_DIR"));

    assert_all_have("cmdline's --dir", |node| node.flag("dir") == Some(shared), WITHOUT_SHARED_DIR);
}

#[test]
fn each_command_that_reports_something_has_json() {
    let has_json = |node: &Node| node.flag("json").is_some_and(|flag| flag.value.is_none());
    assert_all_have("--json", has_json, WITHOUT_JSON);

    for (path, node) in own_commands() {
        assert!(has_json(node) || !REPORTS.contains(&node.name.as_str()), "{path} lacks --json");
    }
}

#[test]
fn list_and_remove_are_spelled_the_same_everywhere() {
    for (path, node) in TREE.descendants() {
        let has_alias = |alias: &str| node.aliases.iter().any(|own| own == alias);
        match node.name.as_str() {
            "list" => assert!(has_alias("ls"), "{path}"),
            // `forget` is restic's word.
            "remove" | "forget" => assert!(has_alias("rm"), "{path}"),
            "ls" | "rm" | "del" | "delete" => panic!("{path}: call it list or remove"),
            _ => {}
        }
    }
}

#[test]
fn each_command_and_flag_is_explained() {
    for command in &TREE.commands {
        assert!(command.group.is_some(), "{} is in no group of src/help.rs", command.name);
    }

    for (path, node) in TREE.descendants() {
        assert!(!node.about.is_empty(), "{path} has no description");
        for arg in &node.args {
            assert!(!arg.help.is_empty(), "{path}: {:?} {:?} has no description", arg.long, arg.value);
        }
    }
}
