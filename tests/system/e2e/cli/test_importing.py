"""brood import, where it needs a cluster. The formats themselves: tests/system/import."""

import os
import pathlib
import subprocess

import pytest

from tests.lib.harness import wait_until


def write_unit(cluster, name, lines):
    path = pathlib.Path(cluster.directory, name + ".service")
    head = f"[Service]\nUser={os.geteuid()}\nWorkingDirectory={cluster.directory}"
    path.write_text(f"{head}\n{lines}\n", encoding="utf-8")
    return str(path)


@pytest.mark.cluster(servers=1, agents=1)
def test_an_import_is_checked_where_that_is_safe_and_then_applied(cluster):
    seconds = str(100000 + os.getpid())
    marks = pathlib.Path(cluster.directory, "marks")
    good = write_unit(
        cluster,
        "good",
        "Environment='WORDS=a b'\nRestart=always\n"
        "ExecStart=/bin/sh -c 'echo $BROOD_NAME $${WORDS} >>marks; exec sleep 1000'",
    )
    others = [
        write_unit(
            cluster,
            "broken",
            "Restart=always\nType=notify\nExecStart=/bin/sh -c 'echo broken >>marks; exit 3'",
        ),
        write_unit(
            cluster, "deaf", "KillSignal=CONT\nTimeoutStopSec=100ms\nExecStart=/bin/sleep 1d 1s"
        ),
        write_unit(cluster, "job", "Type=oneshot\nExecStart=/bin/sh -c 'echo job >>marks'"),
        write_unit(cluster, "live", f"ExecStart=/bin/sleep {seconds}"),
    ]
    with subprocess.Popen(["/bin/sleep", seconds]) as original:
        try:
            done = cluster.run("import", "--check", good, *others)
        finally:
            original.kill()
    verdicts = [
        ": ".join(line.split(": ")[:2])
        for line in done.stderr.splitlines()
        if not line.startswith("note")
    ]
    assert (done.returncode, verdicts) == (
        1,
        [
            "checked: good",
            "failed: broken",
            "failed: deaf",
            "not checked: job",
            "not checked: live",
        ],
    ), done.stderr
    assert (
        "exited with code 3" in done.stderr and "had to be killed" in done.stderr
    ), f"the reasons are missing: {done.stderr}"
    assert "no 'ready' check; stayed alive" in done.stderr, f"it claims too much: {done.stderr}"
    assert sorted(line.split("-")[0] for line in marks.read_text().splitlines()) == [
        "broken",
        "good.check",
    ], "what was started"
    assert cluster.children() == [], "children after the check"

    done = cluster.run(
        "apply", "--no-wait", "-f", "-", stdin=cluster.run("import", "--strict", good).stdout
    )
    assert done.returncode == 0, done.stderr
    wait_until(
        "its shell has replaced the variable", lambda: marks.read_text().endswith("\ngood a b\n")
    )
    assert (
        "not checked: good: a child with this name" in cluster.run("import", "--check", good).stderr
    ), "a second one was started"

    unit = write_unit(cluster, "transient", "Restart=on-failure\nExecStart=/bin/sleep 1000")
    done = cluster.run("apply", "-f", "-", "--wait", stdin=cluster.run("import", unit).stdout)
    assert done.returncode == 0, done.stderr
    assert "running jobs" not in done.stdout, f"a daemon is called a job: {done.stdout}"

    # supervisord would run this job four times; `run` must be found in its directory.
    folder = pathlib.Path(cluster.directory, "more")
    (folder / "sv").mkdir(parents=True)
    (folder / "sv/run").write_text("#!/bin/sh\nexec sleep 1000\n")
    (folder / "sv/run").chmod(0o755)
    (folder / "once.conf").write_text(
        f"[program:once]\ncommand=sh -c 'echo once >>{marks}'\nautorestart=false\n"
    )
    manifest = cluster.run("import", str(folder)).stdout
    manifest = manifest.replace("user: root", f"user: '{os.geteuid()}'")
    cluster.run("apply", "--no-wait", "-f", "-", stdin=manifest)
    cluster.wait_state("sv", "running")
    cluster.wait_state("once", "completed")
    assert marks.read_text().count("once") == 1, "runs of the job"


@pytest.mark.cluster(servers=1, agents=1)
def test_apply_warns_about_a_daemon_that_was_imported_as_temporary(cluster):
    def apply(*arguments, more=""):
        return cluster.run(
            "apply", "-f", "-", "--wait", stdin=cluster.run("import", *arguments).stdout + more
        )

    db = write_unit(cluster, "db", "ExecStart=/bin/sleep 1000")
    web = write_unit(cluster, "web", "ExecStart=/bin/sleep 1000\n[Unit]\nAfter=db.service")
    done = apply(db, more=f"update: {{deadline_ms: {int(1500 * cluster.slow)}}}\n")
    assert done.returncode != 0 and "waiting for it to complete" in done.stderr, done
    done = apply(db)
    assert done.returncode == 0 and "not be restarted or moved" in done.stdout, done
    done = apply("--strict", "--permanent", web, db, more="update: {stable_ms: 0}\n")
    assert done.returncode == 0 and "not be restarted" not in done.stdout, done
    assert [child["spec"]["restart"] for child in cluster.children("state=running")] == [
        "permanent"
    ] * 2, "what runs"
