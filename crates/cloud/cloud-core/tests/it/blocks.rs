//! Answers of images and volumes beside those of stock's Glance and Cinder: `golden/image.jsonl` and
//! `volume.jsonl` were recorded from them, the `.txt` files ask the same of ours.
//!
//! Compared are the status, and the names and types of everything in the body, for the same microversion. A
//! recorded call that the scenario never makes is a failure, too.

use crate::golden::{differences, filled};
use crate::images;
use crate::store::Store;
use crate::world::World;
use cloud_core::image::{Content, Flow};
use cloud_core::storage::{Capacity, Health};
use cloud_core::{Ceph, CloudEvent};
use http_core::Method;
use replica::Event;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Keys below which users choose the names.
const FREE: &[&str] = &["metadata", "extra_specs", "specs", "volume_image_metadata"];

/// Without what differs from cloud to cloud: users' keys, and limits of types.
fn plain(v: &Value) -> Value {
    match v {
        Value::Object(all) => {
            let is_of_type = |k: &str| {
                ["volumes_", "gigabytes_", "snapshots_"].iter().any(|p| k.starts_with(p))
                    && !k.ends_with("_links")
            };
            let one = |(k, v): (&String, &Value)| {
                let is_free = FREE.contains(&k.as_str()) && v.is_object();
                (k.clone(), if is_free { json!({}) } else { plain(v) })
            };
            Value::Object(all.iter().filter(|(k, _)| !is_of_type(k)).map(one).collect())
        }
        Value::Array(all) => all.iter().take(1).map(plain).collect(),
        other => other.clone(),
    }
}

/// The path as the recording calls it, with the action that a body names.
fn template(method: &str, target: &str, body: &Value) -> String {
    let path = target.split('?').next().unwrap_or_default();
    let part = |(n, p): (usize, &str)| match p.strip_prefix('$') {
        Some(name) if n == 2 && name.starts_with("project") => "{project_id}".to_owned(),
        Some(name) if name.starts_with("key") => "{key}".to_owned(),
        Some(_) => "{id}".to_owned(),
        None => p.to_owned(),
    };

    let path = path.split('/').enumerate().map(part).collect::<Vec<_>>().join("/");
    let action = body.as_object().and_then(|b| b.keys().next()).filter(|_| path.ends_with("/action"));
    match action {
        Some(action) => format!("{method} {path} {action}"),
        None => format!("{method} {path}"),
    }
}

type Recorded = BTreeMap<(String, u64), Vec<(Value, Value)>>;

fn recorded(text: &str) -> Recorded {
    let mut all = Recorded::new();
    for line in text.lines() {
        let v: Value = serde_json::from_str(line).unwrap();
        let key = (v["call"].as_str().unwrap().to_owned(), v["status"].as_u64().unwrap());
        all.entry(key).or_default().push((v["version"].clone(), v["body"].clone()));
    }

    all
}

/// The least that is wrong beside what was recorded, for the same version where there is one.
fn wrong(all: &Recorded, key: &(String, u64), version: &Value, ours: &Value) -> Vec<String> {
    let stock = all.get(key).map_or(&[][..], Vec::as_slice);
    let has_same = stock.iter().any(|(v, _)| v == version);
    let same = stock.iter().filter(|(v, _)| !has_same || v == version);
    let differ = same.map(|(_, stock)| {
        let mut out = Vec::new();
        differences(stock, ours, "", &mut out);
        out
    });
    differ.min_by_key(Vec::len).unwrap_or_default()
}

struct Scene {
    w: World,
    s: Store,
    ids: BTreeMap<String, String>,
}

impl Scene {
    fn new() -> Scene {
        let mut w = World::new(1);
        let mut ids = BTreeMap::new();
        let ceph = Ceph { fsid: "f".into(), monitors: vec![("m".into(), 1)] };
        w.event(0, Event::Own(CloudEvent::Backend("ceph".into(), Health::Up(Some(Capacity::default())))));
        w.event(0, Event::Own(CloudEvent::Ceph(ceph)));

        let admin = w.admin.clone();
        let projects = w.ok(&admin, Method::Get, "/v3/projects?name=admin", Value::Null);
        ids.insert("project".to_owned(), projects["projects"][0]["id"].as_str().unwrap().to_owned());
        ids.insert("project2".to_owned(), w.user("other", "member").1);
        ids.insert("other".to_owned(), w.token("other", "pw", Some("other")));
        ids.insert("admin".to_owned(), admin);
        ids.insert("nothing".to_owned(), "00000000-0000-4000-8000-000000000001".to_owned());

        for (name, key) in [("key", "k"), ("key3", "key3"), ("key_spec2", "spec2"), ("key_spec3", "spec3")] {
            ids.insert(name.to_owned(), key.to_owned());
        }

        Scene { w, s: Store::new(1), ids }
    }

