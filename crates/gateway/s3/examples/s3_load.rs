//! The load of `cargo xtask bench --s3`, for any server. It prints requests a second.
//!
//! `s3_load ADDRESS put|get|list BUCKET BYTES CLIENTS NUMBERS REQUESTS`, with the keys in `AWS_ACCESS_KEY_ID`
//! and `AWS_SECRET_ACCESS_KEY`. Requests go round the objects `FIRST..END`, whose names are in no order. A
//! listing begins at one of them. `0..0` stands for the bucket itself.

use anyhow::{Context, ensure};
use s3_core::Request;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Instant, SystemTime};

const PIECE: usize = 256 << 10;
/// A full page is at least so long.
const PAGE_BYTES_MIN: u64 = 150_000;

struct Load {
    address: String,
    job: String,
    bucket: String,
    bytes: u64,
    first: u64,
    end: u64,
    keys: [String; 2],
}

impl Load {
    fn head(&self, at: u64) -> anyhow::Result<String> {
        let name = (self.first + at % (self.end - self.first).max(1)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let request = match self.job.as_str() {
            _ if self.end == 0 => Request::new("PUT", &format!("/{}", self.bucket)),
            "put" => Request::new("PUT", &format!("/{}/{name:016x}", self.bucket)),
            "get" => Request::new("GET", &format!("/{}/{name:016x}", self.bucket)),
            // In the first half, so that a whole page follows.
            _ => Request::new("GET", &format!("/{}?list-type=2&start-after={:016x}", self.bucket, name / 2)),
        };

        let length = if request.method == "PUT" { self.bytes } else { 0 };
        let request = request.with("host", &self.address).with("content-length", length);
        let now = SystemTime::UNIX_EPOCH.elapsed()?;
        let Request { method, path, query, headers, .. } =
            s3_core::sign(request, &self.keys[0], &self.keys[1], now.as_millis() as u64)?;
        let headers: String = headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
        Ok(format!(
            "{method} {path}{}{query} HTTP/1.1\r\n{headers}\r\n",
            if query.is_empty() { "" } else { "?" }
        ))
    }

    fn client(&self, next: &AtomicU64, requests: u64) -> anyhow::Result<()> {
        let mut socket = TcpStream::connect(&self.address)?;
        socket.set_nodelay(true)?;
        let mut input = BufReader::new(socket.try_clone()?);
        let mut piece = vec![0; PIECE];
        runtime::System::random(&mut piece);

        let mut data = piece.clone();
        while let Some(at) = Some(next.fetch_add(1, Ordering::Relaxed)).filter(|at| *at < requests) {
            let mut left = if self.job == "put" { self.bytes as usize } else { 0 };
            make_unique(&mut data);
            socket.write_all(&[self.head(at)?.as_bytes(), &data[..left.min(PIECE)]].concat())?;
            while left > PIECE {
                left -= PIECE;
                make_unique(&mut data);
                socket.write_all(&data[..left.min(PIECE)])?;
            }

            let length = read_response(&mut input, &mut piece)?;
            let is_whole = match self.job.as_str() {
                "get" => length == self.bytes,
                "list" => length >= PAGE_BYTES_MIN,
                _ => true,
            };
            ensure!(is_whole, "a response has {length} bytes");
        }

        Ok(())
    }
}

/// Counts up its first bytes, since some servers store equal blocks once.
fn make_unique(data: &mut [u8]) {
    if let Some(counter) = data.first_chunk_mut() {
        *counter = u64::from_le_bytes(*counter).wrapping_add(1).to_le_bytes();
    }
}

/// The length of its body.
fn read_response(input: &mut BufReader<TcpStream>, piece: &mut [u8]) -> anyhow::Result<u64> {
    let line = |input: &mut BufReader<TcpStream>| {
        input.lines().next().context("the server has closed")?.map_err(anyhow::Error::from)
    };
    let status = line(input)?;
    let mut length = None;
    ensure!(status.contains(" 200 "), "the server answers {status}");

    while let Some((name, value)) = line(input)?.split_once(": ") {
        length = length.or(value.parse::<u64>().ok().filter(|_| name.eq_ignore_ascii_case("content-length")));
    }

    let mut total = 0;
    loop {
        let size = length.map_or_else(|| anyhow::Ok(u64::from_str_radix(&line(input)?, 16)?), Ok)?;
        (0..size)
            .step_by(PIECE)
            .try_for_each(|at| input.read_exact(&mut piece[..PIECE.min((size - at) as usize)]))?;
        total += size;
        if length.is_some() || (line(input)?.is_empty() && size == 0) {
            return Ok(total);
        }
    }
}

fn main() -> anyhow::Result<()> {
    let words = <[String; 7]>::try_from(Vec::from_iter(std::env::args().skip(1)));
    let [address, job, bucket, bytes, clients, numbers, requests] =
        words.ok().context("see the head of s3_load.rs")?;
    let (first, end) = numbers.split_once("..").context("NUMBERS is FIRST..END")?;

    let keys = [std::env::var("AWS_ACCESS_KEY_ID")?, std::env::var("AWS_SECRET_ACCESS_KEY")?];
    let load =
        Load { address, job, bucket, bytes: bytes.parse()?, first: first.parse()?, end: end.parse()?, keys };
    let clients = clients.parse()?;
    let requests = requests.parse()?;
    let next = AtomicU64::new(0);

    let began = Instant::now();
    std::thread::scope(|scope| {
        let all: Vec<_> = (0..clients).map(|_: u32| scope.spawn(|| load.client(&next, requests))).collect();
        all.into_iter().try_for_each(|client| client.join().expect("a client does not panic"))
    })?;
    println!("{:.2}", requests as f64 / began.elapsed().as_secs_f64());
    Ok(())
}
