//! The monitor daemon (with the manager's role): flags and configuration of `ceph-mon`, the shell round
//! `mon-core`.
//!
//! Ring 4. `--mkfs` makes the store of a new cluster; otherwise the daemon runs until a signal, or until its
//! store fails.

mod admin;
mod counters;
mod metrics;
mod mkfs;
pub mod rebuild;
mod run;
mod shell;

pub use mkfs::monmap_of;

use runtime::{Program, VERSION};

const PROGRAM: Program = Program {
    kind: "mon",
    usage: "usage: loligo mon -i ID -c CONF [--mkfs [--monmap FILE] --keyring FILE [--fsid UUID]] [-f|-d]
       loligo mon rebuild ...   makes lost stores again from the OSDs (see loligo mon rebuild --help)
  -i, --id ID        name of the monitor
  -c, --conf FILE    ceph.conf
  -f                 stay in the foreground, -d also log to stderr
  --mkfs             make the store of a new cluster in mon_data
  --monmap FILE      monitor map (by default from mon_initial_members and mon_host)
  --keyring FILE     keyring with mon. and the first principals
  --fsid UUID        id of the new cluster
  --mon-data DIR     folder of the monitor
  any option of ceph.conf as --option-name VALUE",
};

/// Runs `loligo mon` with the arguments behind its name.
pub fn main(args: Vec<String>) -> anyhow::Result<()> {
    let Some(start) = PROGRAM.start(args)? else { return Ok(()) };
    if start.args.has("mkfs") {
        runtime::daemon::become_user(&start.config)?;
        return mkfs::mkfs(&start.args, &start.config);
    }
    start.run(run::serve)
}

/// The core's configuration from the process's.
fn core_config(config: &runtime::Config) -> mon_core::MonConfig {
    let layers = config.layers_above(runtime::config::Source::Mon);
    let settings = types::settings::Settings { own: config.show(), layers, ..Default::default() };
    mon_core::MonConfig {
        name: config.identity().id.clone(),
        settings,
        version: VERSION.to_owned(),
        auth: runtime::auth::auth_config(config),
    }
}
