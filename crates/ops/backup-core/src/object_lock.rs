//! How long the files of a bucket with Object Lock must stay locked.
//!
//! A default retention counts from a file's writing, but a new backup needs chunks of any age. So all files
//! are locked until a common horizon. That moves in steps, since each step takes a request for each file.

const DAY: i64 = 86_400;

/// A time that lies at least `retention` after `now`, and at most one step more. All are in seconds.
pub fn horizon(now: i64, retention: i64) -> i64 {
    let step = (retention / 2).clamp(DAY, 30 * DAY);
    (now / step + 1) * step + retention
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn each_backup_gets_the_whole_retention_and_the_horizon_seldom_moves() {
        for (days, step) in [(1, 1), (30, 15), (2555, 30)] {
            let nights = (0..360).map(|night| night * DAY + 9000);
            for now in nights.clone() {
                let spare = horizon(now, days * DAY) - now - days * DAY;
                assert!((0..=step * DAY).contains(&spare), "{days} days, at {now}");
            }

            let horizons: BTreeSet<i64> = nights.map(|now| horizon(now, days * DAY)).collect();
            assert_eq!(horizons.len() as i64, 360 / step);
        }
    }
}
