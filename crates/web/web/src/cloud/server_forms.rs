//! The forms that make and change a server.

use super::floating_choice::FloatingChoice;
use super::images::{self, IMAGES};
use super::item::{Item, all, choices, get};
use super::networks;
use super::resource::{Outcome, name_field, submit};
use super::server_networks::{self, NetworkChoice};
use super::servers::SERVERS;
use super::session::Session;
use super::{flavors, server_disks, server_hardware};
use crate::{Block, Cell, Field, Form, Page, Tone, Visit};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cloud_api::IdOf;
use cloud_api::compute::actions::CreateImage;
use cloud_api::compute::flavors::Flavor;
use cloud_api::compute::keypairs::KeyPairSummary;
use cloud_api::compute::servers::Server;
use cloud_api::image::Image;
use cloud_api::network::groups::Group;
use cloud_api::network::ports::Port;
use cloud_api::volume::volumes::Volume;
use cloud_client::{Nic, ServerAction, ServerDisks, ServerSpec};
use http_core::Fault;
use std::collections::BTreeSet;

/// The compute service's limits for a server.
const TAGS_MAX: usize = 50;
const TAG_CHARS_MAX: usize = 60;

/// An optional choice that defaults to the first.
fn first_of<T: Item>(name: &'static str, label: &'static str, items: &[T]) -> Field {
    Field::select(name, label, choices(items)).optional().value(items.first().map_or("", Item::key))
}

/// The root disk and the CD drives that the form asks for.
async fn disks(
    s: &Session,
    f: &Form,
    images: &[Image],
) -> Result<(ServerDisks, Vec<Option<IdOf<Image>>>), Fault> {
    let image: IdOf<Image> = f.get("image").into();
    let is_iso = images.iter().any(|known| known.id == image && server_disks::is_iso(known));
    let drives = ["cd", "second_cd"].into_iter().filter_map(|name| f.given(name));
    let mut cds = Vec::from_iter(drives.map(server_disks::drive_content));

    let root = match f.number("size").map(i64::unsigned_abs) {
        // A volume that is made of an ISO would be the CD, and the server would have no disk.
        Some(size_gib) if is_iso => {
            cds.insert(0, Some(image));
            ServerDisks::BlankVolume { size_gib }
        }
        Some(size_gib) => ServerDisks::NewVolume { image, size_gib },
        None if is_iso && s.api.show::<Flavor>(&f.get("flavor").into()).await?.disk_gib == 0 => {
            return Err(Fault::bad_request(
                "A root volume is needed to install on, since this flavor has no disk.",
            ));
        }
        None => ServerDisks::Image(image),
    };
    Ok((root, cds))
}

