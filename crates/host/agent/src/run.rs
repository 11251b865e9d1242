//! The agent's main loop, between the cloud's desired state, the state machine that decides, and the
//! hypervisor.

use crate::addresses::CephAddresses;
use crate::answers::{Answers, Waiter};
use crate::cloud::Cloud;
use crate::cloud_sync::{self, PendingReport};
use crate::console_proxy::{ConsoleProxy, Located};
use crate::console_tls::ConsoleTls;
use crate::cpus::CpuWatch;
use crate::disk_checks::{DiskChecks, Verdict};
use crate::flags::{Flags, VirtType};
use crate::folder::Folder;
use crate::hypervisor::{self, HypervisorDriver};
use crate::isolation::Isolation;
use crate::metadata::MetadataService;
use crate::networks::HostNetworks;
use crate::passthrough::{Passthrough, PciEvent};
use crate::peers::{PeerEvent, Peers, Sockets};
use crate::pivot_marks::PivotMarks;
use crate::poll::Poll;
use crate::record::RecordKeeper;
use crate::run_records::{self, RunRecords};
use crate::saved_memory::SavedMemory;
use crate::state_file::StateFile;
use crate::tpm::Tpms;
use crate::trust::Trust;
use crate::uefi::UefiStores;
use crate::{client_lib, host, key, machine};
use agent_core::{Agent, Storage};
use anyhow::Context;
use host_state::DesiredHostState;
use host_state::cpu::Processor;
use host_state::identity::IdentityStage;
use host_state::shutdown_order::OrderedGuest;
use hostnet::Watch;
use libvirt::Address;
use libvirt::core::{Fault, MigrationStep, Outcome, Report, Secret, Ticket, VirtCommand};
use runtime::daemon::DaemonSignal;
use runtime::{Daemon, System};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::UdpSocket;
use std::rc::Rc;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use uuid::Uuid;

/// The ticket of the command that gives libvirt the key. The machine's tickets count up from zero.
const KEY: Ticket = Ticket::MAX;
/// The ticket of the command that asks for the processor's features.
const CPU: Ticket = KEY - 1;
/// The ticket of the command that asks for its models. Those of waiters count down from here.
const CPU_MODELS: Ticket = CPU - 1;

/// The machine, and all that carries out its commands.
struct Shell {
    began: Instant,
    agent: Agent,
    run_records: RunRecords,
    /// For a shutdown of the site, which needs neither the cloud nor the agent.
    start_orders: StateFile,
    disk_checks: DiskChecks,
    hypervisor: HypervisorDriver,
    folder: Folder,
    storage: Storage,
    key: Option<Secret>,
    /// libvirt did not take the key. It is offered again with the next command.
    is_key_owed: bool,
    /// Browsers that wait for the address of a console.
    locating: BTreeMap<Ticket, Located>,
    /// Questions of the cloud that wait for a command.
    waiters: BTreeMap<Ticket, Waiter>,
    saved_memory: SavedMemory,
    last: Ticket,
    cpus: CpuWatch,
    tpms: Tpms,
    uefi: UefiStores,
    passthrough: Passthrough,
    /// The cloud does not know yet that all guests have the host's identity.
    owes_identity: bool,
    /// As [`DesiredHostState::reports_load`].
    reports_load: Rc<Cell<bool>>,
    peers: Peers,
    marks: PivotMarks,
    pending: watch::Sender<PendingReport>,
}

impl Shell {
    fn give_key(&mut self) {
        self.is_key_owed = false;
        if let Some(key) = &self.key {
            self.hypervisor.submit(KEY, VirtCommand::Keep(key.clone()));
        }
    }

    /// Makes what a command needs on this host. With an outcome, the command has ended.
    fn prepare(&mut self, ticket: Ticket, command: &mut VirtCommand) -> anyhow::Result<Option<Outcome>> {
        if let VirtCommand::Define(domain) | VirtCommand::Migrate(_, MigrationStep::Prepare { domain, .. }) =
            command
            && host::has_cgroup_v2()
        {
            domain.hardware.fit_cgroup_v2();
        }

        // A domain without its folder does not start, and the cloud hears libvirt's reason.
        if let VirtCommand::Define(domain) | VirtCommand::Migrate(_, MigrationStep::Prepare { domain, .. }) =
            &*command
            && let Err(e) = self.folder.add(domain.uuid)
        {
            tracing::warn!("server {} has no folder: {e}", domain.uuid);
        }

        if let VirtCommand::Start(server)
        | VirtCommand::Restore(server)
        | VirtCommand::Migrate(server, MigrationStep::Prepare { .. }) = &*command
        {
            self.begin_console(*server);
            // The library may have been removed since the agent started.
            if let Some(folder) = &self.storage.client_lib {
                client_lib::check(folder.as_ref())?;
            }
        }

        if let (VirtCommand::Start(server), HypervisorDriver::Fake(..)) = (&*command, &self.hypervisor) {
            self.folder.add(*server)?;
            std::fs::write(self.folder.console(*server), hypervisor::fake_console(*server))?;
        }
        self.tpms.before(self.began.elapsed(), command)?;
        self.uefi.before(self.began.elapsed(), command)?;
        self.saved_memory.before(ticket, command)?;
        self.peers.before(ticket, command)
    }

