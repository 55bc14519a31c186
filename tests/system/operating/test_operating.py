"""Runs the commands of each page in PAGES, in the page's order, on the machines that it names.
A machine is a network namespace with its own /etc and /var/lib. Each block of commands begins with
where it runs: "# on m1", "# on each node", "# on your machine" or "# anywhere". The pages
that begin with ./quickstart run in one shell on one machine."""

import http.client
import json
import os
import pwd
import re
import shutil
import ssl
import subprocess
import sys
import time

import pytest

from tests.lib.harness import ROOT, call, free_port, remark, run, wait_until
from tests.lib.isolation import run_isolated
from tests.system.operating import stand_ins, transcripts
from tests.system.operating.pages import blocks, script_of
from tests.system.operating.production import try_production
from tests.system.operating.stand_ins import MACHINES, NODES, PATIENCE_S, REPLACEMENTS

# The pages run real programs with brood's default timeouts. The clusters of test_product.py have a
# higher priority, and several of them would leave too little processor time. They start first,
# because their time limits are longer, so this waits until at most one of them still runs.
pytestmark = pytest.mark.busy(group="product", most=2)


class Machine:
    def __init__(self, name, scratch):
        self.name = name
        place = os.path.join(scratch, self.name)
        shutil.copytree("/etc", place + "/etc", symlinks=True)
        shutil.rmtree(place + "/etc/brood", ignore_errors=True)
        for directory in (
            "/etc/brood",
            "/lib/brood",
            "/lib/brood-agent",
            "/run/systemd/system",
            "/log",
            "/home",
        ):
            os.makedirs(place + directory)
        for kind in ("server", "agent"):
            text = (ROOT / f"packaging/{kind}.conf.in").read_text("utf-8")
            if kind == "server":
                # A warden refuses a reload if an agent cannot start within the lease.
                text += "lease-ms = 30000\n"
            with open(f"{place}/etc/brood/{kind}.conf", "w", encoding="utf-8") as file:
                file.write(text.replace("@statedir@", "/var/lib"))
        binds = " && ".join(
            f"mount --bind {place}/{source} {target}"
            for source, target in (
                ("etc", "/etc"),
                ("lib", "/var/lib"),
                ("run", "/run"),
                ("log", "/var/log"),
                ("etc", "/usr/local/etc"),  # `brood init` must not find an installed brood
            )
            if os.path.isdir(target)
        )
        self.holder = subprocess.Popen(
            [
                "unshare",
                "--net",
                "--mount",
                "--uts",
                "--propagation",
                "private",
                "sh",
                "-c",
                f"{binds} && hostname {name} && ip link set lo up "
                "&& echo ready && exec sleep infinity",
            ],
            stdout=subprocess.PIPE,
        )
        if self.holder.stdout.readline() != b"ready\n":
            raise OSError(f"no machine can be made for {self.name}")
        run(
            "ip",
            "link",
            "add",
            self.name,
            "type",
            "veth",
            "peer",
            "name",
            "eth0",
            "netns",
            str(self.holder.pid),
        )
        run("ip", "link", "set", self.name, "master", "br0", "up")
        inside = ("nsenter", "-t", str(self.holder.pid), "-n", "ip")
        run(*inside, "addr", "add", MACHINES[name] + "/24", "dev", "eth0")
        run(*inside, "link", "set", "eth0", "up")
        self.place = place
        with open(place + "/pid", "w", encoding="ascii") as file:
            file.write(str(self.holder.pid))

    def shell(self, commands, environment, typed=""):
        """Returns the output of the commands, which must succeed."""
        done = subprocess.run(
            stand_ins.shell_on(self.place, commands),
            env=environment,
            input=typed,
            capture_output=True,
            text=True,
            timeout=3 * PATIENCE_S,
            check=False,
        )
        assert (
            done.returncode == 0
        ), f"on {self.name}, exit code {done.returncode}:\n{commands}\n{done.stdout}{done.stderr}"
        return done.stdout


# ---------------------------------------------------------------- the page


def run_page(page, machines, environment):
    """FINGERPRINT stands for the one that an earlier command has printed."""
    places = {"anywhere": ["desk"], "on your machine": ["desk"], "on each node": NODES}
    places |= {f"on {name}": [name] for name in NODES}
    printed = ""
    for commands in blocks(page, "sh"):
        for fingerprint in re.findall(r"--fingerprint (\S+)", printed):
            commands = commands.replace("FINGERPRINT", fingerprint)
        for name in places[commands.splitlines()[0].removeprefix("# ")]:
            printed += machines[name].shell(commands, environment)


# A script is faster than a reader, and could take away a node while that is the only witness.
AWAIT_WITNESSES = """until brood -o json cluster show | grep '"lease_settled": *true'; do
    sleep 0.1
done"""