pub async fn create(s: &Session, visit: &Visit) -> Outcome {
    let images = images::bootable(s).await?;
    let keys = all::<KeyPairSummary>(s).await?;
    let groups = all::<Group>(s).await?;
    let default_group = groups.iter().find(|group| group.name == "default").map_or("", Item::key);
    let networks = NetworkChoice::load(s).await?;

    let mut fields = vec![
        name_field(),
        Field::select("image", "Image", choices(&images)).hint(if images.is_empty() {
            "There is none yet. Upload one under Images."
        } else {
            "An ISO goes into a CD drive of its own, and the root disk begins empty."
        }),
        flavors::field(&flavors::offered(s).await?),
        Field::number("size", "Root volume in GiB", 1)
            .optional()
            .hint("Empty uses the flavor's disk. The volume is deleted with the server.")
            .about(&["volume", "gigabytes"]),
        Field::number("count", "Number of servers", 1).value(1).about(&["count", "instances"]),
    ];
    fields.extend(server_hardware::fields());
    fields.extend([
        server_disks::drive_field("cd", "Extra CD", &images)
            .optional()
            .hint("Such as drivers. CDs can be changed while the server runs.")
            .about(&["is no cd"]),
        server_disks::drive_field("second_cd", "Second extra CD", &images).optional(),
        networks
            .field()
            .under("Connection")
            .optional()
            .hint("Without a network, only its console reaches the server."),
        server_networks::address_field(),
        Field::checks("groups", "Security groups", choices(&groups))
            .value(default_group)
            .about(&["security"]),
        first_of("key", "Key", &keys).under("First boot"),
        Field::area("user_data", "User data").optional().hint("A script, or configuration for cloud-init."),
    ]);
    let (mut page, form) = SERVERS.create_form(visit, fields);
    if networks.is_empty() {
        let warning = "This project has no network yet. The form below can make one, with a router.";
        page = page.with(Block::Notice(Tone::Warn, warning.to_owned()));
    }

    submit(page, form, async |f| {
        let (root, cds) = disks(s, f, &images).await?;
        let user_data = f.given("user_data").map(|text| STANDARD.encode(text));
        let mut server = ServerSpec {
            key_name: f.given("key"),
            user_data: user_data.as_deref(),
            count: f.number("count").map_or(1, i64::unsigned_abs),
            hardware: server_hardware::settings(f)
                .ok_or_else(|| Fault::bad_request("Choose from the lists."))?,
            cds,
            ..ServerSpec::new(f.get("name"), f.get("flavor").into(), root)
        };

        let address = server_networks::fixed_address(f)?;
        if address.is_some() && (server.count > 1 || f.given("network").is_none()) {
            return Err(Fault::bad_request("A fixed address needs a network, and is for one server."));
        }

        if let Some(chosen) = f.given("network") {
            let network = networks.resolve(s, chosen).await?;
            server_networks::check_not_gateway(s, &network, address).await?;
            server.nics = vec![address.map_or(Nic::Network(network.clone()), |ip| Nic::Address(network, ip))];

            // The form has ticked the default group by itself. The cloud refuses others where none applies.
            let ticked =
                f.all("groups").iter().filter(|id| networks.has_filters(chosen) || *id != default_group);
            server.security_groups = ticked.map(IdOf::from).collect();
        }

        let id = s.api.create_server(&server).await.map_err(server_networks::explain)?;
        if server.count > 1 {
            return Ok(SERVERS.url.to_owned());
        }

        // The server is there in any case, and the page has a label for a volume without a name.
        if let Some(root) = s.api.volume_attachments(&id).await.unwrap_or_default().first() {
            let _ = s.api.rename(&root.volume_id, Some(&format!("{:.240} root", server.name))).await;
        }
        Ok(SERVERS.url_of(&id))
    })
    .await
}

pub async fn annotate(s: &Session, visit: &Visit, server: &Server) -> Outcome {
    let fields = [
        Field::text("tags", "Tags")
            .optional()
            .value(server.tags.join(", "))
            .hint("With commas between. A schedule of backups may select servers by a tag.")
            .about(&["tag"]),
        Field::area("notes", "Notes")
            .optional()
            .value(server.description.as_deref().unwrap_or_default())
            .hint("At most 255 characters.")
            .about(&["notes", "description"]),
    ];

    let url = SERVERS.url_of(&server.id);
    let page = Page::new("Tags and notes").under(server.name(), &url);
    submit(page, Form::new(visit, "Save", fields).cancel(&url), async |f| {
        let notes = Some(f.get("notes").trim()).filter(|notes| !notes.is_empty());
        if notes.is_some_and(|notes| notes.chars().count() > 255) {
            return Err(Fault::bad_request("The notes have more than 255 characters."));
        }

        let tags = BTreeSet::from_iter(f.get("tags").split(',').map(str::trim).filter(|tag| !tag.is_empty()));
        let is_wrong = |tag: &&str| tag.contains('/') || tag.chars().count() > TAG_CHARS_MAX;
        if tags.len() > TAGS_MAX || tags.iter().any(is_wrong) {
            return Err(Fault::bad_request(format!(
                "Use at most {TAGS_MAX} tags of at most {TAG_CHARS_MAX} characters, without slashes."
            )));
        }

        // The cloud takes no tags while a server is busy, but notes.
        if tags != server.tags.iter().map(String::as_str).collect() {
            s.api.set_server_tags(&server.id, &Vec::from_iter(tags)).await?;
        }
        s.api.describe_server(&server.id, notes).await?;
        Ok(url.clone())
    })
    .await
}

