//! The users that the steward makes in the cloud: its own, and those of drills.

use crate::cloud;
use anyhow::{Context, ensure};
use cloud_api::IdOf;
use cloud_api::identity::{Project, Role, User, UserRequest};
use cloud_api::object::Object;
use cloud_client::{Api, Auth, Error, Named};

pub const DOMAIN: &str = "default";

/// The user of this name in the default domain.
pub async fn find_user(admin: &Api, name: &str) -> anyhow::Result<Option<User>> {
    Ok(admin.list::<User>(&[("name", name), ("domain_id", DOMAIN)]).await?.into_iter().next())
}

/// A user that nobody else logs in as.
pub struct Account<'a> {
    pub name: &'a str,
    pub description: &'a str,
    pub project: &'a IdOf<Project>,
    pub role: &'a str,
}

impl Account<'_> {
    /// Makes or enables the user, gives it its role and a new password, and logs in. `ca` is the cloud's.
    pub async fn open(&self, admin: &Api, ca: Option<&str>) -> anyhow::Result<Api> {
        let Account { name, description, project, role } = *self;
        // It has each class of characters that a cloud's rules may ask for.
        let password = format!("Sw0-{}", backup::new_password());
        let request = UserRequest {
            name: name.into(),
            domain_id: DOMAIN.into(),
            enabled: true.into(),
            password: password.as_str().into(),
            extra: Object::from_iter([("description".to_owned(), description.into())]),
            ..Default::default()
        };

        let user = match find_user(admin, name).await? {
            None => admin.create_user(&request).await?.id,
            Some(user) => {
                ensure!(
                    !user.extra.contains_key("federated"),
                    "a user of single sign-on has the name {name}"
                );
                admin.update_user(&user.id, &request).await?;
                user.id
            }
        };

        let roles = admin.list::<Role>(&[("name", role)]).await?;
        let role = roles.first().with_context(|| format!("the cloud has no role {role}"))?;
        admin.grant_role(project, &user, &role.id).await?;

        let auth = Auth::password(Named::Id(user.as_str()), &password).scoped_to(Named::Id(project.as_str()));
        match cloud::open(admin.server(), ca, auth.clone()).await {
            Err(error) if matches!(error.downcast_ref(), Some(Error::LoginRefused(401))) => {}
            session => return session,
        }

        // The cloud wants a password changed that an administrator has set.
        let options = Object::from_iter([("ignore_change_password_upon_first_use".to_owned(), true.into())]);
        admin.update_user(&user, &UserRequest { options: options.into(), ..request }).await?;
        cloud::open(admin.server(), ca, auth).await
    }
}
