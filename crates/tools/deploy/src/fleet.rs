//! [`Fleet`]: the sessions with all hosts of one command. Hosts work side by side, a thread each.

use crate::folder::Folder;
use crate::host;
use crate::link::{self, Link};
use crate::report::{OWN, Report};
use crate::wire::{self, Files, Level, Reply, Request};
use anyhow::{Context, bail};
use deploy_core::facts::Host;
use deploy_core::outlook::{Answer, Endpoint};
use deploy_core::{Failure, Step, Target, files};
use std::collections::BTreeMap;
use std::net::ToSocketAddrs;
use std::time::{Duration, Instant};
use tls::client_files;

/// Some servers test their memory for minutes.
const BOOT_TIMEOUT: Duration = Duration::from_secs(1200);

fn side_by_side<T: Send, R: Send>(all: impl Iterator<Item = T>, work: impl Fn(T) -> R + Sync) -> Vec<R> {
    std::thread::scope(|scope| {
        let threads: Vec<_> = all.map(|one| scope.spawn(|| work(one))).collect();
        threads.into_iter().map(|t| t.join().unwrap_or_else(|e| std::panic::resume_unwind(e))).collect()
    })
}

pub struct Fleet<'a> {
    report: &'a Report,
    folder: &'a Folder,
    user: Option<&'a str>,
    script: String,
    links: BTreeMap<String, (Target, Link)>,
}

impl<'a> Fleet<'a> {
    pub fn new(report: &'a Report, folder: &'a Folder, user: Option<&'a str>) -> anyhow::Result<Self> {
        Ok(Fleet { report, folder, user, script: link::start_script()?, links: BTreeMap::new() })
    }

    fn gather_from(&self, target: &Target, request: &Request) -> Result<(Link, Host), Failure> {
        let mut link = Link::open(target, self.user, &self.script)?;
        self.report.say(&target.name, Level::Progress, &format!("connected to host: {}", target.ssh));

        let Reply::Facts(mut host) = link.request(request, self.report)? else {
            return Err(Failure::new("it answers out of turn", Failure::AGAIN).on(&target.name));
        };
        host.check_names().map_err(|e| e.on(&target.name))?;
        host.resolved =
            (target.machine(), 0).to_socket_addrs().into_iter().flatten().map(|a| a.ip()).collect();
        Ok((link, *host))
    }

    /// Connects to hosts, and asks each for its facts.
    pub fn gather(&mut self, requests: Vec<(Target, Request)>) -> Vec<(String, Result<Host, Failure>)> {
        let responses = side_by_side(requests.into_iter(), |(target, request)| {
            (self.gather_from(&target, &request), target)
        });

        let mut keep = |target: Target, (link, host)| {
            self.links.insert(target.name.clone(), (target, link));
            host
        };
        responses
            .into_iter()
            .map(|(answer, target)| (target.name.clone(), answer.map(|a| keep(target, a))))
            .collect()
    }

    /// Has all hosts that have answered probe each other.
    pub fn inspect(&mut self, endpoints: &[Endpoint]) -> Vec<Result<(String, Answer), Failure>> {
        let report = self.report;
        side_by_side(self.links.iter_mut(), |(name, (_, link))| {
            let request = Request::Inspect(name.clone(), endpoints.to_vec());
            let asked = host::now_ms();
            let Reply::Inspected(readings) = link.request(&request, report)? else {
                return Err(Failure::new("it answers out of turn", Failure::AGAIN).on(name));
            };
            Ok((name.clone(), Answer { readings, clock: (asked, host::now_ms()) }))
        })
    }

    /// Runs a stage. A host stops at its first failure, and the others go on.
    pub fn take(&mut self, stage: &BTreeMap<String, Vec<Step>>) -> anyhow::Result<Vec<Failure>> {
        for name in stage.keys() {
            let (target, _) = self.links.get(name).expect("steps are planned only for hosts that answered");
            self.folder.note_host(name, Some(target))?;
        }

        let work = self.links.iter_mut().filter_map(|(name, (_, link))| Some((name, link, stage.get(name)?)));
        let report = self.report;
        let folder = self.folder;
        let ends = side_by_side(work, |(name, link, steps)| {
            let done = steps.iter().try_for_each(|step| {
                report.say(name, Level::Info, &step.to_string());
                take_one(link, step, report, folder)
            });
            done.err().map(|e| wire::failure(e).on(name))
        });

        let mut failures: Vec<Failure> = ends.into_iter().flatten().collect();
        if let Some((name, _)) =
            stage.iter().find(|(_, steps)| failures.is_empty() && steps.contains(&Step::Reboot))
        {
            failures.extend(self.await_boot(name).err().map(|failure| failure.on(name)));
        }

        Ok(failures)
    }

    /// Connects anew to a host that was told to reboot. It answers as such only after the reboot.
    fn await_boot(&mut self, name: &str) -> Result<(), Failure> {
        let (target, _) = self.links.remove(name).expect("it has taken a step");
        let began = Instant::now();
        let link = loop {
            match self.gather_from(&target, &Request::GatherFacts(None)) {
                Ok((link, host)) if !host.is_rebooting => break link,
                _ if began.elapsed() < BOOT_TIMEOUT => std::thread::sleep(Duration::from_secs(1)),
                _ => {
                    let why = format!("it is not back after {} minutes", BOOT_TIMEOUT.as_secs() / 60);
                    return Err(Failure::new(
                        why,
                        format!("start it, and then: loligo deploy reboot {name}"),
                    ));
                }
            }
        };
        self.links.insert(name.to_owned(), (target, link));
        Ok(())
    }
}

fn take_one(link: &mut Link, step: &Step, report: &Report, folder: &Folder) -> anyhow::Result<()> {
    let mut files = Files::new();
    for name in step.takes() {
        let text = folder.read(&name)?.with_context(|| format!("{name} has left the working folder"))?;
        files.insert(name, text);
    }

    let Reply::Done(given) = link.request(&Request::Take(step.clone(), files), report)? else {
        bail!("it answers out of turn");
    };

    // Only a cloud with TLS has them. They come first, since the other files name them.
    let cas = [client_files::CA, client_files::CONSOLE_CA].map(str::to_owned);
    let cas = cas.into_iter().filter(|name| *step == Step::FetchLogin && given.contains_key(name));
    let passphrases =
        given.keys().filter(|name| step.gives_passphrases() && files::is_of_encrypted_osd(name));
    for name in cas.chain(step.gives()).chain(passphrases.cloned()) {
        let mut text = given.get(&name).with_context(|| format!("it has not sent {name}"))?.clone();
        if name == files::OPENRC {
            files::check_openrc(&text).map_err(anyhow::Error::msg)?;
        }

        if [files::OPENRC, files::CLOUDS].contains(&name.as_str()) {
            text = client_files::moved(&text, &host::cloud_home(), &std::env::current_dir()?);
        }

        if folder.store(&name, &text)? {
            report.say(OWN, Level::Info, &format!("Storing {name}"));
            if name == files::S3_MASTER_KEY || files::is_of_encrypted_osd(&name) {
                let advice =
                    "keep a copy in a safe place: data cannot be read without it if all monitors are lost";
                report.say(OWN, Level::Info, &format!("{name} is a secret; {advice}"));
            }
        }
    }

    Ok(())
}
