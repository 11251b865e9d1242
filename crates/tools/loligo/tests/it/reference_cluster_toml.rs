//! Generates `docs/reference/cluster-toml.md` from the types that parse the file.
//!
//! Keys, types and meanings are read from those types' source, which rustfmt keeps regular. The parser itself
//! then says which keys each table takes, and the page is only made if both agree.
//!
//! A field's doc comment is its meaning. It may end in `[default: ...]`, and may name pages of the manual by
//! their paths, which become links.

use crate::program::{RECORD, assert_page_is_current, cell, in_repository};
use deploy_core::spec::Spec;
use std::sync::LazyLock;

const INTRODUCTION: &str = "\
`cluster.toml` describes a cluster of several hosts for `loligo deploy apply`. This page lists all its tables and keys. [Deploying](../operate/deploying.md#the-file) has an example, and explains what `apply` does with it.

The file may be encoded as UTF-8 or UTF-16. An unknown key is an error. Secrets never stand in the file: a key that ends in `_file` names a file of the working folder.

`loligo deploy check` finds errors without ssh. It checks the syntax, names, calendars, time zones, and the files that `cluster.toml` names. `apply` makes the same checks before it contacts a host.

```console
$ loligo deploy check
error: cluster.toml: [schedules.nightly]: this machine's tzdata lacks the time zone \"Europe/Berlim\"; write it as in \"Europe/Berlin\"
cluster.toml: smtp-password is missing: put it into the working folder
```
";

/// The folders that have the types.
const SOURCES: [&str; 3] =
    ["crates/tools/deploy-core/src", "crates/ops/steward-core/src", "crates/ops/steward-core/src/webhook"];

struct Table {
    /// Its header in the file. The top of the file has none.
    header: &'static str,
    /// The struct that has its keys.
    name: &'static str,
    guide: &'static str,
}

const TABLES: &[Table] = &[
    Table { header: "", name: "Spec", guide: "operate/deploying.md#the-file" },
    Table { header: "[hosts.NAME]", name: "HostSpec", guide: "operate/deploying.md#roles" },
    Table { header: "[[hosts.NAME.osds]]", name: "OsdTable", guide: "operate/osd-layouts.md" },
    Table { header: "[initial]", name: "Initial", guide: "operate/deploying.md#first-resources" },
    Table {
        header: "[initial.networks]",
        name: "FirstNetworks",
        guide: "operate/deploying.md#first-resources",
    },
    Table { header: "[erasure_codes.NAME]", name: "ErasureCode", guide: "storage/erasure-codes.md" },
    Table { header: "[nfs]", name: "Nfs", guide: "storage/nfs.md" },
    Table { header: "[s3]", name: "S3", guide: "storage/s3.md" },
    Table { header: "[s3.limits]", name: "S3Limits", guide: "storage/s3-tenants.md" },
    Table {
        header: "[designate]",
        name: "Designate",
        guide: "cloud/other-services.md#names-of-floating-ips",
    },
    Table { header: "[openid]", name: "OpenId", guide: "cloud/identity.md#single-sign-on" },
    Table { header: "[proxy]", name: "Proxy", guide: "operate/backup-stores.md#http-proxies" },
    Table { header: "[acme]", name: "Acme", guide: "operate/acme.md" },
    Table { header: "[notify.NAME]", name: "Target", guide: "operate/notifications.md" },
    Table { header: "[damping]", name: "Damping", guide: "operate/notifications.md" },
    Table { header: "[stores.NAME]", name: "StoreSettings", guide: "operate/backup-stores.md" },
    Table { header: "[schedules.NAME]", name: "Schedule", guide: "operate/backup.md" },
];

/// Keys that `Described` takes out of a table before the struct sees it: the header, a line that sets the
/// key, and the rest of its row.
const TAKEN_EARLY: &[(&str, &str, &str)] = &[
    (
        "[stores.NAME]",
        "verify = false",
        "boolean | `true` | `false` switches off the verification that each store has by default.",
    ),
    (
        "[acme]",
        "dns_hook_file = 'hook'",
        "string |  | The script that publishes and removes TXT records. `apply` copies it to the monitors' hosts.",
    ),
];

/// The types that are written as one value, with their names on the page.
const VALUES: &[(&str, &str)] = &[
    ("bool", "boolean"),
    ("String", "string"),
    ("u8", "integer"),
    ("u16", "integer"),
    ("u32", "integer"),
    ("u64", "integer"),
    ("i64", "integer"),
    ("NonZeroU16", "integer"),
    ("Ratio", "number"),
    ("IpAddr", "IP address"),
    ("Ipv4Addr", "IPv4 address"),
    ("(Ipv4Addr, Ipv4Addr)", "two IPv4 addresses"),
    ("IpNet", "CIDR"),
    ("Ipv4Net", "IPv4 CIDR"),
    ("SocketAddr", "`\"IP:PORT\"`"),
    ("Span", "duration, such as `\"5m\"`"),
    ("Rate", "rate, such as `\"20MiB/s\"`"),
    ("Calendar", "string"),
    ("Selector", "string"),
    ("Retention", "table of counts"),
    ("Disks", "string or [table](#hostsnameosds)"),
    ("Backends", "tables by name"),
    ("Directories", "tables by domain"),
    ("VlanRanges", "lists of ranges by name"),
];

