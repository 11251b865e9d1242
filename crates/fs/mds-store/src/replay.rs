//! Applying the journal's events to cache and tables. It reads no directory: an event brings its own context.

use crate::directory::{Key, Link};
use crate::node::FIRST_SNAP;
use crate::output::{Failure, Seq};
use crate::state::{OldName, Segment, Store};
use bytes::Bytes;
use fs_types::event::{DirLump, Event, FullBit, FullBitState, LumpState, MetaBlob, SNAP_TABLE, SubtreeMap};
use fs_types::{DirFrag, Ino};
use types::SnapId;

/// The events about other ranks: exports, imports, and their parts in a request.
const EVENTS_OF_PEERS: [u32; 5] = [3, 4, 5, 21, 23];

fn several_ranks() -> Failure {
    let advice = "set max_mds to 1, wait for the other ranks to stop, and run `flush journal` on Ceph's MDS";
    Failure::Unsupported(format!("the journal is that of a file system with several ranks: {advice}"))
}

fn has_whole_tree(map: &SubtreeMap) -> bool {
    map.ambiguous.is_empty()
        && map.subtrees.values().all(Vec::is_empty)
        && map.subtrees.keys().any(|root| root.ino == Ino::ROOT)
}

impl Store {
    pub(crate) fn replay_entry(&mut self, pos: u64, entry: &Bytes) -> Result<(), Failure> {
        let event = denc::from_bytes(entry);
        let event =
            event.map_err(|e| Failure::undecodable(format_args!("the journal's event at {pos}"), e))?;
        let seq = match &event {
            Event::SubtreeMap(map) if map.event_seq > 0 => Seq(map.event_seq),
            Event::Segment(minor) if minor.event_seq > 0 => Seq(minor.event_seq),
            Event::Lid(lid) if lid.event_seq > 0 => Seq(lid.event_seq),
            Event::SubtreeMap(_) | Event::ResetJournal(_) | Event::Lid(_) => Seq(pos),
            _ => self.io.last.next(),
        };

        if seq.0 >= 1 << 62 || seq <= self.io.last {
            return Err(Failure::Damaged(format!("the journal's event at {pos} has the number {}", seq.0)));
        }

        // A replay cannot begin at a minor segment, so that stays a part of the one before it.
        if matches!(event, Event::SubtreeMap(_) | Event::ResetJournal(_) | Event::Lid(_)) {
            self.journal.segments.push_back(Segment { seq, pos, events: 0 });
        }

        // As in stock, events before the first segment have expired.
        let Some(segment) = self.journal.segments.back_mut() else { return Ok(()) };
        segment.events += 1;
        self.replay.events += 1;
        (self.io.last, self.io.durable) = (seq, seq);

        match event {
            Event::SubtreeMap(map) if has_whole_tree(&map) => self.replay_blob(map.blob, seq)?,
            Event::Update(update) if !update.had_peers && update.client_map.is_empty() => {
                self.replay_blob(update.blob, seq)?;
            }
            Event::SubtreeMap(_) | Event::Update(_) => return Err(several_ranks()),
            Event::Open(open) => self.replay_blob(open.blob, seq)?,
            Event::Fragment(fragment) => self.replay_fragment(fragment, seq)?,
            Event::Session(session) => {
                self.replay.delegated.union_with(&session.inos_to_purge);
                self.tables.apply_session(&session);
            }
            Event::Sessions(sessions) => self.tables.apply_sessions(sessions),
            Event::Purged(purged) => {
                self.replay.delegated.subtract(&purged.inos);
                self.tables.free_inos(&purged.inos, purged.inotable_version);
            }
            Event::TableServer(step) if step.table == u16::from(SNAP_TABLE) => {
                if self.replay.snap_table_failure.is_none() {
                    self.replay.snap_table_failure =
                        self.tables.apply_snaps(&step, &self.config.data_pools).err();
                }
            }
            Event::TableClient(ack) => _ = self.replay.agreed.remove(&ack.tid),
            Event::ResetJournal(_) => {
                self.tables.reset();
                self.scrub.wants_number_check = true;
            }
            Event::NoOp(no_op) => self.replay_padding(&no_op.padding)?,
            Event::TableServer(_) | Event::SubtreeMapTest(_) => {}
            Event::Segment(_) | Event::Lid(_) => {}
            Event::Other { code, .. } if EVENTS_OF_PEERS.contains(&code) => return Err(several_ranks()),
            Event::Other { code, .. } => {
                return Err(Failure::Unsupported(format!(
                    "the journal has an event of the unknown type {code}"
                )));
            }
        }

        Ok(())
    }

