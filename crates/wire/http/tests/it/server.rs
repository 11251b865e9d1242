//! The server against raw sockets: what a client can do wrong, and what it is told.

use bytes::Bytes;
use http::{Client, DiscardLimit, Handler, Limits, Reply, Server, Source};
use http_core::Answer;
use serde_json::json;
use std::rc::Rc;
use std::time::Duration;
use tls::{Acceptor, Connector, INTERNAL_NAME, Stream, authority};
use tls_core::{Fingerprint, OFFER_HEADER};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Tells what it was asked.
fn mirror() -> Handler {
    Rc::new(|r, file| {
        Box::pin(async move {
            if r.path.ends_with("/hangs") {
                std::future::pending::<()>().await;
            }

            if r.path == "/events" {
                let (to, pieces) = tokio::sync::mpsc::channel(3);
                ["one", "two"].into_iter().for_each(|piece| to.try_send(piece.into()).unwrap());
                if r.query == "broken" {
                    Source::break_off(to).await;
                }
                let source = Source { length: Source::UNKNOWN_LENGTH, pieces };
                return Reply { answer: Answer::empty(200), file: Some(source) };
            }

            if let Some(mut file) = file {
                return match r.path.as_str() {
                    "/file/refused" => {
                        file.refuse().await;
                        Answer::empty(403).into()
                    }
                    "/file/dropped" => Answer::empty(403).into(),
                    "/file/drained" => {
                        let [bytes, millis] =
                            ["bytes", "ms"].map(|key| r.query(key).unwrap().parse().unwrap());
                        file.draining(DiscardLimit { bytes, time: Duration::from_millis(millis) })
                            .refuse()
                            .await;
                        Answer::empty(403).into()
                    }
                    _ => echo(&mut file).await,
                };
            }

            let headers: Vec<&String> = r.headers.iter().map(|(k, _)| k).collect();
            Answer::json(
                201,
                &json!({
                    "path": r.path, "query": r.query, "body": r.body.len(), "host": r.host, "headers": headers,
                    "id": r.id, "dice": r.random != [0; 32],
                }),
            )
            .into()
        })
    })
}

/// Sends a file back as it comes.
async fn echo(file: &mut http::Body) -> Reply {
    let length = file.length().unwrap_or(1 << 40);
    let (to, pieces) = tokio::sync::mpsc::channel(1);
    let mut all = Vec::new();
    loop {
        match file.next().await {
            Ok(Some(piece)) => all.push(piece),
            Ok(None) => break,
            Err(fault) => return Answer::empty(fault.status).into(),
        }
    }

    tokio::task::spawn_local(async move {
        for piece in all {
            let _ = to.send(piece).await;
        }
    });
    Reply { answer: Answer::empty(200), file: Some(Source { length, pieces }) }
}

fn limits() -> Limits {
    let soon = Duration::from_millis(200);
    Limits {
        connections: 2,
        body_bytes: 100,
        head_time: soon,
        body_time: soon,
        answer_time: soon,
        refusal: |request, fault| Answer::text(fault.status, "text/plain", format!("at {}", request.path)),
        ..Limits::default()
    }
}

async fn send_raw(server: &Server, text: &str) -> String {
    let mut s = TcpStream::connect(server.addr()).await.unwrap();
    s.write_all(text.as_bytes()).await.unwrap();
    let mut response = String::new();
    let _ = s.read_to_string(&mut response).await;
    response
}

fn run(test: impl AsyncFnOnce(Server)) {
    run_with(limits(), &Acceptor::default(), test);
}

fn run_with(limits: Limits, tls: &Acceptor, test: impl AsyncFnOnce(Server)) {
    let rt = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    tokio::task::LocalSet::new().block_on(&rt, async {
        let any = ([127, 0, 0, 1], 0).into();
        let is_file = |r: &http_core::Request| r.path.starts_with("/file");
        test(Server::listen(any, "identity", limits, is_file, mirror(), tls).await.unwrap()).await;
    });
}

#[test]
fn a_request_becomes_a_value_without_the_headers_that_nobody_may_claim() {
    run_with(with_long_timeouts(2), &Acceptor::default(), async |server| {
        let response = send_raw(
            &server,
            "POST /v3/x?a=b HTTP/1.1\r\nhost: h:1\r\nx-roles: admin\r\nx-loligo-client: c\r\nX-User-Id: u\r\n\
             X-Auth-Token: t\r\nconnection: close\r\ncontent-length: 2\r\n\r\n{}",
        )
        .await;

        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        let body: serde_json::Value = serde_json::from_str(body).unwrap();
        assert!(head.starts_with("HTTP/1.1 201 "), "{head}");
        assert_eq!(body["headers"], json!(["x-auth-token", http_core::CLIENT_HEADER]));
        assert_eq!(
            (&body["path"], &body["query"], &body["body"]),
            (&json!("/v3/x"), &json!("a=b"), &json!(2))
        );
        assert_eq!((&body["host"], &body["dice"]), (&json!("http://h:1"), &json!(true)));

        let id = body["id"].as_str().unwrap();
        assert!(id.len() == 40 && head.contains(&format!("x-openstack-request-id: {id}")), "{head}");
    });
}

