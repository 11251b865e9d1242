//! Commands on [`Fake`]: the contract, and what goes wrong between.

use host_state::hardware::Firmware;
use libvirt_core::contract::{self, Stage};
use libvirt_core::xml::{
    Device, DeviceName, Disk, DiskOptions, Domain, Element, Hardware, Listen, Rbd, Source,
};
use libvirt_core::{
    CopyState, CopyStep, DiskCopy, ErrorNumber, Fake, Fault, FaultProfile, Hidden, Hypervisor, JobTimeouts,
    MigrationStep, Outcome, Report, Secret, SecretKind, State, Stop, VirtCommand,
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
    /// All reports, as text.
    log: Vec<String>,
}

impl World {
    fn new(seed: u64, fault_profile: FaultProfile) -> World {
        let fake = Fake::new(seed, fault_profile, JobTimeouts::default());
        World { fake, now: Duration::ZERO, ticket: 0, log: Vec::new() }
    }

    /// Time goes on until the command with this ticket has ended.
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
                None => self.now = self.fake.wake_at().expect("the command waits for something"),
            }
        }
    }

    fn give(&mut self, command: VirtCommand) -> u64 {
        self.ticket += 1;
        self.fake.submit(self.now, self.ticket, command);
        self.ticket
    }

    fn execute(&mut self, command: VirtCommand) -> Result<Outcome, Fault> {
        let ticket = self.give(command);
        self.wait(ticket)
    }

    /// Asks again whatever may pass.
    fn insist(&mut self, command: VirtCommand) -> Result<Outcome, Fault> {
        for _ in 0..100 {
            match self.execute(command.clone()) {
                // Some commands do not wait for the connection. This one does.
                Err(Fault::Lost) => drop(self.execute(VirtCommand::Observe)),
                Err(Fault::Late | Fault::Kept(_)) => {}
                Err(fault) if fault.is(ErrorNumber::SYSTEM_ERROR) => {}
                other => return other,
            }
        }

        panic!("{command:?} never ends");
    }

    fn states(&mut self) -> Vec<State> {
        match self.insist(VirtCommand::Observe) {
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
    let spare = disk("vdb", "fast/spare");
    let disk = disk("vdb", "volumes/b");
    Stage { domain: domain(), disk, disk_bytes: 1 << 30, spare, secret: secret() }
}

/// A host with one domain that runs, and a disk plugged in.
fn running(fault_profile: FaultProfile) -> World {
    let mut w = World::new(7, fault_profile);
    let attach = VirtCommand::Attach(ID, Box::new(Device::Disk(disk("vdb", "volumes/b"))));
    for command in
        [VirtCommand::Keep(secret()), VirtCommand::Define(Box::new(domain())), VirtCommand::Start(ID), attach]
    {
        assert!(matches!(w.execute(command.clone()), Ok(Outcome::Done)), "{command:?}");
    }

    w
}

#[test]
#[ignore = "slow: CI runs it"]
fn the_contract_holds_whatever_goes_wrong_between() {
    for seed in 0..300 {
        for fault_profile in [FaultProfile::GOOD, FaultProfile::BAD] {
            let mut w = World::new(seed, fault_profile);
            let result = contract::check(&stage(), &mut |command| w.insist(command));
            assert_eq!(result, Ok(()), "seed {seed}, {fault_profile:?}\n{}", w.log.join("\n"));
        }
    }
}

#[test]
fn a_drive_stays_while_its_cd_changes() {
    let drive = |image: &str| {
        let mut drive = Disk { cdrom: true, bus: "sata".into(), ..disk("sda", image) };
        drive.options.is_empty = image.is_empty();
        Device::Disk(drive)
    };

    let mut w = running(FaultProfile::GOOD);
    for image in ["vms/setup", "", "", "vms/drivers"] {
        assert!(matches!(w.execute(VirtCommand::Attach(ID, Box::new(drive(image)))), Ok(Outcome::Done)));
    }

    // A disk is no drive.
    let Device::Disk(cd) = drive("vms/drivers") else { unreachable!() };
    let in_disks_place = Device::Disk(Disk { target: "vdb".into(), ..cd });
    assert!(matches!(w.execute(VirtCommand::Attach(ID, Box::new(in_disks_place))), Err(Fault::Taken(_))));
}

#[test]
fn a_seed_repeats_itself() {
    let log = |seed| {
        let mut w = World::new(seed, FaultProfile::BAD);
        contract::check(&stage(), &mut |command| w.insist(command)).expect("the contract");
        w.log
    };
    assert_eq!(log(5), log(5));
    assert_ne!(log(5), log(6));
}

#[test]
fn a_deaf_guest_is_asked_eight_times_and_keeps_its_disk() {
    let mut w = running(FaultProfile { deaf: 1000, ..FaultProfile::GOOD });
    let began = w.now;
    let name = DeviceName::Disk("vdb".to_owned());
    let kept = w.execute(VirtCommand::Detach(ID, name.clone()));
    assert!(matches!(&kept, Err(Fault::Kept(n)) if *n == name), "{kept:?}");
    assert!((SECOND * 160..SECOND * 165).contains(&(w.now - began)), "{:?}", w.now - began);

    // Pressing reset makes the machine give it up, and then there is nothing to do.
    assert!(w.execute(VirtCommand::Reset(ID)).is_ok());
    assert!(w.execute(VirtCommand::Detach(ID, name)).is_ok());
}

#[test]
fn a_deaf_guest_is_stopped_when_its_time_is_over() {
    let mut w = running(FaultProfile { deaf: 1000, ..FaultProfile::GOOD });
    let began = w.now;
    assert!(w.execute(VirtCommand::Stop(ID, Stop::Guest(SECOND * 60))).is_ok());
    assert!((SECOND * 60..SECOND * 62).contains(&(w.now - began)), "{:?}", w.now - began);
    assert_eq!(w.states(), [State::Off]);

    // One that hears needs two seconds at most.
    let mut w = running(FaultProfile::GOOD);
    let began = w.now;
    assert!(w.execute(VirtCommand::Stop(ID, Stop::Guest(SECOND * 60))).is_ok());
    assert!(w.now - began < SECOND * 3, "{:?}", w.now - began);
}

#[test]
fn a_command_lives_through_a_power_cut() {
    let mut w = running(FaultProfile::GOOD);
    let detach = w.give(VirtCommand::Detach(ID, DeviceName::Disk("vdb".to_owned())));
    w.fake.power_cut(w.now);
    assert!(w.wait(detach).is_ok());
    assert!(w.log.iter().any(|l| l.contains("Lost")) && w.log.iter().any(|l| l.contains("Connected")));
    assert_eq!(w.states(), [State::Off]);

    // Secrets in memory went with the power.
    assert!(w.execute(VirtCommand::Start(ID)).is_err_and(|f| f.is(ErrorNumber::NO_SECRET)));
}

#[test]
fn keys_are_in_no_log_and_no_error() {
    let command = format!("{:?}", VirtCommand::Keep(secret()));
    let bytes = format!("{:?}", b"AQBtheKey");
    assert!(!command.contains("AQB") && !command.contains(bytes.trim_matches(['[', ']'])), "{command}");
}

#[test]
fn the_fake_copies_disks_as_the_contract_says() {
    for (seed, fault_profile) in [(1, FaultProfile::GOOD), (2, FaultProfile::BAD)] {
        let mut w = World::new(seed, FaultProfile { call: Duration::from_millis(200), ..fault_profile });
        assert_eq!(contract::check_copies(&stage(), &mut |command| w.insist(command)), Ok(()));
    }
}

fn copy(to: &str, step: CopyStep) -> VirtCommand {
    VirtCommand::Copy(ID, Box::new(DiskCopy { from: "volumes/b".to_owned(), to: disk("vdb", to), step }))
}

#[test]
fn a_copy_takes_the_place_of_one_that_nobody_has_cancelled() {
    let mut w = running(FaultProfile::GOOD);
    w.execute(copy("fast/stale", CopyStep::Start)).unwrap();
    assert_eq!(w.execute(copy("fast/new", CopyStep::Pivot)).unwrap(), Outcome::Copy(CopyState::NoJob));
    w.execute(copy("fast/new", CopyStep::Start)).unwrap();
    while w.execute(copy("fast/new", CopyStep::Pivot)).unwrap() != Outcome::Copy(CopyState::Pivoted) {}
    assert_eq!(w.fake.take_pivots(), [("volumes/b".to_owned(), "fast/new".to_owned())]);
}

#[test]
fn a_guest_whose_pivot_libvirt_has_forgotten_does_not_go_on() {
    let mut ends = Vec::new();
    for seed in 0..8 {
        let mut w = running(FaultProfile::GOOD);
        while w.execute(copy("fast/new", CopyStep::Start)).unwrap() != Outcome::Copy(CopyState::Converged) {}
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

    let forgotten = (Outcome::Copy(CopyState::Off), State::Off);
    let known = (Outcome::Copy(CopyState::Pivoted), State::Paused);
    assert!(
        ends.contains(&forgotten) && ends.iter().all(|end| *end == forgotten || *end == known),
        "{ends:?}"
    );
}

fn started(domain: Domain) -> World {
    let mut w = World::new(7, FaultProfile::GOOD);
    for command in
        [VirtCommand::Keep(secret()), VirtCommand::Define(Box::new(domain)), VirtCommand::Start(ID)]
    {
        w.execute(command).unwrap();
    }
    w
}

#[test]
fn an_emulated_guest_of_an_old_qemu_runs_during_its_migration_only_with_padded_memory() {
    for (accelerated, firmware, is_padded, during_the_copy) in [
        (false, Firmware::Bios, true, State::Running),
        (false, Firmware::SecureUefi, false, State::Paused),
        (true, Firmware::Bios, false, State::Running),
    ] {
        let hardware = Hardware { firmware, ..Hardware::default() };
        let mut w = started(Domain { accelerated, hardware, memory_mib: 4096, ..domain() });
        assert_eq!(w.fake.definition(ID).unwrap().contains("size=4194312k"), is_padded);

        let perform = MigrationStep::Perform { cookie: String::new(), socket: String::new() };
        let ticket = w.give(VirtCommand::Migrate(ID, perform));
        while let Ok(Outcome::Progress { total: 0, .. }) =
            w.execute(VirtCommand::Migrate(ID, MigrationStep::Progress))
        {}
        assert_eq!(w.fake.machines()[&ID].state, during_the_copy);

        w.give(VirtCommand::Migrate(ID, MigrationStep::Abort));
        assert!(w.wait(ticket).is_err());
        assert_eq!(w.fake.machines()[&ID].state, State::Running);
    }
}

#[test]
fn an_incoming_guest_keeps_its_padding_and_no_other_argument() {
    let source = Domain { library_path: Some("/there".into()), ..domain() };
    let running = started(source).fake.definition(ID).unwrap().replacen("--object", "--chroot", 1);

    let target = Domain { library_path: Some("/here".into()), ..domain() };
    let incoming = target.incoming(Element::parse(&running).unwrap()).unwrap();
    let line = incoming.child("qemu:commandline").unwrap();
    let words = Vec::from_iter(line.children.iter().filter_map(|word| word.attribute("value")));
    assert_eq!(
        words.join(" "),
        "--m size=32776k --object memory-backend-ram,id=padded-ram,size=32776k \
         --machine memory-backend=padded-ram /here"
    );
}
