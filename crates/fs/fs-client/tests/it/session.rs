//! The session's machine against a scripted MDS.

use denc::Features;
use fs_client::{Call, Effect, Reply, Session};
use fs_types::client::*;
use fs_types::{Caps, Ino, Mode};
use messages::{MCommand, MCommandReply, Message, Payload};
use std::time::Duration;
use types::mdsmap::{MdsInfo, MdsMap, state};
use types::{Errno, Utime};

const NOW: Utime = Utime::from_secs(1000);

struct Lab {
    session: Session,
    sent: Vec<Message>,
    done: Vec<(u64, Result<Reply, Errno>)>,
}

impl Lab {
    fn new() -> Lab {
        Lab {
            session: Session::new("test", "host", Duration::from_secs(120)),
            sent: Vec::new(),
            done: Vec::new(),
        }
    }

    /// A session that is open, with one request on its way.
    fn with_request() -> (Lab, u64) {
        let mut lab = Lab::new();
        lab.rank_is(1, state::ACTIVE);
        let tid = lab.mkdir();
        assert_eq!(lab.take::<MClientSession>()[0].op, SessionOp::RequestOpen);

        lab.receive(&MClientSession::new(SessionOp::Open, 0), 0);
        assert_eq!(lab.take::<MClientRequest>().len(), 1);
        (lab, tid)
    }

    fn step<T>(&mut self, step: impl FnOnce(&mut Session) -> T) -> T {
        let result = step(&mut self.session);
        for effect in self.session.take_effects() {
            match effect {
                Effect::Send(msg) => self.sent.push(msg),
                Effect::Done(tid, result) => self.done.push((tid, *result)),
                Effect::Connect(_) | Effect::Disconnect => {}
            }
        }

        result
    }

    fn rank_is(&mut self, global_id: u64, state: i32) {
        let mds_info = [(global_id, MdsInfo { global_id, state, ..MdsInfo::default() })].into();
        let map = MdsMap { mds_info, up: [(0, global_id)].into(), session_timeout: 60, ..MdsMap::default() };
        self.step(|session| session.handle_map(Some(&map)));
    }

    fn mkdir(&mut self) -> u64 {
        let request = MClientRequest { op: Op::Mkdir(Mode(0o755)), ..MClientRequest::default() };
        self.step(|session| session.submit(NOW, Call::Request(Box::new(request))))
    }

    fn receive(&mut self, payload: &impl Payload, tid: u64) {
        self.step(|session| session.handle_message(&Message::new(payload, Features::ALL).with_tid(tid)));
    }

    fn take<P: Payload>(&mut self) -> Vec<P> {
        self.sent.extract_if(.., |msg| msg.header.kind == P::KIND).map(|msg| msg.decode().unwrap()).collect()
    }

    fn reply_unsafely(&mut self, tid: u64) {
        let cap = CapGrant { caps: Caps::ANY, cap_id: 5, seq: 3, ..CapGrant::default() };
        let target = Some(InodeStat { ino: Ino(77), cap, ..InodeStat::default() });
        let mut reply = MClientReply::default();
        reply.set_trace(&Trace { dentry: None, target }, Features::ALL);
        self.receive(&reply, tid);
    }

    fn reply_safely(&mut self, tid: u64) -> Reply {
        self.receive(&MClientReply { safe: true, ..MClientReply::default() }, tid);
        self.done.pop().filter(|(done, _)| *done == tid).unwrap().1.unwrap()
    }
}

#[test]
fn a_change_ends_when_it_is_safe_and_its_cap_goes_back_at_once() {
    let (mut lab, tid) = Lab::with_request();
    lab.reply_unsafely(tid);
    assert!(lab.done.is_empty());
    assert_eq!(
        lab.take::<MClientCapRelease>()[0].caps,
        [CapRelease { ino: Ino(77), cap_id: 5, mseq: 0, issue_seq: 3 }]
    );
    assert_eq!(lab.take::<MClientSession>()[0].op, SessionOp::RequestFlushMdlog);
    assert_eq!(lab.reply_safely(tid).target.unwrap().ino, Ino(77));
}

