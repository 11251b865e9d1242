//! Requests that can list all members of a load balancer. They may be larger than the API's other bodies.

use crate::shell::Shell;
use bytes::Bytes;
use http::{Body, Limits};
use http_core::{Answer, Fault, Method, Request};
use tokio::time::timeout;

/// It has room for the most members that a balancer can have, each with a long name.
const BYTES_MAX: usize = 1 << 20;
/// Each user of the service may read this.
const TOKEN_CHECK_PATH: &str = "/load-balancer/v2/lbaas/providers";

/// True for such a request. The server leaves its body to [`read`].
pub fn applies_to(request: &Request) -> bool {
    let Some(path) = request.path.strip_prefix("/load-balancer/") else { return false };
    let segments: Vec<&str> = path.trim_end_matches('/').split('/').collect();
    matches!(
        (request.method, &segments[..]),
        (Method::Post, [_, "lbaas", "loadbalancers" | "listeners" | "pools" | "l7policies"])
            | (Method::Put, [_, "lbaas", "pools", _, "members"])
    )
}

/// Only a client that has logged in can make the cloud hold a large body.
async fn check_token(shell: &Shell, request: &Request) -> Result<(), Answer> {
    let check = Request {
        method: Method::Get,
        path: TOKEN_CHECK_PATH.to_owned(),
        query: String::new(),
        headers: request.headers.iter().filter(|(name, _)| name == "x-auth-token").cloned().collect(),
        ..request.clone()
    };
    let answer = shell.requests.request(check).await;
    if answer.status == 200 { Ok(()) } else { Err(answer) }
}

/// The whole body, or the refusal of its request.
pub async fn read(shell: &Shell, request: &Request, mut body: Body) -> Result<Bytes, Answer> {
    let limits = Limits::default();
    let refusal = |fault: Fault| cloud_core::service::refusal(request, &fault);

    let collect = async {
        let mut bytes = Vec::new();
        while let Some(piece) = body.next().await.map_err(refusal)? {
            let length = bytes.len() + piece.len();
            if length > BYTES_MAX {
                let message = format!("Request is too large. Larger than {BYTES_MAX} bytes.");
                return Err(refusal(Fault::new(413, message)));
            }
            if bytes.len() <= limits.body_bytes && length > limits.body_bytes {
                check_token(shell, request).await?;
            }
            bytes.extend_from_slice(&piece);
        }

        Ok(Bytes::from(bytes))
    };
    let collected = timeout(limits.body_time, collect).await;
    collected.unwrap_or_else(|_| Err(refusal(Fault::new(408, "The request's body did not come in time."))))
}
