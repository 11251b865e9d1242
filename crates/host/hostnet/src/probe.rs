//! Asks whether another machine lives, whatever runs on it. Unlike a ping, this needs no privilege.

use std::io::ErrorKind;
use std::time::Duration;
use tokio::net::{TcpStream, ToSocketAddrs};
use tokio::time::timeout;

/// The port of the discard service. It is usually closed, so that the kernel itself answers.
pub const PORT: u16 = 9;
/// It leaves time for a second SYN.
const TIMEOUT: Duration = Duration::from_secs(2);

/// True if the machine accepts or refuses a TCP connection.
pub async fn answers(address: impl ToSocketAddrs) -> bool {
    match timeout(TIMEOUT, TcpStream::connect(address)).await {
        Ok(Ok(_)) => true,
        Ok(Err(e)) => e.kind() == ErrorKind::ConnectionRefused,
        Err(_) => false,
    }
}
