//! [`Site`]: a cloud with one disk to fight over, whose jobs end when a test says so.
//!
//! The disk `$disk` has the content `new`. Its snapshot `$snap` has `old`, its backup `$saved` has `saved`,
//! and the image `$images` has `file`. The running server `$servers` has a volume with `other`.

use super::storage::{Stamp, Storage};
use cloud_core::fuzz::Scene;
use cloud_state::compute::{Server, Step};
use cloud_state::jobs::JobSpec;
use cloud_state::storage::{Backend, CephPool, Gateways, Owner};
use cloud_state::volume::{AttachmentStatus, AttachmentsBy, MovePhase, VolumeJob};
use host_state::disk_copy::{DiskCopy, Phase, Report, Status};
use host_state::{AgentReport, DesiredHostState, ObservedServer};
use serde_json::json;

/// No task has more steps of its host in a row.
const AGENT_TURNS: usize = 4;

/// What `$disk` is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Disk {
    Volume,
    VolumeWithSnapshot,
    /// The stopped server `$owner` starts from it, and deletes it on termination.
    RootVolume,
    /// That server has the snapshot `$point`.
    RootVolumeWithSnapshot,
    /// The root disk of that server.
    Own,
    OwnWithSnapshot,
    /// That server is shelved, and `$images` is its image, with `file`.
    Shelved,
}

/// The report of a host that has done all that is asked of it.
fn observe(server: &host_state::Server) -> ObservedServer {
    let report = |copy: &DiskCopy| Report {
        image: copy.image.clone(),
        status: match copy.phase {
            Phase::Copy => Status::Converged,
            Phase::Pivot => Status::Pivoted,
            Phase::Cancel => Status::Interrupted,
        },
    };
    let copies = server.disks.iter().filter_map(|disk| disk.copy.as_ref()).map(report).collect();
    ObservedServer { copies, ..ObservedServer::as_desired(server) }
}

pub struct Site {
    pub scene: Scene,
    pub storage: Storage,
    /// The jobs that do not end yet.
    stalled: Vec<(u64, JobSpec)>,
}

impl Site {
    /// A cloud with the backends `ceph` and `far`, and the volume types `plain`, `shared`, `san` and `far`.
    pub fn new() -> Site {
        let mut scene = Scene::default().with_change(|state| {
            let mut storage = state.storage().clone();
            let near = storage.backends.get_mut("ceph").unwrap();
            let portals = vec!["192.0.2.9:3260".parse().unwrap()];
            near.gateways = Some(Gateways { portals, pool: "iscsi".into(), user: "iscsi".into() });

            let pool = CephPool { name: "far".into(), ..near.pool.clone() };
            storage.backends.insert("far".into(), Backend::new("far", pool, Owner::Command));
            state.volume.settings.put(storage);
        });
        scene.runs_jobs = false;
        scene.has_agent = false;

        let mut storage = Storage::default();
        storage.create(&scene.names["$images"], "file");
        storage.create(&format!("volume-{}", scene.names["$os-volume_attachments"]), "other");

        let mut site = Site { scene, storage, stalled: Vec::new() };
        for (name, specs) in [
            ("plain", json!({"volume_backend_name": "ceph"})),
            ("shared", json!({"volume_backend_name": "ceph", "multiattach": "<is> True"})),
            ("san", json!({"volume_backend_name": "ceph", "storage_protocol": "iSCSI"})),
            ("far", json!({"volume_backend_name": "far"})),
        ] {
            let body = json!({"volume_type": {"name": name, "extra_specs": specs}});
            site.prepare(&format!("POST /volume/v3/types {body}"));
        }
        site
    }

    /// A copy. No job may be running.
    pub fn fork(&self) -> Site {
        Site { scene: self.scene.fork(), storage: self.storage.clone(), stalled: Vec::new() }
    }