#[test]
fn a_stream_of_unknown_length_ends_with_its_sender() {
    run_with(with_long_timeouts(2), &Acceptor::default(), async |server| {
        let response =
            send_raw(&server, "GET /events HTTP/1.1\r\nhost: h\r\nconnection: close\r\n\r\n").await;
        assert!(response.ends_with("\r\n\r\n3\r\none\r\n3\r\ntwo\r\n0\r\n\r\n"), "{response}");
    });
}

#[test]
fn a_stream_that_is_broken_off_has_no_end() {
    run_with(with_long_timeouts(2), &Acceptor::default(), async |server| {
        let response =
            send_raw(&server, "GET /events?broken HTTP/1.1\r\nhost: h\r\nconnection: close\r\n\r\n").await;
        assert!(!response.ends_with("0\r\n\r\n"), "{response}");
    });
}

#[test]
fn a_cookie_reaches_only_the_paths_that_want_it() {
    let more_headers =
        |path: &str| -> &'static [&'static str] { if path == "/page" { &["cookie"] } else { &[] } };
    run_with(Limits { more_headers, ..with_long_timeouts(2) }, &Acceptor::default(), async |server| {
        for (path, is_kept) in [("/page", true), ("/api", false)] {
            let request =
                format!("GET {path} HTTP/1.1\r\nhost: h\r\ncookie: a=é\r\nconnection: close\r\n\r\n");
            assert_eq!(send_raw(&server, &request).await.contains("\"cookie\""), is_kept, "{path}");
        }
    });
}

#[test]
fn a_draining_server_answers_its_clients_and_ignores_new_ones() {
    run_with(Limits::default(), &Acceptor::default(), async |server| {
        let request = b"GET / HTTP/1.1\r\nhost: h\r\n\r\n";
        let mut idle = TcpStream::connect(server.addr()).await.unwrap();
        idle.write_all(request).await.unwrap();
        idle.readable().await.unwrap();

        let mut late = TcpStream::connect(server.addr()).await.unwrap();
        let clients = async {
            // The idle connection is closed only after the drain has begun.
            let mut response = String::new();
            idle.read_to_string(&mut response).await.unwrap();
            assert!(response.starts_with("HTTP/1.1 201 ") && !response.contains("connection: close"));
            late.write_all(request).await.unwrap();
            response.clear();
            late.read_to_string(&mut response).await.unwrap();
            assert!(response.starts_with("HTTP/1.1 201 ") && response.contains("connection: close"));
        };
        tokio::join!(server.drain(), clients);
        let new = tokio::time::timeout(Duration::from_millis(100), TcpStream::connect(server.addr())).await;
        assert!(new.is_err(), "it was accepted or refused: {new:?}");
    });
}

#[test]
fn nobody_can_make_it_wait_or_hold_much() {
    run(async |server| {
        let head = "POST / HTTP/1.1\r\nhost: <b>\r\nconnection: close\r\n";
        let large = format!("{head}content-length: 101\r\n\r\n{}", "x".repeat(101));
        let refusal = send_raw(&server, &large).await;
        assert!(refusal.starts_with("HTTP/1.1 413 ") && refusal.ends_with("at /"), "{refusal}");
        assert!(
            send_raw(&server, &format!("{head}content-length: 9\r\n\r\n1"))
                .await
                .starts_with("HTTP/1.1 408 ")
        );

        assert!(
            send_raw(&server, "GET /hangs HTTP/1.1\r\nhost: h\r\nconnection: close\r\n\r\n")
                .await
                .starts_with("HTTP/1.1 503 ")
        );

        assert!(
            send_raw(&server, "BREW / HTTP/1.1\r\nhost: h\r\nconnection: close\r\n\r\n")
                .await
                .starts_with("HTTP/1.1 405 ")
        );

        let strange = send_raw(&server, &format!("{head}\r\n")).await;
        assert!(strange.contains("\"host\":\"http://127.0.0.1:"), "{strange}");

        let endless = format!("GET / HTTP/1.1\r\nhost: h\r\nx: {}", "x".repeat(200 << 10));
        assert!(!send_raw(&server, &endless).await.contains(" 201 "));

        // Connections that say nothing take all permits, and lose them.
        let idle = [TcpStream::connect(server.addr()).await, TcpStream::connect(server.addr()).await];
        assert!(
            send_raw(&server, "GET / HTTP/1.1\r\nhost: h\r\nconnection: close\r\n\r\n")
                .await
                .starts_with("HTTP/1.1 201 ")
        );

        drop(idle);
    });
}

