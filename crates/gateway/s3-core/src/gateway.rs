//! [`Gateway`]: a request's way from its signature to its line in the log.

use crate::admin;
use crate::call::{Call, Identity};
use crate::clock;
use crate::crypto::Vault;
use crate::error::{Code, Error, Result};
use crate::form::{self, Form};
use crate::iam;
use crate::iam::account::Account;
use crate::iam::credentials::{Credential, TOKEN_HEADER, account_of_temporary, invalid_token};
use crate::iam::issuers::{Issuers, KeyCache};
use crate::iam::query::Parameters;
use crate::inputs;
use crate::keystone::{Keystone, Member, Membership, Proof, Signed, Transport, unknown_key};
use crate::metrics::Metrics;
use crate::operations::{Level, Needs, Operation};
use crate::ops::copy::SOURCE as COPY_SOURCE;
use crate::ops::cors;
use crate::owner_metrics::{self, OwnerMetrics};
use crate::payload::Payload;
use crate::proxy::TrustedProxies;
use crate::request::{Body, Head, Request, check_key, decode, parse_query};
use crate::response::Response;
use crate::signature::{Claim, KEY_FIELDS, named_key};
use crate::swift::wire::SWIFT_ROOT;
use crate::swift::{self, temp_url};
use crate::throttle::{Client, Permit, Rates, Throttle};
use crate::website;
use crate::xml::{Element, Xml};
use bytes::Bytes;
use s3_store::notify::{Cause, Origin};
use s3_store::records::{BUCKETS_DEFAULT, Bucket, User, tenant_of};
use s3_store::registry::{Update, key};
use s3_store::{Store, Traffic, UsageRecord};
use serde_json::json;
use sigv4::SigningKey;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::{Arc, Mutex, PoisonError};

/// Of a call of IAM or STS. The largest has a policy, in which each byte may be escaped.
const QUERY_BYTES_MAX: usize = 128 << 10;

/// Takes a line of JSON for each request.
type AccessLog = Arc<dyn Fn(&str) + Send + Sync>;

/// The choices of a gateway's operator.
#[derive(Clone, Default)]
pub struct Settings {
    /// `BUCKET.DOMAIN` names a bucket.
    pub domains: Vec<String>,
    /// `BUCKET.DOMAIN` is a bucket's website. No API answers under these.
    pub website_domains: Vec<String>,
    /// What one client may ask.
    pub rates: Rates,
    pub proxies: TrustedProxies,
    /// Takes a line of JSON for each request.
    pub access_log: Option<AccessLog>,
}

/// What the threads of a gateway share.
#[derive(Clone, Default)]
pub struct Shared {
    throttle: Throttle,
    metrics: Arc<Mutex<Metrics>>,
    owners: Arc<Mutex<OwnerMetrics>>,
}

impl Shared {
    /// In Prometheus' text format.
    pub fn metrics(&self) -> String {
        self.metrics.lock().unwrap_or_else(PoisonError::into_inner).text() + &self.owners().text()
    }

    /// Counts what each user and project has stored, for the metrics.
    pub fn survey<'a>(&'a self, store: &'a Store) -> s3_store::LocalFuture<'a, Result<()>> {
        Box::pin(async move { owner_metrics::survey(store).await.map(|survey| self.owners().update(survey)) })
    }

    fn owners(&self) -> std::sync::MutexGuard<'_, OwnerMetrics> {
        self.owners.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn count(&self, operation: &'static str, status: u16, traffic: &Traffic, micros: u64) {
        let mut metrics = self.metrics.lock().unwrap_or_else(PoisonError::into_inner);
        metrics.count(operation, status, traffic, micros);
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Api {
    S3,
    Swift,
    Website,
    Admin,
    /// IAM and STS.
    Query,
}

/// What a request's host and path name. An absent part is empty.
struct Resource<'a> {
    api: Api,
    /// Only Swift has one.
    account: &'a str,
    bucket: &'a str,
    key: &'a str,
}

impl<'a> Resource<'a> {
    fn parse(path: &'a str, hosted_bucket: Option<&'a str>) -> Resource<'a> {
        let split = |path: &'a str| path.split_once('/').unwrap_or((path, ""));
        let relative = path.strip_prefix('/').unwrap_or(path);

