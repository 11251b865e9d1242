//! Persistent reservations (SPC-4 5.13): who is registered, who holds the unit, and their stored form.
//!
//! A change never happens in place. [`Reservations::plan`] gives the next state, which the disk stores before
//! it adopts it. The state is kept whether or not an initiator asks for that by APTPL, since a takeover by
//! another gateway is no loss of power to the initiator.

use crate::fields::{number, padded, set};
use crate::inquiry::PORT;
use crate::sense::{Failure, Sense};
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use std::collections::BTreeMap;

/// The most initiator ports that may be registered.
const MAX_REGISTRATIONS: usize = 256;

/// How a command stands to the reservations of others (SPC-4 table 66, SBC-3 table 13).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    /// None forbids it.
    Any,
    /// Only another's RESERVE does.
    Status,
    /// Any RESERVE does, even its own.
    Persistent,
    /// As `Status`, and so does exclusive access.
    Read,
    /// Every reservation of others does.
    Write,
}

/// A service action of PERSISTENT RESERVE OUT.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Register { ignore_key: bool },
    Reserve,
    Release,
    Clear,
    Preempt { abort: bool },
}

impl Action {
    pub fn decode(code: u8) -> Option<Action> {
        Some(match code {
            0 | 6 => Action::Register { ignore_key: code == 6 },
            1 => Action::Reserve,
            2 => Action::Release,
            3 => Action::Clear,
            4 | 5 => Action::Preempt { abort: code == 5 },
            _ => return None,
        })
    }
}

/// The type of a reservation, by its code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Type(u8);

impl Type {
    /// The only scope is the logical unit, whose code is 0.
    fn new(scope_and_type: u8) -> Option<Type> {
        matches!(scope_and_type, 1 | 3 | 5..=8).then_some(Type(scope_and_type))
    }

    fn excludes_reads(self) -> bool {
        matches!(self.0, 3 | 6 | 8)
    }

    fn admits_registrants(self) -> bool {
        self.0 >= 5
    }

    fn all_registrants_hold(self) -> bool {
        self.0 >= 7
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Reservation {
    kind: Type,
    /// The port that made it. It is registered, unless all registrants hold the reservation.
    port: String,
}

/// The persistent reservations of a disk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Reservations {
    generation: u32,
    /// The last registration's APTPL, to report it back.
    persist: bool,
    /// The key of each registered initiator port. None is 0.
    keys: BTreeMap<String, u64>,
    reservation: Option<Reservation>,
}

/// A PERSISTENT RESERVE OUT with its parameters.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Change {
    action: Action,
    scope_and_type: u8,
    key: u64,
    action_key: u64,
    persist: bool,
}

impl Change {
    pub fn decode(action: Action, scope_and_type: u8, list: &[u8]) -> Result<Change, Sense> {
        if list.len() != 24 {
            return Err(Sense::PARAMETER_LIST_LENGTH);
        }

        // SPEC_I_PT. ALL_TG_PT needs no work, as there is one target port.
        if list[20] & 0x08 != 0 {
            return Err(Sense::invalid_parameter(20));
        }

        let key = number(&list[..8]);
        let action_key = number(&list[8..16]);
        Ok(Change { action, scope_and_type, key, action_key, persist: list[20] & 0x01 != 0 })
    }

    fn kind(&self) -> Result<Type, Sense> {
        Type::new(self.scope_and_type).ok_or(Sense::invalid_field(2))
    }
}

/// All that follows from a change.
#[derive(Debug)]
pub(crate) struct Plan {
    pub next: Reservations,
    /// Unit attentions, by initiator port.
    pub attentions: Vec<(String, Sense)>,
    /// The ports whose commands are aborted.
    pub aborted: Vec<String>,
}

impl Reservations {
    fn holds(&self, port: &str) -> bool {
        self.reservation.as_ref().is_some_and(|r| {
            if r.kind.all_registrants_hold() { self.keys.contains_key(port) } else { r.port == port }
        })
    }

