//! [`Poll`]: the agent's one waiting request, which brings changes of the desired state and questions.

use crate::answers::Answers;
use crate::cloud::Cloud;
use anyhow::Context;
use host_state::DesiredHostState;
use host_state::sync::{Mirror, SyncResponse};
use tokio::sync::watch;

/// A desired state that has come.
pub struct Desired {
    pub state: DesiredHostState,
    /// False if only other hosts' ports, or the peers, have changed.
    pub has_local_changes: bool,
}

/// The polling side of [`host_state::sync`].
pub struct Poll {
    cloud: Cloud,
    mirror: Mirror,
    answers: Answers,
    /// The cloud is of release adac8ea: it sends whole states, and questions need a request of their own.
    is_legacy: watch::Sender<bool>,
}

impl Poll {
    pub fn new(cloud: Cloud, answers: Answers) -> Poll {
        let is_legacy = watch::Sender::new(false);
        Poll { cloud, mirror: Mirror::default(), answers, is_legacy }
    }

    /// True while questions do not come with this poll.
    pub fn legacy(&self) -> watch::Receiver<bool> {
        self.is_legacy.subscribe()
    }

    /// Waits for another state than `version`, and answers questions. `None`: none has come so far.
    pub async fn next(&mut self, version: &str) -> anyhow::Result<Option<Desired>> {
        const UNREADABLE: &str = "the desired state cannot be read";

        // Replies are sent once: a body that the cloud refuses must not block all later ones.
        let request = self.mirror.request(version, self.answers.replies().await);

        // It is tried each time, because the cloud may have been upgraded or rolled back.
        let response = self.cloud.sync(&request).await?;
        self.is_legacy.send_replace(response.is_none());

        let Some(body) = response else {
            let Some(body) = self.cloud.get(&format!("/state?version={version}")).await? else {
                return Ok(None);
            };
            let state = serde_json::from_slice(&body).context(UNREADABLE)?;
            return Ok(Some(Desired { state, has_local_changes: true }));
        };
        let Some(body) = body else { return Ok(None) };
        let SyncResponse { update, questions } = serde_json::from_slice(&body).context(UNREADABLE)?;
        self.answers.take(questions);

        let Some(update) = update else { return Ok(None) };
        let has_local_changes = update.local.content.is_some();
        let state = self.mirror.apply(update).context("the cloud left out a part that this host lacks")?;
        Ok(Some(Desired { state, has_local_changes }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::folder::Folder;
    use crate::trust::Trust;
    use serde_json::{Value, json};
    use std::io::{BufRead, BufReader, Read, Write};
    use std::net::TcpListener;

    /// Answers one request. Returns its first line and its body.
    fn serve(listener: &TcpListener, status: u16, body: &Value) -> String {
        let mut stream = BufReader::new(listener.accept().unwrap().0);
        let head: Vec<String> =
            (&mut stream).lines().map(Result::unwrap).take_while(|l| !l.is_empty()).collect();
        let length = head.iter().find_map(|l| l.strip_prefix("content-length: ")?.parse().ok());
        let mut request = head[0].clone();
        (&mut stream).take(length.unwrap_or(0)).read_to_string(&mut request).unwrap();

        let body = if body.is_null() { String::new() } else { body.to_string() };
        let head = format!("HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: {}", body.len());
        write!(stream.get_mut(), "{head}\r\n\r\n{body}").unwrap();
        request
    }

    #[tokio::test]
    async fn it_takes_whole_states_until_the_cloud_is_upgraded() {
        let dir = tempfile::tempdir().unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}/compute", listener.local_addr().unwrap());
        let responses = [
            // The request for a CA, then `sync`.
            (404, json!({})),
            (404, json!({})),
            (200, json!({"version": "1-a", "servers": []})),
            (200, json!({"update": null, "questions": [{"id": 7, "server": "s", "about": "diagnostics"}]})),
            (304, Value::Null),
        ];
        let server =
            std::thread::spawn(move || responses.map(|(status, body)| serve(&listener, status, &body)));
        let trust = Trust::open(dir.path(), "h", "secret", false).unwrap();
        let cloud = Cloud::new(&url, dir.path().join("members"), "h", trust).unwrap();
        let (hypervisor, _) = tokio::sync::mpsc::channel(1);
        let mut poll = Poll::new(cloud, Answers::new(Folder(dir.path().into()), hypervisor));

        assert_eq!(poll.next("0").await.unwrap().unwrap().state.version, "1-a");
        assert!(*poll.legacy().borrow());
        assert!(poll.next("1-a").await.unwrap().is_none() && !*poll.legacy().borrow());
        assert!(poll.next("1-a").await.unwrap().is_none());
        let [_, _, whole, _, replies] = server.join().unwrap();
        assert!(whole.starts_with("GET /compute/agents/h/state?version=0 "), "{whole}");
        assert!(replies.contains(r#""replies":[{"id":7,"#), "{replies}");
    }
}
