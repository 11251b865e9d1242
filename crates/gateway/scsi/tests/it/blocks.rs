//! Commands that read and change blocks, with their limits.

use crate::rig::{Answer, BLOCKS, INVALID_FIELD, INVALID_PARAMETER, OUT_OF_RANGE, Rig};
use crate::rig::{TEST_UNIT_READY, answer, cdb16, read, unmap, write};
use scsi::{Completion, Initiator, Io};

#[test]
fn every_size_of_cdb_names_the_same_blocks() {
    let mut rig = Rig::new();
    let a = rig.login("a");
    let forms: [(u8, &[u8]); 4] = [
        (0x08, &[0, 1, 2, 2]),
        (0x28, &[0, 0, 0, 1, 2, 0, 0, 2]),
        (0xa8, &[0, 0, 0, 1, 2, 0, 0, 0, 2]),
        (0x88, &[0, 0, 0, 0, 0, 0, 0, 1, 2, 0, 0, 0, 2]),
    ];

    for (code, rest) in forms {
        assert_eq!(rig.answer(a, &[&[code + 2], rest].concat(), &[code; 1024]), Answer::Good);
        assert_eq!(rig.bytes[258 * 512..260 * 512], [code; 1024]);
        assert_eq!(rig.get(a, &[&[code], rest].concat()), [code; 1024][..]);
    }

    assert_eq!(rig.get(a, &[0x08]).len(), 256 * 512);
}

#[test]
fn what_is_past_a_limit_is_refused_before_any_io() {
    let mut rig = Rig::new();
    let a = rig.login("a");
    for cdb in [read(BLOCKS, 1), read(u64::MAX, 2), write(BLOCKS + 1, 0), cdb16(0x93, 1, BLOCKS, 0)] {
        assert_eq!(rig.answer(a, &cdb, &[]), OUT_OF_RANGE);
    }
    rig.disk.resize(1 << 40);
    assert_eq!(rig.answer(a, TEST_UNIT_READY, &[]), Answer::Check(6, 0x2a09));

    for cdb in [read(0, 8193), cdb16(0x93, 1, 0, 32769), cdb16(0x93, 1, 0, 0), cdb16(0x88, 0x20, 0, 1)] {
        assert_eq!(rig.answer(a, &cdb, &[]), INVALID_FIELD);
    }
    assert_eq!(rig.answer(a, &cdb16(0x89, 0, 0, 2), &[0; 2048]), INVALID_FIELD);

    for (cdb, list) in [unmap(&[(0, 1); 65]), unmap(&[(0, 1 << 20), (0, 1)])] {
        assert_eq!(rig.answer(a, &cdb, &list), INVALID_PARAMETER);
    }
}

#[test]
fn data_of_the_wrong_length_changes_only_whole_blocks_of_a_plain_write() {
    let mut rig = Rig::new();
    let a = rig.login("a");
    assert_eq!(rig.answer(a, &write(0, 1), &[1; 200]), Answer::Check(5, 0x0e03));

    for (cdb, length) in
        [(cdb16(0x89, 0, 0, 1), 2048), (cdb16(0x93, 0, 0, 1), 256), (cdb16(0x93, 0, 0, 2), 1024)]
    {
        assert_eq!(rig.answer(a, &cdb, &vec![1; length]), INVALID_FIELD);
    }
    assert!(rig.bytes.iter().all(|&b| b == 0));

    let response = rig.run(a, &write(0, 2), &[1; 512]);
    assert_eq!((answer(&response), response.length), (Answer::Good, 1024));
    assert_eq!(rig.bytes[511..513], [1, 0]);
}

#[test]
fn a_miscompare_names_its_byte() {
    let mut rig = Rig::new();
    let a = rig.login("a");
    rig.bytes[512 + 300] = 1;

    for (cdb, data, at) in [
        (cdb16(0x8f, 0x02, 0, 2), vec![0; 1024], 812_u32),
        (cdb16(0x8f, 0x06, 0, 2), vec![0; 512], 300),
        (cdb16(0x89, 0, 1, 1), vec![0; 1024], 300),
    ] {
        let response = rig.run(a, &cdb, &data);
        assert_eq!(answer(&response), Answer::Check(0x0e, 0x1d00));
        assert_eq!((response.sense[0], &response.sense[3..7]), (0xf0, &at.to_be_bytes()[..]));
    }
}

