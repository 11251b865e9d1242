//! Walks over directories in the background: the scrub, the scan of the strays, the sweep after a
//! snapshot's removal, and the check of all inodes' numbers.
//!
//! A scrub reads every fragment, compares its sums with its names and the directory's with its fragments',
//! and reads every backtrace. It repairs sums and backtraces. What cannot be read is for `cephfs-data-scan`.

use crate::damage::{Damage, DamageKind};
use crate::directory::Link;
use crate::io::{Purpose, request};
use crate::output::{Miss, Output, Seq};
use crate::state::{Store, Walk, WalkKind};
use fs_types::stored::Backtrace;
use fs_types::{DirFrag, Frag, FragStat, Ino, NestStat};
use rados_core::{Answer, Object, Op};
use types::{Errno, SnapId, Utime};

/// Names that a walk visits in one step, so that requests are not held up.
const NAMES_PER_STEP: u64 = 4096;
/// Backtraces that are read at a time.
const READS_MAX: usize = 32;
/// A sweep goes by times that clients' clocks gave, and those may be behind by this much.
const CLOCK_SKEW_SECS: u32 = 3600;

/// What a scrub does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ScrubOptions {
    /// It goes down into directories.
    pub recursive: bool,
    /// It rewrites wrong sums and backtraces, and lists no damage for them.
    pub repair: bool,
}

/// How far the running scrubs are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScrubStatus {
    /// Inodes that they have seen.
    pub inodes_checked: u64,
    /// Directories that they have found and not finished.
    pub directories_queued: u64,
}

fn is_scrub(walk: &Walk) -> bool {
    matches!(walk.kind, WalkKind::Scrub { .. })
}

/// True when stored statistics have these counts.
fn same_sums(stored: (&FragStat, &NestStat), sums: (&FragStat, &NestStat)) -> bool {
    let counts =
        |(f, r): (&FragStat, &NestStat)| [f.files, f.subdirs, r.rbytes, r.rfiles, r.rsubdirs, r.rsnaps];
    counts(stored) == counts(sums)
}

/// Gives stored statistics these counts. Versions and later times stay.
fn set_sums((fragstat, rstat): (&mut FragStat, &mut NestStat), sums: (&FragStat, &NestStat)) {
    let fragstat_before = *fragstat;
    let rstat_before = *rstat;
    fragstat.add_delta(sums.0, &fragstat_before);
    rstat.add_delta(sums.1, &rstat_before);
}

impl Store {
    /// Checks a cached inode, and what is in it.
    pub fn start_scrub(&mut self, ino: Ino, options: ScrubOptions) {
        let ScrubOptions { recursive, repair } = options;
        if self.scrub_status().is_none() {
            self.scrub.inodes_checked = 0;
        }

        if self.node(ino).is_some() {
            self.check_inode(ino, repair);
            self.start_walk(WalkKind::Scrub { recursive, repair }, [ino]);
        }
    }

    /// None when no scrub runs.
    pub fn scrub_status(&self) -> Option<ScrubStatus> {
        let scrub = &self.scrub;
        let directories_queued =
            scrub.walks.iter().filter(|walk| is_scrub(walk)).map(|w| w.stack.len() as u64).sum();
        let running = directories_queued > 0 || !scrub.backtraces.is_empty() || !scrub.reading.is_empty();
        running.then_some(ScrubStatus { inodes_checked: scrub.inodes_checked, directories_queued })
    }

    /// Ends all scrubs.
    pub fn abort_scrub(&mut self) {
        let walks = self.scrub.walks.extract_if(.., |walk| is_scrub(walk));
        let dirs = walks.flat_map(|walk| walk.stack).map(|(dir, _)| dir);
        dirs.chain(self.scrub.backtraces.drain(..).map(|(ino, _)| ino))
            .for_each(|ino| self.cache.release(ino));
    }

    /// The table of damage.
    pub fn damage(&self) -> impl Iterator<Item = &Damage> {
        self.damage.iter()
    }

    /// True when the table of damage has a name of this directory.
    pub fn has_damaged_names(&self, dir: Ino) -> bool {
        self.damage().any(|damage| damage.kind == DamageKind::Dentry && damage.ino == dir)
    }

    /// Takes an entry out of the table, so that what it names is read again. False if there is none with this
    /// id.
    pub fn forget_damage(&mut self, id: u64) -> bool {
        let Some(Damage { kind, ino, frag, name, .. }) = self.damage.remove(id) else { return false };
        self.loads.damaged.remove(&DirFrag { ino, frag });
        self.loads.outdated.remove(&DirFrag { ino, frag });
        if kind == DamageKind::Dentry {
            let damaged =
                self.cache.names(ino, frag).filter(|(_, d)| d.link == Link::Damaged && *d.name == *name);
            for key in damaged.map(|(hash, dentry)| dentry.key(hash)).collect::<Vec<_>>() {
                self.cache.evict_name(ino, &key);
            }
        }

        true
    }

