//! The end of a scrub: its stamps and errors are recorded, and the PG's counters corrected.

use super::schedule::ScrubKind;
use super::tally::Tally;
use crate::api::{PgCtx, PgEffect};
use crate::info::PgCounters;
use crate::pg::Pg;
use osd_ops::inconsistent::Findings;

/// The counters that any scrub establishes, with their names in the log.
fn counted(c: &mut PgCounters) -> [(&mut i64, &'static str); 5] {
    [
        (&mut c.num_objects, "objects"),
        (&mut c.num_clones, "clones"),
        (&mut c.num_objects_omap, "omap"),
        (&mut c.num_whiteouts, "whiteouts"),
        (&mut c.num_bytes, "bytes"),
    ]
}

impl Pg {
    /// A scrub has reached the PG's end.
    pub(super) fn record_scrub(&mut self, ctx: &mut PgCtx<'_>, mut tally: Tally) {
        // These were removed before their repair could be checked.
        tally.fixed += tally.repairing.values().sum::<u32>();
        self.correct_counters(ctx, &mut tally);
        ctx.out.push(tally.summary());

        let mut record = self.scrub.record.clone();
        (record.stamp, record.version) = (ctx.now, self.info.last_update);
        record.shallow_errors = tally.shallow_errors;
        let mut findings = Findings { interval: self.interval().0, ..tally.findings };
        if tally.kind.is_deep() {
            (record.deep_stamp, record.deep_version) = (ctx.now, self.info.last_update);
            (record.deep_errors, record.large_omap_objects) = (tally.deep_errors, tally.large_omap_objects);
        } else if let Some(earlier) = self.scrub.findings.take() {
            // Only a deep scrub can tell that these are gone.
            findings.objects.extend(earlier.objects.into_iter().filter(|(_, found)| found.has_deep_errors()));
        }
        record.failed_repair =
            record.errors() > 0 && (record.failed_repair || tally.kind == ScrubKind::Repair);
        if record.errors() == 0 {
            record.clean_stamp = ctx.now;
        }
        self.scrub.findings = Some(findings);
        self.update_scrub_record(ctx, record);
        let counters = (self.info.last_update, self.info.counters.clone());
        self.share_scrub_record(ctx, |_, share| share.counters = Some(counters.clone()));
    }

    fn correct_counters(&mut self, ctx: &mut PgCtx<'_>, tally: &mut Tally) {
        let counters = &mut self.info.counters;
        if tally.kind.is_deep() {
            counters.num_omap_keys = tally.counters.num_omap_keys;
            counters.num_omap_bytes = tally.counters.num_omap_bytes;
        }
        let were_estimates = std::mem::take(&mut counters.invalid);
        if tally.shallow_errors > 0 && !were_estimates {
            return;
        }
        let (mut parts, mut differ) = (Vec::new(), false);
        for ((kept, name), (got, _)) in counted(counters).into_iter().zip(counted(&mut tally.counters)) {
            parts.push(format!("{got}/{kept} {name}"));
            differ |= *kept != *got;
            *kept = *got;
        }
        if differ && !were_estimates {
            let (pgid, name) = (self.pgid, tally.kind.name());
            let text = format!("{pgid} {name} : stat mismatch, got {}: corrected", parts.join(", "));
            ctx.out.push(PgEffect::ClusterLog { error: false, text });
        }
    }
}
