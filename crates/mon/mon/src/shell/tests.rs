//! A follower whose global ids are used up: what it does while the messenger holds a login in its hands.

use super::*;
use cephx::env::testing::TestEnv;
use ensemble::store;
use mon_core::{MemberNews, MonConfig, Proposal, QuorumInfo};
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
        quorum: ensemble::quorum_config(1),
    };
    let ensemble = Ensemble::new(member, core, db, &opened.loaded).unwrap();
    let info = QuorumInfo {
        state: MonState::Peon,
        leader: Some("b".into()),
        quorum: vec!["a".into(), "b".into()],
        election_epoch: 8,
        ..QuorumInfo::default()
    };
    let shell = Shell::new(ensemble, env, AuthConfig::default(), mpsc::unbounded_channel().0);
    shell.ensemble.set_members(vec![("b".to_owned(), AddrVec::default())]);
    shell.ensemble.set_info(info);
    shell.ensemble.event(Event::Readable(true));
    shell.ensemble.forget_waiting();
    shell
}

/// The questions for ids that the leader was asked: for which life of this monitor.
fn questions(shell: &Shell) -> Vec<u64> {
    let life = |m: Message| m.decode::<MemberNews>().ok()?.wants_global_ids;
    shell.ensemble.waiting_for("b").into_iter().filter_map(life).collect()
}

/// How often it was asked.
fn asked(shell: &Shell) -> usize {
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
        assert_eq!((asked(&shell), shell.ensemble.is_settled()), (0, true));
        turn().await;
        assert_eq!(asked(&shell), 1, "ten thousand logins, one question");

        // The answer may be lost: the next login asks again.
        assert_eq!(db.new_global_id(), None);
        turn().await;
        assert_eq!((asked(&shell), shell.ensemble.is_settled()), (2, true));

        let range = |first: u64, life: u64| {
            let mut p = Proposal { version: shell.core().version() + 1, batch: Default::default() };
            p.batch.put("auth/gid_range/a", denc::to_bytes(&((first, first + 2), life), denc::Features::ALL));
            p.batch.put("paxos/version", denc::to_bytes(&p.version, denc::Features::ALL));
            shell.ensemble.event(Event::Committed(p));
        };
        let life = questions(&shell)[0];
        // What a monitor of this name was given in another life, it may have used; it comes again after a
        // crash before it was applied on disk.
        range(5000, life ^ 1);
        assert_eq!(db.new_global_id(), None);
        range(9000, life);
        assert_eq!([(); 3].map(|()| db.new_global_id()), [Some(9001), Some(9002), None]);
        shell.ensemble.close();
    });
}
