//! Reads of shards: the primary asks the copies that have what a [`Gather`] wants, and goes round those that
//! are down, behind or damaged.
//!
//! A request follows all earlier changes on the same session, so a member has applied them, durable or not.

use super::gather::{Gather, Metadata, OpenRead, Shards, Waiter};
use super::{SharedGather, Striping};
use crate::api::PgCtx;
use crate::map::{Member, position};
use crate::merge::is_backfilled;
use crate::missing::Missing;
use crate::msg::{PgMsg, ShardData, ShardRead};
use crate::pg::Pg;
use bytes::Bytes;
use objstore::{Fetch, ObjectStore, StoreError, attempt};
use osd_ops::interval::IntervalSet;
use std::collections::BTreeMap;
use std::rc::Rc;
use types::{EVersion, HObject};

/// How far the reads of a [`Gather`] are.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReadProgress {
    /// The work can run again at once.
    Ready,
    /// Other copies, or the device, will wake it.
    Pending,
    /// Too few copies have the object.
    Unavailable,
}

/// True when a copy with this missing set has the object. The primary's names one that it has, too, while
/// there are too few other shards.
fn holds(missing: &Missing, oid: &HObject) -> bool {
    missing.get(oid).is_none_or(|item| item.have == item.need)
}

/// The requests that bring what `shards` wants, given at most one source for each position.
fn plan(striping: &Striping, shards: &Shards, sources: &[Member]) -> Option<BTreeMap<Member, IntervalSet>> {
    let mut reads: BTreeMap<Member, IntervalSet> = BTreeMap::new();
    let source_of = |shard| sources.iter().copied().find(|source| position(*source) == shard);
    let (direct, decoded): (Vec<_>, Vec<_>) =
        shards.wanted.iter().partition(|(shard, _)| source_of(*shard).is_some());
    for (shard, range) in direct {
        reads.entry(source_of(*shard)?).or_default().insert(range.start, range.end - range.start);
    }

    for (_, range) in decoded {
        let is_held = |shard: usize| shards.held(striping, shard, range).is_some();
        let needed = striping.k.saturating_sub(striping.shards().filter(|shard| is_held(*shard)).count());
        let mut others: Vec<Member> = sources.iter().copied().filter(|s| !is_held(position(*s))).collect();
        others.sort_by_key(|source| !reads.contains_key(source));
        for source in others.get(..needed)? {
            let part = shards.clip(striping, position(*source), range);
            reads.entry(*source).or_default().insert(part.start, part.end - part.start);
        }
    }

    if shards.wants_metadata {
        reads.entry(*sources.first()?).or_default();
    }

    Some(reads)
}

impl Pg {
    pub(super) fn holds(&self, oid: &HObject) -> bool {
        holds(&self.missing, oid)
    }

    /// One copy for each position at which the object may be read, ours first. Without `only_acting`, they
    /// include strays and backfill targets; with `unproven` also those whose logs do not say that they have
    /// it.
    fn shard_sources(&self, oid: &HObject, only_acting: bool, unproven: bool) -> Vec<Member> {
        let p = &self.primary;
        let is_usable = |member: &Member| {
            p.bad_sources.get(oid).is_none_or(|bad| !bad.contains(member))
                && p.peer_missing.get(member).is_none_or(|missing| holds(missing, oid))
                && self.map.is_up(member.osd)
        };

        let others = p.peer_info.iter().filter(|_| !only_acting);
        let others = others.filter(|(member, info)| !info.dne() || p.members.contains(member));
        let proven = others.clone().filter(|(member, info)| {
            p.peer_missing.contains_key(member) && is_backfilled(oid, &info.last_backfill)
        });
        let others = proven.chain(others.filter(|_| unproven)).map(|(member, _)| *member);

        let mut sources = Vec::from_iter(self.holds(oid).then_some(self.whoami));
        for member in self.acting().filter(|member| *member != self.whoami).chain(others).filter(is_usable) {
            if sources.iter().all(|source| source.shard != member.shard) {
                sources.push(member);
            }
        }

        sources
    }

