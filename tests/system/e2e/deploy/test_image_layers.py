"""The files that a node gets from an image's layers (docs/reference/images.md). These tests need no
cluster: `brood apply --render` flattens the image, and brood-unpack is run as an agent runs it."""

import gzip
import io
import json
import os
import pathlib
import random
import signal
import subprocess
import tarfile
import tempfile

import pytest

from tests.lib import images
from tests.lib.harness import call
from tests.lib.images import directory as folder
from tests.lib.images import fifo, file, hardlink, program, symlink

COMMAND = {"Cmd": ["/run"]}
OTHER = "riscv64"
UPPER_LAYERS = [
    {
        "srv": folder(mode=0o700, mtime=1600000000),
        "srv/real": folder(),
        "srv/real/kept": file("kept", mtime=1600000000.25),
        "srv/real/gone": "gone",
        "srv/through": symlink("/srv/real", mtime=1500000000),
        "srv/replaced": symlink("real"),
        "srv/up": symlink("../../../etc"),
        "srv/up-too": hardlink("srv/up"),
        "srv/opaque": folder(),
        "srv/opaque/old": "old",
        "srv/tree": folder(),
        "srv/tree/leaf": "leaf",
        "srv/first": "shared",
        "srv/second": hardlink("srv/first"),
        "srv/a-third": hardlink("./srv/first"),
        "srv/pipe": "a file",
        "srv/._kept": "not an attribute",
        "srv/caf\u00e9": "composed",
        "srv/cafe\u0301": "decomposed",
        "srv/\udcff" + "long" * 50: program("bytes"),
        "srv/to-bytes": symlink("\udcffcafe\u0301"),
        "srv/brood-state.json": "no special name",
    },
    {},
    {
        "./srv/through/added": "through a link",
        "srv/through/.wh.gone": "",
        "srv/replaced": folder(mtime=1600000001),
        "srv/replaced/.wh..wh..opq": "",
        "srv/opaque/new": "new",
        "srv/opaque/.wh..wh..opq": "",
        "/srv/tree": "now a file",
        "srv/first": "no longer shared",
        "srv/pipe": fifo(),
        "srv/lower-link": hardlink("srv/real/kept"),
        "srv/up/from-above": "stays inside",
        "etc/.wh.group": "",
    },
]


class Laptop:
    def __init__(self, options, directory):
        self.build, self.path = options.build, pathlib.Path(directory)
        self.cache = self.path / "cache/brood/images"

    def apply(self, image, *options, **fields):
        manifest = self.path / "app.json"
        image = image if isinstance(image, dict) else str(image)
        manifest.write_text(json.dumps({"name": "app", "image": image} | fields))
        return subprocess.run(
            [f"{self.build}/brood", "apply", *(options or ["--render"]), manifest],
            env=dict(os.environ, XDG_CACHE_HOME=self.path / "cache"),
            capture_output=True,
            text=True,
            check=False,
        )

    def spec(self, image, **fields):
        done = self.apply(image, **fields)
        assert done.returncode == 0, done.stderr
        return json.loads(done.stdout)["children"][0]

    def blob(self, image):
        """Never from the cache."""
        for record in self.cache.glob("*.json"):
            record.unlink()
        return self.spec(image)["image"]["blob"]

    def refusal(self, image, *options, **fields):
        done = self.apply(image, *options, **fields)
        assert done.returncode == 1 and not done.stdout, done.stderr
        assert not list(self.cache.glob("scratch-*"))
        return done.stderr

    def image(self, layers, config=COMMAND, **options):
        return images.image(tempfile.mkdtemp(dir=self.path), layers, config, **options)

    def tree(self, image):
        root = tempfile.mkdtemp(dir=self.path)
        with open(self.cache / f"{self.blob(image)}.tar.zst", "rb") as archive:
            command = [f"{self.build}/brood-unpack", ".", "0"]
            subprocess.run(command, stdin=archive, cwd=root, check=True)
        return images.tree_of(root)


@pytest.fixture
def laptop(options, directory):
    return Laptop(options, directory)


