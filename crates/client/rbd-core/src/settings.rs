//! [`Settings`]: the options that an open image goes by. `options` reads them.

use messages::AllocHint;

/// How much may be answered and not durable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CacheSize {
    /// Bytes (`rbd_cache_max_dirty`). With 0, each write is durable when it is answered.
    pub max_dirty: u64,
    /// Begins with the first flush (`rbd_cache_writethrough_until_flush`): whoever never flushes does not
    /// know that there is need to.
    pub after_flush: bool,
}

/// The options that an open image goes by.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    /// Discards leave parts that are smaller as they are; 0 leaves none (`rbd_discard_granularity_bytes`,
    /// `rbd_skip_partial_discard`).
    pub discard_granularity: u64,
    /// Whoever loses the lock by force is blocklisted (`rbd_blocklist_on_break_lock`).
    pub blocklist_on_break: bool,
    /// For so many seconds; 0 means a year (`rbd_blocklist_expire_seconds`).
    pub blocklist_seconds: u64,
    /// How much may be written and not durable, where the image was opened with a cache (`rbd_cache*`).
    pub cache: CacheSize,
    /// The flags of the allocation hint that goes with writes (`rbd_compression_hint`).
    pub alloc_hint_flags: u32,
}

impl Settings {
    /// By the options' values, which are in stock's form.
    pub(crate) fn new(option: impl Fn(&str) -> String) -> Settings {
        let is_on = |name: &str| option(name) == "true";
        let number = |name: &str| option(name).parse().unwrap_or(0);
        let skips = is_on("rbd_skip_partial_discard");
        Settings {
            discard_granularity: if skips { number("rbd_discard_granularity_bytes") } else { 0 },
            blocklist_on_break: is_on("rbd_blocklist_on_break_lock"),
            blocklist_seconds: number("rbd_blocklist_expire_seconds"),
            cache: match is_on("rbd_cache") && option("rbd_cache_policy") != "writethrough" {
                true => CacheSize {
                    max_dirty: number("rbd_cache_max_dirty"),
                    after_flush: is_on("rbd_cache_writethrough_until_flush"),
                },
                false => CacheSize::default(),
            },
            alloc_hint_flags: match option("rbd_compression_hint").as_str() {
                "compressible" => AllocHint::COMPRESSIBLE,
                "incompressible" => AllocHint::INCOMPRESSIBLE,
                _ => 0,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_of_three_options_switches_the_cache_off() {
        let with = |changes: &'static [(&str, &str)]| {
            let usual =
                |name: &str| types::options::find(name).map(|o| o.default.to_owned()).unwrap_or_default();
            let option = move |name: &str| {
                changes.iter().find(|(n, _)| *n == name).map_or_else(|| usual(name), |(_, v)| (*v).to_owned())
            };
            Settings::new(option).cache
        };

        assert_eq!(with(&[]), CacheSize { max_dirty: 24 << 20, after_flush: true });
        assert!(!with(&[("rbd_cache_writethrough_until_flush", "false")]).after_flush);
        assert_eq!(with(&[("rbd_cache", "false")]).max_dirty, 0);
        assert_eq!(with(&[("rbd_cache_policy", "writethrough")]).max_dirty, 0);
        assert_eq!(with(&[("rbd_cache_max_dirty", "0")]).max_dirty, 0);
    }

    #[test]
    fn partial_discards_are_skipped_only_when_that_is_wanted() {
        let with = |skips: &'static str| {
            Settings::new(move |name| match name {
                "rbd_skip_partial_discard" => skips.to_owned(),
                "rbd_discard_granularity_bytes" => "4096".to_owned(),
                _ => String::new(),
            })
        };
        assert_eq!(with("true").discard_granularity, 4096);
        assert_eq!(with("false").discard_granularity, 0);
    }
}