# The cluster that ./quickstart starts. test_quickstart.py tests that script itself.
DEV = f"""
brood dev --servers 3 --agents 3 --data-dir "$PWD/.brood" --http-port 4700 >dev.log 2>&1 &
until [ "$(brood node ls 2>/dev/null | grep -c ' ready ')" = 3 ]; do kill -0 $!; sleep 0.1; done
trap "kill -CONT \\$(cat .brood/*-*.pid) || true; kill $!; wait" EXIT
brood apply -f examples/examples.json --wait
{AWAIT_WITNESSES}
"""
QUICKSTART = f"""
ln -s "$BROOD_BUILD" build
ln -s {ROOT}/examples examples{DEV}"""


# The same processes and pid files, but set up by `brood init` and `brood join`. As with /root,
# the children cannot read the working directory.
INIT = f"""
chmod 700 .
ln -s "$BROOD_BUILD" build
ln -s {ROOT}/examples examples
mkdir .brood
for n in 1 2 3; do
    place=/var/lib/n$n
    flags="--dir $place --name n$n --address 127.0.0.1 --port $((4690 + 10 * n))"
    if [ $n = 1 ]; then brood init $flags
    else brood token join --server | brood join --server $flags; fi
    ln -s $place/agent .brood/agent-n$n
    brood server --config $place/server.conf --pid-file "$PWD/.brood/server-$n.pid" \\
        --election-ms 1000 >>/var/log/init.log 2>&1 &
    brood agent --config $place/agent.conf --agent-pid-file "$PWD/.brood/agent-n$n.pid" \\
        --warden-pid-file "$PWD/.brood/warden-n$n.pid" >>/var/log/init.log 2>&1 &
    until brood node ls 2>&1 | grep "^n$n  *ready"; do kill -0 $!; sleep 0.2; done
done
brood proxy --listen 127.0.0.1:4703 >>/var/log/init.log 2>&1 &
brood run unprivileged --attach -- sh -c '[ "$(id -u)" != 0 ]'
brood apply -f examples/examples.json
brood rm web
{AWAIT_WITNESSES}
"""


def try_after_init(page, machines, environment):
    """The page with the changes that the first tutorial gives for a secured cluster."""
    tutorial = (ROOT / "docs/tutorials/getting-started.md").read_text("utf-8")
    section = tutorial.partition("## On a secured cluster")[2].partition("##")[0]
    for_curl = "".join(re.findall(r"^    (.*\n)", section, re.M))
    page = page.replace("http://127.0.0.1:4700", "https://127.0.0.1:4700")
    return try_after_quickstart(page, machines, environment, INIT + for_curl)


OTHER_EXAMPLES = r"""
mount -t tmpfs none /usr/local/bin
cp build/brood build/examples/hello examples/hello.* /usr/local/bin
for file in examples/hello*.json.in; do
    sed 's|@[a-z]*@|/usr/local/bin|' $file | brood apply -f -
done
for name in c python sh node; do brood child send hello-$name '{"type": "status"}'; done
for file in examples/{web,stubborn,rest-for-one,exiting-worker}.json examples/notify-*.yaml; do
    WEBHOOK_URL=http://127.0.0.1:1/ brood apply -f $file
done
brood apply --no-wait -f examples/crash-looper.json
until brood logs crash-looper 2>&1 | grep 'cannot open the database'; do sleep 0.2; done
"""


def try_other_examples(_, machines, environment):
    """Those that no page and no test of a recipe runs after `brood init`."""
    machines["desk"].shell(f"{INIT}set -x{OTHER_EXAMPLES}", environment)
    return "all have started"


def try_after_quickstart(page, machines, environment, start=QUICKSTART):
    begun = time.monotonic()
    machines["desk"].shell(start + script_of(page), environment)
    return f"{len(blocks(page, 'sh'))} blocks of commands, {time.monotonic() - begun:.1f} s"


def try_guides_to_keys(_, machines, environment):
    pages = [(ROOT / page).read_text("utf-8") for page in transcripts.GUIDES_TO_KEYS]
    machines["desk"].shell(f"{QUICKSTART}set -x\n{transcripts.script_of(pages)}", environment)
    return f"{len(pages)} guides"


def expect_cluster(machine, environment, voters, nodes):
    """Waits for these members, and for three running replicas."""

    def is_complete():
        found = machine.shell("brood cluster; brood nodes; brood ps", environment)
        assert re.findall(r"^m\d +(\d) +voter", found, re.M) == voters, found
        assert re.findall(r"^(m\d) +ready", found, re.M) == nodes, found
        return len(re.findall(r"^\w+-\d .*running", found, re.M)) == 3

    wait_until("the cluster is as the page says", is_complete, PATIENCE_S, 0.2)


