"""The dashboard in a real browser against a real cluster. The tests share both, and later ones use
the children of earlier ones, so run the whole file."""

import datetime
import json
import os
import re
import signal
import tempfile
import time
import urllib.error
import urllib.request

import pytest

from tests.lib.cluster import DevCluster
from tests.lib.harness import DEADLINE_S, free_port, wait_until
from tests.system.e2e.files.test_versions import archive
from tests.system.web.webdriver import Browser

pytestmark = [
    pytest.mark.needs("chromedriver"),
    pytest.mark.shared_process("dashboard"),
]

MARKUP = '<img src=x onerror="window.attacked=1"><script>window.attacked=1</script>'
TICKER = "i=0; while :; do echo '%s' tick-$i; i=$((i+1)); sleep 0.2; done" % MARKUP


class Api:
    def __init__(self, server):
        self.server = server

    def ask(self, method, path, body=None):
        data = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        request = urllib.request.Request(
            self.server + path,
            data=data,
            method=method,
            headers={"Content-Type": "application/json"},
        )
        try:
            with urllib.request.urlopen(request, timeout=30) as answer:
                return json.loads(answer.read() or b"null")
        except urllib.error.HTTPError as error:
            raise AssertionError(
                f"{method} {path}: {error.code} {error.read().decode()[:300]}"
            ) from None

    def child(self, name):
        return self.ask("GET", f"/v1/children/{name}")

    def put(self, name, command, wait="running", **fields):
        query = f"?wait={wait}&timeout_ms=20000" if wait else ""
        return self.ask(
            "PUT", f"/v1/children/{name}{query}", dict(fields, name=name, command=command)
        )

    def remove(self, path):
        try:
            self.ask("DELETE", path)
        except AssertionError as failure:
            if " 404 " not in str(failure):
                print(f"# left behind: {failure}")

    def wait_state(self, name, state, seconds=DEADLINE_S):
        deadline = time.monotonic() + seconds
        while True:
            found = self.child(name)
            if found["state"] == state:
                return found
            assert time.monotonic() < deadline, f"{name} is {found['state']}, not {state}"
            time.sleep(0.05)


class View:
    """What the checks share: the API, the browser on the page, and shorthands for what is on it."""

    def __init__(self, api, browser, screenshots):
        self.api, self.browser, self.screenshots = api, browser, screenshots

    def go(self, place):
        self.browser.run("location.hash = arguments[0];", place)

    def wait_row(self, name, *cells):
        """Waits until the search shows the name, followed by these cells."""
        self.wait_text(f'#results tr:has(a[href$="/{name}"])', "".join((name, *cells)))

    def wait_text(self, selector, part, seconds=DEADLINE_S):
        return self.browser.wait(
            "const node = document.querySelector(arguments[0]);"
            "return node !== null && node.textContent.includes(arguments[1]);",
            selector,
            part,
            seconds=seconds,
            what=f"'{part}' stands in {selector}",
        )

    def wait_texts(self, selector, wanted):
        """The parts of a page come from separate requests, so a test waits for each part."""

        def are_shown():
            assert self.browser.texts(selector) == wanted
            return True

        wait_until(f"{selector} shows {wanted}", are_shown, every=0.1)

    def rows(self):
        return self.browser.texts("#results td:first-child")

    def click(self, selector):
        self.browser.click(selector)

    def confirm(self, plan=""):
        self.wait_text("#dialog[open] .dialog-preview", plan)
        self.browser.click("#dialog button[value=yes]:enabled")
        self.browser.find("#dialog:not([open])")

    def expect_refusal(self, reason):
        self.wait_text("#dialog[open] .dialog-refusal", reason)
        self.browser.find("#dialog button[value=yes]:disabled")
        self.browser.press("Escape")
        self.browser.find("#dialog:not([open])")

    def shot(self, name):
        if self.screenshots:
            self.browser.run("document.getElementById('toasts').replaceChildren();")
            self.browser.screenshot(os.path.join(self.screenshots, name + ".png"))


# ---------------------------------------------------------------- the checks, in order


@pytest.fixture(scope="module")
def view(pytestconfig, screenshots):
    cluster = DevCluster(pytestconfig.option, tempfile.mkdtemp(prefix="brood-"), free_port())
    with cluster.started_and_checked(), Browser() as browser:
        browser.size(1440, 900)
        browser.open(cluster.url() + "/")
        yield View(Api(cluster.url()), browser, screenshots)


def test_the_page_is_served_with_a_strict_policy(view):
    with urllib.request.urlopen(view.api.server + "/", timeout=10) as answer:
        policy, etag = answer.headers["Content-Security-Policy"], answer.headers["ETag"]
        assert policy and "default-src 'none'" in policy, f"the policy is {policy}"
        assert "unsafe" not in policy, f"the policy is {policy}"
        assert answer.headers["X-Content-Type-Options"] == "nosniff", "nosniff is missing"
    assert etag, "there is no ETag"
    request = urllib.request.Request(view.api.server + "/", headers={"If-None-Match": etag})
    try:
        urllib.request.urlopen(request, timeout=10).close()
        raise AssertionError("If-None-Match was not answered with 304")
    except urllib.error.HTTPError as error:
        assert error.code == 304, f"If-None-Match was answered with {error.code}"


