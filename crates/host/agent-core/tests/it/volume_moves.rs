//! Volumes that move to other backends, one scenario at a time. `contents.rs` watches their writes.

use crate::evacuations::{force_down, runs_on};
use crate::migrations::{act, boot, copies, site, until};
use crate::servers::{id_of, settle, volume_root};
use crate::world::World;
use cloud_core::members::Command;
use cloud_core::storage::{Account, Backend, CephPool, Cluster, Owner};
use cloud_core::volume::settings::{Change, Update};
use host_state::disk_copy::Phase;
use host_state::source::Credential;
use http_core::Method::{Delete, Get, Post, Put};
use libvirt_core::State::{Paused, Running};
use serde_json::{Value, json};
use std::time::Duration;

/// Each has a type of its name. `twin` has the pool of `ceph`, and `fast` has a user of its own.
pub const BACKENDS: [&str; 3] = ["ceph", "twin", "fast"];

pub fn add_backends(w: &mut World) {
    let pool = |user, name: &str| CephPool { account: Account::own(user), name: name.into() };
    let backends = vec![
        Backend::new("twin", pool("cinder", "volumes"), Owner::Command),
        Backend::new("fast", pool("fast", "fast"), Owner::Command),
    ];

    let update = Update {
        backends,
        keys: vec![(Account::own("fast"), Credential("a2V5".into()))],
        ..Update::default()
    };
    w.command(|_| Command::Storage(Change::Update(Box::new(update.clone()))))
        .expect("the backends are taken");

    let types = format!("{}/types", volume_root(w));
    for name in BACKENDS {
        w.ok(
            Post,
            &types,
            json!({"volume_type": {"name": name, "extra_specs": {"volume_backend_name": name}}}),
        );
    }
}

pub fn retype(name: &str) -> Value {
    json!({"os-retype": {"new_type": name, "migration_policy": "on-demand"}})
}

/// A server on the first of two hosts, and a volume of the type `ceph`.
pub struct Scene {
    pub w: World,
    pub root: String,
    pub server: String,
    pub volume: String,
}

impl Scene {
    fn free() -> Scene {
        let (mut w, network) = site(1, 2);
        add_backends(&mut w);

        let root = volume_root(&mut w);
        let server = boot(&mut w, &network, "small");
        let body = json!({"volume": {"size": 2, "volume_type": "ceph"}});
        let volume = id_of(&w.ok(Post, &format!("{root}/volumes"), body));
        let mut scene = Scene { w, root, server, volume };
        scene.until("status", "available");
        scene
    }

    pub fn attached() -> Scene {
        let mut s = Scene::free();
        s.w.ok(Post, &s.attachments(), json!({"volumeAttachment": {"volumeId": s.volume}}));
        s.until("status", "in-use");
        s
    }

    pub fn attachments(&self) -> String {
        format!("/compute/v2.1/servers/{}/os-volume_attachments", self.server)
    }

    fn path(&self) -> String {
        format!("{}/volumes/{}", self.root, self.volume)
    }

    pub fn show(&mut self, field: &str) -> Value {
        self.w.ok(Get, &self.path(), Value::Null)["volume"][field].take()
    }

    fn until(&mut self, field: &str, expected: &str) {
        let path = self.path();
        until(&mut self.w, |w| w.ok(Get, &path, Value::Null)["volume"][field] == expected);
    }

    fn action(&mut self, body: Value) -> u16 {
        self.w.api_request(Post, &format!("{}/action", self.path()), body).status
    }

    pub fn server_action(&mut self, body: Value) {
        assert!(act(&mut self.w, &self.server, "79", body).0 < 300);
    }

    pub fn message(&mut self) -> String {
        self.w
            .api_request(Get, &format!("{}/messages/{}", self.root, self.volume), Value::Null)
            .value()
            .to_string()
    }

    pub fn used(&mut self, quota: &str) -> Value {
        let path = format!("{0}/os-quota-sets/{1}?usage=true", self.root, &self.root["/volume/v3/".len()..]);
        self.w.ok(Get, &path, Value::Null)["quota_set"][quota]["in_use"].take()
    }

