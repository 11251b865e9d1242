//! The options of scrubs: an OSD's [`ScrubConfig`], and the [`ScrubPolicy`] that the map has for a pool.

use std::collections::BTreeMap;

/// A type of option.
trait OptionValue: ToString + Sized {
    fn parse(text: &str) -> Option<Self>;
}

impl OptionValue for bool {
    fn parse(text: &str) -> Option<bool> {
        text.parse().ok()
    }
}

impl OptionValue for u64 {
    fn parse(text: &str) -> Option<u64> {
        text.parse().ok()
    }
}

impl OptionValue for f64 {
    fn parse(text: &str) -> Option<f64> {
        text.parse().ok().filter(|value: &f64| value.is_finite() && *value >= 0.0)
    }
}

macro_rules! options {
    ($($field:ident: $ty:ty = $default:expr, $name:literal;)*) => {
        /// An OSD's options for scrubs. Times are in seconds.
        #[derive(Clone, Debug, PartialEq)]
        pub struct ScrubConfig {
            $(#[doc = concat!("`", $name, "`.")] pub $field: $ty,)*
        }
        impl Default for ScrubConfig {
            fn default() -> Self {
                ScrubConfig { $($field: $default,)* }
            }
        }
        impl ScrubConfig {
            /// All options, with their values.
            pub fn options(&self) -> BTreeMap<&'static str, String> {
                [$(($name, self.$field.to_string()),)*].into()
            }
            /// Sets an option from any of stock's spellings. `None` when it is not one of these options;
            /// false when the value is refused.
            pub fn set(&mut self, name: &str, value: &str) -> Option<bool> {
                let plain = || types::options::check(&types::options::find(name)?, value).ok();
                match name {
                    $($name => {
                        let parsed = plain().and_then(|text| <$ty as OptionValue>::parse(&text));
                        self.$field = parsed.unwrap_or(self.$field);
                        Some(parsed.is_some())
                    })*
                    _ => None,
                }
            }
        }
    };
}

options! {
    max_scrubs: u64 = 1, "osd_max_scrubs";
    min_interval: f64 = 86_400.0, "osd_scrub_min_interval";
    max_interval: f64 = 604_800.0, "osd_scrub_max_interval";
    deep_interval: f64 = 604_800.0, "osd_deep_scrub_interval";
    interval_randomize_ratio: f64 = 0.5, "osd_scrub_interval_randomize_ratio";
    deep_randomize_ratio: f64 = 0.15, "osd_deep_scrub_randomize_ratio";
    begin_hour: u64 = 0, "osd_scrub_begin_hour";
    end_hour: u64 = 0, "osd_scrub_end_hour";
    begin_week_day: u64 = 0, "osd_scrub_begin_week_day";
    end_week_day: u64 = 0, "osd_scrub_end_week_day";
    load_threshold: f64 = 0.5, "osd_scrub_load_threshold";
    during_recovery: bool = false, "osd_scrub_during_recovery";
    invalid_stats: bool = true, "osd_scrub_invalid_stats";
    sleep: f64 = 0.0, "osd_scrub_sleep";
    extended_sleep: f64 = 0.0, "osd_scrub_extended_sleep";
    chunk_min: u64 = 5, "osd_scrub_chunk_min";
    chunk_max: u64 = 25, "osd_scrub_chunk_max";
    max_preemptions: u64 = 5, "osd_scrub_max_preemptions";
    stride: u64 = 512 << 10, "osd_deep_scrub_stride";
    keys: u64 = 1024, "osd_deep_scrub_keys";
    large_omap_keys: u64 = 200_000, "osd_deep_scrub_large_omap_object_key_threshold";
    large_omap_bytes: u64 = 1 << 30, "osd_deep_scrub_large_omap_object_value_sum_threshold";
    auto_repair: bool = true, "osd_scrub_auto_repair";
    auto_repair_num_errors: u64 = 5, "osd_scrub_auto_repair_num_errors";
}

/// What the map says about the scrubs of a pool. Intervals are in seconds, and replace the OSD's.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct ScrubPolicy {
    /// `noscrub`, of the cluster or the pool.
    pub no_scrub: bool,
    /// `nodeep-scrub`, likewise.
    pub no_deep_scrub: bool,
    /// `scrub_min_interval`.
    pub min_interval: Option<f64>,
    /// `scrub_max_interval`.
    pub max_interval: Option<f64>,
    /// `deep_scrub_interval`.
    pub deep_interval: Option<f64>,
    /// `scrub_priority`: of PGs that are due, those with the highest go first.
    pub priority: Option<i64>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_take_stocks_spellings_and_limits() {
        let mut config = ScrubConfig::default();
        for (name, value) in ScrubConfig::default().options() {
            assert_eq!(config.set(name, &value), Some(true), "{name}");
        }

        assert_eq!(config, ScrubConfig::default());
        assert_eq!(config.set("osd_deep_scrub_stride", "1M"), Some(true));
        assert_eq!(config.set("osd_scrub_auto_repair", "0"), Some(true));
        assert_eq!(config.set("osd_scrub_sleep", "0.1"), Some(true));

        assert_eq!(config.set("osd_scrub_begin_hour", "24"), Some(false));
        assert_eq!(config.set("osd_max_scrubs", "-1"), Some(false));
        assert_eq!(config.set("osd_max_backfills", "1"), None);
        assert_eq!(
            config,
            ScrubConfig { stride: 1 << 20, auto_repair: false, sleep: 0.1, ..Default::default() }
        );
    }
}
