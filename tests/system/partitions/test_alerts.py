"""A real Prometheus discovers and scrapes a secured cluster with the configuration of
docs/guides/monitoring.md. For each of several problems, its critical alerts and `brood status` must
name the same subjects, while the problem lasts and after it has ended. Only the durations of the
rules are shortened."""

import json
import pathlib
import re
import shutil
import subprocess
import sys
import time
import urllib.parse
import urllib.request

import pytest

from tests.lib import harness
from tests.lib.harness import assert_stays, call, wait_until
from tests.system.partitions.joined import JoinedMachines

RULES = harness.ROOT / "packaging/prometheus/brood.rules.yml"
PAGE = harness.ROOT / "docs/guides/monitoring.md"
LISTEN = "127.0.0.1:9090"  # in the trial's own network namespace
STEADY_S = 4
SLEEP = {"command": ["sleep", "1000"]}
EXPORTER = """
import http.server, os
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Type", "text/plain; version=0.0.4")
        self.end_headers()
        self.wfile.write(b"shop_orders_total 1\\n")
http.server.HTTPServer.server_bind = http.server.socketserver.TCPServer.server_bind
http.server.HTTPServer(("", int(os.environ["BROOD_PORT_METRICS"])), Handler).serve_forever()
"""


def brood(cluster, *arguments):
    done = cluster.run(*arguments, server=cluster.front)
    assert done.returncode == 0, f"brood {' '.join(arguments)}: {done.stderr}"
    return done.stdout


def start_prometheus(cluster):
    home = pathlib.Path(cluster.directory, "prometheus")
    home.mkdir()
    brood(cluster, "token", "create", "prometheus", "--metrics", "-f", str(home / "metrics.token"))
    shutil.copy(cluster.ca, home)
    brood(cluster, "cluster", "tls", "metrics", "--dir", str(home))
    rules = re.sub(r"for: \dm\b", "for: 4s", RULES.read_text()).replace("[1m]", "[3s]")
    (home / "rules.yml").write_text(rules)
    config = "".join(
        re.findall(r"<!-- test: prometheus -->\n```yaml\n(.*?)```", PAGE.read_text(), re.S)
    )
    config = re.sub(r"10\.0\.0\.(\d):4700", lambda found: cluster.address(int(found[1])), config)
    config = re.sub(r"/usr/share/\S*\.yml", "rules.yml", config)
    config = re.sub(r"refresh_interval: \w+", "refresh_interval: 2s", config)
    (home / "config.yml").write_text(
        "global: {scrape_interval: 1s, evaluation_interval: 1s}\n" + config
    )
    call("promtool", "check", "rules", str(RULES))
    call("promtool", "check", "config", "config.yml", cwd=home)
    with open(home / "log", "w", encoding="utf-8") as log:
        return subprocess.Popen(
            ["prometheus", "--config.file=config.yml", "--storage.tsdb.path=data"]
            + [f"--web.listen-address={LISTEN}"],
            cwd=home,
            stderr=log,
        )


def query(expression):
    """The labels of each series; None while Prometheus is starting."""
    url = f"http://{LISTEN}/api/v1/query?" + urllib.parse.urlencode({"query": expression})
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url) as response:
            return [series["metric"] for series in json.load(response)["data"]["result"]]
    except OSError:
        return None


def values_of(label, expression):
    return sorted(labels[label] for labels in query(expression) or [])


def subject_of(problem):
    if problem.get("subject_type") in (None, "server", "cluster"):
        return "cluster"
    return f"{problem['subject_type']} {problem['subject']}"


def alerted():
    """The subjects of the critical alerts, as `brood status` names them."""
    return sorted(
        subject_of(labels) for labels in query('ALERTS{alertstate="firing",severity="critical"}')
    )


def reported(cluster):
    done = cluster.run("status", "-o", "json", "--timeout", "3s", server=cluster.front)
    subjects = sorted(
        subject_of(each)
        for each in json.loads(done.stdout)["problems"]
        if each["severity"] == "error"
    )
    assert (done.returncode != 0) == bool(subjects), "whether brood status fails"
    return subjects


def agree(cluster, step, *subjects):
    began, seen = time.monotonic(), None

    def both():
        nonlocal seen
        seen = {"status": reported(cluster), "alerts": alerted()}
        return seen["status"] == seen["alerts"] == sorted(subjects)

    try:
        wait_until(step, both, 40 * cluster.slow, 0.5)
        took = time.monotonic() - began
        assert_stays(step, both, STEADY_S, every=0.5)
    except AssertionError as failure:
        raise AssertionError(f"{failure}; wanted {subjects}, and saw {seen}") from failure
    print(f"{step}: both say {list(subjects) or 'nothing'} after {took:.1f} s", flush=True)