    /// Our own records are the padding of `NoOp` events. Each begins with a text that names its kind.
    pub(crate) fn replay_padding(&mut self, padding: &[u8]) -> Result<(), Failure> {
        self.replay_tables(padding)?;
        self.replay_overtaking(padding)?;
        self.replay_lost_creates(padding)
    }

    pub(crate) fn replay_blob(&mut self, blob: MetaBlob, seq: Seq) -> Result<(), Failure> {
        self.tables.apply_blob(&blob);
        for root in blob.roots {
            let ino = root.record.inode.ino;
            let node = self.cache.nodes.get_mut(ino).filter(|_| ino.is_base()).ok_or_else(several_ranks)?;
            node.record = root.record;
            node.set_first(FIRST_SNAP);
            self.cache.follow_frag_tree(ino);
            self.cache.refresh(ino, SnapId::HEAD);
            self.cache.dirty_bases.insert(ino);
        }

        // An inode that loses its name may get another one later in the event.
        let mut unlinked = Vec::new();
        for (at, lump) in blob.lumps {
            self.replay_lump(at, lump, seq, &mut unlinked)?;
        }

        for (ino, last) in unlinked {
            let link = self
                .cache
                .embedded(ino, last)
                .and_then(|node| self.cache.dentry(node.parent, &node.key(last)));
            if !link.is_some_and(|dentry| matches!(dentry.link, Link::Primary(linked, _) if linked == ino)) {
                self.cache.remove(ino, last);
            }
        }

        self.replay
            .agreed
            .extend(blob.table_tids.iter().filter(|(table, _)| *table == SNAP_TABLE).map(|t| t.1));

        let segment = self.segment();
        self.jobs.truncations.retain(|ino, _| !blob.truncate_finish.contains_key(ino));
        self.jobs.truncations.extend(blob.truncate_start.into_iter().map(|ino| (ino, segment)));
        Ok(())
    }

    fn replay_lump(
        &mut self,
        at: DirFrag,
        lump: DirLump,
        seq: Seq,
        unlinked: &mut Vec<(Ino, SnapId)>,
    ) -> Result<(), Failure> {
        let dir = at.ino;
        let damaged = |what: &str| Failure::Damaged(format!("event {} of the journal {what}", seq.0));
        let node = match self.cache.nodes.get_mut(dir) {
            Some(node) if node.inode().mode.is_dir() => node,
            None if dir.is_private() && !dir.is_stray_dir() => return Err(several_ranks()),
            _ => return Err(damaged(&format!("changes the unknown directory {dir}"))),
        };

        let hash_kind = node.inode().dir_hash;
        if !node.frag_tree().is_leaf(at.frag) {
            node.record.rare.frag_tree.force_leaf(at.frag);
            self.cache.follow_frag_tree(dir);
        }

        let fragment = self.cache.fragment_mut(dir, at.frag.first());
        fragment.fnode = lump.fnode;
        let at = DirFrag { ino: dir, frag: fragment.frag };
        if fragment.is_settled() {
            self.cache.unsettled.remove(&at);
        } else {
            self.cache.unsettled.insert(at);
        }

        if lump.state.intersects(LumpState::DIRTY | LumpState::NEW) {
            self.cache.dirty_fragment(dir, at.frag.first(), seq);
        }

        if lump.state.contains(LumpState::COMPLETE) {
            self.cache.set_complete(at);
        }

        let key = |name: &[u8], last: SnapId| {
            let hash = fs_types::name_hash(hash_kind, name);
            let key = (at.frag.contains(hash) && last <= SnapId::HEAD).then(|| Key {
                hash,
                name: name.into(),
                last,
            });
            key.ok_or_else(|| damaged(&format!("has a name that does not belong into {}", at.object())))
        };

        for bit in lump.full {
            let key = key(&bit.name, bit.last)?;
            let ino = bit.record.inode.ino;
            let dirty = bit.state.contains(FullBitState::DIRTY);
            let moves = self.cache.embedded(ino, key.last).is_some_and(|node| node.parent != dir);
            if ino == Ino::NONE || ino.is_base() || moves && self.is_ancestor(ino, dir) {
                return Err(damaged(&format!("puts the inode {ino} into {dir}")));
            }

            if bit.last != SnapId::HEAD {
                let name = OldName { first: bit.first, last: bit.last, has_version: true };
                self.replay.left_behind.insert(ino, name);
            }

            let before = self.replay_inode(dir, &key, bit, seq);
            self.name_replayed(dir, &key, before, dirty.then_some(seq), unlinked);
        }

        for bit in lump.remote {
            if bit.last != SnapId::HEAD {
                let name = OldName { first: bit.first, last: bit.last, has_version: false };
                self.replay.left_behind.insert(bit.ino, name);
            }
            let key = key(&bit.name, bit.last)?;
            let link = Link::Remote(bit.ino, bit.file_type);
            let before = self.cache.set_name(dir, &key, bit.first, link, &bit.alternate_name);
            self.name_replayed(dir, &key, before, bit.dirty.then_some(seq), unlinked);
        }

        for bit in lump.null {
            let key = key(&bit.name, bit.last)?;
            let before = self.cache.set_name(dir, &key, bit.first, Link::Null, b"");
            self.name_replayed(dir, &key, before, bit.dirty.then_some(seq), unlinked);
        }

        Ok(())
    }

