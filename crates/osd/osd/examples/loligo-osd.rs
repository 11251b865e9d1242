//! The OSD alone, without the rest of the binary: for work on it against a stock monitor.

fn main() -> anyhow::Result<()> {
    // As in the program, so that profiles are alike.
    heap::set_up();
    heap::keep_recent_blocks();
    osd::main(std::env::args().skip(1).collect())
}
