//! The host's end: it tells facts and takes steps, as root.

mod adopt;
mod backends;
mod cloud;
pub mod cluster;
mod compute;
mod dashboard;
mod db;
mod devices;
mod directories;
mod disk_jobs;
mod facts;
mod gateways;
mod listing;
mod luks;
mod lvm;
mod mds;
mod members;
mod mon;
mod nfs;
mod operator_tab;
mod osd;
mod outlook;
pub mod passphrases;
mod path_info;
mod prepare;
mod proxy;
mod raid;
mod reboot;
mod records;
mod replicas;
pub mod s3_limits;
mod secrets;
mod setup;
mod shared_address;
mod shutdown;
mod smart;
mod smartctl;
mod steward;
mod system;
mod takeover;
mod undone;
mod units;
mod unknown_content;
mod zap;

pub use disk_jobs::serve as serve_disk_jobs;
pub use facts::gather;
pub use listing::list_devices;
pub use osd::prestart;
pub use outlook::now_ms;
pub use prepare::examine;
pub use setup::BOOTSTRAP_KEYRING;
pub use smart::collect as collect_smart;
pub use system::new_uuid;
pub use zap::{ZapOptions, by_hand as zap_by_hand};

pub use cloud::home as cloud_home;

use crate::wire::{self, Files, Reply, Request};
use anyhow::Context;
use cluster::Ceph;
use deploy_core::{Daemon, Step, files};
use std::io::{self, stdin, stdout};

/// Answers the deployer on stdin and stdout, until that hangs up.
pub fn serve() -> io::Result<()> {
    system::speak_to_deployer();
    wire::send(&mut stdout(), &Reply::Hello)?;
    while let Ok(request) = wire::receive(&mut stdin().lock()) {
        let reply = match request {
            Request::GatherFacts(paths) => gather(paths).map(|host| Reply::Facts(host.into())),
            Request::Take(step, files) => take(&step, &files).map(Reply::Done),
            Request::Inspect(host, endpoints) => outlook::inspect(&host, &endpoints).map(Reply::Inspected),
            Request::Perform(task) => takeover::perform(&task).map(Reply::Performed),
        };
        wire::send(&mut stdout(), &reply.unwrap_or_else(|e| Reply::Failed(wire::failure(e))))?;
    }

    Ok(())
}

/// Takes one step with the files that it needs, and answers those that it gives. Its work is durable then.
pub fn take(step: &Step, files: &Files) -> anyhow::Result<Files> {
    // Another command's step may take hours, and a battery does not last so long.
    let is_urgent =
        matches!(step, Step::Halt(_) | Step::HaltFirst(..) | Step::HaltGuests(_) | Step::PowerOff);
    let _turn = if is_urgent { None } else { Some(system::take_turn()?) };

    let given = undone::watch(step, files, || carry_out(step, files))?;
    system::sync()?;
    Ok(given)
}

