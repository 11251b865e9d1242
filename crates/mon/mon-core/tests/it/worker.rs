//! The manager's worker: it gets a key, its jobs answer commands, and a manager that follows shuts it out.

use bytes::Bytes;
use messages::mgr::{MMgrCommand, MMgrCommandReply};
use mgr_core::rbd::{Done, ImageInfo, Job, JobId, PoolContents, WorkerRequest};
use mgr_core::volumes::Report;
use mon_core::testing::{FSID, World};
use mon_core::{MemberReport, MonEffect, MonEvent, QuorumInfo, Role, SessionId, VOLUMES_WORKER, WORKER};
use std::net::SocketAddr;
use types::{AddrType, AddrVec, EntityAddr, Errno, MonState};

/// A cluster with a pool for images.
fn images() -> World {
    let mut w = World::new(1);
    for c in [
        r#"{"prefix":"osd pool create","pool":"p","pg_num":1}"#,
        r#"{"prefix":"osd pool application enable","pool":"p","app":"rbd"}"#,
    ] {
        let (ret, text, _) = w.command(Role::Mon, c);
        assert_eq!(ret, 0, "{text}");
    }

    w
}

/// The job that was ordered last, taken away with all others.
fn job(w: &mut World) -> (JobId, Job) {
    match std::mem::take(&mut w.worker_requests).pop() {
        Some(WorkerRequest::Begin(id, job)) => (id, job),
        other => panic!("{other:?}"),
    }
}

fn send(w: &mut World, id: SessionId, json: &str) {
    w.send(id, &MMgrCommand { fsid: FSID, cmd: vec![json.to_owned()], data: Bytes::new() });
}

const REMOVE: &str = r#"{"prefix":"rbd task add remove","image_spec":"p/i"}"#;

fn at(port: u16) -> AddrVec {
    AddrVec(vec![EntityAddr::new(AddrType::Msgr2, SocketAddr::from(([127, 0, 0, 1], port)), 77)])
}

