//! `cargo xtask demo`: the main job, as a user would type it.
//!
//! A cluster and a cloud come up, and a server boots from a volume. Its guest writes a file, which survives
//! kill -9 of an OSD and of the cloud. Every command is shown before it runs. The demo fails when a command
//! does.
//!
//! For root, missing packages are installed, and the cloud runs on the machine itself. For anybody else it
//! runs in a user namespace.

mod namespace;
mod prerequisites;

use crate::build::{self, Profile};
use crate::{packages, util};
use anyhow::{Context, ensure};
use namespace::Namespace;
use std::fs;
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// An emulated guest may take so long to boot on a busy machine.
const BOOT: Duration = Duration::from_secs(300);

/// A user's shell.
struct Shell {
    /// The cloud's folder, which commands know as `$D`.
    dir: PathBuf,
    /// Lines that run before each command, since each has a process of its own.
    settings: String,
    /// Where the commands run, unless the user is root.
    namespace: Option<Namespace>,
}

impl Shell {
    fn bash(&self) -> Command {
        let mut c = match &self.namespace {
            Some(namespace) => namespace.command("bash"),
            None => Command::new("bash"),
        };
        c.env("D", &self.dir);

        // The user's own login must not lead these commands to another cloud.
        for (name, _) in std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"OS_")) {
            c.env_remove(name);
        }

        c
    }

    fn command(&self, line: &str) -> Command {
        let mut c = self.bash();
        c.args(["-ec", &format!("{}{line}", self.settings)]).stdin(Stdio::null());
        c
    }

    /// Hands the shell to the user, until they leave it.
    fn interact(&self) -> anyhow::Result<()> {
        let rc_file = self.dir.with_extension("bashrc");
        fs::write(&rc_file, format!("{}PS1='demo\\$ '\n", self.settings))?;
        self.bash().arg("--rcfile").arg(&rc_file).arg("-i").status().context("cannot run bash")?;
        Ok(fs::remove_file(rc_file)?)
    }

    /// Removes the cloud's folder. Outside its namespace, a user may not remove the files of QEMU's user.
    fn remove_dir(&self) -> anyhow::Result<()> {
        let removed = util::stdout(self.bash().args(["-c", r#"rm -r "$D""#]).stdin(Stdio::null()));
        removed.map(drop).with_context(|| format!("cannot remove {}", self.dir.display()))
    }

    /// Shows a line that holds for all later commands.
    fn set(&mut self, line: &str) {
        println!("$ {line}");
        self.settings += &format!("{line}\n");
    }

    /// Shows and runs a command.
    fn run(&self, line: &str) -> anyhow::Result<()> {
        println!("$ {line}");
        let status = util::with_heartbeat("running", || self.command(line).status())?;
        ensure!(status.success(), "`{line}` failed: {status}");
        Ok(())
    }

    /// Shows and runs a command, and gives its output.
    fn read(&self, line: &str) -> anyhow::Result<String> {
        println!("$ {line}");
        let text = util::with_heartbeat("running", || util::stdout(&mut self.command(line)));
        let text = text.with_context(|| format!("`{line}`"))?;
        print!("{text}");
        Ok(text.trim().to_owned())
    }

    /// Repeats a command quietly until it succeeds.
    fn wait(&self, line: &str) -> anyhow::Result<()> {
        println!("$ until {line}; do sleep 1; done");
        let deadline = Instant::now() + BOOT;
        util::with_heartbeat("waiting", || {
            while !self.command(line).output()?.status.success() {
                ensure!(Instant::now() < deadline, "`{line}` did not succeed in {} s", BOOT.as_secs());
                std::thread::sleep(Duration::from_secs(1));
            }
            Ok(())
        })
    }
}

fn heading(text: &str) {
    println!("\n== {text}");
}

fn scenario(sh: &mut Shell, client_lib: Option<&Path>) -> anyhow::Result<()> {
    heading("one command starts a monitor, three OSDs, the cloud and its agent");
    let library = client_lib.map(|at| format!(" --client-lib '{}'", at.display())).unwrap_or_default();
    sh.run(&format!("loligo up --dir $D --cloud{library}"))?;
    sh.set(". $D/openrc; export CEPH_CONF=$D/ceph.conf");
    sh.run("loligo status --dir $D")?;

    heading("an image becomes a volume, which shares its bytes");
    sh.run("openstack image list")?;
    let volume = sh.read("openstack volume create --image tiny --size 1 -f value -c id disk")?;
    sh.wait("openstack volume show disk | grep -q available")?;
    sh.run("rbd ls -l volumes")?;

    heading("a server boots from the volume, and gets a floating address");
    sh.run("ssh-keygen -q -t ed25519 -N '' -f $D/key; openstack keypair create --public-key $D/key.pub -c name key")?;
    let server = sh.read(
        "openstack server create --volume disk --flavor m1.tiny --network private --security-group ssh \
         --key-name key --wait -f value -c id one",
    )?;
    let address = sh.read("openstack floating ip create -f value -c floating_ip_address public")?;
    sh.run(&format!("openstack server add floating ip one {address}"))?;
    let options =
        "-F none -i $D/key -o UserKnownHostsFile=$D/known_hosts -o StrictHostKeyChecking=accept-new";
    sh.set(&format!(
        "guest() {{ ssh {options} -o BatchMode=yes -o ConnectTimeout=30 root@{address} \"$@\"; }}"
    ));
    sh.wait("guest true")?;
    sh.run("openstack console log show one")?;
    if client_lib.is_some() {
        sh.run(&format!("grep -m 1 libloligo-client /proc/$(pgrep -of 'qemu-system.*{server}')/maps"))?;
    }

    heading("the guest writes a file; its volume gets a snapshot and grows while it runs");
    let written = sh.read("guest 'head -c 8000000 /dev/urandom >letter; sync; md5sum letter'")?;
    sh.run("openstack volume snapshot create --force --volume disk -c name running")?;
    sh.wait("openstack volume snapshot show running | grep -q available")?;
    sh.run("cinder --os-volume-api-version 3.42 extend disk 2")?;
    sh.wait("guest grep -qx 4194304 /sys/block/vda/size")?;
    sh.run(&format!("rbd info volumes/volume-{volume}"))?;

    heading("an OSD and the cloud are killed; the guest reads its file from the other OSDs");
    sh.run("kill -9 $(cat $D/run/osd.0.pid $D/run/cloud.pid)")?;
    let read = sh.read("guest 'echo 3 >/proc/sys/vm/drop_caches; md5sum letter'")?;
    ensure!(read == written, "the guest reads another file than it wrote");
    sh.run("ceph osd tree")?;

    heading("both come back; the server loses its power, and boots again with its file");
    sh.run("loligo up --dir $D >/dev/null; guest touch /tmp/before")?;
    sh.run("openstack server reboot --hard --wait one")?;
    sh.wait("guest test ! -e /tmp/before")?;
    ensure!(sh.read("guest md5sum letter")? == written, "the guest has lost its file");
    sh.run("openstack server list; ceph -s")
}

/// Installs the packages while the program is built.
fn prepare(binary: Option<PathBuf>) -> anyhow::Result<PathBuf> {
    std::thread::scope(|scope| {
        let install = scope
            .spawn(|| packages::ensure(&[packages::CLIENTS, packages::OPENSTACK, packages::GUESTS].concat()));
        let loligo = binary.map_or_else(build::loligo, Ok);
        util::with_heartbeat("installing", || install.join()).unwrap_or_else(|panic| resume_unwind(panic))?;
        loligo
    })
}

pub fn task(mut args: Vec<String>) -> anyhow::Result<()> {
    let keep = util::take_flag(&mut args, "--keep");
    let binary = util::take_path(&mut args, "--binary")?;
    let client_lib = util::take_path(&mut args, "--client-lib")?;
    ensure!(
        args.is_empty(),
        "usage: cargo xtask demo [--keep] [--binary LOLIGO] [--client-lib FOLDER]   (got {args:?})"
    );

    let dir = util::root().join("target/demo");
    ensure!(!dir.to_string_lossy().contains(char::is_whitespace), "the demo needs a path without spaces");
    let is_quick_build = binary.is_none() && Profile::Dev.unless_chosen()? == Profile::Dev;

    // Whatever a user lacks shows before the long build.
    let is_root = rustix::process::geteuid().is_root();
    let namespace = if is_root { None } else { Some(Namespace::start(&dir, prerequisites::check()?)?) };
    let loligo = if is_root { prepare(binary)? } else { binary.map_or_else(build::loligo, Ok)? };

    let start = Instant::now();
    let settings = format!("loligo() {{ '{}' \"$@\"; }}\n", loligo.display());
    let mut sh = Shell { dir, settings, namespace };
    println!("$ D={}", sh.dir.display());

    if sh.dir.exists() {
        // A user's cloud has ended with its namespace.
        if is_root {
            sh.run("loligo down --dir $D")?;
        }
        sh.remove_dir()?;
    }

    let result = scenario(&mut sh, client_lib.as_deref());
    if keep && is_root {
        println!("\nthe cloud stays up: . {}/openrc", sh.dir.display());
        return result;
    }

    if keep {
        if let Err(e) = &result {
            eprintln!("error: {e:#}");
        }
        println!("\nthe cloud stays up until you leave this shell. Try: openstack server list; guest uptime");
        sh.interact()?;
    }

    result.and(sh.run("loligo down --dir $D"))?;
    sh.remove_dir()?;
    println!("\ndemo done in {:.0} s", start.elapsed().as_secs_f64());

    if is_quick_build {
        println!(
            "This was the quick build, without optimization. For the fast program: cargo build --release"
        );
    }

    Ok(())
}
