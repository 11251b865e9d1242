//! The requests of Kubernetes' drivers, whose programs are run only by hand. `golden/kubernetes.txt` retells
//! them, with what the drivers read of each response.

use cloud_core::fuzz::Scene;
use serde_json::Value;

/// A line is `REQUEST -> STATUS`, and then any of `/pointer=JSON`, `/pointer#LENGTH` and `/pointer>name`.
fn play(driver: &str) {
    let mut scene = Scene::default();
    let mut count = 0;
    let script =
        include_str!("../golden/kubernetes.txt").split("\n## ").find(|part| part.starts_with(driver));
    for line in script.unwrap().lines().skip(1).filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (request, expected) = line.split_once(" -> ").unwrap();
        let answer = scene.call("member", request);
        let body = answer.value();
        let mut words = expected.split(' ');
        assert_eq!(answer.status.to_string(), words.next().unwrap(), "{line}\n{body}");

        for word in words {
            let (pointer, rest) = word.split_at(word.find(['=', '#', '>']).unwrap());
            let value = body.pointer(pointer).unwrap_or_else(|| panic!("{line}\nno {pointer} in {body}"));
            match rest.split_at(1) {
                ("=", text) => {
                    let json = scene
                        .names
                        .get(text)
                        .map_or_else(|| text.parse().unwrap(), |id| Value::from(id.clone()));
                    assert_eq!(*value, json, "{line}\n{pointer}");
                }
                ("#", length) => {
                    assert_eq!(value.as_array().unwrap().len().to_string(), length, "{line}\n{body}")
                }
                (_, name) => drop(scene.names.insert(format!("${name}"), value.as_str().unwrap().to_owned())),
            }
        }

        count += 1;
    }

    assert!(count > 20, "{count}");
}

#[test]
fn the_cloud_controller_manager_gets_what_it_asks_for() {
    play("cloud-provider-openstack");
}

#[test]
fn the_volume_driver_gets_what_it_asks_for() {
    play("cinder-csi");
}

#[test]
fn cluster_apis_provider_gets_what_it_asks_for() {
    play("cluster-api-provider-openstack");
}
