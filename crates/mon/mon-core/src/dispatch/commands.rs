//! Commands: how one is checked and run, and how its answer gets back.

use super::descriptions;
use super::of_process::is_of_process;
use super::rights::{self, Channel};
use super::table::{FLAG_DEPRECATED, FLAG_MGR, FLAG_TELL, Row, row};
use crate::after_commit::AfterCommit;
use crate::authz::{has_rights, sees_secrets};
use crate::core::MonCore;
use crate::deferred::ReplyTo;
use crate::event::{MonEffect, MonEvent, Peer, Role, SessionId};
use crate::mds;
use crate::run::Run;
use bytes::Bytes;
use command::{Answer, CommandRequest, fail};
use messages::{
    MCommand, MCommandReply, MMgrCommand, MMgrCommandReply, MMonCommand, MMonCommandAck, MPoolOpReply,
    Message, PaxosHeader, Payload, kinds,
};
use mgr_core::ManagerEffects;
use serde_json::{Value, json};
use types::bounds::cut;
use types::logentry::LogPrio;
use types::{EntityAddr, Errno, OsdMap};

/// The command that describes all others; it has no row.
const DESCRIPTIONS: &str = "get_command_descriptions";
/// Longest command text in the audit log.
const AUDIT_MAX: usize = 2000;

/// A finished answer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Reply {
    /// 0 or a negative errno.
    ret: i32,
    /// Status text.
    outs: String,
    /// Output.
    data: Bytes,
}

impl Reply {
    pub fn of(answer: Answer) -> Reply {
        match answer {
            Ok(o) => Reply { ret: o.ret, outs: o.outs, data: Bytes::from(o.data) },
            Err((e, outs)) => Reply { ret: e.negated(), outs, data: Bytes::new() },
        }
    }
}

/// The sender of a command, and the way by which it came.
struct Caller {
    role: Role,
    channel: Channel,
    /// `None` for the admin socket, where everything is allowed.
    peer: Option<Peer>,
}

impl Caller {
    fn entity(&self) -> &str {
        self.peer.as_ref().map_or("client.admin", |p| &p.entity)
    }

    /// Stock's words for a refusal.
    fn denial(&self) -> &'static str {
        match (self.role, self.channel) {
            (Role::Mgr, _) => {
                "access denied: does your client key have mgr caps? See \
                 http://docs.ceph.com/en/latest/mgr/administrator/#client-authentication"
            }
            (_, Channel::Tell) => "insufficient caps",
            _ => "access denied",
        }
    }
}

/// True when a command in a message may change something.
pub(crate) fn writes(msg: &Message) -> bool {
    let cmd = match msg.header.kind {
        kinds::MON_COMMAND => msg.decode::<MMonCommand>().map(|m| m.cmd),
        kinds::MGR_COMMAND => msg.decode::<MMgrCommand>().map(|m| m.cmd),
        _ => msg.decode::<MCommand>().map(|m| m.cmd),
    };
    cmd.is_ok_and(|c| text_writes(&c.concat()))
}

fn text_writes(text: &str) -> bool {
    CommandRequest::parse(&[text.to_owned()]).is_ok_and(|a| row(&a.prefix).is_some_and(Row::changes))
}

/// True for a command that any member answers from committed state.
pub(crate) fn is_from_committed(msg: &Message) -> bool {
    let Ok(m) = msg.decode::<MMonCommand>() else { return false };
    let from_committed = |prefix: &str| row(prefix).is_some_and(Row::is_from_committed);
    CommandRequest::parse(&m.cmd).is_ok_and(|a| a.prefix == DESCRIPTIONS || from_committed(&a.prefix))
}

/// True for a command whose answer may hold a key.
fn is_about_keys(cmd: &[String]) -> bool {
    CommandRequest::parse(cmd).is_ok_and(|a| {
        a.prefix.starts_with("config-key")
            || a.prefix.starts_with("fs authorize")
            || row(&a.prefix).is_some_and(|r| r.module == "auth")
    })
}

/// True if a blocklisted process asks to remove another's entry. It has lost its role, and its successor may
/// rely on that entry. An entry for its whole host does not count, so an operator there can remove that.
fn is_unfencing_while_fenced(map: &OsdMap, peer: &Peer, request: &CommandRequest) -> bool {
    if request.prefix != "osd blocklist" || request.text("blocklistop") != "rm" {
        return false;
    }

    let is_listed = |own: &EntityAddr| {
        map.blocklist.keys().any(|entry| (entry.sock, entry.nonce) == (own.sock, own.nonce))
    };
    let is_named = |own: &EntityAddr| request.text("addr").ends_with(&format!("/{}", own.nonce));
    peer.addrs.0.iter().any(|own| own.nonce != 0 && is_listed(own) && !is_named(own))
}

