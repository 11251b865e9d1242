//! Loading fragments of directories: a header, one name, or all names.
//!
//! What is cached is never older than what is stored, so a load only adds what the cache lacks.

use crate::cache::FILE_BYTES;
use crate::damage::DamageKind;
use crate::directory::{Key, Link};
use crate::io::{Purpose, request};
use crate::output::{Miss, Seq, Wait};
use crate::stale_fragments::is_outdated;
use crate::state::{Load, Phase, Scope, Store};
use bytes::Bytes;
use fs_types::stored::{Dentry, Linkage, dentry_key, parse_dentry_key};
use fs_types::{DirFrag, Fnode, Frag, Ino};
use rados_core::{Answer, Op, op};
use types::{Errno, SnapId};

/// One read costs about as much as so many more names in its answer.
const NAMES_PER_READ: u64 = 64;

impl Load {
    /// The hashes whose names it may bring.
    fn hashes(&self) -> Frag {
        match self.scope {
            Scope::Name(hash, _) => Frag::new(hash, u32::MAX),
            Scope::Header | Scope::Whole => self.at.frag,
        }
    }
}

impl Store {
    /// About how many bytes a whole fragment takes in the cache.
    fn expected_bytes(&self, at: DirFrag) -> u64 {
        let guess = || self.cache.cached(at.ino).inode().dirstat.entries().max(0) as u64 >> at.frag.bits();
        self.cache.fragment(at).map_or_else(guess, |fragment| fragment.len()).saturating_mul(FILE_BYTES)
    }

    /// True when a lookup should load a whole fragment: if that evicts nothing, or costs about as much as the
    /// reads for absent names so far. Afterwards those need none.
    pub(crate) fn is_worth_loading(&self, at: DirFrag) -> bool {
        let bytes = self.expected_bytes(at);
        let limit = self.config.limits.cache_bytes;
        let misses = self.cache.fragment(at).map_or(0, |fragment| fragment.misses);
        let expected = self.loads.expected_bytes.values().fold(bytes, |sum, n| sum.saturating_add(*n));
        self.cache_bytes().saturating_add(expected) < limit / 8 * 7
            || bytes <= (misses + 1) * NAMES_PER_READ * FILE_BYTES && expected < limit / 4
    }

    /// Starts a load, or joins one that brings as much.
    pub(crate) fn load(&mut self, at: DirFrag, scope: Scope) -> Miss {
        if self.loads.damaged.contains(&at) {
            return Miss::Damaged;
        }

        let index_key = (at, scope.clone());
        if let Some(wait) =
            self.loads.index.get(&(at, Scope::Whole)).or_else(|| self.loads.index.get(&index_key))
        {
            return Miss::Wait(*wait);
        }

        let wait = self.new_wait();
        let op = Op::read().omap_get_header();
        let op = match &scope {
            Scope::Header => op,
            Scope::Name(_, name) => op.omap_get_by_keys(&[dentry_key(name, SnapId::HEAD).into()].into()),
            Scope::Whole => {
                self.loads.expected_bytes.insert(wait, self.expected_bytes(at));
                op.omap_get(b"", b"", self.config.limits.keys_per_read)
            }
        };
        self.io.send(Purpose::Load(wait), request(self.metadata_object(at.object()), op));

        let min_version = self.min_stored_version(at);
        let load = Load { at, scope, min_version, header: Bytes::new(), values: Vec::new() };
        self.cache.directory_mut(at.ino).loading.push(load.hashes());
        self.loads.index.insert(index_key, wait);
        self.loads.running.insert(wait, load);
        Miss::Wait(wait)
    }

    pub(crate) fn page_loaded(&mut self, wait: Wait, answer: Result<Answer, Errno>) -> Result<(), Errno> {
        let Some(mut load) = self.loads.running.remove(&wait) else { return Ok(()) };
        let at = load.at;
        let more = answer.and_then(|answer| {
            load.header = answer.output(0);
            let (values, more) = match load.scope {
                Scope::Header => Default::default(),
                Scope::Name(..) => (op::pairs(&answer.output(1))?, false),
                Scope::Whole => op::omap_pairs(&answer.output(1))?,
            };
            let more = more && !values.is_empty();
            load.values.extend(values);
            Ok(more)
        });

        if let (Ok(true), Some((last, _))) = (more, load.values.last()) {
            let op = Op::read().omap_get_header().omap_get(last, b"", self.config.limits.keys_per_read);
            self.io.send(Purpose::Load(wait), request(self.metadata_object(at.object()), op));
            self.loads.running.insert(wait, load);
            return Ok(());
        }
        if let Some(errno) = more.err().filter(|errno| ![Errno::ENOENT, Errno::EIO].contains(errno)) {
            return Err(errno);
        }

        self.loads.index.remove(&(at, load.scope.clone()));
        self.loads.expected_bytes.remove(&wait);

        // Meanwhile the directory may have been purged, or the fragment split.
        if self.node(at.ino).is_some() {
            let loading = &mut self.cache.directory_mut(at.ino).loading;
            loading
                .iter()
                .position(|hashes| *hashes == load.hashes())
                .map(|index| loading.swap_remove(index));
            if self.cache.cached(at.ino).frag_tree().is_leaf(at.frag) {
                self.take_load(load, more.map(drop));
            }
        }

        self.end_wait(wait);
        Ok(())
    }

