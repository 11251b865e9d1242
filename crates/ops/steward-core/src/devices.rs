//! What `smartctl`'s JSON says of a disk, for ATA, NVMe and SCSI.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Stock's option that `ceph device monitoring` sets.
pub const MONITORING: &str = "mgr/devicehealth/enable_monitoring";
/// From this share of its rated writes on, a disk is worn.
pub const WORN_PERCENT: u64 = 90;
/// The code of the check for a disk whose health is unknown.
pub const UNWATCHED: &str = "DEVICE_UNWATCHED";
/// Reports are made each hour. One that is so many seconds old says nothing of today.
const REPORT_AGE_MAX: i64 = 86_400;
/// The days for which reports are kept.
const SAMPLES_MAX: usize = 30;
/// A report is kept whole only while it is the newest. That one has at most so many bytes.
const REPORT_BYTES_MAX: usize = 48 << 10;
/// A count that has risen is a fault for so many seconds.
const RISE_SECONDS: i64 = 30 * 86_400;
/// The key under which the report of a RAID controller's volume has those of the controller's disks.
const CONTROLLER_DISKS: &str = "controller_disks";

/// The digest of a disk's reports.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(default)]
pub struct Device {
    /// As on its label.
    pub serial: String,
    /// Of its rated writes; it may pass 100.
    pub wear_percent: Option<u64>,
    /// What is wrong with it.
    pub faults: Vec<String>,
    /// Each count of errors, with the time at which it last rose.
    counts: BTreeMap<String, (u64, Option<i64>)>,
}

fn ata_attributes(report: &Value) -> impl Iterator<Item = &Value> {
    report["ata_smart_attributes"]["table"].as_array().into_iter().flatten()
}

fn ata_raw(report: &Value, id: u64) -> Option<u64> {
    // Some makers keep other numbers in the upper bytes.
    ata_attributes(report).find(|row| row["id"] == id)?["raw"]["value"].as_u64().map(|raw| raw & 0xffff_ffff)
}

fn wear_percent(report: &Value) -> Option<u64> {
    const LIFE_LEFT: [&str; 4] =
        ["Wear_Leveling_Count", "Media_Wearout_Indicator", "SSD_Life_Left", "Percent_Lifetime_Remain"];

    let pages = report["ata_device_statistics"]["pages"].as_array().into_iter().flatten();
    let mut statistics =
        pages.filter(|page| page["number"] == 7).filter_map(|page| page["table"].as_array()).flatten();
    let left = ata_attributes(report).find(|row| LIFE_LEFT.iter().any(|name| row["name"] == *name));
    (report["nvme_smart_health_information_log"]["percentage_used"].as_u64())
        .or(report["scsi_percentage_used_endurance_indicator"].as_u64())
        .or(statistics.find(|row| row["offset"] == 8).and_then(|row| row["value"].as_u64()))
        .or(left.and_then(|row| 100u64.checked_sub(row["value"].as_u64()?)))
}

/// The report of a RAID controller's volume, from those of the controller's disks.
pub fn volume_report(disks: Vec<Value>) -> Value {
    let judged = Vec::from_iter(disks.iter().filter(|disk| disk.get("smart_status").is_some()));
    let Some(first) = judged.first() else {
        return json!({"error": "smartctl reaches no disk of its RAID controller"});
    };

    let has_passed = judged.iter().all(|disk| disk["smart_status"]["passed"] != false);
    json!({"smart_status": {"passed": has_passed}, "local_time": first["local_time"], CONTROLLER_DISKS: disks})
}

fn controller_disks(report: &Value) -> &[Value] {
    report[CONTROLLER_DISKS].as_array().map_or(&[], Vec::as_slice)
}

/// A text of a report, as far as it fits into a line of health.
fn printable(text: &Value) -> String {
    format!("{:.64}", text.as_str().unwrap_or_default().escape_debug().to_string())
}

fn name_at_controller(disk: &Value) -> String {
    let name = format!("disk {} of its controller", printable(&disk["device"]["type"]));
    match disk.get("serial_number") {
        Some(serial) => format!("{name}, serial number {}", printable(serial)),
        None => name,
    }
}

/// A line for each disk of a volume's controller that gives no verdict.
pub fn unwatched_disks(report: &Value, now: i64) -> Vec<String> {
    let line = |disk| Some(format!("{}: {}", name_at_controller(disk), why_no_verdict(disk, now)?));
    controller_disks(report).iter().filter_map(line).collect()
}

