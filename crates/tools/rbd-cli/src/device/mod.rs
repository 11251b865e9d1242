//! `rbd device map`, `unmap` and `list`: images as block devices, by the kernel's client.

mod keyring;
mod options;
mod sysfs;

use crate::call::Call;
use crate::fail::{Done, Fail, Tried, io_errno};
use crate::print::{Fields, Form, Node, say, table};
use crate::spec::{self, Names, Snap, Strict};
use crate::undo::check_whole;
use options::Options;
use rados::{Local, Pool};
use rbd::{LocalImage, Open, holders, overrides};
use runtime::say::aside;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use sysfs::{Bus, HEAD, ImageSpec, Mapping};
use types::rbd::feature;
use types::{AddrType, AddrVec, Errno};

const SYSFS: &str = "/sys";
const DEFAULT_OPTIONS: &str = "rbd_default_map_options";
/// What ends a word of a request to the kernel. It knows no quoting.
const SPACES: [char; 7] = [' ', '\x0c', '\n', '\r', '\t', '\x0b', '\0'];
/// How long an unmap lets udev or a file system close the device.
const BUSY_PAUSE: Duration = Duration::from_millis(250);
/// A map looks so often for the image's other clients, so that it outlasts a command such as a snapshot.
const USER_CHECKS: usize = 10;
const USER_PAUSE: Duration = Duration::from_millis(500);

fn check_device_type(call: &Call) -> Done {
    match call.args.text("device-type") {
        None | Some("krbd") => Ok(()),
        Some(other) => {
            Err(Fail::new(Errno::EOPNOTSUPP, format!("rbd: {other} is not supported: only krbd is")))
        }
    }
}

/// Adds the line that stock ends a complaint about options with.
fn unparsed(what: &str) -> impl FnOnce(Fail) -> Fail {
    move |fail| Fail { text: format!("{}\nrbd: couldn't parse {what} options", fail.text), ..fail }
}

fn image_spec(call: &Call, names: Names) -> ImageSpec {
    let pool = if names.pool.is_empty() { call.option("rbd_default_pool") } else { names.pool };
    let snap = if names.snap.is_empty() { HEAD.to_owned() } else { names.snap };
    ImageSpec { pool, namespace: names.namespace, image: names.image, snap }
}

/// Waits until udev has handled the kernel's events: it makes links, and opens a new device for a moment.
fn settle_udev(options: &Options) {
    if options.waits_for_udev() && Path::new("/run/udev/control").exists() {
        // The device works without udev.
        let _ = Command::new("udevadm").args(["settle", "--timeout", "10"]).status();
    }
}

fn write_failed(e: &std::io::Error) -> Fail {
    Fail::new(io_errno(e), "rbd: sysfs write failed")
}

/// `rbd device list`
pub fn list(call: &Call) -> Done {
    check_device_type(call)?;
    let form = Form::read(&call.args)?;
    let all = Bus::at(SYSFS).mappings().map_err(|e| io_errno(&e)).tried("rbd: device list failed")?;
    let row = |mapping: Mapping| {
        let node = mapping.node();
        let spec = mapping.spec;
        [mapping.id.to_string(), spec.pool, spec.namespace, spec.image, spec.snap, node]
    };

    let rows: Vec<[String; 6]> = all.into_iter().map(row).collect();
    let nodes = rows.iter().map(|row| {
        let names = ["id", "pool", "namespace", "name", "snap", "device"];
        names.iter().zip(row).fold(Fields::new(), |fields, (name, value)| fields.with(name, value.as_str()))
    });
    form.show("devices", Node::array("device", nodes), || {
        let mut t = table(&["id", "pool", "namespace", "image", "snap", "device"], &[]);
        rows.iter().for_each(|row| t.row(row.clone()));
        if rows.is_empty() { String::new() } else { t.to_string() }
    })
}

