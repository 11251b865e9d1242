//! `cargo xtask build`: builds and installs ahead what the jobs of a tier need.

use crate::build::{Profile, released};
use crate::clients::Script;
use crate::cluster::Kind;
use crate::{client_lib, clients, guest_packages, integration, manual, packages, releases, sim};
use anyhow::bail;

/// Packages with a program or an example that tests run.
const TOOLS: &[&str] =
    &["sim", "fs-sim", "s3-sim", "rbd-sim", "crowd", "fuzz", "rados", "rbd", "libvirt", "backup"];

/// Installs what CI needs, and what these scripts do. Most run in a network of their own, without apt.
fn install(scripts: &[Script]) -> anyhow::Result<()> {
    let offline = scripts.iter().filter(|script| !script.has_directive("downloads"));
    let mut wanted = packages::SHORT_TIER.concat();
    wanted.extend(offline.flat_map(|script| script.packages(Kind::Loligo)));
    wanted.sort_unstable();
    wanted.dedup();

    packages::ensure(&wanted)?;
    packages::guest_kernel()?;
    packages::browser_python()?;
    if scripts.iter().any(|script| script.has_directive("needs-secure-boot")) {
        packages::secure_boot()?;
    }
    Ok(())
}

pub fn task(args: Vec<String>) -> anyhow::Result<()> {
    match &args[..] {
        [] => {
            let profile = Profile::Dev.unless_chosen()?;
            let tools = if profile == Profile::Dev { TOOLS } else { &[] };
            profile.build(&[&["loligo", "capi"], tools].concat())?;
            client_lib::build(profile)?;
            println!("{}", profile.dir().join("loligo").display());
        }
        [flag, name, rest @ ..] if flag == "--released" && (rest.is_empty() || rest == ["--dist"]) => {
            let profile = if rest.is_empty() { Profile::Dev } else { Profile::Dist };
            let commits = match releases::find(name.trim_end_matches(".."))? {
                Some(_) => releases::select(name)?.into_iter().map(|release| release.commit).collect(),
                None => vec![name.clone()],
            };
            for commit in commits {
                println!("{}", released(&commit, profile)?.display());
            }
        }
        [flag] if flag == "--packages" => install(&[])?,
        [flag, tier] if flag == "--packages" && tier == "--long" => {
            install(&Script::all()?)?;
            manual::mdbook()?;
        }
        [flag] if flag == "--guest-packages" => println!("{}", guest_packages::apt_config()?.display()),
        [flag] if flag == "--lab" => integration::build_lab()?,
        [flag] if flag == "--sims" => sim::build_all()?,
        [flag] if flag == "--horizon" => packages::ensure(packages::HORIZON)?,
        [flag] if flag == "--python-tools" => println!("{}", packages::python_tools()?.display()),
        [flag, name] if flag == "--root" => println!("{}", clients::fetch(name)?.display()),
        _ => bail!(
            "usage: cargo xtask build [--released RELEASE|COMMIT [--dist] | --sims | --packages [--long] | \
             --guest-packages | --lab | --horizon | --python-tools | --root NAME]"
        ),
    }

    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A script in the queue builds nothing by itself.
    #[test]
    fn each_example_that_a_script_needs_is_built_ahead() {
        for script in Script::all().unwrap() {
            for example in script.values("needs-example") {
                assert!(TOOLS.contains(&example.split(' ').next().unwrap()), "{example} is not built");
            }
        }
    }
}
