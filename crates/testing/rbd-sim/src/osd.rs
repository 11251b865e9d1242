//! One OSD with all objects in memory: the real operations, classes and watches, without a PG around them.

use crate::clock::{SECOND, WATCH_TIMEOUT_MAX};
use messages::{OsdFlags, OsdOp};
use osd_ops::testing::Harness;
use osd_ops::watch::{WatchOrigin, WatchOut, WatchRegistry};
use osd_ops::{OpEnv, OpOutcome, SessionId, WatchKey};
use rng::Rng;
use std::collections::BTreeSet;
use types::{
    EVersion, EntityAddr, EntityName, Epoch, Errno, HObject, OsdId, ReqId, SnapContext, SnapId, Utime,
};

pub(crate) struct Osd {
    objects: Harness,
    pub watches: WatchRegistry,
}

/// Where a request comes from, and what it says beside its operations.
pub(crate) struct Envelope {
    pub origin: WatchOrigin,
    pub now: Utime,
    pub flags: OsdFlags,
    pub snap: SnapId,
    pub snapc: SnapContext,
}

impl Osd {
    pub fn new(rng: &mut Rng) -> Osd {
        let mut objects = Harness::default();
        objects.limits.watch_timeout_secs = *rng.pick(&[12, 30, 30, 30, WATCH_TIMEOUT_MAX / SECOND]);
        Osd { objects, watches: WatchRegistry::default() }
    }

    pub fn execute(&mut self, envelope: &Envelope, oid: &HObject, ops: &[OsdOp]) -> Result<OpOutcome, Errno> {
        let Harness { store, coll, limits, .. } = &self.objects;
        let class = osd_ops::admit(&oid.at(envelope.snap), envelope.flags, ops, limits)?;
        let head = osd_ops::load_object_context(store, *coll, oid)?;
        let resolved = osd_ops::resolve_snap(&head, envelope.snap)?;
        let object = osd_ops::load_object_context(store, *coll, &resolved)?;

        Ok(self.commit(envelope, |env| osd_ops::execute(env, &object, &class, ops)))
    }

    /// Runs a request, and stores its changes.
    fn commit(&mut self, envelope: &Envelope, run: impl FnOnce(&mut OpEnv<'_>) -> OpOutcome) -> OpOutcome {
        let objects = &mut self.objects;
        let version = EVersion { version: objects.version.version + 1, ..objects.version };
        let rng = &mut objects.rng;

        let outcome = run(&mut OpEnv {
            store: &objects.store,
            coll: objects.coll,
            now: envelope.now,
            epoch: Epoch(1),
            mtime: envelope.now,
            reqid: ReqId { name: envelope.origin.who, tid: version.version, inc: 0 },
            addr: envelope.origin.addr,
            session: envelope.origin.session,
            client_features: u64::MAX,
            msg_flags: envelope.flags,
            snapid: envelope.snap,
            snapc: &envelope.snapc,
            at_version: version,
            last_user_version: objects.last_user_version,
            full: objects.full,
            limits: &objects.limits,
            watches: &self.watches,
            next_notify_id: &mut objects.next_notify_id,
            random: &mut |bytes| rng.fill(bytes),
            require_osd_release: 16,
            min_compat_client: 12,
            copies: &[],
            snap_mapper: true,
            erasure: None,
        });

        if outcome.write {
            objects.commit(&outcome.txn, &outcome.log, &outcome.stats);
            objects.last_user_version = objects.last_user_version.max(outcome.user_version);
        }
        outcome
    }

    pub fn remove_watch(&mut self, now: Utime, oid: &HObject, key: WatchKey) -> Vec<WatchOut> {
        let origin = WatchOrigin {
            session: SessionId(0),
            who: EntityName::osd(OsdId(0)),
            addr: EntityAddr::default(),
        };
        let envelope = Envelope {
            origin,
            now,
            flags: OsdFlags::WRITE,
            snap: SnapId::HEAD,
            snapc: SnapContext::default(),
        };

        let object = osd_ops::load_object_context(&self.objects.store, self.objects.coll, oid);
        let object = object.expect("the store is sound");
        let outcome = self.commit(&envelope, |env| osd_ops::remove_watches(env, &object, &[key]));
        self.watches.apply(now, oid, outcome.user_version, &origin, outcome.watch)
    }

    pub fn trim(&mut self, snap: SnapId, removed: &BTreeSet<SnapId>) {
        self.objects.trim(snap, &|other| removed.contains(&other));
    }
}
