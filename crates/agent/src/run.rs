//! The agent's life: one loop that holds the machine, and three requests to the cloud that never end.

use crate::cloud::Cloud;
use crate::machines::Machines;
use crate::nets::Nets;
use crate::{Own, host};
use agent_core::{Agent, Storage};
use anyhow::Context;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use host_state::{Facts, Question, Reply, Seen, Told, Wanted};
use libvirt::Libvirt;
use libvirt::core::{Hidden, Manner, Order, Report, Secret};
use runtime::daemon::Ask;
use runtime::{Daemon, System};
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use uuid::Uuid;

/// The cloud hears at least this often that the host lives.
const SIGN_OF_LIFE: Duration = Duration::from_secs(10);
/// Behind a failure the cloud is asked again after so long.
const PAUSE: Duration = Duration::from_secs(2);
/// Orders that are the loop's own have this ticket.
const OWN: u64 = u64::MAX;

/// Words from the tasks that talk with the cloud.
enum Word {
    Wanted(Box<Wanted>),
    /// News did not reach it.
    Untold,
}

/// News for the cloud.
enum News {
    Servers(Vec<Seen>),
    Wired(BTreeSet<String>),
}

/// Waits for new states, for ever. Networks become as they are wanted, and then servers follow.
async fn listen(
    cloud: Cloud,
    mut nets: Option<Nets>,
    to: mpsc::Sender<Word>,
    news: mpsc::UnboundedSender<News>,
) {
    let mut version = String::new();
    loop {
        match cloud.get(&format!("/state?version={version}")).await {
            Ok(None) => {}
            Ok(Some(body)) => match serde_json::from_slice::<Wanted>(&body) {
                Ok(wanted) => {
                    version.clone_from(&wanted.version);
                    if let Some(nets) = &mut nets {
                        match nets.update(&wanted).await {
                            Ok(ports) => drop(news.send(News::Wired(ports))),
                            Err(e) => {
                                tracing::warn!("the networks are not as they should be: {e:#}");
                                // (The same state is asked for again. Servers that need no network go on.)
                                version.clear();
                                sleep(PAUSE).await;
                            }
                        }
                    }
                    if to.send(Word::Wanted(Box::new(wanted))).await.is_err() {
                        return;
                    }
                }
                Err(e) => {
                    tracing::warn!("the cloud's state cannot be read: {e}");
                    sleep(PAUSE).await;
                }
            },
            Err(e) => {
                tracing::warn!("no state of the cloud: {e:#}");
                sleep(PAUSE).await;
            }
        }
    }
}

/// Tells news in their order, and signs of life between them.
async fn tell(
    cloud: Cloud,
    mut facts: Facts,
    mut news: mpsc::UnboundedReceiver<News>,
    to: mpsc::Sender<Word>,
) {
    let (mut is_known, mut wired) = (false, None);
    loop {
        let mut servers = Vec::new();
        match timeout(SIGN_OF_LIFE, news.recv()).await {
            Ok(Some(News::Servers(all))) => servers = all,
            Ok(Some(News::Wired(ports))) => {
                is_known &= wired.as_ref() == Some(&ports);
                wired = Some(ports);
            }
            Ok(None) => return,
            Err(_) => {}
        }
        if !is_known {
            facts.address = cloud.own_address().await.unwrap_or_default();
        }
        let wired = wired.clone().filter(|_| !is_known);
        let told = Told { host: (!is_known).then(|| facts.clone()), servers, wired };
        let body = serde_json::to_value(&told).unwrap_or_default();
        match cloud.post("/told", &body).await {
            Ok(_) => is_known = true,
            Err(e) => {
                tracing::warn!("the cloud was not told: {e:#}");
                is_known = false;
                if !told.servers.is_empty() && to.send(Word::Untold).await.is_err() {
                    return;
                }
                sleep(PAUSE).await;
            }
        }
    }
}

/// Answers questions, for ever.
async fn answer(cloud: Cloud, dir: std::path::PathBuf) {
    let mut replies: Vec<Reply> = Vec::new();
    loop {
        let body = serde_json::to_value(&replies).unwrap_or_default();
        match cloud.post("/questions", &body).await {
            Ok(None) => replies.clear(),
            Ok(Some(body)) => {
                let questions: Vec<Question> = serde_json::from_slice(&body).unwrap_or_default();
                let reply = |q: Question| Reply { id: q.id, said: host::answer(&dir, &q.server, q.about) };
                replies = questions.into_iter().map(reply).collect();
            }
            Err(e) => {
                tracing::debug!("no questions: {e:#}");
                sleep(PAUSE).await;
            }
        }
    }
}

