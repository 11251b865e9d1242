//! A walk over all routes of image, volume, network, compute and placement: as those who may not, and with
//! values that no client should send.

use cloud_core::fuzz::{Scene, fuzz_request, of_admin, of_member, request_samples};
use serde_json::{Value, json};

pub fn all() -> Vec<String> {
    of_member().chain(of_admin()).map(str::to_owned).chain(Scene::default().of_other_routes()).collect()
}

/// Asks each in a scene of its own, and names all whose status is wrong.
#[track_caller]
pub fn expect(user: &str, lines: impl IntoIterator<Item = impl AsRef<str>>, is_right: fn(u16) -> bool) {
    let mut wrong = Vec::new();
    let mut count = 0;
    for line in lines {
        let answer = Scene::default().call(user, line.as_ref());
        if !is_right(answer.status) {
            let body = String::from_utf8_lossy(&answer.body);
            wrong.push(format!("{user}: {}\n    {} {body:.150}", line.as_ref(), answer.status));
        }
        count += 1;
    }

    assert!(count > 0 && wrong.is_empty(), "{} of {count}:\n{}", wrong.len(), wrong.join("\n"));
}

fn is_refused(status: u16) -> bool {
    matches!(status, 400 | 403 | 404 | 501)
}

/// Without this, the refusals below could be those of requests that are wrong in themselves.
#[test]
fn the_requests_of_members_work() {
    expect("member", of_member(), |status| status < 400);
}

#[test]
fn the_requests_of_administrators_work() {
    expect("admin", of_admin(), |status| status < 400);
}

/// A new route that needs a body, or a new kind of resource, fails here until `src/fuzz/*.txt` has it.
#[test]
fn the_requests_for_all_other_routes_find_their_resources() {
    // (The scene has no such resources.)
    let lacks = [
        "/info/stores",
        "/info/stores/detail",
        "/messages/k",
        "/agents/k",
        "/operator/hosts/k/usage",
        "/operator/members/k",
        "/operator/restores/k",
        "/operator/restores/k/renew",
        "/operator/restores/k/swap",
        "$servers/snapshots/$snapshots",
        "$servers/snapshots/$snapshots/rollback",
        "$servers/cds",
        "$servers/cds/k",
        "/tls/cas",
        "/port_forwardings/k",
        "/os-console-auth-tokens/k",
        "/traits/k",
        "$project/os-hosts/k",
        "$project/capabilities/k",
        "/migrations/k",
        "/migrations/k/action",
        "$project/os-services/$os-services",
    ];
    let lines =
        Scene::default().of_other_routes().into_iter().filter(|l| !lacks.iter().any(|end| l.ends_with(end)));
    expect("admin", lines, |status| matches!(status, 200..400 | 409 | 501));
}

#[test]
fn nothing_works_without_a_token() {
    expect("nobody", all(), |status| status == 401);
}

#[test]
fn a_user_is_no_agent() {
    let lines = [
        "GET /compute/agents/node/state",
        "POST /compute/agents/node/sync {}",
        "POST /compute/agents/node/told {}",
        "GET /compute/agents/node/console-certificate?address=192.0.2.1",
        "POST /compute/agents/node/questions []",
        "POST /compute/agents/node/load {}",
        "POST /compute/agents/node/password {}",
        "POST /compute/agents/node/tpm {}",
        "POST /compute/agents/node/uefi {}",
        "POST /compute/agents/node/ceph-addresses []",
    ];

    for user in ["nobody", "member"] {
        expect(user, lines, |status| status == 401);
    }
}

#[test]
fn a_member_is_no_administrator() {
    expect("member", of_admin(), is_refused);

    // The scene lacks what these need to work.
    let lines = [
        "POST /compute/operator/servers/$servers/freeze",
        "POST /compute/operator/servers/$servers/thaw",
        "DELETE /compute/operator/members/k",
        "GET /compute/operator/hosts/node/usage",
        r#"POST /compute/tls/cas {"step":"prepare"}"#,
    ];
    expect("member", lines, |status| status == 403);
}

#[test]
fn a_reader_reads_and_changes_nothing() {
    expect("reader", ["GET /compute/v2.1/servers/$servers"], |status| status == 200);
    expect("reader", all().iter().filter(|l| !l.starts_with("GET")), |status| status == 403);
}

