//! Requests that may be larger than the API's other bodies: those that can list all members of a load
//! balancer, and those with a guest's TPM or UEFI variables.

use crate::shell::Shell;
use bytes::Bytes;
use http::{Body, Limits};
use http_core::{Answer, Fault, Method, Request};
use tokio::time::timeout;

/// Each user of the service may read this.
const TOKEN_CHECK_PATH: &str = "/load-balancer/v2/lbaas/providers";

#[derive(Clone, Copy)]
enum Content {
    Members,
    GuestState,
}

impl Content {
    fn of(request: &Request) -> Option<Content> {
        let segments: Vec<&str> = request.path.trim_matches('/').split('/').collect();
        match (request.method, &segments[..]) {
            (
                Method::Post,
                ["load-balancer", _, "lbaas", "loadbalancers" | "listeners" | "pools" | "l7policies"],
            )
            | (Method::Put, ["load-balancer", _, "lbaas", "pools", _, "members"]) => Some(Content::Members),
            (Method::Post, ["compute", "agents", _, "tpm" | "uefi"])
            | (Method::Put, ["compute", "operator", "servers", _, "machine"]) => Some(Content::GuestState),
            _ => None,
        }
    }

    fn bytes_max(self) -> usize {
        match self {
            // It has room for the most members that a balancer can have, each with a long name.
            Content::Members => 1 << 20,
            // It has room for the largest state and variables that an agent reports, in base64.
            Content::GuestState => 4 << 20,
        }
    }
}

/// True for such a request. The server leaves its body to [`read`].
pub fn applies_to(request: &Request) -> bool {
    Content::of(request).is_some()
}

/// Only a client that has logged in can make the cloud hold a large body.
async fn check_caller(shell: &Shell, request: &Request, content: Content) -> Result<(), Answer> {
    let (check, expected) = match content {
        Content::Members => {
            let check = Request {
                method: Method::Get,
                path: TOKEN_CHECK_PATH.to_owned(),
                query: String::new(),
                headers: request.headers.iter().filter(|(name, _)| name == "x-auth-token").cloned().collect(),
                ..request.clone()
            };
            (check, 200)
        }
        // These routes check their caller before they refuse an empty body.
        Content::GuestState => (Request { body: Bytes::from_static(b"{}"), ..request.clone() }, 400),
    };

    let answer = shell.requests.request(check).await;
    if answer.status == expected { Ok(()) } else { Err(answer) }
}

/// The whole body, or the refusal of its request.
pub async fn read(shell: &Shell, request: &Request, mut body: Body) -> Result<Bytes, Answer> {
    let content = Content::of(request).expect("`applies_to` has chosen the request");
    let bytes_max = content.bytes_max();
    let limits = Limits::default();
    let refusal = |fault: Fault| cloud_core::service::refusal(request, &fault);

    let collect = async {
        let mut bytes = Vec::new();
        while let Some(piece) = body.next().await.map_err(refusal)? {
            let length = bytes.len() + piece.len();
            if length > bytes_max {
                let message = format!("Request is too large. Larger than {bytes_max} bytes.");
                return Err(refusal(Fault::new(413, message)));
            }
            if bytes.len() <= limits.body_bytes && length > limits.body_bytes {
                check_caller(shell, request, content).await?;
            }
            bytes.extend_from_slice(&piece);
        }

        Ok(Bytes::from(bytes))
    };
    let collected = timeout(limits.body_time, collect).await;
    collected.unwrap_or_else(|_| Err(refusal(Fault::new(408, "The request's body did not come in time."))))
}
