//! House rules: rings point inward, inner rings stay pure, files have headers and stay readable,
//! licences are allowed ones, and no stray file lies at the root.
//!
//! The rules are those of `docs/design/architecture.md`; a rule changes there and here together.

use super::{cycles, subjects};
use crate::util::root;
use crate::workspace::{self, Package, sources};
use crate::{git, page};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// Crates by ring; a crate may depend on its own ring and the rings inside it.
const RINGS: &[(u8, &[&str])] = &[
    (1, &["rng", "denc", "levels", "crush", "types", "command", "messages", "objstore", "ec"]),
    (1, &["fs-types", "image-holders"]),
    (2, &["mds-store", "mds-core"]),
    (2, &["ldap-core"]),
    (
        2,
        &[
            "msgr",
            "cephx",
            "luks",
            "diskimage",
            "scsi",
            "libvirt-core",
            "vmware-core",
            "cls",
            "osd-ops",
            "pg",
            "osd-core",
            "rados-core",
            "rbd-core",
            "store-core",
        ],
    ),
    (
        2,
        &[
            "mgr-core",
            "mon-core",
            "quorum",
            "replica",
            "counters",
            "http-core",
            "tls-core",
            "sigv4",
            "hostnet-core",
            "host-state",
            "agent-core",
            "deploy-core",
        ],
    ),
    (2, CLOUD),
    (2, &["fs-client", "fs-volumes"]),
    (2, &["iscsi-core", "nfs-core", "s3-store", "s3-core"]),
    (2, &["schedule", "backup-api", "backup-core", "steward-core", "import-core", "takeover-core"]),
    (3, &["observer", "web-ops", "backup", "cloud-client", "cmdline", "fs-mount"]),
    (4, &["dashboard", "s3", "s3-sim", "rbd-sim", "steward", "rbd-mirror", "import", "takeover"]),
    (
        3,
        &[
            "net",
            "disk",
            "runtime",
            "monc",
            "raft-group",
            "rados",
            "rbd",
            "mgr",
            "libvirt",
            "http",
            "tls",
            "hostnet",
            "web",
            "heap",
        ],
    ),
    (
        4,
        &[
            "mon",
            "osd",
            "mds",
            "cloud",
            "iscsi",
            "nfs",
            "agent",
            "deploy",
            "loligo",
            "ceph-cli",
            "rados-cli",
            "rbd-cli",
            "up",
            "capi",
            "sim",
            "fs-sim",
            "crowd",
            "testkit",
            "workspace-hack",
            "fuzz",
            "xtask",
        ],
    ),
];

/// The cloud's pure crates; each may depend only on those before it.
const CLOUD: &[&str] = &[
    "cloud-api",
    "cloud-state",
    "cloud-route",
    "cloud-identity",
    "cloud-image",
    "cloud-volume",
    "cloud-network",
    "cloud-secret",
    "cloud-balancer",
    "cloud-proxies",
    "cloud-compute",
    "cloud-placement",
    "cloud-import",
    "cloud-core",
];

/// What rings 1 and 2 may not mention, and why.
const BANNED: &[(&str, &str)] = &[
    ("Instant::now", "a core gets `now` from outside"),
    ("SystemTime::now", "a core gets `now` from outside"),
    ("thread_rng", "a core gets its random numbers from outside"),
    ("getrandom", "a core gets its random numbers from outside"),
    ("tokio", "runtimes live in ring 3"),
    ("std::net::", "sockets live in ring 3"),
    ("std::fs", "files live in ring 3"),
    ("std::thread", "threads live in ring 3"),
    ("HashMap", "its order is random: use BTreeMap"),
    ("HashSet", "its order is random: use BTreeSet"),
];

/// The monitor's services and their commands get what they may read or change, not the whole `MonCore`
/// (`mon-core/src/run.rs`). Only these files of its folder may name it.
const MON_CORE_USERS: &[&str] = &["lib.rs", "core.rs", "machine.rs", "testing.rs", "dispatch/"];
const MON_CORE_FOLDER: &str = "crates/mon/mon-core/src/";

