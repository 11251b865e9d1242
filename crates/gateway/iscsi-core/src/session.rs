//! [`Session`]: the full feature phase of one connection (RFC 7143, 4.2 and 11).
//!
//! It turns PDUs into [`Request`]s for a disk, and the disk's answers into PDUs. What breaks the protocol
//! ends the session: at error recovery level 0, the initiator logs in again and repeats its commands.
//!
//! Its memory is bounded whatever the initiator does: at most [`WINDOW`] commands wait, each with its
//! immediate data, and one goes to the disk only while less than [`BUDGET`] is under way or unsent.

use crate::login::{Agreement, PORTAL_GROUP, WINDOW};
use crate::negotiation::Parameters;
use crate::pdu::{self, CONTINUE, FINAL, Frame, FrameError, Header, NO_TAG, Outbox, Pdu, field, opcode};
use crate::records::Iqn;
use crate::text::{self, MAX_TEXT};
use bytes::{Bytes, BytesMut};
use core::net::SocketAddr;
use scsi::{Attribute, Function, Response, Status};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use thiserror::Error;

/// Bytes of commands at the disk, and of PDUs that the socket has not taken.
const BUDGET: usize = 8 << 20;
/// Commands and management requests that may be under way outside of the window.
const MAX_IMMEDIATE: usize = 16;

const READS: u8 = 0x40;
const WRITES: u8 = 0x20;
const OVERFLOW: u8 = 0x04;
const UNDERFLOW: u8 = 0x02;
const HAS_STATUS: u8 = 0x01;

/// Reasons of a Reject.
mod reject {
    pub const DATA_DIGEST: u8 = 0x02;
    pub const PROTOCOL: u8 = 0x04;
    pub const NOT_SUPPORTED: u8 = 0x05;
    pub const TOO_MANY_IMMEDIATE: u8 = 0x06;
}

/// Responses to a management request.
mod managed {
    pub const COMPLETE: u8 = 0;
    pub const NO_TASK: u8 = 1;
    pub const NO_LUN: u8 = 2;
    pub const NO_REASSIGNMENT: u8 = 4;
    pub const NOT_SUPPORTED: u8 = 5;
    pub const NOT_AUTHORIZED: u8 = 6;
    pub const REJECTED: u8 = 255;
}

/// Why a session is over.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
pub enum End {
    #[error("it logged out")]
    Logout,
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error("protocol error: {0}")]
    Protocol(&'static str),
    #[error("a newer session of its initiator port replaces it")]
    Reinstated,
    #[error("its login was removed")]
    Revoked,
    #[error("the target had a cold reset")]
    ColdReset,
    #[error("the gateway stops, or was fenced")]
    Stopped,
}

/// What a session wants of its disk. The numbers are the initiator's task tags.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    Submit { tag: u32, lun: u64, cdb: [u8; 16], attribute: Attribute, data_out: u32 },
    Received(u32, Bytes),
    ReceiveFailed(u32),
    Manage(u32, Function),
}

/// What SendTargets shows.
#[derive(Clone, Debug, Default)]
pub struct Directory {
    pub targets: Vec<Iqn>,
    pub portals: Vec<SocketAddr>,
}

/// What a session may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    Discovery,
    ReadOnly,
    ReadWrite,
}

/// The data of a write that is being collected, one R2T at a time.
#[derive(Debug)]
struct Transfer {
    data: BytesMut,
    /// What the disk wants in all.
    length: usize,
    /// Of the R2T that is outstanding.
    transfer_tag: u32,
    burst_end: usize,
    data_sn: u32,
    /// A PDU of this burst was damaged or lost.
    has_failed: bool,
    /// A response may not overtake the burst's last PDU.
    response: Option<Response>,
}

#[derive(Debug)]
struct Task {
    header: Header,
    immediate_data: Bytes,
    /// Its share of the budget; `None` until it goes to the disk.
    charge: Option<usize>,
    transfer: Option<Box<Transfer>>,
    r2ts: u32,
}

impl Task {
    fn expected(&self) -> u32 {
        self.header.get(field::EXPECTED_LENGTH)
    }
}

