//! What `config set` answers if its value will not do what the operator expects.
//!
//! It refuses nothing of this: stock's daemons and clients take their configuration from these monitors, too.

use super::{ConfigLocation, Who};
use crate::options::{self, Opt};
use crate::state::View;
use mgr_core::{DaemonConfig, Manager};
use std::collections::BTreeSet;

/// The level of the central configuration among a daemon's sources.
const CENTRAL: i32 = 1;
const NAMED_DAEMONS_MAX: usize = 3;

/// Why a stored value has no effect, or none on some daemons.
pub(super) fn caveat(v: &View, manager: &Manager, who: &Who, option: &Opt, value: &str) -> Option<String> {
    let name = option.name;
    let has_flag = |flag: &str| option.flags.split(',').any(|own| own == flag);
    let is_for_managers = who.section.split('.').next() == Some("mgr");

    if option.is_ignored() {
        Some(format!("loligo ignores {name}: only stock's daemons and clients read it"))
    } else if has_flag("cluster_create") {
        Some(format!("{name} has no effect any more: it is read when a cluster is created"))
    } else if has_flag("no_mon_update") {
        Some(format!("{name} has no effect here: set it in ceph.conf"))
    } else if is_for_managers && !v.mgr.external && !name.starts_with("mgr/") && option.kind != "debug" {
        Some(format!("{name} has no effect for mgr: the monitors do the manager's work, so set it for mon"))
    } else {
        overridden(v, manager, who, option, value)
    }
}

/// Only this monitor and the daemons that report to its manager are known.
fn overridden(v: &View, manager: &Manager, who: &Who, option: &Opt, value: &str) -> Option<String> {
    let name = option.name;
    let own_name = format!("mon.{}", v.cfg.name);
    let own = v.cfg.settings.layers.get(name).map(|layers| (own_name.as_str(), layers));

    let mut daemons = BTreeSet::new();
    let mut sources = BTreeSet::new();
    for (daemon, layers) in own.into_iter().chain(manager.reported_values(name)) {
        let Some((level, in_force)) = layers.last_key_value() else { continue };
        let is_same = options::check(option, in_force).is_ok_and(|stored| stored == value);
        let is_meant =
            who.is_for(daemon) && ConfigLocation::of(&v.osd.map.crush, daemon, "").fit(&who.mask).is_some();

        if *level > CENTRAL && !is_same && is_meant {
            daemons.insert(daemon);
            sources.insert(match DaemonConfig::source(*level) {
                "file" => "ceph.conf",
                "override" => "`tell` or `daemon`",
                _ => "the command line",
            });
        }
    }

    let named = Vec::from_iter(daemons.iter().copied().take(NAMED_DAEMONS_MAX)).join(", ");
    let more = match daemons.len().saturating_sub(NAMED_DAEMONS_MAX) {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    let sources = Vec::from_iter(sources).join(" or ");
    (!daemons.is_empty()).then(|| {
        format!("{name} is stored, but has no effect on {named}{more}: a value from {sources} overrides it")
    })
}
