//! A quick run of the store's fuzz target.

use rng::Rng;
use s3_store::fuzz::{fuzz_records, samples};

#[test]
fn no_damaged_record_panics() {
    let mut rng = Rng::new(1);
    for sample in samples() {
        fuzz_records(&sample);
        for at in 0..sample.len() {
            fuzz_records(&sample[..at]);

            let mut changed = sample.clone();
            changed[at] = rng.next_u64() as u8;
            fuzz_records(&changed);

            // The largest number, in whichever field begins here.
            let end = sample.len().min(at + 8);
            changed[at..end].fill(0xff);
            fuzz_records(&changed);
        }
    }
}
