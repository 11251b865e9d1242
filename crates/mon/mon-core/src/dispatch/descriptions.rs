//! `get_command_descriptions`: nearly every run of a client begins with it.
//!
//! An external manager says in its beacon which commands it answers, in Ceph's own notation
//! (`name=who,type=CephString,req=false`). Clients learn of them here, too.

use super::of_process;
use super::rights::{self, Channel};
use super::table::{FLAG_MGR, Row, rows};
use crate::core::MonCore;
use crate::event::Role;
use crate::state::View;
use bytes::Bytes;
use command::print::compact;
use messages::mgr::CommandDesc;
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::sync::OnceLock;

/// Describes the commands of the table that are known there, behind those that are described already; without
/// the built-in manager none of its own.
fn describe(mut all: Vec<Value>, role: Role, channel: Channel, builtin: bool) -> String {
    // (Commands that are told to a monitor's process have names that the service uses otherwise.)
    let is_tell = (role, channel) == (Role::Mon, Channel::Tell);
    let own = |s: &&Row| {
        rights::knows(role, channel, s)
            && !(is_tell && of_process::is_of_process(s.prefix))
            && (builtin || s.flags & FLAG_MGR == 0)
    };

    for s in rows().iter().filter(own) {
        let mut d = Map::new();
        d.insert("sig".into(), command::signature::json(s.sig));
        d.insert("help".into(), Value::from(format!("{} ({})", s.prefix, s.module)));
        if role == Role::Mon && channel == Channel::Service {
            d.insert("module".into(), s.module.into());
            d.insert("perm".into(), s.perm.into());
            d.insert("flags".into(), s.flags.into());
        }
        all.push(Value::Object(d));
    }

    if is_tell {
        all.extend(of_process::descriptions());
    }

    compact(&Value::Object(command::signature::numbered(all)))
}

/// The answer where the manager is built in.
pub(super) fn of(role: Role, channel: Channel) -> Bytes {
    static TEXTS: OnceLock<BTreeMap<(u8, u8), Bytes>> = OnceLock::new();
    let texts = TEXTS.get_or_init(|| {
        let roles = [Role::Mon, Role::Mgr, Role::Local];
        let all = roles.into_iter().flat_map(|r| [(r, Channel::Service), (r, Channel::Tell)]);
        all.map(|(r, w)| ((r as u8, w as u8), Bytes::from(describe(Vec::new(), r, w, true)))).collect()
    });
    texts.get(&(role as u8, channel as u8)).cloned().unwrap_or_default()
}

/// The refusal of a command that belongs to the manager.
pub(super) fn elsewhere(v: &View) -> String {
    let m = &v.mgr.map;
    let who = match m.active_gid {
        0 => "there is none now".to_owned(),
        _ => format!("mgr.{}", m.active_name),
    };
    format!("this is a command of the manager, which is an external one here ({who}): send it there")
}

/// A signature as JSON.
fn signature(cmdstring: &str) -> Value {
    let word = |w: &str| {
        if !w.contains([',', '=']) {
            return Value::from(w);
        }

        let field = |p: &str| {
            let (k, v) = p.split_once('=').unwrap_or((p, "True"));
            (k.to_owned(), Value::from(v))
        };
        let fields: Map<String, Value> = w.split(',').filter(|p| !p.is_empty()).map(field).collect();
        // For the manager itself, since quincy; older clients would not know what to do with it.
        Value::Object(fields.into_iter().filter(|(k, _)| k != "positional").collect())
    };
    cmdstring.split_whitespace().map(word).collect()
}

fn described(c: &CommandDesc) -> Value {
    let mut d = Map::new();
    d.insert("sig".into(), signature(&c.cmdstring));
    d.insert("help".into(), c.helpstring.clone().into());
    d.insert("module".into(), c.module.clone().into());
    d.insert("perm".into(), c.req_perms.clone().into());
    d.insert("flags".into(), (c.flags | u64::from(FLAG_MGR)).into());
    Value::Object(d)
}

impl MonCore {
    /// The answer where the manager is an external one: its commands, then the monitors'.
    pub(super) fn external_descriptions(&mut self) -> Bytes {
        let commands = &self.view.mgr.commands;
        // Until one has reported its own, those of the built-in manager stand for them: most are stock's.
        let text = || {
            let its = commands.iter().map(described).collect();
            Bytes::from(describe(its, Role::Mon, Channel::Service, commands.is_empty()))
        };
        self.published.descriptions.get_or_insert_with(text).clone()
    }
}
