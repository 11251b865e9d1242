//! The part of `deploy apply` for the Ceph user by which the cloud's web page changes the cluster.

use super::planner::{Planner, Stage};
use crate::failure::Failure;
use crate::files;
use crate::spec::{Role, Spec};
use crate::step::Step;

impl Planner<'_> {
    /// Gives the key to the cloud's nodes, or takes it back. A running cloud notices both.
    pub(super) fn operator_tab(&mut self, spec: &Spec) -> Result<(), Failure> {
        if spec.with(Role::Cloud).next().is_none() || self.has_other_build(spec) {
            return Ok(());
        }

        let is_granted = spec.is_managed_from_cloud();
        self.at_monitor(Step::OperatorUser(is_granted))?;
        for (name, _) in spec.with(Role::Cloud) {
            self.step(name, Step::OperatorKey(is_granted))?;
        }

        if is_granted {
            self.local(Stage::Delete(files::OPERATOR.into()));
        }
        Ok(())
    }
}
