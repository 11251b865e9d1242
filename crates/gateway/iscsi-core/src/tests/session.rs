//! Sessions on a disk whose I/O the test completes.

use crate::login::{Agreement, WINDOW};
use crate::negotiation::{MAX_SEGMENT, Parameters};
use crate::pdu::{self, CONTINUE, Digests, FINAL, Frame, Header, NO_TAG, Outbox, Pdu, field, opcode};
use crate::records::{Credentials, Login};
use crate::session::{Access, Directory, End, Session};
use crate::target::Target;
use bytes::Bytes;
use scsi::{Completion, Disk, Io, IoId, Nexus};

/// Command numbers wrap during each test.
const FIRST_CMD_SN: u32 = u32::MAX - 2;

fn target() -> Target {
    let config =
        scsi::Config { size: 1 << 30, allocation_unit: 4 << 20, serial: "1".into(), target_port: "t".into() };
    Target::new(Disk::new(config, &Bytes::new()).unwrap())
}

fn all_io(target: &mut Target) -> Vec<(IoId, Io)> {
    std::iter::from_fn(|| target.poll_io()).collect()
}

fn transfer(flags: u8, operation: u8, tag: u32, blocks: u16, expected: u32) -> Header {
    let header = Header::new(opcode::COMMAND, FINAL | flags, tag).with(field::EXPECTED_LENGTH, expected);
    header.with_bytes(32, &[operation]).with_bytes(39, &blocks.to_be_bytes())
}

fn read(tag: u32, blocks: u16) -> Header {
    transfer(0x40, 0x28, tag, blocks, u32::from(blocks) * 512)
}

fn write(tag: u32, blocks: u16) -> Header {
    transfer(0x20, 0x2a, tag, blocks, u32::from(blocks) * 512)
}

fn manage(function: u8, victim: u32) -> Header {
    Header::new(0x40 | opcode::MANAGE, FINAL | function, 999).with(field::REFERENCED_TAG, victim)
}

fn data_out(r2t: &Pdu, flags: u8, data_sn: u32) -> Header {
    Header::new(opcode::DATA_OUT, flags, r2t.header.tag())
        .with(field::TRANSFER_TAG, r2t.header.get(field::TRANSFER_TAG))
        .with(field::DATA_SN, data_sn)
        .with(field::OFFSET, r2t.header.get(field::OFFSET) + 512 * data_sn)
}

struct Initiator {
    nexus: Nexus,
    cmd_sn: u32,
}

impl Initiator {
    /// PDUs to it have 1 KiB, and bursts 1.5 KiB.
    fn join(target: &mut Target, port: &str, access: Access) -> Initiator {
        let parameters =
            Parameters { max_segment: 1024, max_burst: 1536, first_burst: 512, ..Parameters::default() };
        let agreement = Agreement {
            parameters,
            max_receive: MAX_SEGMENT,
            connection_id: [0; 2],
            cmd_sn: FIRST_CMD_SN,
            stat_sn: 1,
        };

        let directory = Directory {
            targets: (0..40).map(|n| format!("iqn.2025-01.test:{n}").parse().unwrap()).collect(),
            portals: vec!["[::1]:3260".parse().unwrap()],
        };
        let session = Session::new(agreement, access, directory, Outbox::default());
        let login = Login::new(Credentials::new("user", "a long secret").unwrap());
        let mut initiator =
            Initiator { nexus: target.join(port.into(), login, session).unwrap(), cmd_sn: FIRST_CMD_SN };

        // It takes the unit attention of a new nexus.
        initiator.send(target, transfer(0, 0, 0, 0, 0), &[]);
        initiator
    }

    /// Sends a PDU with the next command number, and answers what the target has sent by then.
    fn send(&mut self, target: &mut Target, header: Header, data: &[u8]) -> Vec<Pdu> {
        let mut outbox = Outbox::default();
        outbox.push(
            header.with(field::CMD_SN, self.cmd_sn),
            Bytes::copy_from_slice(data),
            Digests::default(),
        );

        if !header.is_immediate() && header.opcode() != opcode::DATA_OUT {
            self.cmd_sn = self.cmd_sn.wrapping_add(1);
        }
        target.receive(self.nexus, &mut outbox.drain());
        self.take(target)
    }

    fn take(&self, target: &mut Target) -> Vec<Pdu> {
        let mut bytes = target.member(self.nexus).session.outbox.drain();
        let next = || match pdu::decode(&mut bytes, Digests::default(), 1024).unwrap() {
            Frame::Whole(pdu) => Some(pdu),
            Frame::Missing(_) => None,
        };
        std::iter::from_fn(next).collect()
    }

    fn end(&self, target: &mut Target) -> Option<End> {
        target.member(self.nexus).session.end()
    }
}

fn setup() -> (Target, Initiator) {
    let mut target = target();
    let initiator = Initiator::join(&mut target, "a", Access::ReadWrite);
    (target, initiator)
}

/// Opcode, flags, response and status of each PDU.
fn heads(pdus: &[Pdu]) -> Vec<[u8; 4]> {
    pdus.iter().map(|pdu| pdu.header.bytes(0)).collect()
}

