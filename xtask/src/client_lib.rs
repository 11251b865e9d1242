//! `cargo xtask client-lib`: the shared library that stock programs load in place of `librados` and `librbd`.
//!
//! rustc's own shared libraries cannot have symbols with versions, which python3-rados asks for. So `capi` is
//! a static library, and the linker makes the shared one of it. Both names lead to the same file: the loader
//! then maps it once, and images use the connections that programs made.

use crate::build::{self, Profile};
use crate::util::{root, run};
use anyhow::{Context, bail};
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

/// The library, in the folder that [`build`] answers.
pub const FILE: &str = "libloligo-client.so";
const NAMES: [&str; 2] = ["librados.so.2", "librbd.so.1"];

/// Builds it; answers the folder for `LD_LIBRARY_PATH`.
pub fn build(profile: Profile) -> anyhow::Result<PathBuf> {
    let built = profile.dir();
    let folder = built.join("client-lib");
    if build::is_built() {
        return Ok(folder);
    }

    profile.build(&["capi"])?;
    fs::create_dir_all(&folder).with_context(|| format!("cannot make {}", folder.display()))?;
    link(&built.join("libcapi.a"), &folder.join(FILE))?;

    for name in NAMES {
        let path = folder.join(name);
        if !path.exists() {
            symlink(FILE, &path).with_context(|| format!("cannot make {}", path.display()))?;
        }
    }

    Ok(folder)
}

fn link(from: &Path, to: &Path) -> anyhow::Result<()> {
    let from = from.to_string_lossy();
    let to = to.to_string_lossy();
    let map = format!("-Wl,--version-script={}", root().join("crates/client/capi/client.map").display());
    run(
        "cc",
        &[
            "-shared",
            "-o",
            &to,
            "-Wl,--whole-archive",
            &from,
            "-Wl,--no-whole-archive",
            &map,
            "-Wl,-soname,librados.so.2",
            // Everything must be there, and the library stays while its threads may run.
            "-Wl,--gc-sections,-z,defs,-z,nodelete",
            "-lgcc_s",
            "-lm",
            "-lc",
        ],
    )
}

pub fn task(args: Vec<String>) -> anyhow::Result<()> {
    let profile = match args.join(" ").as_str() {
        "" => Profile::Dev,
        "--release" => Profile::Release,
        "--dist" => Profile::Dist,
        _ => bail!("usage: cargo xtask client-lib [--release | --dist]"),
    };
    println!("{}", build(profile)?.display());
    Ok(())
}
