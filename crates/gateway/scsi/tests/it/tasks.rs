//! The order of commands, and their abort.

use crate::rig::{Answer, OUT_OF_RANGE, Rig, TEST_UNIT_READY, cdb16, read, write};
use scsi::{Attribute, Command, Function, Initiator, MAX_TASKS, Output, Task};

#[test]
fn an_ordered_command_divides_its_own_nexus_only() {
    let mut rig = Rig::new();
    let a = rig.login("a");
    let b = rig.login("b");
    rig.start(a, &read(0, 1), &[]);

    let ordered = Command { attribute: Attribute::Ordered, ..rig.command(a, &read(1, 1), &[]) };
    rig.submit(ordered);
    let last = rig.start(a, TEST_UNIT_READY, &[]);
    let head = Command { attribute: Attribute::HeadOfQueue, ..rig.command(a, TEST_UNIT_READY, &[]) };
    let head = rig.submit(head);
    assert_eq!(rig.answer_to(head), Some(Answer::Good));
    assert_eq!(rig.answer(b, TEST_UNIT_READY, &[]), Answer::Good);

    for _ in 0..2 {
        assert_eq!((rig.ios.len(), rig.answer_to(last)), (1, None));
        rig.complete(0);
    }
    assert_eq!(rig.answer_to(last), Some(Answer::Good));
}

#[test]
fn a_write_of_a_lost_nexus_is_not_overtaken_by_the_next_login() {
    let mut rig = Rig::new();
    let old = rig.login("a");
    rig.start(old, &write(0, 2), &[1; 1024]);
    rig.disk.logout(old);

    let new = rig.login("a");
    let task = rig.start(new, &write(1, 1), &[2; 512]);
    assert_eq!(rig.answer(new, &write(2, 1), &[3; 512]), Answer::Good);

    for _ in 0..2 {
        assert_eq!(rig.ios.len(), 1);
        rig.complete(0);
    }
    assert_eq!((rig.answer_to(task), rig.bytes[512]), (Some(Answer::Good), 2));
    assert!(rig.events.is_empty() && rig.disk.is_idle());
}

#[test]
fn an_abort_is_complete_when_the_io_is_and_stops_the_rest() {
    let mut rig = Rig::new();
    let a = rig.login("a");
    let task = rig.start(a, &cdb16(0x93, 0, 0, 5000), &[1; 512]);
    let request = Task { nexus: a, tag: 99 };
    rig.disk.manage(request, Function::AbortTask(task.tag));
    rig.poll();
    assert_eq!(rig.events, [Output::Aborted(task)]);

    rig.complete(0);
    assert_eq!(rig.events, [Output::Aborted(task), Output::Managed(request)]);
    assert!(rig.disk.is_idle());
}

#[test]
fn a_reset_aborts_all_and_ends_a_reserve_unless_a_reader_asks() {
    let mut rig = Rig::new();
    let a = rig.login("a");
    let b = rig.login("b");
    let reader = rig.login_as(Initiator { port: "c".into(), read_only: true });
    assert_eq!(rig.answer(a, &[0x16], &[]), Answer::Good);

    let task = rig.start(a, &write(0, 1), &[1; 512]);
    rig.disk.manage(Task { nexus: reader, tag: 98 }, Function::Reset);
    assert_eq!((rig.answer(b, &read(9, 1), &[]), rig.answer_to(task)), (Answer::Conflict, None));

    rig.disk.manage(Task { nexus: b, tag: 99 }, Function::Reset);
    rig.complete(0);
    assert_eq!(rig.answer_to(task), Some(Answer::Aborted));

    for nexus in [a, b] {
        assert_eq!(rig.answer(nexus, TEST_UNIT_READY, &[]), Answer::Check(6, 0x2903));
    }
    assert_eq!(rig.answer(b, &read(9, 1), &[]), Answer::Good);
}

#[test]
fn a_command_whose_data_is_late_holds_nobody_up() {
    let mut rig = Rig::new();
    let a = rig.login("a");
    let b = rig.login("b");
    let mut late = |lba| {
        let command = rig.command(a, &write(lba, 1), &[1; 512]);
        rig.data.clear();
        rig.submit(command)
    };

    let damaged = late(0);
    let beyond = late(100);
    assert_eq!(rig.answer(b, &write(0, 1), &[2; 512]), Answer::Good);

    rig.disk.receive_failed(damaged);
    rig.disk.resize(512);
    rig.disk.received(beyond, vec![1; 512].into());
    rig.poll();
    assert_eq!(rig.answer_to(damaged), Some(Answer::Check(0x0b, 0x4705)));
    assert_eq!(rig.answer_to(beyond), Some(OUT_OF_RANGE));
}

#[test]
fn a_nexus_has_a_bounded_task_set_with_distinct_tags() {
    let mut rig = Rig::new();
    let a = rig.login("a");
    let tasks: Vec<Task> = (0..MAX_TASKS).map(|_| rig.start(a, &read(0, 1), &[])).collect();
    assert_eq!(rig.answer(a, TEST_UNIT_READY, &[]), Answer::Full);

    let again = Command { task: tasks[0], ..rig.command(a, TEST_UNIT_READY, &[]) };
    rig.submit(again);
    assert_eq!(rig.answer_to(tasks[0]), Some(Answer::Check(0x0b, 0x4e00)));
    assert!(tasks.iter().all(|&task| !rig.disk.has_task(task)));
}
