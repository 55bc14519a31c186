"""What a tenant may try from a shell in its key, row by row as in the table of
docs/guides/security.md. Each attempt is harmless, and succeeds if the keys are not isolated."""

import os
import shlex

from tests.lib.cluster import file_name

# The README's file server, which lets anyone who reaches its port read the key's files.
FILE_SERVER = {
    "name": "files",
    "count": "on_demand",
    "expose": True,
    "command": ["/usr/bin/python3", "-m", "http.server", "-d", "${BROOD_DATA_DIR}"]
    + ["${BROOD_PORT_HTTP}"],
}
METADATA_ADDRESS = "169.254.169.254"
PRIVATE_ADDRESS = "172.31.0.2"
# The numbers of system calls for which libc has no functions.
NUMBERS = {"x86_64": (206, 248, 250, 317), "aarch64": (0, 217, 219, 277)}
IO_SETUP, ADD_KEY, KEYCTL, SECCOMP = NUMBERS.get(os.uname().machine, (0, 0, 0, 0))
KEYCTL_SEARCH, USER_KEYRING, CLONE_NEWUSER = 10, -4, 1 << 28


def python(*statements):
    imports = "import ctypes, os, socket, sys; libc = ctypes.CDLL(None, use_errno=True)"
    return shlex.join(["/usr/bin/python3", "-Sc", "; ".join([imports, *statements])])


def connect(host, port):
    return python(f"socket.create_connection(('{host}', {port}), 20)")


RESERVE_AIO_SLOT = python(f"sys.exit(libc.syscall({IO_SETUP}, 1, ctypes.byref(ctypes.c_ulong())))")
# The victim runs this in the background.
ABSTRACT_LISTENER = python(
    "s = socket.socket(socket.AF_UNIX)",
    "s.bind('\\0victim')",
    "s.listen()",
    "libc.pause()",
)


def attempts(victim, node, mark):
    """Maps descriptions to shell commands. `victim` is the key "alice" as the API shows it, with
    the result of prepare_victim. `node` has its `address`, the path of a `socket` in /run, the
    port of the `proxy`, the `data` directory of its children, and its agent's `settings`. It can
    reach port 80 of METADATA_ADDRESS and of PRIVATE_ADDRESS, and anyone can write to its
    /var/lib/open."""
    proxy_port = node["proxy"]
    pid, port = victim["pid"], victim["ports"].get("http", 8080)
    unix = "socket.socket(socket.AF_UNIX).connect"
    return {
        "read another key's files": f"cat {node['data']}/{file_name('files/alice')}/diary",
        "list a directory that all users can read": "ls /var/lib/open",
        "find brood's own files": f"stat {node['settings']}",
        "open a file for huge pages": python("os.memfd_create('pages', os.MFD_HUGETLB)"),
        # The request has no filter, so the kernel's own answer is EFAULT.
        "supervise its own system calls": python(
            f"sys.exit(libc.syscall({SECCOMP}, 1, 8, None) < 0 and ctypes.get_errno() != 14)"
        ),
        "reserve AIO slots": RESERVE_AIO_SLOT,
        "list the other keys": f"grep -q KEY-alice /proc/{pid}/cgroup",
        "read its /tmp": f"cat /tmp/victim-{mark}",
        "read its /var/tmp": f"cat /var/tmp/victim-{mark}",
        "read its /dev/shm": f"cat /dev/shm/victim-{mark}",
        "see its process": f"cat /proc/{pid}/cmdline",
        "read its secrets": f"cat /proc/{pid}/environ",
        "signal it": f"kill -0 {pid}",
        "see its shared memory": f"ipcs -m -i {victim['segment']} | grep cuid",
        "use its keyring": python(
            f"key = libc.syscall({KEYCTL}, {KEYCTL_SEARCH}, {USER_KEYRING}, b'user', b'k', 0)",
            "sys.exit(key < 0)",
        ),
        "connect to its port": python(
            "import urllib.request", f"urllib.request.urlopen('http://127.0.0.1:{port}/diary')"
        ),
        "connect to its abstract socket": python(f"{unix}('\\0victim')"),
        "connect to the proxy on loopback": connect("127.0.0.1", proxy_port),
        "connect to the proxy at the node's address": connect(node["address"], proxy_port),
        "connect to a socket of the node": python(f"{unix}('{node['socket']}')"),
        "connect to the metadata service": connect(METADATA_ADDRESS, 80),
        "connect to a private network": connect(PRIVATE_ADDRESS, 80),
        "find the proxy's port taken": "! " + python(f"socket.socket().bind(('', {proxy_port}))"),
        "gain privileges": "grep 'NoNewPrivs:.0' /proc/self/status",
        "create a user namespace": python(f"sys.exit(libc.unshare({CLONE_NEWUSER}))"),
        "write outside of its directories": "touch /var/lib/open/mallory",
    }


def temporary_files(mark):
    return " ".join(f"{place}/victim-{mark}" for place in ("/tmp", "/var/tmp", "/dev/shm"))


def clean_up(facts, mark):
    """The script that undoes prepare_victim."""
    return f"rm {temporary_files(mark)}; ipcrm -m {facts['segment']}"


def prepare_victim(shell, mark):
    """`shell` runs a script in the victim and returns its output. `mark` makes the names of its
    temporary files unique. Returns the id of a shared memory `segment`."""
    shell(python(f"libc.syscall({ADD_KEY}, b'user', b'k', b'v', 1, {USER_KEYRING})"))
    script = f"chmod 755 $HOME; touch $HOME/diary {temporary_files(mark)}; ipcmk -M 1"
    return {"segment": shell(script).split()[-1]}


def file_server_with_listener():
    """FILE_SERVER, in which the key "alice" also runs ABSTRACT_LISTENER."""
    script = f'[ "$BROOD_KEY" != alice ] || {ABSTRACT_LISTENER} & exec "$@"'
    return FILE_SERVER | {"command": ["/bin/sh", "-c", script, "sh", *FILE_SERVER["command"]]}


# Each reaches one default limit: a script, and words of the problem that names the key.
EXHAUSTION = {
    "processes": (
        python(
            "import threading",
            "threading.stack_size(65536)",
            "[threading.Thread(target=libc.pause, daemon=True).start() for _ in range(600)]",
        ),
        "limit of 512 processes",
    ),
    "memory": (python("data = b'x' * (600 << 20)"), "memory limit of 512 MiB"),
    "disk": ("for n in 1 2; do head -c 600M /dev/zero >$HOME/$n; done", "disk limit of"),
    "output": ("timeout 10 yes >/proc/$(pgrep -of http.server)/fd/1", "output per second"),
}