#[test]
fn a_file_has_no_bound_and_is_never_held_whole() {
    run(async |server| {
        let file = Bytes::from("0123456789abcdef".repeat(10_000));
        let head = format!(
            "PUT /file HTTP/1.1\r\nhost: h\r\nconnection: close\r\ncontent-length: {}\r\n\r\n",
            file.len()
        );
        let response = send_raw(&server, &format!("{head}{}", String::from_utf8_lossy(&file))).await;
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        assert!(head.starts_with("HTTP/1.1 200 ") && head.contains("content-length: 160000"), "{head}");
        assert_eq!(body.as_bytes(), file);

        // The client is told that it sent for nothing, though it sent all.
        let refused = format!(
            "PUT /file/refused HTTP/1.1\r\nhost: h\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{}",
            300_000,
            "x".repeat(300_000)
        );
        assert!(send_raw(&server, &refused).await.starts_with("HTTP/1.1 403 "));

        // A piece that does not come, and a file that is shorter than it should be.
        let cut = "PUT /file HTTP/1.1\r\nhost: h\r\nconnection: close\r\ncontent-length: 9\r\n\r\n1";
        assert!(send_raw(&server, cut).await.starts_with("HTTP/1.1 408 "));

        let chunked = "PUT /file HTTP/1.1\r\nhost: h\r\nconnection: close\r\ntransfer-encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n";
        let response = send_raw(&server, chunked).await;
        assert!(
            response.contains("content-length: 1099511627776"),
            "the client sees that it is not whole: {response}"
        );
    });
}

fn with_certificate() -> (Acceptor, Fingerprint) {
    let now = tls::now();
    let tls = Acceptor::default();
    let cas = authority::create(now).unwrap();
    tls.serve(&authority::issue(&cas.api, &[INTERNAL_NAME.into()], now).unwrap(), None).unwrap();
    (tls, cas.fingerprint)
}

fn client(server: &Server) -> Client {
    Client::new(&format!("http://{}", server.addr()), Duration::from_secs(300)).unwrap()
}

#[test]
fn one_port_serves_both_and_then_refuses_plain_requests_on_old_connections_too() {
    let (tls, ca) = with_certificate();
    run_with(Limits::default(), &tls, async |server| {
        let plain = client(&server);
        let secure = client(&server).pinned(ca.clone().into());
        for (client, scheme, offer) in [(&plain, "http", Some(ca.to_string())), (&secure, "https", None)] {
            let answer = client.request("GET", "/", &[], Bytes::new()).await.unwrap();
            let body: serde_json::Value = serde_json::from_slice(&answer.body).unwrap();
            assert_eq!(body["host"], format!("{scheme}://{}", server.addr()));
            assert_eq!(answer.header(OFFER_HEADER), offer.as_deref());
        }

        let mut old = TcpStream::connect(server.addr()).await.unwrap();
        old.write_all(b"HEAD / HTTP/1.1\r\nhost: h\r\n\r\n").await.unwrap();
        old.read_u8().await.unwrap();
        tls.refuse_plain(true);
        old.write_all(b"GET / HTTP/1.1\r\nhost: h\r\nx-forwarded-proto: https\r\n\r\n").await.unwrap();

        let mut response = String::new();
        old.read_to_string(&mut response).await.unwrap();
        assert!(response.contains("HTTP/1.1 400 ") && response.contains("Use https://"), "{response}");

        let file = Bytes::from("0123456789abcdef".repeat(100_000));
        assert!(secure.request("PUT", "/file", &[], file.clone()).await.unwrap().body == file);
    });
}

#[test]
fn a_stalled_handshake_loses_its_permit() {
    let (tls, _) = with_certificate();
    run_with(limits(), &tls, async |server| {
        // A record that never ends, and one that is no handshake.
        for begun in ["\x16\x03\x01\x02\x00", "\x16 is no TLS", ""] {
            assert!(!send_raw(&server, begun).await.contains("HTTP"));
        }
    });
}