#[derive(Debug)]
pub struct Session {
    access: Access,
    parameters: Parameters,
    max_receive: usize,
    connection_id: [u8; 2],
    stat_sn: u32,
    exp_cmd_sn: u32,
    max_cmd_sn: u32,
    next_transfer_tag: u32,
    tasks: BTreeMap<u32, Task>,
    /// Tasks that wait for the budget, oldest first.
    waiting: VecDeque<u32>,
    charged: usize,
    /// Tags of management requests that the disk works on.
    managing: BTreeSet<u32>,
    cold_reset: Option<u32>,
    requests: VecDeque<Request>,
    text_in: Vec<u8>,
    text_out: Bytes,
    end: Option<End>,
    pub directory: Directory,
    pub outbox: Outbox,
}

impl Session {
    /// `outbox` holds the last reply of the login.
    pub fn new(agreement: Agreement, access: Access, directory: Directory, outbox: Outbox) -> Session {
        Session {
            access,
            parameters: agreement.parameters,
            max_receive: agreement.max_receive as usize,
            connection_id: agreement.connection_id,
            stat_sn: agreement.stat_sn,
            exp_cmd_sn: agreement.cmd_sn,
            max_cmd_sn: agreement.cmd_sn.wrapping_add(WINDOW - 1),
            next_transfer_tag: 0,
            tasks: BTreeMap::new(),
            waiting: VecDeque::new(),
            charged: 0,
            managing: BTreeSet::new(),
            cold_reset: None,
            requests: VecDeque::new(),
            text_in: Vec::new(),
            text_out: Bytes::new(),
            end: None,
            directory,
            outbox,
        }
    }

    /// Why it is over. What the outbox holds is still worth sending.
    pub fn end(&self) -> Option<End> {
        self.end
    }

    pub fn close(&mut self, why: End) {
        self.end.get_or_insert(why);
    }

    /// False while the initiator does not read what it has asked for.
    pub fn wants_input(&self) -> bool {
        self.end.is_none() && self.outbox.len() < 2 * BUDGET
    }

    /// The next PDU of a buffer. If there is none, the buffer gets space for it.
    pub fn decode(&mut self, buffer: &mut BytesMut) -> Option<Pdu> {
        match pdu::decode(buffer, self.parameters.digests, self.max_receive) {
            Ok(Frame::Whole(pdu)) => return Some(pdu),
            Ok(Frame::Missing(bytes)) => pdu::reserve(buffer, bytes),
            Err(e) => self.close(e.into()),
        }
        None
    }

    /// The next request for the disk. Call it until `None` after any other call, and when the outbox shrank.
    pub fn poll(&mut self) -> Option<Request> {
        if self.end.is_some() {
            return None;
        }
        self.requests.pop_front().or_else(|| self.admit())
    }

    fn admit(&mut self) -> Option<Request> {
        if self.charged + self.outbox.len() >= BUDGET {
            return None;
        }

        let tag = self.waiting.pop_front()?;
        let task = self.tasks.get_mut(&tag).expect("a waiting task exists");
        let header = task.header;
        let cdb = task.header.bytes(32);
        let charge = task.expected().min(scsi::MAX_TRANSFER).max(scsi::footprint(&cdb)) as usize;
        task.charge = Some(charge);
        self.charged += charge;

        let attribute = match header.flags() & 7 {
            2 => Attribute::Ordered,
            3 => Attribute::HeadOfQueue,
            4 => Attribute::Aca,
            _ => Attribute::Simple,
        };

        let data_out = if header.has(WRITES) { task.expected() } else { 0 };
        Some(Request::Submit { tag, lun: header.lun(), cdb, attribute, data_out })
    }

    // ---- from the initiator -------------------------------------------------------------------------------

