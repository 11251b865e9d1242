//! The shell of the clients in the simulation.

use crate::client::{Client, Output};
use crate::clock::Clock;
use crate::net::{MONITOR, Process, address};
use crate::world::{Ev, Mount, World};
use cephx::caps::MdsCap;
use fs_types::client::{
    MClientCapRelease, MClientCaps, MClientLease, MClientReconnect, MClientReply, MClientRequest,
    MClientSession, MClientSnap, decode_snap_trace,
};
use mds_core::ClientPeer;
use mds_core::daemon::Event;
use messages::{Message, Payload};
use sim::clock::{MS, SEC};
use types::{AddrType, AddrVec};

/// A message between client and MDS, for the trace.
pub fn describe(message: &Message) -> String {
    let tid = message.header.tid;
    let text = match message.header.kind {
        MClientRequest::KIND => message.decode().map(|m: MClientRequest| {
            format!("request {tid} {} {:?} {:?} {:?} {:?}", m.op.name(), m.path, m.path2, m.flags, m.releases)
        }),
        MClientReply::KIND => message.decode().and_then(|m: MClientReply| {
            let trace = m.decode_trace()?;
            let lease = trace.dentry.as_ref().map(|dentry| dentry.lease.duration_ms);
            let stats = trace.dentry.iter().map(|dentry| &dentry.dir).chain(&trace.target);
            let caps: Vec<_> =
                stats.map(|s| (s.ino, s.cap.caps, s.cap.seq, s.version, s.size, s.max_size)).collect();
            Ok(format!("reply {tid} = {}, safe: {}, {caps:?}, lease {lease:?}", m.result, m.safe))
        }),
        MClientCaps::KIND => message.decode().map(|m: MClientCaps| {
            let cap = format!(
                "{} seq {} wanted {} dirty {} follows {}",
                m.caps, m.seq, m.wanted, m.dirty, m.snap_follows
            );
            format!(
                "{:?} {tid} {} {cap}, size {}/{} mode {}",
                m.op,
                m.ino,
                m.size,
                m.max_size,
                m.mode.permissions()
            )
        }),
        MClientSnap::KIND => message.decode().and_then(|m: MClientSnap| {
            Ok(format!("realms {:?} {:?} {:?}", m.op, m.split_inos, decode_snap_trace(&m.trace)?))
        }),
        MClientSession::KIND => {
            message.decode().map(|m: MClientSession| format!("session {:?} {}", m.op, m.seq))
        }
        MClientLease::KIND => message.decode().map(|m: MClientLease| format!("{m:?}")),
        MClientCapRelease::KIND => message.decode().map(|m: MClientCapRelease| format!("{m:?}")),
        MClientReconnect::KIND => message.decode().map(|m: MClientReconnect| {
            format!(
                "reconnect {:?}",
                m.caps.iter().map(|cap| (cap.ino, cap.issued, cap.wanted)).collect::<Vec<_>>()
            )
        }),
        kind => Ok(format!("kind {kind}")),
    };
    text.unwrap_or_else(|e| e.to_string())
}

impl World {
    /// Starts a client. It opens its session with its first call.
    pub fn mount(&mut self) -> Process {
        let id = self.new_process();
        let mut client = Client::default();
        client.id = id;
        client.clock = Clock::draw(&mut self.rng);
        client.is_like_linux = self.rng.one_in(2);
        client.cap_delay = *self.rng.pick(&[0, SEC, 5 * SEC]);
        client.page_size = *self.rng.pick(&[0, 0, 1, 3]);

        let mount = Mount {
            client,
            connection: None,
            is_evicted: false,
            may_be_evicted: self.may_miss_revoke_timeout(),
            locked: None,
            next_call: None,
            truncated: None,
        };

        self.mounts.insert(id, mount);
        self.send(MONITOR, id, Ev::Map(id, self.mdsmap.clone()));
        self.after(SEC, Ev::ClientTick(id));
        id
    }

    /// Starts a client that takes part in the workload.
    pub fn mount_for_load(&mut self) {
        let id = self.mount();
        self.after(MS, Ev::NextCall(id));
    }

