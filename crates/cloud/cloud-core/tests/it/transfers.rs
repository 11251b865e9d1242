//! What a transfer gives to the other project, and what it keeps from it.

use crate::store::Store;
use crate::volumes::{Client, world};
use crate::world::World;
use http_core::Method::{Delete, Get, Post, Put};
use serde_json::{Value, json};

/// A volume of 2 GiB that belongs to the giver.
struct Deal {
    w: World,
    store: Store,
    giver: Client,
    taker: Client,
    volume: String,
}

impl Deal {
    fn new() -> Deal {
        let mut w = world(1);
        let mut store = Store::new(1);
        let giver = Client::new(&mut w, "giver");
        let taker = Client::new(&mut w, "taker");
        let volume = giver.volume(&mut w, json!({"size": 2}));
        store.settle(&mut w);
        Deal { w, store, giver, taker, volume }
    }

    /// Gives the id of the giver's new snapshot or backup.
    fn copy(&mut self, kind: &str) -> String {
        let body = json!({kind: {"volume_id": self.volume}});
        let made = self.giver.ok(&mut self.w, Post, &format!("{kind}s"), body);
        self.store.settle(&mut self.w);
        made[kind]["id"].as_str().unwrap().to_owned()
    }

    fn offer(&mut self, no_snapshots: bool) -> Value {
        let body = json!({"transfer": {"volume_id": self.volume, "no_snapshots": no_snapshots}});
        self.giver.ok(&mut self.w, Post, "volume-transfers", body)["transfer"].clone()
    }

    fn accept(&mut self, offer: &Value) -> u16 {
        accept(&mut self.w, &self.taker, offer)
    }

    fn as_admin(&mut self, method: http_core::Method, rest: &str, body: Value) {
        let token = self.w.admin.clone();
        let answer = self.w.call(&token, method, &format!("/volume/v3/{rest}"), body);
        assert!(answer.status < 300, "{rest}: {}", answer.value());
    }

    fn reset(&mut self, status: &str) {
        let action = format!("volumes/{}/action", self.volume);
        self.as_admin(Post, &action, json!({"os-reset_status": {"status": status}}));
    }
}

fn accept(w: &mut World, client: &Client, offer: &Value) -> u16 {
    let path = format!("volume-transfers/{}/accept", offer["id"].as_str().unwrap());
    client.call(w, Post, &path, json!({"accept": {"auth_key": offer["auth_key"]}})).0
}

#[test]
fn an_offer_does_not_outlive_a_reset_of_its_volume() {
    let mut d = Deal::new();
    let first = d.offer(false);
    d.reset("available");
    assert_eq!(d.accept(&first), 400);

    let second = d.offer(false);
    assert_eq!(d.accept(&first), 404, "the second offer does not revive it");
    assert_eq!(d.accept(&second), 202);
}

#[test]
fn a_second_reset_does_not_revive_an_offer() {
    let mut d = Deal::new();
    let offer = d.offer(false);
    d.reset("available");
    d.reset("awaiting-transfer");
    assert_eq!(d.accept(&offer), 404);
}

#[test]
fn an_old_microversion_refuses_to_keep_snapshots() {
    let Deal { mut w, giver, volume, .. } = Deal::new();
    let body = json!({"transfer": {"volume_id": volume, "no_snapshots": true}});
    assert_eq!(w.call(&giver.token, Post, "/volume/v3/os-volume-transfer", body).status, 400);
}

#[test]
fn the_takers_limit_for_one_volume_binds() {
    let mut d = Deal::new();
    let quotas = format!("os-quota-sets/{}", d.taker.project);
    d.as_admin(Put, &quotas, json!({"quota_set": {"per_volume_gigabytes": 1}}));

    let offer = d.offer(false);
    assert_eq!(d.accept(&offer), 413);
}

