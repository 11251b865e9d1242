//! One connection from its first byte to its last: the login, and then a session.

use crate::chap::{Challenge, Proof};
use crate::login::{Agreement, Handshake, Identity, NO_LOGIN, Refusal, Step};
use crate::node::Node;
use crate::ownership::{Handle, Units, unavailable};
use crate::pdu::{self, Digests, Frame, FrameError, Outbox, Pdu, opcode};
use crate::records::{Export, Instance, Login};
use crate::served::Served;
use crate::session::{Access, Directory, End, Session};
use crate::store::key;
use crate::text::MAX_TEXT;
use crate::transport::{Transport, fill, flush, poll_fill, poll_flush};
use bytes::BytesMut;
use core::net::SocketAddr;
use rados_core::Host;
use rbd_core::sync::within;
use scsi::Nexus;
use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::Duration;
use thiserror::Error;

const LOGIN_TIMEOUT: Duration = Duration::from_secs(15);
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(60);
/// For the last PDUs of a connection that is over.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The most targets that discovery looks at for one CHAP user.
const MAX_DISCOVERED: u64 = 512;

/// Why a connection ends.
#[derive(Debug, Error)]
pub(crate) enum Closed {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error(transparent)]
    Session(#[from] End),
    #[error("its time is up")]
    Timeout,
}

/// A login that has succeeded.
pub(crate) enum Admitted<R: Host> {
    Discovery(Box<Session>, Proof),
    Normal(Rc<Served<R>>, Nexus),
}

pub(crate) struct Connection<R: Host, T> {
    node: Rc<Node<R>>,
    units: Rc<Units<R>>,
    transport: T,
    peer: SocketAddr,
    input: BytesMut,
    handshake: Handshake,
    unit: Option<Handle<R>>,
    authenticated: Option<(Proof, Login)>,
}

impl<R: Host, T: Transport> Connection<R, T> {
    pub fn new(node: Rc<Node<R>>, units: Rc<Units<R>>, transport: T, peer: SocketAddr) -> Self {
        let handshake = Handshake::new(Challenge::new(|| node.rados().random()));
        Connection {
            node,
            units,
            transport,
            peer,
            input: BytesMut::new(),
            handshake,
            unit: None,
            authenticated: None,
        }
    }

    /// The connection for the log.
    pub fn title(&self) -> String {
        let Some(Identity { initiator, target, .. }) = self.handshake.identity() else {
            return self.peer.to_string();
        };

        let user =
            self.authenticated.as_ref().map_or(String::new(), |(proof, _)| format!(" as {}", proof.user));
        let target = target.as_ref().map_or("discovery", |iqn| iqn.as_str());
        format!("{initiator} at {}{user} to {target}", self.peer)
    }

    // ---- the login ----------------------------------------------------------------------------------------

    /// `handle` is the session's TSIH.
    pub async fn login(&mut self, handle: u16) -> Result<Admitted<R>, Closed> {
        let rados = self.node.rados().clone();
        let mut deadline = pin!(rados.sleep(LOGIN_TIMEOUT));
        let mut outbox = Outbox::default();
        loop {
            let pdu = within(&mut deadline, self.exchange(&mut outbox)).await.ok_or(Closed::Timeout)??;
            match self.answer(&pdu, handle, &mut outbox).await {
                Ok(None) => {}
                Ok(Some(admitted)) => return Ok(admitted),
                Err(refusal) => {
                    let (header, text) = self.handshake.refusal(&refusal);
                    outbox.push(header, text, Digests::default());
                    self.send_last(&mut outbox).await;
                    return Err(refusal.into());
                }
            }
        }
    }

    /// Sends a reply, and reads the next request.
    async fn exchange(&mut self, outbox: &mut Outbox) -> Result<Pdu, Closed> {
        flush(&mut self.transport, outbox).await?;
        loop {
            match pdu::decode(&mut self.input, Digests::default(), MAX_TEXT)? {
                Frame::Whole(pdu) => return Ok(pdu),
                Frame::Missing(bytes) => self.input.reserve(bytes.max(1024)),
            }
            fill(&mut self.transport, &mut self.input).await?;
        }
    }

    async fn answer(
        &mut self,
        pdu: &Pdu,
        handle: u16,
        outbox: &mut Outbox,
    ) -> Result<Option<Admitted<R>>, Refusal> {
        match self.handshake.request(pdu)? {
            Step::Reply => {}
            Step::Route(iqn) => self.unit.insert(self.units.get(&iqn)).route().await?,
            Step::Verify(proof) => {
                let exports = self.exports_for(&proof).await?;
                let login = exports.iter().find_map(|export| proof.login(export)).ok_or(NO_LOGIN)?.clone();
                self.handshake.authenticated(&login)?;
                self.authenticated = Some((proof, login));
            }
        }

        let agreement = self.handshake.agreement();
        let (header, text) = self.handshake.reply(handle);
        outbox.push(header, text, Digests::default());

        match agreement {
            // If it is refused, this reply goes with the session.
            Some(agreement) => self.admit(agreement, std::mem::take(outbox)).await.map(Some),
            None => Ok(None),
        }
    }

