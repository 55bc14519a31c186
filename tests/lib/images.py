"""Container images for tests, which are built locally, because no registry may be reachable.

    layout = busybox_image(path, files={"run": program("echo hello")}, config={"Cmd": ["/run"]})

A manifest names the result with `image: PATH`. A layer is described by a mapping from names to
entries, or by a list of such pairs if a name is repeated. An entry is the text or bytes of a file,
or the result of one of the functions below.
"""

import gzip
import hashlib
import io
import json
import os
import platform
import re
import shutil
import stat
import subprocess
import tarfile
from pathlib import Path

ARCHITECTURE = {"x86_64": "amd64", "aarch64": "arm64"}.get(platform.machine(), platform.machine())
MTIME = 1700000000
PATH = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
MEDIA = "application/vnd.oci.image."
NAME = "org.opencontainers.image.ref.name"


def file(content=b"", mode=0o644, mtime=MTIME):
    content = content.encode() if isinstance(content, str) else content
    return {"type": tarfile.REGTYPE, "mode": mode, "mtime": mtime, "content": content}


def program(script):
    """An executable shell script."""
    return file(f"#!/bin/sh\n{script}\n", mode=0o755)


def directory(mode=0o755, mtime=MTIME):
    return {"type": tarfile.DIRTYPE, "mode": mode, "mtime": mtime}


def symlink(target, mtime=MTIME):
    return {"type": tarfile.SYMTYPE, "mode": 0o777, "mtime": mtime, "linkname": target}


def hardlink(target):
    return {"type": tarfile.LNKTYPE, "mode": 0o644, "mtime": MTIME, "linkname": target}


def fifo():
    return {"type": tarfile.FIFOTYPE, "mode": 0o644, "mtime": MTIME}


def layer(entries):
    """Returns an uncompressed tar archive."""
    output = io.BytesIO()
    with tarfile.open(fileobj=output, mode="w", format=tarfile.PAX_FORMAT) as archive:
        for name, entry in entries.items() if isinstance(entries, dict) else entries:
            fields = dict(entry if isinstance(entry, dict) else file(entry))
            content = fields.pop("content", b"")
            header = tarfile.TarInfo(name)
            header.size = len(content)
            for key, value in fields.items():
                setattr(header, key, value)
            archive.addfile(header, io.BytesIO(content))
    return output.getvalue()


def digest_of(content):
    return "sha256:" + hashlib.sha256(content).hexdigest()


def add_blob(layout, content, media_type):
    """Stores bytes or a JSON document in a layout, and returns its descriptor."""
    content = content if isinstance(content, bytes) else json.dumps(content).encode()
    digest = digest_of(content)
    path = blob_path(layout, digest)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(content)
    return {"mediaType": MEDIA + media_type, "digest": digest, "size": len(content)}


def blob_path(layout, digest):
    return Path(layout, "blobs", *digest.split(":"))


def add_manifest(
    layout, layers, config=None, architecture=ARCHITECTURE, system="linux", compression="gzip"
):
    """Stores an image without listing it in index.json, and returns its descriptor. A layer is a
    description or a tar archive."""
    archives = [each if isinstance(each, bytes) else layer(each) for each in layers]
    compress = {
        "gzip": lambda content: gzip.compress(content, compresslevel=1, mtime=0),
        "zstd": lambda content: subprocess.run(
            ["zstd", "-1"], input=content, capture_output=True, check=True
        ).stdout,
        None: bytes,
    }[compression]
    layer_type = "layer.v1.tar" + (f"+{compression}" if compression else "")
    settings = {
        "architecture": architecture,
        "os": system,
        "config": {"Env": [PATH], **(config or {})},
        "rootfs": {"type": "layers", "diff_ids": [digest_of(each) for each in archives]},
    }
    manifest = {
        "schemaVersion": 2,
        "mediaType": MEDIA + "manifest.v1+json",
        "config": add_blob(layout, settings, "config.v1+json"),
        "layers": [add_blob(layout, compress(each), layer_type) for each in archives],
    }
    return add_blob(layout, manifest, "manifest.v1+json")