def test_the_page_renders_and_goes_live(view):
    view.browser.open(view.api.server + "/")
    view.wait_text("#live-text", "Live")
    view.wait_text("#health-facts", "children running")
    assert view.browser.run("return typeof window.attacked;") == "undefined", "markup was run"


def test_the_header_counts_drained_and_departed_nodes_separately(view):
    view.browser.run(
        "import('/problems.js').then((module) => { window.nodesFact = module.nodesFact; });"
    )
    view.browser.wait(
        "return window.nodesFact?.(['ready', 'lost', 'drained', "
        "'left'].map((state) => ({state}))) === arguments[0];",
        "1/2 nodes ready, 1 drained, 1 left",
        what="the header tells of nodes that were taken away",
    )


def test_a_plan_shows_text_line_by_line(view):
    view.browser.open(view.api.server + "/")
    view.wait_text("#live-text", "Live")
    shown = view.browser.run(
        """return import('/plan.js').then(({diffList}) =>
          diffList([{field: '/text', lines: ' a\\n-b\\n+<c>'}]).firstChild.innerHTML);"""
    )
    assert shown == "<span>text</span><samp>a</samp><del>b</del><ins>&lt;c&gt;</ins>"


def test_the_page_lists_nodes_and_servers_and_marks_the_leader(view):
    nodes = sorted(node["name"] for node in view.api.ask("GET", "/v1/nodes")["items"])
    view.browser.wait(
        "const shown = [...document.querySelectorAll('#node-list .card-name')].map((name) => "
        "name.textContent);"
        "return JSON.stringify(shown.sort()) === JSON.stringify(arguments[0]);",
        nodes,
        what=f"the nodes {nodes} are shown",
    )
    view.wait_text("#node-list .card-detail", "lease")
    assert view.browser.run("return document.querySelector('#node-list meter').value;") == 0
    leader = f"server {view.api.ask('GET', '/v1/cluster')['leader']['id']}"
    view.browser.wait(
        "const leaders = [...document.querySelectorAll('#server-list .card')]"
        ".filter((card) => card.querySelector('.leader').textContent)"
        ".map((card) => card.querySelector('strong').textContent);"
        "return leaders.length === 1 && leaders[0] === arguments[0];",
        leader,
        what=f"{leader} alone is marked as leader",
    )


def test_the_page_shows_fault_tolerance_and_a_maintenance_warning(view):
    view.wait_text("#tolerance", "would survive an outage")
    view.wait_text("#node-list", "witness")
    view.api.ask("PATCH", "/v1/cluster", {"maintenance_ms": 60000})
    try:
        view.wait_text("body", "Maintenance is on")
        view.shot("maintenance")
    finally:
        view.api.ask("PATCH", "/v1/cluster", {"maintenance_ms": 0})
    view.browser.wait(
        "return !document.body.innerText.includes('Maintenance is on');", what="the warning goes"
    )


def test_an_on_demand_service_is_one_line_that_leads_to_its_keys(view):
    path, card = "/v1/services/dash-room", '#application-list [data-name="dash-room"]'
    view.go("#/")
    view.api.ask("PUT", path, {"count": "on_demand", "command": ["/bin/sleep", "1000"]})
    awake, asleep = (view.api.ask("PUT", f"{path}/keys/{key}")["name"] for key in "ab")
    view.api.ask("POST", f"/v1/children/{asleep.replace('/', '%2F')}/stop")
    view.wait_text(card, "1 asleep")
    view.click(f"{card} > a")
    view.wait_text(".replicas", awake)
    view.shot("service-on-demand")
    view.go("#/")
    view.api.ask("DELETE", f"{path}?purge&wait")


def test_keys_are_listed_in_pages_found_and_deleted(view):
    path, browser = "/v1/services/dash-keys", view.browser
    command = ["/bin/sh", "-c", 'echo "hello $BROOD_KEY"']
    view.api.ask("PUT", path, {"count": "on_demand", "command": command, "channel": True})
    for number in range(27):
        view.api.ask("PUT", f"{path}/keys/user{number}@example.com/state", {"total": number})
    view.api.ask("PUT", f"{path}/keys/user7@example.com?async")
    view.go("#/workload/dash-keys/keys")
    view.wait_text(".page-reason", "27 asleep")
    view.wait_text(".keys-view", "27 keys, page 1")
    view.shot("keys")
    first = browser.texts(".key-link")
    view.click("[data-action=next]")
    view.wait_text(".keys-view", "page 2")
    assert len(first) == 25 and len(set(first + browser.texts(".key-link"))) == 27
    browser.type(".keys-view input", "7@ex")
    view.wait_texts(".key-link", ["user17@example.com", "user7@example.com"])
    view.wait_text(".keys-view tbody", "user17@example.comasleep12 bytes")
    view.click('.key-link[href*="/user7"]')
    view.wait_text("#page-title", "dash-keys/user7@example.com")
    view.wait_text(".page-state", "asleep")
    view.wait_text("#page-panel", "Data11 bytes")
    assert not re.search("epoch|incarnation|index", browser.text("#page"), re.IGNORECASE)
    view.click("#page [data-action=move]")
    browser.find("#dialog[open] button[value=yes]:enabled")
    browser.press("Escape")
    view.click("#tab-data")
    view.wait_text(".version-state", '"total": 7')
    view.click("#tab-logs")
    view.wait_text(".log", "hello user7@example.com")
    assert browser.run("return location.hash;") == "#/key/dash-keys/user7%40example.com/logs"
    view.click("#page [data-action=remove]")
    view.confirm()
    view.wait_text(".keys-view", "26 keys")
    view.go("#/")
    view.api.ask("DELETE", f"{path}?purge&wait")


