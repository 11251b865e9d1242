//! [`answer`] decides on a message for a PG of which this OSD has no copy: ignore it, hold it, answer it, or
//! create a copy.

use crate::info::{PastInterval, PgHistory, PgInfo};
use crate::lease::Leases;
use crate::map::{ClusterMap, Member};
use crate::msg::{LogReply, Notify, PgMsg, PullMiss, ShardData};
use std::time::Duration;
use types::{EVersion, Epoch, OsdId, SpgId};

/// The decision.
#[allow(clippy::large_enum_variant)] // moved once or twice; a box would cost an allocation per message
#[derive(Clone, PartialEq, Debug)]
pub enum Absent {
    /// Nothing.
    Ignore,
    /// Ask again with a newer map.
    Hold,
    /// Answer.
    Reply(PgMsg),
    /// Create a copy with [`crate::Pg::create`] as of the map of the message's epoch, bring it to the newest
    /// map, and give it the message.
    Create {
        /// History for it.
        history: PgHistory,
        /// Past intervals for it.
        past_intervals: Vec<PastInterval>,
    },
}

/// Decides on a message from `from`, sent on map `epoch`. An answer tells of all grants in `leases`:
/// without a copy it is not known which matter.
pub fn answer(
    pgid: SpgId,
    whoami: OsdId,
    from: Member,
    epoch: Epoch,
    msg: &PgMsg,
    map: &dyn ClusterMap,
    (leases, mono): (&Leases, Duration),
) -> Absent {
    if epoch > map.epoch() {
        return Absent::Hold;
    }
    if map.pool(pgid.pg.pool).is_none_or(|p| pgid.pg.seed >= p.pg_num) || map.up_from(from.osd) > epoch {
        return Absent::Ignore;
    }

    let p = map.placement(pgid.pg);
    let whoami = Member { osd: whoami, shard: pgid.shard };
    let from_primary = p.primary(pgid) == Some(from);
    let nothing = PgInfo::new(pgid);
    match msg {
        PgMsg::QueryInfo(_) if from_primary => {
            let remaining = leases.remaining(mono, |_, _| true);
            Absent::Reply(PgMsg::Notify(Notify { info: nothing, rests: remaining, ..Notify::default() }))
        }
        PgMsg::QueryLog(_) | PgMsg::Rewind(_) if from_primary => Absent::Reply(PgMsg::Log(LogReply {
            info: nothing,
            since: EVersion::ZERO,
            ..LogReply::default()
        })),
        PgMsg::Pull(pull) if from_primary => Absent::Reply(PgMsg::PullMiss(PullMiss {
            oid: pull.oid.clone(),
            version: pull.version,
            corrupt: false,
        })),
        PgMsg::ShardRead(read) if from_primary => {
            Absent::Reply(PgMsg::ShardData(ShardData { id: read.id, ..ShardData::default() }))
        }
        PgMsg::Activate(a) if from_primary && p.names(pgid, whoami) => {
            Absent::Create { history: a.info.history.clone(), past_intervals: a.past_intervals.clone() }
        }
        // Another OSD has a copy and takes us for its primary.
        PgMsg::Notify(n) if p.primary(pgid) == Some(whoami) && !n.info.dne() => {
            Absent::Create { history: n.info.history.clone(), past_intervals: n.past_intervals.clone() }
        }
        _ => Absent::Ignore,
    }
}