    /// The exports in which a proof may find its login.
    async fn exports_for(&self, proof: &Proof) -> Result<Vec<Export>, Refusal> {
        let store = &self.node.store;
        let found = match self.handshake.identity().and_then(|identity| identity.target.as_ref()) {
            Some(iqn) => store.get(key::export(iqn)).await.map(|e| e.into_iter().map(|e| e.value).collect()),
            None => store.exports_of(&proof.user, MAX_DISCOVERED).await,
        };
        found.map_err(|e| unavailable(&self.node, "reading the exports", e))
    }

    async fn admit(&self, agreement: Agreement, outbox: Outbox) -> Result<Admitted<R>, Refusal> {
        let (Some(identity), Some((proof, login))) = (self.handshake.identity(), self.authenticated.clone())
        else {
            return Err(NO_LOGIN);
        };
        let Some(unit) = &self.unit else {
            let session = Session::new(agreement, Access::Discovery, Directory::default(), outbox);
            return Ok(Admitted::Discovery(Box::new(session), proof));
        };

        let access = if login.read_only { Access::ReadOnly } else { Access::ReadWrite };
        let directory = Directory {
            targets: identity.target.iter().cloned().collect(),
            portals: vec![self.node.me.portal],
        };
        let session = Session::new(agreement, access, directory, outbox);
        let (served, nexus) = unit.admit(identity, login, session).await?;

        // The initiator repeats what an earlier session left unanswered. None of that may land afterwards.
        if within(self.node.rados().sleep(LOGIN_TIMEOUT), served.settle()).await.is_none() {
            served.with(|target| target.leave(nexus));
            return Err(Refusal::Unavailable("earlier I/O of the export has not ended".into()));
        }

        Ok(Admitted::Normal(served, nexus))
    }

    async fn send_last(&mut self, outbox: &mut Outbox) {
        self.unit = None;
        // The connection ends whether or not the initiator hears it.
        let _ = within(self.node.rados().sleep(CLOSE_TIMEOUT), flush(&mut self.transport, outbox)).await;
    }

    // ---- the session --------------------------------------------------------------------------------------

    pub async fn run(&mut self, admitted: Admitted<R>) -> Closed {
        let (ended, mut session) = match admitted {
            Admitted::Normal(served, nexus) => {
                let ended = poll_fn(|cx| self.poll_session(cx, &served, nexus)).await;
                (ended, served.with(|target| target.leave(nexus)))
            }
            Admitted::Discovery(mut session, proof) => {
                let rados = self.node.rados().clone();
                let ended = within(rados.sleep(DISCOVERY_TIMEOUT), self.discover(&mut session, &proof)).await;
                (ended.unwrap_or(Err(Closed::Timeout)), *session)
            }
        };

        // A removed login gets no more bytes, not even of what it has read.
        if ended.as_ref().is_ok_and(|end| *end != End::Revoked) {
            self.send_last(&mut session.outbox).await;
        }

        ended.map_or_else(|closed| closed, Closed::from)
    }

    fn poll_session(
        &mut self,
        cx: &mut Context<'_>,
        served: &Rc<Served<R>>,
        nexus: Nexus,
    ) -> Poll<Result<End, Closed>> {
        loop {
            served.with(|target| target.receive(nexus, &mut self.input));
            let is_congested = served.is_congested();
            let step = served.with(|target| {
                let member = target.member(nexus);
                let session = &mut member.session;
                if let Some(end) = session.end() {
                    return Ok(Some(Poll::Ready(end)));
                }

                // Asked before the write: only then has `receive` reserved space in the buffer.
                let may_read = session.wants_input() && !is_congested;
                let unsent = session.outbox.len();
                let _ = poll_flush(&mut self.transport, cx, &mut session.outbox)?;
                let has_read = may_read && poll_fill(&mut self.transport, cx, &mut self.input)?.is_ready();
                if has_read || session.outbox.len() < unsent {
                    return Ok(None);
                }

                member.waker = Some(cx.waker().clone());
                io::Result::Ok(Some(Poll::Pending))
            });

            if let Some(poll) = step? {
                return poll.map(Ok);
            }
        }
    }

    async fn discover(&mut self, session: &mut Session, proof: &Proof) -> Result<End, Closed> {
        loop {
            if let Some(end) = session.end() {
                return Ok(end);
            }

            flush(&mut self.transport, &mut session.outbox).await?;
            match session.decode(&mut self.input) {
                Some(pdu) if pdu.header.opcode() == opcode::TEXT => {
                    // Looked up anew, so that a removed login sees nothing any more.
                    session.directory = self.directory(proof).await?;
                    session.receive(pdu);
                }
                Some(pdu) => session.receive(pdu),
                None if session.end().is_some() => {}
                None => fill(&mut self.transport, &mut self.input).await?,
            }
        }
    }

    /// The targets that a proof can log in to, and all portals, ours first.
    async fn directory(&self, proof: &Proof) -> Result<Directory, Refusal> {
        let exports = self.exports_for(proof).await?.into_iter();
        let targets =
            exports.filter(|export| proof.login(export).is_some()).map(|export| export.iqn).collect();
        let gateways = self.node.store.list::<Instance>(key::GATEWAYS).await;
        let gateways = gateways.map_err(|e| unavailable(&self.node, "reading the gateways", e))?;
        let mut portals: Vec<SocketAddr> = gateways.iter().map(|gateway| gateway.portal).collect();
        portals.sort_by_key(|portal| *portal != self.node.me.portal);
        Ok(Directory { targets, portals })
    }
}