    /// True when enough copies may have the object.
    pub(crate) fn can_rebuild(&self, striping: &Striping, oid: &HObject) -> bool {
        self.shard_sources(oid, false, true).len() >= striping.k
    }

    /// Asks for what `gather` wants. Our own shard is read under `fetch`.
    pub(crate) fn read_shards(
        &mut self,
        ctx: &mut PgCtx<'_>,
        gather: &SharedGather,
        fetch: &mut Fetch,
        waiter: &Waiter,
    ) -> ReadProgress {
        let Some(requests) = self.plan_reads(&gather.borrow(), waiter) else {
            return ReadProgress::Unavailable;
        };
        let (own, others): (Vec<_>, Vec<_>) = requests.into_iter().partition(|(to, _)| *to == self.whoami);
        for (source, request) in others {
            let reads = &mut self.primary.shard_reads;
            reads.last_id += 1;

            let request = ShardRead { id: reads.last_id, ..request };
            let weak = Rc::downgrade(gather);
            let waiter = waiter.clone();
            reads
                .open
                .insert(request.id, OpenRead { source, request: request.clone(), gather: weak, waiter });
            gather.borrow_mut().in_flight += 1;
            self.send(ctx, source, PgMsg::ShardRead(request));
        }

        for (_, request) in own {
            let store = &*ctx.store;
            let Some(reply) = attempt(store, fetch, || self.read_own_shard(store, &request)) else {
                return ReadProgress::Pending;
            };
            self.take_shard_data(ctx, self.whoami, &request, reply, Some(gather));
        }

        if gather.borrow().is_pending() { ReadProgress::Pending } else { ReadProgress::Ready }
    }

    fn plan_reads(&self, gather: &Gather, waiter: &Waiter) -> Option<Vec<(Member, ShardRead)>> {
        let striping = self.backend.striping()?;
        let for_client = *waiter != Waiter::Recovery;
        let mut requests = Vec::new();
        for shards in &gather.objects {
            let plan =
                |unproven| plan(striping, shards, &self.shard_sources(&shards.oid, for_client, unproven));
            for (at, (source, ranges)) in plan(false).or_else(|| plan(true))?.into_iter().enumerate() {
                let request = ShardRead {
                    id: 0,
                    oid: shards.oid.clone(),
                    version: shards.version,
                    ranges: ranges.iter().collect(),
                    metadata: shards.wants_metadata && at == 0,
                    for_client,
                };
                requests.push((source, request));
            }
        }

        Some(requests)
    }

    fn read_own_shard(&self, store: &dyn ObjectStore, r: &ShardRead) -> ShardData {
        let read = || {
            let damaged = self.missing.get(&r.oid).is_some_and(|item| item.have != r.version);
            if damaged || self.engine.object_version(store, self.coll, &r.oid) != Some(r.version) {
                return Err(StoreError::NoObject(r.oid.clone()));
            }

            // All ranges are asked for before the first error counts, so that their reads run together.
            let reads: Vec<_> =
                r.ranges.iter().map(|(off, len)| store.read(self.coll, &r.oid, *off, *len)).collect();
            let data = reads.into_iter().collect::<Result<_, _>>()?;
            let mut reply = ShardData { id: r.id, found: true, data, ..ShardData::default() };
            if r.metadata {
                reply.attrs = store.getattrs(self.coll, &r.oid)?;
                if !r.oid.is_head() {
                    reply.snaps = self.engine.clone_snaps(store, self.coll, &r.oid);
                }
            }

            Ok(reply)
        };
        read().unwrap_or(ShardData { id: r.id, ..ShardData::default() })
    }

    /// False when it waits for the device.
    pub(crate) fn on_shard_read(
        &mut self,
        ctx: &mut PgCtx<'_>,
        primary: Member,
        r: &ShardRead,
        fetch: &mut Fetch,
    ) -> bool {
        let store = &*ctx.store;
        let Some(reply) = attempt(store, fetch, || self.read_own_shard(store, r)) else { return false };
        if !r.for_client {
            self.pay_for_primary(ctx, primary, reply.data.iter().map(|bytes| bytes.len() as u64).sum());
        }
        self.send(ctx, primary, PgMsg::ShardData(reply));
        true
    }

