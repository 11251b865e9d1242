"""Carries a service's messages inside its process, and lets an answer wait for the work that its request began.

That work starts when the answer is computed, and has ended before it is sent. So each answer shows the state that a
client would see at once, and the next call finds the service at rest without polling.
"""

import json
import logging
from collections.abc import Callable

import eventlet
from eventlet.event import Event
from oslo_messaging import transport
from oslo_messaging._drivers import common
from oslo_messaging.rpc.server import RPCServer
from oslo_serialization import jsonutils

SERVERS: list[RPCServer] = []


class Work:
    """What one request has left to do in the background."""

    def __init__(self, user_agent: str = "") -> None:
        self.user_agent = user_agent
        self.may_start = Event()
        self.threads: list = []

    def spawn(self, function: Callable, *arguments, **options):
        def run():
            eventlet.getcurrent().work = self
            return function(*arguments, **options)

        return eventlet.spawn(run)

    def defer(self, function: Callable, *arguments, **options) -> None:
        def run():
            self.may_start.wait()
            try:
                function(*arguments, **options)
            except Exception:
                logging.exception("background work has failed")

        self.threads.append(self.spawn(run))

    def finish(self) -> None:
        if not self.may_start.ready():
            self.may_start.send()
        while self.threads:
            self.threads.pop(0).wait()


def current() -> Work:
    """Outside a request, work starts at once."""
    work = getattr(eventlet.getcurrent(), "work", None)
    if work is None:
        work = Work()
        work.finish()
    return work


def defer(function: Callable, *arguments, **options) -> None:
    current().defer(function, *arguments, **options)


def settling(application: Callable) -> Callable:
    def answer(environment, start_response):
        work = eventlet.getcurrent().work = Work(environment.get("HTTP_USER_AGENT", ""))
        try:
            return application(environment, start_response)
        finally:
            work.finish()

    return answer


class Message:
    client_timeout = None

    def __init__(self, context: dict, body: dict) -> None:
        self.ctxt, self.message = json.loads(jsonutils.dumps([context, body]))
        self.result = None
        self.failure = None

    def acknowledge(self) -> None:
        pass

    def reply(self, reply=None, failure=None) -> None:
        self.result = json.loads(jsonutils.dumps(reply))
        self.failure = failure and common.serialize_remote_exception(failure)


def send(self, target, context, body, wait_for_reply=None, **_):
    message = Message(context, body)
    receivers = [server for server in SERVERS if server._target.topic == target.topic]
    if not wait_for_reply:
        # Neutron has no agents, so nobody gets its casts.
        for server in receivers:
            defer(server._process_incoming, [message])
        return None

    current().spawn(receivers[0]._process_incoming, [message]).wait()
    if message.failure:
        raise common.deserialize_remote_exception(message.failure, self._driver._allowed_remote_exmods)
    return message.result


def install() -> None:
    transport.Transport._send = send
    RPCServer.start = lambda server, *_, **__: SERVERS.append(server)
