//! [`Flags`]: the agent's command line.

use crate::console_tls;
use anyhow::{Context, anyhow, bail, ensure};
use hostnet::NatBridge;
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

pub const USAGE: &str = "usage: loligo agent --dir DIR --cloud URL --host NAME [options]
  --dir DIR             folder of the agent: logs, consoles, and the file `secret` with which the cloud lets it in
  --cloud URL           the cloud's compute service, such as https://10.0.0.1:5000/compute; several with commas
  --host NAME           this host's name in the cloud
  --ceph-conf FILE      the Ceph cluster that has the disks; its keyring has the key of the user cinder
  --connect URI         libvirt's daemon, in the words of virsh (qemu:///system)
  --libvirt-lib DIR     libvirt's folder of state, as the agent sees it (/var/lib/libvirt)
  --virt-type kvm|qemu  guests run by KVM, or emulated (kvm)
  --client-lib DIR      guests load librbd and librados from here; the package has loligo's in /usr/lib/loligo
  --bridge NET:BRIDGE   the bridge to a physical network; for VLANs alone, any device; may be repeated
  --nat-bridge BRIDGE:CIDR
                        this host is the gateway of that bridge: masquerade it, and keep it from the host's services
  --tunnel-address IP   this host's address for VXLAN (the one by which it reaches the cloud)
  --screens ADDR:PORT   browsers see the servers' screens here (nowhere)
  --console-cert FILE   your certificate for them, as PEM (one of the cloud's, if that has TLS)
  --console-key FILE    its key, if that is not in the same file
  --novnc DIR           the pages of noVNC (/usr/share/novnc)
  --tag TAG             marks the agent's own devices, rules and key on this host (loligo)
  --fake                no libvirt and no networks: machines exist only in memory, for tests of the cloud
  --fake-vcpus N        the processors that a fake host reports (this machine's)
  --fake-memory SIZE    its memory, such as 256G (this machine's)
  -f                    stay in the foreground, -d also log to stderr";

/// The libvirt that the machine itself runs.
pub const SYSTEM_LIBVIRT: &str = "qemu:///system";

/// Nova's `[libvirt] virt_type`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum VirtType {
    #[default]
    Kvm,
    Qemu,
}

/// The agent's own flags. [`USAGE`] explains each.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Flags {
    pub dir: PathBuf,
    pub cloud: String,
    pub host: String,
    pub ceph_conf: Option<PathBuf>,
    pub connect: String,
    pub libvirt_lib: PathBuf,
    pub virt_type: VirtType,
    pub client_lib: Option<PathBuf>,
    pub bridges: BTreeMap<String, String>,
    pub nat_bridge: Option<NatBridge>,
    pub tunnel_address: Option<IpAddr>,
    pub console_address: Option<SocketAddr>,
    pub console_files: console_tls::Files,
    pub novnc: PathBuf,
    pub tag: String,
    pub is_fake: bool,
    pub fake_vcpus: Option<u32>,
    pub fake_memory_mib: Option<u64>,
}

/// The value of `--fake-vcpus`.
///
/// # Errors
/// For all but a number from 1 to 65,535.
pub fn parse_fake_vcpus(text: &str) -> anyhow::Result<u32> {
    let vcpus = text.parse::<u16>().ok().filter(|vcpus| *vcpus > 0);
    vcpus.map(u32::from).with_context(|| format!("--fake-vcpus {text}: from 1 to 65535"))
}

/// The value of `--fake-memory`, in MiB.
///
/// # Errors
/// For all but a size from 1 GiB to 1 PiB.
pub fn parse_fake_memory(text: &str) -> anyhow::Result<u64> {
    let bytes = runtime::options::parse_size(text).filter(|bytes| (1 << 30..=1 << 50).contains(bytes));
    bytes.map(|bytes| bytes >> 20).with_context(|| format!("--fake-memory {text}: a size from 1G to 1024T"))
}

impl Flags {
    /// Takes the agent's own flags out of all. The others are those of every daemon.
    pub fn split(args: Vec<String>) -> anyhow::Result<(Flags, Vec<String>)> {
        if let Some(word) = args.first().filter(|word| !word.starts_with('-')) {
            bail!("agent has no command {word:?}: it is a daemon, and takes only flags\n{USAGE}");
        }

        let mut own = Flags {
            connect: SYSTEM_LIBVIRT.into(),
            libvirt_lib: crate::vnc::LIBVIRT_LIB.into(),
            novnc: "/usr/share/novnc".into(),
            tag: "loligo".into(),
            ..Flags::default()
        };

        let mut args = args.into_iter();
        let mut rest = Vec::new();
        while let Some(arg) = args.next() {
            let (name, glued) = arg.split_once('=').map_or((arg.as_str(), None), |(n, v)| (n, Some(v)));
            let mut value = || {
                let value = glued.map(str::to_owned).or_else(|| args.next());
                value.with_context(|| format!("{name} needs a value"))
            };
            match name {
                "--dir" => own.dir = value()?.into(),
                "--cloud" => own.cloud = value()?,
                "--host" => own.host = value()?,
                "--ceph-conf" => own.ceph_conf = Some(value()?.into()),
                "--connect" => own.connect = value()?,
                "--libvirt-lib" => own.libvirt_lib = value()?.into(),
                "--virt-type" => match value()?.as_str() {
                    "kvm" => own.virt_type = VirtType::Kvm,
                    "qemu" => own.virt_type = VirtType::Qemu,
                    other => bail!("--virt-type is kvm or qemu, not {other}"),
                },
                "--client-lib" => own.client_lib = Some(value()?.into()),
                "--bridge" => {
                    let pair = value()?;
                    let (net, bridge) = pair.split_once(':').context("--bridge has the form NET:BRIDGE")?;
                    own.bridges.insert(net.into(), bridge.into());
                }
                "--nat-bridge" => {
                    own.nat_bridge = Some(value()?.parse().map_err(|e| anyhow!("--nat-bridge: {e}"))?)
                }
                "--tunnel-address" => {
                    let address: IpAddr = value()?.parse().context("--tunnel-address is an IP address")?;
                    let is_unicast = !address.is_unspecified() && !address.is_multicast();
                    ensure!(is_unicast, "--tunnel-address {address} is not the address of one host");
                    own.tunnel_address = Some(address);
                }
                "--screens" => {
                    own.console_address = Some(value()?.parse().context("--screens has the form ADDR:PORT")?)
                }
                "--console-cert" => own.console_files.chain = Some(value()?.into()),
                "--console-key" => own.console_files.key = Some(value()?.into()),
                "--novnc" => own.novnc = value()?.into(),
                "--tag" => own.tag = value()?,
                "--fake" => own.is_fake = true,
                "--fake-vcpus" => own.fake_vcpus = Some(parse_fake_vcpus(&value()?)?),
                "--fake-memory" => own.fake_memory_mib = Some(parse_fake_memory(&value()?)?),
                _ => rest.push(arg),
            }
        }

        let lacks = own.dir.as_os_str().is_empty() || own.cloud.is_empty() || own.host.is_empty();
        ensure!(!lacks, "--dir, --cloud and --host are needed\n{USAGE}");
        ensure!(!own.is_fake || own.client_lib.is_none(), "--client-lib: --fake runs no guests");
        ensure!(!own.is_fake || own.nat_bridge.is_none(), "--nat-bridge: --fake makes no networks");

        let has_size = own.fake_vcpus.is_some() || own.fake_memory_mib.is_some();
        ensure!(own.is_fake || !has_size, "--fake-vcpus and --fake-memory need --fake");
        let has_chain = own.console_files.chain.is_some();
        let has_key = own.console_files.key.is_some();
        ensure!(!has_chain || own.console_address.is_some(), "--console-cert needs --screens");
        ensure!(!has_key || has_chain, "--console-key needs --console-cert");
        Ok((own, rest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_agents_own_flags_are_taken_out_and_the_others_left() {
        let split = |line: &str| Flags::split(line.split(' ').map(str::to_owned).collect());
        let (own, rest) =
            split("--dir /d -f --cloud=http://c:1/compute --host n --fake --bridge a:b").unwrap();
        assert_eq!((own.cloud.as_str(), own.host.as_str(), own.is_fake), ("http://c:1/compute", "n", true));
        assert_eq!((own.bridges["a"].as_str(), rest), ("b", vec!["-f".to_owned()]));
        assert!(split("--dir /d --host n").is_err());

        let networks = ["--tunnel-address 0.0.0.0", "--tunnel-address eth0", "--nat-bridge br0"];
        let others = ["--dir", "--virt-type xen", "--bridge a", "--screens 80", "--fake --client-lib /l"];
        let sizes = ["--fake-vcpus 8", "--fake --fake-vcpus 0", "--fake --fake-memory 512"];
        for bad in
            others.into_iter().chain(networks).chain(sizes).chain(["--console-cert c", "--console-key k"])
        {
            assert!(split(&format!("--dir /d --cloud c --host n {bad}")).is_err(), "{bad}");
        }
    }
}
