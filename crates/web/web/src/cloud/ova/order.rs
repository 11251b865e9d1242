//! [`Order`]: the user's choices for a VM's server, and their form.

use crate::cloud::flavors;
use crate::cloud::item::{Item, all};
use crate::cloud::resource::name_field;
use crate::cloud::session::Session;
use crate::format::bytes;
use crate::{Field, Form};
use cloud_api::compute::flavors::Flavor;
use cloud_api::network::floating::FloatingIp;
use cloud_api::network::forwarding::PortForwarding;
use cloud_api::network::networks::Network;
use cloud_api::network::ports::Port;
use cloud_api::{Decode, IdOf};
use cloud_client::FlavorSpec;
use http_core::Fault;
use serde_json::{Map, Value, json};
use std::net::IpAddr;
use vmware_core::{Card, Guest, Hardware, Virtio};

/// The names and labels of a card's fields, and the terms by which a refusal names them.
struct CardFields {
    network: (&'static str, &'static str),
    address: (&'static str, &'static str),
    term: &'static [&'static str],
    address_term: &'static [&'static str],
}

macro_rules! card_fields {
    ($($number:literal)*) => {[$(CardFields {
        network: (concat!("network", $number), concat!("Network of card ", $number)),
        address: (concat!("address", $number), concat!("Address of card ", $number)),
        term: &[concat!("card ", $number, ":")],
        address_term: &[concat!("address of card ", $number, " ")],
    }),*]};
}

/// A VM of VMware has at most ten cards.
const CARDS: [CardFields; 10] = card_fields!(1 2 3 4 5 6 7 8 9 10);

/// The description of the ports. They outlast their server, as all do that it has not made itself.
const PORT_DESCRIPTION: &str = "Of an imported VM";

/// The choice of a flavor that is made for the VM.
const EXACT: &str = "as-the-vm";

/// What the form offers.
pub struct Choices {
    flavors: Vec<Flavor>,
    networks: Vec<Network>,
    may_make_flavors: bool,
}

pub struct Order {
    pub name: String,
    pub flavor: IdOf<Flavor>,
    /// It may not exist yet.
    is_exact_flavor: bool,
    pub vcpus: u32,
    pub ram_mib: u64,
    pub hardware: Hardware,
    pub is_stopped: bool,
    /// The fields of each card's port.
    ports: Vec<Map<String, Value>>,
}

pub fn hardware(guest: &Guest, virtio: Virtio) -> Result<Hardware, Fault> {
    if guest.cards.len() > CARDS.len() {
        return Err(Fault::bad_request(format!("This VM has more than {} network cards.", CARDS.len())));
    }
    Hardware::of(guest, virtio)
        .map_err(|why| Fault::bad_request(format!("This VM cannot be imported: {why}.")))
}

impl Choices {
    pub async fn load(s: &Session) -> Result<Choices, Fault> {
        let flavors = flavors::offered(s).await?;

        let mut networks = all::<Network>(s).await?;
        networks.retain(|network| network.shared || s.may_change(&network.standard.project_id));
        Ok(Choices { flavors, networks, may_make_flavors: s.is_admin })
    }

    fn flavor_field(&self, guest: &Guest) -> Field {
        let choices = self.flavors.iter().map(|Flavor { summary, vcpus, ram_mib, .. }| {
            (summary.id.as_str(), format!("{}: {vcpus} vCPU, {} memory", summary.name, bytes(ram_mib << 20)))
        });
        if self.may_make_flavors {
            let exact = format!("As the VM: {} vCPU, {} memory", guest.vcpus, bytes(guest.ram_mib << 20));
            return Field::select("flavor", "Flavor", [(EXACT, exact)].into_iter().chain(choices))
                .hint("A flavor is a server's size.");
        }

        let field =
            Field::select("flavor", "Flavor", [("", "Choose one".to_owned())].into_iter().chain(choices));
        match self
            .flavors
            .iter()
            .find(|flavor| flavor.vcpus >= guest.vcpus && flavor.ram_mib >= guest.ram_mib)
        {
            Some(flavor) => {
                field.value(flavor.summary.id.as_str()).hint("At first the smallest that fits the VM.")
            }
            None => field.hint("None is as large as the VM. An administrator can make one."),
        }
    }

    pub fn network_named_like(&self, card: &Card) -> Option<&Network> {
        self.networks.iter().find(|network| network.name.eq_ignore_ascii_case(&card.port_group))
    }

