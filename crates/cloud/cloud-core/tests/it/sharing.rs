//! A walk over all routes by a project that sees another's resources. Seeing gives no right to change.

use crate::routes::all;
use cloud_core::fuzz::Scene;
use serde_json::json;
use std::collections::BTreeSet;

/// What the member has, as far as single resources show it.
struct Watch {
    reads: Vec<String>,
    before: Vec<Vec<u8>>,
}

impl Watch {
    fn new(scene: &mut Scene, lines: &[String]) -> Watch {
        let is_of_one = |line: &&String| {
            let last = line.rsplit('/').next().unwrap();
            last.starts_with('$') && !last.starts_with("$project") || last == "acl"
        };
        let reads = lines.iter().filter(|line| line.starts_with("GET")).filter(is_of_one);
        let reads: Vec<String> =
            reads.filter(|line| scene.call("member", line).status == 200).cloned().collect();
        let before = reads.iter().map(|line| scene.call("member", line).body.to_vec()).collect();
        Watch { reads, before }
    }

    fn first_change(&self, scene: &mut Scene) -> Option<&String> {
        let mut reads = self.reads.iter().zip(&self.before);
        reads.find(|(line, before)| scene.call("member", line).body[..] != before[..]).map(|(line, _)| line)
    }
}

fn make(scene: &mut Scene, user: &str, line: &str) -> serde_json::Value {
    let answer = scene.call(user, line);
    assert!(answer.status < 300, "{line}: {}", answer.value());
    answer.value()
}

fn share(scene: &mut Scene, user: &str, object_type: &str, object: &str, target: &str) {
    let policy = json!({"object_type": object_type, "object_id": object, "action": "access_as_shared", "target_tenant": target});
    make(scene, user, &format!("POST /network/v2.0/rbac-policies {}", json!({"rbac_policy": policy})));
}

/// The requests that name one of these resources of the member: with all else the member's, too, and with all
/// else the stranger's.
fn attempts(scene: &Scene, lines: &[String], seen: &[&str]) -> BTreeSet<String> {
    let mut attempts = BTreeSet::new();
    for line in
        lines.iter().filter(|line| !line.starts_with("GET") && seen.iter().any(|name| line.contains(name)))
    {
        let own = scene.names.keys().filter_map(|name| name.strip_prefix('^'));
        let others = own.filter(|name| !seen.contains(&format!("${name}").as_str()));
        let swap = |line: String, name: &str| {
            let ends = ['/', '"', ' ', '?'].map(|end| (format!("${name}{end}"), format!("^{name}{end}")));
            ends.iter().fold(line, |line, (from, to)| line.replace(from, to))
        };

        attempts.insert(line.replace("/v3/$project", "/v3/^project"));
        attempts.insert(others.fold(format!("{line} "), swap).trim_end().to_owned());
    }

    attempts
}

/// The stranger's requests that have changed something of the member, each with what it has changed.
fn trespasses(mut scene: Scene, seen: &[&str]) -> Vec<String> {
    let lines = all();
    let watch = Watch::new(&mut scene, &lines);
    let attempts = attempts(&scene, &lines, seen);
    assert!(watch.reads.len() > 20 && attempts.len() > 10, "{} {}", watch.reads.len(), attempts.len());

    let trespass = |line: String| {
        let mut scene = scene.fork();
        let is_taken = scene.call("stranger", &line).status < 300;
        let changed = is_taken.then(|| watch.first_change(&mut scene))??;
        Some(format!("{line} changes {changed}"))
    };
    attempts.into_iter().filter_map(trespass).collect()
}

#[test]
fn what_is_shared_with_a_project_stays_as_its_owner_has_it() {
    let mut scene = Scene::default();
    for (object_type, object) in [
        ("network", "$networks"),
        ("security_group", "$security-groups"),
        ("address_scope", "$address-scopes"),
        ("subnetpool", "$subnetpools"),
    ] {
        share(&mut scene, "member", object_type, object, "^project");
    }

    make(&mut scene, "member", r#"POST /image/v2/images/$images/members {"member":"^project"}"#);
    for kind in ["secrets", "containers"] {
        make(
            &mut scene,
            "member",
            &format!(r#"PUT /key-manager/v1/{kind}/${kind}/acl {{"read":{{"users":["$stranger"]}}}}"#),
        );
    }

    let seen = [
        "$networks",
        "$subnets",
        "$security-groups",
        "$security-group-rules",
        "$address-scopes",
        "$subnetpools",
        "$images",
        "$secrets",
        "$containers",
    ];

    // As in Barbican, whoever may read a container may say that it uses it.
    let mut found = trespasses(scene, &seen);
    found.retain(|line| !line.starts_with("POST /key-manager/v1/containers/$containers/consumers "));
    assert_eq!(found, [""; 0]);
}

#[test]
fn the_owner_of_a_network_can_only_delete_another_projects_port() {
    let mut scene = Scene::default();
    share(&mut scene, "stranger", "network", "^networks", "$project");
    let made = make(&mut scene, "member", r#"POST /network/v2.0/ports {"port":{"network_id":"^networks"}}"#);

    // Each request for a free port is about this one.
    let seen = ["$ports", "$spare-port"];
    for name in seen {
        scene.names.insert(name.to_owned(), made["port"]["id"].as_str().unwrap().to_owned());
    }

    let deletion = "DELETE /network/v2.0/ports/$ports changes GET /network/v2.0/ports/$ports";
    assert_eq!(trespasses(scene, &seen), [deletion]);
}

#[test]
fn the_owner_of_a_security_group_does_not_delete_another_projects_rule_in_it() {
    let mut scene = Scene::default();
    scene.login("admin", "admin");

    let rule = r#"{"security_group_id":"$security-groups","direction":"ingress","protocol":"47","project_id":"^project"}"#;
    let request = format!(r#"POST /network/v2.0/security-group-rules {{"security_group_rule":{rule}}}"#);
    let made = make(&mut scene, "admin", &request);

    let id = made["security_group_rule"]["id"].as_str().unwrap();
    assert_eq!(scene.call("member", &format!("DELETE /network/v2.0/security-group-rules/{id}")).status, 403);
}