    pub(crate) fn on_shard_data(&mut self, ctx: &mut PgCtx<'_>, from: Member, reply: ShardData) {
        let open = &mut self.primary.shard_reads.open;
        if open.get(&reply.id).is_some_and(|read| read.source == from)
            && let Some(read) = open.remove(&reply.id)
        {
            self.take_shard_data(ctx, from, &read.request, reply, read.gather.upgrade().as_ref());
            self.end_read(ctx, &read);
        }
    }

    /// A stray has gone down, and will not answer.
    pub(crate) fn give_up_reads(&mut self, ctx: &mut PgCtx<'_>, source: Member) {
        let open = &mut self.primary.shard_reads.open;
        let ids: Vec<u64> =
            open.iter().filter(|(_, read)| read.source == source).map(|(id, _)| *id).collect();
        for read in ids.iter().filter_map(|id| open.remove(id)).collect::<Vec<_>>() {
            self.end_read(ctx, &read);
        }
    }

    fn end_read(&mut self, ctx: &mut PgCtx<'_>, read: &OpenRead) {
        let Some(gather) = read.gather.upgrade() else { return };
        gather.borrow_mut().in_flight -= 1;
        if gather.borrow().is_pending() {
            return;
        }

        match &read.waiter {
            Waiter::Client(head) => self.object_ready(ctx, head),
            Waiter::Recovery => self.kick_recovery(ctx),
        }
    }

    fn take_shard_data(
        &mut self,
        ctx: &mut PgCtx<'_>,
        source: Member,
        request: &ShardRead,
        reply: ShardData,
        gather: Option<&SharedGather>,
    ) {
        let lengths = reply.data.iter().map(|bytes: &Bytes| bytes.len() as u64);
        if !reply.found || !lengths.eq(request.ranges.iter().map(|(_, len)| *len)) {
            // A later change may have overtaken the read.
            if source == self.whoami || self.current_version(ctx, &request.oid) == Some(request.version) {
                self.shard_lost(ctx, &request.oid, request.version, source);
            }
            return;
        }

        let Some(mut gather) = gather.map(|gather| gather.borrow_mut()) else { return };
        let mut objects = gather.objects.iter_mut();
        let Some(shards) = objects.find(|o| o.oid == request.oid && o.version == request.version) else {
            return;
        };

        for ((offset, _), bytes) in request.ranges.iter().zip(reply.data) {
            shards.insert(position(source), *offset, bytes);
        }

        if request.metadata {
            shards.metadata = Some(Metadata { attrs: reply.attrs, snaps: reply.snaps });
        }
    }

    fn current_version(&self, ctx: &PgCtx<'_>, oid: &HObject) -> Option<EVersion> {
        let need = self.missing.get(oid).map(|item| item.need);
        need.or_else(|| self.engine.object_version(&*ctx.store, self.coll, oid))
    }

    /// A member could not make a change, since it lacks its shard of the object.
    pub(crate) fn on_shard_absent(&mut self, ctx: &mut PgCtx<'_>, from: Member, oid: &HObject) {
        if let Some(need) = self.current_version(ctx, oid) {
            self.shard_lost(ctx, oid, need, from);
        }
    }

    /// A copy cannot give its shard of an object. A member that should have it gets it anew.
    fn shard_lost(&mut self, ctx: &mut PgCtx<'_>, oid: &HObject, need: EVersion, copy: Member) {
        let p = &self.primary;
        let is_filled = p.backfills.get(&copy).is_none_or(|target| is_backfilled(oid, &target.done));
        if copy != self.whoami && !(p.members.contains(&copy) && is_filled) {
            self.primary.bad_sources.entry(oid.owned()).or_default().insert(copy);
            return;
        }

        let missing = if copy == self.whoami { Some(&self.missing) } else { p.peer_missing.get(&copy) };
        if missing.is_none_or(|missing| holds(missing, oid)) {
            self.note_damage(ctx, oid, copy);
            self.mark_damaged(ctx, oid, need, copy);
            self.kick_recovery(ctx);
        }
    }
}
