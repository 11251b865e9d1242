//! Attachments by iSCSI: who has a login, and when.

use crate::migrations::{boot, copies, host_of, migrate, site, until};
use crate::servers::{id_of, settle};
use crate::world::World;
use cloud_core::jobs::JobOutcome;
use cloud_core::members::Command;
use cloud_core::storage::{Gateways, Owner, Protocol, Storage};
use cloud_core::volume::Login;
use cloud_core::volume::settings::{Change, Update};
use host_state::source::DiskSource;
use http_core::Method::{Delete, Get, Post, Put};
use libvirt_core::State::Running;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

/// The gateways' pool, as the [`World`] has it.
#[derive(Default)]
pub struct Targets {
    /// By volume.
    logins: BTreeMap<String, Vec<Login>>,
    is_silent: bool,
}

impl Targets {
    pub fn apply(&mut self, volume: &str, logins: &[Login]) -> JobOutcome {
        if self.is_silent {
            return JobOutcome::Failed { why: "the pool does not answer".into(), again: true };
        }
        self.logins.insert(volume.to_owned(), logins.to_vec());
        self.logins.retain(|_, logins| !logins.is_empty());
        JobOutcome::Done
    }

    fn secrets(&self) -> Vec<String> {
        self.logins.values().flatten().map(|login| login.secret.0.clone()).collect()
    }
}

fn configure(w: &mut World, protocol: Protocol, user: Option<&str>) -> bool {
    let mut backend = Storage::default().backends["ceph"].clone();
    let portals = vec!["192.0.2.200:3260".parse().unwrap(), "[2001:db8::1]:3260".parse().unwrap()];
    backend.gateways = user.map(|user| Gateways { portals, pool: "iscsi".into(), user: user.into() });
    (backend.protocol, backend.owner) = (protocol, Owner::Command);
    let change = Change::Update(Box::new(Update { backends: vec![backend], ..Update::default() }));
    w.command(|_| Command::Storage(change.clone())).is_some()
}

/// A cloud whose one backend serves by iSCSI: its network, and the root of its volume service.
fn iscsi_site(seed: u64) -> (World, String, String) {
    let (mut w, network) = site(seed, 2);
    assert!(configure(&mut w, Protocol::Iscsi, Some("iscsi")));
    let project = w.ok(Get, "/identity/v3/projects?name=admin", Value::Null)["projects"][0]["id"].take();
    (w, network, format!("/volume/v3/{}", project.as_str().unwrap()))
}

fn has_status(path: String, status: &'static str) -> impl Fn(&mut World) -> bool {
    move |w| w.ok(Get, &path, Value::Null)["volume"]["status"] == status
}

fn new_volume(w: &mut World, root: &str, kind: Option<&str>) -> String {
    let id =
        id_of(&w.ok(Post, &format!("{root}/volumes"), json!({"volume": {"size": 1, "volume_type": kind}})));
    until(w, has_status(format!("{root}/volumes/{id}"), "available"));
    id
}

fn attachment(volume: &str, initiator: &str) -> Value {
    json!({"attachment": {"volume_uuid": volume, "connector": {"host": "h", "initiator": initiator}}})
}

/// A server on the first host with a volume: their ids.
fn server_with_volume(w: &mut World, network: &str, root: &str) -> (String, String) {
    let server = boot(w, network, "small");
    let volume = new_volume(w, root, None);
    let path = format!("/compute/v2.1/servers/{server}/os-volume_attachments");
    w.ok(Post, &path, json!({"volumeAttachment": {"volumeId": volume}}));
    until(w, has_status(format!("{root}/volumes/{volume}"), "in-use"));
    (server, volume)
}

/// The CHAP secrets that a host was last given.
fn secrets_of(w: &World, host: usize) -> Vec<String> {
    let sources = w.hosts[host].desired.servers.iter().flat_map(|server| server.disk_sources());
    let secret = |source: &DiskSource| match source {
        DiskSource::Iscsi(iscsi) => Some(iscsi.secret.0.clone()),
        DiskSource::Rbd(_) => None,
    };
    sources.filter_map(secret).collect()
}