    pub fn until_phase(&mut self, phase: Phase) {
        let disks =
            |w: &World| w.hosts[0].desired.servers.iter().flat_map(|s| s.disks.clone()).collect::<Vec<_>>();
        until(&mut self.w, |w| disks(w).iter().any(|d| d.copy.as_ref().is_some_and(|c| c.phase == phase)));
    }

    /// Goes on until the disk has switched, and neither the cloud nor the storage can hear of it.
    pub fn until_pivot(&mut self) {
        self.w.marks.are_held = true;
        self.until_phase(Phase::Pivot);
        self.w.hosts[0].cut_until = Duration::MAX;
        let id = self.server.clone();
        until(&mut self.w, |w| w.domains(0)[&id].disks.keys().any(|image| image.starts_with("fast/")));
    }

    /// Goes on until the guest writes to the new image. The cloud is down then, and knows nothing of that.
    pub fn until_resumed_without_cloud(&mut self) {
        self.until_pivot();
        self.w.members.kill(0, Duration::from_secs(3600));
        self.w.marks.are_held = false;
        self.w.run(15);
        assert_eq!(copies(&self.w, &self.server), [(0, Running)]);
        assert!(self.w.check_writers().iter().any(|image| image.starts_with("fast/")));
    }

    /// The cloud returns, and the storage answers none of its jobs for some time.
    pub fn restart_cloud_without_storage(&mut self) {
        self.w.stalled = self.w.now + Duration::from_secs(20);
        self.w.members.restart(0);
        self.w.run(5);
    }

    /// The move ends so, one image remains, and a guest that runs has it.
    fn ends(&mut self, status: &str, pool: &str) {
        self.until("migration_status", status);
        self.w.run(50);

        let at = self.w.state().unwrap().volume.location(&self.volume).unwrap();
        assert_eq!(at.pool.name, pool);
        assert_eq!(
            self.w.volumes.keys().map(|id| format!("volume-{id}")).collect::<Vec<_>>(),
            [at.image.as_str()]
        );
        assert_eq!(self.w.state().unwrap().faults(), [""; 0]);

        if self.show("status") == "in-use" {
            let writers = self.w.hosts.iter().filter(|h| h.agent.is_some()).flat_map(|h| h.fake.writers());
            assert!(writers.into_iter().all(|writer| writer.disks.contains(&at.to_string())));
        }
    }
}

#[test]
fn a_retype_that_would_do_nothing_is_refused_with_its_cause() {
    let mut s = Scene::free();
    let nowhere = json!({"name": "nowhere", "extra_specs": {"volume_backend_name": "gone"}});
    s.w.ok(Post, &format!("{}/types", s.root), json!({"volume_type": nowhere}));

    for (body, cause) in [
        (json!({"os-retype": {"new_type": "fast"}}), "migration_policy is 'never'"),
        (retype("nowhere"), "cannot be retyped to nowhere. No valid backend"),
    ] {
        let answer = s.w.api_request(Post, &format!("{}/action", s.path()), body);
        assert_eq!(answer.status, 400);
        assert!(answer.value().to_string().contains(cause), "{}", answer.value());
        assert_eq!(s.show("volume_type"), "ceph");
    }
}

#[test]
fn a_free_volume_moves_and_its_quota_follows_its_type() {
    let mut s = Scene::free();
    let quota = format!("{0}/os-quota-sets/{1}", s.root, &s.root["/volume/v3/".len()..]);
    for (limit, status) in [(1, 413), (2, 202)] {
        s.w.ok(Put, &quota, json!({"quota_set": {"gigabytes_fast": limit}}));
        assert_eq!(s.action(retype("fast")), status);
    }

    assert_eq!(
        [s.show("status"), s.used("gigabytes_ceph"), s.used("gigabytes_fast")],
        [json!("retyping"), json!(2), json!(2)]
    );

    s.ends("success", "fast");
    assert_eq!(["gigabytes", "gigabytes_ceph", "gigabytes_fast"].map(|quota| s.used(quota)), [2, 0, 2]);
    assert_eq!(
        ["status", "os-vol-host-attr:host"].map(|field| s.show(field)),
        ["available", "loligo@fast#fast"]
    );

    let name_id = s.show("os-vol-mig-status-attr:name_id");
    assert!(s.w.volumes.contains_key(name_id.as_str().unwrap()));
}

