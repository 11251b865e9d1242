//! [`Sentence`]: a line of the audit log in words, such as "created network NAME".

use serde_json::Value;
use web::cloud::Json;

/// A verb after "tried to", and in the past.
type Verb = (&'static str, &'static str);

const CREATE: Verb = ("create", "created");
const CHANGE: Verb = ("change", "changed");
const DELETE: Verb = ("delete", "deleted");

/// Verbs by the name of an action, or by the last segment of a path that acts on a resource.
const ACTIONS: &[(&str, Verb)] = &[
    ("os-start", ("start", "started")),
    ("os-stop", ("stop", "stopped")),
    ("reboot", ("reboot", "rebooted")),
    ("pause", ("pause", "paused")),
    ("unpause", ("unpause", "unpaused")),
    ("suspend", ("suspend", "suspended")),
    ("resume", ("resume", "resumed")),
    ("lock", ("lock", "locked")),
    ("unlock", ("unlock", "unlocked")),
    ("rebuild", ("rebuild", "rebuilt")),
    ("resize", ("resize", "resized")),
    ("confirmResize", ("confirm the resize of", "confirmed the resize of")),
    ("revertResize", ("revert the resize of", "reverted the resize of")),
    ("migrate", ("migrate", "migrated")),
    ("os-migrateLive", ("live-migrate", "live-migrated")),
    ("evacuate", ("evacuate", "evacuated")),
    ("rescue", ("rescue", "rescued")),
    ("shelve", ("shelve", "shelved")),
    ("unshelve", ("unshelve", "unshelved")),
    ("createImage", ("make an image of", "made an image of")),
    ("os-getConsoleOutput", ("read the log of", "read the log of")),
    ("remote-consoles", ("open the console of", "opened the console of")),
    ("forceDelete", DELETE),
    ("os-force_delete", DELETE),
    ("os-extend", ("extend", "extended")),
    ("os-retype", ("retype", "retyped")),
    ("revert", ("revert", "reverted")),
    ("restore", ("restore", "restored")),
    ("accept", ("accept", "accepted")),
    ("file", ("upload", "uploaded")),
    ("stage", ("stage", "staged")),
    ("import", ("import", "imported")),
    ("deactivate", ("deactivate", "deactivated")),
    ("reactivate", ("reactivate", "reactivated")),
    ("add_router_interface", ("connect a subnet to", "connected a subnet to")),
    ("remove_router_interface", ("disconnect a subnet from", "disconnected a subnet from")),
    ("drain", ("drain", "drained")),
];

/// The verbs of the changes that the web page makes in the cluster. Their action is a verb and a noun.
const CLUSTER_VERBS: [Verb; 9] = [
    CREATE,
    CHANGE,
    DELETE,
    ("add", "added"),
    ("remove", "removed"),
    ("run", "ran"),
    ("test", "tested"),
    ("order", "ordered"),
    ("cancel", "cancelled"),
];

/// What somebody did.
#[derive(Debug)]
pub struct Sentence {
    /// The words before the name.
    pub text: String,
    /// The resource's name, or else its id.
    pub name: String,
}

/// The segments of a path from its first collection on.
fn resource_path(path: &str) -> Vec<&str> {
    const SERVICES: [&str; 7] =
        ["identity", "image", "volume", "network", "load-balancer", "compute", "placement"];

    let mut segments = path.split('/').filter(|segment| !segment.is_empty()).peekable();
    segments.next_if(|service| SERVICES.contains(service));
    segments.next_if(|version| ["v2", "v2.0", "v2.1", "v3"].contains(version));
    segments.next_if(|project| project.len() == 32 && project.bytes().all(|b| b.is_ascii_hexdigit()));
    segments.next_if(|prefix| ["OS-TRUST", "OS-INHERIT", "auth", "metadefs", "qos"].contains(prefix));
    segments.collect()
}

/// A collection's name as words.
fn plural(collection: &str) -> String {
    match collection.trim_start_matches("os-") {
        "floatingips" | "floating-ips" => "floating IPs".into(),
        "keypairs" => "keys".into(),
        "interface" => "interfaces".into(),
        "subnetpools" => "subnet pools".into(),
        "types" => "volume types".into(),
        "quotas" | "quota-sets" => "the quotas of projects".into(),
        other => other.replace(['-', '_'], " "),
    }
}

