//! A source may have disabled its Default domain. This cloud cannot, because that domain has its
//! administrator. So what the disabled domain kept out is closed record by record.

use crate::{Finding, Plan, field};
use cloud_api::import::Kind;
use serde_json::Value;

const DEFAULT_DOMAIN: &str = "default";
/// The user and the project of this name replace this cloud's own, which stay enabled.
const ADMIN: &str = "admin";

fn is_in_domain(record: &Value) -> bool {
    record["domain_id"] == DEFAULT_DOMAIN
}

/// Disables the domain's records of a kind, except `admin`. Returns the id of that one.
fn disable_all_but_admin(plan: &mut Plan, kind: Kind) -> Option<String> {
    let mut admin = None;
    for record in plan.of_mut(kind).iter_mut().filter(|record| is_in_domain(record)) {
        if record["name"] == ADMIN {
            admin = Some(field(record, "id").to_owned());
        } else {
            record["enabled"] = false.into();
        }
    }

    admin
}

fn leave_behind(plan: &mut Plan, kind: Kind, would_work: impl Fn(&Value) -> bool) {
    const CAUSE: &str =
        "The source's disabled Default domain keeps it from working. Make it again here if it is needed.";

    let records = plan.of_mut(kind).extract_if(.., |record| would_work(record));
    let findings = Vec::from_iter(records.map(|record| Finding::new(true, kind.as_str(), &record, CAUSE)));
    plan.findings.extend(findings);
}

/// Disables the users and projects of a disabled Default domain. Keys and roles that would work again through
/// what stays enabled are left behind.
pub fn close_if_disabled(plan: &mut Plan) {
    let is_disabled_default =
        |domain: &&mut Value| domain["id"] == DEFAULT_DOMAIN && domain["enabled"] == false;
    let Some(domain) = plan.of_mut(Kind::Domain).iter_mut().find(is_disabled_default) else { return };

    domain["enabled"] = true.into();
    let message = "It is disabled at the source, but here it has the administrator. Its users and projects \
        come disabled instead, except admin.";
    let note = Finding::new(false, Kind::Domain.as_str(), domain, message);
    plan.findings.push(note);

    let admin_user = disable_all_but_admin(plan, Kind::User);
    let admin_project = disable_all_but_admin(plan, Kind::Project);
    let is_admin_user = |id: &Value| admin_user.as_ref().is_some_and(|admin| id == admin);
    let is_admin_project = |id: &Value| admin_project.as_ref().is_some_and(|admin| id == admin);

    for kind in [Kind::ApplicationCredential, Kind::Credential] {
        leave_behind(plan, kind, |credential| is_admin_user(&credential["user_id"]));
    }
    leave_behind(plan, Kind::Assignment, |assignment| {
        let scope = &assignment["scope"];
        let is_enabled_scope =
            scope["domain"]["id"] == DEFAULT_DOMAIN || is_admin_project(&scope["project"]["id"]);
        is_enabled_scope && !is_admin_user(&assignment["user"]["id"])
    });
}