        // Under a bucket's own host name each path is a key, also one that looks like another API's.
        if let Some(bucket) = hosted_bucket {
            return Resource { api: Api::S3, account: "", bucket, key: relative };
        }

        if let Some(rest) = path.strip_prefix(SWIFT_ROOT) {
            let (account, rest) = split(rest);
            let (bucket, key) = split(rest);
            return Resource { api: Api::Swift, account, bucket, key };
        }

        let api = if path.starts_with(admin::ROOT) { Api::Admin } else { Api::S3 };
        let (bucket, key) = split(relative);
        Resource { api, account: "", bucket, key }
    }

    fn level(&self) -> Level {
        if self.bucket.is_empty() {
            Level::Service
        } else if self.key.is_empty() {
            Level::Bucket
        } else {
            Level::Object
        }
    }
}

/// What is known of a request, however far it has come.
struct Trace {
    api: Api,
    operation: &'static str,
    permit: Option<Permit>,
    received: Rc<Cell<u64>>,
    request_id: u64,
}

/// Answers requests on one thread.
pub struct Gateway {
    store: Store,
    master: Rc<Vault>,
    settings: Settings,
    shared: Shared,
    keystone: Keystone,
    issuer_keys: KeyCache,
    /// Not yet in the usage log.
    usage: RefCell<BTreeMap<UsageRecord, BTreeMap<String, Traffic>>>,
}

impl Gateway {
    /// `master` must be the key that the store's configuration names.
    pub fn new(
        store: Store,
        master: Rc<Vault>,
        settings: Settings,
        shared: Shared,
        cloud: Box<dyn Transport>,
    ) -> Gateway {
        Gateway {
            store,
            master,
            settings,
            shared,
            keystone: Keystone::new(cloud),
            issuer_keys: KeyCache::default(),
            usage: RefCell::default(),
        }
    }

    /// Answers a request. It may be dropped at any point.
    pub async fn handle(&self, request: Request, body: Box<dyn Body>) -> Response {
        self.handle_as(None, request, body).await
    }

    /// The same for a request of Swift whose user the caller vouches for, if it names one.
    pub async fn handle_as(&self, user: Option<&str>, request: Request, body: Box<dyn Body>) -> Response {
        let request = self.settings.proxies.resolve(request);
        let began = self.store.io.time();
        let request_id = self.store.io.draw();
        let id = format!("{request_id:016X}");
        let length = request.header("content-length").and_then(|length| length.parse().ok());
        let mut trace =
            Trace { api: Api::S3, operation: "Unknown", permit: None, received: Rc::default(), request_id };
        let mut call = Call {
            store: self.store.clone(),
            master: self.master.clone(),
            head: Head { request, parameters: Vec::new() },
            payload: Payload::plain(body, length, trace.received.clone()),
            who: Identity::default(),
            is_swift: false,
            swift: Default::default(),
            bucket_name: String::new(),
            target: Default::default(),
            key: String::new(),
            document: Element::default(),
            object: None,
            existing: None,
            upload: None,
            budget: Default::default(),
            issued_key: None,
            began: self.store.now(),
        };

        let (mut response, error_code) = match self.run(&mut call, &mut trace, user, &id).await {
            Ok(response) => (response, None),
            Err(mut error) => {
                if call.is_swift {
                    error = swift::wire::translate_error(&call, error);
                }
                let code = error.code.name();
                (refusal(error, trace.api, &call, &id), Some(code))
            }
        };

        response = response.with("x-amz-request-id", &id);
        if trace.api == Api::Swift {
            response = swift::wire::finish(response, &id, call.began);
        }
        // No "100 Continue" goes out for an empty body. Debian 12's botocore then misreads the next answer on
        // that connection, and waits for its timeout.
        if length == Some(0) && call.head.header("expect").is_some() {
            response = response.with("connection", "close");
        }

        let bucket = self.bucket_for_cors(&call, trace.api, response.answer.status).await;
        if !bucket.cors.is_empty() {
            response.answer.headers.extend(cors::headers(&bucket, &call.head));
            response = response
                .with("vary", "Origin, Access-Control-Request-Headers, Access-Control-Request-Method");
        }

        // A download outlives this call, and counts against its client's limit until it ends.
        if let Some(download) = &mut response.download {
            download.permit = trace.permit.take();
        }

        let status = response.answer.status;
        let micros = self.store.io.time().since(began).as_micros() as u64;
        let traffic = Traffic {
            sent: response.length(),
            received: trace.received.get(),
            requests: 1,
            successes: (status < 400).into(),
        };
        self.shared.count(trace.operation, status, &traffic, micros);
        self.count_usage(&call, trace.operation, &traffic);

        if let Some(log) = &self.settings.access_log {
            // The query is left out, since it may have a signature.
            let mut line = json!({
                "time": clock::iso(began.as_nanos() / 1_000_000),
                "id": id,
                "client": call.head.client,
                "user": call.user_id(),
                "principal": call.who.arn(),
                "access_key": call.who.signature.as_ref().map(|signature| &signature.access),
                "operation": trace.operation,
                "bucket": call.bucket_name,
                "key": call.key,
                "status": status,
                "error": error_code,
                "received": traffic.received,
                "sent": traffic.sent,
                "microseconds": micros,
            });
            if let Some(key) = call.issued_key.take() {
                line["issued_key"] = key.into();
            }
            log(&line.to_string());
        }

        // An uploaded file is what its type says, whatever it looks like.
        response.with("x-content-type-options", "nosniff")
    }

