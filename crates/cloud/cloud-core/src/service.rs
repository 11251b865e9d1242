//! [`SERVICES`]: the services of this cloud.

use crate::{compute, identity, image, network, placement, volume};
use cloud_state::Service;
use http_core::Request;

/// All services of this cloud.
pub const SERVICES: &[&Service] = &[
    &identity::SERVICE,
    &image::SERVICE,
    &volume::SERVICE,
    &network::SERVICE,
    &compute::SERVICE,
    &placement::SERVICE,
];

/// The service that a request is for, with the rest of its path, and the service's root as the client sees
/// it.
pub fn find(request: &Request) -> Option<(&'static Service, &str, String)> {
    for s in SERVICES {
        if let Some(rest) = request.path.strip_prefix(s.prefix)
            && (rest.is_empty() || rest.starts_with('/'))
        {
            return Some((s, rest, format!("{}{}", request.host, s.prefix)));
        }
    }
    let own = SERVICES.iter().find(|s| s.kind == request.port_of)?;
    Some((own, &request.path, request.host.clone()))
}
