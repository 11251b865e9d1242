//! A hostile daemon: bytes on the connection, answers to commands, calls and descriptions.

use crate::block_copy::{CopyStep, DiskCopy};
use crate::calls;
use crate::command::{Secret, SecretKind, Stop, VirtCommand};
use crate::jobs::{JobTimeouts, Jobs};
use crate::link::Link;
use crate::migration::MigrationStep;
use crate::xdr::Hidden;
use crate::xml::{DeviceName, Disk, Element, ObservedDomain, Source};
use bytes::Bytes;
use std::time::Duration;
use uuid::Uuid;

const GOLDEN: &str = include_str!("../tests/golden/rpc.tsv");
const DOMAIN: Uuid = Uuid::from_u128(0x4000_8000_0000_0000_0001);

/// The first byte says what the others are.
pub fn fuzz_daemon(data: &[u8]) {
    let Some((&kind, rest)) = data.split_first() else { return };
    match kind % 4 {
        0 => connection(rest),
        1 => answers(rest),
        2 => call(rest),
        _ => description(rest),
    }
}

fn busy() -> Jobs {
    let mut jobs = Jobs::new("qemu:///system", JobTimeouts::default());
    let secret = Secret {
        uuid: DOMAIN,
        kind: SecretKind::Ceph,
        usage: "a".to_owned(),
        value: Hidden::new(vec![1]),
        on_disk: false,
    };

    let target = "vdb".to_owned();
    let bus = "virtio".to_owned();
    let source = Source::File("new".to_owned());
    let to = Disk {
        target,
        bus,
        cdrom: false,
        source,
        luks_secret: None,
        serial: None,
        options: Default::default(),
    };

    let commands = [
        VirtCommand::Copy(DOMAIN, Box::new(DiskCopy { from: String::new(), to, step: CopyStep::Pivot })),
        VirtCommand::Detach(DOMAIN, DeviceName::Disk("vdb".to_owned())),
        VirtCommand::Stop(DOMAIN, Stop::Guest(Duration::from_secs(60))),
        VirtCommand::Grow(DOMAIN, "vda".to_owned(), 1),
        VirtCommand::Console(DOMAIN),
        VirtCommand::Keep(secret),
        VirtCommand::Observe,
        VirtCommand::Migrate(DOMAIN, MigrationStep::Progress),
        VirtCommand::Migrate(DOMAIN, MigrationStep::Discard),
        VirtCommand::CpuFeatures { accelerated: true },
        VirtCommand::Processor { accelerated: true },
        VirtCommand::GuestCpu(DOMAIN),
    ];

    for (ticket, command) in (0..).zip(commands) {
        jobs.submit(Duration::ZERO, ticket, command);
    }
    jobs.connected(Duration::ZERO);
    jobs
}

/// Frames, with answers to the first calls among them.
fn connection(data: &[u8]) {
    let mut link = Link::new(Duration::ZERO);
    let mut jobs = busy();
    for bytes in data.chunks(data.len().div_ceil(3).max(1)) {
        while let Some((_, request, until)) = jobs.poll_call() {
            link.call(request, until);
        }

        while link.poll_transmit().is_some() {}
        if link.receive(Duration::ZERO, bytes).is_err() {
            return;
        }

        while let Some(event) = link.poll_event() {
            jobs.event(Duration::ZERO, event);
        }

        while link.poll_done().is_some() {}
    }
}

/// Answers to whatever the commands ask, each behind its length.
fn answers(mut data: &[u8]) {
    let mut jobs = busy();
    let mut now = Duration::ZERO;
    while let Some(([high, low], rest)) = data.split_first_chunk() {
        let length = usize::from(u16::from_be_bytes([*high, *low])).min(rest.len());
        let (answer, rest) = rest.split_at(length);
        data = rest;
        match jobs.poll_call() {
            Some((call, ..)) => jobs.answer(now, call, Ok(Bytes::copy_from_slice(answer))),
            None => {
                let Some(at) = jobs.wake_at() else { return };
                assert!(at > now, "time stands still");
                now = at;
                jobs.tick(now);
            }
        }
    }
}

/// A procedure's number, the length of its call, the call, its answer. A call that can be read is written as
/// it was.
fn call(data: &[u8]) {
    let Some(([a, b, c, d], rest)) = data.split_first_chunk() else { return };
    let number = usize::from(u16::from_be_bytes([*a, *b])) % calls::NAMES.len();
    let (program, number, _) = calls::NAMES[number];
    let length = usize::from(u16::from_be_bytes([*c, *d])).min(rest.len());
    let (call, answer) = rest.split_at(length);
    if let Some(Ok((call, answer))) = calls::rewrite(program, number, call, answer) {
        let again = calls::rewrite(program, number, &call, &answer);
        assert_eq!(again, Some(Ok((call, answer))), "our own bytes read differently");
    }
}

fn description(data: &[u8]) {
    let Ok(element) = Element::parse(&String::from_utf8_lossy(data)) else { return };
    let _ = ObservedDomain::of(&element);
    let again = Element::parse(&element.to_xml());
    assert!(again.is_ok(), "our own XML cannot be read: {again:?}");
}

fn bytes(hex: &str) -> Vec<u8> {
    let digits = |at: usize| u8::from_str_radix(hex.get(at..at + 2)?, 16).ok();
    (0..hex.len()).step_by(2).filter_map(digits).collect()
}

/// The recorded exchange between stock's client and daemon.
pub fn samples() -> Vec<Vec<u8>> {
    const HEAD: usize = 24;
    let mut out = Vec::new();
    let mut stream = vec![0];
    let mut script = vec![1];
    for line in GOLDEN.lines() {
        let parts: Vec<Vec<u8>> = line.split('\t').skip(1).map(bytes).collect();
        let [request, answer] = &parts[..] else { continue };
        stream.extend(u32::try_from(answer.len() + 4).unwrap_or_default().to_be_bytes());
        stream.extend(answer);

        let payload = answer.get(HEAD..).unwrap_or_default();
        script.extend(u16::try_from(payload.len()).unwrap_or_default().to_be_bytes());
        script.extend(payload);

        let Some(number) = request.first_chunk::<12>().map(|b| u32::from(b[11])) else { continue };
        let index = calls::NAMES.iter().position(|(_, n, _)| *n == number).unwrap_or_default();
        let arguments = request.get(HEAD..).unwrap_or_default();
        let lengths = [index, arguments.len()].map(|n| u16::try_from(n).unwrap_or_default().to_be_bytes());
        out.push([&[2][..], &lengths.concat(), arguments, payload].concat());
    }

    let xml = "<domain><devices><disk><target dev='vdb'/><alias name='a'/></disk></devices>&amp;</domain>";
    out.extend([stream, script, [b"\x03", xml.as_bytes()].concat()]);
    out
}
