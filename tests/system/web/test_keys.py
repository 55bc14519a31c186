"""In Chromium: the pictures of an application with replicas and keys, on a secured cluster.
`--set load_s=60 --screenshots=DIRECTORY` makes the screenshots for the documentation."""

import concurrent.futures
import time

import pytest

from tests.lib.harness import wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.programs import connect, send_request
from tests.system.e2e.cli.test_proxy_http import proxy_port, start_proxy
from tests.system.web.test_release import Page, axe  # noqa: F401
from tests.system.web.webdriver import Browser

pytestmark = pytest.mark.needs("chromedriver", "npm")

SERVER = """
import http.server, os
class Handler(http.server.SimpleHTTPRequestHandler):
    def do_POST(self):
        self.send_error(500)
assert not os.environ.get("BROOD_KEY", "").startswith("broken"), "the notebook is damaged"
os.chdir(os.environ["BROOD_DATA_DIR"])
http.server.ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()
"""
FILL_NOTEBOOK = (
    "mkdir -p attachments drafts; seq 40000 >notes.db; seq 300 >shopping.md; seq 900 >travel.md"
)
STATE = {"title": "Ann's notebook", "pinned": ["travel.md"], "visits": 42}
PROGRAM = {"command": ["/usr/bin/python3", "-c", SERVER], "expose": True}
NOTES = PROGRAM | {
    "name": "notes",
    "count": "on_demand",
    "isolation": False,
    "channel": True,
    "on_demand": {"max_workers": 10**6, "parameters": [{"name": "theme", "default": "light"}]},
}


def shop(commit, message, **update):
    env = {"env": {"COMMIT": commit}}
    return {
        "application": "shop",
        "git_sha": commit,
        "message": message,
        "update": {"stable": "0s", "max_parallel": 2},
        "children": [
            {"name": "db", "command": ["sleep", "infinity"]},
            {"name": "migrate", "command": ["true"], "restart": "temporary"} | env,
            PROGRAM | env | {"name": "web", "count": 4, "update": update},
        ],
    }


def create_sleepers(cluster, count):
    def create(first):
        connection = connect(cluster.url().removeprefix("https://"))
        for number in range(first, count, 32):
            path = f"/v1/services/notes/keys/user-{number}/state"
            assert send_request(connection, "PUT", path, "0").status < 300

    with concurrent.futures.ThreadPoolExecutor(32) as pool:
        list(pool.map(create, range(32)))


