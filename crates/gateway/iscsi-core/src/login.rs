//! [`Handshake`]: the login phase of a connection (RFC 7143, 6.3).
//!
//! For each PDU the driver calls [`Handshake::request`], looks up what the answer names, and sends
//! [`Handshake::reply`] or [`Handshake::refusal`]. No path leaves the security stage without
//! [`Handshake::authenticated`].

use crate::chap::{self, Challenge, Proof};
use crate::negotiation::{MAX_SEGMENT, Parameters};
use crate::pdu::{CONTINUE, FINAL, Header, Pdu, field, opcode};
use crate::records::{Iqn, Login, check_name};
use crate::text::{self, MAX_TEXT};
use bytes::Bytes;
use core::net::SocketAddr;
use thiserror::Error;

/// All portals form one group, so that an initiator port has the same nexus through each of them.
pub const PORTAL_GROUP: u16 = 1;
/// Commands that a session may have under way.
pub const WINDOW: u32 = 128;
const MAX_PDUS: u32 = 32;

const SECURITY: u8 = 0;
const OPERATIONAL: u8 = 1;
const FULL_FEATURE: u8 = 3;

/// Why a login ends without a session.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum Refusal {
    #[error("redirected to {0}")]
    Redirect(SocketAddr),
    #[error("{0}")]
    Protocol(&'static str),
    /// Also for a target or a user that does not exist, so that neither can be told from a wrong secret.
    #[error("authentication failed: {0}")]
    Authentication(&'static str),
    #[error("the export's image is gone")]
    Removed,
    #[error("the initiator's version of iSCSI is not 0")]
    Version,
    #[error("{0} is missing")]
    Missing(&'static str),
    #[error("the session type is neither Normal nor Discovery")]
    SessionType,
    #[error("a session takes no second connection")]
    NoSession,
    /// The initiator tries again.
    #[error("unavailable: {0}")]
    Unavailable(String),
    #[error("the login or the export has too many sessions")]
    TooManySessions,
}

impl Refusal {
    fn status(&self) -> u16 {
        match self {
            Refusal::Redirect(_) => 0x0101,
            Refusal::Protocol(_) => 0x0200,
            Refusal::Authentication(_) => 0x0201,
            Refusal::Removed => 0x0204,
            Refusal::Version => 0x0205,
            Refusal::Missing(_) => 0x0207,
            Refusal::SessionType => 0x0209,
            Refusal::NoSession => 0x020a,
            Refusal::Unavailable(_) => 0x0301,
            Refusal::TooManySessions => 0x0302,
        }
    }
}

pub const NO_LOGIN: Refusal =
    Refusal::Authentication("no such target or user, or a wrong secret or initiator");

/// Who logs in to what.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    pub initiator: String,
    pub isid: [u8; 6],
    /// `None` for a discovery session.
    pub target: Option<Iqn>,
}

impl Identity {
    /// The name of the SCSI initiator port.
    pub fn port(&self) -> String {
        format!("{},i,{}", self.initiator, text::hex(&self.isid))
    }
}

/// What the driver must do before the reply.
#[derive(Debug)]
pub enum Step {
    Reply,
    /// The first request names this target: find its owner.
    Route(Iqn),
    /// Find the login, and call [`Handshake::authenticated`].
    Verify(Proof),
}

/// Where a session begins.
#[derive(Clone, Copy, Debug)]
pub struct Agreement {
    pub parameters: Parameters,
    /// The most data of a PDU to the target.
    pub max_receive: u32,
    pub connection_id: [u8; 2],
    pub cmd_sn: u32,
    pub stat_sn: u32,
}

#[derive(Debug)]
enum Chap {
    AwaitMethod,
    AwaitAlgorithm,
    AwaitResponse,
    /// With the initiator's own challenge, if it wants mutual CHAP.
    AwaitLookup(Option<Challenge>),
    Done,
}

#[derive(Debug)]
pub struct Handshake {
    challenge: Challenge,
    chap: Chap,
    stage: u8,
    identity: Option<Identity>,
    parameters: Parameters,
    has_declared: bool,
    /// The request that is being answered.
    header: Header,
    /// The text of requests that were continued.
    text: Vec<u8>,
    reply: String,
    stat_sn: u32,
    pdus: u32,
}

fn find<'a>(pairs: &[(&str, &'a str)], key: &str) -> Option<&'a str> {
    pairs.iter().find(|(k, _)| *k == key).map(|(_, value)| *value)
}

fn identify(header: &Header, pairs: &[(&str, &str)]) -> Result<Identity, Refusal> {
    let initiator = find(pairs, "InitiatorName").ok_or(Refusal::Missing("InitiatorName"))?;
    check_name(initiator).map_err(|_| Refusal::Protocol("the initiator's name is not valid"))?;

    let target = match find(pairs, "SessionType") {
        None | Some("Normal") => {
            let name = find(pairs, "TargetName").ok_or(Refusal::Missing("TargetName"))?;
            Some(name.parse().map_err(|_| Refusal::Protocol("the target's name is not valid"))?)
        }
        Some("Discovery") => None,
        Some(_) => return Err(Refusal::SessionType),
    };
    Ok(Identity { initiator: initiator.to_ascii_lowercase(), isid: header.bytes(8), target })
}