#[test]
fn within_one_pool_only_the_record_changes_and_snapshots_follow_a_new_type() {
    let mut s = Scene::attached();
    let ordered = s.w.ordered;
    let migrate = json!({"os-migrate_volume": {"host": "loligo@twin#twin"}});
    assert_eq!(s.action(migrate.clone()), 400, "its type names another backend");
    assert_eq!(s.action(retype("__DEFAULT__")), 202);
    assert_eq!(s.action(migrate), 202);
    s.ends("success", "volumes");
    assert_eq!((s.show("os-vol-host-attr:host"), s.w.ordered), (json!("loligo@twin#twin"), ordered));

    s.w.ok(Post, &format!("{}/snapshots", s.root), json!({"snapshot": {"volume_id": s.volume}}));
    assert_eq!(s.action(retype("fast")), 400, "the snapshot is still being made");
    assert_eq!([s.action(retype("ceph")), s.action(retype("twin"))], [202, 202]);
    assert_eq!(
        ["snapshots_twin", "gigabytes_twin", "gigabytes___DEFAULT__"].map(|quota| s.used(quota)),
        [1, 4, 0]
    );
}

#[test]
fn snapshots_move_with_their_volume_and_do_not_change_meanwhile() {
    let mut s = Scene::attached();
    let snapshots = format!("{}/snapshots", s.root);
    let [kept, deleted] =
        [(); 2].map(|()| id_of(&s.w.ok(Post, &snapshots, json!({"snapshot": {"volume_id": s.volume}}))));
    s.w.run(50);
    assert_eq!(s.action(retype("fast")), 202);

    let clone = json!({"volume": {"snapshot_id": kept}});
    let output = s.w.api_request(Post, &format!("{}/volumes", s.root), clone).value().to_string();
    assert!(output.contains("is being migrated"), "{output}");

    s.w.ok(Delete, &format!("{snapshots}/{deleted}"), Value::Null);
    s.until_pivot();
    s.w.run(50);
    assert_eq!(s.w.ok(Get, &format!("{snapshots}/{deleted}"), Value::Null)["snapshot"]["status"], "deleting");

    s.w.hosts[0].cut_until = Duration::ZERO;
    s.ends("success", "fast");
    assert_eq!(["snapshots_fast", "gigabytes_fast", "gigabytes_ceph"].map(|quota| s.used(quota)), [1, 4, 0]);
}

#[test]
fn a_guest_keeps_running_and_has_the_new_image_after_a_hard_reboot() {
    let mut s = Scene::attached();
    let boots = s.w.boots;
    assert_eq!(s.action(retype("fast")), 202);

    s.ends("success", "fast");
    assert_eq!((s.w.boots, copies(&s.w, &s.server)), (boots, vec![(0, Running)]));
    s.server_action(json!({"reboot": {"type": "HARD"}}));
    s.ends("success", "fast");
    assert_eq!((s.w.boots, s.show("status")), (boots + 1, json!("in-use")));
}

#[test]
fn a_moving_volume_takes_no_other_work() {
    let mut s = Scene::attached();
    s.action(retype("__DEFAULT__"));
    assert_eq!(s.action(json!({"os-migrate_volume": {"host": "loligo@fast"}})), 202);

    let root = s.root.clone();
    let id = s.volume.clone();
    for (method, path, body) in [
        (Post, format!("{}/action", s.path()), json!({"os-extend": {"new_size": 3}})),
        (Post, format!("{}/action", s.path()), json!({"os-force_detach": {}})),
        (Post, format!("{}/action", s.path()), json!({"os-reset_status": {"attach_status": "detached"}})),
        (Post, format!("{root}/snapshots"), json!({"snapshot": {"volume_id": id}})),
        (Post, format!("{root}/backups"), json!({"backup": {"volume_id": id, "force": true}})),
        (Post, format!("{root}/volumes"), json!({"volume": {"source_volid": id}})),
        (Delete, format!("{}/{id}", s.attachments()), Value::Null),
    ] {
        let output = s.w.api_request(method, &path, body).value().to_string();
        assert!(output.contains("is being migrated"), "{path}: {output}");
    }

    let live = json!({"os-migrateLive": {"host": null, "block_migration": "auto"}});
    assert!(act(&mut s.w, &s.server, "30", live).1.contains("is being migrated"));

    let remove = Change::Remove("fast".into());
    assert!(s.w.command(|_| Command::Storage(remove.clone())).is_none());
    s.ends("success", "fast");
}

