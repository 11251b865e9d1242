//! The page of metrics for Prometheus. Compute and volume have their own lists; here are the small ones.

use crate::{compute, volume};
use cloud_state::metrics::{Gauge, Samples, count, sample};

pub use cloud_state::compute::MeasuredUsage;
pub use cloud_state::metrics::Snapshot;

/// The page's path.
pub const PATH: &str = "/compute/metrics";

const GAUGES: &[Gauge] = &[
    Gauge::total("identity_up", "Always 1: the service answers", |_| count(1)),
    Gauge::total("identity_domains", "Domains", |s| count(projects(s, true))),
    Gauge::total("identity_projects", "Projects", |s| count(projects(s, false))),
    Gauge::total("identity_users", "Users", |s| count(s.state.identity.users.len())),
    Gauge::total("identity_groups", "Groups", |s| count(s.state.identity.groups.len())),
    Gauge::total("identity_regions", "Regions", |s| count(s.state.identity.regions.len())),
    Gauge::total("glance_up", "Always 1: the service answers", |_| count(1)),
    Gauge::total("glance_images", "Images", |s| count(s.state.image.images.len())),
    Gauge {
        name: "glance_image_bytes",
        help: "An image's file",
        labels: &["id", "name", "tenant_id"],
        samples: images,
    },
    Gauge::total("neutron_up", "Always 1: the service answers", |_| count(1)),
    Gauge::total("neutron_networks", "Networks", |s| count(s.state.network.networks.len())),
    Gauge::total("neutron_subnets", "Subnets", |s| count(s.state.network.subnets.len())),
    Gauge::total("neutron_ports", "Ports", |s| count(s.state.network.ports.len())),
    Gauge::total("neutron_routers", "Routers", |s| count(s.state.network.routers.len())),
    Gauge::total("neutron_floating_ips", "Floating IPs", |s| count(s.state.network.floating.len())),
    Gauge::total("neutron_security_groups", "Security groups", |s| count(s.state.network.groups.len())),
];

fn projects(snapshot: &Snapshot, are_domains: bool) -> usize {
    snapshot.state.identity.projects.iter().filter(|project| project.is_domain() == are_domains).count()
}

fn images(snapshot: &Snapshot) -> Samples<'_> {
    Box::new(snapshot.state.image.images.iter().map(|image| {
        let bytes = image.content.as_ref().map_or(0, |content| content.size);
        sample(&[&image.id, image.name.as_deref().unwrap_or_default(), &image.owner], bytes as f64)
    }))
}

/// The page, in small pieces.
pub fn page(snapshot: &Snapshot) -> impl Iterator<Item = String> {
    [GAUGES, compute::GAUGES, volume::GAUGES].into_iter().flatten().flat_map(|gauge| gauge.lines(snapshot))
}