    /// Reports each stray as [`Output::Stray`], a fragment at a time. A scan that still runs comes to its end
    /// first, or frequent calls would keep it from the last strays for ever.
    pub fn scan_strays(&mut self) {
        if self.scrub.walks.iter().any(|walk| walk.kind == WalkKind::Strays) {
            self.scrub.rescans_strays = true;
            return;
        }

        self.scrub.rescans_strays = false;
        self.start_walk(WalkKind::Strays, (0..Ino::STRAY_DIRS).map(Ino::stray_dir));
    }

    /// Drops the old versions below a directory that only a snapshot from this time needed.
    pub(crate) fn start_sweep(&mut self, dir: Ino, taken: Utime) {
        let kind = WalkKind::Sweep { since: Utime::from_secs(taken.sec.saturating_sub(CLOCK_SKEW_SECS)) };
        if !self.scrub.walks.iter().any(|walk| walk.kind == kind && walk.stack == [(dir, 0)]) {
            self.start_walk(kind, [dir]);
        }
    }

    fn start_walk(&mut self, kind: WalkKind, dirs: impl IntoIterator<Item = Ino>) {
        let mut walk = Walk { kind, stack: Vec::new() };
        dirs.into_iter().for_each(|dir| self.push_directory(&mut walk, dir));
        self.scrub.walks.push(walk);
    }

    fn push_directory(&mut self, walk: &mut Walk, ino: Ino) {
        if self.node(ino).is_some_and(|node| node.inode().mode.is_dir()) {
            self.cache.cached_mut(ino).holds += 1;
            walk.stack.push((ino, 0));
        }
    }

    pub(crate) fn step_walks(&mut self) {
        let is_checking = self.scrub.walks.iter().any(|walk| walk.kind == WalkKind::Numbers);
        if std::mem::take(&mut self.scrub.wants_number_check) && !is_checking {
            self.start_walk(WalkKind::Numbers, [Ino::ROOT, Ino::MDS_DIR]);
        }

        let mut walks = std::mem::take(&mut self.scrub.walks);

        // Sweeps run one after the other, since a schedule may remove hundreds of snapshots at once.
        let mut swept = false;
        for walk in &mut walks {
            if !matches!(walk.kind, WalkKind::Sweep { .. }) || !std::mem::replace(&mut swept, true) {
                self.step_walk(walk);
            }
        }

        walks.retain(|walk| !walk.stack.is_empty());
        self.scrub.walks = walks;
        if self.scrub.rescans_strays {
            self.scan_strays();
        }
        self.read_backtraces();
    }

    fn step_walk(&mut self, walk: &mut Walk) {
        let mut names = 0;
        while names < NAMES_PER_STEP
            && !(is_scrub(walk) && self.scrub.backtraces.len() > READS_MAX)
            && let Some(&(dir, hash)) = walk.stack.last()
        {
            if self.node(dir).is_none() {
                walk.stack.pop();
                continue;
            }

            let at = self.cache.leaf(dir, hash);
            let loaded = self.load_fragment(dir, hash);
            if let Err(Miss::Wait(_)) = loaded {
                return;
            }
            if matches!(walk.kind, WalkKind::Scrub { repair: true, .. }) && self.accept_outdated(at) {
                continue;
            }

            walk.stack.pop();
            if !at.frag.is_rightmost() {
                walk.stack.push((dir, at.frag.last() + 1));
            }

            names += 1;
            if loaded.is_ok() {
                names += self.visit(walk, at);
            }

            if at.frag.is_rightmost() {
                if let WalkKind::Scrub { repair, .. } = walk.kind {
                    self.check_directory(dir, repair);
                }
                self.cache.release(dir);
            }
        }
    }

    /// Does a walk's work on a complete fragment, and returns the number of inodes in it.
    fn visit(&mut self, walk: &mut Walk, at: DirFrag) -> u64 {
        let entries = self.entries(at.ino, at.frag, SnapId::HEAD, 0).filter(|(.., entry)| !entry.remote);
        let inodes: Vec<Ino> =
            entries.map(|(.., entry)| entry.ino).filter(|i| !self.cache.cached(*i).purging).collect();
        match walk.kind {
            WalkKind::Strays => self.io.outputs.extend(inodes.iter().copied().map(Output::Stray)),
            WalkKind::Numbers => inodes.iter().for_each(|ino| self.push_directory(walk, *ino)),
            WalkKind::Sweep { since } => {
                self.propagate_stats();
                self.drop_stale_versions(at);

                // The load may have dropped them already. An idle file system has no checkpoint to wait for.
                if self.cache.fragment(at).is_some_and(|fragment| fragment.since.is_some()) {
                    self.write_fragment(at);
                }

                for &ino in &inodes {
                    if self.cache.cached(ino).inode().rstat.rctime >= since {
                        self.push_directory(walk, ino);
                    }
                }
            }
            WalkKind::Scrub { recursive, repair } => {
                self.check_fragment(at, repair);
                for &ino in inodes.iter().filter(|_| recursive) {
                    // A stray that was being purged at a crash may have lost its objects.
                    let node = self.cache.cached(ino);
                    if !node.is_stray() || node.inode().nlink > 0 {
                        self.check_inode(ino, repair);
                        self.push_directory(walk, ino);
                    }
                }
            }
        }

        inodes.len() as u64
    }

