"""Neutron without agents: each port binds, and nothing is told of changes but Nova."""

from neutron.notifiers.batch_notifier import BatchNotifier
from neutron.objects.subnet import Subnet
from neutron.plugins.ml2 import ovo_rpc
from neutron.plugins.ml2.drivers.openvswitch.mech_driver.mech_openvswitch import OpenvswitchMechanismDriver

from differential.cloud.zed import bus


def bind_port(self, context) -> None:
    context.set_binding(context.segments_to_bind[0]["id"], "ovs", {"port_filter": True})


def tell_nova(self, event) -> None:
    # Nova knows of its own changes. It also holds a lock meanwhile, for which the event would wait.
    if event and "neutronclient" not in bus.current().user_agent:
        bus.defer(self.callback, [event])


def prefer_oldest_subnet() -> None:
    """A port would get its address from the subnet whose random id is the lowest."""
    find = Subnet.find_candidate_subnets
    Subnet.find_candidate_subnets = lambda *arguments, **options: sorted(
        find(*arguments, **options), key=lambda subnet: subnet.standard_attr_id
    )


def install() -> None:
    prefer_oldest_subnet()
    OpenvswitchMechanismDriver.bind_port = bind_port
    BatchNotifier.queue_event = tell_nova
    ovo_rpc.OVOServerRpcInterface._setup_change_handlers = lambda self: setattr(self, "_resource_handlers", {})
