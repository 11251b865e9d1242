//! The lists of all services: each obeys `limit` and `marker`, and the filters in `lists.txt`.

use cloud_core::fuzz::Scene;
use cloud_core::service::SERVICES;
use http_core::{Answer, Method};
use serde_json::{Value, json};

/// Lists that stock does not page by a marker either. Most are fixed, or have an item for each host or zone.
/// Of our own, a host has at most 128 PCI devices, and a server keeps its last 100 actions.
const UNPAGED: &str = "/identity /identity/v3/auth/catalog /identity/v3/auth/system /identity/v3/role_assignments \
    /identity/v3/role_inferences /image /image/versions /volume /volume/v3/$project/os-availability-zone \
    /volume/v3/$project/extensions /volume/v3/$project/resource_filters /volume/v3/$project/os-services \
    /volume/v3/$project/os-hosts /volume/v3/default-types \
    /volume/v3/$project/scheduler-stats/get_pools /network /network/v2.0 /compute /compute/v2.1/extensions \
    /compute/v2.1/servers/$servers/os-security-groups /compute/v2.1/servers/$servers/os-volume_attachments \
    /compute/v2.1/servers/$servers/os-interface /compute/v2.1/os-aggregates /compute/v2.1/os-availability-zone \
    /compute/v2.1/os-availability-zone/detail /compute/v2.1/os-services /compute/v2.1/os-server-groups \
    /placement /placement/resource_providers /placement/resource_classes /image/v2/metadefs/resource_types \
    /load-balancer /compute/operator/disks /key-manager/v1/secrets /key-manager/v1/containers \
    /key-manager/v1/project-quotas /compute/pci-devices /compute/servers/$servers/history";

/// The items of a list, if the answer is one.
fn items(answer: &Answer) -> Option<Vec<Value>> {
    let body = answer.value();
    let body = body.get("tenant_usage").unwrap_or(&body);
    let is_list = |(key, value): &(&String, &Value)| !key.ends_with("links") && value.is_array();
    let (key, list) = body.as_object()?.iter().find(is_list)?;
    let items = list.as_array()?.iter();
    match key.as_str() {
        "tenant_usages" => Some(items.flat_map(|u| u["server_usages"].as_array().unwrap().clone()).collect()),
        _ => Some(items.map(|item| item.get("keypair").unwrap_or(item).clone()).collect()),
    }
}

fn next_link(answer: &Answer) -> Option<String> {
    let body = answer.value();
    let links = body.as_object()?.iter().filter(|(key, _)| key.ends_with("links")).map(|(_, links)| links);
    let href = links.filter_map(Value::as_array).flatten().find(|l| l["rel"] == "next").map(|l| &l["href"]);
    let glance = body["next"].as_str().map(|path| format!("/image{path}"));
    href.unwrap_or(&body["links"]["next"]).as_str().map(str::to_owned).or(glance)
}

fn marker(item: &Value) -> &str {
    let keys =
        ["id", "instance_id", "request_id", "alias", "network_id", "project_id", "name", "type", "namespace"];
    keys.iter().find_map(|key| item[key].as_str()).unwrap_or_else(|| panic!("no id in {item}"))
}

fn markers(answer: &Answer) -> Vec<String> {
    assert_eq!(answer.status, 200, "{}", answer.value());
    items(answer).unwrap_or_default().iter().map(|item| marker(item).to_owned()).collect()
}

/// Plays the lines of `lists.txt` that begin with a method, and gives the others.
fn scene() -> (Scene, Vec<&'static str>) {
    let mut scene = Scene::default();
    let mut checks = Vec::new();
    for line in include_str!("lists.txt").lines().filter(|l| !l.is_empty() && !l.starts_with('#')) {
        let (user, request) = line.split_once(' ').unwrap();
        if request.starts_with(['/', '@']) {
            checks.push(line);
            continue;
        }

        let (request, name) = request.split_once(" => ").unwrap_or((request, ""));
        let answer = scene.call(user, request);
        assert!(answer.status < 300, "{line}: {}", String::from_utf8_lossy(&answer.body));

        if !name.is_empty() {
            let body = answer.value();
            let id = body.get("id").or_else(|| body.as_object()?.values().next()?.get("id"));
            scene.names.insert(format!("${name}"), id.unwrap().as_str().unwrap().to_owned());
        }
    }

    (scene, checks)
}

#[test]
fn every_list_comes_in_pages_and_ends() {
    let (mut scene, _) = scene();
    let mut walked = 0;
    let mut wrong = Vec::new();
    for (service, route) in SERVICES.iter().flat_map(|s| s.routes.iter().map(move |r| (s, r))) {
        let path = format!("{}{}", service.prefix, route.path.trim_end_matches('/'));
        let path = path.replace("{project_id}", "$project").replace("{server_id}", "$servers");
        if route.method != Method::Get || path.contains('{') || UNPAGED.split(' ').any(|p| p == path) {
            continue;
        }

        let query = match path.split_once("usage") {
            Some((_, "")) => "start=2027-01-01&detailed=1&",
            Some(_) => "start=2027-01-01&",
            None => "",
        };

        let whole = scene.call("admin", &format!("GET {path}?{query}"));
        if whole.status != 200 || !items(&whole).is_some_and(|all| all.first().is_some_and(Value::is_object))
        {
            continue;
        }
        walked += 1;

        // Horizon takes the last item for the marker until a page is empty. Other clients follow the links.
        for follows_links in [false, true] {
            let mut all = markers(&whole);
            let mut seen = Vec::new();
            let mut next = Some(format!("{path}?{query}limit=1"));
            while let Some(target) = next.filter(|_| seen.len() <= all.len()) {
                let answer = scene.call("admin", &format!("GET {target}"));
                let page = markers(&answer);
                let by_marker = page.last().map(|last| format!("{path}?{query}limit=1&marker={last}"));
                next = if follows_links { next_link(&answer) } else { by_marker };
                wrong.extend((page.len() > 1).then(|| format!("{target} has {} items", page.len())));
                seen.extend(page);
            }

            if service.kind == "identity" {
                all.sort();
            }
            wrong.extend((seen != all).then(|| format!("{path}: the pages are {seen:?}, not {all:?}")));
        }
    }

    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(walked >= 45, "only {walked} lists were found");
}

