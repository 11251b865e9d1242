//! Generates `docs/reference/commands.md` from the program's help.

use crate::program::{Argument, Node, RECORD, TREE, assert_page_is_current, cell, run};

const INTRODUCTION: &str = include_str!("reference_commands.md");

/// Their `--help` asks a cluster, or is a manual of its own.
const CLIENTS: [&str; 3] = ["ceph", "rbd", "rados"];
/// Commands that the tree lacks, since their parent has a parser of its own.
const UNLISTED: [&str; 2] = ["mon rebuild", "mon import-keys"];

fn is_flag(arg: &Argument) -> bool {
    arg.long.is_some() || arg.short.is_some()
}

/// As the user types it: `-c, --conf FILE`, or `[HOST]...`.
fn spelling(arg: &Argument) -> String {
    let value = arg.value.as_deref().unwrap_or_default();
    if !is_flag(arg) {
        let more = if arg.is_repeatable { "..." } else { "" };
        return if arg.is_required { format!("{value}{more}") } else { format!("[{value}]{more}") };
    }

    let names =
        [arg.short.map(|short| format!("-{short}")), arg.long.as_ref().map(|long| format!("--{long}"))];
    let names = Vec::from_iter(names.into_iter().flatten()).join(", ");
    match arg.value {
        None => names,
        Some(_) if arg.is_value_optional => format!("{names} [{value}]"),
        Some(_) => format!("{names} {value}"),
    }
}

fn row(arg: &Argument) -> String {
    // A help text states a default that clap does not know in clap's own form.
    let stated =
        arg.help.split_once(" [default: ").and_then(|(before, rest)| Some((before, rest.split_once(']')?)));
    let (mut meaning, default) = match stated {
        Some((before, (default, after))) => (cell(&format!("{before}{after}")), cell(default)),
        None if !arg.default.is_empty() => (cell(&arg.help), format!("`{}`", arg.default.join(" "))),
        None => (cell(&arg.help), if arg.is_required { "required" } else { "" }.to_owned()),
    };

    if !arg.choices.is_empty() {
        meaning += &format!(": `{}`", arg.choices.join("`, `"));
    }
    format!("| `{}` | {meaning} | {default} |\n", spelling(arg).replace('|', "\\|"))
}

fn verbatim(text: &str) -> String {
    let lines = Vec::from_iter(text.trim_end().lines().map(str::trim_end));
    format!("\n```text\n{}\n```\n", lines.join("\n"))
}

fn help_of(path: &str) -> String {
    let help = run(&format!("help {path}"));
    assert_eq!(help.code, Some(0), "{path}: {help:?}");
    verbatim(&help.stdout)
}

/// The section of a command, without the flags that it has from its parent.
fn section(path: &str, node: &Node, parent: &Node) -> String {
    let level = if path.contains(' ') { "####" } else { "###" };
    let mut text = format!(
        "\n{level} `loligo {path}`\n\n{}.",
        cell(node.about.strip_suffix('.').unwrap_or(&node.about))
    );
    if !node.aliases.is_empty() {
        text += &format!(" Also spelled `{}`.", node.aliases.join("` or `"));
    }

    if CLIENTS.contains(&path) {
        return text
            + &format!(
                " `loligo {path} --help` lists its commands and flags, and [compatibility](compatibility-clients.md) how they differ from stock's.\n"
            );
    }

    text += "\n";
    if node.has_own_parser {
        text += &help_of(path);
        for tool in UNLISTED.iter().filter(|tool| tool.split(' ').next() == Some(path)) {
            text += &format!("\n#### `loligo {tool}`\n{}", help_of(tool));
        }
        return text;
    }

    let own = Vec::from_iter(node.args.iter().filter(|arg| !parent.args.contains(arg)));
    if !own.is_empty() {
        text += if node.commands.is_empty() { "" } else { "\nIts subcommands share these flags.\n" };
        let (flags, positionals): (Vec<&Argument>, Vec<&Argument>) =
            own.into_iter().partition(|arg| is_flag(arg));
        let head = if node.commands.is_empty() { "Argument" } else { "Flag" };
        text += &format!("\n| {head} | Meaning | Default |\n|---|---|---|\n");
        text.extend(positionals.into_iter().chain(flags).map(row));
    }

    text.extend(node.after_help.as_deref().map(verbatim));
    text.extend(node.commands.iter().map(|below| section(&format!("{path} {}", below.name), below, node)));
    text
}

fn page() -> String {
    let mut text =
        format!("# Commands\n\n<!-- Generated from the program's help: {RECORD} -->\n\n{INTRODUCTION}");
    let groups = Vec::from_iter(TREE.commands.chunk_by(|a, b| a.group == b.group));
    let heading = |group: &[Node]| group[0].group.clone().unwrap();

    text += "\n## All commands\n\n| Task | Commands |\n|---|---|\n";
    for group in &groups {
        let links = Vec::from_iter(group.iter().map(|node| format!("[`{0}`](#loligo-{0})", node.name)));
        text += &format!("| {} | {} |\n", heading(group), links.join(", "));
    }

    for group in groups {
        text += &format!("\n## {}\n", heading(group));
        text.extend(group.iter().map(|node| section(&node.name, node, &TREE)));
    }
    text
}

#[test]
fn the_page_is_current() {
    assert_page_is_current("docs/reference/commands.md", &page());
}