#[test]
fn a_command_is_answered_when_its_jobs_are_done() {
    let mut w = images();
    w.worker_requests.clear();
    w.advance(1);
    let (pool, read) = job(&mut w);
    assert!(matches!(read, Job::ReadPool(_)), "{read:?}");

    let (ret, _, key) = w.command(Role::Mon, &format!(r#"{{"prefix":"auth get","entity":"{WORKER}"}}"#));
    let key = String::from_utf8_lossy(&key).into_owned();
    assert!(ret == 0 && key.contains("caps osd = \"profile rbd\""), "{key}");

    let csi = w.open(Role::Mgr, "client.csi", 9000, "profile rbd pool=p");
    send(&mut w, csi, REMOVE);
    assert!(w.take::<MMgrCommandReply>(csi).is_empty() && w.worker_requests.is_empty());
    w.event(MonEvent::Worked(pool, Ok(Done::Pool(PoolContents::default()))));

    let (stat_job, _) = job(&mut w);
    w.event(MonEvent::Worked(
        stat_job,
        Ok(Done::Image(ImageInfo { id: "1".into(), ..ImageInfo::default() })),
    ));

    let (keep, kept) = job(&mut w);
    assert!(matches!(kept, Job::Keep { .. }) && w.take::<MMgrCommandReply>(csi).is_empty());
    w.event(MonEvent::Worked(keep, Ok(Done::Nothing)));

    let answer = w.take::<MMgrCommandReply>(csi).pop().expect("an answer");
    assert!(answer.r == 0 && answer.data.starts_with(b"{\"sequence\": 1, "), "{answer:?}");
    assert!(matches!(job(&mut w).1, Job::Work { .. }));

    // A user with rights on another pool sees nothing of this.
    let other = w.open(Role::Mgr, "client.x", 9000, "profile rbd pool=q");
    send(&mut w, other, REMOVE);

    let answer = w.take::<MMgrCommandReply>(other).pop().expect("an answer");
    let why = "not authorized on pool=p, namespace=";
    assert_eq!((answer.r, answer.rs.as_str()), (Errno::EACCES.negated(), why));
    send(&mut w, other, r#"{"prefix":"rbd task list"}"#);
    assert_eq!(w.take::<MMgrCommandReply>(other)[0].data, "[]\n");
}

#[test]
fn who_waits_for_the_worker_when_the_manager_goes_must_ask_the_next_one() {
    let mut w = images();
    w.advance(1);
    let (pool, _) = job(&mut w);
    w.event(MonEvent::Worked(pool, Ok(Done::Pool(PoolContents::default()))));
    let csi = w.open(Role::Mgr, "client.csi", 9000, "allow *");
    send(&mut w, csi, REMOVE);

    let follows = QuorumInfo {
        state: MonState::Peon,
        leader: Some("b".into()),
        quorum: vec!["a".into(), "b".into()],
        election_epoch: 8,
        ..QuorumInfo::default()
    };

    let now = w.now();
    let effects = w.core.handle(now, MonEvent::Quorum(follows));
    assert!(effects.iter().any(|e| matches!(e, MonEffect::Work(WorkerRequest::Stop))));
    assert!(effects.iter().any(|e| matches!(e, MonEffect::Close(id) if *id == csi)));
}

#[test]
fn the_next_manager_shuts_the_worker_out() {
    let mut w = images();
    w.event(MonEvent::WorkerAt(at(0)));

    let (_, _, dump) = w.command(Role::Mon, r#"{"prefix":"mgr dump","format":"json"}"#);
    let dump = String::from_utf8_lossy(&dump).into_owned();
    assert!(
        dump.contains(r#""active_clients":[{"name":"rbd_support","addrvec":[{"type":"v2","addr":"127.0.0.1:0","nonce":77}]}]"#),
        "{dump}"
    );
    assert!(w.core.osdmap().blocklist.is_empty());

    // The same monitor after a restart is another manager.
    w.event(MonEvent::MemberReport(MemberReport {
        name: "a".into(),
        mgr_addrs: at(6900),
        ..MemberReport::default()
    }));

    w.advance(1);
    assert!(w.core.osdmap().is_blocklisted(&at(0).0[0]));

    let (_, _, dump) = w.command(Role::Mon, r#"{"prefix":"mgr dump","format":"json"}"#);
    assert!(String::from_utf8_lossy(&dump).contains(r#""active_clients":[]"#));
}

#[test]
fn volumes_have_a_worker_and_a_user_of_their_own_from_the_first_command_on() {
    let mut w = images();
    for c in [
        r#"{"prefix":"osd pool create","pool":"meta","pg_num":1}"#,
        r#"{"prefix":"osd pool create","pool":"data","pg_num":1}"#,
        r#"{"prefix":"fs new","fs_name":"v","metadata":"meta","data":"data"}"#,
    ] {
        assert_eq!(w.command(Role::Mon, c).0, 0, "{c}");
    }
    let user = format!(r#"{{"prefix":"auth get","entity":"{VOLUMES_WORKER}"}}"#);
    let manila = w.open(Role::Mgr, "client.manila", 9000, "allow module volumes rw");
    send(&mut w, manila, r#"{"prefix":"fs subvolume ls","vol_name":"none"}"#);
    assert_eq!(w.take::<MMgrCommandReply>(manila)[0].rs, "FS 'none' not found");
    assert_eq!(w.command(Role::Mon, &user).0, Errno::ENOENT.negated());

    send(&mut w, manila, r#"{"prefix":"fs subvolume ls","vol_name":"v"}"#);
    let Some(WorkerRequest::Volumes(request)) = w.worker_requests.pop() else {
        panic!("no order: {:?}", w.worker_requests)
    };
    assert_eq!(w.command(Role::Mon, &user).0, 0);
    w.event(MonEvent::Volumes(Report::Answered(request.command.unwrap().token, command::text("[]"))));
    assert_eq!(w.take::<MMgrCommandReply>(manila)[0].data, "[]");

    w.event(MonEvent::WorkerAt(at(1)));
    w.event(MonEvent::Volumes(Report::At(at(2))));
    w.event(MonEvent::MemberReport(MemberReport {
        name: "a".into(),
        mgr_addrs: at(6900),
        ..MemberReport::default()
    }));
    w.advance(1);
    assert!([1, 2].iter().all(|port| w.core.osdmap().is_blocklisted(&at(*port).0[0])));
}

#[test]
fn the_volumes_user_of_an_earlier_release_gets_the_pool_of_nfs() {
    let mut w = images();
    let caps = r#"["mon","profile mgr","mds","allow *","osd","allow rw tag cephfs data=*"]"#;
    let create = format!(r#"{{"prefix":"auth get-or-create","entity":"{VOLUMES_WORKER}","caps":{caps}}}"#);
    assert_eq!(w.command(Role::Mon, &create).0, 0);

    let manila = w.open(Role::Mgr, "client.manila", 9000, "allow module nfs r");
    send(&mut w, manila, r#"{"prefix":"nfs cluster ls"}"#);
    assert!(matches!(w.worker_requests.pop(), Some(WorkerRequest::Volumes(_))));

    let (_, _, keyring) =
        w.command(Role::Mon, &format!(r#"{{"prefix":"auth get","entity":"{VOLUMES_WORKER}"}}"#));
    assert!(String::from_utf8_lossy(keyring.as_ref()).contains("data=*, allow rw pool=.nfs"));
}
