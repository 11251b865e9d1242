//! Replicated counters: a whole program round a machine, one process a member.
//!
//! `counters NAME DIR MEMBERS KEY [--founds]`: DIR is the member's folder, with its store and the Unix socket
//! `clients`. MEMBERS is a file with a line `name address` for each member; it is followed while the program
//! runs, so a member may come back at another address. KEY is the members' key. One member of a new Raft
//! group is started with `--founds`, and must be there for it to begin. It prints `listens ADDRESS` once, and
//! `leader NAME` whenever another one leads.
//!
//! A client says `client NUMBER` first, then `add ID COUNTER N` and `read ID COUNTER`, and hears `ID SUM`.
//! When the connection ends without that, it asks any member again, as the same client with the same id:
//! nothing is added twice. The kernel says whose process it is; a client's number counts only among the
//! clients of its user.

use anyhow::{Context, bail};
use cephx::CryptoKey;
use counters::{Add, Caller, Counters, Nothing, Read, Sum};
use messages::Message;
use net::{Messenger, MessengerConfig, Policy};
use quorum::NodeId;
use raft_group::{Host, MemberKey, MembersOnly, RaftGroup, quorum_config, store};
use replica::{Event, MemberConfig, QuorumInfo, SessionId, message};
use runtime::System;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::rc::{Rc, Weak};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::unix::OwnedWriteHalf;
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::mpsc;
use types::{AddrType, AddrVec, EntityAddr, EntityName, EntityType, Fsid, Utime};

/// A client that does not read so many answers is cut off.
const UNREAD_MAX: usize = 1000;
/// Longest line of a client.
const LINE_MAX: u64 = 1024;
/// How often the file of members is read.
const FOLLOW: Duration = Duration::from_millis(100);

struct Program {
    raft_group: Rc<RaftGroup<Counters>>,
    clients: RefCell<BTreeMap<SessionId, mpsc::Sender<Message>>>,
    next: Cell<SessionId>,
    leader: RefCell<Option<String>>,
}

impl Program {
    fn has(&self, client: SessionId) -> bool {
        self.clients.borrow().contains_key(&client)
    }
}

impl Host<Counters> for Program {
    fn now(&self) -> Utime {
        System::now()
    }

    fn send(&self, client: SessionId, msg: Message) {
        let unread = self.clients.borrow().get(&client).is_some_and(|c| c.try_send(msg).is_err());
        if unread {
            self.close(client);
        }
    }

    fn close(&self, client: SessionId) {
        // (Its task ends with the sender.)
        self.clients.borrow_mut().remove(&client);
    }

    fn carry_out(&self, effect: Nothing) {
        match effect {}
    }

    fn quorum_changed(&self, info: &QuorumInfo) {
        let before = self.leader.replace(info.leader.clone());
        if let Some(leader) = info.leader.as_ref().filter(|_| before != info.leader) {
            println!("leader {leader}");
        }
    }
}

fn members(file: &Path) -> anyhow::Result<Vec<(String, AddrVec)>> {
    let text = std::fs::read_to_string(file).with_context(|| file.display().to_string())?;
    let member = |line: &str| -> anyhow::Result<(String, AddrVec)> {
        let (name, addr) = line.split_once(' ').context("a line of the members' file is `name address`")?;
        Ok((name.to_owned(), AddrVec(vec![EntityAddr::new(AddrType::Msgr2, addr.parse()?, 0)])))
    };
    text.lines().map(member).collect()
}

/// A client's line as the message that it stands for.
fn request(line: &str) -> Option<Message> {
    let words: Vec<&str> = line.split_whitespace().collect();
    let (id, msg) = match words[..] {
        ["add", id, counter, by] => (id, message(&Add { counter: counter.to_owned(), by: by.parse().ok()? })),
        ["read", id, counter] => (id, message(&Read { counter: counter.to_owned() })),
        _ => return None,
    };
    Some(msg.with_tid(id.parse().ok()?))
}

/// Writes a client's answers until its session ends.
async fn answer(mut answers: mpsc::Receiver<Message>, mut to: OwnedWriteHalf) -> anyhow::Result<()> {
    while let Some(msg) = answers.recv().await {
        let sum = msg.decode::<Sum>()?.0.map_or("too much".to_owned(), |n| n.to_string());
        to.write_all(format!("{} {sum}\n", msg.header.tid).as_bytes()).await?;
    }
    Ok(())
}

