//! Boots an emulated guest from a file at one libvirt, and migrates it live to another and back.
//!
//! `migrate URI URI DISK CONSOLE MIB`. Each line on the input moves it once, and gets an answer.
//! `tests/integration/cloud/test_emulated_migration.py` works with it.

use anyhow::bail;
use libvirt::core::xml::{Disk, DiskOptions, Domain, Hardware, Source};
use libvirt::core::{Hypervisor, JobTimeouts, MigrationStep, Outcome, Report, VirtCommand};
use libvirt::{Address, Libvirt};
use std::io::BufRead;
use std::time::Duration;
use uuid::Uuid;

const ID: Uuid = Uuid::from_u128(1);

struct Host {
    libvirt: Libvirt,
    ticket: u64,
}

impl Host {
    fn at(uri: &str) -> anyhow::Result<Host> {
        Ok(Host { libvirt: Libvirt::start(uri.parse::<Address>()?, JobTimeouts::default()), ticket: 0 })
    }

    async fn execute(&mut self, command: VirtCommand) -> anyhow::Result<Outcome> {
        self.ticket += 1;
        self.libvirt.submit(Duration::ZERO, self.ticket, command);
        loop {
            if let Report::Done(ticket, result) = self.libvirt.next().await
                && ticket == self.ticket
            {
                return Ok(result?);
            }
        }
    }

    /// Takes a step, and gives its cookie, if it has one.
    async fn step(&mut self, step: MigrationStep) -> anyhow::Result<String> {
        match self.execute(VirtCommand::Migrate(ID, step)).await? {
            Outcome::Cookie(cookie) => Ok(cookie),
            _ => Ok(String::new()),
        }
    }
}

fn domain(disk: &str, console: &str, memory_mib: u64) -> Domain {
    let disk = Disk {
        target: "vda".to_owned(),
        bus: "virtio".to_owned(),
        cdrom: false,
        source: Source::File(disk.to_owned()),
        luks_secret: None,
        serial: None,
        // libvirt would not migrate a guest that can write to a local file.
        options: DiskOptions { read_only: true, ..DiskOptions::default() },
    };

    Domain {
        name: "guest".to_owned(),
        uuid: ID,
        accelerated: false,
        memory_mib,
        vcpus: 1,
        hardware: Hardware::default(),
        about: None,
        disks: vec![disk],
        interfaces: Vec::new(),
        console_log: Some(console.to_owned()),
        vnc: None,
        library_path: None,
    }
}

async fn migrate(domain: &Domain, source: &mut Host, target: &mut Host, socket: &str) -> anyhow::Result<()> {
    let begun = source.execute(VirtCommand::Migrate(ID, MigrationStep::Begin)).await?;
    let Outcome::Begun { xml, cookie } = begun else { bail!("libvirt answers {begun:?}") };

    let own = Box::new(domain.clone());
    let cookie =
        target.step(MigrationStep::Prepare { domain: own, xml, cookie, socket: socket.into() }).await?;
    let cookie = source.step(MigrationStep::Perform { cookie, socket: socket.into() }).await?;
    target.step(MigrationStep::Finish { name: domain.name.clone(), cookie, paused: false }).await?;

    source.step(MigrationStep::Confirm { cookie: String::new(), cancelled: false }).await?;
    source.execute(VirtCommand::Remove(ID)).await.map(drop)
}

fn main() -> anyhow::Result<()> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [first, second, disk, console, mib] = &args[..] else {
        bail!("usage: migrate URI URI DISK CONSOLE MIB")
    };
    let domain = domain(disk, console, mib.parse()?);

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let _inside = runtime.enter();
    let mut source = Host::at(first)?;
    let mut target = Host::at(second)?;

    runtime.block_on(target.execute(VirtCommand::Observe))?;
    runtime.block_on(source.execute(VirtCommand::Define(Box::new(domain.clone()))))?;
    runtime.block_on(source.execute(VirtCommand::Start(ID)))?;
    println!("started");

    for line in std::io::stdin().lock().lines() {
        line?;
        runtime.block_on(migrate(&domain, &mut source, &mut target, &format!("{disk}.socket")))?;
        std::mem::swap(&mut source, &mut target);
        println!("moved");
    }
    Ok(())
}