#[test]
fn a_move_follows_its_server_through_each_action() {
    for (action, then) in [
        (json!({"os-stop": null}), "SHUTOFF"),
        (json!({"reboot": {"type": "HARD"}}), "ACTIVE"),
        (json!({"pause": null}), "PAUSED"),
        (json!({"migrate": null}), "VERIFY_RESIZE"),
        (json!({"shelve": null}), "SHELVED_OFFLOADED"),
    ] {
        for phase in [Phase::Copy, Phase::Pivot] {
            let mut s = Scene::attached();
            s.action(retype("fast"));
            s.until_phase(phase);
            s.server_action(action.clone());
            settle(&mut s.w, &s.server, then);
            s.ends("success", "fast");
        }
    }
}

#[test]
fn two_volumes_of_a_stopped_server_move_at_once() {
    let mut s = Scene::attached();
    let first = s.volume.clone();
    let body = json!({"volume": {"size": 2, "volume_type": "ceph"}});
    let second = id_of(&s.w.ok(Post, &format!("{}/volumes", s.root), body));
    s.volume = second.clone();
    s.until("status", "available");
    s.w.ok(Post, &s.attachments(), json!({"volumeAttachment": {"volumeId": second}}));
    s.until("status", "in-use");
    s.server_action(json!({"os-stop": null}));
    settle(&mut s.w, &s.server, "SHUTOFF");

    s.w.stalled = s.w.now + Duration::from_secs(30);
    for volume in [&first, &second] {
        s.volume = volume.clone();
        assert_eq!(s.action(retype("fast")), 202);
        s.until("migration_status", "migrating");
    }

    let images = |w: &World| w.state().unwrap().volume.moves.iter().map(|m| m.image.clone()).collect();
    let attempts: Vec<String> = images(&s.w);
    for volume in [&first, &second] {
        s.volume = volume.clone();
        s.until("migration_status", "success");
        assert!(attempts.contains(&s.w.state().unwrap().volume.location(volume).unwrap().image));
    }
}

#[test]
fn a_server_that_starts_during_the_clouds_copy_loses_no_write() {
    let mut s = Scene::attached();
    s.server_action(json!({"os-stop": null}));
    settle(&mut s.w, &s.server, "SHUTOFF");
    s.w.stalled = s.w.now + Duration::from_secs(3);
    s.action(retype("fast"));
    s.until("migration_status", "migrating");
    s.server_action(json!({"os-start": null}));
    s.ends("success", "fast");
    assert_eq!(copies(&s.w, &s.server), [(0, Running)]);
}

#[test]
fn a_guest_stays_paused_until_the_cloud_or_the_storage_has_recorded_the_pivot() {
    let mut s = Scene::attached();
    s.action(retype("fast"));
    s.until_pivot();
    s.w.kill_agent(0);
    s.w.kill_cloud();
    s.w.run(50);
    assert_eq!((copies(&s.w, &s.server), s.show("volume_type")), (vec![(0, Paused)], json!("ceph")));

    // The cancellation comes too late.
    assert_eq!(s.action(json!({"os-reset_status": {"migration_status": "none"}})), 202);
    s.w.hosts[0].cut_until = Duration::ZERO;
    s.w.revive(0);
    s.ends("success", "fast");
    assert_eq!(copies(&s.w, &s.server), [(0, Running)]);
}

#[test]
fn a_guest_runs_on_without_the_cloud_and_its_move_completes_by_the_mark() {
    let mut s = Scene::attached();
    let boots = s.w.boots;
    s.action(retype("fast"));
    s.until_resumed_without_cloud();

    // The host stays cut off.
    s.w.members.restart(0);
    s.ends("success", "fast");
    assert_eq!((s.w.boots, copies(&s.w, &s.server)), (boots, vec![(0, Running)]));
}