def test_the_files_and_the_state_of_any_version_are_shown_and_restored_by_time(view, tmp_path):
    def upload(files):
        view.api.ask("PUT", "/v1/children/dash-files%2Fann/files?replace", archive(files))
        return view.api.child("dash-files%2Fann")["files"]["versions"][0]

    def choose_time(time_text):
        browser.run(
            "const input = document.querySelector('#dialog input');"
            "input.value = new Date(arguments[0]).toLocaleString('sv-SE').replace(' ', 'T');"
            "input.dispatchEvent(new Event('input', {bubbles: true}));",
            time_text,
        )

    path, browser, names = "/v1/services/dash-files", view.browser, ".version-files td:first-child"
    script = 'truncate -s 9T "$BROOD_DATA_DIR/large"; exec sleep 100000'
    spec = {"count": "on_demand", "channel": True, "saves": {"interval": "1s"}}
    view.api.ask("PUT", path, spec | {"command": ["/bin/sh", "-c", script]})
    directory, disguised = "<img src=x onerror=attacked=1> #?&%2F+", "a\u202etxt.exe\n"
    state = json.dumps({"state": {"id": 2**53 + 1, "note": MARKUP}}).encode()
    files = {".brood-state.json": state, f"{directory}/page.html": MARKUP.encode(), disguised: b""}
    first = upload(files)
    next_second = int(datetime.datetime.fromisoformat(first["saved_at"]).timestamp()) + 1
    wait_until("a time can tell the versions apart", lambda: time.time() > next_second)
    second = upload({f"{number:03}": bytes(32) for number in range(101)})

    # The times are the browser's, and not those of UTC.
    browser.devtools("Emulation.setTimezoneOverride", timezoneId="Asia/Kathmandu")
    browser.devtools("Browser.setDownloadBehavior", behavior="allow", downloadPath=str(tmp_path))
    view.go("#/key/dash-files/ann/data")
    view.wait_text(".versions table", "3\u00a0KiB")
    view.wait_text(".version-state", "There is none")
    view.click(".version-files [data-action=next]")
    view.wait_texts(names, ["100"])

    view.click(f'[data-version="{first["number"]}"]')
    view.wait_texts(names, [f"{directory}/", "a\\u202etxt.exe\\u000a"])
    view.wait_text(".version-state", str(2**53 + 1))
    view.wait_text(".version-state", "<script>")
    view.click(f"{names} button")
    view.click('[aria-label="Download page.html"]')
    view.click("[data-action=download-files]")
    wanted = {"page.html", f"dash-files-ann-{first['number']}.tar.zst"}
    wait_until("both are downloaded", lambda: wanted <= set(os.listdir(tmp_path)))
    assert (tmp_path / "page.html").read_text() == MARKUP
    assert browser.run(
        "return !window.attacked && !document.querySelector('#page :is(img, script)');"
    )

    view.click("[data-action=restore-time]")
    view.wait_text("#dialog[open] .dialog-preview", f"You get version {second['number']},")
    choose_time("2020-01-01T00:00:00Z")
    browser.find("#dialog .dialog-refusal")
    browser.find("#dialog button[value=yes]:disabled")
    choose_time(first["saved_at"])
    view.confirm(f"You get version {first['number']},")
    view.wait_text(".versions tr:has([aria-current])", "restored")
    assert view.api.ask("GET", f"{path}/keys/ann/state")["id"] == 2**53 + 1
    browser.devtools("Emulation.setTimezoneOverride", timezoneId="")

    view.api.ask("PUT", f"{path}/keys/ann?async")
    view.wait_text(".files-error", "saves.exclude")
    view.shot("files")
    view.go("#/")
    view.api.ask("DELETE", f"{path}?purge&wait")


def test_a_new_child_appears_without_a_reload(view):
    view.api.put("dash-ticker", ["/bin/sh", "-c", TICKER], meta={"note": MARKUP}, groups=["dash"])
    view.api.put("dash-sleeper", ["/bin/sleep", "100000"])
    view.go("#/search?q=dash-")
    for name in ("dash-ticker", "dash-sleeper"):
        view.wait_row(name, "running", view.api.child(name)["node"])


