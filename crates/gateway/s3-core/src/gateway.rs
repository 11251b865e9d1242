//! [`Gateway`]: a request's way from its signature to its line in the log.

use crate::admin;
use crate::call::{Call, Identity};
use crate::clock;
use crate::crypto::Vault;
use crate::error::{Code, Error, Result};
use crate::form::{self, Form};
use crate::inputs;
use crate::keystone::{Keystone, Member, Transport, unknown_key};
use crate::metrics::Metrics;
use crate::operations::{Level, Needs, Operation};
use crate::ops::copy::SOURCE as COPY_SOURCE;
use crate::ops::cors;
use crate::payload::Payload;
use crate::request::{Body, Head, Request, check_key, decode};
use crate::response::Response;
use crate::signature::{Claim, SigningKey};
use crate::swift::{self, SWIFT_ROOT};
use crate::throttle::{Client, Permit, Rates, Throttle};
use crate::xml::{Element, Xml};
use bytes::Bytes;
use s3_store::records::{BUCKETS_DEFAULT, User, tenant_of};
use s3_store::registry::{Update, key};
use s3_store::{Store, Traffic, UsageRecord};
use serde_json::json;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::{Arc, Mutex, PoisonError};

/// Takes a line of JSON for each request.
type AccessLog = Arc<dyn Fn(&str) + Send + Sync>;

/// The choices of a gateway's operator.
#[derive(Clone, Default)]
pub struct Settings {
    /// `BUCKET.DOMAIN` names a bucket.
    pub domains: Vec<String>,
    /// What one client may ask.
    pub rates: Rates,
    /// Takes a line of JSON for each request.
    pub access_log: Option<AccessLog>,
}

/// What the threads of a gateway share.
#[derive(Clone, Default)]
pub struct Shared {
    throttle: Throttle,
    metrics: Arc<Mutex<Metrics>>,
}

