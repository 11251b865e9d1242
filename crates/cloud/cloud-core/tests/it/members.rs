//! The records of members: who may join and leave, and what a leader must blocklist. The simulation in
//! `agent-core` runs the same with a real log.

use crate::world::World;
use cloud_core::Options;
use cloud_core::identity::administrators::AdminReset;
use cloud_core::image::Flow;
use cloud_core::members::{Command, Incarnation, JobClient, Member, Response, reincarnate};
use http_core::Method::{Get, Post, Put};
use http_core::{Fault, Request};
use replica::{Event, Machine, QuorumInfo, ScrubReport};
use serde_json::{Value, json};
use std::time::Duration;
use types::Utime;

fn member(name: &str, api: &str, peer: &str) -> Member {
    Member::new(name, api.parse().unwrap(), peer.parse().unwrap())
}

fn numbered(n: u8) -> Member {
    let name = char::from(b'a' + n - 1).to_string();
    member(&name, &format!("192.0.2.{n}:5000"), &format!("192.0.2.{n}:5001"))
}

fn add(member: Member) -> Command {
    Command::Add { member, own: Member { node: Some(1), ..numbered(1) } }
}

pub fn run(w: &mut World, at: usize, command: &Command) -> Result<Response, Fault> {
    let random = w.request(Post, "/", &[], &Value::Null).random;
    Response::of(&w.send(at, command.request(random)).expect("an answer"))
}

#[track_caller]
pub fn refused(w: &mut World, command: &Command, why: &str) {
    let message = run(w, 0, command).unwrap_err().message;
    assert!(message.contains(why), "{message}");
}

/// Gives what the leader then wants of the log.
fn request_join(w: &mut World, name: &str, node: u64) -> Vec<String> {
    w.event(0, Event::JoinRequested { name: name.into(), node, addrs: Default::default() });
    std::mem::take(&mut w.log_changes)
}

fn in_log(w: &mut World, names: &[&str]) {
    w.event(0, Event::Members(names.iter().map(|name| (*name).to_owned()).collect()));
}

#[test]
fn only_the_first_store_that_asks_under_an_added_name_joins() {
    let mut w = World::new(1);
    assert!(request_join(&mut w, "b", 7).is_empty());
    run(&mut w, 0, &add(numbered(2))).unwrap();
    assert!(request_join(&mut w, "b", 7).is_empty(), "its record comes first");
    assert!(request_join(&mut w, "b", 8).is_empty());
    assert_eq!(request_join(&mut w, "b", 7), ["+b"]);
    refused(&mut w, &add(numbered(2)), "remove it first");
}

#[test]
fn a_blank_store_replaces_that_of_a_member_that_has_left_the_quorum() {
    let mut w = World::new(1);
    run(&mut w, 0, &add(numbered(2))).unwrap();
    request_join(&mut w, "b", 7);
    in_log(&mut w, &["a", "b"]);

    let alone = QuorumInfo::alone("a", 2, Utime::ZERO);
    w.event(0, Event::Quorum(QuorumInfo { quorum: vec!["a".into(), "b".into()], ..alone.clone() }));
    assert!(request_join(&mut w, "b", 8).is_empty() && !w.members[0].is_retired(7));

    w.event(0, Event::Quorum(alone));
    assert!(request_join(&mut w, "b", 8).is_empty(), "its record comes first");
    assert_eq!(request_join(&mut w, "b", 8), ["+b"]);
    assert!(w.members[0].is_retired(7));
}

#[test]
fn a_store_is_retired_only_when_it_has_left_the_log() {
    let mut w = World::new(1);
    run(&mut w, 0, &add(numbered(2))).unwrap();
    request_join(&mut w, "b", 7);
    in_log(&mut w, &["a", "b"]);
    run(&mut w, 0, &Command::Remove("b".into())).unwrap();
    assert_eq!(request_join(&mut w, "b", 7), ["-b"]);
    assert!(!w.members[0].is_retired(7));

    in_log(&mut w, &["a"]);
    assert!(w.members[0].is_retired(7) && w.members[0].membership().members.len() == 1);

    // Its admission was still in progress.
    in_log(&mut w, &["a", "b"]);
    assert_eq!(w.log_changes, ["-b"]);
}

