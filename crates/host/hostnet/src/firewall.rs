//! [`Firewall`]: this host's nftables tables, kept in force against other programs.
//!
//! A host's own firewall may flush all tables: Debian's `nftables.service` does at each start, reload and
//! stop. So a thread follows the kernel's notifications, and loads the tables again after any change that
//! another program makes to them. Meanwhile the [`Guard`] closes the guests.

use crate::guard::Guard;
use crate::program::{Failure, run};
use hostnet_core::faults::{self, Faults};
use hostnet_core::nat_bridge::NatBridge;
use hostnet_core::notices::{self, Notices};
use hostnet_core::quarantine::Quarantine;
use hostnet_core::{Plan, bandwidth, flows, guard, isolation, rules, tunnels};
use rustix::io::Errno;
use rustix::net::netlink::{self, SocketAddrNetlink};
use rustix::net::{self, AddressFamily, RecvFlags, SocketFlags, SocketType, sockopt};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::thread;
use std::time::Duration;

/// `NFNLGRP_NFTABLES` of `linux/netfilter/nfnetlink.h`, as a mask of groups.
const NFTABLES_GROUP: u32 = 1 << 6;
/// Notifications that may wait, in bytes. Those of our largest transaction must fit: a loss costs a reload.
const BACKLOG: usize = 256 << 20;
/// More than the longest datagram of notifications.
const DATAGRAM: usize = 64 << 10;
/// The pause after a reload, in case the other program insists.
const PAUSE: Duration = Duration::from_millis(50);
/// The pause before a load that has failed is tried again.
const RETRY: Duration = Duration::from_millis(500);

/// What a watched firewall keeps beside the plan's filters.
#[derive(Clone, Debug, Default)]
pub struct Watch {
    /// A copy of the tables for `nft -f`. It is loaded at the start, before any plan is known.
    pub file: Option<PathBuf>,
    /// A bridge whose rules are kept in force, too.
    pub nat_bridge: Option<NatBridge>,
}

/// The texts that are in force. Their lock is held while `nft` works.
#[derive(Debug, Default)]
struct Loaded {
    /// Until the first plan, all of [`Watch::file`].
    filters: String,
    flows: String,
    /// The devices that `flows` tracks, once a plan is loaded.
    taps: Option<BTreeSet<String>>,
    nat_bridge: String,
}

impl Loaded {
    fn text(&self) -> String {
        [&self.filters, &self.flows, &self.nat_bridge].map(String::as_str).concat()
    }

    /// Loads all again. The filters come first: they take a fifth of the time.
    fn reload(&self, tag: &str) -> Result<(), Failure> {
        let first = self.filters.clone() + &self.nat_bridge;
        if self.taps.is_none() {
            return load_with_flows(tag, &first);
        }
        load(tag, &first)?;
        load_with_flows(tag, &self.flows)
    }
}

/// The tables of one tag in this process's network namespace.
#[derive(Debug)]
pub struct Firewall {
    tag: String,
    loaded: Arc<Mutex<Loaded>>,
    quarantine: Quarantine,
    file: Option<PathBuf>,
    guard: Option<Guard>,
}

fn lock(loaded: &Mutex<Loaded>) -> MutexGuard<'_, Loaded> {
    loaded.lock().unwrap_or_else(PoisonError::into_inner)
}

fn filters(tag: &str, plan: &Plan) -> String {
    [rules::rules, bandwidth::limits, isolation::rules, tunnels::senders, tunnels::receiver]
        .map(|text| text(tag, plan))
        .concat()
}

/// Removes a table, whether it is there or not.
fn removal(family: &str, table: &str) -> String {
    format!("table {family} {table}\ndelete table {family} {table}\n")
}

/// Runs a transaction that the watcher knows for our own.
pub fn load(tag: &str, text: &str) -> Result<(), Failure> {
    run("nft", &["-f", "-"], &(notices::signature(tag) + text), false).map(drop)
}

/// Loads a text that has the table of connections. These are forgotten if that table cannot be mended.
fn load_with_flows(tag: &str, text: &str) -> Result<(), Failure> {
    load(tag, text).or_else(|_| load(tag, &(removal("bridge", &flows::table(tag)) + text)))
}

/// The reason why `nft` refuses a plan's filters, if it does.
fn check(tag: &str, plan: &Plan) -> Result<Option<String>, Failure> {
    match run("nft", &["--check", "-f", "-"], &filters(tag, plan), false) {
        Ok(_) => Ok(None),
        Err(Failure::Refused { says, .. }) if !says.is_empty() => Ok(Some(faults::of_rules(&says))),
        // It did not run, or was killed: no port is to blame.
        Err(e) => Err(e),
    }
}

/// Frees the connections of ports that have left.
fn prune(tag: &str, plan: &Plan) -> Result<(), Failure> {
    let text = flows::prune(tag, plan, &run("nft", &["--terse", "list", "sets", "bridge"], "", false)?);
    if text.is_empty() { Ok(()) } else { load(tag, &text) }
}

