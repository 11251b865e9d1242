//! [`Pause`]: a restored cluster runs no schedule and sends no alert until its original is declared gone.
//!
//! The restore may be a trial. Its schedules would then save stale disks into the original's stores, and its
//! heartbeats would hide the original's death.

use crate::{Check, Settings, keys};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

pub const CODE: &str = "STEWARD_PAUSED";
/// How the operator ends a pause.
pub const ADVICE: &str = "if the original cluster is gone for good, run `loligo steward resume`";

/// The value of [`keys::PAUSE`].
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Pause {
    /// The FSID of the cluster whose backup was restored.
    pub original: String,
    /// The operator has declared it gone. The record stays, so that a repeated restore pauses nothing.
    pub is_over: bool,
    /// The schedules that this cluster had before the restore, and that the original lacks. They go on.
    own_schedules: BTreeSet<String>,
    /// The alert targets of that kind.
    own_targets: BTreeSet<String>,
}

impl Pause {
    /// A value that cannot be read pauses everything.
    pub fn read(stored: &BTreeMap<String, String>) -> Option<Pause> {
        Some(serde_json::from_str(stored.get(keys::PAUSE)?).unwrap_or_default())
    }

    /// The pause for a restore of the cluster `original` with the keys `saved`, into one with the keys
    /// `present`. `None` if that restore has begun before.
    pub fn begin(
        original: &str,
        saved: &BTreeMap<String, String>,
        present: &BTreeMap<String, String>,
    ) -> Option<Pause> {
        if Pause::read(present).is_some_and(|pause| pause.original == original) {
            return None;
        }

        let saved = Settings::read(saved).with_default_verification();
        let present = Settings::read(present).with_default_verification().without_paused();
        let mut pause = Pause { original: original.to_owned(), ..Pause::default() };

        // A trial that was set up from the original's `cluster.toml` has the original's entries already.
        for (name, schedule) in &present.schedules {
            let url_in =
                |settings: &Settings| Some(settings.stores.get(schedule.store.as_ref()?)?.url.clone());
            if saved.schedules.get(name) != Some(schedule) || url_in(&saved) != url_in(&present) {
                pause.own_schedules.insert(name.clone());
            }
        }
        for (name, target) in &present.notify {
            if !saved.notify.values().any(|other| other == target) {
                pause.own_targets.insert(name.clone());
            }
        }

        Some(pause)
    }
}

impl Settings {
    pub fn is_schedule_paused(&self, name: &str) -> bool {
        self.pause.as_ref().is_some_and(|pause| !pause.is_over && !pause.own_schedules.contains(name))
    }

    pub fn is_target_paused(&self, name: &str) -> bool {
        self.pause.as_ref().is_some_and(|pause| !pause.is_over && !pause.own_targets.contains(name))
    }

    /// A warning while any schedule or alert target is paused.
    pub fn pause_check(&self) -> Option<Check> {
        let original = &self.pause.as_ref()?.original;
        let schedules = self.schedules.keys().filter(|name| self.is_schedule_paused(name)).count();
        let targets = self.notify.keys().filter(|name| self.is_target_paused(name)).count();
        if schedules + targets == 0 {
            return None;
        }

        let text =
            format!("schedules and alerts are paused, since this is a restored copy of cluster {original}");
        Some(Check::warning(CODE, text))
    }

    /// The settings that the steward acts on.
    #[must_use]
    pub fn without_paused(mut self) -> Settings {
        if let Some(pause) = self.pause.as_ref().filter(|pause| !pause.is_over) {
            self.schedules.retain(|name, _| pause.own_schedules.contains(name));
            self.notify.retain(|name, _| pause.own_targets.contains(name));
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn keys_of(site: &str) -> BTreeMap<String, String> {
        let entries = [
            (format!("stores/{site}"), json!({"url": format!("/mnt/{site}"), "key": "k"})),
            (format!("schedules/{site}"), json!({"job": "prune", "when": "daily", "store": site})),
            (format!("notify/{site}"), json!({"webhook": format!("https://{site}.example.org")})),
        ];
        entries.into_iter().map(|(key, value)| (format!("steward/{key}"), value.to_string())).collect()
    }

    /// Restores the keys of the site `real`.
    fn restore(present: &mut BTreeMap<String, String>) {
        if let Some(pause) = Pause::begin("fsid", &keys_of("real"), present) {
            present.insert(keys::PAUSE.into(), json!(pause).to_string());
        }
        present.extend(keys_of("real"));
    }

    fn active(stored: &BTreeMap<String, String>) -> Vec<String> {
        let settings = Settings::read(stored).with_default_verification().without_paused();
        settings.schedules.into_keys().chain(settings.notify.into_keys()).collect()
    }

    #[test]
    fn the_originals_entries_are_paused_also_if_the_cluster_had_them_before() {
        for mut stored in [BTreeMap::new(), keys_of("real")] {
            restore(&mut stored);
            assert!(active(&stored).is_empty());
            assert!(Settings::read(&stored).pause_check().is_some());
        }
    }

    #[test]
    fn a_used_cluster_goes_on_with_its_own_entries() {
        let mut stored = keys_of("used");
        restore(&mut stored);
        assert_eq!(active(&stored), ["used", "verify:used", "used"]);
    }

    #[test]
    fn a_repeated_restore_does_not_renew_a_pause_that_is_over() {
        let mut stored = BTreeMap::new();
        restore(&mut stored);
        let ended = Pause { is_over: true, ..Pause::read(&stored).unwrap() };
        stored.insert(keys::PAUSE.into(), json!(ended).to_string());

        restore(&mut stored);
        assert_eq!(active(&stored), ["real", "verify:real", "real"]);
        assert_eq!(Settings::read(&stored).pause_check(), None);
    }
}
