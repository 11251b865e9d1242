//! The metadata server of CephFS: flags and configuration of `ceph-mds`, and the shell round `mds-core`.
//!
//! Ring 4. It keeps nothing on its host but its key.

pub mod clock;
mod manager;
pub mod options;
mod run;
mod shell;

use anyhow::ensure;
use runtime::Program;

const PROGRAM: Program = Program {
    kind: "mds",
    usage: "usage: loligo mds -i NAME -c CONF [-f|-d]
  -i, --id NAME        name of the MDS; it does not begin with a digit
  -c, --conf FILE      ceph.conf
  -f                   stay in the foreground, -d also log to stderr
  -m ADDRESS           a monitor, in place of mon_host
  --mds-data DIR       folder with the keyring
  --keyring FILE       keyring with the key of mds.NAME
  --mds-join-fs NAME   the file system that it prefers
  any option of ceph.conf as --option-name VALUE",
};

/// Runs `loligo mds` with the arguments behind its name.
pub fn main(args: Vec<String>) -> anyhow::Result<()> {
    let (args, own) = options::split_flags(args)?;
    let Some(mut start) = PROGRAM.start(args)? else { return Ok(()) };
    let name = &start.config.identity().id;

    // `ceph tell mds.0` means a rank.
    let is_name = name.starts_with(|c: char| !c.is_ascii_digit());
    ensure!(is_name, "the name of an MDS must not be empty or begin with a digit: {name:?}");
    options::configure(&mut start.config, &own)?;
    runtime::daemon::abort_on_panic();
    start.run(run::serve)
}
