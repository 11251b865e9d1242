//! The table of commands: stock's declarations and then ours (`signatures.tsv`), each with its handler.
//!
//! A row of the file has a command's prefix, module, rights, flags, the end of its JSON (0, 1 or 2 newlines
//! more), and its words and parameters. A command without a handler is described to nobody, and answered as
//! unknown.

use crate::run::Run;
use crate::{auth, config, health, mds, mgr, mon, osd};
use command::JsonEnd;
use std::collections::BTreeMap;
use std::sync::OnceLock;

/// Handled by the manager (`MonCommand::FLAG_MGR`).
pub(crate) const FLAG_MGR: u32 = 8;
/// Of the daemon itself, by `tell` (`MonCommand::FLAG_TELL`).
pub(crate) const FLAG_TELL: u32 = 33;
/// Deprecated (`MonCommand::FLAG_DEPRECATED`).
pub(crate) const FLAG_DEPRECATED: u32 = 4;

/// One command.
pub(crate) struct Row {
    pub prefix: &'static str,
    pub module: &'static str,
    pub perm: &'static str,
    pub flags: u32,
    pub json_end: JsonEnd,
    /// Words and parameters, as [`command::signature`] reads them.
    pub sig: &'static str,
    pub run: Run,
}

impl Row {
    /// True when the command may change the cluster's state.
    pub fn changes(&self) -> bool {
        self.perm.contains('w') && self.flags & FLAG_TELL != FLAG_TELL
    }

    /// True when any member answers it, from committed state.
    pub fn is_from_committed(&self) -> bool {
        matches!(self.run, Run::Read(_)) && !self.changes()
    }
}

fn handlers() -> BTreeMap<&'static str, Run> {
    let of_monitors = [
        auth::commands::COMMANDS,
        auth::rotation::COMMANDS,
        config::commands::COMMANDS,
        health::commands::COMMANDS,
        health::status::COMMANDS,
        mds::commands::fs::COMMANDS,
        mds::commands::mds::COMMANDS,
        mgr::commands::COMMANDS,
        mon::commands::COMMANDS,
        mon::level::COMMANDS,
        mon::scrub::COMMANDS,
        mon::tell::COMMANDS,
        osd::commands::map::COMMANDS,
        osd::commands::blocklist::COMMANDS,
        osd::commands::lifecycle::COMMANDS,
        osd::commands::tree::COMMANDS,
        osd::commands::crush::COMMANDS,
        osd::commands::crush_edit::COMMANDS,
        osd::commands::pool::COMMANDS,
        osd::commands::upmap::COMMANDS,
        osd::commands::force_create::COMMANDS,
        osd::commands::ec::COMMANDS,
        osd::commands::tier::COMMANDS,
    ];

    let mut all: BTreeMap<&str, Run> = of_monitors.into_iter().flatten().copied().collect();
    let of_manager = mgr_core::commands().filter_map(|p| Some((p, Run::Manager(mgr_core::command(p)?))));
    all.extend(of_manager);
    all.insert("report", Run::Whole);
    all
}

/// The rows, in stock's order.
pub(crate) fn rows() -> &'static [Row] {
    static ROWS: OnceLock<Vec<Row>> = OnceLock::new();
    ROWS.get_or_init(|| {
        let handlers = handlers();
        let row = |l: &'static str| {
            let mut f = l.split('\t');
            let prefix = f.next()?;
            let module = f.next()?;
            let perm = f.next()?;
            let flags = f.next()?.parse().ok()?;
            let json_end = match f.next()? {
                "1" => JsonEnd::Newline,
                "2" => JsonEnd::Newlines,
                _ => JsonEnd::Bare,
            };

            let sig = f.next()?;
            let run = *handlers.get(prefix)?;
            Some(Row { prefix, module, perm, flags, json_end, sig, run })
        };
        include_str!("../signatures.tsv").lines().filter_map(row).collect()
    })
}

/// The row of a command that has a handler.
pub(crate) fn row(prefix: &str) -> Option<&'static Row> {
    static INDEX: OnceLock<BTreeMap<&'static str, &'static Row>> = OnceLock::new();
    // The first row of a prefix counts, should it have several forms.
    let index = INDEX.get_or_init(|| rows().iter().rev().map(|s| (s.prefix, s)).collect());
    index.get(prefix).copied()
}

/// Every command that has a handler, in order.
pub fn prefixes() -> Vec<&'static str> {
    handlers().into_keys().collect()
}

/// Commands that may change the cluster's state.
pub fn changers() -> impl Iterator<Item = &'static str> {
    rows().iter().filter(|s| s.changes()).map(|s| s.prefix)
}

/// Declarations and helps of the commands by `tell` that the core answers.
pub fn of_this_monitor() -> Vec<(String, String)> {
    let tell_commands = rows().iter().filter(|s| s.flags & FLAG_TELL == FLAG_TELL);
    tell_commands.map(|s| (s.sig.to_owned(), s.prefix.to_owned())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_handlers_of_commands_that_may_change_something_can() {
        for s in rows() {
            let reads = matches!(
                s.run,
                Run::Read(_)
                    | Run::Report(_)
                    | Run::Whole
                    | Run::Manager(mgr_core::Run::Read(_) | mgr_core::Run::Later(_))
            );

            // (One of the few that only refuse needs no pending state. `rbd task cancel` is for readers, as
            // in stock.)
            assert!(reads || s.perm.contains('w'), "{}", s.prefix);
        }
    }

    #[test]
    fn every_handler_has_its_row() {
        let lost: Vec<&str> = prefixes().into_iter().filter(|p| row(p).is_none()).collect();
        assert!(lost.is_empty(), "{lost:?}");
    }

    #[test]
    fn declarations_are_those_of_admin_sockets() {
        let all = of_this_monitor();
        assert!(all.iter().any(|(s, _)| s == "quorum exit"));
        let sync = all.iter().find(|(s, _)| s.starts_with("sync_force ")).unwrap();
        assert!(sync.0.contains("strings=--yes-i-really-mean-it"), "{}", sync.0);
    }
}
