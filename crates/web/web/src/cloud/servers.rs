//! Servers as a type of resource: their list and their operations. `server_page` has the page of one.

use super::item::{Calls, Item, badge, name_or_id};
use super::resource::{Listing, Operation, Outcome, Resource, no_page};
use super::server_deletion;
use super::session::Session;
use crate::format::in_words;
use crate::{Cell, Column, LocalFuture, Row, Table, Tone, Visit};
use cloud_api::compute::actions::RebootType;
use cloud_api::compute::servers::{Server, ServerStatus};
use cloud_client::ServerAction;
use http_core::Fault;

const fn action(
    name: &'static str,
    label: &'static str,
    warning: &'static str,
    action: ServerAction<'static>,
) -> Operation {
    Operation { name, label, warning, is_danger: false, action: Some(action) }
}

const fn discarding(operation: Operation) -> Operation {
    Operation { is_danger: true, ..operation }
}

const START: Operation = action("start", "Start", "The guest boots.", ServerAction::Start);
const STOP: Operation = action(
    "stop",
    "Stop",
    "The guest is asked to shut down. If it has not after its time, by default a minute, it loses its power, \
     and with that what it has not written. Its disks stay.",
    ServerAction::Stop,
);
const REBOOT: Operation = action(
    "reboot",
    "Reboot",
    "The guest is asked to shut down, and boots again. If it has not shut down after its time, by default a \
     minute, it loses what it has not written.",
    ServerAction::Reboot(RebootType::Soft),
);
const RESET: Operation = discarding(action(
    "reset",
    "Reset",
    "The guest loses what it has not written.",
    ServerAction::Reboot(RebootType::Hard),
));
const PAUSE: Operation = action("pause", "Pause", "The guest stands still, in memory.", ServerAction::Pause);
const UNPAUSE: Operation = action("unpause", "Continue", "The guest runs on.", ServerAction::Unpause);
const RESUME: Operation = action("resume", "Resume", "The guest runs on.", ServerAction::Resume);
const SHELVE: Operation = action(
    "shelve",
    "Shelve",
    "The guest is stopped, and leaves its host. If it does not shut down in time, it loses what it has not \
     written. Its disks stay.",
    ServerAction::Shelve,
);
const UNSHELVE: Operation =
    action("unshelve", "Unshelve", "The server gets a host, and boots.", ServerAction::Unshelve);
const CONFIRM: Operation = action(
    "confirm",
    "Confirm resize",
    "The new flavor stays, and the resize can no longer be reverted. A PCI drive that only the old flavor \
     has is given up, with its data.",
    ServerAction::ConfirmResize,
);
const REVERT: Operation = discarding(action(
    "revert",
    "Revert resize",
    "The old flavor comes back. A local disk that the resize has grown goes back to the moment of the \
     resize, and one that it has added is removed: for a week, an operator can recover what they had. The \
     other disks keep their data. A PCI drive that only the new flavor has is given up.",
    ServerAction::RevertResize,
));
const MIGRATE: Operation = action(
    "migrate",
    "Migrate",
    "Each running guest moves live, to a host that the cloud chooses. Its history says if it could not.",
    ServerAction::LiveMigrate { host: None },
);
const DELETE: Operation = Operation::delete(
    "Its local disks and its snapshots are deleted, with all their data. So are the keys in its TPM and the \
     ports that were made with it, and it gives up its PCI drives. Its images, backups and floating IPs \
     stay, and so do ports that were imported or made separately. This cannot be undone.",
);

/// The operations in the list of all projects' servers.
const OF_OPERATOR: [Operation; 5] = [START, STOP, REBOOT, MIGRATE, DELETE];

/// The operations of one server, each with the statuses in which it is offered.
pub const OPERATIONS: &[(Operation, &[ServerStatus])] = &[
    (START, &[ServerStatus::Shutoff]),
    (STOP, &[ServerStatus::Active, ServerStatus::Error]),
    (REBOOT, &[ServerStatus::Active]),
    (RESET, &[ServerStatus::Active, ServerStatus::Paused, ServerStatus::Error, ServerStatus::Reboot]),
    (PAUSE, &[ServerStatus::Active]),
    (UNPAUSE, &[ServerStatus::Paused]),
    (RESUME, &[ServerStatus::Suspended]),
    (SHELVE, &[ServerStatus::Active, ServerStatus::Shutoff]),
    (UNSHELVE, &[ServerStatus::Shelved, ServerStatus::ShelvedOffloaded]),
    (CONFIRM, &[ServerStatus::VerifyResize]),
    (REVERT, &[ServerStatus::VerifyResize]),
];