    /// A request counts for its bucket's owner, or for its user if it has no bucket.
    fn count_usage(&self, call: &Call, operation: &str, traffic: &Traffic) {
        let bucket = call.bucket();
        let owner = if bucket.owner.is_empty() { call.user_id() } else { Some(bucket.owner.as_str()) };
        let Some(owner) = owner else { return };

        let record = UsageRecord {
            owner: owner.to_owned(),
            hour: self.store.now() / 3_600_000 * 3600,
            bucket: bucket.name.clone(),
        };
        let mut usage = self.usage.borrow_mut();
        let by_operation = usage.entry(record).or_default();
        by_operation.entry(operation.to_owned()).or_default().add(traffic);
    }

    /// Stores what was counted for the usage log. What cannot be stored is lost.
    pub async fn flush_usage(&self) {
        let usage = self.usage.take();
        for (record, traffic) in &usage {
            self.shared.owners().count(&record.owner, traffic.values());
        }

        for (record, traffic) in usage {
            if let Err(e) = self.store.log_usage(&record, &traffic).await {
                return tracing::warn!("the usage log misses requests: {e}");
            }
        }
    }

    /// The bucket in the name of the host.
    fn hosted_bucket(&self, request: &Request) -> Option<String> {
        let host = request.header("host")?.split(':').next()?.to_ascii_lowercase();
        let buckets =
            self.settings.domains.iter().filter_map(|domain| host.strip_suffix(domain)?.strip_suffix('.'));
        buckets
            .min_by_key(|bucket| bucket.len())
            .filter(|_| !self.settings.domains.contains(&host))
            .map(str::to_owned)
    }

