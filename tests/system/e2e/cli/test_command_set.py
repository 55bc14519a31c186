"""The command set is regular, so that a first guess works or names the right form."""

import collections
import json
import os
import re

import pytest
import yaml

from tests.lib.harness import wait_until
from tests.system.e2e.cli.test_commands import DONE, NOT_FOUND, USAGE, check

pytestmark = pytest.mark.cluster(servers=1, agents=1)


def listed(text):
    section = re.search(r"^(Commands|Deploy):.*", text, re.M | re.S)
    return re.findall(r"^  ([a-z][a-z-]*) ", section[0], re.M) if section else []


def all_help(cluster, *words):
    text = check(cluster, DONE, *words, "--help")
    yield " ".join(words), text
    for word in listed(text):
        yield from all_help(cluster, *words, word)


def test_nouns_share_their_verbs_and_a_flag_has_one_meaning(cluster):
    pages = dict(all_help(cluster))
    top = listed(pages.pop(""))
    assert 30 <= len(top) <= 44
    nouns = [word for word in top if f"brood {word} COMMAND" in pages[word]]
    missing = {f"{noun} {verb}" for noun in nouns for verb in ("ls", "show", "rm")} - set(pages)
    # The list of machines has all that is known about one.
    # A child and its state are listed by `ps`, and files are removed together with their owner.
    assert missing == {
        *("machine show", "secret show", "rollout rm", "cluster ls", "cluster rm", "job rm"),
        *("child ls", "child show", "child rm", "state ls", "files show", "files rm"),
    }
    assert not set(listed(pages["child"])) & set(top)

    meanings = collections.defaultdict(set)
    for text in pages.values():
        for letter, name, value in re.findall(r"^  (?:(-\w),|   ) (--[\w-]+)(=?)", text, re.M):
            meanings[name].add(value)
            if letter:
                meanings[letter].add(name.replace("--count", "--tail"))  # both: how many lines
        for word in re.findall(r"(?:'|^  )brood\s([a-z]+)", text, re.M):
            assert word in top, f"the help uses a hidden spelling:\n{text}"
    assert {flag for flag in meanings if len(meanings[flag]) > 1} == {"-f", "-t", "-s", "--server"}


def test_other_spellings_mean_the_same_and_yaml_equals_json(cluster):
    def output(line, wanted=DONE):
        return check(cluster, wanted, *line.split())

    output("run web --group shop -- sleep 1000")
    output("run node --every 1h -- true")
    for wanted, *lines in (
        ("n1", "node ls", "nodes", "node list", "ls nodes", "get node n1", "node -o json show n1"),
        ("web", "name group show shop", "groups shop", "service show web", "ps --node n1 -gshop"),
        ("node", "job ls", "get jobs", "show node", "job inspect node"),
        ("node web", "name ls", "children"),
    ):
        for line in lines:
            assert output(line + " -oname").split() == wanted.split(), line

    def read_both(line):
        """Returns None if the cluster has changed meanwhile, as it does when a release ends."""
        before, text, after = (output(f"{line} -o {form}") for form in ("json", "yaml", "json"))
        return (before, text) if before == after else None

    for line in ("name ls", "name show web", "job runs node", "secret ls web", "ls"):
        as_json, text = wait_until("nothing changes", lambda line=line: read_both(line))
        assert text.startswith("---") and yaml.safe_load(text) == json.loads(as_json), line
    for line in ("status", "ps", "top", "events", "show web", "cluster show", "export", "stop web"):
        text = output(line + " -o yaml")
        assert text.startswith("---") and all(yaml.safe_load_all(text)), line
    assert yaml.safe_load(output("show nobody -o yaml", NOT_FOUND))["exit_code"] == NOT_FOUND
    output("delete secret web", USAGE)  # must not remove the workload
    output("show web")


SITE = """name: site
count: 1
command: [sleep, "%d"]
reload: {signal: SIGCONT, settle: 0s}
ready: {stable_ms: 1}
update: {stable_ms: 0}
"""

