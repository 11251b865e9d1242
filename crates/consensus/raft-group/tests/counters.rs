//! Three processes that count together, on loopback: clients add through any member while the leader is
//! killed (SIGKILL) again and again, and started again. No acknowledged addition is lost, none is made twice.
//!
//! The processes are `examples/counters.rs`, which is compiled into this test: it starts itself.

#[allow(dead_code)] // the test uses a part of the program
#[path = "../examples/counters.rs"]
mod program;

use anyhow::{Context, anyhow, ensure};
use cephx::{CryptoKey, KeyType};
use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

const NAMES: [&str; 3] = ["a", "b", "c"];
const CLIENTS: u32 = 4;
const KILLS: usize = 5;
/// A client that hears nothing for so long asks another member.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Nothing here takes so long, on any machine.
const FOREVER: Duration = Duration::from_secs(120);

/// The members' processes.
struct RaftGroup {
    dir: PathBuf,
    key: String,
    running: BTreeMap<&'static str, (Child, String)>,
    /// As the members said last.
    leader: Arc<Mutex<Option<String>>>,
}

impl RaftGroup {
    fn new(dir: &Path) -> anyhow::Result<RaftGroup> {
        let key = CryptoKey::generate(KeyType::Aes, &runtime::System).to_base64();
        let e = RaftGroup { dir: dir.to_owned(), key, running: BTreeMap::new(), leader: Arc::default() };
        e.tell()?;
        Ok(e)
    }

    /// Starts a member, which listens where the kernel lets it, and tells the others.
    fn start(&mut self, name: &'static str) -> anyhow::Result<()> {
        let mut command = Command::new(std::env::current_exe()?);
        command.env(ROLE, "member").arg(name).arg(self.dir.join(name)).arg(self.members()).arg(&self.key);
        if name == NAMES[0] {
            command.arg("--founds");
        }

        let mut child = command.stdout(Stdio::piped()).spawn()?;
        let mut lines = BufReader::new(child.stdout.take().context("its output")?).lines();
        let first = lines.next().with_context(|| format!("{name} does not start"))??;
        let addr = first.strip_prefix("listens ").context("it says where it listens")?.to_owned();
        let leader = self.leader.clone();
        std::thread::spawn(move || {
            for line in lines.map_while(Result::ok) {
                if let (Some(name), Ok(mut leader)) = (line.strip_prefix("leader "), leader.lock()) {
                    *leader = Some(name.to_owned());
                }
            }
        });

        self.running.insert(name, (child, addr));
        self.tell()
    }

    fn members(&self) -> PathBuf {
        self.dir.join("members")
    }

    /// Says to all where each is.
    fn tell(&self) -> anyhow::Result<()> {
        // (Nobody listens at port 1.)
        let addr = |n: &str| self.running.get(n).map_or("127.0.0.1:1", |(_, a)| a);
        let text: String = NAMES.iter().map(|n| format!("{n} {}\n", addr(n))).collect();
        let new = self.dir.join("members.new");
        fs::write(&new, text)?;
        Ok(fs::rename(new, self.members())?)
    }

    /// The member that leads now.
    fn leader(&self) -> anyhow::Result<&'static str> {
        wait_until("nobody leads", || {
            let announced = self.leader.lock().ok()?.clone()?;
            NAMES.into_iter().find(|n| *n == announced)
        })
    }

    /// SIGKILL.
    fn kill(&mut self, name: &'static str) -> anyhow::Result<()> {
        let (child, _) = self.running.get_mut(name).context("it runs")?;
        child.kill()?;
        child.wait()?;
        if let Ok(mut leader) = self.leader.lock() {
            leader.take_if(|l| *l == name);
        }

        Ok(())
    }
}

