//! `cargo xtask pytest`: the tests of `tests/integration`. Arguments go to pytest, which isolates itself.

use crate::build::Profile;
use crate::{client_lib, packages, util};
use anyhow::ensure;
use std::process::Command;

const FOLDER: &str = "tests/integration";

/// Crates whose examples the tests run.
const WITH_EXAMPLES: [&str; 3] = ["libvirt", "rados", "rbd"];

/// The file of a job's name: `tests/integration/s3/test_iam.py` of `s3/iam`.
pub fn file_of(name: &str) -> String {
    match name.rsplit_once('/') {
        Some((folder, last)) => format!("{FOLDER}/{folder}/test_{last}.py"),
        None => format!("{FOLDER}/test_{name}.py"),
    }
}

pub fn has_test(name: &str) -> bool {
    util::root().join(file_of(name)).exists()
}

/// The names of all files of tests.
#[cfg(test)]
pub fn all_tests() -> Vec<String> {
    let top = util::root().join(FOLDER);
    let name_of = |path: &std::path::Path| {
        let last = path.file_stem()?.to_str()?.strip_prefix("test_")?;
        Some(path.strip_prefix(&top).ok()?.with_file_name(last).to_str()?.to_owned())
    };
    crate::workspace::files_below(&top, "py").iter().filter_map(|path| name_of(path)).collect()
}

/// Debian's Python, which finds the harness.
pub fn python() -> Command {
    let mut command = Command::new("/usr/bin/python3");
    command.arg("-B").env("PYTHONPATH", util::root().join("tests"));
    command
}

/// Makes the root of the hosts that the tests of `deploy` boot.
pub fn build_lab() -> anyhow::Result<()> {
    packages::ensure(packages::LAB)?;
    ensure!(python().args(["-m", "harness.lab"]).status()?.success(), "cannot build the lab's root");
    Ok(())
}

pub fn task(args: Vec<String>) -> anyhow::Result<()> {
    ensure!(
        !args.iter().any(|arg| arg == "--help" || arg == "-h"),
        "usage: cargo xtask pytest [PATH[::TEST]]... [-k NAME] [other arguments of pytest]"
    );
    // pytest would say so only after the build and the downloads.
    ensure!(
        rustix::process::geteuid().is_root(),
        "these tests mount file systems and make networks, so they need root. `cargo test --workspace` needs none"
    );

    packages::ensure(&packages::SHORT_TIER.concat())?;
    if std::env::var_os("LOLIGO_LONG").is_some() {
        packages::ensure(&["guestfish"])?;
    }

    let profile = Profile::Dev.unless_chosen()?;
    Profile::Dev.build(&WITH_EXAMPLES)?;

    let mut pytest = python();
    pytest.env("LOLIGO", profile.loligo()?);
    pytest.env("CLIENT_LIB", client_lib::build(profile)?);
    pytest.env("EXAMPLES", Profile::Dev.dir().join("examples"));
    pytest.env("GUEST_KERNEL", packages::guest_kernel()?);
    pytest.env("BROWSER_PYTHON", packages::browser_python()?);

    pytest.args([
        "-m",
        "pytest",
        "-c",
        "tests/pytest.ini",
        "--rootdir",
        ".",
        "-o",
        &format!("testpaths={FOLDER}"),
    ]);
    let status = pytest.args(["--verbose", "--durations=10"]).args(&args).status()?;
    ensure!(status.success(), "pytest failed: {status}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_leads_to_its_file_and_back() {
        assert!(all_tests().contains(&"erasure/pools".to_owned()));
        assert!(all_tests().iter().all(|name| has_test(name)));
        assert!(!has_test("erasure/damage"));
    }
}
