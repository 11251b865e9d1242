//! `cargo xtask torture`: kill -9 under load, on a real cluster with stock clients.
//!
//! - *rolling*: fio writes an image at random and verifies every block by its checksum while one OSD after
//!   the other is killed and started again: no error, and in the end all PGs are active+clean. Objects that
//!   rest meanwhile stay as they were, and so does the image's entry in the pool's directory.
//! - *blackout*: every daemon is killed at once in mid-load; after the restart each acknowledged write reads
//!   back right. A write that was not acknowledged may be there or not, but whole.
//! - *idle*: the memory of each daemon and the time that the cluster took to come up.
//!
//! `--cloud` kills a cloud's daemons instead, while servers and volumes come and go
//! (`tests/torture/cloud.py`). Its hypervisor is the fake one, unless `--real-hypervisor` is given.
//!
//! `--stock` runs the same against stock Ceph, which tells whether the harness is right. Choices come from
//! `--seed`.

use crate::cluster::{Cluster, Kind};
use crate::{procfs, util};
use anyhow::{Context, bail, ensure};
use rng::Rng;
use std::fs;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

const OSDS: usize = 3;
const POOL: &str = "torture";
/// Live bytes that an idle daemon of ours may have.
const IDLE_BYTES_MAX: i64 = 32 << 20;
/// In how long `loligo up` is to reach HEALTH_OK (reported, not enforced: machines differ).
const UP_TARGET: Duration = Duration::from_secs(3);
/// How long all PGs may take to become clean after the last daemon came back.
const CLEAN_LIMIT: Duration = Duration::from_secs(120);
/// How long one pass of fio (write, then verify) may take, kills included.
const PASS_LIMIT: Duration = Duration::from_secs(150);

struct Form {
    rolling: Duration,
    blackouts: u32,
    load: Duration,
}

fn make_pool(c: &Cluster) -> anyhow::Result<()> {
    c.quiet("ceph", &["osd", "pool", "create", POOL, "32"])?;
    c.quiet("rbd", &["pool", "init", POOL])?;
    c.wait_clean(OSDS, CLEAN_LIMIT).map(drop)
}

/// What an idle daemon holds, and how fast the cluster came up.
fn idle(c: &Cluster, counts_heap: bool) -> anyhow::Result<()> {
    println!(
        "up: 1 monitor and {OSDS} OSDs in {:.2} s (wanted: under {} s)",
        c.up_time.as_secs_f64(),
        UP_TARGET.as_secs()
    );

    for daemon in c.daemons() {
        let pid = c.pid(&daemon)?;
        println!("idle: {daemon:<6} {:3} MiB resident", procfs::rss_bytes(pid)? >> 20);

        if counts_heap {
            let live = procfs::live_bytes(pid)?;
            println!("idle: {daemon:<6} {:3} MiB live", live >> 20);
            ensure!(live < IDLE_BYTES_MAX, "{daemon} has over {} MiB when idle", IDLE_BYTES_MAX >> 20);
        }
    }

    Ok(())
}

/// One pass of fio: writes 64 MiB at random places, then reads and checks them.
fn fio_pass(c: &Cluster, number: u64) -> anyhow::Result<()> {
    let mut fio = c.command("fio");
    fio.args([
        "--ioengine=rbd",
        "--clientname=admin",
        "--rbdname=rolling",
        "--name=rolling",
        "--rw=randwrite",
    ])
    .arg(format!("--pool={POOL}"))
    .args(["--bs=4k", "--size=64m", "--iodepth=32", "--verify=crc32c", "--do_verify=1", "--verify_fatal=1"])
    .args(["--verify_state_save=0", "--output-format=terse"])
    .arg(format!("--randseed={}", number + 1))
    .current_dir(&c.dir)
    .env("CEPH_ARGS", "--rbd_cache=false");
    c.logged(fio, "fio.log", PASS_LIMIT)
}

/// Writes or checks the objects that rest.
fn resting(c: &Cluster, verb: &str) -> anyhow::Result<()> {
    let mut script = c.command("tests/torture/resting.py");
    script.arg(verb).env("POOL", POOL);
    c.logged(script, "resting.log", CLEAN_LIMIT)
}

