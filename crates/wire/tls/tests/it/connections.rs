//! An acceptor and a connector on loopback.

use crate::{DAY, now};
use std::io;
use tls::{Acceptor, Connector, INTERNAL_NAME, authority};
use tls_core::{Authorities, Identity};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

fn member(ca: &Identity, at: i64) -> Identity {
    authority::issue(ca, &[INTERNAL_NAME.into()], at).unwrap()
}

/// Sends a byte, and gives all that the server sends before it closes: more than the pipe holds.
async fn download(acceptor: &Acceptor, trusted: &Authorities) -> io::Result<usize> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let server = async {
        let mut connection = acceptor.accept(listener.accept().await?.0, ()).await?;
        assert!(connection.is_tls);
        connection.stream.read_u8().await?;
        connection.stream.write_all(&vec![7; 300_000]).await
    };

    let client = async {
        let tcp = TcpStream::connect(listener.local_addr()?).await?;
        let mut stream = Connector::new(trusted.fingerprint.clone().into()).connect(tcp).await?;
        stream.write_u8(1).await?;
        stream.flush().await?;
        stream.read_to_end(&mut Vec::new()).await
    };
    tokio::join!(server, client).1
}

#[tokio::test]
async fn only_a_valid_member_of_the_pinned_ca_is_trusted() {
    let ours = authority::create(now()).unwrap();
    let other = authority::create(now()).unwrap();
    let acceptor = Acceptor::default();
    let mut borrowed = member(&other.api, now());
    borrowed.chain += &ours.api.chain;

    let stolen = Identity { chain: member(&ours.api, now()).chain, key: borrowed.key.clone() };
    for (identity, cause) in [
        (member(&other.api, now()), "pinned CA"),
        (member(&ours.console, now()), "pinned CA"),
        (borrowed, "UnknownIssuer"),
        (stolen, "BadSignature"),
        (member(&ours.api, now() - 31 * DAY), "expired"),
        (authority::issue(&ours.api, &["127.0.0.1".into()], now()).unwrap(), "not valid for name"),
    ] {
        acceptor.serve(&identity, None).unwrap();
        let message = download(&acceptor, &ours).await.unwrap_err().to_string();
        assert!(message.contains(cause), "{message:?} does not say {cause:?}");
    }

    // The operator's certificate does not reach our own clients, even if it has their name.
    acceptor.serve(&member(&ours.api, now()), Some(&member(&other.api, now()))).unwrap();
    assert_eq!(acceptor.ca(), Some(ours.fingerprint.clone()));
    assert!(acceptor.serve(&Identity { chain: String::new(), key: String::new() }, None).is_err());
    assert_eq!(download(&acceptor, &ours).await.unwrap(), 300_000);
}

#[tokio::test]
async fn of_two_certificates_for_a_name_the_one_that_ends_later_is_served() {
    let issue = |at| {
        let ca = authority::create(now()).unwrap().api;
        let identity = authority::issue(&ca, &["a.test".into()], at).unwrap();
        (ca, identity)
    };
    let (_, earlier) = issue(now() - DAY);
    let (ca, later) = issue(now());

    for foreign in [[Some(&earlier), Some(&later)], [Some(&later), Some(&earlier)]] {
        let acceptor = Acceptor::default();
        acceptor.serve_several(&member(&ca, now()), &foreign).unwrap();

        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let tcp = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let connector = Connector::foreign("a.test", &ca.chain).unwrap();
        let server = acceptor.accept(listener.accept().await.unwrap().0, ());
        let (_connection, handshake) = tokio::join!(server, connector.connect(tcp));
        assert_eq!(handshake.err().map(|e| e.to_string()), None);
    }
}
