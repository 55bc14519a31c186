"""A new process gets the environment of its user, and none of the agent's privileges."""

import json
import os
import pwd

import pytest

from tests.lib.harness import skip_part, wait_until

TELL = """
import json, os, signal, sys
seen = {"env": {name: os.environ.get(name)
                for name in ("HOME", "USER", "LOGNAME", "SHELL", "LANG", "BROOD_NAME")},
        "score": int(open("/proc/self/oom_score_adj").read()),
        "nice": os.getpriority(os.PRIO_PROCESS, 0),
        "policy": os.sched_getscheduler(0), "processors": len(os.sched_getaffinity(0)),
        "ids": [os.getuid(), os.getgid()], "umask": os.umask(0), "cwd": os.getcwd(),
        "signals": [line for line in open("/proc/self/status") if line[:6] in ("SigBlk", "SigIgn")]}
with open(sys.argv[1] + ".new", "w") as file: json.dump(seen, file)
os.rename(sys.argv[1] + ".new", sys.argv[1])
"""


def ready_to_tell(cluster):
    """A folder that everybody may write to, and a program that tells there what it finds."""
    folder = os.path.join(cluster.directory, "told")
    os.mkdir(folder)
    os.chmod(folder, 0o1777)
    for part in (cluster.directory, os.path.dirname(cluster.directory)):
        os.chmod(part, os.stat(part).st_mode | 0o011)
    program = os.path.join(folder, "tell.py")
    with open(program, "w", encoding="ascii") as file:
        file.write(TELL)
    return folder, program


def told(path):
    def read():
        try:
            with open(path, encoding="ascii") as file:
                return json.load(file)
        except OSError:
            return None

    return wait_until(f"{os.path.basename(path)} is written", read)


@pytest.mark.cluster(servers=1, agents=1)
def test_children_and_checks_get_their_users_environment_and_default_priorities(cluster):
    folder, program = ready_to_tell(cluster)
    usual = {"policy": os.SCHED_OTHER, "processors": len(os.sched_getaffinity(0))}
    warden, agent = cluster.pid("warden-n1"), cluster.pid("agent-n1")
    for pid in (warden, agent):
        with open(f"/proc/{pid}/oom_score_adj", "w", encoding="ascii") as file:
            file.write("300")
        if os.geteuid() == 0:
            os.setpriority(os.PRIO_PROCESS, pid, 5)
            os.sched_setscheduler(pid, os.SCHED_BATCH, os.sched_param(0))
        else:
            skip_part("other users and priorities need root")
        os.sched_setaffinity(pid, {min(os.sched_getaffinity(pid))})
    user = pwd.getpwnam("daemon") if os.geteuid() == 0 else pwd.getpwuid(os.geteuid())
    mine = [os.path.join(folder, name) for name in ("child", "check")]
    cluster.put(
        {
            "name": "web",
            "user": f"{user.pw_name}:{user.pw_gid}",
            "command": ["/bin/sh", "-c", f"python3 {program} {mine[0]}; exec sleep 1000"],
            "health": {
                "type": "command",
                "command": ["/usr/bin/python3", program, mine[1]],
                "interval_ms": 100,
                "timeout_ms": 20000,
            },
        }
    )
    child, check = told(mine[0]), told(mine[1])
    assert check == child, "what the health check finds, beside the child"
    assert child["env"] == {
        "HOME": user.pw_dir,
        "USER": user.pw_name,
        "LOGNAME": user.pw_name,
        "SHELL": user.pw_shell,
        "LANG": "C.UTF-8",
        "BROOD_NAME": "web",
    }, "its environment"
    assert child["ids"] == [user.pw_uid, user.pw_gid], "user and group"
    assert (child["score"], child["nice"]) == (0, 0), "oom_score_adj and nice value"
    assert {name: child[name] for name in usual} == usual, "scheduling"
    # Python itself ignores SIGPIPE and SIGXFSZ.
    assert [line.split()[1] for line in child["signals"]] == [
        "0" * 16,
        f"{1 << 12 | 1 << 24:016x}",
    ], "blocked and ignored signals"


@pytest.mark.cluster(servers=1, agents=1)
def test_a_child_of_any_user_can_open_its_standard_output_by_name(cluster):
    script = "echo one >/dev/stdout; echo two >/dev/stderr; exec sleep 1000"
    users = [None, "daemon", "4000123456:7"] if os.geteuid() == 0 else [None]
    for number, user in enumerate(users):
        spec = {"name": f"web-{number}", "command": ["/bin/sh", "-c", script]}
        cluster.put({**spec, "user": user} if user else spec)
        logs = f"/v1/children/web-{number}/logs"
        wait_until(
            f"both lines of {user}",
            lambda where=logs: sorted(cluster.get(where, again=True).text.split())
            == ["one", "two"],
        )


@pytest.mark.cluster(servers=1, agents=1)
def test_env_in_a_spec_overrides_the_default_variables(cluster):
    cluster.put(
        {
            "name": "web",
            "command": ["/bin/sh", "-c", "echo $HOME $LANG $SHELL; exec sleep 1000"],
            "env": {"HOME": "/srv", "LANG": "de_DE.UTF-8", "SHELL": "/bin/false"},
        }
    )
    wait_until(
        "its line",
        lambda: cluster.get("/v1/children/web/logs").text == "/srv de_DE.UTF-8 /bin/false\n",
    )
    refused = cluster.api(
        "PUT",
        "/v1/children/other",
        {"name": "other", "command": ["/bin/true"], "user": "a:b:c"},
        status=(400,),
    )
    assert "USER:GROUP" in refused["detail"], refused