/// `rbd device map`
pub async fn map(call: &Call) -> Done {
    check_device_type(call)?;
    let names = Names::read(&call.args, spec::IMAGE, &mut 0, Snap::Maybe, Strict::No)?;
    if names.snap == HEAD {
        return Err(Fail::wrong(format!("the kernel takes the snapshot '{HEAD}' for the image itself")));
    }

    let switch = |name, item| if call.args.is(name) { item } else { "" };
    let list = call.args.text("options").unwrap_or_default();
    let list = [list, switch("read-only", "ro"), switch("exclusive", "exclusive")].join(",");
    let given = Options::for_map(&list).map_err(unparsed("map"))?;
    for name in ["quiesce", "quiesce-hook", "cookie", "show-cookie"].into_iter().filter(|n| call.args.is(n)) {
        aside(&format!("rbd: warning: {name} is not supported"));
    }

    let Inspected { pool, id, defaults, features } = inspect(call, &names).await?;
    let options = given.over(Options::for_map(&defaults).map_err(unparsed("default map"))?);
    let bus = Bus::at(SYSFS);
    let spec = image_spec(call, names);

    // An image without the exclusive lock was made to be shared.
    let is_mapped_here = bus.mappings().is_ok_and(|all| all.iter().any(|mapping| mapping.spec == spec));
    if spec.snap == HEAD
        && options.shares_writes()
        && features & feature::EXCLUSIVE_LOCK != 0
        && !is_mapped_here
    {
        check_unused(&pool, &id, &spec).await?;
    }

    match add(call, &bus, &spec, &options) {
        Ok(mapping) => say(&mapping.node()),
        Err(fail) => {
            aside(&fail.text);
            if fail.errno() == Errno::ENXIO {
                let image = ImageSpec { snap: HEAD.to_owned(), ..spec }.to_string();
                let in_default = image.strip_prefix(&format!("{}/", call.option("rbd_default_pool")));
                let image = in_default.filter(|name| !name.contains('/')).unwrap_or(&image);
                say(&feature_advice(image, bus.supported_features().map(|known| features & !known)))?;
            }
            say("In some cases useful info is found in syslog - try \"dmesg | tail\".")?;
            Err(Fail::at("rbd: map failed", fail.errno()))
        }
    }
}

/// Fails if another client keeps the image open. The exclusive lock would pass between the two machines, and
/// their file systems would corrupt each other.
async fn check_unused(pool: &Pool<Local>, id: &str, spec: &ImageSpec) -> Done {
    for _ in 0..USER_CHECKS {
        if !holders::has_live_user(pool, id).await.tried("rbd: failed to list the image's watchers")? {
            return Ok(());
        }
        tokio::time::sleep(USER_PAUSE).await;
    }

    let text = format!(
        "rbd: another client has image {spec} open; `rbd status` lists it. Close it there, or map with \
         --read-only. An image for a cluster file system is made with --image-shared."
    );
    Err(Fail::new(Errno::EBUSY, text).and("rbd: map failed"))
}

/// What a mapping must know of its image.
struct Inspected {
    pool: Pool<Local>,
    id: String,
    /// Its default options.
    defaults: String,
    features: u64,
}

/// Not by `Call::with_image`: that catches SIGINT for good, and the user could not end a mapping that waits.
async fn inspect(call: &Call, names: &Names) -> Result<Inspected, Fail> {
    let pool = call.pool(names).await?;
    let image = LocalImage::open(&pool, &names.image, &Open { read_only: true, ..Open::default() }).await;
    let image = image.tried(&format!("rbd: error opening image {}", names.image))?;
    let features = image.header().features;
    let own = overrides::load(&pool, &rbd::names::header(image.id())).await;
    let whole = if names.snap.is_empty() { check_whole(&image, "rbd: map failed").await } else { Ok(()) };
    image.close().await.tried("rbd: error closing the image")?;
    whole?;
    call.follow_pool(&pool).await?;

    let own = own.tried("rbd: failed to read the image's options")?.remove(DEFAULT_OPTIONS);
    let defaults = own.unwrap_or_else(|| call.option(DEFAULT_OPTIONS));
    Ok(Inspected { pool, id: image.id().to_owned(), defaults, features })
}

/// What to do about features that the kernel lacks; `None` when it does not tell which it has.
fn feature_advice(image: &str, lacking: Option<u64>) -> String {
    let names = |bits: u64| {
        let named = feature::NAMES.iter().filter(|(bit, _)| bits & bit != 0);
        named.map(|(_, name)| *name).collect::<Vec<_>>().join(" ")
    };

    let immutable = feature::ALL & !(feature::MUTABLE | feature::DISABLE_ONLY);
    let advice = match lacking.filter(|bits| *bits != 0 && bits & !feature::ALL == 0) {
        None => "Try disabling features unsupported by the kernel with \"rbd feature disable\"".to_owned(),
        Some(bits) if bits & immutable != 0 => format!(
            "This image cannot be mapped because the following immutable features are unsupported by the kernel: {}",
            names(bits & immutable)
        ),
        Some(bits) => format!(
            "You can disable features unsupported by the kernel with \"rbd feature disable {image} {}\"",
            names(bits)
        ),
    };
    format!("RBD image feature set mismatch. {advice}.")
}

