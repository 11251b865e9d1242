//! Servers with volumes in another cluster: their hosts' secrets, and their fences.

use crate::evacuations::{cut, mend, runs_on, wait};
use crate::fences::address;
use crate::migrations::{act, boot, copies, migrate, site, until};
use crate::servers::{id_of, settle, volume_root};
use crate::world::World;
use cloud_core::members::Command;
use cloud_core::storage::{Account, Backend, CephPool, Cluster, Owner};
use cloud_core::volume::settings::{Change, Update};
use host_state::Server;
use host_state::source::Credential;
use http_core::Method::{Delete, Post};
use libvirt_core::State::Running;
use serde_json::{Value, json};

/// Makes another cluster the only backend, and attaches a volume of it.
fn attach_far(w: &mut World, server: &str) -> String {
    let account = Account { cluster: Some("far".into()), user: "far".into() };
    let pool = CephPool { account: account.clone(), name: "far".into() };
    let cluster = Cluster { monitors: vec![("192.0.2.200".into(), 6789)], ..Cluster::default() };
    let update = Box::new(Update {
        backends: vec![Backend::new("far", pool, Owner::Command)],
        retires: vec![Owner::Default],
        clusters: [("far".into(), cluster)].into(),
        keys: vec![(account, Credential("a2V5".into()))],
        ..Update::default()
    });
    w.command(|_| Command::Storage(Change::Update(update.clone()))).unwrap();

    let volumes = format!("{}/volumes", volume_root(w));
    let volume = id_of(&w.ok(Post, &volumes, json!({"volume": {"size": 1}})));
    w.run(15);

    let attachments = format!("/compute/v2.1/servers/{server}/os-volume_attachments");
    w.ok(Post, &attachments, json!({"volumeAttachment": {"volumeId": volume}}));
    let image = format!("far/volume-{volume}");
    until(w, |w| w.domains(0)[server].disks.contains_key(&image));
    image
}

fn hosts_with_a_key(w: &World) -> Vec<usize> {
    let has_key =
        |n: &usize| w.hosts[*n].desired.servers.iter().flat_map(Server::disk_sources).next().is_some();
    (0..w.hosts.len()).filter(has_key).collect()
}

/// The hypervisor starts no guest whose secret it lacks.
#[test]
fn a_key_follows_its_server_through_a_migration_and_a_power_cut() {
    let (mut w, network) = site(1, 3);
    let id = boot(&mut w, &network, "small");
    let image = attach_far(&mut w, &id);
    assert_eq!(hosts_with_a_key(&w), [0]);

    migrate(&mut w, &id, 1);
    until(&mut w, |w| copies(w, &id) == [(1, Running)] && hosts_with_a_key(w) == [1]);
    settle(&mut w, &id, "ACTIVE");
    w.power_cut(1);
    w.revive(1);
    until(&mut w, runs_on(&id, 1));
    assert!(w.domains(1)[&id].disks.contains_key(&image));
}

#[test]
fn a_cluster_that_takes_no_fence_holds_up_only_its_own_servers() {
    for is_evacuated in [false, true] {
        let (mut w, network) = site(2, 2);
        let [near, far] = [(); 2].map(|()| boot(&mut w, &network, "small"));
        attach_far(&mut w, &far);
        w.fences.is_other_silent = true;
        cut(&mut w, 0);
        until(&mut w, runs_on(&near, 1));
        if is_evacuated {
            assert_eq!(act(&mut w, &far, "79", json!({"evacuate": {}})).0, 200);
        }
        wait(&mut w, 30);
        assert_eq!(copies(&w, &far), [(0, Running)]);

        w.fences.is_other_silent = false;
        until(&mut w, runs_on(&far, 1));
        assert_eq!(w.fences.other_blocklist, [address(0)].into());
        mend(&mut w, 0);
        until(&mut w, |w| w.fences.blocklist.is_empty());
        assert!(w.fences.other_blocklist.is_empty() && w.domains(0).is_empty());
    }
}

#[test]
fn the_volume_of_a_deleted_server_is_reserved_until_its_host_is_fenced_in_its_cluster() {
    let (mut w, network) = site(3, 2);
    let id = boot(&mut w, &network, "small");
    attach_far(&mut w, &id);
    let status = |w: &World| w.state().unwrap().volume.volumes.iter().next().unwrap().status.word();

    // The agent's death alone fences nothing, so the server is gone before the fence begins.
    w.kill_agent(0);
    wait(&mut w, 70);
    w.ok(Delete, &format!("/compute/v2.1/servers/{id}"), Value::Null);
    settle(&mut w, &id, "gone");
    assert_eq!((status(&w), w.fences.blocklist.len()), ("reserved", 0));

    w.fences.is_other_silent = true;
    w.power_cut(0);
    until(&mut w, |w| !w.fences.blocklist.is_empty());
    wait(&mut w, 30);
    assert_eq!(status(&w), "reserved");

    w.fences.is_other_silent = false;
    until(&mut w, |w| status(w) == "available");
    assert_eq!(w.fences.other_blocklist, [address(0)].into());
}
