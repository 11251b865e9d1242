//! Monitors, managers, OSDs and MDS daemons: their locations, states and space.

use super::page::Page;
use crate::{Cluster, Manager, Texts};
use command::print::bare;
use types::osdmap::flag;
use types::pgstat::OsdStat;
use types::{AddrVec, OsdId};

const FLAGS: [(&str, u32); 9] = [
    ("noup", flag::NOUP),
    ("nodown", flag::NODOWN),
    ("noout", flag::NOOUT),
    ("noin", flag::NOIN),
    ("nobackfill", flag::NOBACKFILL),
    ("norebalance", flag::NOREBALANCE),
    ("norecover", flag::NORECOVER),
    ("noscrub", flag::NOSCRUB),
    ("nodeep_scrub", flag::NODEEP_SCRUB),
];

fn host(a: &AddrVec) -> String {
    a.legacy_or_front().sock.map(|s| s.ip().to_string()).unwrap_or_default()
}

/// One value of a daemon's metadata.
fn metadata_value<'a>(metadata: Option<&'a Texts>, key: &str) -> &'a str {
    metadata.and_then(|m| m.get(key)).map_or("", String::as_str)
}

/// Monitors, and the active manager, which is one of them.
pub fn mons(p: &mut Page, c: &Cluster<'_>) {
    for (rank, name) in c.monmap.ranks.iter().enumerate() {
        let daemon = format!("mon.{name}");
        let rank = rank.to_string();
        let metadata = c.mon_metadata.get(name);
        let addr = c.monmap.mons.get(name).map(|m| host(&m.public_addrs)).unwrap_or_default();
        let labels = [
            ("ceph_daemon", daemon.as_str()),
            ("hostname", metadata_value(metadata, "hostname")),
            ("public_addr", addr.as_str()),
            ("rank", rank.as_str()),
            ("ceph_version", metadata_value(metadata, "ceph_version")),
        ];

        p.untyped("mon_metadata", "MON Metadata", &labels, 1.0);
        let in_quorum = f64::from(u8::from(c.quorum.contains(name)));
        p.gauge("mon_quorum_status", "Monitors in quorum", &labels[..1], in_quorum);
    }

    let active = &c.mgrmap.active_name;
    if !active.is_empty() {
        let daemon = format!("mgr.{active}");
        let metadata = c.mon_metadata.get(active);
        let labels = [
            ("ceph_daemon", daemon.as_str()),
            ("hostname", metadata_value(metadata, "hostname")),
            ("ceph_version", metadata_value(metadata, "ceph_version")),
        ];
        p.gauge("mgr_metadata", "MGR metadata", &labels, 0.0);
        p.gauge("mgr_status", "MGR status (0=standby, 1=active)", &labels[..1], 1.0);
    }
}

/// OSDs, and the flags of their map.
pub fn osds(p: &mut Page, mgr: &Manager, c: &Cluster<'_>) {
    let m = c.osdmap;
    for (name, bit) in FLAGS {
        let on = f64::from(u8::from(m.has_flag(bit)));
        p.untyped(&format!("osd_flag_{name}"), &format!("OSD Flag {name}"), &[], on);
    }

    let pgs = mgr.pgmap.pgs_by_osd();
    for o in m.osds() {
        let daemon = format!("osd.{o}");
        let d = [("ceph_daemon", daemon.as_str())];
        p.untyped("osd_weight", "OSD status weight", &d, f64::from(m.weight_of(o)) / 65536.0);
        p.untyped("osd_up", "OSD status up", &d, f64::from(u8::from(m.is_up(o))));
        p.untyped("osd_in", "OSD status in", &d, f64::from(u8::from(m.is_in(o))));
        osd_metadata(p, c, o, &daemon);
        p.gauge("osd_numpg", "Placement groups", &d, pgs.get(&o).map_or(0, |n| n.0) as f64);

        if let Some(s) = mgr.pgmap.osds.get(&o) {
            osd_stat(p, s, &d);
        }
    }
}

fn osd_metadata(p: &mut Page, c: &Cluster<'_>, o: OsdId, daemon: &str) {
    let m = c.osdmap;
    let metadata = |k: &str| c.osd_meta(o, k);
    let addr = |all: &[AddrVec]| all.get(o.0 as usize).map(host).unwrap_or_default();
    let public = addr(&m.client_addrs);
    let cluster = addr(&m.cluster_addrs);
    let labels = [
        ("back_iface", metadata("back_iface")),
        ("ceph_daemon", daemon),
        ("cluster_addr", cluster.as_str()),
        ("device_class", m.crush.device_class(o.0).unwrap_or("")),
        ("front_iface", metadata("front_iface")),
        ("hostname", metadata("hostname")),
        ("objectstore", metadata("osd_objectstore")),
        ("public_addr", public.as_str()),
        ("ceph_version", metadata("ceph_version")),
    ];

    p.untyped("osd_metadata", "OSD Metadata", &labels, 1.0);
    let node = metadata("bluestore_bdev_dev_node");
    if !node.is_empty() && node != "unknown" {
        let labels = [
            ("ceph_daemon", daemon),
            ("device", node),
            ("db_device", metadata("bluefs_db_dev_node")),
            ("wal_device", metadata("bluefs_wal_dev_node")),
            ("instance", metadata("hostname")),
            ("devices", metadata("devices")),
            ("device_ids", metadata("device_ids")),
        ];
        p.untyped("disk_occupation", "Associate Ceph daemon with disk used", &labels, 1.0);
    }
}

fn osd_stat(p: &mut Page, s: &OsdStat, d: &[(&str, &str)]) {
    let ms = |ns: u64| (ns / 1_000_000) as f64;
    p.gauge("osd_commit_latency_ms", "OSD stat commit_latency_ms", d, ms(s.commit_latency_ns));
    p.gauge("osd_apply_latency_ms", "OSD stat apply_latency_ms", d, ms(s.apply_latency_ns));
    p.gauge("osd_stat_bytes", "OSD size", d, s.statfs.total as f64);
    p.gauge("osd_stat_bytes_used", "Used space", d, s.statfs.used_raw() as f64);
    p.gauge("osd_stat_bytes_avail", "Available space", d, s.statfs.available as f64);
}

/// File systems and their MDS daemons.
pub fn mdss(p: &mut Page, c: &Cluster<'_>) {
    for (id, f) in &c.fsmap.filesystems {
        let m = &f.mds_map;
        let id = id.to_string();
        let data: Vec<String> = m.data_pools.iter().map(ToString::to_string).collect();
        let data = data.join(",");
        let meta = m.metadata_pool.to_string();
        let labels = [
            ("data_pools", data.as_str()),
            ("fs_id", id.as_str()),
            ("metadata_pool", meta.as_str()),
            ("name", m.fs_name.as_str()),
        ];

        p.untyped("fs_metadata", "FS Metadata", &labels, 1.0);
        for i in m.mds_info.values() {
            let metadata = c.mds_metadata.get(&i.global_id.to_string());
            let daemon = format!("mds.{}", i.name);
            let rank = i.rank.to_string();
            let addr = bare(&i.addrs.legacy_or_front());
            let labels = [
                ("ceph_daemon", daemon.as_str()),
                ("fs_id", id.as_str()),
                ("hostname", metadata_value(metadata, "hostname")),
                ("public_addr", addr.as_str()),
                ("rank", rank.as_str()),
                ("ceph_version", metadata_value(metadata, "ceph_version")),
            ];
            p.untyped("mds_metadata", "MDS Metadata", &labels, 1.0);
        }
    }
}