    /// `! directive` changes the world.
    fn apply_directive(&mut self, line: &str) {
        let admin = self.ids["admin"].clone();
        match line.trim_start_matches("! ").split_once(' ').unwrap_or((&line[2..], "")) {
            ("ill", _) => self.s.failure_rate = 100,
            ("well", _) => {
                self.s.failure_rate = 0;
                self.w.now = self.w.now + Duration::from_secs(61);
                self.w.tick();
            }
            ("image", name) => {
                let id = images::image(&mut self.w, &admin, json!({"visibility": "public"}));
                self.s.images.insert(id.clone());
                self.ids.insert(name.to_owned(), id);
            }
            other => panic!("{other:?}"),
        }

        self.s.settle(&mut self.w);
    }
}

/// A line: who [v=VERSION] [type=KIND] [service] METHOD path status [body] [=> name for the new id]
fn compare(root: &str, word: &str, recording: &str, scenario: &str) {
    let all = recorded(recording);
    let mut unseen: BTreeSet<_> = all.keys().cloned().collect();
    let mut scene = Scene::new();
    let mut faults = Vec::new();
    for line in scenario.lines().filter(|l| !l.is_empty() && !l.starts_with('#')) {
        if line.starts_with('!') {
            scene.apply_directive(line);
            continue;
        }

        let (request_line, name) = line.rsplit_once(" => ").unwrap_or((line, ""));
        let (who, mut rest) = request_line.split_once(' ').unwrap();
        let mut version = Value::Null;
        let mut headers = Vec::new();
        if who != "nobody" {
            headers.push(("x-auth-token", scene.ids[who].clone()));
        }

        while let Some((option, behind)) =
            rest.split_once(' ').filter(|(o, _)| o.contains('=') || *o == "service")
        {
            match option.split_once('=') {
                Some(("v", v)) => {
                    headers.push(("openstack-api-version", format!("{word} {v}")));
                    version = v.into();
                }
                Some(("type", kind)) => headers.push(("content-type", kind.to_owned())),
                _ => headers.push(("x-service-token", scene.ids["admin"].clone())),
            }
            rest = behind;
        }

        let mut words = rest.splitn(4, ' ');
        let mut next = || words.next().unwrap_or_default();
        let method = next();
        let target = next();
        let status = next();
        let body = next();

        let status: u64 = status.parse().unwrap_or_else(|_| panic!("a status in {line}"));
        let body = if body.is_empty() { "null" } else { body };
        let body: Value =
            serde_json::from_str(&filled(body, &scene.ids)).unwrap_or_else(|e| panic!("{line}: {e}"));
        let headers: Vec<(&str, &str)> = headers.iter().map(|(k, v)| (*k, v.as_str())).collect();
        let w = &mut scene.w;
        w.now = w.now + Duration::from_millis(10);

        let path = format!("{root}{}", filled(target, &scene.ids));
        let request = w.request(Method::parse(method).unwrap(), &path, &headers, &body);
        let answer = w.send(0, request).unwrap();
        if let Some(Flow::Store { ticket, .. }) = w.flow.take() {
            let content =
                Content { size: 1, virtual_size: 1, checksum: "c".into(), sha512: "s".into(), refusal: None };
            let mut end = Flow::ended(&ticket, &Ok(content));
            end.random = w.request(Method::Get, "/", &[], &Value::Null).random;
            assert_eq!(w.send(0, end).unwrap().status, 204);
        }

        let ours = plain(&answer.value());
        let key = (template(method, target, &body), status);
        unseen.remove(&key);
        if u64::from(answer.status) != status {
            faults.push(format!(
                "{line}\n    answers {}: {}",
                answer.status,
                String::from_utf8_lossy(&answer.body)
            ));
            continue;
        }

        if !name.is_empty() {
            let whole = answer.value();
            let resource =
                whole.as_object().and_then(|o| o.values().find(|v| v["id"].is_string())).unwrap_or(&whole);
            scene.ids.insert(name.to_owned(), resource["id"].as_str().unwrap_or_default().to_owned());
            if let Some(secret) = resource["auth_key"].as_str() {
                scene.ids.insert(format!("{name}_key"), secret.to_owned());
            }
        }

        let wrong = wrong(&all, &key, &version, &ours);
        if method != "HEAD" && !wrong.is_empty() {
            faults.push(format!("{line}\n    {}\n    {ours}", wrong.join(", ")));
        }
        scene.s.settle(&mut scene.w);
    }

    faults.extend(unseen.into_iter().map(|(call, status)| format!("nobody asks for {call} {status}")));
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[test]
fn images_answer_as_stocks_do() {
    compare("/image", "image", include_str!("../golden/image.jsonl"), include_str!("../golden/image.txt"));
}

#[test]
fn volumes_answer_as_stocks_do() {
    compare(
        "/volume",
        "volume",
        include_str!("../golden/volume.jsonl"),
        include_str!("../golden/volume.txt"),
    );
}
