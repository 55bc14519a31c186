"""In Chromium: what a page of another origin can do to a server on localhost, and the dashboard of
a secured cluster."""

import http.server
import re
import threading

import pytest

from tests.lib.cluster import Cluster
from tests.lib.harness import wait_until
from tests.lib.managed import ManagedCluster
from tests.system.web.webdriver import Browser

pytestmark = pytest.mark.needs("chromedriver")

# Each way in which a page can cause a request.
FORM = """const frame = document.createElement('iframe'), form = document.createElement('form');
          frame.name = form.target = `frame${frames.length}`;
          Object.assign(form, {action: url, method: '%s', enctype: '%s'});
          document.body.append(frame, form); form.submit();"""
FETCH = "fetch(%s).catch(() => {});"
TAG = "document.body.append(Object.assign(document.createElement('%s'), {src: url}));"
WAYS = {
    "a form": FORM % ("post", "application/x-www-form-urlencoded"),
    "a form of plain text": FORM % ("post", "text/plain"),
    "a multipart form": FORM % ("post", "multipart/form-data"),
    "a form with GET": FORM % ("get", "text/plain"),
    "fetch": FETCH % "url, {method: 'POST'}",
    "fetch without CORS and referrer": FETCH
    % "url, {method: 'POST', mode: 'no-cors', referrerPolicy: 'no-referrer'}",
    "fetch with DELETE": FETCH % "url.replace('/stop', ''), {method: 'DELETE'}",
    "fetch with PROPFIND": FETCH % "url, {method: 'PROPFIND'}",
    "a redirect": FETCH % "`/?${url}`, {method: 'POST', mode: 'no-cors'}",
    "a beacon": "navigator.sendBeacon(url);",
    "a WebSocket": "new WebSocket(url.replace('http', 'ws'));",
    "an image": TAG % "img",
    "a script": TAG % "script",
    "a frame": TAG % "iframe",
}

REFUSE_ONE_STOP = """const original = fetch;
    window.fetch = async (path, options) => {
      if (window.hasRefused || !path.endsWith('/stop')) return original(path, options);
      window.hasRefused = true;
      return new Response('{"code": "overloaded"}', {status: 429, headers: {'Retry-After': '1'}});
    };"""