@pytest.mark.timeout(600)
@pytest.mark.parameters(keys=1001, load_s=0)
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=2)
def test_releases_keys_and_requests_are_shown_as_pictures(
    axe, cluster, options, screenshots  # noqa: F811
):
    def visit(name, path="/", method="GET"):
        return send_request(connect(proxy), method, path, headers={"Host": f"{name}.localhost"})

    def load(name, errors):
        """Gives the chart something to show in a screenshot."""
        end = time.monotonic() + options.load_s
        while time.monotonic() < end:
            visit(name, method="POST" if errors and time.monotonic() % 1 < 0.1 else "GET")
            time.sleep(0.02)

    def write_page(text):
        script = f'cd "$BROOD_DATA_DIR"; echo {text} >page; {FILL_NOTEBOOK}'
        assert cluster.run("exec", "notes/ann", "--", "sh", "-c", script).returncode == 0
        assert cluster.run("stop", "notes/ann").returncode == 0

    port = proxy_port()
    proxy, url = f"127.0.0.1:{port}", f"http://localhost:{port}"
    cluster.api("PATCH", "/v1/cluster", {"name": "production", "proxy_url": url})
    start_proxy(cluster)
    cluster.apply([NOTES])
    cluster.api("POST", "/v1/apply?wait", shop("4f2a9c1e", "Add the basket"))
    load("web", errors=False)
    cluster.api("POST", "/v1/apply", shop("b7d03e55", "Faster checkout", canary=1))
    load("web", errors=True)
    assert [visit("web", method=method).status for method in ("GET", "POST")] == [200, 500]

    with Browser(flags=["--ignore-certificate-errors"]) as browser:
        page = Page(None, browser, screenshots)
        browser.devtools("Page.addScriptToEvaluateOnNewDocument", source=axe)
        browser.open(cluster.url() + "/#/workload/web")
        browser.type("#token", cluster.token)
        browser.press("Enter")
        page.wait_texts(".replica-squares .square[data-look=ready]", ["2", "1", "1", "1"])
        hues = "return [...document.querySelectorAll(arguments[0])].map((s) => s.style.cssText);"
        assert len(set(browser.run(hues, ".replica-squares .square"))) == 2
        page.wait_text("#page .traffic", "request")
        if not options.load_s:
            page.wait_text("#page .traffic", "2 requests and 1 error in")
        browser.find('#page canvas[aria-label*="release 2 at"]')
        page.audit("canary-chart")

        page.go("#/workload/notes/keys")
        browser.type(".keys-view input", "ann")
        page.click("[data-action=create-key]")
        browser.type("#dialog input[name=theme]", "dark")
        page.confirm()
        page.wait_text("#page-title", "notes/ann")
        page.wait_text(".page-state", "running")
        page.wait_text("#page-panel", "theme=dark")
        page.wait_text("#key-url", url.replace("//", "//ann--notes."))
        assert browser.run("return location.hash;") == "#/key/notes/ann"
        write_page("first")
        first = cluster.api("GET", "/v1/children/notes%2Fann")["files"]["versions"][0]["number"]
        page.wait_text(".page-state", "asleep")
        page.click("[data-action=start]")
        page.wait_text(".page-state", "running")
        write_page("second")
        cluster.api("PUT", "/v1/services/notes/keys/ann/state", STATE)
        page.click("#tab-data")
        page.wait_text(".version-state", "Ann's notebook")
        page.wait_text(".version-files", "travel.md")
        page.audit("key-data")
        page.click("[data-action=restore-time]")
        page.wait_text("#dialog[open]", "You get version")
        page.audit("key-restore")
        browser.press("Escape")
        assert visit("ann--notes", "/page").text == "second\n"
        page.click(f'[data-version="{first}"]')
        page.click("[data-action=restore-files]")
        page.confirm(f"You get version {first},")
        page.wait_text(".files-view", "restored")
        wait_until("it is restored", lambda: visit("ann--notes", "/page").text == "first\n")
        page.wait_text(".page-state", "running")
        page.click("#tab-overview")
        page.audit("key")
        page.click("[data-action=stop]")
        page.confirm()
        page.wait_text(".page-state", "asleep")

        # Creating a key that exists only opens its page. A PUT would replace its parameters.
        page.go("#/workload/notes/keys")
        browser.type(".keys-view input", "ann")
        page.click("[data-action=create-key]")
        page.wait_text("#page-title", "notes/ann")
        page.go("#/key/notes/ann,old")
        page.wait_text("#page", "no such key")
        page.go("#/key/notes/ann")
        page.wait_text(".page-state", "asleep")

        for key in ("bob", "eve", "broken-1", "broken-2"):
            cluster.api("PUT", f"/v1/services/notes/keys/{key}?async", status=202)
        page.click('.trail a[href="#/workload/notes"]')
        for band, key in ("asleep", "ann"), ("awake", "bob"), ("failing", "broken-1"):
            browser.find(f'[data-band={band}] a[href="#/key/notes/{key}"]')
        create_sleepers(cluster, options.keys)
        page.wait_text("[data-band=asleep]", f"{options.keys + 1:,} asleep each square is")
        assert len(browser.texts(".key-grid .square")) <= 304
        page.audit("keys")
        page.click("#tab-keys")
        browser.type(".keys-view input", "n")
        page.wait_texts(".key-link", ["ann", "broken-1", "broken-2"])
        page.audit("key-list")

        # The search finds sleeping keys, and says so if there are too many.
        browser.type("#search", "user-")
        page.wait_text("#results", "1,000 matches with “user-”. Some sleeping keys were not")
        shown = page.rows()
        page.click("#results [data-action=next]")
        wait_until("the next page is shown", lambda: not set(shown) & set(page.rows()))
        browser.type("#search", "69")
        page.wait_text("#results", "with “user-69”")
        page.wait_row("user-69", "asleep")
        page.audit("search")

        # Problems of one kind take one line, so the first application stays on the screen.
        for number in range(7):
            cluster.put({"name": f"lost-{number}", "command": ["/no/such/program"]}, wait=None)
        page.go("#/")
        group = '#problem-list > [data-key="group/child_down"]'
        page.wait_text(group, "lost-6")
        assert len(browser.texts('#problem-list > [data-key$="child_down"]')) == 1
        top = "return document.getElementById('applications').getBoundingClientRect().top;"
        assert browser.run(top) < 600
        page.click(f"{group} summary")
        page.wait_text(f'{group} [data-key="child/lost-6"]', "/no/such/program")
        page.audit("problems")

        cluster.run("rm", *(f"lost-{n}" for n in range(7)), "notes/broken-1", "notes/broken-2")
        browser.find(f"#problem-list:not(:has({group.split(' > ')[1]}))")
        page.wait_texts('[data-name="web"] .square[data-look=ready]', [""] * 4)
        assert len(set(browser.run(hues, '[data-name="web"] .square'))) == 2
        browser.find('#applications canvas[aria-label*="shop@2 at"]')
        page.audit("applications")
