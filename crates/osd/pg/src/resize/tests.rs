//! Logs and counters of the parts of a split. Whole clusters split and merge in `sim`.

use super::split::{restrict, share};
use crate::info::PgCounters;
use crate::log::{LogEntry, PgLog};
use crate::merge::merge_log;
use crate::missing::Missing;
use types::{EVersion, HObject, PoolId, ReqId};

#[test]
fn the_shares_of_counters_add_up() {
    let all = PgCounters { num_objects: 7, num_bytes: i64::MAX, num_clones: -3, ..PgCounters::default() };
    let mut sum = PgCounters::default();
    for (from, to) in [(0, 1 << 30), (1 << 30, 1 << 31), (1 << 31, 1 << 32)] {
        let part = share(&all, from, to, 1 << 32);
        assert!(part.invalid);
        sum.add(&part);
    }

    assert_eq!(PgCounters { invalid: false, ..sum }, all);
}

fn object(hash: u32) -> HObject {
    HObject { name: "o".into(), hash, pool: PoolId(1), ..HObject::MIN }
}

fn request(version: u64) -> ReqId {
    ReqId { tid: version, ..ReqId::default() }
}

/// Of (epoch, version, hash).
fn log_of(entries: &[(u32, u64, u32)]) -> PgLog {
    let entry = |&(epoch, version, hash): &(u32, u64, u32)| LogEntry {
        oid: object(hash),
        version: EVersion::new(epoch, version),
        reqid: request(version),
        ..LogEntry::default()
    };
    PgLog::from_parts(EVersion::ZERO, entries.iter().map(entry).collect(), Vec::new())
}

#[test]
fn logs_that_diverge_at_an_object_of_another_part_still_meet() {
    let odd = |hash: u32| hash % 2 == 1;
    let mut stale = restrict(&log_of(&[(1, 1, 1), (1, 2, 0), (1, 3, 3)]), EVersion::ZERO, odd);
    let best = restrict(&log_of(&[(1, 1, 1), (1, 2, 0), (2, 3, 5), (2, 4, 2)]), EVersion::new(1, 2), odd);
    let entries = best.entries().cloned().collect::<Vec<_>>();
    let mut missing = Missing::default();
    let merged = merge_log(&mut stale, &mut missing, &HObject::MAX, best.tail(), &entries).unwrap();
    assert_eq!((merged.common, merged.remove), (EVersion::new(1, 2), vec![object(3)]));
    assert_eq!(missing.iter().map(|(oid, _)| oid.hash).collect::<Vec<_>>(), [5]);
    assert_eq!(stale.head(), EVersion::new(2, 4));
}

#[test]
fn a_part_remembers_the_requests_of_its_own_objects() {
    let log = log_of(&[(1, 1, 1), (1, 2, 0), (1, 3, 1), (1, 4, 0)]);
    let part = restrict(&log, EVersion::new(1, 2), |hash| hash == 1);
    assert_eq!([1, 2, 3, 4].map(|n| part.answer_of(&request(n)).is_some()), [true, false, true, false]);
    let mut trimmed = log.clone();
    trimmed.trim(EVersion::new(1, 2), 100);
    assert_eq!(restrict(&trimmed, EVersion::ZERO, |hash| hash == 1), part, "dups are shared out, too");
}
