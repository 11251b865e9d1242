//! [`Target`]: the sessions of one export, joined to its disk. It leaves only [`Io`] to its driver.

use crate::login::Refusal;
use crate::records::{Export, Login};
use crate::session::{End, Request, Session};
use bytes::BytesMut;
use scsi::{Command, Completion, Disk, Initiator, Io, IoId, Nexus, Output, Task};
use std::collections::{BTreeMap, VecDeque};
use std::task::Waker;

const MAX_SESSIONS: usize = 128;
const MAX_SESSIONS_OF_LOGIN: usize = 16;

/// A session with what it was admitted by.
pub struct Member {
    pub session: Session,
    /// Its connection, to be woken when the session has something to send, or is over.
    pub waker: Option<Waker>,
    port: String,
    login: Login,
    /// The disk has been told of its end.
    is_detached: bool,
}

impl Member {
    fn wake(&mut self) {
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }
}

pub struct Target {
    disk: Disk,
    members: BTreeMap<Nexus, Member>,
    io: VecDeque<(IoId, Io)>,
}

impl Target {
    pub fn new(disk: Disk) -> Target {
        Target { disk, members: BTreeMap::new(), io: VecDeque::new() }
    }

    pub fn member(&mut self, nexus: Nexus) -> &mut Member {
        self.members.get_mut(&nexus).expect("a member stays until its connection leaves")
    }

    fn live(&self) -> impl Iterator<Item = &Member> {
        self.members.values().filter(|member| !member.is_detached)
    }

    pub fn has_sessions(&self) -> bool {
        self.live().next().is_some()
    }

    /// Adds a session. An older one of the same initiator port ends (RFC 7143, 6.3.5).
    pub fn join(&mut self, port: String, login: Login, session: Session) -> Result<Nexus, Refusal> {
        let others = || self.live().filter(|member| member.port != port);
        if others().count() >= MAX_SESSIONS
            || others().filter(|member| member.login == login).count() >= MAX_SESSIONS_OF_LOGIN
        {
            return Err(Refusal::TooManySessions);
        }

        self.close(End::Reinstated, |member| member.port == port);
        let nexus = self.disk.login(Initiator { port: port.clone(), read_only: login.read_only });
        self.members.insert(nexus, Member { session, waker: None, port, login, is_detached: false });
        Ok(nexus)
    }

    /// Takes a session out, since its connection ends.
    pub fn leave(&mut self, nexus: Nexus) -> Session {
        let member = self.members.remove(&nexus).expect("a connection leaves once");
        if !member.is_detached {
            self.disk.logout(nexus);
            self.drain();
        }
        member.session
    }

    /// Ends the sessions whose logins the export does not have any more.
    pub fn revoke(&mut self, export: Option<&Export>) {
        let current = |member: &Member| export?.logins.get(member.login.chap.user());
        self.close(End::Revoked, |member| current(member) != Some(&member.login));
    }

    pub fn close_all(&mut self) {
        self.close(End::Stopped, |_| true);
    }

    pub fn wake_all(&mut self) {
        self.members.values_mut().for_each(Member::wake);
    }

    fn close(&mut self, why: End, ends: impl Fn(&Member) -> bool) {
        for (nexus, member) in self.members.iter_mut().filter(|(_, m)| !m.is_detached && ends(m)) {
            member.session.close(why);
            member.is_detached = true;
            member.wake();
            self.disk.logout(*nexus);
        }

        self.drain();
    }

    /// Works through the whole PDUs of a connection's input, as far as its session wants any. Call it also
    /// when the session's outbox shrank: commands may have waited for that.
    pub fn receive(&mut self, nexus: Nexus, input: &mut BytesMut) {
        loop {
            while self.forward(nexus) {
                self.drain();
            }
            let session = &mut self.member(nexus).session;
            let Some(pdu) = session.wants_input().then(|| session.decode(input)).flatten() else { return };
            session.receive(pdu);
        }
    }

    pub fn complete(&mut self, id: IoId, completion: Completion) {
        self.disk.complete(id, completion);
        self.drain();
    }

    pub fn resize(&mut self, size: u64) {
        self.disk.resize(size);
        self.drain();
    }

    /// The next work for the image.
    pub fn poll_io(&mut self) -> Option<(IoId, Io)> {
        self.io.pop_front()
    }

    /// Gives the disk one request of a session; false if it has none.
    fn forward(&mut self, nexus: Nexus) -> bool {
        let Some(request) = self.members.get_mut(&nexus).and_then(|m| m.session.poll()) else { return false };
        let task = |tag| Task { nexus, tag };
        match request {
            Request::Submit { tag, lun, cdb, attribute, data_out } => {
                self.disk.submit(Command { task: task(tag), lun, cdb, attribute, data_out });
            }
            Request::Received(tag, data) => self.disk.received(task(tag), data),
            Request::ReceiveFailed(tag) => self.disk.receive_failed(task(tag)),
            Request::Manage(tag, function) => self.disk.manage(task(tag), function),
        }

        true
    }

    /// Hands out all that the disk says, and gives it what the sessions have in return.
    fn drain(&mut self) {
        while let Some(output) = self.disk.poll() {
            let nexus = match &output {
                Output::Io(..) => None,
                Output::Response(response) => Some(response.task.nexus),
                Output::Receive { task, .. } | Output::Aborted(task) | Output::Managed(task) => {
                    Some(task.nexus)
                }
            };

            match (output, nexus.and_then(|nexus| self.members.get_mut(&nexus))) {
                (Output::Io(id, io), _) => self.io.push_back((id, io)),
                (_, None) => {}
                (Output::Response(response), Some(member)) => member.session.respond(response),
                (Output::Receive { task, length }, Some(member)) => member.session.collect(task.tag, length),
                (Output::Aborted(task), Some(member)) => member.session.aborted(task.tag),
                (Output::Managed(task), Some(member)) => member.session.managed(task.tag),
            }

            let Some((nexus, member)) = nexus.and_then(|n| Some((n, self.members.get_mut(&n)?))) else {
                continue;
            };
            let end = member.session.end();
            if end.is_some() || !member.session.outbox.is_empty() {
                member.wake();
            }

            if end == Some(End::ColdReset) {
                self.close(End::ColdReset, |_| true);
            }

            while self.forward(nexus) {}
        }
    }
}