def test_the_search_finds_a_child_by_part_of_its_name_or_by_its_node(view):
    browser = view.browser
    view.go("#/nodes")
    browser.press("/")
    for character in "h-sle":
        browser.press(character)
    view.wait_text("#results", "1 match with “h-sle”")
    assert view.rows() == ["dash-sleeper"]
    view.click("#results a")
    view.wait_text("#page-title", "dash-sleeper")
    browser.press("Escape")
    browser.wait(
        "return location.hash === '#/search?q=h-sle';", what="Escape returns to the search"
    )
    node = view.api.child("dash-sleeper")["node"]
    view.go(f"#/search?node={node}")
    view.wait_text("#results", f"on the node “{node}”")
    assert set(browser.texts("#results td:nth-child(3)")) == {node}
    view.go("#/search?q=no-such-child-anywhere")
    view.wait_text("#results", "0 matches")


def test_a_crash_shows_up_live(view):
    before = view.api.child("dash-sleeper")
    view.go("#/search?q=dash-")
    view.wait_row("dash-sleeper", "running", before["node"], "0")
    os.kill(before["pid"], signal.SIGKILL)
    view.wait_row("dash-sleeper", "running", before["node"], "1")


def test_a_failed_child_is_listed_as_a_problem_with_its_reason(view):
    view.api.put("dash-broken", ["/no/such/<b>program</b>"], wait=None, meta={"note": MARKUP})
    reason = view.api.wait_state("dash-broken", "failed")["reason"]
    view.wait_text('#problem-list [data-key="child/dash-broken"]', reason)
    view.browser.wait(
        "const shown = [...document.querySelectorAll('.problem[data-level=bad]')];"
        "return fetch('v1/problems').then((response) => response.json()).then(({items}) =>"
        "  items.map((item) => item.id).join() === shown.map((item) => item.dataset.key).join());",
        what="the page lists the problems of the server",
    )
    view.wait_text("#health-word", "problem")
    title = view.browser.run("return document.title;")
    assert title.startswith("("), f"the title is '{title}'"
    view.shot("problems")


def test_markup_stays_text_everywhere(view):
    browser = view.browser
    for tab in ("", "/spec", "/timeline"):
        view.go(f"#/child/dash-broken{tab}")
        view.wait_text("#page-title", "dash-broken")
        browser.wait("return document.querySelector('#page-panel').textContent.length > 20;")
    view.go("#/child/dash-broken")
    view.wait_text("#page-panel", MARKUP)
    view.wait_text(".page-reason", "<b>program</b>")
    found = browser.run(
        "return document.querySelectorAll('body img, body script, #main b, #page b').length;"
    )
    assert found == 0, f"{found} elements were made of text"
    assert browser.run("return typeof window.attacked;") == "undefined", "markup was run"
    browser.press("Escape")
    browser.wait("return document.getElementById('page').hidden;", what="Escape closes the page")


def test_the_page_of_a_child_shows_fields_spec_and_timeline(view):
    browser = view.browser
    view.go("#/search?q=dash-ticker")
    view.wait_row("dash-ticker", "running")
    browser.click('#results a[href$="/dash-ticker"]')
    child = view.api.child("dash-ticker")
    view.wait_text("#page-panel", str(child["pid"]))
    view.wait_text("#page-panel", str(child["fence"]))
    view.shot("page")
    browser.click("#tab-spec")
    browser.wait("return document.querySelector('#page .json') !== null;")
    shown = json.loads(browser.text("#page .json"))
    assert shown == child["spec"], "the spec that is shown is another"
    browser.click("#tab-timeline")
    view.wait_text("#page .events", "created")
    view.wait_text("#page .events", "running")


def test_the_runs_of_a_job_are_listed_and_its_failure_can_be_dismissed(view):
    command = ["/bin/sh", "-c", "echo disk full; exit 3"]
    view.api.put("dash-job", command, wait="stopped", restart="temporary")
    # The page reads the output only once, and the agent may store it after it reports the exit.
    logs = f"{view.api.server}/v1/children/dash-job/logs"
    wait_until("its output is stored", lambda: b"disk full" in urllib.request.urlopen(logs).read())
    view.go("#/child/dash-job/runs")
    view.wait_text("#page-panel", "exited with code 3")
    view.browser.click("#page-panel summary")
    view.wait_text("#page-panel pre", "disk full")
    view.shot("runs")
    view.browser.click('#page [data-action="dismiss"]')
    view.browser.wait("return document.querySelector('[data-action=dismiss]') === null;")
    assert view.api.child("dash-job")["failed_run"] is None, "the failure is still open"