pub async fn resize(s: &Session, visit: &Visit, server: &Server) -> Outcome {
    let hint = "The server restarts, unless both flavors have the same room to grow. Then confirm or revert \
                the resize. After a restart, a revert discards what was written to its local disks. A flavor \
                with fewer PCI drives gives up the last ones, with their data.";
    let offered = flavors::offered(s).await?;
    let field = flavors::field_at(&offered, &server.flavor.original_name).hint(hint);

    let (page, form) = SERVERS.item_form(visit, server, "Resize", [field]);
    submit(page, form, async |f| {
        s.api.act_on_server(&server.id, ServerAction::Resize(&f.get("flavor").into())).await?;
        Ok(SERVERS.url_of(&server.id))
    })
    .await
}

pub async fn save_image(s: &Session, visit: &Visit, server: &Server) -> Outcome {
    let (page, form) = SERVERS.item_form(visit, server, "Save as image", [name_field()]);
    submit(page, form, async |f| {
        let image = CreateImage { name: f.get("name").to_owned(), metadata: Default::default() };
        s.api.create_server_image(&server.id, &image).await?;
        Ok(IMAGES.url.to_owned())
    })
    .await
}

pub async fn attach(s: &Session, visit: &Visit, server: &Server) -> Outcome {
    let query = [("status", "available"), ("sort_key", "name"), ("sort_dir", "asc")];
    let volumes = s.api.list::<Volume>(&query).await?;

    let hint = if volumes.is_empty() { "None is available. Create one under Volumes." } else { "" };
    let field = Field::select("volume", "Volume", choices(&volumes)).hint(hint);
    let (page, form) = SERVERS.item_form(visit, server, "Attach volume", [field]);
    submit(page, form, async |f| {
        s.api.attach_volume(&server.id, &f.get("volume").into()).await?;
        Ok(SERVERS.url_of(&server.id))
    })
    .await
}

pub async fn detach(s: &Session, visit: &Visit, server: &Server, volume: &str) -> Outcome {
    let volume = get::<Volume>(s, volume).await?;

    let (page, form) = SERVERS.item_form(visit, server, "Detach volume", []);
    let form =
        form.confirm("Unmount it in the guest first. Its data stays.", vec![Cell::text(volume.name())]);
    submit(page, form, async |_| {
        s.api.detach_volume(&server.id, &volume.id).await?;
        Ok(SERVERS.url_of(&server.id))
    })
    .await
}

/// Sets the groups of all its ports that have port security.
pub async fn groups(s: &Session, visit: &Visit, server: &Server) -> Outcome {
    let mut ports = s.api.list::<Port>(&[("device_id", server.key())]).await?;
    ports.retain(|port| port.port_security_enabled);
    if ports.is_empty() {
        return Err(Fault::conflict("This server has no port that security groups apply to."));
    }

    let current = ports.iter().flat_map(|port| &port.security_groups);
    // An administrator may be in another project. A group that is not offered would be removed unseen.
    let groups = s.api.list::<Group>(&[("project_id", server.project.as_str())]).await?;
    let mut offered = choices(&groups);
    for id in current.clone() {
        if !offered.iter().any(|(known, _)| *known == id.as_str()) {
            offered.push((id.as_str(), id.to_string()));
        }
    }

    let field = Field::checks("groups", "Security groups", offered)
        .hint("They apply to all of the server's ports. Without one, no traffic passes.");
    let (page, form) =
        SERVERS.item_form(visit, server, "Set security groups", [current.fold(field, Field::value)]);
    submit(page, form, async |f| {
        let chosen: Vec<_> = f.all("groups").iter().map(IdOf::from).collect();
        for port in &ports {
            s.api.set_security_groups(&port.id, &chosen).await?;
        }
        Ok(SERVERS.url_of(&server.id))
    })
    .await
}

pub async fn floating(s: &Session, visit: &Visit, server: &Server) -> Outcome {
    let ports = s.api.list::<Port>(&[("device_id", server.key())]).await?;
    let floating = FloatingChoice::load(s).await?;

    let targets = ports.iter().map(|port| (port.id.as_str(), networks::address_of(port)));
    let fields = [
        floating.field(),
        Field::select("port", "Leads to", targets).hint("Its network needs a router with a gateway."),
    ];

    let (page, form) = SERVERS.item_form(visit, server, "Add floating IP", fields);
    submit(page, form, async |f| {
        floating.connect(s, f.get("address"), &f.get("port").into()).await?;
        Ok(SERVERS.url_of(&server.id))
    })
    .await
}