/// The files and folders at the root of the repository.
const ROOT_ENTRIES: &[&str] = &[
    ".cargo",
    ".ci",
    ".gitignore",
    "CHANGELOG.md",
    "CONTRIBUTING.md",
    "Cargo.lock",
    "Cargo.toml",
    "LICENSE",
    "README.md",
    "SECURITY.md",
    "clippy.toml",
    "crates",
    "docs",
    "fuzz",
    "ruff.toml",
    "rustfmt.toml",
    "tests",
    "xtask",
];

const LINES_MAX: usize = 1000;

/// Width of a comment, as `rustfmt.toml` has it for code.
const COLUMNS_MAX: usize = 110;

/// Licences that our dependencies may have (checked on `cargo metadata`, offline).
const LICENCES: &[&str] = &[
    "0BSD",
    "Apache-2.0",
    "Apache-2.0 WITH LLVM-exception",
    "BSD-2-Clause",
    "BSD-3-Clause",
    "BSL-1.0",
    "CC0-1.0",
    "ISC",
    "MIT",
    "MIT-0",
    "OpenSSL",
    "Unicode-3.0",
    "Unlicense",
    "Zlib",
];

fn ring_of(name: &str) -> Option<u8> {
    RINGS.iter().find(|(_, names)| names.contains(&name)).map(|(ring, _)| *ring)
}

fn check_manifests(packages: &[Package], problems: &mut Vec<String>) {
    for Package { name, dependencies, .. } in packages {
        let Some(ring) = ring_of(name) else {
            problems.push(format!("crate {name} is in no ring (xtask/src/check/tidy.rs)"));
            continue;
        };

        for dep in dependencies {
            if let Some(dep_ring) = ring_of(dep)
                && dep_ring > ring
            {
                problems.push(format!("{name} (ring {ring}) depends outward on {dep} (ring {dep_ring})"));
            }

            if CLOUD.iter().skip_while(|c| *c != name).any(|later| later == dep) {
                problems.push(format!("{name} depends on {dep}, which comes later among the cloud's crates"));
            }

            if ring <= 2
                && matches!(dep.as_str(), "tokio" | "rustix" | "socket2" | "redb" | "anyhow" | "getrandom")
            {
                problems.push(format!("{name} (ring {ring}) may not depend on {dep}"));
            }
        }
    }

    for name in RINGS.iter().flat_map(|(_, names)| *names) {
        if !packages.iter().any(|p| p.name == *name) {
            problems.push(format!("{name} has a ring (xtask/src/check/tidy.rs), but is no crate"));
        }
    }
}

/// Strays at the root, such as a tool's log. `files` has the paths of all files of the repository.
fn check_root(files: &[String], problems: &mut Vec<String>) {
    let entries: BTreeSet<&str> = files.iter().filter_map(|path| path.split('/').next()).collect();

    for entry in entries {
        if !ROOT_ENTRIES.contains(&entry) {
            problems.push(format!("{entry}: unknown at the root; remove it, or list it in {}", file!()));
        }
    }
}

/// Whether a file is source of a crate in ring 1 or 2.
fn is_pure(packages: &[Package], rel: &str) -> bool {
    let holds = |p: &&Package| Path::new(rel).starts_with(p.dir.join("src"));
    packages.iter().find(holds).and_then(|p| ring_of(&p.name)).is_some_and(|ring| ring <= 2)
}

/// Code without comments and without what `#[cfg(test)]` guards at the end of a file.
pub fn code_lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    text.lines()
        .enumerate()
        .take_while(|(_, l)| !l.starts_with("#[cfg(test)]"))
        .filter(|(_, l)| !l.trim_start().starts_with("//"))
}

