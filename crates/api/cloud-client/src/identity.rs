//! Calls of the identity service.

use crate::api::Unauthorized;
use crate::call::{Prepared, escape};
use crate::login::{SUBJECT_TOKEN, TOKENS};
use crate::resource::path_of;
use crate::{Api, Auth, Call, Error, LocalFuture, Query, Resource};
use cloud_api::IdOf;
use cloud_api::identity::credentials::{Ec2Key, S3Signature};
use cloud_api::identity::logins::{BeginSignOn, EnrollTotp, FinishSignOn, SignOnProvider, SignOnRequest};
use cloud_api::identity::{
    ApplicationCredential, Endpoint, EndpointRequest, NewApplicationCredential, PasswordChange, Project,
    ProjectRequest, Role, RoleAssignment, RoleRequest, Service, ServiceRequest, Token, User, UserGroup,
    UserRequest,
};
use http_core::Method;
use serde_json::json;

const SIGN_ON: &str = "/identity/v3/auth/OS-FEDERATION/openid";
const SESSION: Query<'static> = &[("session", "true")];

fn issued_token(call: Prepared<'_>) -> LocalFuture<'_, Result<String, Error>> {
    Box::pin(async move {
        let response = call.accept(call.send().await?)?;
        let token = response.header(SUBJECT_TOKEN).map(str::to_owned);
        token.ok_or_else(|| call.malformed("it has no token".to_owned()))
    })
}

/// `R` is a user or a group.
fn role_path<R: Resource>(project: &IdOf<Project>, holder: &IdOf<R>, role: &IdOf<Role>) -> String {
    path_of(project, &format!("/{}/{}/roles/{}", R::COLLECTION.many, escape(holder), escape(role)))
}

fn member_path(group: &IdOf<UserGroup>, user: &IdOf<User>) -> String {
    path_of(group, &format!("/users/{}", escape(user)))
}

/// Tokens and logins.
impl Api {
    /// A new token, for the caller to keep. The session's own stays.
    pub fn issue_token(&self, auth: &Auth) -> LocalFuture<'_, Result<String, Error>> {
        issued_token(self.prepare(Method::Post, TOKENS).raw_body("application/json", auth.body()))
    }

    /// The same for a browser. Such a token can be exchanged for one that lasts longer, until its
    /// [`Token::session_ends_at`].
    pub fn issue_session_token(&self, auth: &Auth) -> LocalFuture<'_, Result<String, Error>> {
        let call = self.prepare(Method::Post, TOKENS).query(SESSION);
        issued_token(call.raw_body("application/json", auth.body()))
    }

    /// Whose the session's token is.
    pub fn validate_token(&self) -> Call<'_, Token> {
        let call = self.prepare(Method::Get, TOKENS).header(SUBJECT_TOKEN, &self.token());
        call.within("token").returning::<Token>()
    }

    /// What a token that a service was shown is for. The service must enforce its access rules.
    pub fn validate_subject_token(&self, token: &str) -> Call<'_, Token> {
        let call = self.prepare(Method::Get, TOKENS).header(SUBJECT_TOKEN, token);
        call.header("openstack-identity-access-rules", "1").within("token").returning::<Token>()
    }

    /// Ends the session's token.
    pub fn revoke_token(&self) -> Call<'_, ()> {
        self.prepare(Method::Delete, TOKENS).header(SUBJECT_TOKEN, &self.token()).returning_nothing()
    }

    /// The projects in which the session's user has a role.
    pub fn own_projects(&self) -> Call<'_, Vec<Project>> {
        self.prepare(Method::Get, "/identity/v3/auth/projects").within("projects").returning::<Vec<Project>>()
    }

    /// The provider of single sign-on. The call is refused if there is none.
    pub fn sign_on_provider(&self) -> Call<'_, SignOnProvider> {
        self.prepare(Method::Get, SIGN_ON).returning::<SignOnProvider>()
    }

    /// Where a browser goes to log in.
    pub fn begin_sign_on(&self, request: &BeginSignOn) -> Call<'_, SignOnRequest> {
        let BeginSignOn { state, nonce, code_challenge } = request;
        let body = json!({"state": state, "nonce": nonce, "code_challenge": code_challenge});
        self.prepare(Method::Post, &format!("{SIGN_ON}/requests")).body(body).returning::<SignOnRequest>()
    }

    /// A session's token for the code that the browser has brought back.
    pub fn finish_sign_on(&self, request: &FinishSignOn) -> LocalFuture<'_, Result<String, Error>> {
        let FinishSignOn { code, nonce, code_verifier } = request;
        let body = json!({"code": code, "nonce": nonce, "code_verifier": code_verifier});
        issued_token(self.prepare(Method::Post, &format!("{SIGN_ON}/tokens")).query(SESSION).body(body))
    }

    /// Who has signed a request to S3, with the key that checks further requests of that `scope`.
    pub fn check_s3_signature(&self, signed: &S3Signature, scope: Option<&str>) -> Call<'_, Token> {
        let S3Signature { access, token, signature } = signed;
        self.prepare(Method::Post, "/identity/v3/s3tokens?signing_key")
            .query(scope.map(|scope| ("scope", scope)).as_slice())
            .body(json!({"credentials": {"access": access, "token": token, "signature": signature}}))
            .unauthorized(Unauthorized::TokenOrBody)
            .within("token")
            .returning::<Token>()
    }
}