/// The refusal that takes the place of an answer, if that kind of answer can refuse.
pub(crate) fn refused_instead(answer: &Message, e: Errno, text: &str) -> Option<Message> {
    let f = denc::Features(types::features::SUPPORTED);
    let r = e.negated();
    let rs = text.to_owned();
    let data = Bytes::new();
    let refusal = match answer.header.kind {
        kinds::MON_COMMAND_ACK => {
            let m = answer.decode::<MMonCommandAck>().ok()?;
            Message::new(&MMonCommandAck { r, rs, data, ..m }, f)
        }
        kinds::COMMAND_REPLY => Message::new(&MCommandReply { r, rs, data }, f),
        kinds::MGR_COMMAND_REPLY => Message::new(&MMgrCommandReply { r, rs, data }, f),
        kinds::POOLOP_REPLY => {
            let m = answer.decode::<MPoolOpReply>().ok()?;
            Message::new(&MPoolOpReply { reply_code: r, response_data: None, ..m }, f)
        }
        _ => return None,
    };
    Some(refusal.with_tid(answer.header.tid))
}

impl MonCore {
    fn caller(&self, id: SessionId, channel: Channel) -> Option<Caller> {
        let peer = &self.volatile.sessions.get(&id)?.peer;
        Some(Caller { role: peer.role, channel, peer: Some(peer.clone()) })
    }

    /// Sends an answer, after the commit where it speaks of a change.
    fn reply<P: Payload>(&mut self, id: SessionId, p: &P, tid: u64, waits: bool) {
        let Some(s) = self.volatile.sessions.get(&id) else { return };
        let msg = Message::new(p, s.features()).with_tid(tid);
        match waits {
            true => self.later(AfterCommit::Send(id, msg)),
            false => self.send(id, msg),
        }
    }

    pub(crate) fn mon_command(&mut self, id: SessionId, m: MMonCommand, tid: u64) {
        let Some(caller) = self.caller(id, Channel::Service) else { return };
        let ours = m.fsid == self.view.fsid() || m.fsid.is_zero();
        let to = ReplyTo::Mon(id, tid, m.cmd.clone());
        match ours {
            true => self.run(&m.cmd, &m.data, &caller, to),
            false => self.answer(to, Reply::of(fail(Errno::EPERM, "wrong fsid")), false),
        }
    }

    /// Sends a command's answer to where it belongs.
    pub(super) fn answer(&mut self, to: ReplyTo, out: Reply, waits: bool) {
        let Reply { ret, outs, data } = out;
        match to {
            ReplyTo::Mon(id, tid, cmd) => {
                let paxos = PaxosHeader::new(self.view.version);
                let r = MMonCommandAck { paxos, r: ret, rs: outs, cmd, data };
                // Keys are kept nowhere but where they belong; commands about them can be repeated.
                match waits && !is_about_keys(&r.cmd) {
                    true => self.answer_later(id, kinds::MON_COMMAND, &r, tid),
                    false => self.reply(id, &r, tid, waits),
                }
            }
            ReplyTo::Tell(id, tid) => self.reply(id, &MCommandReply { r: ret, rs: outs, data }, tid, waits),
            ReplyTo::Mgr(id, tid) => {
                self.reply(id, &MMgrCommandReply { r: ret, rs: outs, data }, tid, waits);
            }
            ReplyTo::Local(token) if waits => self.later(AfterCommit::Local { token, ret, outs, data }),
            ReplyTo::Local(token) => self.effects.push(MonEffect::LocalReply { token, ret, outs, data }),
        }
    }

    pub(crate) fn tell_command(&mut self, id: SessionId, m: MCommand, tid: u64) {
        let Some(mut caller) = self.caller(id, Channel::Service) else { return };

        // Without a cluster id it is an old client's command to the manager's service.
        if caller.role != Role::Mgr || !m.fsid.is_zero() {
            caller.channel = Channel::Tell;
        }

        if caller.role == Role::Mon
            && let Ok(request) = CommandRequest::parse(&m.cmd)
        {
            let allowed = caller.peer.as_ref().is_some_and(|p| rights::command(p, Channel::Tell, &request));
            if allowed {
                self.audit_own(&request);
            }

            if is_of_process(&request.prefix) {
                if allowed {
                    let command = m.cmd.concat();
                    return self.effects.push(MonEffect::Tell { session: id, tid, command });
                }
                let r = Errno::EACCES.negated();
                let rs = "insufficient caps".to_owned();
                return self.reply(id, &MCommandReply { r, rs, data: Bytes::new() }, tid, false);
            }
        }

        self.run(&m.cmd, &m.data, &caller, ReplyTo::Tell(id, tid));
    }