/// The key of the user that opens disks, as libvirt wants it.
fn key(ceph_conf: &Path) -> anyhow::Result<Vec<u8>> {
    let mut conf = rados::Conf::new("client.cinder", "ceph")?;
    conf.read_file(Some(&ceph_conf.display().to_string()))?;
    let key =
        conf.key()?.with_context(|| format!("{}: no keyring has client.cinder", ceph_conf.display()))?;
    Ok(STANDARD.decode(key.to_base64())?)
}

fn storage(own: &Own, wanted: &Wanted) -> Option<Storage> {
    let s = wanted.storage.as_ref()?;
    Some(Storage {
        user: s.user.clone(),
        secret: Uuid::parse_str(&s.fsid).ok()?,
        monitors: s.monitors.clone(),
        accelerated: Path::new("/dev/kvm").exists(),
        consoles: own.dir.join("consoles").display().to_string(),
    })
}

/// Serves until it is told to stop. Servers run on without the agent.
pub async fn serve(own: Own, mut daemon: Daemon) -> anyhow::Result<()> {
    let path = own.dir.join("secret");
    let secret = std::fs::read_to_string(&path)
        .with_context(|| format!("{}: the cloud gives it to who lets the host in", path.display()))?;
    let cloud = Cloud::new(&own.cloud, &own.host, secret.trim())?;
    let key = own.ceph_conf.as_deref().map(key).transpose()?;
    let mut machines = match own.is_fake {
        true => Machines::fake(System::random_u64()),
        false => Machines::Libvirt(Libvirt::start(own.connect.parse()?, Manner::default())),
    };
    let (words, mut heard) = mpsc::channel(16);
    let (news, told) = mpsc::unbounded_channel();
    let facts = host::facts();
    let nets = (!own.is_fake).then(Nets::new);
    let requests = [
        spawn_local(listen(cloud.clone(), nets, words.clone(), news.clone())),
        spawn_local(tell(cloud.clone(), facts, told, words)),
        spawn_local(answer(cloud, own.dir.clone())),
    ];
    let mut open = daemon.open()?;
    let process = daemon.process.clone();
    tracing::info!("the agent of host {} begins", own.host);
    let began = Instant::now();
    let mut agent = Agent::new(Storage::default());
    let mut known = Storage::default();
    let keep = |machines: &mut Machines, storage: &Storage| {
        if let Some(key) = key.as_ref().filter(|_| !storage.secret.is_nil()) {
            let value = Hidden::new(key.clone());
            let usage = format!("client.{} secret", storage.user);
            let secret = Secret { uuid: storage.secret, usage, value, on_disk: false };
            machines.ask(OWN, Order::Keep(secret));
        }
    };
    loop {
        while let Some((ticket, order)) = agent.poll_order() {
            machines.ask(ticket, order);
        }
        let servers = agent.poll_news();
        if !servers.is_empty() {
            let _ = news.send(News::Servers(servers));
        }
        tokio::select! {
            report = machines.next() => {
                // (A daemon that began anew has forgotten the key.)
                if matches!(report, Report::Connected(_)) {
                    keep(&mut machines, &known);
                }
                agent.report(began.elapsed(), report);
            }
            Some(word) = heard.recv() => match word {
                Word::Untold => agent.untold(),
                Word::Wanted(wanted) => {
                    if let Some(new) = storage(&own, &wanted).filter(|s| *s != known) {
                        keep(&mut machines, &new);
                        agent.set_storage(new.clone());
                        known = new;
                    }
                    agent.wanted(began.elapsed(), *wanted);
                }
            },
            () = sleep_until(began + agent.wake_at(began.elapsed())) => agent.tick(began.elapsed()),
            ask = open.signals.next() => match ask {
                Ask::Stop => break,
                Ask::Reopen => process.log.reopen(),
            },
        }
    }
    requests.iter().for_each(tokio::task::JoinHandle::abort);
    tracing::info!("the agent stops; its servers run on");
    Ok(())
}
