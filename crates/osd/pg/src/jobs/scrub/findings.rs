//! [`ScrubFindings`]: the findings and counts of one scrub, and their lines in the cluster log.

use super::compare::{Damage, Verdict, check_family};
use super::config::ScrubConfig;
use super::schedule::ScrubKind;
use crate::api::{PgCtx, PgEffect};
use crate::info::PgCounters;
use crate::map::Member;
use osd_ops::inconsistent::{Findings, Shard, object_error, shard_error, snapset_error};
use std::collections::{BTreeMap, BTreeSet};
use types::{EVersion, HObject, ShardId, SpgId};

/// Objects that a PG lists at most, of each kind. All are counted.
const LISTED_MAX: usize = 4096;
/// Lines about single objects that one scrub logs at most.
const LINES_MAX: u32 = 100;

/// An object with copies that recovery is to replace.
pub(super) struct Repair {
    pub oid: HObject,
    /// The version of the good copies.
    pub need: EVersion,
    pub bad: BTreeSet<Member>,
}

pub(super) struct ScrubFindings {
    pgid: SpgId,
    pub kind: ScrubKind,
    /// Objects that it may still repair.
    repairs_left: u64,
    /// Families that are being repaired, with their errors before.
    pub repairing: BTreeMap<HObject, u32>,
    /// The families that were judged, with their changes since.
    pub counters: PgCounters,
    pub findings: Findings,
    pub shallow_errors: u32,
    pub deep_errors: u32,
    pub fixed: u32,
    /// It was to repair, or has tried to.
    repaired: bool,
    pub large_omap_objects: u32,
    lines: u32,
}

/// A damage's lines in the cluster log, after the PG's name.
fn describe(oid: &HObject, damage: &Damage) -> Vec<String> {
    let report = &damage.report;
    let member = |shard: &Shard| Member {
        osd: shard.osd,
        shard: shard.position.map_or(ShardId::NO_SHARD, |position| ShardId(position as i8)),
    };

    let line = |shard: &Shard| {
        let what = match shard.errors {
            0 => object_error::names(report.errors).join(", "),
            shard_error::READ_ERROR => "candidate had a read error".to_owned(),
            errors => shard_error::names(errors).join(", "),
        };
        format!("shard {} soid {oid} : {what}", member(shard))
    };

    let mut lines: Vec<String> =
        report.shards.iter().filter(|s| damage.bad.contains(&member(s))).map(line).collect();
    if damage.good_version.is_none() {
        lines.push(format!("soid {oid} : failed to pick suitable auth object"));
    }

    lines
}

impl ScrubFindings {
    pub fn new(pgid: SpgId, kind: ScrubKind, requested: bool, config: &ScrubConfig) -> ScrubFindings {
        let repairs_left = match kind {
            ScrubKind::Repair => u64::MAX,
            ScrubKind::Deep if config.auto_repair && !requested => config.auto_repair_num_errors,
            _ => 0,
        };

        ScrubFindings {
            pgid,
            kind,
            repairs_left,
            repairing: BTreeMap::new(),
            counters: PgCounters::default(),
            findings: Findings::default(),
            shallow_errors: 0,
            deep_errors: 0,
            fixed: 0,
            repaired: kind == ScrubKind::Repair,
            large_omap_objects: 0,
            lines: 0,
        }
    }

    fn log(&mut self, ctx: &mut PgCtx<'_>, error: bool, text: &str) {
        if self.lines < LINES_MAX {
            self.lines += 1;
            ctx.out.push(PgEffect::ClusterLog { error, text: format!("{} {text}", self.pgid) });
        }
    }

    /// Takes in a family. With repairs to make, it is not counted: it must come again after them.
    pub fn add_family(&mut self, ctx: &mut PgCtx<'_>, family: &[Verdict<'_>]) -> Vec<Repair> {
        let head = family[0].oid.head();
        let damages = || family.iter().filter_map(|verdict| Some((verdict.oid, verdict.damage.as_ref()?)));
        let errors: u32 = damages().map(|(_, damage)| damage.bad.len() as u32).sum();
        for line in damages().flat_map(|(oid, damage)| describe(oid, damage)) {
            self.log(ctx, true, &line);
        }
        if let Some(before) = self.repairing.remove(&head) {
            self.fixed += before.saturating_sub(errors);
        } else {
            let allowed = damages().filter(|(_, damage)| damage.is_certain || self.kind == ScrubKind::Repair);
            let repairs: Vec<Repair> = allowed
                .filter_map(|(oid, d)| {
                    Some(Repair { oid: oid.owned(), need: d.good_version?, bad: d.bad.clone() })
                })
                .take(usize::try_from(self.repairs_left).unwrap_or(usize::MAX))
                .collect();

            if !repairs.is_empty() {
                self.repairs_left -= repairs.len() as u64;
                self.repairing.insert(head, errors);
                self.repaired = true;
                return repairs;
            }
        }

        for (_, damage) in damages() {
            self.deep_errors += damage.deep_errors;
            self.shallow_errors += damage.bad.len() as u32 - damage.deep_errors;
            if self.findings.objects.len() < LISTED_MAX {
                self.findings.objects.insert(damage.report.object.list_key(), damage.report.clone());
            }
        }
        for found in check_family(family, &mut self.counters) {
            self.shallow_errors += 1;
            let names = snapset_error::names(found.errors).join(", ");
            self.log(ctx, true, &format!("soid {} : {names}", head.at(found.object.snap)));
            if self.findings.snapsets.len() < LISTED_MAX {
                self.findings.snapsets.insert(found.object.list_key(), found);
            }
        }
        for (copy, _) in family.iter().filter_map(|verdict| verdict.selected.as_ref()) {
            let keys = copy.omap_keys;
            let bytes = copy.omap_bytes;
            let config = &ctx.scrubs.config;
            if keys > config.large_omap_keys || bytes > config.large_omap_bytes {
                self.large_omap_objects += 1;
                let facts =
                    format!("Object: {} PG: {} Key count: {keys} Size (bytes): {bytes}", copy.oid, self.pgid);
                self.log(ctx, false, &format!("Large omap object found. {facts}"));
            }
        }
        Vec::new()
    }

    /// Stock's line for the end of a scrub.
    pub fn summary(&self) -> PgEffect {
        let errors = self.shallow_errors + self.deep_errors + self.fixed;
        let mut text = format!("{} {} ", self.pgid, self.kind.name());
        text += &if errors == 0 { "ok".to_owned() } else { format!("{errors} errors") };
        if self.repaired {
            text += &format!(", {} fixed", self.fixed);
        }

        if errors == 0 { PgEffect::ClusterDebug(text) } else { PgEffect::ClusterLog { error: true, text } }
    }
}
