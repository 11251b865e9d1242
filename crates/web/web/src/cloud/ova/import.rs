//! Makes a server of an OVA that is still arriving.
//!
//! Each disk streams into an image, and the server's volumes are made of those. So the import needs only a
//! member's rights, and a stranger's VMDK is read as any upload is. The images are deleted at once: the cloud
//! keeps their files until the volumes are filled, also across a restart.

use super::archive::{Archive, Member};
use super::contents::Contents;
use super::order::Order;
use crate::cloud::servers::check_name;
use crate::cloud::session::Session;
use bytes::Bytes;
use cloud_api::IdOf;
use cloud_api::compute::servers::Server;
use cloud_api::image::{Image, NewImage};
use cloud_api::network::ports::Port;
use cloud_client::{NewVolume, Nic, QuotaService, ServerDisks, ServerNeeds, ServerSpec};
use http::Body;
use http_core::Fault;
use std::cell::RefCell;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;
use vmware_core::Guest;

pub fn size_gib(bytes: u64) -> u64 {
    bytes.div_ceil(1 << 30).max(1)
}

async fn delete_ports(s: &Session, ports: &[IdOf<Port>]) {
    for port in ports {
        // One that stays shows on its network's page.
        let _ = s.api.delete(port).await;
    }
}

/// A volume without a name would go by that of its image. The server is there in any case.
async fn name_volumes(s: &Session, server: &IdOf<Server>, name: &str) {
    for attachment in s.api.volume_attachments(server).await.unwrap_or_default() {
        let device = attachment.device.trim_start_matches("/dev/");
        let _ = s.api.rename(&attachment.volume_id, Some(&format!("{name:.240}-{device}"))).await;
    }
}

/// Finds what the cloud would refuse only after hours of uploading.
pub async fn check(s: &Session, guest: &Guest, order: &Order) -> Result<(), Fault> {
    check_name(s, &order.name).await?;

    let volume_gib = guest.disks.iter().map(|disk| size_gib(disk.capacity)).collect();
    let volume_type = s.api.default_volume_type().await?.name;
    let needs = ServerNeeds { vcpus: order.vcpus, ram_mib: order.ram_mib, volume_gib, volume_type };

    let storage = s.api.quotas(QuotaService::Volume, &s.api.project).await?;
    if let Some(shortfall) = needs.shortfalls(&s.api.compute_limits().await?, &storage).first() {
        let message = format!(
            "The project's {}, and it would need {} with this VM.",
            shortfall.describe(),
            shortfall.total
        );
        return Err(Fault::forbidden(message));
    }

    let mut ports = Vec::new();
    let tried = order.try_ports(s, &mut ports).await;
    delete_ports(s, &ports).await;
    tried?;

    order.provide_flavor(s).await
}

/// A session that outlasts its token.
struct Login(RefCell<Rc<Session>>);

impl Login {
    fn session(&self) -> Rc<Session> {
        self.0.borrow().clone()
    }

    async fn keep_alive(&self) -> Infallible {
        while let Some(renewal) = self.session().renewal {
            let s = self.session();
            if let Ok(token) = s.token_for(s.project_id()).await
                && let Ok(renewed) = s.resume(&token).await
            {
                self.0.replace(Rc::new(renewed));
            }
            tokio::time::sleep(Duration::from_secs(renewal.period_seconds.into())).await;
        }
        std::future::pending().await
    }
}

struct Import<'a> {
    login: &'a Login,
    archive: &'a mut Archive,
    contents: Contents,
    order: Order,
    /// What it has made so far.
    images: Vec<IdOf<Image>>,
    ports: Vec<IdOf<Port>>,
}