/// Each id in a path or a body becomes that of the other project's resource, one at a time.
#[test]
#[ignore = "slow: CI runs it"]
fn no_id_of_another_project_is_taken() {
    let names = Scene::default().names;
    let mut lines = Vec::new();

    // (Default limits are the same for all.)
    for line in all().iter().filter(|l| !l.ends_with("/defaults")) {
        for (at, _) in line.match_indices('$') {
            let name = line[at + 1..].split(['/', '"', '?', '&', ' ']).next().unwrap();
            if names.contains_key(&format!("^{name}")) {
                lines.push(format!("{}^{}", &line[..at], &line[at + 1..]));
            }
        }
    }

    assert!(lines.len() > 300, "{}", lines.len());
    for user in ["member", "reader"] {
        expect(user, &lines, is_refused);
    }
}

/// All ids at once. The stranger names his own project where the volume service wants one.
#[test]
fn a_stranger_is_refused_everything_of_a_project() {
    let names = Scene::default().names;
    let own: Vec<String> = names.keys().filter_map(|n| Some(format!("${}", n.strip_prefix('^')?))).collect();
    let lines = all().into_iter().map(|l| l.replace("/v3/$project", "/v3/^project"));
    // (The key of a transfer is the right to take its volume.)
    let lines = lines.filter(|l| !l.ends_with("/defaults") && !l.contains("$auth_key"));
    expect("stranger", lines.filter(|l| own.iter().any(|name| l.contains(name))), is_refused);
}

#[test]
fn no_list_shows_a_resource_of_another_project() {
    let mut scene = Scene::default();
    let foreign = scene.names.clone().into_iter().filter(|(name, _)| name.starts_with('^'));
    let foreign: Vec<_> = foreign.collect();
    for line in all().iter().filter(|l| l.starts_with("GET")) {
        for query in [
            "",
            "all_tenants=1&all_projects=1",
            "all_tenants=1&project_id=^project",
            "tenant_id=^project",
            "owner=^project&visibility=all&member_status=all",
            "visibility=shared",
            "device_id=^servers",
            "volume_id=^volumes",
        ] {
            let line = format!("{}?{query}", line.split('?').next().unwrap());
            let body = scene.call("member", &line).value().to_string();
            // (Links repeat the query.)
            let shown = foreign.iter().find(|(name, id)| body.contains(id) && !query.contains(name));
            assert_eq!(shown, None, "{line}");
        }
    }
}

/// The pointers to all parts of a value.
fn pointers(value: &Value, at: String, out: &mut Vec<String>) {
    match value {
        Value::Object(all) => all.iter().for_each(|(k, v)| pointers(v, format!("{at}/{k}"), out)),
        Value::Array(all) => all.iter().enumerate().for_each(|(n, v)| pointers(v, format!("{at}/{n}"), out)),
        _ => {}
    }
    out.push(at);
}

/// Each part of each body and query becomes each of these values. One in 53 of all that is tried;
/// `LOLIGO_LONG=1` tries all.
#[test]
#[ignore = "slow: CI runs it"]
fn no_value_in_a_request_causes_a_panic() {
    let hostile = json!([
        null, true, 0, -1, 33, 129, 65_536, i32::MAX, u32::MAX, i64::MAX, i64::MIN, u64::MAX, 1e308, "",
        "é", "aé".repeat(100), "€".repeat(12), "/\0", "18446744073709551615", [], [null], [[]], {},
        {"": {}}, "0.0.0.0/0", "0.0.0.0/32", "255.255.255.255/32", "255.255.255.254/31", "0.0.0.0",
        "255.255.255.255", "::", "::/0", "::/128", "ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff/128",
        "9999-12-31T23:59:59Z", "0000-00-00T00:00:00Z",
    ]);

    let mut lines = Vec::new();
    for sample in request_samples() {
        let sample = String::from_utf8(sample).unwrap();
        let words: Vec<&str> = sample.splitn(3, ' ').collect();
        let mut parts = Vec::new();
        let mut body = Value::Null;
        if let Some(text) = words.get(2) {
            body = serde_json::from_str(text).unwrap();
            pointers(&body, String::new(), &mut parts);
        }

        for value in hostile.as_array().unwrap() {
            for part in &parts {
                let mut body = body.clone();
                *body.pointer_mut(part).unwrap() = value.clone();
                lines.push(format!("{} {} {body}", words[0], words[1]));
            }

            let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            for pair in words[1].split(['?', '&']).skip(1) {
                lines.push(sample.replace(pair, &format!("{}={text}", pair.split('=').next().unwrap())));
            }

            if words[0] == "GET" && value.is_number() && !sample.contains('?') {
                lines.push(format!("{sample}?limit={text}&offset={text}"));
            }
        }
    }

    let step = testkit::stride(53);
    println!("{} requests", lines.len() / step);
    let panics = |line: &String| std::panic::catch_unwind(|| fuzz_request(line.as_bytes())).is_err();
    let found: Vec<String> = lines.into_iter().step_by(step).filter(panics).collect();
    assert!(found.is_empty(), "{}", found.join("\n"));
}
