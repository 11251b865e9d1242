//! Judges the copies of an object, and a head's clones against its snapset.
//!
//! A copy is good when it has no fault of its own, has the newest version, and more such copies agree with it
//! than with any other. The primary's copy counts no more than another. Shards must agree in their xattrs,
//! and their data must fit the parity.

use super::messages::ScrubObject;
use crate::backend::Backend;
use crate::erasure::Striping;
use crate::erasure::parity::{self, ParityCheck};
use crate::info::PgCounters;
use crate::map::Member;
use crate::map::position;
use bytes::Bytes;
use osd_ops::inconsistent::{
    InconsistentObject, InconsistentSnapset, ObjectId, Shard, object_error, shard_error, snapset_error,
};
use osd_ops::info::{OI_ATTR, SS_ATTR, oi_flag};
use osd_ops::{ObjectInfo, SnapSet};
use std::collections::BTreeSet;
use types::{EVersion, HObject, SnapId};

/// Each acting member, ascending, with its copy if it has one.
pub(super) type Copies<'a> = [(Member, Option<&'a ScrubObject>)];

/// The judgement of one object.
pub(super) struct Verdict<'a> {
    pub oid: &'a HObject,
    /// The copy that the others were compared with: a good one, or else the best with a readable info.
    pub selected: Option<(&'a ScrubObject, ObjectInfo)>,
    pub damage: Option<Damage>,
}

pub(super) struct Damage {
    pub report: InconsistentObject,
    /// Copies that have a fault or differ from the selected one.
    pub bad: BTreeSet<Member>,
    /// How many of them only a deep scrub tells from a good one.
    pub deep_errors: u32,
    /// The version of the good copies; `None` when there is none.
    pub good_version: Option<EVersion>,
    /// Each bad copy gives itself away, by a checksum or its own metadata. No vote was needed.
    pub is_certain: bool,
    /// The newest version and the copies without it. Clients could be told that the object is absent, or
    /// whole. And a partial write would give stale copies the newest version, and so a vote.
    pub gap: Option<(EVersion, BTreeSet<Member>)>,
}

fn info_of(copy: &ScrubObject) -> Option<ObjectInfo> {
    denc::from_bytes::<ObjectInfo>(copy.attrs.get(OI_ATTR)?).ok().filter(|info| info.soid == copy.oid)
}

fn snapset_of(copy: &ScrubObject) -> Option<SnapSet> {
    denc::from_bytes(copy.attrs.get(SS_ATTR)?).ok()
}

fn bit_if(condition: bool, bit: u64) -> u64 {
    if condition { bit } else { 0 }
}

/// The faults that a copy shows without another. `size` is what its info demands, if that is readable.
fn own_faults(copy: &ScrubObject, size: Option<u64>) -> u64 {
    let of_info = match size {
        Some(size) => bit_if(size != copy.size, shard_error::OBJ_SIZE_INFO_MISMATCH),
        None if copy.attrs.contains_key(OI_ATTR) => shard_error::INFO_CORRUPTED,
        None => shard_error::INFO_MISSING,
    };

    let of_snapset = match copy.attrs.contains_key(SS_ATTR) {
        true => bit_if(snapset_of(copy).is_none(), shard_error::SNAPSET_CORRUPTED),
        false => bit_if(copy.oid.is_head(), shard_error::SNAPSET_MISSING),
    };
    of_info
        | of_snapset
        | bit_if(copy.stat_error, shard_error::STAT_ERROR)
        | bit_if(copy.read_error, shard_error::READ_ERROR)
}

/// The [`object_error`] bits in which two copies differ. What one of them lacks is a fault of its own.
fn differences(a: &ScrubObject, b: &ScrubObject) -> u64 {
    fn differ<T: PartialEq>(a: Option<T>, b: Option<T>) -> bool {
        a.zip(b).is_some_and(|(a, b)| a != b)
    }

    if a.stat_error || b.stat_error {
        return 0;
    }

    let attr_differs = |name: &[u8]| differ(a.attrs.get(name), b.attrs.get(name));
    let mut errors = bit_if(a.size != b.size, object_error::SIZE_MISMATCH)
        | bit_if(differ(a.data_digest, b.data_digest), object_error::DATA_DIGEST_MISMATCH)
        | bit_if(differ(a.omap_digest, b.omap_digest), object_error::OMAP_DIGEST_MISMATCH)
        | bit_if(attr_differs(OI_ATTR), object_error::INFO_INCONSISTENCY)
        | bit_if(attr_differs(SS_ATTR), object_error::SNAPSET_INCONSISTENCY);

    for name in a.attrs.keys().chain(b.attrs.keys()).filter(|name| *name != OI_ATTR && *name != SS_ATTR) {
        let in_both = a.attrs.contains_key(name) && b.attrs.contains_key(name);
        errors |= bit_if(!in_both, object_error::ATTR_NAME_MISMATCH)
            | bit_if(attr_differs(name), object_error::ATTR_VALUE_MISMATCH);
    }

    errors
}