    /// A network that has the port group's name is chosen at first.
    fn card_fields(&self, card: &Card, fields: &CardFields) -> [Field; 2] {
        let choices = self.networks.iter().map(|network| (network.key(), network.name()));
        let choices = [("", "Choose one".to_owned())].into_iter().chain(choices);
        let named = self.network_named_like(card);

        let none =
            if self.networks.is_empty() { " This project has no network yet: create one first." } else { "" };
        let network = Field::select(fields.network.0, fields.network.1, choices)
            .value(named.map_or("", Item::key))
            .hint(format!("In VMware it is in the port group {}.{none}", card.port_group))
            .about(fields.term);
        let address = Field::text(fields.address.0, fields.address.1)
            .optional()
            .hint("The one that is set in the guest, unless it uses DHCP.")
            .about(fields.address_term);
        [network, address]
    }

    pub fn fields(&self, guest: &Guest) -> Vec<Field> {
        let drivers = [("emulated", "SATA and cards like VMware's"), ("virtio", "Virtio")];
        let mut fields = vec![
            name_field().value(&guest.name).about(&["this name"]),
            self.flavor_field(guest),
            Field::select("drivers", "Devices", drivers)
                .hint("Virtio is faster, but the guest must have its drivers."),
        ];

        for (card, names) in guest.cards.iter().zip(&CARDS) {
            fields.extend(self.card_fields(card, names));
        }

        let mut options = vec![("start", "Start the server")];
        if !guest.cards.is_empty() {
            options.push(("macs", "Keep the MAC addresses"));
            options.push(("unfiltered", "Use no security group, as in VMware"));
        }
        fields.push(
            Field::checks("options", "Options", options).value("macs").value("unfiltered").about(&["untick"]),
        );
        fields
    }

    fn port(
        &self,
        s: &Session,
        form: &Form,
        card: &Card,
        number: usize,
    ) -> Result<Map<String, Value>, Fault> {
        let names = &CARDS[number - 1];
        let network = self.networks.iter().find(|network| network.key() == form.get(names.network.0));
        let network =
            network.ok_or_else(|| Fault::bad_request(format!("Card {number}: there is no such network.")))?;

        let has = |option: &str| form.all("options").iter().any(|ticked| ticked == option);
        let mac = card.mac.as_ref().filter(|_| has("macs"));
        let is_unfiltered = has("unfiltered") && !card.is_filtered;
        if (mac.is_some() || is_unfiltered) && !s.may_change(&network.standard.project_id) {
            return Err(Fault::forbidden(format!(
                "The network {} is another project's, so only an administrator may keep a MAC address there, or \
                 use no security group. Untick these options, or choose another network.",
                network.name()
            )));
        }

        let mut fields = Map::new();
        let mut set = |key: &str, value: Value| fields.insert(key.to_owned(), value);
        set("name", json!(format!("{:.200}-{}", form.get("name"), card.key)));
        set("description", json!(PORT_DESCRIPTION));
        set("network_id", json!(network.key()));
        set("admin_state_up", json!(!card.is_unplugged));

        if let Some(mac) = mac {
            set("mac_address", json!(mac));
        }
        if is_unfiltered {
            set("port_security_enabled", json!(false));
        }
        if is_unfiltered || card.is_filtered {
            set("security_groups", json!([]));
        }
        if let Some(text) = form.given(names.address.0) {
            let refuse = |why: &str| Fault::bad_request(format!("The address of card {number} {why}."));
            let address: IpAddr = text.parse().map_err(|_| refuse("is no IP address, such as 192.0.2.10"))?;
            if !s.may_change(&network.standard.project_id) {
                return Err(refuse(
                    "is for an administrator to choose, since its network is another project's",
                ));
            }
            set("fixed_ips", json!([{"ip_address": address}]));
        }
        Ok(fields)
    }

    /// What a valid form asks for.
    pub fn order(&self, s: &Session, form: &Form, guest: &Guest) -> Result<Order, Fault> {
        let is_exact_flavor = form.get("flavor") == EXACT;
        let (flavor, vcpus, ram_mib) = if is_exact_flavor {
            (guest.flavor_name().as_str().into(), guest.vcpus, guest.ram_mib)
        } else {
            let flavor = self.flavors.iter().find(|flavor| flavor.summary.id.as_str() == form.get("flavor"));
            let flavor = flavor.ok_or_else(|| Fault::bad_request("There is no such flavor."))?;
            (flavor.summary.id.clone(), flavor.vcpus, flavor.ram_mib)
        };

        if form.get("name").chars().count() > 255 {
            return Err(Fault::bad_request("This name has more than 255 characters."));
        }

        let virtio = match form.get("drivers") {
            "emulated" => Virtio::NONE,
            "virtio" => Virtio::ALL,
            _ => return Err(Fault::bad_request("There are no such drivers.")),
        };

        let mut ports = Vec::new();
        for (number, card) in (1..).zip(&guest.cards) {
            ports.push(self.port(s, form, card, number)?);
        }

        Ok(Order {
            name: form.get("name").to_owned(),
            flavor,
            is_exact_flavor,
            vcpus,
            ram_mib,
            hardware: hardware(guest, virtio)?,
            is_stopped: !form.all("options").iter().any(|option| option == "start"),
            ports,
        })
    }
}