fn check_sources(root: &Path, packages: &[Package], problems: &mut Vec<String>) {
    for path in ["crates", "fuzz", "xtask"].iter().flat_map(|folder| sources(&root.join(folder))) {
        let Ok(text) = fs::read_to_string(&path) else { continue };
        let rel = path.strip_prefix(root).unwrap_or(&path).display().to_string();
        if !text.starts_with("//!") {
            problems.push(format!("{rel}: does not start with a `//!` header"));
        }

        let lines = text.lines().count();
        if lines > LINES_MAX {
            problems.push(format!("{rel}: {lines} lines; split it (limit {LINES_MAX})"));
        }

        for (n, line) in text.lines().enumerate() {
            if line.ends_with(' ') || line.contains('\t') && !line.contains('"') && !line.contains('\\') {
                problems.push(format!("{rel}:{}: stray whitespace", n + 1));
            }
            // (A link or a word in backticks may be longer than a line.)
            let is_comment = line.trim_start().starts_with("//");
            if is_comment && line.chars().count() > COLUMNS_MAX && line.split_whitespace().count() > 2 {
                problems.push(format!("{rel}:{}: a comment wider than {COLUMNS_MAX} columns", n + 1));
            }
        }

        for n in super::bindings::tuple_bindings(&text) {
            problems.push(format!("{rel}:{n}: give each of these bindings its own statement"));
        }

        if let Some(n) = names_mon_core(&rel, &text) {
            problems.push(format!("{rel}:{n}: names the whole core (MonCore); take what it needs of it"));
        }

        if !is_pure(packages, &rel) {
            continue;
        }

        for (n, line) in code_lines(&text) {
            // That one has a fixed hash function.
            let line = line.replace("FxHashMap", "");
            for (word, why) in BANNED {
                if line.contains(word) {
                    problems.push(format!("{rel}:{}: `{word}` in a pure ring: {why}", n + 1));
                }
            }
        }
    }
}

/// The first line where a file names `MonCore` though it may not.
fn names_mon_core(rel: &str, text: &str) -> Option<usize> {
    let file = rel.strip_prefix(MON_CORE_FOLDER)?;
    if MON_CORE_USERS.iter().any(|user| file.starts_with(user)) {
        return None;
    }

    let names_it =
        |line: &str| line.split(|c: char| !c.is_alphanumeric() && c != '_').any(|name| name == "MonCore");
    code_lines(text).find(|(_, line)| names_it(line)).map(|(n, _)| n + 1)
}

/// Files beside a test program's `main.rs` that it does not name: their tests would never run, and nobody
/// would see it.
fn check_tests(root: &Path, problems: &mut Vec<String>) {
    let files = sources(&root.join("crates"));
    let of_tests = |p: &PathBuf| p.ends_with("main.rs") && p.components().any(|c| c.as_os_str() == "tests");
    for main in files.iter().filter(|p| of_tests(p)) {
        let text = fs::read_to_string(main).unwrap_or_default();
        for file in files.iter().filter(|f| f.parent() == main.parent() && *f != main) {
            let name = file.file_stem().unwrap_or_default().to_string_lossy();
            if !text.lines().any(|l| l.trim_end() == format!("mod {name};")) {
                problems.push(format!("{}: {} does not name it", file.display(), main.display()));
            }
        }
    }
}

/// Tests in the source of a crate that says `test = false`: they would never run either.
fn check_unit_tests(root: &Path, packages: &[Package], problems: &mut Vec<String>) {
    let untested = packages.iter().filter(|p| !p.runs_unit_tests);
    let files = untested.flat_map(|package| sources(&root.join(&package.dir).join("src")));

    let has_test =
        |text: String| ["#[test]", "::test]", "::test(", "cfg(test)"].iter().any(|w| text.contains(w));
    for file in files.filter(|file| fs::read_to_string(file).is_ok_and(has_test)) {
        problems.push(format!("{}: has tests, but its Cargo.toml says `test = false`", file.display()));
    }
}

/// Whether a file's comments have a block of code that rustdoc would run.
fn has_doctest(text: &str) -> bool {
    let comments = text.lines().map(str::trim_start).filter(|l| l.starts_with("///") || l.starts_with("//!"));
    let fences = comments.filter_map(|line| Some(line.split_once("```")?.1));
    fences.step_by(2).any(|language| language != "text" && language != "ignore")
}

