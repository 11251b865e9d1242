//! Commands on the loads of images (`rbd perf image *`), and what OSDs are asked for them.

use super::job::{Done, Job, PoolNamespace};
use super::loads::{COUNTERS, Scope};
use super::spec::pool_spec;
use super::state::Purpose;
use super::texts::{Later, line, rados};
use crate::{Cluster, DeferredCommand, Manager, ManagerEffects};
use command::print::python;
use messages::loads::Metrics;
use messages::{MMgrConfigure, Message};
use types::Errno;

pub(super) fn run(
    mgr: &mut Manager,
    c: &Cluster<'_>,
    out: &mut ManagerEffects,
    a: &DeferredCommand,
) -> Later {
    let sort_by = a.request.str("sort_by").unwrap_or_else(|| COUNTERS[0].to_owned());
    let spec = pool_spec(&a.request.text("pool_spec"))?;
    let (pool, namespace) = spec.as_ref().map_or(("", ""), |(p, n)| (p, n.as_deref().unwrap_or_default()));
    if !(a.may_use)(pool, namespace) {
        let why = format!("not authorized on pool={pool}, namespace={namespace}");
        return Err((Errno::EACCES, why));
    }

    let scope: Scope = match spec {
        None => None,
        Some((pool, namespace)) => {
            let missing = || rados(Errno::ENOENT, &format!("Pool '{pool}' not found"));
            let id = c.osdmap.pool_by_name(&pool).ok_or_else(|| (Errno::ENOENT, missing()))?;
            Some((id, namespace))
        }
    };

    let sort_by = COUNTERS.iter().position(|name| *name == sort_by);
    let sort_by =
        sort_by.ok_or_else(|| (Errno::EINVAL, format!("'{}' is not in list", a.request.text("sort_by"))))?;
    if !mgr.rbd.loads.has_capacity(&scope) {
        return Err((Errno::EAGAIN, "too many questions about loads at a time".to_owned()));
    }

    if mgr.rbd.loads.add_query(&scope, c.now) {
        tell_osds(mgr, out);
    }

    let rates = a.request.prefix.ends_with("stats");
    Ok(Some(line(python(&mgr.rbd.loads.show(c, &scope, sort_by, rates)))))
}

/// Every OSD hears what is asked now.
fn tell_osds(mgr: &Manager, out: &mut ManagerEffects) {
    let load_queries = mgr.rbd.loads.queries();
    // (Stock's OSDs take an empty list in this place alone.)
    let metrics = if load_queries.is_empty() { Metrics::Osd(load_queries.clone()) } else { Metrics::Absent };
    let m = MMgrConfigure { load_queries, metrics, ..mgr.configure(true) };
    let osds = mgr.daemons.values().filter_map(|d| Some((d.osd?, d.features)));
    out.to_osds.extend(osds.map(|(osd, features)| (osd, Message::new(&m, features))));
}

pub(super) fn tick(mgr: &mut Manager, c: &Cluster<'_>, out: &mut ManagerEffects) {
    if mgr.rbd.loads.tick(c.now) {
        tell_osds(mgr, out);
    }
    for pool_namespace in mgr.rbd.loads.nameless() {
        mgr.rbd.begin(Job::Names(pool_namespace.clone()), Purpose::Names(pool_namespace), out);
    }
}

pub(super) fn named(
    mgr: &mut Manager,
    c: &Cluster<'_>,
    pool_namespace: PoolNamespace,
    result: Result<Done, Errno>,
) {
    let names = match result {
        Ok(Done::Names(names)) => names,
        _ => Default::default(),
    };
    mgr.rbd.loads.named(pool_namespace, names, c.now);
}