# What a new user typed who knew only the README. A refusal must contain the text after "=>".
FIRST_GUESSES = """status
status site
ps
ls
list
get services
get nodes
nodes
node status => brood node ls
describe site
get site -o yaml
show site -o json
ls --json => -o json
logs site
logs site --tail 20
logs site-0 -n 20
logs site --since 10m
restart site
logs site-0 --previous
stop site
start site
reload site
scale site 2
scale site=2
scale site => brood scale SERVICE COUNT
scale site --replicas=2
scale site 2 --replicas 3 => brood scale SERVICE COUNT
rollout status site
rollout history site
history site
get applications
apply site.yaml
rollout undo site
apply -f site.yaml --dry-run
validate site.yaml => brood apply --check -f FILE
apply -f site.yaml --wait --timeout 60s
diff -f site.yaml
rollback site
edit site => brood export NAME
top
events --since 1h
apps
rollback site 1 => --to RELEASE
call counter alice 5 => NAME[/KEY] JSON
logs counter alice => NAME[/KEY]
worker ls counter => brood ps SERVICE
ps -a
get pods -A
describe pod site-0
app show site
logs site --lines 5
exec site ls -l
exec -i site -T test -- = --
exec site -- test -- = --
child ls => brood ps
du site => brood ps SERVICE
delete pod site => brood rm
rm -f site => brood rm NAME
rm pod site => nothing was changed
apps destroy site => brood rm NAME
env set site A=b => set 'env' in the manifest
domains:add example.com => set 'expose' in the manifest
ps:scale site=2 => brood scale
logs --app site => give the name as an argument
get pods -n default => no namespaces
history site/a => brood files ls
frobnicate => apply
secret create password - => brood secret set APPLICATION SECRET
ssh site => brood exec NAME -- sh
port-forward site 8080:http => brood proxy
config set site A=b => brood apply -f FILE
wait site => brood rollout watch NAME
run --name tmp -- sleep 100 => brood run NAME
delete -f site.yaml"""


def test_a_first_guess_works_or_names_the_right_form(cluster):
    path = os.path.join(cluster.directory, "site.yaml")
    with open(path, "w", encoding="ascii") as file:
        file.write(SITE % 2000)
    check(cluster, DONE, "apply", "-f", "-", stdin=SITE % 1000)
    wrong = []
    for guess in FIRST_GUESSES.splitlines():
        line, _, advice = guess.partition(" => ")
        done = cluster.run(*(path if word == "site.yaml" else word for word in line.split()))
        if done.returncode != (USAGE if advice else DONE) or advice not in done.stderr:
            wrong.append(f"{line}: {done.returncode} {done.stderr}")
    assert not wrong, "\n".join(wrong)


def test_a_service_may_be_called_like_a_noun_and_its_keys_are_called_keys(cluster):
    spec = {"count": "on_demand", "command": ["sleep", "1000"], "ready": {"stable_ms": 1}}
    for name in ("files", "state"):
        cluster.put_untried_service(name, spec)
        check(cluster, DONE, "start", f"{name}/ann")
        for verb in ("describe", "get"):
            assert re.search(r"^keys +1 awake", check(cluster, DONE, verb, name), re.M)
        for line in ("keys", "ls", "key ls"):
            assert check(cluster, DONE, *line.split(), name, "-oname") == f"{name}/ann\n"
        check(cluster, DONE, "logs", name)
        for line in ("show", "ps", "logs", "restart", "rm", "files ls", "state show"):
            assert f"key '{name}/bob' not found" in cluster.run(*line.split(), f"{name}/bob").stderr
        check(cluster, DONE, "delete", name)
    assert check(cluster, DONE, "ls", "-oname") == ""
    assert "'brood ls' lists" in cluster.run("restart", "all").stderr


EVERYDAY = """apply -f site.yaml
restart site
child move site-0
logs site-0
ps
ps site
ls
top
show site
show site-0
show n1
name show site-0
node ls
node show n1
machine ls
cluster show
history site
rollout ls
files ls site-0
node drain n1
status
events"""