/// Never leaves half a file: the host's own firewall may include it.
fn save(path: &Path, text: &str) -> io::Result<()> {
    let new = path.with_extension("new");
    let mut file = File::create(&new)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    fs::rename(new, path)
}

impl Firewall {
    pub fn new(tag: &str) -> Firewall {
        let (loaded, quarantine) = Default::default();
        Firewall { tag: tag.to_owned(), loaded, quarantine, file: None, guard: None }
    }

    /// Loads the plan's filters. Ports whose filters the kernel refuses are closed, and returned.
    pub fn apply(&mut self, plan: &Plan) -> Result<Faults, Failure> {
        let tag = &self.tag;
        let taps = flows::taps(plan);
        let mut text = filters(tag, &self.quarantine.apply(plan));
        let mut loaded = lock(&self.loaded);
        let has_new_flows = loaded.taps.as_ref() != Some(&taps);
        if !has_new_flows && text == loaded.filters {
            return Ok(self.quarantine.faults());
        }
        if has_new_flows {
            let whole = flows::flows(tag, plan);
            if loaded.taps.as_ref().is_none_or(|old| load(tag, &flows::update(tag, plan, old)).is_err()) {
                load_with_flows(tag, &whole)?;
            }
            (loaded.flows, loaded.taps) = (whole, Some(taps));
        }
        if load(tag, &text).is_err() {
            // The search takes many runs of `nft`. A reload must not wait for them.
            drop(loaded);
            self.quarantine.search(plan, |plan| check(tag, plan))?;
            text = filters(tag, &self.quarantine.apply(plan));
            loaded = lock(&self.loaded);
            load(tag, &text)?;
        }
        loaded.filters = text;
        let whole = loaded.text();
        drop(loaded);
        if has_new_flows && let Err(e) = prune(tag, plan) {
            tracing::warn!("the connections of former ports stay: {e}");
        }
        if let Some(path) = &self.file
            && let Err(e) = save(path, &whole)
        {
            tracing::warn!("the filters are not saved in {}: {e}", path.display());
            // An outdated copy would bring removed rules back.
            let _ = fs::remove_file(path);
        }
        Ok(self.quarantine.faults())
    }

    /// Keeps the tables in force from now on, as long as this value lives.
    pub fn watch(&mut self, watch: Watch) -> Result<(), Failure> {
        let failed = |source| Failure::Program { program: "nft", source };
        let (tag, bridge) = (self.tag.clone(), watch.nat_bridge.as_ref());
        // With our pid, because the tables of an earlier process may still be on their way out.
        let guard = guard::guard(&format!("{tag}-guard{}", std::process::id()), bridge);
        self.guard = Some(Guard::start(guard).map_err(failed)?);
        let socket = subscribe().map_err(failed)?;

        let mut loaded = lock(&self.loaded);
        loaded.nat_bridge = bridge.map(NatBridge::rules).unwrap_or_default();
        if let Some(saved) = watch.file.as_ref().and_then(|path| fs::read_to_string(path).ok()) {
            match load_with_flows(&tag, &saved) {
                Ok(()) => loaded.filters = saved,
                Err(e) => tracing::warn!("the saved filters do not load: {e}"),
            }
        }
        if bridge.is_some() {
            load(&tag, &loaded.nat_bridge)?;
        }
        drop(loaded);

        let mut tables = vec![tag.clone(), flows::table(&tag), tunnels::table(&tag)];
        tables.extend(bridge.map(|bridge| bridge.name().to_owned()));
        let (notices, loaded) = (Notices::new(&tag, tables), Arc::downgrade(&self.loaded));
        let thread = thread::Builder::new().name("firewall".to_owned());
        thread.spawn(move || follow(&socket, notices, &tag, &loaded)).map_err(failed)?;
        self.file = watch.file;
        Ok(())
    }

    /// Removes the tables of the plan.
    pub fn remove(&mut self) -> Result<(), Failure> {
        let mut loaded = lock(&self.loaded);
        let tag = &self.tag;
        let tables = [("bridge", tag), ("bridge", &flows::table(tag)), ("inet", &tunnels::table(tag))];
        load(tag, &tables.map(|(family, table)| removal(family, table)).concat())?;
        (loaded.flows, loaded.taps, loaded.filters) = Default::default();
        Ok(())
    }
}

fn subscribe() -> io::Result<OwnedFd> {
    let socket = net::socket_with(
        AddressFamily::NETLINK,
        SocketType::RAW,
        SocketFlags::CLOEXEC,
        Some(netlink::NETFILTER),
    )?;
    // In a user namespace only the second is allowed.
    sockopt::set_socket_recv_buffer_size_force(&socket, BACKLOG)
        .or_else(|_| sockopt::set_socket_recv_buffer_size(&socket, BACKLOG))?;
    net::bind(&socket, &SocketAddrNetlink::new(0, NFTABLES_GROUP))?;
    Ok(socket)
}

/// Waits until another program has changed our tables, and reads the notifications that wait behind that.
/// Lost notifications count as a change.
fn await_change(socket: &OwnedFd, notices: &mut Notices) -> io::Result<()> {
    let (mut datagram, mut is_changed) = (vec![0; DATAGRAM], false);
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
