//! A daemon that sends anything: no input may end more than its connection. `cargo xtask fuzz libvirt` goes
//! on.

use dice::Dice;
use libvirt_core::fuzz::{fuzz_daemon, samples};

#[test]
fn changed_exchanges_of_stock_end_well() {
    let samples = samples();
    let mut dice = Dice::new(1);
    for _ in 0..20_000 {
        let mut input = dice.pick(&samples).clone();
        for _ in 0..dice.range(1, 6) {
            let at = dice.index(input.len());
            match dice.below(3) {
                0 => input[at] = dice.roll() as u8,
                1 => input.truncate(at.max(1)),
                _ => drop(input.splice(at..at, (0..dice.below(8)).map(|n| n as u8).collect::<Vec<_>>())),
            }
        }
        fuzz_daemon(&input);
    }
}
