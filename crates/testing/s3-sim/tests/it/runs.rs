//! A fixed sample of the simulation.

#[test]
fn three_gateways_keep_their_promises_under_faults() {
    for seed in testkit::seeds(1..6) {
        assert_eq!(s3_sim::run(seed, None).violation, None, "cargo xtask sim --s3 --seed {seed}");
    }
}