/// Kills one OSD after the other while fio runs.
fn rolling(c: &Cluster, form: &Form, rng: &mut Rng) -> anyhow::Result<()> {
    c.quiet("rbd", &["create", &format!("{POOL}/rolling"), "--size", "64M"])?;
    resting(c, "write")?;

    let end = Instant::now() + form.rolling;
    let (kills, passes) = std::thread::scope(|scope| {
        let load = scope.spawn(|| -> anyhow::Result<u64> {
            let mut passes = 0;
            while passes == 0 || Instant::now() < end {
                fio_pass(c, passes)?;
                passes += 1;
            }
            Ok(passes)
        });

        let mut kills = 0;
        let mut killing = || -> anyhow::Result<()> {
            std::thread::sleep(Duration::from_secs(2));
            let mut is_clean = true;
            while Instant::now() < end && !load.is_finished() {
                let victims = c.osds();
                let victim = victims[kills % victims.len()].clone();
                util::progress(&format!("kill -9 {victim}"));
                c.kill(std::slice::from_ref(&victim))?;
                kills += 1;
                let back = Instant::now() + Duration::from_millis(500 + rng.below(4_000));

                // Other copies answer in the place of the victim's. A PG that was not clean may wait for it.
                if is_clean {
                    resting(c, "check").with_context(|| format!("after kill {kills}, of {victim}"))?;
                }
                std::thread::sleep(back.saturating_duration_since(Instant::now()));
                c.start_dead()?;

                // Mostly the next one dies when all is well again; now and then while recovery still runs.
                is_clean = rng.below(4) != 0;
                if !is_clean {
                    std::thread::sleep(Duration::from_millis(1_000 + rng.below(3_000)));
                } else {
                    let took = c.wait_clean(OSDS, CLEAN_LIMIT)?;
                    util::progress(&format!("{victim} is back, clean after {:.1} s", took.as_secs_f64()));
                }
            }

            Ok(())
        };
        let killed = killing();
        let load = load.join().map_err(|_| anyhow::anyhow!("the load's thread panicked"));

        // Both sides may have failed; the load's error is the more telling one.
        let passes = load.and_then(|r| r).context("fio under rolling kills")?;
        killed?;
        anyhow::Ok((kills, passes))
    })?;
    ensure!(kills > 0, "no OSD was killed");

    let took = c.wait_clean(OSDS, CLEAN_LIMIT).context("after the last kill")?;
    println!(
        "rolling: {kills} kills, {passes} passes of fio without an error; clean after {:.1} s",
        took.as_secs_f64()
    );
    resting(c, "check").context("when all was clean again")?;
    c.quiet("rbd", &["rm", &format!("{POOL}/rolling")])
}

/// The script that writes objects and logs each acknowledgement, or checks them by that log.
fn writer_script(c: &Cluster, verb: &str) -> Command {
    let mut script = c.command("/usr/bin/python3");
    script.args(["tests/torture/writer.py", verb]).arg(c.dir.join("writes.log")).env("POOL", POOL);
    script
}

/// The writer's child process; killed when it is dropped.
struct Writer(util::KillOnDrop);

impl Writer {
    fn start(c: &Cluster) -> anyhow::Result<Writer> {
        let errors = c.dir.join("writer.err");
        let mut command = writer_script(c, "write");
        command.stdout(Stdio::piped()).stderr(fs::File::create(&errors)?);

        let mut child = command.spawn()?;
        let mut line = String::new();
        BufReader::new(child.stdout.take().context("no stdout")?).read_line(&mut line)?;

        let writer = Writer(util::KillOnDrop(child));
        ensure!(line.trim() == "writing", "the writer does not start:\n{}", util::tail(&errors, 10));
        Ok(writer)
    }

    /// Lets it finish what is in flight.
    fn finish(mut self, c: &Cluster, limit: Duration) -> anyhow::Result<()> {
        let util::KillOnDrop(child) = &mut self.0;
        util::signal(&[child.id()], util::Signal::TERM);
        let errors = c.dir.join("writer.err");
        let deadline = Instant::now() + limit;
        while Instant::now() < deadline {
            if let Some(status) = child.try_wait()? {
                ensure!(status.success(), "the writer failed:\n{}", util::tail(&errors, 10));
                return Ok(());
            }
            std::thread::sleep(Duration::from_millis(20));
        }

        bail!("a write in flight got no answer within {} s after the restart", limit.as_secs())
    }
}

