"""The dashboard in a real browser against a real cluster. The tests share both, and later ones use
the children of earlier ones, so run the whole file."""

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
from tests.lib.harness import DEADLINE_S, Failure, expect, free_port, wait_until
from tests.system.web.webdriver import Browser

pytestmark = [pytest.mark.needs("chromedriver"), pytest.mark.shared_process("dashboard")]

MARKUP = '<img src=x onerror="window.attacked=1"><script>window.attacked=1</script>'
TICKER = "i=0; while :; do echo '%s' tick-$i; i=$((i+1)); sleep 0.2; done" % MARKUP


class Api:
    def __init__(self, server):
        self.server = server

    def ask(self, method, path, body=None):
        data = None if body is None else json.dumps(body).encode()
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
            raise Failure(f"{method} {path}: {error.code} {error.read().decode()[:300]}") from None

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
        except Failure as failure:
            if " 404 " not in str(failure):
                print(f"# left behind: {failure}")

    def wait_state(self, name, state, seconds=DEADLINE_S):
        deadline = time.monotonic() + seconds
        while True:
            found = self.child(name)
            if found["state"] == state:
                return found
            expect(time.monotonic() < deadline, f"{name} is {found['state']}, not {state}")
            time.sleep(0.05)


class Trial:
    """What the checks share: the API, the browser on the page, and shorthands for what is on it."""

    def __init__(self, api, browser, screenshots):
        self.api, self.browser, self.screenshots = api, browser, screenshots

    def go(self, place):
        self.browser.run("location.hash = arguments[0];", place)

    def cell(self, name, column):
        return self.browser.text(f'#children-body tr[data-name="{name}"] .column-{column}')

    def wait_cell(self, name, column, wanted, seconds=DEADLINE_S):
        return self.browser.wait(
            'const cell = document.querySelector(`#children-body tr[data-name="${arguments[0]}"] '
            ".column-${arguments[1]}`); return cell !== null && cell.textContent === arguments[2];",
            name,
            column,
            wanted,
            seconds=seconds,
            what=f"{column} of {name} is {wanted}",
        )

    def wait_text(self, selector, part, seconds=DEADLINE_S):
        return self.browser.wait(
            "const node = document.querySelector(arguments[0]);"
            "return node !== null && node.textContent.includes(arguments[1]);",
            selector,
            part,
            seconds=seconds,
            what=f"'{part}' stands in {selector}",
        )

    def rows(self):
        return self.browser.texts("#children-body tr[data-name] .column-name")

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
            self.browser.screenshot(os.path.join(self.screenshots, name + ".png"))


# ---------------------------------------------------------------- the checks, in order


@pytest.fixture(scope="module")
def trial(pytestconfig, screenshots):
    cluster = DevCluster(pytestconfig.option, tempfile.mkdtemp(prefix="brood-"), free_port())
    with cluster.started_and_checked(), Browser() as browser:
        browser.size(1440, 900)
        yield Trial(Api(cluster.url()), browser, screenshots)


def test_the_page_is_served_with_a_strict_policy(trial):
    with urllib.request.urlopen(trial.api.server + "/", timeout=10) as answer:
        policy, etag = answer.headers["Content-Security-Policy"], answer.headers["ETag"]
        expect(policy and "default-src 'none'" in policy, f"the policy is {policy}")
        expect("unsafe" not in policy, f"the policy is {policy}")
        expect(answer.headers["X-Content-Type-Options"] == "nosniff", "nosniff is missing")
    expect(etag, "there is no ETag")
    request = urllib.request.Request(trial.api.server + "/", headers={"If-None-Match": etag})
    try:
        urllib.request.urlopen(request, timeout=10).close()
        raise Failure("If-None-Match was not answered with 304")
    except urllib.error.HTTPError as error:
        expect(error.code == 304, f"If-None-Match was answered with {error.code}")


def test_the_page_renders_and_goes_live(trial):
    trial.browser.open(trial.api.server + "/")
    trial.wait_text("#live-text", "Live")
    trial.wait_text("#health-facts", "children running")
    expect(trial.browser.run("return typeof window.attacked;") == "undefined", "markup was run")


def test_the_header_counts_drained_and_departed_nodes_separately(trial):
    trial.browser.run(
        "import('/problems.js').then((module) => { window.nodesFact = module.nodesFact; });"
    )
    trial.browser.wait(
        "return window.nodesFact?.(['ready', 'lost', 'drained', "
        "'left'].map((state) => ({state}))) === arguments[0];",
        "1/2 nodes ready, 1 drained, 1 left",
        what="the header tells of nodes that were taken away",
    )


def test_a_plan_shows_text_line_by_line(trial):
    trial.browser.open(trial.api.server + "/")
    trial.wait_text("#live-text", "Live")
    shown = trial.browser.run(
        """return import('/plan.js').then(({diffList}) =>
          diffList([{field: '/text', lines: ' a\\n-b\\n+<c>'}]).firstChild.innerHTML);"""
    )
    assert shown == "<span>text</span><samp>a</samp><del>b</del><ins>&lt;c&gt;</ins>"


