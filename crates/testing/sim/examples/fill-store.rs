//! Gives a stopped OSD the objects of a large RBD image, with an extent for every 4 KiB and no data. Then
//! prints the reads and bytes of a mount. The OSD's data device must be a sparse file of 4 TiB or more.
//!
//! usage: fill-store OSD_FOLDER POOL_ID PG_NUM OBJECT_PREFIX FIRST_OBJECT END_OBJECT

use bytes::Bytes;
use objstore::{CollId, CommitToken, ObjectStore, TxnOp};
use osd_ops::info::{OI_ATTR, SS_ATTR};
use osd_ops::{ObjectInfo, SnapSet};
use std::cell::Cell;
use std::error::Error;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::rc::Rc;
use store_core::{Dev, DeviceError, IoDone, IoStep, ReadDevice, Store, StoreConfig, synthetic};
use types::{HObject, PgId, PoolId, SnapId, SpgId};

const OBJECT_UNITS: u64 = 1024;
/// The objects lie from 1 TiB on, where the store has put nothing yet.
const FIRST_UNIT: u64 = 1 << 28;

/// Data and journal, and a count of their reads and bytes.
#[derive(Clone)]
struct Files {
    files: Rc<[File; 2]>,
    reads: Rc<Cell<(u64, u64)>>,
}

impl Files {
    fn file(&self, dev: Dev) -> &File {
        &self.files[usize::from(dev == Dev::Journal)]
    }

    fn settle(&self, store: &mut Store) -> std::io::Result<()> {
        while let Some(batch) = store.poll_io() {
            for step in batch.steps {
                if let IoStep::Write { dev, off, bufs, .. } = step {
                    self.file(dev).write_all_at(&bufs.concat(), off)?;
                }
            }
            store.handle_io_done(IoDone { id: batch.id, result: Ok(()) });
        }

        store.failure().map_or(Ok(()), |why| Err(std::io::Error::other(why)))
    }
}

impl ReadDevice for Files {
    fn size(&self, dev: Dev) -> u64 {
        self.file(dev).metadata().ok().filter(|_| dev != Dev::Db).map_or(0, |m| m.len())
    }

    fn read_at(&self, dev: Dev, off: u64, len: usize) -> Result<Bytes, DeviceError> {
        self.reads.update(|(reads, bytes)| (reads + 1, bytes + len as u64));
        let mut buf = vec![0; len];
        let read = self.file(dev).read_exact_at(&mut buf, off);
        read.map(|()| buf.into()).map_err(|e| DeviceError { dev, what: "read", off, text: e.to_string() })
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [dir, pool, pg_num, prefix, first, end] = &args[..] else {
        return Err(
            "usage: fill-store OSD_FOLDER POOL_ID PG_NUM OBJECT_PREFIX FIRST_OBJECT END_OBJECT".into()
        );
    };

    let pool: i64 = pool.parse()?;
    let pg_num: u32 = pg_num.parse()?;
    let open = |name| File::options().read(true).write(true).open(format!("{dir}/{name}"));
    let files = Files { files: Rc::new([open("block")?, open("journal")?]), reads: Rc::default() };
    let mut store = Store::open(Box::new(files.clone()), StoreConfig::default())?;
    for n in first.parse::<u64>()?..end.parse()? {
        let name = Bytes::from(format!("{prefix}.{n:016x}"));
        let hash = types::hash::str_hash_rjenkins(&name);
        let oid = HObject { name, hash, pool: PoolId(pool), snap: SnapId::HEAD, ..HObject::MIN };
        let coll = CollId::Pg(SpgId::replicated(PgId::new(pool, hash % pg_num)));
        synthetic::add_scattered(&mut store, coll, &oid, FIRST_UNIT + 2 * n * OBJECT_UNITS, OBJECT_UNITS)?;

        let info = ObjectInfo { size: OBJECT_UNITS * store_core::UNIT_BYTES, ..ObjectInfo::new(oid.clone()) };
        let attrs = [(OI_ATTR, info.to_attr()), (SS_ATTR, SnapSet::default().to_attr())];
        let set =
            |(name, value)| TxnOp::SetAttr { coll, oid: oid.clone(), name: Bytes::from_static(name), value };
        store.queue(attrs.map(set).to_vec().into(), CommitToken(n))?;
        if n % 64 == 0 {
            files.settle(&mut store)?;
        }
    }

    store.request_checkpoint();
    files.settle(&mut store)?;
    files.reads.take();
    Store::open(Box::new(files.clone()), StoreConfig::default())?;

    let (reads, bytes) = files.reads.get();
    println!("{reads} {bytes}");
    Ok(())
}
