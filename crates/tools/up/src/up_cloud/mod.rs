//! The cloud of `loligo up --cloud`: its members, its agents, and all that a first server needs.
//!
//! Order: pools and users in Ceph; the cloud; libvirt and the external bridge; the agent; flavors, networks
//! and an image. Every step can be repeated. The last one runs until it has ended well once. From then on
//! these things are the user's, and so is the administrator's password.

pub mod bridge;
mod guest;
mod libvirtd;
mod login;
mod members;
mod packages;
mod pools;
mod settings;
mod tools;

pub use settings::{CloudArgs, Hypervisor, Settings};

use crate::layout::Layout;
use crate::monitors;
use crate::process::{self, TIMEOUT};
use anyhow::{Context, anyhow, ensure};
use cloud_api::compute::hosts::ComputeService;
use cloud_client::Api;
use deploy::cloud_needs::{compute_packages, optional_packages};
use deploy::initial::{self, FirstNetworks};
use runtime::say;
use runtime::say::Progress;
use runtime::write_secret;
use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};

/// The name of a host's agent, and of its folder.
fn agent(n: usize) -> String {
    if n == 0 { "agent".to_owned() } else { format!("agent.{}", n + 1) }
}

/// A host's name in the cloud.
fn host(settings: &Settings, n: usize) -> String {
    let Some(other) = n.checked_sub(1) else { return settings.host.clone() };
    settings.other_hosts.get(other).cloned().unwrap_or_else(|| format!("{}-{}", settings.host, n + 1))
}

/// The cloud's daemons, in the order in which they stop.
pub fn daemons(settings: &Settings) -> Vec<String> {
    let libvirt = libvirtd::DAEMONS.into_iter().filter(|_| settings.hypervisor == Hypervisor::Own);
    let members = (0..settings.member_count()).map(members::daemon);
    (0..settings.host_count()).map(agent).chain(members).chain(libvirt.map(str::to_owned)).collect()
}

/// This program as a daemon of the kind `cloud` or `agent`.
fn command(layout: &Layout, kind: &str, daemon: &str) -> anyhow::Result<Command> {
    let mut c = process::this_program()?;
    c.args([kind, "-f", "--dir"]).arg(layout.home(daemon));
    c.arg("--ceph-conf").arg(pools::conf(layout)).arg("-c").arg(pools::conf(layout));
    c.arg("--pid-file").arg(layout.pid_file(daemon)).arg("--log-file").arg(layout.log(daemon));
    Ok(c)
}

fn agent_command(layout: &Layout, settings: &Settings, n: usize) -> anyhow::Result<Command> {
    let mut c = command(layout, "agent", &agent(n))?;
    c.args(["--cloud", &format!("http://{}/compute", settings.listen), "--host", &host(settings, n)]);
    c.args(["--tag", &settings.tag, "--bridge", &format!("{}:{}", initial::PUBLIC, settings.tag)]);

    if settings.hypervisor == Hypervisor::Fake {
        c.arg("--fake");
        c.args(settings.fake_vcpus.map(|vcpus| format!("--fake-vcpus={vcpus}")));
        c.args(settings.fake_memory_mib.map(|mib| format!("--fake-memory={mib}M")));
    } else {
        c.args(["--connect", &libvirtd::uri(layout, settings), "--screens", "127.0.0.1:0"]);
        c.args(["--virt-type", if settings.kvm { "kvm" } else { "qemu" }]);
        c.args(["--nat-bridge", &bridge::nat_bridge(&settings.tag, settings.public)]);
        match packages::novnc(layout) {
            Ok(folder) => _ = c.arg("--novnc").arg(folder),
            Err(e) => say::aside(&format!("consoles have no page for browsers: {e:#}")),
        }
    }

    if let Some(folder) = &settings.client_lib {
        c.arg("--client-lib").arg(folder);
    }

    if settings.hypervisor == Hypervisor::Own {
        c.arg("--libvirt-lib").arg(layout.dir.join("libvirt/lib"));
    }

    Ok(c)
}

/// Waits until a daemon serves.
async fn wait(layout: &Layout, daemon: &str, serves: impl AsyncFn() -> bool) -> anyhow::Result<()> {
    let deadline = Instant::now() + TIMEOUT;
    while !serves().await {
        let tail = || process::log_tail(layout, daemon);
        ensure!(!process::gone(layout, daemon), "{daemon} died:\n{}", tail());
        ensure!(Instant::now() < deadline, "{daemon} does not answer:\n{}", tail());
        tokio::time::sleep(Duration::from_millis(10)).await;
    }

    Ok(())
}

