//! A network's resolver. It answers the names of the network's ports, and asks the host's own name server all
//! else.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};
use tokio::sync::Semaphore;
use tokio::time::timeout;

/// A name server answers within this, or not at all.
const PATIENCE: Duration = Duration::from_secs(5);
/// The life of a connection.
const LONG: Duration = Duration::from_secs(30);
/// Questions of one network at a time.
const AT_ONCE: usize = 64;
/// The longest message by UDP that anybody sends.
const BYTES_MAX: usize = 4096;

/// The response to a message, if the network itself has one.
pub type OwnNames = Rc<dyn Fn(&[u8]) -> Option<Vec<u8>>>;

/// The name server that the host itself asks.
pub fn upstream() -> Option<SocketAddr> {
    let text = std::fs::read_to_string("/etc/resolv.conf").ok()?;
    let servers = text.lines().filter_map(|l| l.trim().strip_prefix("nameserver"));
    let address = servers.filter_map(|s| s.trim().parse::<IpAddr>().ok()).next()?;
    Some(SocketAddr::new(address, 53))
}

async fn asked(question: &[u8], to: SocketAddr) -> Option<Vec<u8>> {
    let any: SocketAddr = if to.is_ipv4() { ([0, 0, 0, 0], 0).into() } else { ([0_u16; 8], 0).into() };
    // (A port of its own for each question: answers are hard to forge.)
    let socket = UdpSocket::bind(any).await.ok()?;
    socket.connect(to).await.ok()?;
    socket.send(question).await.ok()?;
    let mut answer = vec![0; BYTES_MAX];
    let n = timeout(PATIENCE, socket.recv(&mut answer)).await.ok()?.ok()?;
    answer.truncate(n);
    // (The first two bytes are the question's number.)
    (answer.get(..2) == question.get(..2)).then_some(answer)
}

/// Serves questions by UDP until it is dropped.
pub async fn forward(guests: UdpSocket, own: OwnNames) {
    let (guests, places) = (Rc::new(guests), Arc::new(Semaphore::new(AT_ONCE)));
    let mut question = vec![0; BYTES_MAX];
    loop {
        let Ok((n, from)) = guests.recv_from(&mut question).await else { continue };
        if let Some(answer) = own(&question[..n]) {
            let _ = guests.send_to(&answer, from).await;
            continue;
        }
        let (Ok(place), Some(to)) = (places.clone().try_acquire_owned(), upstream()) else { continue };
        let (guests, question) = (guests.clone(), question[..n].to_vec());
        tokio::task::spawn_local(async move {
            if let Some(answer) = asked(&question, to).await {
                let _ = guests.send_to(&answer, from).await;
            }
            drop(place);
        });
    }
}

async fn read_message(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut message = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut message).await?;
    Ok(message)
}

async fn write_message(stream: &mut TcpStream, message: &[u8]) -> io::Result<()> {
    stream.write_all(&[&(message.len() as u16).to_be_bytes(), message].concat()).await
}

async fn asked_by_tcp(question: &[u8]) -> io::Result<Vec<u8>> {
    let mut server =
        timeout(PATIENCE, TcpStream::connect(upstream().ok_or(io::ErrorKind::NotFound)?)).await??;
    write_message(&mut server, question).await?;
    read_message(&mut server).await
}

/// Serves one connection.
pub async fn relay(mut guest: TcpStream, own: OwnNames) {
    let serve = async {
        while let Ok(question) = read_message(&mut guest).await {
            let answer = match own(&question) {
                Some(answer) => answer,
                None => asked_by_tcp(&question).await?,
            };
            write_message(&mut guest, &answer).await?;
        }
        io::Result::Ok(())
    };
    let _ = timeout(LONG, serve).await;
}
