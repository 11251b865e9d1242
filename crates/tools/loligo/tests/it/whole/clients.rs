//! Just enough of a client for the cloud and for S3.

use super::cluster::{Cluster, LIMIT, wait_until};
use rusty_s3::{Credentials, S3Action, UrlStyle};
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::net::TcpStream;
use url::{Position, Url};

struct Response {
    head: String,
    body: Vec<u8>,
}

/// A request that must succeed. With HTTP/1.0 the answer is not chunked, and ends with its connection.
#[track_caller]
fn request(method: &str, url: &Url, headers: &str, body: &[u8]) -> Response {
    let host = url.authority();
    let target = &url[Position::BeforePath..];
    let length = body.len();
    let head =
        format!("{method} {target} HTTP/1.0\r\nhost: {host}\r\ncontent-length: {length}\r\n{headers}\r\n");

    let mut stream = TcpStream::connect(host).unwrap();
    stream.set_read_timeout(Some(LIMIT)).unwrap();
    stream.write_all(&[head.as_bytes(), body].concat()).unwrap();
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).unwrap();

    let end_of_head = answer.windows(4).position(|bytes| bytes == b"\r\n\r\n").unwrap();
    let body = answer.split_off(end_of_head + 4);
    let head = String::from_utf8(answer).unwrap();
    let status = head.split(' ').nth(1).unwrap();
    assert!(status.starts_with('2'), "{method} {target}: {status} {}", String::from_utf8_lossy(&body));

    Response { head, body }
}

const JSON: &str = "content-type: application/json\r\n";

/// The cloud's administrator.
pub struct Cloud {
    url: Url,
    token: String,
}

impl Cloud {
    pub fn log_in(cluster: &Cluster) -> Cloud {
        let openrc = cluster.exports("openrc");
        let url: Url = openrc["OS_AUTH_URL"].parse().unwrap();

        let domain = json!({"name": "Default"});
        let user = json!({"name": "admin", "password": openrc["OS_PASSWORD"], "domain": domain});
        let identity = json!({"methods": ["password"], "password": {"user": user}});
        let scope = json!({"project": {"name": "admin", "domain": domain}});
        let login = json!({"auth": {"identity": identity, "scope": scope}}).to_string();
        let response =
            request("POST", &url.join("/identity/v3/auth/tokens").unwrap(), JSON, login.as_bytes());

        let token = response.head.lines().find_map(|line| line.strip_prefix("x-subject-token: ")).unwrap();
        Cloud { url, token: token.to_owned() }
    }

    #[track_caller]
    fn send(&self, method: &str, path: &str, content_type: &str, body: &[u8]) -> Vec<u8> {
        let headers = format!("x-auth-token: {}\r\n{content_type}", self.token);
        request(method, &self.url.join(path).unwrap(), &headers, body).body
    }

    #[track_caller]
    pub fn get(&self, path: &str) -> Value {
        serde_json::from_slice(&self.download(path)).unwrap()
    }

    /// Null for an answer without a body.
    #[track_caller]
    pub fn post(&self, path: &str, body: Value) -> Value {
        let answer = self.send("POST", path, JSON, body.to_string().as_bytes());
        if answer.is_empty() { Value::Null } else { serde_json::from_slice(&answer).unwrap() }
    }

    #[track_caller]
    pub fn upload(&self, path: &str, bytes: &[u8]) {
        self.send("PUT", path, "content-type: application/octet-stream\r\n", bytes);
    }

    #[track_caller]
    pub fn download(&self, path: &str) -> Vec<u8> {
        self.send("GET", path, "", &[])
    }

    /// Waits until the server at a path rests in a status.
    pub fn wait_for_server(&self, path: &str, status: &str) {
        wait_until(&format!("the server to be {status}"), || {
            let server = &self.get(path)["server"];
            assert_ne!(server["status"], "ERROR", "{server}");
            server["status"] == status && server["OS-EXT-STS:task_state"].is_null()
        });
    }
}

/// A bucket of S3's first user.
pub struct Bucket {
    bucket: rusty_s3::Bucket,
    credentials: Credentials,
}

impl Bucket {
    pub fn create(cluster: &Cluster, name: &'static str) -> Bucket {
        let s3rc = cluster.exports("s3rc");
        let endpoint = s3rc["AWS_ENDPOINT_URL"].parse().unwrap();
        let bucket = rusty_s3::Bucket::new(endpoint, UrlStyle::Path, name, "us-east-1").unwrap();
        let credentials = Credentials::new(&s3rc["AWS_ACCESS_KEY_ID"], &s3rc["AWS_SECRET_ACCESS_KEY"]);

        request("PUT", &bucket.create_bucket(&credentials).sign(LIMIT), "", &[]);
        Bucket { bucket, credentials }
    }

    pub fn put(&self, key: &str, bytes: &[u8]) {
        request("PUT", &self.bucket.put_object(Some(&self.credentials), key).sign(LIMIT), "", bytes);
    }

    pub fn get(&self, key: &str) -> Vec<u8> {
        request("GET", &self.bucket.get_object(Some(&self.credentials), key).sign(LIMIT), "", &[]).body
    }
}
