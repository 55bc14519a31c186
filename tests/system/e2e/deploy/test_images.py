"""Releases of images, from a directory and from a registry (docs/guides/images.md)."""

import json
import pathlib
import socket
import subprocess

import pytest

from tests.lib import images
from tests.lib.harness import call, free_port, wait_until
from tests.lib.managed import ManagedCluster

pytestmark = [
    pytest.mark.root,
    pytest.mark.needs("busybox"),
    pytest.mark.timeout(180),
    pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1),
]
PASSWORD = "correct horse"


def build(layout, version, **options):
    files = {"srv/run": images.program(f'echo "{version} $GREETING $1 in $PWD"; exec sleep 1000')}
    config = {"Entrypoint": ["./run"], "Cmd": ["world"], "WorkingDir": "/srv"}
    config["Env"] = [images.PATH, "GREETING=hello"]
    return images.busybox_image(layout, files, config, **options)


def write_manifest(directory, image):
    path = pathlib.Path(directory, "app.yaml")
    path.write_text(f"name: app\nimage: {image}\nupdate: {{stable: 0}}\n")
    return str(path)


def run(cluster, *arguments, exit_code=0):
    done = cluster.run(*arguments, timeout=90)
    assert done.returncode == exit_code, done.stdout + done.stderr
    return done.stdout + done.stderr


def wait_for_line(cluster, line):
    wait_until(line, lambda: line in run(cluster, "logs", "app"))


def test_only_a_changed_image_restarts_its_child(cluster):
    deploy = pathlib.Path(cluster.directory, "deploy")
    layout = build(deploy / "image", 1)
    manifest = write_manifest(deploy, "image")
    run(cluster, "apply", str(deploy))  # index.json is not taken for a manifest
    wait_for_line(cluster, "1 hello world in /srv")
    fence = cluster.child("app")["fence"]
    assert "1 unchanged" in run(cluster, "apply", manifest)

    build(layout, 1, compression="zstd")
    assert "flattening" not in run(cluster, "apply", manifest)
    exported = deploy / "exported.yaml"
    exported.write_text(cluster.run("export", "app").stdout)
    build(layout, 2, architecture="riscv64")
    refusal = run(cluster, "apply", manifest, exit_code=1)
    assert f"is for 'linux/riscv64', but an image for linux/{images.ARCHITECTURE}" in refusal
    assert "1 unchanged" in run(cluster, "apply", str(exported))
    assert cluster.child("app")["fence"] == fence

    build(layout, 2)
    assert "image/blob" in cluster.run("diff", "-f", manifest).stdout
    run(cluster, "apply", manifest)
    wait_for_line(cluster, "2 hello world in /srv")
    (layout / "index.json").unlink()
    run(cluster, "rm", "--file", manifest)


def test_the_data_in_a_volume_is_not_lost_silently(cluster):
    deploy = pathlib.Path(cluster.directory, "deploy")
    script = 'echo "start $(ls ~ | wc -l)"; mktemp -p ~ XXXXXX; exec sleep 1000'
    for name, volume in ("old", "/var/lib/w/data"), ("new", "/var/lib/w"):
        config = {"Cmd": ["sh", "-c", script], "Volumes": {volume: {}}}
        images.busybox_image(deploy / name, config=config)

    def apply(image, *options, exit_code=0, **fields):
        spec = {"name": "app", "image": image, "shutdown_ms": 100, "update": {"stable": 0}}
        (deploy / "app.json").write_text(json.dumps(spec | fields))
        return run(cluster, "apply", str(deploy / "app.json"), *options, exit_code=exit_code)

    apply("./old")
    wait_for_line(cluster, "start 0")
    assert cluster.child("app")["binding"] is not None
    assert "'files: disposable'" in apply("./old", update={"start_first": True}, exit_code=1)

    assert "from /var/lib/w/data to /var/lib/w," in apply("./new", exit_code=4)
    moved = {"reference": "./new", "data_path": "/var/lib/w"}
    assert "moves from /var/lib/w/data to /var/lib/w;" in apply(moved, "--dry-run")

    exported = deploy / "exported.yaml"
    exported.write_text(cluster.run("export", "app").stdout.replace("./old", "./new"))
    assert "remove 'image.blob'" in run(cluster, "apply", str(exported), exit_code=4)

    assert "first apply 'files: saved'" in apply("./old", count=1, exit_code=4)
    apply("./old", files="saved")
    wait_for_line(cluster, "start 1")
    run(cluster, "stop", "app")
    apply("./old", name="new", count=1, files="saved")
    run(cluster, "files", "cp", "app", "new-0", "--replace")
    wait_until("the copy is used", lambda: "start 2" in run(cluster, "logs", "new-0"))