    pub fn receive(&mut self, pdu: Pdu) {
        let header = pdu.header;
        let handle: fn(&mut Session, Pdu) = match (header.opcode(), self.access) {
            _ if self.end.is_some() => return,
            (opcode::NOP_OUT, _) => Session::nop,
            (opcode::TEXT, _) => Session::text,
            (opcode::LOGOUT, _) => Session::logout,
            (_, Access::Discovery) => return self.fail(header, "a discovery session has no disk"),
            (opcode::DATA_OUT, _) => return self.data_out(&pdu),
            (opcode::COMMAND, _) => Session::command,
            (opcode::MANAGE, _) => Session::manage,
            (opcode::LOGIN, _) => return self.fail(header, "a second login"),
            _ => return self.reject(header, reject::NOT_SUPPORTED),
        };

        if pdu.is_damaged {
            self.reject(header, reject::DATA_DIGEST);
            return self.close(End::Protocol("a request does not match its data digest"));
        }

        if !header.is_immediate() {
            let window = self.max_cmd_sn.wrapping_sub(self.exp_cmd_sn).wrapping_add(1);
            match header.get(field::CMD_SN).wrapping_sub(self.exp_cmd_sn) {
                // RFC 7143, 4.2.2.1: what is outside of the window is silently ignored.
                ahead if ahead >= window => return,
                0 => self.exp_cmd_sn = self.exp_cmd_sn.wrapping_add(1),
                _ => return self.fail(header, "a command number is missing"),
            }

            if header.opcode() != opcode::COMMAND {
                self.widen_window();
            }
        }

        handle(self, pdu);
    }

    fn widen_window(&mut self) {
        self.max_cmd_sn = self.max_cmd_sn.wrapping_add(1);
    }

    fn command(&mut self, Pdu { header, data, .. }: Pdu) {
        let tag = header.tag();
        if tag == NO_TAG || self.tasks.contains_key(&tag) {
            return self.fail(header, "a command's tag is reserved or in use");
        }

        let may_have_data = header.has(WRITES) && self.parameters.immediate_data;
        let allowed = header.get(field::EXPECTED_LENGTH).min(self.parameters.first_burst);
        if data.len() > if may_have_data { allowed as usize } else { 0 } {
            return self.fail(header, "a command has more immediate data than is allowed");
        }

        let immediate = || self.tasks.values().filter(|task| task.header.is_immediate()).count();
        if header.is_immediate() && immediate() >= MAX_IMMEDIATE {
            return self.reject(header, reject::TOO_MANY_IMMEDIATE);
        }

        self.tasks.insert(tag, Task { header, immediate_data: data, charge: None, transfer: None, r2ts: 0 });
        self.waiting.push_back(tag);
    }

    fn data_out(&mut self, pdu: &Pdu) {
        let header = pdu.header;
        let tag = pdu.header.tag();
        if pdu.is_damaged {
            self.reject(header, reject::DATA_DIGEST);
        }

        if header.get(field::TRANSFER_TAG) == NO_TAG {
            return self.fail(header, "unsolicited data");
        }

        // Data may still be on its way when its command is aborted.
        let Some(task) = self.tasks.get_mut(&tag) else { return };
        let is_solicited = |t: &mut Box<Transfer>| t.transfer_tag == header.get(field::TRANSFER_TAG);
        let Some(mut transfer) = task.transfer.take_if(is_solicited) else { return };
        transfer.has_failed |= pdu.is_damaged
            || header.get(field::DATA_SN) != transfer.data_sn
            || header.get(field::OFFSET) as usize != transfer.data.len()
            || transfer.data.len() + pdu.data.len() > transfer.burst_end;

        if !transfer.has_failed {
            transfer.data.extend_from_slice(&pdu.data);
            transfer.data_sn = transfer.data_sn.wrapping_add(1);
        }

        if !header.has(FINAL) {
            task.transfer = Some(transfer);
        } else if let Some(response) = transfer.response {
            self.respond(response);
        } else if transfer.has_failed || transfer.data.len() < transfer.burst_end {
            self.requests.push_back(Request::ReceiveFailed(tag));
        } else if transfer.data.len() == transfer.length {
            self.requests.push_back(Request::Received(tag, transfer.data.freeze()));
        } else {
            self.solicit(tag, transfer.data, transfer.length);
        }
    }

