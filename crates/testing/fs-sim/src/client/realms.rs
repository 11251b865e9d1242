//! [`Realms`]: the snapshots that a client knows.

use fs_types::Ino;
use fs_types::client::RealmInfo;
use std::collections::BTreeMap;
use types::SnapContext;

#[derive(Debug, Default)]
pub struct Realms(pub BTreeMap<Ino, RealmInfo>);

impl Realms {
    /// Of a realm whose `seq` has not risen, only the parent counts.
    pub fn update(&mut self, info: RealmInfo) {
        match self.0.get_mut(&info.ino) {
            Some(known) if info.seq <= known.seq => known.parent = info.parent,
            _ => drop(self.0.insert(info.ino, info)),
        }
    }

    /// The context of writes in a realm.
    pub fn context(&self, realm: Ino) -> SnapContext {
        let Some(realm) = self.0.get(&realm) else { return SnapContext::default() };
        let parent = self.context(realm.parent);
        let inherited = parent.snaps.iter().filter(|id| **id >= realm.parent_since);
        let mut snaps: Vec<_> =
            inherited.chain(&realm.prior_parent_snaps).chain(&realm.snaps).copied().collect();
        snaps.sort_by(|a, b| b.cmp(a));
        snaps.dedup();
        SnapContext { seq: realm.seq.max(parent.seq), snaps }
    }

    /// Forgets those in which none of these realms lies.
    pub fn keep_only(&mut self, used: impl Iterator<Item = Ino>) {
        let mut all = std::mem::take(&mut self.0);
        for mut ino in used {
            while let Some(realm) = all.remove(&ino) {
                let parent = realm.parent;
                self.0.insert(std::mem::replace(&mut ino, parent), realm);
            }
        }
    }
}
