//! `service *`: daemons that registered with the manager. And modules of which there is only a word: `orch
//! status`, `iostat`.

use super::run::Run::{self, Read};
use crate::{Cluster, Manager, services};
use command::print::byte_u;
use command::{Answer, CommandRequest, as_json, fail, text};
use serde_json::{Map, Value, json};
use types::Errno;

pub(super) const TABLE: &[(&str, Run)] = &[
    ("service dump", Read(dump)),
    ("service status", Read(status)),
    ("orch status", Read(orch)),
    ("iostat", Read(iostat)),
];

fn dump(mgr: &Manager, _: &Cluster<'_>, a: &CommandRequest) -> Answer {
    as_json(a, &services::json(mgr.service_map()))
}

fn status(mgr: &Manager, _: &Cluster<'_>, a: &CommandRequest) -> Answer {
    let mut out: Map<String, Value> = Map::new();
    for ((service, id), h) in mgr.services.heard() {
        let s = out.entry(service.clone()).or_insert_with(|| json!({}));
        let since = h.status_stamp.to_string();
        let last = h.last_beacon.to_string();
        s[id] = json!({"status_stamp": since, "last_beacon": last, "status": h.status});
    }

    as_json(a, &Value::Object(out))
}

fn orch(_: &Manager, _: &Cluster<'_>, _: &CommandRequest) -> Answer {
    fail(Errno::ENOENT, "No orchestrator configured (try `ceph orch set backend`)")
}

fn iostat(mgr: &Manager, _: &Cluster<'_>, _: &CommandRequest) -> Answer {
    let r = mgr.pgmap.rates();
    let bytes = |n| format!("{}/s", byte_u(n));
    let cells = [
        bytes(r.rd_bytes),
        bytes(r.wr_bytes),
        bytes(r.rd_bytes.saturating_add(r.wr_bytes)),
        r.rd_ops.to_string(),
        r.wr_ops.to_string(),
        r.rd_ops.saturating_add(r.wr_ops).to_string(),
    ];
    text(format!("|{}\n", cells.iter().map(|c| format!(" {c:>10} |")).collect::<String>()))
}