#[test]
fn agents_wait_apart_from_other_clients_and_a_tls_client_keeps_its_connection() {
    let (tls, ca) = with_certificate();
    let is_agents = |r: &http_core::Request| r.path.starts_with("/agent");
    run_with(Limits { connections: 1, is_agents, ..Limits::default() }, &tls, async |server| {
        let mut waiting = Vec::new();
        for _ in 0..3 {
            let mut agent = TcpStream::connect(server.addr()).await.unwrap();
            agent.write_all(b"GET /agent/hangs HTTP/1.1\r\nhost: h\r\n\r\n").await.unwrap();
            waiting.push(agent);
        }

        // A second connection would wait for the first one's permit.
        let secure = client(&server).pinned(ca.into());
        for _ in 0..3 {
            assert_eq!(secure.request("GET", "/", &[], Bytes::new()).await.unwrap().status, 201);
        }
    });
}

#[test]
fn hundreds_connect_while_the_server_is_busy() {
    run(async |server| {
        // This blocks the server's thread, so only the kernel's queue takes them.
        let connect = |_| std::net::TcpStream::connect_timeout(&server.addr(), Duration::from_secs(5));
        let connections: Result<Vec<_>, _> = (0..400).map(connect).collect();
        connections.unwrap();
    });
}

/// More than the sockets' buffers hold, so that a client can send it only if the server reads.
const LARGE: usize = 20 << 20;
const HOUR: Duration = Duration::from_secs(3600);
/// Only ends a test that hangs.
const TIMEOUT: Duration = Duration::from_secs(120);

async fn connect(server: &Server, ca: Option<&Fingerprint>) -> Box<dyn Stream> {
    let tcp = TcpStream::connect(server.addr()).await.unwrap();
    match ca {
        Some(ca) => Connector::new(ca.clone().into()).connect(tcp).await.unwrap(),
        None => Box::new(tcp),
    }
}

/// The head of the response, for a client that reads only after it has sent everything, as Python's do.
async fn send_then_read(mut stream: &mut dyn Stream, start: &str, length: usize) -> std::io::Result<String> {
    stream.write_all(format!("{start}\r\nhost: h\r\ncontent-length: {length}\r\n\r\n").as_bytes()).await?;
    stream.write_all(&vec![0; length]).await?;
    stream.flush().await?;

    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(AsyncReadExt::read_u8(&mut stream).await?.into());
    }

    Ok(head)
}

/// Sends chunks without an end, with a pause after each. Gives the bytes sent until the server hung up.
async fn flood(mut stream: Box<dyn Stream>, start: &str, chunk_bytes: usize, pause: Duration) -> usize {
    let head = format!("{start} HTTP/1.1\r\nhost: h\r\ntransfer-encoding: chunked\r\n\r\n");
    stream.write_all(head.as_bytes()).await.unwrap();

    let chunk = format!("{chunk_bytes:x}\r\n{}\r\n", "x".repeat(chunk_bytes));
    let mut sent = 0;
    let sending = async {
        while stream.write_all(chunk.as_bytes()).await.is_ok() {
            sent += chunk_bytes;
            tokio::time::sleep(pause).await;
        }
    };
    tokio::time::timeout(TIMEOUT, sending).await.unwrap_or_else(|_| panic!("{start}: no end"));
    sent
}

fn lingering(bytes: u64, time: Duration) -> Limits {
    Limits { body_bytes: 100, body_time: HOUR, linger: DiscardLimit { bytes, time }, ..Limits::default() }
}

#[test]
fn a_refusal_reaches_a_client_that_is_still_sending() {
    let (tls, ca) = with_certificate();
    let long_head = format!("POST / HTTP/1.1\r\nx: {}", "x".repeat(200 << 10));
    run_with(lingering(Limits::default().linger.bytes, HOUR), &tls, async |server| {
        tls.refuse_plain(true);
        for (start, ca, status) in [
            ("POST / HTTP/1.1", Some(&ca), 413),
            ("PUT /file/refused HTTP/1.1", Some(&ca), 403),
            ("PUT /file/dropped HTTP/1.1", Some(&ca), 403),
            ("BREW / HTTP/1.1", Some(&ca), 405),
            ("POST / HTTP/1.1", None, 400),
            (long_head.as_str(), None, 431),
        ] {
            let head = send_then_read(&mut *connect(&server, ca).await, start, LARGE).await;
            let head = head.unwrap_or_else(|e| panic!("{status} is lost: {e}"));
            assert!(head.starts_with(&format!("HTTP/1.1 {status} ")), "{head}");
            assert!(head.contains("connection: close"), "{head}");
        }
    });
}

