//! Attachments that clients make themselves, and the status that their volume has after each step.

use crate::store::Store;
use crate::volumes::{Client, world};
use crate::world::World;
use http_core::Method::{Delete, Get, Post, Put};
use serde_json::{Value, json};

/// An available volume, and its owner.
struct Scene {
    w: World,
    owner: Client,
    volume: String,
}

impl Scene {
    fn new() -> Scene {
        let mut w = world(1);
        let owner = Client::new(&mut w, "owner");
        let volume = owner.volume(&mut w, json!({"size": 1}));
        Store::new(1).settle(&mut w);
        Scene { w, owner, volume }
    }

    fn act(&mut self, name: &str, arguments: Value) -> u16 {
        let path = format!("volumes/{}/action", self.volume);
        self.owner.call(&mut self.w, Post, &path, json!({name: arguments})).0
    }

    fn attach(&mut self, host: &str) -> u16 {
        self.act("os-attach", json!({"host_name": host, "mountpoint": "/dev/vdb"}))
    }

    /// Gives the path of the new attachment.
    fn reserve(&mut self) -> String {
        let body = json!({"attachment": {"volume_uuid": self.volume}});
        let made = self.owner.ok(&mut self.w, Post, "attachments", body);
        format!("attachments/{}", made["attachment"]["id"].as_str().unwrap())
    }

    fn reset(&mut self, arguments: Value) {
        let path = format!("/volume/v3/volumes/{}/action", self.volume);
        self.w.post(&path, json!({"os-reset_status": arguments}));
    }

    fn status(&mut self) -> String {
        self.owner.status(&mut self.w, &self.volume)
    }

    fn attachment_count(&mut self) -> usize {
        let all = self.owner.ok(&mut self.w, Get, "attachments", Value::Null);
        all["attachments"].as_array().unwrap().len()
    }
}

#[test]
fn a_repeated_attach_makes_no_second_attachment() {
    let mut s = Scene::new();
    assert_eq!(s.attach("one"), 202);
    assert_eq!(s.attach("one"), 202);
    assert_eq!(s.attach("another"), 400);
    assert_eq!(s.attachment_count(), 1);
}

#[test]
fn a_volume_that_a_host_is_opening_goes_to_no_other() {
    let mut s = Scene::new();
    let attachment = s.reserve();
    let connector = json!({"attachment": {"connector": {"host": "one"}}});
    s.owner.ok(&mut s.w, Put, &attachment, connector);
    assert_eq!(s.attach("another"), 400);

    assert_eq!(s.act("os-unreserve", json!({})), 202);
    assert_eq!(s.status(), "in-use");
}

#[test]
fn the_end_of_a_connection_ends_a_reservation() {
    let mut s = Scene::new();
    assert_eq!(s.act("os-reserve", json!({})), 202);
    assert_eq!(s.act("os-terminate_connection", json!({"connector": {"host": "one"}})), 202);
    assert_eq!(s.status(), "available");
}

#[test]
fn a_volume_with_an_attachment_is_not_offered_after_a_reset() {
    let mut s = Scene::new();
    assert_eq!(s.attach("one"), 202);
    s.reset(json!({"status": "available"}));

    let offer = json!({"transfer": {"volume_id": s.volume}});
    assert_eq!(s.owner.call(&mut s.w, Post, "volume-transfers", offer).0, 400);
}

#[test]
fn a_reset_to_detached_frees_the_volume() {
    let mut s = Scene::new();
    assert_eq!(s.attach("one"), 202);
    s.reset(json!({"attach_status": "detached"}));
    assert_eq!(s.status(), "available");
    assert_eq!(s.attachment_count(), 0);
}

#[test]
fn the_end_of_an_attachment_ends_an_error_that_was_set_by_a_reset() {
    let mut s = Scene::new();
    let attachment = s.reserve();
    s.reset(json!({"status": "error"}));

    s.owner.ok(&mut s.w, Delete, &attachment, Value::Null);
    assert_eq!(s.status(), "available");
}