/// Has the kernel map an image.
fn add(call: &Call, bus: &Bus, spec: &ImageSpec, options: &Options) -> Result<Mapping, Fail> {
    let monitors = monc::conf::monitors(&call.conf.config()).map_err(|e| Fail::wrong(e.to_string()))?;
    if !bus.exists() {
        load_module();
    }

    let request = add_request(&monitors, &call.conf.name.id, credential(call)?, spec, options)?;
    let mappings = || -> Result<Vec<Mapping>, Fail> {
        let all = bus.mappings().map_err(|e| io_errno(&e)).tried("rbd: can't get image map information")?;
        Ok(all.into_iter().filter(|mapping| mapping.spec == *spec).collect())
    };
    let before = mappings()?;
    if let Some(mapping) = before.first() {
        aside(&format!("rbd: warning: image already mapped as {}", mapping.node()));
    }
    bus.write("add", &request).map_err(|e| write_failed(&e))?;

    // The kernel does not say which device it has made.
    let new = mappings()?.into_iter().find(|mapping| !before.contains(mapping));
    let new = new.ok_or_else(|| Fail::new(Errno::ENOENT, "rbd: mapping succeeded but the device is gone"))?;
    settle_udev(options);

    if mapping_at(bus, &new.node()).ok().as_ref() != Some(&new) {
        let node = new.node();
        return Err(Fail::wrong(format!(
            "mapping succeeded but {node} is not accessible, is host /dev mounted?"
        )));
    }

    Ok(new)
}

/// A failure is told; the request that follows fails, too.
fn load_module() {
    let modprobe = |program| Command::new(program).arg("rbd").status();
    // Users' paths, and cron's, lack /sbin.
    match modprobe("/sbin/modprobe").or_else(|_| modprobe("modprobe")) {
        Ok(status) if status.success() => {}
        Ok(status) => {
            aside(&format!("rbd: failed to load rbd kernel module ({})", status.code().unwrap_or(-1)))
        }
        Err(e) => aside(&format!("rbd: failed to load rbd kernel module (modprobe: {e})")),
    }
}

/// The option that gives the kernel the user's key; `None` without authentication.
fn credential(call: &Call) -> Result<Option<String>, Fail> {
    let key = call.conf.key().map_err(|e| Fail::wrong(format!("failed to get secret: {e}")))?;
    let Some(key) = key else { return Ok(None) };
    let name = format!("client.{}", call.conf.name.id);
    match keyring::add(&name, &denc::to_bytes(&key, denc::Features::default())) {
        Ok(()) => Ok(Some(format!("key={name}"))),
        // Then root can read it in the device's `config_info`.
        Err(e) if matches!(e.raw_os_error(), Some(libc::ENODEV | libc::ENOSYS)) => {
            Ok(Some(format!("secret={}", key.to_base64())))
        }
        Err(e) => Err(Fail::new(io_errno(&e), format!("rbd: failed to add secret '{name}' to kernel"))),
    }
}

/// The text for the kernel's file `add`: monitors, options, pool, image, snapshot.
fn add_request(
    monitors: &[AddrVec],
    user: &str,
    credential: Option<String>,
    spec: &ImageSpec,
    options: &Options,
) -> Result<String, Fail> {
    let is_broken = |name: &&str| name.contains(SPACES);
    let in_options = [user, &spec.namespace].into_iter().find(|name| is_broken(name) || name.contains(','));
    if let Some(name) = in_options.or([&*spec.pool, &spec.image, &spec.snap].into_iter().find(is_broken)) {
        return Err(Fail::wrong(format!("the kernel would split the name '{name}'")));
    }

    let protocol = if options.wants_msgr2() { AddrType::Msgr2 } else { AddrType::Legacy };
    let addresses = monitors.iter().flat_map(|monitor| &monitor.0).filter(|address| address.kind == protocol);
    let addresses: Vec<String> = addresses.filter_map(|address| Some(address.sock?.to_string())).collect();
    if addresses.is_empty() {
        return Err(Fail::new(Errno::ENOENT, "rbd: failed to get mon address (possible ms_mode mismatch)"));
    }

    let mut items = vec![format!("name={user}")];
    items.extend(credential);
    items.extend(options.for_kernel().map(str::to_owned));
    items.extend((!spec.namespace.is_empty()).then(|| format!("_pool_ns={}", spec.namespace)));
    Ok(format!("{} {} {} {} {}", addresses.join(","), items.join(","), spec.pool, spec.image, spec.snap))
}

/// The mapping behind a device's node, or behind a link to it.
fn mapping_at(bus: &Bus, path: &str) -> Result<Mapping, Fail> {
    let node = std::fs::metadata(path).ok().filter(|node| node.file_type().is_block_device());
    let number = node.ok_or_else(|| Fail::wrong(format!("'{path}' is not a block device")))?.rdev();
    let mapping = bus.mapping_of_device(libc::major(number), libc::minor(number));
    mapping.ok_or_else(|| Fail::wrong(format!("'{path}' is not an rbd device")))
}

