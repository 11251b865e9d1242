"""Nova's own fake hypervisor, with what libvirt has beyond it."""

import io

from nova import exception, objects
from nova.compute import power_state, task_states
from nova.image import glance
from nova.virt import fake


class Guests(fake.FakeDriver):
    capabilities = fake.FakeDriver.capabilities | {"supports_bfv_rescue": True, "supports_image_type_qcow2": True}

    def snapshot(self, context, instance, image_id, update_task_state):
        update_task_state(task_state=task_states.IMAGE_PENDING_UPLOAD)
        update_task_state(task_state=task_states.IMAGE_UPLOADING, expected_state=task_states.IMAGE_PENDING_UPLOAD)
        formats = {"disk_format": "raw", "container_format": "bare"}
        glance.API().update(context, image_id, formats, io.BytesIO(bytes(512)), purge_props=False)

    def pause(self, instance):
        self.instances[instance.uuid].state = power_state.PAUSED

    def unpause(self, instance):
        self.instances[instance.uuid].state = power_state.RUNNING

    def suspend(self, context, instance):
        self.instances[instance.uuid].state = power_state.SHUTDOWN

    def resume(self, context, instance, *_, **__):
        self.instances[instance.uuid].state = power_state.RUNNING

    def rescue(self, context, instance, *_):
        self.instances[instance.uuid].state = power_state.RUNNING

    def attach_volume(self, context, connection_info, instance, *_, **__):
        instance.device_metadata = objects.InstanceDeviceMetadata(devices=[])
        instance.save()

    def set_admin_password(self, *_):
        raise exception.QemuGuestAgentNotEnabled()

    def default_root_device_name(self, *_):
        return "/dev/vda"

    def get_host_uptime(self):
        return "up"

    def attach_interface(self, *_):
        """The fake refuses a port that a deleted server once had."""

    def detach_interface(self, *_):
        pass
