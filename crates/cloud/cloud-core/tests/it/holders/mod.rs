//! Each holder that the records show meets each destroying action, through the API's handlers.
//!
//! The jobs of the first party stall while the second has its turn. The verdicts of `image-holders` play no
//! part in the judgement: it looks only at what requests were answered, and at what the images hold.

mod requests;
mod site;
mod storage;

use cloud_state::compute::{Hosts, TaskState};
use cloud_state::volume::{CopyStatus, SnapshotsBy, Status};
use cloud_state::{Options, Owned, image};
use image_holders::{Action, Holder};
use requests::{Promise, Script, server_action, volume_action};
use site::{Disk, Site};
use std::collections::BTreeMap;
use std::time::Duration;
use storage::{Session, Stamp};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Order {
    HolderFirst,
    /// In between, an administrator resets the statuses that would refuse the action.
    WithReset,
    ActionFirst,
}

/// A run of two scripts, with what their accepted requests have promised.
struct Meeting {
    site: Site,
    disk: String,
    /// What the disk may hold in the end.
    contents: Vec<Stamp>,
    may_be_gone: bool,
    copy: Option<Stamp>,
    session: Option<Session>,
    guest_content: Option<Stamp>,
}

impl Meeting {
    fn new(site: Site) -> Meeting {
        Meeting {
            disk: site.scene.names["$disk"].clone(),
            site,
            contents: vec!["new"],
            may_be_gone: false,
            copy: None,
            session: None,
            guest_content: None,
        }
    }

    fn open(&self) -> Option<Session> {
        self.site.storage.open(&self.site.image_of(&self.disk))
    }

    /// False if a request is refused.
    fn begin(&mut self, script: &Script) -> Result<bool, String> {
        for line in &script.begin {
            self.site.run_jobs()?;
            if self.site.request(line).is_err() {
                return Ok(false);
            }
        }

        match script.promise {
            Promise::CopiesDisk => self.copy = Some(self.contents[0]),
            Promise::Copies(content) => self.copy = Some(content),
            Promise::Writes(content) => self.contents = vec![content],
            Promise::Deletes => self.may_be_gone = true,
            Promise::Opens => self.session = self.open(),
            Promise::Boots => self.guest_content = Some(self.contents[0]),
            Promise::Nothing => {}
        }
        Ok(true)
    }

