//! [`DiskFiles`]: the files of one virtual disk, and its bytes.

use super::blob::{Blob, BlobReader, Span, TEXT_BYTES_MAX};
use super::folder::Folder;
use anyhow::{Context, anyhow, bail, ensure};
use diskimage::{Extent, Format, Reader, Refusal, Refused, Source, Step};
use std::collections::BTreeMap;
use vmware_core::descriptor::{self, Data};
use vmware_core::paths;

/// A byte in the header of a sparse VMDK, which is set while VMware has the file open.
const UNCLEAN_SHUTDOWN: usize = 72;
/// A flat file may go on behind its last extent by a footer or some padding, which is shorter than this.
const TAIL_BYTES: u64 = 1 << 20;

/// How a file holds its part of a disk.
#[derive(Clone, Copy)]
pub enum Layout {
    /// Byte by byte, from this offset on.
    Flat(u64),
    /// As a sparse file of a split VMDK.
    Sparse,
    /// It is a disk image by itself.
    Image(Format),
}

#[derive(Clone)]
pub struct Part {
    pub bytes: u64,
    /// Without one, it is zeros.
    pub file: Option<(Blob, Layout)>,
}

#[derive(Clone, Default)]
pub struct DiskFiles {
    pub parts: Vec<Part>,
    descriptor: Option<Blob>,
}

fn explain(refused: Refused) -> anyhow::Error {
    match &refused.0[..] {
        reasons if reasons.contains(&Refusal::BackingFile) => anyhow!(descriptor::SNAPSHOT),
        [Refusal::Malformed("the VMDK footer")] => anyhow!("the file is cut off, or its end is damaged"),
        reasons => anyhow!(Vec::from_iter(reasons.iter().map(Refusal::to_string)).join(", ")),
    }
}

