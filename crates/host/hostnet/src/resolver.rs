//! A network's resolver. It answers the names of the network's ports, and asks the host's own name servers
//! all else.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// A name server answers within this, or not at all.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The next name server is asked after so long. All get their turn before a guest's resolver gives up.
const HEAD_START: Duration = Duration::from_secs(1);
/// resolv.conf(5) uses no more.
const SERVERS_MAX: usize = 3;
/// The lifetime of a connection.
const LONG: Duration = Duration::from_secs(30);
/// Questions of one network at a time.
const AT_ONCE: usize = 64;
/// The longest message by UDP that anybody sends.
const BYTES_MAX: usize = 4096;

/// The response to a message, if the network itself has one.
pub type OwnNames = Rc<dyn Fn(&[u8]) -> Option<Vec<u8>>>;

fn parse_servers(resolv_conf: &str) -> Vec<SocketAddr> {
    let lines = resolv_conf.lines().filter_map(|line| line.trim().strip_prefix("nameserver"));
    let addresses = lines.filter_map(|rest| rest.split_whitespace().next()?.parse::<IpAddr>().ok());
    addresses.take(SERVERS_MAX).map(|address| SocketAddr::new(address, 53)).collect()
}

/// The name servers that the host itself asks.
fn upstream_servers() -> Vec<SocketAddr> {
    parse_servers(&std::fs::read_to_string("/etc/resolv.conf").unwrap_or_default())
}

/// True for SERVFAIL, NOTIMP and REFUSED, after which a resolver tries its next server.
fn is_server_failure(response: &[u8]) -> bool {
    response.get(3).is_none_or(|flags| matches!(flags & 0x0f, 2 | 4 | 5))
}

/// Asks the servers in turn, and gives the first real response, or else the last failure. A slow server can
/// still answer while the next one is asked.
async fn first_response<F>(servers: Vec<SocketAddr>, query: impl Fn(SocketAddr) -> F) -> Option<Vec<u8>>
where
    F: Future<Output = Option<Vec<u8>>> + 'static,
{
    let mut servers = servers.into_iter();
    let mut queries = JoinSet::new();
    let mut failure = None;
    loop {
        if let Some(server) = servers.next() {
            queries.spawn_local(query(server));
        }

        tokio::select! {
            ended = queries.join_next() => match ended {
                None => return failure,
                Some(Ok(Some(response))) if is_server_failure(&response) => failure = Some(response),
                Some(Ok(Some(response))) => return Some(response),
                Some(_) => {}
            },
            () = sleep(HEAD_START), if !servers.as_slice().is_empty() => {}
        }
    }
}

async fn query_by_udp(question: Vec<u8>, to: SocketAddr) -> Option<Vec<u8>> {
    let any: SocketAddr = if to.is_ipv4() { ([0, 0, 0, 0], 0).into() } else { ([0_u16; 8], 0).into() };
    // (A port of its own for each question: answers are hard to forge.)
    let socket = UdpSocket::bind(any).await.ok()?;
    socket.connect(to).await.ok()?;
    socket.send(&question).await.ok()?;

    let mut answer = vec![0; BYTES_MAX];
    let n = timeout(TIMEOUT, socket.recv(&mut answer)).await.ok()?.ok()?;
    answer.truncate(n);

    // (The first two bytes are the question's number.)
    (answer.get(..2) == question.get(..2)).then_some(answer)
}

/// Serves questions by UDP until it is dropped.
pub async fn forward(guests: UdpSocket, own: OwnNames) {
    let guests = Rc::new(guests);
    let permits = Arc::new(Semaphore::new(AT_ONCE));
    let mut question = vec![0; BYTES_MAX];
    loop {
        let Ok((n, from)) = guests.recv_from(&mut question).await else { continue };
        if let Some(answer) = own(&question[..n]) {
            let _ = guests.send_to(&answer, from).await;
            continue;
        }

        let Ok(permit) = permits.clone().try_acquire_owned() else { continue };
        let guests = guests.clone();
        let question = question[..n].to_vec();
        tokio::task::spawn_local(async move {
            let query = |server| query_by_udp(question.clone(), server);
            if let Some(answer) = first_response(upstream_servers(), query).await {
                let _ = guests.send_to(&answer, from).await;
            }
            drop(permit);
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

async fn query_by_tcp(question: Vec<u8>, to: SocketAddr) -> Option<Vec<u8>> {
    let mut server = timeout(TIMEOUT, TcpStream::connect(to)).await.ok()?.ok()?;
    write_message(&mut server, &question).await.ok()?;
    read_message(&mut server).await.ok()
}

/// Serves one connection.
pub async fn relay(mut guest: TcpStream, own: OwnNames) {
    let serve = async {
        while let Ok(question) = read_message(&mut guest).await {
            let answer = match own(&question) {
                Some(answer) => answer,
                None => {
                    let query = |server| query_by_tcp(question.clone(), server);
                    first_response(upstream_servers(), query).await.ok_or(io::ErrorKind::TimedOut)?
                }
            };
            write_message(&mut guest, &answer).await?;
        }

        io::Result::Ok(())
    };
    let _ = timeout(LONG, serve).await;
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::task::{LocalSet, spawn_local};

    const NO_ERROR: u8 = 0;
    const NO_SUCH_NAME: u8 = 3;
    const REFUSED: u8 = 5;

    /// A name server that answers one question with this code, or stays silent.
    async fn server(code: Option<u8>) -> SocketAddr {
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let address = socket.local_addr().unwrap();
        spawn_local(async move {
            let mut message = [0; 4];
            let (_, client) = socket.recv_from(&mut message).await.unwrap();
            let Some(code) = code else { return std::future::pending().await };
            message[3] = code;
            socket.send_to(&message, client).await.unwrap();
        });
        address
    }

    async fn resulting_code(codes: &[Option<u8>]) -> Option<u8> {
        let mut servers = Vec::new();
        for code in codes {
            servers.push(server(*code).await);
        }
        let response = first_response(servers, |to| query_by_udp(vec![7, 7, 0, 0], to)).await?;
        Some(response[3])
    }

    #[tokio::test]
    async fn a_silent_or_failing_name_server_is_passed_over() {
        let test = async {
            assert_eq!(resulting_code(&[None, Some(REFUSED), Some(NO_ERROR)]).await, Some(NO_ERROR));
            assert_eq!(resulting_code(&[Some(NO_SUCH_NAME), None]).await, Some(NO_SUCH_NAME));
            assert_eq!(resulting_code(&[Some(REFUSED)]).await, Some(REFUSED));
            assert_eq!(resulting_code(&[]).await, None);
        };
        LocalSet::new().run_until(test).await;
    }

    #[test]
    fn the_first_three_name_servers_count() {
        let text = "#nameserver 192.0.2.9\nnameserver 192.0.2.1 # ours\nsearch example.org\n\
                    nameserver\t2001:db8::2\nnameserver 192.0.2.3\nnameserver 192.0.2.4\n";
        let servers: Vec<_> = parse_servers(text).iter().map(ToString::to_string).collect();
        assert_eq!(servers, ["192.0.2.1:53", "[2001:db8::2]:53", "192.0.2.3:53"]);
    }
}
