//! [`Bus`]: the kernel's RBD client, as `/sys/bus/rbd` shows it (Linux's `sysfs-bus-rbd`).

use std::fmt;
use std::fs::{self, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::path::PathBuf;

/// The kernel's name for "no snapshot".
pub const HEAD: &str = "-";

/// An image or snapshot, as the kernel names it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImageSpec {
    pub pool: String,
    /// Namespace; empty for none.
    pub namespace: String,
    pub image: String,
    /// Snapshot, or [`HEAD`].
    pub snap: String,
}

impl fmt::Display for ImageSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/", self.pool)?;
        if !self.namespace.is_empty() {
            write!(f, "{}/", self.namespace)?;
        }
        f.write_str(&self.image)?;
        if self.snap == HEAD { Ok(()) } else { write!(f, "@{}", self.snap) }
    }
}

/// A block device with an image behind it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mapping {
    /// The number in the device's name.
    pub id: u32,
    /// What is mapped.
    pub spec: ImageSpec,
}

impl Mapping {
    /// The device's node.
    pub fn node(&self) -> String {
        format!("/dev/rbd{}", self.id)
    }
}

/// The bus `rbd` in a sysfs.
pub struct Bus {
    sysfs: PathBuf,
}

impl Bus {
    /// In the sysfs that is mounted there.
    pub fn at(sysfs: impl Into<PathBuf>) -> Bus {
        Bus { sysfs: sysfs.into() }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.sysfs.join("bus/rbd").join(name)
    }

    fn read(&self, name: &str) -> io::Result<String> {
        let bytes = fs::read(self.path(name))?;
        Ok(String::from_utf8_lossy(bytes.strip_suffix(b"\n").unwrap_or(&bytes)).into_owned())
    }

    /// Whether the module is loaded.
    pub fn exists(&self) -> bool {
        self.path("").exists()
    }

    /// The features of images that this kernel knows.
    pub fn supported_features(&self) -> Option<u64> {
        u64::from_str_radix(self.read("supported_features").ok()?.strip_prefix("0x")?, 16).ok()
    }

    /// All mappings, by id. There are none without the module.
    pub fn mappings(&self) -> io::Result<Vec<Mapping>> {
        let entries = match fs::read_dir(self.path("devices")) {
            Err(e) if e.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?,
        };

        let mut all = Vec::new();
        for entry in entries {
            // A device that is unmapped meanwhile is left out.
            all.extend(entry?.file_name().to_str().and_then(|id| self.mapping(id.parse().ok()?)));
        }
        all.sort_by_key(|mapping| mapping.id);
        Ok(all)
    }

    fn mapping(&self, id: u32) -> Option<Mapping> {
        let attribute = |name: &str| self.read(&format!("devices/{id}/{name}")).ok();
        let spec = ImageSpec {
            pool: attribute("pool")?,
            // Kernels before 4.19 have no namespaces.
            namespace: attribute("pool_ns").unwrap_or_default(),
            image: attribute("name")?,
            snap: attribute("current_snap")?,
        };
        Some(Mapping { id, spec })
    }

    /// The mapping that a block device is, or is a partition of.
    pub fn mapping_of_device(&self, major: u32, minor: u32) -> Option<Mapping> {
        let mut disk = self.sysfs.join(format!("dev/block/{major}:{minor}")).canonicalize().ok()?;
        if disk.join("partition").exists() {
            disk.pop();
        }
        self.mapping(disk.file_name()?.to_str()?.strip_prefix("rbd")?.parse().ok()?)
    }

    /// Gives the kernel a request for `add` or `remove`, and waits until it is done.
    pub fn write(&self, control: &str, request: &str) -> io::Result<()> {
        let open = |name: &str| OpenOptions::new().write(true).open(self.path(name));
        // With the module's parameter `single_major`, the plain files refuse everything.
        let mut file = match open(&format!("{control}_single_major")) {
            Err(e) if e.kind() == ErrorKind::NotFound => open(control)?,
            file => file?,
        };

        // sysfs takes a page at a time, and each write is a request of its own.
        if file.write(request.as_bytes())? == request.len() {
            Ok(())
        } else {
            Err(io::Error::from_raw_os_error(libc::E2BIG))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;
    use std::path::Path;

    fn put(root: &Path, path: &str, text: &str) {
        fs::create_dir_all(root.join(path).parent().unwrap()).unwrap();
        fs::write(root.join(path), text).unwrap();
    }

    #[test]
    fn mappings_are_found_by_number_and_by_a_partitions_device() {
        let sysfs = tempfile::tempdir().unwrap();
        let root = sysfs.path();
        let bus = Bus::at(sysfs.path());
        assert!(!bus.exists() && bus.mappings().unwrap().is_empty());
        for (id, snap) in [(10, "s\n"), (2, "-\n")] {
            for (name, text) in [("pool", "p\n"), ("name", "i\n"), ("current_snap", snap)] {
                put(root, &format!("bus/rbd/devices/{id}/{name}"), text);
            }
        }
        put(root, "bus/rbd/devices/10/pool_ns", "n\n");
        put(root, "bus/rbd/devices/3/pool", "half gone\n");
        let shown = |m: &Mapping| format!("{} {}", m.node(), m.spec);
        let all: Vec<String> = bus.mappings().unwrap().iter().map(shown).collect();
        assert_eq!(all, ["/dev/rbd2 p/i", "/dev/rbd10 p/n/i@s"]);

        put(root, "block/rbd2/rbd2p1/partition", "1\n");
        fs::create_dir_all(root.join("block/sda")).unwrap();
        fs::create_dir_all(root.join("dev/block")).unwrap();
        for (number, path) in [("252:32", "rbd2"), ("252:33", "rbd2/rbd2p1"), ("8:0", "sda")] {
            symlink(format!("../../block/{path}"), root.join("dev/block").join(number)).unwrap();
        }
        let found =
            [(252, 32), (252, 33), (8, 0), (1, 1)].map(|(a, b)| Some(bus.mapping_of_device(a, b)?.id));
        assert_eq!(found, [Some(2), Some(2), None, None]);
    }

    #[test]
    fn requests_go_to_the_single_major_files_where_they_exist() {
        let sysfs = tempfile::tempdir().unwrap();
        let bus = Bus::at(sysfs.path());
        assert_eq!(bus.write("add", "x").unwrap_err().kind(), ErrorKind::NotFound);

        for name in ["add", "remove", "remove_single_major"] {
            put(sysfs.path(), &format!("bus/rbd/{name}"), "");
        }

        bus.write("add", "a").unwrap();
        bus.write("remove", "0").unwrap();
        let read = ["add", "remove", "remove_single_major"].map(|name| bus.read(name).unwrap());
        assert_eq!(read, ["a", "", "0"]);
    }
}
