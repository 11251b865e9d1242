//! No call of stock gets 404 or 405 only because this cloud lacks it.

use crate::routes::expect;
use cloud_core::fuzz::Scene;
use cloud_core::service::{self, SERVICES};
use http_core::{Found, Method, find};

/// Each call as a line for a scene, with `k` for each parameter.
fn stocks_calls() -> impl Iterator<Item = String> {
    let lines = include_str!("../golden/stock_routes.txt").lines().filter(|line| !line.starts_with('#'));
    lines.filter_map(|line| line.split_once(' ')).flat_map(|(methods, path)| {
        methods.split(',').map(move |method| format!("{method} {}", path.replace("{}", "k")))
    })
}

fn has_route(call: &str) -> bool {
    let (method, path) = call.split_once(' ').unwrap();
    let request = http_core::Request::new(Method::parse(method).unwrap(), path);
    let (service, path, _) = service::find(&request).unwrap();
    matches!(find(service.routes, request.method, path), Found::Route(..))
}

#[test]
#[ignore = "slow: CI runs it"]
fn each_call_of_stock_has_a_route_or_is_declared_absent() {
    let lacking: Vec<_> = stocks_calls().filter(|call| !has_route(call)).collect();
    expect("admin", &lacking, |status| status == 501);
    expect("nobody", &lacking, |status| status == 401);
}

#[test]
#[ignore = "slow: CI runs it"]
fn an_absent_family_answers_all_methods_at_all_depths() {
    let families =
        SERVICES.iter().flat_map(|s| s.absent.iter().map(|(path, _)| format!("{}{path}", s.prefix)));
    let calls = families.flat_map(|path| {
        ["GET", "POST", "PUT", "PATCH", "DELETE"].map(|method| format!("{method} {path}/a/b/c/d"))
    });
    expect("member", calls, |status| status == 501);
}

#[test]
#[ignore = "slow: CI runs it"]
fn volume_paths_need_no_project() {
    let without = |line: &str| line.replace("/volume/v3/$project/", "/volume/v3/");
    for line in crate::routes::all().iter().filter(|line| line.contains("/volume/v3/$project/")) {
        let [with, without] = [line, &without(line)].map(|line| Scene::default().call("member", line).status);
        assert_eq!(with, without, "{line}");
    }

    expect("member", ["GET /volume/v3/consistencygroups"], |status| status == 501);
    expect("stranger", ["GET /volume/v3/volumes/$volumes"], |status| status == 404);
    let [filler, other] = ["-", "^project"]
        .map(|id| Scene::default().call("member", &format!("GET /volume/v3/{id}/volumes")).status);
    assert!(filler == other && other >= 400, "{filler}, {other}");
}
