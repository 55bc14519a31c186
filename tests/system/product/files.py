"""Performs the operator's work on saved files, and looks at what the machines store of them."""

import contextlib
import json
import subprocess

from tests.lib.cluster import child_path, file_name
from tests.lib.harness import DEADLINE_S
from tests.system.product.driver import Driver
from tests.system.product.model import SAVED
from tests.system.product.users import notes_in


def notes_in_archive(archive):
    tar = subprocess.run(["tar", "-xO", "--zstd"], input=archive, capture_output=True, check=True)
    return notes_in(tar.stdout.decode())


def path_of(target):
    return child_path(str(target)).removeprefix("/v1/") + "/files"


def restore_path(target):
    return path_of(target).removesuffix("/files") + "/restore?wait"


class FilesDriver(Driver):
    # ------------------------------------------------------------ observations

    def saved_notes(self, target, version=None):
        """The notes in a version, by default in the newest one."""
        path = f"/v1/{path_of(target)}" + f"?version={version}" * (version is not None)

        def download():
            response = self.admin.request("GET", path)
            assert response.status == 200 or (response.status == 404 and not version), response
            return response

        response = self.wait(f"the files of {target} are downloaded", download)
        return notes_in_archive(response.body) if response.status == 200 else set()

    def is_saved(self, target):
        return self.users.acknowledged[target] <= self.saved_notes(target)

    def await_save(self, target):
        """Nobody may write to the key meanwhile. Its versions then no longer change."""
        self.fleet.note(f"# until all notes of {target} are saved")
        self.wait(f"{target} is saved", lambda: self.is_saved(target))

    def versions(self, target):
        output = self.admin.brood("files", "ls", str(target), "--output=json")
        return [each["number"] for each in json.loads(output)["versions"]]

    def objects(self, server, target):
        pattern = f"server/objects/*/{file_name(str(target))}.*"
        return {path.name for path in self.fleet[server].home.glob(pattern)}

    def await_saves_on(self, server):
        """A recovery from one server may lose what has not reached it."""
        targets = [target for target in self.model.targets if target.service in SAVED]

        def has_arrived(target):
            """A server fetches the objects that it lacks before it responds."""
            response = self.fleet[server].request("GET", f"/v1/{path_of(target)}?stale")
            assert response.status == 200, response
            return self.users.acknowledged[target] <= notes_in_archive(response.body)

        for target in targets:
            self.await_save(target)
        for target in targets:
            self.wait(f"{server} has the newest version of {target}", lambda: has_arrived(target))

    # ------------------------------------------------------------ commands

    def restore_version(self, target, share):
        """`share`, from 0 to 1, selects one of the versions."""
        self.await_save(target)
        numbers = self.versions(target)
        number = numbers[int(share * len(numbers))]
        self.users.replace_notes(target, self.saved_notes(target, number))
        arguments = ["files", "restore", str(target), str(number)]
        return self.send(arguments, "POST", restore_path(target), {"version": number})

    def restore_to_now_and_undo(self, target):
        """The key loses the notes of the meantime with the first restore, and gets them back."""
        self.await_save(target)
        (newest, *_) = self.get(path_of(target).removesuffix("/files"))["files"]["versions"]
        earlier = self.saved_notes(target)
        self.write_notes(target, 2)
        self.await_save(target)
        later = self.saved_notes(target)
        restore = ["files", "restore", str(target), "--output=json"]
        body = {"at": newest["saved_at"]}
        self.users.replace_notes(target, earlier)
        reply = self.send([*restore, f"--at={body['at']}"], "POST", restore_path(target), body)
        assert reply.has_succeeded and self.saved_notes(target) == earlier, reply
        body = {"undo": reply.body["id"]}
        self.users.replace_notes(target, later)
        return self.send([*restore, f"--undo={body['undo']}"], "POST", restore_path(target), body)

    def copy_key(self, source, target):
        self.await_save(source)
        notes = self.saved_notes(source)
        path = f"{path_of(target)}?from={str(source).replace('/', '%2F')}&wait"
        reply = self.send(["files", "cp", str(source), str(target)], "PUT", path)
        if reply.has_succeeded:
            self.users.replace_notes(target, notes)
        return reply

    def copy_file(self, target, size):
        """The file has only line ends, because any word in a version counts as a note."""
        reply = self.cli(["cp", "-", f"{target}:copied"], stdin="\n" * size)
        if reply.has_succeeded:
            assert self.admin.brood("cp", f"{target}:copied", "-").count("\n") == size
        return reply

    def download(self, target, file):
        return self.cli(["files", "get", str(target), file])

    def upload(self, target, file, *flags):
        reply = self.cli(["files", "put", str(target), file, *flags])
        if reply.has_succeeded:
            notes = notes_in_archive((self.fleet.workspace / file).read_bytes())
            self.users.replace_notes(target, notes)
        return reply

    # ------------------------------------------------------------ collection

    def write_notes(self, target, count):
        self.fleet.note(f"# {count} notes are written to {target}")
        with self.users.client(self.model.nodes, []) as client:
            for _ in range(count):
                client.write_note(target, DEADLINE_S)

    def term(self):
        return self.get("cluster")["term"]

    def await_collection(self, target, term):
        """A deleted key has nothing anywhere, not even in a bundle. An election since `term` may
        have interrupted an upload, whose object is found only much later."""
        name = file_name(str(target))

        def has_object(path):
            with contextlib.suppress(FileNotFoundError):
                return f"{name}.".encode() in path.read_bytes()
            return False

        def is_collected():
            if self.term() != term:
                return True
            for server in self.model.servers:
                assert not self.objects(server, target), f"the objects on {server}"
                bundles = self.fleet[server].home.glob("server/objects/*/bundle.*")
                assert not any(map(has_object, bundles)), f"the bundles on {server}"
            for node in self.model.nodes:
                assert list(self.fleet[node].home.glob(f"agent/*/{name}*")) == []
            return True

        self.fleet.note(f"# until no machine has anything of {target}")
        self.wait(f"the objects of {target} are collected", is_collected)