def test_a_scheduled_job_shows_its_schedule_and_can_be_paused_and_triggered(view):
    schedule = {"cron": "17 4 29 2 *", "time_zone": "Europe/Berlin"}
    view.api.put("dash-cron", ["/bin/echo", "leap day"], schedule=schedule)
    view.go("#/child/dash-cron")
    view.wait_text("#page-panel", "17 4 29 2 * in Europe/Berlin")
    view.browser.wait(
        "return document.querySelector('#page-panel time[datetime*=\"-02-29T03:17\"]') !== null;",
        what="the next due time is shown",
    )
    view.click('#page [data-action="pause"]')
    view.wait_text("#page-panel", "Europe/Berlin, paused")
    view.click('#page [data-action="trigger"]')
    view.wait_text("#page-panel", "1, succeeded")
    view.shot("schedule")
    view.wait_text("#job-list", "dash-cron17 4 29 2 * in Europe/Berlin, pausedsucceeded")
    view.click('#page [data-action="resume"]')
    view.wait_text('#page [data-action="pause"]', "Pause")
    assert not view.api.child("dash-cron")["schedule"]["paused"], "it is still paused"
    view.click("#views [data-view=jobs]")
    view.browser.wait("return document.querySelector('#job-list time[datetime*=\"-02-29\"]');")
    view.wait_text("#job-list", "dash-jobnonefailed")
    view.shot("jobs")
    view.click('#job-list a[href*="dash-cron"]')
    view.wait_text("#page-panel", "Run 1")

    view.api.put("dash-cron", ["/bin/sleep", "1000"], schedule={"every_ms": 1000})
    view.go("#/child/dash-cron/runs")
    view.wait_text("#page-panel", "due times, the previous run had not ended")
    view.shot("scheduled-runs")
    view.api.remove("/v1/children/dash-cron?wait&timeout_ms=20000")


def test_the_log_is_shown_and_followed(view):
    browser = view.browser
    view.go("#/child/dash-ticker/logs")
    view.wait_text("#page .log", "tick-")
    view.wait_text("#page .log-status", "Live")
    last = browser.text("#page .log").split()[-1]
    browser.wait(
        "return document.querySelector('#page .log').textContent.trim().split(/\\s+/).pop() "
        "!== arguments[0];",
        last,
        what="new lines arrive",
    )
    view.wait_text("#page .log", MARKUP)
    found = browser.run("return document.querySelectorAll('#page .log :not(span, time)').length;")
    assert found == 0, "markup in the log became elements"
    view.shot("log")


def log_lines(view):
    """What is visible of the log."""
    return view.browser.run("return document.querySelector('.log').innerText;").splitlines()


def test_the_log_has_times_a_search_and_marks_between_starts(view):
    browser = view.browser
    script = 'echo "listening on $BROOD_NODE"; echo Cache is cold; exec sleep 1000'
    first = view.api.put("dash-daemon", ["/bin/sh", "-c", script])
    view.go("#/child/dash-daemon/logs")
    view.wait_text(".log", "is cold")
    os.kill(first["pid"], signal.SIGKILL)
    browser.wait("return document.querySelectorAll('.log-line').length === 4;")
    lines = log_lines(view)
    assert lines[2] == "Started again", f"shown: {lines}"
    assert re.fullmatch(r"\d\d:\d\d:\d\d Cache is cold", lines[4]), f"shown: {lines}"
    view.shot("log-starts")

    browser.type(".log-tools [type=search]", "cache")
    view.wait_text(".log-found", "2 of 4 lines")
    assert browser.texts(".log mark") == ["Cache"] * 2, "the matches are not highlighted"
    view.shot("log-search")
    browser.click(".log-tools [name=times]")
    assert log_lines(view)[::2] == ["Cache is cold"] * 2, f"shown: {log_lines(view)}"

    view.api.ask("POST", "/v1/children/dash-daemon/move?wait=running")
    view.go("#/child/dash-daemon")
    view.click("#tab-logs")
    view.wait_text(".log", f"listening on {view.api.child('dash-daemon')['node']}")
    view.click(f".log-tools option[value='{first['node']}']")
    view.wait_text(".log", f"listening on {first['node']}")


def wait_graphs(view):
    view.browser.wait(
        "const lines = [...document.querySelectorAll('#page .graph polyline')];"
        "return lines.length === 2 && lines.every((line) => line.points.length > 1);",
        what="both graphs have a line",
    )


def test_a_child_has_graphs_that_are_polled_only_while_they_are_shown(view):
    browser = view.browser
    view.go("#/child/dash-ticker")
    wait_graphs(view)
    view.wait_text(".graph[data-field=memory_bytes] strong", "MiB")
    view.shot("usage")
    # With timers that the test fires itself, a poll that is still scheduled shows at once.
    polls = browser.run(
        """return import('./usage.js').then(async ({watchUsage}) => {
          const real = {setTimeout, fetch};
          let polls = 0, due = null;
          window.fetch = (url, options) => {
            polls += url.includes('name=dash-sleeper');
            return real.fetch.call(window, url, options);
          };
          Object.defineProperty(document, 'hidden', {value: true, configurable: true});
          window.setTimeout = (callback) => { due = callback; };
          const stop = watchUsage({name: 'dash-sleeper'}, () => {});
          window.setTimeout = real.setTimeout;
          delete document.hidden;
          await real.fetch.call(window, 'livez');
          const hidden = polls;
          await due();
          stop();
          window.fetch = real.fetch;
          return [hidden, polls];
        });"""
    )
    assert polls == [0, 1], f"polls while hidden, and then visible: {polls}"


