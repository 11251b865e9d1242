//! [`Admin`]: a client as its administrator sees it. Its options while it runs, its log, its admin socket.
//!
//! Options come from the program, the monitors and the socket. Whoever goes by them hears of changes
//! ([`Follower`]). Without a socket and a log, nothing here costs anything.

use crate::conf::Conf;
use crate::local::Shell;
use crate::show;
use messages::{MConfig, Message};
use rados_core::{Client, Follower};
use runtime::asok::{BoundSocket, pretty};
use runtime::common::{ConfigObserver, register_common};
use runtime::log::is_of_log;
use runtime::{AdminSocket, Log, PerfCounters, System};
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::{Rc, Weak};
use std::time::Duration;
use types::{AddrVec, Epoch};

/// A request that waits longer is slow (`objecter_timeout`).
const SLOW: Duration = Duration::from_secs(10);

/// A running client's options, log and admin socket.
pub(crate) struct Admin {
    conf: Conf,
    log: Option<Log>,
    socket: RefCell<Option<(AdminSocket, BoundSocket)>>,
    counters: PerfCounters,
    followers: RefCell<Vec<Weak<dyn Follower>>>,
    /// Requests that the log has called slow.
    slow: RefCell<BTreeSet<u64>>,
    is_blocklisted: Cell<bool>,
}

impl Admin {
    /// Nothing is open yet. The log is that of the client's thread, if it has one of its own.
    pub fn new(conf: Conf, log: Option<Log>) -> Admin {
        Admin {
            conf,
            log,
            socket: RefCell::default(),
            counters: PerfCounters::new(),
            followers: RefCell::default(),
            slow: RefCell::default(),
            is_blocklisted: Cell::new(false),
        }
    }

    /// The client's configuration.
    pub fn conf(&self) -> &Conf {
        &self.conf
    }

    // ---- the socket ---------------------------------------------------------------------------------------

    /// Opens the socket that the configuration names. Without one, the client goes on.
    pub fn open(shell: &Rc<Shell>) {
        let admin = &shell.admin;
        let config = admin.conf.config.clone();
        if config.borrow().str("admin_socket").is_empty() {
            return;
        }

        let socket = AdminSocket::new(types::Release::NEWEST.version);
        let weak = Rc::downgrade(shell);
        let for_options = weak.clone();
        let counter = weak.clone();
        let for_requests = weak;
        let tell = move |names: &[String]| {
            if let Some(shell) = for_options.upgrade() {
                shell.apply_timeouts();
                shell.admin.tell_followers(names);
            }
            Ok(())
        };

        let count = move || match counter.upgrade() {
            Some(shell) => {
                show::count(&shell.core.borrow(), &shell.admin.counters);
                shell.admin.counters.clone()
            }
            None => PerfCounters::new(),
        };

        let observer = ConfigObserver { on_change: Rc::new(tell), ..ConfigObserver::of_table() };
        register_common(&socket, &config, Rc::new(count), admin.log.clone(), observer);
        socket.register("objecter_requests", "show in-progress osd requests", move |_| {
            match for_requests.upgrade() {
                Some(shell) => (0, pretty(&show::requests(&shell.core.borrow(), System::now()))),
                None => (108, "the client ends".to_owned()),
            }
        });

        let bound = socket.open(&config.borrow());
        match bound {
            Ok(bound) => *admin.socket.borrow_mut() = bound.map(|bound| (socket, bound)),
            Err(e) => tracing::error!(target: "rados", "{e}"),
        }
    }

    /// Closes it.
    pub fn close(&self) {
        drop(self.socket.take());
    }

    /// Its commands, while it is open, and the counters that it shows.
    pub fn socket(&self) -> Option<(AdminSocket, PerfCounters)> {
        self.socket.borrow().as_ref().map(|(socket, _)| (socket.clone(), self.counters.clone()))
    }

    // ---- options ------------------------------------------------------------------------------------------

    /// The monitors say what they have for this client.
    pub fn central(&self, msg: &Message) {
        match msg.decode::<MConfig>() {
            Ok(m) => {
                let changed = self.conf.config.borrow_mut().set_mon_values(&m.config);
                self.changed(&changed);
            }
            Err(e) => tracing::warn!(target: "rados", "options from a monitor cannot be understood: {e}"),
        }
    }

    /// Options have other values now.
    pub fn changed(&self, names: &[String]) {
        if names.is_empty() {
            return;
        }

        if let Some(log) = self.log.as_ref().filter(|_| names.iter().any(|n| is_of_log(n))) {
            log.configure(&self.conf.config());
        }
        tracing::info!(target: "rados", "options changed: {}", names.join(" "));
        self.tell_followers(names);
    }

    /// Tells somebody of changes, for as long as it lives.
    pub fn follow(&self, who: Weak<dyn Follower>) {
        let mut all = self.followers.borrow_mut();
        if all.len() == all.capacity() {
            // (Images come and go.)
            all.retain(|f| f.strong_count() > 0);
        }
        all.push(who);
    }

    fn tell_followers(&self, names: &[String]) {
        let all: Vec<_> = self.followers.borrow().iter().filter_map(Weak::upgrade).collect();
        all.iter().for_each(|f| f.options_changed(names));
    }

    // ---- the log ------------------------------------------------------------------------------------------

    /// Time passes: requests that became slow are reported once.
    pub fn report_slow_requests(&self, client: &Client) {
        if !tracing::enabled!(target: "objecter", tracing::Level::WARN) {
            return;
        }

        let late: Vec<(u64, String)> = client.late(System::now(), SLOW).collect();
        let mut reported = self.slow.borrow_mut();
        for (tid, request) in late.iter().filter(|(tid, _)| !reported.contains(tid)) {
            tracing::warn!(target: "objecter", "slow request, {SLOW:?} without an answer: tid {tid}: {request}");
        }

        *reported = late.into_iter().map(|(tid, _)| tid).collect();
    }

    /// A new map came.
    pub fn on_map(&self, client: &Client, addrs: &AddrVec) {
        let map = client.map();
        if map.epoch > Epoch(0) {
            tracing::debug!(target: "objecter", "osdmap e{}", map.epoch);
        }

        let is_out = addrs.0.iter().any(|a| map.is_blocklisted(a));
        match (self.is_blocklisted.replace(is_out), is_out) {
            (false, true) => {
                tracing::error!(target: "rados", "this client ({addrs}) is blocklisted: OSDs refuse it")
            }
            (true, false) => {
                tracing::info!(target: "rados", "this client ({addrs}) is not blocklisted any more")
            }
            _ => {}
        }
    }
}