    fn manage(&mut self, Pdu { header, .. }: Pdu) {
        const ABORT_TASK: u8 = 1;
        const ABORT_TASK_SET: u8 = 2;
        const CLEAR_TASK_SET: u8 = 4;
        const LUN_RESET: u8 = 5;
        const WARM_RESET: u8 = 6;
        const COLD_RESET: u8 = 7;
        const REASSIGN: u8 = 8;

        let tag = header.tag();
        let code = header.flags() & 0x7f;
        let victim = header.get(field::REFERENCED_TAG);
        let function = match code {
            _ if self.managing.len() >= MAX_IMMEDIATE || self.managing.contains(&tag) => {
                Err(managed::REJECTED)
            }
            ABORT_TASK..=LUN_RESET if header.lun() != 0 => Err(managed::NO_LUN),
            // A reset would end the commands and the RESERVE of those who may write.
            LUN_RESET | WARM_RESET | COLD_RESET if self.access == Access::ReadOnly => {
                Err(managed::NOT_AUTHORIZED)
            }
            ABORT_TASK => match self.tasks.get(&victim) {
                Some(_) => Ok(Function::AbortTask(victim)),
                None => Err(managed::NO_TASK),
            },
            ABORT_TASK_SET | CLEAR_TASK_SET => Ok(Function::AbortTaskSet),
            LUN_RESET | WARM_RESET | COLD_RESET => Ok(Function::Reset),
            REASSIGN => Err(managed::NO_REASSIGNMENT),
            _ => Err(managed::NOT_SUPPORTED),
        };

        let function = match function {
            Ok(function) => function,
            Err(response) => return self.status(opcode::MANAGE_RESPONSE, tag, response),
        };

        // The disk does not know a task that waits for the budget, nor one whose response is held back.
        let is_local = |task: &Task| {
            task.charge.is_none() || task.transfer.as_ref().is_some_and(|t| t.response.is_some())
        };

        let affected = self.tasks.iter().filter(|(t, _)| code != ABORT_TASK || **t == victim);
        let local: Vec<u32> = affected.filter(|(_, task)| is_local(task)).map(|(t, _)| *t).collect();
        local.into_iter().for_each(|tag| self.aborted(tag));
        self.managing.insert(tag);
        if code == COLD_RESET {
            self.cold_reset = Some(tag);
        }

        self.requests.push_back(Request::Manage(tag, function));
    }

    fn nop(&mut self, Pdu { header, data, .. }: Pdu) {
        if header.tag() != NO_TAG {
            let reply = Header::new(opcode::NOP_IN, FINAL, header.tag()).with_lun(header.lun());
            // A copy, so that a few bytes do not hold on to a whole input buffer.
            let echo = Bytes::copy_from_slice(&data[..data.len().min(self.parameters.max_segment as usize)]);
            self.send_status(reply.with(field::TRANSFER_TAG, NO_TAG), echo);
        }
    }

    fn text(&mut self, Pdu { header, data, .. }: Pdu) {
        if header.get(field::TRANSFER_TAG) == NO_TAG {
            (self.text_in, self.text_out) = Default::default();
        }

        if self.text_in.len() + data.len() > MAX_TEXT {
            return self.fail(header, "a text request is too long");
        }

        self.text_in.extend_from_slice(&data);
        if !header.has(CONTINUE) && !self.text_in.is_empty() {
            let request = std::mem::take(&mut self.text_in);
            let Some(pairs) = text::parse(&request) else { return self.fail(header, "malformed text") };
            let mut reply = String::new();
            for (key, value) in pairs {
                match key {
                    "SendTargets" => self.send_targets(value, &mut reply),
                    "MaxRecvDataSegmentLength" => self.parameters.answer(key, value, &mut reply),
                    "InitiatorAlias" => {}
                    _ => text::put(&mut reply, key, "NotUnderstood"),
                }
            }

            self.text_out = reply.into();
        }

        let part = self.text_out.split_to(self.text_out.len().min(self.parameters.max_segment as usize));
        let (flags, transfer_tag) = match (self.text_out.is_empty(), header.has(FINAL)) {
            (true, true) => (FINAL, NO_TAG),
            (true, false) => (0, 0),
            (false, _) => (CONTINUE, 0),
        };
        let reply = Header::new(opcode::TEXT_RESPONSE, flags, header.tag());
        self.send_status(reply.with(field::TRANSFER_TAG, transfer_tag), part);
    }

