//! Which gateway serves an export: claims, redirects, takeovers, and letting go.
//!
//! Invariants:
//! - A gateway has sessions of an export only while the export's key `owner` names it. The key changes hands
//!   only when its owner has given it up, after its last I/O, or is fenced.
//! - Whatever reads the logins and then changes the sessions holds the unit's gate in between. So no session
//!   is admitted by logins that are older than those which a [`Unit::refresh`] has applied.
//! - Only waiting for the gate can time out. What runs inside is never dropped halfway.

use crate::login::{Identity, NO_LOGIN, Refusal};
use crate::node::Node;
use crate::peers::{self, Reply};
use crate::records::{Instance, Iqn, Login};
use crate::served::Served;
use crate::session::Session;
use crate::store::{Change, Entry, key};
use rados_core::Host;
use rbd_core::sync::{Alone, Gate, within};
use scsi::Nexus;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::Deref;
use std::rc::Rc;
use std::time::Duration;
use types::{Errno, Utime};

/// How long a login waits for others of its export. It covers a takeover.
const GATE_TIMEOUT: Duration = Duration::from_secs(12);
/// How long an owner's silence counts without asking it again: from a login's first request to its last.
const SILENCE_COUNTS: Duration = Duration::from_secs(3);

/// The exports that connections or notifies are busy with.
pub(crate) struct Units<R: Host> {
    node: Rc<Node<R>>,
    by_name: RefCell<BTreeMap<Iqn, Rc<Unit<R>>>>,
}

/// What this gateway holds of one export.
pub(crate) struct Unit<R: Host> {
    node: Rc<Node<R>>,
    iqn: Iqn,
    gate: Gate,
    handles: Cell<usize>,
    /// The key `owner` may name this gateway.
    is_claimed: Cell<bool>,
    /// An owner that did not answer, and when.
    silent: Cell<Option<(Instance, Utime)>>,
    served: RefCell<Option<Rc<Served<R>>>>,
}

/// Keeps a unit, and its claim. The last one to go lets the export go.
pub(crate) struct Handle<R: Host> {
    units: Rc<Units<R>>,
    unit: Rc<Unit<R>>,
}

impl<R: Host> Units<R> {
    pub fn new(node: Rc<Node<R>>) -> Rc<Units<R>> {
        Rc::new(Units { node, by_name: RefCell::default() })
    }

    pub fn get(self: &Rc<Self>, iqn: &Iqn) -> Handle<R> {
        let new = || {
            Rc::new(Unit {
                node: self.node.clone(),
                iqn: iqn.clone(),
                gate: Gate::default(),
                handles: Cell::new(0),
                is_claimed: Cell::new(false),
                silent: Cell::new(None),
                served: RefCell::default(),
            })
        };
        let unit = self.by_name.borrow_mut().entry(iqn.clone()).or_insert_with(new).clone();
        unit.handles.set(unit.handles.get() + 1);
        Handle { units: self.clone(), unit }
    }

    /// Ends all sessions at once, and then lets all exports go. The node must be over.
    pub async fn close_all(&self) {
        let units: Vec<_> = self.by_name.borrow().values().cloned().collect();
        units.iter().filter_map(|unit| unit.served()).for_each(|served| served.with(|t| t.close_all()));

        let close = |unit: Rc<Unit<R>>| async move {
            let _alone = unit.gate.enter_alone().await;
            unit.let_go(true).await;
            Ok(())
        };

        // (It cannot fail.)
        let _ = rbd_core::sync::each(32, units, close).await;
    }
}

impl<R: Host> Deref for Handle<R> {
    type Target = Unit<R>;

    fn deref(&self) -> &Unit<R> {
        &self.unit
    }
}

impl<R: Host> Drop for Handle<R> {
    fn drop(&mut self) {
        self.handles.set(self.handles.get() - 1);
        if self.handles.get() > 0 {
            return;
        }

        let units = self.units.clone();
        let unit = self.unit.clone();
        self.node.rados().spawn(async move {
            let _alone = unit.gate.enter_alone().await;
            unit.let_go(false).await;
            let mut by_name = units.by_name.borrow_mut();
            if unit.handles.get() == 0 && by_name.get(&unit.iqn).is_some_and(|u| Rc::ptr_eq(u, &unit)) {
                by_name.remove(&unit.iqn);
            }
        });
    }
}

/// A refusal for an error of the cluster.
pub(crate) fn unavailable<R>(node: &Node<R>, what: &str, error: Errno) -> Refusal {
    let _ = node.check::<()>(Err(error));
    Refusal::Unavailable(format!("{what}: {error}"))
}

impl<R: Host> Unit<R> {
    fn served(&self) -> Option<Rc<Served<R>>> {
        self.served.borrow().clone()
    }

