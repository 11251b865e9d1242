//! Orders on [`Fake`]: the contract, and what goes wrong between.

use libvirt_core::contract::{self, Stage};
use libvirt_core::xml::{Device, DeviceName, Disk, DiskOptions, Domain, Hardware, Listen, Rbd, Source};
use libvirt_core::{
    ErrorNumber, Fake, Fault, Hidden, Hypervisor, Manner, Order, Outcome, Report, Secret, SecretKind, State,
    Stop, Temper,
};
use std::time::Duration;
use uuid::Uuid;

const ID: Uuid = Uuid::from_u128(1);
const KEY: Uuid = Uuid::from_u128(2);
const SECOND: Duration = Duration::from_secs(1);

struct World {
    fake: Fake,
    now: Duration,
    ticket: u64,
    /// All reports, as words.
    log: Vec<String>,
}

impl World {
    fn new(seed: u64, temper: Temper) -> World {
        let fake = Fake::new(seed, temper, Manner::default());
        World { fake, now: Duration::ZERO, ticket: 0, log: Vec::new() }
    }

    /// Time goes on until the order with this ticket has ended.
    fn wait(&mut self, ticket: u64) -> Result<Outcome, Fault> {
        loop {
            match self.fake.poll(self.now) {
                Some(report) => {
                    self.log.push(format!("{:?} {report:?}", self.now));
                    if let Report::Done(t, result) = report
                        && t == ticket
                    {
                        return result;
                    }
                }
                None => self.now = self.fake.wake_at().expect("the order waits for something"),
            }
        }
    }

    fn give(&mut self, order: Order) -> u64 {
        self.ticket += 1;
        self.fake.ask(self.now, self.ticket, order);
        self.ticket
    }

    fn ask(&mut self, order: Order) -> Result<Outcome, Fault> {
        let ticket = self.give(order);
        self.wait(ticket)
    }

    /// Asks again whatever may pass.
    fn insist(&mut self, order: Order) -> Result<Outcome, Fault> {
        for _ in 0..100 {
            match self.ask(order.clone()) {
                Err(Fault::Late | Fault::Lost | Fault::Kept(_)) => {}
                Err(fault) if fault.is(ErrorNumber::SYSTEM_ERROR) => {}
                other => return other,
            }
        }
        panic!("{order:?} never ends");
    }

    fn states(&mut self) -> Vec<State> {
        match self.insist(Order::Observe) {
            Ok(Outcome::Domains(all)) => all.into_iter().map(|d| d.state).collect(),
            other => panic!("{other:?}"),
        }
    }
}

fn disk(target: &str, image: &str) -> Disk {
    let monitors = vec![("::1".to_owned(), 3300)];
    let rbd = Rbd { image: image.to_owned(), user: "cinder".to_owned(), secret: KEY, monitors };
    let source = Source::Rbd(rbd);
    Disk {
        target: target.to_owned(),
        bus: "virtio".to_owned(),
        cdrom: false,
        source,
        serial: None,
        options: DiskOptions::default(),
    }
}

fn secret() -> Secret {
    let value = Hidden::new(b"AQBtheKey".to_vec());
    Secret {
        uuid: KEY,
        kind: SecretKind::Ceph,
        usage: "client.cinder secret".to_owned(),
        value,
        on_disk: false,
    }
}

fn domain() -> Domain {
    Domain {
        name: "instance-00000001".to_owned(),
        uuid: ID,
        accelerated: false,
        memory_mib: 32,
        vcpus: 1,
        hardware: Hardware::default(),
        about: None,
        disks: vec![disk("vda", "vms/a")],
        interfaces: Vec::new(),
        console_log: Some("/tmp/console.log".to_owned()),
        vnc: Some(Listen::Address("::1".to_owned())),
        library_path: None,
    }
}

fn stage() -> Stage {
    Stage { domain: domain(), disk: disk("vdb", "volumes/b"), disk_bytes: 1 << 30, secret: secret() }
}

/// A host with one domain that runs, and a disk plugged in.
fn running(temper: Temper) -> World {
    let mut w = World::new(7, temper);
    let attach = Order::Attach(ID, Device::Disk(disk("vdb", "volumes/b")));
    for order in [Order::Keep(secret()), Order::Define(Box::new(domain())), Order::Start(ID), attach] {
        assert!(matches!(w.ask(order.clone()), Ok(Outcome::Done)), "{order:?}");
    }
    w
}

#[test]
fn the_contract_holds_whatever_goes_wrong_between() {
    for seed in 0..300 {
        for temper in [Temper::GOOD, Temper::BAD] {
            let mut w = World::new(seed, temper);
            let result = contract::check(&stage(), &mut |order| w.insist(order));
            assert_eq!(result, Ok(()), "seed {seed}, {temper:?}\n{}", w.log.join("\n"));
        }
    }
}

#[test]
fn a_seed_repeats_itself() {
    let log = |seed| {
        let mut w = World::new(seed, Temper::BAD);
        contract::check(&stage(), &mut |order| w.insist(order)).expect("the contract");
        w.log
    };
    assert_eq!(log(5), log(5));
    assert_ne!(log(5), log(6));
}

#[test]
fn a_deaf_guest_is_asked_eight_times_and_keeps_its_disk() {
    let mut w = running(Temper { deaf: 1000, ..Temper::GOOD });
    let began = w.now;
    let name = DeviceName::Disk("vdb".to_owned());
    let kept = w.ask(Order::Detach(ID, name.clone()));
    assert!(matches!(&kept, Err(Fault::Kept(n)) if *n == name), "{kept:?}");
    assert!((SECOND * 160..SECOND * 165).contains(&(w.now - began)), "{:?}", w.now - began);
    // Pressing reset makes the machine give it up, and then there is nothing to do.
    assert!(w.ask(Order::Reset(ID)).is_ok());
    assert!(w.ask(Order::Detach(ID, name)).is_ok());
}

#[test]
fn a_deaf_guest_is_stopped_when_its_time_is_over() {
    let mut w = running(Temper { deaf: 1000, ..Temper::GOOD });
    let began = w.now;
    assert!(w.ask(Order::Stop(ID, Stop::Guest(SECOND * 60))).is_ok());
    assert!((SECOND * 60..SECOND * 62).contains(&(w.now - began)), "{:?}", w.now - began);
    assert_eq!(w.states(), [State::Off]);
    // One that hears needs two seconds at most.
    let mut w = running(Temper::GOOD);
    let began = w.now;
    assert!(w.ask(Order::Stop(ID, Stop::Guest(SECOND * 60))).is_ok());
    assert!(w.now - began < SECOND * 3, "{:?}", w.now - began);
}

#[test]
fn an_order_lives_through_a_power_cut() {
    let mut w = running(Temper::GOOD);
    let detach = w.give(Order::Detach(ID, DeviceName::Disk("vdb".to_owned())));
    w.fake.power_cut(w.now);
    assert!(w.wait(detach).is_ok());
    assert!(w.log.iter().any(|l| l.contains("Lost")) && w.log.iter().any(|l| l.contains("Connected")));
    assert_eq!(w.states(), [State::Off]);
    // Secrets in memory went with the power.
    assert!(w.ask(Order::Start(ID)).is_err_and(|f| f.is(ErrorNumber::NO_SECRET)));
}

#[test]
fn keys_are_in_no_log_and_no_error() {
    let order = format!("{:?}", Order::Keep(secret()));
    let bytes = format!("{:?}", b"AQBtheKey");
    assert!(!order.contains("AQB") && !order.contains(bytes.trim_matches(['[', ']'])), "{order}");
}