    fn send_targets(&self, which: &str, reply: &mut String) {
        let only = match which {
            "All" | "" => None,
            name => match name.parse::<Iqn>() {
                Ok(iqn) => Some(iqn),
                Err(_) => return text::put(reply, "SendTargets", "Reject"),
            },
        };

        for target in self.directory.targets.iter().filter(|t| only.as_ref().is_none_or(|only| only == *t)) {
            text::put(reply, "TargetName", target);
            for portal in &self.directory.portals {
                text::put(reply, "TargetAddress", format_args!("{portal},{PORTAL_GROUP}"));
            }
        }
    }

    fn logout(&mut self, Pdu { header, .. }: Pdu) {
        const CLOSED: u8 = 0;
        const NO_CONNECTION: u8 = 1;
        const NO_RECOVERY: u8 = 2;

        let response = match header.flags() & 0x7f {
            0 => CLOSED,
            1 if header.bytes(20) == self.connection_id => CLOSED,
            1 => NO_CONNECTION,
            _ => NO_RECOVERY,
        };

        self.status(opcode::LOGOUT_RESPONSE, header.tag(), response);
        if response == CLOSED {
            self.close(End::Logout);
        }
    }

    // ---- from the disk ------------------------------------------------------------------------------------

    /// The disk wants the first `length` bytes of a command's data.
    pub fn collect(&mut self, tag: u32, length: u32) {
        let Some(task) = self.tasks.get_mut(&tag) else { return };
        let immediate = std::mem::take(&mut task.immediate_data);
        let length = length as usize;
        if immediate.len() >= length {
            return self.requests.push_back(Request::Received(tag, immediate.slice(..length)));
        }

        let mut data = BytesMut::with_capacity(length);
        data.extend_from_slice(&immediate);
        self.solicit(tag, data, length);
    }

    /// Sends an R2T for the next burst.
    fn solicit(&mut self, tag: u32, data: BytesMut, length: usize) {
        let Some(task) = self.tasks.get_mut(&tag) else { return };
        let transfer_tag = self.next_transfer_tag;
        self.next_transfer_tag = (transfer_tag + 1) % NO_TAG;

        let burst_end = length.min(data.len() + self.parameters.max_burst as usize);
        let r2t = Header::new(opcode::R2T, FINAL, tag)
            .with_lun(task.header.lun())
            .with(field::TRANSFER_TAG, transfer_tag)
            .with(field::STAT_SN, self.stat_sn)
            .with(field::DATA_SN, task.r2ts)
            .with(field::OFFSET, data.len() as u32)
            .with(field::DESIRED_LENGTH, (burst_end - data.len()) as u32);

        task.r2ts += 1;
        let transfer =
            Transfer { data, length, transfer_tag, burst_end, data_sn: 0, has_failed: false, response: None };
        task.transfer = Some(Box::new(transfer));
        self.send(r2t, Bytes::new());
    }

    /// The disk has ended a command.
    pub fn respond(&mut self, response: Response) {
        let tag = response.task.tag;
        if let Some(transfer) = self.tasks.get_mut(&tag).and_then(|task| task.transfer.as_mut()) {
            transfer.response = Some(response);
            return;
        }
        let Some(task) = self.finish(tag) else { return };

        let Response { status, sense, mut data, length, .. } = response;
        let takes_data = task.header.has(READS) && !task.header.has(WRITES);
        let expected = if data.is_empty() || takes_data { task.expected() } else { 0 };
        if data.len() > expected as usize {
            // A copy, since the budget counts only what is sent.
            data = Bytes::copy_from_slice(&data[..expected as usize]);
        }

        let (residual_flag, residual) = match length.cmp(&expected) {
            std::cmp::Ordering::Less => (UNDERFLOW, expected - length),
            std::cmp::Ordering::Equal => (0, 0),
            std::cmp::Ordering::Greater => (OVERFLOW, length - expected),
        };

        let status_in_data = status == Status::Good && !data.is_empty();
        let data_pdus = self.data_in(tag, data, status_in_data.then_some((residual_flag, residual)));
        if !status_in_data {
            let header = Header::new(opcode::RESPONSE, FINAL | residual_flag, tag)
                .with_bytes(3, &[status as u8])
                .with(field::DATA_SN, data_pdus + task.r2ts)
                .with(field::RESIDUAL, residual);
            let prefixed = || [&(sense.len() as u16).to_be_bytes()[..], &sense].concat().into();
            self.send_status(header, if sense.is_empty() { Bytes::new() } else { prefixed() });
        }
    }