#[test]
fn a_secret_works_when_it_is_handed_out_and_has_ended_when_its_attachment_has() {
    let (mut w, _, root) = iscsi_site(1);
    let volume = new_volume(&mut w, &root, None);
    let made = w.ok(Post, &format!("{root}/attachments"), attachment(&volume, "iqn.A"));
    let path = format!("{root}/attachments/{}", id_of(&made));
    let info = &made["attachment"]["connection_info"];
    let [login] = &w.targets.logins[&volume][..] else { panic!("one login") };
    let iqn = format!("iqn.2010-10.org.openstack:volume-{volume}");
    let expected = json!({
        "driver_volume_type": "iscsi", "target_discovered": false, "target_portal": "192.0.2.200:3260",
        "target_iqn": iqn, "target_lun": 0, "auth_method": "CHAP", "auth_username": login.user,
        "auth_password": login.secret.0, "target_portals": ["192.0.2.200:3260", "[2001:db8::1]:3260"],
        "target_iqns": [iqn, iqn], "target_luns": [0, 0], "volume_id": volume, "discard": true,
        "qos_specs": null, "access_mode": "rw", "encrypted": false, "cacheable": false,
        "attachment_id": id_of(&made),
    });
    assert_eq!((info, login.secret.0.len(), login.initiator.as_deref()), (&expected, 16, Some("iqn.a")));
    assert_eq!(&w.ok(Get, &path, Value::Null)["attachment"]["connection_info"], info);
    assert!(!configure(&mut w, Protocol::Rbd, None), "the gateways stay while they serve");

    let other = json!({"attachment": {"connector": {"initiator": "iqn.b", "mode": "ro"}}});
    let secret = w.ok(Put, &path, other)["attachment"]["connection_info"]["auth_password"].take();
    assert_ne!(secret, info["auth_password"]);
    assert_eq!((json!(w.targets.secrets()), w.targets.logins[&volume][0].read_only), (json!([secret]), true));
    w.ok(Delete, &path, Value::Null);
    assert!(w.targets.logins.is_empty() && w.state().unwrap().volume.exports.is_empty());
}

#[test]
fn a_reader_sees_no_secret() {
    let (mut w, _, root) = iscsi_site(7);
    let volume = new_volume(&mut w, &root, None);
    let id = id_of(&w.ok(Post, &format!("{root}/attachments"), attachment(&volume, "a")));
    let mut find = |kind: &str, name: &str| {
        let found = w.ok(Get, &format!("/identity/v3/{kind}?name={name}"), Value::Null);
        found[kind][0]["id"].as_str().unwrap().to_owned()
    };

    let users = format!("/identity/v3/projects/{}/users", find("projects", "admin"));
    let roles = format!("{users}/{}/roles", find("users", "admin"));
    let reader = find("roles", "reader");
    let admin = find("roles", "admin");

    // The last administrator cannot give up its role.
    let next = json!({"user": {"name": "next", "password": "a password"}});
    let next = id_of(&w.ok(Post, "/identity/v3/users", next));
    w.ok(Put, &format!("{users}/{next}/roles/{admin}"), Value::Null);

    w.ok(Put, &format!("{roles}/{reader}"), Value::Null);
    w.ok(Delete, &format!("{roles}/{admin}"), Value::Null);

    let shown = w.ok(Get, &format!("{root}/attachments/{id}"), Value::Null).to_string();
    assert!(shown.contains("target_iqn") && !shown.contains("auth_password"));
}

#[test]
fn silent_gateways_leave_no_attachment_behind_and_end_none() {
    let (mut w, _, root) = iscsi_site(2);
    let volume = new_volume(&mut w, &root, None);
    let token = w.admin.clone();
    let refused = |w: &mut World, method, path: &str, body: Value| {
        let number = w.send(method, path, &token, "volume 3.70", &body);
        until(w, |w| w.answers.contains_key(&number));
        assert_eq!(w.answers[&number].status, 503);
        w.state().unwrap().volume.attachments.len()
    };

    let attachments = format!("{root}/attachments");
    w.stalled = w.now + Duration::from_secs(30);
    assert_eq!(refused(&mut w, Post, &attachments, attachment(&volume, "a")), 0);

    let path = format!("{attachments}/{}", id_of(&w.ok(Post, &attachments, attachment(&volume, "a"))));
    w.targets.is_silent = true;
    assert_eq!(refused(&mut w, Delete, &path, Value::Null), 1);
    assert!(w.ok(Get, &format!("{root}/messages"), Value::Null).to_string().contains("does not answer"));

    w.targets.is_silent = false;
    w.ok(Delete, &path, Value::Null);
    assert!(w.targets.logins.is_empty());
    assert_eq!(w.ok(Get, &format!("{root}/messages"), Value::Null)["messages"], json!([]));
}

