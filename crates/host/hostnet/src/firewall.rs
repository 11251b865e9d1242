//! [`Firewall`]: this host's nftables tables, kept in force against other programs.
//!
//! A host's own firewall may flush all tables: Debian's `nftables.service` does at each start, reload and
//! stop. So a thread follows the kernel's notifications, and loads the tables again after any change that
//! another program makes to them. Meanwhile the [`Guard`] closes the guests.

use crate::guard::{Guard, GuardSpec};
use crate::netfilter::{self, DATAGRAM};
use crate::program::{Failure, run};
use crate::saved::Saved;
use hostnet_core::delta::Delta;
use hostnet_core::faults::{self, Faults};
use hostnet_core::nat_bridge::NatBridge;
use hostnet_core::notices::{self, Notices};
use hostnet_core::quarantine::Quarantine;
use hostnet_core::{Plan, changes, filters, flows, guard, tunnels};
use rustix::io::Errno;
use rustix::net::{self, RecvFlags};
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;
use std::{fs, io, thread};

/// The pause after a reload, in case the other program insists.
const PAUSE: Duration = Duration::from_millis(50);
/// The pause before a load that has failed is tried again.
const RETRY: Duration = Duration::from_millis(500);

/// False where nftables may not rewrite frames. Newer kernels forbid that in a user namespace.
static CAN_REWRITE: LazyLock<bool> = LazyLock::new(|| {
    let probe = "table bridge probe {\nchain probe {\nether daddr set 02:00:00:00:00:01\n}\n}\n";
    let is_forbidden = match run("nft", &["--check", "-f", "-"], probe, false) {
        Err(Failure::Refused { message, .. }) => message.contains("Operation not permitted"),
        _ => false,
    };

    if is_forbidden {
        tracing::warn!(
            "nftables may not rewrite frames here: guests need a direct route to 169.254.169.254, and their \
             DHCP broadcasts reach the whole network"
        );
    }
    !is_forbidden
});

/// The text of a plan's filters for this kernel. The two forms differ only in a chain with a hook, which no
/// [`Delta`] touches.
fn filter_text(tag: &str, plan: &Plan) -> String {
    if *CAN_REWRITE { filters::text(tag, plan) } else { filters::text_without_rewrites(tag, plan) }
}

/// What a watched firewall keeps beside the plan's filters.
#[derive(Clone, Debug, Default)]
pub struct Watch {
    /// A copy of the tables for `nft -f`. It is loaded at the start, before any plan is known.
    pub file: Option<PathBuf>,
    /// A bridge whose rules are kept in force, too.
    pub nat_bridge: Option<NatBridge>,
}

/// What is in force. Its lock is held while the tables change.
#[derive(Debug, Default)]
struct Loaded {
    /// With the refused ports closed.
    plan: Option<Arc<Plan>>,
    /// The text that counts without a plan: at first, all of [`Watch::file`].
    saved: String,
    nat_bridge: String,
}

impl Loaded {
    /// Loads all again. The filters come first: they take a fifth of the time.
    fn reload(&self, tag: &str) -> Result<(), Failure> {
        let Some(plan) = &self.plan else {
            return load_with_flows(tag, &(self.saved.clone() + &self.nat_bridge));
        };
        load(tag, &(filter_text(tag, plan) + &self.nat_bridge))?;
        load_with_flows(tag, &flows::flows(tag, plan))
    }
}

/// The tables of one tag in this process's network namespace.
#[derive(Debug)]
pub struct Firewall {
    tag: String,
    loaded: Arc<Mutex<Loaded>>,
    quarantine: Quarantine,
    file: Option<Saved>,
    guard: Option<Guard>,
}

fn lock(loaded: &Mutex<Loaded>) -> MutexGuard<'_, Loaded> {
    loaded.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Removes a table, whether it is there or not.
fn removal(family: &str, table: &str) -> String {
    format!("table {family} {table}\ndelete table {family} {table}\n")
}