def list_in_index(layout, descriptor, name):
    """Adds the descriptor to index.json, in place of any other of that name."""
    path = Path(layout, "index.json")
    listed = json.loads(path.read_text())["manifests"] if path.exists() else []
    listed = [
        each for each in listed if name is None or each.get("annotations", {}).get(NAME) != name
    ]
    listed.append({**descriptor, "annotations": {NAME: name}} if name else descriptor)
    path.write_text(json.dumps({"schemaVersion": 2, "manifests": listed}))
    Path(layout, "oci-layout").write_text('{"imageLayoutVersion": "1.0.0"}')


def image(layout, layers, config=None, name="latest", **options):
    """Writes an OCI layout, or adds an image to it, and returns its path. `config` has
    Entrypoint, Cmd, Env and so on."""
    list_in_index(layout, add_manifest(layout, layers, config, **options), name)
    return Path(layout)


def busybox_layer():
    """As in the usual image of busybox, the applets are hard links. Requires busybox-static."""
    busybox = shutil.which("busybox")
    applets = subprocess.run(
        [busybox, "--list"], capture_output=True, text=True, check=True
    ).stdout.split()
    return {
        "bin": directory(),
        "bin/busybox": file(Path(busybox).read_bytes(), mode=0o755),
        **{f"bin/{applet}": hardlink("bin/busybox") for applet in applets if applet != "busybox"},
        "etc": directory(),
        "etc/passwd": "root:x:0:0:root:/root:/bin/sh\n",
        "etc/group": "root:x:0:\n",
        "usr": directory(),
        "usr/bin": directory(),
        "usr/bin/env": symlink("/bin/env"),
    }


def with_libraries(path, name):
    """A layer that has this machine's program under `name`, and the libraries that it needs."""
    libraries = re.findall(r"(/\S+) \(", subprocess.check_output(["ldd", path], text=True))
    sources = {name: path} | {library[1:]: library for library in libraries}
    return {key: file(Path(source).read_bytes(), 0o755) for key, source in sources.items()}


def busybox_image(layout, files=None, config=None, **options):
    """An image of busybox, with `files` as its second layer."""
    return image(layout, [busybox_layer()] + ([files] if files else []), config, **options)


def debian_layer(*packages):
    """A minimal Debian of this machine's release, from its package sources. Requires mmdebstrap."""
    sources = [
        path
        for path in Path("/etc/apt").glob("sources.list*/*")
        if path.suffix in (".list", ".sources")
    ]
    sources += [path for path in [Path("/etc/apt/sources.list")] if path.exists()]
    options = [f"--aptopt={path}" for path in Path("/etc/apt/apt.conf.d").glob("*prox*")]
    options += [f"--include={package}" for package in packages]
    release = platform.freedesktop_os_release()["VERSION_CODENAME"]
    command = [
        "mmdebstrap",
        "--quiet",
        "--variant=essential",
        "--format=tar",
        *options,
        release,
        "-",
        *sources,
    ]
    return subprocess.run(
        command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, check=True
    ).stdout


def debian_image(layout, files=None, config=None, packages=(), **options):
    return image(layout, [debian_layer(*packages)] + ([files] if files else []), config, **options)


def tree_of(root):
    """Describes each file, directory and link below `root` as (kind, content, mtime in ns, all
    names of the same file)."""
    root = os.fsencode(root)
    found, names = {}, {}
    for parent, directories, files in os.walk(root):
        for path in (os.path.join(parent, name) for name in directories + files):
            status, name = os.lstat(path), os.fsdecode(os.path.relpath(path, root))
            if stat.S_ISLNK(status.st_mode):
                kind, content = "link", os.readlink(path)
            elif stat.S_ISDIR(status.st_mode):
                kind, content = "directory", None
            elif stat.S_ISREG(status.st_mode):
                kind = "program" if status.st_mode & 0o111 else "file"
                is_known = status.st_ino in names
                content = (
                    found[min(names[status.st_ino])][1]
                    if is_known
                    else digest_of(Path(os.fsdecode(path)).read_bytes())
                )
            else:
                continue
            names.setdefault(status.st_ino, set()).add(name)
            found[name] = (kind, content, status.st_mtime_ns, names[status.st_ino])
    return found
