//! The simulation itself: repeatable, and not blind.

use fs_sim::{Options, PLANTED, run};

#[test]
fn a_seed_repeats_its_run() {
    let report = run(1, &Options::default());
    assert_eq!(report.violation, None);
    assert!(report.counts["calls"] > 100 && report.counts["audits"] == 3, "{report:?}");
    assert_eq!(run(1, &Options::default()), report);
}

#[test]
fn a_file_system_keeps_its_promises_under_faults() {
    for seed in testkit::seeds(2..6) {
        assert_eq!(run(seed, &Options::default()).violation, None, "cargo xtask sim --fs --seed {seed}");
    }
}

#[test]
fn a_listing_that_lacks_a_damaged_link_fails() {
    assert_eq!(run(193, &Options::default()).violation, None);
}

#[test]
fn a_flush_that_crosses_the_news_of_a_snapshot_reaches_that_snapshot() {
    assert_eq!(run(465, &Options::default()).violation, None);
}

#[test]
fn two_daemons_that_reach_no_osd_leave_the_rank_to_a_third() {
    assert_eq!(run(3083, &Options::default()).violation, None);
}

#[test]
#[ignore = "the long tier's job planted/fs"]
fn each_planted_bug_is_found_by_a_seed_that_passes_without_it() {
    for (name, bug) in PLANTED {
        let options = Options { planted: Some(bug), ..Options::default() };
        let seed = (1..=1000).find(|seed| run(*seed, &options).violation.is_some());
        let seed = seed.unwrap_or_else(|| panic!("{name} was not found"));
        println!("{name}: seed {seed}");
        assert_eq!(run(seed, &Options::default()).violation, None, "seed {seed}, without {name}");
    }
}