/// The credentials of the session's user.
impl Api {
    fn of_own_user(&self, method: Method, below: &str) -> Prepared<'_> {
        self.prepare(method, &path_of(&self.user, below))
    }

    /// It ends all tokens of the user.
    pub fn change_password(&self, original: &str, new: &str) -> Call<'_, ()> {
        let change =
            PasswordChange { original_password: original.into(), password: new.into(), ..Default::default() };
        self.of_own_user(Method::Post, "/password")
            .body(change.body())
            .unauthorized(Unauthorized::TokenOrBody)
            .returning_nothing()
    }

    /// Sets up an authenticator. It ends all tokens of the user.
    pub fn enroll_totp(&self, request: &EnrollTotp) -> Call<'_, ()> {
        let EnrollTotp { password, secret, passcode } = request;
        self.of_own_user(Method::Put, "/totp")
            .body(json!({"password": password, "secret": secret, "passcode": passcode}))
            .unauthorized(Unauthorized::TokenOrBody)
            .returning_nothing()
    }

    /// The user's keys for S3, in all projects.
    pub fn ec2_keys(&self) -> Call<'_, Vec<Ec2Key>> {
        self.of_own_user(Method::Get, "/credentials/OS-EC2").within("credentials").returning::<Vec<Ec2Key>>()
    }

    /// One of them, by its access key.
    pub fn ec2_key(&self, access: &IdOf<Ec2Key>) -> Call<'_, Ec2Key> {
        let call = self.of_own_user(Method::Get, &format!("/credentials/OS-EC2/{}", escape(access)));
        call.within("credential").returning::<Ec2Key>()
    }

    /// A new one, for the session's project.
    pub fn create_ec2_key(&self) -> Call<'_, Ec2Key> {
        self.of_own_user(Method::Post, "/credentials/OS-EC2")
            .body(json!({"tenant_id": self.project.as_str()}))
            .within("credential")
            .returning::<Ec2Key>()
    }

    pub fn delete_ec2_key(&self, access: &IdOf<Ec2Key>) -> Call<'_, ()> {
        self.of_own_user(Method::Delete, &format!("/credentials/OS-EC2/{}", escape(access)))
            .returning_nothing()
    }

    /// The user's application credentials of this name.
    pub fn application_credentials(&self, name: &str) -> Call<'_, Vec<ApplicationCredential>> {
        self.of_own_user(Method::Get, "/application_credentials")
            .query(&[("name", name)])
            .within("application_credentials")
            .returning::<Vec<ApplicationCredential>>()
    }

    /// A new one, with the session's project and roles.
    pub fn create_application_credential(
        &self,
        name: &str,
        description: &str,
    ) -> Call<'_, ApplicationCredential> {
        let new = NewApplicationCredential {
            name: name.into(),
            description: description.into(),
            ..Default::default()
        };
        self.post_application_credential(&new)
    }

    /// The same for one that may make and delete others.
    pub fn create_unrestricted_credential(
        &self,
        name: &str,
        description: &str,
    ) -> Call<'_, ApplicationCredential> {
        let new = NewApplicationCredential {
            name: name.into(),
            description: description.into(),
            unrestricted: true.into(),
            ..Default::default()
        };
        self.post_application_credential(&new)
    }

    /// The same with all settings.
    pub fn post_application_credential(
        &self,
        new: &NewApplicationCredential,
    ) -> Call<'_, ApplicationCredential> {
        self.of_own_user(Method::Post, "/application_credentials")
            .body(new.body())
            .within("application_credential")
            .returning::<ApplicationCredential>()
    }

    pub fn delete_application_credential(&self, id: &IdOf<ApplicationCredential>) -> Call<'_, ()> {
        self.delete_credential_of(&self.user, id)
    }

    /// All application credentials of a user. Those of others need an administrator.
    pub fn credentials_of(&self, user: &IdOf<User>) -> Call<'_, Vec<ApplicationCredential>> {
        self.prepare(Method::Get, &path_of(user, "/application_credentials"))
            .within("application_credentials")
            .returning::<Vec<ApplicationCredential>>()
    }

    pub fn delete_credential_of(&self, user: &IdOf<User>, id: &IdOf<ApplicationCredential>) -> Call<'_, ()> {
        let path = path_of(user, &format!("/application_credentials/{}", escape(id)));
        self.prepare(Method::Delete, &path).returning_nothing()
    }
}