static SOURCE: LazyLock<String> = LazyLock::new(|| {
    let files = SOURCES.iter().flat_map(|folder| std::fs::read_dir(in_repository(folder)).unwrap());
    let files = files.map(|entry| entry.unwrap().path()).filter(|path| path.is_file());
    files.map(|path| std::fs::read_to_string(path).unwrap()).collect()
});

/// A field of a struct, or a variant of an enum.
#[derive(Default)]
struct Member {
    name: String,
    rust_type: String,
    doc: String,
    attributes: String,
}

/// The attributes and the members of `struct NAME` or `enum NAME`, if serde reads it as the file needs.
fn definition(kind: &str, name: &str) -> Option<(&'static str, Vec<Member>)> {
    let opening = format!("{kind} {name} {{\n");
    let (attributes, body) = SOURCE.match_indices(&opening).find_map(|(at, _)| {
        let attributes = SOURCE[..at].rsplit("\n\n").next()?;
        let body = SOURCE[at + opening.len()..].split("\n}").next()?;
        let mark = if kind == "struct" { "deny_unknown_fields" } else { "rename_all" };
        attributes.contains(mark).then_some((attributes, body))
    })?;

    let mut members = Vec::new();
    let mut next = Member::default();
    for line in body.lines().map(str::trim) {
        if let Some(doc) = line.strip_prefix("///") {
            next.doc += doc;
        } else if line.starts_with("#[") {
            next.attributes += line;
        } else if let Some(member) = line.strip_suffix(',').filter(|_| !line.starts_with("//")) {
            let (name, rust_type) = member.split_once(": ").unwrap_or((member, ""));
            next.name = name.rsplit(' ').next().unwrap().to_owned();
            next.rust_type = rust_type.to_owned();
            members.push(std::mem::take(&mut next));
        }
    }
    Some((attributes, members))
}

/// An enum's variants, by the names that the file gives them.
fn variants(name: &str) -> Option<Vec<Member>> {
    let (attributes, mut variants) = definition("enum", name)?;
    let separator = match attributes {
        _ if attributes.contains("\"lowercase\"") => "",
        _ if attributes.contains("\"kebab-case\"") => "-",
        _ if attributes.contains("\"snake_case\"") => "_",
        _ => return None,
    };

    for variant in &mut variants {
        let letters = variant.name.char_indices();
        let spell = |(at, c): (usize, char)| {
            let gap = if at > 0 && c.is_uppercase() { separator } else { "" };
            format!("{gap}{}", c.to_lowercase())
        };
        variant.name = letters.map(spell).collect();
    }
    Some(variants)
}

/// `T` of `wrapper<T>`.
fn inside<'a>(rust_type: &'a str, wrapper: &str) -> Option<&'a str> {
    rust_type.strip_prefix(wrapper)?.strip_suffix('>')
}

/// The type of the single values in an option, list or map, without its module's path.
fn innermost(rust_type: &str) -> &str {
    let wrappers = ["Option<", "Vec<", "BTreeSet<", "BTreeMap<String, "];
    match wrappers.iter().find_map(|wrapper| inside(rust_type, wrapper)) {
        Some(inner) => innermost(inner),
        None => rust_type.rsplit("::").next().unwrap(),
    }
}

fn anchor(heading: &str) -> String {
    heading.to_lowercase().chars().filter(|c| c.is_alphanumeric() || *c == '_').collect()
}

fn describe_type(table: &Table, field: &Member) -> String {
    let path = format!("{}.{}", table.header.trim_matches(['[', ']']), field.name);
    let path = path.trim_start_matches('.');
    let is_below =
        |other: &&Table| [format!("[{path}]"), format!("[{path}.NAME]")].contains(&other.header.to_owned());
    if let Some(Table { header, .. }) = TABLES.iter().find(is_below) {
        return format!("[`{header}`](#{})", anchor(header));
    }

    let name = innermost(&field.rust_type);
    let value = match VALUES.iter().find(|(rust, _)| *rust == name) {
        Some((_, value)) => (*value).to_owned(),
        None if variants(name).is_some() => format!("[{}](#values-of-{})", field.name, field.name),
        None => panic!("{path}: add the type {name} to TABLES or VALUES"),
    };

    let bare = inside(&field.rust_type, "Option<").unwrap_or(&field.rust_type);
    match bare.split('<').next() {
        Some("Vec" | "BTreeSet") => format!("list: {value}"),
        Some("BTreeMap") => format!("table: {value} by name"),
        _ => value,
    }
}

/// A link to a page of the manual, by that page's title.
fn link_to(target: &str) -> String {
    let page = in_repository("docs").join(target.split('#').next().unwrap());
    let text = std::fs::read_to_string(page).expect(target);
    format!("[{}](../{target})", text.lines().next().unwrap().trim_start_matches("# "))
}