    async fn enter(&self) -> Result<Alone<'_>, Refusal> {
        let alone = within(self.node.rados().sleep(GATE_TIMEOUT), self.gate.enter_alone()).await;
        let alone =
            alone.ok_or_else(|| Refusal::Unavailable("the export's storage does not answer".into()))?;
        self.check_running().map(|()| alone)
    }

    fn check_running(&self) -> Result<(), Refusal> {
        if self.node.is_over() { Err(Refusal::Unavailable("the gateway is stopping".into())) } else { Ok(()) }
    }

    fn was_just_silent(&self, owner: &Instance) -> bool {
        let now = self.node.rados().now();
        self.silent.get().is_some_and(|(who, when)| who == *owner && now.since(when) < SILENCE_COUNTS)
    }

    /// Before CHAP: redirects to a living owner, or claims a free export. libiscsi follows a redirect only at
    /// this point, so the claim cannot wait. Nothing is opened yet, and no further gateway is blocklisted.
    pub async fn route(&self) -> Result<(), Refusal> {
        let _alone = self.enter().await?;
        self.claim(None).await.map(drop)
    }

    /// Becomes the owner, unless there is nothing to log in to. Only an authenticated login fences an owner
    /// that is not blocklisted.
    async fn claim(&self, login: Option<&Login>) -> Result<Option<Entry>, Refusal> {
        let Node { store, me, me_stored, .. } = &*self.node;
        let failed = |what| move |error| unavailable(&self.node, what, error);
        loop {
            let entry = store.entry(&self.iqn).await.map_err(failed("reading the export"))?;
            let has_login = |entry: &Entry| match login {
                Some(login) => entry.export.value.logins.get(login.chap.user()) == Some(login),
                None => !entry.export.value.logins.is_empty(),
            };
            let Some(entry) = entry.filter(has_login) else { return Ok(None) };
            let owner = entry.owner.as_ref().map(|owner| owner.value);
            if owner == Some(*me) {
                self.is_claimed.set(true);
                return Ok(Some(entry));
            }

            if self.served().is_some() {
                // It was taken from us, so we were fenced, even if the blocklist has been cleared since.
                self.node.end();
            }

            self.check_running()?;
            if let Some(owner) = owner.filter(|owner| !peers::is_blocklisted(self.node.rados(), owner)) {
                if !self.was_just_silent(&owner) {
                    let reply =
                        peers::notify(store, &owner, None).await.map_err(failed("asking the owner"))?;
                    if reply != Reply::Silent {
                        return Err(Refusal::Redirect(owner.portal));
                    }
                    self.silent.set(Some((owner, self.node.rados().now())));
                    continue;
                }

                if login.is_none() {
                    return Ok(None);
                }
                tracing::warn!("{}: its owner at {} does not answer, and is fenced", self.iqn, owner.portal);
            }

            // An entry that is there already may be the short one of a broken lock.
            if let Some(owner) = owner {
                peers::fence_predecessor(store, &owner).await.map_err(failed("fencing the owner"))?;
            }

            let change = Change::new()
                .expect(&key::export(&self.iqn), &entry.export.bytes)
                .expect(&key::owner(&self.iqn), entry.owner.as_ref().map_or(&[], |owner| &owner.bytes))
                .set(key::owner(&self.iqn), me_stored.clone());
            self.is_claimed.set(true);
            store.commit(change).await.map_err(failed("claiming the export"))?;
        }
    }

    /// After CHAP: takes over if need be, opens the image, and adds the session.
    pub async fn admit(
        &self,
        identity: &Identity,
        login: Login,
        session: Session,
    ) -> Result<(Rc<Served<R>>, Nexus), Refusal> {
        let _alone = self.enter().await?;
        let entry = self.claim(Some(&login)).await?.ok_or(NO_LOGIN)?;
        let served = match self.served() {
            Some(served) => served,
            None => Served::open(self.node.clone(), &entry).await.map_err(|e| match e {
                Errno::ENOENT => Refusal::Removed,
                e => unavailable(&self.node, "opening the image", e),
            })?,
        };

        self.served.replace(Some(served.clone()));
        self.check_running()?;
        let nexus = served.with(|target| target.join(identity.port(), login, session))?;
        Ok((served, nexus))
    }

    /// The logins have changed: ends the sessions of those that are gone, and waits for their I/O.
    pub async fn refresh(&self) -> Result<(), Errno> {
        let _alone = self.gate.enter_alone().await;
        let entry = self.node.check(self.node.store.entry(&self.iqn).await)?;
        if let Some(served) = self.served() {
            served.with(|target| target.revoke(entry.as_ref().map(|entry| &entry.export.value)));
            served.settle().await;
        }

        self.let_go(true).await;
        Ok(())
    }

    /// Without sessions, closes the image. The claim stays for logins under way, unless `in_any_case`.
    async fn let_go(&self, in_any_case: bool) {
        if self.served().is_some_and(|served| served.with(|target| target.has_sessions())) {
            return;
        }

        if let Some(served) = self.served.take() {
            served.close().await;
        }

        if (in_any_case || self.handles.get() == 0) && self.is_claimed.replace(false) {
            let owner = key::owner(&self.iqn);
            let change = Change::new().expect(&owner, &self.node.me_stored).remove(owner);
            // If this fails we stay the owner, which is safe: logins are redirected here.
            let _ = self.node.check(self.node.store.commit(change).await);
        }
    }
}