#[test]
fn a_write_is_collected_in_bursts_and_acknowledged_only_when_it_is_stored() {
    let (mut t, mut i) = setup();
    let first = i.send(&mut t, write(1, 5), &[0; 512]).remove(0);
    let requested =
        |r2t: &Pdu| [field::DATA_SN, field::OFFSET, field::DESIRED_LENGTH].map(|f| r2t.header.get(f));
    assert_eq!(requested(&first), [0, 512, 1536]);
    assert!(i.send(&mut t, data_out(&first, 0, 0), &[1; 512]).is_empty());

    let second = i.send(&mut t, data_out(&first, FINAL, 1), &[2; 1024]).remove(0);
    assert_eq!(requested(&second), [1, 2048, 512]);
    assert!(i.send(&mut t, data_out(&second, FINAL, 0), &[3; 512]).is_empty());

    let (id, io) = t.poll_io().unwrap();
    assert_eq!(io, Io::Write { offset: 0, data: [0, 1, 2, 2, 3].map(|b| [b; 512]).concat().into() });
    t.complete(id, Completion::Done);
    assert_eq!(heads(&i.take(&mut t)), [[opcode::RESPONSE, FINAL, 0, 0]]);
}

#[test]
fn a_burst_with_a_lost_or_surplus_pdu_fails_the_write_at_its_end() {
    for (data_sn, length) in [(2, 512), (1, 1024), (1, 4)] {
        let (mut t, mut i) = setup();
        let r2t = i.send(&mut t, write(1, 2), &[]).remove(0);
        assert!(i.send(&mut t, data_out(&r2t, 0, 0), &[1; 512]).is_empty());
        assert!(i.send(&mut t, data_out(&r2t, 0, data_sn), &vec![1; length]).is_empty());
        let response = i.send(&mut t, data_out(&r2t, FINAL, 2), &[]).remove(0);
        assert!(response.header.0[3] == 2 && t.poll_io().is_none() && i.end(&mut t).is_none());
    }
}

#[test]
fn a_read_is_cut_into_segments_and_bursts_with_its_residual_in_the_last() {
    let cases = [
        (2048, vec![(0, 1024), (FINAL, 512), (FINAL | 1, 512)], 0),
        (5000, vec![(0, 1024), (FINAL, 512), (FINAL | 3, 512)], 2952),
        (200, vec![(FINAL | 5, 200)], 1848),
        (0, vec![(FINAL | 4, 0)], 2048),
    ];

    for (expected, needed, residual) in cases {
        let (mut t, mut i) = setup();
        i.send(&mut t, transfer(0x40, 0x28, 1, 4, expected), &[]);
        let (id, _) = t.poll_io().unwrap();
        t.complete(id, Completion::Data(vec![7; 2048].into()));
        let pdus = i.take(&mut t);
        assert_eq!(pdus.iter().map(|pdu| (pdu.header.flags(), pdu.data.len())).collect::<Vec<_>>(), needed);
        assert_eq!(pdus.last().unwrap().header.get(field::RESIDUAL), residual);
    }
}

#[test]
fn the_window_closes_and_what_is_outside_of_it_is_ignored() {
    let (mut t, mut i) = setup();
    (0..WINDOW + 1).for_each(|tag| assert!(i.send(&mut t, read(tag, 1), &[]).is_empty()));
    let io = all_io(&mut t);
    assert_eq!(io.len(), WINDOW as usize);
    t.complete(io[0].0, Completion::Data(vec![0; 512].into()));

    let header = i.take(&mut t)[0].header;
    i.cmd_sn -= 1;
    assert_eq!([header.get(field::EXP_CMD_SN), header.get(field::MAX_CMD_SN)], [i.cmd_sn; 2]);

    i.cmd_sn -= 1;
    i.send(&mut t, read(500, 1), &[]);
    assert!(t.poll_io().is_none(), "a repeated number");
    i.send(&mut t, read(500, 1), &[]);
    assert!(t.poll_io().is_some() && i.end(&mut t).is_none());

    let immediate = |tag| read(tag, 1).with_bytes(0, &[0x40 | opcode::COMMAND]);
    let replies: Vec<Pdu> = (600..617).flat_map(|tag| i.send(&mut t, immediate(tag), &[])).collect();
    assert_eq!(heads(&replies), [[opcode::REJECT, FINAL, 6, 0]]);
}

#[test]
fn an_initiator_that_reads_nothing_holds_only_its_budget() {
    let (mut t, mut i) = setup();
    (0..100).for_each(|tag| drop(i.send(&mut t, read(tag, 8192), &[])));
    for _ in 0..2 {
        let io = all_io(&mut t);
        assert_eq!(io.len(), 2);
        io.into_iter().for_each(|(id, _)| t.complete(id, Completion::Data(vec![0; 4 << 20].into())));
        assert!(t.poll_io().is_none(), "the data is not sent yet");
        i.take(&mut t);
        t.receive(i.nexus, &mut Default::default());
    }

    assert_eq!(heads(&i.send(&mut t, manage(1, 99), &[])), [[opcode::MANAGE_RESPONSE, FINAL, 0, 0]]);
    assert_eq!(heads(&i.send(&mut t, manage(1, 99), &[])), [[opcode::MANAGE_RESPONSE, FINAL, 1, 0]]);
}

