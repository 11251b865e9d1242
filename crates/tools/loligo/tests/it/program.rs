//! Runs the program, reads its tree of commands, and compares generated pages.

use serde::Deserialize;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

pub const RECORD: &str = "LOLIGO_RECORD=1 cargo test -p workspace-hack -p loligo --test it reference";

/// A command, as `loligo commands` describes it.
#[derive(Deserialize)]
pub struct Node {
    pub name: String,
    pub group: Option<String>,
    pub aliases: Vec<String>,
    pub about: String,
    pub after_help: Option<String>,
    pub has_own_parser: bool,
    pub args: Vec<Argument>,
    pub commands: Vec<Node>,
}

#[derive(Deserialize, PartialEq)]
pub struct Argument {
    pub long: Option<String>,
    pub short: Option<char>,
    pub value: Option<String>,
    pub is_value_optional: bool,
    pub is_required: bool,
    pub is_repeatable: bool,
    pub help: String,
    pub default: Vec<String>,
    pub choices: Vec<String>,
}

impl Node {
    pub fn flag(&self, long: &str) -> Option<&Argument> {
        self.args.iter().find(|arg| arg.long.as_deref() == Some(long))
    }

    /// All commands below this one, each with its path, such as `backup store list`.
    pub fn descendants(&self) -> Vec<(String, &Node)> {
        let mut all = Vec::new();
        for command in &self.commands {
            all.push((command.name.clone(), command));
            let below = command.descendants().into_iter();
            all.extend(below.map(|(path, node)| (format!("{} {path}", command.name), node)));
        }
        all
    }
}

pub static TREE: LazyLock<Node> = LazyLock::new(|| {
    let run = run("commands");
    serde_json::from_str(&run.stdout).unwrap_or_else(|e| panic!("{e}: {}", run.stderr))
});

#[derive(Debug)]
pub struct Run {
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

/// The program with these words as arguments, and an empty environment.
pub fn loligo(line: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_loligo"));
    command.args(line.split_whitespace()).env_clear();
    command
}

pub fn finish(command: &mut Command) -> Run {
    let output = command.output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    Run { code: output.status.code(), stdout: text(output.stdout), stderr: text(output.stderr) }
}

pub fn run(line: &str) -> Run {
    finish(&mut loligo(line))
}

pub fn in_repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..").join(path)
}

pub fn assert_page_is_current(page: &str, text: &str) {
    let path = in_repository(page);
    if std::env::var_os("LOLIGO_RECORD").is_some() {
        std::fs::write(&path, text).unwrap();
    }
    assert!(std::fs::read_to_string(path).is_ok_and(|old| old == text), "{page} is stale: {RECORD}");
}

/// Plain text as a cell of a Markdown table.
pub fn cell(text: &str) -> String {
    let is_markup = |c: char| "<*[".contains(c);
    let escape = |c: char| if is_markup(c) { format!("\\{c}") } else { c.to_string() };

    // Every second part is a span of code.
    let parts = text.split('`').enumerate();
    let parts =
        parts.map(|(n, part)| if n % 2 == 0 { part.chars().map(escape).collect() } else { part.to_owned() });
    Vec::from_iter(parts).join("`").replace('|', "\\|").replace('\n', " ")
}
