//! Fuzz target: our own records in the journal, which are the padding of `NoOp` events.

use crate::config::{Config, Limits};
use crate::io::Io;
use crate::state::{Phase, Store};
use crate::testing::Rados;
use bytes::Bytes;
use denc::Decoder;
use fs_types::event::Event;
use fs_types::stored::{SessionRecord, read_entry};
use fs_types::{Caps, ClientId, ClientInst, Ino, Layout};
use types::{PoolId, SnapId, Utime};

const METADATA_POOL: PoolId = PoolId(1);
const DATA_POOL: PoolId = PoolId(2);

fn config() -> Config {
    let limits = Limits { preallocated_inos: 4, ..Limits::default() };
    Config { metadata_pool: METADATA_POOL, data_pools: vec![DATA_POOL], limits }
}

/// Replays a padding over the tables of a new file system.
pub fn fuzz_padding(bytes: &[u8]) {
    let mut store = Store::new(config(), Phase::Replaying, Io::default());
    store.create_tables(SnapId(1));
    if store.replay_padding(bytes).is_ok() {
        store.tables.collect_preallocated();
    }
}

/// The paddings of a short journal that has each kind of record.
pub fn samples() -> Vec<Vec<u8>> {
    let now = Utime::from_secs(1);
    let mut rados = Rados::new();
    let mut store = Store::create(config(), now, SnapId(0));
    rados.settle(&mut store, now);

    let client = ClientId(4100);
    let inst = ClientInst { name: client.name(), ..ClientInst::default() };
    store.open_session(SessionRecord { inst, ..SessionRecord::default() });
    store.note_data_location(client, &Layout::in_pool(DATA_POOL));

    let mut txn = store.begin("sample", now);
    let ino = txn.allocate(client, None).ino;
    let snap = txn.create_snapshot(Ino::ROOT, b"snap", now);
    txn.set_request(client, 1, 1);
    txn.commit();

    store.note_overtaking((ino, client), snap, Caps::FILE_WR);
    store.journal_tables();
    store.close_unrecovered_session(client);
    store.flush();
    rados.settle(&mut store, now);

    let object = rados.object(METADATA_POOL, &Ino::JOURNAL.object(1)).expect("the journal is written");
    let bytes = Bytes::from(object.data.clone());
    let mut d = Decoder::new(&bytes);
    let mut paddings = Vec::new();
    loop {
        let position = store.journal.log.object_size() + d.position() as u64;
        let Ok(Some(entry)) = read_entry(&mut d, position) else { return paddings };
        if let Ok(Event::NoOp(no_op)) = denc::from_bytes(&entry) {
            paddings.push(no_op.padding.to_vec());
        }
    }
}