#[test]
fn an_abort_is_confirmed_when_its_write_has_ended_and_reopens_the_window() {
    for function in [1, 2, 4, 5, 6] {
        let (mut t, mut i) = setup();
        i.send(&mut t, write(1, 1), &[0; 512]);
        assert!(i.send(&mut t, manage(function, 1), &[]).is_empty());
        let (id, _) = t.poll_io().unwrap();
        t.complete(id, Completion::Done);
        let pdus = i.take(&mut t);
        assert_eq!(heads(&pdus), [[opcode::MANAGE_RESPONSE, FINAL, 0, 0]]);
        assert_eq!(pdus[0].header.get(field::MAX_CMD_SN), i.cmd_sn.wrapping_add(WINDOW - 1));
    }
}

#[test]
fn resets_reach_other_sessions_unless_the_login_is_read_only() {
    let (mut t, mut a) = setup();
    let mut b = Initiator::join(&mut t, "b", Access::ReadWrite);
    let mut reader = Initiator::join(&mut t, "c", Access::ReadOnly);
    let r2t = a.send(&mut t, write(1, 1), &[]).remove(0);
    assert_eq!(heads(&reader.send(&mut t, manage(5, 0), &[])), [[opcode::MANAGE_RESPONSE, FINAL, 6, 0]]);

    assert_eq!(b.send(&mut t, manage(5, 0), &[]).len(), 1);
    assert!(a.take(&mut t).is_empty(), "no response overtakes the data that was asked for");
    assert_eq!(a.send(&mut t, data_out(&r2t, FINAL, 0), &[0; 512])[0].header.0[3], 0x40);
    assert!(t.poll_io().is_none());
    assert_eq!(heads(&b.send(&mut t, manage(7, 0), &[])), [[opcode::MANAGE_RESPONSE, FINAL, 0, 0]]);
    assert_eq!([a, b, reader].map(|i| i.end(&mut t)), [Some(End::ColdReset); 3]);
}

#[test]
fn a_session_that_was_replaced_gets_and_causes_nothing_more() {
    let (mut t, mut old) = setup();
    old.send(&mut t, write(1, 1), &[0; 512]);
    let (id, _) = t.poll_io().unwrap();
    let new = Initiator::join(&mut t, "a", Access::ReadWrite);
    t.complete(id, Completion::Done);
    assert!(old.send(&mut t, write(2, 1), &[0; 512]).is_empty() && t.poll_io().is_none());
    assert_eq!((old.end(&mut t), new.end(&mut t)), (Some(End::Reinstated), None));
}

#[test]
fn what_breaks_the_protocol_is_rejected_and_ends_the_session() {
    let unsolicited = Header::new(opcode::DATA_OUT, FINAL, 1).with(field::TRANSFER_TAG, NO_TAG);
    let cases = [
        (read(1, 1), 0, 0),
        (read(2, 1), 4, 0),
        (write(2, 2), 516, 0),
        (unsolicited, 4, 0),
        (read(2, 1), 0, 1),
    ];

    for (header, data, gap) in cases {
        let (mut t, mut i) = setup();
        i.send(&mut t, read(1, 1), &[]);
        i.cmd_sn = i.cmd_sn.wrapping_add(gap);
        assert_eq!(heads(&i.send(&mut t, header, &vec![0; data])), [[opcode::REJECT, FINAL, 4, 0]]);
        assert!(matches!(i.end(&mut t), Some(End::Protocol(_))));
    }

    let mut t = target();
    let discovery = Initiator::join(&mut t, "a", Access::Discovery);
    assert!(matches!(discovery.end(&mut t), Some(End::Protocol(_))), "it sent a command");
}

#[test]
fn a_long_list_of_targets_comes_in_parts_and_a_ping_comes_back() {
    let (mut t, mut i) = setup();
    let request = |transfer_tag| Header::new(opcode::TEXT, FINAL, 1).with(field::TRANSFER_TAG, transfer_tag);
    let mut reply = i.send(&mut t, request(NO_TAG), b"SendTargets=All\0").remove(0);
    let mut text = reply.data.to_vec();
    while reply.header.has(CONTINUE) {
        reply = i.send(&mut t, request(reply.header.get(field::TRANSFER_TAG)), &[]).remove(0);
        text.extend_from_slice(&reply.data);
    }

    assert!(
        text.len() > 2048 && text.ends_with(b"TargetName=iqn.2025-01.test:39\0TargetAddress=[::1]:3260,1\0")
    );
    assert_eq!(i.send(&mut t, Header::new(opcode::NOP_OUT, FINAL, 2), b"ping")[0].data, "ping");
    assert!(i.send(&mut t, Header::new(0x40 | opcode::NOP_OUT, FINAL, NO_TAG), &[]).is_empty());
}