def test_the_page_lists_nodes_and_servers_and_marks_the_leader(trial):
    nodes = sorted(node["name"] for node in trial.api.ask("GET", "/v1/nodes")["items"])
    trial.browser.wait(
        "const shown = [...document.querySelectorAll('#node-list .card-name')].map((name) => "
        "name.textContent);"
        "return JSON.stringify(shown.sort()) === JSON.stringify(arguments[0]);",
        nodes,
        what=f"the nodes {nodes} are shown",
    )
    trial.wait_text("#node-list .lease-text", "lease")
    leader = f"server {trial.api.ask('GET', '/v1/cluster')['leader']['id']}"
    trial.browser.wait(
        "const leaders = [...document.querySelectorAll('#server-list .card')]"
        ".filter((card) => card.querySelector('.leader').textContent)"
        ".map((card) => card.querySelector('strong').textContent);"
        "return leaders.length === 1 && leaders[0] === arguments[0];",
        leader,
        what=f"{leader} alone is marked as leader",
    )


def test_the_page_shows_fault_tolerance_and_a_maintenance_warning(trial):
    trial.wait_text("#tolerance", "would survive an outage")
    trial.wait_text("#node-list", "witness")
    trial.api.ask("PATCH", "/v1/cluster", {"maintenance_ms": 60000})
    try:
        trial.wait_text("body", "Maintenance is on")
        trial.shot("maintenance")
    finally:
        trial.api.ask("PATCH", "/v1/cluster", {"maintenance_ms": 0})
    trial.browser.wait(
        "return !document.body.innerText.includes('Maintenance is on');", what="the warning goes"
    )


def test_an_on_demand_service_is_one_line_that_leads_to_its_workers(trial):
    path, card = "/v1/services/dash-room", '#service-list [data-key="dash-room"]'
    trial.go("#/children")
    trial.api.ask("PUT", path, {"count": "on_demand", "command": ["/bin/sleep", "1000"]})
    awake, asleep = (trial.api.ask("PUT", f"{path}/workers/{key}")["name"] for key in "ab")
    trial.api.ask("POST", f"/v1/children/{asleep}/stop")
    trial.wait_text(card, "on demand, 1 asleep")
    trial.click(f"{card} .card-name")
    trial.wait_text(".replicas", awake)
    trial.go("#/children")
    trial.wait_text("#children-empty", "Select a service")
    trial.shot("service-on-demand")
    trial.api.ask("DELETE", f"{path}?purge&wait")


def test_keys_are_listed_in_pages_looked_up_and_deleted(trial):
    path, browser = "/v1/services/dash-keys", trial.browser
    command = ["/bin/sh", "-c", 'echo "hello $BROOD_KEY"']
    trial.api.ask("PUT", path, {"count": "on_demand", "command": command, "channel": True})
    for number in range(27):
        trial.api.ask("PUT", f"{path}/workers/user{number}@example.com/state", {"total": number})
    trial.api.ask("PUT", f"{path}/workers/user7@example.com?async")
    trial.go("#/workload/dash-keys/keys")
    trial.wait_text(".drawer-reason", "27 asleep")
    trial.wait_text(".keys-view", "27 keys, page 1")
    trial.shot("keys")
    first = browser.texts(".key-link")
    trial.click("[data-action=next]")
    trial.wait_text(".keys-view", "page 2")
    assert len(first) == 25 and len(set(first + browser.texts(".key-link"))) == 27
    browser.type(".keys-line input", "user7@example.com")
    trial.click(".keys-line [type=submit]")
    trial.wait_text(".keys-view .fields", "asleep")
    trial.wait_text(".keys-view .log", "hello user7@example.com")
    trial.shot("key")
    trial.click("[data-action=remove-key]")
    trial.confirm()
    trial.wait_text(".keys-view", "26 keys")
    trial.go("#/children")
    trial.api.ask("DELETE", f"{path}?purge&wait")


def test_a_new_child_appears_without_a_reload(trial):
    trial.api.put("dash-ticker", ["/bin/sh", "-c", TICKER], description=MARKUP, groups=["dash"])
    trial.api.put("dash-sleeper", ["/bin/sleep", "100000"])
    trial.go("#/children?q=dash-")
    trial.wait_cell("dash-ticker", "state", "running")
    trial.wait_cell("dash-sleeper", "state", "running")
    child = trial.api.child("dash-ticker")
    trial.wait_cell("dash-ticker", "pid", str(child["pid"]))
    trial.wait_cell("dash-ticker", "node", child["node"])


