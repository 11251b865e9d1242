//! Checks of the manual: links and their anchors, the indexes, the pages that code names, and
//! remarks on old releases and tests.

use crate::{git, util};
use anyhow::Context;
use std::collections::{BTreeMap, BTreeSet};

pub const INDEX: &str = "docs/README.md";
pub const DEVELOPERS_INDEX: &str = "docs/develop/README.md";

/// The page about old releases and the page about tests, each with the phrases that betray its subject.
const DIARY: [(&str, &str); 2] = [
    (
        "docs/operate/upgrades.md",
        "release 0.|releases 0.|upgrade to 0.|older loligo|earlier release|older release|#format-levels|\
         level 1|level 2|level 3|level 4|level 5",
    ),
    (
        "docs/reference/compatibility.md",
        " tested|untested|a test holds|a test checks|a test shows|in our tests|in the tests|in a test|\
         debug build|last checked|been tried|was tried|were tried|not tried",
    ),
];
const DIARY_LINES_MAX: usize = 10;

/// Paths that code names in other projects' trees.
const FOREIGN: &[&str] = &["docs/interop/"];

/// The files of the repository with their text, by path. A binary file has no text.
pub type Tree = BTreeMap<String, String>;

pub fn read_tree() -> anyhow::Result<Tree> {
    let mut tree = Tree::new();
    for path in git::files(&[])? {
        let bytes = std::fs::read(util::root().join(&path)).with_context(|| format!("cannot read {path}"))?;
        tree.insert(path, String::from_utf8(bytes).unwrap_or_default());
    }

    Ok(tree)
}

/// What is wrong with the manual, one line each.
pub fn problems(tree: &Tree) -> Vec<String> {
    let mut problems = Vec::new();
    check_links(tree, &mut problems);
    check_index(tree, &mut problems);
    check_named_paths(tree, &mut problems);
    check_diary(tree, &mut problems);
    problems
}

/// The Markdown files at the root and below `docs`.
fn pages(tree: &Tree) -> impl Iterator<Item = (&String, &String)> {
    tree.iter()
        .filter(|(path, _)| path.ends_with(".md") && (path.starts_with("docs/") || !path.contains('/')))
}

/// The lines outside fenced code.
fn prose(text: &str) -> impl Iterator<Item = &str> {
    let mut in_code = false;
    text.lines().filter(move |line| {
        let is_fence = line.trim_start().starts_with("```");
        in_code ^= is_fence;
        !in_code && !is_fence
    })
}

/// The targets of a page's links and images within the repository.
pub fn links(text: &str) -> impl Iterator<Item = &str> {
    let outside_code_spans = prose(text).flat_map(|line| line.split('`').step_by(2));
    outside_code_spans
        .flat_map(|part| part.split("](").skip(1))
        .filter_map(|rest| rest.split(')').next())
        .filter(|target| !target.contains("://"))
}

/// The anchors of a page's headings, as GitHub forms them.
fn anchors(text: &str) -> BTreeSet<String> {
    let mut anchors = BTreeSet::new();
    for heading in prose(text).filter(|line| line.starts_with('#')) {
        let title = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        let base: String = title.chars().filter(|c| c.is_alphanumeric() || matches!(c, '-' | '_')).collect();
        let mut anchor = base.clone();
        let mut repeats = 0;
        while !anchors.insert(anchor) {
            repeats += 1;
            anchor = format!("{base}-{repeats}");
        }
    }

    anchors
}

/// The path and the anchor that a link on `page` leads to.
pub fn resolve<'a>(page: &str, link: &'a str) -> (String, Option<&'a str>) {
    let (relative, anchor) = link.split_once('#').map_or((link, None), |(path, anchor)| (path, Some(anchor)));
    if relative.is_empty() {
        return (page.to_owned(), anchor);
    }

    let mut parts: Vec<&str> = page.split('/').collect();
    parts.pop();
    for part in relative.split('/') {
        match part {
            "" | "." => {}
            ".." if parts.last().is_some_and(|last| *last != "..") => parts.truncate(parts.len() - 1),
            _ => parts.push(part),
        }
    }

    (parts.join("/"), anchor)
}

/// Whether the path names a file or a folder.
fn exists(tree: &Tree, path: &str) -> bool {
    let folder = format!("{}/", path.trim_end_matches('/'));
    tree.contains_key(path) || tree.keys().any(|file| file.starts_with(&folder))
}

fn leads_somewhere(tree: &Tree, path: &str, anchor: Option<&str>) -> bool {
    match anchor {
        Some(anchor) => tree.get(path).is_some_and(|text| anchors(text).contains(anchor)),
        None => exists(tree, path),
    }
}

fn check_links(tree: &Tree, problems: &mut Vec<String>) {
    for (page, text) in pages(tree) {
        for link in links(text) {
            let (path, anchor) = resolve(page, link);
            if !leads_somewhere(tree, &path, anchor) {
                problems.push(format!("{page} has a broken link: {link}"));
            }
        }
    }
}

