//! The metrics of volumes.

use cloud_state::metrics::{Gauge, Sample, Samples, Snapshot, count, sample};
use cloud_state::storage::Capacity;
use cloud_state::volume::{AttachmentStatus, AttachmentsBy, Tables, Volume};
use std::collections::BTreeMap;

const POOL: &[&str] = &["name", "volume_backend_name", "vendor_name"];
/// The statuses that the exporter counts, also at zero.
const STATUSES: &str = "creating available reserved attaching detaching in-use maintenance deleting \
    awaiting-transfer error error_deleting backing-up restoring-backup error_backing-up error_restoring \
    error_extending downloading uploading retyping extending";

/// Those named `openstack_cinder_*`.
pub const GAUGES: &[Gauge] = &[
    Gauge::total("cinder_up", "Always 1: the service answers", |_| count(1)),
    Gauge::total("cinder_volumes", "Volumes", |s| count(s.state.volume.volumes.len())),
    Gauge::total("cinder_snapshots", "Snapshots", |s| count(s.state.volume.snapshots.len())),
    Gauge {
        name: "cinder_volume_status_counter",
        help: "Volumes by status",
        labels: &["status"],
        samples: statuses,
    },
    Gauge {
        name: "cinder_volume_gb",
        help: "A volume's size in GiB",
        labels: &[
            "id",
            "name",
            "status",
            "availability_zone",
            "bootable",
            "tenant_id",
            "user_id",
            "volume_type",
            "server_id",
        ],
        samples: |s| Box::new(s.state.volume.volumes.iter().map(|volume| size(&s.state.volume, volume))),
    },
    Gauge {
        name: "cinder_pool_capacity_total_gb",
        help: "GiB that the pool could hold",
        labels: POOL,
        samples: |s| pool(s, |capacity| capacity.total_bytes),
    },
    Gauge {
        name: "cinder_pool_capacity_free_gb",
        help: "GiB that still go into it",
        labels: POOL,
        samples: |s| pool(s, |capacity| capacity.free_bytes),
    },
];

fn statuses(snapshot: &Snapshot) -> Samples<'_> {
    let mut counts: BTreeMap<&str, u32> = STATUSES.split(' ').map(|status| (status, 0)).collect();
    for volume in snapshot.state.volume.volumes.iter() {
        *counts.entry(volume.status.word()).or_default() += 1;
    }
    Box::new(counts.into_iter().map(|(status, n)| sample(&[status], n)))
}

fn size(all: &Tables, v: &Volume) -> Sample {
    let volume_type = all.types.get(&v.volume_type_id).map_or("", |volume_type| &volume_type.name);
    let mut attachments = all.attachments.by(AttachmentsBy::Volume(&v.id));
    let attached =
        attachments.find(|a| matches!(a.status, AttachmentStatus::Attached | AttachmentStatus::Detaching));
    let server = attached.and_then(|a| a.server.as_deref()).unwrap_or_default();

    let name = v.name.as_deref().unwrap_or_default();
    let bootable = v.bootable.to_string();
    sample(
        &[
            &v.id,
            name,
            v.status.word(),
            all.zone(&v.placement),
            &bootable,
            &v.project,
            &v.user,
            volume_type,
            server,
        ],
        v.size as f64,
    )
}

fn pool(snapshot: &Snapshot, bytes: fn(Capacity) -> u64) -> Samples<'_> {
    Box::new(snapshot.state.storage().backends.values().filter_map(move |backend| {
        let gib = bytes(snapshot.backends.get(&backend.name)?.capacity()?) as f64 / f64::from(1 << 30);
        Some(sample(&[&backend.host(), &backend.volume_backend_name, "Open Source"], gib))
    }))
}
