//! [`Daemon`]: answers calls as libvirt's daemon does, over machines that exist only in memory.
//!
//! It keeps descriptions as XML, as libvirt does, and refuses with libvirt's numbers. Its guests do
//! some things later ([`Act`]): [`super::Fake`] says when.

mod block_copy;
mod counters;
mod hotplug;
mod incident;
mod migration;

use crate::calls::{
    AgentCommand, Attach, AuthList, BlockResize, BlockSizes, CONFIG, Create, Define, DefineSecret, Destroy,
    Detach, DetachAlias, DomainByUuid, DomainState, DomainXml, HypervisorVersion, LIVE, Nmi, Open, Procedure,
    Register, Reset, Resume, START_FORCE_BOOT, START_PAUSED, Save, SecretByUuid, SetProcessors, SetSecret,
    Shutdown, Statistics, Suspend, Undefine, UndefineSecret, Update, XML_INACTIVE,
};
use crate::command::State;
use crate::event::{Event, Lifecycle, ShutoffReason};
use crate::frame::Request;
use crate::refusal::{ErrorNumber, Refusal};
use crate::values::{BlockInfo, DomainRef, Param, Record, SecretRef, Value};
use crate::xdr;
use crate::xml::{DeviceName, Element, ObservedDomain};
use block_copy::BlockCopyJob;
use bytes::Bytes;
use host_state::hardware::GuestSize;
pub use incident::Incident;
use migration::Job;
pub(super) use migration::SLICE_TIME;
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

/// The size of disks that nobody has changed.
const DISK_BYTES: u64 = 1 << 30;
const VNC_PORT: i32 = 5900;
/// That of Debian 12.
const QEMU_VERSION: u64 = 7_002_022;

/// A machine as it really is, for tests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Machine {
    pub state: State,
    /// The disks that its guest has open, each with the last size that a guest was told of.
    pub disks: BTreeMap<String, Option<u64>>,
    /// While it has a QEMU.
    pub size: Option<GuestSize>,
}

/// A QEMU whose guest runs, for tests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Writer {
    /// Its domain.
    pub uuid: Uuid,
    /// No other QEMU of its host has had this number.
    pub process: i32,
    /// The disks that it has open.
    pub disks: Vec<String>,
    /// The users as which it has opened them.
    pub logins: Vec<String>,
}

/// Something that a guest does after a while.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Act {
    /// Lets go of a device, by its alias.
    LetGo(Uuid, String),
    /// Has shut down.
    End(Uuid),
    /// Does or suffers something that nobody has asked for.
    Incident(Uuid, Incident),
    /// Has sent another slice of its memory.
    Send(Uuid),
    /// Its QEMU has copied another slice of the disk with this target.
    Copy(Uuid, String),
}

#[derive(Debug)]
struct Guest {
    name: String,
    /// The description that it starts with. `None`: it is forgotten when it ends.
    defined: Option<Element>,
    live: Option<Live>,
}

#[derive(Debug, Default)]
struct Live {
    id: i32,
    xml: Element,
    is_paused: bool,
    /// Aliases that the guest was asked for.
    leaving: BTreeSet<String>,
    job: Option<Job>,
    /// By the targets of their disks.
    copies: BTreeMap<String, BlockCopyJob>,
    /// The image that QEMU has in place of one that the description names.
    unknown_pivots: BTreeMap<String, String>,
}

#[derive(Debug, Default)]
pub(super) struct Daemon {
    guests: BTreeMap<Uuid, Guest>,
    /// The descriptions of the guests whose memory is saved. They outlast a power cut.
    saved: BTreeMap<Uuid, Element>,
    /// The guests that have started from saved memory, and not anew since.
    pub(super) restored: BTreeSet<Uuid>,
    /// Usage, and whether there is a value.
    secrets: BTreeMap<Uuid, (String, bool)>,
    /// Sizes of disks by their source.
    sizes: BTreeMap<String, u64>,
    /// Why each guest has last stopped.
    pub(super) shutoff_reasons: BTreeMap<Uuid, ShutoffReason>,
    started: i32,
    pub(super) events: Vec<Event>,
    pub(super) acts: Vec<Act>,
    /// The old and the new image of each disk that has switched.
    pub(super) pivots: Vec<(String, String)>,
    /// The answers of Performs that have ended.
    pub(super) performed: Vec<(Uuid, Result<Bytes, Refusal>)>,
}

