//! [`Links`]: the sessions between members. One that we dial to each of them, over which we speak, and those
//! that they dialed, on which we hear.
//!
//! Only holders of the members' key get here. Messages to a member without a session are lost, and the
//! quorum's machine repeats what matters. Messages to the leader wait for a session. Large envelopes travel
//! in pieces, so that heartbeats find their way between them.

use bytes::Bytes;
use messages::Message;
use net::{Connection, Messenger, Policy};
use replica::message;
use replica::wire::{Hello, Piece, QuorumBytes};
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};
use types::{AddrVec, EntityType, Utime};

/// How often [`Links::tick`] is due.
pub(crate) const TICK: Duration = Duration::from_millis(250);
/// A session that is not ready after so long is dialed again.
const DIAL_MAX: Duration = Duration::from_secs(2);
/// Pause between two attempts.
const RETRY: Duration = Duration::from_millis(200);
/// A member that has not acknowledged a keepalive for so long is dialed anew: its answers may be lost in a
/// dead connection.
const SILENCE_MAX: Duration = Duration::from_secs(3);
/// Sessions that we dial at most.
const LINKS_MAX: usize = 64;
/// Larger envelopes travel in pieces of this size.
const PIECE_BYTES: usize = 1 << 20;
/// Messages that wait for a session with the leader.
const WAITING_MAX: usize = 10_000;

/// A session that we dial.
struct Link {
    addrs: AddrVec,
    conn: Option<Connection>,
    ready: bool,
    dialed_at: Instant,
    retry_at: Instant,
    waiting: VecDeque<Message>,
    pieces: VecDeque<Message>,
}

/// The kind of a session that ended.
pub(crate) enum Ended {
    /// One that we dialed to this member, and that had been ready.
    Dialed(String),
    /// One that a member dialed.
    Heard,
    /// One that we dialed in vain, or that is gone already.
    Nothing,
    /// None between members.
    Other,
}

pub(crate) struct Links {
    messenger: OnceCell<Messenger>,
    hello: RefCell<Hello>,
    dialed: RefCell<BTreeMap<String, Link>>,
    heard: RefCell<BTreeMap<u64, Connection>>,
    next_piece: Cell<u64>,
}

impl Links {
    /// Nobody is dialed yet.
    pub fn new(hello: Hello) -> Links {
        Links {
            messenger: OnceCell::new(),
            hello: RefCell::new(hello),
            dialed: RefCell::default(),
            heard: RefCell::default(),
            next_piece: Cell::new(1),
        }
    }

    /// Tells which messenger to dial with.
    pub fn set_messenger(&self, m: Messenger) {
        let _ = self.messenger.set(m);
    }

    /// Says this first on each session from now on, and at once on those that are ready.
    pub fn set_hello(&self, hello: Hello) {
        if *self.hello.borrow() == hello {
            return;
        }
        self.send_all(&message(&hello));
        *self.hello.borrow_mut() = hello;
    }

    /// Dials these from now on, by name; others stay when `keep` says so. Answers whose sessions ended by
    /// that.
    pub fn set_members(
        &self,
        members: impl IntoIterator<Item = (String, AddrVec)>,
        keep: impl Fn(&str) -> bool,
    ) -> Vec<String> {
        let own = self.hello.borrow().name.clone();
        let mut desired: BTreeMap<String, AddrVec> = members.into_iter().filter(|(n, _)| *n != own).collect();
        let mut ended = Vec::new();
        let mut links = self.dialed.borrow_mut();
        links.retain(|name, l| {
            let stays = match desired.get(name) {
                Some(addrs) => *addrs == l.addrs,
                None => keep(name),
            };
            if stays {
                desired.remove(name);
            } else if let Some(c) = l.conn.take() {
                c.mark_down();
                ended.extend(l.ready.then(|| name.clone()));
            }

            stays
        });

        for (name, addrs) in desired {
            add_link(&mut links, name, addrs);
        }

        ended
    }

    /// Dials a member, if nobody of this name is dialed.
    pub fn dial(&self, name: String, addrs: AddrVec) {
        let mut links = self.dialed.borrow_mut();
        if !links.contains_key(&name) {
            add_link(&mut links, name, addrs);
        }
    }

    /// Dials and gives up what is silent. Answers whose sessions ended by that.
    pub fn tick(&self, now: Utime) -> Vec<String> {
        let Some(m) = self.messenger.get() else { return vec![] };
        let at = Instant::now();
        let mut ended = Vec::new();
        for (name, l) in self.dialed.borrow_mut().iter_mut() {
            if let Some(c) = &l.conn {
                let age = at.duration_since(l.dialed_at);
                let silent = now.since(c.last_keepalive_ack()) > SILENCE_MAX && age > SILENCE_MAX;
                if (!l.ready && age > DIAL_MAX) || (l.ready && silent) {
                    c.mark_down();
                    if l.drop_session(at) {
                        ended.push(name.clone());
                    }
                } else if l.ready {
                    c.keepalive();
                }
            }

            if l.conn.is_none() && at >= l.retry_at {
                l.dialed_at = at;
                l.conn = Some(m.connect_with(EntityType::MON, &l.addrs, Policy::lossy_client()));
            }
        }

        ended
    }

