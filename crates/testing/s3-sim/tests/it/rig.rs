//! A gateway with the users alice and eve, and a cloud in which each token is its project's id.
//!
//! A role may follow that id, after a blank. It is also the id of the token's user.

use bytes::Bytes;
use http_core::Answer;
use s3_core::admin::Admin;
use s3_core::{
    AccessRules, Body, CLOUD_SECRET, CloudError, CloudLink, CloudResult, CloudUser, Gateway, Request,
    Response, Settings, Shared, SignedText, Transport, Vault,
};
use s3_sim::World;
use s3_store::records::{Bucket, Config};
use s3_store::registry::{Update, key};
use s3_store::{LocalFuture, Store, Tuning};
use serde_json::{Value, json};
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::task::Poll;

pub const SECRET: &str = "a-secret-of-a-user";
/// So many fill a segment of a topic's queue, and before storage level 6 the whole queue.
pub const QUEUE_MESSAGES: u64 = 40;

thread_local! {
    /// What any OIDC issuer answers, and how often one was asked.
    pub static ISSUER_KEYS: RefCell<String> = const { RefCell::new(String::new()) };
    pub static ISSUER_FETCHES: Cell<u32> = const { Cell::new(0) };
}

struct Cloud;

impl Transport for Cloud {
    fn fetch_issuer_keys<'a>(
        &'a self,
        _: &'a str,
        _: Option<&'a str>,
    ) -> LocalFuture<'a, std::io::Result<String>> {
        ISSUER_FETCHES.set(ISSUER_FETCHES.get() + 1);
        Box::pin(async { Ok(ISSUER_KEYS.with_borrow(String::clone)) })
    }

    /// It knows no EC2 keys.
    fn check_signature<'a>(&'a self, _: &'a CloudLink, _: SignedText<'a>) -> LocalFuture<'a, CloudResult> {
        Box::pin(async { Err(CloudError::Refused(404)) })
    }

    fn validate_token<'a>(&'a self, _: &'a CloudLink, token: &'a str) -> LocalFuture<'a, CloudResult> {
        let (project, role) = token.split_once(' ').unwrap_or((token, "admin"));
        let allows_all: AccessRules = Rc::new(|_, _| true);
        let user = CloudUser {
            access_rules: (project == "confined").then_some(allows_all),
            id: role.to_owned(),
            is_delegated: project == "delegated",
            project: Some(project.to_owned()),
            roles: vec![role.to_owned()],
            ..CloudUser::default()
        };
        Box::pin(async { Ok(user) })
    }
}

struct Slow(Store, Vec<Bytes>);

impl Body for Slow {
    fn next(&mut self) -> LocalFuture<'_, s3_core::Result<Option<Bytes>>> {
        Box::pin(async {
            self.0.io.pause(std::time::Duration::from_secs(3)).await;
            Ok(self.1.pop())
        })
    }
}

pub struct Rig {
    pub world: Rc<World>,
    pub store: Store,
    pub master: Rc<Vault>,
    gateway: Rc<Gateway>,
}

impl Rig {
    pub fn new() -> Rig {
        let world = World::new(1);
        let store = world.store(Tuning {
            chunk_bytes: 100_000,
            segment_messages: QUEUE_MESSAGES,
            ..Tuning::default()
        });
        let master = Rc::new(Vault::new(b"master"));
        let link = json!({"url": "", "user": "", "password": "", "project": ""}).to_string();
        let sealed = master.seal(&*store.io, CLOUD_SECRET, &link);
        let registry = store.registry.clone();

        let join = async move |update: &mut Update<'_>| {
            let secrets = [(CLOUD_SECRET.to_owned(), sealed.clone())].into();
            update.get(key::CONFIG).await.map(|config: Option<Config>| {
                update.put(
                    key::CONFIG,
                    &Config { secrets, master_key: Vault::new(b"master").fingerprint(), ..config.unwrap() },
                )
            })
        };
        world.block_on(async move { registry.update(join).await }).unwrap();

        let gateway = Gateway::new(
            store.clone(),
            master.clone(),
            Settings { website_domains: vec!["sites.test".into()], ..Settings::default() },
            Shared::default(),
            Box::new(Cloud),
        );

        let rig = Rig { world, store, master, gateway: Rc::new(gateway) };
        for user in ["alice", "eve"] {
            rig.admin(
                "user create",
                &[("uid", user), ("display-name", user), ("access-key", user), ("secret-key", SECRET)],
            );
        }

