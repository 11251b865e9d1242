//! Removal of identity's records, with those that refer to them.

use super::delegation::{TrustsBy, UserCredentialsBy};
use super::limits::LimitsBy;
use super::rows::{AccessRulesBy, Actor, AssignmentTarget, CredentialsBy, Tables};

impl Tables {
    /// Removes a user, with all that is his.
    pub fn drop_user(&mut self, id: &str) {
        let actor = Actor::User(id.to_owned());
        self.assignments.remove_all(|a| a.actor == actor);
        self.members.remove_all(|m| m.user == id);
        self.drop_application_credentials(id);
        self.trusts.remove_by_for_cloud(TrustsBy::Trustor(id));
        self.trusts.remove_by_for_cloud(TrustsBy::Trustee(id));
        self.user_credentials.remove_by_for_cloud(UserCredentialsBy::User(id));
        self.remove_user_record(id);
    }

    /// Removes a user's application credentials, with their access rules.
    pub fn drop_application_credentials(&mut self, user: &str) {
        self.credentials.remove_by_for_cloud(CredentialsBy::User(user));
        self.access_rules.remove_by_for_cloud(AccessRulesBy::User(user));
    }

    /// Removes a group, with its members' places in it and its roles.
    pub fn drop_group(&mut self, id: &str) {
        let actor = Actor::Group(id.to_owned());
        self.assignments.remove_all(|a| a.actor == actor);
        self.members.remove_all(|m| m.group == id);
        self.remove_group_record(id);
    }

    /// Removes a role, wherever somebody has it.
    pub fn drop_role(&mut self, id: &str) {
        self.assignments.remove_all(|a| a.role == id);
        self.implied.remove_all(|i| i.prior == id || i.implied == id);
        self.trusts.remove_by_for_cloud(TrustsBy::Role(id));
        self.roles.remove(id);
    }

    /// Removes a project or domain, with all that only makes sense in it.
    pub fn drop_project(&mut self, id: &str) {
        let project = AssignmentTarget::Project(id.to_owned());
        let domain = AssignmentTarget::Domain(id.to_owned());
        self.assignments.remove_all(|a| a.target == project || a.target == domain);
        self.credentials.remove_by_for_cloud(CredentialsBy::Project(id));
        self.trusts.remove_by_for_cloud(TrustsBy::Project(id));
        self.user_credentials.remove_by_for_cloud(UserCredentialsBy::Project(id));
        self.limits.remove_by(LimitsBy::Holder(id));
        self.directories.remove(id);

        let homeless: Vec<_> =
            self.users.iter().filter(|u| u.default_project.as_deref() == Some(id)).cloned().collect();
        for mut user in homeless {
            user.default_project = None;
            self.users.put(user);
        }

        self.projects.remove(id);
    }
}