/// These have buttons of their own. The others are under More.
pub const FREQUENT: [&str; 5] = [START.name, STOP.name, REBOOT.name, CONFIRM.name, REVERT.name];

pub static SERVERS: Resource = Resource {
    title: "Servers",
    noun: ("server", "servers"),
    url: "/dashboard/servers",
    calls: Calls::of::<Server>(),
    listing: Listing::Api(search),
    columns: &[
        Column("Name", "display_name"),
        Column("Status", "vm_state"),
        Column("Addresses", ""),
        Column("Flavor", ""),
        Column("Tags", ""),
        Column("Created", "created_at"),
    ],
    create: "Create server",
    empty: "No servers yet. Upload an image and create a server, or import a VM.",
    operations: &[START, STOP, REBOOT, DELETE],
};

impl Item for Server {
    fn resource() -> &'static Resource {
        &SERVERS
    }

    fn key(&self) -> &str {
        &self.id
    }

    fn name(&self) -> String {
        name_or_id(&self.name, &self.id)
    }

    fn status(&self) -> Option<Cell> {
        Some(server_status(self))
    }

    fn row(&self) -> Row {
        let flavor = Cell::text(&self.flavor.original_name);
        let created = Cell::time(&self.created);
        Row::new(
            &self.id,
            [SERVERS.link(self), server_status(self), addresses(self), flavor, tags(self), created],
        )
    }

    fn deletion_effects<'a>(&'a self, s: &'a Session) -> LocalFuture<'a, Vec<Cell>> {
        Box::pin(server_deletion::effects(s, self))
    }

    fn failure(&self) -> Option<&str> {
        self.fault.as_ref().map(|fault| fault.message.as_str())
    }
}

/// The badge of a server's status. It shows the server's task while there is one.
pub fn server_status(server: &Server) -> Cell {
    match server.details.as_ref().and_then(|details| details.task_state.as_deref()) {
        Some(task) if server.status != ServerStatus::Error => Cell::badge(in_words(task), Tone::Busy),
        _ => badge(server.status.as_str()),
    }
}

/// The API takes a regular expression.
pub fn search(text: &str) -> (&'static str, String) {
    let literal = |c: char| if "\\.+*?()|[]{}^$".contains(c) { format!("\\{c}") } else { c.to_string() };
    ("name", format!("(?i){}", text.chars().take(60).map(literal).collect::<String>()))
}

/// A form that is sent twice must not make two servers.
pub(super) async fn check_name(s: &Session, name: &str) -> Result<(), Fault> {
    let (key, pattern) = search(name);
    let similar = s.api.list::<Server>(&[(key, &pattern)]).await?;
    if similar.iter().any(|other| other.name == name) {
        return Err(Fault::conflict("A server of this project has this name already."));
    }
    Ok(())
}

pub fn addresses(server: &Server) -> Cell {
    Cell::list(server.addresses.values().flatten().map(|address| Cell::code(&address.addr)))
}

pub fn tags(server: &Server) -> Cell {
    Cell::text(server.tags.join(", "))
}

/// Gives the list of all projects' servers its buttons. Each leads to `url/NAME`, for [`operate_on_servers`].
pub fn with_server_operations(table: Table, url: &str) -> Table {
    OF_OPERATOR
        .iter()
        .map(|operation| operation.button(format!("{url}/{}", operation.name)))
        .fold(table, Table::bulk)
}

/// Answers such a button. `list` is the title and the URL of its list.
pub async fn operate_on_servers(s: &Session, visit: &Visit, name: &str, list: (&str, &str)) -> Outcome {
    let operations = OF_OPERATOR;
    let operation = operations.iter().find(|operation| operation.name == name).ok_or_else(no_page)?;
    SERVERS.operate_under(s, visit, operation, list).await
}
