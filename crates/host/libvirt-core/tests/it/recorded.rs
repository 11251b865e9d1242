//! Our calls and events against the recorded exchange of stock's client and libvirtd 9.0
//! (`golden/record.py`).

use libvirt_core::calls::{self, BlockResize, MigratePerform, Open, SetMemory, SetPassword, SetSecret};
use libvirt_core::frame::{MESSAGE, Request};
use libvirt_core::{
    DomainRef, ErrorNumber, Event, Hidden, Lifecycle, Link, Param, Refusal, SecretRef, Value, xdr,
};
use std::time::Duration;
use uuid::Uuid;

const HEAD: usize = 24;
const ID: Uuid = Uuid::from_u128(0x4000_8000_0000_0000_0001);

struct Exchange {
    name: &'static str,
    call: Vec<u8>,
    answer: Vec<u8>,
}

fn recorded() -> Vec<Exchange> {
    let bytes = |hex: &str| -> Vec<u8> {
        (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).expect("hex")).collect()
    };
    let line = |l: &'static str| {
        let [name, call, answer] = l.split('\t').collect::<Vec<_>>()[..] else { panic!("{l}") };
        Exchange { name, call: bytes(call), answer: bytes(answer) }
    };
    include_str!("../golden/rpc.tsv").lines().map(line).collect()
}

fn number(bytes: &[u8], index: usize) -> u32 {
    u32::from_be_bytes(bytes[index * 4..index * 4 + 4].try_into().expect("four bytes"))
}

#[test]
fn stocks_calls_and_answers_are_read_and_written_again() {
    let mut count = 0;
    let mut unknown = Vec::new();
    for e in recorded().iter().filter(|e| !e.call.is_empty()) {
        let program = number(&e.call, 0);
        let procedure = number(&e.call, 2);
        if number(&e.answer, 5) == 1 {
            let refusal: Refusal =
                xdr::decode(&e.answer[HEAD..]).unwrap_or_else(|x| panic!("{}: {x}", e.name));
            assert!(!refusal.message.is_empty(), "{}", e.name);
            continue;
        }

        let call = &e.call[HEAD..];
        let answer = &e.answer[HEAD..];
        match calls::rewrite(program, procedure, call, answer) {
            Some(again) => assert_eq!(again, Ok((call.to_vec(), answer.to_vec())), "{}", e.name),
            None => unknown.push(e.name),
        }
        count += 1;
    }

    // (The limits of a disk that stock's client first asks for.)
    assert_eq!(unknown, ["block limits", "block limits"]);
    assert!(count > 50, "{count}");
}

/// The arguments that we send where stock's client was told the same.
#[test]
fn our_calls_are_stocks_to_the_byte() {
    let domain = || DomainRef { name: "golden".to_owned(), uuid: ID, id: 3 };
    let hidden = |text: &str| Hidden::new(text.as_bytes().to_vec());
    let secret = SecretRef {
        uuid: Uuid::from_u128(0x4000_8000_0000_0000_0002),
        usage_type: 2,
        usage: "golden".to_owned(),
    };

    let param = |field: &str, value| Param { field: field.to_owned(), value };
    let to = Some("qemu+unix:///system?socket=/nowhere".to_owned());
    let params =
        vec![param("migrate_uri", Value::Text("tcp:[::1]".to_owned())), param("bandwidth", Value::Ulong(7))];
    let ours = [
        ("open", Request::of(&Open { name: Some("qemu:///system".to_owned()), flags: 0 })),
        (
            "block resize",
            Request::of(&BlockResize { domain: domain(), disk: "vdb".to_owned(), size: 16 << 20, flags: 1 }),
        ),
        ("set memory", Request::of(&SetMemory { domain: domain(), kib: 32 << 10, flags: 1 })),
        (
            "password",
            Request::of(&SetPassword {
                domain: domain(),
                user: Some("root".to_owned()),
                password: Some(hidden("secret")),
                flags: 0,
            }),
        ),
        ("set secret", Request::of(&SetSecret { secret, value: hidden("value"), flags: 0 })),
        (
            "migrate",
            Request::of(&MigratePerform { domain: domain(), to, params, cookie: String::new(), flags: 3 }),
        ),
    ];

    let recorded = recorded();
    for (name, request) in ours {
        let of = |e: &&Exchange| e.name == name && number(&e.call, 2) == request.procedure().1;
        let stock = recorded.iter().find(of).unwrap_or_else(|| panic!("{name} was not recorded"));
        let serial = number(&stock.call, 4);
        assert_eq!(request.numbered(serial)[4..], stock.call[..], "{name}");
    }
}

#[test]
fn refusals_have_libvirts_numbers() {
    for (name, expected) in [
        ("no domain", ErrorNumber::NO_DOMAIN),
        ("create twice", ErrorNumber::OPERATION_INVALID),
        ("freeze", ErrorNumber::ARGUMENT_UNSUPPORTED),
    ] {
        let exchange = recorded().into_iter().find(|e| e.name == name).expect("it was recorded");
        let refusal: Refusal = xdr::decode(&exchange.answer[HEAD..]).expect("a refusal");
        assert_eq!((refusal.number, refusal.from), (expected, 10), "{refusal}");
    }
}

#[test]
fn events_are_read() {
    let mut link = Link::new(Duration::ZERO);
    for e in recorded().iter().filter(|e| number(&e.answer, 3) == MESSAGE) {
        let length = u32::try_from(e.answer.len() + 4).expect("it is short").to_be_bytes();
        link.receive(Duration::ZERO, &[&length[..], &e.answer].concat()).expect("an event");
    }

    let events: Vec<Event> = std::iter::from_fn(|| link.poll_event()).collect();
    assert!(events.iter().all(|e| e.domain() == ID), "{events:?}");

    let lives: Vec<Lifecycle> = events
        .iter()
        .filter_map(|e| if let Event::Lifecycle(_, what) = e { Some(*what) } else { None })
        .collect();

    use Lifecycle::{Defined, Resumed, Started, Stopped, Suspended, Undefined};
    let stopped = Stopped(libvirt_core::ShutoffReason::Other);
    assert_eq!(lives, [Defined, Resumed, Started, Suspended, Resumed, Suspended, stopped, Undefined]);
    assert!(events.iter().any(|e| matches!(e, Event::DeviceRemoved(_, alias) if alias == "virtio-disk1")));
    assert!(events.iter().any(|e| matches!(e, Event::MigrationPass(_, 1))));
    assert!(events.iter().any(|e| matches!(e, Event::JobDone(_, params) if params.len() == 17)));
}