async fn start_libvirt(layout: &Layout, progress: &Progress, settings: &Settings) -> anyhow::Result<()> {
    if settings.hypervisor == Hypervisor::Own {
        for daemon in libvirtd::DAEMONS.into_iter().rev() {
            process::start(layout, progress, daemon, libvirtd::command(layout, daemon)?)?;
            wait(layout, daemon, async || tools::listens(&libvirtd::socket(layout, daemon))).await?;
        }
    }

    Ok(())
}

/// Starts the agents that do not run. A new host is let in first, which needs the administrator's login.
async fn start_agents(layout: &Layout, progress: &Progress, settings: &Settings) -> anyhow::Result<()> {
    let secret = |n: usize| layout.home(&agent(n)).join("secret");
    let new: Vec<usize> = (0..settings.host_count()).filter(|n| !secret(*n).exists()).collect();
    let mut api = None;
    if !new.is_empty() {
        let api = api.insert(Api::log_in(settings.listen, &layout.dir.join("openrc")).await?);
        for n in new.iter().copied() {
            let agent_secret = api.admit_host(&host(settings, n)).await?;
            fs::create_dir_all(layout.home(&agent(n)))?;
            write_secret(&secret(n), &agent_secret)?;
        }
    }

    for n in 0..settings.host_count() {
        let daemon = agent(n);

        // The folder may move to another machine, since its agents serve only the cloud beside them.
        let _ = fs::remove_file(layout.home(&daemon).join(agent::MACHINE_FILE));
        process::start(layout, progress, &daemon, agent_command(layout, settings, n)?)?;
        wait(layout, &daemon, async || tools::listens(&layout.home(&daemon).join("agent.asok"))).await?;
        if let Some(api) = api.as_ref().filter(|_| new.contains(&n)) {
            let is_up = async || {
                let services = api.list::<ComputeService>(&[("host", &host(settings, n))]).await;
                services.is_ok_and(|services| services.iter().any(|service| service.state == "up"))
            };
            wait(layout, &daemon, is_up).await?;
        }
    }

    Ok(())
}

/// Installs the packages that are missing. It comes first, so a failure leaves nothing running.
pub fn install(settings: &Settings) -> anyhow::Result<()> {
    if settings.hypervisor == Hypervisor::Fake {
        return Ok(());
    }

    let os_release = fs::read_to_string("/etc/os-release").unwrap_or_default();
    let mut needed = compute_packages(&os_release);
    needed.extend(packages::FIRST_START.iter().filter(|_| !settings.is_furnished));
    packages::ensure(&needed).context("nothing was started")?;

    for (package, loss) in optional_packages(&os_release) {
        if let Err(e) = packages::ensure(&[package]) {
            say::aside(&format!("{loss}: {e:#}"));
        }
    }

    Ok(())
}

/// Makes the cloud, or starts the parts of it that do not run. Its Ceph cluster is up.
pub async fn up(
    layout: &Layout,
    progress: &Progress,
    settings: &mut Settings,
    args: &CloudArgs,
) -> anyhow::Result<()> {
    start(layout, progress, settings, args).await.map_err(|e| match e.is::<packages::DownloadFailed>() {
        true => anyhow!(
            "{e:#}\nThe first `up --cloud` needs Debian's mirror, for the image `tiny`. The \
             cloud is not ready yet, but some daemons run. When `apt-get update` works, the same `up` \
             finishes it. To stop them: loligo down --dir {}",
            crate::shell::quote(&layout.dir)
        ),
        false => e,
    })
}

/// Saves a new cloud's settings, and gives it its pools and users in Ceph.
pub async fn prepare_storage(
    layout: &Layout,
    progress: &Progress,
    settings: &Settings,
    args: &CloudArgs,
) -> anyhow::Result<()> {
    if !pools::conf(layout).exists() {
        let cluster = settings.ceph_conf.clone().unwrap_or_else(|| layout.conf());
        // The login comes first: a wrong `--ceph-conf` must not become the folder's choice.
        let mon = monitors::connect(layout, &cluster).await?;
        settings.save(layout)?;
        for folder in ["run", "log", "cloud", "agent"] {
            fs::create_dir_all(layout.dir.join(folder))?;
        }
        pools::make(layout, &mon, &cluster, args.erasure_code.as_ref()).await?;
        progress.step("Ceph has the cloud's pools and users");
    } else if let Some(code) = &args.erasure_code {
        pools::check_code(layout, code).await?;
    }

    Ok(())
}

