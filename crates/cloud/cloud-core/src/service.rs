//! [`SERVICES`]: the services of this cloud.

use crate::members;
use cloud_state::Service;
use http_core::{Answer, Fault, Form, Request};

/// All services of this cloud.
pub const SERVICES: &[&Service] = &[
    &cloud_identity::SERVICE,
    &cloud_image::SERVICE,
    &cloud_volume::SERVICE,
    &cloud_network::SERVICE,
    &cloud_secret::SERVICE,
    &cloud_balancer::SERVICE,
    &cloud_compute::SERVICE,
    &cloud_placement::SERVICE,
];

/// The services on the port that all share: those of the catalogue, and the importer's.
pub fn on_shared_port() -> impl Iterator<Item = &'static Service> {
    SERVICES.iter().copied().chain([&cloud_import::SERVICE])
}

/// Each route of the shared port, as `GET /image/v2/images`.
pub fn routes() -> Vec<String> {
    let mut lines = Vec::new();
    for service in on_shared_port() {
        for route in service.routes {
            lines.push(format!("{} {}{}", route.method.name(), service.prefix, route.path));
        }
    }

    lines
}

/// The service that a request is for, with the rest of its path, and the service's root as the client sees
/// it.
pub fn find(request: &Request) -> Option<(&'static Service, &str, String)> {
    if request.port_of == members::SERVICE.kind {
        return Some((&members::SERVICE, &request.path, String::new()));
    }

    for s in on_shared_port() {
        if let Some(rest) = request.path.strip_prefix(s.prefix)
            && (rest.is_empty() || rest.starts_with('/'))
        {
            return Some((s, rest, format!("{}{}", request.host, s.prefix)));
        }
    }

    let own = SERVICES.iter().find(|s| s.kind == request.port_of)?;
    Some((own, &request.path, request.host.clone()))
}

/// The refusal of a path that belongs to something that stock has, and this cloud does not.
pub fn absent(service: &Service, path: &str) -> Option<Fault> {
    let is_below = |pattern: &str| {
        let mut segments = path.split('/');
        pattern
            .split('/')
            .all(|wanted| segments.next().is_some_and(|s| s == wanted || wanted.starts_with('{')))
    };
    let (_, what) = service.absent.iter().find(|(pattern, _)| is_below(pattern))?;
    Some(Fault::absent(what).kind("HTTPNotImplemented"))
}

/// A fault in the form of the service that the request is for.
pub fn refusal(request: &Request, fault: &Fault) -> Answer {
    find(request).map_or(Form::Identity, |(service, ..)| service.form).answer(fault, request, &login(request))
}

/// Where a client logs in.
fn login(request: &Request) -> String {
    format!("{}{}/v3", request.host, cloud_identity::SERVICE.prefix)
}

/// Nova and Cinder name a request in an older header, too. A remembered answer keeps its first request's id.
pub fn with_request_id(service: &Service, request: &Request, answer: Answer) -> Answer {
    const HEADER: &str = "x-compute-request-id";
    let is_needed = service.form == Form::Keyed && answer.header(HEADER).is_none();
    if is_needed { answer.with(HEADER, request.id.clone()) } else { answer }
}