@pytest.fixture
def registry(cluster):
    """The address of a registry that has the user `dev`."""
    home, port = pathlib.Path(cluster.directory, "registry"), free_port()
    home.mkdir()
    call("htpasswd", "-cbB", str(home / "users"), "dev", PASSWORD)
    settings = {
        "version": 0.1,
        "storage": {"filesystem": {"rootdirectory": str(home)}},
        "http": {"addr": f"127.0.0.1:{port}"},
        "auth": {"htpasswd": {"realm": "test", "path": str(home / "users")}},
    }
    (home / "config.yml").write_text(json.dumps(settings))
    with open(home / "registry.log", "wb") as log:
        command = ["docker-registry", "serve", home / "config.yml"]
        server = subprocess.Popen(command, stdout=log, stderr=log)

    def is_listening():
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    try:
        wait_until("the registry listens", is_listening)
        yield f"127.0.0.1:{port}"
    finally:
        server.kill()
        server.wait()


@pytest.mark.needs("busybox", "docker-registry", "htpasswd", "skopeo", "umoci")
def test_an_image_comes_from_a_registry_with_a_login(cluster, registry):
    home = pathlib.Path(cluster.directory, "laptop")
    (home / ".config/containers").mkdir(parents=True)
    logins, name = str(home / "auth.json"), f"{registry}/team/app"
    cluster.environment |= {"HOME": str(home), "REGISTRY_AUTH_FILE": logins}

    def publish(version):
        layout = build(home / "layout", version)
        options = [f"--dest-creds=dev:{PASSWORD}", "--dest-tls-verify=false", "--format=v2s2"]
        options += [f"--digestfile={home}/digest", "--quiet"]
        call("skopeo", "copy", *options, f"oci:{layout}", f"docker://{name}:v1")
        return (home / "digest").read_text()

    digest, manifest = publish(1), write_manifest(home, f"{name}:v1")
    assert "registries.conf" in run(cluster, "apply", manifest, exit_code=1)
    settings = f'[[registry]]\nlocation = "{registry}"\ninsecure = true\n'
    (home / ".config/containers/registries.conf").write_text(settings)
    assert "skopeo login" in run(cluster, "apply", manifest, exit_code=1)
    login = ["--authfile", logins, "--tls-verify=false", "-u", "dev", "-p", PASSWORD, registry]
    call("skopeo", "login", *login)
    assert "pulling" in run(cluster, "apply", manifest)
    wait_for_line(cluster, "1 hello world in /srv")
    assert cluster.child("app")["spec"]["image"]["digest"] == digest
    call("umoci", "unpack", "--image", f"{home}/layout:latest", f"{home}/bundle")
    (unpacked,) = pathlib.Path(cluster.agent_directory("n1")).glob("artifacts/*/srv")
    ours, theirs = images.tree_of(unpacked.parent), images.tree_of(home / "bundle/rootfs")
    assert ours.pop("srv")[0] == theirs.pop("srv")[0], "no layer gives it a time"
    assert ours == theirs
    assert "pulling" not in run(cluster, "apply", manifest)

    publish(2)
    run(cluster, "apply", manifest)
    wait_for_line(cluster, "2 hello world in /srv")
    cluster.environment["PATH"] = str(home)
    assert "install skopeo" in run(cluster, "apply", manifest, exit_code=1)
    run(cluster, "apply", write_manifest(home, f"{name}:v1@{digest}"))
    assert cluster.child("app")["spec"]["image"]["digest"] == digest
