//! The daemon's life: start order, the loop, the end.

use crate::ceph::Ceph;
use crate::orders::Orders;
use crate::passwords::Workers;
use crate::shell::{Shell, stopping};
use crate::{Own, first, flows};
use anyhow::Context;
use cloud_core::image::takes_bytes;
use cloud_core::{Cloud, CloudEvent};
use ensemble::{Ensemble, quorum_config, store};
use http::{Handler, Limits, Server};
use quorum::NodeId;
use replica::{Machine, MemberConfig};
use runtime::common::Way;
use runtime::daemon::Ask;
use runtime::{Daemon, PerfCounters, System};
use std::cell::OnceCell;
use std::rc::{Rc, Weak};
use std::time::Duration;
use tokio::sync::mpsc;
use types::{AddrVec, Fsid};

/// How often the machine looks at the time.
const TICK: Duration = Duration::from_secs(5);

/// Between two looks at the Ceph cluster: where its monitors are, and how much room there is.
const LOOK: Duration = Duration::from_secs(60);
/// The same while it was not reached.
const LOOK_AGAIN: Duration = Duration::from_secs(5);

/// Serves until it is told to stop. An error is a failed start or a failed store.
pub async fn serve(own: Own, mut daemon: Daemon) -> anyhow::Result<()> {
    store::check_level(&own.dir, Cloud::NEWEST_LEVEL)?;
    let options = first::options(&own.dir)?;
    let secret = first::secret(&own.dir)?;
    // The port comes first: the clients' files name it.
    let shell: Rc<OnceCell<Weak<Shell>>> = Rc::default();
    let handler: Handler = {
        let shell = shell.clone();
        Rc::new(move |request, file| {
            let shell = shell.get().and_then(Weak::upgrade);
            Box::pin(async move {
                match shell {
                    Some(shell) => flows::serve(shell, request, file).await,
                    None => stopping().into(),
                }
            })
        })
    };
    let (limits, tls) = (Limits { is_agents, ..Limits::default() }, tls::Acceptor::default());
    let server = Server::listen(own.listen, "identity", limits, takes_bytes, handler, &tls).await;
    let server = server.with_context(|| format!("cannot listen at {}", own.listen))?;
    let url = first::url(server.addr());
    first::begin(&own.dir, &secret, &options, &url)?;

    let db = store::open(&own.dir, first::NAME, NodeId(System::random_u64() | 1), Cloud::NEWEST_LEVEL)?;
    let opened = store::read_all(&db)?;
    let mut key = [0; 32];
    System::random(&mut key);
    let machine = Cloud::load(opened.keys, [first::NAME.to_owned()].into(), &secret, options, key);
    let member = MemberConfig {
        name: first::NAME.to_owned(),
        cluster: Fsid::default(),
        addrs: AddrVec::default(),
        may_found: opened.may_seed,
        quorum: quorum_config(System::random_u64()),
    };
    let ensemble = Rc::new(Ensemble::new(member, machine, db, &opened.loaded)?);
    let (done, mut results) = mpsc::unbounded_channel();
    let (finished, mut outcomes) = mpsc::unbounded_channel();
    let ceph = Rc::new(Ceph::new(own.dir.clone(), own.ceph_conf));
    let orders = Orders::new(ceph.clone(), finished);
    let this = Rc::new(Shell::new(ensemble.clone(), Workers::start(&done)?, orders, ceph.clone()));
    let host: Weak<Shell> = Rc::downgrade(&this);
    let _ = shell.set(host.clone());
    ensemble.set_host(host);
    ensemble.set_members(vec![(first::NAME.to_owned(), AddrVec::default())]);
    ensemble.start();

    let process = daemon.process.clone();
    process.register_common(Rc::new(PerfCounters::new), Way::of_table());
    let mut open = daemon.open()?;
    tracing::info!("the cloud is at {url}");
    let mut tick = tokio::time::interval(TICK);
    tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut quorum = std::pin::pin!(ensemble.run());
    let mut look = std::pin::pin!(look(&ceph, &this));
    let mut sweep = std::pin::pin!(this.orders.sweep());
    let result = loop {
        tokio::select! {
            why = &mut quorum => break Err(why),
            _ = tick.tick() => this.tick(),
            () = &mut look => {}
            () = &mut sweep => {}
            Some((number, done)) = results.recv() => this.event(CloudEvent::Done(number, done)),
            Some((number, outcome)) = outcomes.recv() => this.event(CloudEvent::JobDone(number, outcome)),
            ask = open.signals.next() => match ask {
                Ask::Stop => break Ok(()),
                Ask::Reopen => process.log.reopen(),
            },
        }
    };
    drop(server);
    ensemble.close();
    tracing::info!("the cloud stops");
    result
}

/// True for a request that needs an agent's secret.
fn is_agents(request: &http_core::Request) -> bool {
    let rest = request.path.strip_prefix("/compute/agents/");
    rest.and_then(|rest| rest.split_once('/')).is_some_and(|(_, route)| route != "ca-proof")
}

/// Tells the machine of the Ceph cluster, for ever.
async fn look(ceph: &Ceph, shell: &Shell) {
    loop {
        let pause = match ceph.facts().await {
            Ok(facts) => {
                shell.event(CloudEvent::Ceph(facts));
                LOOK
            }
            Err(fail) => {
                tracing::debug!("{}", fail.why);
                LOOK_AGAIN
            }
        };
        tokio::time::sleep(pause).await;
    }
}