    fn name_replayed(
        &mut self,
        dir: Ino,
        key: &Key,
        before: Link,
        dirty: Option<Seq>,
        unlinked: &mut Vec<(Ino, SnapId)>,
    ) {
        if let Link::Primary(ino, _) = before {
            unlinked.push((ino, key.last));
        }
        if let Some(seq) = dirty {
            self.cache.dirty_name(dir, key, seq);
        }
    }

    /// Puts an inode into a name, and returns the name's former link.
    fn replay_inode(&mut self, dir: Ino, key: &Key, bit: FullBit, seq: Seq) -> Link {
        let FullBit { first, last, record, state, alternate_name, .. } = bit;
        let ino = record.inode.ino;
        let cache = &mut self.cache;
        let link = Link::Primary(ino, record.inode.mode.file_type());
        let before = cache.set_name(dir, key, first, link, &alternate_name);
        let key = &cache.dentry(dir, key).map_or_else(|| key.clone(), |dentry| dentry.key(key.hash));

        match cache.embedded_mut(ino, last) {
            Some(node) => {
                let old_dir = node.parent;
                let old_key = node.key(last);
                (node.record, node.parent, node.name, node.hash) = (record, dir, key.name.clone(), key.hash);
                node.set_first(first);

                let left = cache.dentry(old_dir, &old_key).filter(|_| (old_dir, &old_key) != (dir, key));
                if left.is_some_and(|dentry| matches!(dentry.link, Link::Primary(linked, _) if linked == ino))
                {
                    cache.set_name(old_dir, &old_key, first, Link::Null, b"");
                }
                cache.refresh(ino, last);
            }
            None => cache.insert(dir, key, first, record, &alternate_name),
        }

        if last == SnapId::HEAD {
            cache.cached_mut(ino).journaled = seq;
            cache.follow_frag_tree(ino);
            if state.contains(FullBitState::DIRTY_PARENT) {
                cache.dirty_backtrace(ino, seq);
            }
        }

        if before == link { Link::Null } else { before }
    }

    /// A follower forgets the segments that the active daemon has stored, and what was dirty only in them.
    pub(crate) fn follow_expiry(&mut self) {
        let segments = &mut self.journal.segments;
        let expire_pos = self.journal.log.header.expire_pos;
        let expired = segments.partition_point(|segment| segment.pos <= expire_pos).saturating_sub(1);
        segments.drain(..expired);

        let Some(boundary) = segments.front().map(|segment| segment.seq) else { return };
        let cache = &mut self.cache;
        let stored = Seq(boundary.0 - 1);
        while let Some(&(_, at)) = cache.dirty_fragments.first().filter(|(since, _)| *since < boundary) {
            let keys = cache.take_unwritten(at);
            cache.names_stored(at.ino, &keys, stored);
            keys.iter().for_each(|key| cache.requeue(at.ino, key));
            let dirty = cache.fragment_mut(at.ino, at.frag.first()).dirty;
            if dirty < boundary {
                cache.header_stored(at, stored);
            } else {
                cache.dirty_fragment(at.ino, at.frag.first(), dirty);
            }
        }

        while let Some(&(_, ino)) = cache.dirty_backtraces.first().filter(|(seq, _)| *seq < boundary) {
            cache.backtrace_stored(ino, stored);
        }
        self.replay.left_behind.retain(|ino, _| cache.node(*ino).is_some());
        self.splits.unfinished.retain(|_, refragment| refragment.segment >= boundary);
    }
}
