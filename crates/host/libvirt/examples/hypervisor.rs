//! Gives commands to a host's libvirt by hand: a line on the input is a command, a line on the output its
//! end.
//!
//! `hypervisor URI MONITOR:PORT USER KEYFILE POOL FOLDER`. Domains are known by their names; their root disks
//! are the pool's images with these names, their consoles are files in the folder.
//! `tests/clients/v_hypervisor.sh` works with it.

use anyhow::{Context, bail};
use base64::Engine;
use libvirt::core::contract::{self, Stage};
use libvirt::core::xml::{
    Device, DeviceName, Disk, DiskOptions, Domain, Hardware, Interface, Listen, Nic, Rbd, Source, Vnc,
};
use libvirt::core::{
    Fault, Hidden, Hypervisor, JobTimeouts, Outcome, Report, Secret, SecretKind, Stop, VirtCommand,
};
use libvirt::{Address, Libvirt};
use std::io::BufRead;
use std::time::Duration;
use uuid::Uuid;

const USAGE: &str = "usage: hypervisor URI MONITOR:PORT USER KEYFILE POOL FOLDER";
/// Guests here answer at once, or never.
const MANNER: JobTimeouts = JobTimeouts {
    command: Duration::from_secs(30),
    retry_interval: Duration::from_millis(500),
    max_attempts: 4,
};

struct Host {
    libvirt: Libvirt,
    ticket: u64,
    monitor: (String, u16),
    user: String,
    key: Vec<u8>,
    pool: String,
    folder: String,
}

/// A name makes its UUID.
fn id(name: &str) -> Uuid {
    let mut bytes = [0; 16];
    bytes.iter_mut().zip(name.bytes()).for_each(|(to, from)| *to = from);
    uuid::Builder::from_custom_bytes(bytes).into_uuid()
}

impl Host {
    fn disk(&self, image: &str, target: &str) -> Disk {
        let rbd = Rbd {
            image: format!("{}/{image}", self.pool),
            user: self.user.clone(),
            secret: id(&self.pool),
            monitors: vec![self.monitor.clone()],
        };

        let target = target.to_owned();
        let source = Source::Rbd(rbd);
        Disk {
            target,
            bus: "virtio".to_owned(),
            cdrom: false,
            source,
            luks_secret: None,
            serial: Some(image.to_owned()),
            options: DiskOptions::default(),
        }
    }

    fn domain(&self, name: &str) -> Domain {
        Domain {
            name: name.to_owned(),
            uuid: id(name),
            accelerated: false,
            memory_mib: 32,
            vcpus: 1,
            hardware: Hardware::default(),
            about: None,
            disks: vec![self.disk(name, "vda")],
            interfaces: Vec::new(),
            console_log: Some(format!("{}/{name}.log", self.folder)),
            vnc: Some(Listen::Address("127.0.0.1".to_owned())),
            library_path: None,
        }
    }

    fn secret(&self) -> Secret {
        let value = Hidden::new(self.key.clone());
        Secret {
            uuid: id(&self.pool),
            kind: SecretKind::Ceph,
            usage: self.pool.clone(),
            value,
            on_disk: false,
        }
    }

    async fn execute(&mut self, command: VirtCommand) -> Result<Outcome, Fault> {
        self.ticket += 1;
        self.libvirt.submit(Duration::ZERO, self.ticket, command);
        loop {
            match self.libvirt.next().await {
                Report::Done(ticket, result) if ticket == self.ticket => return result,
                report => eprintln!("{report:?}"),
            }
        }
    }

    fn parse_command(&self, words: &[&str]) -> anyhow::Result<VirtCommand> {
        Ok(match words {
            ["keep"] => VirtCommand::Keep(self.secret()),
            ["forget"] => VirtCommand::Forget(id(&self.pool)),
            ["define", name] => VirtCommand::Define(Box::new(self.domain(name))),
            ["start", name] => VirtCommand::Start(id(name)),
            ["cut", name] => VirtCommand::Stop(id(name), Stop::Now),
            ["stop", name, seconds] => {
                VirtCommand::Stop(id(name), Stop::Guest(Duration::from_secs(seconds.parse()?)))
            }
            ["reset", name] => VirtCommand::Reset(id(name)),
            ["remove", name] => VirtCommand::Remove(id(name)),
            ["attach", name, image, target] => {
                VirtCommand::Attach(id(name), Box::new(Device::Disk(self.disk(image, target))))
            }
            ["detach", name, target] => VirtCommand::Detach(id(name), DeviceName::Disk((*target).to_owned())),
            ["plug", name, mac, tap] => {
                let mac = (*mac).to_owned();
                let tap = (*tap).to_owned();
                VirtCommand::Attach(
                    id(name),
                    Box::new(Device::Interface(Interface {
                        mac,
                        tap,
                        bridge: None,
                        mtu: 1450,
                        nic: Nic::default(),
                    })),
                )
            }
            ["unplug", name, mac] => VirtCommand::Detach(id(name), DeviceName::Interface((*mac).to_owned())),
            ["grow", name, target, bytes] => {
                VirtCommand::Grow(id(name), (*target).to_owned(), bytes.parse()?)
            }
            ["console", name] => VirtCommand::Console(id(name)),
            ["observe"] => VirtCommand::Observe,
            _ => bail!("no such command: {words:?}"),
        })
    }
}

fn say(result: Result<Outcome, Fault>) -> String {
    match result {
        Ok(Outcome::Done) => "done".to_owned(),
        Ok(Outcome::Console(c)) => {
            let (host, port) = match c.vnc {
                Some(Vnc::Port(host, port)) => (host, port),
                Some(Vnc::Socket(path)) => (path, 0),
                None => (String::new(), 0),
            };
            format!("{host} {port} {}", c.log.unwrap_or_default())
        }
        Ok(Outcome::Domains(all)) => {
            all.iter().map(|d| format!("{}:{:?}", d.name, d.state)).collect::<Vec<_>>().join(" ")
        }
        Ok(other) => format!("{other:?}"),
        Err(fault) => format!("no: {fault}"),
    }
}

fn main() -> anyhow::Result<()> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [uri, monitor, user, key, pool, folder] = &args[..] else { bail!(USAGE) };
    let (monitor, port) = monitor.rsplit_once(':').context(USAGE)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let _inside = runtime.enter();
    let mut host = Host {
        libvirt: Libvirt::start(uri.parse::<Address>()?, MANNER),
        ticket: 0,
        monitor: (monitor.to_owned(), port.parse()?),
        user: user.clone(),
        key: base64::engine::general_purpose::STANDARD.decode(std::fs::read_to_string(key)?.trim())?,
        pool: pool.clone(),
        folder: folder.clone(),
    };

    for line in std::io::stdin().lock().lines() {
        let line = line?;
        let words: Vec<&str> = line.split_whitespace().collect();
        if let ["contract", name, image, spare, bytes] = words[..] {
            let domain = host.domain(name);
            let disk = host.disk(image, "vdb");
            let secret = host.secret();
            let stage =
                Stage { domain, disk, disk_bytes: bytes.parse()?, spare: host.disk(spare, "vdb"), secret };

            // The copies come first: the other walk leaves the disk larger than its spare.
            let execute = &mut |command| runtime.block_on(host.execute(command));
            match contract::check_copies(&stage, execute).and_then(|()| contract::check(&stage, execute)) {
                Ok(()) => println!("done"),
                Err(why) => println!("no: {why}"),
            }
            continue;
        }

        let command = host.parse_command(&words)?;
        println!("{}", say(runtime.block_on(host.execute(command))));
    }

    Ok(())
}