@pytest.mark.cluster(servers=1, agents=2)
def test_only_wide_output_shows_the_internal_numbers(cluster):
    internal = re.compile(r"\b(epoch|incarnation|index|term|fenc|containment|session)", re.I)
    failed = cluster.run("apply", "-f", "-", stdin="{name: bad, command: [ls, /absent]}")
    outputs = [failed.stdout + failed.stderr]
    for line in EVERYDAY.splitlines():
        done = cluster.run(*line.replace("site.yaml", "-").split(), stdin=SITE % 1000)
        assert done.returncode != USAGE, done.stderr
        outputs.append(done.stdout + done.stderr)
    assert not [line for line in "".join(outputs).splitlines() if internal.search(line)]
    assert not re.search(r"Z +\d+ ", outputs[-1]), "the index of an event"

    advice = re.search("For its output, run: brood (.*)", failed.stderr)[1]
    assert "/absent" in check(cluster, DONE, *advice.split())
    assert "incarnation" in check(cluster, DONE, "show", "site-0", "-o", "wide")
    assert re.search(r"Z +\d+ ", check(cluster, DONE, "events", "-o", "wide"))


def test_run_with_the_name_of_a_service_points_to_like(cluster):
    check(cluster, DONE, "apply", "-f", "-", stdin=SITE % 1000)
    done = cluster.run("run", "site", "--", "true")
    assert done.returncode != DONE and "brood run --like site" in done.stderr


def test_a_guessed_route_names_the_right_one(cluster):
    for method, path, advice in (
        ("POST", "/v1/services", "add /NAME to the path, and use PUT"),
        ("GET", "/v1/services/web/releases", "GET /v1/applications/NAME/releases"),
        ("POST", "/v1/services/web/rollback", "POST /v1/applications/NAME/rollback"),
        ("GET", "/v1/applications/shop/logs", "GET /v1/logs?about=NAME"),
        ("PUT", "/v1/secrets/password", "PATCH /v1/applications/NAME/secrets"),
        ("GET", "/v1/service/web", "use /v1/services/{name}"),
        ("GET", "/v1/nodes/n1/dta", "use /v1/nodes/{name}/data"),
        ("GET", "/v1/status/leader", "GET /v1/cluster"),
        ("GET", "/v1/keys", "GET /v1/services/SERVICE/keys"),
        ("GET", "/v1/services/files/workers/ann", "/v1/services/SERVICE/keys/KEY"),
        ("GET", "/v1/services/files/keys/ann/logs", "/v1/children/SERVICE%2FKEY/logs"),
        ("GET", "/v1/children/files/ann", "SERVICE%2FKEY"),
        ("GET", "/v1/services/files/keys/ann/files/list", "/files?path=PATH"),
        ("POST", "/v1/services/files/keys/ann/exec", "WebSocket"),
        ("POST", "/v1/children/web/kill", "signal"),
        ("GET", "/health", "GET /healthz"),
        ("GET", "/v1/kittens", "GET /v1 lists the main paths"),
    ):
        assert advice in cluster.api(method, path, status=(404, 405))["detail"], path


def test_a_field_of_another_tool_names_the_right_one(cluster):
    for fields, advice in (
        ("env: {PASSWORD: {secret: password}}", "'secrets: [PASSWORD]'"),
        ("release_command: [migrate]", "'after: {JOB: completed}'"),
        ("idle_timeout: 30s", "'on_demand: {idle: 30s}'"),
        ("domain: www.example.com", "'expose: {hosts: "),
        ("health: {http: /}", "'type: http'"),
        ("description: The shop", "'meta: {description: TEXT}'"),
    ):
        done = cluster.run("apply", "--check", "-f", "-", stdin=SITE % 1000 + fields)
        assert done.returncode != DONE and advice in done.stderr, done.stderr
    done = cluster.run("apply", "--check", "-f", "-", stdin="{name: shop, services: {}}")
    assert "'application'" in done.stderr and "'children: " in done.stderr, done.stderr
