//! The end of a scrub: its stamps and errors are recorded, and the PG's counters corrected.

use super::findings::ScrubFindings;
use super::schedule::ScrubKind;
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
    pub(super) fn record_scrub(&mut self, ctx: &mut PgCtx<'_>, mut scrub_findings: ScrubFindings) {
        // These were removed before their repair could be checked.
        scrub_findings.fixed += scrub_findings.repairing.values().sum::<u32>();
        self.correct_counters(ctx, &mut scrub_findings);
        ctx.out.push(scrub_findings.summary());

        let mut record = self.scrub.record.clone();
        (record.stamp, record.version) = (ctx.now, self.info.last_update);
        record.shallow_errors = scrub_findings.shallow_errors;
        let mut findings = Findings { interval: self.interval().0, ..scrub_findings.findings };
        if scrub_findings.kind.is_deep() {
            (record.deep_stamp, record.deep_version) = (ctx.now, self.info.last_update);
            (record.deep_errors, record.large_omap_objects) =
                (scrub_findings.deep_errors, scrub_findings.large_omap_objects);
        } else if let Some(earlier) = self.scrub.findings.take() {
            // Only a deep scrub can tell that these are gone.
            findings.objects.extend(earlier.objects.into_iter().filter(|(_, found)| found.has_deep_errors()));
        }
        record.failed_repair =
            record.errors() > 0 && (record.failed_repair || scrub_findings.kind == ScrubKind::Repair);
        if record.errors() == 0 {
            record.clean_stamp = ctx.now;
        }
        self.scrub.findings = Some(findings);
        self.update_scrub_record(ctx, record);
        let counters = (self.info.last_update, self.info.counters.clone());
        self.share_scrub_record(ctx, |_, share| share.counters = Some(counters.clone()));
    }

    fn correct_counters(&mut self, ctx: &mut PgCtx<'_>, findings: &mut ScrubFindings) {
        let counters = &mut self.info.counters;
        if findings.kind.is_deep() {
            counters.num_omap_keys = findings.counters.num_omap_keys;
            counters.num_omap_bytes = findings.counters.num_omap_bytes;
        }

        let were_estimates = std::mem::take(&mut counters.invalid);
        if findings.shallow_errors > 0 && !were_estimates {
            return;
        }

        let mut parts = Vec::new();
        let mut differ = false;
        for ((kept, name), (got, _)) in counted(counters).into_iter().zip(counted(&mut findings.counters)) {
            parts.push(format!("{got}/{kept} {name}"));
            differ |= *kept != *got;
            *kept = *got;
        }

        if differ && !were_estimates {
            let pgid = self.pgid;
            let name = findings.kind.name();
            let text = format!("{pgid} {name} : stat mismatch, got {}: corrected", parts.join(", "));
            ctx.out.push(PgEffect::ClusterLog { error: false, text });
        }
    }
}