#[test]
fn a_refused_body_is_read_within_bounds_of_bytes_and_time() {
    let (tls, ca) = with_certificate();
    let drained =
        |bytes: u64, time: Duration| format!("PUT /file/drained?bytes={bytes}&ms={}", time.as_millis());

    // In each round only one of the two bounds can end it.
    let rounds = [(1 << 20, HOUR, 1 << 20), (u64::MAX, Duration::from_millis(100), 101)];
    for (bytes, time, chunk_bytes) in rounds {
        run_with(lingering(bytes, time), &tls, async |server| {
            for start in ["POST /", "PUT /file/refused", "PUT /file/dropped", &drained(bytes, time)] {
                for ca in [None, Some(&ca)] {
                    let stream = connect(&server, ca).await;
                    let sent = flood(stream, start, chunk_bytes, Duration::from_millis(5)).await;
                    assert!(sent < 64 << 20, "{start}: {sent} bytes");
                }
            }
        });
    }
}

#[test]
fn a_file_that_was_read_whole_keeps_its_connection() {
    run_with(lingering(0, HOUR), &Acceptor::default(), async |server| {
        let mut stream = connect(&server, None).await;
        let start = format!("PUT /file/drained?bytes={LARGE}&ms=3600000 HTTP/1.1");
        for (start, length, status) in [(&*start, LARGE, 403), ("POST / HTTP/1.1", 100, 201)] {
            let head = send_then_read(&mut *stream, start, length).await.unwrap();
            assert!(head.starts_with(&format!("HTTP/1.1 {status} ")), "{head}");
            assert!(!head.contains("connection: close"), "{head}");
        }
    });
}

#[test]
fn a_refused_file_that_cannot_be_drained_is_not_waited_for() {
    run_with(lingering(0, HOUR), &Acceptor::default(), async |server| {
        for target in ["/file/refused", "/file/drained?bytes=100&ms=3600000"] {
            let head = format!(
                "PUT {target} HTTP/1.1\r\nhost: h\r\nexpect: 100-continue\r\ncontent-length: 101\r\n\r\n"
            );
            let response = tokio::time::timeout(TIMEOUT, send_raw(&server, &head)).await.unwrap();
            assert!(response.starts_with("HTTP/1.1 403 "), "{response}");
        }
    });
}

/// A connection from this loopback address that has sent `text`.
async fn connect_from(server: &Server, host: u8, text: &str) -> TcpStream {
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, host], 0).into()).unwrap();
    let mut stream = socket.connect(server.addr()).await.unwrap();
    stream.write_all(text.as_bytes()).await.unwrap();
    stream
}

fn with_long_timeouts(connections: usize) -> Limits {
    Limits { connections, head_time: HOUR, body_time: HOUR, answer_time: HOUR, ..Limits::default() }
}

const LAST_REQUEST: &str = "GET / HTTP/1.1\r\nhost: h\r\nconnection: close\r\n\r\n";

async fn assert_served(server: &Server) {
    let response =
        tokio::time::timeout(TIMEOUT, send_raw(server, LAST_REQUEST)).await.expect("it is not admitted");
    assert!(response.starts_with("HTTP/1.1 201 "), "{response}");
}

#[test]
fn an_idle_connection_gives_way_however_far_it_has_come() {
    let (tls, _) = with_certificate();
    for sent in [
        "",
        "\x16\x03\x01\x02\x00",
        "GET / HT",
        "GET / HTTP/1.1\r\nhost: h\r\n\r\n",
        "POST / HTTP/1.1\r\nhost: h\r\ncontent-length: 2\r\n\r\n{",
    ] {
        run_with(with_long_timeouts(1), &tls, async |server| {
            let _idle = connect_from(&server, 2, sent).await;
            assert_served(&server).await;
        });
    }
}

#[test]
fn a_full_server_keeps_uploads_and_unread_responses() {
    run_with(with_long_timeouts(3), &Acceptor::default(), async |server| {
        let put = |length| {
            format!("PUT /file HTTP/1.1\r\nhost: h\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n")
        };
        let mut upload = connect_from(&server, 2, &(put(2) + "a")).await;
        let mut download = connect_from(&server, 2, &(put(LARGE) + &"x".repeat(LARGE))).await;
        let _idle = connect_from(&server, 3, "").await;

        assert_served(&server).await;

        upload.write_all(b"b").await.unwrap();
        let mut response = String::new();
        upload.read_to_string(&mut response).await.unwrap();
        assert!(response.ends_with("\r\n\r\nab"), "{response}");

        let mut response = Vec::new();
        download.read_to_end(&mut response).await.unwrap();
        assert!(response.len() > LARGE);
    });
}
