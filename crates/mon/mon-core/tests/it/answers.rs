//! Answers that speak of a change leave only after the commit that holds it, also those to whoever found the
//! change made already.

use denc::Features;
use messages::mon::{MMonCommand, pool_op};
use messages::{MPoolOp, MPoolOpReply, Message, kinds};
use mon_core::testing::{FSID, World};
use mon_core::{MonEffect, MonEvent, Proposal, Role, SessionId};
use types::features::SUPPORTED;

const F: Features = Features(SUPPORTED);

fn command(json: &str, tid: u64) -> Message {
    Message::new(&MMonCommand::new(FSID, json, bytes::Bytes::new()), F).with_tid(tid)
}

/// The core gets an event; the proposal that it makes is not durable yet.
fn give(w: &mut World, event: MonEvent) -> (Option<Proposal>, Vec<(SessionId, Message)>) {
    let now = w.now();
    let mut proposal = None;
    let mut answers = Vec::new();
    for effect in w.core.handle(now, event) {
        match effect {
            MonEffect::Propose(p) => proposal = Some(p),
            MonEffect::Send(id, m)
                if matches!(m.header.kind, kinds::MON_COMMAND_ACK | kinds::POOLOP_REPLY) =>
            {
                answers.push((id, m));
            }
            _ => {}
        }
    }

    (proposal, answers)
}

/// Two clients ask for the same while another proposal is in flight. Gives the answers in the end.
fn request_twice(w: &mut World, request: impl Fn(u64) -> Message) -> Vec<Message> {
    let [a, b, c] = [1, 2, 3].map(|n| w.open(Role::Mon, "client.admin", 9000 + n, "allow *"));
    let flag = command(r#"{"prefix":"osd set","key":"nobackfill"}"#, 1);
    let (first, none) = give(w, MonEvent::Message(a, flag));
    assert!(none.is_empty());

    for id in [b, c] {
        let (p, answers) = give(w, MonEvent::Message(id, request(id)));
        assert!(p.is_none() && answers.is_empty(), "one proposal at a time");
    }

    let (second, answers) = give(w, MonEvent::Committed(first.expect("a change is proposed")));
    assert_eq!(
        answers.iter().map(|(id, _)| *id).collect::<Vec<_>>(),
        [a],
        "the others wait for their commit"
    );

    let (_, answers) = give(w, MonEvent::Committed(second.expect("a change is proposed")));
    assert_eq!(answers.iter().map(|(id, _)| *id).collect::<Vec<_>>(), [b, c]);
    answers.into_iter().map(|(_, m)| m).collect()
}

#[test]
fn whoever_finds_a_pool_made_hears_so_when_it_is_committed() {
    let mut w = World::new(3);
    request_twice(&mut w, |tid| command(r#"{"prefix":"osd pool create","pool":"x","pg_num":8}"#, tid));
    assert!(w.core.osdmap().pool_by_name("x").is_some());
}

#[test]
fn a_refusal_for_anothers_pending_change_waits_too() {
    let mut w = World::new(3);
    w.command(Role::Mon, r#"{"prefix":"osd pool create","pool":"x","pg_num":8}"#);
    request_twice(&mut w, |tid| command(r#"{"prefix":"osd pool rename","srcpool":"x","destpool":"y"}"#, tid));
}

#[test]
fn the_epoch_in_an_answer_holds_what_another_client_has_asked_for() {
    let mut w = World::new(3);
    w.command(Role::Mon, r#"{"prefix":"osd pool create","pool":"x","pg_num":8}"#);
    let pool = w.core.osdmap().pool_by_name("x").expect("made").0 as u32;
    let snap = |tid| {
        let m = MPoolOp {
            fsid: FSID,
            pool,
            name: "s".to_owned(),
            op: pool_op::CREATE_SNAP,
            ..MPoolOp::default()
        };
        Message::new(&m, F).with_tid(tid)
    };

    let epochs: Vec<_> = request_twice(&mut w, snap)
        .iter()
        .map(|m| m.decode::<MPoolOpReply>().map(|r| (r.reply_code, r.epoch)).expect("an answer"))
        .collect();
    assert_eq!(epochs, [(0, w.core.osdmap().epoch); 2]);
}

#[test]
fn no_command_that_may_change_something_is_answered_before_what_is_pending_is_committed() {
    let mut w = World::new(3);
    let id = w.open(Role::Mon, "client.admin", 9000, "allow *");
    let mut count = 0;
    for (tid, prefix) in mon_core::table::changers().enumerate() {
        let json = format!(r#"{{"prefix":"{prefix}"}}"#);
        let (proposal, answers) = give(&mut w, MonEvent::Message(id, command(&json, tid as u64 + 1)));
        let Some(p) = proposal else { continue };
        assert!(answers.is_empty(), "{prefix}: answered before the commit");
        count += 1;

        // Others of the monitor's own may follow it.
        let mut next = Some(p);
        while let Some(p) = next {
            next = give(&mut w, MonEvent::Committed(p)).0;
        }
    }

    assert!(count > 150, "{count}");
}