    /// Whether there is a reservation that gives this port full access.
    pub fn admits(&self, port: &str) -> bool {
        self.reservation.as_ref().is_some_and(|r| {
            if r.kind.admits_registrants() { self.keys.contains_key(port) } else { r.port == port }
        })
    }

    /// Whether a command of this port may run.
    pub fn allows(&self, port: &str, access: Access) -> bool {
        let Some(reservation) = &self.reservation else { return true };
        match access {
            Access::Any | Access::Status | Access::Persistent => true,
            Access::Read => !reservation.kind.excludes_reads() || self.admits(port),
            Access::Write => self.admits(port),
        }
    }

    pub fn has_registrations(&self) -> bool {
        !self.keys.is_empty()
    }

    /// What a change by this port would bring about.
    pub fn plan(&self, port: &str, change: &Change) -> Result<Plan, Failure> {
        let registered = self.keys.get(port).copied();
        let knows_key = match change.action {
            Action::Register { ignore_key } => ignore_key || change.key == registered.unwrap_or(0),
            _ => registered == Some(change.key),
        };
        if !knows_key {
            return Err(Failure::Conflict);
        }

        let mut plan = Plan { next: self.clone(), attentions: Vec::new(), aborted: Vec::new() };
        match change.action {
            Action::Register { .. } => plan.register(port, change)?,
            Action::Reserve => {
                let kind = change.kind()?;
                match &self.reservation {
                    None => plan.next.reservation = Some(Reservation { kind, port: port.into() }),
                    Some(held) if held.kind == kind && self.holds(port) => {}
                    Some(_) => return Err(Failure::Conflict),
                }
            }
            Action::Release => {
                if let Some(held) = self.reservation.as_ref().filter(|_| self.holds(port)) {
                    if held.kind.0 != change.scope_and_type {
                        return Err(Sense::INVALID_RELEASE.into());
                    }
                    plan.release(port);
                }
            }
            Action::Clear => {
                plan.notify_others(port, Sense::RESERVATIONS_PREEMPTED);
                plan.next.keys.clear();
                plan.next.reservation = None;
            }
            Action::Preempt { abort } => plan.preempt(port, change, abort)?,
        }

        if !matches!(change.action, Action::Reserve | Action::Release) {
            plan.next.generation = self.generation.wrapping_add(1);
        }

        Ok(plan)
    }

    /// Answers PERSISTENT RESERVE IN.
    pub fn report(&self, service_action: u8) -> Vec<u8> {
        let mut data = vec![0; 8];
        match service_action {
            // READ KEYS
            0 => data.extend(self.keys.values().flat_map(|key| key.to_be_bytes())),
            // READ RESERVATION
            1 => {
                if let Some(held) = &self.reservation {
                    let key = if held.kind.all_registrants_hold() { 0 } else { self.keys[&held.port] };
                    data.extend(key.to_be_bytes());
                    data.extend([0, 0, 0, 0, 0, held.kind.0, 0, 0]);
                }
            }
            // REPORT CAPABILITIES: CRH, ATP_C and PTPL_C; TMV, and MODE SENSE and the like pass a reservation
            // that is write exclusive; all six types.
            2 => return vec![0, 8, 0x15, 0xb0 | u8::from(self.persist), 0xea, 0x01, 0, 0],
            // READ FULL STATUS
            _ => self.keys.iter().for_each(|(port, &key)| data.extend(self.full_status(port, key))),
        }

        let length = data.len() as u64 - 8;
        set(&mut data[..4], u64::from(self.generation));
        set(&mut data[4..8], length);
        data
    }

    fn full_status(&self, port: &str, key: u64) -> Vec<u8> {
        let mut name = padded(port);
        name.resize(name.len().max(20), 0);

        let mut descriptor = vec![0; 28];
        set(&mut descriptor[..8], key);
        if let Some(held) = self.reservation.as_ref().filter(|_| self.holds(port)) {
            (descriptor[12], descriptor[13]) = (0x01, held.kind.0);
        }
        descriptor[19] = PORT;
        set(&mut descriptor[20..24], name.len() as u64 + 4);

        // The TransportID of an iSCSI initiator port.
        descriptor[24] = 0x45;
        set(&mut descriptor[26..28], name.len() as u64);
        descriptor.extend(name);
        descriptor
    }

