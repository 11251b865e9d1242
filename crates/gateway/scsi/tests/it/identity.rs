//! What a disk says about itself: its name, size, modes and commands.

use crate::rig::{
    Answer, INVALID_FIELD, INVALID_PARAMETER, Rig, TEST_UNIT_READY, answer, cdb16, read, write,
};
use scsi::Command;

/// Initiators find their disks by this number, so it must never change.
#[test]
fn the_wwn_is_the_head_of_the_serial_numbers_sha256() {
    let mut rig = Rig::new();
    let a = rig.login("a");
    assert_eq!(
        rig.get(a, &[0x12, 1, 0x83, 0, 255])[4..16],
        *b"\x01\x03\0\x08\x31\x44\xb1\xde\xfc\xf7\x56\x10"
    );
    assert_eq!(rig.get(a, &[0x12, 1, 0x80, 0, 255]), b"\0\x80\0\x06serial"[..]);
}

#[test]
fn every_listed_page_and_command_is_there() {
    let mut rig = Rig::new();
    let a = rig.login("a");
    for &page in &rig.get(a, &[0x12, 1, 0, 0, 255])[4..] {
        let data = rig.get(a, &[0x12, 1, page, 1, 0]);
        assert_eq!((data[1], usize::from(data[3]) + 4), (page, data.len()));
    }

    let commands = rig.get(a, &[0xa3, 0x0c, 0, 0, 0, 0, 0, 0, 8, 0]);
    for code in 0..=255 {
        let listed = commands[4..].chunks(8).any(|row| row[0] == code);
        assert_eq!(rig.answer(a, &[code], &[]) != Answer::Check(5, 0x2000), listed, "{code:#x}");
    }

    for row in commands[4..].chunks(8) {
        let one = rig.get(a, &[0xa3, 0x0c, 3, row[0], 0, row[3], 0, 0, 0, 255]);
        let size = [6, 10, 10, 0, 16, 12][usize::from(row[0] >> 5)];
        assert_eq!((one[1], one[3], one[4], row[7]), (3, size, row[0], size));
    }
}

#[test]
fn growth_is_reported_once_to_each_nexus_and_not_to_inquiry() {
    let mut rig = Rig::new();
    let a = rig.login("a");
    let b = rig.login("b");
    rig.disk.resize(1 << 30);
    rig.disk.resize(1 << 42);
    rig.get(a, &[0x12, 0, 0, 0, 36]);
    assert_eq!(rig.answer(a, TEST_UNIT_READY, &[]), Answer::Check(6, 0x2a09));
    assert_eq!(rig.get(b, &[0x03, 1, 0, 0, 8])[..4], [0x72, 6, 0x2a, 0x09]);

    rig.disk.resize(1 << 42);
    assert_eq!(rig.get(a, &[0x25]), [255, 255, 255, 255, 0, 0, 2, 0][..]);
    assert_eq!(rig.get(b, &cdb16(0x9e, 0x10, 0, 32))[..8], ((1_u64 << 33) - 1).to_be_bytes());
}

#[test]
fn another_lun_has_no_unit() {
    let mut rig = Rig::new();
    let a = rig.login("a");
    let mut run = |cdb: &[u8]| {
        let command = Command { lun: 1 << 48, ..rig.command(a, cdb, &[]) };
        let task = rig.submit(command);
        rig.response(task).unwrap()
    };

    assert_eq!(run(&[0x12, 0, 0, 0, 36]).data[0], 0x7f);
    assert_eq!(run(&[0xa0, 0, 0, 0, 0, 0, 0, 0, 0, 16]).data[3], 8);
    assert_eq!(answer(&run(&read(0, 1))), Answer::Check(5, 0x2500));
}

#[test]
fn modes_take_effect_for_all_or_are_refused_whole() {
    let mut rig = Rig::new();
    let a = rig.login("a");
    let b = rig.login("b");
    let mut list = rig.get(a, &[0x5a, 0x10, 0x3f, 0, 0, 0, 0, 1, 0]).to_vec();
    let select = [0x55, 0x10, 0, 0, 0, 0, 0, 0, list.len() as u8];
    let caching = 36;
    let control = 56;
    (list[control + 2], list[control + 4]) = (list[control + 2] | 0x04, 0x08);

    // There is no write cache to switch on.
    list[caching + 2] = 0x04;
    assert_eq!(rig.answer(a, &select, &list), INVALID_PARAMETER);

    list[caching + 2] = 0;
    assert_eq!(rig.answer(a, &[0x55, 0x11], &[]), INVALID_FIELD);
    assert_eq!(rig.answer(b, &write(0, 1), &[0; 512]), Answer::Good);
    assert_eq!(rig.answer(a, &select, &list), Answer::Good);
    assert_eq!(rig.answer(b, TEST_UNIT_READY, &[]), Answer::Check(6, 0x2a01));
    assert_eq!(rig.run(b, &write(0, 1), &[0; 512]).sense, [0x72, 7, 0x27, 0x02, 0, 0, 0, 0][..]);
}
