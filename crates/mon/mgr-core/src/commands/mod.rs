//! Commands of the manager: one table of all, one file for each subject.
//!
//! A handler says by its type what it may do ([`Run`]). Texts are stock's, byte for byte; modules of stock
//! that are written in Python have their own habits, which their files name.

mod args;
pub(crate) mod autoscale;
pub(crate) mod balancer;
mod config_show;
pub(crate) mod crash;
pub(crate) mod devices;
mod force;
pub(crate) mod fs_status;
mod osd_df;
mod osds;
mod pg_dump;
mod pg_json;
mod pgs;
pub(crate) mod progress;
mod removal;
mod reweight;
mod run;
mod scrub;
mod services;
mod snap_schedule;

pub use run::Run;

const TABLES: [&[(&str, Run)]; 19] = [
    autoscale::TABLE,
    balancer::TABLE,
    config_show::TABLE,
    crash::TABLE,
    devices::TABLE,
    force::TABLE,
    fs_status::TABLE,
    osd_df::TABLE,
    osds::TABLE,
    pgs::TABLE,
    progress::TABLE,
    removal::TABLE,
    reweight::TABLE,
    scrub::TABLE,
    services::TABLE,
    snap_schedule::TABLE,
    crate::nfs::TABLE,
    crate::rbd::TABLE,
    crate::volumes::TABLE,
];

fn all() -> impl Iterator<Item = &'static (&'static str, Run)> {
    TABLES.into_iter().flatten()
}

/// The handler of a command.
pub fn command(prefix: &str) -> Option<Run> {
    all().find(|(p, _)| *p == prefix).map(|(_, run)| *run)
}

/// All commands that have a handler.
pub fn commands() -> impl Iterator<Item = &'static str> {
    all().map(|(p, _)| *p)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn no_command_has_two_handlers() {
        let names: Vec<&str> = commands().collect();
        assert_eq!(names.iter().collect::<BTreeSet<_>>().len(), names.len());
        assert!(command("balancer status").is_some() && command("status").is_none());
    }
}
