//! Entry points for the fuzzer: bytes of an initiator, and of stored records.

use crate::chap::Challenge;
use crate::login::{Agreement, Handshake, Step};
use crate::negotiation::{MAX_SEGMENT, Parameters};
use crate::pdu::{self, Digests, FINAL, Frame, Header, NO_TAG, Outbox, field, opcode};
use crate::records::{Credentials, Export, ImageRef, Instance, Login};
use crate::session::{Access, Directory, Session};
use crate::store::encode;
use crate::target::Target;
use crate::text::MAX_TEXT;
use bytes::{Bytes, BytesMut};
use scsi::{Completion, Disk, Io};

fn sample_login() -> Login {
    let credentials = |user, secret| Credentials::new(user, secret).expect("they are valid");
    Login {
        mutual: Some(credentials("target", "another secret")),
        ..Login::new(credentials("user", "a long secret"))
    }
}

fn stream(pdus: impl IntoIterator<Item = (Header, Bytes)>) -> Vec<u8> {
    let mut outbox = Outbox::default();
    pdus.into_iter().for_each(|(header, data)| outbox.push(header, data, Digests::default()));
    outbox.drain().to_vec()
}

/// A login in which every CHAP response is right. Panics if it succeeds without one.
pub fn login(bytes: &[u8]) {
    let mut handshake = Handshake::new(Challenge::new(|| 7));
    let mut input = BytesMut::from(bytes);
    let mut is_verified = false;
    while let Ok(Frame::Whole(pdu)) = pdu::decode(&mut input, Digests::default(), MAX_TEXT) {
        let step = handshake.request(&pdu).and_then(|step| match step {
            Step::Verify(_) => handshake.authenticated(&sample_login()).map(|()| is_verified = true),
            Step::Reply | Step::Route(_) => Ok(()),
        });
        if let Err(refusal) = step {
            return drop(handshake.refusal(&refusal));
        }

        if handshake.agreement().is_some() {
            return assert!(is_verified, "a login succeeds without CHAP");
        }
        assert!(handshake.reply(1).1.len() <= MAX_TEXT);
    }
}

/// Whole logins, for [`login`].
pub fn login_samples() -> Vec<Vec<u8>> {
    let request =
        |flags, text: &'static str| (Header::new(0x40 | opcode::LOGIN, flags, 1), Bytes::from(text));
    let rest = [
        request(0x01, "CHAP_A=7,5\0"),
        request(
            0x81,
            "CHAP_N=user\0CHAP_R=0x00112233445566778899aabbccddeeff\0CHAP_I=9\0CHAP_C=0bAQIDBA==\0",
        ),
        request(0x44, "HeaderDigest=CRC32C,None\0MaxBurstLength=0x1000\0First"),
        request(0x87, "BurstLength=512\0ImmediateData=No\0MaxRecvDataSegmentLength=512\0X-a=b\0"),
    ];

    let first = [
        request(0x81, "InitiatorName=iqn.a\0TargetName=iqn.b\0AuthMethod=CHAP,None\0"),
        request(0x00, "InitiatorName=iqn.a\0SessionType=Discovery\0AuthMethod=CHAP\0"),
    ];
    first.map(|first| stream([first].into_iter().chain(rest.clone()))).into()
}

/// A session on a disk whose I/O ends when the input does, so that commands pile up.
pub fn session(bytes: &[u8]) {
    let config =
        scsi::Config { size: 1 << 16, allocation_unit: 4096, serial: "1".into(), target_port: "t".into() };
    let mut target = Target::new(Disk::new(config, &Bytes::new()).expect("nothing is stored"));
    let parameters = Parameters { max_segment: 512, max_burst: 1024, ..Parameters::default() };
    let agreement =
        Agreement { parameters, max_receive: MAX_SEGMENT, connection_id: [0; 2], cmd_sn: 0, stat_sn: 0 };
    let session = Session::new(agreement, Access::ReadWrite, Directory::default(), Outbox::default());
    let nexus = target.join("i".into(), sample_login(), session).expect("it is the first");
    target.receive(nexus, &mut BytesMut::from(bytes));

    while let Some((id, io)) = target.poll_io() {
        let completion = match io {
            Io::Read { length, .. } => Completion::Data(vec![0; length as usize].into()),
            Io::Allocation { .. } => Completion::Allocated(Vec::new()),
            _ => Completion::Done,
        };
        target.complete(id, completion);
    }

    let mut output = target.leave(nexus).outbox.drain();
    while !output.is_empty() {
        let frame = pdu::decode(&mut output, Digests::default(), 512);
        assert!(matches!(frame, Ok(Frame::Whole(_))), "the initiator cannot read the target: {frame:?}");
    }
}

/// Whole sessions, for [`session`].
pub fn session_samples() -> Vec<Vec<u8>> {
    let block = || Bytes::from(vec![1; 512]);
    let command = |flags: u8, number: u32, operation: u8| {
        let header = Header::new(opcode::COMMAND, FINAL | flags, number).with(field::CMD_SN, number);
        header.with(field::EXPECTED_LENGTH, 2048).with_bytes(32, &[operation, 0, 0, 0, 0, 0, 0, 0, 4])
    };

    let data = |flags, transfer_tag, data_sn, offset| {
        let header = Header::new(opcode::DATA_OUT, flags, 0).with(field::TRANSFER_TAG, transfer_tag);
        (header.with(field::DATA_SN, data_sn).with(field::OFFSET, offset), block())
    };

    let immediate = |opcode: u8, flags: u8| Header::new(0x40 | opcode, FINAL | flags, 9);
    let write = [
        (command(0x20, 0, 0x2a), block()),
        data(0, 0, 0, 512),
        data(FINAL, 0, 1, 1024),
        data(FINAL, 1, 0, 1536),
    ];

    let rest = [
        (command(0x40, 1, 0x28), Bytes::new()),
        (immediate(opcode::NOP_OUT, 0), block()),
        (immediate(opcode::TEXT, 0).with(field::TRANSFER_TAG, NO_TAG), "SendTargets=All\0".into()),
    ];

    let ends = [immediate(opcode::MANAGE, 1), immediate(opcode::MANAGE, 7), immediate(opcode::LOGOUT, 0)];
    ends.map(|end| stream(write.iter().chain(&rest).cloned().chain([(end, Bytes::new())]))).into()
}

/// The stored records.
pub fn records(bytes: &[u8]) {
    let bytes = Bytes::copy_from_slice(bytes);
    if let Ok(export) = denc::from_bytes::<Export>(&bytes) {
        assert_eq!(denc::from_bytes(&encode(&export)).ok(), Some(export));
    }
    let _ = denc::from_bytes::<Instance>(&bytes);
}

/// One of each, for [`records`].
pub fn record_samples() -> Vec<Vec<u8>> {
    let image =
        ImageRef { pool: types::PoolId(2), namespace: String::new(), id: "1a".into(), name: "disk".into() };
    let iqn = "iqn.2025-01.example:disk".parse().expect("it is valid");
    let export = Export { iqn, image, serial: "s1".into(), logins: [("user".into(), sample_login())].into() };
    let gateway = Instance { portal: ([192, 0, 2, 1], 3260).into(), client: 4100, addr: Default::default() };
    vec![encode(&export).to_vec(), encode(&gateway).to_vec()]
}
