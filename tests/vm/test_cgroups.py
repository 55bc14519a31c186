"""Memory and CPU on cgroup v2, in the cgroup that systemd delegates to the agent."""

import pytest

from tests.lib.harness import remark
from tests.vm.guest_cluster import AS_ROOT, SLEEP

pytestmark = [pytest.mark.release, pytest.mark.root, pytest.mark.shared_process("vm")]

ONCE = ["--restart", "temporary"]
# Waits for SIGCONT, so that it does not slow down the start of the others.
BUSY = ["--", "sh", "-c", "kill -STOP $$; while :; do :; done"]


def python(program):
    return ["--", "python3", "-c", program]


def expect_out_of_memory(cluster, name):
    def ended():
        child = cluster.child(name, timeout=5)
        return child["last_exit"] and child

    child = cluster.wait(f"{name} has ended", ended)
    assert child["failure"] == "out_of_memory", f"the failure of {name} ({child['reason']})"
    assert child["last_exit"]["oom"], f"its last exit is {child['last_exit']}"


def cpu_shares(cluster, children):
    """Lets BUSY children compete, and returns the fraction of their CPU time that each one got."""
    stats = " ".join(f"/proc/{child['pid']}/stat" for child in children)
    sample = f'awk \'{{ printf "%d ", $14 + $15 }} END {{ print "" }}\' {stats}'
    pids = " ".join(str(child["pid"]) for child in children)
    states = f"cut -d ' ' -f 3 {stats} | sort -u"
    cluster.wait("all are waiting", lambda: cluster.guest.run(states) == "T")
    output = cluster.guest.run(f"kill -CONT {pids}; sleep 3; {sample}; sleep 10; {sample}")
    before, after = (map(int, line.split()) for line in output.splitlines())
    ticks = [end - start for start, end in zip(before, after)]
    remark(", ".join(f"{child['name']}: {used} ticks" for child, used in zip(children, ticks)))
    return [used / sum(ticks) for used in ticks]


@pytest.mark.timeout(400)
def test_a_leak_without_a_limit_ends_only_the_child_that_leaks(cluster):
    neighbour = cluster.start_child("neighbour", "--partition", "fence", *SLEEP)
    last_index = cluster.get("/v1/nodes").index
    leak = "kept = []\nwhile True: kept.append(b'x' * (1 << 20))"
    cluster.cli("run", "leak", "--no-wait", *ONCE, *python(leak))

    expect_out_of_memory(cluster, "leak")
    cluster.start_child("after", *SLEEP)
    cluster.expect_undisturbed(neighbour)
    lost = [event for event in cluster.events(last_index) if event["state"] == "lost"]
    assert lost == [], "events about the loss of the node"


@pytest.mark.timeout(300)
def test_a_victim_of_the_global_oom_killer_is_reported_as_out_of_memory(cluster):
    neighbour = cluster.start_child("neighbour", *SLEEP)
    large = "import time; kept = b'x' * (200 << 20); open('/run/large', 'w'); time.sleep(1e6)"
    cluster.start_child("large", *AS_ROOT, *ONCE, *python(large))
    cluster.wait("it has its memory", lambda: cluster.guest.run("ls /run/large"))

    cluster.guest.run("echo f >/proc/sysrq-trigger")  # runs the kernel's OOM killer once
    expect_out_of_memory(cluster, "large")
    cluster.expect_undisturbed(neighbour)


@pytest.mark.timeout(300)
def test_cleanup_runs_after_a_child_has_exceeded_its_memory_limit(cluster):
    guest = cluster.guest
    cleanup = ["--directory", "runtime=large", "--after-stop", "mktemp /tmp/after-stop.XXXXXX"]
    large = "open('/run/large/file', 'w'); kept = b'x' * (200 << 20)"
    cluster.cli("run", "large", "--no-wait", "--memory", "48MiB", *ONCE, *cleanup, *python(large))

    expect_out_of_memory(cluster, "large")
    cluster.wait("after_stop has run", lambda: guest.run("ls /tmp/after-stop.*"))
    cluster.wait("the runtime directory is gone", lambda: guest.run("test ! -e /run/large") == "")
    assert guest.run("ls /tmp/after-stop.* | wc -l") == "1"


@pytest.mark.timeout(300)
def test_children_get_equal_cpu_shares_whatever_their_partition_policy(cluster):
    children = [
        cluster.start_child(f"{policy}-{number}", "--partition", policy, *BUSY)
        for number, policy in enumerate(["fence", "fence", "fence", "hold"])
    ]
    shares = cpu_shares(cluster, children)
    assert max(shares) < 1.5 * min(shares), f"the shares are {shares}"


@pytest.mark.timeout(300)
def test_a_child_with_a_higher_nice_value_gets_less_cpu(cluster):
    children = [cluster.start_child(f"nice-{nice}", "--nice", nice, *BUSY) for nice in ("0", "10")]
    normal, niced = cpu_shares(cluster, children)
    # The kernel's weights for these values are 1024 and 110.
    assert normal > 4 * niced, f"the shares are {normal:.2f} and {niced:.2f}"
