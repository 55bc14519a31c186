"""A store that fails never costs a key its newest files: the node's copy stays valid until another
node has restored them."""

import shutil

import pytest

from tests.lib.cluster import Cluster
from tests.lib.harness import assert_stays, wait_until
from tests.lib.s3 import Rclone, wait_migrated
from tests.lib.saver import objects_on
from tests.system.e2e.children.test_data import brood
from tests.system.e2e.children.test_runner_features import require_wrapper
from tests.system.e2e.files.test_copies import (
    ANN,
    NEVER,
    OFTEN,
    OVERLONG,
    change_boot_id,
    deploy,
    directory,
    files,
    kill_node,
    listed,
    newest,
    other,
    run,
    start,
    stop,
)

AWAKE = {"idle_ms": 0}
DURABLE = NEVER | {"durable_responses": True}
SHORT_LEASE = ["--lease-ms", "4000"]


@pytest.mark.timeout(180)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=2, server_flags=SHORT_LEASE)
def test_a_key_whose_saves_fail_waits_for_its_lost_node(cluster):
    deploy(cluster, saves=OFTEN, on_demand=AWAKE)
    home = run(cluster, "echo January >diary; echo $BROOD_NODE")
    wait_until("it is saved", lambda: newest(cluster))
    run(cluster, f"{OVERLONG} video")
    wait_until("it is bound", lambda: files(cluster)["unsaved_on"] == home)
    run(cluster, "rm video")  # the directory is equal to its version again
    wait_until("it is released", lambda: files(cluster)["unsaved_on"] is None)

    run(cluster, f"{OVERLONG} video; echo March >diary")
    wait_until("it is bound again", lambda: files(cluster)["unsaved_on"] == home)
    kill_node(cluster, home)
    wait_until(
        "status shows the way out",
        lambda: f"brood child move {ANN} --rebind" in cluster.run("status").stdout,
        60 * cluster.slow,
        0.2,
    )
    cluster.start()
    assert run(cluster, "echo $BROOD_NODE $(cat diary)") == f"{home} March"


@pytest.mark.timeout(180)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=2)
def test_a_move_and_a_drain_that_cannot_restore_are_undone(cluster):
    deploy(cluster, saves=NEVER, on_demand=AWAKE)
    with Rclone(cluster) as s3:
        s3.select()
        home = run(cluster, "echo a >notes; echo $BROOD_NODE")
        stop(cluster)
        start(cluster)
    assert "cannot restore" in brood(cluster, "child", "move", ANN, other(home), exits=4)
    assert run(cluster, "echo $BROOD_NODE $(cat notes)") == f"{home} a"

    assert "cannot restore" in brood(cluster, "drain", home, exits=13)
    assert run(cluster, "echo $BROOD_NODE $(cat notes)") == f"{home} a"

    # With a deadline, the node is about to be switched off.
    assert "cannot restore" in brood(cluster, "drain", home, "--deadline", "10m", exits=5)
    assert cluster.child(ANN)["node"] == other(home)
    brood(cluster, "node", "uncordon", home)
    assert run(cluster, "echo $BROOD_NODE $(cat notes)") == f"{home} a"


@pytest.mark.timeout(180)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_dead_bucket_is_abandoned_and_the_copies_are_saved_anew(cluster):
    keys = {"ann": "running", "bob": "stopped"}
    deploy(cluster, saves=NEVER, on_demand=AWAKE)
    with Rclone(cluster) as s3:
        s3.select()
        for key in keys:
            for text in ("old", key):
                run(cluster, f"echo {text} >notes", key)
                stop(cluster, f"room/{key}")
                start(cluster, f"room/{key}")
        stop(cluster, "room/bob")
    before = {key: newest(cluster, f"room/{key}") for key in keys}
    brood(cluster, "cluster", "set", "--files-store", "servers")
    with Rclone(cluster, 1) as third:
        refusal = cluster.api("PATCH", "/v1/cluster", {"files_store": third.settings()}, 409)
        assert "--abandon-data" in refusal["detail"]
        brood(cluster, "cluster", "set", "--files-store", "servers", "--abandon-data")
        wait_migrated(cluster)

        def has_only_a_new_version(key):
            numbers = [each["number"] for each in files(cluster, f"room/{key}")["versions"]]
            return numbers and min(numbers) > before[key]

        wait_until("they are saved anew", lambda: all(map(has_only_a_new_version, keys)), 60)
        assert {key: cluster.child(f"room/{key}")["state"] for key in keys} == keys
        wait_until("all is well", lambda: not cluster.problems("error"), 60)
        third.select()
        for key in keys:
            stop(cluster, f"room/{key}")
            shutil.rmtree(directory(cluster, "n1", f"room/{key}"))
            start(cluster, f"room/{key}")
            assert run(cluster, "cat notes", key) == key


