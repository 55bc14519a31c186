"""Real S3 servers that check signatures. `./runtests --gate` installs them; a test is skipped if
its server is missing."""

import contextlib
import fcntl
import itertools
import json
import os
import pathlib
import shutil
import subprocess
from xml.etree import ElementTree

import pytest

from tests.lib.harness import ROOT, call, wait_until
from tests.lib.programs import Program

ACCESS_KEY_ID, SECRET = "brood-tests", "s3/secret+of:the-tests"
BUCKET = "files"


def find_program(name):
    return shutil.which(name, path=ROOT / "build/s3/bin") or shutil.which(name)


class S3Server(Program):
    """A server with one bucket, as in `with Rclone(cluster) as s3: s3.select()`. It may be ended
    and started again meanwhile. Servers with different `number`s can run side by side."""

    program = None
    access_key_id, secret = ACCESS_KEY_ID, SECRET
    wrong_signature = "SignatureDoesNotMatch"  # the code of that error

    def __init__(self, cluster, number=0, host="127.0.0.1"):
        self.executable = find_program(self.program)
        if self.executable is None:
            pytest.skip(f"{self.program} is not installed; see conda_s3 in build-aux/packages.sh")
        self.cluster = cluster
        self.host, self.port = host, self.choose_port(number)
        self.directory = pathlib.Path(cluster.directory, f"s3-{number}")
        self.directory.mkdir(exist_ok=True)
        self.url = f"http://{host}:{self.port}/{BUCKET}"
        super().__init__(cluster, self.directory.name, [self.executable, *self.prepare()])
        self.environment["HOME"] = str(self.directory)

    def choose_port(self, number):
        return self.cluster.port + 500 + number

    def __enter__(self):
        with contextlib.ExitStack() as failure:
            failure.callback(self.end)
            self.start()
            failure.pop_all()
        return self

    def __exit__(self, *_):
        self.end()

    def start(self):
        """Returns when the bucket can be written."""
        super().start()

        def writable():
            self.expect_alive()
            self.create_bucket()
            return self.curl("PUT", "/ready", "--data-binary", "1").returncode == 0

        wait_until(f"{self.program} serves the bucket", writable, 90 * self.cluster.slow, 0.2)
        self.curl("DELETE", "/ready")
        return self

    def create_bucket(self):
        """Is repeated until the bucket can be written."""
        self.curl("PUT", "")

    def curl(self, method, path, *options):
        signature = ["--aws-sigv4", "aws:amz:us-east-1:s3"]
        signature += ["--user", f"{self.access_key_id}:{self.secret}"]
        signature += ["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]
        command = [
            "curl",
            "-sf",
            "--max-time",
            "20",
            "--noproxy",
            "*",
            "-X",
            method,
            *signature,
            *options,
        ]
        return subprocess.run([*command, self.url + path], capture_output=True, check=False)

    def settings(self, **changes):
        """The value of `files_store` that selects this bucket."""
        key = {"access_key_id": self.access_key_id, "secret_access_key": self.secret}
        return {"url": self.url} | key | changes

    def select(self, **changes):
        select_store(self.cluster, self.settings(**changes))

    def objects(self):
        """Maps the name of each object to its key; at most 1,000."""
        listing = self.curl("GET", "?list-type=2")
        assert listing.returncode == 0, f"listing the bucket: {listing}"
        keys = [each.text for each in ElementTree.fromstring(listing.stdout).findall(".//{*}Key")]
        keys = [key for key in keys if "/probe-" not in key and not key.endswith("/anchor")]
        return {key.rpartition("/")[2]: key for key in keys}


class Rclone(S3Server):
    """Starts in a moment, and keeps each object as a file in `directory`/files."""

    program = "rclone"

    def prepare(self):
        (self.directory / BUCKET).mkdir(exist_ok=True)
        usage = [self.executable, "serve", "s3", "--help"]
        if b"--auth-key" not in subprocess.run(usage, capture_output=True, check=False).stdout:
            pytest.skip("this version of rclone cannot serve S3")
        address, key = f"{self.host}:{self.port}", f"{ACCESS_KEY_ID},{SECRET}"
        return ["serve", "s3", str(self.directory), "--addr", address, "--auth-key", key]


class SeaweedFs(S3Server):
    """Takes several seconds to start."""

    program = "weed"

    def choose_port(self, number):
        """It names sockets in /tmp after its ports, so they must differ even between network
        namespaces. The lock lasts until the test's process exits."""
        for port in itertools.count(12000, 10):
            lock = os.open(f"/tmp/brood-seaweedfs-{port}.lock", os.O_RDONLY | os.O_CREAT, 0o644)
            with contextlib.suppress(BlockingIOError):
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                return port
            os.close(lock)

    def __exit__(self, *_):
        self.end()
        for port in range(self.port, self.port + 10):
            for path in pathlib.Path("/tmp").glob(f"seaweedfs-*-{port}.sock"):
                path.unlink()

    def prepare(self):
        credentials = [{"accessKey": ACCESS_KEY_ID, "secretKey": SECRET}]
        identity = {"name": "brood", "credentials": credentials, "actions": ["Admin"]}
        config = self.directory / "identities.json"
        config.write_text(json.dumps({"identities": [identity]}))
        # The default ports for gRPC would be among the ephemeral ones.
        services = ("s3", "master", "volume", "filer")
        ports = [f"-{name}.port{kind}" for kind in ("", ".grpc") for name in services]
        return [
            "server",
            f"-dir={self.directory}",
            f"-ip={self.host}",
            "-s3",
            f"-s3.config={config}",
            "-s3.port.iceberg=0",
            "-master.volumeSizeLimitMB=64",
            "-volume.max=32",
            "-volume.minFreeSpace=0",
            *(f"{option}={self.port + offset}" for offset, option in enumerate(ports)),
        ]


class Minio(S3Server):
    program = "minio"

    def prepare(self):
        return ["server", "--quiet", "--address", f"{self.host}:{self.port}", str(self.directory)]

    def start(self):
        self.environment |= {"MINIO_ROOT_USER": ACCESS_KEY_ID, "MINIO_ROOT_PASSWORD": SECRET}
        self.environment |= {"MINIO_BROWSER": "off", "MINIO_UPDATE": "off"}
        return super().start()


class Garage(S3Server):
    program = "garage"
    access_key_id, secret = "GK" + "1" * 24, "2" * 64  # it accepts no other form
    wrong_signature = "AccessDenied"

    def prepare(self):
        self.config = self.directory / "garage.toml"
        rpc = f"127.0.0.1:{self.port + 100}"
        self.config.write_text(
            f"""metadata_dir = "{self.directory}/metadata"
            data_dir = "{self.directory}/data"
            replication_factor = 1
            rpc_bind_addr = "{rpc}"
            rpc_public_addr = "{rpc}"
            rpc_secret = "{os.urandom(32).hex()}"
            [s3_api]
            s3_region = "us-east-1"
            api_bind_addr = "{self.host}:{self.port}"
            """
        )
        return ["--config", str(self.config), "server"]

    def administer(self, *arguments):
        command = self.executable, "--config", self.config, *arguments
        return call(*command, env=dict(os.environ, RUST_LOG="off"))

    def create_bucket(self):
        """It serves nothing until it has a layout, and takes keys only from its own commands."""
        if "NO ROLE ASSIGNED" in self.administer("status"):
            node = self.administer("node", "id", "--quiet").partition("@")[0]
            self.administer("layout", "assign", "--zone", "here", "--capacity", "1G", node)
            self.administer("layout", "apply", "--version", "1")
        if self.access_key_id not in self.administer("key", "list"):
            self.administer("key", "import", "--yes", self.access_key_id, self.secret)
        self.administer("key", "allow", "--create-bucket", self.access_key_id)
        super().create_bucket()


KINDS = Rclone, SeaweedFs, Minio, Garage
# For a test that the gate runs only with the server that starts fastest.
KINDS_IN_SEARCH = Rclone, *(pytest.param(kind, marks=pytest.mark.search) for kind in KINDS[1:])


def wait_migrated(cluster):
    def settled():
        return not cluster.api("GET", "/v1/cluster")["files_store"]["migrating"]

    wait_until("all versions are in the selected store", settled, 60 * cluster.slow)


def change_store(cluster, settings):
    """Returns the cluster's description. The cluster may be unavailable at first."""

    def accepted():
        response = cluster.request("PATCH", "/v1/cluster", {"files_store": settings}, timeout=60)
        if response.status == 409 or (response.status != 200 and not response.json["retryable"]):
            pytest.fail(f"the store is refused: {response.text}")
        return response.status == 200 and response.json

    return wait_until("the leader accepts the store", accepted)


def select_store(cluster, settings):
    """Changes the store, and waits until the versions have moved. {"url": ""} selects the disks."""
    change_store(cluster, settings)
    wait_migrated(cluster)