    fn is_only_in_journal(&self, at: DirFrag) -> bool {
        self.cache.fragment(at).is_some_and(|f| !f.stored && f.dirty != Seq::NONE && f.evicted.is_some())
    }

    fn take_header(&mut self, at: DirFrag, fnode: Fnode) {
        let known = self.cache.fragment(at).is_some();
        let fragment = self.cache.fragment_mut(at.ino, at.frag.first());
        fragment.stored = true;
        fragment.stored_version = fragment.stored_version.max(fnode.version);

        if !known {
            fragment.fnode = fnode;
            if !fragment.is_settled() {
                self.cache.unsettled.insert(at);
            }
        }
    }

    fn take_load(&mut self, load: Load, read: Result<(), Errno>) {
        let Load { at, scope, min_version, header, mut values } = load;
        match denc::from_bytes::<Fnode>(&header) {
            Ok(fnode) if read.is_ok() && is_outdated(&fnode, min_version) => {
                self.loads.damaged.insert(at);
                self.loads.outdated.insert(at);
                return self.report(DamageKind::Fragment, at, b"");
            }
            Ok(fnode) if read.is_ok() => self.take_header(at, fnode),
            // A replay may bring a name that its writer dropped without an event, before a split. Its
            // eviction makes the new fragment look incomplete, although that has no object yet.
            _ if read != Err(Errno::EIO) && header.is_empty() && self.is_only_in_journal(at) => {}
            _ => {
                self.loads.damaged.insert(at);
                return self.report(DamageKind::Fragment, at, b"");
            }
        }

        // In the order of listings, which then pass through memory in a row.
        values.sort_by_cached_key(|(key, _)| {
            parse_dentry_key(key).map(|(name, _)| self.name_hash(at.ino, name))
        });

        for (key, value) in values {
            self.take_value(at, &key, &value);
        }

        match scope {
            Scope::Header => {}
            Scope::Name(hash, name) => {
                let key = Key { hash, name, last: SnapId::HEAD };
                if self.cache.dentry(at.ino, &key).is_none() {
                    self.cache.set_name(at.ino, &key, SnapId::HEAD, Link::Null, b"");
                    self.cache.fragment_mut(at.ino, hash).misses += 1;
                }
            }
            Scope::Whole => {
                self.cache.set_complete(at);
                let clock = self.cache.clock.get();
                let fragment = self.cache.fragment_mut(at.ino, at.frag.first());
                (fragment.listed, fragment.misses) = (clock, 0);
                if self.phase == Phase::Active {
                    self.drop_stale_versions(at);
                    self.consider_split(at);
                }
            }
        }
    }

    /// Damage stays confined to the one name.
    fn take_value(&mut self, at: DirFrag, stored_key: &[u8], value: &Bytes) {
        let dir = at.ino;
        let key = parse_dentry_key(stored_key).map(|(name, last)| (self.name_hash(dir, name), name, last));
        let Some((hash, name, last)) =
            key.filter(|(hash, _, last)| at.frag.contains(*hash) && *last <= SnapId::HEAD)
        else {
            return self.report(DamageKind::Dentry, at, stored_key);
        };

        let key = Key { hash, name: name.into(), last };
        if self.cache.dentry(dir, &key).is_some() {
            return;
        }

        let dentry = denc::from_bytes::<Dentry>(value).ok();
        match dentry.filter(|dentry| dentry.first <= last && dentry.first < SnapId::HEAD) {
            Some(Dentry { first, linkage: Linkage::Remote(ino, file_type), alternate_name }) => {
                self.cache.set_name(dir, &key, first, Link::Remote(ino, file_type), &alternate_name);
            }
            Some(Dentry { first, linkage: Linkage::Primary(record), alternate_name })
                if record.inode.ino != Ino::NONE && self.cache.embedded(record.inode.ino, last).is_none() =>
            {
                let ino = record.inode.ino;
                let truncating = record.inode.rare.truncate_pending > 0;
                self.cache.insert(dir, &key, first, record, &alternate_name);
                if self.phase == Phase::Active {
                    self.check_number(ino);
                }

                // Only a reset of the journal leaves a truncation that no event has.
                if truncating && last == SnapId::HEAD {
                    self.start_cut(ino, Seq::NONE);
                }
            }
            _ => {
                self.cache.set_name(dir, &key, SnapId(0), Link::Damaged, b"");
                self.report(DamageKind::Dentry, at, name);
            }
        }
    }
}