#[test]
fn no_removal_costs_the_majority() {
    let mut w = World::new(1);
    (2..=3).for_each(|n| drop(run(&mut w, 0, &add(numbered(n))).unwrap()));
    refused(&mut w, &Command::Remove("a".into()), "no majority");
    in_log(&mut w, &["a", "b", "c"]);

    let quorum = vec!["a".into(), "b".into()];
    w.event(0, Event::Quorum(QuorumInfo { quorum, ..QuorumInfo::alone("a", 2, w.now) }));
    refused(&mut w, &Command::Remove("b".into()), "1 of 2 members are up");
    refused(&mut w, &Command::Remove("d".into()), "no member d");
    run(&mut w, 0, &Command::Remove("c".into())).unwrap();
}

#[test]
fn what_cannot_work_is_refused() {
    let mut old = World::on(1, Options::default(), |keys| drop(keys.remove(replica::level::KEY)));
    refused(&mut old, &add(numbered(2)), "finalize");
    run(&mut old, 0, &Command::Finalize).unwrap();
    run(&mut old, 0, &add(numbered(2))).unwrap();

    let mut w = World::new(1);
    refused(&mut w, &add(member("b c", "192.0.2.2:1", "192.0.2.2:2")), "letters");
    refused(&mut w, &add(member("a", "192.0.2.2:1", "192.0.2.2:2")), "already");
    refused(&mut w, &add(member("b", "192.0.2.1:5001", "192.0.2.2:2")), "in use");
    refused(&mut w, &add(member("b", "0.0.0.0:1", "192.0.2.2:2")), "one machine");
    refused(&mut w, &add(member("b", "127.0.0.1:1", "127.0.0.1:2")), "cannot reach");
    assert!(w.members[0].membership().members.is_empty());

    (2..=7).for_each(|n| drop(run(&mut w, 0, &add(numbered(n))).unwrap()));
    refused(&mut w, &add(numbered(8)), "7 members at most");
    refused(&mut w, &Command::ShareAddress("192.0.2.2:80".parse().ok()), "a member's own");
}

#[test]
fn no_client_can_send_a_command() {
    let mut w = World::new(1);
    for path in ["/", "/members", "/members/"] {
        let mut request =
            Request { port_of: "identity".into(), path: path.into(), ..add(numbered(2)).request([3; 32]) };
        request.headers.push(("x-auth-token".into(), w.admin.clone()));
        assert!(matches!(w.send(0, request).unwrap().status, 404 | 405), "{path}");
    }
}

#[test]
fn a_leader_learns_the_job_clients_of_those_before_it_and_a_former_one_records_none() {
    let mut w = World::new(3);
    let record = |w: &mut World, at: usize, user: &str, address: &str| {
        let client = JobClient {
            cluster: None,
            member: ["a", "b", "c"][at].into(),
            user: user.into(),
            address: address.into(),
        };
        run(w, at, &Command::RecordJobClient(client)).map(|response| response.stale_clients)
    };
    assert!(record(&mut w, 0, "cinder", "a1").unwrap().is_empty());
    assert!(record(&mut w, 0, "glance", "a2").unwrap().is_empty());

    w.elect(1);
    assert_eq!(record(&mut w, 0, "cinder", "a3").unwrap_err().status, 409);
    assert_eq!(record(&mut w, 1, "cinder", "b1").unwrap(), ["a1", "a2"]);

    // It dies before it has blocklisted them.
    w.elect(2);
    assert_eq!(record(&mut w, 2, "cinder", "c1").unwrap(), ["a1", "a2", "b1"]);
    run(&mut w, 2, &Command::ForgetJobClients(["a1", "a2", "b1"].map(String::from).into())).unwrap();
    assert_eq!(record(&mut w, 2, "cinder", "c2").unwrap(), ["c1"]);
}

#[test]
fn the_leader_hears_of_an_upload_at_another_member_until_its_image_is_deleted() {
    let mut w = World::new(3);
    let image = w.post("/image/v2/images", json!({"disk_format": "raw", "container_format": "bare"}));
    let path = format!("/image/v2/images/{}", image["id"].as_str().unwrap());

    let admin = w.admin.clone();
    let headers = [("x-auth-token", admin.as_str()), ("content-type", "application/octet-stream")];
    let request = w.request(Put, &format!("{path}/file"), &headers, &Value::Null);
    w.send(1, request).unwrap();
    let Some(Flow::Store { ticket, .. }) = w.flow.take() else { panic!("no upload") };
    run(&mut w, 1, &Command::ReportUpload(ticket.clone())).unwrap();

    let is_uploading = |after| w.members[0].view().is_uploading(w.now + Duration::from_secs(after), &ticket);
    assert_eq!([10, 30].map(is_uploading), [true, false]);
    w.ok(&admin, http_core::Method::Delete, &path, Value::Null);
    assert_eq!(run(&mut w, 1, &Command::ReportUpload(ticket)).unwrap_err().status, 410);
}