#[test]
fn a_guest_whose_pivot_fails_runs_on_without_the_cloud() {
    let mut s = Scene::attached();
    s.action(retype("fast"));
    s.until_phase(Phase::Pivot);
    s.w.hosts[0].cut_until = Duration::MAX;
    let server = s.server.clone();
    until(&mut s.w, |w| copies(w, &server) == [(0, Paused)]);
    s.w.hosts[0].fake.fail_copies();
    s.w.run(15);
    assert_eq!(copies(&s.w, &s.server), [(0, Running)]);
    assert!(!s.w.check_writers().iter().any(|image| image.starts_with("fast/")));

    s.w.hosts[0].cut_until = Duration::ZERO;
    s.ends("success", "fast");
    assert_eq!(s.w.marks.counts(), [0, 1]);
}

/// The guest writes to the new image, and its host dies before the cloud is back. Then this happens.
fn lose_host_after_mark(then: &str, plant: fn(&mut World)) {
    let mut s = Scene::attached();
    plant(&mut s.w);
    s.action(retype("fast"));
    s.until_resumed_without_cloud();
    s.w.power_cut(0);
    s.restart_cloud_without_storage();

    if then.contains("cancel") {
        assert_eq!(s.action(json!({"os-reset_status": {"migration_status": "error"}})), 202);
    }
    if then.contains("boot") {
        s.w.hosts[0].cut_until = Duration::ZERO;
        s.w.revive(0);
    } else {
        force_down(&mut s.w, 0, true);
    }
    if then.contains("evacuate") {
        s.server_action(json!({"evacuate": {}}));
    }
    if then.contains("delete") {
        s.w.ok(Delete, &format!("/compute/v2.1/servers/{}", s.server), Value::Null);
    }

    s.ends("success", "fast");
    if !then.contains("delete") {
        let host = usize::from(then.contains("evacuate"));
        let server = s.server.clone();
        until(&mut s.w, |w| copies(w, &server).contains(&(host, Running)));
    }
}

#[test]
fn no_write_to_the_new_image_is_lost_with_a_host_that_the_cloud_has_not_heard() {
    for then in ["boot", "evacuate", "delete", "cancel, boot", "cancel, evacuate"] {
        lose_host_after_mark(then, |_| {});
    }
}

#[test]
#[should_panic(expected = "lost writes")]
fn a_cloud_that_overlooks_the_mark_is_found() {
    lose_host_after_mark("boot", |w| w.marks.refuses_blindly = true);
}

#[test]
fn a_mark_that_comes_after_the_refusal_lets_no_guest_go_on() {
    let mut s = Scene::attached();
    s.action(retype("fast"));
    s.until_pivot();
    force_down(&mut s.w, 0, true);
    s.server_action(json!({"evacuate": {}}));
    until(&mut s.w, |w| w.marks.counts() == [0, 1]);

    s.w.marks.are_held = false;
    s.w.run(15);
    assert!(copies(&s.w, &s.server).contains(&(0, Paused)));
    s.ends("success", "fast");
}

#[test]
fn a_server_that_is_shelved_while_its_next_host_awaits_the_mark_keeps_a_volume_that_was_attaching() {
    let mut s = Scene::attached();
    let body = json!({"volume": {"size": 1, "volume_type": "ceph"}});
    let second = id_of(&s.w.ok(Post, &format!("{}/volumes", s.root), body));
    s.action(retype("fast"));
    s.until_pivot();
    s.w.power_cut(0);
    s.w.ok(Post, &s.attachments(), json!({"volumeAttachment": {"volumeId": second}}));
    s.server_action(json!({"shelve": null}));

    until(&mut s.w, |w| !w.hosts[1].desired.servers.is_empty());
    s.w.stalled = s.w.now + Duration::from_secs(20);
    settle(&mut s.w, &s.server, "SHELVED_OFFLOADED");
    s.until("migration_status", "success");
    s.volume = second;
    s.until("status", "in-use");
}

#[test]
fn the_guest_of_a_deleted_server_loses_the_new_image_too() {
    let mut s = Scene::attached();
    s.action(retype("fast"));
    s.until_resumed_without_cloud();
    s.restart_cloud_without_storage();
    force_down(&mut s.w, 0, true);
    s.w.ok(Delete, &format!("/compute/v2.1/servers/{}", s.server), Value::Null);

    s.until("status", "available");
    assert!(s.w.fenced.iter().any(|image| image.starts_with("fast/")));
}

