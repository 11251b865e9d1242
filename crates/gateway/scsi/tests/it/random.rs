//! Seeded runs: contending writers against a model, and damaged commands.

use crate::rig::{Answer, Rig, cdb16, unmap, write};
use rng::Rng;
use scsi::Output;
use std::collections::BTreeMap;

/// Whatever the order in which the store works, the disk is as if the commands ran in the order of arrival.
#[test]
fn contending_writers_are_serialized() {
    for seed in 0..20 {
        let mut rng = Rng::new(seed);
        let mut rig = Rig::new();
        let nexuses = ["a", "b", "c"].map(|port| rig.login(port));

        // Each block is one byte, repeated.
        let mut model = [0_u8; 24];
        let mut expected = BTreeMap::new();
        for _ in 0..200 {
            let lba = rng.below(16);
            let count = 1 + rng.below(4) as u32;
            let byte = rng.below(4) as u8;
            let blocks = &mut model[lba as usize..][..count as usize];
            let data = vec![byte; count as usize * 512];
            let mut answer = Answer::Good;
            let (cdb, data) = match rng.below(6) {
                kind @ 0..3 => {
                    blocks.fill(byte);
                    match kind {
                        0 => (write(lba, count), data),
                        1 => (cdb16(0x8e, 0x02, lba, count), data),
                        _ => (cdb16(0x93, 0x08, lba, count), vec![byte; 512]),
                    }
                }
                3 => {
                    blocks.iter_mut().for_each(|block| *block |= byte);
                    (cdb16(0x8b, 0, lba, count), data)
                }
                4 => {
                    model[lba as usize] = 0;
                    model[lba as usize + 3] = 0;
                    unmap(&[(lba + 3, 1), (lba, 1)])
                }
                _ => {
                    if blocks[0] == byte {
                        blocks[0] = byte ^ 1;
                    } else {
                        answer = Answer::Check(0x0e, 0x1d00);
                    }
                    (cdb16(0x89, 0, lba, 1), [[byte; 512], [byte ^ 1; 512]].concat())
                }
            };

            expected.insert(rig.start(*rng.pick(&nexuses), &cdb, &data), answer);
            while !rig.ios.is_empty() && rng.percent(50) {
                rig.complete(rng.index(rig.ios.len()));
            }
        }

        while !rig.ios.is_empty() {
            rig.complete(rng.index(rig.ios.len()));
        }

        let answers = rig.events.iter().filter_map(|event| match event {
            Output::Response(response) => Some((response.task, crate::rig::answer(response))),
            _ => None,
        });
        assert_eq!(answers.collect::<BTreeMap<_, _>>(), expected, "seed {seed}");
        assert!(rig.bytes.chunks(512).zip(model).all(|(block, byte)| block == [byte; 512]), "seed {seed}");
    }
}

#[test]
fn damaged_commands_are_all_answered() {
    let samples = scsi::fuzz::command_samples();
    let mut outcomes = std::collections::BTreeSet::new();
    for seed in 0..1000 {
        let mut rng = Rng::new(seed);
        let mut input = Vec::new();
        for _ in 0..20 {
            let mut sample = rng.pick(&samples).clone();
            for _ in 0..rng.below(4) {
                let at = if rng.percent(50) { rng.index(2) } else { rng.index(18) };
                sample[at] = rng.next_u64() as u8;
            }
            input.extend(sample);
        }

        outcomes.extend(scsi::fuzz::fuzz_commands(&input));
    }

    assert!(outcomes.len() > 300, "only {} different outcomes", outcomes.len());
}