/// A doc comment as a cell, with links to the pages that it names.
fn with_links(doc: &str) -> String {
    let link = |(n, part): (usize, &str)| match part.strip_prefix(concat!("docs", "/")).filter(|_| n % 2 == 1)
    {
        Some(page) => link_to(page),
        None if n % 2 == 1 => format!("`{part}`"),
        None => part.to_owned(),
    };
    cell(doc.trim()).split('`').enumerate().map(link).collect()
}

/// The meaning and the default of a key.
fn explain(field: &Member, table_has_defaults: bool) -> (String, String) {
    if let Some((meaning, default)) =
        field.doc.strip_suffix(']').and_then(|doc| doc.rsplit_once(" [default: "))
    {
        return (with_links(meaning), cell(default));
    }

    // serde lets an option be absent, unless a function reads it.
    let has_default = table_has_defaults || field.attributes.contains("(default");
    let is_option = field.rust_type.starts_with("Option<");
    let is_optional = has_default || is_option && !field.attributes.contains("deserialize_with");
    let default = match field.rust_type.as_str() {
        _ if !is_optional => "required".to_owned(),
        _ if field.attributes.contains("default = ") => panic!("{} must state its default", field.name),
        "bool" => "`false`".to_owned(),
        other => {
            let chosen = variants(other).into_iter().flatten().find(|v| v.attributes.contains("#[default]"));
            chosen.map(|variant| format!("`\"{}\"`", variant.name)).unwrap_or_default()
        }
    };
    (with_links(&field.doc), default)
}

/// The parser's complaint about a file with this line in this table.
fn complaint(header: &str, line: &str) -> String {
    let text = format!("{header}\n{line}\n");
    let hosts = if header.contains("hosts") { "" } else { "[hosts.a]\nroles = ['mon']" };
    Spec::parse(&(text + hosts)).err().unwrap_or_default()
}

/// The keys of a table, as the parser lists them when it meets an unknown one.
fn parsed_keys(header: &str) -> Vec<String> {
    let complaint = complaint(header, "no_such_key = 1");
    let expected = complaint.split_once("unknown field `no_such_key`, expected ");
    let (_, expected) = expected.unwrap_or_else(|| panic!("{header} takes any key: {complaint}"));
    expected.split('`').skip(1).step_by(2).map(str::to_owned).collect()
}

/// The keys that set a field. The steward takes some values also, or only, from files.
fn keys(table: &Table, field: &str) -> Vec<String> {
    let in_file = format!("{field}_file");
    if !complaint(table.header, &format!("{in_file} = '/'")).contains("must name a file") {
        return vec![field.to_owned()];
    }

    let is_secret =
        complaint(table.header, &format!("{field} = 'x'")).contains("into a file of the working folder");
    if is_secret { vec![in_file] } else { vec![field.to_owned(), in_file] }
}

/// The section of a table, and those of the keys that take one of several words.
fn section(table: &Table) -> String {
    let (attributes, mut fields) = definition("struct", table.name).expect(table.name);
    fields.retain(|field| !field.attributes.contains("skip)"));
    assert_eq!(Vec::from_iter(fields.iter().map(|field| field.name.clone())), parsed_keys(table.header));

    let heading =
        if table.header.is_empty() { "The top of the file".into() } else { format!("`{}`", table.header) };
    let mut text = format!("\n## {heading}\n\nThe guide is {}.\n\n", link_to(table.guide));
    text += "| Key | Type | Default | Meaning |\n|---|---|---|---|\n";

    let mut choices = String::new();
    for field in &fields {
        assert!(!field.doc.is_empty(), "{}::{} needs a doc comment", table.name, field.name);
        let (mut meaning, default) = explain(field, attributes.contains("serde(default"));
        let keys = keys(table, &field.name);
        if let Some(key) = keys.iter().find(|key| **key != field.name) {
            meaning += &format!(" `{key}` names the file that has it.");
        }

        let keys = keys.join("` or `");
        text += &format!("| `{keys}` | {} | {default} | {meaning} |\n", describe_type(table, field));

        if let Some(variants) = variants(innermost(&field.rust_type)) {
            choices += &format!("\n### Values of `{}`\n\n| Value | Meaning |\n|---|---|\n", field.name);
            choices
                .extend(variants.iter().map(|v| format!("| `\"{}\"` | {} |\n", v.name, with_links(&v.doc))));
        }
    }

    for (header, line, rest) in TAKEN_EARLY.iter().filter(|(header, ..)| *header == table.header) {
        assert!(!complaint(header, line).contains("unknown field"), "{header} refuses {line}");
        text += &format!("| `{}` | {rest} |\n", line.split(' ').next().unwrap());
    }
    text + &choices
}

#[test]
fn the_page_is_current() {
    let head = format!("# `cluster.toml`\n\n<!-- Generated from the types that parse it: {RECORD} -->\n\n");
    let page = head + INTRODUCTION + &String::from_iter(TABLES.iter().map(section));
    for period in parsed_keys("[schedules.NAME.keep]") {
        assert!(page.contains(&format!("`{period}`")), "the comment of Schedule::keep lacks {period}");
    }

    assert_page_is_current("docs/reference/cluster-toml.md", &page);
}