impl Drop for RaftGroup {
    fn drop(&mut self) {
        for (child, _) in self.running.values_mut() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// Polls until there is something.
fn wait_until<T>(what: &str, mut poll: impl FnMut() -> Option<T>) -> anyhow::Result<T> {
    let since = Instant::now();
    loop {
        if let Some(t) = poll() {
            return Ok(t);
        }
        ensure!(since.elapsed() < FOREVER, "{what} for {FOREVER:?}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// A client's connection to one member.
struct Session(BufReader<UnixStream>);

impl Session {
    fn open(dir: &Path, member: &str, client: u32) -> anyhow::Result<Session> {
        let stream = UnixStream::connect(dir.join(member).join("clients"))?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        let mut s = Session(BufReader::new(stream));
        writeln!(s.0.get_mut(), "client {client}")?;
        Ok(s)
    }

    fn request(&mut self, id: u64, what: &str) -> anyhow::Result<u64> {
        let (verb, rest) = what.split_once(' ').context("a verb and more")?;
        writeln!(self.0.get_mut(), "{verb} {id} {rest}")?;
        let mut line = String::new();
        self.0.read_line(&mut line)?;

        let (answered, sum) = line.trim().split_once(' ').context("no answer")?;
        ensure!(answered.parse() == Ok(id), "an answer to {answered}, not to {id}");
        Ok(sum.parse()?)
    }
}

/// Asks these members in turn until one of them answers.
fn request(dir: &Path, members: &[&str], client: u32, id: u64, what: &str) -> anyhow::Result<u64> {
    let mut turn = id as usize;
    // (Most often nobody listens there at the moment.)
    wait_until(what, || {
        turn += 1;
        Session::open(dir, members[turn % members.len()], client).and_then(|mut s| s.request(id, what)).ok()
    })
}

/// Adds one by one until told to stop, each through another member. Answers how often.
fn add(dir: &Path, client: u32, stop: &AtomicBool, acknowledged: &AtomicU64) -> anyhow::Result<u64> {
    let mut last = 0;
    for id in 1.. {
        let sum = request(dir, &NAMES, client, id, "add all 1")?;
        ensure!(sum > last, "the sum went from {last} to {sum}");
        last = sum;

        // An id stands for one request: another one under it is answered with the first one's answer, and not
        // carried out.
        let again = request(dir, &NAMES, client, id, "add twice 1")?;
        ensure!(again == sum, "request {id} was answered with {sum}, then with {again}");
        acknowledged.fetch_add(1, Relaxed);
        if stop.load(Relaxed) {
            return Ok(id);
        }
    }

    unreachable!("ids do not end")
}

const ROLE: &str = "COUNTERS_TEST_ROLE";

fn main() -> anyhow::Result<()> {
    if std::env::var_os(ROLE).is_some() {
        return program::main();
    }

    let dir = tempfile::tempdir()?;
    let mut raft_group = RaftGroup::new(dir.path())?;
    for name in NAMES {
        raft_group.start(name)?;
    }

    let stop = AtomicBool::new(false);
    let acknowledged = AtomicU64::new(0);
    let more = |n: u64| {
        let from = acknowledged.load(Relaxed);
        wait_until("no addition was acknowledged", || (acknowledged.load(Relaxed) >= from + n).then_some(()))
    };
    let total: u64 = std::thread::scope(|s| {
        let dir = dir.path();
        let stop = &stop;
        let acknowledged = &acknowledged;
        let clients: Vec<_> =
            (1..=CLIENTS).map(|c| s.spawn(move || add(dir, c, stop, acknowledged))).collect();
        let killed = (|| {
            more(50)?;
            for _ in 0..KILLS {
                let leader = raft_group.leader()?;
                let since = Instant::now();
                raft_group.kill(leader)?;
                more(20)?;
                println!(
                    "killed {leader}, who led; 20 more additions were there after {:?}",
                    since.elapsed()
                );
                raft_group.start(leader)?;
                more(20)?;
            }

            anyhow::Ok(())
        })();

        stop.store(true, Relaxed);
        let mut total = 0;
        for c in clients {
            total += c.join().map_err(|_| anyhow!("a client panicked"))??;
        }
        killed.map(|()| total)
    })?;

    let check = |when: &str| {
        for name in NAMES {
            let sums = ["read all", "read twice"].map(|what| request(dir.path(), &[name], 99, 1, what));
            let [all, twice] = sums;
            let all = all?;
            let twice = twice?;
            println!(
                "{when}: {name} has {all} of {total} acknowledged additions, and {twice} that were made twice"
            );
            ensure!((all, twice) == (total, 0));
        }

        Ok(())
    };

    check("in the end")?;
    for name in NAMES {
        raft_group.kill(name)?;
    }

    for name in NAMES {
        raft_group.start(name)?;
    }

    check("after all were killed")
}
