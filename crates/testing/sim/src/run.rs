//! One run from its seed: set up, load with faults, heal, demand `active+clean`, compare replicas, read
//! everything back.

use crate::client::Client;
use crate::clock::{MS, SEC};
use crate::cruel::Presence;
use crate::event::Ev;
use crate::options::Options;
use crate::world::{Stats, World};
use messages::OsdFlags;
use objstore::{CollId, ObjectStore, StoreError};
use pg::status::state;
use std::collections::{BTreeMap, BTreeSet};
use types::{HObject, PgId, PoolId, ShardId, SpgId};

/// How long a new cluster may take to its first `active+clean`.
const SETUP: u64 = 120 * SEC;
/// How long healing may take.
const HEALING: u64 = 240 * SEC;

/// What came of a run.
#[derive(Clone, Debug)]
pub struct Outcome {
    pub seed: u64,
    /// Hash over everything that happened.
    pub trace_hash: u64,
    pub events: u64,
    /// Virtual seconds.
    pub virtual_secs: f64,
    /// Counters.
    pub stats: Stats,
    /// What was violated, and the last events.
    pub violation: Option<(String, Vec<String>)>,
}

/// Runs a seed.
pub fn run(seed: u64, opts: Options) -> Outcome {
    let mut w = World::new(seed, opts);
    w.whole_run();
    w.count_compression();
    if !w.opts.outages && !w.blamed_osds().is_empty() {
        w.stats.faults.insert("found to limp", w.blamed_osds().len() as u64);
    }
    w.stats.epochs = u64::from(w.newest_epoch().0);
    w.stats.resends = w.clients.iter().map(|c| c.core.resends()).sum();

    let tail = w.trace.tail(120);
    Outcome {
        seed,
        trace_hash: w.trace.hash(),
        events: w.trace.events(),
        virtual_secs: w.now as f64 / 1e9,
        violation: w.violation.take().map(|v| (v, tail)),
        stats: w.stats,
    }
}

impl World {
    fn whole_run(&mut self) {
        self.set_up();
        if self.violation.is_some() {
            return;
        }

        self.work.running = true;
        for c in 0..self.clients.len() {
            self.after(MS, Ev::ClientNext(c));
        }

        if !self.opts.healthy && !self.opts.outages {
            self.start_faults();
        }

        self.plan_resize();
        if self.opts.cruel {
            self.be_cruel();
        } else if self.opts.limping {
            self.suffer_limp();
        } else if self.opts.outages {
            self.suffer_outages();
        } else {
            self.run_until(self.now + self.nemesis.lasts, |_| false);
        }
        if self.violation.is_some() {
            return;
        }

        self.heal_all();
        let busy_until = self.now + 3 * SEC;
        self.run_until(busy_until, |_| false);
        if self.opts.thin_image && self.work.large {
            self.remove_thin_image();
        }

        self.work.running = false;
        self.settle_and_check();
        if self.violation.is_none() && self.long_absence() {
            self.settle_and_check();
        }
        if self.violation.is_none() && self.opts.cruel && self.seed.is_multiple_of(4) {
            self.delete_pool();
        }
    }

    /// Runs until the cluster is well again; false if it does not get there.
    pub(crate) fn settle(&mut self) -> bool {
        let deadline = self.now + HEALING + self.time_asleep();
        let is_settled = self.run_until(deadline, World::is_settled);
        if !is_settled {
            self.unsettled();
        }

        is_settled
    }

    fn settle_and_check(&mut self) {
        if !self.settle() {
            return;
        }

        if self.opts.cruel {
            self.check_rest();
            self.check_space();
        }

        for run in self.osds.iter().flat_map(|osd| &osd.run) {
            run.core.pgs().for_each(pg::Pg::check_invariants);
        }

        self.check_collections();
        if self.rot.has_struck() {
            self.repair_all();
            self.check_pages_healed();
        }

        self.check_upgraded_stores();
        self.compare_replicas();
        self.read_all_back();
    }