/// Runs a transaction that the watcher knows for our own.
pub fn load(tag: &str, text: &str) -> Result<(), Failure> {
    run("nft", &["-f", "-"], &(notices::signature(tag) + text), false).map(drop)
}

fn removal_of_flows(tag: &str) -> String {
    flows::FAMILIES.map(|family| removal("bridge", &family.table(tag))).concat()
}

/// Loads a text that has the tables of connections. These are forgotten if a table cannot be mended.
fn load_with_flows(tag: &str, text: &str) -> Result<(), Failure> {
    load(tag, text).or_else(|_| load(tag, &(removal_of_flows(tag) + text)))
}

/// The reason why `nft` refuses a plan's filters, if it does.
fn check(tag: &str, plan: &Plan) -> Result<Option<String>, Failure> {
    match run("nft", &["--check", "-f", "-"], &filter_text(tag, plan), false) {
        Ok(_) => Ok(None),
        Err(Failure::Refused { message, .. }) if !message.is_empty() => Ok(Some(faults::of_rules(&message))),
        // It did not run, or was killed: no port is to blame.
        Err(e) => Err(e),
    }
}

/// Frees the connections of ports that have left.
fn prune(tag: &str, plan: &Plan) -> Result<(), Failure> {
    let text = flows::prune(tag, plan, &run("nft", &["--terse", "list", "sets", "bridge"], "", false)?);
    if text.is_empty() { Ok(()) } else { load(tag, &text) }
}

/// Changes only what differs. False if the tables must be loaded whole.
fn change(tag: &str, old: &Plan, new: &Plan) -> bool {
    let [old, new] = changes::narrow(old, new);
    let Some(delta) = Delta::between(&filters::tables(tag, &old), &filters::tables(tag, &new)) else {
        return false;
    };

    let receiver = Some(tunnels::receiver(tag, &new)).filter(|text| *text != tunnels::receiver(tag, &old));
    let done = netfilter::apply(tag, &delta).and_then(|()| receiver.map_or(Ok(()), |text| load(tag, &text)));
    done.inspect_err(|e| tracing::warn!("all filters are loaded anew, since their change has failed: {e}"))
        .is_ok()
}

impl Firewall {
    pub fn new(tag: &str) -> Firewall {
        let (loaded, quarantine) = Default::default();
        Firewall { tag: tag.to_owned(), loaded, quarantine, file: None, guard: None }
    }

    /// Loads the plan's filters. Ports whose filters the kernel refuses are closed, and returned.
    pub fn apply(&mut self, plan: &Plan) -> Result<Faults, Failure> {
        let tag = &self.tag;
        let mut open = self.quarantine.apply(plan);
        let mut loaded = lock(&self.loaded);
        if loaded.plan.as_deref() == Some(&open) {
            return Ok(self.quarantine.faults());
        }

        if !loaded.plan.as_ref().is_some_and(|old| change(tag, old, &open)) {
            let mut text = filter_text(tag, &open);
            if load(tag, &text).is_err() {
                // The search takes many runs of `nft`. A reload must not wait for them.
                drop(loaded);
                self.quarantine.search(plan, |plan| check(tag, plan))?;
                open = self.quarantine.apply(plan);
                (text, loaded) = (filter_text(tag, &open), lock(&self.loaded));
                load(tag, &text)?;
            }

            // The next change must not build on tables of two plans.
            (loaded.plan, loaded.saved) = (None, text);
            load_with_flows(tag, &flows::flows(tag, &open))?;
            if let Err(e) = prune(tag, &open) {
                tracing::warn!("the connections of former ports stay: {e}");
            }
        }

        let open = Arc::new(open);
        (loaded.plan, loaded.saved) = (Some(open.clone()), String::new());
        if let Some(file) = &self.file {
            let tag = tag.clone();
            let nat_bridge = loaded.nat_bridge.clone();
            file.replace(move || filter_text(&tag, &open) + &flows::flows(&tag, &open) + &nat_bridge);
        }

        Ok(self.quarantine.faults())
    }