def test_a_node_has_a_page_with_its_usage_children_and_events(view):
    node = view.api.child("dash-ticker")["node"]
    view.go("#/nodes")
    view.click(f'#node-list [data-key="{node}"] .card-name')
    view.wait_text("#page-title", node)
    wait_graphs(view)
    view.wait_text(".node-children", "dash-tickerrunning")
    view.wait_text(".node-children", "MiB")
    view.shot("node")
    view.click("#page [data-action=drain]")
    view.wait_text("#dialog[open] .plan", "dash-ticker moves to another node")
    view.browser.press("Escape")
    view.click("#page [data-action=cordon]")
    view.wait_text("#page .fields", "Eligibleno")
    assert not view.api.ask("GET", f"/v1/nodes/{node}")["eligible"], "it is still eligible"
    view.click("#tab-timeline")
    view.click("#page [data-action=uncordon]")
    view.wait_text("#page [data-action=cordon]", "Cordon")
    view.wait_text("#page .events", "by ")
    view.shot("node-timeline")
    view.browser.press("Escape")
    view.browser.wait("return location.hash === '#/nodes';")
    view.go("#/node/no-such-node")
    view.wait_text(".page-reason", "Node not found")


def test_stop_start_and_restart_work_from_the_page_of_a_child(view):
    browser = view.browser
    view.go("#/child/dash-sleeper")
    view.wait_text("#page-title", "dash-sleeper")
    browser.click('#page [data-action="stop"]')
    browser.wait("return document.getElementById('dialog').open;")
    view.shot("dialog")
    browser.press("Escape")
    browser.wait(
        "return !document.getElementById('dialog').open;", what="Escape takes the question back"
    )
    assert view.api.child("dash-sleeper")["desired"] == "running", "it was stopped without a yes"
    assert browser.run(
        "return !document.getElementById('page').hidden;"
    ), "Escape closed the page too"
    browser.click('#page [data-action="stop"]')
    view.confirm()
    view.api.wait_state("dash-sleeper", "stopped")
    view.wait_text("#page .page-state", "stopped")
    browser.wait("return document.querySelector('#page [data-action=start]') !== null;")
    browser.click('#page [data-action="start"]')
    before = view.api.wait_state("dash-sleeper", "running")
    view.wait_text("#page .page-state", "running")
    browser.wait("return document.querySelector('#page [data-action=restart]') !== null;")
    browser.click('#page [data-action="restart"]')
    view.confirm()
    browser.wait(
        "return document.querySelector('#page .page-state').textContent === 'running'"
        " && !document.querySelector('#page-panel').textContent.includes(`PID${arguments[0]}`);",
        str(before["pid"]),
        what="the restarted child is shown",
    )


def test_hooks_are_shown_and_a_reload_tells_its_outcome(view):
    view.api.put(
        "dash-daemon",
        ["/bin/sleep", "1000"],
        reload={"commands": [{"command": ["cat", "/nowhere"]}]},
        process={"rlimits": {"core": "0"}},
        sandbox={"no_new_privileges": True},
    )
    view.go("#/child/dash-daemon")
    for text in ("cat /nowhere", "rlimits core 0", "no new privileges"):
        view.wait_text("#page-panel", text)
    view.browser.click('#page [data-action="reload"]')
    view.wait_text("#page-panel", "/nowhere: No such file")


def test_a_refused_action_shows_the_error_from_the_server(view):
    browser = view.browser
    view.go("#/child/dash-sleeper")
    view.wait_text("#page .page-state", "running")
    browser.click('#page [data-action="move"]')
    browser.wait("return document.getElementById('dialog').open;")
    browser.run(
        "const select = document.querySelector('#dialog select');"
        "select.append(new Option('nowhere', 'no-such-node')); select.value = 'no-such-node';"
        "select.dispatchEvent(new Event('input', {bubbles: true}));"
    )
    view.expect_refusal("no-such-node")


def test_remove_takes_a_child_out_of_the_search(view):
    view.go("#/search?q=dash-")
    view.wait_row("dash-broken", "failed")
    view.click('#results a[href$="/dash-broken"]')
    view.wait_text("#page-title", "dash-broken")
    view.browser.click('#page [data-action="remove"]')
    view.confirm()
    view.wait_text(".page-reason", "Child not found")
    view.browser.press("Escape")
    view.wait_row("dash-sleeper")
    assert "dash-broken" not in view.rows()


def roll_out(view, script, **update):
    """Returns the rollout's id, and the selector of its card."""
    manifest = {
        "application": "dash",
        "message": "Faster <b>checkout</b>",
        "git_sha": "4f2a9c1e77",
        "by": "ann",
        "update": update,
        "children": [
            {
                "name": "dash-web",
                "count": 3,
                "command": ["/bin/sh", "-c", script + "; exec sleep 100000"],
            }
        ],
    }
    rollout = view.api.ask("POST", "/v1/apply", manifest)["rollout"]
    return rollout, f'#rollout-list [data-id="{rollout}"]'


def test_a_rollout_is_paused_resumed_and_rolled_back_with_its_buttons(view):
    view.click("#views [data-view=rollouts]")
    _, card = roll_out(view, "echo 1", stable_ms=0)
    view.wait_text(card, "dash-websucceeded")
    view.click(f"{card} [data-action=rollback]")
    view.expect_refusal("only created")
    rollout, card = roll_out(view, "echo 2", stable_ms=3_600_000)
    view.wait_text(f"{card} .rollout-steps", "dash-web-0")
    view.shot("rollout")
    for action, shown, state in (
        ("pause", "paused", "paused"),
        ("resume", "rolling out", "running"),
        ("rollback", " back", None),
    ):
        view.browser.click(f"{card} [data-action={action}]")
        if action == "rollback":
            view.confirm("to release 1 (commit 4f2a9c1e)")
        view.wait_text(f"{card} .state", shown)
        found = view.api.ask("GET", f"/v1/rollouts/{rollout}")
        assert state in (None, found["state"]), f"after {action}: {found}"
    wait_until(
        "the former spec is back",
        lambda: "echo 1" in view.api.child("dash-web-0")["spec"]["command"][2],
    )
    view.wait_text(f"{card} .rollout-record", "Begun: dash-web-0")


