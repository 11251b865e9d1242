//! The routes without types may only become fewer.

use cloud_core::service::SERVICES;

/// Lower a count when routes get types. A service that is not here has none without.
const UNTYPED: &[(&str, usize)] = &[("identity", 28), ("image", 5), ("compute", 45), ("placement", 25)];

#[test]
fn each_service_has_its_count_of_untyped_routes() {
    let counts = SERVICES.iter().map(|service| {
        let document = cloud_route::openapi::document(service, "", service.microversions.map(|all| all.max));
        let paths = document["paths"].as_object().unwrap().values();
        let operations = paths.flat_map(|path| path.as_object().unwrap().values());
        (service.kind, operations.filter(|operation| operation["x-typed"] == false).count())
    });
    assert_eq!(counts.filter(|(_, count)| *count > 0).collect::<Vec<_>>(), UNTYPED);
}