def test_search_and_filters_narrow_the_table(trial):
    browser = trial.browser
    trial.go("#/children")
    browser.press("/")
    expect(
        browser.run("return document.activeElement.id;") == "search", "/ does not focus the search"
    )
    browser.type("#search", "dash-sle")
    browser.wait("return document.querySelectorAll('#children-body tr[data-name]').length === 1;")
    expect(trial.rows() == ["dash-sleeper"], f"shown: {trial.rows()}")
    expect("q=dash-sle" in browser.run("return location.hash;"), "the search is not in the address")
    browser.press("Escape")
    browser.wait(
        "return document.getElementById('search').value === '';", what="Escape clears the search"
    )
    node = trial.api.child("dash-sleeper")["node"]
    trial.go(f"#/children?q=dash-&node={node}")
    trial.wait_cell("dash-sleeper", "node", node)
    browser.wait(
        "return [...document.querySelectorAll('#children-body tr[data-name] .column-node')]"
        ".every((cell) => cell.textContent === arguments[0]);",
        node,
    )
    expect("dash-sleeper" in trial.rows(), f"shown: {trial.rows()}")
    trial.go("#/children?q=no-such-child-anywhere")
    trial.wait_text("#children-empty", "No child matches")
    trial.go("#/children")


def test_a_crash_shows_up_live(trial):
    before = trial.api.child("dash-sleeper")
    trial.go("#/children?q=dash-")
    trial.wait_cell("dash-sleeper", "pid", str(before["pid"]))
    os.kill(before["pid"], signal.SIGKILL)
    trial.browser.wait(
        "const row = document.querySelector('#children-body tr[data-name=\"dash-sleeper\"]');"
        "return row.querySelector('.column-state').textContent === 'running'"
        " && row.querySelector('.column-pid').textContent !== arguments[0]"
        " && Number(row.querySelector('.column-restarts').textContent) === arguments[1];",
        str(before["pid"]),
        (before["restarts"] or 0) + 1,
        what="the new pid and the restart are shown",
    )


def test_a_failed_child_is_listed_as_a_problem_with_its_reason(trial):
    trial.api.put("dash-broken", ["/no/such/<b>program</b>"], wait=None, description=MARKUP)
    reason = trial.api.wait_state("dash-broken", "failed")["reason"]
    trial.wait_text('#problem-list [data-key="child/dash-broken"]', reason)
    trial.browser.wait(
        "const shown = [...document.querySelectorAll('.problem[data-level=bad]')];"
        "return fetch('v1/problems').then((response) => response.json()).then(({items}) =>"
        "  items.map((item) => item.id).join() === shown.map((item) => item.dataset.key).join());",
        what="the page lists the problems of the server",
    )
    trial.wait_text("#health-word", "problem")
    title = trial.browser.run("return document.title;")
    expect(title.startswith("("), f"the title is '{title}'")
    trial.shot("problems")


def test_markup_stays_text_everywhere(trial):
    browser = trial.browser
    for tab in ("", "/spec", "/timeline"):
        trial.go(f"#/child/dash-broken{tab}")
        trial.wait_text("#drawer-title", "dash-broken")
        browser.wait("return document.querySelector('#drawer-panel').textContent.length > 20;")
    trial.go("#/child/dash-broken")
    trial.wait_text("#drawer-panel", MARKUP)
    trial.wait_text(".drawer-reason", "<b>program</b>")
    found = browser.run(
        "return document.querySelectorAll('body img, body script, #main b, #drawer b').length;"
    )
    expect(found == 0, f"{found} elements were made of text")
    expect(browser.run("return typeof window.attacked;") == "undefined", "markup was run")
    browser.press("Escape")
    browser.wait(
        "return document.getElementById('drawer').hidden;", what="Escape closes the drawer"
    )


def test_the_drawer_shows_fields_spec_and_timeline(trial):
    browser = trial.browser
    trial.go("#/children?q=dash-ticker")
    trial.wait_cell("dash-ticker", "state", "running")
    browser.click('#children-body tr[data-name="dash-ticker"] a')
    child = trial.api.child("dash-ticker")
    trial.wait_text("#drawer-panel", str(child["pid"]))
    trial.wait_text("#drawer-panel", str(child["fence"]))
    trial.shot("drawer")
    browser.click("#tab-spec")
    browser.wait("return document.querySelector('#drawer .json') !== null;")
    shown = json.loads(browser.text("#drawer .json"))
    expect(shown == child["spec"], "the spec that is shown is another")
    browser.click("#tab-timeline")
    trial.wait_text("#drawer .events", "created")
    trial.wait_text("#drawer .events", "running")


