//! The commands of stock's module `nfs`. The worker for volumes carries them out, by `nfs-core`.

use crate::{Cluster, DeferredCommand, Manager, ManagerEffects, Run, volumes};
use command::fail;
use types::Errno;

macro_rules! table {
    ($($prefix:literal),* $(,)?) => {
        &[$((concat!("nfs ", $prefix), Run::Later(submit))),*]
    };
}

#[rustfmt::skip]
pub(crate) const TABLE: &[(&str, Run)] = table![
    "cluster create", "cluster rm", "cluster delete", "cluster ls", "cluster info",
    "cluster config get", "cluster config set", "cluster config reset",
    "export create cephfs", "export create rgw", "export apply", "export rm", "export delete",
    "export ls", "export info", "export get",
];

fn submit(mgr: &mut Manager, c: &Cluster<'_>, out: &mut ManagerEffects, deferred: DeferredCommand) {
    let DeferredCommand { request, token, .. } = deferred;
    if !c.can_serve_nfs && request.prefix == "nfs cluster create" {
        let why = "NFS needs format level 4: the operator must finalize the upgrade first";
        return out.answers.push((token, fail(Errno::EPERM, why)));
    }
    volumes::enqueue(mgr, c, out, token, request, (String::new(), None));
}