    pub fn with_disk(&self, disk: Disk, volume_type: &str) -> Site {
        let mut site = self.fork();
        let mut server = json!({"name": "owner", "flavorRef": "$flavors", "networks": "none"});

        let is_own = matches!(disk, Disk::Own | Disk::OwnWithSnapshot | Disk::Shelved);
        if is_own {
            server["imageRef"] = json!("$images");
        } else {
            let body = json!({"volume": {"size": 1, "imageRef": "$images", "volume_type": volume_type}});
            site.prepare(&format!("POST /volume/v3/volumes {body} => $disk /volume/id"));
            site.write("saved");
            site.prepare(r#"POST /volume/v3/backups {"backup":{"volume_id":"$disk"}} => $saved /backup/id"#);
            server["block_device_mapping_v2"] = json!([{
                "source_type": "volume", "destination_type": "volume", "uuid": "$disk", "boot_index": 0,
                "delete_on_termination": true,
            }]);
        }

        if !matches!(disk, Disk::Volume | Disk::VolumeWithSnapshot) {
            let body = json!({"server": server});
            site.prepare(&format!("POST /compute/v2.1/servers {body} => $owner /server/id"));
            site.prepare(r#"POST /compute/v2.1/servers/$owner/action {"os-stop":null}"#);
        }
        if is_own {
            site.scene.names.insert("$disk".into(), format!("{}_disk", site.scene.names["$owner"]));
        }

        match disk {
            Disk::VolumeWithSnapshot => {
                site.write("old");
                site.prepare(r#"POST /volume/v3/snapshots {"snapshot":{"volume_id":"$disk","name":"old"}}"#);
            }
            Disk::RootVolumeWithSnapshot | Disk::OwnWithSnapshot => {
                site.write("old");
                let body = json!({"snapshot": {"name": "old"}});
                site.prepare(&format!(
                    "POST /compute/servers/$owner/snapshots {body} => $point /snapshot/id"
                ));
            }
            Disk::Shelved => {
                site.prepare(r#"POST /compute/v2.1/servers/$owner/action {"shelve":null}"#);
                site.prepare("GET /image/v2/images?name=owner-shelved => $images /images/0/id");
            }
            Disk::Volume | Disk::RootVolume | Disk::Own => {}
        }
        if matches!(disk, Disk::VolumeWithSnapshot | Disk::RootVolumeWithSnapshot) {
            site.prepare("GET /volume/v3/snapshots?volume_id=$disk => $snap /snapshots/0/id");
        }

        site.write("new");
        site
    }

    /// The name of the image of a volume, or of a server's own disk.
    pub fn image_of(&self, disk: &str) -> String {
        self.scene.state().volume.location(disk).map_or_else(|| disk.to_owned(), |at| at.image)
    }

    fn write(&mut self, content: Stamp) {
        self.storage.write(&self.image_of(&self.scene.names["$disk"]), content);
    }

    fn prepare(&mut self, line: &str) {
        self.request(line).unwrap();
        self.run_jobs().unwrap();
    }

    /// Sends a line of a [`Scene`]. `=> $name /pointer` behind it names a part of the response.
    pub fn request(&mut self, line: &str) -> Result<(), String> {
        let (line, naming) = line.split_once(" => ").unwrap_or((line, ""));
        let answer = self.scene.call("admin", line);
        assert!(answer.status < 500, "{line}: {}", answer.value());
        if answer.status >= 400 {
            return Err(format!("{line}: {}", String::from_utf8_lossy(&answer.body)));
        }

        if let Some((name, pointer)) = naming.split_once(' ') {
            let body = answer.value();
            let id = body.pointer(pointer).and_then(|id| id.as_str());
            self.scene.names.insert(name.to_owned(), id.ok_or(format!("{line}: {body}"))?.to_owned());
        }
        Ok(())
    }

    /// The jobs that have begun so far do not end before [`Site::resume_jobs`].
    pub fn stall_jobs(&mut self) {
        self.run_agent();
        self.stalled.append(&mut self.scene.open_jobs);
    }

    pub fn resume_jobs(&mut self) -> Result<(), String> {
        self.scene.open_jobs.append(&mut self.stalled);
        self.run_jobs()?;
        self.scene.tick();
        self.run_jobs()
    }

    fn awaits_host(&self) -> bool {
        let state = self.scene.state();
        let disk = self.scene.names.get("$disk").map(String::as_str);
        let mut users =
            disk.into_iter().flat_map(|id| state.volume.attachments.by(AttachmentsBy::Volume(id)));
        let is_plugging = users.any(|a| a.is_kept && a.status == AttachmentStatus::Attaching);

        let waits = |server: &Server| matches!(server.step(), Some(Step::Host(_) | Step::Restart { .. }));
        is_plugging
            || state.compute.servers.iter().any(waits)
            || state
                .volume
                .moves
                .iter()
                .any(|m| matches!(m.phase, MovePhase::Quiescing(_) | MovePhase::OnHost(..)))
    }

    /// Lets the host act until neither a server nor a move waits for it.
    fn run_agent(&mut self) {
        for _ in 0..AGENT_TURNS {
            if !self.awaits_host() {
                return;
            }

            let answer = self.scene.call("admin", "GET /compute/agents/node/state");
            let desired: DesiredHostState = serde_json::from_slice(&answer.body).unwrap();
            let report = AgentReport {
                servers: desired.servers.iter().map(observe).collect(),
                ..AgentReport::default()
            };
            self.request(&format!("POST /compute/agents/node/told {}", json!(report))).unwrap();
        }
    }

    /// Runs all jobs that are not stalled, and those that follow from them.
    pub fn run_jobs(&mut self) -> Result<(), String> {
        loop {
            self.run_agent();
            let Some((number, job)) = self.scene.open_jobs.pop() else { return Ok(()) };
            if job != JobSpec::Volume(VolumeJob::Sweep) {
                self.scene.end_job(number, self.storage.run(&job)?);
            }
        }
    }
}
