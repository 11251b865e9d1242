//! The workspace's packages, as `cargo metadata` has them. No task guesses a crate from the depth of a path.

use crate::util;
use anyhow::{Context, ensure};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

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
    /// Whether it has test programs beside the tests in its source.
    pub has_integration_tests: bool,
}

impl Package {
    fn parse(package: &Value, root: &Path) -> Option<Package> {
        let dir = Path::new(package["manifest_path"].as_str()?).parent()?.strip_prefix(root).ok()?;
        let normal = package["dependencies"].as_array()?.iter().filter(|d| d["kind"].is_null());
        Some(Package {
            name: package["name"].as_str()?.to_owned(),
            id: package["id"].as_str()?.to_owned(),
            dir: dir.to_owned(),
            dependencies: normal.filter_map(|d| Some(d["name"].as_str()?.to_owned())).collect(),
            has_integration_tests: package["targets"].as_array()?.iter().any(|t| t["kind"][0] == "test"),
        })
    }
}

/// All members.
pub fn packages() -> anyhow::Result<Vec<Package>> {
    let out = Command::new("cargo")
        .args(["metadata", "--no-deps", "--format-version", "1"])
        .current_dir(util::root())
        .stderr(Stdio::inherit())
        .output()
        .context("cannot run cargo")?;
    ensure!(out.status.success(), "cargo metadata failed: {}", out.status);
    let metadata: Value = serde_json::from_slice(&out.stdout)?;
    let root = Path::new(metadata["workspace_root"].as_str().unwrap_or_default());
    let packages = metadata["packages"].as_array().into_iter().flatten();
    packages.map(|p| Package::parse(p, root).context("cargo metadata has an unknown form")).collect()
}
