"""Finds and breaks the TCP connections of another process."""

import ctypes
import os
import socket

PIDFD_GETFD = 438  # the number of the system call, the same on every machine
ESTABLISHED = "01"


def connections(pid, port):
    """Descriptors of the process's established TCP connections from or to this port."""
    inodes = set()
    with open(f"/proc/{pid}/net/tcp", encoding="ascii") as file:
        for line in list(file)[1:]:
            fields = line.split()
            ports = {int(fields[side].rpartition(":")[2], 16) for side in (1, 2)}
            if port in ports and fields[3] == ESTABLISHED:
                inodes.add(f"socket:[{fields[9]}]")
    found = []
    for name in os.listdir(f"/proc/{pid}/fd"):
        try:
            if os.readlink(f"/proc/{pid}/fd/{name}") in inodes:
                found.append(int(name))
        except OSError:
            continue  # closed meanwhile
    return found


def break_connection(pid, descriptor):
    """Shuts the socket down through a copy of its descriptor, so that both ends see it close."""
    libc = ctypes.CDLL(None, use_errno=True)
    process = os.pidfd_open(pid)
    try:
        copy = libc.syscall(PIDFD_GETFD, process, descriptor, 0)
    finally:
        os.close(process)
    if copy < 0:
        return False  # closed meanwhile
    with socket.socket(fileno=copy) as taken:
        try:
            taken.shutdown(socket.SHUT_RDWR)
        except OSError:
            return False
    return True
