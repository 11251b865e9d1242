//! Messages with OSDMaps: for subscribers, for OSDs that lag, and with PGs for primaries to create.

use super::state::State;
use crate::session::Session;
use crate::state::View;
use denc::Features;
use messages::PaxosHeader;
use messages::mon::SubItem;
use messages::osd_mon::PgCreateExtra;
use messages::{MMonGetOsdMap, MMonGetPurgedSnaps, MMonGetPurgedSnapsReply, MOsdMap, MOsdPgCreate2, Message};
use std::collections::BTreeMap;
use std::time::Duration;
use types::{Epoch, OsdId, Utime};

/// Maps that a session is sent at once. They wait in memory until the peer has read them.
const MAPS_AT_ONCE: usize = 640;
/// Epochs that one answer to `mon_get_purged_snaps` covers. The OSD asks again for the rest.
const PURGED_EPOCHS_MAX: u32 = 1000;
/// Encoded messages that are kept for others who need the same.
const MADE_MAX: usize = 8;
/// A client that has asked for the next map is told of those behind it for so long. When several OSDs fail or
/// boot one after the other, each in an epoch of its own, the first of these maps leads it to an OSD that is
/// gone, too; and it asks again only when an answer has been due for long (`objecter_timeout`, looked at
/// every 5 s).
const FOLLOW_UP: Duration = Duration::from_secs(15);

/// Messages with maps up to the newest epoch, by first epoch and features, with the epoch behind each: many
/// sessions need the same.
#[derive(Default)]
pub(crate) struct MapMessageCache(BTreeMap<(u32, u64), (Message, u32)>);

/// Maps in one message.
fn maps_max(v: &View) -> usize {
    (v.cfg.settings.num("osd_map_message_max") as usize).max(1)
}

/// Messages that a session is sent at once. Smaller messages must not make an OSD catch up more slowly.
pub(crate) fn messages_max(v: &View) -> usize {
    MAPS_AT_ONCE.div_ceil(maps_max(v))
}

/// A message takes no further map once it has so many bytes.
fn map_bytes_max(v: &View) -> usize {
    (v.cfg.settings.num("osd_map_message_max_bytes") as usize).max(1)
}

fn message(v: &View, oldest: u32) -> MOsdMap {
    let newest = v.osd.map.epoch;
    MOsdMap { fsid: v.fsid(), oldest: Epoch(oldest), newest, ..MOsdMap::default() }
}

/// The newest full map.
fn full(v: &View, s: &mut Session) -> Option<Message> {
    let f = s.features();
    let epoch = v.osd.map.epoch;
    let mut m = message(v, v.osd.history.first);
    m.maps.insert(epoch, v.osd.full_bytes(epoch.0, f)?);
    s.osd_epoch = s.osd_epoch.max(epoch.0);
    Some(Message::new(&m, f))
}

impl MapMessageCache {
    /// There is a newer epoch, or nobody needs the same any more.
    pub fn clear(&mut self) {
        self.0.clear();
    }

    /// The maps from `first` on, in so many messages at most, and the epoch behind them. They are increments,
    /// or a full map where history does not go back that far.
    pub fn maps(&mut self, v: &View, s: &mut Session, first: u32, messages: usize) -> (Vec<Message>, u32) {
        let newest = v.osd.map.epoch.0;
        let mut at = first.max(1);
        let mut out = Vec::new();
        while at <= newest && out.len() < messages {
            let Some((msg, next)) = self.from(v, at, s.features()) else {
                out.extend(full(v, s));
                return (out, newest + 1);
            };
            out.push(msg);
            s.osd_epoch = s.osd_epoch.max(next - 1);
            at = next;
        }

        (out, at)
    }

    /// One message with the maps from `first` on, as many as it may hold, and the epoch behind it.
    fn from(&mut self, v: &View, first: u32, f: Features) -> Option<(Message, u32)> {
        let key = (first, f.0);
        if let Some(made) = self.0.get(&key) {
            return Some(made.clone());
        }

        let (m, next) = maps_from(v, first, f);
        if m.maps.is_empty() && m.incremental_maps.is_empty() {
            return None;
        }

        if self.0.len() >= MADE_MAX {
            self.0.clear();
        }

        let made = (Message::new(&m, f), next);
        self.0.insert(key, made.clone());
        Some(made)
    }

    /// Serves a session's subscription to `osdmap`.
    pub fn subscribed(&mut self, v: &View, s: &mut Session) -> Vec<Message> {
        let newest = v.osd.map.epoch.0;
        s.is_lagging = false;
        let Some(sub) = s.subs.get("osdmap").copied() else {
            let next = s.osd_epoch + 1;
            let follows = v.now < s.maps_until && next <= newest;
            return if follows { self.maps(v, s, next, 1).0 } else { Vec::new() };
        };
        if sub.start > u64::from(newest) {
            return Vec::new();
        }

        let messages = if sub.is_onetime() { 1 } else { messages_max(v) };
        let (maps, next) = match sub.start {
            0 => (full(v, s).into_iter().collect(), newest + 1),
            start => self.maps(v, s, start as u32, messages),
        };

        if sub.is_onetime() {
            s.subs.remove("osdmap");
            // (A stock OSD hears of maps from its peers.)
            s.maps_until = if s.osd_id().is_none() { v.now + FOLLOW_UP } else { Utime::ZERO };
        } else {
            s.subs.insert("osdmap".to_owned(), SubItem { start: next.into(), ..sub });
            s.is_lagging = next <= newest;
        }

        maps
    }

