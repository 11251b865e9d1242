//! The part of `deploy apply` for the table `[proxy]`.

use super::planner::Planner;
use crate::facts::Package;
use crate::failure::Failure;
use crate::spec::{Role, Spec};
use crate::step::Step;

impl Planner<'_> {
    /// One host at a time, since a change restarts its member of the cloud, and its S3 gateway.
    pub(super) fn proxy(&mut self, spec: &Spec) -> Result<(), Failure> {
        let password_file = spec.proxy.as_ref().and_then(|proxy| proxy.password_file.as_ref());
        if let Some(file) = password_file.filter(|file| !self.files.contains(*file)) {
            return Err(Failure::new(format!("{file} is missing"), "put it into the working folder"));
        }

        for (name, desired) in &spec.hosts {
            let reaches_out =
                [Role::Mon, Role::Cloud, Role::S3].iter().any(|role| desired.roles.contains(role));
            let proxy = spec.proxy.clone().filter(|_| reaches_out);
            let host = self.world.host(name)?;
            if proxy.is_none() && !host.has_proxy {
                continue;
            }

            if host.package == Package::Other {
                return Err(Failure::new("it has another build of loligo", "loligo deploy upgrade").on(name));
            }
            self.alone(name, Step::SetProxy(proxy))?;
        }

        Ok(())
    }
}