/// Adds the backend and type `far`, whose pool is in another cluster.
fn add_far_backend(s: &mut Scene, pool: &str) {
    let account = Account { cluster: Some("far".into()), user: "far".into() };
    let cluster = Cluster { monitors: vec![("192.0.2.200".into(), 6789)], ..Cluster::default() };
    let pool = CephPool { account: account.clone(), name: pool.into() };
    let update = Box::new(Update {
        backends: vec![Backend::new("far", pool, Owner::Command)],
        clusters: [("far".into(), cluster)].into(),
        keys: vec![(account, Credential("a2V5".into()))],
        ..Update::default()
    });
    s.w.command(|_| Command::Storage(Change::Update(update.clone()))).unwrap();

    let volume_type = json!({"name": "far", "extra_specs": {"volume_backend_name": "far"}});
    s.w.ok(Post, &format!("{}/types", s.root), json!({"volume_type": volume_type}));
}

#[test]
fn a_server_restarts_on_the_new_image_when_its_host_and_the_old_images_cluster_are_lost() {
    let mut s = Scene::attached();
    add_far_backend(&mut s, "far");
    s.action(retype("far"));
    s.ends("success", "far");

    s.action(retype("fast"));
    s.until_resumed_without_cloud();
    s.w.power_cut(0);
    s.w.fences.is_other_silent = true;
    s.restart_cloud_without_storage();

    until(&mut s.w, runs_on(&s.server, 1));
    s.ends("success", "fast");
}

#[test]
fn a_server_restarts_on_the_old_image_when_its_host_and_the_new_images_cluster_are_lost() {
    let mut s = Scene::attached();
    add_far_backend(&mut s, "fast");
    s.action(retype("far"));
    s.until_pivot();
    s.w.power_cut(0);
    s.w.fences.is_other_silent = true;

    until(&mut s.w, runs_on(&s.server, 1));
    assert!(s.w.domains(1)[&s.server].disks.contains_key(&format!("volumes/volume-{}", s.volume)));
}

#[test]
fn a_host_that_dies_after_the_pivot_leaves_the_old_image_whole() {
    for is_evacuated in [false, true] {
        let mut s = Scene::attached();
        s.action(retype("fast"));
        s.until_pivot();
        s.w.power_cut(0);

        if is_evacuated {
            force_down(&mut s.w, 0, true);
            s.server_action(json!({"evacuate": {}}));
        } else {
            s.w.hosts[0].cut_until = Duration::ZERO;
            s.w.revive(0);
        }

        s.ends("success", "fast");
        assert!(copies(&s.w, &s.server).contains(&(is_evacuated.into(), Running)));
    }
}

#[test]
fn a_move_that_fails_or_is_cancelled_leaves_the_volume_where_it_was() {
    let mut s = Scene::attached();
    s.action(retype("fast"));
    while s.show("migration_status") != "error" {
        s.w.hosts[0].fake.fail_copies();
        s.w.run(1);
    }

    s.ends("error", "volumes");
    assert!(s.message().contains("QEMU's copy has failed") && s.used("volumes_fast") == 0);
    s.action(retype("fast"));
    s.until_phase(Phase::Copy);
    s.action(json!({"os-reset_status": {"migration_status": "error"}}));
    s.ends("error", "volumes");
    assert!(s.message().contains("cancelled") && s.show("status") == "in-use");
    assert_eq!(copies(&s.w, &s.server), [(0, Running)]);
}

#[test]
fn the_volume_of_a_deleted_server_moves_on_or_goes_with_it() {
    for dies in [false, true] {
        let mut s = Scene::free();
        let attachment = json!({"volumeId": s.volume, "delete_on_termination": dies});
        s.w.ok(Post, &s.attachments(), json!({"volumeAttachment": attachment}));
        s.until("status", "in-use");
        s.action(retype("fast"));
        s.until_phase(Phase::Copy);
        s.w.ok(Delete, &format!("/compute/v2.1/servers/{}", s.server), Value::Null);

        if dies {
            until(&mut s.w, |w| w.volumes.is_empty() && w.state().unwrap().volume.usage.is_empty());
        } else {
            s.ends("success", "fast");
            assert_eq!(s.show("status"), "available");
        }
    }
}