    /// Finds the operation, authenticates its sender, checks input and rights, and calls the handler.
    async fn run(
        &self,
        call: &mut Call,
        trace: &mut Trace,
        vouched: Option<&str>,
        id: &str,
    ) -> Result<Response> {
        if let Some(bucket) = website::endpoint::bucket_of(&call.head, &self.settings.website_domains) {
            return Box::pin(self.serve_website(call, trace, bucket)).await;
        }

        call.head.parameters = parse_query(&call.head.query)?;
        let hosted = self.hosted_bucket(&call.head);
        let path = decode(&call.head.path)?;

        if hosted.is_none() && path == swift::info::PATH {
            trace.api = Api::Swift;
            trace.operation = "SwiftInfo";
            return swift::info::get(&call.head.method);
        }

        let resource = Resource::parse(&path, hosted.as_deref());
        let level = resource.level();
        trace.api = resource.api;
        call.bucket_name = resource.bucket.to_owned();
        call.key = resource.key.to_owned();

        let is_call = || call.head.method == "POST" || call.head.parameter("Action").is_some();
        if trace.api == Api::S3 && level == Level::Service && is_call() {
            trace.api = Api::Query;
            return Box::pin(self.run_query(call, trace, id)).await;
        }

        // Another gateway may have changed a user or a bucket. This validates our caches of them.
        self.refresh().await?;

        if trace.api == Api::Admin {
            trace.operation = "Admin";
            self.authenticate(call, trace, None).await?;
            return Box::pin(admin::serve(call)).await;
        }

        let mut operation = Operation::find(&call.head, level, trace.api == Api::Swift)?;
        trace.operation = operation.name;

        if operation.is_swift() {
            Box::pin(self.authenticate_swift(call, trace, resource.account, &path, vouched)).await?;
        } else if operation.name == "PostObject" {
            Box::pin(self.read_form(call, trace)).await?;
        } else if operation.method == "OPTIONS" {
            self.admit_preflight(call, trace).await?;
        } else {
            self.authenticate(call, trace, hosted.as_deref()).await?;
        }

        if level == Level::Object {
            check_key(&call.key)?;

            // A signed URL has its headers in the query. Only now may they name a copy's source.
            if call.head.parameters.iter().any(|(name, _)| name.eq_ignore_ascii_case(COPY_SOURCE)) {
                operation = Operation::find(&call.head, level, operation.is_swift())?;
                trace.operation = operation.name;
                if !operation.is_copy() {
                    let message = format!("{COPY_SOURCE} is a header, or in a signed URL's PUT.");
                    return Err(Error::invalid(message));
                }
            }
        }

        // All requests of S3, forms, Swift and the web page pass `inputs::check` and `prepare`.
        inputs::check(&call.head, operation)?;
        self.settings.proxies.check_customer_key(&call.head)?;
        if operation.is_swift() {
            call.is_swift = true;
            swift::wire::translate(call)?;
        }
        prepare(call, operation).await?;

        if !operation.is_read() {
            call.store = self.store.on_behalf_of(origin(call, operation, trace.request_id));
        }
        (operation.run)(call).await
    }

    async fn serve_website(&self, call: &mut Call, trace: &mut Trace, bucket: String) -> Result<Response> {
        trace.api = Api::Website;
        trace.operation = "Website";
        trace.permit = Some(self.admit(Client::at(call.head.client))?);
        call.bucket_name = bucket;

        self.refresh().await?;
        website::endpoint::serve(call).await
    }

    /// A call in AWS's query protocol. Its body names the action, and is signed.
    async fn run_query(&self, call: &mut Call, trace: &mut Trace, id: &str) -> Result<Response> {
        trace.permit = Some(self.admit(Client::at(call.head.client))?);
        let body = call.payload.whole(QUERY_BYTES_MAX).await?;
        let form = parse_query(str::from_utf8(&body).map_err(|_| Error::invalid("The form is not UTF-8."))?)?;
        let parameters = Parameters::new(call.head.parameters.iter().cloned().chain(form))?;

        let action = parameters.need("Action")?;
        let unknown = || Error::new(Code::InvalidAction, format!("The action {action} is not implemented."));
        trace.operation = iam::api::find_action(action).ok_or_else(unknown)?;

        // Only now, since a key may have been revoked while the body came.
        self.refresh().await?;
        if let Some(claim) = Claim::of_call(&call.head, &body, self.store.now())? {
            self.verify(call, trace, &claim).await?;
        } else if let Some(token) = call.head.header("x-auth-token").map(str::to_owned) {
            // The web page has only its user's token. One that was handed on must not make lasting keys.
            let member = self.token_holder(call).await?;
            if member.is_delegated {
                return Err(Error::denied(
                    "The token of an application credential or a trust cannot call IAM.",
                ));
            }

            let mut who = self.member_identity(&member).await?;
            who.membership = Some(Rc::new(Membership::of(&member, Proof::Token(token))));
            self.sign_in(call, trace, who, None)?;
        }

        let issuers = Issuers { cache: &self.issuer_keys, transport: &*self.keystone.transport };
        iam::api::serve(call, &parameters, issuers, id).await
    }

    /// Catches up with the registry, and with the master key that it names.
    async fn refresh(&self) -> Result<()> {
        self.store.registry.refresh().await?;
        self.master.follow(&self.store).await
    }