def test_a_failing_rollout_shows_how_far_it_is_and_what_the_child_wrote(view):
    crash = (
        f"if [ $BROOD_NAME = dash-web-1 ]; then echo '{MARKUP}'; echo no such column: price; "
        "exit 3; fi"
    )
    rollout, card = roll_out(view, crash, stable_ms=2500, on_failure="pause")
    view.wait_text(f"{card} .state", "paused")
    view.wait_text(f'#problem-list [data-key="rollout/{rollout}/rollout_paused"]', "dash-web-1")
    view.wait_text(f"{card} .rollout-count", "1 of 3")
    view.wait_text(f"{card} .rollout-failing p", "dash-web-1 failed")
    view.wait_text(f"{card} pre", MARKUP + "\nno such column: price")
    view.wait_text("#rollout-list", "succeeded")
    assert view.browser.run(
        "return document.querySelector('#rollouts :is(img, script, b)') === null;"
    ), "markup became elements"
    view.shot("rollout-failing")


def test_events_are_filtered_and_leave_out_the_progress_of_rollouts(view):
    browser = view.browser

    def shown():
        return browser.texts("#event-list .event p")

    view.click("#views [data-view=events]")
    browser.click("#event-kind [value=rollout]")
    assert shown() and all(line.startswith("rollout ") for line in shown()), f"{shown()}"
    assert not any("progress" in line for line in shown()), f"shown: {shown()}"
    browser.click("#event-kind [value=failures]")
    browser.type("#event-search", "BROKEN")
    assert shown() and all(line.startswith("dash-broken") for line in shown()), f"{shown()}"
    assert not any("created" in line for line in shown()), f"shown: {shown()}"
    view.shot("events")
    browser.type("#event-search", " nothing-has-this")
    view.wait_text("#events-empty", "No recent event matches")
    browser.run("document.getElementById('event-search').value = '';")
    browser.click("#event-kind [value='']")


SERVICE = '#application-list [data-name="dash-web"]'


def wait_service(view, state, ready):
    view.wait_text(SERVICE, f"{state}{ready} ready")


def scripts_of_replicas(view):
    replicas = view.api.ask("GET", "/v1/children?specs&service=dash-web")["items"]
    return [replica["spec"]["command"][2].split(";")[0] for replica in replicas]


def test_a_mixed_service_is_a_problem_whose_button_rolls_it_back(view):
    view.go("#/")
    view.click("#rollout-list [data-action=abort]")
    view.confirm()
    problem = '#problem-list [data-key="service/dash-web/service_mixed"]'
    view.wait_text(problem, "1 of 3 replicas are outdated")
    view.wait_text(f"{SERVICE} .state", "mixed")
    view.shot("service-mixed")
    view.click(f"{problem} button")
    view.confirm()
    wait_service(view, "ready", "3/3")
    assert scripts_of_replicas(view) == ["echo 1"] * 3, f"{scripts_of_replicas(view)}"
    view.browser.wait("return !document.querySelector(arguments[0]);", problem, what="it ends")


def test_canaries_that_have_passed_are_on_the_overview_and_are_promoted_after_a_confirmation(view):
    _, card = roll_out(view, "echo 3", stable_ms=0, canary=1)
    view.wait_text(card, "awaits promotion")
    view.wait_texts(f"{card} button", ["Promote…", "Abort…", "Roll back…"])
    view.browser.find(f"{SERVICE} .release-links a + a")
    view.shot("service-canary")
    view.click(f"{card} [data-action=promote]")
    view.confirm("1 of 3 steps are done")
    view.wait_text(f"{card} .state", "succeeded")
    assert scripts_of_replicas(view) == ["echo 3"] * 3, f"{scripts_of_replicas(view)}"


def test_a_replica_leads_to_its_service_and_cannot_be_removed(view):
    view.go("#/child/dash-web-0")
    view.wait_text("#page-panel", "Replica of")
    view.wait_texts("#page .page-buttons button", ["Stop", "Restart", "Move"])
    view.click('#page-panel a[href="#/workload/dash-web"]')
    view.wait_text(".replicas", "dash-web-2")
    shown = sorted(view.browser.texts(".replicas td:first-child a"))
    assert shown == [f"dash-web-{i}" for i in range(3)], f"shown: {shown}"
    view.shot("service")