    /// Tells one OSD of a new epoch; it tells its heartbeat peers. Stock's OSDs do not stay subscribed to
    /// maps, so that one that is marked down while it lives would never know otherwise.
    pub fn shared(&mut self, v: &View, s: &mut Session) -> Vec<Message> {
        // Not noted as sent: an OSD that lacks the maps before it asks for them.
        let known = s.osd_epoch;
        let before = u32::from(maps_max(v) > 1);
        let (maps, _) = self.maps(v, s, v.osd.map.epoch.0.saturating_sub(before), 1);
        s.osd_epoch = known;
        maps
    }
}

fn maps_from(v: &View, first: u32, f: Features) -> (MOsdMap, u32) {
    let osd = &v.osd;
    let newest = v.osd.map.epoch.0;
    let oldest = osd.history.first;
    let mut m = message(v, oldest);
    let mut at = first;
    let mut bytes = 0;

    // A gap in history is for good: the receiver is told so, and goes on from a full map.
    let gap = osd.history.jump(at.max(oldest));
    if let Some(whole) = gap.or((at <= oldest).then_some(oldest)) {
        at = whole;
        if gap.is_some() {
            m.oldest = Epoch(whole);
        }
        if let Some(b) = osd.full_bytes(at, f) {
            bytes += b.len();
            m.maps.insert(Epoch(at), b);
        }
        at += 1;
    }

    let maps_max = maps_max(v);
    let bytes_max = map_bytes_max(v);
    while at <= newest && m.incremental_maps.len() < maps_max && bytes < bytes_max {
        let Some(b) = osd.inc_bytes(at, f) else { break };
        bytes += b.len();
        m.incremental_maps.insert(Epoch(at), b);
        at += 1;
    }

    (m, at)
}

/// Serves an OSD's subscription to `osd_pg_creates`: PGs that it shall create and was not told of.
pub(crate) fn creates(v: &View, s: &mut Session) -> Option<Message> {
    let osd = s.osd_id().filter(|_| s.subs.contains_key("osd_pg_creates"))?;
    let pgs = v.osd.to_create.get(&OsdId(osd))?;
    let mut m = MOsdPgCreate2 { epoch: v.osd.map.epoch, ..MOsdPgCreate2::default() };
    let mut sent = Vec::new();
    for pg in pgs {
        let Some(c) = v.osd.creating.get(&pg.to_string()) else { continue };
        // Told once in each interval: in an earlier one it may have found that it was not its business.
        if s.creates_sent.get(pg) == Some(&c.same_interval_since) {
            continue;
        }
        let spg = mgr_core::shards::primary_shard(&v.osd.map, *pg);
        m.pgs.insert(spg, (c.epoch, c.stamp));
        m.pg_extra.insert(spg, PgCreateExtra { history: c.history(), past_intervals: c.past.clone() });
        sent.push((*pg, c.same_interval_since));
    }

    if m.pgs.is_empty() {
        return None;
    }

    s.creates_sent.retain(|pg, _| v.osd.creating.get(&pg.to_string()).is_some());
    s.creates_sent.extend(sent);
    Some(Message::new(&m, s.features()))
}

/// Answers `mon_get_osdmap`: the maps of named epochs, as far as they are kept.
pub(crate) fn requested_maps(v: &View, m: &MMonGetOsdMap, f: Features) -> Message {
    let State { map, history, .. } = &v.osd;
    let first = history.first;
    let newest = map.epoch.0;
    let there = |e: &u32| history.jump(*e).is_none_or(|behind| behind == *e);
    let named =
        |from: Epoch, to: Epoch| (from.0.max(first)..=to.0.min(newest)).filter(there).take(maps_max(v));

    let mut r = message(v, first);
    let mut room = map_bytes_max(v);
    for e in named(m.full_first, m.full_last) {
        let Some(full) = v.osd.full_bytes(e, f).filter(|_| room > 0) else { break };
        room = room.saturating_sub(full.len());
        r.maps.insert(Epoch(e), full);
    }

    for e in named(m.inc_first, m.inc_last) {
        if room == 0 {
            break;
        }
        let Some(inc) = v.osd.inc_bytes(e, f) else { continue };
        room = room.saturating_sub(inc.len());
        r.incremental_maps.insert(Epoch(e), inc);
    }

    Message::new(&r, f)
}

/// Answers `mon_get_purged_snaps`: the snapshots that each epoch named as purged.
pub(crate) fn purged_snaps(v: &View, m: &MMonGetPurgedSnaps) -> MMonGetPurgedSnapsReply {
    let history = &v.osd.history;
    let start = m.start.0.max(history.first);
    let last = m.last.0.min(v.osd.map.epoch.0).min(start.saturating_add(PURGED_EPOCHS_MAX));
    let purged = |e: u32| Some((Epoch(e), history.increment(e)?.new_purged_snaps));
    let purged_snaps = (start..=last).filter_map(purged).filter(|(_, p)| !p.is_empty()).collect();
    MMonGetPurgedSnapsReply {
        paxos: PaxosHeader::default(),
        start: Epoch(start),
        last: Epoch(last),
        purged_snaps,
    }
}
