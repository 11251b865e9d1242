//! The monitor daemon (with the manager's role): flags and configuration of `ceph-mon`, the shell round
//! `mon-core`.
//!
//! Ring 4. `--mkfs` makes the store of a new cluster; otherwise the daemon runs until a signal, or until its
//! store fails.

mod admin;
mod convert;
mod counters;
mod metrics;
mod mkfs;
mod monmap;
pub mod rebuild;
mod rejoin;
mod release_file;
mod rocksdb;
mod run;
mod setup;
mod shell;

pub use mkfs::monmap_of;

use runtime::{Action, Program};

const PROGRAM: Program = Program {
    kind: "mon",
    usage: "usage: loligo mon -i ID -c CONF [--mkfs [--monmap FILE] --keyring FILE [--fsid UUID]] [-f|-d]
       loligo mon rebuild ...   makes lost stores again from the OSDs (see loligo mon rebuild --help)
       loligo mon convert FOLDER -i ID [--mon-data DIR]   makes the store from that of a stopped monitor of Ceph
       loligo mon convert --dry-run FOLDER   only checks that store (see docs/operate/moving-from-ceph.md)
       loligo mon import-keys FILE...   restores saved config-keys, such as passphrases of OSDs
  -i, --id ID        name of the monitor
  -c, --conf FILE    ceph.conf
  -f                 stay in the foreground, -d also log to stderr
  --mkfs             make the store of a new cluster in mon_data
  --monmap FILE      monitor map (by default from mon_initial_members and mon_host)
  --keyring FILE     keyring with mon. and the first principals
  --fsid UUID        id of the new cluster
  --extract-monmap FILE   write the map of the stopped monitor to FILE, and exit
  --inject-monmap FILE    give the stopped monitor the map in FILE, and exit. Monitors that
                          the map lacks are removed by force (see docs/operate/recovery.md)
  --mon-data DIR     folder of the monitor
  any option of ceph.conf as --option-name VALUE",
};

const ACTIONS: &[Action] = &[
    Action { flag: "mkfs", with: &["monmap", "osdmap"] },
    Action { flag: "extract_monmap", with: &[] },
    Action { flag: "inject_monmap", with: &["yes_i_really_mean_it"] },
];

/// Runs `loligo mon` with the arguments behind its name.
pub fn main(args: Vec<String>) -> anyhow::Result<()> {
    if let Some((first, rest)) = args.split_first()
        && first == "convert"
    {
        return run_convert(rest);
    }

    let Some(start) = PROGRAM.start_with(args, ACTIONS)? else { return Ok(()) };
    if start.args.has("mkfs") {
        runtime::daemon::become_user(&start.config)?;
        return mkfs::mkfs(&start.args, &start.config);
    }

    if let Some(path) = start.args.values.get("extract_monmap") {
        runtime::daemon::become_user(&start.config)?;
        return monmap::extract(&start.config, path);
    }
    if let Some(path) = start.args.values.get("inject_monmap") {
        runtime::daemon::become_user(&start.config)?;
        return monmap::inject(&start.config, path, start.args.has("yes_i_really_mean_it"));
    }

    runtime::daemon::abort_on_panic();
    start.run(run::serve).map_err(raft_group::store::restart_if_damaged)
}

fn run_convert(args: &[String]) -> anyhow::Result<()> {
    match args {
        [flag, from] | [from, flag] if flag == "--dry-run" => convert::dry_run(from.as_ref()),
        [from, flags @ ..] if !from.starts_with('-') => match PROGRAM.start_with(flags.to_vec(), &[])? {
            Some(start) => convert::convert(from.as_ref(), &start.config),
            None => Ok(()),
        },
        [flag] if flag == "--help" || flag == "-h" => Ok(runtime::say::line(PROGRAM.usage)?),
        _ => {
            anyhow::bail!("`mon convert` takes the folder of one of Ceph's monitors first\n{}", PROGRAM.usage)
        }
    }
}