def try_session(page, machines, environment):
    """Each command after "$ " must print what the page shows, apart from numbers. A script is
    faster than a reader, so a command that only reads is repeated until it does."""
    desk = machines["desk"]
    desk.shell(f"{QUICKSTART}trap - EXIT", environment)
    session = "".join(blocks(page, "console"))
    steps = re.findall(r"^\$ (.*\n(?:    .*\n)*)((?:[^$].*\n)*)", session, re.M)

    def prints(command, shown):
        printed = desk.shell(command, environment)
        assert re.sub(r"\d+", "0", printed) == re.sub(r"\d+", "0", shown), command + printed
        return True

    for command, shown in steps:
        if re.search(r"kill|apply| -[XTd] |--json", command):
            prints(command, shown)
        else:
            wait_until(command, lambda step=(command, shown): prints(*step))
    return f"{len(steps)} commands"


def try_three_machines(page, machines, environment):
    """The lines "MACHINE# COMMAND". The user pastes the token when `brood join` asks for it."""
    setup, use = (block.splitlines() for block in blocks(page, "console"))
    assert len(setup) <= 5, "setting up the cluster takes more than five commands"
    token = ""
    for name, command in (line.split("# ", 1) for line in setup + use):
        printed = machines[name].shell(command, environment, token)
        token = printed if command.startswith("brood token join") else token
    expect_cluster(machines["m1"], environment, ["1", "2", "3"], NODES[:3])
    status = machines["m1"].shell(
        "brood context show --print ca >ca.pem\n"
        "curl -s --noproxy '*' --cacert ca.pem -o /dev/null -w '%{http_code}' "
        "https://10.0.0.3:4700/v1/children",
        environment,
    )
    assert status == "401", "the status of a request over TLS without a token"
    return f"{len(setup)} commands"


def try_operating(page, machines, environment):
    """The page continues with the cluster of cluster-setup.md."""
    desk = machines["desk"]
    run_page((ROOT / "docs/guides/cluster-setup.md").read_text("utf-8"), machines, environment)
    expect_cluster(desk, environment, ["1", "2", "3"], NODES)
    run_page(page, machines, environment)
    expect_cluster(desk, environment, ["1", "2", "4"], ["m1", "m2", "m4"])
    desk.shell("brood context show --print ca >ca.pem", environment)
    return f"{check_metrics(desk.place + '/home')} figures"


def try_growing(_, machines, environment):
    """A single machine is set up again, moved, and joined by another. Its child keeps running."""
    first = machines["m1"]
    first.shell("brood init\nbrood run hello -- sleep infinity", environment)
    pids = set()
    for step in (
        "true",
        "brood init",
        "ip addr add 10.0.0.9/24 dev eth0; brood init --address 10.0.0.9",
        "brood token join --server | ssh 10.0.0.2 brood join --server",
    ):
        first.shell(f"{step}\nbrood logs hello", environment)
        pids.add(json.loads(first.shell("brood -o json show hello", environment))["pid"])
    assert len(pids) == 1, "the number of the child's processes"
    assert "10.0.0.9:4701" in first.shell("brood cluster", environment), "it has not moved"
    return "no restart"


AFTER_INIT = [
    "README.md#after-init",
    "docs/tutorials/getting-started.md#after-init",
    "docs/tutorials/workers.md#after-init",
    "docs/tutorials/web-workers.md#after-init",
    "docs/tutorials/deploying.md#after-init",
]
PAGES = {
    **dict.fromkeys(AFTER_INIT, try_after_init),
    "examples/examples.json#after-init": try_other_examples,
    "docs/guides/http-api.md": try_session,
    "docs/tutorials/getting-started.md": try_after_quickstart,
    "docs/tutorials/workers.md": try_after_quickstart,
    "docs/tutorials/web-workers.md": try_after_quickstart,
    "docs/guides/on-demand.md": try_guides_to_keys,
    "README.md#a-cluster-of-three-machines": try_three_machines,
    "docs/tutorials/production.md": try_production,
    "docs/guides/operating.md": try_operating,
    "docs/guides/packages.md": try_growing,
}
MARKS = {
    **dict.fromkeys(AFTER_INIT, pytest.mark.release),
    "examples/examples.json#after-init": [pytest.mark.release, pytest.mark.needs("node")],
    "README.md#after-init": (),
    "README.md#a-cluster-of-three-machines": pytest.mark.basic,
    "docs/tutorials/web-workers.md": pytest.mark.needs("fossil"),
    "docs/guides/on-demand.md": pytest.mark.needs("jq", "zstd"),
    "docs/tutorials/production.md": pytest.mark.needs("caddy", "gunicorn", "pg_virtualenv"),
}


