//! [`Transfer`]: a thread that encrypts what libvirt saves, or decrypts what it restores.
//!
//! libvirt writes a header that says "partial", and the guest's memory. It then opens the path again, writes
//! the header once more as "complete", and only then ends QEMU. That second write waits at a [`Gate`] until
//! our file is durable. So whatever fails, the agent included, either QEMU or the file has the guest.

use super::cipher::{CHUNK_BYTES, Cipher, Salt};
use super::pipes::{Endpoint, Gate};
use anyhow::{Context, anyhow, ensure};
use host_state::source::Credential;
use runtime::System;
use std::fs::{self, File};
use std::io::{self, ErrorKind, PipeReader, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::thread::JoinHandle;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::unix::pipe;
use tokio::sync::oneshot;

const PARTIAL: [u8; 16] = *b"LibvirtQemudPart";
pub const COMPLETE: [u8; 16] = *b"LibvirtQemudSave";
/// libvirt holds the domain's lock while it waits at the gate, so little must be left to sync by then.
const CHUNKS_BETWEEN_SYNCS: u64 = 64;

/// It resolves when libvirt's call has ended.
type Ended = oneshot::Receiver<()>;

pub struct Transfer {
    end: oneshot::Sender<()>,
    thread: JoinHandle<anyhow::Result<()>>,
}

impl Transfer {
    fn spawn<F>(work: impl FnOnce(Ended) -> F + Send + 'static) -> io::Result<Transfer>
    where
        F: Future<Output = anyhow::Result<()>>,
    {
        let (end, ended) = oneshot::channel();
        let run =
            move || tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(work(ended));
        let thread = std::thread::Builder::new().name("saved memory".to_owned()).spawn(run)?;
        Ok(Transfer { end, thread })
    }

    /// Makes `file` of what libvirt writes to the endpoint.
    pub fn save(mut endpoint: Endpoint, key: Credential, file: PathBuf) -> io::Result<Transfer> {
        let (stream, writer) = io::pipe()?;
        endpoint.lead_to(writer)?;

        Transfer::spawn(move |ended| async move {
            let staged = file.with_extension("new");
            let saved = save(endpoint, stream, &key, &staged, &file, ended).await;
            let _ = fs::remove_file(staged);
            saved.with_context(|| format!("cannot write {}", file.display()))
        })
    }

    /// Gives `file` to each reader of the endpoint. libvirt 11 opens it twice.
    pub fn restore(endpoint: Endpoint, key: Credential, file: PathBuf) -> io::Result<Transfer> {
        endpoint.make_fifo()?;

        Transfer::spawn(move |ended| async move {
            tokio::select! {
                served = serve(&endpoint, &key, &file) => {
                    served.with_context(|| format!("cannot read {}", file.display()))
                }
                _ = ended => Ok(()),
            }
        })
    }

    /// libvirt's call has ended. An error is the reason why that has failed.
    pub fn finish(self) -> anyhow::Result<()> {
        drop(self.end);
        self.thread.join().map_err(|_| anyhow!("the thread of the saved memory has panicked"))?
    }
}

fn sync_folder_of(file: &Path) -> io::Result<()> {
    File::open(file.parent().ok_or(ErrorKind::InvalidInput)?)?.sync_all()
}

/// No power loss brings the file back after its guest has run on.
pub fn remove_durably(file: &Path) -> io::Result<()> {
    fs::remove_file(file)?;
    sync_folder_of(file)
}

async fn save(
    mut endpoint: Endpoint,
    stream: PipeReader,
    key: &Credential,
    staged: &Path,
    file: &Path,
    mut ended: Ended,
) -> anyhow::Result<()> {
    let stream = pipe::Receiver::from_owned_fd(stream.into())?;
    let gate = tokio::select! {
        gate = encrypt(&mut endpoint, stream, key, staged, file) => gate?,
        _ = &mut ended => return Ok(()),
    };

    fs::rename(staged, file)?;
    sync_folder_of(file)?;
    let mut confirmation = gate.open()?;

    let _ = ended.await;
    drop(endpoint);
    let mut header = Vec::new();
    confirmation.read_to_end(&mut header)?;

    // The stream has ended because libvirt has given up.
    if !header.starts_with(&COMPLETE) {
        remove_durably(file)?;
    }
    Ok(())
}

/// Writes the whole stream to `staged`, and syncs that. libvirt then waits at the gate.
async fn encrypt(
    endpoint: &mut Endpoint,
    mut stream: pipe::Receiver,
    key: &Credential,
    staged: &Path,
    earlier: &Path,
) -> anyhow::Result<Gate> {
    let mut magic = [0; PARTIAL.len()];
    stream.read_exact(&mut magic).await?;
    ensure!(magic == PARTIAL, "libvirt saves in an unknown format");

    // libvirt is not done yet, since its header alone is more than a pipe holds.
    let (gate, writer) = Gate::new()?;
    endpoint.lead_to(writer)?;

    // QEMU still has the guest, so the file of an earlier try is of no use.
    if earlier.is_file() {
        remove_durably(earlier)?;
    }

    // The folder belongs to QEMU's user, so no link in it is followed.
    let _ = fs::remove_file(staged);
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(staged)?;
    let mut salt = Salt::default();
    System::random(&mut salt);
    let (mut cipher, header) = Cipher::begin(key, &salt);
    file.write_all(&header)?;

    let mut chunk = COMPLETE.to_vec();
    for number in 1u64.. {
        (&mut stream).take((CHUNK_BYTES - chunk.len()) as u64).read_to_end(&mut chunk).await?;
        let is_last = cipher.seal(&mut chunk);
        file.write_all(&chunk)?;
        chunk.clear();

        if is_last {
            break;
        }
        if number.is_multiple_of(CHUNKS_BETWEEN_SYNCS) {
            file.sync_data()?;
        }
    }

    file.sync_all()?;
    Ok(gate)
}

/// Ends only by an error.
async fn serve(endpoint: &Endpoint, key: &Credential, file: &Path) -> anyhow::Result<()> {
    loop {
        let reader = endpoint.accept().await?;
        decrypt(key, file, reader).await?;
    }
}

/// Sends until the file ends, or the reader has enough.
async fn decrypt(key: &Credential, file: &Path, mut to: pipe::Sender) -> anyhow::Result<()> {
    let mut file = File::open(file)?;
    let mut cipher = Cipher::read_header(key, &mut file)?;
    let mut chunk = Vec::new();

    loop {
        let is_last = cipher.read_chunk(&mut file, &mut chunk)?;
        match to.write_all(&chunk).await {
            Ok(()) if is_last => return Ok(()),
            Err(e) if e.kind() == ErrorKind::BrokenPipe => return Ok(()),
            written => written?,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Stands in for libvirt.
    struct Host {
        dir: tempfile::TempDir,
        file: PathBuf,
    }

    fn key() -> Credential {
        Credential("key".to_owned())
    }

    fn memory() -> Vec<u8> {
        b"confidential".repeat(CHUNK_BYTES / 5)
    }

    impl Host {
        fn new() -> Host {
            let dir = tempfile::tempdir().unwrap();
            let file = dir.path().join("guest.sealed");
            Host { dir, file }
        }

        fn endpoint(&self) -> (Endpoint, PathBuf) {
            let endpoint = Endpoint::new(self.dir.path().join("pipe")).unwrap();
            let path = endpoint.path();
            (endpoint, path)
        }

        fn write_memory(&self) -> (Transfer, PathBuf) {
            let (endpoint, path) = self.endpoint();
            let transfer = Transfer::save(endpoint, key(), self.file.clone()).unwrap();
            fs::write(&path, [&PARTIAL[..], &memory()].concat()).unwrap();
            (transfer, path)
        }
    }

    #[test]
    fn the_file_is_whole_before_libvirt_may_end_the_guest_and_each_reader_gets_all_of_it() {
        let host = Host::new();
        let (transfer, path) = host.write_memory();
        fs::write(&path, COMPLETE).unwrap();
        let stored = fs::read(&host.file).unwrap();
        transfer.finish().unwrap();

        assert_eq!(fs::read(&host.file).unwrap(), stored);
        assert!(!stored.windows(12).any(|bytes| bytes == b"confidential"));
        assert!(fs::write(&path, "late").is_err());

        let (endpoint, path) = host.endpoint();
        let transfer = Transfer::restore(endpoint, key(), host.file.clone()).unwrap();
        File::open(&path).unwrap().read_exact(&mut [0; 100]).unwrap();
        assert!(fs::read(&path).unwrap() == [&COMPLETE[..], &memory()].concat());
        transfer.finish().unwrap();
    }

    #[test]
    fn libvirt_keeps_the_guest_if_the_file_fails_at_its_very_end() {
        let host = Host::new();
        fs::create_dir(&host.file).unwrap();

        let (transfer, path) = host.write_memory();
        assert!(
            File::options().write(true).open(&path).and_then(|mut file| file.write_all(&COMPLETE)).is_err()
        );
        assert!(transfer.finish().is_err());
    }

    #[test]
    fn a_stream_that_libvirt_does_not_confirm_leaves_no_file() {
        let host = Host::new();
        let (transfer, _) = host.write_memory();
        transfer.finish().unwrap();
        assert_eq!(host.dir.path().read_dir().unwrap().count(), 0);
    }
}
