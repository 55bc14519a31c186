"""In Chromium: the page that the proxy shows while a key starts."""

import sys

import pytest

from tests.lib.harness import wait_until
from tests.lib.managed import ManagedCluster
from tests.system.e2e.cli.test_proxy_http import deploy, proxy_port, start_proxy
from tests.system.web.webdriver import Browser

pytestmark = pytest.mark.needs("chromedriver")

# Waits while a file has the name of its key, and then responds with each request's target.
SLOW_START = """
import os, socket, sys, time
while os.path.exists(os.path.join(sys.argv[1], os.environ["BROOD_KEY"])):
    time.sleep(0.02)
server = socket.create_server(("127.0.0.1", int(os.environ["PORT"])))
while True:
    with server.accept()[0] as peer:
        if request := peer.recv(9999):
            peer.sendall(b"HTTP/1.0 200 OK\\r\\n\\r\\n" + request.split()[1])
"""
ADDRESSES = {"plain": "/a/b?c=d%20e", "link": "/a/b?c=d#flow/1", "empty": "/#"}


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_the_waiting_page_opens_the_address_that_the_visitor_asked_for(cluster):
    signals = cluster.public_directory()
    command = sys.executable, "-Sc", SLOW_START, str(signals)
    deploy(cluster, "wiki", "on_demand", *command, sandbox={"read_only": [str(signals)]})
    start_proxy(cluster)
    with Browser() as browser:
        for key, address in ADDRESSES.items():
            url = f"http://{key}--wiki.localhost:{proxy_port()}{address}"
            (signals / key).touch()
            browser.open(url)
            assert browser.run("return document.title") == "Starting"
            (signals / key).unlink()
            target = address.partition("#")[0]
            wait_until(
                f"{address} opens", lambda: browser.run("return document.body?.innerText") == target
            )
            assert browser.run("return location.href") == url
