//! Files of images between a client's socket and Ceph, past the machine (`cloud_core::image::Flow`).

use crate::disks::{Fail, Stop, files};
use crate::inspection::{Claim, pass};
use crate::shell::Shell;
use crate::transfers::Transfer;
use cloud_core::ClientResponse;
use cloud_core::image::{Content, Flow};
use cloud_core::members::Command;
use host_state::incarnation::INCARNATION_HEADER;
use http::{Body, Reply, Source};
use http_core::{Answer, Fault, Form, Request};
use runtime::{System, spawn_local};
use std::convert::Infallible;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::sleep;

/// Pieces between the socket and the cluster's client. A piece has 512 KiB at most.
const QUEUE: usize = 2;
/// While there is no majority, the end of an upload is reported again, so often and in such steps.
const REPORT_ATTEMPTS: u32 = 60;
const REPORT_RETRY_DELAY: Duration = Duration::from_secs(5);
/// Between two reports to the leader that an upload goes on.
const REPORT: Duration = Duration::from_secs(5);

/// Tells an agent where the members are, and their CAs. They are no secret, but nobody else needs them.
fn with_members(shell: &Shell, request: &Request, answer: Answer) -> Answer {
    if !request.path.starts_with("/compute/agents/") || answer.status >= 400 {
        return answer;
    }

    let membership = shell.membership.borrow();
    let serving = membership.members.iter().filter(|m| m.node.is_some() && !m.is_leaving);
    let shared = membership.shared_address.filter(|shared| !shared.ip().is_unspecified());
    let addresses: Vec<String> = serving.map(|m| m.api).chain(shared).map(|at| at.to_string()).collect();
    let answer = answer.with(host_state::MEMBERS_HEADER, addresses.join(","));
    match shell
        .requests
        .raft_group
        .machine()
        .state()
        .tls_roots()
        .filter(|_| request.host.starts_with("https:"))
    {
        Some(roots) => answer.with(tls_core::OFFER_HEADER, roots.pins().to_string()),
        None => answer,
    }
}

/// Tells an agent which incarnation answers, also while it looks for a member.
async fn with_incarnation(shell: &Shell, request: &Request, answer: Answer) -> Answer {
    let is_agents = request.path.starts_with("/compute/agents/");
    if !is_agents && request.path != "/compute/" {
        return answer;
    }

    // Only such a response can command an agent.
    if is_agents && answer.status == 200 {
        shell.ownership.checked().await;
    }

    match shell.ownership.incarnation() {
        Some(incarnation) => answer.with(INCARNATION_HEADER, incarnation.to_string()),
        None => answer,
    }
}

/// Answers a request that may come with a file, or want one.
pub async fn serve(shell: Rc<Shell>, request: Request, body: Option<Body>) -> Reply {
    let head = Request { body: Default::default(), ..request.clone() };
    let ClientResponse { answer, flow } = shell.requests.request_with_flow(request).await;
    let answer = with_members(&shell, &head, answer);
    let answer = with_incarnation(&shell, &head, answer).await;

    match (flow, body) {
        (Some(Flow::Store { image, format, stores_mismatch, ticket, project }), Some(body)) => {
            // (As a task: it has to end well although the client goes away.)
            let stored = spawn_local(async move {
                let claim = Claim { format: &format, is_enforced: !stores_mismatch };
                let work = shell
                    .job_runner
                    .upload(&image, store(&shell, image.clone(), claim, &ticket, project, body));
                tokio::select! {
                    stored = work => stored,
                    never = report(&shell, &ticket) => match never {},
                }
            });

            match stored.await {
                Ok(Ok(())) => answer.into(),
                Ok(Err(fault)) => refuse(&fault, &head),
                Err(_) => refuse(&Fault::new(500, "The file was not stored."), &head),
            }
        }
        (Some(Flow::Send { image, range, project }), _) => match shell.downloads.admit(project) {
            Ok(transfer) => Reply { answer, file: Some(send(shell, image, range, transfer)) },
            Err(fault) => refuse(&fault, &head),
        },
        (_, Some(body)) => {
            body.refuse().await;
            answer.into()
        }
        _ => answer.into(),
    }
}

fn refuse(fault: &Fault, request: &Request) -> Reply {
    Form::Image.answer(fault, request, "").into()
}

/// The machine's verdict on the end of an upload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Taken,
    /// It is not in the log, and never will be.
    Void,
    /// It may be in the log. So the file must stay; it goes with its image, or with the next upload.
    Unknown,
}

/// The verdict of an answer. A ticket is also void when an earlier attempt used it, whose answer was lost.
fn verdict(attempt: u32, status: u16) -> Option<Verdict> {
    match status {
        204 => Some(Verdict::Taken),
        503 => None,
        410 if attempt == 0 => Some(Verdict::Void),
        _ => Some(Verdict::Unknown),
    }
}