impl Shared {
    /// In Prometheus' text format.
    pub fn metrics(&self) -> String {
        self.metrics.lock().unwrap_or_else(PoisonError::into_inner).text()
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Api {
    S3,
    Swift,
    Admin,
}

/// What is known of a request, however far it has come.
struct Trace {
    api: Api,
    operation: &'static str,
    permit: Option<Permit>,
    received: Rc<Cell<u64>>,
}

/// Answers requests on one thread.
pub struct Gateway {
    store: Store,
    master: Rc<Vault>,
    settings: Settings,
    shared: Shared,
    keystone: Keystone,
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
        Gateway { store, master, settings, shared, keystone: Keystone::new(cloud), usage: RefCell::default() }
    }

    /// Answers a request. It may be dropped at any point.
    pub async fn handle(&self, request: Request, body: Box<dyn Body>) -> Response {
        self.handle_as(None, request, body).await
    }

    /// The same for a request of Swift whose user the caller vouches for, if it names one.
    pub async fn handle_as(&self, user: Option<&str>, request: Request, body: Box<dyn Body>) -> Response {
        let (began, id) = (self.store.io.time(), format!("{:016X}", self.store.io.draw()));
        let mut trace = Trace { api: Api::S3, operation: "Unknown", permit: None, received: Rc::default() };
        let length = request.header("content-length").and_then(|length| length.parse().ok());
        let mut call = Call {
            store: self.store.clone(),
            master: self.master.clone(),
            head: Head { request, parameters: Vec::new() },
            payload: Payload::plain(body, length, trace.received.clone()),
            who: Identity::default(),
            is_swift: false,
            bucket_name: String::new(),
            target: Default::default(),
            key: String::new(),
            document: Element::default(),
            object: None,
            existing: None,
            upload: None,
            budget: Default::default(),
            began: self.store.now(),
        };
        let result = self.run(&mut call, &mut trace, user).await;
        let code = result.as_ref().err().map(|error| error.code.name());
        let mut response = result
            .unwrap_or_else(|error| refusal(error, trace.api, &call.head, &id))
            .with("x-amz-request-id", &id);
        // No "100 Continue" goes out for an empty body. Debian 12's botocore then misreads the next answer on
        // that connection, and waits for its timeout.
        if length == Some(0) && call.head.header("expect").is_some() {
            response = response.with("connection", "close");
        }
        if !call.bucket().cors.is_empty() {
            response.answer.headers.extend(cors::headers(call.bucket(), &call.head));
            response = response
                .with("vary", "Origin, Access-Control-Request-Headers, Access-Control-Request-Method");
        }
        if let Some(download) = &mut response.download {
            download.permit = trace.permit.take();
        }
        let (status, micros) = (response.answer.status, self.store.io.time().since(began).as_micros() as u64);
        let traffic = Traffic {
            sent: response.length(),
            received: trace.received.get(),
            requests: 1,
            successes: (status < 400).into(),
        };
        self.shared.metrics.lock().unwrap_or_else(PoisonError::into_inner).count(
            trace.operation,
            status,
            &traffic,
            micros,
        );
        self.count_usage(&call, trace.operation, &traffic);
        if let Some(log) = &self.settings.access_log {
            // Not the query, which may have a signature.
            let line = json!({
                "time": clock::iso(began.as_nanos() / 1_000_000), "id": id, "client": call.head.client, "user": call.user_id(),
                "operation": trace.operation, "bucket": call.bucket_name, "key": call.key, "status": status, "error": code,
                "received": traffic.received, "sent": traffic.sent, "microseconds": micros,
            });
            log(&line.to_string());
        }
        // An uploaded file is what its type says, whatever it looks like.
        response.with("x-content-type-options", "nosniff")
    }

    fn count_usage(&self, call: &Call, operation: &str, traffic: &Traffic) {
        let Some(owner) =
            Some(call.bucket().owner.as_str()).filter(|owner| !owner.is_empty()).or(call.user_id())
        else {
            return;
        };
        let record = UsageRecord {
            owner: owner.to_owned(),
            hour: self.store.now() / 3_600_000 * 3600,
            bucket: call.bucket().name.clone(),
        };
        self.usage
            .borrow_mut()
            .entry(record)
            .or_default()
            .entry(operation.to_owned())
            .or_default()
            .add(traffic);
    }

    /// Stores what was counted for the usage log. What cannot be stored is lost.
    pub async fn flush_usage(&self) {
        for (record, traffic) in self.usage.take() {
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

    async fn run(&self, call: &mut Call, trace: &mut Trace, vouched: Option<&str>) -> Result<Response> {
        call.head.parameters = crate::request::parse_query(&call.head.query)?;
        let (hosted, path) = (self.hosted_bucket(&call.head), decode(&call.head.path)?);
        let (mut rest, mut account) = (path.strip_prefix('/').unwrap_or(&path), "");
        if hosted.is_none() && path.starts_with(admin::ROOT) {
            trace.api = Api::Admin;
        } else if let Some(behind) = path.strip_prefix(SWIFT_ROOT).filter(|_| hosted.is_none()) {
            (trace.api, (account, rest)) = (Api::Swift, behind.split_once('/').unwrap_or((behind, "")));
        }
        let (bucket, key) = hosted
            .as_deref()
            .map_or_else(|| rest.split_once('/').unwrap_or((rest, "")), |bucket| (bucket, rest));
        (call.bucket_name, call.key) = (bucket.to_owned(), key.to_owned());
        let level = if bucket.is_empty() {
            Level::Service
        } else if key.is_empty() {
            Level::Bucket
        } else {
            Level::Object
        };
        self.store.registry.refresh().await?;
        if trace.api == Api::Admin {
            trace.operation = "Admin";
            self.authenticate(call, trace, None).await?;
            return Box::pin(admin::serve(call)).await;
        }
        let mut operation = Operation::find(&call.head, level, trace.api == Api::Swift)?;
        trace.operation = operation.name;
        match operation.name {
            _ if operation.is_swift() => {
                Box::pin(self.authenticate_swift(call, trace, account, vouched)).await?
            }
            "PostObject" => Box::pin(self.read_form(call, trace)).await?,
            _ if operation.method == "OPTIONS" => self.admit_preflight(call, trace).await?,
            _ => self.authenticate(call, trace, hosted.as_deref()).await?,
        }
        if level == Level::Object {
            check_key(&call.key)?;
            // A signed URL has its headers in the query. Only now may they name a copy's source.
            if call.head.parameters.iter().any(|(name, _)| name.eq_ignore_ascii_case(COPY_SOURCE)) {
                operation = Operation::find(&call.head, level, operation.is_swift())?;
                trace.operation = operation.name;
                if !operation.is_copy() {
                    return Err(Error::invalid(format!(
                        "{COPY_SOURCE} is a header, or in a signed URL's PUT."
                    )));
                }
            }
        }

        // All requests of S3, forms, Swift and the web page pass these two checks.
        inputs::check(&call.head, operation)?;
        if operation.is_swift() {
            call.is_swift = true;
            swift::translate(&mut call.head)?;
        }
        prepare(call, operation).await?;
        (operation.run)(call).await
    }

    fn admit(&self, client: Client) -> Result<Permit> {
        self.shared.throttle.admit(client, self.settings.rates, self.store.now())
    }

    /// Its query is signed for another method, so the key proves nothing: it only names the bucket's tenant.
    async fn admit_preflight(&self, call: &mut Call, trace: &mut Trace) -> Result<()> {
        trace.permit = Some(self.admit(Client::at(call.head.client))?);
        let credential = call.head.parameter("X-Amz-Credential").or(call.head.parameter("AWSAccessKeyId"));
        if let Some(access) = credential.and_then(|credential| credential.split('/').next())
            && !call.bucket_name.contains(':')
            && let Some(user) = self.store.registry.get::<String>(&key::access(access)).await?
        {
            call.bucket_name = format!("{}:{}", tenant_of(&user), call.bucket_name);
        }
        Ok(())
    }

    fn sign_in(&self, call: &mut Call, trace: &mut Trace, user: Rc<User>, is_read_only: bool) -> Result<()> {
        if user.is_suspended {
            return Err(Error::new(Code::UserSuspended, "The user is suspended."));
        }
        trace.permit = Some(self.admit(Client::User(user.id.clone()))?);
        call.who = Identity { user: Some(user), member: None, is_read_only };
        Ok(())
    }

    /// A project becomes a user with its first request.
    async fn sign_in_member(&self, call: &mut Call, trace: &mut Trace, member: &Member) -> Result<()> {
        let user = match self.store.user(&member.project).await {
            Err(s3_store::Error::NoSuchUser) => {
                let (id, display_name, key) =
                    (member.project.clone(), member.project_name.clone(), key::user(&member.project));
                let new = User {
                    id,
                    display_name,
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
                self.store.registry.refresh().await?;
                self.store.user(&member.project).await?
            }
            user => user?,
        };
        self.sign_in(call, trace, user, !member.may_write)?;
        call.who.member = Some(member.user.clone());
        Ok(())
    }

    /// A user's own key first, and then the cloud's. A wrong one counts against the client's address.
    async fn verify(&self, call: &mut Call, trace: &mut Trace, claim: &Claim) -> Result<Option<SigningKey>> {
        let stranger = Client::at(call.head.client);
        if let Some(id) = self.store.registry.get::<String>(&key::access(&claim.access)).await? {
            let user = self.store.user(&id).await.map_err(|_| unknown_key())?;
            let secret =
                self.master.open(&claim.access, user.keys.get(&claim.access).ok_or_else(unknown_key)?)?;
            let key = claim.verify(&secret).or_else(|wrong| self.admit(stranger).and(Err(wrong)))?;
            return self.sign_in(call, trace, user, false).map(|()| key);
        }
        let member = match self.keystone.known_signer(claim, self.store.now()) {
            Some(member) => member,
            None => {
                let (_permit, link) = (
                    self.admit(stranger)?,
                    Keystone::link(&self.store, &self.master).await?.ok_or_else(unknown_key)?,
                );
                Box::pin(self.keystone.signer(&link, claim, self.store.now())).await?
            }
        };
        Box::pin(self.sign_in_member(call, trace, &member)).await.map(|()| member.signing_key.clone())
    }

    async fn authenticate(&self, call: &mut Call, trace: &mut Trace, hosted: Option<&str>) -> Result<()> {
        let claim = Claim::of(&mut call.head, hosted, self.store.now())?;
        let key = match &claim {
            Some(claim) => self.verify(call, trace, claim).await?,
            None => {
                trace.permit = Some(self.admit(Client::at(call.head.client))?);
                None
            }
        };
        call.payload.expect(&call.head, claim.as_ref(), key)
    }

    async fn authenticate_swift(
        &self,
        call: &mut Call,
        trace: &mut Trace,
        account: &str,
        vouched: Option<&str>,
    ) -> Result<()> {
        if let Some(user) = vouched {
            return self.sign_in(call, trace, self.store.user(user).await?, false);
        }
        let refusal = || Error::new(Code::Unauthorized, "Swift needs a token of the cloud in X-Auth-Token.");
        let token = call.head.header("x-auth-token").ok_or_else(refusal)?;
        let member = match self.keystone.known_holder(token, self.store.now()) {
            Some(member) => member,
            None => {
                let _permit = self.admit(Client::at(call.head.client))?;
                let link = Keystone::link(&self.store, &self.master).await?.ok_or_else(refusal)?;
                self.keystone.holder(&link, token, self.store.now()).await?
            }
        };
        if account.strip_prefix("AUTH_") != Some(&member.project) {
            return Err(Error::denied("The token is of another project than the account."));
        }
        self.sign_in_member(call, trace, &member).await
    }

    /// Makes a form's fields the request's headers, and its file the body.
    async fn read_form(&self, call: &mut Call, trace: &mut Trace) -> Result<()> {
        trace.permit = Some(self.admit(Client::at(call.head.client))?);
        inputs::check_form_request(&call.head)?;
        let body =
            std::mem::replace(&mut call.payload, Payload::plain(Box::new(Bytes::new()), None, Rc::default()));
        let (mut file, mut fields, file_name) =
            Form::open(Box::new(body), call.head.header("content-type").unwrap_or_default()).await?;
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
        headers.retain(|(name, _)| ["origin", "referer", "user-agent"].contains(&name.as_str()));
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

/// Reads what an operation's row names, and checks its right.
async fn prepare(call: &mut Call, operation: &Operation) -> Result<()> {
    if !matches!(operation.needs, Needs::Nothing | Needs::User(_)) {
        call.target = call.open_bucket(&call.bucket_name, "x-amz-expected-bucket-owner").await?;
    }
    // Before the right, since a policy may ask what the document says.
    if !operation.document.is_empty() {
        let (root, body) = (
            operation.document.trim_end_matches('?'),
            call.whole_body(operation.selector != "uploadId").await?,
        );
        if !body.is_empty() || root == operation.document {
            call.document = Element::parse(&body)?;
            inputs::check_document(&call.document, root)?;
        }
    }
    match operation.needs {
        Needs::Nothing | Needs::Handler => Ok(()),
        Needs::User(action) if call.who.user.is_some() && call.who.may_try(action) => Ok(()),
        Needs::User(action) => Err(Error::denied(format!("Access denied to s3:{action}."))),
        Needs::Name(action, right) => {
            call.existing = call.existing_version(&call.key, None).await?;
            if operation.selector == "uploadId" && action == "PutObject" {
                return crate::ops::multipart::check_continuation(call, right).await;
            }
            call.check(call.subject(), action, right)
        }
        Needs::Version(action, right) => {
            call.object =
                Some(call.open_object(&call.target, &call.key, call.version_id()?, action, right).await?);
            Ok(())
        }
    }
}

fn refusal(Error { code, message, headers }: Error, api: Api, request: &Request, id: &str) -> Response {
    let status = code.status();
    if code == Code::InternalError {
        tracing::error!("request {id}, {} {}: {message}", request.method, request.path);
    }
    let response = match api {
        Api::S3 => {
            let mut xml = Xml::bare("Error");
            xml.put("Code", code).put("Message", message).put("Resource", &request.path).put("RequestId", id);
            Response::text(status, "application/xml", xml.finish())
        }
        Api::Swift => Response::text(status, "text/plain; charset=utf-8", message),
        Api::Admin => Response::text(
            status,
            "application/json",
            json!({"Code": code.name(), "Message": message, "RequestId": id}).to_string(),
        ),
    };
    headers.into_iter().fold(response, |response, (name, value)| response.with(name, value))
}