fn check_index(tree: &Tree, problems: &mut Vec<String>) {
    let mut listed = BTreeSet::new();
    for index in [INDEX, DEVELOPERS_INDEX] {
        let text = tree.get(index).map_or("", String::as_str);
        listed.extend(links(text).map(|link| resolve(index, link).0));
    }

    for (page, _) in pages(tree) {
        if page.starts_with("docs/") && page != INDEX && !listed.contains(page) {
            problems.push(format!("{page} is not in {INDEX} or {DEVELOPERS_INDEX}"));
        }
    }
}

fn is_for_users(page: &str) -> bool {
    page.starts_with("docs/") && !page.starts_with("docs/design/") && !page.starts_with("docs/develop/")
}

/// The users' pages tell today's product, so each subject of [`DIARY`] has one page and few lines elsewhere.
fn check_diary(tree: &Tree, problems: &mut Vec<String>) {
    for (home, phrases) in DIARY {
        let mut found = Vec::new();
        for (page, text) in pages(tree).filter(|(page, _)| is_for_users(page) && *page != home) {
            let has_phrase =
                |line: &&str| phrases.split('|').any(|phrase| line.to_lowercase().contains(phrase));
            found.extend(prose(text).filter(has_phrase).map(|line| format!("\n    {page}: {line}")));
        }

        if found.len() > DIARY_LINES_MAX {
            problems.push(format!("{} lines belong in {home}:{}", found.len(), found.concat()));
        }
    }
}

/// Each `docs/...` in a text, unless it is a part of a longer path or of a URL.
fn named_paths(text: &str) -> impl Iterator<Item = &str> {
    let is_path = |c: char| c.is_ascii_alphanumeric() || "/._-#".contains(c);
    let lines = text.lines().filter(|line| line.contains("docs/"));
    lines
        .flat_map(move |line| line.split(move |c| !is_path(c)))
        .map(|word| word.trim_start_matches(['.', '/']).trim_end_matches('.'))
        .filter(|word| word.starts_with("docs/") && !FOREIGN.iter().any(|prefix| word.starts_with(prefix)))
}

fn check_named_paths(tree: &Tree, problems: &mut Vec<String>) {
    // This file's tests name pages that do not exist, and a release's records name that release's pages.
    // S3's tester has such keys of objects.
    let folders = ["tests/releases/", "tests/differential/s3/"];
    let is_exempt = |file: &str| file == file!() || folders.iter().any(|folder| file.starts_with(folder));
    for (file, text) in tree.iter().filter(|(file, _)| !is_exempt(file)) {
        for named in named_paths(text) {
            let (path, anchor) = resolve("", named);
            if !leads_somewhere(tree, &path, anchor) {
                problems.push(format!("{file} names {named}, which does not exist"));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GUIDE: &str = "docs/use/guide.md";

    /// The problems of a small, sound manual after `text` is appended to `file`.
    fn after_adding(file: &str, text: &str) -> Vec<String> {
        let sound = [
            (INDEX, "[guide](use/guide.md#steps), [all](use/), [Ceph](https://ceph.io/docs/x.md)\n"),
            (GUIDE, "# A `guide`, short\n## Steps\n## Steps\n```\n# code\n[a](b)\n```\n`[c](d)` | - |\n"),
            ("src/lib.rs", "//! See docs/use/guide.md. QEMU has `docs/interop/qcow2.txt`.\n"),
        ];
        let mut tree: Tree = sound.iter().map(|(path, text)| (path.to_string(), text.to_string())).collect();
        tree.entry(file.to_owned()).or_default().push_str(text);
        problems(&tree)
    }

    #[test]
    fn sound_links_pass() {
        let links = "[a](#a-guide-short) [b](guide.md#steps-1) [c](../../src/lib.rs) [d](../README.md)";
        assert_eq!(after_adding(GUIDE, links), Vec::<String>::new());
    }

    #[test]
    fn each_planted_fault_is_found() {
        let faults: [(&str, &str, &str); 10] = [
            (GUIDE, "[a](gone.md)", "broken link: gone.md"),
            (GUIDE, "[`a`](#steps-2)", "broken link: #steps-2"),
            (GUIDE, "[a](#code)", "broken link: #code"),
            (GUIDE, "![a](../../../src/lib.rs)", "broken link"),
            (INDEX, "[a](use/guide.md#gone)", "broken link: use/guide.md#gone"),
            ("docs/use/new.md", "# New", "docs/use/new.md is not in"),
            ("src/lib.rs", "include_str!(\"../docs/guide.md\")", "names docs/guide.md"),
            (GUIDE, &"Release 0.4 did not.\n".repeat(11), "11 lines belong in docs/operate/upgrades.md"),
            (GUIDE, &"This was never tested.\n".repeat(11), "11 lines belong in docs/reference/compat"),
            ("run.sh", "# (docs/use/guide.md#gone)", "names docs/use/guide.md#gone"),
        ];

        for (file, text, expected) in faults {
            let found = after_adding(file, text);
            assert!(found.len() == 1 && found[0].contains(expected), "{text}: {found:?}");
        }
    }
}