    pub fn tick_client(&mut self, id: Process) {
        if self.mounts.contains_key(&id) {
            self.after(SEC, Ev::ClientTick(id));
            self.with_client(id, Client::tick);
        }
    }

    pub fn deliver(&mut self, id: Process, connection: u64, message: Option<Message>) {
        if self.mounts.get(&id).and_then(|mount| mount.connection).is_some_and(|(_, open)| open == connection)
        {
            self.with_client(id, |client| match &message {
                Some(message) => client.handle_message(message),
                None => client.session_ended(),
            });
        }
    }

    /// Lets a client act, and does what it wants.
    pub fn with_client(&mut self, id: Process, act: impl FnOnce(&mut Client)) {
        let Some(mount) = self.mounts.get_mut(&id) else { return };
        mount.client.now = self.now;
        mount.client.is_data_stalled = self.now < self.osd.data.stalled_until;
        act(&mut mount.client);

        for output in std::mem::take(&mut mount.client.out) {
            let Some(mount) = self.mounts.get_mut(&id) else { return };
            match output {
                Output::Connect(mds) => self.connect(id, mds),
                Output::Send(message) => {
                    if let Some((mds, connection)) = mount.connection {
                        self.note(|| format!("client.{id} > mds {mds}: {}", describe(&message)));
                        self.send(id, mds, Ev::Daemon(mds, Event::Client(connection, message)));
                    }
                }
                Output::WriteBack(ino) => {
                    let wait = self.rng.below(30 * MS);
                    self.after(wait, Ev::WrittenBack(id, ino));
                }
                Output::Ended
                    if mount.client.is_unmounting() && mount.client.is_idle() && !mount.is_evicted =>
                {
                    self.mounts.remove(&id);
                }
                Output::Ended => {
                    self.evicted(id);
                    self.kill_client(id);
                }
                _ if mount.is_evicted => {}
                output => self.judge(id, output),
            }
        }
    }

    /// The end of a lossless connection may never reach the other side.
    fn connect(&mut self, id: Process, mds: Option<AddrVec>) {
        let new = mds.map(|addrs| (Process::from(addrs.0[0].nonce), self.number()));
        let Some(mount) = self.mounts.get_mut(&id) else { return };
        if let Some((mds, connection)) = std::mem::replace(&mut mount.connection, new)
            && self.rng.one_in(2)
        {
            self.send(id, mds, Ev::Daemon(mds, Event::ClientClosed(connection)));
        }

        let Some((mds, connection)) = new else { return };
        let Some(process) = self.daemons.get_mut(&mds) else { return };
        process.connections.insert(connection, id);

        let peer = ClientPeer {
            global_id: id,
            entity: "client.admin".into(),
            addr: address(AddrType::Any, id),
            features: types::features::SUPPORTED,
            rights: MdsCap::parse("allow *").expect("a capability"),
        };
        self.send(id, mds, Ev::Daemon(mds, Event::ClientOpened(connection, Box::new(peer))));
    }

    /// The process is on the blocklist, or its session has ended against its will.
    pub fn evicted(&mut self, id: Process) {
        let Some(mount) = self.mounts.get_mut(&id).filter(|mount| !mount.is_evicted) else { return };
        if !mount.may_be_evicted {
            return self.fail(format!("client.{id} is evicted without a reason"));
        }
        self.count("evictions");
        self.give_up_on(id);
    }

    pub fn kill_client(&mut self, id: Process) {
        if self.mounts.get(&id).is_some_and(|mount| !mount.is_evicted) {
            self.give_up_on(id);
        }
        self.connect(id, None);
        self.mounts.remove(&id);
    }

    /// Another client takes this one's place in the workload.
    fn give_up_on(&mut self, id: Process) {
        self.note(|| format!("the unsafe changes of client.{id} are in doubt"));
        self.mounts.entry(id).and_modify(|mount| mount.is_evicted = true);
        self.model.doubt(id);
        self.pending.retain(|_, pending| pending.client != id);
        self.dead_clients.push(id);
        self.mount_for_load();
    }
}