impl Handshake {
    pub fn new(challenge: Challenge) -> Handshake {
        Handshake {
            challenge,
            chap: Chap::AwaitMethod,
            stage: SECURITY,
            identity: None,
            parameters: Parameters::default(),
            has_declared: false,
            header: Header::new(opcode::LOGIN, 0, 0),
            text: Vec::new(),
            reply: String::new(),
            stat_sn: 0,
            pdus: 0,
        }
    }

    /// Known after the first whole request.
    pub fn identity(&self) -> Option<&Identity> {
        self.identity.as_ref()
    }

    pub fn request(&mut self, pdu: &Pdu) -> Result<Step, Refusal> {
        self.check_header(pdu.header)?;
        if self.text.len() + pdu.data.len() > MAX_TEXT {
            return Err(Refusal::Protocol("a login request has too much text"));
        }

        self.text.extend_from_slice(&pdu.data);
        if pdu.header.has(CONTINUE) {
            return Ok(Step::Reply);
        }

        let text = std::mem::take(&mut self.text);
        let pairs = text::parse(&text).ok_or(Refusal::Protocol("a login request has malformed text"))?;
        let mut step = Step::Reply;
        if self.identity.is_none() {
            let identity = identify(&pdu.header, &pairs)?;
            if let Some(target) = &identity.target {
                text::put(&mut self.reply, "TargetPortalGroupTag", PORTAL_GROUP);
                step = Step::Route(target.clone());
            }
            self.identity = Some(identity);
        }

        if self.stage == SECURITY {
            step = self.authenticate(&pairs)?.map_or(step, Step::Verify);
        }
        self.negotiate(&pairs)?;
        Ok(step)
    }

    fn check_header(&mut self, header: Header) -> Result<(), Refusal> {
        let previous = std::mem::replace(&mut self.header, header);
        self.pdus += 1;
        if self.pdus == 1 {
            self.stat_sn = header.get(field::EXP_STAT_SN);
        }

        let stage = header.flags() >> 2 & 3;
        let next = header.flags() & 3;
        if header.opcode() != opcode::LOGIN {
            Err(Refusal::Protocol("a PDU before the login's end is no login request"))
        } else if self.pdus > MAX_PDUS {
            Err(Refusal::Protocol("the login takes too many requests"))
        } else if header.0[3] != 0 {
            Err(Refusal::Version)
        } else if header.bytes(14) != [0, 0] {
            Err(Refusal::NoSession)
        } else if self.pdus > 1 && header.bytes::<6>(8) != previous.bytes(8) {
            Err(Refusal::Protocol("the ISID changes during the login"))
        } else if stage != self.stage && self.stage == SECURITY {
            Err(Refusal::Authentication("the initiator skips CHAP"))
        } else if stage != self.stage
            || header.has(FINAL) && (header.has(CONTINUE) || next <= stage || next == 2)
        {
            Err(Refusal::Protocol("a login request has wrong stages"))
        } else {
            Ok(())
        }
    }

    fn authenticate(&mut self, pairs: &[(&str, &str)]) -> Result<Option<Proof>, Refusal> {
        let offers = |key| find(pairs, key).map(|list| list.split(','));
        match self.chap {
            Chap::AwaitMethod => match offers("AuthMethod").map(|mut methods| methods.any(|m| m == "CHAP")) {
                Some(true) => {
                    text::put(&mut self.reply, "AuthMethod", "CHAP");
                    self.chap = Chap::AwaitAlgorithm;
                }
                None if !self.header.has(FINAL) => {}
                _ => return Err(Refusal::Authentication("the initiator does not offer CHAP")),
            },
            Chap::AwaitAlgorithm => {
                if !offers("CHAP_A").is_some_and(|mut all| all.any(|a| text::number(a) == Some(chap::MD5))) {
                    return Err(Refusal::Authentication("the initiator does not offer CHAP with MD5"));
                }
                text::put(&mut self.reply, "CHAP_A", chap::MD5);
                text::put(&mut self.reply, "CHAP_I", self.challenge.id);
                text::put(&mut self.reply, "CHAP_C", text::hex(&self.challenge.bytes));
                self.chap = Chap::AwaitResponse;
            }
            Chap::AwaitResponse => {
                let user = find(pairs, "CHAP_N").filter(|user| check_name(user).is_ok());
                let response = find(pairs, "CHAP_R").and_then(text::binary);
                let (Some(user), Some(response), Some(identity)) = (user, response, &self.identity) else {
                    return Err(Refusal::Authentication("CHAP_N or CHAP_R is missing or malformed"));
                };
                let initiator = identity.initiator.clone();
                let challenge = self.challenge.clone();
                self.chap = Chap::AwaitLookup(self.their_challenge(pairs)?);
                return Ok(Some(Proof { initiator, user: user.to_owned(), challenge, response }));
            }
            Chap::AwaitLookup(_) => return Err(NO_LOGIN),
            Chap::Done => {}
        }

        Ok(None)
    }