#[test]
fn no_backup_of_the_taker_builds_on_one_of_the_giver() {
    let mut d = Deal::new();
    let backup = d.copy("backup");
    let offer = d.offer(false);
    assert_eq!(d.accept(&offer), 202);

    let increment = json!({"backup": {"volume_id": d.volume, "incremental": true}});
    assert_eq!(d.taker.call(&mut d.w, Post, "backups", increment).0, 400);
    d.giver.ok(&mut d.w, Delete, &format!("backups/{backup}"), Value::Null);
}

#[test]
fn a_snapshot_that_stays_behind_is_out_of_every_takers_reach() {
    let mut d = Deal::new();
    let snapshot = d.copy("snapshot");
    let offer = d.offer(true);
    assert_eq!(d.accept(&offer), 202);

    let Deal { w, store, giver, taker, volume } = &mut d;
    let revert = json!({"revert": {"snapshot_id": snapshot}});
    assert_eq!(taker.call(w, Post, &format!("volumes/{volume}/action"), revert).0, 404);
    assert_eq!(taker.call(w, Post, "volumes", json!({"volume": {"snapshot_id": snapshot}})).0, 404);
    assert_eq!(taker.call(w, Delete, &format!("volumes/{volume}?cascade=true"), Value::Null).0, 400);

    let third = Client::new(w, "third");
    let onward = taker.ok(w, Post, "volume-transfers", json!({"transfer": {"volume_id": volume}}));
    assert_eq!(accept(w, &third, &onward["transfer"]), 202);
    assert_eq!(third.call(w, Get, &format!("snapshots/{snapshot}"), Value::Null).0, 404);

    giver.ok(w, Delete, &format!("snapshots/{snapshot}"), Value::Null);
    store.settle(w);
    third.ok(w, Delete, &format!("volumes/{volume}"), Value::Null);
}

#[test]
fn a_snapshot_that_stays_behind_boots_as_its_volume_did() {
    let mut d = Deal::new();
    let action = format!("volumes/{}/action", d.volume);
    let firmware = |kind: &str| json!({"os-set_image_metadata": {"metadata": {"hw_firmware_type": kind}}});
    d.giver.ok(&mut d.w, Post, &action, firmware("uefi"));
    let snapshot = d.copy("snapshot");
    let offer = d.offer(true);
    assert_eq!(d.accept(&offer), 202);

    d.taker.ok(&mut d.w, Post, &action, firmware("bios"));
    let copy = d.giver.volume(&mut d.w, json!({"snapshot_id": snapshot}));
    let shown = d.giver.ok(&mut d.w, Get, &format!("volumes/{copy}"), Value::Null);
    assert_eq!(shown["volume"]["volume_image_metadata"]["hw_firmware_type"], "uefi");
}

#[test]
fn a_snapshot_keeps_the_image_metadata_of_its_time() {
    let mut d = Deal::new();
    let action = format!("volumes/{}/action", d.volume);
    let firmware = |kind: &str| json!({"os-set_image_metadata": {"metadata": {"hw_firmware_type": kind}}});
    d.giver.ok(&mut d.w, Post, &action, firmware("uefi"));
    let snapshot = d.copy("snapshot");

    d.giver.ok(&mut d.w, Post, &action, firmware("bios"));
    let copy = d.giver.volume(&mut d.w, json!({"snapshot_id": snapshot}));
    let shown = d.giver.ok(&mut d.w, Get, &format!("volumes/{copy}"), Value::Null);
    assert_eq!(shown["volume"]["volume_image_metadata"]["hw_firmware_type"], "uefi");
}

#[test]
fn a_filter_by_a_part_of_the_name_shows_the_giver_nothing_of_the_taker() {
    let mut d = Deal::new();
    let path = format!("volumes/{}", d.volume);
    d.giver.ok(&mut d.w, Put, &path, json!({"volume": {"name": "database"}}));
    let offer = d.offer(false);
    assert_eq!(d.accept(&offer), 202);

    let list = "volumes?name~=data&all_tenants=1";
    assert_eq!(d.taker.ok(&mut d.w, Get, list, Value::Null)["volumes"][0]["id"], d.volume);
    assert_eq!(d.giver.ok(&mut d.w, Get, list, Value::Null)["volumes"], json!([]));
}
