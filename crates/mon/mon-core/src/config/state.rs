//! The central configuration's state: values with their history.
//!
//! Records are keyed `who[/mask]/option` like stock's store. Precedence: global, type, type.id; at the same
//! level a mask is more specific than none: that of the nearest bucket of the CRUSH tree first (`host:`
//! before `rack:`), then that of the device class.

use super::location::ConfigLocation;
use super::who::Who;
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use replica::{Batch, PendingChanges, Stored, Table, num_key};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use types::Utime;

/// Changes kept for `config log`.
const HISTORY_MAX: usize = 256;

/// One change in the history.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Change {
    /// When.
    pub stamp: Utime,
    /// Free text (`assimilate-conf`, ...).
    pub name: String,
    /// Full key, old and new value.
    pub diff: Vec<(String, Option<String>, Option<String>)>,
}

impl Encode for Change {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.put(&self.stamp);
            e.put(&self.name);
            e.count(self.diff.len());
            for (k, a, b) in &self.diff {
                e.put(k);
                e.put(a);
                e.put(b);
            }
        });
    }
}

impl Decode for Change {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("config change", 1)?;
        let mut c = Change { stamp: d.get()?, name: d.get()?, diff: Vec::new() };
        for _ in 0..d.count("config change", 6)? {
            c.diff.push((d.get()?, d.get()?, d.get()?));
        }
        Ok(c)
    }
}

/// The committed state.
pub struct State {
    /// `who/option` to value.
    pub values: Table<String>,
    /// Numbered changes.
    pub history: Table<Change>,
    /// The values for the manager's role, by option.
    pub of_manager: BTreeMap<String, String>,
}

impl State {
    /// From the store.
    pub fn load(stored: &mut Stored) -> State {
        let values = Table::take("config/", stored);
        let history = Table::take("config-history/", stored);
        let mut state = State { values, history, of_manager: BTreeMap::new() };
        state.of_manager = state.values_for("mgr", &ConfigLocation::default());
        state
    }

    /// Takes over a committed batch; true when values changed.
    pub fn commit(&mut self, batch: &Batch) -> bool {
        self.history.commit(batch);
        let changed = self.values.commit(batch);
        if changed {
            self.of_manager = self.values_for("mgr", &ConfigLocation::default());
        }
        changed
    }

    /// The values for `entity` at this location, by option.
    pub fn values_for(&self, entity: &str, location: &ConfigLocation) -> BTreeMap<String, String> {
        self.effective(entity, location).into_iter().map(|(k, (_, v))| (k, v)).collect()
    }

    /// The next state: this one with the pending changes of `work`.
    pub fn pending_config<'a>(&'a self, work: &'a mut Work) -> Pending<'a> {
        Pending {
            values: replica::PendingTable::new(&self.values, &mut work.values),
            history: replica::PendingTable::new(&self.history, &mut work.history),
        }
    }

    /// True when some value is for a CRUSH location only.
    pub fn has_masks(&self) -> bool {
        self.values.iter().any(|(k, _)| !Who::split(k).0.mask.is_empty())
    }

    /// What `entity` at this location is configured to: option to (section and mask that it comes from,
    /// value).
    pub fn effective(&self, entity: &str, location: &ConfigLocation) -> BTreeMap<String, (Who, String)> {
        type Rank = (usize, Reverse<usize>);
        let mut found: BTreeMap<String, (Rank, Who, String)> = BTreeMap::new();
        for (key, value) in self.values.iter() {
            let (who, option) = Who::split(key);
            let Some(fit) = location.fit(&who.mask).filter(|_| who.is_for(entity)) else { continue };
            let depth = if who.section == "global" { 0 } else { 1 + who.section.matches('.').count() };
            let rank = (depth, fit);
            if found.get(&option).is_none_or(|f| f.0 <= rank) {
                found.insert(option, (rank, who, value.clone()));
            }
        }

        found.into_iter().map(|(k, (_, w, v))| (k, (w, v))).collect()
    }
}

/// The leader's: changes that no commit holds yet.
#[derive(Default)]
pub struct Work {
    values: PendingChanges<String>,
    history: PendingChanges<Change>,
}

impl Work {
    /// True when something is pending.
    pub fn is_dirty(&self) -> bool {
        !self.values.is_empty() || !self.history.is_empty()
    }
}

/// The state as it will be after the next commit, to read and to change.
pub struct Pending<'a> {
    /// See [`State::values`].
    pub values: replica::PendingTable<'a, String>,
    history: replica::PendingTable<'a, Change>,
}

