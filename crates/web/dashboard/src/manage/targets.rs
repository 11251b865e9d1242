//! Who is notified of problems.

use super::common::{Ceph, Outcome, table};
use steward_core::{Entry, Settings, Target};
use web::cloud::{no_page, submit};
use web::format::escape;
use web::{Action, Cell, Field, Form, Page, Row, Visit};

pub const URL: &str = "/dashboard/manage/notifications";

/// A webhook's path is a secret.
fn row((name, target): (&String, &Target)) -> Row {
    let server = target.url().map(|url| format!("{}://{}", url.scheme(), url.host_str().unwrap_or_default()));
    let cells = [
        Cell::text(name),
        Cell::code(server.unwrap_or_default()),
        Cell::list(target.mail.iter().map(Cell::text)),
    ];
    Row::new("", cells).action(Action::link("Remove", format!("{URL}/{}/remove", escape(name))).danger())
}

pub async fn route(ceph: &Ceph, visit: &Visit, path: &[&str]) -> Outcome {
    let (title, own) = match path {
        [] => {
            let targets = Settings::read(&ceph.keys(&Target::key("")).await?).notify;
            let all = table("targets", &["Name", "Server", "Recipients"], targets.iter().map(row));
            let page = Page::new("Notifications").action(Action::link("Add mail", format!("{URL}/mail")));
            let page = page.action(Action::link("Add a webhook", format!("{URL}/webhook")));
            return Ok(page.with(all.empty("Nobody is told when something breaks.")).into());
        }
        [name, "remove"] => {
            return ceph.remove::<Target>(visit, name, "Send no more messages there?", URL).await;
        }
        ["mail"] => {
            let smtp = Field::text("smtp", "Mail server").hint("smtps://HOST, or smtp://HOST with STARTTLS.");
            (
                "Add mail",
                vec![Field::text("mail", "Recipients"), smtp, Field::text("from", "Sender").optional()],
            )
        }
        ["webhook"] => ("Add a webhook", vec![Field::text("webhook", "URL").about(&["url"])]),
        _ => return Err(no_page()),
    };

    let login = [Field::text("user", "User").optional(), Field::password("password", "Password").optional()];
    let ca =
        Field::area("ca", "CA").optional().about(&["certificate"]).hint("In PEM, unless the hosts trust it.");
    let fields = [Field::text("name", "Name")].into_iter().chain(own).chain(login).chain([ca]);
    submit(Page::new(title), Form::new(visit, "Add", fields).cancel(URL), async |form| {
        let [smtp, from, user, password, webhook, ca] = ["smtp", "from", "user", "password", "webhook", "ca"]
            .map(|name| form.given(name).map(str::to_owned));
        let mail =
            form.get("mail").split([',', ' ']).filter(|to| !to.is_empty()).map(str::to_owned).collect();
        let target = Target { mail, smtp, from, user, password, webhook, ca };
        ceph.add(form.get("name"), &target).await.map(|()| URL.to_owned())
    })
    .await
}
