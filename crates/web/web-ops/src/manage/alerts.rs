//! The targets of alerts. No page shows a password, a token, or more of a webhook's URL than its server.

use super::manager::{Manager, Outcome, table};
use super::steward::{KEPT_HINT, Steward};
use http_core::Fault;
use steward_core::requests::Task;
use steward_core::webhook::Format;
use steward_core::{ClusterName, Entry, Target};
use web::cloud::{no_page, submit};
use web::format::escape;
use web::{Action, Block, Cell, Field, Form, Page, Row, Tone, Visit};

pub const URL: &str = "/dashboard/manage/notifications";

/// The schemes of a mail server's URL.
const ENCRYPTIONS: [(&str, &str); 3] =
    [("smtp", "STARTTLS (port 587)"), ("smtps", "TLS (port 465)"), ("smtp+plain", "None (port 25)")];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Mail,
    Webhook,
    Heartbeat,
}

impl Kind {
    fn of(target: &Target) -> Kind {
        match target.webhook_format() {
            None => Kind::Mail,
            Some(Format::Heartbeat) => Kind::Heartbeat,
            Some(_) => Kind::Webhook,
        }
    }
}

fn format_label(format: Format) -> &'static str {
    match format {
        Format::Generic => "Plain JSON",
        Format::Slack => "Slack",
        Format::Teams => "Microsoft Teams",
        Format::GoogleChat => "Google Chat",
        Format::Ntfy => "ntfy",
        Format::Alertmanager => "Alertmanager",
        Format::Heartbeat => "Heartbeat",
    }
}

/// Its URL up to the port.
fn server(target: &Target) -> String {
    let Ok(url) = target.url() else { return String::new() };
    let port = url.port().map(|port| format!(":{port}")).unwrap_or_default();
    format!("{}://{}{port}", url.scheme(), url.host_str().unwrap_or_default())
}

fn list(steward: &Steward<'_>, notice: Option<Block>) -> Page {
    let row = |(name, target): (&String, &Target)| {
        let checks = steward.state.checks.iter();
        let mut failures =
            checks.filter(|check| ["NOTIFY_FAILED", "HEARTBEAT_FAILED"].contains(&&*check.code));
        let failure = failures.find_map(|check| check.message.strip_prefix(&format!("{name} ")));
        let cells = [
            Cell::text(name),
            Cell::text(target.webhook_format().map_or("Mail", format_label)),
            Cell::text(server(target)),
            Cell::list(target.mail.iter().map(Cell::text)),
            failure.map_or(Cell::text(""), |why| {
                Cell::list([Cell::badge("Failing", Tone::Bad), Cell::text(why)])
            }),
        ];

        let url = |page: &str| format!("{URL}/{}/{page}", escape(name));
        Row::new(name, cells)
            .action(Action::post("Send a test", url("test")))
            .action(Action::link("Edit", url("edit")))
            .action(Action::link("Remove", url("remove")).danger())
    };

    let columns = ["Name", "Kind", "Server", "Recipients", "Problem"];
    let targets = table("targets", &columns, steward.settings.notify.iter().map(row))
        .empty("No targets yet, so nobody gets an alert when something breaks.");
    let page = steward
        .list_page::<Target>("Alerts")
        .action(Action::link("Add mail", format!("{URL}/mail")).primary())
        .action(Action::link("Add a webhook", format!("{URL}/webhook")))
        .action(Action::link("Add a heartbeat", format!("{URL}/heartbeat")))
        .menu([Action::link("Name the cluster", format!("{URL}/name"))]);
    let page = match &steward.settings.name {
        Some(name) => page.with(Block::Text(format!("Alerts call this cluster {name}."))),
        None => page,
    };
    notice.into_iter().fold(page, Page::with).with(targets)
}

fn mail_fields(old: &Target) -> Vec<Field> {
    let url = old.url().ok();
    let host = url.as_ref().and_then(|url| url.host_str()).unwrap_or_default();
    let port = url.as_ref().and_then(|url| url.port()).map(|port| port.to_string()).unwrap_or_default();
    let scheme = url.as_ref().map_or("smtp", |url| url.scheme());

    vec![
        Field::text("mail", "Recipients")
            .value(old.mail.join(", "))
            .about(&["address", "recipient"])
            .hint("Separate several by commas."),
        Field::text("host", "Mail server")
            .value(host)
            .about(&["mail server"])
            .hint("Such as mail.example.org"),
        Field::select("scheme", "Encryption", ENCRYPTIONS).value(scheme).about(&["tls"]),
        Field::number("port", "Port", 1).optional().value(port).hint("Only if it is not the usual one."),
        Field::text("from", "Sender")
            .optional()
            .value(old.from.as_deref().unwrap_or_default())
            .hint("By default the first recipient."),
    ]
}