    fn set_up(&mut self) {
        let clients = self.rng.range(1, 4) as usize;
        self.start_mon();
        for i in 0..self.osds.len() {
            let wait = self.rng.below(500 * MS);
            self.after(wait, Ev::OsdStart(i));
        }

        let n = self.osds.len();
        let all_up =
            |w: &mut World| w.osds.iter().all(|o| o.run.as_ref().is_some_and(|r| r.core.map().num_up() == n));
        let deadline = self.now + SETUP;
        if !self.run_until(deadline, all_up) {
            let why = self.describe();
            return self.fail(format!("the OSDs did not come up in a healthy cluster\n{why}"));
        }

        for i in 0..n {
            self.place_in_crush(i);
        }

        // With few PGs, all of them are well more often, and the monitor trims.
        let pools = if self.opts.cruel { *self.rng.pick(&[1, 1, 1, 2]) } else { self.rng.range(1, 3) };
        let pg_nums = if self.opts.cruel { [1, 1, 2, 4] } else { [1, 2, 4, 8] };
        for p in 0..pools {
            let pg_num = *self.rng.pick(&pg_nums);
            // An OSD can be found to limp only if it has work.
            let pg_num = if self.opts.limping { 32 / pools as u32 } else { pg_num };
            self.create_pool(&format!("p{p}"), pg_num);
        }

        for c in 0..clients {
            self.clients.push(Client::new(self.seed, c));
            self.after(MS, Ev::ClientMonLink(c));
            self.after(SEC, Ev::ClientTick(c));
        }

        let deadline = self.now + SETUP;
        let ready = |w: &mut World| {
            w.mon.commands.is_empty()
                && w.mon.pending_command.is_none()
                && w.clients.iter().all(|c| c.core.map().pools.len() as u64 == pools)
                && w.is_settled()
        };

        if !self.run_until(deadline, ready) {
            let why = self.describe();
            return self.fail(format!("a healthy cluster did not become active+clean\n{why}"));
        }

        self.work.pools = self.clients[0].core.map().pools.keys().copied().collect();
    }

    /// Everything is answered, every OSD up on the newest map, every PG active and clean, nothing waits for
    /// the disk.
    fn is_settled(&mut self) -> bool {
        let Some(newest) = self.mon.core().map(|c| c.osdmap().epoch) else { return false };
        if self.mon.pending_command.is_some() || !self.mon.commands.is_empty() || !self.is_resized() {
            return false;
        }

        if self.monitors_complaint().is_some() {
            return false;
        }

        let present = self.osds.iter().filter(|o| o.presence == Presence::Present);
        for o in present.clone() {
            let Some(r) = &o.run else { return false };
            if r.core.map().epoch != newest || !r.store.store.is_idle() {
                return false;
            }
            if r.core.map().num_up() != present.clone().count() {
                return false;
            }
        }

        if self.clients.iter().any(|c| !c.ops.is_empty() || !c.pool_ops.is_empty()) {
            return false;
        }

        self.unclean().is_empty() && self.unfinished_jobs().is_empty()
    }

    fn all_pgs(&self) -> Vec<PgId> {
        let Some(map) = self.mon.core().map(|c| c.osdmap()) else { return Vec::new() };
        map.pools
            .iter()
            .flat_map(|(id, p)| {
                let id: PoolId = *id;
                (0..p.pg_num).map(move |seed| PgId { pool: id, seed })
            })
            .collect()
    }

    /// PGs that nobody reports active and clean, with what their primary says.
    fn unclean(&self) -> Vec<String> {
        let mut out = Vec::new();
        for pg in self.all_pgs() {
            let primary = self.osds.iter().enumerate().find_map(|(i, o)| {
                let r = o.run.as_ref()?;
                let p = r.core.pgs().find(|p| p.pgid().pg == pg && p.is_primary())?;
                Some((i, p))
            });

            match primary {
                None => out.push(format!("pg {pg}: no OSD leads it")),
                Some((i, p)) => {
                    let bits = p.state_bits();
                    let want = state::ACTIVE | state::CLEAN;
                    let not = state::SNAPTRIM | state::SNAPTRIM_WAIT;
                    if bits & want != want || bits & not != 0 {
                        out.push(format!("pg {pg}: osd.{i} says {} {}", state::name(bits), p.query_json()));
                    }
                }
            }
        }

        out
    }

