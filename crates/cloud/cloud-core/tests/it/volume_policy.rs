//! The rules of the volume service's routes.

use cloud_state::service::May::{Everybody, Rule};
use cloud_state::service::Run;
use cloud_volume::routes::ROUTES;
use http_core::Method::Get;

/// A path with a project in it is for those who may act for that project.
#[test]
fn every_path_of_a_project_has_its_rule() {
    for r in ROUTES {
        let is_right = match r.entry.may {
            Rule(rule, _) if rule.name == "project" => r.path.starts_with("/v3/{project_id}/"),
            Rule(rule, _) if rule.name == "admin" => r.path.starts_with("/v3/default-types"),
            Rule(rule, _) => (rule.name, r.path) == ("get_version", "/v3"),
            Everybody => r.path == "/",
        };
        assert!(is_right, "{}", r.path);
        let changes = matches!(r.entry.run, Run::Change(_));
        assert!(changes || r.method == Get, "{}", r.path);
    }
}