def compare_with_umoci(laptop, base):
    layout = laptop.image([base, *UPPER_LAYERS])
    bundle = laptop.path / "bundle"
    rootless = ["--rootless"] * (os.geteuid() != 0)
    call("umoci", "unpack", *rootless, "--image", f"{layout}:latest", str(bundle))
    ours, theirs = laptop.tree(layout), images.tree_of(bundle / "rootfs")
    assert {"srv/real/added", "srv/real/kept", "etc/from-above"} <= ours.keys()
    assert ours == theirs


@pytest.mark.needs("busybox", "umoci")
def test_busybox_gives_the_same_tree_as_umoci(laptop):
    compare_with_umoci(laptop, images.busybox_layer())


@pytest.mark.release
@pytest.mark.root
@pytest.mark.needs("mmdebstrap", "umoci")
@pytest.mark.timeout(900)
def test_debian_gives_the_same_tree_as_umoci(laptop):
    compare_with_umoci(laptop, images.debian_layer("python3-minimal"))


def test_missing_directories_are_created(laptop):
    config = COMMAND | {"WorkingDir": "/link/work", "Volumes": {"/var/lib/db": {}}}
    tree = laptop.tree(laptop.image([{"a/b": "", "link": symlink("/a")}], config))
    assert tree.keys() == {"a", "a/b", "a/work", "link", "var", "var/lib", "var/lib/db"}


def docker_archive(layers, tags=("registry.example/team/app:v1",)):
    """The format of Docker before version 25, in which a repeated layer is a link."""
    archives = [images.layer(each) for each in layers]
    rootfs = {"diff_ids": [images.digest_of(each) for each in archives]}
    config = {"os": "linux", "architecture": images.ARCHITECTURE, "config": COMMAND}
    config = json.dumps(config | {"rootfs": rootfs}).encode()
    name = images.digest_of(config)[7:] + ".json"
    entries = {
        f"{number}/layer.tar": each if first == number else symlink(f"../{first}/layer.tar")
        for number, each in enumerate(archives)
        for first in [archives.index(each)]
    }
    listing = [{"Config": name, "RepoTags": tags, "Layers": list(entries)}]
    return images.layer(entries | {name: config, "manifest.json": json.dumps(listing)})


@pytest.mark.needs("skopeo")
def test_the_result_depends_only_on_the_files(laptop):
    lower, upper = {"b": "1", "gone": "x"}, {"a": "2", ".wh.gone": ""}
    layout = laptop.image([lower, upper])
    unpadded = images.layer({"b": "1", "a": "2"})[: 3 * 512 + 1]
    forms = [
        laptop.image([{"a": "2", "b": "1"}], compression="zstd"),
        laptop.image([b"", unpadded], compression=None),
        laptop.image([b"", lower, {}, unpadded, upper, upper]),
        f"oci:{layout.name}:latest",
    ]
    for transport in "oci-archive", "docker-archive", "dir":
        copy = laptop.path / transport
        call("skopeo", "--insecure-policy", "copy", "-q", f"oci:{layout}", f"{transport}:{copy}")
        forms.append(f"dir:{transport}" if transport == "dir" else f"./{transport}")
    saved = docker_archive([lower, upper, lower, upper])
    (laptop.path / "saved.tar").write_bytes(saved)
    (laptop.path / "saved.tgz").write_bytes(gzip.compress(saved))
    forms += ["saved.tar", "saved.tgz", "saved.tar:team/app:v1", "saved.tar:v1"]
    expected = laptop.blob(layout)
    for form in forms:
        assert laptop.blob(form) == expected, form
    assert laptop.blob(laptop.image([{"a": "2", "b": file("1", mtime=5)}])) != expected


