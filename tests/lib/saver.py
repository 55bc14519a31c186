"""Speaks the agent's protocol for saved files, so that a test decides what is stored and when."""

import json
import pathlib
import urllib.parse

from tests.lib.cluster import file_name
from tests.lib.harness import wait_until
from tests.lib.programs import fetch


class Saver:
    """Saves for a child that is assigned to `node`, in a cluster without TLS. The servers look
    into objects only to merge a long chain, so any bytes will do."""

    def __init__(self, cluster, node, name):
        self.cluster, self.name = cluster, name
        self.saves_path = f"/v1/agents/{node}/saves"
        self.path = f"/v1/agents/{node}/files/{urllib.parse.quote(name, safe='')}"

        def assigned():
            found = cluster.api("GET", f"/v1/agents/{node}/assignments")["assignments"]
            return next((each["files"] for each in found if each["spec"]["name"] == name), None)

        files = wait_until(f"{name} is assigned to {node}", assigned)
        self.files_id = files["files_id"]
        self.query = {"files_id": self.files_id, "copy_epoch": files["copy_epoch"], "after": 0}

    def body(self, content, **changes):
        save = self.query | {"name": self.name, "size_bytes": len(content)}
        save |= {"object_bytes": len(content)} | changes
        return json.dumps({"saves": [save]}).encode() + b"\n" + content

    def save(self, content, server=None, **changes):
        """One request, by default to the leader. Returns the response."""
        address = self.cluster.address(server or self.cluster.wait_leader())
        body = self.body(content, **changes)
        return fetch(address, "POST", self.saves_path, body, 60 * self.cluster.slow)

    def result(self, content, **changes):
        return self.save(content, **changes).json["responses"][0]["result"]

    def commit(self, content, **changes):
        """Repeats a save as an agent would, until it is committed. Returns the version."""

        def committed():
            response = self.save(content, **changes)
            assert response.status == 200, response
            result = response.json["responses"][0]
            assert result["result"] != "fenced", response
            if result["result"] != "deferred":
                self.query["after"] = result["version"]["number"] if result.get("version") else 0
            return result["result"] == "committed" and result["version"]

        return wait_until(f"a version of {self.name} is committed", committed)

    def read(self, content_id, server=1):
        """The response for a content's chain, once it is not a temporary failure."""
        path = f"{self.path}?files_id={self.files_id}&content_id={content_id}"

        def final():
            response = fetch(self.cluster.address(server), "GET", path, None, 60)
            assert response.status != 503, response
            return response

        return wait_until(f"server {server} responds with the object", final)

    def object_name(self, object_id):
        return f"{file_name(self.name)}.{self.files_id:010x}.{object_id:016x}"


def chain(*links):
    """The body in which a node gets these objects, newest first."""
    return b"".join(len(link).to_bytes(8, "little") + link for link in links)


def objects_on(server):
    """Maps the name of each object on a server's disk to its path."""
    return {path.name: path for path in pathlib.Path(server.directory).glob("objects/??/*")}


def blob_objects_on(server, blob):
    """The paths of a blob's objects on a server's disk."""
    return [path for name, path in objects_on(server).items() if name.startswith(f"{blob}.")]