#[test]
fn write_same_unmaps_only_zeros_and_holds_one_mebibyte() {
    let mut rig = Rig::new();
    let a = rig.login("a");
    let task = rig.start(a, &cdb16(0x93, 0x08, 1, 5000), &[7; 512]);
    for length in [1 << 20, 1 << 20, 904 * 512] {
        assert!(matches!(&rig.ios[..], [(_, Io::Write { data, .. })] if data.len() == length));
        rig.complete(0);
    }

    assert_eq!(rig.answer_to(task), Some(Answer::Good));
    assert_eq!(rig.bytes.iter().filter(|&&b| b == 7).count(), 5000 * 512);
    assert_eq!(rig.answer(a, &[0x41, 0x08, 0, 0, 0, 0, 0, 0, 1], &[7; 512]), INVALID_FIELD);
    rig.start(a, &cdb16(0x93, 0x08, BLOCKS - 2, 0), &[0; 512]);
    assert_eq!(rig.ios[0].1, Io::Deallocate { offset: (BLOCKS - 2) * 512, length: 1024 });
}

#[test]
fn unmap_joins_its_descriptors_and_checks_all_of_them_first() {
    let mut rig = Rig::new();
    let a = rig.login("a");
    let (cdb, list) = unmap(&[(0, 1), (BLOCKS, 1)]);
    let task = rig.start(a, &cdb, &list);
    assert_eq!((rig.answer_to(task), rig.ios.len()), (Some(OUT_OF_RANGE), 0));

    let (cdb, list) = unmap(&[(9, 1), (2, 2), (5, 0), (0, 3)]);
    let task = rig.start(a, &cdb, &list);
    for (offset, length) in [(0, 2048), (9 * 512, 512)] {
        assert_eq!(rig.ios[0].1, Io::Deallocate { offset, length });
        rig.complete(0);
    }
    assert_eq!(rig.answer_to(task), Some(Answer::Good));
}

#[test]
fn lba_status_starts_at_the_block_asked_for_and_rounds_towards_mapped() {
    let mut rig = Rig::new();
    let a = rig.login("a");
    let task = rig.start(a, &cdb16(0x9e, 0x12, 2, 8 + 3 * 16), &[]);
    rig.complete_with(Completion::Allocated(vec![5200..5700, 0..1537, 1 << 20..1 << 21]));

    let data = rig.response(task).unwrap().data;
    let runs: Vec<_> = data[8..].chunks(16).map(|d| (d[7], d[11], d[12])).collect();
    assert_eq!((data[3], runs), (52, vec![(2, 2, 0), (4, 6, 1), (10, 2, 0)]));
}

#[test]
fn a_command_without_a_transfer_has_a_footprint() {
    let footprint =
        |cdb: Vec<u8>| scsi::footprint(&std::array::from_fn(|i| cdb.get(i).copied().unwrap_or(0)));
    let cdbs = [cdb16(0x8f, 0, 0, 8), cdb16(0x93, 1, 0, 0), read(0, u32::MAX), TEST_UNIT_READY.to_vec()];
    assert_eq!(cdbs.map(footprint), [4096, 1 << 20, scsi::MAX_TRANSFER, 0]);
}

#[test]
fn the_stores_errors_reach_the_initiator() {
    let mut rig = Rig::new();
    let a = rig.login("a");
    for (cdb, data, completion, expected) in [
        (write(0, 1), 512, Completion::NoSpace, Answer::Check(7, 0x2707)),
        (write(0, 1), 512, Completion::Failed, Answer::Check(3, 0x0c00)),
        (read(0, 1), 0, Completion::Failed, Answer::Check(3, 0x1100)),
        (read(0, 1), 0, Completion::Data(vec![0; 9].into()), Answer::Check(3, 0x1100)),
    ] {
        let task = rig.start(a, &cdb, &vec![0; data]);
        rig.complete_with(completion);
        assert_eq!(rig.answer_to(task), Some(expected));
    }
}

#[test]
fn a_read_only_nexus_changes_nothing() {
    let mut rig = Rig::new();
    let a = rig.login_as(Initiator { port: "a".into(), read_only: true });
    let mut cdbs = [0x89, 0x8a, 0x8b, 0x8e, 0x93].map(|code| cdb16(code, 0, 0, 1)).to_vec();
    cdbs.extend([unmap(&[(0, 1)]).0, vec![0x16], vec![0x15, 0x10], vec![0x5f, 0, 0, 0, 0, 0, 0, 0, 24]]);

    for cdb in cdbs {
        assert_eq!(rig.answer(a, &cdb, &[1; 512]), Answer::Check(7, 0x2700), "{cdb:x?}");
    }
    assert_eq!(rig.get(a, &[0x1a, 0, 0x3f, 0, 4])[2], 0x90);
    assert_eq!(rig.get(a, &read(0, 1)), [0; 512][..]);
}