def test_an_image_is_chosen_by_name_and_platform(laptop):
    layout = laptop.path / "layout"

    def manifest(word, architecture=images.ARCHITECTURE, system="linux", **platform):
        options = {"architecture": architecture, "system": system}
        descriptor = images.add_manifest(layout, [], {"Cmd": [word]}, **options)
        return descriptor | {"platform": {"os": system, "architecture": architecture} | platform}

    absent = manifest("absent") | {"digest": "sha256:" + "0" * 64}
    listed = [manifest("attestation", "unknown", "unknown"), manifest("other", OTHER), absent]
    listed += [manifest("newer", variant="v9"), manifest("native")]
    index = images.add_blob(layout, {"manifests": listed}, "index.v1+json")
    index = images.add_blob(layout, {"manifests": [index]}, "index.v1+json")
    images.list_in_index(layout, index, "v1")
    images.list_in_index(layout, index, "registry.example/app:latest")
    assert laptop.spec("layout")["command"] == ["native"], "two names for one image"
    other = laptop.spec({"reference": "layout", "architecture": OTHER})
    assert (other["command"], other["image"]["architecture"]) == (["other"], OTHER)
    images.list_in_index(layout, manifest("second"), "v2")
    images.list_in_index(layout, manifest("foreign", system="windows"), "v3")
    assert laptop.spec("layout:app")["command"] == ["native"]
    assert laptop.spec("layout:v2")["command"] == ["second"]
    names = "write PATH:NAME with one of 'v1', 'registry.example/app:latest', 'v2', 'v3'"
    assert f"several images; {names}" in laptop.refusal("layout")
    assert f"no image of that name; {names}" in laptop.refusal("layout:v4")
    assert "it is for 'windows/" in laptop.refusal("layout:v3")
    wrong = laptop.refusal({"reference": "layout:v2", "architecture": OTHER})
    assert f"but an image for linux/{OTHER} is needed" in wrong


def test_damage_is_found_in_every_part(laptop):
    layers = [{"a": random.Random(1).randbytes(5000)}]
    layout = laptop.image(layers)
    for path in (layout / "blobs/sha256").iterdir():
        content = path.read_bytes()
        path.write_bytes(content[:-9] + bytes([content[-9] ^ 1]) + content[-8:])
        assert "is damaged: it does not match" in laptop.refusal(layout)
        path.unlink()
        assert f"{path.name} is missing" in laptop.refusal(layout)
        path.write_bytes(content)
    saved, path = docker_archive(layers), laptop.path / "saved.tar"
    for content, words in (
        (saved[:2000] + b"changed" + saved[2007:], "layer 1: it is damaged"),
        (saved[:3000], "cannot read the archive"),
        (b"text" * 1000, "cannot read the archive"),
        (images.layer(layers[0]), "neither an OCI layout nor an archive from 'docker save'"),
    ):
        path.write_bytes(content)
        assert words in laptop.refusal(path)
    assert "No such file" in laptop.refusal("absent.tar")
    cut = laptop.image([images.layer({"a": "whole"})[:514]])
    assert "its last file is truncated" in laptop.refusal(cut)


def sparse_layer(size):
    output = io.BytesIO()
    with tarfile.open(fileobj=output, mode="w", format=tarfile.PAX_FORMAT) as archive:
        header = tarfile.TarInfo("sparse")
        header.size = 512
        header.pax_headers = {"GNU.sparse.size": str(size), "GNU.sparse.map": "0,512"}
        archive.addfile(header, io.BytesIO(b"x" * 512))
    return output.getvalue()


def test_what_is_accepted_here_is_accepted_by_a_node(laptop):
    deepest, longest = "d/" * 61 + "d", ("n" * 255 + "/") * 7 + "n" * 252
    tree = laptop.tree(laptop.image([{deepest: folder(), longest: folder()}, sparse_layer(9999)]))
    assert deepest in tree and longest in tree
    assert tree["sparse"][1] == images.digest_of(b"x" * 512 + bytes(9999 - 512))
    many_deep_names = {f"{'d/' * 60}{number}": "" for number in range(1000)}
    for layer, words in (
        ({deepest + "/d": ""}, "more than 62 levels"),
        ({longest + "n": ""}, "more than 2044 bytes"),
        ({"n" * 256: ""}, "more than 255 bytes"),
        ({"../outside": ""}, "'../outside' is outside the image"),
        ({"zeros": bytes(20 << 20)}, "layer 1: it unpacks to more than 100 times its size"),
        (sparse_layer(1 << 40), "layer 1: it unpacks to more than 100 times its size"),
        (many_deep_names, "it unpacks to more than 100 times its size"),
    ):
        assert words in laptop.refusal(laptop.image([layer]))


