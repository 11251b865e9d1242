//! The OSD alone, without the rest of the binary: for work on it against a stock monitor.

/// As in the program, so that profiles are alike.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> anyhow::Result<()> {
    osd::main(std::env::args().skip(1).collect())
}
