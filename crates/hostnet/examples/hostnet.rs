//! `loligo hostnet` alone: built in seconds, for work on this crate.

fn main() -> std::process::ExitCode {
    match hostnet::run(&std::env::args().skip(1).collect::<Vec<String>>()) {
        Ok(()) => std::process::ExitCode::SUCCESS,
        Err(e) => {
            eprintln!("hostnet: {e}");
            std::process::ExitCode::FAILURE
        }
    }
}
