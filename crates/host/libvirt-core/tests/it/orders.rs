//! Orders on [`Fake`]: the contract, and what goes wrong between.

use libvirt_core::contract::{self, Stage};
use libvirt_core::xml::{Device, DeviceName, Disk, DiskOptions, Domain, Hardware, Listen, Rbd, Source};
use libvirt_core::{
    CopyState, CopyStep, DiskCopy, ErrorNumber, Fake, Fault, Hidden, Hypervisor, Manner, Order, Outcome,
    Report, Secret, SecretKind, State, Stop, Temper,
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
                // Some orders do not wait for the connection. This one does.
                Err(Fault::Lost) => drop(self.ask(Order::Observe)),
                Err(Fault::Late | Fault::Kept(_)) => {}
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
        luks_secret: None,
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
    let (disk, spare) = (disk("vdb", "volumes/b"), disk("vdb", "fast/spare"));
    Stage { domain: domain(), disk, disk_bytes: 1 << 30, spare, secret: secret() }
}

/// A host with one domain that runs, and a disk plugged in.
fn running(temper: Temper) -> World {
    let mut w = World::new(7, temper);
    let attach = Order::Attach(ID, Box::new(Device::Disk(disk("vdb", "volumes/b"))));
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

#[test]
fn the_fake_copies_disks_as_the_contract_says() {
    for (seed, temper) in [(1, Temper::GOOD), (2, Temper::BAD)] {
        let mut w = World::new(seed, Temper { call: Duration::from_millis(200), ..temper });
        assert_eq!(contract::check_copies(&stage(), &mut |order| w.insist(order)), Ok(()));
    }
}

fn copy(to: &str, step: CopyStep) -> Order {
    Order::Copy(ID, Box::new(DiskCopy { from: "volumes/b".to_owned(), to: disk("vdb", to), step }))
}

#[test]
fn a_copy_takes_the_place_of_one_that_nobody_has_cancelled() {
    let mut w = running(Temper::GOOD);
    w.ask(copy("fast/stale", CopyStep::Start)).unwrap();
    assert_eq!(w.ask(copy("fast/new", CopyStep::Pivot)).unwrap(), Outcome::Copy(CopyState::NoJob));
    w.ask(copy("fast/new", CopyStep::Start)).unwrap();
    while w.ask(copy("fast/new", CopyStep::Pivot)).unwrap() != Outcome::Copy(CopyState::Pivoted) {}
    assert_eq!(w.fake.take_pivots(), [("volumes/b".to_owned(), "fast/new".to_owned())]);
}

#[test]
fn a_guest_whose_pivot_libvirt_has_forgotten_does_not_go_on() {
    let mut ends = Vec::new();
    for seed in 0..8 {
        let mut w = running(Temper::GOOD);
        while w.ask(copy("fast/new", CopyStep::Start)).unwrap() != Outcome::Copy(CopyState::Converged) {}
        let ticket = w.give(copy("fast/new", CopyStep::Pivot));
        // The job is asked to pivot some calls after the pause, and takes its time then.
        while w.fake.machines()[&ID].state != State::Paused {
            w.now = w.fake.wake_at().unwrap();
            while w.fake.poll(w.now).is_some() {}
        }
        w.now += Duration::from_millis(200);
        while w.fake.poll(w.now).is_some() {}
        (0..=seed).for_each(|_| w.fake.restart_daemon(w.now));
        ends.push((w.wait(ticket).unwrap(), w.fake.machines()[&ID].state));
    }
    let (forgotten, known) =
        ((Outcome::Copy(CopyState::Off), State::Off), (Outcome::Copy(CopyState::Pivoted), State::Paused));
    assert!(
        ends.contains(&forgotten) && ends.iter().all(|end| *end == forgotten || *end == known),
        "{ends:?}"
    );
}