impl Import<'_> {
    /// Streams the archive's present member into a new image.
    async fn upload(&mut self, member: &Member, format: &str) -> Result<Image, Fault> {
        let s = self.login.session();
        let name = format!("Import of {:.100}, {:.100}", self.order.name, member.name);
        let new = NewImage { name: Some(name), visibility: Some("private".into()), ..NewImage::bare(format) };
        let id = s.api.create_temporary_image(new, &self.order.hardware.properties).await?.id;
        self.images.push(id.clone());

        let mut sums = self.contents.begin_sums(&member.name);
        let (pieces, body) = Body::channel(member.size);
        let send = async {
            // The image service sees the end of a broken upload when this is dropped.
            let pieces = pieces;
            while let Some(piece) = self.archive.piece().await? {
                sums.feed(&piece);
                if pieces.send(piece).await.is_err() {
                    break;
                }
            }
            Ok::<(), Fault>(())
        };

        let (sent, stored) = tokio::join!(send, s.upload(s.api.upload_image(&id, Bytes::new()), Some(body)));
        sent?;
        stored.map_err(|fault| Fault::new(fault.status, format!("{}: {}", member.name, fault.message)))?;

        self.contents.end_sums(sums);
        Ok(self.login.session().api.show(&id).await?)
    }

    /// Reads the archive to its end.
    async fn upload_disks(&mut self) -> Result<Vec<NewVolume>, Fault> {
        let disks = self.contents.guest.disks.clone();
        let empty = disks.iter().zip(&self.order.hardware.buses);
        let mut volumes = Vec::from_iter(empty.map(|(disk, bus)| NewVolume {
            image: None,
            size_gib: size_gib(disk.capacity),
            bus,
        }));

        while let Some(member) = self.archive.next().await? {
            match self.contents.disks_of(&member.name)? {
                Some((positions, _)) if volumes[positions[0]].image.is_some() => {
                    return Err(Fault::bad_request(format!("The archive has {} twice.", member.name)));
                }
                Some((positions, format)) => {
                    let length = disks[positions[0]].check_length(&member.name, member.size);
                    length.map_err(|why| Fault::bad_request(format!("The file {why}.")))?;

                    let image = self.upload(&member, format).await?;
                    for position in positions {
                        let volume = &mut volumes[position];
                        volume.size_gib = volume.size_gib.max(size_gib(image.virtual_size.unwrap_or(0)));
                        volume.image = Some(image.id.clone());
                    }
                }
                None => self.contents.note(self.archive, &member.name).await?,
            }
            self.contents.verify()?;
        }

        for (disk, volume) in disks.iter().zip(&volumes) {
            if let Ok(Some((name, _))) = self.contents.file_of(disk)
                && volume.image.is_none()
            {
                return Err(Fault::bad_request(format!("The archive lacks {name}, or it is cut off.")));
            }
        }
        Ok(volumes)
    }

    async fn create_server(&mut self) -> Result<IdOf<Server>, Fault> {
        let volumes = self.upload_disks().await?;
        let s = self.login.session();
        let Import { order, contents, ports, .. } = self;
        check_name(&s, &order.name).await?;
        order.create_ports(&s, ports).await?;

        let spec = ServerSpec {
            nics: ports.iter().cloned().map(Nic::Port).collect(),
            description: Some(contents.guest.description.as_str()).filter(|text| !text.is_empty()),
            is_stopped: order.is_stopped,
            skips_ephemeral_disk: true,
            ..ServerSpec::new(&order.name, order.flavor.clone(), ServerDisks::NewVolumes(volumes))
        };
        let server = s.api.create_server(&spec).await?;
        name_volumes(&s, &server, &order.name).await;
        Ok(server)
    }

    /// After a failure nothing of it is left.
    async fn run(mut self) -> Result<IdOf<Server>, Fault> {
        let created = self.create_server().await;

        let s = self.login.session();
        if created.is_err() {
            delete_ports(&s, &self.ports).await;
        }
        for image in &self.images {
            // The cloud deletes one that stays, as it does if this node dies.
            let _ = s.api.delete(image).await;
        }
        created
    }
}

/// It runs as a task, so that it also cleans up after a browser that has left.
pub async fn run(
    s: Session,
    mut archive: Archive,
    contents: Contents,
    order: Order,
) -> Result<IdOf<Server>, Fault> {
    let task = runtime::spawn_local(async move {
        let login = Login(RefCell::new(Rc::new(s)));
        let import = Import {
            login: &login,
            archive: &mut archive,
            contents,
            order,
            images: Vec::new(),
            ports: Vec::new(),
        };
        let created = tokio::select! {
            created = import.run() => created,
            never = login.keep_alive() => match never {},
        };

        archive.close().await;
        created
    });
    task.await.unwrap_or_else(|_| Err(Fault::new(500, "The import has ended early.")))
}
