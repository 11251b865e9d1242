//! The part of the NBD protocol that QEMU needs to read one disk: the fixed newstyle handshake with `GO`, and
//! simple replies.

use super::chunks::DiskReader;
use anyhow::ensure;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufStream};
use tokio::net::{UnixListener, UnixStream};

const GREETING: &[u8; 8] = b"NBDMAGIC";
const OPTION_MAGIC: u64 = u64::from_be_bytes(*b"IHAVEOPT");
const OPTION_REPLY_MAGIC: u64 = 0x0003_e889_0455_65a9;
const REQUEST_MAGIC: u32 = 0x2560_9513;
const REPLY_MAGIC: u32 = 0x6744_6698;

const FLAG_FIXED_NEWSTYLE: u16 = 1;
const FLAG_HAS_FLAGS: u16 = 1;
const FLAG_READ_ONLY: u16 = 2;
const OPT_GO: u32 = 7;
const REP_ACK: u32 = 1;
const REP_INFO: u32 = 3;
const REP_ERR_UNSUP: u32 = (1 << 31) | 1;
const INFO_EXPORT: u16 = 0;
const CMD_READ: u16 = 0;
const EIO: u32 = 5;
const EINVAL: u32 = 22;

const OPTION_BYTES_MAX: u32 = 8 << 10;
/// The protocol's default.
const READ_BYTES_MAX: u32 = 32 << 20;

type Client = BufStream<UnixStream>;

/// Serves one client after another.
pub async fn serve(listener: UnixListener, mut disk: DiskReader) -> anyhow::Result<()> {
    loop {
        let mut client = BufStream::new(listener.accept().await?.0);
        let session = async {
            negotiate(&mut client, disk.size()).await?;
            transmit(&mut client, &mut disk).await
        };

        if let Err(error) = session.await {
            tracing::debug!("a reader of a backup's disk has left: {error:#}");
        }
    }
}

async fn reply_to_option(client: &mut Client, option: u32, kind: u32, data: &[u8]) -> std::io::Result<()> {
    client.write_u64(OPTION_REPLY_MAGIC).await?;
    client.write_u32(option).await?;
    client.write_u32(kind).await?;
    client.write_u32(data.len() as u32).await?;
    client.write_all(data).await?;
    client.flush().await
}

async fn negotiate(client: &mut Client, size: u64) -> anyhow::Result<()> {
    client.write_all(GREETING).await?;
    client.write_u64(OPTION_MAGIC).await?;
    client.write_u16(FLAG_FIXED_NEWSTYLE).await?;
    client.flush().await?;
    let _client_flags = client.read_u32().await?;

    loop {
        ensure!(client.read_u64().await? == OPTION_MAGIC, "it has sent no option");
        let option = client.read_u32().await?;
        let length = client.read_u32().await?;
        ensure!(length <= OPTION_BYTES_MAX, "its option has {length} bytes");
        client.read_exact(&mut vec![0; length as usize]).await?;

        if option != OPT_GO {
            reply_to_option(client, option, REP_ERR_UNSUP, &[]).await?;
            continue;
        }

        let flags = FLAG_HAS_FLAGS | FLAG_READ_ONLY;
        let export = [&INFO_EXPORT.to_be_bytes()[..], &size.to_be_bytes(), &flags.to_be_bytes()].concat();
        reply_to_option(client, option, REP_INFO, &export).await?;
        return Ok(reply_to_option(client, option, REP_ACK, &[]).await?);
    }
}

async fn transmit(client: &mut Client, disk: &mut DiskReader) -> anyhow::Result<()> {
    loop {
        ensure!(client.read_u32().await? == REQUEST_MAGIC, "it has sent no request");
        let _flags = client.read_u16().await?;
        let command = client.read_u16().await?;
        let cookie = client.read_u64().await?;
        let offset = client.read_u64().await?;
        let length = client.read_u32().await?;

        // The only other command that the export allows is the one to disconnect.
        if command != CMD_READ {
            return Ok(());
        }

        let is_inside = offset.checked_add(length.into()).is_some_and(|end| end <= disk.size());
        let read = if is_inside && length <= READ_BYTES_MAX {
            disk.read(offset, length as usize).await.ok_or(EIO)
        } else {
            Err(EINVAL)
        };

        client.write_u32(REPLY_MAGIC).await?;
        client.write_u32(read.as_ref().err().copied().unwrap_or(0)).await?;
        client.write_u64(cookie).await?;
        client.write_all(&read.unwrap_or_default()).await?;
        client.flush().await?;
    }
}