    /// A new QEMU begins a new log. After a crash the end of the old one stays, as it may show the cause.
    fn begin_console(&self, server: Uuid) {
        let earlier = self.folder.earlier_console(server);
        let _ = std::fs::remove_file(&earlier);

        if self.agent.is_restarting(server)
            && let Err(e) = host::console(&self.folder, server).and_then(|text| std::fs::write(earlier, text))
        {
            tracing::warn!("server {server} loses its console's text from before the crash: {e}");
        }
    }

    fn submit(&mut self, ticket: Ticket, mut command: VirtCommand) {
        if self.is_key_owed {
            self.give_key();
        }

        match self.prepare(ticket, &mut command) {
            Ok(None) => self.hypervisor.submit(ticket, command),
            Ok(Some(outcome)) => self.report(Report::Done(ticket, Ok(outcome))),
            Err(e) => self.report(Report::Done(ticket, Err(Fault::Precondition(format!("{e:#}"))))),
        }
    }

    fn pci_event(&mut self, event: PciEvent) {
        match event {
            PciEvent::Inventory(devices) => {
                self.pending.send_modify(|pending| pending.pci_devices = Some(devices))
            }
            PciEvent::Prepared(ticket, server, Ok(())) => self.submit(ticket, VirtCommand::Start(server)),
            PciEvent::Prepared(ticket, _, Err(why)) => {
                self.report(Report::Done(ticket, Err(Fault::Precondition(why))))
            }
        }
    }

    fn submit_checked(&mut self, ticket: Ticket, command: VirtCommand) {
        match command {
            VirtCommand::Start(server) if self.passthrough.delays_start(ticket, server) => {}
            command => self.submit(ticket, command),
        }
    }

    fn submit_commands(&mut self) {
        self.run_records.save(self.agent.run_records());

        while let Some((ticket, command)) = self.agent.poll_command() {
            if let Some(command) = self.disk_checks.intercept(ticket, command) {
                self.submit_checked(ticket, command);
            }
        }

        while let Some((ticket, mark)) = self.agent.poll_mark() {
            self.marks.submit(ticket, mark, self.storage.monitors.clone());
        }

        while let Some((ticket, migration, request)) = self.agent.poll_peer_request() {
            self.peers.request(ticket, migration, request);
        }

        while let Some((number, response)) = self.agent.poll_peer_response() {
            self.peers.respond(number, response);
        }
    }

    fn query_cpus(&mut self) {
        let is_fake = matches!(self.hypervisor, HypervisorDriver::Fake(..));
        if self.cpus.poll_processor(self.began.elapsed()) {
            match is_fake {
                true => self.pending.send_modify(|pending| pending.processor = Some(Processor::default())),
                false => self
                    .hypervisor
                    .submit(CPU_MODELS, VirtCommand::Processor { accelerated: self.storage.accelerated }),
            }
        }

        while let Some(server) = self.cpus.poll_guest() {
            if !is_fake {
                self.last -= 1;
                self.hypervisor.submit(self.last, VirtCommand::GuestCpu(server));
            }
        }
    }

    /// A report about a server carries its TPM's state and its UEFI variables, since the cloud may then start
    /// it elsewhere.
    fn report_changes(&mut self) {
        let now = self.began.elapsed();
        let servers = self.agent.poll_reports();
        for id in servers.iter().filter_map(|observed| observed.id.parse().ok()) {
            self.tpms.refresh(now, id);
            self.uefi.refresh(now, id);
        }

        let tpms = self.tpms.poll(now);
        let uefi = self.uefi.poll(now);
        if !servers.is_empty() || !tpms.is_empty() || !uefi.is_empty() {
            self.pending.send_modify(|pending| {
                pending.tpms.extend(tpms);
                pending.uefi.extend(uefi);
                pending.servers.extend(servers.into_iter().map(|observed| (observed.id.clone(), observed)));
            });
        }
    }

