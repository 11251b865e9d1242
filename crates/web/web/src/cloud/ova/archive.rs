//! [`Archive`]: the files of a tar archive that is still arriving. No more than one piece is held.

use bytes::Bytes;
use http::Body;
use http_core::Fault;
use tar::{EntryType, Header, PaxExtensions};
use vmware_core::paths;

const BLOCK: u64 = 512;
/// Of a file that is read whole. The largest appliances have an OVF of 2 MiB.
pub const TEXT_BYTES_MAX: u64 = 4 << 20;

pub struct Member {
    pub name: String,
    pub size: u64,
}

pub struct Archive {
    body: Body,
    /// The unread rest of the body's last piece.
    buffer: Bytes,
    /// Bytes of the present member that are unread, and the zeros behind it.
    rest: u64,
    padding: u64,
}

fn cut_off() -> Fault {
    Fault::bad_request("The file is cut off. Copy it again.")
}

fn damaged() -> Fault {
    Fault::bad_request("The file is no plain tar archive, as an OVA must be, or it is damaged.")
}

/// The sum of a header's bytes counts its own field as spaces.
fn parse_header(block: &[u8]) -> Result<&Header, Fault> {
    let header = Header::from_byte_slice(block);
    let bytes = block[..148].iter().chain(&[b' '; 8]).chain(&block[156..]);
    let sum: u32 = bytes.map(|byte| u32::from(*byte)).sum();
    header.cksum().ok().filter(|stated| *stated == sum).map(|_| header).ok_or_else(damaged)
}

impl Archive {
    pub fn new(body: Body) -> Archive {
        Archive { body, buffer: Bytes::new(), rest: 0, padding: 0 }
    }

    /// False at the body's end.
    async fn fill(&mut self) -> Result<bool, Fault> {
        while self.buffer.is_empty() {
            let Some(piece) = self.body.next().await? else { return Ok(false) };
            self.buffer = piece;
        }
        Ok(true)
    }

    /// The present member's next bytes; nothing behind its last ones.
    pub async fn piece(&mut self) -> Result<Option<Bytes>, Fault> {
        if self.rest == 0 {
            return Ok(None);
        }
        if !self.fill().await? {
            return Err(cut_off());
        }

        let length = self.rest.min(self.buffer.len() as u64);
        self.rest -= length;
        Ok(Some(self.buffer.split_to(length as usize)))
    }

    /// All of a small member.
    pub async fn whole(&mut self, name: &str) -> Result<Vec<u8>, Fault> {
        if self.rest > TEXT_BYTES_MAX {
            return Err(Fault::bad_request(format!(
                "{name:.100} has more than {} MiB.",
                TEXT_BYTES_MAX >> 20
            )));
        }

        let mut bytes = Vec::new();
        while let Some(piece) = self.piece().await? {
            bytes.extend_from_slice(&piece);
        }
        Ok(bytes)
    }

    /// The next header's block, behind all that is unread of the present member.
    async fn next_block(&mut self) -> Result<Option<Vec<u8>>, Fault> {
        self.rest = self.rest.saturating_add(std::mem::take(&mut self.padding));
        while self.piece().await?.is_some() {}
        if !self.fill().await? {
            return Ok(None);
        }

        self.rest = BLOCK;
        let block = self.whole("A header").await?;
        Ok(block.iter().any(|byte| *byte != 0).then_some(block))
    }

    fn begin(&mut self, size: u64) {
        self.rest = size;
        self.padding = size.wrapping_neg() % BLOCK;
    }

    /// Goes on to the next regular file.
    pub async fn next(&mut self) -> Result<Option<Member>, Fault> {
        // A long name, or a size above 8 GiB, is in an entry of its own before the file's.
        let mut long_name = None;
        let mut large_size = None;

        while let Some(block) = self.next_block().await? {
            let header = parse_header(&block)?;
            self.begin(header.entry_size().map_err(|_| damaged())?);

            match header.entry_type() {
                EntryType::GNULongName => long_name = Some(self.whole("A name").await?),
                EntryType::XHeader => {
                    for extension in PaxExtensions::new(&self.whole("A header").await?) {
                        let extension = extension.map_err(|_| damaged())?;
                        match extension.key_bytes() {
                            b"path" => long_name = Some(extension.value_bytes().to_vec()),
                            b"size" => {
                                let size = extension.value().ok().and_then(|text| text.parse().ok());
                                large_size = Some(size.ok_or_else(damaged)?);
                            }
                            key if key.starts_with(b"GNU.sparse.") => return Err(damaged()),
                            _ => {}
                        }
                    }
                }
                EntryType::XGlobalHeader => {}
                EntryType::Directory => {
                    long_name = None;
                    large_size = None;
                }
                EntryType::Regular | EntryType::Continuous => {
                    self.begin(large_size.unwrap_or(self.rest));
                    let name = long_name.unwrap_or_else(|| header.path_bytes().into_owned());
                    let name = paths::inside(String::from_utf8_lossy(&name).trim_end_matches('\0'));
                    let name =
                        name.map_err(|why| Fault::bad_request(format!("The file is refused: {why:.300}.")))?;
                    return Ok(Some(Member { name, size: self.rest }));
                }
                _ => return Err(damaged()),
            }
        }
        Ok(None)
    }

    /// Reads on within the body's limit, since only then does a browser show the response.
    pub async fn close(self) {
        self.body.refuse().await;
    }
}
