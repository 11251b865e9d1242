//! The logical unit: its state, who may do what, and the commands that need no I/O.

use crate::blocks::Work;
use crate::cdb::{Cdb, Request};
use crate::interface::{BLOCK, Config, Initiator, Nexus};
use crate::modes::Modes;
use crate::reservations::{Access, Change, Plan, Reservations};
use crate::sense::{Failure, Sense};
use crate::{inquiry, opcodes};
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};

/// What the unit keeps for a nexus.
#[derive(Debug)]
struct Peer {
    initiator: Initiator,
    /// Unit attentions, each kind at most once.
    attentions: VecDeque<Sense>,
}

impl Peer {
    fn attend(&mut self, sense: Sense) {
        if !self.attentions.contains(&sense) {
            self.attentions.push_back(sense);
        }
    }
}

/// What is left to do for a command.
#[derive(Debug)]
pub(crate) enum Execution {
    /// Nothing but to send this data.
    Done(Bytes),
    Blocks(Work),
    Reservations(Change),
}

/// The device server of LUN 0.
#[derive(Debug)]
pub(crate) struct Unit {
    config: Config,
    modes: Modes,
    reservations: Reservations,
    /// The holder of a RESERVE.
    reserved_by: Option<Nexus>,
    peers: BTreeMap<Nexus, Peer>,
}

impl Unit {
    pub fn new(config: Config, reservations: Reservations) -> Unit {
        Unit { config, modes: Modes::default(), reservations, reserved_by: None, peers: BTreeMap::new() }
    }

    /// Its size in blocks.
    pub fn capacity(&self) -> u64 {
        self.config.size / u64::from(BLOCK)
    }

    pub fn sense_data(&self, sense: Sense) -> Bytes {
        sense.encode(self.modes.descriptor_sense).into()
    }

    /// The first command of a nexus learns that all may have changed, as it may have after a takeover.
    pub fn login(&mut self, nexus: Nexus, initiator: Initiator) {
        self.peers.insert(nexus, Peer { initiator, attentions: [Sense::POWER_ON].into() });
    }

    pub fn logout(&mut self, nexus: Nexus) {
        self.peers.remove(&nexus);
        self.reserved_by.take_if(|holder| *holder == nexus);
    }

    pub fn is_read_only(&self, nexus: Nexus) -> bool {
        self.peers[&nexus].initiator.read_only
    }

    pub fn reset(&mut self) {
        self.modes = Modes::default();
        self.reserved_by = None;
        for peer in self.peers.values_mut() {
            peer.attentions.retain(|&sense| sense != Sense::RESET);
            peer.attentions.push_front(Sense::RESET);
        }
    }

    pub fn resize(&mut self, size: u64) {
        let before = self.capacity();
        self.config.size = size;
        if self.capacity() != before {
            self.peers.values_mut().for_each(|peer| peer.attend(Sense::CAPACITY_CHANGED));
        }
    }

    /// Decodes a command whose turn it is, or fails it with a unit attention.
    pub fn decode(&mut self, nexus: Nexus, lun: u64, cdb: &[u8; 16]) -> Result<Cdb, Sense> {
        let decoded = Cdb::decode(cdb, self.capacity());
        // REQUEST SENSE, INQUIRY and REPORT LUNS
        if matches!(cdb[0], 0x03 | 0x12 | 0xa0) {
            return decoded;
        }
        if lun != 0 {
            return Err(Sense::NO_SUCH_UNIT);
        }

        self.take_attention(nexus).map_or(decoded, Err)
    }

    fn take_attention(&mut self, nexus: Nexus) -> Option<Sense> {
        self.peers.get_mut(&nexus)?.attentions.pop_front()
    }

    /// Refuses a command that reservations or write protection forbid now.
    pub fn permit(&self, nexus: Nexus, cdb: &Cdb) -> Result<(), Failure> {
        let initiator = &self.peers[&nexus].initiator;
        let reserved = match cdb.access {
            Access::Any => false,
            Access::Persistent => self.reserved_by.is_some(),
            _ => self.reserved_by.is_some_and(|holder| holder != nexus),
        };

        if reserved || !self.reservations.allows(&initiator.port, cdb.access) {
            return Err(Failure::Conflict);
        }
        let writes = cdb.writes();

        // By these, a reader could keep the writers out.
        let controls = matches!(
            cdb.request,
            Request::ModeSelect { .. } | Request::Reserve | Request::PersistentReserveOut { .. }
        );
        if initiator.read_only && (writes || controls) {
            return Err(Sense::WRITE_PROTECTED.into());
        }

        if self.modes.write_protect && writes {
            return Err(Sense::SOFTWARE_WRITE_PROTECTED.into());
        }

        Ok(())
    }

