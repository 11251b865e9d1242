//! [`Controller`]: a RAID controller, which shows volumes in place of its disks.

use super::smartctl;
use super::system::{name_of, read_trimmed};
use serde_json::{Value, json};
use std::path::Path;

/// `smartctl` takes numbers below this for a Smart Array's devices.
const CCISS_DEVICES_MAX: u32 = 128;
/// Those have no gaps, but a dead disk answers as a missing one does.
const CCISS_MISSES_MAX: u32 = 8;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Family {
    /// Broadcom's MegaRAID, and so Dell's PERC.
    MegaRaid,
    /// HPE's Smart Array, and Microchip's SmartRAID.
    Cciss,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Controller {
    family: Family,
    /// Its number among the kernel's SCSI hosts.
    host: u32,
}

impl Controller {
    /// The controller whose volume the drive is. `None` also for a disk that one passes through.
    pub fn of_volume(drive: &str, report: &Value) -> Option<Controller> {
        let device = Path::new("/sys/block").join(drive).join("device").canonicalize().ok()?;
        let host: u32 = name_of(&device).split_once(':')?.0.parse().ok()?;
        let family = match read_trimmed(format!("/sys/class/scsi_host/host{host}/proc_name")).ok()?.as_str() {
            "megaraid_sas" => Family::MegaRaid,
            "hpsa" | "smartpqi" => Family::Cciss,
            _ => return None,
        };

        // Some volumes call themselves well, whatever their disks say.
        let has_level = read_trimmed(device.join("raid_level")).is_ok_and(|level| level.starts_with("RAID"));
        let lacks_smart =
            report.get("smart_status").is_none() || report["smart_support"]["available"] == false;
        (has_level || lacks_smart).then_some(Controller { family, host })
    }

    /// The reports of all its disks. `volume` is the node of any of its volumes.
    pub fn disks(self, volume: &str) -> anyhow::Result<Vec<Value>> {
        match self.family {
            Family::MegaRaid => megaraid_disks(self.host),
            Family::Cciss => Ok(cciss_disks(volume)),
        }
    }
}

/// A report that names its disk, also if `smartctl` could not reach that.
fn report_of(node: &str, kind: &str) -> Value {
    let result = smartctl::report(&["--device", kind, node]);
    let mut report = result.unwrap_or_else(|e| json!({"error": format!("{e:#}")}));
    report["device"] = json!({"name": node, "type": kind});
    report
}

fn megaraid_disks(host: u32) -> anyhow::Result<Vec<Value>> {
    let bus = format!("/dev/bus/{host}");
    let scan = smartctl::scan()?;
    let own = scan["devices"].as_array().into_iter().flatten().filter(|device| device["name"] == bus);
    Ok(own.filter_map(|device| device["type"].as_str()).map(|kind| report_of(&bus, kind)).collect())
}

/// No scan finds these, so each number is tried.
fn cciss_disks(volume: &str) -> Vec<Value> {
    let mut disks = Vec::new();
    let mut misses = 0;
    for number in 0..CCISS_DEVICES_MAX {
        // Enclosures and the controller itself have numbers, too, but no capacity.
        let report = report_of(volume, &format!("cciss,{number}"));
        if report.get("user_capacity").is_some() || report["smart_status"]["passed"] == false {
            disks.push(report);
            misses = 0;
        } else {
            misses += 1;
        }

        if misses == CCISS_MISSES_MAX {
            break;
        }
    }
    disks
}