@pytest.mark.timeout(180)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=2)
def test_a_node_with_saved_copies_is_not_removed_while_the_bucket_fails(cluster):
    deploy(cluster, saves=NEVER)

    def is_refused():
        response = cluster.request("DELETE", f"/v1/machines/{home}?dry_run")
        return response.status == 409 and "bucket is failing" in response.text

    with Rclone(cluster) as s3:
        s3.select()
        home = run(cluster, "echo a >notes; echo $BROOD_NODE")
        stop(cluster)
        assert not is_refused()
    assert cluster.request("GET", "/v1/children/room%2Fann/files").status == 503
    wait_until("the node is needed", is_refused)
    brood(cluster, "cluster", "set", "--files-store", "servers")
    assert_stays("it is needed during the move", is_refused, 2)
    brood(cluster, "cluster", "set", "--files-store", "servers", "--abandon-data")
    wait_until("its copy is saved anew", lambda: newest(cluster) > 1 and not is_refused(), 60)
    brood(cluster, "drain", home)
    start(cluster)
    assert run(cluster, "cat notes") == "a"


@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_failed_final_save_of_a_removed_service_is_a_problem_until_it_is_purged(cluster):
    deploy(cluster, saves=NEVER)
    run(cluster, f"{OVERLONG} video")
    brood(cluster, "rm", "room")
    wait_until("it is reported", lambda: "removed" in cluster.problems().get("save_failed", ""))
    brood(cluster, "rm", "room", "--purge")
    wait_until("that has ended", lambda: "save_failed" not in cluster.problems())


@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_lost_version_is_only_a_warning_once_the_copy_is_saved_anew(cluster):
    deploy(cluster, saves=NEVER, on_demand=AWAKE)
    run(cluster, "echo a >notes")
    stop(cluster)
    for path in objects_on(cluster.server(1)).values():
        path.unlink()
    assert cluster.request("GET", "/v1/children/room%2Fann/files").status != 200
    wait_until("the warning is left", lambda: "old_versions_lost" in cluster.problems("warning"))
    wait_until("no error is", lambda: not cluster.problems("error"))
    assert cluster.request("GET", "/v1/children/room%2Fann/files").status == 200


@pytest.mark.timeout(180)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
@pytest.mark.parametrize("flags", [[], ["--abandon-data"]], ids=["kept", "abandoned"])
def test_a_key_that_stops_after_its_bucket_has_died_is_saved_without_waking(cluster, flags):
    deploy(cluster, saves=NEVER, on_demand=AWAKE)
    with Rclone(cluster) as s3:
        s3.select()
        run(cluster, "echo old >notes")
        stop(cluster)
        start(cluster)
    run(cluster, "echo new >notes")
    assert cluster.run("stop", ANN).returncode != 0
    assert files(cluster)["unsaved_on"] == "n1"
    brood(cluster, "cluster", "set", "--files-store", "servers", *flags)
    wait_until("it is released", lambda: files(cluster)["unsaved_on"] is None, 90)
    assert cluster.child(ANN)["state"] == "stopped"
    shutil.rmtree(directory(cluster, "n1"))
    start(cluster)
    assert run(cluster, "cat notes") == "new"


@pytest.mark.timeout(180)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=2, server_flags=SHORT_LEASE)
def test_a_durable_key_leaves_neither_a_warning_nor_a_copy_on_a_lost_node(cluster):
    deploy(cluster, saves=DURABLE, on_demand=AWAKE)
    home = run(cluster, "echo seen >notes; echo $BROOD_NODE")
    kill_node(cluster, home)
    (directory(cluster, home) / "notes").write_text("unseen")
    wait_until("it has moved", lambda: cluster.child(ANN)["node"] == other(home), 60 * cluster.slow)
    assert run(cluster, "cat notes") == "seen"
    cluster.wait_state(ANN, "running")
    cluster.start()
    wait_until("the copy is deleted", lambda: not listed(cluster, home))
    assert "child_incident" not in cluster.problems()


@pytest.mark.root
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_durable_key_leaves_neither_a_warning_nor_a_copy_after_a_loss_of_power(cluster):
    require_wrapper("unshare", "--mount")
    deploy(cluster, saves=DURABLE, on_demand=AWAKE)
    run(cluster, "echo seen >notes")
    kill_node(cluster, "n1")
    (directory(cluster, "n1") / "notes").write_text("torn")
    change_boot_id(cluster, "n1")
    cluster.start()
    wait_until("it has its files", lambda: run(cluster, "cat notes") == "seen")
    assert listed(cluster, "n1") == [ANN]
    assert "child_incident" not in cluster.problems()
