"""Probes that query a daemon in its own protocol. Each takes the machine as its argument, and
raises an exception unless the response matches its pattern."""

import re
import socket


def tcp(port, request, pattern, kind=socket.SOCK_STREAM):
    def probe(_machine):
        with socket.socket(type=kind) as connection:
            connection.settimeout(10 if kind == socket.SOCK_STREAM else 1)
            connection.connect(("127.0.0.1", port))
            connection.sendall(request.encode("latin-1"))
            answer = ""
            while not re.search(pattern, answer, re.S):
                more = connection.recv(65536)
                assert more, f"port {port} answered {answer[:300]!r}"
                answer += more.decode("latin-1")
        return True

    return probe


def udp(port, request, pattern):
    return tcp(port, request, pattern, socket.SOCK_DGRAM)


def http(port, path="/", pattern=r"^HTTP/1.. 20"):
    return tcp(port, f"GET {path} HTTP/1.0\r\nHost: localhost\r\n\r\n", pattern)


def shell(script, pattern=""):
    def probe(machine):
        answer = machine.do("timeout 60 bash -e", stdin=script)
        assert re.search(pattern, answer), f"{script}: {answer[:300]!r}"
        return True

    return probe


def answers(probe, machine):
    try:
        return probe(machine)
    except (OSError, AssertionError):
        return False