def test_the_cache_saves_work_and_repairs_itself(laptop):
    layout = laptop.image([{"a": "1"}])
    assert laptop.apply(layout, "--check").stdout == "valid\n" and not laptop.cache.exists()
    assert "flattening" in laptop.apply(layout).stderr
    assert laptop.apply(layout).stderr == ""
    (archive,) = laptop.cache.glob("*.zst")
    content = archive.read_bytes()
    archive.write_bytes(b"damaged")
    old, abandoned = laptop.cache / "old.tar.zst", laptop.cache / "scratch-abandoned"
    old.touch()
    os.truncate(old, 10 << 30)
    abandoned.mkdir()
    os.utime(old, (1, 1))
    assert "flattening" in laptop.apply(layout).stderr
    assert archive.read_bytes() == content and not old.exists() and not abandoned.exists()


def test_a_pull_in_progress_keeps_its_files_until_it_is_interrupted(laptop):
    (laptop.path / "skopeo").write_text(f"#!/bin/sh\necho >{laptop.path}/began\nexec sleep 100\n")
    (laptop.path / "skopeo").chmod(0o755)
    os.mkfifo(laptop.path / "began")
    (laptop.path / "slow.yaml").write_text("{name: slow, image: 'dir:slow'}")
    variables = {"XDG_CACHE_HOME": laptop.path / "cache", "PATH": f"{laptop.path}:/usr/bin:/bin"}
    command = ["env", "--default-signal", f"{laptop.build}/brood", "apply", "--render", "slow.yaml"]
    with subprocess.Popen(command, cwd=laptop.path, env=variables, process_group=0) as slow:
        try:
            (laptop.path / "began").read_text()
            laptop.spec(laptop.image([{"a": "1"}]))
            assert len(list(laptop.cache.glob("scratch-*"))) == 1
        finally:
            os.killpg(slow.pid, signal.SIGINT)
    assert slow.returncode == -signal.SIGINT and not list(laptop.cache.glob("scratch-*"))


def test_a_password_in_a_reference_is_refused_and_not_repeated(laptop):
    for prefix in "", "docker://":
        done = laptop.apply(prefix + "dev:hunter2@registry.example/app:1")
        assert "skopeo login" in done.stderr and "hunter2" not in done.stderr + done.stdout


def test_the_image_supplies_what_the_spec_does_not_set(laptop):
    config = {
        "Entrypoint": ["/entry"],
        "Cmd": ["serve", "${UNDECLARED}"],
        "Env": ["A=1", "A=b=${C}", "HOME=/home/a", "OWN=1", "KEY=1", "PORT=5", "BROOD_X=1", "BAD"],
        "WorkingDir": "/srv/",
        "StopSignal": "SIGRTMIN+3",
        "ExposedPorts": {"80/tcp": {}, "53/udp": {}},
        "Volumes": {"/var/lib/app/": {}, "/tmp": {}},
        "User": "unknown",
    }
    layout = str(laptop.image([], config))
    spec = laptop.spec(layout, expose=True, env={"OWN": "2"}, secrets=["KEY"])
    assert spec["command"] == ["/entry", "serve", "${UNDECLARED}"]
    assert spec["env"] == {"A": "b=${C}", "HOME": "/home/a", "OWN": "2"}
    assert (spec["cwd"], spec["stop_signal"], spec["ports"]) == ("/srv", "SIGRTMIN+3", {"http": 80})
    assert spec["image"]["data_path"] == "/var/lib/app" and "user" not in spec
    assert laptop.spec(spec["image"], command=["x"]).keys() == {"name", "image", "command"}

    own = {"command": ["x"], "cwd": "/", "stop_signal": "SIGINT", "ports": {"web": 0}}
    assert laptop.spec(layout, expose=True, **own).items() >= own.items()
    spec = laptop.spec({"reference": layout, "args": ["-n", 1]})
    assert spec["command"] == ["/entry", "-n", "1"] and "args" not in spec["image"]
    assert spec["env"]["PORT"] == "5" and "ports" not in spec
    moved = laptop.apply({"reference": layout, "data_path": "/data"})
    assert "volume /var/lib/app is not kept" in moved.stderr
    (laptop.path / "source").mkdir()
    (laptop.path / "source/app.py").touch()
    assert laptop.spec(layout, source="source")["cwd"] == "${BROOD_ARTIFACTS}"
    spec = laptop.spec(laptop.image([], COMMAND | {"Env": ["PATH=/opt/bin"]}), source="source")
    assert spec["env"] == {"PATH": "${BROOD_ARTIFACTS}/bin:/opt/bin"}

    config = {"Entrypoint": [""], "Cmd": ["./x"], "StopSignal": "3", "Env": ["PORT=81"]}
    spec = laptop.spec(laptop.image([], config), expose=True)
    assert (spec["command"], spec["cwd"], spec["stop_signal"]) == (["./x"], "/", "SIGQUIT")
    assert spec["ports"] == {"http": 81}