/// One item of a collection.
fn singular(collection: &str) -> String {
    let plural = plural(collection);
    let endings = [("ies", "y"), ("sses", "ss"), ("s", "")];
    let singular =
        endings.iter().find_map(|(many, one)| Some(format!("{}{one}", plural.strip_suffix(many)?)));
    singular.unwrap_or(plural)
}

fn action_verb(name: &str) -> Option<Verb> {
    ACTIONS.iter().find(|(action, _)| *action == name).map(|(_, verb)| *verb)
}

impl Sentence {
    /// For what the cloud did by itself.
    pub fn of_event(line: &Value) -> Sentence {
        let (text, name) = match line.text("event") {
            "fence" => ("fenced host", "host"),
            "unfence" => ("lifted the fence of host", "host"),
            "restart" => ("restarted server", "id"),
            other => (other, "host"),
        };
        Sentence { text: text.to_owned(), name: line.text(name).to_owned() }
    }

    /// For a user's request. One that is not known to have succeeded was only tried.
    pub fn of_request(line: &Value) -> Sentence {
        let path = resource_path(line.text("path"));
        let method = line.text("method");
        let (verb, object, id) = match path[..] {
            [] => (CHANGE, "the cloud".to_owned(), ""),
            ["dashboard", ..] => {
                let (verb, noun) = line.text("action").split_once(' ').unwrap_or_default();
                let verb = CLUSTER_VERBS.into_iter().find(|known| known.0 == verb);
                (verb.unwrap_or(CHANGE), noun.to_owned(), "")
            }
            ["operator", "cluster"] => (CHANGE, "the cluster".to_owned(), ""),
            ["tls"] => (CHANGE, "the settings of TLS".to_owned(), ""),
            ["backup", "v1", "restores"] => (("begin", "began"), "a restore of".to_owned(), "a backup"),
            ["backup", "v1", "runs"] => (("begin", "began"), "a backup of".to_owned(), "a server"),
            ["servers", id, "cds"] => (("add a CD drive to", "added a CD drive to"), "server".to_owned(), id),
            ["servers", id, "cds", _] => (("change a CD of", "changed a CD of"), "server".to_owned(), id),
            ["servers", id, "clone"] => (("clone", "cloned"), "server".to_owned(), id),
            ["format-level", "finalize"] => (("finalize", "finalized"), "the upgrade".to_owned(), ""),
            [collection] if method == "POST" => (CREATE, singular(collection), line.text("id")),
            [collection] | [collection, _] => {
                let id = path.get(1).copied().unwrap_or_default();
                (if method == "DELETE" { DELETE } else { CHANGE }, singular(collection), id)
            }
            [collection, id, "action"] => match action_verb(line.text("action")) {
                Some(verb) => (verb, singular(collection), id),
                None => {
                    let action = line["action"].as_str().unwrap_or("an action");
                    (("run", "ran"), format!("{action} on {}", singular(collection)), id)
                }
            },
            ["servers", id, "snapshots", ref rest @ ..] => {
                let verb = match rest {
                    [] => ("take a snapshot of", "took a snapshot of"),
                    [_] => ("delete a snapshot of", "deleted a snapshot of"),
                    _ => ("roll back", "rolled back"),
                };
                (verb, "server".to_owned(), id)
            }
            [collection, id, ref rest @ ..] => {
                let verb = match rest {
                    [action] | ["actions", action] => action_verb(action),
                    _ => None,
                };

                // A role's path names its holder first: projects/ID/users/ID/roles/ID.
                let part = rest.iter().find(|part| **part == "roles").or(rest.first());
                let part = part.map(|part| plural(part)).unwrap_or_default();
                match verb {
                    Some(verb) => (verb, singular(collection), id),
                    None => (CHANGE, format!("the {part} of {}", singular(collection)), id),
                }
            }
        };

        let text = match line["status"].as_u64() {
            Some(..400) => format!("{} {object}", verb.1),
            _ => format!("tried to {} {object}", verb.0),
        };
        Sentence { text, name: line["name"].as_str().unwrap_or(id).to_owned() }
    }
}
