//! The data of a file whose create was lost with its client is removed.

use crate::lab::*;
use fs_types::Ino;

/// `X` has written two files. Only the first create is durable when the daemon fails.
fn failover_after_creates() -> (Lab, Ino, Ino) {
    let mut lab = Lab::new();
    let kept = lab.create(X, "kept");
    lab.wait(1);

    lab.is_stalled = true;
    let lost = lab.create(X, "lost");
    lab.write_data(kept, 10);
    lab.write_data(lost, 10);
    lab.fail_over();
    lab.come_back(Y);
    (lab, kept, lost)
}

#[test]
fn a_client_that_does_not_come_back_leaves_no_object_without_a_file() {
    let (mut lab, kept, lost) = failover_after_creates();
    lab.wait(60);
    assert!(!lab.has_session(X));
    assert_eq!((lab.has_data(kept), lab.has_data(lost)), (true, false));
}

#[test]
fn a_next_daemon_removes_what_did_not_reach_the_purge_queue() {
    let (mut lab, kept, lost) = failover_after_creates();
    lab.is_stalled = true;
    lab.blocklist(addr(X));
    lab.settle();
    lab.answer_writes_of_journal();
    assert!(lab.has_data(lost));

    lab.fail_over();
    lab.come_back(Y);
    lab.wait(2);
    assert_eq!((lab.has_data(kept), lab.has_data(lost)), (true, false));
}
