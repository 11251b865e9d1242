//! A daemon that sends anything: no input may end more than its connection. `cargo xtask fuzz libvirt` goes
//! on.

use libvirt_core::fuzz::{fuzz_daemon, samples};
use rng::Rng;

#[test]
fn changed_exchanges_of_stock_end_well() {
    let samples = samples();
    let mut rng = Rng::new(1);
    for _ in 0..20_000 {
        let mut input = rng.pick(&samples).clone();
        for _ in 0..rng.range(1, 6) {
            let at = rng.index(input.len());
            match rng.below(3) {
                0 => input[at] = rng.next_u64() as u8,
                1 => input.truncate(at.max(1)),
                _ => drop(input.splice(at..at, (0..rng.below(8)).map(|n| n as u8).collect::<Vec<_>>())),
            }
        }

        fuzz_daemon(&input);
    }
}
