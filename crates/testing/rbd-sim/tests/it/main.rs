//! A fixed sample of the simulation.

use rbd_sim::{Options, run};

#[test]
fn shared_images_keep_their_promises_under_faults() {
    for seed in testkit::seeds(1..9) {
        assert_eq!(run(seed, &Options::default()).violation, None, "cargo xtask sim --rbd --seed {seed}");
    }
}

#[test]
fn a_migration_with_clones_at_both_sides_ends_when_they_are_flattened() {
    assert_eq!(run(80_266_221_536, &Options::default()).violation, None);
}

#[test]
fn a_late_pruning_leaves_a_peer_the_snapshot_that_it_has_reached() {
    assert_eq!(run(98_992_192_645, &Options::default()).violation, None);
}

#[test]
fn an_abort_that_a_new_clone_has_stopped_ends_when_that_is_flattened() {
    assert_eq!(run(124_475_620_607, &Options::default()).violation, None);
}

#[test]
fn a_prepare_does_not_go_on_after_an_abort_has_begun() {
    assert_eq!(run(7_000_901, &Options::default()).violation, None);
}