fn webhook_fields(kind: Kind, old: &Target) -> Vec<Field> {
    let url = Field::text("webhook", "URL").about(&["url"]);
    let mut fields = vec![match old.webhook {
        Some(_) => url.optional().hint(format!("{KEPT_HINT} It leads to {}.", server(old))),
        None => url.hint("It may hold a secret, so it is not shown again."),
    }];

    if kind == Kind::Webhook {
        let formats = Format::ALL.into_iter().filter(|format| *format != Format::Heartbeat);
        let formats = formats.map(|format| (format.name(), format_label(format)));
        let service =
            Field::select("service", "Service", [("auto", "Tell by the URL")].into_iter().chain(formats));
        let hint = "The URL tells Slack, Google Chat, ntfy.sh and Alertmanager, but not Teams.";
        fields.push(service.value(old.format.map_or("auto", Format::name)).hint(hint));
    }

    let token = Field::password("token", "Bearer token").optional();
    if old.token.is_some() {
        fields.push(token.hint(KEPT_HINT));
        fields.push(Field::checks("drop_token", "Present token", [("yes", "Remove it")]));
    } else {
        fields.push(token.hint("In place of a user and a password."));
    }
    fields
}

fn login_fields(old: &Target) -> [Field; 3] {
    let password_hint = if old.password.is_some() { KEPT_HINT } else { "" };
    [
        Field::text("user", "User").optional().value(old.user.as_deref().unwrap_or_default()),
        Field::password("password", "Password").optional().hint(password_hint),
        Field::area("ca", "CA")
            .optional()
            .value(old.ca.as_deref().unwrap_or_default())
            .about(&["certificate"])
            .hint("In PEM, unless the hosts trust it."),
    ]
}

fn smtp_url(form: &Form, old: &Target) -> Result<String, Fault> {
    let host = form.get("host");
    let is_ipv6 = host.starts_with('[') && host.ends_with(']');
    if !host.chars().all(|c| c.is_ascii_alphanumeric() || ".-_".contains(c) || is_ipv6 && "[:]".contains(c)) {
        return Err(Fault::bad_request("Give only the name or address of the mail server."));
    }
    if form.number("port").is_some_and(|port| port > u16::MAX.into()) {
        return Err(Fault::bad_request("A port is at most 65535."));
    }

    // The path is the name for the greeting, which the form does not show.
    let path = old.url().map(|url| url.path().to_owned()).unwrap_or_default();
    let port = form.number("port").map(|port| format!(":{port}")).unwrap_or_default();
    Ok(format!("{}://{host}{port}{path}", form.get("scheme")))
}

/// The target as it was, with what the form has.
fn read(kind: Kind, form: &Form, old: &Target) -> Result<Target, Fault> {
    let given = |name| form.given(name).map(str::to_owned);
    let mut target = old.clone();
    match kind {
        Kind::Mail => {
            let recipients = form.get("mail").split([',', ' ']).filter(|to| !to.is_empty());
            target.mail = recipients.map(str::to_owned).collect();
            target.smtp = Some(smtp_url(form, old)?);
            target.from = given("from");
        }
        Kind::Webhook | Kind::Heartbeat => {
            target.webhook = given("webhook").or(target.webhook);
            target.format = match form.given("service") {
                None => Some(Format::Heartbeat),
                Some("auto") => None,
                Some(name) => Some(name.parse().map_err(Fault::bad_request)?),
            };
        }
    }

    // Else a change of the server would reveal a secret to whoever runs the new one.
    let has_moved = server(&target) != server(old);
    let secret = |name: &'static str, present: Option<&String>| match (given(name), present) {
        (None, Some(_)) if has_moved => {
            Err(Fault::bad_request(format!("Enter the {name} again, since the server has changed.")))
        }
        (new, _) => Ok(new.or(present.cloned())),
    };
    target.ca = given("ca");
    target.user = given("user");
    target.password = secret("password", old.password.as_ref().filter(|_| target.user.is_some()))?;
    target.token = secret("token", old.token.as_ref().filter(|_| form.given("drop_token").is_none()))?;

    target.check().map_err(Fault::bad_request)?;
    Ok(target)
}

