//! Passwords are hashed on threads of their own: one takes a quarter of a second by design. Work on
//! certificates runs there, too.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cloud_core::{Password, Work, WorkResult};
use sha2::{Digest, Sha256};
use std::borrow::Cow;
use std::sync::{Arc, Mutex, PoisonError, mpsc};
use tokio::sync::mpsc as async_mpsc;

/// bcrypt looks at so many bytes.
const BYTES_MAX: usize = 72;

/// The part of a password that bcrypt gets. A longer one goes in as its digest, so that all of it counts.
fn material(password: &[u8]) -> Cow<'_, [u8]> {
    if password.len() <= BYTES_MAX {
        return password.into();
    }
    STANDARD.encode(Sha256::digest(password)).into_bytes().into()
}

/// The hash as it is kept.
pub fn hash(password: &[u8], rounds: u32, salt: [u8; 16]) -> anyhow::Result<String> {
    let parts =
        bcrypt::hash_with_salt(material(password), rounds, salt).map_err(|e| anyhow::anyhow!("{e}"))?;
    Ok(parts.format_for_version(bcrypt::Version::TwoB))
}

fn is_right(password: &Password, hash: &str) -> bool {
    match hash.strip_prefix(cloud_core::identity::IMPORTED_HASH) {
        Some(hash) => crate::keystone_hashes::is_right(password.as_str(), hash).unwrap_or(false),
        None => bcrypt::verify(material(password.as_bytes()), hash).unwrap_or(false),
    }
}

fn work(work: &Work) -> WorkResult {
    match work {
        Work::Hash { password, rounds, salt } => match hash(password.as_bytes(), *rounds, *salt) {
            Ok(hash) => WorkResult::Hash(hash),
            // (The number of rounds is checked at the start. No password has an empty hash.)
            Err(e) => {
                tracing::error!("a password cannot be hashed: {e:#}");
                WorkResult::Hash(String::new())
            }
        },
        Work::Check { password, hash, .. } => WorkResult::Check(is_right(password, hash)),
        Work::Tls(work) => WorkResult::Tls(tls::run(work)),
        Work::Inventory { .. } | Work::Directory(_) | Work::OpenId(..) | Work::Ldap(_) => {
            unreachable!("the shell gives it to a client")
        }
    }
}

/// The threads; they end with it.
pub struct Workers {
    sender: mpsc::Sender<(u64, Work)>,
}

impl Workers {
    /// Starts them, for half of the processors. Results come out of `done` with their numbers.
    pub fn start(done: &async_mpsc::UnboundedSender<(u64, WorkResult)>) -> anyhow::Result<Workers> {
        let count = std::thread::available_parallelism().map_or(1, |n| n.get().div_ceil(2));
        let (sender, queue) = mpsc::channel::<(u64, Work)>();
        let queue = Arc::new(Mutex::new(queue));
        for n in 0..count {
            let queue = queue.clone();
            let done = done.clone();
            let thread = move || {
                loop {
                    // (One thread waits for the next job, the others for their turn to do so.)
                    let next = queue.lock().unwrap_or_else(PoisonError::into_inner).recv();
                    let Ok((number, job)) = next else { return };
                    if done.send((number, work(&job))).is_err() {
                        return;
                    }
                }
            };
            std::thread::Builder::new().name(format!("password-{n}")).spawn(thread)?;
        }

        Ok(Workers { sender })
    }

    /// Some work. The machine bounds how much of it there is.
    pub fn submit(&self, number: u64, work: Work) {
        let _ = self.sender.send((number, work));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_right_with_all_of_its_characters() {
        for text in ["", "p", &"long ".repeat(30), "ü\0x"] {
            let kept = hash(text.as_bytes(), 4, [7; 16]).unwrap();
            assert!(kept.starts_with("$2b$04$") && is_right(&Password::new(text), &kept));
            assert!(!is_right(&Password::new(&format!("{text}x")), &kept), "{text}");
        }
    }

    #[test]
    fn the_hash_that_nobody_has_costs_as_much_as_others() {
        // (A hash that bcrypt cannot read would be refused at once, and tell who is unknown.)
        let nobodys = format!("$2b$04${}", "u".repeat(53));
        assert!(matches!(bcrypt::verify("x", &nobodys), Ok(false)));
    }

    #[test]
    fn threads_do_what_they_are_told() {
        let (tx, mut rx) = async_mpsc::unbounded_channel();
        let workers = Workers::start(&tx).unwrap();
        for n in 0..4 {
            workers.submit(n, Work::Hash { password: Password::new("p"), rounds: 4, salt: [n as u8; 16] });
        }

        let mut numbers: Vec<u64> = (0..4).map(|_| rx.blocking_recv().unwrap().0).collect();
        numbers.sort_unstable();
        assert_eq!(numbers, [0, 1, 2, 3]);
    }
}