/// Users, projects and the catalog. An update changes only the fields that its request has.
impl Api {
    pub fn create_user(&self, request: &UserRequest) -> Call<'_, User> {
        let call = self.prepare(Method::Post, "/identity/v3/users").body(request.body());
        call.within("user").returning::<User>()
    }

    pub fn update_user(&self, id: &IdOf<User>, request: &UserRequest) -> Call<'_, ()> {
        self.prepare(Method::Patch, &path_of(id, "")).body(request.body()).returning_nothing()
    }

    pub fn create_project(&self, request: &ProjectRequest) -> Call<'_, Project> {
        let call = self.prepare(Method::Post, "/identity/v3/projects").body(request.body());
        call.within("project").returning::<Project>()
    }

    pub fn update_project(&self, id: &IdOf<Project>, request: &ProjectRequest) -> Call<'_, ()> {
        self.prepare(Method::Patch, &path_of(id, "")).body(request.body()).returning_nothing()
    }

    pub fn create_service(&self, request: &ServiceRequest) -> Call<'_, Service> {
        let call = self.prepare(Method::Post, "/identity/v3/services").body(request.body());
        call.within("service").returning::<Service>()
    }

    pub fn update_service(&self, id: &IdOf<Service>, request: &ServiceRequest) -> Call<'_, ()> {
        self.prepare(Method::Patch, &path_of(id, "")).body(request.body()).returning_nothing()
    }

    pub fn create_endpoint(&self, request: &EndpointRequest) -> Call<'_, Endpoint> {
        let call = self.prepare(Method::Post, "/identity/v3/endpoints").body(request.body());
        call.within("endpoint").returning::<Endpoint>()
    }

    pub fn update_endpoint(&self, id: &IdOf<Endpoint>, request: &EndpointRequest) -> Call<'_, ()> {
        self.prepare(Method::Patch, &path_of(id, "")).body(request.body()).returning_nothing()
    }
}

/// Groups of users.
impl Api {
    pub fn create_group(&self, name: &str, description: &str, domain: &str) -> Call<'_, IdOf<UserGroup>> {
        self.create(json!({"name": name, "description": description, "domain_id": domain}))
    }

    pub fn update_group(&self, id: &IdOf<UserGroup>, name: &str, description: &str) -> Call<'_, ()> {
        self.update(id, json!({"name": name, "description": description}))
    }

    pub fn group_members(&self, id: &IdOf<UserGroup>) -> Call<'_, Vec<User>> {
        self.prepare(Method::Get, &path_of(id, "/users")).within("users").returning::<Vec<User>>()
    }

    pub fn groups_of(&self, user: &IdOf<User>) -> Call<'_, Vec<UserGroup>> {
        self.prepare(Method::Get, &path_of(user, "/groups")).within("groups").returning::<Vec<UserGroup>>()
    }

    pub fn add_to_group(&self, group: &IdOf<UserGroup>, user: &IdOf<User>) -> Call<'_, ()> {
        self.prepare(Method::Put, &member_path(group, user)).returning_nothing()
    }

    pub fn remove_from_group(&self, group: &IdOf<UserGroup>, user: &IdOf<User>) -> Call<'_, ()> {
        self.prepare(Method::Delete, &member_path(group, user)).returning_nothing()
    }
}

/// Roles.
impl Api {
    pub fn create_role(&self, request: &RoleRequest) -> Call<'_, Role> {
        let call = self.prepare(Method::Post, "/identity/v3/roles").body(request.body());
        call.within("role").returning::<Role>()
    }

    /// The assignments that a query finds, with the names of all that they refer to.
    pub fn role_assignments(&self, query: Query<'_>) -> Call<'_, Vec<RoleAssignment>> {
        self.prepare(Method::Get, "/identity/v3/role_assignments?include_names=true")
            .query(query)
            .within("role_assignments")
            .returning::<Vec<RoleAssignment>>()
    }

    /// Gives a user or a group a role in a project.
    pub fn grant_role<R: Resource>(
        &self,
        project: &IdOf<Project>,
        holder: &IdOf<R>,
        role: &IdOf<Role>,
    ) -> Call<'_, ()> {
        self.prepare(Method::Put, &role_path(project, holder, role)).returning_nothing()
    }

    /// Takes it away.
    pub fn revoke_role<R: Resource>(
        &self,
        project: &IdOf<Project>,
        holder: &IdOf<R>,
        role: &IdOf<Role>,
    ) -> Call<'_, ()> {
        self.prepare(Method::Delete, &role_path(project, holder, role)).returning_nothing()
    }
}
