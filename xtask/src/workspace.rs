//! The workspace's packages, as `cargo metadata` has them. No task guesses a crate from the depth of a path.

use crate::util;
use anyhow::{Context, ensure};
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The crate without code that unifies features.
pub const HACK: &str = "workspace-hack";

/// A member of the workspace.
pub struct Package {
    /// Its name in `Cargo.toml`.
    pub name: String,
    /// What names it to cargo even when a dependency has its name, as `http` has.
    pub id: String,
    /// Its folder, relative to the workspace's root.
    pub dir: PathBuf,
    /// What its library and programs depend on; not what only its tests need.
    pub dependencies: Vec<String>,
    /// Whether cargo builds a test program from its source. `test = false` saves that where it has no test.
    pub runs_unit_tests: bool,
    /// Whether rustdoc looks for examples in it, which takes a second. `doctest = false` saves that.
    pub runs_doctests: bool,
}

impl Package {
    fn parse(package: &Value, root: &Path) -> Option<Package> {
        let dir = Path::new(package["manifest_path"].as_str()?).parent()?.strip_prefix(root).ok()?;
        let all = package["dependencies"].as_array()?;
        let targets = package["targets"].as_array()?;
        let is_integration = |t: &Value| t["kind"][0] == "test";
        let normal = all.iter().filter(|dependency| dependency["kind"].is_null());

        Some(Package {
            name: package["name"].as_str()?.to_owned(),
            id: package["id"].as_str()?.to_owned(),
            dir: dir.to_owned(),
            dependencies: normal.filter_map(|d| Some(d["name"].as_str()?.to_owned())).collect(),
            runs_unit_tests: targets.iter().any(|t| t["test"] == true && !is_integration(t)),
            runs_doctests: targets.iter().any(|t| t["doctest"] == true),
        })
    }
}

/// All members.
pub fn packages() -> anyhow::Result<Vec<Package>> {
    let mut cargo = Command::new("cargo");
    cargo.args(["metadata", "--no-deps", "--format-version", "1"]).current_dir(util::root());

    let metadata: Value = serde_json::from_str(&util::stdout(&mut cargo)?)?;
    let root = Path::new(metadata["workspace_root"].as_str().unwrap_or_default());
    let packages = metadata["packages"].as_array().into_iter().flatten();
    packages.map(|p| Package::parse(p, root).context("cargo metadata has an unknown form")).collect()
}

/// A folder of `crates` or a crate, as a shell completes it or by its bare name.
pub fn bare(folder: &str) -> &str {
    folder.trim_start_matches("./").trim_start_matches("crates/").trim_end_matches('/')
}

/// The crates that an argument names. A folder goes before a crate of the same name: that is `mon/mon`.
pub fn select<'a>(all: &'a [Package], arg: &str) -> anyhow::Result<Vec<&'a Package>> {
    let folder = Path::new("crates").join(bare(arg));
    let mut found: Vec<&Package> = all.iter().filter(|p| p.dir.starts_with(&folder)).collect();
    if found.is_empty() {
        found.extend(all.iter().find(|p| p.name == bare(arg)));
    }
    ensure!(!found.is_empty(), "no folder of crates/ and no crate is called {arg:?}");
    Ok(found)
}

/// The crates that some arguments name.
pub fn select_all<'a>(all: &'a [Package], args: &[String]) -> anyhow::Result<Vec<&'a Package>> {
    let selected: Vec<Vec<&Package>> = args.iter().map(|w| select(all, w)).collect::<anyhow::Result<_>>()?;
    // It is among them anyway, and its dependencies would be built for a test of nothing.
    Ok(selected.into_iter().flatten().filter(|p| p.name != HACK).collect())
}

/// All Rust files below a folder, in order.
pub fn sources(dir: &Path) -> Vec<PathBuf> {
    files_below(dir, "rs")
}

/// All files with an extension below a folder, in order. Builds and recordings do not count.
pub fn files_below(dir: &Path, extension: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for path in fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path()) {
        if path.is_dir() && !path.ends_with("target") && !path.ends_with("golden") {
            found.extend(files_below(&path, extension));
        } else if path.extension().is_some_and(|e| e == extension) {
            found.push(path);
        }
    }

    found.sort();
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_argument_names_a_folder_before_a_crate() {
        let all = packages().unwrap();
        let names = |arg| select(&all, arg).unwrap().iter().map(|p| p.name.clone()).collect::<Vec<_>>();
        assert!(names("mon").contains(&"mgr-core".to_owned()));
        assert_eq!(names("./crates/mon/"), names("mon"));
        assert_eq!([names("mon/mon"), names("pg"), names("xtask")], [["mon"], ["pg"], ["xtask"]]);
        assert!(select(&all, "nothing").is_err());
    }
}
