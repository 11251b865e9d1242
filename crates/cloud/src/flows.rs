//! Files of images between a client's socket and Ceph, past the machine (`cloud_core::image::Flow`).

use crate::ceph::{Ceph, User};
use crate::disks::{Fail, files};
use crate::shell::Shell;
use cloud_core::image::{Content, Flow};
use http::{Body, Reply, Source};
use http_core::{Answer, Fault, Form, Request};
use runtime::System;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::task::spawn_local;
use tokio::time::sleep;

/// Pieces between the socket and the cluster's client. A piece has some 400 KiB at most.
const QUEUE: usize = 16;
/// Pieces of 8 MiB on their way to a client.
const QUEUE_OUT: usize = 1;
/// While there is no majority, the end of an upload is told again, so often and in such steps.
const TELL_AGAIN: u32 = 60;
const TELL_PAUSE: Duration = Duration::from_secs(5);

/// Answers a request that may come with a file, or want one.
pub async fn serve(shell: Rc<Shell>, request: Request, body: Option<Body>) -> Reply {
    let asked = Request { body: Default::default(), ..request.clone() };
    let mut answer = shell.ask(request).await;
    match (Flow::take(&mut answer), body) {
        (Some(Flow::Store { image, ticket }), Some(body)) => {
            // (As a task: it has to end well although the client goes away.)
            let stored = spawn_local(store(shell, image, ticket, body));
            match stored.await {
                Ok(Ok(())) => answer.into(),
                Ok(Err(fault)) => refuse(&fault, &asked),
                Err(_) => refuse(&Fault::new(500, "The file was not stored."), &asked),
            }
        }
        (Some(Flow::Send { image, size }), _) => {
            Reply { answer, file: Some(send(shell.ceph(), image, size)) }
        }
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

/// Tells the machine how an upload ended; true when the file counts.
async fn tell(shell: &Shell, ticket: &str, end: &Result<Content, String>) -> Answer {
    for _ in 0..TELL_AGAIN {
        let mut request = Flow::ended(ticket, end);
        System::random(&mut request.dice);
        let answer = shell.ask(request).await;
        if answer.status != 503 {
            return answer;
        }
        sleep(TELL_PAUSE).await;
    }
    Answer::empty(503)
}

async fn store(shell: Rc<Shell>, image: String, ticket: String, mut body: Body) -> Result<(), Fault> {
    let (length, (to, pieces)) = (body.length(), mpsc::channel(QUEUE));
    let (filled, is_filled) = oneshot::channel::<Result<Content, Fail>>();
    let (counts, does_count) = oneshot::channel::<bool>();
    let committed = async move |content| {
        let _ = filled.send(content);
        does_count.await.unwrap_or(false)
    };
    let ceph = shell.ceph();
    let stored = spawn_local(async move {
        let work = move |local| files::store(local, image, length, pieces, committed);
        ceph.run(User::Images, work).await
    });
    let mut fault = None;
    loop {
        match body.next().await {
            Ok(Some(piece)) => {
                // (It takes no more when it has failed. Its reason comes below.)
                if to.send(Some(piece)).await.is_err() {
                    body.refuse().await;
                    break;
                }
            }
            Ok(None) => {
                let _ = to.send(None).await;
                break;
            }
            Err(f) => {
                fault = Some(f);
                break;
            }
        }
    }
    drop(to);
    let end = match is_filled.await {
        Ok(end) => end,
        // (It ended before it had a file to speak of.)
        Err(_) => match stored.await {
            Ok(Err(fail)) => return Err(not_stored(&shell, &ticket, fail, fault).await),
            _ => return Err(not_stored(&shell, &ticket, Fail::later("the file was not stored"), fault).await),
        },
    };
    match end {
        Ok(content) => {
            let answer = tell(&shell, &ticket, &Ok(content)).await;
            let _ = counts.send(answer.status == 204);
            let _ = stored.await;
            match answer.status {
                204 => Ok(()),
                status => Err(Fault::new(status, "The image was deleted, or the cloud has no majority.")),
            }
        }
        Err(fail) => {
            let _ = counts.send(false);
            let _ = stored.await;
            Err(not_stored(&shell, &ticket, fail, fault).await)
        }
    }
}

/// The image waits for another upload. Gives what the client is told.
async fn not_stored(shell: &Shell, ticket: &str, fail: Fail, fault: Option<Fault>) -> Fault {
    tell(shell, ticket, &Err(fail.why.clone())).await;
    let status = if fail.again { 503 } else { 400 };
    fault.unwrap_or_else(|| Fault::new(status, format!("The image's file was not stored: {}", fail.why)))
}

fn send(ceph: Rc<Ceph>, image: String, size: u64) -> Source {
    let (to, pieces) = mpsc::channel(QUEUE_OUT);
    spawn_local(async move {
        let work = move |local| files::load(local, image, size, to);
        if let Err(Fail { why, .. }) = ceph.run(User::Images, work).await {
            tracing::warn!("a download broke off: {why}");
        }
    });
    Source { length: size, pieces }
}