/// Checks the parity of the shards at these indexes. Answers those that may be wrong, and whether one surely
/// is.
fn suspects(striping: &Striping, copies: &Copies<'_>, good: &[usize]) -> (Vec<usize>, bool) {
    let digest = |n: &usize| Some((position(copies[*n].0), &copies[*n].1?.parity_digest.as_ref()?[..]));
    let suspects = good.iter().copied().filter(|n| copies[*n].1.is_some_and(|copy| copy.size > 0));
    match parity::check(striping, &good.iter().filter_map(digest).collect::<Vec<_>>()) {
        ParityCheck::Consistent => (Vec::new(), true),
        ParityCheck::Wrong(shard) => {
            (good.iter().copied().filter(|n| position(copies[*n].0) == shard).collect(), true)
        }
        ParityCheck::Undecided => (suspects.collect(), false),
    }
}

pub(super) fn judge<'a>(
    oid: &'a HObject,
    copies: &Copies<'a>,
    primary: Member,
    backend: &Backend,
) -> Verdict<'a> {
    let striping = backend.striping();
    let size_at = |n: usize, info: &ObjectInfo| {
        striping.map_or(info.size, |striping| striping.shard_size(position(copies[n].0), info.size))
    };
    let infos: Vec<Option<ObjectInfo>> = copies.iter().map(|(_, copy)| copy.and_then(info_of)).collect();
    let faults_of = |n: usize| {
        let size = infos[n].as_ref().map(|info| size_at(n, info));
        copies[n].1.map_or(shard_error::MISSING, |copy| own_faults(copy, size))
    };
    let mut faults: Vec<u64> = (0..copies.len()).map(faults_of).collect();
    let version = |n: usize| infos[n].as_ref().map(|info| info.version);
    let newest = (0..copies.len()).filter_map(version).max();
    let expected =
        bit_if(striping.is_some(), object_error::SIZE_MISMATCH | object_error::DATA_DIGEST_MISMATCH);
    let differ =
        |n: usize, m: usize| copies[n].1.zip(copies[m].1).map_or(0, |(a, b)| differences(a, b) & !expected);

    let sound: Vec<usize> = (0..copies.len()).filter(|n| faults[*n] == 0 && version(*n) == newest).collect();
    let votes = |n: usize| sound.iter().filter(|m| differ(n, **m) == 0).count();
    let best = sound.iter().copied().max_by_key(|n| (votes(*n), copies[*n].0 == primary));
    let is_proven = best.is_some_and(|n| sound.iter().all(|m| differ(n, *m) == 0 || votes(*m) < votes(n)));
    let chosen = best.or_else(|| (0..copies.len()).find(|n| newest.is_some() && version(*n) == newest));
    let selected = chosen.and_then(|n| copies[n].1.zip(infos[n].clone()));

    let mismatch = |n: usize| chosen.map_or(0, |m| differ(n, m));
    let good: Vec<usize> = sound.iter().copied().filter(|n| mismatch(*n) == 0).collect();
    let (wrong, is_named) = striping.map_or((Vec::new(), true), |striping| suspects(striping, copies, &good));
    wrong.iter().for_each(|n| faults[*n] |= shard_error::EC_HASH_ERROR);
    let is_proven = is_proven && is_named && good.len() - wrong.len() >= backend.copies_to_read();
    let bad: Vec<usize> = (0..copies.len()).filter(|n| faults[*n] | mismatch(*n) != 0).collect();
    if bad.is_empty() {
        return Verdict { oid, selected, damage: None };
    }
    let shard = |n: usize| {
        let (peer, copy) = copies[n];
        let mut shard = Shard {
            osd: peer.osd,
            position: u8::try_from(peer.shard.0).ok(),
            errors: faults[n],
            primary: peer == primary,
            ..Shard::default()
        };

        if let Some(copy) = copy {
            let size_differs = selected.as_ref().is_some_and(|(_, info)| size_at(n, info) != copy.size);
            shard.errors |= bit_if(size_differs && !copy.stat_error, shard_error::SIZE_MISMATCH_INFO);
            (shard.attrs, shard.size, shard.selected) = (copy.attrs.clone(), copy.size, chosen == Some(n));
            (shard.data_digest, shard.omap_digest) = (copy.data_digest, copy.omap_digest);
        }

        shard
    };
    let report = InconsistentObject {
        errors: bad.iter().fold(0, |all, n| all | mismatch(*n)),
        object: ObjectId::of(oid),
        version: selected.as_ref().map_or(0, |(_, info)| info.user_version),
        shards: (0..copies.len()).map(shard).collect(),
    };
    let digests = object_error::DATA_DIGEST_MISMATCH | object_error::OMAP_DIGEST_MISMATCH;
    let is_deep = |n: usize| {
        faults[n] & (shard_error::READ_ERROR | shard_error::EC_HASH_ERROR) != 0 || mismatch(n) & digests != 0
    };
    let lacking: BTreeSet<Member> =
        (0..copies.len()).filter(|n| version(*n) != newest).map(|n| copies[n].0).collect();
    let damage = Damage {
        gap: newest.filter(|_| !lacking.is_empty()).map(|version| (version, lacking)),
        report,
        bad: bad.iter().map(|n| copies[*n].0).collect(),
        deep_errors: bad.iter().filter(|n| is_deep(**n)).count() as u32,
        good_version: newest.filter(|_| is_proven),
        is_certain: bad.iter().all(|n| faults[*n] & !shard_error::MISSING != 0),
    };
    Verdict { oid, selected, damage: Some(damage) }
}