fn refuse<T>(number: ErrorNumber, message: &str) -> Result<T, Refusal> {
    const QEMU_DRIVER: i32 = 10;
    Err(Refusal { number, from: QEMU_DRIVER, message: message.to_owned() })
}

fn answer<P: Procedure>(
    request: &Request,
    make: impl FnOnce(P) -> Result<P::Answer, Refusal>,
) -> Result<Bytes, Refusal> {
    let Ok(call) = xdr::decode::<P>(request.arguments()) else {
        return refuse(ErrorNumber::INTERNAL_ERROR, "Unable to decode message payload");
    };
    make(call).map(|answer| Bytes::copy_from_slice(&xdr::encode(&answer)))
}

fn parse(xml: &str) -> Result<Element, Refusal> {
    Element::parse(xml).or_else(|e| refuse(ErrorNumber::XML_ERROR, &e.to_string()))
}

/// The name and the UUID of a domain.
fn identity(domain: &Element) -> Result<(String, Uuid), Refusal> {
    let text = |name| domain.child(name).map(|c| c.text.clone()).unwrap_or_default();
    let uuid = Uuid::parse_str(&text("uuid"));
    uuid.map_or_else(
        |_| refuse(ErrorNumber::XML_ERROR, "malformed uuid element"),
        |uuid| Ok((text("name"), uuid)),
    )
}

fn devices(domain: &mut Element) -> Option<&mut Vec<Element>> {
    domain.children.iter_mut().find(|c| c.name == "devices").map(|d| &mut d.children)
}

fn name_of(device: &Element) -> Option<DeviceName> {
    let domain = Element::new("domain").holding([Element::new("devices").holding([device.clone()])]);
    ObservedDomain::of(&domain).devices.pop().map(|d| d.name)
}

/// Gives disks and network cards their aliases, as libvirt does when they are plugged in.
fn name_devices(domain: &mut Element) {
    let Some(devices) = devices(domain) else { return };
    let taken: BTreeSet<String> =
        devices.iter().filter_map(|d| d.inside("alias", "name")).map(str::to_owned).collect();
    let mut free = (0..).map(|n| format!("device{n}")).filter(|alias| !taken.contains(alias));
    for device in devices.iter_mut().filter(|d| d.child("alias").is_none()) {
        let alias = free.next().unwrap_or_default();
        device.children.push(Element::new("alias").with("name", alias));
    }
}

