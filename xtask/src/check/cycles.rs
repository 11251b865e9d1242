//! Circles of imports: files of one crate that all need each other can only be read, tested and moved
//! together.
//!
//! A file imports another when its code names something of that file by a path; names that a `mod.rs` or
//! `lib.rs` only re-exports belong to the file that defines them. The scanner reads words, not Rust: it does
//! not see methods, macros and what `#[cfg(test)]` guards at the end of a file.

use super::tidy::code_lines;
use crate::util;
use crate::workspace::sources;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

/// The largest circle that may stay: a type, its parts and its codec may know each other.
const FILES_MAX: usize = 3;

/// A re-export can lead to another one; real code needs two or three steps.
const STEPS_MAX: usize = 8;

/// One path in the code.
struct Mention {
    line: usize,
    path: Vec<String>,
    /// The name that a `use` gives it in this file, `*` for all names.
    name: Option<String>,
}

/// One file: its words that matter here.
struct File {
    path: String,
    mentions: Vec<Mention>,
    defined: BTreeSet<String>,
}

/// The files of one crate by their module, `""` for the root and `a::b` below it.
#[derive(Default)]
struct Crate(BTreeMap<String, File>);

/// Where a file imports another one for the first time.
struct Import {
    line: usize,
    path: String,
}

/// For each module the modules that it imports.
type Graph<'a> = BTreeMap<&'a str, BTreeMap<&'a str, Import>>;

fn is_word(s: &str) -> bool {
    s.starts_with(|c: char| c.is_alphanumeric() || c == '_')
}

/// Words, lifetimes, `::` and single signs, each with its line.
fn tokens(text: &str) -> Vec<(usize, &str)> {
    let mut out = Vec::new();
    for (n, line) in code_lines(text) {
        let mut rest = line.split(" // ").next().unwrap_or_default().trim_start();
        while let Some(first) = rest.chars().next() {
            let one = first.len_utf8();
            let len = if is_word(rest) || first == '\'' {
                let end = rest[one..].find(|c: char| !c.is_alphanumeric() && c != '_');
                end.map_or(rest.len(), |end| one + end)
            } else if rest.starts_with("::") {
                2
            } else {
                one
            };
            let (token, after) = rest.split_at(len);
            out.push((n + 1, token));
            rest = after.trim_start();
        }
    }

    out
}

/// Reads the path that begins at `at`, in a `use` with all its branches, and returns where it ends.
fn read_path(
    tokens: &[(usize, &str)],
    mut at: usize,
    before: &[String],
    used: bool,
    out: &mut Vec<Mention>,
) -> usize {
    let token = |at: usize| tokens.get(at).map_or("", |(_, t)| *t);
    let line = tokens.get(at).map_or(0, |(n, _)| *n);
    let mut path = before.to_vec();
    while is_word(token(at)) || used && matches!(token(at), "*" | "{") {
        if token(at) == "{" {
            loop {
                at = read_path(tokens, at + 1, &path, used, out);
                if token(at) != "," {
                    return at + 1;
                }
            }
        }

        path.push(token(at).to_owned());
        at += 1;
        if token(at) != "::" {
            break;
        }

        at += 1;
    }

    if path.len() > before.len() {
        if path.len() > 1 && path.last().is_some_and(|l| l == "self") {
            path.pop();
        }
        let mut name = path.last().cloned();
        if used && token(at) == "as" {
            name = Some(token(at + 1).to_owned());
            at += 2;
        }
        out.push(Mention { line, path, name: name.filter(|_| used) });
    }

    at
}

impl File {
    fn read(path: &str, text: &str) -> File {
        const ITEMS: &[&str] = &["struct", "enum", "union", "trait", "type", "fn", "const", "static", "mod"];
        let tokens = tokens(text);
        let token = |at: usize| tokens.get(at).map_or("", |(_, t)| *t);
        let mut file = File { path: path.to_owned(), mentions: Vec::new(), defined: BTreeSet::new() };
        let mut at = 0;
        while at < tokens.len() {
            if ITEMS.contains(&token(at)) {
                file.defined.insert(token(at + 1).to_owned());
            }

            at = if token(at) == "use" {
                read_path(&tokens, at + 1, &[], true, &mut file.mentions).max(at + 1)
            } else if is_word(token(at)) && token(at + 1) == "::" {
                read_path(&tokens, at, &[], false, &mut file.mentions)
            } else {
                at + 1
            };
        }

        file
    }
}