    fn reset(&mut self) {
        let mut accepts = |line: &str| self.site.request(line).is_ok();

        // A reset of its server deletes an unfinished image, unless that is protected.
        accepts(r#"PATCH /image/v2/images/$copy [{"op":"replace","path":"/protected","value":true}]"#);
        let is_server_reset = accepts(&server_action(r#"{"os-resetState":{"state":"active"}}"#))
            && accepts(&server_action(r#"{"os-stop":null}"#));
        let is_volume_reset = accepts(&volume_action(r#"{"os-reset_status":{"status":"available"}}"#))
            || accepts(&volume_action(r#"{"os-reset_status":{"status":"in-use"}}"#));

        // Work that is broken off may have been done or not.
        if is_server_reset || is_volume_reset {
            self.contents.push("new");
        }
    }

    /// False if the first script is refused: it does not fit this disk.
    fn run(&mut self, holder: &Script, action: &Script, order: Order) -> Result<bool, String> {
        let [first, second] = if order == Order::ActionFirst { [action, holder] } else { [holder, action] };
        if !self.begin(first)? {
            return Ok(false);
        }

        self.site.stall_jobs();
        if order == Order::WithReset {
            self.reset();
        }
        self.begin(second)?;
        if first.connect.is_some_and(|line| self.site.request(line).is_ok()) {
            self.session = self.open();
        }

        self.site.run_jobs()?;
        self.site.resume_jobs()?;
        self.judge()?;
        Ok(true)
    }

    /// The content of `$copy`, if its user sees it as whole.
    fn copied(&self, id: &str) -> Option<Stamp> {
        let state = self.site.scene.state();
        let storage = &self.site.storage;

        if let Some(volume) = state.volume.volumes.get(id) {
            storage.head(&self.site.image_of(id)).filter(|_| volume.status == Status::Available)
        } else if let Some(snapshot) = state.volume.snapshots.get(id) {
            let content = storage.snapshot(&self.site.image_of(&snapshot.volume), id);
            content.filter(|_| snapshot.status == CopyStatus::Available)
        } else if let Some(backup) = state.volume.backups.get(id) {
            storage.head(id).filter(|_| backup.status == CopyStatus::Available)
        } else if let Some(image) = state.image.images.get(id).filter(|i| i.status == image::Status::Active) {
            match image.snapshots().first() {
                Some(snapshot) => self.copied(snapshot),
                None => storage.head(id),
            }
        } else {
            storage.head(&format!("{id}_disk"))
        }
    }

    fn judge(&self) -> Result<(), String> {
        let Site { scene, storage, .. } = &self.site;
        let state = scene.state();
        let image = self.site.image_of(&self.disk);
        let content = storage.head(&image);

        let is_kept = state.volume.volumes.get(&self.disk).is_some() || !self.may_be_gone;
        if is_kept && !content.is_some_and(|content| self.contents.contains(&content)) {
            return Err(format!("the disk has {content:?}, not one of {:?}", self.contents));
        }
        if self.session.is_some() && self.session != self.open() {
            return Err("the image was changed behind its client".into());
        }
        if self.guest_content.is_some() && self.guest_content != content {
            return Err(format!("the guest finds {content:?}"));
        }

        for snapshot in state.volume.snapshots.by(SnapshotsBy::Volume(&self.disk)) {
            let expected =
                if scene.names.get("$snap") == Some(&snapshot.id) { Some("old") } else { self.copy };
            if self.copied(&snapshot.id) != expected {
                return Err(format!("a snapshot has {:?}, not {expected:?}", self.copied(&snapshot.id)));
            }
        }
        // A new snapshot has no name, since a cascading deletion may take it along.
        if let Some(copy) = scene.names.get("$copy")
            && self.copied(copy) != self.copy
        {
            return Err(format!("the copy has {:?}, not {:?}", self.copied(copy), self.copy));
        }

        let is_stuck = state.volume.volumes.iter().any(|volume| volume.task.is_some())
            || state.volume.backups.iter().any(|backup| backup.is_busy)
            || !state.volume.moves.is_empty()
            || state.image.images.iter().any(|image| image.status == image::Status::Deleted)
            || state.compute.servers.iter().any(|server| server.task.is_some());
        if is_stuck { Err("some work never ends".into()) } else { Ok(()) }
    }
}

/// The sites, each made when it is first needed, and what the meetings on them have shown.
struct Walk {
    empty: Site,
    /// Boxed, since a node of the map passes the stack, which has no room for eleven sites.
    sites: BTreeMap<(Disk, &'static str), Box<Site>>,
    findings: Vec<String>,
}

impl Walk {
    fn meeting(&mut self, disk: Disk, volume_type: &'static str) -> Meeting {
        let entry = self.sites.entry((disk, volume_type));
        let site = entry.or_insert_with(|| Box::new(self.empty.with_disk(disk, volume_type)));
        Meeting::new(site.fork())
    }

    /// Lets one way to a holder meet all actions. False if it fits none of their disks.
    fn hold(&mut self, holder: Holder, volume_type: &'static str, hold: &Script) -> bool {
        let mut has_met = false;
        for action in Action::ALL {
            for (disk, destroy) in requests::of_action(*action) {
                // The short tier takes only the first order.
                let orders = [Order::WithReset, Order::HolderFirst, Order::ActionFirst];
                for order in orders.into_iter().step_by(testkit::stride(3)) {
                    match self.meeting(disk, volume_type).run(hold, &destroy, order) {
                        Ok(false) => break,
                        Ok(true) => has_met = true,
                        Err(why) => self.findings.push(format!(
                            "{holder:?} {action:?} {order:?} {volume_type} {disk:?}: {why}\n  {:?}\n  {:?}",
                            hold.begin, destroy.begin
                        )),
                    }
                }
            }
        }
        has_met
    }
}

#[test]
#[ignore = "slow: CI runs it"]
fn each_holder_keeps_its_bytes_through_each_destroying_action() {
    let mut walk = Walk { empty: Site::new(), sites: BTreeMap::new(), findings: Vec::new() };

    // A mistake in a request would look like a refusal, so each must work where nothing is in its way.
    for (disk, destroy) in Action::ALL.iter().flat_map(|action| requests::of_action(*action)) {
        assert_eq!(walk.meeting(disk, "plain").begin(&destroy), Ok(true), "{disk:?}: {destroy:?}");
    }

    for holder in Holder::ALL.iter().filter(|holder| holder.is_recorded()) {
        let ways = requests::of_holder(*holder);
        assert!(!ways.is_empty(), "no request leads to {holder:?}");
        for (volume_type, hold) in ways {
            assert!(walk.hold(*holder, volume_type, &hold), "it is always refused: {hold:?}");
        }
    }

    assert!(walk.findings.is_empty(), "{} findings:\n{}", walk.findings.len(), walk.findings.join("\n"));
}

#[test]
fn a_deletion_that_waits_for_an_image_does_not_time_out() {
    let mut site = Site::new().with_disk(Disk::Own, "plain");
    site.request(&server_action(r#"{"createImage":{"name":"k"}}"#)).unwrap();
    site.request("DELETE /compute/v2.1/servers/$owner").unwrap();
    site.stall_jobs();

    let owner = &site.scene.names["$owner"];
    let mut state = site.scene.state().clone();
    let deadline = state.compute.servers.get(owner).unwrap().deadline().unwrap();
    let late = deadline.utime() + Duration::from_secs(1);
    cloud_compute::housekeeping(&mut state, &Hosts::default(), &Options::default(), late);

    assert_eq!(state.compute.servers.get(owner).unwrap().task_state(), Some(TaskState::Deleting));
}

#[test]
fn an_image_of_a_volume_that_an_earlier_release_has_deleted_does_not_wait_for_ever() {
    let mut site = Site::new().with_disk(Disk::Volume, "plain");
    let upload = volume_action(r#"{"os-volume_upload_image":{"image_name":"k"}}"#);
    site.request(&format!("{upload} => $copy /os-volume_upload_image/image_id")).unwrap();
    site.stall_jobs();

    let volume = site.scene.state().volume.volumes.get(&site.scene.names["$disk"]).unwrap().for_cloud();
    site.scene = site.scene.with_change(|state| state.volume.drop_row(volume));
    site.resume_jobs().unwrap();

    assert!(site.scene.state().image.images.get(&site.scene.names["$copy"]).is_none());
}