class OtherSite(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Type: text/html\r\n\r\n<body>another site")

    def do_POST(self):
        self.wfile.write(f"HTTP/1.0 307 Elsewhere\r\nLocation: {self.path[2:]}\r\n\r\n".encode())


def open_other_site(browser, port):
    """Returns its server, which still runs."""
    site = http.server.ThreadingHTTPServer(("127.0.0.1", port), OtherSite)
    threading.Thread(target=site.serve_forever, args=[0.05], daemon=True).start()
    browser.open(f"http://other.example:{site.server_port}/")
    return site


@pytest.mark.timeout(600)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_page_of_another_origin_cannot_use_the_api(cluster):
    """`cluster` is open, and has one server."""

    def refusals():
        return sum(
            map(
                int,
                re.findall(
                    r'^brood_http_requests_total{.*"(?:403|4xx)".*} (\d+)$',
                    cluster.get("/metrics").text,
                    re.M,
                ),
            )
        )

    def status(method, path):
        """Of a request that claims to come from brood itself."""
        return browser.run(
            "return fetch(arguments[1], {method: arguments[0], headers: {'Sec-Brood-Program': "
            "'1'}})"
            ".then((answer) => answer.status);",
            method,
            path,
        )

    pid, stop = cluster.put(cluster.witness_spec("victim"))["pid"], "/v1/children/victim/stop"
    with Browser(flags=["--host-resolver-rules=MAP other.example 127.0.0.1"]) as browser:
        site = open_other_site(browser, 0)
        # Another site, and another port of the same one.
        for host in (
            "other.example",
            "127.0.0.1",
        ):
            browser.open(f"http://{host}:{site.server_port}/")
            for way, script in WAYS.items():
                before = refusals()
                browser.run("const url = arguments[0];" + script, cluster.url() + stop)
                wait_until(
                    f"{way} from {host} reaches the server and is refused",
                    lambda: refusals() > before,
                )

        # A name that changes its address: the page's own origin comes to be brood.
        cluster.server(1).stop()
        site = open_other_site(browser, cluster.port)
        site.shutdown()
        site.server_close()
        cluster.start()
        # The browser may still have a spare connection to the former site.
        wait_until("the name leads to brood", lambda: status("GET", "/livez") == 403)
        assert (status("POST", stop), status("GET", "/v1/children")) == (
            403,
            403,
        ), "statuses under the page's own name"
        child = cluster.child("victim")
        assert (child["desired"], child["pid"]) == ("running", pid), "the child after all this"

        browser.run("location = arguments[0];", cluster.url())
        browser.wait("return document.title.endsWith('brood');", what="a link opens the dashboard")
        assert status("POST", stop) < 300, "the dashboard's own page cannot stop the child"


@pytest.mark.timeout(600)
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_a_secured_dashboard_asks_for_a_token(cluster, screenshots):
    def shows(selector, text):
        browser.wait(
            "return document.querySelector(arguments[0])?.textContent.includes(arguments[1]);",
            selector,
            text,
            what=f"'{text}' stands in {selector}",
        )

    def sign_in(token):
        shows("#dialog[open]", "requires a token")
        assert "shop-web" not in browser.text(
            "#application-list"
        ), "the page shows a child before it has a token"
        browser.type("#token", token)
        browser.press("Enter")

    def actions(name):
        browser.run("location.hash = arguments[0];", f"#/child/{name}/logs")
        shows("#page", f"output of {name}")
        shows("#page .state", "running")
        return browser.texts(".page-buttons button, #node-list button:not([hidden])")

    def put(name):
        cluster.put(
            {
                "name": name,
                "command": ["/bin/sh", "-c", "echo output of $BROOD_NAME; exec sleep 1000"],
            }
        )

    reader = cluster.run("token", "create", "ann", "--read", "all").stdout.strip()
    operator = cluster.run(
        "token", "create", "bob", "--read", "all", "--operate", "prefix:shop-"
    ).stdout.strip()
    put("shop-web")
    with Browser(flags=["--ignore-certificate-errors"]) as browser:
        browser.open(cluster.url())
        sign_in(reader[:-1])
        shows(".dialog-refusal", "token")
        if screenshots:
            browser.screenshot(f"{screenshots}/token.png")
        sign_in(reader)
        shows("#account", "ann (read-only)")
        browser.reload()
        shows("#account", "ann (read-only)")
        shows("#live", "Live")
        put("mail")
        shows("#event-list", "mail")
        assert actions("shop-web") == [], "a reader's buttons"
        kept = browser.run(
            "return JSON.stringify([document.cookie, localStorage, sessionStorage, history.state, "
            "location, "
            "document.documentElement.outerHTML, performance.getEntries()]);"
        )
        (cookie,) = browser.devtools("Storage.getCookies")["cookies"]
        assert reader not in kept + cookie["value"], "the token is stored"
        assert cookie["value"] not in kept, "scripts can read the cookie"

        assert cluster.run("token", "revoke", "ann").returncode == 0
        sign_in(operator)
        shows("#live", "Live")
        assert (actions("mail"), actions("shop-web")) == (
            [],
            ["Stop", "Restart", "Move"],
        ), "an operator's buttons"
        cluster.api("PATCH", "/v1/cluster", {"name": "production"})
        shows("#cluster-name", "production")
        browser.click("[data-action=stop]")
        shows("#dialog[open]", "Cluster: production")
        browser.run(REFUSE_ONE_STOP)
        browser.click("#dialog button[value=yes]:enabled")
        shows("#event-list", "by token:bob")
        assert browser.run("return window.hasRefused;")
        browser.press("Escape")
        browser.run("document.getElementById('sign-out').click();")
        shows("#dialog[open]", "requires a token")
        left = [each["name"] for each in browser.devtools("Storage.getCookies")["cookies"]]
        assert left == [cookie["name"]], "cookies: only that of the revoked token is left"
        sign_in(cluster.token)
        shows("#live", "Live")
        assert actions("mail") == [
            "Drain",
            "Stop",
            "Restart",
            "Move",
            "Remove",
        ], "an admin's buttons"
