//! A walk over every route with every kind of caller, against the verdicts of Zed's default policies.
//!
//! - `table`: `routes.txt` gives each route its policy, and `zed.txt` each policy its verdicts.
//! - `callers`: who asks, in a scene with shared resources (`setup.txt`).
//! - `differences`: where this cloud decides otherwise, and why.
//! - `holders`: a right ends with its holder.

mod callers;
mod differences;
mod holders;
mod table;

use callers::{CALLERS, Caller};
use cloud_core::State;
use cloud_core::fuzz::{Scene, of_admin, of_member};
use cloud_core::service::on_shared_port;
use cloud_state::Owned;
use cloud_state::table::{Row, Table};
use std::collections::BTreeSet;
use table::{Line, Record, Verdicts};

/// One request by one caller.
pub struct Step<'a> {
    line: &'a Line,
    request: &'a str,
    record: Record,
    caller: &'a Caller,
    status: u16,
}

/// All requests, each with its line of `routes.txt`. A line that no written request takes gets one without
/// arguments, which is enough to be allowed or refused.
fn requests<'l>(scene: &Scene, lines: &'l [Line]) -> Vec<(&'l Line, String)> {
    let written = table::content(include_str!("requests.txt"));
    let written = of_member().chain(of_admin()).chain(written).map(str::to_owned);
    let with_line = |request: String| match table::line_of(lines, &request) {
        Some(line) => (line, request),
        None => panic!("routes.txt has no line for {request}"),
    };
    let mut all: Vec<_> = written.map(with_line).collect();

    for line in lines {
        if all.iter().all(|(taken, _)| !std::ptr::eq(*taken, line)) {
            let (taken, request) = with_line(line.bare_request(scene));
            assert!(std::ptr::eq(taken, line), "no request takes {line:?}");
            all.push((line, request));
        }
    }
    all
}

#[test]
fn each_route_and_each_action_has_zeds_verdict() {
    let lines = table::lines();
    let verdicts = Verdicts::load();
    for service in on_shared_port() {
        for route in service.routes {
            let own: Vec<&Line> = lines.iter().filter(|line| line.is_of(service, route)).collect();
            assert!(!own.is_empty(), "routes.txt lacks {} {}", route.method.name(), route.path);

            // The keys of the bodies of a typed route of actions are the names of those.
            let newest = service.microversions.map_or(0, |versions| versions.max.1);
            let signatures = [1, newest].into_iter().flat_map(route.entry.signatures);
            let bodies = signatures.filter_map(|signature| signature.request);
            let is_by_action = own.iter().all(|line| line.text.is_some());
            for body in bodies.filter(|_| is_by_action) {
                let names = body.schema["properties"].as_object().unwrap().keys();
                for action in names.map(|name| format!("{name:?}")) {
                    let has_line =
                        own.iter().any(|line| line.text.is_some_and(|text| text.ends_with(&action)));
                    assert!(has_line, "routes.txt lacks the action {action} of {}", route.path);
                }
            }
        }
    }

    for line in &lines {
        assert!(verdicts.has(line), "zed.txt lacks {line:?}");
    }
}

/// The walk sees only the status of this list.
#[test]
fn only_administrators_see_how_other_projects_use_their_networks() {
    let mut scene = callers::scene();
    let network = scene.names["^networks"].clone();
    for (caller, is_shown) in [("cloud-admin", true), ("system-reader", false), ("member", false)] {
        let list = scene.call(caller, "GET /network/v2.0/network-ip-availabilities").value();
        assert_eq!(list.to_string().contains(&network), is_shown, "{caller}");
    }
}

/// Adds the projects whose records of this table were changed or deleted.
fn add_changed<R: Row + Owned>(before: &Table<R>, after: &Table<R>, projects: &mut BTreeSet<String>) {
    // A state shares the records that it has not changed with its copies.
    let is_changed = |old: &&R| after.get(&old.key()).is_none_or(|new| !std::ptr::eq(*old, new));
    projects.extend(before.iter().filter(is_changed).filter_map(|old| old.target().project));
}

fn changed_projects(before: &State, after: &State) -> BTreeSet<String> {
    let mut projects = BTreeSet::new();
    macro_rules! compare {
        ($($service:ident: $($table:ident)*;)*) => {
            $($(add_changed(&before.$service.$table, &after.$service.$table, &mut projects);)*)*
        };
    }

    compare! {
        image: images members;
        volume: volumes snapshots backups attachments transfers groups group_snapshots;
        network: networks subnets pools scopes ports groups rules routers floating trunks rbac qos;
        key_manager: secrets containers;
        balancer: balancers listeners pools members monitors policies rules;
        compute: servers groups;
    }
    projects
}

/// The status of a request, and whether it has changed a record of another project than the caller's.
fn ask(scene: &mut Scene, caller: &Caller, request: &str) -> (u16, bool) {
    let before = scene.state().clone();
    let status = scene.call(caller.user, &caller.worded(request)).status;

    let own = caller.project(scene);
    let changed = if status < 300 { changed_projects(&before, scene.state()) } else { BTreeSet::new() };
    (status, changed.iter().any(|project| !project.is_empty() && Some(project) != own))
}

/// False if the status does not show Zed's verdict. `works` says that the request succeeds for somebody, so
/// that a 404 or a 400 is due to who asks.
fn agrees(is_allowed: bool, step: &Step<'_>, works: bool) -> bool {
    match (step.status, is_allowed) {
        (401 | 403, _) => !is_allowed,
        (404, true) => !works,
        // Neutron also answers so where a policy hides a resource.
        (404, false) => works || step.record != Record::None || step.line.service == "network",
        // A resource that the body names and the caller does not see.
        (400, false) => works,
        _ => is_allowed,
    }
}

#[test]
#[ignore = "slow: CI runs it"]
fn each_caller_gets_zeds_verdict_on_each_route() {
    let furnished = callers::scene();
    let lines = table::lines();
    let verdicts = Verdicts::load();

    let mut faults = Vec::new();
    let mut explained = BTreeSet::new();
    let mut count = 0;
    for (line, request) in requests(&furnished, &lines) {
        let record = line.record.unwrap_or_else(|| Record::of(&furnished, &request));
        let results = CALLERS.each_ref().map(|caller| ask(&mut caller.scene(&furnished), caller, &request));
        let works = results.iter().any(|(status, _)| *status < 400);

        for (caller, (status, has_reached_across)) in CALLERS.iter().zip(results) {
            let step = Step { line, request: &request, record, caller, status };
            let is_allowed = verdicts.allows(line, record, caller);
            let (listed, what) = match agrees(is_allowed, &step, works) {
                true if has_reached_across && !caller.rules_the_cloud() => {
                    (differences::ACROSS_PROJECTS, "changes another project's record")
                }
                true => (&[][..], ""),
                false if is_allowed => (differences::STRICTER, "is allowed in Zed"),
                false => (differences::LAXER, "is refused in Zed"),
            };

            count += 1;
            match listed.iter().find(|difference| (difference.applies)(&step)) {
                Some(difference) => drop(explained.insert(difference.reason)),
                None if what.is_empty() => {}
                None => faults.push(format!("{} gets {status}, but {what}: {request:.150}", caller.name)),
            }
        }
    }

    println!("{count} steps");
    assert!(faults.is_empty(), "{} of {count}:\n{}", faults.len(), faults.join("\n"));
    for difference in [differences::STRICTER, differences::LAXER, differences::ACROSS_PROJECTS].concat() {
        assert!(explained.contains(difference.reason), "nothing shows this any more: {}", difference.reason);
    }
}