impl Daemon {
    pub(super) fn handle(&mut self, request: &Request) -> Result<Bytes, Refusal> {
        match request.procedure().1 {
            AuthList::NUMBER => answer(request, |_: AuthList| Ok(vec![0])),
            Open::NUMBER if request.procedure().0 == Open::PROGRAM => answer(request, |_: Open| Ok(())),
            HypervisorVersion::NUMBER => answer(request, |_: HypervisorVersion| Ok(QEMU_VERSION)),
            Register::NUMBER => answer(request, |call: Register| Ok(call.event)),
            DefineSecret::NUMBER => answer(request, |call: DefineSecret| self.define_secret(&call.xml)),
            SetSecret::NUMBER => answer(request, |call: SetSecret| {
                self.secret(call.secret.uuid)?;
                self.secrets.insert(call.secret.uuid, (call.secret.usage, true));
                Ok(())
            }),
            SecretByUuid::NUMBER => answer(request, |call: SecretByUuid| self.secret(call.uuid)),
            UndefineSecret::NUMBER => answer(request, |call: UndefineSecret| {
                self.secret(call.secret.uuid)?;
                self.secrets.remove(&call.secret.uuid);
                Ok(())
            }),
            Statistics::NUMBER => answer(request, |call: Statistics| match call.domains.first() {
                Some(domain) => {
                    let params = counters::of(&self.live(domain.uuid)?.xml);
                    Ok(vec![Record { domain: domain.clone(), params }])
                }
                None => Ok(self.records()),
            }),
            Nmi::NUMBER => answer(request, |call: Nmi| self.live(call.domain.uuid).map(drop)),
            AgentCommand::NUMBER => answer(request, |call: AgentCommand| {
                match devices(&mut self.live(call.domain.uuid)?.xml)
                    .into_iter()
                    .flatten()
                    .any(|d| d.name == "channel")
                {
                    true => Ok(Some(r#"{"return":{}}"#.to_owned())),
                    false => refuse(ErrorNumber::ARGUMENT_UNSUPPORTED, "QEMU guest agent is not configured"),
                }
            }),
            Save::NUMBER => answer(request, |call: Save| {
                let xml = self.idle(call.domain.uuid)?.xml.clone();
                self.saved.insert(call.domain.uuid, xml);
                self.end(call.domain.uuid, ShutoffReason::Other);
                Ok(())
            }),
            Define::NUMBER => answer(request, |call: Define| self.define(&call.xml)),
            DomainByUuid::NUMBER => answer(request, |call: DomainByUuid| self.by_uuid(call.uuid)),
            DomainXml::NUMBER => answer(request, |call: DomainXml| self.xml(call.domain.uuid, call.flags)),
            DomainState::NUMBER => answer(request, |call: DomainState| {
                self.by_uuid(call.domain.uuid)?;
                Ok((self.state(call.domain.uuid), 0))
            }),
            Create::NUMBER => answer(request, |call: Create| self.create(call.domain.uuid, call.flags)),
            Destroy::NUMBER => answer(request, |call: Destroy| {
                self.live(call.domain.uuid)?;
                self.end(call.domain.uuid, ShutoffReason::Destroyed);
                Ok(())
            }),
            Shutdown::NUMBER => answer(request, |call: Shutdown| {
                self.live(call.domain.uuid)?;
                self.acts.push(Act::End(call.domain.uuid));
                Ok(())
            }),
            Suspend::NUMBER => answer(request, |call: Suspend| self.halt(call.domain.uuid, true)),
            Resume::NUMBER => answer(request, |call: Resume| {
                if !self.idle(call.domain.uuid)?.is_paused {
                    return refuse(ErrorNumber::OPERATION_INVALID, "domain is already running");
                }
                self.halt(call.domain.uuid, false)
            }),
            Reset::NUMBER => answer(request, |call: Reset| {
                // (A machine that is reset gives up what its guest was asked for.)
                let leaving = std::mem::take(&mut self.live(call.domain.uuid)?.leaving);
                leaving.into_iter().for_each(|alias| self.let_go(call.domain.uuid, &alias));
                Ok(())
            }),
            Undefine::NUMBER => answer(request, |call: Undefine| {
                self.by_uuid(call.domain.uuid)?;
                if let Some(guest) = self.guests.get_mut(&call.domain.uuid) {
                    guest.defined = None;
                }
                self.saved.remove(&call.domain.uuid);
                self.push_event(call.domain.uuid, Lifecycle::Undefined);
                self.guests.retain(|_, g| g.defined.is_some() || g.live.is_some());
                Ok(())
            }),
            Attach::NUMBER => answer(request, |call: Attach| {
                let device = parse(&call.xml)?;
                if device.name == "memory" {
                    return self.add_dimm(call.domain.uuid, device);
                }
                if call.flags & LIVE != 0 {
                    self.check_passphrase(&device)?;
                }

                self.change(call.domain.uuid, call.flags, |devices| match name_of(&device) {
                    Some(name) if devices.iter().any(|d| name_of(d).as_ref() == Some(&name)) => {
                        refuse(ErrorNumber::OPERATION_FAILED, "the device is there already")
                    }
                    _ => {
                        devices.push(device.clone());
                        Ok(())
                    }
                })
            }),
            Update::NUMBER => answer(request, |call: Update| {
                let drive = parse(&call.xml)?;
                self.change(call.domain.uuid, call.flags, |devices| {
                    let Some(old) = devices.iter_mut().find(|d| name_of(d) == name_of(&drive)) else {
                        return refuse(ErrorNumber::DEVICE_MISSING, "device not found");
                    };
                    *old = drive.clone();
                    Ok(())
                })
            }),
            Detach::NUMBER if self.is_config(request) => answer(request, |call: Detach| {
                let name = name_of(&parse(&call.xml)?);
                self.change(call.domain.uuid, CONFIG, |devices| {
                    let before = devices.len();
                    devices.retain(|d| name.is_none() || name_of(d) != name);
                    match devices.len() < before {
                        true => Ok(()),
                        false => refuse(ErrorNumber::DEVICE_MISSING, "device not found"),
                    }
                })
            }),
            DetachAlias::NUMBER => answer(request, |call: DetachAlias| {
                let live = self.live(call.domain.uuid)?;
                if !ObservedDomain::of(&live.xml)
                    .devices
                    .iter()
                    .any(|d| d.alias.as_ref() == Some(&call.alias))
                {
                    return refuse(ErrorNumber::INTERNAL_ERROR, "no device found with this alias");
                }

                live.leaving.insert(call.alias.clone());
                self.acts.push(Act::LetGo(call.domain.uuid, call.alias));
                Ok(())
            }),
            SetProcessors::NUMBER => {
                answer(request, |call: SetProcessors| self.set_processors(call.domain.uuid, call.count))
            }
            BlockSizes::NUMBER => answer(request, |call: BlockSizes| {
                let source = self.source(call.domain.uuid, call.disk)?;
                let bytes = self.sizes.get(&source).copied().unwrap_or(DISK_BYTES);
                Ok(BlockInfo { allocation: 0, capacity: bytes, physical: bytes })
            }),
            BlockResize::NUMBER => answer(request, |call: BlockResize| {
                let source = self.source(call.domain.uuid, call.disk)?;
                self.sizes.insert(source, call.size);
                Ok(())
            }),
            _ => self.handle_block_copy(request),
        }
    }

    /// Lets a guest do something, now that its time has come.
    pub(super) fn act(&mut self, act: Act) {
        match act {
            Act::End(uuid) => self.end(uuid, ShutoffReason::Shutdown),
            Act::Incident(uuid, incident) => self.suffer(uuid, incident),
            Act::Send(uuid) => self.send(uuid),
            Act::Copy(uuid, target) => self.copy_slice(uuid, &target),
            Act::LetGo(uuid, alias) => self.let_go(uuid, &alias),
        }
    }

    /// The host starts anew: nothing runs, and secrets in memory are gone.
    pub(super) fn power_cut(&mut self) {
        self.guests.values_mut().for_each(|g| g.live = None);
        self.guests.retain(|_, g| g.defined.is_some());
        self.secrets.clear();
        self.shutoff_reasons.clear();
        (self.events, self.acts) = (Vec::new(), Vec::new());
    }

    pub(super) fn machines(&self) -> BTreeMap<Uuid, Machine> {
        let machine = |(uuid, guest): (&Uuid, &Guest)| {
            let images = guest.live.iter().flat_map(Live::images);
            let disks = images.map(|image| (image.clone(), self.sizes.get(&image).copied())).collect();
            let size = guest.live.as_ref().and_then(|live| crate::xml::size_of(&live.xml));
            (*uuid, Machine { state: State::of(self.state(*uuid).into()), disks, size })
        };
        self.guests.iter().map(machine).collect()
    }

    /// With the events that libvirt sends for it.
    fn suffer(&mut self, uuid: Uuid, incident: Incident) {
        if self.live(uuid).is_err() {
            return;
        }

        match incident {
            Incident::Poweroff => {
                self.push_event(uuid, Lifecycle::Shutdown);
                self.end(uuid, ShutoffReason::Shutdown);
            }
            Incident::Destroy => {
                self.push_event(uuid, Lifecycle::Terminated);
                self.end(uuid, ShutoffReason::Destroyed);
            }
            Incident::Kill => self.end(uuid, ShutoffReason::Crashed),
            Incident::Terminate => {
                self.push_event(uuid, Lifecycle::Terminated);
                self.end(uuid, ShutoffReason::Shutdown);
            }
            Incident::Panic => {
                // QEMU halts the guest, and libvirt may pass that on before it has handled the panic.
                self.push_event(uuid, Lifecycle::Suspended);
                self.push_event(uuid, Lifecycle::Panicked);
                self.end(uuid, ShutoffReason::Crashed);
            }
            Incident::Kdump => self.push_event(uuid, Lifecycle::CrashLoaded),
            Incident::Watchdog => {
                let expired = self.by_uuid(uuid).map(Event::WatchdogPoweroff);
                self.events.extend(expired);
                self.end(uuid, ShutoffReason::Crashed);
            }
        }
    }

    pub(super) fn writers(&self) -> Vec<Writer> {
        let writer = |(uuid, guest): (&Uuid, &Guest)| {
            let live = guest.live.as_ref().filter(|live| !live.is_paused)?;
            Some(Writer { uuid: *uuid, process: live.id, disks: live.images(), logins: live.logins() })
        };
        self.guests.iter().filter_map(writer).collect()
    }

    fn is_config(&self, request: &Request) -> bool {
        xdr::decode::<Detach>(request.arguments()).is_ok_and(|call| call.flags == CONFIG)
    }

    fn by_uuid(&self, uuid: Uuid) -> Result<DomainRef, Refusal> {
        let Some(guest) = self.guests.get(&uuid) else {
            return refuse(ErrorNumber::NO_DOMAIN, &format!("no domain with matching uuid '{uuid}'"));
        };
        let id = guest.live.as_ref().map_or(-1, |l| l.id);
        Ok(DomainRef { name: guest.name.clone(), uuid, id })
    }

    fn live(&mut self, uuid: Uuid) -> Result<&mut Live, Refusal> {
        self.by_uuid(uuid)?;
        let live = self.guests.get_mut(&uuid).and_then(|g| g.live.as_mut());
        live.map_or_else(|| refuse(ErrorNumber::OPERATION_INVALID, "domain is not running"), Ok)
    }

    fn state(&self, uuid: Uuid) -> i32 {
        match self.guests.get(&uuid).and_then(|g| g.live.as_ref()) {
            None => 5,
            Some(live) if live.is_paused => 3,
            Some(_) => 1,
        }
    }

    fn push_event(&mut self, uuid: Uuid, what: Lifecycle) {
        if let Ok(domain) = self.by_uuid(uuid) {
            self.events.push(Event::Lifecycle(domain, what));
        }
    }

    fn records(&self) -> Vec<Record> {
        let record = |uuid: &Uuid| {
            let state = Param { field: "state.state".to_owned(), value: Value::Int(self.state(*uuid)) };
            let number = self.shutoff_reasons.get(uuid).map_or(0, |reason| reason.state_number());
            let reason = Param { field: "state.reason".to_owned(), value: Value::Int(number) };
            Some(Record { domain: self.by_uuid(*uuid).ok()?, params: vec![state, reason] })
        };
        self.guests.keys().filter_map(record).collect()
    }

    fn define(&mut self, xml: &str) -> Result<DomainRef, Refusal> {
        let xml = parse(xml)?;
        let (name, uuid) = identity(&xml)?;
        if self.guests.iter().any(|(other, g)| *other != uuid && g.name == name) {
            return refuse(ErrorNumber::OPERATION_FAILED, &format!("domain '{name}' already exists"));
        }

        let guest = self.guests.entry(uuid).or_insert_with(|| Guest { name, defined: None, live: None });
        guest.defined = Some(xml);
        self.push_event(uuid, Lifecycle::Defined);
        self.by_uuid(uuid)
    }

    fn create(&mut self, uuid: Uuid, flags: u32) -> Result<DomainRef, Refusal> {
        self.by_uuid(uuid)?;
        let Some(guest) = self.guests.get(&uuid).filter(|g| g.live.is_none()) else {
            return refuse(ErrorNumber::OPERATION_INVALID, "domain is already running");
        };

        if flags & START_FORCE_BOOT != 0 {
            self.saved.remove(&uuid);
        }

        let mut xml = self.saved.get(&uuid).or(guest.defined.as_ref()).cloned().unwrap_or_default();
        devices(&mut xml).into_iter().flatten().try_for_each(|device| self.check_secret(device))?;
        match self.saved.remove(&uuid) {
            Some(_) => self.restored.insert(uuid),
            None => self.restored.remove(&uuid),
        };

        self.started += 1;
        name_devices(&mut xml);
        for graphics in devices(&mut xml).into_iter().flatten().filter(|d| d.name == "graphics") {
            let (name, address) = match graphics.attribute("autoport") {
                Some(_) => ("port", (VNC_PORT + self.started).to_string()),
                None => ("socket", format!("/var/lib/libvirt/qemu/{uuid}/vnc.sock")),
            };
            graphics.attributes.retain(|(other, _)| other != name);
            graphics.attributes.push((name.to_owned(), address));
        }

        let live = Live { id: self.started, xml, is_paused: flags & START_PAUSED != 0, ..Live::default() };
        self.guests.entry(uuid).and_modify(|guest| guest.live = Some(live));
        self.push_event(uuid, Lifecycle::Started);
        self.by_uuid(uuid)
    }

    fn end(&mut self, uuid: Uuid, reason: ShutoffReason) {
        if self.live(uuid).is_ok() {
            self.cancel(uuid);
            if let Some(guest) = self.guests.get_mut(&uuid) {
                guest.live = None;
            }
            self.shutoff_reasons.insert(uuid, reason);
            self.push_event(uuid, Lifecycle::Stopped(reason));
            self.guests.retain(|_, g| g.defined.is_some() || g.live.is_some());
        }
    }

    fn halt(&mut self, uuid: Uuid, pause: bool) -> Result<(), Refusal> {
        self.live(uuid)?.is_paused = pause;
        self.push_event(uuid, if pause { Lifecycle::Suspended } else { Lifecycle::Resumed });
        Ok(())
    }

    fn let_go(&mut self, uuid: Uuid, alias: &str) {
        let Ok(live) = self.live(uuid) else { return };
        live.leaving.remove(alias);
        let Some(devices) = devices(&mut live.xml) else { return };
        let before = devices.len();
        devices.retain(|d| d.inside("alias", "name") != Some(alias));

        if devices.len() < before
            && let Ok(domain) = self.by_uuid(uuid)
        {
            self.events.push(Event::DeviceRemoved(domain, alias.to_owned()));
        }
    }

    pub(super) fn xml(&self, uuid: Uuid, flags: u32) -> Result<String, Refusal> {
        self.by_uuid(uuid)?;
        let guest = self.guests.get(&uuid);
        let live = guest.and_then(|g| g.live.as_ref()).map(|l| &l.xml);
        let defined = guest.and_then(|g| g.defined.as_ref());
        let shown = if flags & XML_INACTIVE != 0 { defined.or(live) } else { live.or(defined) };
        Ok(shown.map(Element::to_xml).unwrap_or_default())
    }

    fn change(
        &mut self,
        uuid: Uuid,
        flags: u32,
        change: impl Fn(&mut Vec<Element>) -> Result<(), Refusal>,
    ) -> Result<(), Refusal> {
        if flags & LIVE != 0 {
            let xml = &mut self.live(uuid)?.xml;
            devices(xml).map_or(Ok(()), &change)?;
            name_devices(xml);
        }

        let defined = self.guests.get_mut(&uuid).and_then(|g| g.defined.as_mut());
        match defined.filter(|_| flags & CONFIG != 0) {
            Some(xml) => devices(xml).map_or(Ok(()), change),
            None => Ok(()),
        }
    }

    fn source(&mut self, uuid: Uuid, disk: String) -> Result<String, Refusal> {
        let observed = ObservedDomain::of(&self.live(uuid)?.xml);
        let found = observed.device(&DeviceName::Disk(disk)).map(|d| d.source.clone());
        found.map_or_else(|| refuse(ErrorNumber::INVALID_ARG, "invalid path, not assigned to domain"), Ok)
    }

    /// Refuses a disk of whose secrets one has no value.
    fn check_secret(&self, disk: &Element) -> Result<(), Refusal> {
        self.check_passphrase(disk)?;
        self.check_value(disk.child("auth"))
    }

    fn check_passphrase(&self, disk: &Element) -> Result<(), Refusal> {
        self.check_value(disk.child("source").and_then(|source| source.child("encryption")))
    }

    /// `holder` has the `<secret>`.
    fn check_value(&self, holder: Option<&Element>) -> Result<(), Refusal> {
        let secret = holder.and_then(|holder| Uuid::parse_str(holder.inside("secret", "uuid")?).ok());
        match secret.filter(|uuid| !self.secrets.get(uuid).is_some_and(|(_, has_value)| *has_value)) {
            Some(uuid) => refuse(ErrorNumber::NO_SECRET, &format!("no secret with matching uuid '{uuid}'")),
            None => Ok(()),
        }
    }

    fn secret(&self, uuid: Uuid) -> Result<SecretRef, Refusal> {
        match self.secrets.get(&uuid) {
            Some((usage, _)) => Ok(SecretRef { uuid, usage_type: 2, usage: usage.clone() }),
            None => refuse(ErrorNumber::NO_SECRET, &format!("no secret with matching uuid '{uuid}'")),
        }
    }

    fn define_secret(&mut self, xml: &str) -> Result<SecretRef, Refusal> {
        let xml = parse(xml)?;
        let usage =
            xml.child("usage").and_then(|u| u.children.first()).map(|n| n.text.clone()).unwrap_or_default();
        let uuid = xml.child("uuid").and_then(|u| Uuid::parse_str(&u.text).ok());
        let Some(uuid) = uuid else { return refuse(ErrorNumber::XML_ERROR, "malformed uuid element") };
        if self.secrets.iter().any(|(other, (used, _))| (*other == uuid) != (*used == usage)) {
            return refuse(ErrorNumber::INTERNAL_ERROR, "a secret is already defined for this use");
        }

        self.secrets.entry(uuid).or_insert((usage, false));
        self.secret(uuid)
    }
}