#[test]
fn the_next_mds_gets_a_reconnect_and_a_retry_and_the_unsafe_reply_is_forgotten() {
    let (mut lab, tid) = Lab::with_request();
    lab.reply_unsafely(tid);
    lab.sent.clear();
    lab.rank_is(2, state::REPLAY);
    assert!(lab.sent.is_empty());

    lab.rank_is(2, state::RECONNECT);
    assert_eq!((lab.take::<MClientReconnect>().len(), lab.sent.len()), (1, 0));
    lab.rank_is(2, state::ACTIVE);

    let retry = &lab.take::<MClientRequest>()[0];
    assert_eq!((retry.num_retry, retry.oldest_client_tid, retry.flags), (1, tid, RequestFlags::NONE));
    assert_eq!(lab.reply_safely(tid).target, None);
}

#[test]
fn a_session_that_missed_the_reconnect_is_lost() {
    let (mut lab, tid) = Lab::with_request();
    lab.rank_is(2, state::ACTIVE);
    let later = lab.mkdir();
    assert!(lab.session.is_lost() && lab.sent.is_empty());
    assert_eq!(lab.done, [(tid, Err(Errno::ESHUTDOWN)), (later, Err(Errno::ESHUTDOWN))]);
}

#[test]
fn a_session_whose_mds_went_before_it_opened_goes_on_with_the_next() {
    // What the next MDS answers to the reconnect, if that comes in time.
    for answer in [Some(SessionOp::Open), Some(SessionOp::Close), None] {
        let mut lab = Lab::new();
        lab.rank_is(1, state::ACTIVE);
        let tid = lab.mkdir();
        lab.sent.clear();

        if answer.is_some() {
            lab.rank_is(2, state::RECONNECT);
            assert_eq!(lab.take::<MClientReconnect>().len(), 1);
        }
        lab.rank_is(2, state::ACTIVE);
        assert!(lab.take::<MClientRequest>().is_empty());
        if let Some(answer) = answer {
            lab.receive(&MClientSession::new(answer, 0), 0);
        }
        if answer != Some(SessionOp::Open) {
            assert_eq!(lab.take::<MClientSession>()[0].op, SessionOp::RequestOpen);
            lab.receive(&MClientSession::new(SessionOp::Open, 0), 0);
        }

        assert_eq!(lab.take::<MClientRequest>()[0].num_retry, 0);
        lab.reply_safely(tid);
    }
}

#[test]
fn only_a_call_that_no_mds_has_seen_times_out() {
    let (mut lab, sent) = Lab::with_request();
    lab.rank_is(2, state::REPLAY);
    let unsent = lab.mkdir();
    lab.step(|session| session.tick(NOW + Duration::from_secs(120)));
    assert_eq!(lab.done, [(unsent, Err(Errno::ETIMEDOUT))]);
    lab.step(|session| session.handle_map(None));
    assert_eq!(lab.done[1], (sent, Err(Errno::ENXIO)));
}

#[test]
fn a_close_is_repeated_for_each_message_that_crosses_it() {
    let (mut lab, _) = Lab::with_request();
    lab.step(Session::close);
    lab.receive(&MClientLease { action: LeaseAction::Revoke, seq: 9, ..MClientLease::default() }, 0);
    assert_eq!(lab.take::<MClientLease>()[0].action, LeaseAction::Release);
    assert_eq!(
        lab.take::<MClientSession>(),
        [0, 1].map(|seq| MClientSession::new(SessionOp::RequestClose, seq))
    );

    lab.receive(&MClientSession::new(SessionOp::Close, 0), 0);
    assert!(!lab.session.is_connected());
}

#[test]
fn a_command_for_one_daemon_keeps_its_error_and_is_not_sent_to_the_next() {
    let (mut lab, _) = Lab::with_request();
    let command = MCommand { fsid: Default::default(), cmd: vec!["{}".into()], data: Default::default() };
    let answered = lab.step(|session| session.submit(NOW, Call::CommandOnce(command.clone())));
    let lost = lab.step(|session| session.submit(NOW, Call::CommandOnce(command.clone())));
    assert_eq!(lab.take::<MCommand>().len(), 2);

    let refusal = MCommandReply { r: Errno::EPERM.negated(), rs: "why".into(), data: "sets".into() };
    lab.receive(&refusal, answered);
    assert_eq!(lab.done.pop(), Some((answered, Ok(Reply { command: Some(refusal), ..Reply::default() }))));

    lab.rank_is(2, state::RECONNECT);
    lab.rank_is(2, state::ACTIVE);
    assert_eq!(lab.done, [(lost, Err(Errno::ECANCELED))]);
    assert_eq!((lab.take::<MCommand>().len(), lab.take::<MClientRequest>().len()), (0, 1));
}