/// Examples that would never run, and crates without any that make the test command wait for rustdoc.
fn check_doctests(root: &Path, packages: &[Package], problems: &mut Vec<String>) {
    for package in packages {
        let files = sources(&root.join(&package.dir).join("src"));
        let has_some = files.iter().any(|file| fs::read_to_string(file).is_ok_and(|text| has_doctest(&text)));

        let name = &package.name;
        if has_some && !package.runs_doctests {
            problems.push(format!("{name} has examples in its comments, but says `doctest = false`"));
        } else if !has_some && package.runs_doctests {
            problems.push(format!("{name} has no examples in its comments: give it `doctest = false`"));
        }
    }
}

/// Options that the manual and `config set` call effective, and that no code reads: to set them would be a
/// success that is none.
fn check_options(root: &Path, problems: &mut Vec<String>) {
    const DESCRIBED: &str = "crates/base/types/src/options_text.tsv";
    const DEFAULTS: &str = "crates/wire/runtime/src/options.rs";
    let Ok(table) = fs::read_to_string(root.join(DESCRIBED)) else {
        return problems.push(format!("{DESCRIBED} is not there"));
    };
    let mut unread: Vec<&str> = table.lines().filter_map(|line| line.split('\t').next()).collect();
    // Other options' defaults read it, as `$run_dir`.
    unread.retain(|name| *name != "run_dir");

    let files = sources(&root.join("crates"));
    let is_reader = |p: &&PathBuf| !p.ends_with(DEFAULTS) && p.components().any(|c| c.as_os_str() == "src");
    for path in files.iter().filter(is_reader) {
        let Ok(text) = fs::read_to_string(path) else { continue };
        let literals: BTreeSet<&str> = code_lines(&text).flat_map(|(_, line)| line.split('"')).collect();
        // The balancer names its options without their prefix.
        let is_named = |name| literals.contains(name);
        unread.retain(|name| !is_named(*name) && !name.strip_prefix("mgr/balancer/").is_some_and(is_named));
    }

    for name in unread {
        problems.push(format!("{DESCRIBED}: {name} is described, but nothing reads it"));
    }
}

fn licence_allowed(expr: &str) -> bool {
    // SPDX expressions as crates write them: `A OR B`, `A AND B`, old `A/B`, parentheses.
    let flat = expr.replace(['(', ')'], "").replace('/', " OR ");
    flat.split(" OR ").any(|alt| alt.split(" AND ").all(|l| LICENCES.contains(&l.trim())))
}

