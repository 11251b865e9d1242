//! The names by which one of a VM's files refers to another, and those that show a running VM.

use percent_encoding::percent_decode_str;

/// A name as a path below the folder of the file that gives it. Each other name is refused: an import runs
/// with an operator's rights, and would copy any of their files into a tenant's volume.
pub fn inside(name: &str) -> Result<String, String> {
    let slashed = name.replace('\\', "/");
    let parts = Vec::from_iter(slashed.split('/').filter(|part| !part.is_empty() && *part != "."));

    // `C:\vms`, `https://host`, and vSphere's `[datastore] folder`.
    let is_elsewhere = slashed.split_once('/').is_some_and(|(first, _)| {
        first.is_empty() || first.ends_with(':') || first.starts_with('[') && first.contains("] ")
    });
    if is_elsewhere || parts.contains(&"..") {
        return Err(format!("{name} is outside the VM's folder"));
    }
    if parts.is_empty() || name.contains(char::is_control) {
        return Err(format!("`{name}` is no file's name"));
    }
    Ok(parts.join("/"))
}

/// The path of what the file at `path` calls `name`.
pub fn beside(path: &str, name: &str) -> Result<String, String> {
    let name = inside(name)?;
    Ok(path.rsplit_once('/').map_or_else(|| name.clone(), |(folder, _)| format!("{folder}/{name}")))
}

/// The one of `names` that a VM means by `wanted`. Windows ignores case, and an OVF may escape a name as a
/// URL.
pub fn best_match<'n>(names: &[&'n str], wanted: &str) -> Option<&'n str> {
    let unescaped = percent_decode_str(wanted).decode_utf8_lossy();
    for spelling in [wanted, &unescaped] {
        if let Some(name) = names.iter().find(|name| **name == spelling) {
            return Some(name);
        }
    }

    let wanted = wanted.to_lowercase();
    match Vec::from_iter(names.iter().filter(|name| name.to_lowercase() == wanted))[..] {
        [name] => Some(name),
        _ => None,
    }
}

/// What follows the last dot, in lower case.
pub fn extension(name: &str) -> String {
    name.rsplit_once('.').map(|(_, extension)| extension.to_lowercase()).unwrap_or_default()
}

/// True for the name of a file that is a disk byte by byte.
pub fn is_raw_disk(name: &str) -> bool {
    matches!(extension(name).as_str(), "raw" | "img")
}

/// True for the file that macOS adds to an archive for each other one.
pub fn is_of_macos(name: &str) -> bool {
    name.starts_with("._") || name.contains("/._")
}

/// The file's name in `path`, if VMware would give that to a snapshot of `base`: `disk-000001.vmdk` for
/// `disk.vmdk`.
pub fn snapshot_of<'p>(base: &str, path: &'p str) -> Option<&'p str> {
    let name = path.rsplit(['/', '\\']).next()?;
    let (stem, rest) = name.rsplit_once('-')?;
    let (number, ending) = rest.split_at_checked(6)?;

    let is_number = number.bytes().all(|byte| byte.is_ascii_digit());
    (is_number && base.eq_ignore_ascii_case(&format!("{stem}{ending}"))).then_some(name)
}

/// True for a file that VMware keeps only while it has a VM open: a lock, one on NFS, or ESXi's swap file.
pub fn shows_running_vm(name: &str) -> bool {
    name.starts_with(".lck-") || matches!(extension(name).as_str(), "lck" | "vswp")
}
