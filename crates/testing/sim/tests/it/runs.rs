//! The simulation itself: repeatable, quiet on a healthy cluster, and not blind.

use sim::nemesis::Kind;
use sim::{Inject, Options, guard, run};
use store_core::Planted;

#[test]
#[ignore = "slow: CI runs it"]
fn the_same_seed_gives_the_same_trace() {
    for seed in [3, 11].into_iter().step_by(testkit::stride(2)) {
        let a = run(seed, Options::default());
        let b = run(seed, Options::default());
        assert_eq!((a.trace_hash, a.events), (b.trace_hash, b.events), "seed {seed}");
        assert_eq!(a.stats.ops, b.stats.ops);
        assert!(a.events > 1000 && a.stats.ops > 50, "seed {seed} does something: {a:?}");
        // Keeping lines for a report changes nothing.
        let c = run(seed, Options { keep: true, ..Options::default() });
        assert_eq!(a.trace_hash, c.trace_hash);
    }

    assert_ne!(run(3, Options::default()).trace_hash, run(4, Options::default()).trace_hash);
}

#[test]
fn a_healthy_cluster_serves() {
    for seed in (1..=3).step_by(testkit::stride(3)) {
        let o = run(seed, Options { healthy: true, ..Options::default() });
        assert_eq!(o.violation, None, "seed {seed}");
        assert!(o.stats.ops > 100 && o.stats.objects_compared > 0);
        assert!(o.stats.replica_reads > 10, "replicas read for clients: {:?}", o.stats);
        assert!(o.stats.fast_reads > 5, "{:?}", o.stats);
        assert!(o.stats.twins_compared > 5, "{:?}", o.stats);
        let blocked = &o.stats.blocking_reads;
        assert!(!blocked.contains_key("client message"), "no client makes an OSD wait: {blocked:?}");
    }
}

#[test]
fn replicated_pools_serve_through_faults() {
    for seed in testkit::seeds([1, 2525]) {
        assert_eq!(guard(seed, Options::default()).violation, None, "cargo xtask sim --seed {seed}");
    }
}

#[test]
fn faults_that_last_lose_nothing() {
    for seed in testkit::seeds(1..3) {
        let outcome = guard(seed, Options { cruel: true, ..Options::default() });
        assert_eq!(outcome.violation, None, "cargo xtask sim --cruel --seed {seed}");
    }
}

#[test]
fn three_monitors_keep_one_history_while_their_stores_fail() {
    // In this one, a session between two monitors breaks during a scrub.
    for seed in testkit::seeds([2001]) {
        let outcome = guard(seed, Options { cruel: true, three_monitors: true, ..Options::default() });
        assert_eq!(outcome.violation, None, "cargo xtask sim --three-monitors --seed {seed}");
    }
}

#[test]
fn copies_that_were_away_are_recovered_by_ranges() {
    for cruel in [false, true] {
        let has_partial_recoveries = |seed| {
            let outcome = guard(seed, Options { cruel, ..Options::default() });
            assert_eq!(outcome.violation, None, "seed {seed}, cruel: {cruel}");
            outcome.stats.partial_recoveries > 0
        };
        assert!((1..10).any(has_partial_recoveries), "cruel: {cruel}");
    }
}

#[test]
#[ignore = "slow: CI runs it"]
fn a_disk_is_replaced_whose_osd_has_just_asked_to_boot() {
    assert_eq!(guard(913_231, Options { cruel: true, ..Options::default() }).violation, None);
}

#[test]
#[ignore = "slow: CI runs it"]
fn backfill_keeps_its_targets_shard_of_an_object_that_is_unfound_for_a_while() {
    let outcome = guard(57_512_010_046, Options { cruel: true, erasure: true, ..Options::default() });
    assert_eq!(outcome.violation, None);
}

#[test]
#[ignore = "slow: CI runs it"]
fn a_rotten_page_that_was_rewritten_leaves_the_store_with_the_next_checkpoint() {
    assert_eq!(guard(18_443_390_293, Options::default()).violation, None);
}

#[test]
fn a_failed_host_costs_three_seconds() {
    for seed in testkit::seeds([1]) {
        let outcome = guard(seed, Options { outages: true, ..Options::default() });
        assert_eq!(outcome.violation, None, "cargo xtask sim --outages --seed {seed}");
        assert!(!outcome.stats.longest_waits.is_empty());
    }
}

#[test]
#[ignore = "slow: CI runs it"]
fn a_limping_osd_is_found_and_no_other() {
    for seed in testkit::seeds([1, 2]) {
        let outcome = guard(seed, Options { outages: true, limping: true, ..Options::default() });
        assert_eq!(outcome.violation, None, "cargo xtask sim --limping --seed {seed}");
    }
}

#[test]
#[ignore = "slow: CI runs it"]
fn a_host_that_has_just_booted_is_not_blamed_for_a_deaf_one() {
    let outcome = guard(700_053, Options { outages: true, erasure: true, ..Options::default() });
    assert_eq!(outcome.violation, None);
}

#[test]
fn erasure_coded_pools_serve_through_faults() {
    // In the first, an OSD leads at another position while requests wait for it.
    for seed in testkit::seeds([1608]) {
        let o = guard(seed, Options { erasure: true, ..Options::default() });
        assert_eq!(o.violation, None, "seed {seed}");
        assert!(o.stats.objects_compared > 0 && o.stats.replica_reads == 0, "{:?}", o.stats);
    }
}