def test_the_runs_of_a_job_are_listed_and_its_failure_can_be_dismissed(trial):
    command = ["/bin/sh", "-c", "echo disk full; exit 3"]
    trial.api.put("dash-job", command, wait="stopped", restart="temporary")
    # The page reads the output only once, and the agent may store it after it reports the exit.
    logs = f"{trial.api.server}/v1/children/dash-job/logs"
    wait_until("its output is stored", lambda: b"disk full" in urllib.request.urlopen(logs).read())
    trial.go("#/child/dash-job/runs")
    trial.wait_text("#drawer-panel", "exited with code 3")
    trial.browser.click("#drawer-panel summary")
    trial.wait_text("#drawer-panel pre", "disk full")
    trial.shot("runs")
    trial.browser.click('#drawer [data-action="dismiss"]')
    trial.browser.wait("return document.querySelector('[data-action=dismiss]') === null;")
    expect(trial.api.child("dash-job")["failed_run"] is None, "the failure is still open")


def test_a_scheduled_job_shows_its_schedule_and_can_be_paused_and_triggered(trial):
    schedule = {"cron": "17 4 29 2 *", "time_zone": "Europe/Berlin"}
    trial.api.put("dash-cron", ["/bin/echo", "leap day"], schedule=schedule)
    trial.go("#/child/dash-cron")
    trial.wait_text("#drawer-panel", "17 4 29 2 * in Europe/Berlin")
    trial.browser.wait(
        "return document.querySelector('#drawer-panel time[datetime*=\"-02-29T03:17\"]') !== null;",
        what="the next due time is shown",
    )
    trial.click('#drawer [data-action="pause"]')
    trial.wait_text("#drawer-panel", "Europe/Berlin, paused")
    trial.click('#drawer [data-action="trigger"]')
    trial.wait_text("#drawer-panel", "1, succeeded")
    trial.shot("schedule")
    trial.wait_text("#job-list", "dash-cron17 4 29 2 * in Europe/Berlin, pausedsucceeded")
    trial.click('#drawer [data-action="resume"]')
    trial.wait_text('#drawer [data-action="pause"]', "Pause")
    expect(not trial.api.child("dash-cron")["schedule"]["paused"], "it is still paused")
    trial.go("#/children")
    trial.browser.wait("return document.querySelector('#job-list time[datetime*=\"-02-29\"]');")
    trial.wait_text("#job-list", "dash-jobon demandfailed")
    trial.shot("jobs")
    trial.click('#job-list a[href*="dash-cron"]')
    trial.wait_text("#drawer-panel", "Run 1")

    trial.api.put("dash-cron", ["/bin/sleep", "1000"], schedule={"every_ms": 1000})
    trial.go("#/child/dash-cron/runs")
    trial.wait_text("#drawer-panel", "due times, the previous run had not ended")
    trial.shot("scheduled-runs")
    trial.api.remove("/v1/children/dash-cron?wait&timeout_ms=20000")


def test_the_log_is_shown_and_followed(trial):
    browser = trial.browser
    trial.go("#/child/dash-ticker/logs")
    trial.wait_text("#drawer .log", "tick-")
    trial.wait_text("#drawer .log-status", "Live")
    last = browser.text("#drawer .log").split()[-1]
    browser.wait(
        "return document.querySelector('#drawer .log').textContent.trim().split(/\\s+/).pop() "
        "!== arguments[0];",
        last,
        what="new lines arrive",
    )
    trial.wait_text("#drawer .log", MARKUP)
    found = browser.run("return document.querySelectorAll('#drawer .log :not(span, time)').length;")
    expect(found == 0, "markup in the log became elements")
    trial.shot("log")


def log_lines(trial):
    """What is visible of the log."""
    return trial.browser.run("return document.querySelector('.log').innerText;").splitlines()


def test_the_log_has_times_a_search_and_marks_between_starts(trial):
    browser = trial.browser
    script = 'echo "listening on $BROOD_NODE"; echo Cache is cold; exec sleep 1000'
    first = trial.api.put("dash-daemon", ["/bin/sh", "-c", script])
    trial.go("#/child/dash-daemon/logs")
    trial.wait_text(".log", "is cold")
    os.kill(first["pid"], signal.SIGKILL)
    browser.wait("return document.querySelectorAll('.log-line').length === 4;")
    lines = log_lines(trial)
    for line, start in ((lines[0], 1), (lines[3], 2)):
        expect(line.startswith(f"epoch {first['epoch']}, start {start}"), f"shown: {lines}")
    expect(re.fullmatch(r"\d\d:\d\d:\d\d Cache is cold", lines[5]), f"shown: {lines}")
    trial.shot("log-starts")

    browser.type(".log-tools [type=search]", "cache")
    trial.wait_text(".log-found", "2 of 4 lines")
    expect(browser.texts(".log mark") == ["Cache"] * 2, "the matches are not highlighted")
    trial.shot("log-search")
    browser.click(".log-tools [name=times]")
    expect(log_lines(trial)[1::2] == ["Cache is cold"] * 2, f"shown: {log_lines(trial)}")

    trial.api.ask("POST", "/v1/children/dash-daemon/move?wait=running")
    trial.go("#/child/dash-daemon")
    trial.click("#tab-logs")
    trial.wait_text(".log", f"listening on {trial.api.child('dash-daemon')['node']}")
    trial.click(f".log-tools option[value='{first['epoch']}']")
    trial.wait_text(".log", f"listening on {first['node']}")