impl Crate {
    /// Adds a file of `src/`, by its path there.
    fn add(&mut self, path: &str, text: &str) {
        let module = path.trim_end_matches(".rs").replace('/', "::");
        let module = match module.as_str() {
            "lib" | "main" => "",
            m => m.strip_suffix("::mod").unwrap_or(m),
        };
        self.0.insert(module.to_owned(), File::read(path, text));
    }

    /// The module that defines what `path` names in `module`. `None` for other crates' names, and for a path
    /// that ends at a module: the paths that begin there count.
    fn home(&self, module: &str, path: &[String], steps: usize) -> Option<&str> {
        let (first, rest) = path.split_first()?;
        let (current, file) = self.0.get_key_value(module)?;
        let child = if module.is_empty() { first.clone() } else { format!("{module}::{first}") };
        match first.as_str() {
            "crate" => return self.home("", rest, steps),
            "self" => return self.home(module, rest, steps),
            "super" => return self.home(module.rsplit_once("::").map_or("", |(up, _)| up), rest, steps),
            "*" => return Some(current),
            _ if self.0.contains_key(&child) => return self.home(&child, rest, steps),
            _ if steps == STEPS_MAX => return None,
            _ => {}
        }

        if let Some(import) = file.mentions.iter().find(|m| m.name.as_ref() == Some(first)) {
            return self.home(module, &[&import.path, rest].concat(), steps + 1);
        }
        if file.defined.contains(first) {
            return Some(current);
        }
        if !rest.is_empty() && first.starts_with(char::is_lowercase) {
            return None;
        }

        // A glob gives the name only if its file has it. Else a macro has made it here.
        let through = |glob: &Mention| {
            let (_, path) = glob.path.split_last()?;
            let home = self.home(module, &[path, std::slice::from_ref(first)].concat(), steps + 1)?;
            self.0.get(home).is_some_and(|f| f.defined.contains(first)).then_some(home)
        };
        file.mentions.iter().filter(|m| m.name.as_deref() == Some("*")).find_map(through).or(Some(current))
    }

    fn graph(&self) -> Graph<'_> {
        let mut graph = Graph::new();
        for (module, file) in &self.0 {
            let imports = graph.entry(module).or_default();
            for m in &file.mentions {
                if let Some(home) = self.home(module, &m.path, 0).filter(|home| home != module) {
                    imports.entry(home).or_insert_with(|| Import { line: m.line, path: m.path.join("::") });
                }
            }
        }

        graph
    }

    /// One line for each circle that is too large.
    fn problems(&self) -> Vec<String> {
        let graph = self.graph();
        let mut problems = Vec::new();
        let mut seen = BTreeSet::new();
        for module in graph.keys() {
            let circle = circle(&graph, module);
            if circle.len() > FILES_MAX && seen.insert(circle.clone()) {
                let file = |m: &str| self.0.get(m).map_or("", |f| f.path.as_str());
                let files: Vec<_> = circle.iter().map(|m| file(m)).collect();
                let cuts: Vec<_> = cuts(&graph, circle)
                    .iter()
                    .map(|(from, import)| format!("{}:{} {}", file(from), import.line, import.path))
                    .collect();
                problems.push(format!(
                    "{} files import each other in a circle: {}; without these imports they would not: {}",
                    files.len(),
                    files.join(", "),
                    cuts.join(", ")
                ));
            }
        }

        problems
    }
}

fn reached<'a>(graph: &Graph<'a>, from: &'a str) -> BTreeSet<&'a str> {
    let imports = |module: &&str| graph.get(*module).into_iter().flat_map(|i| i.keys().copied()).collect();
    util::reachable(imports(&from), imports)
}