    fn admit(&self, client: Client) -> Result<Permit> {
        self.shared.throttle.admit(client, self.settings.rates, self.store.now())
    }

    /// Its query is signed for another method, so the key proves nothing: it only names the bucket's tenant.
    async fn admit_preflight(&self, call: &mut Call, trace: &mut Trace) -> Result<()> {
        trace.permit = Some(self.admit(Client::at(call.head.client))?);
        call.bucket_name = self.name_by_key(call).await?;
        Ok(())
    }

    /// The bucket's name with the tenant of the request's key, whether or not the signature is right.
    async fn name_by_key(&self, call: &Call) -> Result<String> {
        if let Some(access) = named_key(&call.head)
            && !call.bucket_name.contains(':')
            && let Some(user) = self.owner_of_key(access).await?
        {
            return Ok(format!("{}:{}", tenant_of(&user), call.bucket_name));
        }

        Ok(call.bucket_name.clone())
    }

    /// The bucket whose rules say which pages may read a response. Without them a browser hides the status,
    /// so they count also if the request was refused before its bucket was opened, as for a preflight.
    async fn bucket_for_cors(&self, call: &Call, api: Api, status: u16) -> Rc<Bucket> {
        let is_unopened = call.bucket().name.is_empty() && !call.bucket_name.is_empty();
        let is_of_page = api == Api::S3 && call.head.header("origin").is_some();
        if is_unopened
            && is_of_page
            && matches!(status, 400 | 403 | 501)
            && let Ok(name) = self.name_by_key(call).await
            && let Ok(bucket) = self.store.bucket(&call.full_name(&name)).await
        {
            return bucket;
        }

        call.bucket().clone()
    }

    async fn owner_of_key(&self, access: &str) -> Result<Option<String>> {
        if let Some(account) =
            Account::load(&self.store, account_of_temporary(access).unwrap_or_default()).await?
        {
            return Ok(Some(account.directory.owner.clone()));
        }
        Ok(self.store.registry.get::<String>(&key::access(access)).await?.as_deref().cloned())
    }

    fn sign_in(
        &self,
        call: &mut Call,
        trace: &mut Trace,
        who: Identity,
        claim: Option<&Claim>,
    ) -> Result<()> {
        let user = who.user.as_ref().ok_or_else(unknown_key)?;
        if user.is_suspended {
            return Err(Error::new(Code::UserSuspended, "The user is suspended."));
        }

        let is_link = claim.map_or_else(|| temp_url::is_used(&call.head), |claim| claim.is_presigned);
        let client = if is_link { Client::Links } else { Client::User };
        trace.permit = Some(self.admit(client(user.id.clone()))?);
        call.who = Identity { signature: claim.map(Claim::signature), ..who };
        Ok(())
    }

    /// A project becomes a user with its first request.
    async fn member_identity(&self, member: &Member) -> Result<Identity> {
        let user = match self.store.user(&member.project).await {
            Err(s3_store::Error::NoSuchUser) => {
                let key = key::user(&member.project);
                let new = User {
                    id: member.project.clone(),
                    display_name: member.project_name.clone(),
                    is_project: true,
                    max_buckets: BUCKETS_DEFAULT,
                    ..User::default()
                };

                let add = async |update: &mut Update<'_>| {
                    let user = update.get(&key).await?.unwrap_or_else(|| new.clone());
                    update.put(&key, &user);
                    Ok::<_, Error>(())
                };
                self.store.registry.update(add).await?;
                self.refresh().await?;
                self.store.user(&member.project).await?
            }
            user => user?,
        };