def wait_graphs(trial):
    trial.browser.wait(
        "const lines = [...document.querySelectorAll('#drawer .graph polyline')];"
        "return lines.length === 2 && lines.every((line) => line.points.length > 1);",
        what="both graphs have a line",
    )


def test_a_child_has_graphs_that_are_polled_only_while_they_are_shown(trial):
    browser = trial.browser
    trial.go("#/child/dash-ticker")
    wait_graphs(trial)
    trial.wait_text(".graph[data-field=memory_bytes] strong", "MiB")
    trial.shot("usage")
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
    expect(polls == [0, 1], f"polls while hidden, and then visible: {polls}")


def test_a_node_has_a_page_with_its_usage_children_and_events(trial):
    node = trial.api.child("dash-ticker")["node"]
    trial.go("#/nodes")
    trial.click(f'#node-list [data-key="{node}"] .card-name')
    trial.wait_text("#drawer-title", node)
    wait_graphs(trial)
    trial.wait_text(".node-children", "dash-tickerrunning")
    trial.wait_text(".node-children", "MiB")
    trial.shot("node")
    trial.click("#drawer [data-action=drain]")
    trial.wait_text("#dialog[open] .plan", "dash-ticker moves to another node")
    trial.browser.press("Escape")
    trial.click("#drawer [data-action=cordon]")
    trial.wait_text("#drawer .fields", "Eligibleno")
    expect(not trial.api.ask("GET", f"/v1/nodes/{node}")["eligible"], "it is still eligible")
    trial.click("#tab-timeline")
    trial.click("#drawer [data-action=uncordon]")
    trial.wait_text("#drawer [data-action=cordon]", "Cordon")
    trial.wait_text("#drawer .events", "by ")
    trial.shot("node-timeline")
    trial.browser.press("Escape")
    trial.browser.wait("return location.hash === '#/nodes';")
    trial.go("#/node/no-such-node")
    trial.wait_text(".drawer-reason", "Node not found")


def test_stop_start_and_restart_work_from_the_drawer(trial):
    browser = trial.browser
    trial.go("#/child/dash-sleeper")
    trial.wait_text("#drawer-title", "dash-sleeper")
    browser.click('#drawer [data-action="stop"]')
    browser.wait("return document.getElementById('dialog').open;")
    trial.shot("dialog")
    browser.press("Escape")
    browser.wait(
        "return !document.getElementById('dialog').open;", what="Escape takes the question back"
    )
    expect(trial.api.child("dash-sleeper")["desired"] == "running", "it was stopped without a yes")
    expect(
        browser.run("return !document.getElementById('drawer').hidden;"),
        "Escape closed the drawer too",
    )
    browser.click('#drawer [data-action="stop"]')
    trial.confirm()
    trial.api.wait_state("dash-sleeper", "stopped")
    trial.wait_text("#drawer .drawer-state", "stopped")
    browser.wait("return document.querySelector('#drawer [data-action=start]') !== null;")
    browser.click('#drawer [data-action="start"]')
    before = trial.api.wait_state("dash-sleeper", "running")
    trial.wait_text("#drawer .drawer-state", "running")
    browser.wait("return document.querySelector('#drawer [data-action=restart]') !== null;")
    browser.click('#drawer [data-action="restart"]')
    trial.confirm()
    browser.wait(
        "return document.querySelector('#drawer .drawer-state').textContent === 'running'"
        " && !document.querySelector('#drawer-panel').textContent.includes(`PID${arguments[0]}`);",
        str(before["pid"]),
        what="the restarted child is shown",
    )


def test_hooks_are_shown_and_a_reload_tells_its_outcome(trial):
    trial.api.put(
        "dash-daemon",
        ["/bin/sleep", "1000"],
        reload={"commands": [{"command": ["cat", "/nowhere"]}]},
        process={"rlimits": {"core": "0"}},
        sandbox={"no_new_privileges": True},
    )
    trial.go("#/child/dash-daemon")
    for text in ("cat /nowhere", "rlimits core 0", "no new privileges"):
        trial.wait_text("#drawer-panel", text)
    trial.browser.click('#drawer [data-action="reload"]')
    trial.wait_text("#drawer-panel", "/nowhere: No such file")


def test_a_refused_action_shows_the_error_from_the_server(trial):
    browser = trial.browser
    trial.go("#/child/dash-sleeper")
    trial.wait_text("#drawer .drawer-state", "running")
    browser.click('#drawer [data-action="move"]')
    browser.wait("return document.getElementById('dialog').open;")
    browser.run(
        "const select = document.querySelector('#dialog select');"
        "select.append(new Option('nowhere', 'no-such-node')); select.value = 'no-such-node';"
        "select.dispatchEvent(new Event('input'));"
    )
    trial.expect_refusal("no-such-node")