/// True if a port has the MAC address or the address that these fields ask for.
fn is_in_the_way(port: &Port, fields: &Map<String, Value>) -> bool {
    let field = |name: &str| fields.get(name).unwrap_or(&Value::Null);
    let address = &field("fixed_ips")[0]["ip_address"];
    let has_address = port.fixed_ips.iter().any(|fixed| *address == fixed.ip_address.to_string());
    *field("network_id") == port.network_id.as_str()
        && (*field("mac_address") == port.mac_address || has_address)
}

fn leads_to(address: &FloatingIp, port: &Port) -> bool {
    let mut forwardings =
        address.port_forwardings.iter().filter_map(|json| PortForwarding::decode(json, 0).ok());
    address.port_id.as_ref() == Some(&port.id)
        || forwardings.any(|forwarding| forwarding.internal_port_id == port.id.as_str())
}

async fn create_port(s: &Session, card: usize, fields: &Map<String, Value>) -> Result<IdOf<Port>, Fault> {
    let created = s.api.recreate_port(fields.clone()).await.map_err(Fault::from);
    created.map_err(|fault| Fault::new(fault.status, format!("Card {card}: {}", fault.message)))
}

impl Order {
    /// Makes the private flavor of the VM's size, unless an earlier import has, and lets the project use it.
    pub async fn provide_flavor(&self, s: &Session) -> Result<(), Fault> {
        if !self.is_exact_flavor {
            return Ok(());
        }
        let allow_conflict = |result: Result<(), cloud_client::Error>| match result {
            Err(error) if error.status() != Some(409) => Err(error),
            _ => Ok(()),
        };

        let name = self.flavor.as_str();
        let spec = FlavorSpec { id: name, name, vcpus: self.vcpus, ram_mib: self.ram_mib, disk_gib: 0 };
        allow_conflict(s.api.create_private_flavor(spec).await.map(drop))?;

        let flavor = s.api.show(&self.flavor).await?;
        if (flavor.vcpus, flavor.ram_mib) != (self.vcpus, self.ram_mib) {
            return Err(Fault::conflict(format!("The flavor {name} has another size than the VM.")));
        }
        if !flavor.is_public {
            allow_conflict(s.api.share_flavor(&self.flavor, &s.api.project, true).await)?;
        }
        Ok(())
    }

    /// The unused ports of earlier imports that have this VM's addresses. A VM that is imported again must
    /// get those of its deleted server.
    async fn former_ports(&self, s: &Session) -> Result<Vec<Port>, Fault> {
        let mut ports = s.api.list::<Port>(&[("project_id", s.project_id())]).await?;
        ports.retain(|port| {
            let is_former = port.standard.description == PORT_DESCRIPTION && port.device_id.is_empty();
            is_former && self.ports.iter().any(|fields| is_in_the_way(port, fields))
        });

        // Deleting a port would disconnect its floating IP, and delete its forwardings.
        for address in all::<FloatingIp>(s).await? {
            if let Some(port) = ports.iter().find(|port| leads_to(&address, port)) {
                return Err(Fault::conflict(format!(
                    "The floating IP {} still leads to the port with the MAC address {}, which an earlier import has \
                     left. This VM needs its addresses: delete the port on its network's page, or choose others.",
                    address.floating_ip_address, port.mac_address
                )));
            }
        }
        Ok(ports)
    }

    /// Like [`Order::create_ports`], but it deletes nothing: it leaves out the cards with a former port.
    pub async fn try_ports(&self, s: &Session, made: &mut Vec<IdOf<Port>>) -> Result<(), Fault> {
        let former = self.former_ports(s).await?;
        for (number, fields) in (1..).zip(&self.ports) {
            if !former.iter().any(|port| is_in_the_way(port, fields)) {
                made.push(create_port(s, number, fields).await?);
            }
        }
        Ok(())
    }

    /// Makes all ports, in place of former ones. Those that exist are in `made`, also after a refusal.
    pub async fn create_ports(&self, s: &Session, made: &mut Vec<IdOf<Port>>) -> Result<(), Fault> {
        for port in self.former_ports(s).await? {
            s.api.delete(&port.id).await?;
        }

        for (number, fields) in (1..).zip(&self.ports) {
            made.push(create_port(s, number, fields).await?);
        }
        Ok(())
    }
}