async fn client(program: Rc<Program>, stream: UnixStream) -> anyhow::Result<()> {
    let user = stream.peer_cred()?.uid();
    let (from, to) = stream.into_split();
    let mut from = BufReader::new(from.take(LINE_MAX));
    let mut line = String::new();
    from.read_line(&mut line).await?;

    let number: u32 =
        line.trim().strip_prefix("client ").context("a client says who it is first")?.parse()?;
    let id = program.next.replace(program.next.get() + 1);
    let (answers, out) = mpsc::channel(UNREAD_MAX);
    program.clients.borrow_mut().insert(id, answers);
    tokio::task::spawn_local(answer(out, to));
    program.raft_group.event(Event::Opened(id, Caller(u64::from(user) << 32 | u64::from(number))));

    loop {
        line.clear();
        from.get_mut().set_limit(LINE_MAX);
        from.read_line(&mut line).await?;
        match request(&line) {
            Some(msg) if program.has(id) => program.raft_group.event(Event::Message(id, msg)),
            _ => break,
        }
    }

    program.close(id);
    program.raft_group.event(Event::Closed(id));
    Ok(())
}

async fn serve(
    name: String,
    dir: PathBuf,
    file: PathBuf,
    key: CryptoKey,
    founds: bool,
) -> anyhow::Result<()> {
    std::fs::create_dir_all(&dir)?;
    let id = NodeId(System::random_u64() | 1);
    if store::inspect(&dir, levels::FIRST) == store::Held::Nothing {
        store::create(&dir, &BTreeMap::new(), id, founds)?;
    }
    let db = store::open(&dir, &name, id, levels::FIRST)?;
    let opened = store::read_all(&db)?;
    let known = members(&file)?;
    let names: BTreeSet<String> = known.iter().map(|(n, _)| n.clone()).collect();
    let rank = names.iter().position(|n| *n == name).context("we are in no line of the members' file")?;
    let machine = Counters::load(opened.keys, names);
    let cfg = MemberConfig {
        name: name.clone(),
        cluster: Fsid::default(),
        addrs: AddrVec::default(),
        may_found: opened.may_bootstrap,
        quorum: quorum_config(System::random_u64()),
    };
    let raft_group = Rc::new(RaftGroup::new(cfg, machine, db, &opened.loaded)?);
    let program = Rc::new(Program {
        raft_group: raft_group.clone(),
        clients: RefCell::default(),
        next: Cell::new(1),
        leader: RefCell::default(),
    });
    let host: Weak<Program> = Rc::downgrade(&program);
    raft_group.set_host(host);

    let dispatcher =
        MembersOnly { raft_group: raft_group.clone(), key: MemberKey::new(key, Rc::new(System)) };
    let cfg = MessengerConfig::new(EntityName::mon(rank as i64), 0);
    let messenger = Messenger::new(cfg, Rc::new(dispatcher));
    messenger.set_policy(EntityType::MON, Policy::stateless_registered_server());
    let any = SocketAddr::new(Ipv4Addr::LOCALHOST.into(), 0);
    let addrs = messenger.bind(&[EntityAddr::new(AddrType::Msgr2, any, 0)])?;
    raft_group.set_addrs(addrs.clone());
    raft_group.set_messenger(messenger.clone());
    raft_group.set_members(known.clone());

    let socket = dir.join("clients");
    let _ = std::fs::remove_file(&socket);
    let listener = UnixListener::bind(&socket)?;
    println!("listens {}", addrs.0.first().and_then(|a| a.sock).context("no address")?);
    raft_group.start();

    let mut follow = tokio::time::interval(FOLLOW);
    let mut known = known;
    let mut run = std::pin::pin!(raft_group.run());
    loop {
        tokio::select! {
            why = &mut run => return Err(why),
            stream = listener.accept() => {
                let client = client(program.clone(), stream?.0);
                tokio::task::spawn_local(async move {
                    if let Err(e) = client.await {
                        eprintln!("a client was cut off: {e:#}");
                    }
                });
            }
            _ = follow.tick() => {
                let now = members(&file)?;
                if now != known {
                    known = now;
                    raft_group.set_members(known.clone());
                }
            }
        }
    }
}

/// Runs a member; comes back only when it cannot go on.
pub fn main() -> anyhow::Result<()> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let (name, dir, file, key, founds) = match args[..] {
        [name, dir, file, key] => (name, dir, file, key, false),
        [name, dir, file, key, "--founds"] => (name, dir, file, key, true),
        _ => bail!("usage: counters NAME DIR MEMBERS KEY [--founds]"),
    };

    let key = CryptoKey::from_base64(key)?;
    let rt = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let member = serve(name.to_owned(), dir.into(), file.into(), key, founds);
    tokio::task::LocalSet::new().block_on(&rt, member)
}