fn carry_out(step: &Step, files: &Files) -> anyhow::Result<Files> {
    let file = |name: &str| files.get(name).with_context(|| format!("{name} was not sent"));
    let mut given = Files::new();
    match step {
        Step::Install => setup::install()?,
        Step::Uninstall => setup::uninstall("--remove")?,
        Step::Purge => setup::uninstall("--purge")?,
        Step::PurgeData => setup::purge_data().and_then(|()| luks::close_all())?,
        Step::PushConf => setup::push_conf(file(files::CONF)?)?,
        Step::PushAdminKey => setup::push_key(files::ADMIN, file(files::ADMIN)?, "root")?,
        Step::SetHostname(name) => setup::set_hostname(name)?,
        Step::FoundMon(name) => mon::found(name, file(files::MON)?)?,
        Step::JoinMon(name, address) => mon::join(name, *address, file(files::MON)?)?,
        Step::DropMon(name) => Ceph::admin()?.drop_mon(name)?,
        Step::GatherKeys => given = mon::gather_keys()?,
        Step::RequireSafeToDestroy(id) => Ceph::admin()?.require_safe_to_destroy(*id)?,
        Step::Zap(path) => zap::zap(path)?,
        Step::AllowSingleHost => replicas::allow_single_host(&Ceph::admin()?)?,
        Step::SpreadOverHosts(hosts) => replicas::spread(&Ceph::admin()?, *hosts)?,
        Step::RequireHypervisor => cloud::require_hypervisor()?,
        Step::RequireLuks => luks::equip_host()?,
        Step::Prepare { disks, share, id, fs_type } => {
            given = prepare::prepare(disks, *share, *id, fs_type.as_deref(), file(files::BOOTSTRAP_OSD)?)?;
        }
        Step::ReplaceDb(id, path) => db::replace(*id, path)?,
        Step::Activate(path) => osd::activate(path).map(|()| smart::equip_host())?,
        Step::Drain(_) | Step::AwaitDown(_) | Step::Destroy(_) | Step::DropOsd(_) | Step::Weigh(_) => {
            Ceph::admin()?.take_for_osd(step)?;
        }
        Step::DiskUser(host) => given = disk_jobs::make_user(host)?,
        Step::ServeDisks(_, runs) => disk_jobs::set_service(files.values().next().filter(|_| *runs))?,
        Step::DropBucket(name) => _ = Ceph::admin()?.run(&["osd", "crush", "rm", name])?,
        Step::RenameBucket(old, new) => {
            _ = Ceph::admin()?.run(&["osd", "crush", "rename-bucket", old, new])?
        }
        Step::CreateMds(name) => mds::create(name, file(files::BOOTSTRAP_MDS)?)?,
        Step::SwitchMds(name, to) => mds::switch(name, *to)?,
        Step::CheckFileSystems => Ceph::admin()?.check_file_systems()?,
        Step::IscsiUser(pools) => given = gateways::make_iscsi_user(pools)?,
        Step::StartIscsi(at) => gateways::start_iscsi(*at, None, file(files::ISCSI)?)?,
        Step::StartSharingIscsi(at, shared) => {
            gateways::start_iscsi(*at, Some(*shared), file(files::ISCSI)?)?
        }
        Step::PrepareNfs(id, at) => given = nfs::prepare(id, *at)?,
        Step::StartNfs(id, monitor) => nfs::start(id, *monitor, file(files::NFS)?)?,
        Step::PrepareS3(data_pool) => given = gateways::prepare_s3(data_pool.as_deref())?,
        Step::StartS3(at, flags) => gateways::start_s3(*at, flags, file(files::S3)?)?,
        Step::JoinS3(endpoint) => gateways::join_s3(endpoint, file(files::OPENRC)?)?,
        Step::LimitS3(flags) => s3_limits::set(flags)?,
        Step::StartDashboard(monitor, at) => dashboard::start(monitor, *at)?,
        Step::StopDashboard(monitor) => dashboard::stop(monitor)?,
        Step::StartSteward(monitor) => steward::start(monitor)?,
        Step::SetDnsHook(hook) => steward::set_dns_hook(hook.as_deref(), files)?,
        Step::SetMirror(monitor, runs) => steward::set_mirror(monitor, *runs)?,
        Step::ConfigureSteward(described) => steward::configure(described, files)?,
        Step::FetchBackupKey { store, file } => given = [(file.clone(), steward::backup_key(store)?)].into(),
        Step::FetchRecordsKey => {
            given = [(files::RECORDS_KEY.into(), members::query(&["records-key"])?)].into()
        }
        Step::LinkSteward => steward::link(file(files::OPENRC)?, file(files::RECORDS_KEY)?)?,
        Step::RestoreDisks(store, from) => steward::restore_disks(store, from, files)?,
        Step::CheckRestore => steward::check_restore()?,
        Step::RestoreCloud(store, from) => steward::restore_cloud(store, from, files)?,
        Step::DrainHost(host) => reboot::drain(host)?,
        Step::ReturnHost(host) => reboot::give_back(host)?,
        Step::SpareOsds(ids) => reboot::spare_osds(ids)?,
        Step::ReleaseOsds(ids) => reboot::release_osds(ids)?,
        Step::Reboot => reboot::begin()?,
        Step::Halt(layer) => shutdown::halt(*layer)?,
        Step::HaltFirst(guests, seconds) => shutdown::halt_first(guests, *seconds),
        Step::HaltGuests(seconds) => shutdown::halt_guests(*seconds)?,
        Step::PowerOff => shutdown::power_off()?,
        Step::KeepFile(text) => Ceph::admin()?.keep_file(text),
        Step::CloudPools => given = cloud::make_pools()?,
        Step::OperatorUser(is_granted) => given = operator_tab::set_user(*is_granted)?,
        Step::OperatorKey(_) => operator_tab::set_key(files.get(files::OPERATOR))?,
        Step::StartCloud(at, tls) => cloud::start(*at, *tls, files)?,
        Step::KeepMembers(names) => members::keep(names)?,
        Step::AddMember(host, at) => given = members::add(host, *at)?,
        Step::JoinCloud(host) => members::join(file(&files::join(host))?)?,
        Step::SetDesignate(desired) => cloud::set_designate(desired.as_deref(), members::await_spare_if_any)?,
        Step::SetSignOn(desired) => {
            cloud::set_sign_on(desired.as_deref(), files, members::await_spare_if_any)?
        }
        Step::SetProxy(desired) => proxy::set(desired.as_ref(), files)?,
        Step::PermitAddress => shared_address::permit_member()?,
        Step::ShareAddress(address) => members::share_address(*address)?,
        Step::BackendPools(user, pools) => given = backends::make_pools(user, pools)?,
        Step::DataPool(pool, code, users) => cloud::make_data_pool(pool, code, users)?,
        Step::ApplyBackends(all) => backends::apply(all, files)?,
        Step::ApplyDirectories(all) => directories::apply(all, files)?,
        Step::FetchLogin => given = cloud::login()?,
        Step::Admit(host, at) => given = cloud::admit(host, *at, file(files::OPENRC)?)?,
        Step::Reserve(all) => compute::reserve(all)?,
        Step::ChooseCpu(choice, hosts) => compute::choose_cpu(choice.as_ref(), hosts)?,
        Step::PrepareConsoles(_) => cloud::fetch_novnc(),
        Step::StartAgent(host, flags) => {
            cloud::start_agent(flags, file(files::CINDER)?, file(&files::agent_secret(host))?)?;
        }
        Step::Start(daemon) => units::start(daemon)?,
        Step::Stop(daemon) => units::stop(daemon)?,
        Step::Await(daemon) => units::await_serving(daemon)?,
        Step::AwaitSpare(Daemon::Cloud) => members::await_spare()?,
        Step::AwaitSpare(daemon) => Ceph::admin()?.await_spare(daemon)?,
        Step::Restart(daemon) => units::restart(daemon)?,
        Step::Retire(Daemon::Osd(id)) => osd::retire(*id)?,
        Step::Retire(Daemon::Agent) => cloud::retire_agent()?,
        Step::Retire(Daemon::Cloud) => {
            operator_tab::set_key(None).and_then(|()| units::retire(&Daemon::Cloud))?
        }
        Step::Retire(daemon) => units::retire(daemon)?,
        Step::AwaitClean => Ceph::admin()?.await_clean()?,
        Step::Health => Ceph::admin()?.report_health()?,
        Step::TellLevel => Ceph::admin()?.report_level()?,
        Step::FinalizeStorage => _ = Ceph::admin()?.run(&["format-level", "finalize"])?,
        Step::FinalizeCloud => members::operate(&["finalize"])?,
    }

    Ok(given)
}