    fn check_fragment(&mut self, at: DirFrag, repair: bool) {
        let (fragstat, rstat) = self.sums(at.ino, at.frag);
        let fnode = self.cache.fragment_mut(at.ino, at.frag.first()).fnode;
        let unreadable = self.cache.names(at.ino, at.frag).any(|(_, dentry)| dentry.link == Link::Damaged);
        if unreadable || same_sums((&fnode.fragstat, &fnode.rstat), (&fragstat, &rstat)) {
            return;
        }
        if !repair {
            return self.report(DamageKind::Statistics, at, b"");
        }

        let mut txn = self.begin("repair_dirfrag", self.now);
        txn.resync(at.ino, at.frag.first());
        let fnode = &mut txn.store.cache.fragment_mut(at.ino, at.frag.first()).fnode;
        set_sums((&mut fnode.fragstat, &mut fnode.rstat), (&fragstat, &rstat));
        txn.settle(at);
        txn.commit();
        self.damage.repaired(DamageKind::Statistics, at);
    }

    fn check_directory(&mut self, dir: Ino, repair: bool) {
        let node = self.cache.cached(dir);
        let rsnaps = node.realm().map_or(0, |realm| realm.snaps.len() as i64);
        let mut fragstat = FragStat::default();
        let mut rstat = NestStat { rsubdirs: 1, rsnaps, ..NestStat::default() };
        for frag in node.frag_tree().leaves() {
            let Some(fragment) = self.cache.fragment(DirFrag { ino: dir, frag }) else { return };
            fragstat.add_delta(&fragment.fnode.accounted_fragstat, &FragStat::default());
            rstat.add_delta(&fragment.fnode.accounted_rstat, &NestStat::default());
        }

        let at = DirFrag { ino: dir, frag: Frag::ROOT };
        if same_sums((&node.inode().dirstat, &node.inode().rstat), (&fragstat, &rstat)) {
            return;
        }
        if !repair {
            return self.report(DamageKind::Statistics, at, b"");
        }

        let mut txn = self.begin("repair_inode", self.now);
        let inode = txn.inode_mut(dir);
        set_sums((&mut inode.dirstat, &mut inode.rstat), (&fragstat, &rstat));
        txn.commit();
        self.damage.repaired(DamageKind::Statistics, at);
    }

    fn check_inode(&mut self, ino: Ino, repair: bool) {
        self.scrub.inodes_checked += 1;
        let node = self.cache.cached_mut(ino);
        if node.parent != Ino::NONE && node.dirty_backtrace == Seq::NONE {
            node.holds += 1;
            self.scrub.backtraces.push_back((ino, repair));
        }
    }

    fn read_backtraces(&mut self) {
        while self.scrub.reading.len() < READS_MAX
            && let Some((ino, repair)) = self.scrub.backtraces.pop_front()
        {
            let stored = self.node(ino).filter(|node| node.dirty_backtrace == Seq::NONE);
            match stored.map(|node| node.inode().backtrace_version) {
                Some(version) if !self.scrub.reading.contains_key(&ino) => {
                    self.scrub.reading.insert(ino, (version, repair));
                    let object = Object::new(self.backtrace_pool(ino), ino.object(0));
                    let op = Op::read().get_xattr(Backtrace::XATTR.as_bytes());
                    self.io.send(Purpose::Scrub(ino), request(object, op));
                }
                _ => self.cache.release(ino),
            }
        }
    }

    pub(crate) fn backtrace_scrubbed(&mut self, ino: Ino, answer: Result<Answer, Errno>) {
        let Some((version, repair)) = self.scrub.reading.remove(&ino) else { return };
        self.cache.release(ino);

        let Some(node) = self.node(ino).filter(|node| node.inode().backtrace_version == version) else {
            return;
        };

        let backtrace = answer.and_then(|answer| answer.decoded::<Backtrace>(0)).unwrap_or_default();
        let at = DirFrag { ino, frag: Frag::ROOT };
        if backtrace.ancestors.first().map(|step| (step.dir, &step.name[..])) == node.parent() {
            self.damage.repaired(DamageKind::Backtrace, at);
        } else if repair {
            self.cache.dirty_backtrace(ino, self.io.last);
            self.write_backtrace(ino);
            self.damage.repaired(DamageKind::Backtrace, at);
        } else {
            self.report(DamageKind::Backtrace, at, b"");
        }
    }
}
