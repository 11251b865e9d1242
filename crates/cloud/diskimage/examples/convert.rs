//! `convert FORMAT IMAGE RAW`: writes an image's disk into a file. Zeroes become holes.

use diskimage::{Inspector, Need, convert};
use std::error::Error;
use std::fs::File;
use std::os::unix::fs::FileExt;

fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [format, from, to] = &args[..] else { return Err("usage: convert FORMAT IMAGE RAW".into()) };
    let from = File::open(from)?;
    let to = File::create(to)?;
    let length = from.metadata()?.len();
    let read = |need: Need| {
        let mut bytes = vec![0; need.length.min(length.saturating_sub(need.offset) as usize)];
        // An error of the disk ends the program: nobody else waits for it.
        from.read_exact_at(&mut bytes, need.offset).expect("the image can be read");
        bytes
    };

    let mut upload = Inspector::new(Some(format.parse()?));
    for offset in (0..length).step_by(1 << 20) {
        upload.feed(&read(Need { offset, length: 1 << 20 }))?;
    }

    let image = upload.finish()?;
    let write = |at, bytes: &[u8]| to.write_all_at(bytes, at).expect("the disk can be written");
    to.set_len(convert(image.format, length, |need| read(need).into(), write)?)?;
    Ok(())
}
