//! [`HostNetworks`]: this host's networks as the cloud plans them.

use crate::metadata::MetadataService;
use crate::peers::Peers;
use host_state::{BalancerReport, DesiredHostState};
use hostnet::claims::{self, Claim};
use hostnet::{Applied, Balancers, Kernel, Metadata, MetadataClient, Reporter, Served, Services, Watch};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::spawn_blocking;

/// The fault of a port whose network has no sockets.
const UNSERVED: &str = "The host cannot set up DHCP and metadata for the port: its sockets do not open";

/// The observed state of the host's ports and routers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wiring {
    /// The ports that are connected.
    pub wired: BTreeSet<String>,
    /// The ports and routers that failed, with the reasons.
    pub faults: BTreeMap<String, String>,
    /// As [`host_state::AgentReport::router_withdrawals`].
    pub router_withdrawals: BTreeSet<u32>,
    /// False: something is missing, and the same state should be tried again.
    pub is_whole: bool,
}

pub struct HostNetworks {
    tag: String,
    watch: Watch,
    /// The machines are not real, so the kernel is left alone.
    is_fake: bool,
    /// Away while it works on a thread of its own.
    kernel: Option<Kernel>,
    services: Services,
    balancers: Balancers,
    reporter: Reporter,
    metadata: Rc<MetadataService>,
    peers: Peers,
    claims: watch::Sender<Vec<Claim>>,
}

impl HostNetworks {
    pub fn new(
        tag: &str,
        watch: Watch,
        is_fake: bool,
        metadata: Rc<MetadataService>,
        peers: Peers,
        reporter: Reporter,
    ) -> HostNetworks {
        let service = metadata.clone();
        let serve: Metadata = Rc::new(move |client: MetadataClient, stream: TcpStream| -> Served {
            Box::pin(service.clone().serve(client.port, stream))
        });
        HostNetworks {
            tag: tag.to_owned(),
            watch,
            is_fake,
            kernel: None,
            services: Services::new(tag, serve),
            balancers: Balancers::new(tag, reporter.clone()),
            reporter,
            metadata,
            peers,
            claims: watch::Sender::default(),
        }
    }

    /// Those of the last desired state.
    pub fn claims(&self) -> watch::Receiver<Vec<Claim>> {
        self.claims.subscribe()
    }

    /// Keeps the last known filters in force, without contact to the cloud. It can be repeated.
    pub async fn start(&mut self) -> anyhow::Result<()> {
        if !self.is_fake && self.kernel.is_none() {
            let tag = self.tag.clone();
            let watch = self.watch.clone();
            self.kernel = Some(spawn_blocking(move || Kernel::new(&tag)?.watched(watch)).await??);
        }
        Ok(())
    }

    /// Removes the routers and load balancers that an earlier agent has left.
    pub async fn remove_leftovers(&mut self) -> anyhow::Result<()> {
        self.start().await?;
        let Some(mut kernel) = self.kernel.take() else { return Ok(()) };

        let (removed, kernel) = spawn_blocking(move || (kernel.remove_appliances(), kernel)).await?;
        self.kernel = Some(kernel);
        Ok(removed?)
    }

    /// See [`Kernel::notice_lost_devices`].
    pub fn notice_lost_devices(&mut self) -> bool {
        self.kernel.as_mut().is_some_and(Kernel::notice_lost_devices)
    }

    /// Brings them to their desired state.
    pub async fn update(&mut self, desired: &DesiredHostState) -> anyhow::Result<Wiring> {
        self.peers.await_exports().await;
        self.metadata.update(&desired.servers);
        let mut plan = desired.network.clone();

        // No other host can reach this address. A tunnel would only open its UDP port to strangers.
        plan.address.take_if(|address| address.is_loopback());
        let balancers = std::mem::take(&mut plan.balancers);
        self.start().await?;

        let mut applied = Applied::default();
        if self.is_fake {
            balancers
                .iter()
                .for_each(|balancer| (self.reporter)(&balancer.id, BalancerReport::as_desired(balancer)));
        } else if let Some(mut kernel) = self.kernel.take() {
            self.balancers.retain(&balancers).await;
            let new = plan.clone();
            let (done, kernel) = spawn_blocking(move || (kernel.apply(&new), kernel)).await?;
            self.balancers.update(&plan, balancers, |network| kernel.has_refused(network));
            self.kernel = Some(kernel);
            self.claims.send_replace(claims::of_plan(&self.tag, &desired.network));

            // One broken network must not leave the guests of all others without answers.
            let served = self.services.update(&plan);
            applied = done?;
            if let Err(e) = served {
                tracing::warn!("{e}");
                applied.undone.get_or_insert_with(|| e.to_string());
                for port in plan.ports.iter().filter(|p| !self.services.is_serving(&p.network)) {
                    applied.faults.entry(port.id.clone()).or_insert_with(|| UNSERVED.to_owned());
                }
            }
        }

        let wired =
            plan.ports.into_iter().map(|p| p.id).filter(|id| !applied.faults.contains_key(id)).collect();

        let router_withdrawals =
            if applied.has_stale_address { BTreeSet::new() } else { desired.router_withdrawals.clone() };
        Ok(Wiring { wired, router_withdrawals, is_whole: applied.is_whole(), faults: applied.faults })
    }
}
