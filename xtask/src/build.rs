//! Building what tasks run: the program, the client library, and the tools of the tests.
//!
//! `LOLIGO_PROFILE=release` or `dist` makes a task run that build of the program and the library. The queue
//! of `cargo xtask test` builds everything first and sets `LOLIGO_BUILT`: its jobs must not wait for cargo's
//! lock, which the build of the unit tests holds meanwhile.

use crate::{util, workspace};
use anyhow::{Context, ensure};
use std::fs;
use std::path::PathBuf;
use std::process::Command;

/// With this package among those that a cargo command names, features are those of the whole workspace.
pub const SAME_FEATURES: [&str; 2] = ["--package", workspace::HACK];

/// A profile of cargo.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Profile {
    /// Quick to build: for the demo and the tests.
    Dev,
    /// What `cargo install` gives.
    Release,
    /// What is packaged and measured.
    Dist,
}

impl Profile {
    /// The one that `LOLIGO_PROFILE` names, or else this one.
    pub fn unless_chosen(self) -> anyhow::Result<Profile> {
        let Ok(name) = std::env::var("LOLIGO_PROFILE") else { return Ok(self) };
        let mut all = [Profile::Dev, Profile::Release, Profile::Dist].into_iter();
        all.find(|p| p.name() == name)
            .with_context(|| format!("LOLIGO_PROFILE={name}: not dev, release or dist"))
    }

    /// Cargo's name for it.
    pub fn name(self) -> &'static str {
        match self {
            Profile::Dev => "dev",
            Profile::Release => "release",
            Profile::Dist => "dist",
        }
    }

    /// How much more resident code a daemon has than in an optimized build. Bounds of memory allow for it.
    pub fn unoptimized_code_mib(self) -> u64 {
        if self == Profile::Dev { 40 } else { 0 }
    }

    /// Where cargo puts what it builds.
    pub fn dir(self) -> PathBuf {
        let target = util::root().join(std::env::var_os("CARGO_TARGET_DIR").unwrap_or("target".into()));
        target.join(self.folder_name())
    }

    fn folder_name(self) -> &'static str {
        if self == Profile::Dev { "debug" } else { self.name() }
    }

    /// Cargo's arguments for a build in this profile.
    pub fn cargo_args(self) -> Vec<&'static str> {
        vec!["build", "--locked", "--profile", self.name()]
    }

    /// Builds these packages' libraries and programs, and in the dev profile their examples.
    pub fn build(self, packages: &[&str]) -> anyhow::Result<()> {
        if is_built() {
            return Ok(());
        }

        let mut args = self.cargo_args();
        if self == Profile::Dev {
            // Only with examples or tests does cargo count the features that `workspace-hack` enables.
            args.extend(SAME_FEATURES.iter().chain(&["--lib", "--bins", "--examples"]));
        } else if !packages.contains(&"loligo") {
            // So that libraries get the features that they have for the program, and are built once.
            args.extend(["--package", "loligo"]);
        }

        args.extend(packages.iter().flat_map(|name| ["--package", name]));
        eprintln!("$ cargo {}", args.join(" "));
        let status = util::with_heartbeat("building", || Command::new("cargo").args(&args).status());
        ensure!(status.context("cannot run cargo")?.success(), "the build failed");
        Ok(())
    }

    /// Builds the program, and answers where it is.
    pub fn loligo(self) -> anyhow::Result<PathBuf> {
        self.build(&["loligo"])?;
        Ok(self.dir().join("loligo"))
    }
}

/// Whether the queue has built everything.
pub fn is_built() -> bool {
    std::env::var_os("LOLIGO_BUILT").is_some()
}

/// Builds the program that tasks run, and answers where it is.
pub fn loligo() -> anyhow::Result<PathBuf> {
    Profile::Dev.unless_chosen()?.loligo()
}

/// The program of an earlier commit, built from this repository's history the first time.
pub fn released(commit: &str, profile: Profile) -> anyhow::Result<PathBuf> {
    let home = util::root().join("target/released");
    let ending = if profile == Profile::Dev { String::new() } else { format!("-{}", profile.name()) };
    let program = home.join(format!("loligo-{commit}{ending}"));
    if program.exists() {
        return Ok(program);
    }

    let source = home.join("source");
    let _ = fs::remove_dir_all(&source);
    fs::create_dir_all(&source)?;

    let archive = home.join("source.tar").to_string_lossy().into_owned();
    util::run("git", &["archive", "--output", &archive, commit])
        .context("a shallow clone lacks the release")?;

    // With the time of now, so that cargo does not take another release's build for this one's.
    util::run(
        "tar",
        &["--extract", "--touch", "--file", &archive, "--directory", &source.to_string_lossy()],
    )?;

    let mut cargo = Command::new("cargo");
    cargo.args(profile.cargo_args()).args(["--bin", "loligo", "--target-dir", "../build"]);

    // Up to release 0.2 the program is no default member. Later, the workspace has the features of the tests.
    cargo.args((profile == Profile::Dev).then_some("--workspace"));
    for setting in ["debug=false", "incremental=false", "opt-level=0", "package.'*'.opt-level=0"] {
        cargo.args(["--config", &format!("profile.dev.{setting}")]);
    }

    for hot in ["blowfish", "crc32c"] {
        cargo.args(["--config", &format!("profile.dev.package.{hot}.opt-level=2")]);
    }

    let status = util::with_heartbeat("building", || cargo.current_dir(&source).status())?;
    ensure!(status.success(), "release {commit} does not build: {status}");
    fs::rename(home.join("build").join(profile.folder_name()).join("loligo"), &program)?;
    Ok(program)
}