/// The first mapping of an image or snapshot.
fn mapping_of(bus: &Bus, spec: &ImageSpec) -> Result<Mapping, Fail> {
    let all = bus.mappings().map_err(|e| io_errno(&e)).tried("rbd: can't get image map information")?;
    let mut found = all.into_iter().filter(|mapping| mapping.spec == *spec);
    let first = found.next().ok_or_else(|| Fail::wrong(format!("{spec}: not a mapped image or snapshot")))?;
    if found.next().is_some() {
        aside(&format!("rbd: {spec}: mapped more than once, unmapping {} only", first.node()));
    }

    Ok(first)
}

/// `rbd device unmap`. It needs the cluster only to learn the default pool.
pub async fn unmap(call: &Call) -> Done {
    check_device_type(call)?;
    let list = call.args.text("options").unwrap_or_default();
    let options = Options::for_unmap(list).map_err(unparsed("unmap"))?;
    let bus = Bus::at(SYSFS);
    let mapping = match call.args.positional(0).filter(|word| word.starts_with("/dev/")) {
        Some(path) => mapping_at(&bus, path),
        None => {
            let names = Names::default().read_over(&call.args, spec::IMAGE, &mut 0, Strict::No)?;
            if names.image.is_empty() {
                return Err(Fail::wrong("unmap requires either image name or device path"));
            }
            if names.pool.is_empty() {
                call.cluster().await?;
            }
            mapping_of(&bus, &image_spec(call, names))
        }
    };
    mapping.and_then(|mapping| remove(&bus, &mapping, &options)).map_err(|fail| fail.and("rbd: unmap failed"))
}

fn remove(bus: &Bus, mapping: &Mapping, options: &Options) -> Done {
    let request = format!("{} {}", mapping.id, options.for_kernel().collect::<Vec<_>>().join(","));
    let mut done = bus.write("remove", &request);

    // Whenever a writer closes the device, udev opens it to look for a file system.
    if done.as_ref().is_err_and(|e| io_errno(e) == Errno::EBUSY) {
        std::thread::sleep(BUSY_PAUSE);
        settle_udev(options);
        done = bus.write("remove", &request);
    }

    done.map_err(|e| write_failed(&e))?;
    settle_udev(options);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(mon_host: &str, [user, namespace, image]: [&str; 3], list: &str) -> Result<String, String> {
        let monitors = monc::conf::parse_mon_host(mon_host).unwrap();
        let spec = ImageSpec {
            pool: "p".into(),
            namespace: namespace.into(),
            image: image.into(),
            snap: HEAD.into(),
        };

        let options = Options::for_map(list).unwrap();
        add_request(&monitors, user, Some("key=k".into()), &spec, &options).map_err(|fail| fail.text)
    }

    #[test]
    fn the_kernel_gets_the_addresses_of_the_protocol_that_it_will_speak() {
        let both = "[v2:10.0.0.1:3300,v1:10.0.0.1:6789],[fd00::2]";
        let v1 = request(both, ["u", "", "i"], "");
        assert_eq!(v1.unwrap(), "10.0.0.1:6789,[fd00::2]:6789 name=u,key=k p i -");
        let v2 = request(both, ["u", "n", "i"], "ms_mode=crc,noudev");
        assert_eq!(v2.unwrap(), "10.0.0.1:3300,[fd00::2]:3300 name=u,key=k,ms_mode=crc,_pool_ns=n p i -");
        assert!(request("v2:10.0.0.1", ["u", "", "i"], "").unwrap_err().contains("ms_mode mismatch"));
    }

    #[test]
    fn no_name_becomes_another_word_or_option_of_the_request() {
        for names in
            [["u", "", "i s"], ["u", "", "i\n"], ["u", "n,ro", "i"], ["u,ro", "", "i"], ["u v", "", "i"]]
        {
            assert!(request("10.0.0.1", names, "").unwrap_err().contains("would split"), "{names:?}");
        }
        assert!(request("10.0.0.1", ["u", "", "i,j"], "").is_ok());
    }

    #[test]
    fn features_that_the_kernel_lacks_are_named() {
        let mutable = feature_advice("p/i", Some(feature::OBJECT_MAP | feature::FAST_DIFF));
        assert!(mutable.ends_with("with \"rbd feature disable p/i object-map fast-diff\"."), "{mutable}");
        let immutable = feature_advice("i", Some(feature::DATA_POOL | feature::FAST_DIFF));
        assert!(immutable.ends_with("unsupported by the kernel: data-pool."), "{immutable}");
        assert!(feature_advice("i", None).ends_with("with \"rbd feature disable\"."));
    }
}