def test_the_table_can_be_navigated_by_keyboard(trial):
    browser = trial.browser
    trial.go("#/children?q=dash-")
    browser.wait("return document.getElementById('drawer').hidden;")
    browser.wait("return document.querySelectorAll('#children-body tr[data-name]').length >= 3;")
    rows = trial.rows()
    browser.run("document.activeElement.blur();")
    browser.press("j")
    browser.press("ArrowDown")
    browser.press("k")
    selected = browser.run("return document.querySelector('tr[data-selected]')?.dataset.name;")
    expect(selected in rows, f"nothing is selected, but {selected}")
    browser.press("Enter")
    trial.wait_text("#drawer-title", selected)
    browser.press("Escape")
    browser.wait("return document.getElementById('drawer').hidden;")
    expect("q=dash-" in browser.run("return location.hash;"), "the search was forgotten")


def test_remove_takes_a_child_off_the_table(trial):
    trial.go("#/child/dash-broken")
    trial.wait_text("#drawer-title", "dash-broken")
    trial.browser.click('#drawer [data-action="remove"]')
    trial.confirm()
    trial.wait_text(".drawer-reason", "Child not found")
    trial.browser.press("Escape")
    trial.browser.wait(
        "return document.querySelector('#children-body tr[data-name=\"dash-broken\"]') === null;",
        what="its row is gone",
    )