def discovery(cluster):
    replica = {"command": [sys.executable, "-c", EXPORTER], "ports": {"metrics": 0}}
    cluster.apply(
        [replica | {"name": "shop", "count": 2, "ready": {"type": "tcp", "port": "metrics"}}]
    )
    for what, label, expression, wanted in (
        ("servers", "instance", 'up{job="brood"} == 1', sorted(cluster.addresses())),
        ("children", "child", 'shop_orders_total{service="shop"}', ["shop-0", "shop-1"]),
        ("agents", "node", 'up{job="brood-agents"} == 1', cluster.agents),
    ):
        wait_until(
            f"the {what} are scraped",
            lambda: values_of(label, expression) == wanted,
            40 * cluster.slow,
            0.5,
        )
        print(f"scraped {what}: {', '.join(wanted)}", flush=True)
    agree(cluster, "at rest")


def check_metrics(cluster):
    for server in cluster.numbers():
        text = cluster.get("/metrics?children", server=server).text
        call("promtool", "check", "metrics", input=text)


def start_crash_loop(cluster):
    """It is running most of the time, and never waits long."""
    spec = {"name": "crash", "command": ["sh", "-c", "sleep 1; exit 1"]}
    cluster.put(spec | {"backoff": {"max_ms": 200}, "restart_limit": {"max": 100}}, wait=None)


def crash_loop(cluster):
    start_crash_loop(cluster)
    agree(cluster, "crash loop", "child crash")
    former = cluster.wait_leader()
    cluster.api("POST", "/v1/cluster/transfer", status=(200, 202, 204))
    cluster.wait_leader(former)
    assert_stays("the alert during a change of leader", alerted, 6, ["child crash"], 0.5)
    cluster.put(SLEEP | {"name": "crash"})
    agree(cluster, "crash loop repaired")


def paused_rollout_and_failed_jobs(cluster):
    job = {"restart": "temporary", "command": ["false"]}
    rollout = cluster.apply(
        [job | {"name": "migrate"}], application="db", update={"on_failure": "pause"}
    )["rollout"]
    agree(cluster, "paused rollout", f"rollout {rollout}")
    cluster.put(job | {"name": "nightly", "schedule": {"cron": "0 3 29 2 *"}}, wait=None)
    cluster.api("POST", "/v1/children/nightly/trigger")
    agree(cluster, "failed nightly job", f"rollout {rollout}", "child nightly")
    check_metrics(cluster)
    cluster.api("POST", f"/v1/rollouts/{rollout}/abort")
    agree(cluster, "rollout aborted; its failed job is no problem", "child nightly")
    brood(cluster, "dismiss", "nightly")
    agree(cluster, "failure dismissed")


def lost_node(cluster):
    cluster.put({"name": "pinned", "placement": {"require": ["node == n3"]}} | SLEEP)
    cluster.power_off("n3")
    agree(cluster, "lost node", "child pinned", "node n3")
    cluster.wires.mend()
    cluster.boot("n3")
    agree(cluster, "node is back")


def cut_off_follower(cluster):
    """The follower's state first hides a problem, and then has one that has ended."""
    cluster.front = cluster.wait_leader()
    follower = f"s{min(set(cluster.numbers()) - {cluster.front})}"
    cluster.put({"name": "stuck", "placement": {"require": ["planet == mars"]}} | SLEEP, wait=None)
    agree(cluster, "child without a node", "child stuck")
    cluster.wires.cut(follower)
    brood(cluster, "rm", "stuck")
    start_crash_loop(cluster)
    agree(cluster, "cut-off follower, and a crash loop", "cluster", "child crash")
    assert len(query('up{job="brood"} == 1')) == 3, "servers that are scraped"
    assert len(query('brood_child_up{name="crash"}')) == 1, "series of one child"
    check_metrics(cluster)
    cluster.wires.mend()
    brood(cluster, "rm", "crash")
    agree(cluster, "follower is back")


@pytest.mark.release
@pytest.mark.needs("prometheus", "promtool")
@pytest.mark.timeout(600)
@pytest.mark.parameters(lease=5.0)
@pytest.mark.cluster(kind=JoinedMachines)
def test_alerts_agree_with_brood_status(cluster):
    prometheus = start_prometheus(cluster)
    try:
        for step in (
            discovery,
            crash_loop,
            paused_rollout_and_failed_jobs,
            lost_node,
            cut_off_follower,
        ):
            step(cluster)
    finally:
        prometheus.terminate()
        prometheus.wait()
