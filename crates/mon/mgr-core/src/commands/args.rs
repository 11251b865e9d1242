//! Lists of OSDs, as requests name them and as answers show them.

use crate::Cluster;
use command::CommandRequest;
use std::collections::BTreeSet;
use types::{Errno, OsdId};

/// `osd.3` or `3`.
pub(crate) fn osd_number(text: &str) -> Option<OsdId> {
    text.strip_prefix("osd.").unwrap_or(text).parse().ok().map(OsdId)
}

/// OSDs of a list, where `all` and its like stand for each one.
pub(crate) fn osds_arg(
    cluster: &Cluster<'_>,
    a: &CommandRequest,
    name: &str,
) -> Result<BTreeSet<OsdId>, (Errno, String)> {
    let mut out = BTreeSet::new();
    for w in a.list(name) {
        if matches!(w.as_str(), "any" | "all" | "*") {
            out.extend(cluster.osdmap.osds());
            continue;
        }
        out.insert(osd_number(&w).ok_or_else(|| {
            (Errno::EINVAL, format!("Expected option value to be integer, got '{w}'invalid osd id '{w}'"))
        })?);
    }

    if out.is_empty() {
        return Err((Errno::EINVAL, "must specify one or more OSDs".into()));
    }

    Ok(out)
}

/// Numbers with commas, as stock prints a set.
pub(crate) fn joined(osds: impl IntoIterator<Item = OsdId>) -> String {
    osds.into_iter().map(|o| o.to_string()).collect::<Vec<_>>().join(",")
}
