"""A TCP load balancer, which passes TLS through."""

import contextlib
import itertools
import socket
import threading


def _spawn(function, *arguments):
    thread = threading.Thread(target=function, args=arguments, daemon=True)
    thread.start()
    return thread


def _copy(source, target):
    with contextlib.suppress(OSError):
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while data := source.recv(65536):
            target.sendall(data)
    with contextlib.suppress(OSError):
        target.shutdown(socket.SHUT_RDWR)


def _relay(client, backend):
    with client, contextlib.suppress(OSError), socket.create_connection(backend) as server:
        responses = _spawn(_copy, server, client)
        _copy(client, server)
        responses.join()


def start(address, backends):
    """Relays each connection to the next backend, until the process ends. There are no health
    checks, so a dead backend keeps its share. Addresses are (host, port)."""
    listener = socket.create_server(address)

    def serve():
        for backend in itertools.cycle(backends):
            _spawn(_relay, listener.accept()[0], backend)

    _spawn(serve)
