//! The routes of each release are still served. `tests/releases/record.py` writes the lists.

use cloud_core::service;
use http_core::{Found, find};
use std::fs;

/// These only ever answered 501. They still do, as parts of absent families.
const ABSENT: &[&str] = &[
    "GET /identity/v3/OS-OAUTH1/consumers",
    "GET /identity/v3/OS-FEDERATION/identity_providers",
    "GET /identity/v3/OS-EP-FILTER/endpoint_groups",
    "GET /identity/v3/policies",
    "GET /identity/v3/domains/{domain_id}/config",
    "GET /image/v2/tasks",
];

/// A path's segments, with `None` for each parameter: its name is no part of the API.
fn shape(pattern: &str) -> Vec<Option<&str>> {
    pattern.split('/').map(|segment| Some(segment).filter(|s| !s.starts_with('{'))).collect()
}

/// True if the router leads this line to a route of the same shape, and not to a wider one before it.
fn is_served(line: &str) -> bool {
    let (method, path) = line.split_once(' ').unwrap();
    service::on_shared_port().any(|service| {
        let Some(path) = path.strip_prefix(service.prefix) else { return false };
        let method = service.routes.iter().map(|route| route.method).find(|m| m.name() == method);
        let found = method.map(|method| find(service.routes, method, path));
        matches!(found, Some(Found::Route(route, _)) if shape(route.path) == shape(path))
    })
}

#[test]
fn the_next_release_records_only_routes_that_are_served() {
    let routes = service::routes();
    let unserved: Vec<&String> = routes.iter().filter(|line| !is_served(line)).collect();

    assert!(routes.iter().any(|line| line.contains(" /import/")));
    assert!(unserved.is_empty(), "{unserved:#?}");
}

#[test]
fn no_route_of_a_release_is_lost() {
    let folders = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/releases")).unwrap();
    let lists = folders.map(|folder| folder.unwrap().path().join("routes.txt")).filter(|list| list.exists());
    let released: String = lists.map(|list| fs::read_to_string(list).unwrap()).collect();
    assert!(!released.is_empty(), "no release has a list of routes");

    let lost: Vec<&str> =
        released.lines().filter(|line| !is_served(line) && !ABSENT.contains(line)).collect();
    crate::routes::expect("admin", ABSENT, |status| status == 501);
    assert!(lost.is_empty(), "a release has these routes, and this cloud does not: {lost:#?}");
}
