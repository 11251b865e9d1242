//! `cargo xtask package`, `deploy` and `soak`: the Debian package, and its tests on hosts with systemd.

use crate::{build, client_lib, guest, image, integration, manual, packages, releases, repository, util};
use anyhow::Context;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(3600);

/// Apart from the packages for users, whose repository keeps all that is added to it.
const LAB_PACKAGES: &str = "target/lab/package";

/// A copy of a program or library without debug information.
fn stripped<'a>(file: &Path, copy: &'a str) -> anyhow::Result<&'a str> {
    Path::new(copy).parent().map(std::fs::create_dir_all).transpose()?;
    util::run("strip", &["-o", copy, &file.to_string_lossy()])?;
    Ok(copy)
}

/// Packs a program and the library of a folder, with the manual if one is given, and answers the package's
/// path.
pub fn build_package(program: &Path, library: &Path, manual: Option<&Path>) -> anyhow::Result<PathBuf> {
    pack_into("target/package", program, Some(library), manual)
}

fn pack_into(
    out: &str,
    program: &Path,
    library: Option<&Path>,
    manual: Option<&Path>,
) -> anyhow::Result<PathBuf> {
    let mut pack = Command::new(stripped(program, &format!("{out}/loligo"))?);
    pack.args(["package", "--out", out]);
    if out == LAB_PACKAGES {
        // Packing an unoptimized program tightly takes minutes.
        pack.env("DPKG_DEB_COMPRESSOR_LEVEL", "0");
    }

    if let Some(folder) = library {
        stripped(&folder.join(client_lib::FILE), &format!("{out}/{}", client_lib::FILE))?;
        pack.args(["--client-lib", out]);
    }

    if let Some(archive) = manual {
        pack.arg("--manual").arg(archive);
    }

    let path = util::stdout(&mut pack)?;
    Ok(util::root().join(path.trim()))
}

/// Builds `target/package/loligo_VERSION_ARCH.deb` of the program, the library and the manual, its
/// repository, and the container image.
pub fn package(mut args: Vec<String>) -> anyhow::Result<()> {
    let program = util::take_value(&mut args, "--loligo")?;
    let library = util::take_value(&mut args, "--client-lib")?;
    let key = util::take_value(&mut args, "--sign-key")?;
    anyhow::ensure!(
        args.is_empty(),
        "usage: cargo xtask package [--loligo BINARY] [--client-lib FOLDER] [--sign-key ID]"
    );

    // (The library first: its build links the program side by side with it.)
    let library = library.map_or_else(|| client_lib::build(build::Profile::Dist), |at| Ok(at.into()))?;
    let program = program.map_or_else(|| build::Profile::Dist.loligo(), |path| Ok(path.into()))?;
    let package = build_package(&program, &library, Some(&manual::build()?))?;
    eprintln!("the apt repository is {}", repository::build(&package, key.as_deref())?.display());
    eprintln!("the container image is {}", image::build(&program)?.display());
    println!("{}", package.display());
    Ok(())
}

/// Runs `tests/deploy/run.py`, which has the stories.
pub fn test(mut args: Vec<String>) -> anyhow::Result<()> {
    let is_known = |arg: &String| !arg.starts_with('-') || arg == "--short" || arg == "--loligo";
    anyhow::ensure!(
        args.iter().all(is_known),
        "usage: cargo xtask deploy [STORY]... [--short] [--loligo BINARY]\n\
         `cargo xtask test --long --list --job deploy` names the stories"
    );

    util::run_limited(&mut lab(&mut args)?, LIMIT)
}

fn is_selected(stories: &[String], name: &str) -> bool {
    stories.is_empty() || stories.iter().any(|story| story == name)
}

fn is_family_selected(stories: &[String], prefix: &str) -> bool {
    stories.is_empty() || stories.iter().any(|story| story.starts_with(prefix))
}

/// Runs the story `soak`.
pub fn soak(mut args: Vec<String>) -> anyhow::Result<()> {
    let seed: u64 = util::take_number(&mut args, "--seed")?.unwrap_or(1);
    let minutes: u64 = util::take_number(&mut args, "--minutes")?.unwrap_or(60);
    anyhow::ensure!(args.is_empty(), "usage: cargo xtask soak [--seed N] [--minutes N]");

    let mut script = lab(&mut vec!["soak".to_owned()])?;
    script.env("SOAK_SEED", seed.to_string()).env("SOAK_MINUTES", minutes.to_string());
    util::run_limited(&mut script, LIMIT + Duration::from_secs(minutes * 60))
}

/// Prepares what the named stories need, and answers the command that runs them.
fn lab(args: &mut Vec<String>) -> anyhow::Result<Command> {
    let given = util::take_value(args, "--loligo")?;
    packages::ensure(&[packages::CLIENTS, packages::OPENSTACK, packages::LAB].concat())?;

    let program = given.map_or_else(build::loligo, |path| Ok(path.into()))?;
    let mut script = integration::python();
    if !args.iter().any(|arg| arg == "--short") {
        let library = client_lib::build(build::Profile::Dev.unless_chosen()?)?;
        script.env("CLIENT_LIB", &library);
        script.env("GUEST_KERNEL", packages::guest_kernel()?);
        script.env("GUEST_DISK", guest::build("lab")?);

        if is_selected(args, "debian13") {
            packages::ensure(&["tpm2-tools"])?;
        }

        let has_room = is_family_selected(args, "package_") || is_family_selected(args, "machine_");
        if has_room {
            packages::ensure(&["curl", "libnfs-utils", "python3-cephfs"])?;
        }

        if has_room || is_selected(args, "debian13") {
            let package = pack_into(LAB_PACKAGES, &program, Some(&library), None)?;
            script.env("REPOSITORY", repository::build(&package, None)?);
        }

        if is_family_selected(args, "package_upgrade") {
            let release = releases::find("last")?.context("there is no release")?;
            let released = build::released(&release.commit, build::Profile::Dev)?;
            repository::build(&pack_into(LAB_PACKAGES, &released, None, None)?, None)?;
            script.env("LAST_RELEASED", released);
        }

        if is_selected(args, "soak") {
            packages::ensure(&["python3-cephfs", "libnfs13"])?;
        }

        if is_selected(args, "soak") || is_selected(args, "released_upgrade") {
            let release = releases::find("last")?.context("there is no release")?;
            script.env("LAST_RELEASED", build::released(&release.commit, build::Profile::Dev)?);
        }

        if is_selected(args, "page_disks") {
            packages::ensure(packages::BROWSER)?;
            script.env("BROWSER_PYTHON", packages::browser_python()?);
        }

        if is_selected(args, "released_cloud") {
            let release = releases::find("0.2")?.context("0.2 is no release")?;
            script.env("RELEASED", build::released(&release.commit, build::Profile::Dev)?);
        }
    }

    script.args(["tests/deploy/run.py", stripped(&program, "target/lab/loligo")?]).args(args);
    Ok(script)
}