    /// From the stored form, which is empty for a disk that never had any.
    pub fn load(stored: &Bytes) -> Result<Reservations, DencError> {
        if stored.is_empty() { Ok(Reservations::default()) } else { denc::from_bytes_exact(stored) }
    }

    pub fn stored(&self) -> Bytes {
        denc::to_bytes(self, denc::Features::ALL)
    }
}

impl Plan {
    fn notify_others(&mut self, port: &str, sense: Sense) {
        let others = self.next.keys.keys().filter(|other| *other != port);
        self.attentions.extend(others.map(|other| (other.clone(), sense)));
    }

    fn release(&mut self, port: &str) {
        if self.next.reservation.take().is_some_and(|held| held.kind.admits_registrants()) {
            self.notify_others(port, Sense::RESERVATIONS_RELEASED);
        }
    }

    fn register(&mut self, port: &str, change: &Change) -> Result<(), Sense> {
        let next = &mut self.next;
        if change.action_key != 0 {
            next.keys.insert(port.into(), change.action_key);
            next.persist = change.persist;
            return if next.keys.len() > MAX_REGISTRATIONS {
                Err(Sense::TOO_MANY_REGISTRATIONS)
            } else {
                Ok(())
            };
        }

        if next.keys.remove(port).is_some() {
            next.persist = change.persist;
            let last_holder = |r: &Reservation| {
                if r.kind.all_registrants_hold() { next.keys.is_empty() } else { r.port == port }
            };
            if next.reservation.as_ref().is_some_and(last_holder) {
                self.release(port);
            }
        }

        Ok(())
    }

    fn preempt(&mut self, port: &str, change: &Change, abort: bool) -> Result<(), Failure> {
        let victim = change.action_key;

        // The type of the reservation, if that is preempted too, and not only registrations.
        let taken = self.next.reservation.as_ref().and_then(|held| {
            let key = if held.kind.all_registrants_hold() { 0 } else { self.next.keys[&held.port] };
            (key == victim).then_some(held.kind)
        });
        if taken.is_none() && victim == 0 {
            return Err(Sense::invalid_parameter(8).into());
        }

        let victims = self.next.keys.iter().filter(|(_, key)| victim == 0 || **key == victim);
        let mut victims: Vec<String> = victims.map(|(port, _)| port.clone()).collect();
        if victims.is_empty() {
            return Err(Failure::Conflict);
        }

        // The preempting port stays registered, even under the same key.
        victims.retain(|other| other != port);
        for other in &victims {
            self.next.keys.remove(other);
            self.attentions.push((other.clone(), Sense::REGISTRATIONS_PREEMPTED));
        }

        if let Some(old) = taken {
            let kind = change.kind()?;
            self.next.reservation = Some(Reservation { kind, port: port.into() });
            if kind != old {
                self.notify_others(port, Sense::RESERVATIONS_RELEASED);
            }
        }

        if abort {
            self.aborted = victims;
        }

        Ok(())
    }
}

impl Encode for Reservations {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.u32(self.generation);
            e.bool(self.persist);
            e.put(&self.keys);
            e.put(&self.reservation.as_ref().map(|held| (held.kind.0, &held.port)));
        });
    }
}

impl Decode for Reservations {
    fn decode(d: &mut Decoder<'_>) -> Result<Reservations, DencError> {
        let (_, mut d) = d.open("reservations", 1)?;
        let generation = d.u32()?;
        let persist = d.bool()?;
        let keys: BTreeMap<String, u64> = d.get()?;
        let reservation = match d.get::<Option<(u8, String)>>()? {
            None => None,
            Some((code, port)) => {
                let held = |kind: &Type| {
                    if kind.all_registrants_hold() { !keys.is_empty() } else { keys.contains_key(&port) }
                };
                let invalid = DencError::Invalid { what: "type of reservation", value: u64::from(code) };
                Some(Reservation { kind: Type::new(code).filter(held).ok_or(invalid)?, port })
            }
        };
        Ok(Reservations { generation, persist, keys, reservation })
    }
}