    fn report_identity(&mut self) {
        if self.owes_identity && self.agent.is_identity_complete() {
            self.owes_identity = false;
            tracing::info!("all guests of this host have its identity in the storage");
            self.pending.send_modify(|pending| pending.identity_stage = Some(IdentityStage::Complete));
        }
    }

    fn peer_event(&mut self, event: PeerEvent) {
        let now = self.began.elapsed();
        match event {
            PeerEvent::Request(number, request) => self.agent.peer_request(now, number, request),
            PeerEvent::Response(ticket, response) => self.agent.peer_response(now, ticket, response),
        }
    }

    fn set_desired(&mut self, desired: DesiredHostState) {
        self.reports_load.set(desired.reports_load);
        self.cpus.set_desired(&desired);
        self.tpms.set_desired(&desired);
        self.uefi.set_desired(&desired);
        if let Some(new) = &desired.storage {
            (self.storage.user, self.storage.monitors) = (new.user.clone(), new.monitors.clone());
            self.agent.set_storage(self.storage.clone());
            self.owes_identity =
                new.identity.is_some_and(|identity| identity.stage == IdentityStage::Accepted);
        }

        // No domain can be defined before the cloud has named the monitors. It sends the whole desired state
        // again then.
        if self.storage.monitors.is_empty() {
            return;
        }

        // The cloud names a server until its domain is gone.
        let named: BTreeSet<Uuid> = desired.servers.iter().filter_map(|s| s.id.parse().ok()).collect();
        for id in self.folder.all().into_iter().filter(|id| !named.contains(id)) {
            if let Err(e) = self.folder.remove(id) {
                tracing::warn!("the folder of server {id} stays: {e}");
            }
        }

        // A fake host must leave the devices of its machine alone.
        if matches!(self.hypervisor, HypervisorDriver::Libvirt(_)) {
            self.passthrough.set_desired(&desired);
        }

        let ordered: Vec<OrderedGuest> = desired.servers.iter().filter_map(OrderedGuest::of).collect();
        self.start_orders.save(&serde_json::to_string(&ordered).expect("the orders are JSON"));

        self.disk_checks.set_desired(&desired);
        self.saved_memory.set_desired(&desired);
        self.peers.update(&desired);
        self.agent.set_desired(self.began.elapsed(), desired);
    }

    fn report(&mut self, mut report: Report) {
        if let Report::Done(ticket, result) = &mut report {
            self.disk_checks.after(*ticket, result);
            self.peers.after(*ticket, result);
            if let Some(waiter) = self.waiters.remove(ticket) {
                return drop(waiter.send(result.clone()));
            }
            self.saved_memory.after(*ticket, result);
        }

        self.cpus.report(&report);
        match &report {
            // A daemon that began anew has forgotten the key, and may have a new QEMU.
            Report::Connected(_) => {
                self.give_key();
                if matches!(self.hypervisor, HypervisorDriver::Libvirt(_)) {
                    self.hypervisor
                        .submit(CPU, VirtCommand::CpuFeatures { accelerated: self.storage.accelerated });
                }
            }
            Report::Done(CPU, Ok(Outcome::CpuFeatures(features))) => {
                // No guest moves between KVM and emulation, so each is a feature that the other lacks.
                let kind = if self.storage.accelerated { "kvm" } else { "tcg" };
                let all = features.iter().cloned().chain([kind.to_owned()]).collect();
                self.pending.send_modify(|pending| pending.cpu_features = Some(all));
            }
            Report::Done(_, Ok(Outcome::Processor(processor))) => {
                self.pending.send_modify(|pending| pending.processor = Some(processor.clone()));
            }
            Report::Done(_, Ok(Outcome::GuestCpu(server, features))) => {
                self.pending.send_modify(|pending| {
                    drop(pending.guest_cpus.insert(server.to_string(), features.clone()))
                });
            }
            Report::Done(CPU_MODELS, Err(fault)) => {
                tracing::warn!("libvirt did not name the CPU models: {fault}");
                self.cpus.failed(self.began.elapsed());
            }
            Report::Done(KEY, Err(fault)) => {
                tracing::warn!("libvirt did not take the key: {fault}");
                self.is_key_owed = true;
            }
            Report::Lost(why) => tracing::warn!("libvirt does not answer: {why}"),
            Report::Done(ticket, result) => match (self.locating.remove(ticket), result) {
                (Some(to), Ok(Outcome::Console(console))) => drop(to.send(console.clone())),
                (_, Err(fault)) => tracing::warn!("a command to the hypervisor failed: {fault}"),
                _ => {}
            },
            Report::Event(_) => {}
        }

        self.agent.report(self.began.elapsed(), report);
    }

