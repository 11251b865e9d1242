//! Requests a second, and the CPU time that this process needs for one: `speed POOL IMAGE read|write BYTES
//! DEPTH SECONDS`. It makes an image of 1 GiB if there is none, and reads only what was written (`cargo xtask
//! bench` compares libraries; this is for profiles).

use bytes::Bytes;
use rados::{Cluster, Conf};
use rbd::{Create, Image, Open};
use std::cell::Cell;
use std::error::Error;
use std::rc::Rc;
use std::time::{Duration, Instant};

const SIZE: u64 = 1 << 30;

fn cpu() -> f64 {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let ticks = |n: usize| stat.rsplit(") ").next().and_then(|s| s.split(' ').nth(n)?.parse::<f64>().ok());
    (ticks(11).unwrap_or(0.0) + ticks(12).unwrap_or(0.0)) / 100.0
}

fn main() -> Result<(), Box<dyn Error>> {
    let a: Vec<String> = std::env::args().collect();
    let [_, pool, name, what, bytes, depth, seconds] = &a[..] else { return Err("see the source".into()) };
    let bytes: u64 = bytes.parse()?;

    let depth: u64 = depth.parse()?;
    let writes = what == "write";
    let time = Duration::from_secs(seconds.parse()?);
    tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
        let cluster = Cluster::connect(Conf::usual()?).await?;
        let pool = cluster.pool(pool).await?;
        if !rbd::directory::list(&pool).await?.contains_key(name) {
            rbd::create(&pool, name, SIZE, &Create::default()).await?;
            let image = Image::open(&pool, name, &Open::default()).await?;
            for i in 0..SIZE >> 22 {
                image.write(i << 22, Bytes::from(vec![i as u8 + 1; 1 << 22])).await?;
            }
            image.close().await?;
        }

        let image = Image::open(&pool, name, &Open::default()).await?;
        let began = Instant::now();
        let before = cpu();
        let done = image.with(async move |image| {
            let count = Rc::new(Cell::new(0u64));
            let data = Bytes::from(vec![7; bytes as usize]);
            let mut tasks = Vec::new();
            for worker in 0..depth {
                let image = image.clone();
                let count = count.clone();
                let data = data.clone();
                tasks.push(tokio::task::spawn_local(async move {
                    let mut x = worker.wrapping_mul(0x9e37_79b9_7f4a_7c15) + 1;
                    while began.elapsed() < time {
                        x = x.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
                        let at = (x >> 20) % (SIZE / bytes) * bytes;
                        if writes {
                            image.write(at, data.clone()).await?;
                        } else {
                            image.read_pieces(at, bytes).await?;
                        }
                        count.set(count.get() + 1);
                    }

                    Ok::<(), rados::Errno>(())
                }));
            }

            for t in tasks {
                t.await.map_err(|_| rados::Errno::EIO)??;
            }
            Ok(count.get())
        });

        let done = done.await?;
        let seconds = began.elapsed().as_secs_f64();
        let used = cpu() - before;
        println!("{:.0} IOPS, {:.1} us CPU for one", done as f64 / seconds, used * 1e6 / done as f64);
        image.close().await?;
        Ok(())
    })
}