#[test]
fn an_agents_report_does_not_outlive_its_leader() {
    let mut w = World::new(3);
    let made = w.post("/compute/agents", json!({"agent": {"host": "node"}}));
    let headers = [("x-auth-token", made["agent"]["secret"].as_str().unwrap()), (levels::HEADER, "2")];
    let request = w.request(Post, "/compute/agents/node/told", &headers, &json!({}));
    w.mute = true;
    assert!(w.send(1, request).is_none());
    w.elect(2);
    assert_eq!(w.late().unwrap().status, 503);
}

fn incarnation(w: &World) -> Option<Incarnation> {
    w.members[0].state().members.incarnation().cloned()
}

#[test]
fn each_restore_is_a_new_incarnation_that_supersedes_its_ancestors() {
    let restored = |randoms: &[u8]| {
        let restore = |keys: &mut _| {
            randoms.iter().for_each(|n| drop(reincarnate(&[1; 32], keys, Utime::default(), [*n; 32])))
        };
        incarnation(&World::on(1, Options::default(), restore)).unwrap()
    };
    let original = restored(&[]);

    let first = restored(&[7]);
    let second = restored(&[8]);
    assert!(original.former.is_empty() && first.id != second.id);
    assert_eq!([&first.former, &second.former], [&[original.id].into(); 2]);
    assert_eq!(restored(&[7, 9]).former, [original.id, first.id].into());
}

#[test]
fn a_cloud_gets_its_incarnation_when_it_is_finalized() {
    let mut w = World::on(1, Options::default(), |keys| {
        keys.retain(|key, _| key != replica::level::KEY && !key.starts_with("members/incarnation/"));
        let before = keys.clone();
        assert!(reincarnate(&[1; 32], keys, Utime::default(), [7; 32]).is_none() && *keys == before);
    });
    assert_eq!(incarnation(&w), None);
    run(&mut w, 0, &Command::Finalize).unwrap();

    let first = incarnation(&w).unwrap();
    run(&mut w, 0, &Command::Finalize).unwrap();
    assert_eq!(incarnation(&w), Some(first));
}

#[test]
fn a_new_password_of_a_restore_needs_no_second_factor() {
    World::on(1, Options::default(), |keys| {
        let keys = &mut keys.clone();
        let vault = cloud_state::vault::Vault::new(&[1; 32]);
        let mut state = cloud_state::State::take(&vault, &mut keys.clone());
        let mut batch = replica::Batch::default();
        let mut admin = state.identity.users.iter().find(|user| user.name == "admin").unwrap().clone();
        admin.options.insert("multi_factor_auth_enabled".into(), json!(true));
        state.identity.users.put(admin.clone());
        state.stage(&vault, &mut batch);
        keys.extend(batch.changes.into_iter().filter_map(|(key, value)| Some((key, value?))));

        let options = &Options::default().roles;
        let reset =
            AdminReset { options, password_hash: "hash".into(), now: Default::default(), random: [2; 32] };
        let (state, _) = cloud_core::members::reset_admin(&[1; 32], keys, reset);
        assert!(state.identity.users.get(&admin.id).unwrap().options.is_empty());
    });
}

#[test]
fn a_store_that_no_majority_repairs_shows_in_health_until_a_scrub_passes() {
    let mut w = World::new(1);
    let is_reported_after = |w: &mut World, report| {
        w.event(0, Event::Members(vec!["a".to_owned()]));
        w.event(0, Event::Scrubbed(report));
        let health = w.ok(&w.admin.clone(), Get, "/compute/operator/health", Value::Null);
        health.to_string().contains("CLOUD_STORE_DAMAGED")
    };

    let rotten =
        ScrubReport { faulty: [("a".to_owned(), "rot".to_owned())].into(), ..ScrubReport::default() };
    assert!(is_reported_after(&mut w, rotten.clone()));
    assert!(!is_reported_after(&mut w, ScrubReport { has_majority: true, ..rotten.clone() }));
    assert!(is_reported_after(&mut w, rotten));
    assert!(!is_reported_after(&mut w, ScrubReport::default()));
}