        // In the background, since a read must not wait for a write, or for the monitors.
        if member.is_fresh && !user.members.contains(&member.user) {
            let store = self.store.clone();
            let member = member.clone();
            self.store.io.start(Box::pin(async move {
                if let Err(error) = store.note_member(&member.project, &member.user).await {
                    tracing::warn!("policies cannot name the member {} yet: {error}", member.user);
                }
            }));
        }
        Ok(Identity {
            member: Some(member.user.clone()),
            is_read_only: !member.may_write,
            ..Identity::of(user)
        })
    }

    /// Checks a signature by the key of a user, an IAM user or a session. `None` for any other key.
    async fn verify_own(&self, head: &Head, claim: &Claim) -> Result<Option<(Identity, Option<SigningKey>)>> {
        let access = &claim.access;
        let token = account_of_temporary(access).and_then(|_| head.header(TOKEN_HEADER));

        let credential = if let Some(token) = token {
            Box::pin(Credential::of_session(&self.store, &self.master, access, token)).await?
        } else if let Some(id) = self.store.registry.get::<String>(&key::access(access)).await? {
            let user = self.store.user(&id).await.map_err(|_| unknown_key())?;
            match user.keys.get(access) {
                Some(sealed) => {
                    Credential { secret: self.master.open(access, sealed)?, who: Identity::of(user) }
                }
                None => Box::pin(Credential::of_user(&self.store, &self.master, user, access)).await?,
            }
        } else {
            return Ok(None);
        };

        let signing_key = claim.verify(&credential.secret)?;
        credential.check_expiry(self.store.now())?;
        Ok(Some((credential.who, signing_key)))
    }

    /// Checks a signature: by the gateways' own keys first, and then by the cloud's identity service.
    async fn verify(&self, call: &mut Call, trace: &mut Trace, claim: &Claim) -> Result<Option<SigningKey>> {
        let by_address = Client::at(call.head.client);

        match self.verify_own(&call.head, claim).await {
            Ok(Some((mut who, signing_key))) => {
                if let Some(membership) = who.membership.clone() {
                    let member = Box::pin(self.member_behind(&membership.proof, by_address)).await?;

                    // A key can be moved to another project, or be made anew by another user.
                    let is_same = member.project == membership.project && member.user == membership.user;
                    // A reader could not have assumed a role.
                    let is_of_role = who.member.is_none();
                    if !is_same || (is_of_role && !member.may_write) {
                        return Err(invalid_token());
                    }
                    who.is_read_only |= !member.may_write;
                }
                self.sign_in(call, trace, who, Some(claim))?;
                return Ok(signing_key);
            }
            Ok(None) => {}
            Err(refusal) => {
                // It counts against the sender's address, so that nobody can use up another user's rate.
                self.admit(by_address)?;
                return Err(refusal);
            }
        }

        let member = match self.keystone.known_signer(claim, self.store.now()) {
            Some(member) => member,
            None => {
                // The sender is still unknown, and its request is about to cost a call to the cloud.
                let _permit = self.admit(by_address)?;
                let link = Keystone::link(&self.store, &self.master).await?.ok_or_else(unknown_key)?;
                Box::pin(self.keystone.signer(&link, &Signed::of(claim), self.store.now())).await?
            }
        };

        let mut who = Box::pin(self.member_identity(&member)).await?;
        if trace.api == Api::Query {
            who.membership = Some(Rc::new(Membership::of(&member, Proof::Signed(Signed::of(claim)))));
        }
        self.sign_in(call, trace, who, Some(claim))?;
        Ok(member.signing_key.clone())
    }

    /// The member who has asked for a session, as the cloud knows it now.
    async fn member_behind(&self, proof: &Proof, by_address: Client) -> Result<Member> {
        if let Some(member) = self.keystone.known_member(proof, self.store.now()) {
            return Ok(member);
        }

        let _permit = self.admit(by_address)?;
        let link = Keystone::link(&self.store, &self.master).await?.ok_or_else(invalid_token)?;
        let member = match proof {
            Proof::Signed(signed) => self.keystone.signer(&link, signed, self.store.now()).await,
            Proof::Token(token) => self.keystone.holder(&link, token, self.store.now()).await,
        };
        member.map_err(|e| if e.code == Code::ServiceUnavailable { e } else { invalid_token() })
    }

    /// Verifies the signature of the head. That of the body is checked while the handler reads it.
    async fn authenticate(&self, call: &mut Call, trace: &mut Trace, hosted: Option<&str>) -> Result<()> {
        let claim = Claim::of(&mut call.head, hosted, self.store.now())?;
        let signing_key = match &claim {
            Some(claim) => self.verify(call, trace, claim).await?,
            None => {
                // An anonymous request goes on: a policy or an ACL may allow it.
                trace.permit = Some(self.admit(Client::at(call.head.client))?);
                None
            }
        };

        call.payload.expect(&call.head, claim.as_ref(), signing_key)
    }

    async fn authenticate_swift(
        &self,
        call: &mut Call,
        trace: &mut Trace,
        account: &str,
        path: &str,
        vouched: Option<&str>,
    ) -> Result<()> {
        if let Some(user) = vouched {
            call.swift.account = user.to_owned();
            return self.sign_in(call, trace, Identity::of(self.store.user(user).await?), None);
        }

        let refusal = swift::wire::needs_token;
        let account = account.strip_prefix("AUTH_").filter(|id| !id.is_empty());
        let account = account.ok_or_else(|| Error::denied("An account is AUTH_ and a project's id."))?;
        call.swift.account = account.to_owned();
        // ACLs let others into a container, but never into its account.
        let is_about_account = call.bucket_name.is_empty() || trace.operation == "SwiftPutContainer";

        if temp_url::is_used(&call.head) {
            let _permit = self.admit(Client::at(call.head.client))?;
            let user = temp_url::verify(call).await?;
            return self.sign_in(call, trace, Identity::of(user), None);
        }

        if call.head.header("x-auth-token").is_none() {
            trace.permit = Some(self.admit(Client::at(call.head.client))?);
            return if is_about_account { Err(refusal()) } else { Ok(()) };
        }
        let member = self.token_holder(call).await?;

        if let Some(allows) = &member.access_rules {
            // Rules that were written for Swift itself begin with the version.
            let paths = [path, path.trim_start_matches("/swift")];
            if !paths.iter().any(|path| allows(&call.head.method, path)) {
                return Err(Error::new(
                    Code::Unauthorized,
                    "No access rule of the token allows this request.",
                ));
            }
            swift::wire::check_stays_at_path(&call.head, "A token with access rules")?;
            call.swift.has_access_rules = true;
        }
        if is_about_account && account != member.project {
            return Err(Error::denied("The token is of another project than the account."));
        }

        self.sign_in(call, trace, self.member_identity(&member).await?, None)
    }

    async fn token_holder(&self, call: &Call) -> Result<Member> {
        let refusal = swift::wire::needs_token;
        let token = call.head.header("x-auth-token").ok_or_else(refusal)?;
        if let Some(member) = self.keystone.known_holder(token, self.store.now()) {
            return Ok(member);
        }

        let _permit = self.admit(Client::at(call.head.client))?;
        let link = Keystone::link(&self.store, &self.master).await?.ok_or_else(refusal)?;
        self.keystone.holder(&link, token, self.store.now()).await
    }

    /// Makes a form's fields the request's headers, and its file the body.
    async fn read_form(&self, call: &mut Call, trace: &mut Trace) -> Result<()> {
        trace.permit = Some(self.admit(Client::at(call.head.client))?);
        inputs::check_form_request(&call.head)?;

        let body =
            std::mem::replace(&mut call.payload, Payload::plain(Box::new(Bytes::new()), None, Rc::default()));
        let (mut file, mut fields, file_name) =
            Form::open(Box::new(body), call.head.header("content-type").unwrap_or_default()).await?;

        // A refusal needs these for the CORS rules of the key's tenant.
        let names_key = |(name, _): &&(String, String)| KEY_FIELDS.contains(&name.as_str());
        call.head.request.headers.extend(fields.iter().filter(names_key).cloned());

        let (_, key) = fields
            .iter_mut()
            .find(|(name, _)| name == "key")
            .ok_or_else(|| Error::invalid("The form needs the field key."))?;
        check_key(key)?;

        *key = key.replacen("${filename}", &file_name, 1);
        check_key(key)?;
        call.key.clone_from(key);
        fields.retain(|(name, _)| name != "bucket");
        fields.push(("bucket".to_owned(), call.bucket_name.clone()));

        let as_header = |(name, value): &(String, String)| {
            (if name == "acl" { "x-amz-acl" } else { name }.to_owned(), value.clone())
        };

        let headers = &mut call.head.request.headers;
        headers.retain(|(name, _)| ["host", "origin", "referer", "user-agent"].contains(&name.as_str()));
        headers.extend(fields.iter().map(as_header));
        if let Some(policy) = call.head.header("policy").map(str::to_owned) {
            self.verify(call, trace, &Claim::of_form(&call.head, &policy)?).await?;
            file.allowed = form::check_policy(&policy, &fields, self.store.now())?;
        }

        if let Some(xml) = call.head.header("tagging") {
            call.document = Element::parse(xml.as_bytes())?;
            inputs::check_document(&call.document, "Tagging")?;
        }
        call.payload = Payload::plain(Box::new(file), None, Rc::default());
        Ok(())
    }
}