/// Why a report does not tell whether its disk is well. `None` if it does.
pub fn why_no_verdict(report: &Value, now: i64) -> Option<String> {
    if report.get("smart_status").is_none() {
        let messages = report["smartctl"]["messages"].as_array().into_iter().flatten();
        let last_message = messages.filter_map(|message| message["string"].as_str()).next_back();
        // Stock's OSDs put a failure of smartctl into `error`.
        return Some(
            last_message.or(report["error"].as_str()).unwrap_or("smartctl gives no verdict").to_owned(),
        );
    }

    let made = report["local_time"]["time_t"].as_i64()?;
    (now.saturating_sub(made) > REPORT_AGE_MAX).then(|| "its last report is more than a day old".to_owned())
}

impl Device {
    /// Its key in the monitors' store.
    pub fn key(id: &str) -> String {
        format!("device-health/{id}")
    }

    /// Takes a new report.
    pub fn update(&mut self, report: &Value, now: i64) {
        match controller_disks(report) {
            [] => self.update_disk(report, now),
            disks => self.update_volume(disks, now),
        }
    }

    /// A volume has the faults and the counts of all disks, and the serial number of the worst.
    fn update_volume(&mut self, disks: &[Value], now: i64) {
        let before = std::mem::take(self).counts;
        let mut digests = Vec::new();
        for report in disks {
            let prefix = format!("{}: ", name_at_controller(report));
            let own =
                before.iter().filter_map(|(name, count)| Some((name.strip_prefix(&prefix)?.into(), *count)));
            let mut disk = Device { counts: own.collect(), ..Device::default() };
            disk.update_disk(report, now);

            self.faults.extend(disk.faults.iter().map(|fault| format!("{prefix}{fault}")));
            self.counts.extend(disk.counts.iter().map(|(name, count)| (format!("{prefix}{name}"), *count)));
            digests.push(disk);
        }

        // The line about a fault names its disk by itself, and that about wear does not.
        self.wear_percent = digests.iter().filter_map(|disk| disk.wear_percent).max();
        let is_worn = |disk: &Device| disk.wear_percent.is_some_and(|percent| percent >= WORN_PERCENT);
        let rank = |disk: &Device| (disk.wear_percent.filter(|_| is_worn(disk)), disk.faults.len());
        self.serial = digests.into_iter().max_by_key(rank).map(|disk| disk.serial).unwrap_or_default();
    }

    /// Old disks have a few old errors, so those count only when they rise.
    fn update_disk(&mut self, report: &Value, now: i64) {
        let nvme = &report["nvme_smart_health_information_log"];
        let scsi = &report["scsi_error_counter_log"];
        self.serial = printable(&report["serial_number"]);

        self.wear_percent = wear_percent(report);
        self.faults = Vec::from_iter(
            (report["smart_status"]["passed"] == false).then(|| "it says that it fails".into()),
        );

        if let Some(bits) = nvme["critical_warning"].as_u64().filter(|bits| *bits != 0) {
            self.faults.push(format!("critical warning {bits:#04x}"));
        }

        if let Some(count) = ata_raw(report, 197).max(ata_raw(report, 198)).filter(|count| *count > 0) {
            self.faults.push(format!("{count} unreadable sectors"));
        }

        let uncorrected =
            ["read", "write"].map(|direction| scsi[direction]["total_uncorrected_errors"].as_u64());
        let counts = [
            ("reallocated sectors", ata_raw(report, 5).or(report["scsi_grown_defect_list"].as_u64())),
            (
                "uncorrected errors",
                ata_raw(report, 187).or(uncorrected.into_iter().flatten().reduce(u64::saturating_add)),
            ),
            ("media errors", nvme["media_errors"].as_u64()),
        ];

        for (name, count) in counts.into_iter().filter_map(|(name, count)| Some((name, count?))) {
            let (old, rose) = self.counts.entry(name.into()).or_insert((count, None));
            *rose = (std::mem::replace(old, count) < count).then_some(now).or(*rose);
            if rose.is_some_and(|time| now - time < RISE_SECONDS) {
                self.faults.push(format!("{count} {name}, and rising"));
            }
        }
    }
}

/// A disk's reports, by stock's names of samples: `20261229-120000`.
#[derive(Serialize, Deserialize, Clone, Debug, Default)]
pub struct History(pub BTreeMap<String, Value>);

impl History {
    /// Its key in the monitors' store.
    pub fn key(id: &str) -> String {
        format!("device-history/{id}")
    }