#[test]
fn every_filter_is_obeyed_or_refused() {
    let (mut scene, checks) = scene();
    let mut wrong = Vec::new();
    for line in checks {
        let (request, expected) = line.split_once(" ->").unwrap_or_else(|| panic!("no arrow in {line}"));
        let (user, target) = request.split_once(' ').unwrap();
        let answer =
            scene.call(user, &format!("GET{}{target}", if target.starts_with('@') { "" } else { " " }));
        let all = items(&answer).unwrap_or_default();
        let mut names: Vec<&str> = all.iter().filter_map(|item| item["name"].as_str()).collect();
        if !target.contains("sort") {
            names.sort_unstable();
        }

        let actual = match expected.trim() {
            _ if answer.status != 200 => answer.status.to_string(),
            "some" if !all.is_empty() => "some".to_owned(),
            count if count.starts_with('#') || names.len() < all.len() => format!("#{}", all.len()),
            _ => names.join(" "),
        };

        wrong.extend(
            (actual != expected.trim())
                .then(|| format!("{line}\n    gave {actual}: {:.150}", answer.value().to_string())),
        );
    }

    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Clients work on the items of a page before they ask for the next one.
#[test]
fn a_marker_need_not_match_any_more() {
    let (mut scene, _) = scene();
    for (list, change) in [
        ("/compute/v2.1/servers?name=web", "DELETE /compute/v2.1/servers/ID"),
        ("/network/v2.0/ports?description=d", r#"PUT /network/v2.0/ports/ID {"port":{"description":""}}"#),
        ("/image/v2/images?tag=t", "DELETE /image/v2/images/ID/tags/t"),
        (
            "/volume/v3/$project/volumes?metadata={'m':'1'}",
            "DELETE /volume/v3/$project/volumes/ID/metadata/m",
        ),
    ] {
        let all = markers(&scene.call("member", &format!("GET {list}")));
        assert!(all.len() > 1, "{list}");
        // Not the first: a list that begins anew would pass then.
        let last = all.last().unwrap();
        assert!(scene.call("member", &change.replace("ID", last)).status < 300, "{change}");
        let rest = markers(&scene.call("member", &format!("GET {list}&limit=9&marker={last}")));
        assert!(rest.is_empty(), "{list}");
    }
}

#[test]
fn usage_ends_now_and_its_pages_add_up() {
    let (mut scene, _) = scene();
    let mut usage = |query: &str| {
        let path =
            "/compute/v2.1/os-simple-tenant-usage/$project?start=2027-01-01T01:00:00%2B01:00&end=2030-01-01";
        scene.call("member", &format!("GET {path}{query}")).value()["tenant_usage"].take()
    };

    let whole = usage("");
    let first = usage("&limit=1");
    assert_eq!(whole["start"], "2027-01-01T00:00:00.000000");
    assert!(whole["total_hours"].as_f64().unwrap() < 0.01, "{whole}");
    assert_eq!(first["total_hours"], first["server_usages"][0]["hours"]);
    assert_eq!(usage(&format!("&marker={}", marker(&whole["server_usages"][2]))), json!({}));
}

#[test]
fn a_server_shows_the_ingress_rules_of_its_groups() {
    let mut scene = Scene::default();
    let rule = r#"{"security_group_id":"$security-groups","direction":"ingress","protocol":"tcp","remote_group_id":"$security-groups"}"#;
    let made = format!(r#"POST /network/v2.0/security-group-rules {{"security_group_rule":{rule}}}"#);
    assert_eq!(scene.call("member", &made).status, 201);

    let body = scene.call("member", "GET /compute/v2.1/servers/$servers/os-security-groups").value();
    let [group] = &body["security_groups"].as_array().unwrap()[..] else { panic!("{body}") };
    assert_eq!(
        (group["id"].as_str(), &group["name"]),
        (Some(&*scene.names["$security-groups"]), &json!("k"))
    );

    let shown = |r: &Value| {
        json!([r["ip_protocol"], r["from_port"], r["to_port"], r["group"]["name"], r["ip_range"]])
    };
    let mut rules: Vec<Value> = group["rules"].as_array().unwrap().iter().map(shown).collect();
    rules.sort_by_key(|rule| rule[0].is_null());
    assert_eq!(
        rules,
        [json!(["tcp", 1, 65535, "k", {}]), json!([null, null, null, null, {"cidr": "0.0.0.0/0"}])]
    );
}
