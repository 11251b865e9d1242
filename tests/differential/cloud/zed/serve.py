"""Runs all daemons of one service in this process, without their periodic tasks: `serve SERVICE FOLDER`."""

import eventlet

eventlet.monkey_patch()

import gc  # noqa: E402
import logging  # noqa: E402
import sys  # noqa: E402
from types import SimpleNamespace  # noqa: E402

import eventlet.wsgi  # noqa: E402
from oslo_config.cfg import CONF  # noqa: E402

from differential.cloud.zed import bus, shortcuts  # noqa: E402
from differential.cloud.zed.settings import HOST, PORTS  # noqa: E402
from harness.wait import wait_until  # noqa: E402


def keystone(conf: str):
    from dogpile.cache.backends.memory import MemoryBackend
    from keystone.server.flask import core

    # All regions share this, so that one request can empty them after the database was restored.
    cache: dict = {}
    MemoryBackend.__init__ = lambda self, _: setattr(self, "_cache", cache)
    application = core.initialize_application("public", config_files=[conf])

    def answer(environment, start_response):
        if environment["PATH_INFO"] != "/forget":
            return application(environment, start_response)
        cache.clear()
        start_response("204 No Content", [])
        return []

    return answer


def placement(conf: str):
    from placement import wsgi

    wsgi._get_config_files = lambda: [conf]
    return wsgi.init_application()


def glance(conf: str):
    import glance.async_
    from glance import notifier
    from glance.api import common
    from glance.common import config, wsgi
    from oslo_log import log

    log.register_options(CONF)
    config.parse_args([], default_config_files=[conf])
    config.set_config_defaults()
    notifier.set_defaults()
    glance.async_.set_threadpool_model("eventlet")
    # The tasks of imports.
    common.get_thread_pool = lambda *_, **__: SimpleNamespace(spawn=bus.defer)

    wsgi.initialize_glance_store()
    return config.load_paste_app("glance-api")


def neutron(conf: str):
    from neutron import objects
    from neutron.common import config

    config.register_common_config_options()
    config.init([], default_config_files=[conf])
    config.set_config_defaults()
    objects.register_objects()

    from differential.cloud.zed.drivers import neutron as without_agents

    without_agents.install()
    return config.load_paste_app("neutron")


def cinder(conf: str):
    from cinder import objects

    objects.register_all()
    from cinder import context, coordination, rpc, service
    from cinder.backup import api as backups
    from cinder.common import config
    from oslo_service import wsgi

    CONF([], project="cinder", default_config_files=[conf])
    config.set_middleware_defaults()
    coordination.COORDINATOR.start()
    rpc.init(CONF)
    # A restore waits for its new volume.
    backups.greenthread = SimpleNamespace(sleep=lambda _: bus.current().finish())

    quiet = {"report_interval": 0, "periodic_interval": 0}
    service.Service.create(binary="cinder-scheduler", **quiet).start()
    service.Service.create(binary="cinder-volume", host=f"{HOST}@ceph", service_name="ceph", **quiet).start()
    backup = service.Service.create(binary="cinder-backup", service_name="backup", **quiet)
    backup.start()
    # Its first report has come before its driver was ready.
    wait_until("the driver of backups", backup.manager.is_working)
    backup.manager.publish_service_capabilities(context.get_admin_context())
    return wsgi.Loader(CONF).load_app("osapi_volume")


def nova(conf: str):
    from nova import config, context, objects, service, utils

    objects.register_all()
    config.parse_args([], default_config_files=[conf])
    from nova.api import wsgi

    from differential.cloud.zed.drivers import nova as guests

    sys.modules["nova.virt.guests"] = guests
    utils.spawn_n = bus.defer

    for daemon in "conductor", "scheduler", "compute":
        service.Service.create(binary=f"nova-{daemon}", topic=daemon, periodic_enable=False).start()
    objects.host_mapping.discover_hosts(context.get_admin_context())
    return wsgi.Loader().load_app("osapi_compute")


def main() -> None:
    service = sys.argv.pop(1)
    folder = sys.argv.pop(1)
    bus.install()
    shortcuts.install()
    logging.basicConfig(level=logging.WARNING)

    # Most objects of a start stay for good, and looking for garbage among them would take a fifth of the time.
    gc.disable()
    application = {f.__name__: f for f in (keystone, placement, glance, neutron, cinder, nova)}[service](
        f"{folder}/{service}.conf"
    )
    gc.freeze()
    gc.set_threshold(50_000)
    gc.enable()
    logging.disable(logging.INFO)

    listener = eventlet.listen(("127.0.0.1", PORTS[service]))
    eventlet.wsgi.server(listener, bus.settling(application), log_output=False, keepalive=False)


main()
