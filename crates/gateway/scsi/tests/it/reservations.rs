//! Persistent reservations: their rules, and that they are stored before they count.

use crate::rig::{Answer, INVALID_PARAMETER, Rig, TEST_UNIT_READY, config, read, write};
use bytes::Bytes;
use scsi::{Completion, Disk, Nexus, Task};

const REGISTER: u8 = 0;
const RESERVE: u8 = 1;
const RELEASE: u8 = 2;
const CLEAR: u8 = 3;
const PREEMPT: u8 = 4;
const PREEMPT_AND_ABORT: u8 = 5;

/// The service action, the type, the key and the service action's key.
type Change = (u8, u8, u64, u64);

fn encode((action, kind, key, action_key): Change) -> ([u8; 9], Vec<u8>) {
    ([0x5f, action, kind, 0, 0, 0, 0, 0, 24], [key.to_be_bytes(), action_key.to_be_bytes(), [0; 8]].concat())
}

fn start(rig: &mut Rig, nexus: Nexus, change: Change) -> Task {
    let (cdb, list) = encode(change);
    rig.start(nexus, &cdb, &list)
}

fn change(rig: &mut Rig, nexus: Nexus, change: Change) -> Answer {
    let (cdb, list) = encode(change);
    rig.answer(nexus, &cdb, &list)
}

fn report(rig: &mut Rig, nexus: Nexus, action: u8) -> Bytes {
    rig.get(nexus, &[0x5e, action, 0, 0, 0, 0, 0, 1, 0])
}

/// Ports `a`, `b` and `c` have the keys 1, 2 and 3, and `a` has reserved the disk.
fn reserved(kind: u8) -> (Rig, [Nexus; 3]) {
    let mut rig = Rig::new();
    let nexuses = ["a", "b", "c"].map(|port| rig.login(port));
    for (nexus, key) in nexuses.into_iter().zip(1..) {
        assert_eq!(change(&mut rig, nexus, (REGISTER, 0, 0, key)), Answer::Good);
    }
    assert_eq!(change(&mut rig, nexuses[0], (RESERVE, kind, 1, 0)), Answer::Good);
    (rig, nexuses)
}

#[test]
fn each_type_admits_the_same_ports_after_a_takeover() {
    // What the holder, a registrant and a stranger may do.
    let table = [(1, "wrr"), (3, "w--"), (5, "wwr"), (6, "ww-"), (7, "wwr"), (8, "ww-")];
    for (kind, expected) in table {
        let mut rig = Rig::after(reserved(kind).0.stored);
        let rights = ["a", "b", "z"].map(|port| {
            let nexus = rig.login(port);
            match (rig.answer(nexus, &read(0, 1), &[]), rig.answer(nexus, &write(0, 1), &[0; 512])) {
                (Answer::Good, Answer::Good) => "w",
                (Answer::Good, Answer::Conflict) => "r",
                (Answer::Conflict, Answer::Conflict) => "-",
                other => panic!("{other:?}"),
            }
        });
        assert_eq!(rights.concat(), expected, "type {kind}");
    }
}

#[test]
fn a_change_counts_only_once_it_is_stored_and_changes_take_turns() {
    let mut rig = Rig::new();
    let a = rig.login("a");
    let b = rig.login("b");
    let first = start(&mut rig, a, (REGISTER, 0, 0, 1));
    let second = start(&mut rig, b, (REGISTER, 0, 0, 2));
    assert_eq!((rig.ios.len(), rig.answer_to(first)), (1, None));
    assert_eq!(report(&mut rig, b, 0), [0; 8][..]);

    rig.complete_with(Completion::Failed);
    assert_eq!(rig.answer_to(first), Some(Answer::Check(4, 0x4400)));

    // What is stored holds, though nobody hears of it.
    rig.disk.logout(b);
    rig.complete(0);
    assert_eq!(rig.answer_to(second), None);
    assert_eq!(report(&mut rig, a, 0), [0, 0, 0, 1, 0, 0, 0, 8, 0, 0, 0, 0, 0, 0, 0, 2][..]);
}