    /// Keeps the tables in force from now on, as long as this value lives.
    pub fn watch(&mut self, watch: Watch) -> Result<(), Failure> {
        let failed = |source| Failure::Program { program: "nft", source };
        let tag = self.tag.clone();
        let bridge = watch.nat_bridge.as_ref();
        // With our pid, because the guard of an earlier process stays until ours is in force.
        let table = format!("{tag}-guard{}", std::process::id());
        let text = guard::guard(&table, bridge);
        let spec = GuardSpec { table, text, tag: tag.clone(), saved: watch.file.clone() };
        self.guard = Some(Guard::start(spec).map_err(failed)?);
        let socket = netfilter::subscribe().map_err(failed)?;

        let mut loaded = lock(&self.loaded);
        loaded.nat_bridge = bridge.map(NatBridge::rules).unwrap_or_default();
        if let Some(saved) = watch.file.as_ref().and_then(|path| fs::read_to_string(path).ok()) {
            match load_with_flows(&tag, &saved) {
                Ok(()) => loaded.saved = saved,
                Err(e) => tracing::warn!("the saved filters do not load: {e}"),
            }
        }
        if bridge.is_some() {
            load(&tag, &loaded.nat_bridge)?;
        }
        drop(loaded);

        let mut tables = vec![tag.clone(), tunnels::table(&tag)];
        tables.extend(flows::FAMILIES.map(|family| family.table(&tag)));
        tables.extend(bridge.map(|bridge| bridge.name().to_owned()));
        let notices = Notices::new(&tag, tables);
        let loaded = Arc::downgrade(&self.loaded);
        let thread = thread::Builder::new().name("firewall".to_owned());
        thread.spawn(move || follow(&socket, notices, &tag, &loaded)).map_err(failed)?;
        self.file = watch.file.map(Saved::new).transpose().map_err(failed)?;
        Ok(())
    }

    /// Removes the tables of the plan.
    pub fn remove(&mut self) -> Result<(), Failure> {
        let mut loaded = lock(&self.loaded);
        let tag = &self.tag;
        load(
            tag,
            &[removal("bridge", tag), removal_of_flows(tag), removal("inet", &tunnels::table(tag))].concat(),
        )?;
        (loaded.plan, loaded.saved) = Default::default();
        Ok(())
    }
}

/// Waits until another program has changed our tables, and reads the notifications that wait behind that.
/// Lost notifications count as a change.
fn await_change(socket: &OwnedFd, notices: &mut Notices) -> io::Result<()> {
    let mut datagram = vec![0; DATAGRAM];
    let mut is_changed = false;
    loop {
        let flags = if is_changed { RecvFlags::DONTWAIT } else { RecvFlags::empty() };
        match net::recv(socket, &mut datagram[..], flags) {
            Ok((length, _)) => is_changed |= notices.read(&datagram[..length]),
            Err(Errno::NOBUFS) => {
                notices.overflowed();
                is_changed = true;
            }
            Err(Errno::INTR) => {}
            Err(Errno::AGAIN) => return Ok(()),
            Err(e) => return Err(e.into()),
        }
    }
}

fn follow(socket: &OwnedFd, mut notices: Notices, tag: &str, loaded: &Weak<Mutex<Loaded>>) {
    loop {
        if let Err(e) = await_change(socket, &mut notices) {
            return tracing::error!("removed filters will not come back: netlink: {e}");
        }

        loop {
            let Some(loaded) = loaded.upgrade() else { return };
            let texts = lock(&loaded);
            let Err(e) = texts.reload(tag) else { break };
            drop(texts);
            tracing::error!("another program changed the guests' filters, and they do not load: {e}");
            thread::sleep(RETRY);
        }

        tracing::warn!("another program changed the guests' filters: they are loaded again");
        thread::sleep(PAUSE);
    }
}
