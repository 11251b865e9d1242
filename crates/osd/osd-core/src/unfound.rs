//! The commands `pg X list_unfound` and `pg X mark_unfound_lost`, and the JSON form of objects' names.

use crate::core::OsdCore;
use crate::event::SessionId;
use bytes::Bytes;
use objstore::ObjectStore;
use pg::lost::{LostError, LostMode};
use pg::{Pg, PgEvent};
use serde_json::{Value, json};
use types::{Errno, HObject, PoolId, SnapId};

/// Objects in one answer of `list_unfound`, as stock's `osd_command_max_records`.
const LIST_MAX: usize = 256;

/// An object's name as stock's commands and tools print it.
pub fn object_json(oid: &HObject) -> Value {
    json!({
        "oid": String::from_utf8_lossy(&oid.name),
        "key": String::from_utf8_lossy(&oid.key),
        "snapid": oid.snap.0 as i64,
        "hash": oid.hash,
        "max": i32::from(oid.max),
        "pool": oid.pool.0,
        "namespace": String::from_utf8_lossy(&oid.nspace),
    })
}

/// Reads what [`object_json`] wrote. A key and a namespace may be left out.
pub fn object_from_json(v: &Value) -> Option<HObject> {
    let text = |name: &str| Some(Bytes::copy_from_slice(v[name].as_str()?.as_bytes()));
    Some(HObject {
        name: text("oid")?,
        key: text("key").unwrap_or_default(),
        snap: SnapId(v["snapid"].as_i64().map(|n| n as u64).or(v["snapid"].as_u64())?),
        hash: v["hash"].as_u64()?.try_into().ok()?,
        max: false,
        pool: PoolId(v["pool"].as_i64()?),
        nspace: text("namespace").unwrap_or_default(),
    })
}

fn refusal(e: &LostError) -> (Errno, String) {
    let errno = match e {
        LostError::NotPrimary | LostError::NotActive | LostError::Interrupted | LostError::BelowMinSize => {
            Errno::EBUSY
        }
        LostError::NotProbed(_) | LostError::NoRevert => Errno::EINVAL,
        LostError::NeedsLevel => Errno::EPERM,
        LostError::NoSpace => Errno::ENOSPC,
        LostError::Store(_) => Errno::EIO,
    };
    (errno, e.to_string())
}

impl OsdCore {
    /// The PG that a command names, if this OSD leads it.
    fn led_pg(&self, cmd: &Value) -> Result<&Pg, (Errno, String)> {
        let text = cmd["pgid"].as_str().ok_or((Errno::EINVAL, "no pgid specified".to_owned()))?;
        let pgid = text.parse().map_err(|()| (Errno::EINVAL, format!("couldn't parse pgid '{text}'")))?;
        match self.pgs.get(&self.shard_for(pgid)) {
            Some(slot) if slot.pg.is_primary() => Ok(&slot.pg),
            Some(_) => Err((Errno::EAGAIN, format!("not primary for pgid {pgid}"))),
            None => Err((Errno::ENOENT, format!("i don't have pgid {pgid}"))),
        }
    }

    pub(crate) fn list_unfound(&self, cmd: &Value) -> Result<Value, (Errno, String)> {
        let pg = self.led_pg(cmd)?;
        let mut answer = json!({});
        let mut offset = HObject::MIN;
        if let Some(text) = cmd["offset"].as_str() {
            let parsed = serde_json::from_str(text).ok().and_then(|v| object_from_json(&v));
            offset = parsed.ok_or((Errno::EINVAL, "error parsing offset: bad json".to_owned()))?;
            answer["offset"] = object_json(&offset);
        }

        let mut unfound = pg.unfound().filter(|(oid, _)| **oid > offset);
        let objects = unfound.by_ref().take(LIST_MAX).map(|(oid, item)| {
            json!({
                "oid": object_json(oid),
                "need": item.need.to_string(),
                "have": item.have.to_string(),
                "flags": "none",
                "clean_regions": "clean_offsets: [], clean_omap: 0, new_object: 1",
                "locations": [],
            })
        });

        answer["num_missing"] = pg.missing().len().into();
        answer["num_unfound"] = pg.unfound().count().into();
        answer["objects"] = objects.collect();
        answer["state"] = "NotRecovering".into();
        answer["available_might_have_unfound"] = true.into();
        answer["might_have_unfound"] = pg.might_have_unfound_json(false);
        answer["more"] = unfound.next().is_some().into();
        Ok(answer)
    }

    /// Starts `mark_unfound_lost`. Its answer comes when all members have the change.
    pub(crate) fn mark_unfound_lost(
        &mut self,
        (session, tid): (SessionId, u64),
        cmd: &Value,
        store: &mut dyn ObjectStore,
    ) -> Result<(), (Errno, String)> {
        let mode = match cmd["mulcmd"].as_str() {
            Some("revert") => LostMode::Revert,
            Some("delete") => LostMode::Delete,
            _ => {
                let why = "mode must be 'revert' or 'delete'; mark not yet implemented";
                return Err((Errno::EINVAL, why.to_owned()));
            }
        };

        let pg = self.led_pg(cmd)?;
        let pgid = pg.pgid();
        if self.markings.contains_key(&pgid) {
            return Err((Errno::EBUSY, "the pg's objects are being marked lost".to_owned()));
        }

        pg.may_mark_lost(mode, self.level).map_err(|e| refusal(&e))?;
        self.markings.insert(pgid, (session, tid));
        self.pg_event(pgid, PgEvent::MarkUnfoundLost(mode), store);
        Ok(())
    }

    /// Answers the markings that have ended.
    pub(crate) fn settle_markings(&mut self) {
        if self.markings.is_empty() {
            return;
        }

        for (pgid, (session, tid)) in std::mem::take(&mut self.markings) {
            let text =
                match self.pgs.get(&pgid).map_or(Some(Err(LostError::Interrupted)), |s| s.pg.marked_lost()) {
                    None => {
                        self.markings.insert(pgid, (session, tid));
                        continue;
                    }
                    Some(Err(e)) => {
                        self.answer_tell(session, tid, Err(refusal(&e)));
                        continue;
                    }
                    Some(Ok(0)) => "pg has no unfound objects".to_owned(),
                    Some(Ok(count)) => format!("pg has {count} objects unfound and apparently lost marking"),
                };
            self.reply_tell(session, tid, (0, text, Bytes::new()));
        }
    }
}