/// How notifications describe the sender of a request's changes.
fn origin(call: &Call, operation: &Operation, request_id: u64) -> Origin {
    let cause = match operation.name {
        "PostObject" => Cause::Form,
        "CopyObject" | "SwiftCopyObject" => Cause::Copy,
        "SwiftPutObject" if call.head.header("x-copy-from").is_some() => Cause::Copy,
        _ => Cause::Request,
    };
    let user = call.user_id().unwrap_or("anonymous").to_owned();
    Origin { cause, user, address: Some(call.head.client), request_id }
}

/// Loads the bucket, document and object that an operation's row names, and checks its right.
async fn prepare(call: &mut Call, operation: &Operation) -> Result<()> {
    let needs_bucket = !matches!(operation.needs, Needs::Nothing | Needs::User(_));
    if needs_bucket {
        call.target = call.open_bucket(&call.bucket_name, "x-amz-expected-bucket-owner").await?;
    }

    // The document comes before the right, since a policy may depend on what it says.
    if !operation.document.is_empty() {
        let is_optional = operation.document.ends_with('?');
        let root = operation.document.trim_end_matches('?');
        let body = call.whole_body(operation.selector != "uploadId").await?;
        if !body.is_empty() || !is_optional {
            call.document = Element::parse(&body)?;
            inputs::check_document(&call.document, root)?;
        }
    }

    match operation.needs {
        Needs::Nothing if call.who.actor.is_some() => call.check_account_action("ListAllMyBuckets"),
        Needs::Nothing | Needs::Handler => Ok(()),
        Needs::User(action) => call.check_account_action(action),
        Needs::Name(action, right) => {
            call.existing = call.existing_version(&call.key, None).await?;
            if operation.selector == "uploadId" && action == "PutObject" {
                return crate::ops::multipart::check_continuation(call, right).await;
            } else if operation.selector == "uploadId" {
                return Box::pin(call.check_upload_right(action, right)).await;
            }
            call.check(call.subject(), action, right)
        }
        Needs::Version(action, right) => {
            let version_id = call.version_id()?;
            call.object = Some(call.open_object(&call.target, &call.key, version_id, action, right).await?);
            Ok(())
        }
    }
}