/// All modules that `module` needs and that need it.
fn circle<'a>(graph: &Graph<'a>, module: &'a str) -> BTreeSet<&'a str> {
    reached(graph, module).into_iter().filter(|m| reached(graph, m).contains(module)).collect()
}

/// A way out of a circle: its files in a row, always the one next that needs the fewest of those that are
/// left. The imports of these are the ones that would have to go.
fn cuts<'g, 'a>(graph: &'g Graph<'a>, mut left: BTreeSet<&'a str>) -> Vec<(&'a str, &'g Import)> {
    let mut cuts = Vec::new();
    loop {
        let needs = |m: &'a str| {
            graph.get(m).into_iter().flatten().filter(|(to, _)| left.contains(*to)).map(move |(_, i)| (m, i))
        };
        let Some(next) = left.iter().copied().min_by_key(|m| needs(m).count()) else { return cuts };
        cuts.extend(needs(next));
        left.remove(next);
    }
}

/// Looks at every crate's `src` folder.
pub fn check(root: &Path, problems: &mut Vec<String>) {
    let mut crates: BTreeMap<String, Crate> = BTreeMap::new();
    for path in sources(root) {
        let rel = path.strip_prefix(root).unwrap_or(&path).display().to_string();
        let Some((krate, inside)) = rel.split_once("/src/") else { continue };
        // A `main.rs` beside a `lib.rs` is a crate of its own.
        let apart = inside == "main.rs" && path.with_file_name("lib.rs").exists();
        if !apart && let Ok(text) = fs::read_to_string(&path) {
            crates.entry(krate.to_owned()).or_default().add(inside, &text);
        }
    }

    for (name, krate) in crates {
        problems.extend(krate.problems().iter().map(|p| format!("{name}: {p}")));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problems(files: &[(&str, &str)]) -> Vec<String> {
        let mut krate = Crate::default();
        files.iter().for_each(|(path, text)| krate.add(path, text));
        krate.problems()
    }

    #[test]
    fn four_files_in_a_circle_are_too_many_and_three_are_not() {
        let abc = [
            ("lib.rs", "mod a;\nmod b;\nmod c;"),
            ("a.rs", "use crate::b::{self, B};"),
            ("b.rs", "use super::c::*;"),
            ("c/mod.rs", "fn f() -> u8 { crate::a::A::new() }"),
        ];
        assert!(problems(&abc).is_empty());

        let c = ("c/mod.rs", "mod d;\nfn f() -> u8 { d::D::new() }");
        let found = problems(&[abc[0], abc[1], abc[2], c, ("c/d.rs", "use super::super::a::A as Other;")]);
        assert_eq!(
            found,
            ["4 files import each other in a circle: a.rs, b.rs, c/mod.rs, c/d.rs; \
              without these imports they would not: a.rs:1 crate::b::B"]
        );
    }

    /// Four files, each of which needs the next, under a root that re-exports them.
    fn row(root: &str) -> [(&str, &str); 5] {
        [
            ("lib.rs", root),
            ("a.rs", "use crate::{B, Errno};\npub struct A;"),
            ("b.rs", "use crate::C;\npub struct B;"),
            ("c.rs", "use crate::D;\npub struct C;"),
            ("d.rs", "pub struct D;\n// crate::A\n#[cfg(test)]\nmod tests {\n    use crate::A;\n}"),
        ]
    }

    #[test]
    fn a_name_belongs_to_the_file_that_defines_it() {
        let facade = "mod a;\npub use a::A;\npub use b::B;\npub use c::*;\npub use {d::D, types::Errno};\n";
        let mut files = row(facade);
        assert!(problems(&files).is_empty(), "a root that only re-exports is in no circle");
        files[4].1 = "use crate::A;\npub struct D;";
        assert!(
            problems(&files)[0].starts_with("4 files import each other in a circle: a.rs, b.rs, c.rs, d.rs;")
        );

        let root = format!("{facade}pub struct Root;");
        let mut files = row(&root);
        assert!(problems(&files).is_empty(), "nobody names the root");
        files[4].1 = "use crate::Root;\npub struct D;";
        assert!(problems(&files)[0].starts_with("5 files"), "the root is a file like others");
    }
}
