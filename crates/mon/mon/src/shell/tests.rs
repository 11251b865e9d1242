//! Logins at a follower that is behind, or whose global ids are used up.

use super::*;
use cephx::env::testing::TestEnv;
use mon_core::{MemberReport, MonConfig, Proposal, QuorumInfo};
use msgr::auth::{METHOD_CEPHX, ServerStep};
use raft_group::store;
use replica::MemberConfig;
use types::MonState;

/// A monitor `a` that follows `b`, with which it has no session yet: what it tells `b` waits.
fn follower(dir: &std::path::Path) -> Rc<Shell> {
    let env = Rc::new(TestEnv::new(1));
    let keys = mon_core::testing::new_disk(&env);
    store::create(dir, &keys, quorum::NodeId(5), false).unwrap();

    let db = store::open(dir, "a", quorum::NodeId(5), u16::MAX).unwrap();
    let opened = store::read_all(&db).unwrap();
    let cfg = MonConfig {
        name: "a".into(),
        version: String::new(),
        auth: AuthConfig::default(),
        ..Default::default()
    };

    let core = MonCore::new(cfg, opened.keys, env.clone()).unwrap();
    let member = MemberConfig {
        name: "a".into(),
        cluster: core.fsid(),
        addrs: AddrVec::default(),
        may_found: false,
        quorum: raft_group::quorum_config(1),
    };

    let raft_group = RaftGroup::new(member, core, db, &opened.loaded).unwrap();
    let info = QuorumInfo {
        state: MonState::Peon,
        leader: Some("b".into()),
        quorum: vec!["a".into(), "b".into()],
        election_epoch: 8,
        ..QuorumInfo::default()
    };

    let shell = Shell::new(raft_group, env, AuthConfig::default(), mpsc::unbounded_channel().0);
    shell.raft_group.set_members(vec![("b".to_owned(), AddrVec::default())]);
    shell.raft_group.set_info(info);
    shell.raft_group.event(Event::Readable(true));
    shell.raft_group.forget_waiting();
    shell
}

/// The questions for ids that the leader was asked: for which incarnation of this monitor.
fn questions(shell: &Shell) -> Vec<u64> {
    let incarnation = |m: Message| m.decode::<MemberReport>().ok()?.wants_global_ids;
    shell.raft_group.waiting_for("b").into_iter().filter_map(incarnation).collect()
}

/// How often it was asked.
fn request_count(shell: &Shell) -> usize {
    questions(shell).len()
}

/// What spawned itself has its turn.
async fn turn() {
    for _ in 0..4 {
        tokio::task::yield_now().await;
    }
}

#[test]
fn a_follower_without_global_ids_asks_once_and_after_the_login() {
    let dir = tempfile::tempdir().unwrap();
    let rt = tokio::runtime::Builder::new_current_thread().build().unwrap();
    tokio::task::LocalSet::new().block_on(&rt, async {
        let shell = follower(dir.path());
        let db = Db(Rc::downgrade(&shell));
        for _ in 0..10_000 {
            assert_eq!(db.new_global_id(), None);
        }
        // Here the messenger, which asked, is in the middle of a login: nothing may be sent, so nothing may
        // be handled.
        assert_eq!((request_count(&shell), shell.raft_group.is_settled()), (0, true));
        turn().await;
        assert_eq!(request_count(&shell), 1, "ten thousand logins, one question");

        // The answer may be lost: the next login asks again.
        assert_eq!(db.new_global_id(), None);
        turn().await;
        assert_eq!((request_count(&shell), shell.raft_group.is_settled()), (2, true));

        let range = |first: u64, incarnation: u64| {
            let mut p = Proposal { version: shell.core().version() + 1, batch: Default::default() };
            p.batch.put(
                "auth/gid_range/a",
                denc::to_bytes(&((first, first + 2), incarnation), denc::Features::ALL),
            );
            p.batch.put("paxos/version", denc::to_bytes(&p.version, denc::Features::ALL));
            shell.raft_group.event(Event::Committed(p));
        };
        let incarnation = questions(&shell)[0];
        // What a monitor of this name was given in another incarnation, it may have used; it comes again
        // after a crash before it was applied on disk.
        range(5000, incarnation ^ 1);
        assert_eq!(db.new_global_id(), None);
        range(9000, incarnation);
        assert_eq!([(); 3].map(|()| db.new_global_id()), [Some(9001), Some(9002), None]);
        shell.raft_group.close();
    });
}

#[test]
fn a_follower_that_is_behind_refuses_no_login() {
    let dir = tempfile::tempdir().unwrap();
    let side = Side { shell: follower(dir.path()), role: Role::Mon };
    let unknown_user = || {
        let peer_type = EntityType::CLIENT;
        let from = ([127, 0, 0, 1], 1).into();
        let mut login = side.server_auth(&AcceptInfo { peer_type, from, is_v1: false, conn_id: 1 }).unwrap();
        let name = AuthName::new(peer_type, "new");
        let request = denc::to_bytes(&(cephx::proto::MODE_MON, (name, 7u64)), denc::Features::ALL);
        let challenge = login.handle_request(peer_type, METHOD_CEPHX, &[MODE_CRC], request);
        assert!(matches!(challenge, ServerStep::More(_)), "{challenge:?}");

        let proof = (cephx::proto::request::AUTH_SESSION_KEY, cephx::proto::CephXAuthenticate::default());
        match login.handle_more(denc::to_bytes(&proof, denc::Features::ALL)) {
            ServerStep::Bad { result, .. } => result,
            step => panic!("{step:?}"),
        }
    };
    assert_eq!(unknown_user(), Errno::EACCES.negated());

    // Its log has an entry that it has not applied: perhaps this very user.
    side.shell.raft_group.event(Event::Readable(false));
    assert_eq!(unknown_user(), Errno::EAGAIN.negated());

    side.shell.raft_group.event(Event::Readable(true));
    assert_eq!(unknown_user(), Errno::EACCES.negated());
    side.shell.raft_group.close();
}