#[test]
fn compressed_pools_serve_and_leave_long_writes_to_workers() {
    let seed =
        (1..100).find(|seed| sim::workload::compresses(*seed) && !sim::tight::is_tight(*seed)).unwrap();
    for erasure in [false, true].into_iter().step_by(testkit::stride(2)) {
        let o = guard(seed, Options { healthy: true, erasure, ..Options::default() });
        assert_eq!(o.violation, None, "seed {seed}");
        assert!(o.stats.blobs > 20, "{:?}", o.stats);
        assert_eq!(o.stats.blocking_compressions, 0);
        assert_eq!(o.stats.blocking_reads.get("client message"), None);
    }
}

#[test]
#[ignore = "slow: CI runs it"]
fn acknowledging_before_the_journal_has_synced_is_found() {
    let bug = Options { inject: Some(Inject::AckBeforeSync), ..Options::default() };
    let found = (1..=40).find(|seed| guard(*seed, bug.clone()).violation.is_some());
    let seed = found.expect("40 seeds must find it");
    let without = guard(seed, Options::default());
    assert_eq!(without.violation, None, "seed {seed} is clean without the bug");
}

#[test]
#[ignore = "the long tier's job planted/osd"]
fn recovery_without_its_reservation_and_a_leaked_reservation_are_found() {
    for (bug, symptom) in [
        (Inject::IgnoreReservations, "beyond osd_max_backfills"),
        (Inject::LeakReservation, "has reservations"),
    ] {
        let opts = Options { inject: Some(bug), ..Options::default() };
        let found = (1..=100).find_map(|seed| guard(seed, opts.clone()).violation);
        assert!(found.as_ref().is_some_and(|(text, _)| text.contains(symptom)), "{bug:?}: {found:?}");
    }
}

#[test]
#[ignore = "the long tier's job planted/osd"]
fn bugs_in_the_stores_references_and_space_map_are_found() {
    for bug in [Planted::OverwriteSharedUnit, Planted::StaleSpaceMap, Planted::LoseReferences] {
        let opts = Options { inject: Some(Inject::Store(bug)), ..Options::default() };
        assert!((1..=40).any(|seed| guard(seed, opts.clone()).violation.is_some()), "{bug:?}");
    }
}

#[test]
#[ignore = "the long tier's job planted/osd"]
fn a_fast_read_that_passes_a_waiting_write_is_found() {
    let opts = Options { inject: Some(Inject::FastReadPassesQueue), ..Options::default() };
    let (text, _) =
        (1..=40).find_map(|seed| guard(seed, opts.clone()).violation).expect("40 seeds must find it");
    assert!(text.contains("the two paths of a read differ"), "{text}");
}

fn islands_find(bug: Inject) {
    let only = Some(Kind::Island);
    let opts = Options { inject: Some(bug), only, ..Options::default() };
    let found = (1..40).find(|seed| guard(*seed, opts.clone()).violation.is_some());
    let seed = found.unwrap_or_else(|| panic!("these seeds must find {bug:?}"));
    let without = guard(seed, Options { only, ..Options::default() });
    assert_eq!(without.violation, None, "seed {seed} is clean without the bug");
}

#[test]
#[ignore = "the long tier's job planted/osd"]
fn a_primary_that_serves_without_leases_is_found() {
    islands_find(Inject::ServeWithoutLease);
}

#[test]
#[ignore = "the long tier's job planted/osd"]
fn a_new_primary_that_does_not_wait_for_the_old_one_is_found() {
    islands_find(Inject::NoWaitForLeases);
}

#[test]
#[ignore = "the long tier's job planted/osd"]
fn a_replica_that_reads_without_leases_is_found() {
    islands_find(Inject::ReplicaWithoutLease);
}

#[test]
#[ignore = "the long tier's job planted/osd"]
fn a_new_primary_that_does_not_wait_for_old_replicas_is_found() {
    islands_find(Inject::NoWaitForReplicas);
}

#[test]
#[ignore = "the long tier's job planted/osd"]
fn a_replica_that_shows_what_others_lack_is_found() {
    islands_find(Inject::ReplicaShowsUncommitted);
}

#[test]
#[ignore = "the long tier's job planted/osd"]
fn rot_is_repaired_and_bugs_of_scrub_and_repair_are_found() {
    let only = Some(Kind::Rot);
    for bug in [Inject::ScrubIgnoresWrites, Inject::RepairSkipsMembers] {
        let opts = Options { inject: Some(bug), only, ..Options::default() };
        let found = (1..40).find(|seed| guard(*seed, opts.clone()).violation.is_some());
        let seed = found.unwrap_or_else(|| panic!("these seeds must find {bug:?}"));
        let without = guard(seed, Options { only, ..Options::default() });
        assert_eq!(without.violation, None, "seed {seed} is clean without the bug");
        assert!(without.stats.repairs + without.stats.scrubs > 0);
    }
}

#[test]
#[ignore = "the long tier's job planted/osd"]
fn futile_deletions_harm_no_full_cluster_unless_logs_ignore_space() {
    let healthy = Options { thin_image: true, healthy: true, ..Options::default() };
    let planted = Options { inject: Some(Inject::LogsIgnoreSpace), ..healthy.clone() };
    let mut seeds = (1..200).filter(|seed| sim::tight::is_tight(*seed));
    let seed = seeds.find(|seed| guard(*seed, planted.clone()).violation.is_some());
    let seed = seed.expect("these seeds must find it");
    assert_eq!(guard(seed, healthy).violation, None, "seed {seed} is clean without the bug");
}