    /// Sends the next piece of what is large; true while there are more.
    pub fn send_pieces(&self) -> bool {
        let mut more = false;
        for l in self.dialed.borrow_mut().values_mut().filter(|l| l.ready) {
            if let (Some(c), Some(piece)) = (&l.conn, l.pieces.pop_front()) {
                c.send(piece);
            }
            more |= !l.pieces.is_empty();
        }

        more
    }

    /// The member at the other end of a session that we dialed.
    pub fn name_of(&self, conn: &Connection) -> Option<String> {
        let links = self.dialed.borrow();
        links.iter().find(|(_, l)| l.conn.as_ref() == Some(conn)).map(|(n, _)| n.clone())
    }

    /// A session that we dialed is ready: says hello, sends what waited. Answers the member's name.
    pub fn connected(&self, conn: &Connection) -> Option<String> {
        let name = self.name_of(conn)?;
        let mut links = self.dialed.borrow_mut();
        let l = links.get_mut(&name)?;
        l.ready = true;
        conn.send(message(&*self.hello.borrow()));
        conn.keepalive();

        for m in l.waiting.drain(..) {
            conn.send(m);
        }

        Some(name)
    }

    /// A member dialed us.
    pub fn accepted(&self, conn: &Connection) {
        self.heard.borrow_mut().insert(conn.id(), conn.clone());
    }

    /// True for a session that a member dialed.
    pub fn is_heard(&self, conn: &Connection) -> bool {
        self.heard.borrow().contains_key(&conn.id())
    }

    /// Sends back on a session that a member dialed.
    pub fn reply(&self, id: u64, msg: Message) {
        if let Some(c) = self.heard.borrow().get(&id) {
            c.send(msg);
        }
    }

    /// Ends a session that a member dialed.
    pub fn hang_up(&self, id: u64) {
        if let Some(c) = self.heard.borrow_mut().remove(&id) {
            c.mark_down();
        }
    }

    /// A session ended by itself.
    pub fn reset(&self, conn: &Connection) -> Ended {
        if self.heard.borrow_mut().remove(&conn.id()).is_some() {
            return Ended::Heard;
        }
        let Some(name) = self.name_of(conn) else { return Ended::Other };
        let mut links = self.dialed.borrow_mut();
        match links.get_mut(&name).is_some_and(|l| l.drop_session(Instant::now())) {
            true => Ended::Dialed(name),
            false => Ended::Nothing,
        }
    }

    /// Sends an envelope of the quorum's machine; lost without a session.
    pub fn send_envelope(&self, name: &str, data: Bytes) {
        let mut links = self.dialed.borrow_mut();
        let Some(l) = links.get_mut(name).filter(|l| l.ready) else { return };
        let Some(c) = &l.conn else { return };
        if data.len() <= 2 * PIECE_BYTES {
            return c.send(message(&QuorumBytes(data)));
        }

        let id = self.next_piece.replace(self.next_piece.get() + 1);
        let total = data.len() as u64;

        // A newer one takes the place of what is on its way.
        l.pieces.clear();
        for offset in (0..data.len()).step_by(PIECE_BYTES) {
            let piece = data.slice(offset..(offset + PIECE_BYTES).min(data.len()));
            l.pieces.push_back(message(&Piece { id, offset: offset as u64, total, data: piece }));
        }
    }

    /// Sends to a member; lost without a session.
    pub fn send(&self, name: &str, msg: Message) {
        let links = self.dialed.borrow();
        if let Some(c) = links.get(name).filter(|l| l.ready).and_then(|l| l.conn.as_ref()) {
            c.send(msg);
        }
    }

    /// Sends to a member; waits for a session.
    pub fn send_or_wait(&self, name: &str, msg: Message) {
        let mut links = self.dialed.borrow_mut();
        let Some(l) = links.get_mut(name) else { return };
        match &l.conn {
            Some(c) if l.ready => c.send(msg),
            _ if l.waiting.len() < WAITING_MAX => l.waiting.push_back(msg),
            _ => tracing::warn!("more than {WAITING_MAX} messages wait for {name}: one is dropped"),
        }
    }

    /// The messages that wait for a member.
    #[cfg(feature = "testing")]
    pub fn waiting_for(&self, name: &str) -> Vec<Message> {
        self.dialed.borrow().get(name).map(|l| l.waiting.iter().cloned().collect()).unwrap_or_default()
    }

    /// Drops the messages that wait for a session.
    pub fn forget_waiting(&self) {
        for l in self.dialed.borrow_mut().values_mut() {
            l.waiting.clear();
        }
    }

    /// Sends to everyone whom we can speak to.
    pub fn send_all(&self, msg: &Message) {
        for l in self.dialed.borrow().values().filter(|l| l.ready) {
            if let Some(c) = &l.conn {
                c.send(msg.clone());
            }
        }
    }
}

impl Link {
    /// Forgets the session; true when it had been ready.
    fn drop_session(&mut self, at: Instant) -> bool {
        self.conn = None;
        self.pieces.clear();
        self.retry_at = at + RETRY;
        std::mem::replace(&mut self.ready, false)
    }
}

fn add_link(links: &mut BTreeMap<String, Link>, name: String, addrs: AddrVec) {
    if links.len() >= LINKS_MAX {
        return tracing::warn!("more than {LINKS_MAX} members: {name} is not dialed");
    }

    let at = Instant::now();
    let link = Link {
        addrs,
        conn: None,
        ready: false,
        dialed_at: at,
        retry_at: at,
        waiting: VecDeque::new(),
        pieces: VecDeque::new(),
    };
    links.insert(name, link);
}
