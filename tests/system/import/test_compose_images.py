"""An imported compose file runs its images, once the import's advice has been followed."""

import json
import pathlib

import pytest
import yaml

from tests.lib import images
from tests.lib.harness import free_port
from tests.lib.managed import ManagedCluster
from tests.system.e2e.cli.test_proxy_http import request, start_proxy, visit

COMPOSE = """
services:
  db:
    image: ./image
    entrypoint: [sh, -c]
    command: ["echo stored >/var/lib/db/index.html; exec httpd -f -p {port} -h /var/lib/db"]
    volumes: ["store:/var/lib/db"]
  web:
    image: ./image
    command: ["wget -O index.html $$DB_URL && exec httpd -f -p 80"]
    working_dir: /tmp
    environment: {{DB_URL: "http://db:{port}/"}}
    depends_on: [db]
    ports: ["8081:80"]
"""


@pytest.mark.root
@pytest.mark.needs("busybox")
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_two_imported_services_run_and_reach_each_other(cluster):
    directory, port = pathlib.Path(cluster.directory, "shop"), free_port()
    config = {"Entrypoint": ["sh", "-c"], "Cmd": ["false"], "Env": [images.PATH]}
    images.busybox_image(directory / "image", config=config)
    (directory / "compose.yaml").write_text(COMPOSE.format(port=port))
    done = cluster.run("import", "--permanent", str(directory / "compose.yaml"))
    assert done.returncode == 0, done.stderr

    manifest = yaml.safe_load(done.stdout)
    db, web = manifest["children"]
    for child, advice in (
        (db, f"ports: {{tcp-{port}: {port}}}"),
        (db, f"local_ports: [tcp-{port}]"),
        (web, "placement: {same_node_as: db}"),
        (web, f'isolation: {{allow: ["127.0.0.1:{port}"]}}'),
    ):
        assert f"'{advice}'" in done.stderr
        child.update(yaml.safe_load(advice))
    web["env"]["DB_URL"] = f"http://127.0.0.1:{port}/"
    (directory / "brood.json").write_text(json.dumps(manifest))
    done = cluster.run("apply", str(directory / "brood.json"), timeout=90)
    assert done.returncode == 0, done.stdout + done.stderr

    start_proxy(cluster)
    assert visit(request(host="web.localhost")).read_response() == (200, b"stored\n")
    assert cluster.child("db")["binding"] is not None
