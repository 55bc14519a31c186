"""`brood init` and `brood join` under systemd, on machines that are not new or not welcome. The
machines are those of test_packages.py."""

import re
import shutil
import time

import pytest

from tests.lib.harness import ROOT
from tests.system.packages.test_packages import booted, children, remark, wait_until

FAILED, CONFLICT, DENIED = 1, 4, 9
RESTORE = "brood init --restore brood.snapshot --secrets-key secrets.key"
BOUND_CHILD = """
name: db
command: [sleep, infinity]
files: local
placement: {require: [node == m4]}
"""

pytestmark = [pytest.mark.release, pytest.mark.root, pytest.mark.timeout(1800)]


def do(machine, command, status=0, stdin=""):
    """A command that waits in vain ends with status 7, which no caller expects."""
    began = time.monotonic()
    output = machine.do(f"cd /root; {command}; echo status=$?", stdin=stdin)
    remark(f"{machine.name}# {command} ({time.monotonic() - began:.1f} s)\n{output}")
    assert output.endswith(f"status={status}\n")
    return output


def join(server, machine, role="", flags="", status=0):
    token = server.do(f"brood token join {role} 2>/dev/null")
    return do(machine, f"brood join --timeout 1m {role} {flags}", status, token)


def boot_with_address(machine, address, units):
    machine.do(f"systemctl stop {units}")
    machine.do(f"ip address flush dev eth0 && ip address add {address}/24 dev eth0")
    machine.do(f"systemctl start --no-block {units}")
    journal = "journalctl -u brood-agent"
    wait_until("the agent fails", lambda: "cannot listen" in machine.do(journal))


def wait_for_voters(machine, count):
    wait_until("the servers vote", lambda: machine.do("brood cluster").count("voter") == count)


def cut_power(machine):
    machine.do("ip link set eth0 down; systemctl kill --signal=STOP brood-server brood-agent")


def back_up(source, target):
    source.do("cd /root; brood cluster snapshot save brood.snapshot; cp /etc/brood/secrets.key .")
    shutil.copytree(
        f"{source.root}/root",
        f"{target.root}/root",
        ignore=shutil.ignore_patterns(".*", "*.deb"),
        dirs_exist_ok=True,
    )


def change_addresses(first, second):
    do(first, f"brood init --address {first.address}")
    boot_with_address(first, "10.0.0.11", "brood-server brood-agent")
    do(first, "brood init --timeout 1m --address 10.0.0.11")
    join(first, second, flags=f"--address {second.address}")
    boot_with_address(second, "10.0.0.12", "brood-agent")
    join(first, second, flags="--address 10.0.0.12")


def join_beside_a_dead_server(first, dead, new):
    cut_power(dead)
    wait_until("it is missed", lambda: "not respond" in first.do("brood status", check=False))
    assert "brood machine rm" in join(first, new, "--server", status=CONFLICT)
    assert new.do("systemctl is-enabled brood-agent") == "enabled\n"
    do(first, f"brood machine rm --force --no-wait {dead.name}")
    join(first, new, "--server")
    wait_for_voters(first, 3)


def restore_under_the_same_name(first, new):
    back_up(first, new)
    cut_power(first)
    new.do(f"hostname {first.name}")
    new.do(
        "install -o brood -m 600 /root/brood.snapshot /root/secrets.key /etc/brood && "
        "runuser -u brood -- brood cluster snapshot restore /etc/brood/brood.snapshot --id 9 "
        f"--data-dir /var/lib/brood --http {new.address}:4700 --raft {new.address}:4701"
    )
    assert "confirm-dead" in do(new, "brood init --timeout 1m", DENIED)
    do(new, "brood leave --force")
    assert "--replace" in do(new, RESTORE, CONFLICT)
    do(new, f"{RESTORE} --timeout 1m --replace")


def test_init_and_join_succeed_or_give_the_reason_without_waiting(package):
    with booted("trixie", package, 5) as ((m1, m2, m3, m4, m5), _):
        change_addresses(m1, m2)
        join(m1, m2, "--server")
        m3.do("echo weight = 0 >>/etc/brood/agent.conf")
        assert "--weight must be" in join(m1, m3, "--server", status=FAILED)
        m3.do("echo weight = 1 >>/etc/brood/agent.conf")
        join(m1, m3, "--server")
        wait_for_voters(m1, 3)
        join_beside_a_dead_server(m1, m3, m4)
        restore_under_the_same_name(m1, m5)
        do(m5, "brood node ls")
        # The other two servers of the original still have a quorum.
        assert "own cluster is working" in join(m5, m2, "--server", status=CONFLICT)
        assert "former server" in join(m5, m2, "--server", flags="--force")


def test_the_guide_restores_a_cluster_onto_three_new_machines(package):
    guide = (ROOT / "docs/guides/recovery.md").read_text("utf-8")
    commands = re.search(r"```sh\n(brood init --restore.*?)```", guide, re.S)[1].splitlines()
    assert len(commands) <= 6
    with booted("trixie", package, 7) as (machines, _):
        m1, m2, m3, m4, m5 = machines[:5]
        for machine in machines:
            machine.do(f"hostname m{machine.number}")
        do(m1, "brood init --cluster production --recovery-key recovery.key")
        for machine, role in ((m2, "--server"), (m3, "--server"), (m4, "")):
            join(m1, machine, role)
        do(m1, "brood apply -f -", stdin=BOUND_CHILD)
        do(m1, "brood artifact push /etc/passwd")
        before = children(m1)
        back_up(m1, m5)
        for machine in (m1, m2, m3):
            cut_power(machine)
        for command in commands:
            if piped := re.fullmatch(r"(.*) \| ssh m(\d) (.*)", command):
                token = m5.do(f"{piped[1]} 2>/dev/null")
                do(machines[int(piped[2]) - 1], piped[3], stdin=token)
            else:
                do(m5, command)
        wait_for_voters(m5, 3)
        assert children(m5) == before
        do(m5, "brood run new -- sleep infinity")
