//! [`Sessions`]: one with each OSD that is asked something, and what the OSD wants held back on it.

use crate::event::{Effect, SessionId};
use messages::{MOsdBackoff, MOsdOp};
use std::collections::BTreeMap;
use types::osdmap::OsdMap;
use types::{AddrVec, HObject, OsdId, SpgId};

struct Session {
    id: SessionId,
    addrs: AddrVec,
    /// It brought a message: there is somebody.
    heard: bool,
    /// Objects whose requests the OSD does not want now.
    backoffs: Vec<MOsdBackoff>,
}

/// The client's sessions with OSDs, and their backoffs.
#[derive(Default)]
pub(crate) struct Sessions {
    of: BTreeMap<OsdId, Session>,
    osds: BTreeMap<SessionId, OsdId>,
    /// OSDs that did not answer there. The next tick tries them again.
    silent: BTreeMap<OsdId, AddrVec>,
    last: u64,
}

fn is_in(b: &MOsdBackoff, pg: SpgId, object: &HObject) -> bool {
    // (One that begins where it ends is about that object alone.)
    b.pgid == pg && (b.begin == *object || (b.begin < *object && *object < b.end))
}

impl Sessions {
    /// The session with an OSD at its present address, a new one if need be. None with an OSD that just did
    /// not answer there.
    pub fn with(&mut self, osd: OsdId, addrs: &AddrVec, out: &mut Vec<Effect>) -> Option<SessionId> {
        if let Some(s) = self.of.get(&osd) {
            if s.addrs == *addrs {
                return Some(s.id);
            }
            self.close(osd, out);
        }
        if addrs.0.is_empty() || self.silent.get(&osd) == Some(addrs) {
            return None;
        }

        self.last += 1;
        let id = SessionId(self.last);
        out.push(Effect::Connect(id, osd, addrs.clone()));
        self.osds.insert(id, osd);
        self.of.insert(osd, Session { id, addrs: addrs.clone(), heard: false, backoffs: Vec::new() });
        Some(id)
    }

    /// Ends the session with an OSD.
    pub fn close(&mut self, osd: OsdId, out: &mut Vec<Effect>) {
        if let Some(s) = self.of.remove(&osd) {
            self.osds.remove(&s.id);
            out.push(Effect::Close(s.id));
        }
    }

    /// A session ended by itself. True when it was one of ours.
    pub fn closed(&mut self, id: SessionId) -> bool {
        let Some(osd) = self.osds.remove(&id) else { return false };
        if let Some(s) = self.of.remove(&osd).filter(|s| !s.heard) {
            self.silent.insert(osd, s.addrs);
        }
        true
    }

    /// The OSD of a session that brought a message.
    pub fn heard(&mut self, id: SessionId) -> Option<OsdId> {
        let osd = *self.osds.get(&id)?;
        if let Some(s) = self.of.get_mut(&osd) {
            s.heard = true;
        }
        Some(osd)
    }

    /// True while there is this session.
    pub fn is_open(&self, id: SessionId) -> bool {
        self.osds.contains_key(&id)
    }

    /// Those that are open, and all that there were.
    pub fn count(&self) -> (u64, u64) {
        (self.osds.len() as u64, self.last)
    }

    /// Silent OSDs may be tried again.
    pub fn try_again(&mut self) {
        self.silent.clear();
    }

    /// OSDs with a session whose address is not (or no more) this one.
    pub fn outdated(&self, addrs: impl Fn(OsdId) -> Option<AddrVec>) -> Vec<OsdId> {
        self.of
            .iter()
            .filter(|(osd, s)| addrs(**osd).as_ref() != Some(&s.addrs))
            .map(|(osd, _)| *osd)
            .collect()
    }

    /// The OSD does not want requests on these objects.
    pub fn block(&mut self, osd: OsdId, b: MOsdBackoff) {
        if let Some(s) = self.of.get_mut(&osd) {
            s.backoffs.retain(|o| o.id != b.id);
            s.backoffs.push(b);
        }
    }

    /// It wants them again. Gives what was held back; nothing when that is unknown.
    pub fn unblock(&mut self, osd: OsdId, id: u64) -> Option<MOsdBackoff> {
        let all = &mut self.of.get_mut(&osd)?.backoffs;
        let at = all.iter().position(|b| b.id == id)?;
        Some(all.swap_remove(at))
    }

    /// A PG that is merged away releases nothing, and a later split would bring its name back.
    pub fn forget_backoffs_of_merged_pgs(&mut self, map: &OsdMap) {
        self.of.values_mut().for_each(|s| s.backoffs.retain(|b| map.pg_exists(b.pgid.pg)));
    }

    /// True when a request is to be held back.
    pub fn is_blocked(&self, osd: OsdId, request: &MOsdOp) -> bool {
        let Some(s) = self.of.get(&osd).filter(|s| !s.backoffs.is_empty()) else { return false };
        let object = request.hobject();
        s.backoffs.iter().any(|b| is_in(b, request.pgid, &object))
    }
}