/// The form of a new target, or of the one with a name.
async fn edit(steward: &Steward<'_>, visit: &Visit, kind: Kind, name: Option<&str>) -> Outcome {
    let old = name.and_then(|name| steward.settings.notify.get(name)).cloned().unwrap_or_default();
    let (own_fields, title) = match kind {
        Kind::Mail => (mail_fields(&old), "Add mail"),
        Kind::Webhook => (webhook_fields(kind, &old), "Add a webhook"),
        Kind::Heartbeat => (webhook_fields(kind, &old), "Add a heartbeat"),
    };
    let name_field = name.is_none().then(|| Field::text("name", "Name"));
    let fields = name_field.into_iter().chain(own_fields).chain(login_fields(&old));

    let (page, button, verb) = match name {
        Some(name) => {
            (steward.with_file_warning::<Target>(Page::new(format!("Edit {name}")), name), "Save", "change")
        }
        None => (Page::new(title), "Add", "add"),
    };
    let purpose = "The steward requests this URL each minute. A service that waits for those requests, such \
                   as healthchecks.io, alerts you when the whole cluster is down.";
    let page = if kind == Kind::Heartbeat { page.with(Block::Text(purpose.into())) } else { page };

    submit(page.under("Alerts", URL), Form::new(visit, button, fields).cancel(URL), async |form| {
        if name.is_none() {
            steward.check_new_name::<Target>(form.get("name"))?;
        }

        let name = name.unwrap_or(form.get("name"));
        let target = read(kind, form, &old)?;
        steward.manager.change(verb, "alert target", name, steward.set(name, &target)).await?;
        Ok(URL.to_owned())
    })
    .await
}

async fn name_cluster(steward: &Steward<'_>, visit: &Visit) -> Outcome {
    let name = Field::text("name", "Name").hint("Each alert's subject begins with it.");
    let form = Form::new(visit, "Save", [steward.settings.name.iter().fold(name, Field::value)]).cancel(URL);
    let page = Page::new("Name the cluster").under("Alerts", URL);

    submit(steward.with_file_warning::<ClusterName>(page, ClusterName::NAME), form, async |form| {
        let entry = ClusterName { name: form.get("name").to_owned() };
        steward
            .manager
            .change("change", "cluster's name to", &entry.name, steward.set(ClusterName::NAME, &entry))
            .await?;
        Ok(URL.to_owned())
    })
    .await
}

/// The leading steward sends it, since its way to the target is the one that alerts take.
async fn send_test(steward: &Steward<'_>, name: &str) -> Page {
    let sent =
        steward.manager.change("test", "alert target", name, steward.ask(Task::TestTarget(name.into())));
    let notice = match sent.await {
        Ok(()) => Block::Notice(Tone::Ok, format!("The steward has sent a test message to {name}.")),
        Err(fault) => Block::Notice(Tone::Bad, format!("The test of {name} has failed: {}", fault.message)),
    };
    list(steward, Some(notice))
}

async fn remove(steward: &Steward<'_>, visit: &Visit, name: &str) -> Outcome {
    let form = Form::new(visit, "Remove", []).confirm("Send no more alerts there?", vec![Cell::text(name)]);
    let page = Page::new(format!("Remove {name}")).under("Alerts", URL);
    submit(steward.with_file_warning::<Target>(page, name), form.danger().cancel(URL), async |_| {
        let key = Target::key(name);
        steward.manager.change("remove", "alert target", name, steward.manager.remove_key(&key)).await?;
        Ok(URL.to_owned())
    })
    .await
}

pub async fn route(manager: &Manager<'_>, visit: &Visit, path: &[&str]) -> Outcome {
    let steward = &Steward::read(manager).await?;
    let target = |name: &str| steward.settings.notify.get(name).ok_or_else(no_page);
    match path {
        [] => Ok(list(steward, None).into()),
        ["mail"] => edit(steward, visit, Kind::Mail, None).await,
        ["webhook"] => edit(steward, visit, Kind::Webhook, None).await,
        ["heartbeat"] => edit(steward, visit, Kind::Heartbeat, None).await,
        ["name"] => name_cluster(steward, visit).await,
        [name, "edit"] => edit(steward, visit, Kind::of(target(name)?), Some(name)).await,
        [name, "test"] if visit.is_post() && target(name).is_ok() => {
            Ok(send_test(steward, name).await.into())
        }
        [name, "remove"] if steward.has_key(&Target::key(name)) => remove(steward, visit, name).await,
        _ => Err(no_page()),
    }
}
