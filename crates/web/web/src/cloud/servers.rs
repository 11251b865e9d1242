//! Servers as a type of resource: their list and their operations. `server_page` has the page of one.

use super::item::{Calls, Item, badge, name_or_id};
use super::resource::{Listing, Operation, Resource};
use crate::format::humanize;
use crate::{Cell, Column, Row, Tone};
use cloud_api::compute::actions::RebootType;
use cloud_api::compute::servers::{Server, ServerStatus};
use cloud_client::ServerAction;

const fn action(
    name: &'static str,
    label: &'static str,
    warning: &'static str,
    action: ServerAction<'static>,
) -> Operation {
    Operation { name, label, warning, action: Some(action) }
}

const START: Operation = action("start", "Start", "The guest boots.", ServerAction::Start);
const STOP: Operation = action("stop", "Stop", "The guest shuts down. Its disks stay.", ServerAction::Stop);
const REBOOT: Operation =
    action("reboot", "Reboot", "The guest is asked to restart.", ServerAction::Reboot(RebootType::Soft));
const RESET: Operation = action(
    "reset",
    "Reset",
    "The guest loses what it has not written.",
    ServerAction::Reboot(RebootType::Hard),
);
const PAUSE: Operation = action("pause", "Pause", "The guest stands still, in memory.", ServerAction::Pause);
const UNPAUSE: Operation = action("unpause", "Continue", "The guest runs on.", ServerAction::Unpause);
const RESUME: Operation = action("resume", "Resume", "The guest runs on.", ServerAction::Resume);
const SHELVE: Operation =
    action("shelve", "Shelve", "The guest shuts down, and leaves its host.", ServerAction::Shelve);
const UNSHELVE: Operation =
    action("unshelve", "Unshelve", "The server gets a host, and boots.", ServerAction::Unshelve);
const CONFIRM: Operation =
    action("confirm", "Confirm resize", "The new flavor stays.", ServerAction::ConfirmResize);
const REVERT: Operation =
    action("revert", "Revert resize", "The old flavor comes back.", ServerAction::RevertResize);
const DELETE: Operation = Operation::delete(
    "Its snapshots go with it, and so do the disks that were made with it. This cannot be undone.",
);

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
pub const FREQUENT: [&str; 3] = [START.name, STOP.name, REBOOT.name];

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
        Column("Created", "created_at"),
    ],
    create: "Create server",
    empty: "No servers yet. Upload an image, and then create a server.",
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
        Row::new(&self.id, [SERVERS.link(self), server_status(self), addresses(self), flavor, created])
    }

    fn failure(&self) -> Option<&str> {
        self.fault.as_ref().map(|fault| fault.message.as_str())
    }
}

/// The badge of a server's status. It shows the server's task while there is one.
pub fn server_status(server: &Server) -> Cell {
    match server.details.as_ref().and_then(|details| details.task_state.as_deref()) {
        Some(task) if server.status != ServerStatus::Error => Cell::badge(humanize(task), Tone::Busy),
        _ => badge(server.status.as_str()),
    }
}

/// The API takes a regular expression.
fn search(text: &str) -> (&'static str, String) {
    let literal = |c: char| if "\\.+*?()|[]{}^$".contains(c) { format!("\\{c}") } else { c.to_string() };
    ("name", format!("(?i){}", text.chars().take(60).map(literal).collect::<String>()))
}

pub fn addresses(server: &Server) -> Cell {
    Cell::list(server.addresses.values().flatten().map(|address| Cell::code(&address.addr)))
}