    fn unsettled(&mut self) {
        if self.violation.is_some() {
            return;
        }
        let why = self.describe();
        self.fail(format!("not settled {} s after everything was healed\n{why}", HEALING / SEC));
    }

    pub(crate) fn describe(&self) -> String {
        let mut out = String::new();
        match self.mon.core() {
            None => out += "mon is down\n",
            Some(m) => out += &format!("mon: osdmap e{}, {} up\n", m.osdmap().epoch, m.osdmap().num_up()),
        }

        if let Some(complaint) = self.monitors_complaint() {
            out += &format!("{complaint}\n");
        }

        for (id, p) in self.mon.core().into_iter().flat_map(|m| m.osdmap().pools.iter()) {
            let now = p.pg_num;
            let pending = p.pg_num_pending;
            let placed = p.pgp_num;
            let target = p.pg_num_target;
            out +=
                &format!("pool {id}: pg_num {now}, pending {pending}, pgp_num {placed}, target {target}\n");
        }

        if let Some(a) = &self.mon.pending_command {
            out += &format!("operator's command is not answered: {}\n", a.1);
        }

        for (i, o) in self.osds.iter().enumerate() {
            match &o.run {
                None => out += &format!("osd.{i} is down: {:?}\n", o.presence),
                Some(r) => {
                    let fs = r.store.statfs();
                    out += &format!(
                        "osd.{i}: e{} {:?} mon session {} store idle {}, {} of {} bytes available\n",
                        r.core.map().epoch,
                        r.core.phase(),
                        r.mon.is_some(),
                        r.store.store.is_idle(),
                        fs.available,
                        fs.total
                    );
                }
            }
        }

        for (c, cl) in self.clients.iter().enumerate() {
            let epoch = cl.core.map().epoch;
            for (request_id, op) in &cl.ops {
                let since = op.since as f64 / 1e9;
                out +=
                    &format!("client {c} e{epoch}: request {request_id} on {} since {since:.3} s\n", op.name);
            }

            for r in cl.core.requests() {
                out += &format!("client {c}: {r}\n");
            }

            if !cl.pool_ops.is_empty() {
                out += &format!("client {c}: snapshot requests wait: {:?}\n", cl.pool_ops);
            }
        }

        for u in self.unclean().into_iter().chain(self.unfinished_jobs()) {
            out += &u;
            out.push('\n');
        }

        out
    }

    /// Every copy of every PG holds the same objects: byte by byte, or as shards whose parity is right.
    fn compare_replicas(&mut self) {
        for pg in self.all_pgs() {
            match self.compare_copies(pg) {
                Ok(objects) => self.stats.objects_compared += objects as u64,
                Err(what) => return self.fail(format!("pg {pg}: {what}")),
            }
        }
    }

    fn compare_copies(&self, pg: PgId) -> Result<usize, String> {
        let Some(placed) = self.mon.core().and_then(|c| c.osdmap().pg_to_up_acting_osds(pg)) else {
            return Ok(0);
        };

        let mut all = Vec::new();
        for member in pg::members(self.any_copy(pg), &placed.acting) {
            let Some(run) = self.osds[member.osd.0 as usize].run.as_ref() else { continue };
            let copies = copies(&run.store, SpgId { pg, shard: member.shard });
            all.push((member, copies.map_err(|e| format!("osd.{member}: {e}"))?));
        }

        let names: Vec<String> = all.iter().take(1).flat_map(|(_, copies)| copies.keys().cloned()).collect();
        for name in names.iter().filter(|_| self.redundancy.profile.is_some()) {
            let take = |(_, copies): &mut (_, BTreeMap<String, Copy>)| {
                copies.get_mut(name).map(|copy| std::mem::take(&mut copy.data)).unwrap_or_default()
            };
            let shards: Vec<bytes::Bytes> = all.iter_mut().map(take).collect();
            if !self.redundancy.has_right_parity(&shards.iter().map(|shard| &shard[..]).collect::<Vec<_>>()) {
                return Err(format!("the parity of {name} is wrong"));
            }
        }

        match all.iter().find(|(_, copies)| *copies != all[0].1) {
            Some((member, copies)) => {
                Err(format!("osd.{} and osd.{member} differ: {}", all[0].0, difference(&all[0].1, copies)))
            }
            None => Ok(names.len()),
        }
    }