#[test]
fn no_write_of_the_victim_lands_after_preempt_and_abort() {
    let (mut rig, [a, b, c]) = reserved(5);
    let running = rig.start(a, &write(0, 1), &[1; 512]);
    let waiting = rig.start(a, &write(0, 1), &[2; 512]);

    let preempt = start(&mut rig, b, (PREEMPT_AND_ABORT, 1, 2, 1));
    rig.complete(1);
    assert_eq!(
        [running, waiting].map(|task| rig.answer_to(task)),
        [Some(Answer::Aborted), Some(Answer::Aborted)]
    );
    assert_eq!(rig.answer_to(preempt), None);

    rig.complete(0);
    assert_eq!((rig.answer_to(preempt), rig.disk.is_idle()), (Some(Answer::Good), true));
    assert_eq!(rig.answer(a, TEST_UNIT_READY, &[]), Answer::Check(6, 0x2a05));
    assert_eq!(rig.answer(c, TEST_UNIT_READY, &[]), Answer::Check(6, 0x2a04));
    assert_eq!(rig.answer(a, &write(0, 1), &[3; 512]), Answer::Conflict);
    assert_eq!(report(&mut rig, b, 1)[15..22], [2, 0, 0, 0, 0, 0, 1]);
}

#[test]
fn a_waiting_write_is_refused_after_a_plain_preempt() {
    let (mut rig, [a, b, _]) = reserved(5);
    rig.start(b, &write(0, 1), &[1; 512]);
    let waiting = rig.start(a, &write(0, 1), &[2; 512]);
    assert_eq!(change(&mut rig, b, (PREEMPT, 5, 2, 1)), Answer::Good);
    rig.complete(0);
    assert_eq!(rig.answer_to(waiting), Some(Answer::Conflict));
}

#[test]
fn wrong_changes_are_refused_and_store_nothing() {
    let (mut rig, [a, b, _]) = reserved(1);
    let stranger = rig.login("z");
    let before = rig.stored.clone();
    for (nexus, wrong, expected) in [
        (a, (REGISTER, 0, 9, 4), Answer::Conflict),
        (stranger, (CLEAR, 0, 0, 0), Answer::Conflict),
        (b, (RESERVE, 1, 2, 0), Answer::Conflict),
        (a, (RESERVE, 3, 1, 0), Answer::Conflict),
        (a, (RELEASE, 3, 1, 0), Answer::Check(5, 0x2604)),
        (b, (PREEMPT, 1, 2, 9), Answer::Conflict),
        (b, (PREEMPT, 1, 2, 0), INVALID_PARAMETER),
        (b, (PREEMPT, 2, 2, 1), Answer::Check(5, 0x2400)),
    ] {
        assert_eq!(change(&mut rig, nexus, wrong), expected, "{wrong:?}");
    }

    assert_eq!(rig.answer(b, &[0x16], &[]), Answer::Conflict);
    assert_eq!(rig.stored, before);
}

#[test]
fn a_reservation_of_all_registrants_ends_with_the_last() {
    let (mut rig, [a, b, c]) = reserved(8);
    assert_eq!(change(&mut rig, a, (REGISTER, 0, 1, 0)), Answer::Good);
    assert_eq!(change(&mut rig, b, (PREEMPT, 8, 2, 0)), Answer::Good);
    assert_eq!(rig.answer(c, TEST_UNIT_READY, &[]), Answer::Check(6, 0x2a05));

    let status = report(&mut rig, c, 3);
    assert_eq!((status.len(), status[15], status[20], status[21], status[36]), (56, 2, 1, 8, b'b'));
    assert_eq!(rig.answer(a, &read(0, 1), &[]), Answer::Conflict);
    assert_eq!(change(&mut rig, b, (REGISTER, 0, 2, 0)), Answer::Good);
    assert_eq!(rig.answer(a, &read(0, 1), &[]), Answer::Good);
}

#[test]
fn registrations_are_bounded() {
    let mut rig = Rig::new();
    for port in 0..=256 {
        let nexus = rig.login(&port.to_string());
        let expected = if port < 256 { Answer::Good } else { Answer::Check(5, 0x5504) };
        assert_eq!(change(&mut rig, nexus, (REGISTER, 0, 0, 1)), expected);
    }
}

#[test]
fn the_stored_form_is_fixed_and_a_damaged_one_is_refused() {
    let mut rig = Rig::new();
    let a = rig.login("a");
    change(&mut rig, a, (REGISTER, 0, 0, 7));
    change(&mut rig, a, (RESERVE, 5, 7, 0));
    assert_eq!(rig.stored, scsi::fuzz::stored_samples()[0]);

    for length in 1..rig.stored.len() {
        assert!(Disk::new(config(), &rig.stored.slice(..length)).is_err());
    }

    let unregistered_holder = [&rig.stored[..rig.stored.len() - 1], b"b"].concat();
    assert!(Disk::new(config(), &unregistered_holder.into()).is_err());
}