    /// Sends data, and answers the number of PDUs. With a residual, the last one has the status GOOD.
    fn data_in(&mut self, tag: u32, mut data: Bytes, residual: Option<(u8, u32)>) -> u32 {
        let Parameters { max_segment, max_burst, .. } = self.parameters;
        let mut offset = 0;
        let mut data_sn = 0;
        while !data.is_empty() {
            let length = max_segment.min(max_burst - offset % max_burst).min(data.len() as u32);
            let part = data.split_to(length as usize);
            let ends_burst = data.is_empty() || (offset + length) % max_burst == 0;
            let header = Header::new(opcode::DATA_IN, if ends_burst { FINAL } else { 0 }, tag)
                .with(field::TRANSFER_TAG, NO_TAG)
                .with(field::DATA_SN, data_sn)
                .with(field::OFFSET, offset);

            match residual.filter(|_| data.is_empty()) {
                Some((flag, residual)) => {
                    let last = header.with_bytes(1, &[FINAL | HAS_STATUS | flag]);
                    self.send_status(last.with(field::RESIDUAL, residual), part);
                }
                None => self.send(header, part),
            }

            (offset, data_sn) = (offset + length, data_sn + 1);
        }

        data_sn
    }

    /// A command ends without a response.
    pub fn aborted(&mut self, tag: u32) {
        if self.finish(tag).is_some_and(|task| task.charge.is_none()) {
            self.waiting.retain(|waiting| *waiting != tag);
        }
    }

    /// The disk has done what a management request asked.
    pub fn managed(&mut self, tag: u32) {
        self.managing.remove(&tag);
        self.status(opcode::MANAGE_RESPONSE, tag, managed::COMPLETE);
        if self.cold_reset == Some(tag) {
            self.close(End::ColdReset);
        }
    }

    fn finish(&mut self, tag: u32) -> Option<Task> {
        let task = self.tasks.remove(&tag)?;
        self.charged -= task.charge.unwrap_or(0);
        if !task.header.is_immediate() {
            self.widen_window();
        }
        Some(task)
    }

    // ---- sending ------------------------------------------------------------------------------------------

    fn send(&mut self, header: Header, data: Bytes) {
        if self.end.is_none() {
            let header =
                header.with(field::EXP_CMD_SN, self.exp_cmd_sn).with(field::MAX_CMD_SN, self.max_cmd_sn);
            self.outbox.push(header, data, self.parameters.digests);
        }
    }

    fn send_status(&mut self, header: Header, data: Bytes) {
        self.send(header.with(field::STAT_SN, self.stat_sn), data);
        self.stat_sn = self.stat_sn.wrapping_add(1);
    }

    /// Sends a PDU that has nothing but a response code.
    fn status(&mut self, opcode: u8, tag: u32, response: u8) {
        self.send_status(Header::new(opcode, FINAL, tag).with_bytes(2, &[response]), Bytes::new());
    }

    fn reject(&mut self, rejected: Header, reason: u8) {
        let header = Header::new(opcode::REJECT, FINAL, NO_TAG).with_bytes(2, &[reason]);
        self.send_status(header, Bytes::copy_from_slice(&rejected.0));
    }

    fn fail(&mut self, rejected: Header, why: &'static str) {
        self.reject(rejected, reject::PROTOCOL);
        self.close(End::Protocol(why));
    }
}
