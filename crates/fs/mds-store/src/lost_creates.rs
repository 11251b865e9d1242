//! Removes the data of files whose creates a failover has lost together with their client.
//!
//! After an unsafe reply, a client may write the first objects of its new file. If it never repeats the
//! create, no inode leads to them. They can only have one of the session's unused numbers, and lie where the
//! session's metadata says that it has lately created files.

use crate::output::{Failure, Seq};
use crate::state::{LostCreates, Store};
use bytes::Bytes;
use denc::{Encoder, Features};
use fs_types::event::{Event, NoOp};
use fs_types::stored::{PurgeAction, PurgeItem, SessionRecord};
use fs_types::{ClientId, Ino, Layout};
use types::PoolId;

/// What the padding of the `NoOp` event begins with.
const MAGIC: &[u8] = b"loligo lost creates v1";
/// The entries of a session's metadata, newest first. The event that drops a location follows all creates
/// there, so those are durable by then.
const LOCATION_KEYS: [&str; 4] = ["data_location_0", "data_location_1", "data_location_2", "data_location_3"];
/// A session has a thousand unused numbers by default; far more than that is damage.
const NUMBERS_MAX: usize = 1 << 16;
/// No layout has more objects in its first period.
const STRIPE_COUNT_MAX: u32 = 4096;

/// `POOL STRIPE_COUNT NAMESPACE`: all that decides which objects a new file's writer may use.
fn format_location(layout: &Layout) -> Bytes {
    let numbers = format!("{} {} ", layout.pool.0, layout.stripe_count);
    [numbers.as_bytes(), &layout.namespace].concat().into()
}

fn parse_location(text: &[u8]) -> Option<Layout> {
    let mut fields = text.splitn(3, |byte| *byte == b' ');
    let pool = str::from_utf8(fields.next()?).ok()?.parse().ok()?;
    let stripe_count = str::from_utf8(fields.next()?).ok()?.parse().ok()?;
    let namespace = Bytes::copy_from_slice(fields.next()?);
    if !(1..=STRIPE_COUNT_MAX).contains(&stripe_count) {
        return None;
    }
    Some(Layout { stripe_count, namespace, ..Layout::in_pool(PoolId(pool)) })
}

impl Store {
    /// Notes that a client creates a file with this layout in order to write it. The client must not get its
    /// reply before the returned event is durable.
    pub fn note_data_location(&mut self, client: ClientId, layout: &Layout) -> Seq {
        let Some(record) = self.session(client) else { return Seq::NONE };
        let location = format_location(layout);
        if LOCATION_KEYS.iter().any(|key| record.metadata.get(key) == Some(&location[..])) {
            return Seq::NONE;
        }

        let mut metadata = record.metadata.clone();
        let mut moving = location;
        for key in LOCATION_KEYS {
            let Some(older) = metadata.entries.insert(key.into(), moving) else { break };
            moving = older;
        }

        let inst = record.inst.clone();
        let auth_name = record.auth_name.clone();
        self.open_session(SessionRecord { inst, auth_name, metadata, ..SessionRecord::default() })
    }

    /// Closes the session of a fenced client that has not repeated its requests after a failover, and removes
    /// what it may have written under its unused numbers.
    pub fn close_unrecovered_session(&mut self, client: ClientId) -> Seq {
        let Some(record) = self.session(client) else { return self.io.last };
        let numbers = record.preallocated.clone();
        let locations = LOCATION_KEYS.iter().filter_map(|key| record.metadata.get(key));
        let locations: Vec<Bytes> = locations.map(Bytes::copy_from_slice).collect();

        // First, or a next daemon could purge the numbers of a session that is still open.
        let seq = self.close_session(client);
        if !numbers.is_empty() && !locations.is_empty() {
            let lost = LostCreates { numbers, locations };
            self.journal_lost_creates(&lost);
            self.queue_lost_creates(&lost);
        }
        seq
    }

    fn journal_lost_creates(&mut self, lost: &LostCreates) {
        let mut e = Encoder::new(Features::ALL);
        e.raw(MAGIC);
        e.put(&lost.numbers);
        e.put(&lost.locations);
        self.submit(&Event::NoOp(NoOp { padding: e.finish() }));
    }

    fn queue_lost_creates(&mut self, lost: &LostCreates) {
        for layout in lost.locations.iter().filter_map(|text| parse_location(text)) {
            // A client can put anything into its session's metadata.
            if !self.config.data_pools.contains(&layout.pool) {
                continue;
            }

            let numbers = lost.numbers.iter().flat_map(|(start, len)| start..start.saturating_add(len));
            for ino in numbers.take(NUMBERS_MAX).map(Ino) {
                if self.cache.node(ino).is_none() {
                    self.purge.log.append(&PurgeItem {
                        action: PurgeAction::PurgeFile,
                        ino,
                        size: layout.period(),
                        layout: layout.clone(),
                        stamp: self.now,
                        ..PurgeItem::default()
                    });
                }
            }
        }

        self.purge.log.flush();
        self.purge.lost_creates_end = Some(self.purge.log.write_pos);
    }

    /// Once the purge queue durably has all lost creates, an empty record says so in the journal.
    pub(crate) fn step_lost_creates(&mut self) {
        let safe_pos = self.purge.log.safe_pos;
        if self.purge.lost_creates_end.take_if(|end| *end <= safe_pos).is_some() {
            self.journal_lost_creates(&LostCreates::default());
        }
    }

    /// Takes a record of lost creates, if the padding is one.
    pub(crate) fn replay_lost_creates(&mut self, padding: &[u8]) -> Result<(), Failure> {
        let Some(bytes) = padding.strip_prefix(MAGIC) else { return Ok(()) };
        let record = denc::from_bytes(&Bytes::copy_from_slice(bytes));
        let (numbers, locations) = record.map_err(|e| Failure::undecodable("a record of lost creates", e))?;

        let lost = LostCreates { numbers, locations };
        if lost.numbers.is_empty() {
            self.replay.lost_creates.clear();
        } else {
            self.replay.lost_creates.push(lost);
        }
        Ok(())
    }

    /// After a replay: queues those that may not have reached the purge queue.
    pub(crate) fn recover_lost_creates(&mut self) {
        for lost in std::mem::take(&mut self.replay.lost_creates) {
            self.queue_lost_creates(&lost);
        }
    }
}