    fn their_challenge(&self, pairs: &[(&str, &str)]) -> Result<Option<Challenge>, Refusal> {
        let id = find(pairs, "CHAP_I");
        let bytes = find(pairs, "CHAP_C");
        if id.is_none() && bytes.is_none() {
            return Ok(None);
        }

        let id = id.and_then(text::number).and_then(|id| u8::try_from(id).ok());
        let bytes = bytes.and_then(text::binary).filter(|b| (1..=chap::MAX_CHALLENGE).contains(&b.len()));
        match (id, bytes) {
            (Some(id), Some(bytes)) if bytes != self.challenge.bytes => Ok(Some(Challenge { id, bytes })),
            _ => Err(Refusal::Authentication("the initiator's challenge is malformed, or is our own")),
        }
    }

    fn negotiate(&mut self, pairs: &[(&str, &str)]) -> Result<(), Refusal> {
        for (key, value) in pairs {
            let is_declaration =
                matches!(*key, "InitiatorName" | "InitiatorAlias" | "TargetName" | "SessionType");
            if !is_declaration && *key != "AuthMethod" && !key.starts_with("CHAP_") {
                self.parameters.answer(key, value, &mut self.reply);
            }
        }

        if self.stage == OPERATIONAL && !std::mem::replace(&mut self.has_declared, true) {
            text::put(&mut self.reply, "MaxRecvDataSegmentLength", MAX_SEGMENT);
        }

        // The rest is space for the target's CHAP response.
        if self.reply.len() > MAX_TEXT - 512 {
            return Err(Refusal::Protocol("a login request has too many keys"));
        }

        Ok(())
    }

    /// The proof of [`Step::Verify`] holds for this login.
    pub fn authenticated(&mut self, login: &Login) -> Result<(), Refusal> {
        let Chap::AwaitLookup(challenge) = &self.chap else { return Err(NO_LOGIN) };
        if let Some(challenge) = challenge {
            let no_secret = Refusal::Authentication("the initiator wants mutual CHAP, which the login lacks");
            let credentials = login.mutual.as_ref().ok_or(no_secret)?;
            text::put(&mut self.reply, "CHAP_N", credentials.user());
            text::put(&mut self.reply, "CHAP_R", text::hex(&challenge.response(credentials)));
        }

        self.chap = Chap::Done;
        Ok(())
    }

    /// The stage that the reply goes to, if it leaves this one.
    fn next_stage(&self) -> Option<u8> {
        (self.header.has(FINAL) && matches!(self.chap, Chap::Done)).then_some(self.header.flags() & 3)
    }

    /// What the session begins with, if the next reply is the last.
    pub fn agreement(&self) -> Option<Agreement> {
        (self.next_stage() == Some(FULL_FEATURE)).then(|| Agreement {
            parameters: self.parameters,
            max_receive: if self.has_declared { MAX_SEGMENT } else { MAX_TEXT as u32 },
            connection_id: self.header.bytes(20),
            cmd_sn: self.header.get(field::CMD_SN),
            stat_sn: self.stat_sn.wrapping_add(1),
        })
    }

    /// The reply to the last request. `handle` names the session (TSIH), and only the last reply has it.
    pub fn reply(&mut self, handle: u16) -> (Header, Bytes) {
        let next = self.next_stage();
        let header = self.response(self.stage << 2 | next.map_or(0, |next| FINAL | next));
        self.stage = next.unwrap_or(self.stage);
        let handle = if self.stage == FULL_FEATURE { handle } else { 0 };
        (header.with_bytes(14, &handle.to_be_bytes()), std::mem::take(&mut self.reply).into())
    }

    pub fn refusal(&mut self, refusal: &Refusal) -> (Header, Bytes) {
        let mut text = String::new();
        if let Refusal::Redirect(portal) = refusal {
            text::put(&mut text, "TargetAddress", format_args!("{portal},{PORTAL_GROUP}"));
        }

        (
            self.response(self.header.flags() & 0x0c).with_bytes(36, &refusal.status().to_be_bytes()),
            text.into(),
        )
    }

    fn response(&mut self, flags: u8) -> Header {
        let cmd_sn = self.header.get(field::CMD_SN);
        let stat_sn = self.stat_sn;
        self.stat_sn = stat_sn.wrapping_add(1);

        Header::new(opcode::LOGIN_RESPONSE, flags, self.header.tag())
            .with_bytes(8, &self.header.bytes::<6>(8))
            .with(field::STAT_SN, stat_sn)
            .with(field::EXP_CMD_SN, cmd_sn)
            .with(field::MAX_CMD_SN, cmd_sn.wrapping_add(WINDOW - 1))
    }
}