def roll_out(trial, script, **update):
    """Returns the deployment's id, and the selector of its card."""
    manifest = {
        "supervisor": "dash",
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
    deployment = trial.api.ask("POST", "/v1/apply", manifest)["deployment"]
    return deployment, f'#deployment-list [data-id="{deployment}"]'


def test_a_rollout_is_paused_resumed_and_rolled_back_with_its_buttons(trial):
    trial.go("#/children")
    _, card = roll_out(trial, "echo 1", stable_ms=0)
    trial.wait_text(card, "dash-websucceeded")
    trial.click(f"{card} [data-action=rollback]")
    trial.expect_refusal("only created")
    deployment, card = roll_out(trial, "echo 2", stable_ms=100000)
    trial.wait_text(f"{card} .deployment-steps", "dash-web-0")
    trial.shot("rollout")
    for action, shown, state in (
        ("pause", "paused", "paused"),
        ("resume", "rolling out", "running"),
        ("rollback", " back", None),
    ):
        trial.browser.click(f"{card} [data-action={action}]")
        if action == "rollback":
            trial.confirm("Update dash-web: back to revision 1, 3 replicas, with a restart")
        trial.wait_text(f"{card} .state", shown)
        found = trial.api.ask("GET", f"/v1/deployments/{deployment}")
        expect(state in (None, found["state"]), f"after {action}: {found}")
    wait_until(
        "the former spec is back",
        lambda: "echo 1" in trial.api.child("dash-web-0")["spec"]["command"][2],
    )
    trial.wait_text(f"{card} .deployment-record", "Begun: dash-web-0")


def test_a_failing_rollout_shows_how_far_it_is_and_what_the_child_wrote(trial):
    crash = (
        f"if [ $BROOD_NAME = dash-web-1 ]; then echo '{MARKUP}'; echo no such column: price; "
        "exit 3; fi"
    )
    deployment, card = roll_out(trial, crash, stable_ms=2500, on_failure="pause")
    trial.wait_text(f"{card} .state", "paused")
    trial.wait_text(
        f'#problem-list [data-key="deployment/{deployment}/deployment_paused"]', "dash-web-1"
    )
    trial.wait_text(f"{card} .deployment-count", "1 of 3")
    trial.wait_text(f"{card} .deployment-failing p", "dash-web-1 failed")
    trial.wait_text(f"{card} pre", MARKUP + "\nno such column: price")
    trial.browser.click("#deployments-more")
    trial.wait_text("#deployment-list", "succeeded")
    expect(
        trial.browser.run(
            "return document.querySelector('#deployments :is(img, script, b)') === null;"
        ),
        "markup became elements",
    )
    trial.shot("rollout-failing")


def test_events_are_filtered_and_leave_out_the_progress_of_rollouts(trial):
    browser = trial.browser

    def shown():
        return browser.texts("#event-list .event p")

    browser.click("#event-kind [value=deployment]")
    expect(shown() and all(line.startswith("deployment ") for line in shown()), f"{shown()}")
    expect(not any("progress" in line for line in shown()), f"shown: {shown()}")
    browser.click("#event-kind [value=failures]")
    browser.type("#event-search", "BROKEN")
    expect(shown() and all(line.startswith("dash-broken") for line in shown()), f"{shown()}")
    expect(not any("created" in line for line in shown()), f"shown: {shown()}")
    trial.shot("events")
    browser.type("#event-search", " nothing-has-this")
    trial.wait_text("#events-empty", "No recent event matches")
    browser.run("document.getElementById('event-search').value = '';")
    browser.click("#event-kind [value='']")


SERVICE = '#service-list [data-key="dash-web"]'


def wait_service(trial, state, ready):
    trial.wait_text(SERVICE, f"{state}{ready} ready")


def scripts_of_replicas(trial):
    replicas = trial.api.ask("GET", "/v1/children?specs&service=dash-web")["items"]
    return [replica["spec"]["command"][2].split(";")[0] for replica in replicas]


def test_a_mixed_service_is_a_problem_whose_button_rolls_it_back(trial):
    trial.click("#deployment-list [data-action=abort]")
    trial.confirm()
    problem = '#problem-list [data-key="service/dash-web/service_mixed"]'
    trial.wait_text(problem, "1 of 3 replicas do not have revision")
    trial.wait_text(f"{SERVICE} .state", "mixed")
    trial.click("#deployments-more")
    trial.shot("service-mixed")
    trial.click(f"{problem} button")
    trial.confirm()
    wait_service(trial, "ready", "3/3")
    expect(scripts_of_replicas(trial) == ["echo 1"] * 3, f"{scripts_of_replicas(trial)}")
    trial.browser.wait("return !document.querySelector(arguments[0]);", problem, what="it ends")


def test_canaries_that_have_passed_are_a_note_whose_button_promotes_them(trial):
    deployment, card = roll_out(trial, "echo 3", stable_ms=0, canary=1)
    problem = f'#problem-list [data-key="deployment/{deployment}/promotion_awaited"]'
    trial.wait_text(problem, "awaits promotion")
    buttons = trial.browser.texts(f"{card} button")
    expect(buttons == ["Promote", "Abort…", "Roll back…"], f"offered: {buttons}")
    trial.wait_text(f"{SERVICE} .service-facts", "2 outdated")
    trial.shot("service-canary")
    trial.click(f"{problem} button")
    trial.wait_text(f"{card} .state", "succeeded")
    expect(scripts_of_replicas(trial) == ["echo 3"] * 3, f"{scripts_of_replicas(trial)}")


def test_a_replica_leads_to_its_service_and_cannot_be_removed(trial):
    trial.go("#/child/dash-web-0")
    trial.wait_text("#drawer-panel", "Replica of")
    buttons = trial.browser.texts("#drawer .drawer-buttons button")
    expect(buttons == ["Stop", "Restart", "Move"], f"offered: {buttons}")
    trial.click('#drawer-panel a[href="#/workload/dash-web"]')
    trial.wait_text(".replicas", "dash-web-2")
    shown = sorted(trial.browser.texts(".replicas a"))
    expect(shown == [f"dash-web-{i}" for i in range(3)], f"shown: {shown}")
    trial.shot("service")


def test_a_service_is_scaled_restarted_rolled_back_stopped_and_started(trial):
    def press(action, within=".drawer-buttons"):
        trial.click(f"#drawer {within} [data-action={action}]")

    press("scale")
    trial.shot("service-scale")
    trial.browser.run("document.querySelector('#dialog input').select();")
    trial.browser.press("2")
    trial.wait_text("#dialog .plan", "3 → 2 replicas")
    trial.browser.press("Enter")
    wait_service(trial, "ready", "2/2")

    before = trial.api.child("dash-web-1")["pid"]
    press("restart")
    trial.confirm()
    trial.wait_text("#deployment-list .deployment-title", "succeededrestart")
    expect(trial.api.child("dash-web-1")["pid"] != before, "the last replica was not restarted")

    trial.click("#tab-revisions")
    press("rollback", within='[data-revision="2"]')
    trial.confirm()
    trial.wait_text("[data-revision]", "back to 2")
    trial.wait_text("#deployment-list .deployment-title", "succeededrollback")
    expect(scripts_of_replicas(trial) == ["echo 2"] * 2, f"{scripts_of_replicas(trial)}")

    press("stop")
    trial.confirm()
    wait_service(trial, "stopped", "0/2")
    press("start")
    wait_service(trial, "ready", "2/2")


def test_a_child_without_a_count_leads_to_its_revisions_and_is_rolled_back(trial):
    for seconds in ("1001", "1002"):
        entry = {"name": "dash-single", "command": ["/bin/sleep", seconds]}
        trial.api.ask("POST", "/v1/apply?wait", {"update": {"stable_ms": 0}, "children": [entry]})
    trial.go("#/child/dash-single")
    trial.click('#drawer-panel a[href="#/workload/dash-single/revisions"]')
    trial.click('[data-revision="1"] [data-action=rollback]')
    trial.wait_text("#dialog[open] del", "1002")
    # A release that arrives while the dialog is open is not undone unseen.
    entry["command"][1] = "1003"
    trial.api.ask("POST", "/v1/apply?wait", {"update": {"stable_ms": 0}, "children": [entry]})
    trial.click("#dialog button[value=yes]")
    trial.confirm("The plan has changed")
    trial.wait_text("[data-revision]", "back to 1")
    expect(trial.api.child("dash-single")["spec"]["command"][1] == "1001", "it is rolled back")
    trial.click(".drawer-buttons [data-action=remove]")
    trial.confirm()
    trial.wait_text(".drawer-reason", "Workload not found")


def test_the_layout_fits_a_phone_in_light_and_dark_mode(trial):
    browser = trial.browser
    for scheme in ("light", "dark"):
        browser.scheme(scheme)
        browser.size(1440, 900)
        browser.wait("return innerWidth === 1440;")
        trial.go("#/children")
        browser.wait("return document.getElementById('drawer').hidden;")
        trial.shot(f"overview-{scheme}")
        browser.size(400, 860, mobile=True)
        for place in (
            "children",
            "nodes",
            "servers",
            "events",
            "child/dash-ticker",
            "child/dash-ticker/logs",
            "node/n1",
            "workload/dash-web",
        ):
            trial.go(f"#/{place}")
            browser.wait(
                "return document.documentElement.scrollWidth <= 400;",
                what=f"#/{place} fits 400 px without scrolling sideways",
            )
            if place in ("child/dash-ticker", "node/n1"):
                wait_graphs(trial)
            trial.shot(f"phone-{re.sub('[/?=]', '-', place)}-{scheme}")
    browser.size(1440, 900)
    trial.go("#/children")


def test_nothing_was_written_to_the_console(trial):
    # Chromium also writes down each refused request; those that the checks above provoked are in
    # order.
    provoked = (
        "/dash-sleeper/move?dry_run - Failed to load",
        "/rollback?dry_run - Failed to load",
        "/dash-broken - Failed to load",
    )
    # These were removed while their pages were open, so any request for them may come too late.
    removed = re.compile(r"[/=]dash-(broken|cron|keys|room|single|web-2)\b.* status of 404")
    messages = [
        entry["message"]
        for entry in trial.browser.console()
        if entry["level"] in ("SEVERE", "WARNING")
        and not any(part in entry["message"] for part in provoked)
        and not removed.search(entry["message"])
    ]
    expect(not messages, "; ".join(messages[:5]))


def test_the_page_reports_a_lost_connection_and_reconnects(trial):
    browser = trial.browser
    trial.go("#/children?q=dash-")
    browser.devtools("Network.enable")
    conditions = {"latency": 0, "downloadThroughput": -1, "uploadThroughput": -1}
    browser.devtools("Network.emulateNetworkConditions", offline=True, **conditions)
    trial.wait_text("#live-text", "Reconnecting")
    trial.wait_text("#health-word", "Connection lost")
    trial.shot("offline")
    trial.api.put("dash-later", ["/bin/sleep", "100000"])
    browser.devtools("Network.emulateNetworkConditions", offline=False, **conditions)
    trial.wait_text("#live-text", "Live")
    trial.wait_cell("dash-later", "state", "running")
    browser.console()  # the failed requests of this check


def test_a_long_table_renders_only_the_visible_rows(trial):
    browser = trial.browser
    trial.go("#/children")
    names = [f"dash-bulk-{number:03}" for number in range(200)]
    trial.api.ask(
        "POST",
        "/v1/apply",
        {
            "children": [
                {"name": name, "command": ["/bin/true"], "restart": "temporary"} for name in names
            ]
        },
    )
    try:
        trial.wait_text("#state-chips", "All")
        browser.wait(
            "return Number(document.querySelector('#state-chips .chip .count').textContent"
            ".replaceAll(',', '')) >= 200;",
            what="all children are counted",
        )
        rows = browser.run("return document.querySelectorAll('#children-body tr').length;")
        expect(rows < 80, f"{rows} rows are in the page")
        trial.shot("long-table")
        browser.run("performance.clearResourceTimings();")
        last = sorted(
            child["spec"]["name"]
            for child in trial.api.ask("GET", "/v1/children?limit=1000")["items"]
        )[-1]
        browser.wait(
            # The deployment above the table changes its height.
            "scrollTo(0, document.body.scrollHeight);"
            "return document.querySelector(`#children-body "
            'tr[data-name="${arguments[0]}"]`) !== null;',
            last,
            what="the last row is there when scrolled to",
        )
        urls = browser.run("return performance.getEntriesByType('resource').map((e) => e.name);")
        assert not [url for url in urls if "/v1/children?" in url]
        ranges = [re.search(r"/v1/search.*offset=\d+&limit=(\d+)", url) for url in urls]
        assert max(int(found[1]) for found in ranges if found) <= 150
    finally:
        for name in names:
            trial.api.ask("DELETE", f"/v1/children/{name}")
    browser.run("scrollTo(0, 0);")
    browser.wait(
        "return !document.querySelector('#children-body').textContent.includes('dash-bulk-');",
        what="removed children leave the table",
    )