    pub(crate) fn mgr_command(&mut self, id: SessionId, m: MMgrCommand, tid: u64) {
        let Some(caller) = self.caller(id, Channel::Service) else { return };
        self.run(&m.cmd, &m.data, &caller, ReplyTo::Mgr(id, tid));
    }

    /// A command of the admin socket.
    pub(crate) fn local_command(&mut self, token: u64, command: String) {
        let writes = text_writes(&command);
        if writes && !self.leads() {
            let outs = match &self.view.quorum.leader {
                Some(l) => format!("mon.{l} leads: ask there, or through the cluster"),
                None => "no quorum".to_owned(),
            };
            let ret = Errno::EAGAIN.negated();
            let data = Bytes::new();
            return self.effects.push(MonEffect::LocalReply { token, ret, outs, data });
        }

        if self.proposals.is_in_flight() && writes {
            return self.defer(MonEvent::LocalCommand { token, command });
        }

        let cmd = [command];
        if let Ok(request) = CommandRequest::parse(&cmd) {
            self.audit_own(&request);
        }

        let caller = Caller { role: Role::Local, channel: Channel::Tell, peer: None };
        self.run(&cmd, &Bytes::new(), &caller, ReplyTo::Local(token));
    }

    /// Checks and runs a command, and answers it. The answer of one that may change something waits for the
    /// next commit: the command sees what is pending, so its answer, a refusal too, may speak of a state that
    /// nobody has agreed to yet. (With nothing pending it leaves at once.)
    fn run(&mut self, cmd: &[String], input: &Bytes, caller: &Caller, to: ReplyTo) {
        let mut request = match CommandRequest::parse(cmd) {
            Ok(a) => a,
            Err(text) => return self.answer(to, Reply::of(fail(Errno::EINVAL, text)), false),
        };

        if request.prefix == DESCRIPTIONS {
            let data = match self.view.mgr.external
                && (caller.role, caller.channel) == (Role::Mon, Channel::Service)
            {
                true => self.external_descriptions(),
                false => descriptions::of(caller.role, caller.channel),
            };
            return self.answer(to, Reply { data, ..Reply::default() }, false);
        }

        let row = match self.allowed(cmd, &request, caller) {
            Ok(row) => row,
            Err(refusal) => return self.answer(to, Reply::of(Err(refusal)), false),
        };

        request.input = input.clone();
        request.entity = caller.entity().to_owned();
        request.is_tell = caller.channel == Channel::Tell;
        request.secrets = sees_secrets(caller.peer.as_ref(), caller.role);
        request.file_systems = caller.peer.as_ref().and_then(mds::file_systems);

        if let Run::Manager(mgr_core::Run::Later(f)) = row.run {
            let may_use = rights::of_module(caller.peer.clone().filter(|_| caller.role == Role::Mgr), row);
            return self.defer_to_manager(f, request, may_use, to);
        }

        let reply = Reply::of(self.execute(request));
        self.answer(to, reply, row.changes());
    }

    /// The row of a command that the caller may give; else the refusal. Changes are noted in the cluster's
    /// log.
    fn allowed(
        &self,
        cmd: &[String],
        request: &CommandRequest,
        caller: &Caller,
    ) -> Result<&'static Row, (Errno, String)> {
        let v = &self.view;
        let peer = caller.peer.as_ref();
        let prefix = request.prefix.as_str();
        let Some(row) = row(prefix).filter(|r| rights::knows(caller.role, caller.channel, r)) else {
            return Err(match (caller.role, caller.channel) {
                (Role::Mgr, Channel::Service) if !peer.is_some_and(has_rights) => {
                    (Errno::EACCES, caller.denial().to_owned())
                }
                (Role::Mgr, Channel::Service) => (Errno::EINVAL, format!("No handler found for '{prefix}'")),
                (Role::Mon, Channel::Service) => (Errno::EINVAL, "command not known".to_owned()),
                _ => (Errno::EINVAL, format!("unknown command prefix {prefix}")),
            });
        };

        if v.mgr.external && row.flags & FLAG_MGR != 0 {
            return Err((Errno::EOPNOTSUPP, descriptions::elsewhere(v)));
        }
        if row.flags & FLAG_DEPRECATED != 0 && v.cfg.settings.flag("mon_debug_deprecated_as_obsolete") {
            let text = "command is obsolete; please check usage and/or man page";
            return Err((Errno::EOPNOTSUPP, text.to_owned()));
        }