async fn start(
    layout: &Layout,
    progress: &Progress,
    settings: &mut Settings,
    args: &CloudArgs,
) -> anyhow::Result<()> {
    prepare_storage(layout, progress, settings, args).await?;

    let cluster = settings.ceph_conf.clone().unwrap_or_else(|| layout.conf());
    if let Err(e) = pools::make_operator_user(layout, &cluster).await {
        say::aside(&format!("the web page cannot change the cluster: {e:#}"));
    }

    let agents_flags = |s: &Settings| (s.client_lib.clone(), s.fake_vcpus, s.fake_memory_mib);
    if let Some(saved) = Settings::load(layout)? {
        let is_changed = agents_flags(&saved) != agents_flags(settings);
        if is_changed {
            // Agents stop first, so they never run with other flags than the saved ones. Guests run on.
            for n in 0..saved.host_count() {
                process::stop(layout, &agent(n));
            }
        }

        if is_changed || saved.hosts != settings.hosts {
            settings.save(layout)?;
        }
    }

    members::up(layout, progress, settings).await?;
    if settings.hypervisor != Hypervisor::Fake {
        start_libvirt(layout, progress, settings).await?;
        bridge::make(&settings.tag, settings.public)?;
    }

    if settings.is_furnished {
        login::follow_new_password(layout, settings.listen).await?;
        return start_agents(layout, progress, settings).await;
    }

    furnish(layout, progress, settings).await?;
    settings.is_furnished = true;
    settings.save(layout)
}

/// The steps of the first start that need the administrator's login.
async fn furnish(layout: &Layout, progress: &Progress, settings: &mut Settings) -> anyhow::Result<()> {
    let is_empty = settings.is_empty;
    login::copy_from_member(layout)?;
    let api = Api::log_in(settings.listen, &layout.dir.join("openrc")).await?;
    progress.step("the cloud gives tokens");

    // The image also shows whether KVM works.
    if settings.hypervisor != Hypervisor::Fake && (!is_empty || libvirtd::kvm_group().is_some()) {
        progress.step("building a small image of Debian's kernel, busybox and dropbear");
        let guest = guest::Guest::build(&layout.dir.join("guest"))?;
        settings.kvm = libvirtd::kvm_group().is_some() && guest.runs_under_kvm();
        if !is_empty {
            initial::image(&api, "tiny", "disk.raw", || Ok(guest.disk()?)).await?;
        }
    }

    start_agents(layout, progress, settings).await?;
    if is_empty {
        return Ok(());
    }

    initial::flavors(&api).await?;
    initial::networks(&api, &FirstNetworks::behind(settings.public)).await?;
    progress.step("the cloud has flavors and networks");
    Ok(())
}

/// Prints the commands that lead to a first server.
pub fn print_next_steps(layout: &Layout, settings: &Settings) -> std::io::Result<()> {
    let openrc = layout.dir.join("openrc");
    if let Ok(url) = cloud_client::Openrc::read(&openrc).and_then(|login| login.dashboard()) {
        say::line(&format!("  # in a browser: {url} as admin, with the password in openrc"))?;
    }

    say::line(&format!("  . {}", crate::shell::quote(openrc)))?;
    if settings.hypervisor == Hypervisor::Fake || settings.is_empty {
        return say::line("  openstack catalog list");
    }

    // Without `-C` a second paste would empty the file of a key pair that exists.
    let key = crate::shell::quote(layout.dir.join("key"));
    say::line(&format!("  (umask 077; set -C; openstack keypair create key >{key})"))?;
    say::line(
        "  openstack server create --flavor m1.tiny --image tiny --boot-from-volume 1 --network private --security-group ssh --key-name key --wait one",
    )?;
    say::line("  openstack console log show one")?;

    let note = if settings.kvm { "" } else { "   # guests are emulated: QEMU cannot use KVM here" };
    say::line(&format!(
        "  virsh --connect {} list{note}",
        crate::shell::quote(libvirtd::uri(layout, settings))
    ))?;

    if !bridge::host_forwards() {
        say::line("  sysctl net.ipv4.ip_forward=1   # only if servers shall reach other machines")?;
    }

    Ok(())
}

/// Shuts the servers down, and stops the cloud. Answers how many daemons were stopped.
pub async fn down(layout: &Layout, progress: &Progress, settings: &Settings) -> anyhow::Result<usize> {
    // Agents go first. So the cloud never hears that their servers are off, and `up` starts them again.
    let agents = (0..settings.host_count()).filter(|n| process::stop(layout, &agent(*n))).count();
    let has_traces = match settings.hypervisor {
        Hypervisor::Fake => false,
        Hypervisor::Own => bridge::is_there(&settings.tag),
        // The machine's libvirt keeps domains through a reboot.
        Hypervisor::System => settings.is_furnished || bridge::is_there(&settings.tag),
    };

    if has_traces {
        // Guests run on when libvirt has died, and only libvirt can end them well.
        start_libvirt(layout, progress, settings).await?;
        progress.step("servers shut down");
        let uri = libvirtd::uri(layout, settings);
        let left = agent::leave(&layout.home("agent"), &uri, &settings.tag).await;
        left.context("the storage stays up, because servers may still use it")?;
        bridge::remove(&settings.tag)?;
    }

    Ok(agents + daemons(settings).into_iter().filter(|d| process::stop(layout, d)).count())
}