    fn locate(&mut self, server: Uuid, to: Located) {
        self.last -= 1;
        self.locating.insert(self.last, to);
        self.hypervisor.submit(self.last, VirtCommand::Console(server));
    }

    fn answer(&mut self, command: VirtCommand, waiter: Waiter) {
        self.last -= 1;
        self.waiters.insert(self.last, waiter);
        self.hypervisor.submit(self.last, command);
    }
}

/// Serves until it is told to stop. Servers run on without the agent.
pub async fn serve(flags: Flags, mut daemon: Daemon) -> anyhow::Result<()> {
    let path = flags.dir.join("secret");
    let secret = std::fs::read_to_string(&path)
        .with_context(|| format!("{} must hold the secret from POST /compute/agents", path.display()))?;
    machine::bind(&flags.dir, secret.trim())?;

    let folder = Folder(flags.dir.clone());
    let trust = Trust::open(&flags.dir, &flags.host, secret.trim(), flags.cloud.contains("https://"))?;
    let cloud = Cloud::new(&flags.cloud, folder.members(), &flags.host, trust)?;
    let storage = Storage {
        secret: key::uuid(&flags.tag),
        accelerated: flags.virt_type == VirtType::Kvm,
        consoles: folder.servers().display().to_string(),
        client_lib: flags.client_lib.map(|folder| folder.display().to_string()),
        ..Storage::default()
    };
    let libvirt: Option<Address> = (!flags.is_fake).then(|| flags.connect.parse()).transpose()?;
    let sockets = libvirt.as_ref().map(|libvirt| Sockets::new(&flags.tag, libvirt, &flags.libvirt_lib));
    let (peers, mut peer_events) = Peers::new(&flags.tag, folder.clone(), sockets);
    let run_records = RunRecords::load(folder.run_records(), run_records::boot_id());
    let pending = watch::Sender::new(PendingReport::new(run_records.has_booted()));

    let guests_conf = if flags.is_fake { None } else { flags.ceph_conf.clone() };
    let isolation = Isolation::new(cloud.clone(), folder.peers());
    let record = RecordKeeper::new(guests_conf.clone(), cloud.clone(), isolation.clone());
    let addresses = CephAddresses::new(cloud.clone(), record.clone(), flags.is_fake);

    let mut shell = Shell {
        began: Instant::now(),
        agent: Agent::new(storage.clone()).with_records(run_records.servers(), System::random_u64()),
        run_records,
        start_orders: StateFile::load(folder.start_orders()),
        disk_checks: DiskChecks::new(guests_conf, &storage, addresses.clone()),
        hypervisor: libvirt.map_or_else(HypervisorDriver::fake, HypervisorDriver::libvirt),
        folder: folder.clone(),
        storage,
        key: flags.ceph_conf.as_deref().map(|conf| key::read(conf, &flags.tag)).transpose()?,
        is_key_owed: false,
        locating: BTreeMap::new(),
        waiters: BTreeMap::new(),
        saved_memory: SavedMemory::new(folder.memory_pipes(), (!flags.is_fake).then_some(&flags.libvirt_lib)),
        last: CPU_MODELS,
        cpus: CpuWatch::default(),
        tpms: Tpms::new(folder.clone(), (!flags.is_fake).then_some(&flags.libvirt_lib)),
        uefi: UefiStores::new(folder.clone(), (!flags.is_fake).then_some(&flags.libvirt_lib)),
        passthrough: Passthrough::start(&folder).context("cannot start a thread")?,
        owes_identity: false,
        reports_load: Rc::default(),
        peers: peers.clone(),
        marks: PivotMarks::new(flags.ceph_conf.clone()),
        pending: pending.clone(),
    };

    let mut facts = host::facts();
    facts.bridges = flags.bridges;
    facts.vcpus = flags.fake_vcpus.unwrap_or(facts.vcpus);
    facts.memory_mib = flags.fake_memory_mib.unwrap_or(facts.memory_mib);
    facts.cpu["topology"]["cores"] = facts.vcpus.into();
    if let Some(address) = flags.tunnel_address {
        UdpSocket::bind((address, 0))
            .with_context(|| format!("--tunnel-address {address} is not this host's"))?;
        facts.address = address.to_string();
    }
    let mut tasks = JoinSet::new();
    let (consoles, open) = watch::channel(Vec::new());
    let (locate, mut browsers) = mpsc::channel(1);
    if let Some(at) = flags.console_address {
        let listener = TcpListener::bind(at).await.with_context(|| format!("cannot listen at {at}"))?;
        let renewed = ConsoleTls::new(listener.local_addr()?, flags.console_files, &cloud)?;
        let tls = renewed.acceptor.clone();
        let pages = flags.novnc;
        let libvirt_lib = flags.libvirt_lib;
        facts.console_url = Some(renewed.url.clone());
        tasks.spawn_local(renewed.renew(cloud.clone(), pending.clone()));
        tasks.spawn_local(ConsoleProxy { pages, libvirt_lib, open, locate, tls }.serve(listener));
    }
    let (desired_sender, mut desired_receiver) = mpsc::channel(1);
    let kept = Watch { file: Some(folder.filters()), nat_bridge: flags.nat_bridge };
    let metadata = MetadataService::new(cloud.clone());
    let reporter = cloud_sync::balancer_reporter(pending.clone());
    let networks = HostNetworks::new(&flags.tag, kept, flags.is_fake, metadata, peers.clone(), reporter);
    let (hypervisor, mut questions) = mpsc::channel(1);
    tasks.spawn_local(crate::usage::record(
        folder.clone(),
        hypervisor.clone(),
        cloud.clone(),
        shell.reports_load.clone(),
    ));
    let poll = Poll::new(cloud.clone(), Answers::new(folder.clone(), hypervisor));
    let is_legacy = poll.legacy();
    let accept_identity = {
        let pending = pending.clone();
        move || pending.send_modify(|pending| pending.identity_stage = Some(IdentityStage::Accepted))
    };
    tasks.spawn_local(record.clone().run(accept_identity));
    tasks.spawn_local(crate::claims::run(flags.tag.clone(), networks.claims(), isolation.clone()));
    tasks.spawn_local(cloud_sync::listen(
        poll,
        networks,
        addresses,
        isolation.clone(),
        desired_sender,
        pending.clone(),
    ));
    tasks.spawn_local(cloud_sync::report_loop(
        cloud.clone(),
        facts,
        peers,
        isolation,
        record.clone(),
        pending.clone(),
    ));
    tasks.spawn_local(cloud_sync::answer(cloud, folder, is_legacy));

    let mut open = daemon.open()?;
    loop {
        shell.submit_commands();
        shell.query_cpus();
        shell.report_changes();
        shell.report_identity();
        record.set_reports_fence(shell.agent.may_report_fence());

        let wake_at = shell.agent.wake_at(shell.began.elapsed());
        let wake_at =
            shell.began + shell.tpms.due().into_iter().chain(shell.uefi.due()).fold(wake_at, Ord::min);
        tokio::select! {
            report = shell.hypervisor.next() => shell.report(report),
            Some(mut desired) = desired_receiver.recv() => {
                consoles.send_replace(std::mem::take(&mut desired.consoles));
                shell.set_desired(desired);
            }
            Some((ticket, is_stored)) = shell.marks.next() => {
                shell.agent.mark_done(shell.began.elapsed(), ticket, is_stored);
            }
            Some(verdict) = shell.disk_checks.next() => match verdict {
                Verdict::Submit(ticket, command) => shell.submit_checked(ticket, command),
                Verdict::Refuse(ticket, fault) => shell.report(Report::Done(ticket, Err(fault))),
            },
            Some(event) = shell.passthrough.next() => shell.pci_event(event),
            Some(event) = peer_events.recv() => shell.peer_event(event),
            Some((server, to)) = browsers.recv() => shell.locate(server, to),
            Some((command, waiter)) = questions.recv() => shell.answer(command, waiter),
            () = sleep_until(wake_at) => shell.agent.tick(shell.began.elapsed()),
            Some(ended) = tasks.join_next() => return ended.context("a task of the agent has failed"),
            signal = open.signals.next() => match signal {
                DaemonSignal::Stop => break,
                DaemonSignal::Reopen => daemon.process.log.reopen(),
            },
        }
    }

    record.stop().await;
    tracing::info!("the agent stops; its servers run on");
    Ok(())
}
