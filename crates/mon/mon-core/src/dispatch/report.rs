//! `report`: everything that the monitor knows of the cluster in one document, without keys.

use crate::core::MonCore;
use command::print::pretty;
use command::{Answer, CommandRequest, text_outs};
use serde_json::{Map, Value, json};

impl MonCore {
    pub(super) fn report(&mut self, a: &CommandRequest) -> Answer {
        let mut part = |prefix: &str| -> Value {
            let detail = if prefix == "health" { "detail" } else { "" };
            let text = json!({"prefix": prefix, "format": "json", "detail": detail}).to_string();
            let data = CommandRequest::parse(&[text]).map(|request| self.execute(request));
            let data = data.ok().and_then(Result::ok).map(|o| o.data).unwrap_or_default();
            serde_json::from_slice(&data).unwrap_or(Value::Null)
        };

        let quorum = part("quorum_status");
        let health = part("health");
        let osdmap = part("osd dump");

        let monmap = part("mon dump");
        let mgr = part("mgr dump");
        let fs = part("fs dump");
        let pgs = part("pg dump");
        let osds = part("osd metadata");
        let crush = part("osd crush dump");
        let mons = part("mon metadata");

        let v = &self.view;
        let known = &self.volatile.manager.pgmap;
        let (unknown, active) = known.unknown_and_active();
        let all: [(&str, Value); 25] = [
            ("cluster_fingerprint", v.fsid().to_string().into()),
            ("version", v.banner().to_owned().into()),
            ("commit", "".into()),
            ("timestamp", v.now.to_string().into()),
            ("tag", a.list("tags").join(" ").into()),
            ("health", health),
            ("monmap_first_committed", 1.into()),
            ("monmap_last_committed", v.monmap().epoch.0.into()),
            ("monmap", monmap),
            ("quorum", quorum["quorum"].clone()),
            ("mon_metadata", mons),
            ("osdmap_first_committed", v.osd.history.first.into()),
            ("osdmap_last_committed", v.osd.map.epoch.0.into()),
            ("osdmap", osdmap),
            ("osd_metadata", osds),
            ("crushmap", crush),
            ("mgrmap", mgr),
            ("fsmap", fs),
            ("num_pg", known.num_pgs().into()),
            ("num_pg_active", active.into()),
            ("num_pg_unknown", unknown.into()),
            ("num_osd", known.num_osds()[0].into()),
            ("pool_stats", pgs["pg_map"]["pool_stats"].clone()),
            ("osd_stats", pgs["pg_map"]["osd_stats"].clone()),
            ("paxos", json!({"first_committed": 1, "last_committed": v.version})),
        ];

        let all: Map<String, Value> = all.into_iter().map(|(k, v)| (k.to_owned(), v)).collect();
        let body = pretty(&Value::Object(all));
        let crc = crc(body.as_bytes());
        text_outs(body, format!("report {crc}"))
    }
}

/// crc32c as stock's `report` shows it (seed -1).
fn crc(data: &[u8]) -> u32 {
    let mut crc = u32::MAX;
    for b in data {
        crc ^= u32::from(*b);
        for _ in 0..8 {
            crc = if crc & 1 != 0 { (crc >> 1) ^ 0x82f6_3b78 } else { crc >> 1 };
        }
    }

    crc
}