    /// The name of one copy of a PG.
    pub(crate) fn any_copy(&self, pg: PgId) -> SpgId {
        SpgId { pg, shard: self.redundancy.profile.map_or(ShardId::NO_SHARD, |_| ShardId(0)) }
    }

    fn read_all_back(&mut self) {
        let snaps: Vec<Option<u64>> =
            std::iter::once(None).chain(self.live_snaps().into_iter().map(Some)).collect();
        let mut n = 0;
        for o in 0..self.work.objects {
            let pool = self.work.pools[o as usize % self.work.pools.len()];
            for snap in &snaps {
                let c = n % self.clients.len();
                n += 1;
                // From the copies in turn, as far as these may answer.
                let any = if n % 2 == 0 { OsdFlags::BALANCE_READS } else { OsdFlags(0) };
                self.submit_read(c, pool, format!("o{o}"), *snap, (0, 0), any);
            }
        }

        self.read_extra_objects();

        let deadline = self.now + 60 * SEC;
        if !self.run_until(deadline, |w| w.clients.iter().all(|c| c.ops.is_empty())) {
            self.unsettled();
        }
    }
}

/// One stored object.
#[derive(Debug, PartialEq, Eq)]
struct Copy {
    data: bytes::Bytes,
    attrs: Vec<(bytes::Bytes, bytes::Bytes)>,
    header: bytes::Bytes,
    omap: Vec<(bytes::Bytes, bytes::Bytes)>,
}

fn copies(store: &dyn ObjectStore, pg: SpgId) -> Result<BTreeMap<String, Copy>, StoreError> {
    let coll = CollId::Pg(pg);
    let mut out = BTreeMap::new();
    let mut known: BTreeSet<HObject> = BTreeSet::new();
    let mut from = HObject::MIN;
    loop {
        let page = store.list(coll, &from, 100)?;
        let mut any = false;
        for oid in page {
            if !known.insert(oid.clone()) {
                continue;
            }
            any = true;
            from = oid.clone();

            // The PG's own records differ between copies: only what clients put there counts.
            if oid.pool != pg.pg.pool || oid.name.is_empty() {
                continue;
            }

            let copy = Copy {
                data: store.read(coll, &oid, 0, u64::MAX)?,
                attrs: store.getattrs(coll, &oid)?,
                header: store.omap_header(coll, &oid)?,
                omap: store.omap_list(coll, &oid, None, 10_000)?,
            };
            out.insert(format!("{oid}"), copy);
        }

        if !any {
            return Ok(out);
        }
    }
}

fn difference(a: &BTreeMap<String, Copy>, b: &BTreeMap<String, Copy>) -> String {
    let names: BTreeSet<&String> = a.keys().chain(b.keys()).collect();
    for n in names {
        match (a.get(n), b.get(n)) {
            (Some(x), Some(y)) if x == y => {}
            (Some(x), Some(y)) => {
                let mut what = Vec::new();
                if x.data != y.data {
                    what.push(format!("data ({} and {} bytes)", x.data.len(), y.data.len()));
                }

                if x.attrs != y.attrs {
                    what.push(format!("xattrs ({:?} and {:?})", x.attrs, y.attrs));
                }

                if x.header != y.header || x.omap != y.omap {
                    what.push("omap".to_owned());
                }
                return format!("{n}: {}", what.join(", "));
            }
            (Some(_), None) => return format!("{n} is missing in the second"),
            _ => return format!("{n} is missing in the first"),
        }
    }

    "nothing".to_owned()
}