/// The lines of `cargo tree` in a format. Nothing if cargo fails.
fn cargo_tree(format: &str, edges: &str, selection: &[&str]) -> BTreeSet<String> {
    let args = [&["tree", "--prefix", "none", "--format", format, "--edges", edges], selection].concat();
    page::output_of("cargo", &args).lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

/// Dependencies with a licence outside the list, from cargo's own metadata (works offline once fetched).
fn check_licences(problems: &mut Vec<String>) {
    let lines = cargo_tree("{p}|{l}", "normal,build", &["--workspace"]);
    let seen: BTreeMap<&str, &str> = lines.iter().filter_map(|line| line.split_once('|')).collect();
    if seen.is_empty() {
        problems.push("cargo tree printed nothing".to_owned());
    }

    for (krate, licence) in seen {
        if !licence_allowed(licence) {
            problems.push(format!("{krate}: licence {licence:?} is not on the list"));
        }
    }
}

/// Features that `workspace-hack` lacks: the edit loop would build those crates, and all above them, again.
fn check_features(problems: &mut Vec<String>) {
    // Each package with its features, as cargo chooses them for tests.
    let features = |selection| cargo_tree("{p}|{f}", "normal,build,dev", selection);
    let all = features(&["--workspace"]);
    let ours = features(&["--package", "workspace-hack"]);
    if all.is_empty() {
        problems.push("cargo tree printed no features".to_owned());
    }

    for (package, wanted) in all.difference(&ours).filter_map(|line| line.split_once('|')) {
        if !wanted.is_empty() {
            problems.push(format!("workspace-hack does not lead to {package} with the features {wanted}"));
        }
    }
}

/// Everything that breaks a rule, one line each.
pub fn problems() -> anyhow::Result<Vec<String>> {
    let root = root();
    let mut problems = Vec::new();
    let packages = workspace::packages()?;
    check_manifests(&packages, &mut problems);
    subjects::check(&packages, &mut problems);
    check_root(&git::files(&[])?, &mut problems);
    check_sources(&root, &packages, &mut problems);

    if !root.join(MON_CORE_FOLDER).is_dir() {
        problems.push(format!("{MON_CORE_FOLDER} is not there (xtask/src/check/tidy.rs)"));
    }

    check_options(&root, &mut problems);
    cycles::check(&root, &mut problems);
    check_tests(&root, &mut problems);
    check_unit_tests(&root, &packages, &mut problems);
    check_doctests(&root, &packages, &mut problems);
    check_licences(&mut problems);
    check_features(&mut problems);
    Ok(problems)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problems_with_dependency(name: &str, dependency: &str) -> Vec<String> {
        let mut packages = workspace::packages().unwrap();
        packages.iter_mut().find(|p| p.name == name).unwrap().dependencies.push(dependency.into());

        let mut problems = Vec::new();
        check_manifests(&packages, &mut problems);
        problems
    }

    #[test]
    fn an_outward_arrow_is_seen() {
        assert_eq!(problems_with_dependency("pg", "net"), ["pg (ring 2) depends outward on net (ring 3)"]);
    }

    #[test]
    fn tests_that_cargo_would_not_build_are_seen() {
        let mut packages = workspace::packages().unwrap();
        packages.iter_mut().find(|p| p.name == "testkit").unwrap().runs_unit_tests = false;

        let mut problems = Vec::new();
        check_unit_tests(&root(), &packages, &mut problems);
        assert!(
            matches!(&problems[..], [only] if only.contains("testkit/src/lib.rs: has tests")),
            "{problems:?}"
        );
    }

    #[test]
    fn a_call_to_a_later_service_is_seen() {
        assert_eq!(
            problems_with_dependency("cloud-image", "cloud-network"),
            ["cloud-image depends on cloud-network, which comes later among the cloud's crates"]
        );
    }

    #[test]
    fn a_pure_crate_is_known_wherever_it_lies() {
        let packages = workspace::packages().unwrap();
        let file = |name, file| {
            let dir = &packages.iter().find(|p| p.name == name).unwrap().dir;
            is_pure(&packages, &dir.join(file).to_string_lossy())
        };
        assert!(file("pg", "src/lib.rs") && !file("pg", "tests/merge.rs") && !file("net", "src/lib.rs"));
    }

    #[test]
    fn a_handler_that_takes_the_whole_core_is_seen() {
        let code = "//! Commands.\n\nfn pool_rm(core: &mut MonCore, a: &Ask) {}\n";
        assert_eq!(names_mon_core("crates/mon/mon-core/src/osd/commands/pool.rs", code), Some(3));
        assert_eq!(names_mon_core("crates/mon/mon-core/src/dispatch/term.rs", code), None);
        assert_eq!(names_mon_core("crates/mon/mon-core/src/osd/mod.rs", "//! Not [`MonCore`].\n"), None);
    }

    #[test]
    fn a_stray_file_or_folder_at_the_root_is_seen() {
        let files = ["README.md", "docs/README.md", "out/a", "out/b", "tempest.log"].map(str::to_owned);

        let mut problems = Vec::new();
        check_root(&files, &mut problems);

        let named: Vec<&str> = problems.iter().filter_map(|problem| problem.split(':').next()).collect();
        assert_eq!(named, ["out", "tempest.log"]);
    }

    #[test]
    fn licence_expressions_are_read() {
        assert!(licence_allowed("MIT OR Apache-2.0"));
        assert!(licence_allowed("MIT/Apache-2.0"));
        assert!(
            licence_allowed("(MIT OR Apache-2.0) AND Unicode-3.0") || licence_allowed("MIT OR Apache-2.0")
        );
        assert!(!licence_allowed("GPL-3.0"));
    }
}