/// Tells the machine how an upload ended.
async fn report_end(shell: &Shell, ticket: &str, end: &Result<Content, String>) -> Verdict {
    for attempt in 0..REPORT_ATTEMPTS {
        let mut request = Flow::ended(ticket, end);
        System::random(&mut request.random);
        if let Some(verdict) = verdict(attempt, shell.requests.request(request).await.status) {
            return verdict;
        }
        sleep(REPORT_RETRY_DELAY).await;
    }

    Verdict::Unknown
}

/// Keeps the leader from giving an upload up.
async fn report(shell: &Shell, ticket: &str) -> Infallible {
    loop {
        sleep(REPORT).await;
        // (The upload's end finds out whether it still counts.)
        let _ = shell.requests.command(&Command::ReportUpload(ticket.to_owned())).await;
    }
}

/// The RBD id of what an earlier upload has left under the image's name. The ticket is checked afterwards: an
/// upload that was given up must not take the file of a later one for a leftover.
async fn leftover(shell: &Shell, image: String, ticket: &str) -> Result<Option<String>, Fault> {
    let found = shell.ownership.run_in_images(|images| files::find(images, image)).await;
    let found = found.map_err(|fail| not_stored(&fail))?;
    shell.requests.command(&Command::ReportUpload(ticket.to_owned())).await?;
    Ok(found)
}

fn not_stored(fail: &Fail) -> Fault {
    Fault::new(if fail.again { 503 } else { 400 }, format!("The image's file was not stored: {}", fail.why))
}

async fn store(
    shell: &Shell,
    image: String,
    claim: Claim<'_>,
    ticket: &str,
    project: String,
    mut body: Body,
) -> Result<(), Fault> {
    let mut transfer = match shell.uploads.admit(project) {
        Ok(transfer) => transfer,
        Err(fault) => return Err(give_up(shell, ticket, body, fault).await),
    };
    transfer.start().await;

    let leftover = match leftover(shell, image.clone(), ticket).await {
        Ok(leftover) => leftover,
        Err(fault) => return Err(give_up(shell, ticket, body, fault).await),
    };

    let length = body.length();
    let (to, pieces) = mpsc::channel(QUEUE);
    let (filled, is_filled) = oneshot::channel::<Result<Content, Fail>>();
    let (stays, does_stay) = oneshot::channel::<bool>();
    let committed = async move |content| {
        let _ = filled.send(content);
        // (A cloud that stops says nothing, although the commit may be made.)
        does_stay.await.unwrap_or(true)
    };

    let ownership = shell.ownership.clone();
    let stored = spawn_local(async move {
        let order = ownership.ceph.storage(|storage| storage.images.order);
        let work = move |images| files::store(images, image, order, leftover, length, pieces, committed);
        ownership.run_in_images(work).await
    });

    let passed = pass(&mut body, claim, (), &Stop::default(), to).await;
    let filled = is_filled.await;
    if let (Ok(Some(finding)), Ok(Ok(content))) = (&passed, &filled) {
        let verdict = report_end(shell, ticket, &Ok(finding.applied_to(content.clone()))).await;
        let _ = stays.send(verdict != Verdict::Void);

        // (For a file that counts, only the closing of its image is left.)
        if verdict != Verdict::Taken {
            let _ = stored.await;
        }

        return match verdict {
            Verdict::Taken => Ok(()),
            Verdict::Void => Err(Fault::new(410, "The image was deleted, or its upload was given up.")),
            Verdict::Unknown => Err(Fault::busy("The cloud had no majority. Look at the image's status.")),
        };
    }

    let _ = stays.send(false);
    let fault = match (passed, filled, stored.await) {
        (Err(fault), ..) => fault,
        (_, Ok(Err(fail)), _) | (.., Ok(Err(fail))) => not_stored(&fail),
        _ => Fault::busy("The image's file was not stored."),
    };
    Err(give_up(shell, ticket, body, fault).await)
}

/// Ends an upload without a file. The image waits for another one.
async fn give_up(shell: &Shell, ticket: &str, body: Body, fault: Fault) -> Fault {
    // The reason may quote the file, so it is cut short.
    report_end(shell, ticket, &Err(fault.message.chars().take(1000).collect())).await;
    body.refuse().await;
    fault
}

fn send(shell: Rc<Shell>, image: String, range: Range<u64>, mut transfer: Transfer) -> Source {
    let length = range.end - range.start;
    let (to, pieces) = mpsc::channel(QUEUE);
    spawn_local(async move {
        tokio::select! {
            () = transfer.start() => {}
            () = to.closed() => return,
        }
        let work = move |images| files::load(images, image, range, to);
        if let Err(Fail { why, .. }) = shell.ownership.run_in_images(work).await {
            tracing::warn!("a download broke off: {why}");
        }
    });
    Source { length, pieces }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_upload_that_may_be_committed_is_never_void() {
        assert_eq!(verdict(0, 410), Some(Verdict::Void));
        assert_eq!((verdict(0, 503), verdict(1, 410)), (None, Some(Verdict::Unknown)));
        assert_eq!((verdict(0, 500), verdict(1, 204)), (Some(Verdict::Unknown), Some(Verdict::Taken)));
    }
}