def check_metrics(home):
    """Each figure of the alert rules is one that the leader has."""
    context = ssl.create_default_context(cafile=home + "/ca.pem")
    with open(home + "/reader.token", encoding="ascii") as file:
        headers = {"Authorization": "Bearer " + file.read().strip()}

    def get(address, path):
        connection = http.client.HTTPSConnection(address, timeout=PATIENCE_S, context=context)
        connection.request("GET", path, headers=headers)
        return connection.getresponse().read().decode()

    leader = json.loads(get("10.0.0.1:4700", "/v1/cluster"))["leader"]["http"]
    known = set(re.findall(r"^# TYPE (\w+)", get(leader, "/metrics"), re.M))
    with open(os.path.join(ROOT, "packaging/prometheus/brood.rules.yml"), encoding="utf-8") as file:
        named = set(re.findall(r"\bbrood_\w+", file.read()))
    if not named or named - known:
        raise AssertionError(f"no server has these figures of the rules: {sorted(named - known)}")
    return len(named)


def try_page(build, name, scratch):
    for command in (
        "link add br0 type bridge",
        "addr add 10.0.0.254/24 dev br0",
        "link set br0 up",
    ):
        run("ip", *command.split())
    names, tools = [*NODES, "desk"], ["systemctl", "ssh"]
    package = build
    if name == "docs/tutorials/production.md":  # it installs brood on each machine
        names, tools = NODES + REPLACEMENTS, [*tools, "apt-get"]
        build = "/usr/local/bin"
    os.mkdir(scratch + "/bin")
    for tool in tools:
        with open(f"{scratch}/bin/{tool}", "w", encoding="utf-8") as file:
            file.write(f'#!/bin/sh\nexec {sys.executable} {stand_ins.__file__} {tool} "$@"\n')
        os.chmod(f"{scratch}/bin/{tool}", 0o755)
    environment = dict(
        os.environ, PATH=f"{scratch}/bin:{build}:{os.environ['PATH']}", BROOD_BUILD=build
    )
    environment["BROOD_PACKAGE"] = package
    for variable in ("BROOD_ADDR", "BROOD_CONTEXT", "XDG_CONFIG_HOME"):
        environment.pop(variable, None)
    machines = {key: Machine(key, scratch) for key in names}
    remark(PAGES[name]((ROOT / name.partition("#")[0]).read_text("utf-8"), machines, environment))


@pytest.mark.root
@pytest.mark.needs("nsenter", "ip", "curl", "hostname")
@pytest.mark.timeout(600)
@pytest.mark.parametrize(
    "page",
    [pytest.param(page, marks=MARKS.get(page, ())) for page in PAGES],
)
def test_the_commands_of_the_page_work(options, directory, page):
    passed = run_isolated(lambda: try_page(options.build, page, directory), seconds=None)
    assert passed, f"the commands of {page} failed; see the captured output"


LEAVES_NO_PROCESS = r"""
has_process() { grep -qsz "^BROOD_DATA_DIR=$PWD/.brood/agent-\1/" /proc/[0-9]*/environ; }
has_process
\g<0>
if has_process; then echo "a child of the lost node is still running" >&2; exit 1; fi
"""


@pytest.mark.basic
@pytest.mark.timeout(300)
def test_the_examples_of_the_readme_work_for_an_ordinary_user(options, directory, network):
    """The ports differ, because the cluster of ./quickstart may be running. The source and the
    build may be private, so the user gets copies. The reader pauses so long before each `exec` that
    the key sleeps."""
    port, script = free_port(), DEV + script_of((ROOT / "README.md").read_text("utf-8"))
    script = re.sub(r"^.*brood exec (\S+)", r"brood stop \1\n\g<0>", script, flags=re.M)
    script, losses = re.subn(r"^lose (\S+)$", LEAVES_NO_PROCESS, script, flags=re.M)
    assert losses == 2
    script = script.replace("4700", str(port)).replace("4703", str(port + 3))
    os.mkdir(f"{directory}/build")
    for program in ("", "-warden", "-runner", "-unpack"):
        shutil.copy(f"{options.build}/brood{program}", f"{directory}/build")
    shutil.copytree(ROOT / "examples", f"{directory}/examples")
    environment = dict(os.environ, BROOD_ADDR=f"http://127.0.0.1:{port}", HOME=directory)
    environment["PATH"] = f"{directory}/build:{environment['PATH']}"
    user = {}
    if os.geteuid() == 0:
        run("chown", "-R", "nobody", directory)
        user = {"user": "nobody", "group": pwd.getpwnam("nobody").pw_gid, "extra_groups": []}
    printed = call("bash", "-euc", script, cwd=directory, env=environment, **user)
    nodes, pids = zip(*re.findall(r'{"name":"hello","node":"(\w+)".*?"pid":(\d+)', printed))
    assert nodes[0] == nodes[1] != nodes[2] and len(set(pids)) == 3, printed