def test_mistakes_name_their_field(laptop):
    for image, fields, words in (
        ("a", {"command": ["--help"]}, "args: [...]}' (invalid, field /command)"),
        ({"reference": "a", "args": ["x"]}, {"command": ["y"]}, "field /image/args"),
        ({"reference": "a", "args": "x"}, {}, "must be a list of strings"),
        ({"reference": "a", "arg": ["x"]}, {}, "did you mean 'args'"),
        ({"reference": "a", "digest": "sha256:" + "0" * 64}, {}, "NAME@DIGEST"),
        ({}, {}, "field /image/reference"),
    ):
        assert words in laptop.refusal(image, "--check", **fields)
    assert "neither an entry point nor a command" in laptop.refusal(laptop.image([], {}))
    unknown = laptop.image([], COMMAND | {"StopSignal": "SIGNONE"})
    assert "set 'stop_signal'" in laptop.refusal(unknown)


def test_a_volume_is_not_disposable_by_default(laptop):
    layout = str(laptop.image([], COMMAND | {"Volumes": {"/data": {}}}))
    for fields, files in (
        ({}, "local"),
        ({"count": 2}, "local"),
        ({"files": "disposable"}, "disposable"),
        ({"count": "on_demand"}, None),
        ({"restart": "temporary"}, None),
        ({"directories": [{"type": "state", "path": "app", "shared": True}]}, None),
    ):
        assert laptop.spec(layout, **fields).get("files") == files, fields
    layout = str(laptop.image([], COMMAND))
    assert "files" not in laptop.spec(layout)
    explicit = {"reference": layout, "data_path": "/srv"}
    assert laptop.spec(explicit, restart="temporary")["files"] == "local"


def test_a_volume_does_not_hide_the_program(laptop):
    for name, config, path, warning in (
        ("app/lib/main.js", {"WorkingDir": "/app"}, None, "volume /app is not kept"),
        ("app/run", {"Cmd": ["/app/run"]}, None, "volume /app is not kept"),
        ("app/run", {"Cmd": ["sh", "/app/run"]}, None, "volume /app is not kept"),
        ("app/seed", {}, "/app", "hides the image's files in /app"),
        ("app/.keep", {"WorkingDir": "/app"}, "/app", None),
        ("application", {"WorkingDir": "/app"}, "/app", None),
    ):
        layout = laptop.image([{name: "x"}], COMMAND | config | {"Volumes": {"/app/": {}}})
        for done in laptop.apply(layout), laptop.apply(layout):  # and from the cache
            assert json.loads(done.stdout)["children"][0]["image"].get("data_path") == path, name
            assert warning in done.stderr if warning else "warning" not in done.stderr, name