        let allowed =
            caller.role == Role::Local || peer.is_some_and(|p| rights::command(p, caller.channel, request));

        // Arguments that may hold a secret are in no log.
        let silent = matches!(prefix, "config set" | "config-key set" | "config-key put" | "config-key swap");
        let audit = |what: &str| {
            let e = caller.entity();
            v.audit(LogPrio::INFO, format!("from='{e}' entity='{e}' cmd={}{what}", show(cmd)));
        };
        if !allowed {
            if !silent {
                audit(":  access denied");
            }
            return Err((Errno::EACCES, caller.denial().to_owned()));
        }

        if peer.is_some_and(|peer| is_unfencing_while_fenced(&v.osd.map, peer, request)) {
            let text = "this client is blocklisted, so it may remove no other entry of the blocklist";
            return Err((Errno::EPERM, text.to_owned()));
        }

        if row.changes() && !silent && !prefix.starts_with("config-key") && !prefix.starts_with("log") {
            audit(": dispatch");
        }

        Ok(row)
    }

    /// Runs a command that is allowed.
    pub(crate) fn execute(&mut self, mut request: CommandRequest) -> Answer {
        let Some(row) = row(&request.prefix) else {
            return fail(Errno::EINVAL, format!("'{}' is no command", request.prefix));
        };
        request.json_end = row.json_end;

        let v = &self.view;
        let a = &request;
        let d = &mut self.work.pending(v);
        let answer = match row.run {
            Run::Read(f) => f(v, a),
            Run::Report(f) => f(v, &self.volatile, a),
            Run::Osd(f) => f(v, &mut d.osd, a),
            Run::Mds(f) => f(v, &mut d.mds, a),
            Run::Auth(f) => f(v, &mut d.auth, a),
            Run::Config(f) => f(v, &mut d.config, a),
            Run::Keys(f) => f(v, &mut d.keys, a),
            Run::Mon(f) => f(v, &mut d.mon, a),
            Run::Health(f) => f(v, &mut d.health, a),
            Run::Log(f) => f(v, &mut d.log, a),
            Run::Across(f) => f(v, &self.volatile, d, a),
            Run::Manager(mgr_core::Run::Read(f)) => v.with_cluster(|c| f(&self.volatile.manager, c, a)),
            Run::Manager(mgr_core::Run::Change(f)) => return self.manage(f, a),
            // This way of asking has no channel for a late answer.
            Run::Manager(mgr_core::Run::Later(_)) => fail(Errno::EOPNOTSUPP, "its answer comes later"),
            Run::Whole => return self.report(a),
            Run::Own(f) => {
                let (answer, effect) = f(a);
                self.effects.push(effect);
                answer
            }
        };

        if let Some(name) = self.work.take_expelled() {
            self.expel(name);
        }

        answer
    }

    /// A command of the manager: it changes the cluster by monitor commands.
    fn manage(
        &mut self,
        f: fn(&mut mgr_core::Manager, &mgr_core::Cluster<'_>, &mut ManagerEffects, &CommandRequest) -> Answer,
        a: &CommandRequest,
    ) -> Answer {
        let mut effects = ManagerEffects::default();
        let manager = &mut self.volatile.manager;
        let answer = self.view.with_cluster(|c| f(manager, c, &mut effects, a))?;
        let is_answered = effects.answered_by.is_some();
        let last = self.carry_out(effects)?;
        Ok(if is_answered { last } else { answer })
    }

    /// Notes in the cluster's log, as stock does, that a command of this very monitor was run.
    fn audit_own(&self, a: &CommandRequest) {
        let Some(s) = row(&a.prefix).filter(|s| s.flags & FLAG_TELL == FLAG_TELL) else { return };
        // (As stock writes it, and only before the command runs: its outcome is in its answer.)
        let prio = if s.perm.contains('w') { LogPrio::INFO } else { LogPrio::DEBUG };
        let given = a.map.keys().filter(|k| !matches!(k.as_str(), "prefix" | "format" | "target"));
        let given: Vec<String> = given.map(|k| a.text(k)).collect();
        let from = "from='admin socket' entity='admin socket'";
        let line = format!("{from} cmd='{}' args=[{}]: dispatch", a.prefix, given.join(", "));
        self.view.audit(prio, line);
    }
}

fn show(cmd: &[String]) -> String {
    let mut s = format!("[{}]", cmd.concat());
    if let Ok(Value::Object(mut m)) = serde_json::from_str::<Value>(&cmd.concat())
        && m.remove("val").is_some()
    {
        s = format!("[{}]", json!(m));
    }

    cut(&mut s, AUDIT_MAX);
    s
}