#[test]
fn a_connection_without_an_attachment_ends_when_the_volume_is_free() {
    let (mut w, _, root) = iscsi_site(3);
    let path = format!("{root}/volumes/{}/action", new_volume(&mut w, &root, None));
    let of = |name: &str, initiator: &str| json!({name: {"connector": {"initiator": initiator}}});
    assert_eq!(w.api_request(Post, &path, of("os-initialize_connection", "a")).status, 400);
    w.ok(Post, &path, json!({"os-reserve": {}}));
    w.ok(Post, &path, of("os-initialize_connection", "a"));

    let info = w.ok(Post, &path, of("os-initialize_connection", "b"))["connection_info"].take();
    w.ok(Post, &path, of("os-terminate_connection", "a"));
    assert_eq!(json!(w.targets.secrets()), json!([info["data"]["auth_password"]]));
    w.ok(Post, &path, json!({"os-unreserve": {}}));
    until(&mut w, |w| w.targets.logins.is_empty());
}

#[test]
fn a_type_chooses_and_a_deletion_waits_for_the_gateways() {
    let (mut w, network, root) = iscsi_site(4);
    assert!(configure(&mut w, Protocol::Rbd, Some("iscsi")));

    let kind = json!({"name": "san", "extra_specs": {"storage_protocol": "iSCSI"}});
    w.ok(Post, &format!("{root}/types"), json!({"volume_type": kind}));
    server_with_volume(&mut w, &network, &root);

    let san = new_volume(&mut w, &root, Some("san"));
    w.ok(Post, &format!("{root}/attachments"), attachment(&san, "a"));
    assert_eq!(Vec::from_iter(w.targets.logins.keys()), [&san]);
    w.targets.is_silent = true;

    let reset = json!({"os-reset_status": {"status": "available", "attach_status": "detached"}});
    w.ok(Post, &format!("{root}/volumes/{san}/action"), reset);
    w.ok(Delete, &format!("{root}/volumes/{san}"), Value::Null);
    w.run(100);
    assert!(w.volumes.contains_key(&san));

    w.targets.is_silent = false;
    until(&mut w, |w| !w.volumes.contains_key(&san));
    assert!(w.targets.logins.is_empty());
}

#[test]
fn each_host_of_a_server_has_its_own_secret_for_as_long_as_it_has_the_server() {
    let (mut w, network, root) = iscsi_site(5);
    let (server, volume) = server_with_volume(&mut w, &network, &root);
    let first = secrets_of(&w, 0);
    assert_eq!((first.len(), &first), (1, &w.targets.secrets()));
    let xml = w.hosts[0].fake.definition(server.parse().unwrap()).unwrap();
    assert!(
        xml.contains(&format!("volume-{volume}/0"))
            && xml.contains("192.0.2.200")
            && !xml.contains(&first[0])
    );
    let id = w.state().unwrap().volume.attachments.iter().next().unwrap().id.clone();
    let shown = w.ok(Get, &format!("{root}/attachments/{id}"), Value::Null).to_string();
    assert!(shown.contains("target_iqn") && !shown.contains("auth_password"));

    w.targets.is_silent = true;
    migrate(&mut w, &server, 1);
    w.run(50);
    assert_eq!(copies(&w, &server), [(0, Running)]);
    w.targets.is_silent = false;
    until(&mut w, |w| host_of(w, &server) == "node-1" && w.targets.secrets() == secrets_of(w, 1));
    assert_ne!(secrets_of(&w, 1), first);
    settle(&mut w, &server, "ACTIVE");
    w.ok(Delete, &format!("/compute/v2.1/servers/{server}/os-volume_attachments/{volume}"), Value::Null);
    until(&mut w, |w| w.targets.logins.is_empty());
}

#[test]
fn a_server_restarts_elsewhere_only_when_its_failed_host_has_lost_its_login() {
    let (mut w, network, root) = iscsi_site(6);
    let (server, _) = server_with_volume(&mut w, &network, &root);
    let old = secrets_of(&w, 0);
    w.targets.is_silent = true;
    w.hosts[0].cut_until = Duration::MAX;
    until(&mut w, |w| host_of(w, &server) == "node-1");
    w.run(100);
    assert!(!copies(&w, &server).contains(&(1, Running)));
    assert_eq!(w.targets.secrets(), old);

    w.targets.is_silent = false;
    until(&mut w, |w| copies(w, &server).contains(&(1, Running)));
    assert_eq!(w.targets.secrets(), secrets_of(&w, 1));
    assert_ne!(w.targets.secrets(), old);
}
