"""HAProxy by DNS and nginx by a template, each in front of the three replicas of a service, and
steady load on them. The configurations are those of docs/guides/discovery.md. Needs root, and
apt-get to download the proxies, which are unpacked and not installed."""

import asyncio
import contextlib
import re
import time

from tests.lib.harness import ROOT, call, wait_until
from tests.lib.programs import Program, fetch

WAYS = {
    8001: "HAProxy, DNS, no retry",
    8002: "HAProxy, DNS, retry",
    8003: "nginx, template, no retry",
    8004: "nginx, template, retry",
}
DEFAULTS = (
    "defaults\n mode http\n timeout connect 500ms\n timeout server 500ms\n timeout client 5s\n"
    " balance roundrobin\n"
)
REPLICA = (
    DEFAULTS + 'frontend web\n bind ":${BROOD_PORT_HTTP}"\n'
    ' http-request return content-type text/plain string "${BROOD_NAME}"\n'
)


def documented(language):
    return re.search(
        f"```{language}\n(.*?)```", (ROOT / "docs/guides/discovery.md").read_text(), re.S
    )[1]


def haproxy_configuration():
    resolvers, servers = documented("haproxy").split("backend web\n")
    return (
        f"{resolvers}{DEFAULTS}listen once\n bind 127.0.0.1:8001\n retries 0\n{servers}"
        "listen again\n bind 127.0.0.1:8002\n retries 3\n option redispatch 1\n"
        f" retry-on all-retryable-errors\n{servers}"
    )


def nginx_configuration(place):
    """max_fails=0 in the template, so that only brood takes a server out."""
    paths = "".join(
        f"{kind}_temp_path {place}/tmp;"
        for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    )
    return f"""daemon off; pid {place}/nginx.pid; error_log stderr crit; events {{}}
        http {{ access_log off; {paths} include {place}/web.conf;
            proxy_connect_timeout 500ms; proxy_read_timeout 500ms;
            server {{ listen 127.0.0.1:8003;
                location / {{ proxy_pass http://web; proxy_next_upstream off; }} }}
            server {{ listen 127.0.0.1:8004; location / {{ proxy_pass http://web; }} }} }}"""


def unpack(place):
    """Returns the commands that run the two."""
    missing = re.findall(
        r"^Inst (\S+)",
        call("apt-get", "install", "-s", "--no-install-recommends", "haproxy", "nginx"),
        re.M,
    )
    call("apt-get", "download", *{"haproxy", "nginx", *missing}, cwd=place)
    for package in place.glob("*.deb"):
        call("dpkg-deb", "-x", str(package), str(place))
    libraries = "LD_LIBRARY_PATH=" + ":".join(map(str, place.glob("usr/lib/*-linux-*")))
    return [
        ["/usr/bin/env", libraries, f"{place}/usr/sbin/{name}"] for name in ("haproxy", "nginx")
    ]


async def request(port):
    """(port, when it was sent, seconds, who answered or None)"""
    began, who = time.monotonic(), None
    try:
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        writer.write(b"GET / HTTP/1.0\r\n\r\n")
        head, _, body = (await asyncio.wait_for(reader.read(), 5)).partition(b"\r\n\r\n")
        writer.close()
        who = body.decode() if head[9:12] == b"200" else None
    except (OSError, asyncio.TimeoutError):
        pass
    return port, began, time.monotonic() - began, who


async def load(ports, rate, goes_on):
    """At a fixed rate for each port, however long the answers take."""
    began, tasks, number = time.monotonic(), [], 0
    while goes_on(number / rate):
        await asyncio.sleep(began + number / rate - time.monotonic())
        tasks += [asyncio.create_task(request(port)) for port in ports]
        number += 1
    return await asyncio.gather(*tasks)


def service(place, haproxy, **fields):
    return {
        "name": "web",
        "count": 3,
        "command": [*haproxy, "-n", "200", "-f", f"{place}/replica.cfg"],
        "ports": {"http": 0},
        "ready": {"type": "http", "port": "http"},
        **fields,
    }


@contextlib.contextmanager
def serving(cluster, place, haproxy, nginx, spec):
    """Runs the service and the proxies, once all of those reach all replicas."""
    for name, text in (
        ("replica.cfg", REPLICA),
        ("haproxy.cfg", haproxy_configuration()),
        ("nginx.conf", nginx_configuration(place)),
        ("web.in", documented("nginx").replace(" weight=", " max_fails=0 weight=")),
    ):
        (place / name).write_text(text)
    cluster.apply([spec])
    assert (
        len({child["node"] for child in cluster.wait_all_running(3)}) == 3
    ), "each node has a replica"
    brood = [cluster.brood, "--server", cluster.url()]
    template = [*brood, "template", f"{place}/web.in", f"{place}/web.conf"]
    call(*template, "--once")
    programs = [
        Program(cluster, name, arguments).start()
        for name, arguments in (
            ("dns", [*brood, "dns"]),
            ("haproxy", [*haproxy, "-n", "400", "-f", f"{place}/haproxy.cfg"]),
            ("nginx", [*nginx, "-e", "stderr", "-c", f"{place}/nginx.conf"]),
            ("template", [*template, "--pid-file", f"{place}/nginx.pid"]),
        )
    ]
    try:
        for port, way in WAYS.items():
            wait_until(
                f"{way} reaches all",
                lambda: {fetch(f"127.0.0.1:{port}", "GET", "/").text for _ in range(6)}
                == {"web-0", "web-1", "web-2"},
                20 * cluster.slow,
                0.2,
            )
        print(
            f"TABLE {call(*haproxy, '-v').split(' - ')[0]}; {call(*nginx, '-v').strip()}; "
            f"lease {cluster.lease_ms} ms"
        )
        yield
    finally:
        for program in reversed(programs):
            program.stop()