/// Visits the extents of a file that have data, and returns the size of its part of the disk.
fn walk(
    blob: &Blob,
    layout: Layout,
    flat_bytes: u64,
    mut visit: impl FnMut(&mut BlobReader<'_>, Extent) -> anyhow::Result<()>,
) -> anyhow::Result<u64> {
    let mut file = blob.reader();
    let mut reader = match layout {
        Layout::Flat(_) => Reader::new(Format::Raw, flat_bytes),
        Layout::Sparse => Reader::of_vmdk_part(blob.length()),
        Layout::Image(format) => Reader::new(format, blob.length()),
    };

    loop {
        match reader.next().map_err(explain)? {
            Step::Need(need) => reader.give(need, file.read(need.offset, need.length as u64)?.into()),
            Step::Extent(Extent { source: Source::Zeroes, .. }) => {}
            Step::Extent(mut extent) => {
                if let (Layout::Flat(start), Source::File(offset)) = (layout, &mut extent.source) {
                    *offset += start;
                }
                visit(&mut file, extent)?;
            }
            Step::End(size) => return Ok(size),
        }
    }
}

/// The size of a file's part. All its tables are read, so a file that is cut off fails before the copy.
fn measure(blob: &Blob, layout: Layout) -> anyhow::Result<u64> {
    walk(blob, layout, blob.length(), |_, _| Ok(())).with_context(|| blob.name.clone())
}

/// `None` for a hole in the file.
fn read_extent(file: &mut BlobReader<'_>, extent: &Extent) -> anyhow::Result<Option<Vec<u8>>> {
    match &extent.source {
        Source::Zeroes => Ok(None),
        Source::File(offset) if file.is_hole(*offset, extent.length)? => Ok(None),
        Source::File(offset) => file.read(*offset, extent.length).map(Some),
        Source::Packed(packed) => Ok(Some(packed.unpack(&file.read(packed.offset, packed.length as u64)?)?)),
    }
}

fn open_part(folder: &Folder, descriptor: &str, part: descriptor::Part) -> anyhow::Result<Part> {
    let bytes = part.bytes;
    let (name, layout) = match part.data {
        Data::Zeros => return Ok(Part { bytes, file: None }),
        Data::Flat { name, offset } => (name, Layout::Flat(offset)),
        Data::Sparse { name } => (name, Layout::Sparse),
    };

    let blob = folder.open(&paths::beside(descriptor, &name).map_err(anyhow::Error::msg)?)?;
    match layout {
        Layout::Flat(offset) => {
            let has = blob.length().saturating_sub(offset);
            ensure!(has >= bytes, "{name} is cut off: it has {has} of {bytes} bytes");
        }
        _ => ensure!(measure(&blob, layout)? == bytes, "{name} has another size than {descriptor} says"),
    }
    Ok(Part { bytes, file: Some((blob, layout)) })
}

/// A descriptor that was written by hand, or is older than its disk's growth, would cut the disk's end off.
fn check_covered(descriptor: &str, parts: &[Part]) -> anyhow::Result<()> {
    let mut ends = BTreeMap::new();
    for part in parts {
        if let Some((blob, Layout::Flat(offset))) = &part.file {
            let end = ends.entry((&blob.name, blob.length())).or_insert(0);
            *end = (offset + part.bytes).max(*end);
        }
    }

    for ((name, length), end) in ends {
        ensure!(
            length < end.saturating_add(TAIL_BYTES),
            "{name} has {length} bytes, but {descriptor} covers only {end}: correct its number of sectors"
        );
    }
    Ok(())
}

impl DiskFiles {
    /// The disk that a file is, or describes.
    pub fn open(folder: &Folder, blob: Blob) -> anyhow::Result<DiskFiles> {
        let head = blob.reader().read(0, 1024)?;
        let name = blob.name.clone();

        // The name decides first: a guest can make its raw disk look like any image.
        let is_raw = paths::is_raw_disk(&name);
        let is_vhd = paths::extension(&name) == "vhd";
        ensure!(
            !name.to_lowercase().ends_with("-flat.vmdk"),
            "{name} is only the data of a disk, without its descriptor"
        );
        let layout = match Format::of(&head) {
            Ok(Format::Raw | Format::Gpt | Format::Luks) if is_raw => return Ok(DiskFiles::raw(blob)),
            _ if is_raw => {
                bail!("{name} is named like a raw disk, but begins like another format: rename it")
            }
            Ok(Format::Vmdk) if head.starts_with(b"KDMV") => Layout::Image(Format::Vmdk),
            Ok(format @ (Format::Qcow2 | Format::Vhd | Format::Vhdx | Format::Vdi)) => Layout::Image(format),
            // A fixed one is a raw disk with a footer.
            Ok(Format::Raw | Format::Gpt | Format::Luks) if is_vhd => Layout::Image(Format::Vhd),
            _ if head.starts_with(b"COWD") => bail!("{name}: {}", descriptor::SNAPSHOT),
            _ if blob.length() > TEXT_BYTES_MAX => {
                bail!("{name} is neither a VMDK nor the descriptor of one")
            }
            _ => return DiskFiles::described_by(folder, blob),
        };

        let bytes = measure(&blob, layout)?;
        Ok(DiskFiles { parts: vec![Part { bytes, file: Some((blob, layout)) }], descriptor: None })
    }

    pub fn raw(blob: Blob) -> DiskFiles {
        let part = Part { bytes: blob.length(), file: Some((blob, Layout::Flat(0))) };
        DiskFiles { parts: vec![part], descriptor: None }
    }

    fn described_by(folder: &Folder, blob: Blob) -> anyhow::Result<DiskFiles> {
        let mut parts = Vec::new();
        for part in descriptor::parse(&blob.text()?).map_err(|why| anyhow!("{}: {why}", blob.name))? {
            parts.push(open_part(folder, &blob.name, part)?);
        }

        check_covered(&blob.name, &parts)?;
        Ok(DiskFiles { parts, descriptor: Some(blob) })
    }

    pub fn bytes(&self) -> u64 {
        self.parts.iter().map(|part| part.bytes).sum()
    }

    pub fn spans(&self) -> impl Iterator<Item = &Span> {
        let data = self.parts.iter().filter_map(|part| part.file.as_ref()).map(|(blob, _)| blob);
        self.descriptor.iter().chain(data).flat_map(|blob| &blob.spans)
    }

    /// It differs after each change of the disk's files.
    pub fn version(&self) -> String {
        import_core::derived_id("disk", &Vec::from_iter(self.spans().map(Span::version)).join("\n"))
    }

    /// Fails if a file is not as it was found.
    pub fn check_unchanged(&self) -> anyhow::Result<()> {
        self.spans().try_for_each(|span| span.open().map(drop))
    }

    /// The sparse files that VMware has not closed.
    pub fn unclosed(&self) -> anyhow::Result<Vec<String>> {
        let mut names = Vec::new();
        for (blob, layout) in self.parts.iter().filter_map(|part| part.file.as_ref()) {
            let is_sparse = matches!(layout, Layout::Sparse | Layout::Image(Format::Vmdk));
            if is_sparse && blob.reader().read(0, 512)?.get(UNCLEAN_SHUTDOWN) == Some(&1) {
                names.push(blob.name.clone());
            }
        }

        Ok(names)
    }

    /// Hands over the disk's data with its positions, in order, as far as it ends behind `from`. What it
    /// leaves out is zeros. It fails if a file has changed meanwhile.
    pub fn read(
        &self,
        from: u64,
        mut take: impl FnMut(u64, &[u8]) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let mut start = 0;
        for part in &self.parts {
            if let Some((blob, layout)) = &part.file {
                let visit = |file: &mut BlobReader<'_>, extent: Extent| {
                    if start + extent.at + extent.length <= from {
                        return Ok(());
                    }
                    read_extent(file, &extent)?.map_or(Ok(()), |bytes| take(start + extent.at, &bytes))
                };
                walk(blob, *layout, part.bytes, visit).with_context(|| blob.name.clone())?;
            }
            start += part.bytes;
        }

        self.check_unchanged()
    }
}