    /// Runs a command with its data, as far as that goes without I/O.
    pub fn execute(&mut self, nexus: Nexus, lun: u64, cdb: &Cdb, data: Bytes) -> Result<Execution, Failure> {
        let capacity = self.capacity();
        let blocks = |work: Option<Work>| Ok(work.map_or(Execution::Done(Bytes::new()), Execution::Blocks));
        let answer = match cdb.request {
            Request::Blocks(op, extent) => return blocks(Work::new(op, extent, data)),
            Request::Unmap => return blocks(Work::unmap(&data, capacity)?),
            Request::GetLbaStatus { lba } => {
                return blocks(Some(Work::status(lba, cdb.allocation, capacity)));
            }
            Request::PersistentReserveOut { action, scope_and_type } => {
                return Ok(Execution::Reservations(Change::decode(action, scope_and_type, &data)?));
            }
            Request::Ready => Vec::new(),
            Request::Sense { descriptors } if lun != 0 => Sense::NO_SUCH_UNIT.encode(descriptors),
            Request::Sense { descriptors } => {
                self.take_attention(nexus).unwrap_or(Sense::NONE).encode(descriptors)
            }
            Request::Inquiry { page: Some(_) } if lun != 0 => return Err(Sense::NO_SUCH_UNIT.into()),
            Request::Inquiry { page } => {
                let mut answer = inquiry::inquiry(&self.config, page)?;
                if lun != 0 {
                    answer[0] = inquiry::NO_UNIT;
                }
                answer
            }
            Request::ReportLuns { listed } => inquiry::luns(listed),
            Request::ReportOpcodes { options, code, service_action } => {
                opcodes::report(options, code, service_action)?
            }
            Request::ReportPortGroups { extended } => inquiry::port_groups(extended),
            Request::ReadCapacity { long } => inquiry::capacity(capacity, long),
            Request::ReadDefectData { long, lists } => inquiry::defects(long, lists),
            Request::ModeSense(request) => self.modes.sense(request, capacity, self.is_read_only(nexus)),
            Request::ModeSelect { long } => {
                self.set_modes(nexus, self.modes.select(&data, long, capacity)?);
                Vec::new()
            }
            Request::Reserve | Request::Release => {
                self.reserve(nexus, matches!(cdb.request, Request::Reserve))?;
                Vec::new()
            }
            Request::PersistentReserveIn { service_action } => self.reservations.report(service_action),
        };
        Ok(Execution::Done(answer.into()))
    }

    fn set_modes(&mut self, by: Nexus, modes: Modes) {
        if std::mem::replace(&mut self.modes, modes) != modes {
            let others = self.peers.iter_mut().filter(|(nexus, _)| **nexus != by);
            others.for_each(|(_, peer)| peer.attend(Sense::MODES_CHANGED));
        }
    }

    /// RESERVE, or else RELEASE. Beside registrations they do nothing, or conflict (SPC-4 5.13.3).
    fn reserve(&mut self, nexus: Nexus, take: bool) -> Result<(), Failure> {
        // The holder of a RESERVE can always end it, even if a registration was being stored as it took it.
        if self.reservations.has_registrations() && self.reserved_by != Some(nexus) {
            let admitted = self.reservations.admits(&self.peers[&nexus].initiator.port);
            return if admitted { Ok(()) } else { Err(Failure::Conflict) };
        }

        match (take, self.reserved_by) {
            (true, Some(holder)) if holder != nexus => return Err(Failure::Conflict),
            (true, _) => self.reserved_by = Some(nexus),
            (false, Some(holder)) if holder == nexus => self.reserved_by = None,
            (false, _) => {}
        }

        Ok(())
    }

    /// What a change of the persistent reservations by this nexus would bring about.
    pub fn plan(&self, nexus: Nexus, change: &Change) -> Result<Plan, Failure> {
        self.reservations.plan(&self.peers[&nexus].initiator.port, change)
    }

    /// Adopts a plan that is stored. Gives the nexuses whose commands it aborts.
    pub fn adopt(&mut self, plan: Plan) -> Vec<Nexus> {
        self.reservations = plan.next;
        let mut aborted = Vec::new();
        for (&nexus, peer) in &mut self.peers {
            for (port, sense) in &plan.attentions {
                if *port == peer.initiator.port {
                    peer.attend(*sense);
                }
            }
            if plan.aborted.contains(&peer.initiator.port) {
                aborted.push(nexus);
            }
        }

        aborted
    }
}
