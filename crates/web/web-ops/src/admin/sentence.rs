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
        "floatingips" | "floating-ips" => "floating addresses".into(),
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
            ["tls"] => (CHANGE, "the settings of TLS".to_owned(), ""),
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

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn read(request: &str, mut line: Value) -> String {
        let mut words = request.split(' ');
        for key in ["method", "path", "action"] {
            line[key] = words.next().into();
        }
        let Sentence { text, name } = Sentence::of_request(&line);
        format!("{text} {name}").trim_end().to_owned()
    }

    #[test]
    fn a_request_reads_as_a_sentence() {
        let volumes = format!("/volume/v3/{}/volumes", "0f".repeat(16));
        for (request, expected) in [
            ("POST /network/v2.0/networks", "created network N"),
            ("POST /network/v2.0/floatingips", "created floating address N"),
            ("PUT /network/v2.0/qos/policies/1", "changed policy N"),
            ("DELETE /network/v2.0/security-groups/1", "deleted security group N"),
            ("PUT /network/v2.0/routers/1/add_router_interface", "connected a subnet to router N"),
            ("POST /compute/v2.1/servers/1/action os-stop", "stopped server N"),
            ("POST /compute/v2.1/servers/1/action os-stop,rebuild", "ran os-stop,rebuild on server N"),
            ("DELETE /compute/v2.1/servers/1/tags/file", "changed the tags of server N"),
            ("PUT /compute/v2.1/os-quota-sets/1", "changed the quotas of project N"),
            ("POST /compute/hosts/1/drain", "drained host N"),
            ("PUT /image/v2/images/1/file", "uploaded image N"),
            (&format!("POST {volumes}/1/action os-extend"), "extended volume N"),
            ("PUT /v3/projects/1/users/2/roles/3", "changed the roles of project N"),
            ("POST /identity/v3/users/1/password", "changed the password of user N"),
        ] {
            assert_eq!(read(request, json!({"status": 202, "name": "N"})), expected);
        }
    }

    #[test]
    fn a_change_without_success_was_only_tried_and_an_id_stands_for_a_missing_name() {
        let networks = "POST /network/v2.0/networks";
        assert_eq!(read(networks, json!({"status": 201, "id": "1"})), "created network 1");
        assert_eq!(read(networks, json!({"status": 409})), "tried to create network");
        assert_eq!(read("DELETE /image/v2/images/1", json!({"status": null})), "tried to delete image 1");
        assert_eq!(read("POST /", json!({"status": 404})), "tried to change the cloud");
    }
}