/// An error in the format of the API that was called.
fn refusal(error: Error, api: Api, call: &Call, id: &str) -> Response {
    let request = &call.head;
    let Error { code, message, headers } = error;
    let status = code.status();
    if code == Code::InternalError {
        tracing::error!("request {id}, {} {}: {message}", request.method, request.path);
    }

    let mut response = match api {
        Api::S3 => {
            let mut xml = Xml::bare("Error");
            xml.put("Code", code).put("Message", message).put("Resource", &request.path).put("RequestId", id);

            // A copy's error may be about its source. And XML cannot carry most control characters.
            for (name, text) in [("BucketName", &call.bucket_name), ("Key", &call.key)] {
                if !text.is_empty()
                    && !text.contains(char::is_control)
                    && request.header(COPY_SOURCE).is_none()
                {
                    xml.put(name, text);
                }
            }
            Response::text(status, "application/xml", xml.finish())
        }
        Api::Swift => Response::text(status, "text/plain; charset=utf-8", message),
        Api::Website => website::endpoint::error_page(code, &message, id),
        Api::Query => iam::api::refusal(code, &message, request, id),
        Api::Admin => {
            let body = json!({"Code": code.name(), "Message": message, "RequestId": id});
            Response::text(status, "application/json", body.to_string())
        }
    };
    for (name, value) in headers {
        response = response.with(name, value);
    }
    response
}
