//! The whole program at work: one `loligo up` with every service, as any user can run it.

mod clients;
mod cluster;

use clients::{Bucket, Cloud};
use cluster::Cluster;
use rng::Rng;
use serde_json::json;
use std::fs;

/// More than one object of RBD, and no whole number of them.
const BYTES: usize = 5 << 20;

fn content(seed: u64) -> Vec<u8> {
    let mut rng = Rng::new(seed);
    (0..BYTES / 8).flat_map(|_| rng.next_u64().to_le_bytes()).collect()
}

fn export(cluster: &Cluster, image: &str) -> Vec<u8> {
    let file = image.replace('/', "-");
    cluster.run(&format!("rbd export --no-progress {image} {file}"));
    fs::read(cluster.home.join(file)).unwrap()
}

/// Uploads an image, and boots a server of it. Answers the ids of both.
fn boot_server(cloud: &Cloud, disk: &[u8]) -> (String, String) {
    let fields = json!({"name": "disk", "disk_format": "raw", "container_format": "bare"});
    let image = cloud.post("/image/v2/images", fields)["id"].as_str().unwrap().to_owned();
    cloud.upload(&format!("/image/v2/images/{image}/file"), disk);

    let flavor = &cloud.get("/compute/v2.1/flavors")["flavors"][0]["id"];
    let network = &cloud.get("/network/v2.0/networks?name=private")["networks"][0]["id"];
    let fields =
        json!({"name": "one", "imageRef": image, "flavorRef": flavor, "networks": [{"uuid": network}]});
    let created = cloud.post("/compute/v2.1/servers", json!({"server": fields}));
    let server = created["server"]["id"].as_str().unwrap().to_owned();

    cloud.wait_for_server(&format!("/compute/v2.1/servers/{server}"), "ACTIVE");
    (image, server)
}

#[test]
fn what_each_service_has_acknowledged_survives_kill_9_of_all_daemons() {
    let cluster = Cluster::new();
    cluster
        .run("up --dir c --osd-size 2G --fs --s3 --cloud --fake-hypervisor --fake-vcpus 8 --fake-memory 64G");

    let disk = content(1);
    fs::write(cluster.home.join("disk"), &disk).unwrap();
    cluster.run("ceph osd pool create disks 4");
    cluster.run("rbd pool init disks");
    cluster.run("rbd import --no-progress disk disks/first");

    cluster.run("ceph fs subvolume create cephfs home");

    let object = content(2);
    let bucket = Bucket::create(&cluster, "letters");
    bucket.put("first", &object);

    let boot_disk = content(3);
    let (image, server) = boot_server(&Cloud::log_in(&cluster), &boot_disk);

    let store = cluster.home.join("store");
    cluster.run(&format!("backup store add near --url {} --key-file key", store.display()));
    cluster.run("backup create rbd:disks/first");

    let killed = cluster.kill_all();
    for daemon in ["mon.a", "osd.2", "mds.a", "mds.b", "s3", "cloud", "agent", "steward"] {
        assert!(killed.iter().any(|name| name == daemon), "{daemon} is not among {killed:?}");
    }
    cluster.run("up --dir c");

    assert!(export(&cluster, "disks/first") == disk, "the image has changed");
    assert_eq!(cluster.json("ceph fs subvolume ls cephfs"), json!([{"name": "home"}]));
    assert!(bucket.get("first") == object, "the object has changed");

    let cloud = Cloud::log_in(&cluster);
    assert!(
        cloud.download(&format!("/image/v2/images/{image}/file")) == boot_disk,
        "the cloud's image has changed"
    );

    // The agent obeys again.
    let server = format!("/compute/v2.1/servers/{server}");
    cloud.post(&format!("{server}/action"), json!({"reboot": {"type": "HARD"}}));
    cloud.wait_for_server(&server, "ACTIVE");

    let backups = cluster.json("backup list --store near --json");
    let backup = backups[0]["id"].as_str().unwrap();
    cluster.run(&format!("backup restore {backup} --store near --to disks/restored"));
    assert!(export(&cluster, "disks/restored") == disk, "the backup has other bytes");
}