        rig
    }

    pub fn admin(&self, command: &'static str, parameters: &[(&str, &str)]) -> Value {
        self.world.block_on(self.admin_task(command, parameters)).unwrap()
    }

    pub fn admin_task(
        &self,
        command: &'static str,
        parameters: &[(&str, &str)],
    ) -> LocalFuture<'static, s3_core::Result<Value>> {
        let store = self.store.clone();
        let master = self.master.clone();
        let parameters =
            parameters.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        Box::pin(async move { Admin { store: &store, master: &master, parameters }.run(command).await })
    }

    /// A request without a body, as it is. The task gives the status.
    pub fn request_task(&self, request: Request) -> LocalFuture<'static, u16> {
        let gateway = self.gateway.clone();
        Box::pin(async move { gateway.handle(request, Box::new(Bytes::new())).await.answer.status })
    }

    /// Drops a task after so many steps. True if it has ended by then.
    pub fn stop_after<T: 'static>(&self, steps: usize, mut task: LocalFuture<'static, T>) -> bool {
        self.world.block_on(async move { advance(&mut task, steps).await })
    }

    /// An empty user is anonymous.
    pub fn begin(&self, user: &str, request: Request, body: impl Into<Bytes>) -> Response {
        let body: Bytes = body.into();
        let gateway = self.gateway.clone();
        let request = match request.with("content-length", body.len()) {
            request if user.is_empty() => request,
            request if request.path.starts_with("/swift/") => request.with("x-auth-token", user),
            request => s3_core::sign(request, user, SECRET, self.store.now()).unwrap(),
        };
        self.world.block_on(async move { gateway.handle(request, Box::new(body)).await })
    }

    /// Alice's upload without a length, with three seconds before each piece.
    pub fn put_slowly(&self, path: &str, pieces: usize, bytes: usize) -> Answer {
        let request = Request::new("PUT", path).with("transfer-encoding", "chunked");
        let request = s3_core::sign(request, "alice", SECRET, self.store.now()).unwrap();
        let body = Slow(self.store.clone(), vec![vec![0; bytes].into(); pieces]);
        let gateway = self.gateway.clone();
        self.world.block_on(async move { gateway.handle(request, Box::new(body)).await }).answer
    }

    /// A request of the web page, which vouches for its user.
    pub fn send_vouched(&self, user: &'static str, request: Request, body: &'static str) -> Answer {
        let request = request.with("content-length", body.len());
        let gateway = self.gateway.clone();
        let send = async move { gateway.handle_as(Some(user), request, Box::new(Bytes::from(body))).await };
        self.finish(self.world.block_on(send)).unwrap()
    }

    /// Begins a request of alice whose body arrives after three seconds. The cell gets its response's status.
    pub fn start_slowly(&self, request: Request, body: &str) -> Rc<Cell<u16>> {
        let request = request.with("content-length", body.len());
        let request = s3_core::sign(request, "alice", SECRET, self.store.now()).unwrap();
        let body = Slow(self.store.clone(), vec![body.to_owned().into()]);
        let gateway = self.gateway.clone();

        let status = Rc::new(Cell::new(0));
        let result = status.clone();
        self.store.io.start(Box::pin(async move {
            result.set(gateway.handle(request, Box::new(body)).await.answer.status);
        }));
        status
    }

    /// Another gateway of the same cluster, with caches of its own.
    pub fn another_gateway(&self, master: Vault, settings: Settings) -> Rig {
        let store = Store::new(self.store.io.clone(), s3_sim::INDEX_POOL, self.store.tuning.clone());
        let master = Rc::new(master);
        let gateway =
            Gateway::new(store.clone(), master.clone(), settings, Shared::default(), Box::new(Cloud));
        Rig { world: self.world.clone(), store, master, gateway: Rc::new(gateway) }
    }

    pub fn set_limits(&self, new: s3_store::records::Limits) {
        let store = self.store.clone();
        let change = move |limits: &mut s3_store::records::Limits| {
            limits.clone_from(&new);
            Ok(())
        };
        self.world.block_on(async move { s3_core::admin::change_limits(&store, &change).await }).unwrap();
    }

    /// Changes a bucket's record, past all checks.
    pub fn edit_bucket(&self, name: &'static str, change: impl Fn(&mut Bucket) + 'static) {
        let store = self.store.clone();
        let edit = async move {
            store.registry.refresh().await?;
            let apply = |bucket: &mut Bucket| {
                change(bucket);
                Ok::<_, s3_store::Error>(())
            };
            store.update_bucket(&*store.bucket(name).await?, &apply).await
        };
        self.world.block_on(edit).unwrap();
    }

    pub fn finish(&self, Response { mut answer, download }: Response) -> s3_core::Result<Answer> {
        let Some(mut download) = download else { return Ok(answer) };
        self.world.block_on(async move {
            let mut body = Vec::new();
            while let Some(piece) = download.next().await? {
                body.extend(piece);
            }
            answer.body = body.into();
            Ok(answer)
        })
    }

    pub fn send(&self, user: &str, request: Request, body: impl Into<Bytes>) -> Answer {
        self.finish(self.begin(user, request, body)).unwrap()
    }

    /// A request of alice that must succeed.
    #[track_caller]
    pub fn ok(&self, request: Request, body: impl Into<Bytes>) -> Answer {
        let answer = self.send("alice", request, body);
        assert!(answer.status < 300, "{}", text(&answer));
        answer
    }

    pub fn wait(&self, seconds: u64) {
        let io = self.store.io.clone();
        self.world.block_on(async move { io.pause(std::time::Duration::from_secs(seconds)).await });
    }
}

/// Polls a task until it has woken so many times. True if it has ended by then.
pub async fn advance<T>(task: &mut LocalFuture<'_, T>, mut steps: usize) -> bool {
    std::future::poll_fn(|context| {
        steps -= 1;
        match task.as_mut().poll(context) {
            Poll::Pending if steps > 0 => Poll::Pending,
            result => Poll::Ready(result.is_ready()),
        }
    })
    .await
}

/// Such as `GET /bucket`.
pub fn request(line: &str) -> Request {
    let (method, target) = line.split_once(' ').unwrap();
    Request::new(method, target)
}

pub fn text(answer: &Answer) -> String {
    String::from_utf8_lossy(&answer.body).into_owned()
}

/// The text of the first element of this name.
pub fn element(answer: &Answer, name: &str) -> String {
    let text = text(answer);
    text.split_once(&format!("<{name}>"))
        .and_then(|(_, rest)| rest.split_once('<'))
        .map_or("", |(inside, _)| inside)
        .to_owned()
}

/// A policy of these statements. By default each is about everybody and the objects of `bucket`.
pub fn policy(statements: &[Value]) -> String {
    let complete = |statement: &Value| {
        let mut whole = json!({"Principal": "*", "Resource": "arn:aws:s3:::bucket/*"});
        whole.as_object_mut().unwrap().extend(statement.as_object().unwrap().clone());
        whole
    };
    json!({"Statement": Value::from_iter(statements.iter().map(complete))}).to_string()
}