/// Kills everything at once in mid-load, and checks every acknowledged write after the restart.
fn blackout(c: &Cluster, form: &Form, rng: &mut Rng) -> anyhow::Result<()> {
    for round in 1..=form.blackouts {
        let writer = Writer::start(c)?;
        std::thread::sleep(form.load + Duration::from_millis(rng.below(1_000)));
        let all = c.daemons();
        util::progress(&format!("kill -9 {}", all.join(" ")));
        c.kill(&all)?;

        // In every second round the client lives on: what it sent must be answered after the restart, once.
        let survivor = if round % 2 == 0 {
            Some(writer)
        } else {
            drop(writer);
            None
        };

        c.start_dead()?;
        let took = c.wait_clean(OSDS, CLEAN_LIMIT).with_context(|| format!("after blackout {round}"))?;
        if let Some(w) = survivor {
            w.finish(c, Duration::from_secs(60))?;
        }

        c.logged(writer_script(c, "check"), "check.log", Duration::from_secs(120))
            .with_context(|| format!("blackout {round}"))?;
        let output = util::tail(&c.dir.join("check.log"), 1);
        println!("blackout {round}: clean after {:.1} s; {}", took.as_secs_f64(), output.trim());
    }

    Ok(())
}

/// Starts a cloud on the cluster, and kills its daemons so many times.
fn cloud(c: &Cluster, kills: u64, seed: u64, is_real: bool) -> anyhow::Result<()> {
    let mut script = c.command("/usr/bin/python3");
    script.args(["-B", "tests/torture/cloud.py"]).args([&c.loligo, &c.dir]);
    script.args([kills.to_string(), seed.to_string()]).args((!is_real).then_some("--fake-hypervisor"));
    util::run_limited(&mut script, Duration::from_secs(300 + 10 * kills))
}

pub fn task(mut args: Vec<String>) -> anyhow::Result<()> {
    let kind = if util::take_flag(&mut args, "--stock") { Kind::Stock } else { Kind::Loligo };
    let is_short = util::take_flag(&mut args, "--short");
    let is_cloud = kind == Kind::Loligo && util::take_flag(&mut args, "--cloud");
    let is_real = is_cloud && util::take_flag(&mut args, "--real-hypervisor");

    let form = if is_short {
        Form { rolling: Duration::from_secs(20), blackouts: 1, load: Duration::from_secs(3) }
    } else {
        Form { rolling: Duration::from_secs(120), blackouts: 3, load: Duration::from_secs(8) }
    };

    let seed = util::take_number(&mut args, "--seed")?.unwrap_or(1);
    let loligo = util::take_value(&mut args, "--loligo")?;
    const USAGE: &str = "[--short] [--seed N] [--loligo BINARY] [--stock | --cloud [--real-hypervisor]]";

    ensure!(args.is_empty(), "usage: cargo xtask torture {USAGE}   (got {args:?})");
    kind.install()?;

    // Another program may be too old for that.
    let counts_heap = kind == Kind::Loligo && loligo.is_none();
    // SAFETY: there is no other thread yet.
    unsafe { std::env::set_var(procfs::COUNT_HEAP, "1") };

    let dir_name = if is_cloud { "torture-cloud" } else { "torture" };
    let mut c = match loligo {
        Some(binary) => Cluster::fresh_of(kind, binary.into(), dir_name, OSDS)?,
        None => Cluster::fresh(kind, dir_name, OSDS)?,
    };

    let mut rng = Rng::new(seed);
    let result = if is_cloud {
        cloud(&c, if is_short { 10 } else { 200 }, seed, is_real)
    } else {
        idle(&c, counts_heap)
            .and_then(|()| make_pool(&c))
            .and_then(|()| rolling(&c, &form, &mut rng))
            .and_then(|()| blackout(&c, &form, &mut rng))
    };

    if let Err(e) = result {
        c.keep();
        // The reason comes last: a short report keeps the end.
        eprintln!("{}", c.log_tails(25));
        return Err(e.context(format!("seed {seed}")));
    }

    Ok(())
}
