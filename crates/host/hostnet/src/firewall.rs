//! [`Firewall`]: the tables that filter this host's guests, kept in force against other programs.
//!
//! A host's own firewall may flush all tables: Debian's `nftables.service` does at each start, reload and
//! stop. So a thread follows the kernel's notices of changes, and loads the tables again when they are gone.
//! Meanwhile a guard table closes the guests. It belongs to an `nft` process of ours, and the kernel lets no
//! other program remove it (Linux 5.13 and later). It ends with this process, and the filters stay.

use crate::program::{Failure, run};
use hostnet_core::quarantine::quarantine;
use hostnet_core::{Plan, flows, isolation, rules};
use rustix::io::Errno;
use rustix::net::netlink::{self, SocketAddrNetlink};
use rustix::net::{self, AddressFamily, RecvFlags, SocketFlags, SocketType};
use std::io::{self, BufRead, BufReader, Write};
use std::os::fd::OwnedFd;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::thread;
use std::time::Duration;

/// `NFNLGRP_NFTABLES` of `linux/netfilter/nfnetlink.h`, as a mask of groups.
const NFTABLES_GROUP: u32 = 1 << 6;
/// The pause before a load that has failed is tried again.
const RETRY: Duration = Duration::from_millis(500);

/// The text that is loaded, while there are guests to filter. Its lock is held while `nft` works.
type Loaded = Mutex<Option<String>>;

/// The tables of one tag in this process's network namespace.
#[derive(Debug)]
pub struct Firewall {
    tag: String,
    /// The filters of the last plan, refused ports included.
    wanted: String,
    loaded: Arc<Loaded>,
    guard: Option<Child>,
}

fn lock(loaded: &Loaded) -> MutexGuard<'_, Option<String>> {
    loaded.lock().unwrap_or_else(PoisonError::into_inner)
}

fn load(text: &str) -> Result<(), Failure> {
    run("nft", &["-f", "-"], text, false).map(drop)
}

impl Firewall {
    pub fn new(tag: &str) -> Firewall {
        Firewall { tag: tag.to_owned(), wanted: String::new(), loaded: Arc::default(), guard: None }
    }

    fn text(&self, plan: &Plan) -> String {
        flows::flows(&self.tag) + &rules::rules(&self.tag, plan) + &isolation::rules(&self.tag, plan)
    }

    /// Loads the plan's filters. A port whose filters the kernel refuses is closed, and logged.
    pub fn apply(&mut self, plan: &Plan) -> Result<(), Failure> {
        let wanted = self.text(plan);
        if wanted == self.wanted {
            return Ok(());
        }
        let mut loaded = lock(&self.loaded);
        let mut text = wanted.clone();
        if load(&text).is_err() {
            let check = |plan: &Plan| run("nft", &["--check", "-f", "-"], &self.text(plan), false).map(drop);
            let (rest, refused) = quarantine(plan, check)?;
            for port in refused {
                tracing::error!(
                    "port {} is closed, because its filters are refused: {}",
                    port.port,
                    port.reason
                );
            }
            text = self.text(&rest);
            load(&text)?;
        }
        *loaded = (!plan.ports.is_empty()).then_some(text);
        self.wanted = wanted;
        Ok(())
    }

    /// Keeps the filters in force from now on, as long as this value lives.
    pub fn watch(&mut self) -> Result<(), Failure> {
        let failed = |source| Failure::Program { program: "nft", source };
        let (notices, tag, loaded) =
            (subscribe().map_err(failed)?, self.tag.clone(), Arc::downgrade(&self.loaded));
        let thread = thread::Builder::new().name("firewall".to_owned());
        thread.spawn(move || follow(&notices, &tag, &loaded)).map_err(failed)?;
        self.guard = Some(start_guard(&self.tag).map_err(failed)?);
        Ok(())
    }

    /// Removes the tables.
    pub fn remove(&mut self) -> Result<(), Failure> {
        let mut loaded = lock(&self.loaded);
        let tables = [self.tag.clone(), flows::table(&self.tag)];
        // (To add a table first makes the removal right whether it is there or not.)
        load(&tables.map(|t| format!("table bridge {t}\ndelete table bridge {t}\n")).concat())?;
        (*loaded, self.wanted) = (None, String::new());
        Ok(())
    }
}

impl Drop for Firewall {
    fn drop(&mut self) {
        // Waiting closes its input, which ends it.
        let _ = self.guard.as_mut().map(Child::wait);
    }
}

fn start_guard(tag: &str) -> io::Result<Child> {
    let mut nft = Command::new("nft");
    // It would keep a history of its lines in the home folder.
    nft.arg("-i").env("HOME", "/nonexistent");
    let mut nft = nft.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn()?;
    // With our pid, because the table of an earlier process may still be on its way out.
    let table = rules::guard(&format!("{tag}-guard{}", std::process::id()));
    nft.stdin.as_mut().map(|input| writeln!(input, "{table}")).transpose()?;
    let errors = nft.stderr.take().map(BufReader::new);
    thread::Builder::new().name("guard".to_owned()).spawn(move || {
        for line in errors.into_iter().flat_map(BufRead::lines).map_while(Result::ok) {
            tracing::warn!("guests stay open while flushed filters are loaded again: nft: {line}");
        }
    })?;
    Ok(nft)
}

fn subscribe() -> io::Result<OwnedFd> {
    let socket = net::socket_with(
        AddressFamily::NETLINK,
        SocketType::RAW,
        SocketFlags::CLOEXEC,
        Some(netlink::NETFILTER),
    )?;
    net::bind(&socket, &SocketAddrNetlink::new(0, NFTABLES_GROUP))?;
    Ok(socket)
}

/// Waits for a change of any table, and drops the notices that wait behind it. Lost notices are a change,
/// too.
fn await_change(notices: &OwnedFd) -> io::Result<()> {
    let mut flags = RecvFlags::empty();
    loop {
        match net::recv(notices, &mut [0; 16], flags) {
            Ok(_) | Err(Errno::NOBUFS) => flags = RecvFlags::DONTWAIT,
            Err(Errno::INTR) => {}
            Err(Errno::AGAIN) => return Ok(()),
            Err(e) => return Err(e.into()),
        }
    }
}

/// Whether both tables still have rules. A flush of a table or of all leaves none in these chains.
fn is_in_force(tag: &str) -> bool {
    [(tag.to_owned(), "mark-forward"), (flows::table(tag), "recall-forward")].iter().all(|(table, chain)| {
        let listed = run("nft", &["--terse", "list", "chain", "bridge", table, chain], "", false);
        listed.is_ok_and(|text| text.contains("meta mark"))
    })
}

fn follow(notices: &OwnedFd, tag: &str, loaded: &Weak<Loaded>) {
    let restore = |loaded: &Loaded| match &*lock(loaded) {
        Some(text) if !is_in_force(tag) => {
            load(text).map(|()| tracing::warn!("another program removed the guests' filters: they are back"))
        }
        _ => Ok(()),
    };
    loop {
        if let Err(e) = await_change(notices) {
            return tracing::error!("removed filters will not come back: netlink: {e}");
        }
        loop {
            match loaded.upgrade().map(|loaded| restore(&loaded)) {
                None => return,
                Some(Ok(())) => break,
                Some(Err(e)) => tracing::error!("the guests' filters are gone, and do not load: {e}"),
            }
            thread::sleep(RETRY);
        }
    }
}