def test_a_service_is_scaled_restarted_rolled_back_stopped_and_started(view):
    def press(action, within=".page-buttons"):
        view.click(f"#page {within} [data-action={action}]")

    press("scale")
    view.shot("service-scale")
    view.browser.run("document.querySelector('#dialog input').select();")
    view.browser.press("2")
    view.wait_text("#dialog .plan", "3 → 2 replicas")
    view.browser.press("Enter")
    wait_service(view, "ready", "2/2")
    view.wait_text("#rollout-list .rollout-title", "succeededscale")
    assert view.browser.texts("#rollout-list > :first-child [data-action=rollback]") == []

    before = view.api.child("dash-web-1")["pid"]
    press("restart")
    view.confirm()
    view.wait_text("#rollout-list .rollout-title", "succeededrestart")
    assert view.api.child("dash-web-1")["pid"] != before, "the last replica was not restarted"

    view.click('.trail a[href="#/application/dash"]')
    view.click("#tab-releases")
    press("rollback", within='[data-release="1"]')
    view.confirm()
    view.wait_text("[data-release]", "rollback to release 1")
    view.wait_text("#rollout-list .rollout-title", "succeededrollback")
    assert scripts_of_replicas(view) == ["echo 1"] * 2, f"{scripts_of_replicas(view)}"

    view.go("#/workload/dash-web")
    press("stop")
    view.confirm()
    wait_service(view, "stopped", "0/2")
    press("start")
    wait_service(view, "ready", "2/2")


def test_a_child_without_a_count_leads_to_its_releases_and_is_rolled_back(view):
    for seconds in ("1001", "1002"):
        entry = {"name": "dash-single", "command": ["/bin/sleep", seconds]}
        view.api.ask("POST", "/v1/apply?wait", {"update": {"stable_ms": 0}, "children": [entry]})
    view.go("#/child/dash-single")
    view.click('.trail a[href="#/application/dash-single"]')
    view.click("#tab-releases")
    view.click('[data-release="1"] [data-action=rollback]')
    view.wait_text("#dialog[open] del", "1002")
    # A release that arrives while the dialog is open is not undone unseen.
    entry["command"][1] = "1003"
    view.api.ask("POST", "/v1/apply?wait", {"update": {"stable_ms": 0}, "children": [entry]})
    view.click("#dialog button[value=yes]")
    view.confirm("The plan has changed")
    view.wait_text("[data-release]", "rollback to release 1")
    assert view.api.child("dash-single")["spec"]["command"][1] == "1001", "it is rolled back"
    view.go("#/workload/dash-single")
    view.wait_text(".replicas", "dash-single")
    view.click(".page-buttons [data-action=remove]")
    view.confirm()
    view.wait_text(".page-reason", "Workload not found")


def test_the_layout_fits_a_phone_in_light_and_dark_mode(view):
    browser = view.browser
    for scheme in ("light", "dark"):
        browser.scheme(scheme)
        browser.size(1440, 900)
        browser.wait("return innerWidth === 1440;")
        view.go("#/")
        browser.wait("return document.getElementById('page').hidden;")
        view.shot(f"overview-{scheme}")
        browser.size(400, 860, mobile=True)
        for place in (
            "applications",
            "rollouts",
            "jobs",
            "search?q=dash-",
            "nodes",
            "events",
            "child/dash-ticker",
            "child/dash-ticker/logs",
            "node/n1",
            "workload/dash-web",
        ):
            view.go(f"#/{place}")
            browser.wait(
                "return document.documentElement.scrollWidth <= 400;",
                what=f"#/{place} fits 400 px without scrolling sideways",
            )
            if place in ("child/dash-ticker", "node/n1"):
                wait_graphs(view)
            view.shot(f"phone-{re.sub('[/?=]', '-', place)}-{scheme}")
    browser.size(1440, 900)
    view.go("#/")


def test_nothing_was_written_to_the_console(view):
    # Chromium also writes down each refused request; those that the checks above provoked are in
    # order.
    provoked = (
        "/dash-sleeper/move?dry_run - Failed to load",
        "/rollback?dry_run - Failed to load",
        "/restore?dry_run - Failed to load",
        "/dash-broken - Failed to load",
    )
    # These were removed while their pages were open, so any request for them may come too late.
    removed = re.compile(r"[/=]dash-(broken|cron|files|keys|room|single|web-2)\b.* status of 404")
    messages = [
        entry["message"]
        for entry in view.browser.console()
        if entry["level"] in ("SEVERE", "WARNING")
        and not any(part in entry["message"] for part in provoked)
        and not removed.search(entry["message"])
    ]
    assert not messages, "; ".join(messages[:5])


def test_the_page_reports_a_lost_connection_and_reconnects(view):
    browser = view.browser
    view.go("#/search?q=dash-")
    browser.devtools("Network.enable")
    conditions = {"latency": 0, "downloadThroughput": -1, "uploadThroughput": -1}
    browser.devtools("Network.emulateNetworkConditions", offline=True, **conditions)
    view.wait_text("#live-text", "Reconnecting")
    view.wait_text("#health-word", "Connection lost")
    view.shot("offline")
    view.api.put("dash-later", ["/bin/sleep", "100000"])
    browser.devtools("Network.emulateNetworkConditions", offline=False, **conditions)
    view.wait_text("#live-text", "Live")
    view.wait_row("dash-later", "running")
    browser.console()  # the failed requests of this check
