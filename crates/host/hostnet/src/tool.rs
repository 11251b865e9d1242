//! `loligo hostnet`: makes this host's networks equal to a plan in a file. For tests, and for a host whose
//! agent is away.

use crate::{Kernel, Metadata, MetadataClient, Served, Services, Watch};
use hostnet_core::Plan;
use std::io::Write;
use std::rc::Rc;
use std::time::Instant;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::signal::unix::{SignalKind, signal};

const USAGE: &str = "usage: loligo hostnet [--tag TAG] --plan FILE [--once] | --remove
  --plan FILE   JSON, as the cloud makes it for a host. SIGHUP reads it again
  --tag TAG     marks the devices and rules that belong to this program (loligo)
  --once        apply the plan and exit, without serving DHCP, DNS and metadata
  --remove      remove all devices and rules that have the tag";

type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

fn read(file: &str) -> Result<Plan> {
    Ok(serde_json::from_str(&std::fs::read_to_string(file)?)?)
}

/// A guest learns who it is, and nothing more: an agent has the rest.
fn who_you_are() -> Metadata {
    Rc::new(|client: MetadataClient, mut stream: TcpStream| -> Served {
        Box::pin(async move {
            let text = format!("{}\n", client.port);
            let head = format!("HTTP/1.0 200 OK\r\nContent-Length: {}\r\n\r\n", text.len());
            let _ = stream.write_all(format!("{head}{text}").as_bytes()).await;
            let _ = stream.shutdown().await;
        })
    })
}

/// Runs it with the arguments behind its name.
///
/// # Errors
/// When the plan cannot be read, or the kernel cannot be made equal to it.
pub fn run(args: &[String]) -> Result<()> {
    let mut tag = "loligo".to_owned();
    let mut file = None;
    let mut once = false;
    let mut remove = false;
    let mut args = args.iter();
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "--tag" => tag = args.next().ok_or(USAGE)?.clone(),
            "--plan" => file = Some(args.next().ok_or(USAGE)?.clone()),
            "--once" => once = true,
            "--remove" => remove = true,
            "-h" | "--help" => return Ok(writeln!(std::io::stdout(), "{USAGE}")?),
            other => return Err(format!("hostnet has no command or flag {other:?}\n{USAGE}").into()),
        }
    }

    tracing_subscriber::fmt().with_writer(std::io::stderr).try_init()?;
    let mut kernel = Kernel::new(&tag)?;
    if remove {
        return Ok(kernel.remove_all()?);
    }

    let file = file.ok_or(USAGE)?;
    let mut plan = read(&file)?;
    let mut kernel = if once { kernel } else { kernel.watched(Watch::default())? };
    let applied = kernel.apply(&plan)?;
    if once {
        return Ok(applied.complete()?);
    }

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    tokio::task::LocalSet::new().block_on(&runtime, async {
        let mut again = signal(SignalKind::hangup())?;
        let mut stop = signal(SignalKind::terminate())?;
        let mut services = Services::new(&tag, who_you_are());
        services.update(&plan)?;
        println!("ready");

        loop {
            tokio::select! {
                _ = stop.recv() => return Ok(()),
                _ = again.recv() => {
                    plan = match read(&file) {
                        Ok(plan) => plan,
                        Err(e) => {
                            tracing::error!("the former plan stays in force, since {file} cannot be read: {e}");
                            continue;
                        }
                    };
                    let began = Instant::now();
                    kernel.apply(&plan)?;
                    services.update(&plan)?;
                    tracing::info!("the plan is in force after {} us", began.elapsed().as_micros());
                    println!("ready");
                }
            }
        }
    })
}