/// Checks the clones of one head against its snapset, and adds them all to `counters`. `family` is in object
/// order, so the head is last.
pub(super) fn check_family(family: &[Verdict<'_>], counters: &mut PgCounters) -> Vec<InconsistentSnapset> {
    let head = family.last().filter(|last| last.oid.is_head());
    let head_copy = head.and_then(|head| head.selected.as_ref()).map(|(copy, _)| *copy);
    let snapset = head_copy.and_then(snapset_of);
    let finding = |oid: &HObject, errors| InconsistentSnapset {
        errors,
        object: ObjectId::of(oid),
        ..InconsistentSnapset::default()
    };

    let mut found = Vec::new();
    let mut extra = Vec::new();
    for Verdict { oid, selected, .. } in family {
        counters.num_objects += 1;
        if let Some((copy, info)) = selected {
            counters.num_whiteouts += i64::from(info.is_whiteout());
            counters.num_objects_omap += i64::from(info.has(oi_flag::OMAP));
            counters.num_omap_keys += copy.omap_keys as i64;
            counters.num_omap_bytes += copy.omap_bytes as i64;
        }

        let size = selected.as_ref().map(|(_, info)| info.size);
        if oid.is_head() {
            counters.num_bytes += size.unwrap_or(0) as i64;
            continue;
        }

        counters.num_clones += 1;
        match &snapset {
            Some(snapset) if snapset.clones.contains(&oid.snap) => {
                counters.num_bytes += snapset.clone_bytes(oid.snap) as i64;
                if size.is_some() && size != snapset.clone_size.get(&oid.snap).copied() {
                    found.push(finding(oid, snapset_error::SIZE_MISMATCH));
                }
            }
            // A head without a readable snapset has been reported for that.
            None if head.is_some() => {}
            _ => {
                extra.insert(0, oid.snap);
                found.push(finding(oid, snapset_error::HEADLESS));
            }
        }
    }

    if let (Some(copy), Some(snapset)) = (head_copy, &snapset) {
        let exists = |snap: &SnapId| family.iter().any(|member| member.oid.snap == *snap);
        let missing: Vec<SnapId> = snapset.clones.iter().rev().copied().filter(|c| !exists(c)).collect();
        let errors = bit_if(!missing.is_empty(), snapset_error::CLONE_MISSING)
            | bit_if(!extra.is_empty(), snapset_error::EXTRA_CLONES);
        if errors != 0 {
            let snapset = copy.attrs.get(SS_ATTR).cloned().unwrap_or_else(Bytes::new);
            found.push(InconsistentSnapset { extra, missing, snapset, ..finding(&copy.oid, errors) });
        }
    }

    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::{OsdId, PoolId};

    fn copy(snap: SnapId, version: u64, snapset: &SnapSet) -> ScrubObject {
        let oid = HObject { name: Bytes::from_static(b"o"), pool: PoolId(1), snap, ..HObject::MIN };
        let info =
            ObjectInfo { version: EVersion::new(1, version), size: 10, ..ObjectInfo::new(oid.clone()) };
        let mut attrs = vec![(Bytes::from_static(OI_ATTR), info.to_attr())];
        attrs.extend(oid.is_head().then(|| (Bytes::from_static(SS_ATTR), snapset.to_attr())));
        let attrs = attrs.into_iter().collect();
        ScrubObject { oid, size: 10, attrs, data_digest: Some(1), omap_digest: Some(2), ..Default::default() }
    }

    fn replica(osd: i32) -> Member {
        Member::replica(OsdId(osd))
    }

    fn good() -> ScrubObject {
        copy(SnapId::HEAD, 5, &SnapSet::default())
    }

    fn rotten() -> ScrubObject {
        ScrubObject { read_error: true, data_digest: None, omap_digest: None, ..good() }
    }

    fn other_data() -> ScrubObject {
        ScrubObject { data_digest: Some(9), ..good() }
    }

    /// The first copy is the primary's.
    fn damage(copies: &[Option<ScrubObject>]) -> Option<Damage> {
        let copies: Vec<_> = (0..).map(replica).zip(copies.iter().map(Option::as_ref)).collect();
        judge(&good().oid, &copies, replica(0), &Backend::Replicated).damage
    }

    /// The bad OSDs, whether a good copy is known, and whether without a vote.
    fn outcome(copies: &[Option<ScrubObject>]) -> (Vec<i32>, bool, bool) {
        let damage = damage(copies).unwrap();
        (
            damage.bad.iter().map(|member| member.osd.0).collect(),
            damage.good_version.is_some(),
            damage.is_certain,
        )
    }

    #[test]
    fn checksums_decide_by_themselves_and_a_majority_needs_an_operator() {
        assert!(damage(&[Some(good()), Some(good()), Some(good())]).is_none());
        assert_eq!(outcome(&[Some(rotten()), Some(rotten()), Some(good())]), (vec![0, 1], true, true));
        assert_eq!(outcome(&[Some(other_data()), Some(good()), Some(good())]), (vec![0], true, false));
        assert_eq!(outcome(&[Some(good()), None, Some(good())]), (vec![1], true, false));
    }

    #[test]
    fn no_copy_is_good_in_a_tie_or_when_the_newest_is_damaged() {
        assert!(!outcome(&[Some(good()), Some(other_data()), Some(rotten())]).1);
        assert_eq!(outcome(&[Some(rotten()), Some(rotten())]), (vec![0, 1], false, true));
        let stale = || Some(copy(SnapId::HEAD, 4, &SnapSet::default()));
        assert!(!outcome(&[stale(), stale(), Some(rotten())]).1);
        assert_eq!(outcome(&[stale(), stale(), Some(good())]), (vec![0, 1], true, false));
    }

    #[test]
    fn each_difference_has_stocks_name() {
        let with_attr = |name: &'static [u8], value: Bytes| {
            let mut copy = good();
            copy.attrs.insert(Bytes::from_static(name), value);
            copy
        };

        let newer_snapset = SnapSet { seq: SnapId(3), ..SnapSet::default() }.to_attr();
        for (bad, names, deep_errors) in [
            (rotten(), "read_error", 1),
            (other_data(), "data_digest_mismatch", 1),
            (ScrubObject { omap_digest: Some(9), ..good() }, "omap_digest_mismatch", 1),
            (ScrubObject { size: 9, ..good() }, "size_mismatch size_mismatch_info obj_size_info_mismatch", 0),
            (ScrubObject { attrs: [].into(), ..good() }, "info_missing snapset_missing", 0),
            (with_attr(b"_user", Bytes::new()), "attr_name_mismatch", 0),
            (with_attr(OI_ATTR, Bytes::new()), "object_info_inconsistency info_corrupted", 0),
            (with_attr(SS_ATTR, newer_snapset), "snapset_inconsistency", 0),
        ] {
            let damage = damage(&[Some(good()), Some(bad), Some(good())]).unwrap();
            let report = &damage.report;
            let found = [object_error::names(report.errors), shard_error::names(report.shard_errors())];
            assert_eq!((found.concat().join(" ").as_str(), damage.deep_errors), (names, deep_errors));
            assert_eq!(denc::from_bytes(&denc::to_bytes(report, denc::Features::ALL)).as_ref(), Ok(report));
        }
    }

    #[test]
    fn clones_are_checked_against_the_snapset_and_counted() {
        let clones = vec![SnapId(1), SnapId(2), SnapId(3)];
        let clone_size = [(SnapId(1), 10), (SnapId(2), 10), (SnapId(3), 7)].into();
        let snapset = SnapSet { seq: SnapId(3), clones, clone_size, ..SnapSet::default() };
        let objects = [SnapId(1), SnapId(3), SnapId(4), SnapId::HEAD].map(|snap| copy(snap, 5, &snapset));
        let family: Vec<_> = objects
            .iter()
            .map(|o| judge(&o.oid, &[(replica(0), Some(o))], replica(0), &Backend::Replicated))
            .collect();

        let mut counters = PgCounters::default();
        let found = check_family(&family, &mut counters);
        let names: Vec<_> = found.iter().map(|f| snapset_error::names(f.errors).join(" ")).collect();
        assert_eq!(names, ["size_mismatch", "headless", "extra_clones clone_missing"]);
        assert_eq!((&found[2].extra[..], &found[2].missing[..]), (&[SnapId(4)][..], &[SnapId(2)][..]));
        assert_eq!((counters.num_objects, counters.num_clones, counters.num_bytes), (4, 3, 27));
    }
}
