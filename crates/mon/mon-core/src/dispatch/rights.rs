//! The rights of commands: who knows which, and who may give them. What is not in the table of commands is
//! refused.

use super::of_process::is_of_process;
use super::table::{FLAG_MGR, FLAG_TELL, Row, row};
use crate::authz::{mgr_capable, mon_capable};
use crate::event::{Peer, Role};
use cephx::caps::{MgrCap, R, W, X};
use command::CommandRequest;
use mgr_core::MayUse;
use std::collections::BTreeMap;
use std::rc::Rc;

/// A command's arguments as capabilities see them: `caps` becomes one argument for each service, as with
/// stock.
///
/// A range of the blocklist is `cidr`, not `addr`. Its text passes for an address with a nonce, so otherwise
/// `profile rbd` would let any hypervisor blocklist all clients with one command.
fn cap_args(a: &CommandRequest) -> BTreeMap<String, String> {
    let mut out = BTreeMap::new();
    // The keys that it changes are in its input, so no grant for some keys can cover it.
    if a.prefix == "config-key swap" {
        return out;
    }

    for k in a.map.keys().filter(|k| *k != "prefix") {
        let list = if k == "caps" { a.list(k) } else { Vec::new() };
        if !list.is_empty() && list.len().is_multiple_of(2) {
            out.extend(list.chunks(2).map(|p| (format!("caps_{}", p[0]), p[1].clone())));
        } else if k == "addr" && a.has("range") {
            out.insert("cidr".to_owned(), a.text(k));
        } else if k != "cidr" {
            out.insert(k.clone(), a.text(k));
        }
    }

    out
}

/// How a command came.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Channel {
    /// To the service (`mon_command`, `mgr_command`).
    Service,
    /// To this very daemon (`tell`).
    Tell,
}

/// Is a command known to whom it is sent? The manager's service knows the manager's commands only, and `tell`
/// those of the daemon itself: caps at the one are no caps at the other.
pub fn known(role: Role, channel: Channel, prefix: &str) -> bool {
    let of_process = (role, channel) == (Role::Mon, Channel::Tell) && is_of_process(prefix);
    of_process || row(prefix).is_some_and(|s| knows(role, channel, s))
}

/// The same for a row of the table.
pub(crate) fn knows(role: Role, channel: Channel, sig: &Row) -> bool {
    match (role, channel) {
        (Role::Local, _) => true,
        // What changes something in one daemon is told to it, never handed to another one.
        (Role::Mon, Channel::Service) => sig.flags & FLAG_TELL != FLAG_TELL || !sig.perm.contains('w'),
        (Role::Mgr, Channel::Service) => sig.flags & FLAG_MGR != 0,
        (Role::Mon, Channel::Tell) => sig.flags & FLAG_TELL == FLAG_TELL || is_of_process(sig.prefix),
        (Role::Mgr, Channel::Tell) => sig.prefix == "version",
    }
}

/// Rights as letters of capabilities.
fn op(row: &Row) -> u8 {
    row.perm.chars().fold(0, |op, c| {
        op | match c {
            'r' => R,
            'w' => W,
            'x' => X,
            _ => 0,
        }
    })
}

/// Which pools and namespaces a user of the manager may use by a command, which its module asks for itself.
/// All for whoever came by a monitor, as with stock: the check there was the only one.
pub(super) fn of_module(peer: Option<Peer>, row: &Row) -> MayUse {
    let (Some(peer), Some(module)) = (peer, py_module(row.prefix)) else { return Rc::new(|_, _| true) };
    let op = op(row);
    Rc::new(move |pool, namespace| {
        let args = [("pool", pool), ("namespace", namespace)].map(|(k, v)| (k.to_owned(), v.to_owned()));
        mgr_capable(&peer, "py", module, "", &args.into(), op)
    })
}

/// The check of every command, by the table of signatures; what is not in the table is refused.
pub fn command(peer: &Peer, channel: Channel, a: &CommandRequest) -> bool {
    if (peer.role, channel) == (Role::Mon, Channel::Tell) && is_of_process(&a.prefix) {
        return mon_capable(peer, "mon", &a.prefix, &cap_args(a), R | W | X);
    }

    let Some(sig) = row(&a.prefix).filter(|_| known(peer.role, channel, &a.prefix)) else { return false };
    let op = op(sig);
    let args = cap_args(a);
    match (peer.role, channel) {
        (Role::Local, _) => true,
        // `tell` is for who may do everything there (or holds the command by name).
        (Role::Mon, Channel::Tell) => mon_capable(peer, "mon", &a.prefix, &args, R | W | X),
        (Role::Mon, Channel::Service) => mon_capable(peer, sig.module, &a.prefix, &args, op),
        (Role::Mgr, Channel::Tell) => {
            peer.authenticated
                && (peer.allow_all || MgrCap::parse(&peer.caps).is_ok_and(|c| c.is_allow_all()))
        }
        (Role::Mgr, Channel::Service) => {
            let (service, module) = match py_module(&a.prefix) {
                Some(module) => ("py", module),
                None => (sig.module, ""),
            };
            mgr_capable(peer, service, module, &a.prefix, &args, op)
        }
    }
}

/// The module of stock's manager that answers a command; `None` for what the manager itself answers.
/// Capabilities name modules.
pub fn py_module(prefix: &str) -> Option<&'static str> {
    const MODULES: &[(&str, &str)] = &[
        ("alerts", "alerts"),
        ("balancer", "balancer"),
        ("crash", "crash"),
        ("device check-health", "devicehealth"),
        ("device get-health-metrics", "devicehealth"),
        ("device monitoring", "devicehealth"),
        ("device predict-life-expectancy", "devicehealth"),
        ("device query-daemon-health-metrics", "devicehealth"),
        ("device scrape-daemon-health-metrics", "devicehealth"),
        ("device scrape-health-metrics", "devicehealth"),
        ("device light", "orchestrator"),
        ("device ls-lights", "orchestrator"),
        ("fs clone", "volumes"),
        ("fs perf", "stats"),
        ("fs quiesce", "volumes"),
        ("fs snap-schedule", "snap_schedule"),
        ("fs snapshot mirror", "mirroring"),
        ("fs status", "status"),
        ("fs subvolume", "volumes"),
        ("fs subvolumegroup", "volumes"),
        ("fs volume", "volumes"),
        ("healthcheck history", "prometheus"),
        ("influx", "influx"),
        ("insights", "insights"),
        ("iostat", "iostat"),
        ("mgr self-test", "selftest"),
        ("nfs", "nfs"),
        ("orch", "orchestrator"),
        ("osd pool autoscale-status", "pg_autoscaler"),
        ("osd pool get noautoscale", "pg_autoscaler"),
        ("osd pool set noautoscale", "pg_autoscaler"),
        ("osd pool unset noautoscale", "pg_autoscaler"),
        ("osd status", "status"),
        ("progress", "progress"),
        ("prometheus", "prometheus"),
        ("rbd", "rbd_support"),
        ("restful", "restful"),
        ("telegraf", "telegraf"),
        ("telemetry", "telemetry"),
        ("test_orchestrator", "test_orchestrator"),
        ("zabbix", "zabbix"),
    ];

    MODULES
        .iter()
        .find(|(p, _)| prefix.strip_prefix(p).is_some_and(|rest| rest.is_empty() || rest.starts_with(' ')))
        .map(|(_, m)| *m)
}