impl Pending<'_> {
    /// Number of the newest change.
    pub fn version(&self) -> u64 {
        self.history.all().keys().next_back().and_then(|k| k.parse().ok()).unwrap_or(0)
    }

    /// Sets a value (or removes it), with its history.
    pub fn change(&mut self, now: Utime, name: &str, changes: Vec<(String, Option<String>)>) {
        let mut diff = Vec::new();
        for (key, value) in changes {
            let old = self.values.get(&key).cloned();
            if old == value {
                continue;
            }
            match &value {
                Some(v) => self.values.set(key.clone(), v.clone()),
                None => self.values.remove(&key),
            }
            diff.push((key, old, value));
        }

        if diff.is_empty() {
            return;
        }

        let n = self.version() + 1;
        self.history.set(num_key("", n), Change { stamp: now, name: name.to_owned(), diff });
        let all = self.history.all();
        for k in all.keys().take(all.len().saturating_sub(HISTORY_MAX)) {
            self.history.remove(k);
        }
    }

    /// Moves what is pending into `batch`.
    pub fn encode_config(&mut self, batch: &mut Batch) {
        self.values.encode_pending(batch);
        self.history.encode_pending(batch);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{ConfigLocation, Who};
    use crush::CrushMap;

    struct Config {
        is: State,
        work: Work,
    }

    impl Default for Config {
        fn default() -> Self {
            Config { is: State::load(&mut Stored::new()), work: Work::default() }
        }
    }

    impl Config {
        fn pending(&mut self) -> Pending<'_> {
            self.is.pending_config(&mut self.work)
        }
    }

    #[test]
    fn the_most_specific_value_wins() {
        let mut c = Config::default();
        let set = |c: &mut Config, k: &str, v: &str| {
            c.pending().change(Utime::ZERO, "", vec![(k.into(), Some(v.into()))])
        };
        set(&mut c, "global/a", "g");
        set(&mut c, "osd/a", "t");
        set(&mut c, "osd.1/a", "i");
        set(&mut c, "osd/class:ssd/a", "m");

        let mut b = Batch::default();
        c.pending().encode_config(&mut b);
        assert!(c.is.commit(&b));

        let get = |e: &str, class: &str| {
            let location = ConfigLocation { class: class.into(), ..ConfigLocation::default() };
            c.is.effective(e, &location).get("a").map(|x| x.1.clone()).unwrap()
        };
        assert_eq!(get("osd.1", ""), "i");
        assert_eq!(get("osd.2", ""), "t");
        assert_eq!(get("osd.2", "ssd"), "m");
        assert_eq!(get("client.x", ""), "g");

        set(&mut c, "client.foo/a", "f");
        set(&mut c, "client.foo.bar/a", "b");
        let mut b = Batch::default();
        c.pending().encode_config(&mut b);
        c.is.commit(&b);

        let get =
            |e: &str| c.is.effective(e, &ConfigLocation::default()).get("a").map(|x| x.1.clone()).unwrap();
        assert_eq!((get("client.foo.x"), get("client.foo.bar.x")), ("f".into(), "b".into()));
        assert_eq!(get("client.foobar"), "g");
        assert_eq!(c.pending().version(), 6);
    }

    #[test]
    fn the_closest_mask_wins_and_one_that_does_not_fit_counts_for_nothing() {
        let mut crush = CrushMap::default();
        for (id, name) in [(0, "osd"), (1, "host"), (3, "rack"), (11, "root")] {
            crush.type_map.insert(id, name.to_owned());
        }
        for (name, kind) in [("default", "root"), ("r1", "rack"), ("h1", "host"), ("h2", "host")] {
            crush.add_bucket(name, kind).unwrap();
        }
        let at = |kind: &str, name: &str| crush::Location::from([(kind.to_owned(), name.to_owned())]);
        let id = |c: &CrushMap, name: &str| c.item_id(name).unwrap();
        let r1 = id(&crush, "r1");
        let h1 = id(&crush, "h1");
        let h2 = id(&crush, "h2");
        crush.move_bucket(r1, &at("root", "default")).unwrap();
        crush.move_bucket(h1, &at("rack", "r1")).unwrap();
        crush.move_bucket(h2, &at("root", "default")).unwrap();
        crush.insert_item(1, 0x10000, "osd.1", &at("host", "h1")).unwrap();
        crush.set_device_class(1, "ssd").unwrap();

        let mut c = Config::default();
        // From the loosest to the closest: each one that is added wins over those before it.
        for (n, who) in
            ["global", "osd", "osd/class:ssd", "osd/root:default", "osd/rack:r1", "osd/host:h1", "osd.1"]
                .into_iter()
                .enumerate()
        {
            let add = |c: &mut Config, who: &str, v: String| {
                c.pending().change(Utime::ZERO, "", vec![(format!("{who}/a"), Some(v))]);
                let mut b = Batch::default();
                c.pending().encode_config(&mut b);
                c.is.commit(&b);
            };

            for other in ["osd/host:h2", "osd/class:hdd", "osd/rack:h1", "osd.1/host:h2", "osd/nonsense:h1"] {
                add(&mut c, other, "x".into());
            }
            add(&mut c, who, n.to_string());

            // The host that an OSD names does not count: it may have been moved in the tree.
            let all = c.is.effective("osd.1", &ConfigLocation::of(&crush, "osd.1", "h2"));
            assert_eq!(all["a"].1, n.to_string(), "{who}");
        }
        let location = |host: &str| ConfigLocation::of(&crush, "client.x", host);
        assert_eq!(
            location("h1").buckets.len(),
            3,
            "a client is on its host, in its rack and under its root"
        );
        assert_eq!(location("elsewhere").buckets, [("host".to_owned(), "elsewhere".to_owned())]);
        assert_eq!(location(""), ConfigLocation::default());
    }

    #[test]
    fn targets_are_checked() {
        assert!(Who::parse("zzz").is_none());
        assert_eq!(Who::parse("osd/host:x").unwrap().key("o"), "osd/host:x/o");
        assert_eq!(Who::split("osd/host:x/o").0, Who::parse("osd/host:x").unwrap());

        let (who, option) = Who::split("mgr/mgr/balancer/mode");
        assert_eq!(
            (who.section.as_str(), who.mask.as_str(), option.as_str()),
            ("mgr", "", "mgr/balancer/mode")
        );

        let (who, option) = Who::split("osd.0/host:a/class:b/mgr/x/y");
        assert_eq!((who.mask.as_str(), option.as_str()), ("host:a/class:b", "mgr/x/y"));
    }
}