    /// Adds a report in place of that day's last one.
    pub fn add(&mut self, report: &Value, now: i64) {
        let short = |report: &Value| {
            let mut device = Device::default();
            device.update(report, now);
            let counts: BTreeMap<_, _> =
                device.counts.iter().map(|(name, (count, _))| (name, count)).collect();
            json!({"wear_percent": device.wear_percent, "faults": device.faults, "counts": counts})
        };

        let name = schedule::timestamp(now).strftime("%Y%m%d-%H%M%S").to_string();
        self.0.retain(|old, _| old.get(..8) != name.get(..8));
        self.0.values_mut().filter(|old| old.get("counts").is_none()).for_each(|old| *old = short(old));

        let is_small = report.to_string().len() <= REPORT_BYTES_MAX;
        self.0.insert(name, if is_small { report.clone() } else { short(report) });
        while self.0.len() > SAMPLES_MAX {
            self.0.pop_first();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_errors_are_no_fault_until_they_rise() {
        let ata = |reallocated: u64, pending: u64| {
            let row = |id, raw| json!({"id": id, "name": "", "value": 100, "raw": {"value": raw}});
            let wear = json!({"id": 177, "name": "Wear_Leveling_Count", "value": 93});
            json!({"smart_status": {"passed": true}, "ata_smart_attributes": {"table": [row(5, reallocated), row(197, pending), wear]}})
        };

        let mut device = Device::default();
        let mut faults = |report: Value, day: i64| {
            device.update(&report, day * 86_400);
            assert_eq!(device.wear_percent, Some(7));
            device.faults.join("; ")
        };

        assert_eq!(faults(ata(8, 0), 0), "");
        assert_eq!(faults(ata(9, 2), 1), "2 unreadable sectors; 9 reallocated sectors, and rising");
        assert_eq!(faults(ata(9, 0), 30), "9 reallocated sectors, and rising");
        assert_eq!(faults(ata(9, 0), 31), "");
    }

    #[test]
    fn a_volume_follows_each_disk_of_its_controller_by_itself() {
        let disk = |number: u32, serial: &str, defects: u64, wear: u64| {
            json!({
                "device": {"type": format!("megaraid,{number}")},
                "serial_number": serial,
                "smart_status": {"passed": true},
                "scsi_grown_defect_list": defects,
                "scsi_percentage_used_endurance_indicator": wear,
            })
        };
        let mut volume = Device::default();
        let mut update = |disks: [Value; 2]| {
            volume.update(&volume_report(disks.into()), 0);
            (volume.faults.join("; "), volume.serial.clone(), volume.wear_percent)
        };

        assert_eq!(update([disk(0, "A", 2, 1), disk(1, "B", 50, 7)]).0, "");
        let fault = "disk megaraid,0 of its controller, serial number A: 3 reallocated sectors, and rising";
        assert_eq!(update([disk(0, "A", 3, 1), disk(1, "B", 50, 7)]), (fault.into(), "A".into(), Some(7)));

        // The successor in its slot has a past of its own.
        assert_eq!(update([disk(0, "C", 9, 95), disk(1, "B", 50, 7)]), (String::new(), "C".into(), Some(95)));
    }

    #[test]
    fn a_report_without_a_fresh_verdict_says_why() {
        let hint = "DELL or MegaRaid controller, please try adding '-d megaraid,N'";
        let raid =
            json!({"smartctl": {"exit_status": 2, "messages": [{"string": hint, "severity": "error"}]}});
        assert_eq!(why_no_verdict(&raid, 0).as_deref(), Some(hint));
        assert_eq!(why_no_verdict(&json!({}), 0).as_deref(), Some("smartctl gives no verdict"));

        let well = json!({"smart_status": {"passed": true}, "local_time": {"time_t": 1000}});
        assert_eq!(why_no_verdict(&well, 1000 + 3600), None);
        assert!(why_no_verdict(&well, 1000 + 2 * 86_400).is_some());
    }

    #[test]
    fn nvme_and_scsi_tell_wear_and_failure_and_a_history_is_bounded() {
        let log = json!({"critical_warning": 4, "percentage_used": 104, "media_errors": 0});
        let nvme = json!({"smart_status": {"passed": false}, "nvme_smart_health_information_log": log});
        let scsi = json!({"scsi_percentage_used_endurance_indicator": 3, "scsi_grown_defect_list": 1});
        for (report, wear, faults) in
            [(&nvme, Some(104), 2), (&scsi, Some(3), 0), (&json!({"error": "none"}), None, 0)]
        {
            let mut device = Device::default();
            device.update(report, 0);
            assert_eq!((device.wear_percent, device.faults.len()), (wear, faults));
        }

        let mut history = History::default();
        (0..24 * 40).for_each(|hour| history.add(&nvme, hour * 3600));
        assert_eq!((history.0.len(), &history.0["19700209-230000"]), (30, &nvme));
        assert_eq!(history.0["19700208-230000"]["wear_percent"], 104);
    }
}
